"""Compare the members, NODE_IPS, labels and replicas before and after a plan, for ``plan`` and ``rehearse``."""

from collections.abc import Collection, Sequence
from itertools import zip_longest
from typing import NamedTuple

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact
from harness.cluster.forecast import Forecast, Standing
from harness.procedures.plan import Plan
from harness.procedures.safe_points import project_states
from harness.report.layout import WIDTH, align_columns, wrap_text
from harness.util.phrases import count_noun, join_names
from harness.util.quoting import clean

_NAME_WIDTH = 10
_CELL_WIDTH = (WIDTH - _NAME_WIDTH - 2) // 2


class Change(NamedTuple):
    """One row of the table. Lists of nodes give their length, and name only the nodes that leave or join."""

    name: str
    before: str
    after: str


def list_changes(plan: Plan, view: ClusterView) -> tuple[Change, ...]:
    """Return the state of the cluster ``view``, and the state that the steps of ``plan`` predict."""
    start = Forecast.from_view(view)
    final_view, end = project_states(plan.steps, view)[-1] if plan.steps else (view, start)
    names = {target.address: target.node for target in (plan.old, plan.new) if target is not None}
    names |= {node.address: node.name for node in view.nodes}
    changes = (
        Change("members", _describe_members(start, end, names), _describe_members(end, start, names)),
        Change("NODE_IPS", _describe_node_ips(view), _describe_node_ips(final_view)),
        Change("labels", _describe_labels(view, final_view), _describe_labels(final_view, view)),
        Change("replicas", _describe_replicas(view), _describe_replicas(final_view)),
    )
    return tuple(Change(*map(clean, change)) for change in changes)


def _describe_members(state: Forecast, other: Forecast, names: dict[str, str]) -> str:
    nb, sb = (_describe_standing(state.standing(db), other.standing(db), names) for db in DATABASES)
    return nb if nb == sb else f"nb: {nb}; sb: {sb}"


def _describe_standing(standing: Standing, other: Standing, names: dict[str, str]) -> str:
    if not standing.members:
        return "unknown (no server responds)"
    count = str(len(standing.members))
    if down := len(standing.members) - len(standing.live.intersection(standing.members)):
        count += f" ({down} unavailable)"
    # If the other side is unknown, no member is known to leave or join.
    different = [host for host in standing.members if other.members and host not in other.members]
    return _add_names(count, [names.get(host, host) for host in different])


def _describe_node_ips(view: ClusterView) -> str:
    return ", ".join(view.node_ips) or "unknown"


def _describe_labels(view: ClusterView, other: ClusterView) -> str:
    nodes, other_nodes = ([node.name for node in side.labelled()] for side in (view, other))
    count = count_noun(len(nodes), "node") + ("" if view.knows(Fact.LABELLED) else " (assumed)")
    return _add_names(count, [node for node in nodes if node not in other_nodes])


def _describe_replicas(view: ClusterView) -> str:
    central = view.workload(CENTRAL)
    return "unknown" if central is None else str(central.replicas)


def _add_names(count: str, names: Collection[str]) -> str:
    return f"{count}, with {join_names(dict.fromkeys(names))}" if names else count


def change_lines(changes: Sequence[Change]) -> list[str]:
    """Format ``changes`` as a table of 80 columns. If a name is too long for a cell, give each side its own line."""
    rows: list[tuple[str, ...]] = [("CHANGE", "BEFORE", "AFTER")]
    for name, before, after in changes:
        cells = (wrap_text(text, width=_CELL_WIDTH) for text in (before, after))
        rows += zip_longest([name], *cells, fillvalue="")
    table = align_columns(rows)
    if max(map(len, table)) <= WIDTH:
        return table
    lines = []
    for name, before, after in changes:
        lines += wrap_text(before, f"{name:<{_NAME_WIDTH}}before: ")
        lines += wrap_text(after, f"{'':<{_NAME_WIDTH}}after:  ")
    return lines
