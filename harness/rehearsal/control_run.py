"""Control runs, which inject the same fault into an idle cluster where no procedure is running.

Some faults cause a failure regardless of the procedure. For example, if one of three members loses its disk, it rejoins
with a new server ID and leaves a stale member behind. Such a failure is attributed to the fault. It counts as neither a
pass nor a failure of the procedure, and is reported separately. Attribution requires a run with exactly one fault, and
one of these conditions:

* The faulty node was a leader or another member. In an idle cluster, the same fault on a node with the same role
  violates every invariant that the run violated. If the fault hit during a leadership transfer, it may do so in the
  idle cluster too. No procedure can avoid transfers, and a leader also makes one before it writes a snapshot.
* The faulty node was a follower in one of two states that a departing member causes. In an idle cluster, the same fault
  does the same damage if that node is the leader, which any election can make it. The two states are:

  - The departing member is the leader, and the follower has restarted with the final NODE_IPS, which omits it. A
    procedure must restart the members, and cannot choose the successor of a restarted leader.
  - The departing member has just been stopped, and its kick is not committed yet. The idle cluster has the final size.

* The cluster was unhealthy at the start, and the fault does the same damage to it without a procedure.
* The fault wiped or reverted a disk during a recovery, and does the same damage after the recovery has finished.
* The fault destroyed data on the member that a recovery bootstraps, before a second member ran. It does the same damage
  to a cluster of one member that is idle, or that other members join. Every recovery passes through both states.
* Another operator or automation acted at a time when no later step could undo that, and the run stopped if a step
  could notice it. The procedure passes without the fault, and the fault causes each of the run's problems after the
  procedure has finished.
* Automation kicked a member during a replacement's kick, and causes each of the run's problems during a plain kick too.

Under each condition, a run that ends without quorum is attributed to the fault only if its control run also ends
without quorum. If both runs have a second cluster of nb and sb, the idle cluster may instead lose quorum at any time
(see :func:`_loses_quorum_like`).

The idle cluster has as many members as the tested cluster had either before or after the procedure. The smaller size is
used, unless more members than that were running at injection time. The idle cluster is never smaller than both sizes.
A procedure that stops too many members therefore cannot blame the fault for the resulting failure.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from itertools import product

from harness.cluster import DATABASES, Database
from harness.cluster.faults import FAULT_PROPERTIES
from harness.cluster.problems import QUOTED_ERROR
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.invariants.base import (
    Reason,
    RunNote,
    ViolationKind,
    find_violation_kind,
    find_violation_time,
)
from harness.procedures.request import PlanRequest
from harness.procedures.steps import AwaitInOrder, FoundCluster, PauseRollout, ResumeRollout, SetMinReadySeconds
from harness.rehearsal import control_cases, single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.control_cases import (
    create_case_with_newer_first_pod,
    create_case_with_plain_joins,
    create_case_with_plain_kick,
    create_case_with_rows,
    create_case_with_split_leaders,
    list_steps,
    move_fault_after_last_step,
    move_fault_into_transfer,
)
from harness.rehearsal.faults import catalogue
from harness.rehearsal.faults.catalogue import LEADER, MEMBER, OUT, FaultContext
from harness.rehearsal.faults.initial import faulty_nodes
from harness.rehearsal.lab_setup import select_lab_spec
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import classify_problem, normalize_reason, violated_invariants
from harness.rehearsal.verdict import Verdict

READ_ONLY_PLAN = control_cases.READ_ONLY_PLAN
CONTROL_RUN_VARIANTS: tuple[tuple[int | None, bool], ...] = ((None, False), (None, True), (1, False), (1, True))
"""The variants in which each control run is tried, as (random seed, whether a member other than the first leads)."""
_LATE_FAULT_SEEDS = (1, 2, 3)
"""The further seeds for a fault after the last step.

If automation lowers the replica count but leaves a label, quorum depends on the nodes that the scheduler picks.
"""
MEMBER_COUNT_CHANGES = {"remove": -1, "add": 1}
"""The change in member count for each operation."""
MAX_SECONDS_AWAITING_KICK = 60.0
"""The time that a procedure may need from the stop of the departing member to its last kick, including an election.

Any further delay is an avoidable risk, because the stopped member still counts towards the quorum size.
"""

SECONDARY_VIOLATIONS = {"S15": ("S17", "S18", "P14")}
"""The invariants whose violation can follow from the violation of another invariant, by that invariant's ID.

After a split into two clusters (S15), each cluster lacks rows of the other. The symptom that a client then observes is
a matter of chance, so a control run with S15 also explains those symptoms.
"""
_EQUIVALENT_DATA_LOSS = {"S17": ("P14",), "S6": ("S3", "S4")}
"""The invariants that detect the same loss of data as another invariant, by that invariant's ID.

Lost rows (S17) also violate P14, which is checked only if the cluster starts without quorum. If a server replaces a
committed entry (S6), the timing determines whether the other checks of the logs (S3, S4) notice that too.
"""

type ControlRun = tuple[FaultContext, RunSummary]


class Controls:
    """A cache of control runs, which are run on demand in the simulator in this process.

    ``run`` runs one case. Tests can replace it.
    """

    def __init__(self, run: Callable[[Case], RunSummary] = single_run.run) -> None:
        self._run = run
        self._cache: dict[tuple[ClusterSpec, str, Database | None], tuple[list[ControlRun], list[Case]]] = {}
        """The control runs that failed or lost quorum, and the pending ones, by the arguments that create them."""
        self._procedure_runs: dict[Case, RunSummary] = {}
        """The runs without the fault, and the control runs that first bring the cluster into a certain state."""

    def attribute_failure(self, summary: RunSummary) -> RunSummary:
        """Return ``summary``, or a copy with the verdict ``LAID`` if the fault, not the procedure, caused the failure.

        The explanation becomes the copy's first reason.
        """
        reason = self.attribution_reason(summary)
        if not reason:
            return summary
        return replace(summary, verdict=Verdict.LAID, problems=(RunNote(reason), *summary.problems))

    def attribution_reason(self, summary: RunSummary) -> str:
        """Return why the run's failure is attributed to the fault, or "" if it is not."""
        case = summary.case
        if not summary.has_failed or len(case.planned_faults) != 1 or len(summary.moments) != 1:
            return ""
        if ViolationKind.LAST_COPY_DESTROYED in map(find_violation_kind, summary.problems):
            return ""  # Destroying the last copy of a database always counts against the procedure.
        if catalogue.get_fault(case.planned_faults[0].fault_name).operator_fault is not None:
            return self._explain_operator_fault(summary)
        return self._explain_node_fault(summary)

    def _explain_node_fault(self, summary: RunSummary) -> str:
        """Return why the procedure cannot prevent the failure that a fault on a node caused, or ""."""
        case = summary.case
        planned, context = case.planned_faults[0], summary.moments[0]
        fault = catalogue.get_fault(planned.fault_name)
        loses_data = any(FAULT_PROPERTIES[kind].loses_acknowledged_data for kind in fault.kinds)
        loses_data_in_recovery = case.request.verb == PlanVerb.RECOVER and loses_data
        hits_only_member = loses_data_in_recovery and _hits_only_member(case, context)
        if hits_only_member and (reason := self._explain_only_member_fault(summary)):
            return reason
        if context.role == OUT:
            if (
                loses_data_in_recovery
                and "S15" in violated_invariants(summary)
                and self._fails_without_procedure(summary, context, select_lab_spec(case), planned.fault_name)
            ):
                return f"{planned.fault_name} causes the same failure in the broken cluster without a recovery"
            return ""
        return self._explain_member_fault(summary, loses_data_in_recovery)

    def _explain_only_member_fault(self, summary: RunSummary) -> str:
        """Return which control run fails like this recovery with a fault on its only member, or "" if none does."""
        fault, spec = summary.case.planned_faults[0].fault_name, _idle_spec(summary.case, summary.moments[0])
        if _loses_data_like(summary, self._run_once(create_case_with_rows(spec, fault))):
            return f"{fault} causes the same failure in an idle 1-member cluster"
        growing = create_case_with_plain_joins(replace(spec, members=summary.case.spec.members), fault)
        if _loses_data_like(summary, self._run_once(growing)):
            return f"{fault} causes the same failure in a 1-member cluster that other members join"
        return ""

    def _explain_member_fault(self, summary: RunSummary, loses_data_in_recovery: bool) -> str:
        """Return which control run fails in the same way as this run with a fault on a member, or "" if none does."""
        case = summary.case
        planned, context = case.planned_faults[0], summary.moments[0]
        size = comparable_size(case, context)
        # A stale-disk fault restores the files from before the procedure. On the new node, or after a recovery, those
        # files do not belong to the current cluster. The fault is then equivalent to wiping the disk.
        is_useless = planned.node in (case.new_node, "newcomer") or loses_data_in_recovery
        equivalent = "wipe" if planned.fault_name == "stale-disk" and is_useless else planned.fault_name
        description = planned.fault_name
        if equivalent != planned.fault_name:
            description += f" (equivalent to {equivalent} here)"
        idle, reason = _idle_spec(case, context), f"causes the same failure in an idle {size}-member cluster"
        if self._fails_without_procedure(summary, replace(context, in_transfer=()), idle, equivalent):
            return f"{description} {reason}"
        if context.in_transfer and self._fails_without_procedure(summary, context, idle, equivalent):
            return f"{description} during a leadership transfer {reason}"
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
        starts_degraded = bool(faulty_nodes(case.spec)) and case.request.verb != PlanVerb.RECOVER
        if starts_degraded and self._fails_without_procedure(
            summary, context, select_lab_spec(case), planned.fault_name
        ):
            return f"{planned.fault_name} causes the same failure in the initial cluster without a procedure"
        if loses_data_in_recovery and self._fails_after_last_step(summary):
            return (
                f"{planned.fault_name} causes the same failure after the recovery by restoring the old cluster's files"
            )
        return ""

    def has_unexplained_quorum_loss(self, summary: RunSummary) -> bool:
        """Return whether the run ended without quorum although its control runs do not. Such a run is never exempt."""
        if not summary.ends_without_quorum:
            return False
        if len(summary.case.planned_faults) != 1 or len(summary.moments) != 1:
            return True
        fault, context = summary.case.planned_faults[0].fault_name, summary.moments[0]
        if catalogue.get_fault(fault).operator_fault is not None:
            return not any(self._run_once(case).ends_without_quorum for case in _list_late_fault_cases(summary))
        if context.role == OUT:
            return True
        return not any(
            _loses_quorum_like(summary, control) and has_same_role(summary, context, control_context)
            for control_context, control in self._failed_control_runs(_idle_spec(summary.case, context), fault, context)
        )

    def _explain_operator_fault(self, summary: RunSummary) -> str:
        """Return which control run fails like this run with the fault of an operator or automation, or ""."""
        fault = summary.case.planned_faults[0].fault_name
        if not catalogue.get_fault(fault).interference.is_independent:
            return ""  # The other faults affect the running procedure, so they cannot occur without it.
        for control_case, state in _list_interference_controls(summary):
            if not _has_every_problem(self._run_once(control_case), summary):
                continue
            # A control run does not explain the failure of a procedure that also fails without the fault.
            if not self._run_once(replace(summary.case, planned_faults=())).has_failed:
                return f"{fault} causes the same failure {state}"
        return ""

    def _fails_without_procedure(
        self, summary: RunSummary, context: FaultContext, spec: ClusterSpec, fault: str
    ) -> bool:
        """Return whether ``fault`` causes the failure in ``summary`` on an idle cluster built from ``spec`` too."""
        controls = self._failed_control_runs(spec, fault, context)
        return any(
            has_same_role(summary, context, control_context) and is_same_failure(summary, control)
            for control_context, control in controls
        )

    def _fails_after_last_step(self, summary: RunSummary) -> bool:
        """Return whether the run fails in the same way if the fault is injected after the last step."""
        control = self._run_once(move_fault_after_last_step(summary.case))
        return control.has_failed and is_same_failure(summary, control)

    def _run_once(self, case: Case) -> RunSummary:
        if case not in self._procedure_runs:
            self._procedure_runs[case] = self._run(case)
        return self._procedure_runs[case]

    def _failed_control_runs(self, spec: ClusterSpec, fault: str, context: FaultContext) -> Iterator[ControlRun]:
        """Yield the control runs that fail or lose quorum, including those with the transfers in ``context``."""
        for transferred in (None, *context.in_transfer):
            yield from self._run_until_failure(spec, fault, transferred)

    def _run_until_failure(self, spec: ClusterSpec, fault: str, transferred: Database | None) -> Iterator[ControlRun]:
        """Yield the failures among :func:`_list_idle_cases`. A case runs only if the caller needs another failure."""
        cases = _list_idle_cases(spec, fault, transferred)
        failed, pending = self._cache.setdefault((spec, fault, transferred), ([], cases))
        yield from [*failed]
        while pending:
            summary = self._run(pending[0])  # Keep the case queued until it finishes, so an interrupted run is retried.
            del pending[0]
            # A run can pass without quorum, because the lab powers a lost node on again before the final check.
            if (summary.has_failed or summary.ends_without_quorum) and summary.moments:
                failed.append((summary.moments[0], summary))
                yield failed[-1]


def _list_idle_cases(spec: ClusterSpec, fault: str, transferred: Database | None) -> list[Case]:
    """Return the control runs with ``fault`` on each node, during a leadership transfer of ``transferred`` if given."""
    variants = CONTROL_RUN_VARIANTS if spec.members > 1 else CONTROL_RUN_VARIANTS[::2]
    cases = [
        idle_cluster_case(spec, fault, node, seed=seed, move_leader=moved)
        for (seed, moved), node in product(variants, spec.node_names())
    ]
    if spec.members > 2:  # A smaller cluster would lose quorum during the setup.
        cases += [create_case_with_newer_first_pod(spec, fault, leader) for leader in spec.node_names()[:2]]
    if transferred is not None:
        return [move_fault_into_transfer(case, transferred) for case in cases]
    if spec.version_compatibility and spec.members > 1:
        cases += [create_case_with_split_leaders(spec, fault, node) for node in spec.node_names()]
    return cases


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
        final_size = case.spec.members + MEMBER_COUNT_CHANGES.get(case.request.verb, 0)
        yield replace(as_leader, running_members=final_size), "between the old member's stop and its kick"


def _hits_only_member(case: Case, context: FaultContext) -> bool:
    """Return whether a recovery's fault hit the member that the plan bootstraps, before a second member ran."""
    if comparable_size(case, context) != 1:
        return False
    bootstrapped = {step.node for step in list_steps(case) if isinstance(step, FoundCluster)}
    return context.role == LEADER or case.planned_faults[0].node in bootstrapped


def _list_interference_controls(summary: RunSummary) -> Iterator[tuple[Case, str]]:
    """Yield the control runs for the fault of an operator or automation, each with a description of its state.

    These faults apply an outdated configuration, which has no effect on the cluster from before the change. The control
    runs therefore start with the members that the change produces.
    """
    case = summary.case
    if not _has_later_safeguard(summary):
        for late in _list_late_fault_cases(summary):
            yield late, "in the idle cluster after the change"
    if case.request.verb == PlanVerb.REPLACE and ViolationKind.KICK_BY_AUTOMATION in map(
        find_violation_kind, summary.problems
    ):
        with suppress(BadInput):  # There is no control run if the new node cannot join before the kick.
            yield create_case_with_plain_kick(case), "during a plain kick without the procedure"


def _list_late_fault_cases(summary: RunSummary) -> list[Case]:
    """Return the control runs that inject the run's only fault after the last step."""
    late = move_fault_after_last_step(summary.case)
    if not summary.ends_without_quorum:
        return [late]
    return [late, *(replace(late, seed=seed) for seed in _LATE_FAULT_SEEDS)]


def _has_later_safeguard(summary: RunSummary) -> bool:
    """Return whether a step that should have noticed or undone the interference ran after it.

    The procedure is then responsible for the result, even if a control run shows the same damage.
    """
    if summary.moments[0].is_after_last_step:
        return False
    planned, steps = summary.case.planned_faults[0], list_steps(summary.case)
    # planned.step counts from 1, so as an index it selects the next step.
    first_later_index = planned.step - 1 if planned.position is Position.BEFORE else planned.step
    if catalogue.get_fault(planned.fault_name).operator_fault is catalogue.OperatorFault.HOLDS:
        return any(isinstance(step, (PauseRollout, ResumeRollout)) for step in steps[first_later_index:])
    health_checks = [number for number, step in enumerate(steps, 1) if isinstance(step, AwaitInOrder)]
    last_check = max(health_checks, default=len(steps))
    if planned.step > last_check:
        return False
    # Once the rollout is back with Kubernetes, the run can only notice the interference and stop.
    later_steps = steps[first_later_index:last_check]
    can_only_notice = all(step.read_only or isinstance(step, SetMinReadySeconds) for step in later_steps)
    return not (can_only_notice and summary.ends[0] == "stopped")


def _idle_spec(case: Case, context: FaultContext) -> ClusterSpec:
    """Return the healthy cluster on which the control runs for ``case`` inject the fault."""
    members = comparable_size(case, context)
    return replace(case.spec, members=members, spares=0, nodes=(), ids=(), down=(), files=(), begin=(), leaders=())


def idle_cluster_case(
    spec: ClusterSpec, fault_name: str, node: str, *, seed: int | None = None, move_leader: bool = False
) -> Case:
    """Return a case that injects the fault ``fault_name`` on ``node`` while the operator only lists pods."""
    faults = (PlannedFault(1, Position.BEFORE, fault_name, node),)
    return Case(
        PlanRequest("control", PlanVerb.LOOK, "", given=READ_ONLY_PLAN), spec, faults, seed=seed, moved=move_leader
    )


def comparable_size(case: Case, context: FaultContext) -> int:
    """Return the cluster size to use in the control run for a failed run of ``case``.

    A control run injects the same fault into a cluster where no procedure is running. This shows whether the fault
    alone causes the failure. ``context`` is the state of the tested cluster when the fault was injected.
    """
    # For a recovery, compare with a cluster of the members that were running, which may be only one.
    if case.request.verb == PlanVerb.RECOVER:
        return max(1, context.running_members)
    before = case.spec.members
    sizes = sorted({before, before + MEMBER_COUNT_CHANGES.get(case.request.verb, 0)})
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
    the run ended without quorum, the control run must lose quorum in the same way.
    """
    if summary.ends_without_quorum and not _loses_quorum_like(summary, control):
        return False
    if summary.verdict is Verdict.UNSAFE and control.verdict is not Verdict.UNSAFE:
        return False
    violated = {*violated_invariants(control), Verdict.STUCK.value}
    violated |= {secondary for primary in violated for secondary in SECONDARY_VIOLATIONS.get(primary, ())}
    if not set(violated_invariants(summary)) <= violated:
        return False
    # The reasons start with the worst damage, which can be a chance consequence of the earliest violation.
    first = min(summary.problems, key=find_violation_time) if summary.verdict is Verdict.UNSAFE else summary.problems[0]
    return any(_is_same_problem(first, reason) for reason in control.problems)


def _loses_quorum_like(summary: RunSummary, control: RunSummary) -> bool:
    """Return whether ``control`` explains why the run in ``summary`` ended without quorum.

    The leader checkers of two clusters keep ending each other's containers, so quorum comes and goes until a repair.
    Whether such a run has quorum at its last instant is a matter of chance.
    """
    if control.ends_without_quorum:
        return True
    # If only one database is split, the other has a stale member, which can cost quorum for good.
    if not all(_has_split_both_databases(run) for run in (summary, control)):
        return False
    # In any other control run, a procedure or an initial fault may have caused the quorum loss.
    spec = control.case.spec
    is_idle_and_healthy = control.case.request.verb == PlanVerb.LOOK and not (spec.down or faulty_nodes(spec))
    return is_idle_and_healthy and control.lowest < 0


def _has_split_both_databases(summary: RunSummary) -> bool:
    split = {violation.database for violation in summary.violations if violation.invariant == "S15"}
    return split.issuperset(DATABASES)


def _loses_data_like(summary: RunSummary, control: RunSummary) -> bool:
    """Return whether both runs are unsafe, and ``control`` has each violation of ``summary`` or an equivalent one."""
    if summary.verdict is not Verdict.UNSAFE or control.verdict is not Verdict.UNSAFE:
        return False
    if summary.ends_without_quorum and not control.ends_without_quorum:
        return False
    violated = set(violated_invariants(control))
    violated |= {other for invariant in violated for other in _EQUIVALENT_DATA_LOSS.get(invariant, ())}
    return set(violated_invariants(summary)) <= violated


def _has_every_problem(control: RunSummary, summary: RunSummary) -> bool:
    """Return whether ``control`` fails like ``summary``, and matches each of its reasons instead of only the first."""
    if not control.has_failed or not is_same_failure(summary, control):
        return False
    return all(
        any(
            _is_same_problem(reason, other) and find_violation_kind(reason) is find_violation_kind(other)
            for other in control.problems
        )
        for reason in summary.problems
    )


def _is_same_problem(first: Reason, second: Reason) -> bool:
    """Return whether two reasons have the same property and the same symptom.

    An error of the procedure matches nothing, because a fault on an idle cluster cannot explain it.
    """
    if first.symptom == QUOTED_ERROR:
        return False
    kinds = classify_problem(first), classify_problem(second)
    if None in kinds:  # A note, such as the error of a refused command, has only its text.
        return normalize_reason(str(first)) == normalize_reason(str(second))
    return kinds[0] == kinds[1]
