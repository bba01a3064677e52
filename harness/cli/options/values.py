"""Typed containers for parsed option values, and the check whether the user has set an option.

:mod:`.common` declares the options for click.
"""

from collections.abc import Mapping
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, Self

import click
from click.core import ParameterSource

from harness.cluster.spec import TODAY, ClusterSpec, override_versions
lazy from harness.cluster import Versions
lazy from harness.cluster.preflight import Acceptance


@dataclass(frozen=True, slots=True)
class OptionGroup:
    """The base class for a group of options. Field names must match click's parameter names."""

    @classmethod
    def from_params(cls, params: Mapping[str, Any]) -> Self:
        """Build an instance from click's parsed parameters. Options that the command lacks keep their defaults."""
        return cls(**{field.name: params[field.name] for field in fields(cls) if field.name in params})


@dataclass(frozen=True, slots=True)
class ClusterOptions(OptionGroup):
    """The options that select a cluster from files, a lab or a kubeconfig.

    ``froms`` holds the values of ``--from``, and ``accepted`` those of ``--accept-finding``.
    """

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
    initial_fault: tuple[str, ...] = ()
    kubernetes: str | None = None
    kube_ovn: str | None = None
    ovs: str | None = None
    time_scale: float = ClusterSpec().time_scale
    kube_context: str | None = None
    allow_cluster: str | None = None
    kubeconfig: Path | None = None
    accepted: tuple[Acceptance, ...] = ()


def selected_versions(options: ClusterOptions, base_versions: Versions = TODAY, *, known_ovs: str = "") -> Versions:
    """Return ``base_versions`` with the releases from ``--kubernetes``, ``--kube-ovn`` and ``--ovs`` applied.

    ``--kube-ovn`` also selects the OVS that it ships, unless ``--ovs`` or ``known_ovs`` gives one.
    Raises :class:`BadInput` if one of these options is invalid.
    """
    return override_versions(base_versions, options.kubernetes, options.kube_ovn, options.ovs, known_ovs=known_ovs)


def is_option_set(context: click.Context, parameter: str) -> bool:
    """Return whether the value comes from the command line, the environment or ovnswap.toml."""
    sources = (ParameterSource.COMMANDLINE, ParameterSource.ENVIRONMENT, ParameterSource.DEFAULT_MAP)
    return context.get_parameter_source(parameter) in sources
