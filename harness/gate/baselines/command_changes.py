"""Compare the commands that a script or runbook ran without faults with those that its baseline ran.

New and moved changes are only listed, because the runs test them. A lost safeguard or a dropped change is an error
until it is approved.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from dataclasses import asdict, replace
from difflib import SequenceMatcher
from pathlib import Path
from typing import NamedTuple

from harness.cluster import CENTRAL
from harness.cluster.runs.pod_stops import StopReason
from harness.emulator.kube.requests import RecordedRequest
from harness.gate.baselines.approvals import ComparisonFinding
from harness.gate.baselines.command_steps import CommandStep, Role, list_steps
from harness.gate.baselines.safeguards import SafeguardComparison
from harness.gate.baselines.step_changes import COMPARISON_FIX, RULES_BY_ID, StepChanges
from harness.procedures import steps
from harness.runbooks.execution.evidence import describe_change
from harness.runbooks.execution.plan_executor import PLAN_CLIENT
from harness.runbooks.execution.script_run import ScriptRun
from harness.runbooks.lint import ERROR
from harness.runbooks.unreached import Effect

_PROBLEMS = {
    Role.CHANGE: "a change of the baseline is missing",
    Role.BACKUP: "a backup of the baseline is missing, or comes after the first change",
    Role.SLEEP: "a sleep of the baseline is missing or much shorter",
    Role.WAIT: "a wait of the baseline is missing",
    Role.CHECK: "a check of the baseline is missing",
    Role.QUERY: "a check of the baseline is missing",
}
_CONDITIONAL_EFFECTS = frozenset((Effect.RESTARTS_POD.name, "transfer-leadership"))
"""The changes that scripts often make only for the current leader, so that a correct run may lack them."""


class _Loss(NamedTuple):
    """A step that the script has lost. ``position`` is the index of the step at which it is reported."""

    step: CommandStep
    position: int
    problem: str


def compare_commands(old_run: ScriptRun, new_run: ScriptRun, old_path: Path, new_path: Path) -> StepChanges:
    """Compare the fault-free run of the baseline ``old_path`` with that of the script ``new_path``.

    The two runs may have other arguments, nodes and releases. The result's ``changed_steps`` are change numbers.
    """
    old, new = list_steps(old_run), list_steps(new_run)
    losses = list(_find_losses(old_run, new_run, old, new))

    def describe_old(step: CommandStep) -> str:
        source = step.command.source
        if source.file:  # The baseline may be in a temporary directory, so name its libraries as the script does.
            relative = os.path.relpath(source.file, old_path.parent)
            source = replace(source, files=(os.path.normpath(new_path.parent / relative),))
        return _describe(source, step.command.min_ready_seconds)

    removed, added = _diff(old, new)
    lost = [loss.step for loss in losses]
    # Equal commands can make the diff select another occurrence than the one that was lost.
    removed = [step for step in removed if all(step.text != other.text for other in lost)] + lost
    removed.sort(key=lambda step: step.command.source.at)
    lines = [f"- baseline {describe_old(step)}" for step in removed]
    lines += [f"+ {_describe(step.command.source, step.command.min_ready_seconds)}" for step in added]
    findings: dict[str, ComparisonFinding] = {}
    for loss in losses:
        source = new[min(loss.position, len(new) - 1)].command.source if new else RecordedRequest(0.0, "", "")
        seen = f"{loss.problem} ({describe_old(loss.step)})"
        findings.setdefault(seen, _build_finding(loss.step, source.file or str(new_path), source.line or 1, seen))
    following = [*added, *(step for loss in losses for step in _find_next_change(new, loss.position))]
    numbers = {request.number for step in following for request in step.command.requests if request.number}
    return StepChanges(tuple(dict.fromkeys(lines)), tuple(findings.values()), tuple(sorted(numbers)))


def _find_losses(
    old_run: ScriptRun, new_run: ScriptRun, old: Sequence[CommandStep], new: Sequence[CommandStep]
) -> Iterator[_Loss]:
    if old_run.stopped or new_run.code != 0:
        return  # The run is incomplete, which the gate reports anyway.
    if _applies_plan(new_run) and not _applies_plan(old_run):
        return  # A plan has its own backups, waits and checks.
    if old_run.code != 0:  # The baseline's last wait or check has failed, so a fix may have to change it.
        old = old[: max((index + 1 for index, step in enumerate(old) if step.effects), default=0)]
    reported = set[tuple[str, int, str]]()
    for step, index in SafeguardComparison(old, new).find_lost():
        source = step.command.source
        if (source.file, source.line, step.text) in reported:
            continue  # The line repeats the same query for each pod.
        reported.add((source.file, source.line, step.text))
        yield _Loss(step, index, _PROBLEMS[Role.WAIT if step.is_wait else step.role])
    yield from _find_lowered_delays(old_run, new_run, old, new)
    old_effects, new_effects = ({effect for step in sequence for effect in step.effects} for sequence in (old, new))
    # A change may be dropped to fix the baseline's failure, or be replaced by a change of another kind.
    if not old_run.verdict[1] and new_effects <= old_effects:
        for index, step in enumerate(old):
            # A minReadySeconds that is no longer raised is reported above, and need not be restored.
            is_delay = bool(step.command.min_ready_seconds) and not any(
                other.command.min_ready_seconds for other in new
            )
            if step.effects - new_effects - _CONDITIONAL_EFFECTS and not is_delay:
                yield _Loss(step, index, _PROBLEMS[Role.CHANGE])


def _applies_plan(run: ScriptRun) -> bool:
    return any(change.client_name == PLAN_CLIENT for change in run.changes)


def _find_lowered_delays(
    old_run: ScriptRun, new_run: ScriptRun, old: Sequence[CommandStep], new: Sequence[CommandStep]
) -> Iterator[_Loss]:
    """Yield each ``minReadySeconds`` of the baseline that the script lowers, or does not keep during its rollout."""
    for old_index, step in enumerate(old):
        for workload, seconds in step.command.min_ready_seconds.items():
            values = [(other.command.min_ready_seconds.get(workload, 0), -at) for at, other in enumerate(new)]
            highest, negated_index = max(values, default=(0, 0))
            index = -negated_index if highest else old_index
            if highest < seconds:
                yield _Loss(step, index, f"minReadySeconds of {workload} is {highest} instead of {seconds}")
            elif workload == CENTRAL and _find_rollout_delay(new_run) < seconds <= _find_rollout_delay(old_run):
                yield _Loss(step, index, f"minReadySeconds of {workload} does not apply to the whole rollout")


def _find_rollout_delay(run: ScriptRun) -> float:
    """Return the lowest ``minReadySeconds`` that was in effect when a rollout stopped an ovn-central pod."""
    settings = [
        (command.source.at, command.min_ready_seconds[CENTRAL])
        for command in run.commands
        if CENTRAL in command.min_ready_seconds
    ]
    stops = [stop.at for stop in run.pod_stops if stop.reason is StopReason.ROLLOUT]
    # The first pod stops without a delay in any case.
    delays = (next((value for at, value in reversed(settings) if at <= stop), 0) for stop in stops[1:])
    return min(delays, default=float("inf"))


def _diff(old: Sequence[CommandStep], new: Sequence[CommandStep]) -> tuple[list[CommandStep], list[CommandStep]]:
    """Return the removed and the added steps. Omit queries, because they are often logging and depend on timing."""
    old, new = ([step for step in sequence if step.role not in (Role.CHECK, Role.QUERY)] for sequence in (old, new))
    old_keys, new_keys = ([_identify(step) for step in sequence] for sequence in (old, new))
    removed, added = list[CommandStep](), list[CommandStep]()
    matcher = SequenceMatcher(None, old_keys, new_keys, autojunk=False)
    for kind, old_start, old_end, new_start, new_end in matcher.get_opcodes():
        if kind != "equal":
            removed += old[old_start:old_end]
            added += new[new_start:new_end]
    return removed, added


def _identify(step: CommandStep) -> tuple[object, ...]:
    # The text of a library's request or of `kubectl apply` does not include the values that it sets.
    return step.text, *(effect.title for effect in step.command.steps), *step.command.min_ready_seconds.items()


def _find_next_change(sequence: Sequence[CommandStep], index: int) -> list[CommandStep]:
    """Return the first change from ``index`` on, or else the last one. The list is empty if there is no change."""
    later, every = ([step for step in part if step.role is Role.CHANGE] for part in (sequence[index:], sequence))
    return later[:1] or every[-1:]


def _describe(source: RecordedRequest, min_ready_seconds: dict[str, int]) -> str:
    text = describe_change(replace(source, client_name=""))
    if min_ready_seconds and "minReadySeconds" not in text:
        text += f" (minReadySeconds: {', '.join(map(str, min_ready_seconds.values()))})"
    return text


def _build_finding(step: CommandStep, file: str, line: int, seen: str) -> ComparisonFinding:
    rule = RULES_BY_ID[steps.Backup.changed if step.role is Role.BACKUP else steps.Step.changed]
    return ComparisonFinding(**asdict(replace(rule.finding(file, line, seen), level=ERROR, fix=COMPARISON_FIX)))
