"""Decide how an operator rolls back a plan after stopping at one of its steps.

The rollback depends on all steps up to that point, and not only on the last one. For example, restoring the old
NODE_IPS is harmless while no pod has restarted, but stops the new member once it has joined. kubectl commands are
therefore printed only while no ovn-central pod has been created or deleted. Afterwards, the rollback is the reverse
plan, which has the same checks as any other plan.

``tests/integration/advice/test_printed_rollbacks.py`` stops at each step and follows the printed rollback.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, health, rollout_order
from harness.cluster._reversible import can_roll_back
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.saved_fields import is_min_ready_overridden
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.procedures.steps import Step
from harness.report.plan_commands import rollback_commands
from harness.util.quoting import clean

CLUSTER_OPTIONS = "--backend kube --context NAME --allow-cluster UID"
"""Without these options, a printed command would use a simulated cluster."""

_SERVER_ID_LOSS = (
    "The removed server ID cannot be reused. The node can only rejoin as a new server and copy the data again."
)
IRREVERSIBLE_STEPS: dict[type[Step], str] = {
    steps.Kick: _SERVER_ID_LOSS,
    steps.Remove: _SERVER_ID_LOSS,
    steps.RemoveStale: _SERVER_ID_LOSS,
    steps.FoundCluster: "Data that is not in the source of the new cluster is discarded.",
    steps.RestoreBackup: "Writes made after the backup remain only in the copy that this plan saves first.",
}
"""The irreversible step types, and what each one destroys."""

_RETIRING_STEPS = (steps.Drain, steps.StopMachine, steps.DeleteNode)
"""The steps after which the old node cannot run a member again."""
_RUN_REVERSE_PLAN = "run the reverse plan"


@dataclass(frozen=True, slots=True)
class Rollback:
    """The rollback for an operator who stops during or after one step. Both texts are "" if there is nothing to undo.

    Attributes:
        command: A shell command that undoes all steps so far.
        advice: The instruction to follow if no such command is safe.
        needs_reverse_plan: Whether ``advice`` refers to the commands of :func:`format_reverse_commands`.
    """

    command: str = ""
    advice: str = ""
    needs_reverse_plan: bool = False

    @property
    def restores_members(self) -> bool:
        return bool(self.command) or self.needs_reverse_plan


def find_rollbacks(plan: Plan, view: ClusterView) -> tuple[Rollback, ...]:
    """Return the rollback of each step. ``view`` is the cluster view that the plan is based on."""
    reversible = _count_reversible_steps(plan)
    commands = _build_undo_commands(plan, view)
    refusals = (_find_steps_before_join(plan, view), _find_steps_without_reverse_plan(plan, view, reversible))
    rollbacks, has_changed_cluster = [], False
    for index, step in enumerate(plan.steps):
        has_changed_cluster = has_changed_cluster or _needs_rollback(step)
        if index >= reversible:
            rollback = Rollback(advice="" if step.undone == Step.undone else clean(step.undone.format(step)))
        elif not has_changed_cluster:
            rollback = Rollback()
        elif index < len(commands):
            rollback = Rollback(command=commands[index])
        elif blocked := next((indexes for indexes in refusals if index in indexes), None):
            advice = f"continue through step {blocked.stop + 1}, then {_RUN_REVERSE_PLAN}"
            rollback = Rollback(advice=advice, needs_reverse_plan=True)
        else:
            rollback = Rollback(advice=_RUN_REVERSE_PLAN, needs_reverse_plan=True)
        rollbacks.append(rollback)
    return tuple(rollbacks)


def format_reverse_commands(plan: Plan, export: str) -> tuple[str, ...]:
    """Return the commands that write the reverse plan to the file ``export``, or () if there is no reverse plan."""
    if not _count_reversible_steps(plan):
        return ()
    return (
        "ovnswap collect >collect.sh",
        "sh collect.sh >cluster.txt",
        f"ovnswap plan {_format_reverse_arguments(plan)} cluster.txt -f {export}",
    )


def format_standalone(plan: Plan, rollback: Rollback) -> str:
    """Format ``rollback`` for output that has no header, and so must include the commands of the reverse plan."""
    if rollback.needs_reverse_plan:
        return f"{rollback.advice}: {' && '.join(format_reverse_commands(plan, 'rollback.md'))}"
    return rollback.command or rollback.advice


def describe_reverse_plan_limits(plan: Plan, view: ClusterView) -> list[str]:
    """Return the conditions under which the reverse plan cannot restore the previous members."""
    reversible = _count_reversible_steps(plan)
    if not reversible:
        return []
    lines = []
    if plan.old is not None:
        lines.append(f"The reverse plan needs {clean(plan.old.node)} to be Ready.")
    if before_join := _find_steps_before_join(plan, view):
        command = f"ovnswap apply {_format_reverse_arguments(plan)} {CLUSTER_OPTIONS}"
        lines.append(
            f"If the new node cannot join in step {before_join.stop + 1}, the reverse plan has to read its files, "
            f"which a cluster file does not show. In that case, run `{command}`."
        )
    if reversible < len(plan.steps):
        lines.append(f"There is no rollback from step {reversible + 1} on, because the node then leaves Kubernetes.")
    if plan.procedure != ProcedureName.GUARDED:
        lines.append("The reverse plan uses ovnswap's own procedure, and undoes only the change of members.")
    return lines


def describe_lasting_effects(plan: Plan) -> list[str]:
    """Return the lines about the point of no return, the backup and the cleanup steps, which hold for every route."""
    numbered, lines = [*enumerate(plan.steps, 1)], []
    for number, step in [pair for pair in numbered if type(pair[1]) in IRREVERSIBLE_STEPS][:1]:
        lines.append(f"Point of no return: step {number}, {step.title}. {IRREVERSIBLE_STEPS[type(step)]}")
    for number, _ in [pair for pair in numbered if isinstance(pair[1], steps.Backup)][:1]:
        lines.append(f"Step {number} takes a backup. To restore it, use `ovnswap plan restore FILE {CLUSTER_OPTIONS}`.")
    for number, step in numbered:
        if isinstance(step, steps.RunCommand) and step.cleanup:
            lines.append(f"Step {number} is a cleanup step. It must also run if the change is abandoned.")
    return lines


def _format_reverse_arguments(plan: Plan) -> str:
    request = PlanRequest.from_plan(plan)
    if request.verb == PlanVerb.REPLACE:
        reverse = replace(request, node=request.spare, spare=request.node)
    else:
        reverse = replace(request, verb=PlanVerb.REMOVE if request.verb == PlanVerb.ADD else PlanVerb.ADD)
    reverse = replace(reverse, procedure=ProcedureName.GUARDED, from_kubernetes=False, mend=False, at_once=0)
    return clean(reverse.quoted_arguments)


def _needs_rollback(step: Step) -> bool:
    """Return whether a rollback has to undo ``step``. The renamed files of a non-member are not needed again."""
    return not step.read_only and not isinstance(step, steps.ClearFiles)


def _count_reversible_steps(plan: Plan) -> int:
    """Return the number of leading steps at which the previous members can still be restored."""
    if (plan.old or plan.new) is None or not can_roll_back(plan.verb, plan.target.node):
        return 0
    retiring = [index for index, step in enumerate(plan.steps) if isinstance(step, _RETIRING_STEPS)]
    if not retiring:
        return len(plan.steps)
    # Another procedure has to finish before its reverse plan, and the old node is gone by then.
    return retiring[0] if plan.procedure == ProcedureName.GUARDED else 0


def _find_steps_without_reverse_plan(plan: Plan, view: ClusterView, reversible: int) -> range:
    """Return the indexes of the steps at which the reverse plan may be refused. It is allowed after the next step.

    The old node cannot be added again while it is a member that is down, or while the pod of its kicked servers still
    runs. Both states are over when the rollout ends. The intermediate states of other procedures are unknown.
    """
    if plan.procedure != ProcedureName.GUARDED:
        return range(reversible - 1)
    if plan.old is None:
        return range(0)
    ends = [index for index, step in enumerate(plan.steps) if isinstance(step, steps.ResumeRollout | steps.Remove)]
    end = max(ends, default=0)
    if not all(plan.old.address in health.live_hosts(view, database) for database in DATABASES):
        return range(end)
    return range(next((index for index, step in enumerate(plan.steps) if _stops_old_member(step)), end), end)


def _find_steps_before_join(plan: Plan, view: ClusterView) -> range:
    """Return the indexes of the steps after which a single member and a new node are both in NODE_IPS.

    A cluster file then looks as if the member had bootstrapped a second cluster, and the other node had the data.
    """
    if plan.procedure != ProcedureName.GUARDED or len(health.all_member_hosts(view)) != 1:
        return range(0)
    numbered = [*enumerate(plan.steps)]
    join = next((index for index, step in numbered if isinstance(step, steps.RollNextPod) and step.newcomer), 0)
    updates = (index for index, step in numbered if isinstance(step, steps.SetEnv) and step.workload == CENTRAL)
    return range(next(updates, 0), join)


def _stops_old_member(step: Step) -> bool:
    return isinstance(step, steps.Remove) or (isinstance(step, steps.RollNextPod) and bool(step.leaver))


def _build_undo_commands(plan: Plan, view: ClusterView) -> list[str]:
    """Return one command for each leading step that kubectl can undo. It also undoes the earlier steps."""
    if plan.procedure != ProcedureName.GUARDED or not _is_start_restorable(view):
        return []
    commands: list[str] = []
    pending: list[str] = []
    for index, (step, undo) in enumerate(zip(plan.steps, rollback_commands(plan.steps, view), strict=True)):
        if _needs_rollback(step):
            if not _is_undone_without_restart(step, plan, earlier=plan.steps[:index]):
                break
            if isinstance(step, steps.PauseRollout):
                pending.append(undo)  # This comes last, because it fails if the step did not pause the rollout.
            elif undo != Step.undone:
                pending.insert(0, undo)
        # A failure must end the command, because resuming the rollout with the new NODE_IPS would restart every pod.
        commands.append(" && ".join(pending))
    return commands


def _is_start_restorable(view: ClusterView) -> bool:
    """Return whether the input shows the values to restore, and no earlier change has left the rollout incomplete."""
    central = view.workload(CENTRAL)
    if central is None or central.settings is None or not (view.knows(Fact.NODE_IPS) and view.knows(Fact.LABEL)):
        return False
    return not (central.paused or is_min_ready_overridden(central) or rollout_order.outdated_pods(view, central))


def _is_undone_without_restart(step: Step, plan: Plan, *, earlier: Sequence[Step]) -> bool:
    """Return whether neither ``step`` nor its undo command changes which pods ovn-central has."""
    match step:
        case steps.SetMinReadySeconds() | steps.PauseRollout() | steps.KeepPodForLast():
            return True
        case steps.Label():
            return plan.new is not None and step.node == plan.new.node
        case steps.SetEnv():
            return step.workload == CENTRAL and steps.PauseRollout(CENTRAL) in earlier
    return False
