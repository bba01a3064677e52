"""Control runs: the same fault on a cluster at rest, where no procedure is at work.

A member of three that loses its disk comes back beside its own ghost, whatever anybody types. A bad end that also comes
without a procedure is laid to the fault: it counts neither as survived nor as the procedure's failure, and is reported
by itself. A run is laid to its fault only if

* it had one fault, on a node that had a part in ovn-central, and
* the same fault, on a node of the same role in a cluster at rest, breaks every property that the run broke; or
* the cluster began in trouble, and the same fault does as much there while nobody changes anything; or
* the fault took or put back a disk, and does as much when the recovery is over; or
* the fault was automation that came when ovn-central was done, and only its clients were still to be told; or
* all that is wrong is that another operator paused a rollout which the procedure neither pauses nor resumes; or
* all that is wrong is that automation kicked while a kick of the procedure was under way.

The cluster at rest has the size that the procedure found or the one that it leaves: the smaller of the two that has at
least as many members as ran when the fault came. So a procedure that stops more members than it removes is not excused
by what happens to a smaller cluster.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from itertools import product

from harness.cluster import ClusterView, Database
from harness.cluster.faults import PROPERTIES
from harness.cluster.problem_tags import ProblemKind
from harness.cluster.spec import ClusterSpec
from harness.executor import Executor
from harness.invariants.procedure import RolloutRestored
from harness.procedures.plan import Plan
from harness.procedures.request import Wanted, make
from harness.procedures.steps import AwaitInOrder, ListPods, ResumeRollout, Step
from harness.procedures.steps.leadership import request_transfer
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults import catalogue as fault_catalogue
from harness.rehearsal.faults.context import OUT, FaultContext
from harness.rehearsal.faults.injection import AT_ONCE
from harness.rehearsal.lab_setup import opened
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import broken_by, kind_of
from harness.util.tagged_text import has_tag

LOOKS = Plan("control", "look", None, None, (ListPods(),), order="nothing is changed")
SCHEDULES: tuple[tuple[int | None, bool], ...] = ((None, False), (None, True), (1, False), (1, True))
"""Schedules of the control runs: a seed, and whether leadership was moved away from the first member before."""
CHANGES = {"remove": -1, "add": 1}
"""What a verb does to the number of members."""
AFTERWARDS = (fault_catalogue.OperatorFault.KICKS, *AT_ONCE)
"""Automation and people that come whether or not a procedure is at work."""

FOLLOWS = {"S15": ("S17", "S18", "P14")}
"""Properties that a violation may bring along. With two clusters (S15) each lacks rows of the other, and chance decides
which of them a client notices."""

Control = tuple[FaultContext, RunSummary]


class Controls:
    """Makes control runs when they are needed, in the simulator and in this process, and remembers them.

    ``run`` rehearses a case; tests replace it.
    """

    def __init__(self, run: Callable[[Case], RunSummary] = single_run.run) -> None:
        self._run = run
        self.made = 0
        self._known: dict[tuple[ClusterSpec, str], tuple[list[Control], list[Case]]] = {}
        """Control runs that ended badly, and the cases of the control runs that can still be made."""
        self._afterwards: dict[Case, RunSummary] = {}

    def judged(self, summary: RunSummary) -> RunSummary:
        """``summary``, or, if its bad end is laid to the fault, a copy with the verdict LAID and the reason first."""
        reason = self.reason(summary)
        return replace(summary, verdict=Verdict.LAID, reasons=(reason, *summary.reasons)) if reason else summary

    def reason(self, summary: RunSummary) -> str:
        """Why a bad end is laid to the fault, in words; "" if it is not."""
        case = summary.case
        if not summary.bad or len(case.hits) != 1 or len(summary.moments) != 1:
            return ""
        if any(has_tag(reason, ProblemKind.LAST_COPY_DESTROYED) for reason in summary.reasons):
            return ""  # that was an act of the procedure
        hit, moment = case.hits[0], summary.moments[0]
        trouble = fault_catalogue.named(hit.trouble)
        if trouble.hands is not None:
            if all(has_tag(reason, ProblemKind.KICK_BY_AUTOMATION) for reason in summary.reasons):
                return f"{hit.trouble} kicks a member while a kick is under way, which nobody can foresee"
            steps = _steps(replace(case, hits=()))
            if trouble.hands is fault_catalogue.OperatorFault.HOLDS:  # the step before the rollout is let go for good
                settled = [number for number, step in enumerate(steps) if isinstance(step, ResumeRollout)]
                if not settled and broken_by(summary) == [RolloutRestored.id]:
                    return f"{hit.trouble} pauses a rollout that the procedure does not use or change"
            else:  # the step that sees ovn-central in order for the last time
                settled = [number for number, step in enumerate(steps, 1) if isinstance(step, AwaitInOrder)]
            late = (moment.over or hit.step > max(settled, default=len(steps))) and trouble.hands in AFTERWARDS
            return f"{hit.trouble} comes when the members are changed, and would do the same later" if late else ""
        forgets = any(PROPERTIES[kind].forgets for kind in trouble.kinds)
        recovers = case.wanted.verb == "recover" and forgets
        if recovers and size_like(case, moment) == 1:
            return f"{hit.trouble} befalls the disk with the only copy: what is left is the backup of the first steps"
        if moment.role == OUT:
            if recovers and "S15" in broken_by(summary) and self._is_as_bad(summary, moment, case.spec, hit.trouble):
                return f"{hit.trouble} does the same to the lost cluster, without a recovery"
            return ""
        size = size_like(case, moment)
        # With such an old file the server can't join the cluster of today, as if it had none.
        is_useless = hit.node in (case.newcomer, "newcomer") or recovers
        same = "wipe" if hit.trouble == "stale-disk" and is_useless else hit.trouble
        at_rest = replace(case.spec, members=size, spares=0, nodes=(), ids=(), down=(), files=(), begin=())
        if self._is_as_bad(summary, moment, at_rest, same):
            what = hit.trouble if same == hit.trouble else f"{hit.trouble} (empty, so like {same})"
            return f"{what} does the same to {size} members at rest, without a procedure"
        # Where it has begun in trouble, it could spare less. A lost majority would excuse everything.
        has_majority = bool(case.spec.begin) and case.wanted.verb != "recover"
        if has_majority and self._is_as_bad(summary, moment, case.spec, hit.trouble):
            return f"{hit.trouble} does the same to the cluster as it was, without a procedure"
        if recovers and self._as_bad_afterwards(summary):
            return f"{hit.trouble} does the same after the recovery: the node has files of the lost cluster again"
        return ""

    def _is_as_bad(self, summary: RunSummary, moment: FaultContext, spec: ClusterSpec, trouble: str) -> bool:
        """Whether the fault ``trouble`` does as much to a cluster by ``spec`` that nobody changes."""
        controls = self._controls(spec, trouble)
        return any(alike(summary, moment, found) and as_bad(summary, control) for found, control in controls)

    def _as_bad_afterwards(self, summary: RunSummary) -> bool:
        """Whether the run ends as badly if the same fault comes after the last step."""
        calm = replace(summary.case, hits=())
        hit = replace(summary.case.hits[0], step=len(_steps(calm)), position=Position.AFTER)
        control = self._afterwards.get(case := replace(calm, hits=(hit,)))
        if control is None:
            control = self._afterwards[case] = self._run(case)
        return control.bad and as_bad(summary, control)

    def _controls(self, spec: ClusterSpec, trouble: str) -> Iterator[Control]:
        each = product(SCHEDULES if spec.members > 1 else SCHEDULES[::2], spec.node_names())
        cases = [case_at_rest(spec, trouble, node, seed=seed, moved=moved) for (seed, moved), node in each]
        if spec.version_compatibility and spec.members > 1:
            cases += [_case_with_split_leaders(spec, trouble, node) for node in spec.node_names()]
        known, left = self._known.setdefault((spec, trouble), ([], cases))
        yield from [*known]
        while left:
            summary = self._run(left[0])  # one that is broken off stays there, for the next time
            self.made += 1
            del left[0]
            if summary.bad and summary.moments:
                known.append((summary.moments[0], summary))
                yield known[-1]


def _steps(case: Case) -> tuple[Step, ...]:
    with closing(opened(case)) as lab:
        return make(case.wanted, lab.view(), lab.files).steps


def case_at_rest(spec: ClusterSpec, trouble: str, node: str, *, seed: int | None = None, moved: bool = False) -> Case:
    """The case of a control run: the fault ``trouble`` on ``node``, while the operator only lists pods."""
    hits = (PlannedFault(1, Position.BEFORE, trouble, node),)
    return Case(Wanted("control", "look", "", given=LOOKS), spec, hits, seed=seed, moved=moved)


@dataclass(frozen=True)
class _TransferNbLeader(Step):
    """Transfer the leadership of nb, and leave that of sb where it is."""

    heading = "transfer the leadership of nb"

    def act(self, executor: Executor, view: ClusterView) -> None:
        request_transfer(executor, view, Database.NB)
        executor.sleep(executor.timing.election)


def _case_with_split_leaders(spec: ClusterSpec, trouble: str, node: str) -> Case:
    """Return a control run in which different members lead nb and sb.

    Any election can produce this state. With OVN_VERSION_COMPATIBILITY set, a run produces it on purpose.
    """
    plan = replace(LOOKS, steps=(_TransferNbLeader(), *LOOKS.steps))
    return Case(Wanted("control", "look", "", given=plan), spec, (PlannedFault(2, Position.BEFORE, trouble, node),))


def size_like(case: Case, moment: FaultContext) -> int:
    """How many members the cluster at rest has that a run of ``case`` is compared with at ``moment``."""
    if case.wanted.verb == "recover":  # what is left, which may be a single copy
        return max(1, moment.running)
    before = case.spec.members
    sizes = sorted({before, before + CHANGES.get(case.wanted.verb, 0)})
    return next((size for size in sizes if size >= moment.running), sizes[-1])


def alike(summary: RunSummary, moment: FaultContext, other: FaultContext) -> bool:
    """Whether the node had the same role in both runs. If the run founded a second cluster, the node must be first in
    NODE_IPS in both, as no other node can do that."""
    founded = "S15" in broken_by(summary)
    return moment.role == other.role and (not founded or moment.first == other.first)


def as_bad(summary: RunSummary, control: RunSummary) -> bool:
    """Whether the control run ends as badly in the same way: everything that the run broke is broken there too, and so
    is what the run's first reason says."""
    if summary.verdict is Verdict.UNSAFE and control.verdict is not Verdict.UNSAFE:
        return False
    told = {kind_of(reason) for reason in control.reasons}
    broken = {*broken_by(control), Verdict.STUCK.value}
    broken |= {follows for one in broken for follows in FOLLOWS.get(one, ())}
    return set(broken_by(summary)) <= broken and kind_of(summary.reasons[0]) in told
