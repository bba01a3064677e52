"""Build the recording of a script's run for the HTML report.

The lab only records what the servers did. This module adds the script's commands, the failures and the verdict.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import groupby, pairwise

from harness.cluster.recording import MarkKind, RecordedAttempt, RecordedStep, Recording, TimelineEvent
from harness.emulator.kube.requests import RecordedRequest
from harness.rehearsal.single_run import RunSummary
from harness.runbooks.execution.evidence import describe_change
from harness.runbooks.execution.script_run import NO_QUORUM_MARGINS, ScriptRun
from harness.util.quoting import clean


def build_recording(script_run: ScriptRun, summary: RunSummary, cause: RecordedRequest | None = None) -> Recording:
    """Return the timeline of the script run ``script_run`` for the HTML report.

    The verdict and reasons come from ``summary``, so that the chart agrees with the report's heading. The step that
    contains the request ``cause`` is marked as harmful.
    """
    recording, steps = script_run.judged.recording, tuple(_recorded_steps(script_run, cause))
    marks = [
        *recording.marks,
        *(TimelineEvent(step.started, MarkKind.RUN, step.title) for step in steps),
        *(TimelineEvent(action.at, MarkKind.RAFT, action.description) for action in script_run.container_actions),
        *_quorum_marks(script_run, counts_as_failure=summary.has_failed),
        *([TimelineEvent(outage.start, MarkKind.BAD, outage.violation.text)] if (outage := script_run.outage) else []),
    ]
    ending = "it did not finish" if script_run.code is None else f"exit code {script_run.code}"
    return replace(
        recording,
        verdict=summary.verdict.value,
        reasons=summary.reasons,
        attempts=(RecordedAttempt(steps, len(steps), ending),),
        marks=tuple(sorted(marks, key=lambda mark: mark.at)),
    )


def _recorded_steps(result: ScriptRun, cause: RecordedRequest | None) -> Iterator[RecordedStep]:
    """Yield one step for each command that changed the cluster. A step lasts until the next one starts."""
    # One command can send several requests, for example when it deletes the pods that match a label.
    commands = [list(requests) for _, requests in groupby(result.changes, describe_change)]
    ends = [*(requests[0].at for requests in commands[1:]), result.judged.recording.ended]
    for number, (requests, ended) in enumerate(zip(commands, ends, strict=False), start=1):
        first, outcome = requests[0], "harmful" if cause in requests else "done"
        command = clean(first.typed or first.what)
        yield RecordedStep(number, clean(describe_change(first)), (command,), first.at, max(first.at, ended), outcome)


def _quorum_marks(result: ScriptRun, *, counts_as_failure: bool) -> Iterator[TimelineEvent]:
    """Yield a mark whenever a database loses or regains quorum."""
    for database, margins in result.judged.recording.margins.items():
        is_failure = counts_as_failure and str(database) not in result.leaderless_databases
        for before, after in pairwise(margins):
            had_quorum, has_quorum = (
                before.tolerated_failures not in NO_QUORUM_MARGINS,
                after.tolerated_failures not in NO_QUORUM_MARGINS,
            )
            if had_quorum and not has_quorum:
                yield TimelineEvent(after.at, MarkKind.BAD if is_failure else MarkKind.RAFT, f"{database} loses quorum")
            elif has_quorum and not had_quorum:
                yield TimelineEvent(after.at, MarkKind.RAFT, f"{database} regains quorum")
