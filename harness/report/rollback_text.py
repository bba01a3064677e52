"""Describe the rollback of a plan. The plan, its exports and the reports of a rehearsal all use these statements."""

from collections.abc import Iterator, Sequence
from itertools import groupby, takewhile

from harness.invariants.liveness import MAX_STALL_SECONDS
from harness.procedures import steps
from harness.procedures.plan import Plan, is_python_procedure
from harness.procedures.steps import Step
from harness.rehearsal.rollback import RollbackRehearsal
from harness.rehearsal.rollback_trial import RollbackOutcome, RollbackTrial
from harness.report.plan_impact import CLUSTER_OPTIONS
from harness.runner.runner import procedure_option
from harness.util.durations import format_minutes, format_seconds
from harness.util.phrases import join_names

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

OUTCOME_NAMES = {
    RollbackOutcome.NOT_NEEDED: "was not needed",
    RollbackOutcome.RESTORED: "restored the members",
    RollbackOutcome.REFUSED: "was refused",
    RollbackOutcome.FAILED: "failed",
    RollbackOutcome.NOT_SIMULATED: "was not simulated",
}


def describe_abort(plan: Plan, rehearsal: RollbackRehearsal) -> list[str]:
    """Return the sentences that state whether ``ovnswap abort --rollback`` undoes a run of ``plan``."""
    if not plan.has_rollback:
        return ["This change has no rollback. If the run is interrupted, `ovnswap resume` finishes it."]
    sentences = describe_trials(rehearsal, f"`ovnswap abort --rollback{procedure_option(plan.author)}`")
    if is_python_procedure(plan.author):
        sentences.append("It does not undo the procedure's own steps.")
    return sentences


def describe_trials(rehearsal: RollbackRehearsal, subject: str) -> list[str]:
    """Return the sentences that state the results in ``rehearsal``. ``subject`` names the rollback."""
    if not rehearsal.trials:
        reason = f" ({rehearsal.skip_reason})" if rehearsal.skip_reason else ""
        return [f"It is unknown whether {subject} works, because it was not simulated{reason}."]
    restored = [trial for trial in rehearsal.trials if trial.outcome is RollbackOutcome.RESTORED]
    if not restored:
        summary = f"{subject} never restored the previous members (simulated without faults)."
        return [summary, *_describe_problems(rehearsal.trials)]
    scope, duration = _describe_scope(rehearsal.trials), format_minutes(max(trial.seconds for trial in restored))
    sentences = [f"{subject} restored the previous members {scope} (simulated without faults, within {duration})."]
    if (stall := max(trial.longest_stall for trial in restored)) > MAX_STALL_SECONDS:
        sentences.append(f"It stalled writes for up to {format_seconds(stall)}.")
    return [*sentences, *_describe_problems(rehearsal.trials)]


def _describe_scope(trials: Sequence[RollbackTrial]) -> str:
    leading = list(takewhile(lambda trial: trial.has_passed, trials))
    if len(leading) == len(trials):
        return "from every phase"
    if not any(trial.has_passed for trial in trials[len(leading) :]):
        return f"only up to step {leading[-1].number}"
    return f"only after {_name_steps([trial for trial in trials if trial.outcome is RollbackOutcome.RESTORED])}"


def _describe_problems(trials: Sequence[RollbackTrial]) -> Iterator[str]:
    for (outcome, reason), group in groupby(trials, key=lambda trial: (trial.outcome, trial.reason)):
        if not (same := list(group))[0].has_passed:
            yield f"After {_name_steps(same)}, it {OUTCOME_NAMES[outcome]} ({reason})."


def _name_steps(trials: Sequence[RollbackTrial]) -> str:
    noun = "step" if len(trials) == 1 else "steps"
    return f"{noun} {join_names([str(trial.number) for trial in trials])}"


def describe_lasting_effects(plan: Plan, rehearsal: RollbackRehearsal) -> list[str]:
    """Return the lines about the first irreversible step, the backup and the cleanup steps, for every route."""
    numbered, lines = [*enumerate(plan.steps, 1)], []
    for number, step in [pair for pair in numbered if type(pair[1]) in IRREVERSIBLE_STEPS][:1]:
        if plan.has_rollback:
            lines.append(f"After step {number} ({step.title}), a rollback has to add the node as a new server.")
        else:
            lines.append(f"Point of no return: step {number}, {step.title}. {IRREVERSIBLE_STEPS[type(step)]}")
    if (last := rehearsal.point_of_no_return) is not None:
        lines.append(f"Point of no return: step {last}, {plan.steps[last - 1].title}.")
    for number, _ in [pair for pair in numbered if isinstance(pair[1], steps.Backup)][:1]:
        lines.append(f"Step {number} takes a backup. To restore it, use `ovnswap plan restore FILE {CLUSTER_OPTIONS}`.")
    for number, step in numbered:
        if isinstance(step, steps.RunCommand) and step.cleanup:
            lines.append(f"Step {number} is a cleanup step. It must also run if the change is abandoned.")
    return lines
