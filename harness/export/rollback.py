"""Decide how an operator rolls back a plan after stopping at one of its steps.

The rollback depends on all steps up to that point, and not only on the last one. For example, restoring the old
NODE_IPS is harmless while no pod has restarted, but stops the new member once it has joined. kubectl commands are
therefore printed only while no ovn-central pod has been created or deleted. Afterwards, the rollback is the reverse
plan, which has the same checks as any other plan.

``tests/export/test_printed_rollbacks.py`` stops at each step and follows the printed rollback.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import takewhile

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, health, rollout_order
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.saved_fields import is_min_ready_overridden
from harness.export.commands import rollback_commands
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.procedures.steps import Step
from harness.rehearsal.rollback import NOT_REHEARSED, RollbackRehearsal, list_retiring_steps
from harness.report.plan_impact import CLUSTER_OPTIONS
from harness.report.rollback_text import describe_trials
from harness.util.quoting import clean

_RUN_REVERSE_PLAN = "run the reverse plan"
_COLLECT_COMMANDS = ("ovnswap collect >collect.sh", "sh collect.sh >cluster.txt")


@dataclass(frozen=True, slots=True)
class Rollback:
    """The rollback for an operator who stops during or after one step. Both texts are "" if there is nothing to undo.

    Attributes:
        command: A shell command that undoes all steps so far.
        advice: The instruction to follow if no such command is safe.
        needs_reverse_plan: Whether ``advice`` refers to the commands of :func:`format_reverse_commands`.
        needs_spare: Whether ``advice`` also refers to the plan that replaces the new node with another spare.
    """

    command: str = ""
    advice: str = ""
    needs_reverse_plan: bool = False
    needs_spare: bool = False

    @property
    def restores_members(self) -> bool:
        return bool(self.command) or self.needs_reverse_plan


def find_rollbacks(plan: Plan, view: ClusterView, rehearsal: RollbackRehearsal = NOT_REHEARSED) -> tuple[Rollback, ...]:
    """Return the rollback of each step. ``view`` is the cluster view that the plan is based on."""
    reversible = count_steps_with_rollback(plan, rehearsal)
    commands = _build_undo_commands(plan, view)
    refusals = (_find_steps_before_join(plan, view), _find_steps_without_reverse_plan(plan, view, reversible))
    with_spare = _find_steps_with_spare(plan, view)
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
        if index in with_spare and plan.new is not None:
            advice = (
                f"if {clean(plan.new.node)} is down or cannot join, use another spare. Otherwise, {rollback.advice}"
            )
            rollback = replace(rollback, advice=advice, needs_spare=True)
        rollbacks.append(rollback)
    return tuple(rollbacks)


def count_steps_with_rollback(plan: Plan, rehearsal: RollbackRehearsal) -> int:
    """Return the number of leading steps for which an export prints a rollback.

    After a step that retires a node, the export offers a rollback only if that has worked in ``rehearsal``.
    """
    if not plan.has_rollback:
        return 0
    unproven = [number for number in list_retiring_steps(plan) if not rehearsal.has_passed_after(number)]
    if not unproven:
        return len(plan.steps)
    last = unproven[0] - 1
    if plan.author == ProcedureName.GUARDED:
        return last
    # The operator of another procedure continues through the last of these steps, so the reverse plan must start there.
    trial = rehearsal.find_trial(last)
    return last if trial is not None and trial.has_passed and not trial.has_continued else 0


def describe_simulation(rehearsal: RollbackRehearsal) -> list[str]:
    """Return the sentences that state the results in ``rehearsal``. An export's own commands were not part of it."""
    if not rehearsal.trials:
        return describe_trials(rehearsal, "a rollback")
    return [
        *describe_trials(rehearsal, "ovnswap's own rollback"),
        "The rollback commands of this file were not simulated.",
    ]


def format_reverse_commands(plan: Plan, export: str) -> tuple[str, ...]:
    """Return the commands that write the reverse plan to the file ``export``, or () if there is no reverse plan."""
    if not plan.has_rollback:
        return ()
    return (*_COLLECT_COMMANDS, f"ovnswap plan {_format_reverse_arguments(plan)} cluster.txt -f {export}")


def format_standalone(plan: Plan, rollback: Rollback) -> str:
    """Format ``rollback`` for output that has no header, and so must include the commands of the reverse plan."""
    if not rollback.needs_reverse_plan:
        return rollback.command or rollback.advice
    text = f"{rollback.advice}: {' && '.join(format_reverse_commands(plan, 'rollback.md'))}"
    if rollback.needs_spare:
        text += f" (for another spare, the last command is: {_format_spare_command(plan, 'spare.md')})"
    return text


def format_spare_commands(plan: Plan, view: ClusterView, export: str) -> tuple[str, ...]:
    """Return the commands that plan the replacement of a failed new node, or () if no rollback refers to them."""
    if not _find_steps_with_spare(plan, view):
        return ()
    return (*_COLLECT_COMMANDS, _format_spare_command(plan, export))


def _format_spare_command(plan: Plan, export: str) -> str:
    request = PlanRequest.from_plan(plan)
    request = replace(request, node=request.spare, spare="SPARE", reconcile=False, at_once=0)
    return f"ovnswap plan {clean(request.quoted_arguments)} cluster.txt -f {export}"


def describe_reverse_plan_limits(plan: Plan, view: ClusterView, rehearsal: RollbackRehearsal) -> list[str]:
    """Return the conditions under which the reverse plan cannot restore the previous members."""
    reversible = count_steps_with_rollback(plan, rehearsal)
    if not reversible:
        return []
    lines = []
    if plan.old is not None:
        advice = " Start that node before you continue for a rollback." if _is_old_node_down(plan, view) else ""
        lines.append(f"The reverse plan needs {clean(plan.old.node)} to be Ready.{advice}")
    kicks = _find_indexes(plan, steps.Remove)
    if kicks and plan.author == ProcedureName.GUARDED and not _is_old_node_down(plan, view):
        lines.append(f"If step {kicks[0] + 1} stops before its kick, run the reverse plan without continuing.")
    if before_join := _find_steps_before_join(plan, view):
        command = f"ovnswap apply {_format_reverse_arguments(plan)} {CLUSTER_OPTIONS}"
        lines.append(
            f"If the new node cannot join in step {before_join.stop + 1}, the reverse plan has to read its files, "
            f"which a cluster file does not show. In that case, run `{command}`."
        )
    if reversible < len(plan.steps):
        lines.append(f"This file has no rollback from step {reversible + 1} on, because that step retires the node.")
    if plan.author != ProcedureName.GUARDED:
        lines.append("The reverse plan uses ovnswap's own procedure, and undoes only the change of members.")
    return lines


def _format_reverse_arguments(plan: Plan) -> str:
    request = PlanRequest.from_plan(plan)
    if request.verb == PlanVerb.REPLACE:
        reverse = replace(request, node=request.spare, spare=request.node)
    else:
        reverse = replace(request, verb=PlanVerb.REMOVE if request.verb == PlanVerb.ADD else PlanVerb.ADD)
    reverse = replace(reverse, procedure=ProcedureName.GUARDED, from_kubernetes=False, reconcile=False, at_once=0)
    return clean(reverse.quoted_arguments)


def _needs_rollback(step: Step) -> bool:
    """Return whether a rollback has to undo ``step``. The renamed files of a non-member are not needed again."""
    return not step.read_only and not isinstance(step, steps.ClearFiles)


def _find_steps_without_reverse_plan(plan: Plan, view: ClusterView, reversible: int) -> range:
    """Return the indexes of the steps at which the reverse plan may be refused. It is allowed after the next step.

    The old node cannot be added again between its two kicks. If it is down, its kicked servers could also restart until
    the rollout ends. So could those of a node that NODE_IPS still lists, as in a cluster with one or two members. The
    intermediate states of other procedures are unknown.
    """
    if plan.author != ProcedureName.GUARDED:
        return range(reversible - 1)
    if plan.old is None:
        return range(0)
    end = max(_find_indexes(plan, steps.ResumeRollout, steps.Remove), default=0)
    if _is_old_node_down(plan, view):
        return range(end)
    kicks = _find_indexes(plan, steps.Remove)
    if _is_listed_at_kick(plan, plan.old.address):
        return range(min(kicks, default=end), end)
    return range(min(kicks, default=0), max(kicks, default=0))


def _is_listed_at_kick(plan: Plan, address: str) -> bool:
    """Return whether the plan kicks the node at ``address`` before it has removed that address from NODE_IPS."""
    before_kick = takewhile(lambda step: not isinstance(step, steps.Remove), plan.steps)
    lists = [step.addresses for step in before_kick if isinstance(step, steps.SetEnv) and _sets_node_ips(step)]
    return not lists or address in lists[-1]


def _find_indexes(plan: Plan, *kinds: type[Step]) -> list[int]:
    return [index for index, step in enumerate(plan.steps) if isinstance(step, kinds)]


def _is_old_node_down(plan: Plan, view: ClusterView) -> bool:
    """Return whether the old node has failed. ``view`` may show it after the plan has stopped or kicked it."""
    if plan.old is None:
        return False
    node = view.node(plan.old.node)
    if node is None or not node.ready:
        return True
    if node not in view.labelled():
        return False
    address = plan.old.address
    return any(address in set(health.member_hosts(view, db)) - set(health.live_hosts(view, db)) for db in DATABASES)


def _find_steps_with_spare(plan: Plan, view: ClusterView) -> range:
    """Return the indexes of the steps at which a failed new node is replaced with another spare.

    That is the only remedy if the old node is down too. It applies as soon as NODE_IPS lists the new node.
    """
    if not plan.has_rollback or list_retiring_steps(plan):
        return range(0)
    if plan.author != ProcedureName.GUARDED or plan.new is None or not _is_old_node_down(plan, view):
        return range(0)
    updates = (index for index, step in enumerate(plan.steps) if _sets_node_ips(step))
    return range(next(updates, len(plan.steps)), len(plan.steps))


def _sets_node_ips(step: Step) -> bool:
    return isinstance(step, steps.SetEnv) and step.workload == CENTRAL


def _find_steps_before_join(plan: Plan, view: ClusterView) -> range:
    """Return the indexes of the steps after which a single member and a new node are both in NODE_IPS.

    A cluster file then looks as if the member had bootstrapped a second cluster, and the other node had the data.
    """
    if plan.author != ProcedureName.GUARDED or len(health.all_member_hosts(view)) != 1:
        return range(0)
    numbered = [*enumerate(plan.steps)]
    join = next((index for index, step in numbered if _awaits_join(step)), 0)
    updates = (index for index, step in numbered if _sets_node_ips(step))
    return range(next(updates, 0), join)


def _awaits_join(step: Step) -> bool:
    return isinstance(step, steps.AwaitVoter) or (isinstance(step, steps.RollNextPod) and bool(step.newcomer))


def _build_undo_commands(plan: Plan, view: ClusterView) -> list[str]:
    """Return one command for each leading step that kubectl can undo. It also undoes the earlier steps."""
    if plan.author != ProcedureName.GUARDED or not _is_start_restorable(view):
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
