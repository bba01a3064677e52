"""The values of options, with their types. :mod:`.common` declares them for click."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, fields, replace
from pathlib import Path
from typing import Any, Self

from harness.cluster import Versions
from harness.cluster.spec import EXAMPLE_VERSIONS, ClusterSpec
from harness.errors import BadInput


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
    kubernetes = options.kubernetes
    if kubernetes is not None:
        match = re.fullmatch(r"v?([0-9]{1,2})\.([0-9]{1,3})(?:\..*)?", kubernetes)
        if match is None:
            raise BadInput(f"{kubernetes!r} is no Kubernetes release", todo="--kubernetes 1.20")
        known = replace(known, kubernetes=(int(match[1]), int(match[2])))
    if options.kube_ovn is not None:
        known = replace(known, kube_ovn=options.kube_ovn)
    return replace(known, ovs=options.ovs) if options.ovs is not None else known
