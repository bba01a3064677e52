"""Lists every single fault of a procedure: each fault, at each place of each step, on each node that has a part in it.

The places come from a run without faults: a step that finds nothing to do has no DURING. AFTER a step is the same
instant as BEFORE the next one, so it is tried after the last step only.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, replace

from harness.cluster import DATABASES, ClusterView
from harness.errors import Inconclusive, Interrupted, StepFailed
from harness.procedures.plan import Plan
from harness.procedures.request import make
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import NamedFault, first_listed
from harness.rehearsal.lab_setup import opened
from harness.runner import Pace, Progress, Runner


@dataclass(frozen=True, slots=True)
class Place:
    """One place of a plan: the step, its title, the position, and the nodes that have a part in things there, each with
    its roles."""

    step: int
    title: str
    position: Position
    nodes: tuple[tuple[str, tuple[str, ...]], ...]


def roles(view: ClusterView, plan: Plan) -> tuple[tuple[str, tuple[str, ...]], ...]:
    """(node, what it is) of every node that leads, follows, leaves, comes in, or is first in NODE_IPS."""
    found: dict[str, list[str]] = {}
    for database in DATABASES:
        for node, status in view.statuses(database):
            if status.is_member:
                found.setdefault(node, []).append(f"{database} {'leader' if status.is_leader else 'follower'}")
    for target, role in ((plan.old, "leaver"), (plan.new, "newcomer")):
        if target is not None and view.node(target.node) is not None:
            found.setdefault(target.node, []).append(role)
    first = first_listed(view)
    if first:
        found.setdefault(first, []).append("first in NODE_IPS")
    return tuple((node, tuple(names)) for node, names in sorted(found.items()))


def survey(case: Case) -> list[Place]:
    """The places of a run of ``case`` without faults in the simulator, up to where it fails if it does.

    Raises :class:`BadInput` and :class:`Refused` where there is no run.
    """
    with closing(opened(case)) as lab:
        plan = make(case.wanted, lab.view(), lab.files)
        found: list[Place] = []

        def watch(progress: Progress) -> None:
            if progress.kind not in ("started", "done"):
                return
            here = roles(lab.view(), plan)
            title = progress.step.title
            if progress.kind == "started":
                found.append(Place(progress.number, title, Position.BEFORE, here))
            elif not progress.step.read_only:
                found.append(Place(progress.number, title, Position.DURING, found[-1].nodes))
            if progress.kind == "done" and progress.number == progress.total:
                found.append(Place(progress.number, title, Position.AFTER, here))

        lab.client().start(sparing=True)  # as in a rehearsal, so that events come at the same times
        try:
            Runner(lab, plan, watch=watch, pace=Pace(case.pace)).run()
        except Interrupted:  # raised by an observer: nothing goes on from here
            raise KeyboardInterrupt from None
        except (StepFailed, Inconclusive):
            pass
        return found


def spread(cases: Sequence[Case]) -> list[Case]:
    """The same cases in a random but fixed order, so that the first ones are a fair sample."""
    return sorted(cases, key=_drawn)


def _drawn(case: Case) -> bytes:
    """The place of ``case`` in an order by chance, which has been the same since the first release."""
    text = repr((case.seed, case.hits)).replace("PlannedFault(", "Hit(")
    return hashlib.sha256(text.encode()).digest()


def single_faults(case: Case, places: Sequence[Place], wanted: Sequence[NamedFault]) -> list[Case]:
    """``case`` with one fault: each of ``wanted`` at each place, on each node that has a part in things there."""
    found = []
    for place in places:
        for trouble in wanted:
            nodes = [""] if trouble.hands is not None else [node for node, _ in place.nodes]
            found += [PlannedFault(place.step, place.position, trouble.name, node) for node in nodes]
    return [replace(case, hits=(hit,)) for hit in found]
