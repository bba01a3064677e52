"""Decide whether a backend can provide the lab that a :class:`ClusterSpec` describes."""

from dataclasses import replace

from harness.cluster import DATABASES
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput

UNSUPPORTED_FIELDS = {
    "sim": ("mac_prefix",),
    "ovsdb": ("files", "sizes"),
    "kind": (
        *("chart_v2", "clients", "clusters", "directory", "election_timer_ms", "files", "ids", "label", "mac_prefix"),
        *("namespace", "nodes", "sizes"),
    ),
}
"""The fields that each backend would ignore. ``time_scale`` is not one, because it does not describe the cluster."""


def explain_unsupported(backend: str, spec: ClusterSpec) -> str:
    """Return why ``backend`` cannot provide ``spec``, or "" if it can."""
    default = ClusterSpec()
    names = [name for name in UNSUPPORTED_FIELDS.get(backend, ()) if getattr(spec, name) != getattr(default, name)]
    return f"the {backend} backend does not support {', '.join(names)} in ClusterSpec" if names else ""


def drop_unsupported(backend: str, spec: ClusterSpec) -> ClusterSpec:
    """Return ``spec`` with the default value in each field that ``backend`` does not support."""
    return replace(spec, **{name: getattr(ClusterSpec(), name) for name in UNSUPPORTED_FIELDS.get(backend, ())})


def require_supported(backend: str, spec: ClusterSpec) -> None:
    """Raise :class:`BadInput` if ``backend`` would ignore a field of ``spec``."""
    if reason := explain_unsupported(backend, spec):
        raise BadInput(reason, todo="remove the field, or use another backend")


def check_references(spec: ClusterSpec) -> None:
    """Raise :class:`BadInput` if a field names a node that the lab lacks, so that it would have no effect."""
    names = spec.node_names()
    if len(names) < spec.members + spec.spares:
        raise BadInput(f"ClusterSpec.nodes has only {len(names)} entries", todo="list every member and every spare")
    if spec.leaders and (len(spec.leaders) != len(DATABASES) or not isinstance(spec.leaders, tuple | list)):
        todo = "pass a tuple of two node names, for the leaders of nb and sb"
        raise BadInput(f"invalid ClusterSpec.leaders: {spec.leaders!r}", todo=todo)
    references = {
        "leaders": (spec.leaders, names[: spec.members]),
        "down": (spec.down, names),
        "deleted": (spec.deleted, spec.down),
        "ids": (tuple(server.address for server in spec.ids), spec.addresses()),
        "clusters": (tuple(name for name, _ in spec.clusters), tuple(map(str, DATABASES))),
    }
    for field, (values, allowed) in references.items():
        for value in values:
            if value not in allowed:
                todo = f"choose from {', '.join(allowed)}" if allowed else "also list the node in down"
                raise BadInput(f"invalid value in ClusterSpec.{field}: {value}", todo=todo)
