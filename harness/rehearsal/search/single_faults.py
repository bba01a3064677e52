"""Enumerate the single faults of a procedure: each fault type, at each injection point, on each involved node.

An injection point is a position before, during or after a step. The points come from a fault-free run, so a step that
is skipped there has no DURING point. The point after one step is the same instant as the point before the next, so
AFTER is used only for the last step. A step that lowers the fault tolerance, for example by restarting a member, also
has a TOLERANCE point at the first moment of its lowest tolerance.
"""

import hashlib
from collections.abc import Hashable, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, health
from harness.errors import Inconclusive, Interrupted, StepFailed
from harness.procedures.plan import Plan
from harness.procedures.request import build_plan
from harness.procedures.steps import RunCommand
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import COMMAND_FAULTS, NamedFault, first_in_node_ips
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.tolerance import ToleranceLog, find_tolerance_drops
from harness.runner import Pace, Progress, Runner


@dataclass(frozen=True, slots=True)
class InjectionPoint:
    """A point in a plan at which a fault can be injected.

    ``nodes`` lists the nodes worth targeting there, each with its roles, such as leader or departing node.
    ``tolerance`` applies only to :attr:`Position.TOLERANCE`. The remaining fields describe the cluster at the time
    ``at``. ``state`` is equal for points with the same members, running servers, leaders, NODE_IPS and rollout.
    """

    step: int
    title: str
    position: Position
    nodes: tuple[tuple[str, tuple[str, ...]], ...]
    tolerance: int = 0
    at: float = field(default=0.0, compare=False, repr=False)
    member_count: int = field(default=0, compare=False, repr=False)
    running_members: frozenset[str] = field(default=frozenset(), compare=False, repr=False)
    state: Hashable = field(default=None, compare=False, repr=False)
    is_before_command: bool = field(default=False, compare=False, repr=False)
    delay: float = field(default=0.0, compare=False, repr=False)
    """For :attr:`Position.DURING`, the seconds from ``at`` to the step's first change."""


def _create_point(step: int, title: str, position: Position, view: ClusterView, plan: Plan) -> InjectionPoint:
    roles, central = find_node_roles(view, plan), view.workload(CENTRAL)
    members = tuple(health.member_hosts(view, database) for database in DATABASES)
    hosts = (health.running_hosts(view, database) & health.all_member_hosts(view) for database in DATABASES)
    running = frozenset(map(view.name_at, frozenset[str]().union(*hosts)))
    state = members, running, roles, view.node_ips, central and (central.is_resumed, central.replicas, central.updated)
    return InjectionPoint(step, title, position, roles, 0, view.at, sum(map(len, members)), running, state)


def find_node_roles(view: ClusterView, plan: Plan) -> tuple[tuple[str, tuple[str, ...]], ...]:
    """Return (node, roles) for every node that is a leader, a follower, leaving, joining or first in NODE_IPS."""
    roles_by_node: dict[str, list[str]] = {}
    for database in DATABASES:
        for node, status in view.statuses(database):
            if status.is_member:
                roles_by_node.setdefault(node, []).append(f"{database} {'leader' if status.is_leader else 'follower'}")
    for target, role in ((plan.old, "leaver"), (plan.new, "newcomer")):
        if target is not None and view.node(target.node) is not None:
            roles_by_node.setdefault(target.node, []).append(role)
    first = first_in_node_ips(view)
    if first:
        roles_by_node.setdefault(first, []).append("first in NODE_IPS")
    return tuple((node, tuple(names)) for node, names in sorted(roles_by_node.items()))


def find_injection_points(case: Case) -> list[InjectionPoint]:
    """Simulate ``case`` without faults and return its injection points, up to the first failure if there is one.

    Raises :class:`BadInput` or :class:`Refused` if the run cannot start.
    """
    with closing(open_lab(case)) as lab:
        log = ToleranceLog(lab)
        plan = build_plan(case.request, lab.view(), lab.files)
        points: list[InjectionPoint] = []

        def watch(progress: Progress) -> None:
            if progress.kind not in ("started", "done"):
                return
            title = progress.step.title
            if progress.kind == "started":
                log.start_step(progress.number, title)
                point = _create_point(progress.number, title, Position.BEFORE, lab.view(), plan)
                points.append(replace(point, is_before_command=isinstance(progress.step, RunCommand)))
            elif not progress.step.read_only:
                delay = (log.first_change_at or points[-1].at) - points[-1].at
                points.append(replace(points[-1], position=Position.DURING, delay=delay))
            if progress.kind == "done" and progress.number == progress.total:
                points.append(_create_point(progress.number, title, Position.AFTER, lab.view(), plan))

        lab.client().start(
            skips_idle_writes=True
        )  # Run a client as a rehearsal does, so that event timing is the same.
        try:
            Runner(log, plan, watch=watch, pace=Pace(case.pace)).run()
        # Ctrl-C must end the rehearsal, instead of letting it continue with an incomplete list of points.
        except Interrupted:
            raise KeyboardInterrupt from None
        except StepFailed, Inconclusive:
            pass
    points += _lowest_tolerance_points(log, plan)
    return sorted(points, key=lambda point: (point.step, point.position is Position.AFTER))


def _lowest_tolerance_points(log: ToleranceLog, plan: Plan) -> list[InjectionPoint]:
    """Return a point for each step whose fault tolerance falls below its value at the start of the step."""
    points = []
    for period in find_tolerance_drops(log.periods):
        view = log.views[period]
        critical = {view.name_at(host) for host in period.critical_hosts}
        point = _create_point(period.step, period.title, Position.TOLERANCE, view, plan)
        nodes = tuple((node, roles) for node, roles in point.nodes if node in critical)
        points.append(replace(point, nodes=nodes, tolerance=period.tolerance, running_members=frozenset(critical)))
    return points


def pseudorandom_order(cases: Sequence[Case]) -> list[Case]:
    """Return the cases in a fixed pseudorandom order, so that any prefix is an unbiased sample."""
    return sorted(cases, key=_sort_key)


def _sort_key(case: Case) -> bytes:
    """Return the pseudorandom sort key of ``case``.

    Do not change the hashed text. It decides which faults ``--runs N`` tests, and so the result of a user's CI job.
    """
    faults = [
        f"Hit(step={fault.step}, position=<Position.{fault.position.value.upper()}: '{fault.position.value}'>, "
        f"trouble='{fault.fault_name}', node='{fault.node}')"
        for fault in case.planned_faults
    ]
    listed = f"{faults[0]}," if len(faults) == 1 else ", ".join(faults)
    return hashlib.sha256(f"({case.seed}, ({listed}))".encode()).digest()


def single_faults(case: Case, injection_points: Sequence[InjectionPoint], faults: Sequence[NamedFault]) -> list[Case]:
    """Return one variant of ``case`` per combination of fault type (``faults``), injection point and target node."""
    return [
        replace(case, planned_faults=(planned_fault,)) for planned_fault in list_single_faults(injection_points, faults)
    ]


def misconfigure_new_node(case: Case, faults: Sequence[NamedFault]) -> list[Case]:
    """Return one variant of ``case`` for each of ``faults``, which the new node has before the first step."""
    return [
        replace(case, planned_faults=(PlannedFault(1, Position.BEFORE, fault.name, case.new_node),)) for fault in faults
    ]


def list_single_faults(injection_points: Sequence[InjectionPoint], faults: Sequence[NamedFault]) -> list[PlannedFault]:
    planned = []
    for point in injection_points:
        for fault in faults:
            if fault in COMMAND_FAULTS and not point.is_before_command:
                continue
            nodes = [""] if fault.operator_fault is not None else [node for node, _ in point.nodes]
            planned += [PlannedFault(point.step, point.position, fault.name, node, point.tolerance) for node in nodes]
    return planned
