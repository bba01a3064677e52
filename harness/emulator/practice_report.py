"""Report the result of a practice session as terminal output or as an HTML page like that of ``apply --report``."""

import re
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import NamedTuple

from harness.cluster import DATABASES
from harness.cluster.runs.recording import RecordedAttempt, RecordedStep
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.practice import PracticeResult
from harness.emulator.sandbox.unsupported import assess_unsupported
from harness.report.page import DisplayedRecording, Page, ReportRun, Table
from harness.report.run_outcome import client_lines, end_lines, summary_table
from harness.report.switch_text import format_run_restarts
from harness.report.wording import INCONCLUSIVE_OUTCOME, LOWEST_TOLERANCE, format_tolerance
from harness.util.durations import format_signed_clock
from harness.util.quoting import clean

STALL_THRESHOLD = 10.0
"""The threshold in simulated seconds for reporting a write stall, with its start time and the preceding command."""

MAX_COMMAND_LENGTH = 100
"""The maximum length of an abbreviated command, in characters."""

_READ_ONLY_COMMAND_PATTERN = re.compile(
    r"kubectl ((-[^\s=]+=\S*|-[^\s=]+ \S+) )*"
    r"(get|describe|logs|events?|api-resources|version|explain|wait|top|auth|cluster-info|config"
    r"|diff|rollout (status|history)|ko (nb|sb) (status|dbstatus))\b"
    r"|cluster/(status|cid|sid)|get-db-storage-status| (ls|cat|list-dbs) "
    # collect.sh runs this check through a shell, and passes the command and the database as the last arguments.
    r"|-- ovsdb-tool check-cluster [\w/.]+(' [ns]b)?$"
)


class TimedCommand(NamedTuple):
    """A command or request and its time ``at``, in simulated seconds."""

    at: float
    text: str

    @property
    def is_read_only(self) -> bool:
        """Whether the command appears to be read-only, based on its text."""
        return _READ_ONLY_COMMAND_PATTERN.search(self.text) is not None


def abbreviate(text: str) -> str:
    text = clean(text)
    return text if len(text) <= MAX_COMMAND_LENGTH else f"{text[: MAX_COMMAND_LENGTH - 4]} ..."


def timed_command(at: float, argv: Sequence[str]) -> TimedCommand:
    return TimedCommand(at, shlex.join(argv))


def client_changes(requests: Sequence[RecordedRequest]) -> list[TimedCommand]:
    """Return the changes requested by controllers and other clients, excluding kubectl."""
    return [
        TimedCommand(request.at, f"{request.what} by {request.client_name}")
        for request in requests
        if request.number and not request.client_name.startswith("kubectl")
    ]


def with_skipped_changes(result: PracticeResult, unsupported: Iterable[str]) -> PracticeResult:
    """Return ``result`` as inconclusive if it did not fail, but an ``unsupported`` request may have been a change."""
    requests = (RecordedRequest(0.0, description, "") for description in unsupported)
    has_skipped_change = any(assess_unsupported(request, (), shell=False).changes for request in requests)
    if not has_skipped_change or result.recording.verdict != "done":
        return result
    return replace(result, recording=replace(result.recording, verdict=INCONCLUSIVE_OUTCOME))


def summary_lines(
    result: PracticeResult, commands: Sequence[TimedCommand], requests: Sequence[TimedCommand] = ()
) -> list[str]:
    """Return the summary to print at the end of a session. ``requests`` is the result of :func:`client_changes`."""
    seconds = result.history.stopped - result.history.started
    causes = [(command, "command") for command in commands if not command.is_read_only]
    changes = f", {len(requests)} change{'s' * (len(requests) > 1)} by other clients" if requests else ""
    count = (
        f"{len(commands)} command{'s' * (len(commands) != 1)} run, {len(causes)} of which may have changed the cluster"
    )
    output = [f"{result.recording.verdict}: {count}{changes}; {seconds:.0f} cluster seconds"]
    causes += [(command, "request") for command in requests]
    for database in DATABASES:  # Report each write stall with the last change that preceded it.
        for started, ended in result.history.stalls(database, STALL_THRESHOLD):
            last = max((cause for cause in causes if cause[0].at <= started + 1), default=None)
            cause = f"; preceding {last[1]}: {abbreviate(last[0].text)}" if last is not None else ""
            output.append(
                f"STALL:   {database} accepted no writes for {ended - started:.0f} s, "
                f"starting at {format_signed_clock(started)}{cause}"
            )
    output += client_lines(result.history, result.end)
    worst = format_tolerance(result.lowest_tolerance)
    output += [f"worst:   {LOWEST_TOLERANCE}: {worst}"]
    output += format_run_restarts(result.switch_restarts)
    return output + end_lines(result.end)


def build_report(
    result: PracticeResult,
    commands: Sequence[TimedCommand],
    lab_description: str,
    command: str,
    *,
    limits: Sequence[tuple[str, str]] = (),
) -> Page:
    """Build the HTML report. ``command`` started the lab. ``limits`` has labeled facts about what the lab left out."""
    changes = [entry for entry in commands if not entry.is_read_only]
    ends = [*(entry.at for entry in changes[1:]), result.recording.ended]
    steps = tuple(
        RecordedStep(number, abbreviate(entry.text), (clean(entry.text),), entry.at, max(entry.at, ended), "done")
        for number, (entry, ended) in enumerate(zip(changes, ends, strict=False), start=1)
    )
    recording = replace(result.recording, attempts=(RecordedAttempt(steps, len(steps), ""),))
    first, *rest = summary_lines(result, commands)
    rows = tuple(
        (format_signed_clock(entry.at), abbreviate(entry.text) if entry.is_read_only else clean(entry.text))
        for entry in commands
    )
    heading = (recording.verdict, "open") if recording.verdict == INCONCLUSIVE_OUTCOME else None
    return Page(
        title="Lab practice session",
        verdict=recording.verdict,
        summary=first.partition(": ")[2],
        facts=(("where", lab_description), *limits),
        replay=(command,),
        tables=(summary_table(rest), Table("Commands", ("at", "command"), rows)),
        runs=(ReportRun("practice", (DisplayedRecording(recording, lab_description, heading=heading),)),),
    )
