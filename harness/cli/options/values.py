"""The values of options, with their types. :mod:`.common` declares them for click."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, Self

from harness.cluster import Versions
from harness.cluster.spec import EXAMPLE_VERSIONS, ClusterSpec
from harness.cluster.version_overrides import override_versions


@dataclass(frozen=True, slots=True)
class Options:
    """A group of options. Its fields have the names of click's parameters."""

    @classmethod
    def of(cls, params: Mapping[str, Any]) -> Self:
        """From what click has parsed. A field keeps its default if the command lacks that option."""
        return cls(**{field.name: params[field.name] for field in fields(cls) if field.name in params})


@dataclass(frozen=True, slots=True)
class ClusterOptions(Options):
    """The options that name a cluster: files, a lab, or a kubeconfig."""

    backend: str | None = None
    files: tuple[str, ...] = ()
    froms: tuple[str, ...] = ()
    pods: str | None = None
    status_files: tuple[str, ...] = ()
    nodes: str | None = None
    node_ips: str | None = None
    namespace: str | None = None
    members: int = 3
    spares: int = 1
    seed: int | None = None
    begin: tuple[str, ...] = ()
    kubernetes: str | None = None
    kube_ovn: str | None = None
    ovs: str | None = None
    time_scale: float = ClusterSpec().time_scale
    kube_context: str | None = None
    allow_cluster: str | None = None
    kubeconfig: Path | None = None


def versions_of(options: ClusterOptions, known: Versions = EXAMPLE_VERSIONS) -> Versions:
    """``known``, replaced by the releases of the command line. Raises :class:`BadInput` for invalid ones."""
    return override_versions(known, options.kubernetes, options.kube_ovn, options.ovs)
