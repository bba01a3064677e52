"""Enumerate the single faults of a procedure: each fault type, at each injection point, on each involved node.

An injection point is a position before, during or after a step. The points come from a fault-free run, so a step that
is skipped there has no DURING point. The point after one step is the same instant as the point before the next, so
AFTER is used only for the last step. A step that lowers the fault tolerance, for example by restarting a member, also
has a TOLERANCE point at the first moment of its lowest tolerance.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, replace

from harness.cluster import DATABASES, ClusterView
from harness.errors import Inconclusive, Interrupted, StepFailed
from harness.procedures.plan import Plan
from harness.procedures.request import build_plan
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import NamedFault, first_in_node_ips
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.search._tolerance_log import ToleranceLog, find_tolerance_drops
from harness.runner import Pace, Progress, Runner


@dataclass(frozen=True, slots=True)
class InjectionPoint:
    """A point in a plan at which a fault can be injected.

    ``nodes`` lists the nodes worth targeting there, each with its roles, such as leader or departing node.
    ``tolerance`` applies only to :attr:`Position.TOLERANCE`.
    """

    step: int
    title: str
    position: Position
    nodes: tuple[tuple[str, tuple[str, ...]], ...]
    tolerance: int = 0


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
        plan = build_plan(case.wanted, lab.view(), lab.files)
        points: list[InjectionPoint] = []

        def watch(progress: Progress) -> None:
            if progress.kind not in ("started", "done"):
                return
            node_roles = find_node_roles(lab.view(), plan)
            title = progress.step.title
            if progress.kind == "started":
                log.start_step(progress.number, title)
                points.append(InjectionPoint(progress.number, title, Position.BEFORE, node_roles))
            elif not progress.step.read_only:
                points.append(InjectionPoint(progress.number, title, Position.DURING, points[-1].nodes))
            if progress.kind == "done" and progress.number == progress.total:
                points.append(InjectionPoint(progress.number, title, Position.AFTER, node_roles))

        lab.client().start(sparing=True)  # Run a client as a rehearsal does, so that event timing is the same.
        try:
            Runner(log, plan, watch=watch, pace=Pace(case.pace)).run()
        # Ctrl-C must end the rehearsal, instead of letting it continue with an incomplete list of points.
        except Interrupted:
            raise KeyboardInterrupt from None
        except (StepFailed, Inconclusive):
            pass
    points += _lowest_tolerance_points(log, plan)
    return sorted(points, key=lambda point: (point.step, point.position is Position.AFTER))


def _lowest_tolerance_points(log: ToleranceLog, plan: Plan) -> list[InjectionPoint]:
    """Return a point for each step whose fault tolerance falls below its value at the start of the step."""
    points = []
    for period in find_tolerance_drops(log.periods):
        view = log.views[period]
        critical = {view.name_at(host) for host in period.critical_hosts}
        nodes = tuple((node, roles) for node, roles in find_node_roles(view, plan) if node in critical)
        points.append(InjectionPoint(period.step, period.title, Position.TOLERANCE, nodes, period.tolerance))
    return points


def pseudorandom_order(cases: Sequence[Case]) -> list[Case]:
    """Return the cases in a fixed pseudorandom order, so that any prefix is an unbiased sample."""
    return sorted(cases, key=_sort_key)


def _sort_key(case: Case) -> bytes:
    """Return the pseudorandom sort key of ``case``.

    The hashed text uses the former class name ``Hit``, so that the order stays the same as in the first release.
    """
    text = repr((case.seed, case.hits)).replace("PlannedFault(", "Hit(")
    return hashlib.sha256(text.encode()).digest()


def single_faults(case: Case, injection_points: Sequence[InjectionPoint], faults: Sequence[NamedFault]) -> list[Case]:
    """Return one variant of ``case`` per combination of fault type (``faults``), injection point and target node."""
    planned = []
    for point in injection_points:
        for fault in faults:
            nodes = [""] if fault.hands is not None else [node for node, _ in point.nodes]
            planned += [PlannedFault(point.step, point.position, fault.name, node, point.tolerance) for node in nodes]
    return [replace(case, hits=(planned_fault,)) for planned_fault in planned]
