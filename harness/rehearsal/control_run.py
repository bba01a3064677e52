"""Control runs, which inject the same fault into an idle cluster where no procedure is running.

Some faults cause a failure regardless of the procedure. For example, if one of three members loses its disk, it rejoins
with a new server ID and leaves a stale member behind. Such a failure is attributed to the fault. It counts as neither a
pass nor a failure of the procedure, and is reported separately. Attribution requires a run with exactly one fault, and
one of these conditions:

* The faulty node was a leader or another member. In an idle cluster, the same fault on a node with the same role
  violates every invariant that the run violated.
* The faulty node was a follower in one of two states that a departing member causes. In an idle cluster, the same fault
  does the same damage if that node is the leader, which any election can make it. The two states are:

  - The departing member is the leader, and the follower has restarted with the final NODE_IPS, which omits it. A
    procedure must restart the members, and cannot choose the successor of a restarted leader.
  - The departing member has just been stopped, and its kick is not committed yet. The idle cluster has the final size.

* The cluster was unhealthy at the start, and the fault does the same damage to it without a procedure.
* The fault wiped or reverted a disk during a recovery, and does the same damage after the recovery has finished.
* The fault was automation that acted after the change to ovn-central, when only the clients remained to be updated.
  The procedure passes without that fault.
* The only problem is that another operator paused the rollout, and no later step pauses or resumes it.
* The only problem is that automation kicked a member while the procedure's kick was in progress.

Under each condition, a run that ends without quorum is attributed to the fault only if its control run also ends
without quorum. The control run for the fault of an operator or automation injects that fault after the last step.

The idle cluster has as many members as the tested cluster had either before or after the procedure. The smaller size is
used, unless more members than that were running at injection time. The idle cluster is never smaller than both sizes.
A procedure that stops too many members therefore cannot blame the fault for the resulting failure.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from itertools import product

from harness.cluster import ClusterView, Database
from harness.cluster.faults import FAULT_PROPERTIES
from harness.cluster.problem_tags import ProblemKind
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.runs.symptom import QUOTED_ERROR, Symptom
from harness.cluster.spec import ClusterSpec
from harness.executor import Executor
from harness.executors.setup_transfers import transfer_for_setup
from harness.invariants import Violation
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import AwaitInOrder, ListPods, PauseRollout, ResumeRollout, Step
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults import catalogue
from harness.rehearsal.faults.context import LEADER, MEMBER, OUT, FaultContext
from harness.rehearsal.faults.injection import INSTANT_INTERFERENCE
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.old_files import faulty_nodes
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import normalize_reason, violated_invariants
from harness.util.tagged_text import find_tag, has_tag

READ_ONLY_PLAN = Plan("control", PlanVerb.LOOK, None, None, (ListPods(),), order="nothing is changed")
CONTROL_RUN_VARIANTS: tuple[tuple[int | None, bool], ...] = ((None, False), (None, True), (1, False), (1, True))
"""The variants in which each control run is tried, as (random seed, whether a member other than the first leads)."""
MEMBER_COUNT_CHANGES = {"remove": -1, "add": 1}
"""The change in member count for each operation."""
MAX_SECONDS_AWAITING_KICK = 60.0
"""The time that a procedure may need from the stop of the departing member to its last kick, including an election.

Any further delay is an avoidable risk, because the stopped member still counts towards the quorum size.
"""
INDEPENDENT_INTERFERENCE = (catalogue.OperatorFault.KICKS, *INSTANT_INTERFERENCE)
"""Actions of automation and other operators that can occur whether or not a procedure is running."""

SECONDARY_VIOLATIONS = {"S15": ("S17", "S18", "P14")}
"""The invariants whose violation can follow from the violation of another invariant, by that invariant's ID.

After a split into two clusters (S15), each cluster lacks rows of the other. The symptom that a client then observes is
a matter of chance, so a control run with S15 also explains those symptoms.
"""

ControlRun = tuple[FaultContext, RunSummary]


class Controls:
    """A cache of control runs, which are run on demand in the simulator in this process.

    ``run`` runs one case. Tests can replace it.
    """

    def __init__(self, run: Callable[[Case], RunSummary] = single_run.run) -> None:
        self._run = run
        self.run_count = 0
        self._cache: dict[tuple[ClusterSpec, str], tuple[list[ControlRun], list[Case]]] = {}
        """For each (cluster spec, fault name), the control runs that failed or lost quorum, and the pending ones."""
        self._procedure_runs: dict[Case, RunSummary] = {}
        """The control runs that run the procedure, without the fault or with the fault after the last step."""

    def attribute_failure(self, summary: RunSummary) -> RunSummary:
        """Return ``summary``, or a copy with the verdict ``LAID`` if the fault, not the procedure, caused the failure.

        The explanation becomes the copy's first reason.
        """
        reason = self.attribution_reason(summary)
        return replace(summary, verdict=Verdict.LAID, reasons=(reason, *summary.reasons)) if reason else summary

    def attribution_reason(self, summary: RunSummary) -> str:
        """Return why the run's failure is attributed to the fault, or "" if it is not."""
        case = summary.case
        if not summary.has_failed or len(case.hits) != 1 or len(summary.moments) != 1:
            return ""
        if any(has_tag(reason, ProblemKind.LAST_COPY_DESTROYED) for reason in summary.reasons):
            return ""  # Destroying the last copy of a database always counts against the procedure.
        if catalogue.get_fault(case.hits[0].trouble).hands is not None:
            reason = self._explain_operator_fault(summary)
            return "" if reason and self.has_unexplained_quorum_loss(summary) else reason
        return self._explain_node_fault(summary)

    def _explain_node_fault(self, summary: RunSummary) -> str:
        """Return why the procedure cannot prevent the failure that a fault on a node caused, or ""."""
        case = summary.case
        planned, context = case.hits[0], summary.moments[0]
        fault = catalogue.get_fault(planned.trouble)
        loses_data = any(FAULT_PROPERTIES[kind].loses_acknowledged_data for kind in fault.kinds)
        loses_data_in_recovery = case.wanted.verb == PlanVerb.RECOVER and loses_data
        if (
            loses_data_in_recovery
            and comparable_size(case, context) == 1
            and not self.has_unexplained_quorum_loss(summary)
        ):
            return f"{planned.trouble} hit the disk with the only copy, so only the plan's initial backup remains"
        if context.role == OUT:
            if (
                loses_data_in_recovery
                and "S15" in violated_invariants(summary)
                and self._fails_without_procedure(summary, context, case.spec, planned.trouble)
            ):
                return f"{planned.trouble} causes the same failure in the broken cluster without a recovery"
            return ""
        return self._explain_member_fault(summary, loses_data_in_recovery)

    def _explain_member_fault(self, summary: RunSummary, loses_data_in_recovery: bool) -> str:
        """Return which control run fails in the same way as this run with a fault on a member, or "" if none does."""
        case = summary.case
        planned, context = case.hits[0], summary.moments[0]
        size = comparable_size(case, context)
        # A stale-disk fault restores the files from before the procedure. On the new node, or after a recovery, those
        # files do not belong to the current cluster. The fault is then equivalent to wiping the disk.
        is_useless = planned.node in (case.new_node, "newcomer") or loses_data_in_recovery
        equivalent = "wipe" if planned.trouble == "stale-disk" and is_useless else planned.trouble
        description = planned.trouble
        if equivalent != planned.trouble:
            description += f" (equivalent to {equivalent} here)"
        if self._fails_without_procedure(summary, context, _idle_spec(case, context), equivalent):
            return f"{description} causes the same failure in an idle {size}-member cluster"
        for as_leader, state in _list_leader_comparisons(case, context):
            spec = _idle_spec(case, as_leader)
            if self._fails_without_procedure(summary, as_leader, spec, equivalent):
                return (
                    f"{description} on a follower {state} causes the same failure as on the leader of an idle "
                    f"{spec.members}-member cluster"
                )
        # A cluster that was unhealthy from the start tolerates fewer failures, so also try the fault on that cluster.
        # Do not do this for a recovery. Its initial cluster has no quorum and always fails, which would exempt every
        # failure.
        starts_degraded = bool(faulty_nodes(case.spec)) and case.wanted.verb != PlanVerb.RECOVER
        if starts_degraded and self._fails_without_procedure(summary, context, case.spec, planned.trouble):
            return f"{planned.trouble} causes the same failure in the initial cluster without a procedure"
        if loses_data_in_recovery and self._fails_after_last_step(summary):
            return f"{planned.trouble} causes the same failure after the recovery by restoring the old cluster's files"
        return ""

    def has_unexplained_quorum_loss(self, summary: RunSummary) -> bool:
        """Return whether the run ended without quorum although its control runs do not. Such a run is never exempt."""
        if not summary.ends_without_quorum:
            return False
        if len(summary.case.hits) != 1 or len(summary.moments) != 1:
            return True
        fault, context = summary.case.hits[0].trouble, summary.moments[0]
        if catalogue.get_fault(fault).hands is not None:
            return not self._run_with_late_fault(summary.case).ends_without_quorum
        if context.role == OUT:
            return True
        return not any(
            control.ends_without_quorum and has_same_role(summary, context, control_context)
            for control_context, control in self._failed_control_runs(_idle_spec(summary.case, context), fault)
        )

    def _explain_operator_fault(self, summary: RunSummary) -> str:
        """Return why the procedure cannot prevent the failure that an operator or automation caused, or ""."""
        fault = summary.case.hits[0].trouble
        if all(has_tag(reason, ProblemKind.KICK_BY_AUTOMATION) for reason in summary.reasons):
            return f"{fault} kicked a member during another kick, which the procedure cannot prevent"
        if reason := explain_foreign_pause(summary):
            return reason
        # A late fault does not explain the failure of a procedure that also fails without it.
        if _is_after_membership_change(summary) and not self._run_once(replace(summary.case, hits=())).has_failed:
            return f"{fault} hit after the membership change and would do the same at any later time"
        return ""

    def _fails_without_procedure(
        self, summary: RunSummary, context: FaultContext, spec: ClusterSpec, fault: str
    ) -> bool:
        """Return whether ``fault`` causes the failure in ``summary`` on an idle cluster built from ``spec`` too."""
        controls = self._failed_control_runs(spec, fault)
        return any(
            has_same_role(summary, context, control_context) and is_same_failure(summary, control)
            for control_context, control in controls
        )

    def _fails_after_last_step(self, summary: RunSummary) -> bool:
        """Return whether the run fails in the same way if the fault is injected after the last step."""
        control = self._run_with_late_fault(summary.case)
        return control.has_failed and is_same_failure(summary, control)

    def _run_with_late_fault(self, case: Case) -> RunSummary:
        """Return the result of ``case`` with its only fault moved to after the last step."""
        fault_free = replace(case, hits=())
        planned = replace(case.hits[0], step=len(_plan_steps(fault_free)), position=Position.AFTER)
        return self._run_once(replace(fault_free, hits=(planned,)))

    def _run_once(self, case: Case) -> RunSummary:
        if case not in self._procedure_runs:
            self._procedure_runs[case] = self._run(case)
        return self._procedure_runs[case]

    def _failed_control_runs(self, spec: ClusterSpec, fault: str) -> Iterator[ControlRun]:
        combinations = product(
            CONTROL_RUN_VARIANTS if spec.members > 1 else CONTROL_RUN_VARIANTS[::2], spec.node_names()
        )
        cases = [
            idle_cluster_case(spec, fault, node, seed=seed, move_leader=moved) for (seed, moved), node in combinations
        ]
        if spec.version_compatibility and spec.members > 1:
            cases += [_case_with_split_leaders(spec, fault, node) for node in spec.node_names()]
        failed, pending = self._cache.setdefault((spec, fault), ([], cases))
        yield from [*failed]
        while pending:
            summary = self._run(pending[0])  # Keep the case queued until it finishes, so an interrupted run is retried.
            self.run_count += 1
            del pending[0]
            # A run can pass without quorum, because the lab powers a lost node on again before the final check.
            if (summary.has_failed or summary.ends_without_quorum) and summary.moments:
                failed.append((summary.moments[0], summary))
                yield failed[-1]


def _list_leader_comparisons(case: Case, context: FaultContext) -> Iterator[tuple[FaultContext, str]]:
    """Yield the contexts of the faults on a leader that are comparable to this fault on a follower.

    Each comes with a description of the state that justifies it. In any other state, the roles must match. Otherwise,
    a procedure could make every follower as vulnerable as a leader and still pass.
    """
    if context.role != MEMBER:
        return
    as_leader = replace(context, role=LEADER)
    if context.misses_departing_leader:
        # The start script queries only the pod's NODE_IPS, so it finds no leader, just as on a failed leader.
        yield as_leader, "while the old member is the leader"
    if context.seconds_awaiting_kick is not None and context.seconds_awaiting_kick <= MAX_SECONDS_AWAITING_KICK:
        final_size = case.spec.members + MEMBER_COUNT_CHANGES.get(case.wanted.verb, 0)
        yield replace(as_leader, running_members=final_size), "between the old member's stop and its kick"


def _is_after_membership_change(summary: RunSummary) -> bool:
    """Return whether another operator or automation acted at a time when the procedure could no longer prevent it."""
    planned = summary.case.hits[0]
    operator_fault = catalogue.get_fault(planned.trouble).hands
    if operator_fault not in INDEPENDENT_INTERFERENCE:
        return False
    steps = _plan_steps(replace(summary.case, hits=()))
    # Another operator's pause is outside the procedure's control from its last resume step onwards.
    if operator_fault is catalogue.OperatorFault.HOLDS:
        step_numbers = [number for number, step in enumerate(steps) if isinstance(step, ResumeRollout)]
    else:  # Other interference is outside the procedure's control after its last health check of ovn-central.
        step_numbers = [number for number, step in enumerate(steps, 1) if isinstance(step, AwaitInOrder)]
    return summary.moments[0].is_after_last_step or planned.step > max(step_numbers, default=len(steps))


def explain_foreign_pause(summary: RunSummary) -> str:
    """Return an explanation if the run's only problem is a pause that belongs to another operator, or else "".

    The pause belongs to the other operator if no later step pauses or resumes the rollout. A procedure must not undo
    such a pause.
    """
    case = summary.case
    if summary.verdict is not Verdict.STUCK or len(case.hits) != 1 or len(summary.moments) != 1:
        return ""
    planned = case.hits[0]
    if catalogue.get_fault(planned.trouble).hands is not catalogue.OperatorFault.HOLDS:
        return ""
    if not all(has_tag(reason, ProblemKind.LEFT_PAUSED) for reason in summary.reasons):
        return ""
    # Find the first step that acts after the fault. That is the fault's own step if the fault is injected before it,
    # and otherwise the next step. planned.step counts from 1, but the index counts from 0.
    first_later_index = planned.step - 1 if planned.position is Position.BEFORE else planned.step
    steps = _plan_steps(replace(case, hits=()))
    if any(isinstance(step, (PauseRollout, ResumeRollout)) for step in steps[first_later_index:]):
        return ""
    return f"{planned.trouble} paused the rollout at a time when the procedure did not control it"


def _idle_spec(case: Case, context: FaultContext) -> ClusterSpec:
    """Return the healthy cluster on which the control runs for ``case`` inject the fault."""
    members = comparable_size(case, context)
    return replace(case.spec, members=members, spares=0, nodes=(), ids=(), down=(), files=(), begin=(), leaders=())


def _plan_steps(case: Case) -> tuple[Step, ...]:
    with closing(open_lab(case)) as lab:
        return build_plan(case.wanted, lab.view(), lab.files).steps


def idle_cluster_case(
    spec: ClusterSpec, fault_name: str, node: str, *, seed: int | None = None, move_leader: bool = False
) -> Case:
    """Return a case that injects the fault ``fault_name`` on ``node`` while the operator only lists pods."""
    faults = (PlannedFault(1, Position.BEFORE, fault_name, node),)
    return Case(
        PlanRequest("control", PlanVerb.LOOK, "", given=READ_ONLY_PLAN), spec, faults, seed=seed, moved=move_leader
    )


@dataclass(frozen=True)
class _TransferNbLeader(Step):
    """Transfer the leadership of nb, and leave that of sb where it is."""

    heading = "transfer the leadership of nb"

    def act(self, executor: Executor, view: ClusterView) -> None:
        if (leader := view.leader(Database.NB)) is not None:
            transfer_for_setup(executor, Database.NB, leader[0])
        executor.sleep(executor.timing.election)


def _case_with_split_leaders(spec: ClusterSpec, fault: str, node: str) -> Case:
    """Return a control run in which different members lead nb and sb.

    Any election can produce this state. If OVN_VERSION_COMPATIBILITY is set, the procedure itself may produce it by
    transferring the leadership of nb.
    """
    plan = replace(READ_ONLY_PLAN, steps=(_TransferNbLeader(), *READ_ONLY_PLAN.steps))
    return Case(
        PlanRequest("control", PlanVerb.LOOK, "", given=plan), spec, (PlannedFault(2, Position.BEFORE, fault, node),)
    )


def comparable_size(case: Case, context: FaultContext) -> int:
    """Return the cluster size to use in the control run for a failed run of ``case``.

    A control run injects the same fault into a cluster where no procedure is running. This shows whether the fault
    alone causes the failure. ``context`` is the state of the tested cluster when the fault was injected.
    """
    # For a recovery, compare with a cluster of the members that were running, which may be only one.
    if case.wanted.verb == PlanVerb.RECOVER:
        return max(1, context.running_members)
    before = case.spec.members
    sizes = sorted({before, before + MEMBER_COUNT_CHANGES.get(case.wanted.verb, 0)})
    return next((size for size in sizes if size >= context.running_members), sizes[-1])


def has_same_role(summary: RunSummary, context: FaultContext, other: FaultContext) -> bool:
    """Return whether a run and its control run injected the fault on a node of the same role, such as leader.

    ``context`` belongs to the run in ``summary``, and ``other`` to the control run. If the run bootstrapped a second
    cluster, both must also agree on whether the node was first in NODE_IPS. Only the first node can bootstrap a
    cluster.
    """
    has_second_cluster = "S15" in violated_invariants(summary)
    return context.role == other.role and (
        not has_second_cluster or context.is_first_in_node_ips == other.is_first_in_node_ips
    )


def is_same_failure(summary: RunSummary, control: RunSummary) -> bool:
    """Return whether the control run (the same fault on an idle cluster) fails like ``summary``, or worse.

    It must violate every property that the run violated, and one of its reasons must match the run's earliest one. If
    the run ended without quorum, the control run must also end without quorum.
    """
    if summary.ends_without_quorum and not control.ends_without_quorum:
        return False
    if summary.verdict is Verdict.UNSAFE and control.verdict is not Verdict.UNSAFE:
        return False
    violated = {*violated_invariants(control), Verdict.STUCK.value}
    violated |= {secondary for primary in violated for secondary in SECONDARY_VIOLATIONS.get(primary, ())}
    if not set(violated_invariants(summary)) <= violated:
        return False
    # The reasons start with the worst damage, which can be a chance consequence of the earliest violation.
    first = min(summary.reasons, key=_find_time) if summary.verdict is Verdict.UNSAFE else summary.reasons[0]
    return any(_is_same_problem(first, reason) for reason in control.reasons)


def _find_time(reason: str) -> float:
    violation = find_tag(reason, Violation)
    return violation.at if violation is not None and violation.at is not None else math.inf


def _is_same_problem(first: str, second: str) -> bool:
    """Return whether two reasons have the same property and the same symptom.

    An error of the procedure matches nothing, because a fault on an idle cluster cannot explain it.
    """
    if has_tag(first, QUOTED_ERROR):
        return False
    kinds = _problem_kind(first), _problem_kind(second)
    if None in kinds:  # Only a reason that a caller wrote or read from a file has no tags.
        return normalize_reason(first) == normalize_reason(second)
    return kinds[0] == kinds[1]


def _problem_kind(reason: str) -> tuple[str, str] | None:
    """Return the property ID and the symptom's name, either of which can be empty. Return None if both are unknown."""
    violation, symptom = find_tag(reason, Violation), find_tag(reason, Symptom)
    if violation is None and symptom is None:
        return None
    return violation.invariant if violation else "", symptom.name if symptom else ""
