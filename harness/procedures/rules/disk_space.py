"""DISK-SPACE: the remaining members need free disk space.

A server whose disk is full cannot store log entries, so it does not count toward quorum. It looks healthy until the
next write, and the restart of another member then loses quorum.

A compaction writes a second copy of a database file before it removes the first, and both servers on a node can compact
concurrently. A node therefore needs as much free space as both files use, plus a reserve for new log entries.

The old node's disk is ignored, because removing that node is a valid fix. Nothing is checked between the two kicks or
after them, where stopping would protect nothing.
"""

from collections.abc import Collection, Iterator

from harness.cluster import ClusterView
from harness.cluster.backups.scripts import as_one_line
from harness.cluster.preflight import LOW_DISK_SPACE, Acceptance
from harness.cluster.sizes import MIB
from harness.procedures.rules.base import (
    WITHHELD_BY_GUIDE,
    DepartureStep,
    NodeStep,
    Precondition,
    Problem,
    RollStep,
    ServerStep,
)
from harness.procedures.rules.printed import EACH_POD, RuleCheck, find_listed_nodes, format_test, in_pods_on
from harness.procedures.rules.queries import is_running_member
from harness.procedures.steps import command_lines

RULE = Precondition(
    "DISK-SPACE",
    "A running member is restarted or kicked only if the remaining members have enough disk space for a compaction.",
    apply="Runs df with each status query, and waits until there is enough space, but never between the two kicks.",
    guide=WITHHELD_BY_GUIDE,
    script="Runs df in the first step, before each restart and before the first kick.",
    commands="Run df in the first step, before each restart and before the first kick.",
    script_functions=("low_disk_space",),
)

RESERVE_MIB = 64
"""The space for the log entries that arrive before and during a compaction."""

CHECK_SCRIPT = f"""free=$(df -B 1K --output=avail /etc/ovn | tail -n 1);
nb=$(wc -c </etc/ovn/ovnnb_db.db) && sb=$(wc -c </etc/ovn/ovnsb_db.db) &&
  [ "$free" -ge 0 ] || exit 1;
free=$((free / 1024)); needed=$(((nb + sb) / {MIB} + {RESERVE_MIB}));
state=enough; [ "$free" -ge "$needed" ] || state=low;
echo "$state: $free MiB free, $needed MiB needed"
"""
"""The check of both exports, which runs in a member's pod. It fails if it cannot measure the space."""


def check_node(view: ClusterView, node: str) -> Problem | None:
    """Return a problem if ``node`` has too little space, unless that is unknown or the operator has accepted it."""
    acceptance = Acceptance(LOW_DISK_SPACE, node)
    reports = [report for report in view.reports if report.node == node]
    measured = [report.free_bytes for report in reports if report.free_bytes is not None]
    if not measured or acceptance in view.accepted:
        return None
    free_mib = min(measured) // MIB
    needed_mib = sum(report.file_bytes or 0 for report in reports) // MIB + RESERVE_MIB
    if free_mib >= needed_mib:
        return None
    return Problem(
        f"low disk space on {node}: {free_mib} MiB free, {needed_mib} MiB needed",
        why="a server that cannot write does not count toward quorum, so stopping another member can lose it",
        todo=f"free space on the disk of {view.directory} on {node}, or accept the risk with `{acceptance.option}`",
    )


def _check_remaining(view: ClusterView, old_addresses: Collection[str]) -> Problem | None:
    for node in find_listed_nodes(view, old_addresses):
        if problem := check_node(view, node):
            return problem
    return None


def _find_addresses(view: ClusterView, name: str) -> list[str]:
    return [node.address for node in view.nodes if node.name == name]


@RULE.guard
def before_roll(step: RollStep, view: ClusterView) -> Problem | None:
    """Check the remaining members before the rollout replaces a pod."""
    return _check_remaining(view, [step.leaver, *_find_addresses(view, step.last)])


@RULE.guard
def before_restarts(step: NodeStep, view: ClusterView) -> Problem | None:
    """Check all members except the one whose pod is kept for last."""
    return _check_remaining(view, _find_addresses(view, step.node))


@RULE.guard
def before_scaling(step: DepartureStep, view: ClusterView) -> Problem | None:
    """Check the remaining members before a scale-down restarts one of them."""
    return _check_remaining(view, [step.leaver])


@RULE.guard
def before_kick(step: ServerStep, view: ClusterView) -> Problem | None:
    """Check the remaining members, unless the old one is down or has already left a database."""
    if not is_running_member(view, step.address):
        return None
    return _check_remaining(view, [step.address])


def print_check(view: ClusterView, old_addresses: Collection[str]) -> Iterator[RuleCheck]:
    """Yield the printed check. A pod in which the check cannot run is reported, but does not fail it."""
    remaining = find_listed_nodes(view, old_addresses)
    nodes = [node for node in remaining if Acceptance(LOW_DISK_SPACE, node) not in view.accepted]
    if not nodes:
        return
    measure = command_lines.in_pod(view, EACH_POD, f"sh -c '{as_one_line(CHECK_SCRIPT)}'")
    results = in_pods_on(view, nodes, f'echo "$p $({measure} || echo warning: not checked)"')
    test = f'results=$({results}); echo "$results"; ! echo "$results" | grep -q " low: "'
    problem = f"a member has too little disk space -> free some, or see ovnswap explain {LOW_DISK_SPACE}"
    yield format_test(RULE, test, "check the free disk space of the members", problem)
