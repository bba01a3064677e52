"""Compare the write stall of a guarded change that has one node fault with that of an idle cluster.

A run may stall for :data:`MARGIN` seconds longer than the idle cluster. :func:`describe_excess` returns a signature for
any longer stall, with the facts that identify its cause. ``tests/known_failures.toml`` lists the explained causes.
"""

from collections.abc import Iterable, Mapping
from contextlib import closing
from dataclasses import replace
from functools import cache
from typing import Any

from ci.pinned import V1_13_OVS_3_1, V1_16_2, parse_versions
from harness.cluster import CENTRAL, DATABASES, ClusterView, Versions, health
from harness.cluster.nb_leader import node_ips_of
from harness.cluster.runs.lab_state import CheckerActionKind
from harness.cluster.runs.recording import MarkKind
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.procedures.steps.leadership import find_leader_hosts
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.search.single_faults import (
    InjectionPoint,
    find_injection_points,
    pseudorandom_order,
    single_faults,
)
from harness.runner.recorder import RunRecorder
from tests.support.idle_cases import idle_cluster_case

MARGIN = 30.0
"""The seconds by which a change may extend the stall that the same fault causes in an idle cluster."""

V1_15_24 = Versions(kubernetes=(1, 36), kube_ovn="v1.15.24", ovs="3.5.4")
"""A release whose leader checker tolerates leadership transfers, so the procedures transfer at other times."""

FIRST, SECOND, THIRD, FOURTH = ClusterSpec(members=4, versions=V1_13_OVS_3_1).node_names()


def _build_change(verb: str, node: str, members: int, versions: Versions) -> Case:
    spare = FOURTH if verb == "replace" else ""
    return Case(PlanRequest("guarded", verb, node, spare), ClusterSpec(members=members, spares=1, versions=versions))


CHANGES = {
    "replace-leader": _build_change("replace", FIRST, 3, V1_16_2),
    "replace-follower": _build_change("replace", THIRD, 3, V1_15_24),
    "add": _build_change("add", FOURTH, 3, V1_15_24),
    "remove": _build_change("remove", THIRD, 4, V1_16_2),
}
"""The changes, by name. None has fewer than three members, because two members cannot tolerate any failure."""

NODE_FAULTS = tuple(
    name for name, fault in FAULTS.items() if fault.operator_fault is None and not fault.loses_stored_data
)
"""The faults of a node. A lost disk is left out, because its stall can last until the operator repairs the member."""


@cache
def _find_points(change: str) -> list[InjectionPoint]:
    return find_injection_points(CHANGES[change])


def list_cases(change: str, fault: str) -> list[Case]:
    """Return a case for each injection point and node of ``change``, in a fixed pseudorandom order."""
    return pseudorandom_order(single_faults(CHANGES[change], _find_points(change), [FAULTS[fault]]))


def build_case(change: str, at: str) -> Case:
    """Return ``change`` with the fault ``at``, which has the format of the option ``--at``.

    The step number refers to the order with the fewest restarts, in which some pods lack the new node.
    """
    return _add_fault(CHANGES[change], at)


def _add_fault(change: Case, at: str) -> Case:
    return replace(
        change, request=replace(change.request, fewest_restarts=True), planned_faults=(PlannedFault.parse(at),)
    )


def load_case(state: Mapping[str, Any]) -> Case:
    """Return the case that the ``state`` of a known failure describes."""
    versions = parse_versions(state["versions"])
    change = _build_change(state["verb"], state["node"], state["members"], versions)
    return _add_fault(change, state["at"])


@cache
def measure_idle_stall(versions: Versions, fault: str) -> float:
    """Return the longest stall that ``fault`` causes on the leader or a follower of three idle members.

    More schedules would find rarer and longer stalls, and so raise the limit for every run with this fault.
    """
    spec = ClusterSpec(members=3, spares=1, versions=versions)
    cases = (idle_cluster_case(spec, fault, node, seed=seed) for node in (FIRST, SECOND) for seed in (None, 1))
    return max(max(single_run.run(case).stalls) for case in cases)


def describe_excess(case: Case) -> str | None:
    """Run ``case``. Return its signature if it stalls for longer than the limit, or else None."""
    stall = max(single_run.run(case).stalls)
    if stall <= MARGIN:
        return None
    excess = stall - measure_idle_stall(case.spec.versions, case.planned_faults[0].fault_name)
    if excess <= MARGIN:
        return None
    return f"{case.planned_faults[0].fault_name}: {excess:.0f} s longer than idle; {describe_circumstances(case)}"


class _ViewLog(RunRecorder):
    """A recorder that keeps every view, and the time of the fault."""

    def __init__(self) -> None:
        super().__init__()
        self.views: list[ClusterView] = []
        self.fault_times: list[float] = []

    def observe(self, view: ClusterView) -> None:
        super().observe(view)
        self.views.append(view)

    def record_event(self, at: float, kind: MarkKind, description: str, *, is_step_start: bool = False) -> None:
        super().record_event(at, kind, description, is_step_start=is_step_start)
        if kind is MarkKind.FAULT:
            self.fault_times.append(at)


def describe_circumstances(case: Case) -> str:
    """Run ``case`` again, and describe what else affected the cluster between its fault and the end of its stall."""
    log, tape = _ViewLog(), case.tape()
    with closing(open_lab(case, "sim", tape)) as lab:
        run = single_run.RehearsalRun(case, lab, tape, log)
        run.execute()
        exits = [action for action in lab.list_events() if action.kind is CheckerActionKind.EXIT]
    assert run.history is not None
    stalls = (stall for database in DATABASES for stall in run.history.stalls(database, MARGIN))
    start, end = max(stalls, key=lambda stall: stall[1] - stall[0])
    fault_at, node = log.fault_times[0], case.planned_faults[0].node
    before = [view for view in log.views if view.at <= fault_at][-1]
    during = [view for view in log.views if start <= view.at <= end]

    exited = {before.name_at(item.host) for item in exits if fault_at <= item.at <= end}
    leaders = {pair[0] for pair in map(before.leader, DATABASES) if pair is not None}
    facts = [f"began {max(0.0, start - fault_at):.0f} s after the fault"]
    if exited - {node}:
        facts.append("the leader checker stopped another member")
    deleted_at = _find_deletion(log.views, _find_stopped_members(during) - exited - {node}, end)
    if deleted_at is not None:
        facts.append(f"the change stopped another member at {deleted_at - fault_at:+.0f} s")
    if len(leaders) > 1:
        facts.append("two nodes were leaders")
    if any(map(_has_unlisted_leader_pair, during)):
        facts.append("no pod listed both leaders")
    return "; ".join(facts)


def _has_unlisted_leader_pair(view: ClusterView) -> bool:
    hosts = find_leader_hosts(view)
    if len(hosts) < len(DATABASES):
        return False
    return not any(set(hosts.values()).issubset(node_ips_of(pod)) for pod in view.pods_of(CENTRAL))


def _find_stopped_members(views: Iterable[ClusterView]) -> set[str]:
    """Return the nodes that are members of a database, but whose server does not run, in any of ``views``."""
    stopped: set[str] = set()
    for view in views:
        for database in DATABASES:
            hosts = set(health.member_hosts(view, database)) - health.running_hosts(view, database)
            stopped.update(map(view.name_at, hosts))
    return stopped


def _find_deletion(views: list[ClusterView], nodes: set[str], until: float) -> float | None:
    """Return the last time before ``until`` at which the ovn-central pod on one of ``nodes`` was deleted, or None."""
    deleted_at, previous = None, set[str]()
    for view in views:
        if view.at > until:
            break
        current = {pod.name for pod in view.pods_of(CENTRAL) if pod.active and pod.node in nodes}
        if previous - current:
            deleted_at = view.at
        previous = current
    return deleted_at
