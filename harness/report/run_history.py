"""Reconstruct a past run from its journal, and format it as text or as the HTML report of ``--report``."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.cluster import Database
from harness.cluster.runs.recording import (
    Margin,
    MarkKind,
    RecordedAttempt,
    RecordedStep,
    Recording,
    ServerState,
    ServerTimeline,
    TimelineEvent,
)
from harness.executors import LAB_BACKENDS
from harness.procedures.steps import from_dict
from harness.report.layout import align_columns
from harness.report.page import STOPPED_ON_REQUEST, DisplayedRecording, Page, ReportRun
from harness.util.quoting import clean

type Event = Mapping[str, Any]

VERDICT_BY_END_EVENT = {"finished": "done", "stopped": "stopped", "interrupted": "interrupted", "refused": "refused"}


@dataclass(frozen=True, slots=True)
class PastRun:
    """A run that was read from a journal.

    ``start_event`` is the journal entry that started the run, and ``events`` are the later entries.
    ``step_start_times`` holds each step's start time in UTC.
    """

    start_event: Event
    steps: tuple[RecordedStep, ...]
    step_start_times: tuple[str, ...]
    verdict: str
    reasons: tuple[str, ...]
    events: tuple[Event, ...]

    @property
    def subject(self) -> str:
        """Return the run's operation (such as ``remove``) and its nodes, if the journal records them."""
        start_event = self.start_event
        spare = f" with {start_event['spare']}" if start_event.get("spare") else ""
        return clean(
            f"{start_event['verb']} {start_event.get('node', '?')}{spare}" if "verb" in start_event else "a run"
        )


def last_run(events: Sequence[Event]) -> PastRun:
    """Reconstruct the last run in a journal. If it has no end event, its verdict is ``unfinished``."""
    starts = [index for index, event in enumerate(events) if event["event"] == "run"]
    start_event, run_events = (events[starts[-1]], events[starts[-1] + 1 :]) if starts else ({}, events)
    planned = (start_event.get("plan") or {}).get("steps", ())  # Journals from early releases do not include the plan.
    titles = {number: _step_title({"step": step}) for number, step in enumerate(planned, 1)}
    steps: dict[int, RecordedStep] = {}
    clock: dict[int, str] = {}
    for event in run_events:
        kind, number = str(event["event"]), event.get("number")
        if not isinstance(number, int) or not kind.startswith("step"):
            continue
        at = float(event.get("at", 0.0))
        clock.setdefault(number, str(event.get("time", "")))
        previous = steps.get(number)
        if kind == "step":
            steps[number] = RecordedStep(number, _step_title(event), tuple(event.get("commands", ())), at)
            continue
        title, commands, started = (
            (previous.title, previous.commands, previous.started)
            if previous
            else (titles.get(number, f"step {number}"), (), at)
        )
        outcome, reply = kind.removeprefix("step-"), str(event.get("reply", ""))
        steps[number] = RecordedStep(number, title, commands, started, at, outcome, reply)
    end_events = [event for event in run_events if event["event"] in VERDICT_BY_END_EVENT]
    verdict = VERDICT_BY_END_EVENT[str(end_events[-1]["event"])] if end_events else "unfinished"
    verdict = STOPPED_ON_REQUEST if end_events and end_events[-1].get("error") == "StoppedSafe" else verdict
    end_check = next((event for event in run_events if event["event"] == "judged"), {})
    reasons = [str(end["seen"]) for end in end_events[-1:] if end.get("seen")]
    reasons += [str(problem) for key in ("lost", "violations", "problems") for problem in end_check.get(key, ())]
    return PastRun(
        start_event, tuple(steps.values()), tuple(clock.values()), verdict, tuple(reasons), tuple(run_events)
    )


def find_step_number(start_event: Event, position: Any) -> Any:
    """Return the number of a run's step at ``position``. A resumed run records the numbers of the reviewed plan."""
    numbers = start_event.get("reviewed_numbers")
    if isinstance(numbers, list) and isinstance(position, int) and 0 < position <= len(numbers):
        return numbers[position - 1]
    return position


def _step_title(event: Event) -> str:
    step = event.get("step") or {}
    try:
        return from_dict(step).title
    except TypeError, ValueError:
        return str(step.get("step", "unknown step from another release"))


def past_run_lines(events: Sequence[Event]) -> list[str]:
    """Format the last run with one line per step. Use wall-clock times if the journal has them."""
    run = last_run(events)
    lines = [f"{run.verdict}: {run.subject}"]
    lines += [f"{title + ':':<9}{value}" for title, value in _summary_fields(run)]
    rows = []
    for step, time in zip(run.steps, run.step_start_times, strict=True):
        took = "-" if step.ended is None else f"{step.ended - step.started:.0f} s"
        number = clean(str(find_step_number(run.start_event, step.number)))
        rows.append((time or f"{step.started:.0f} s", number, step.outcome, took, clean(step.title)))
    lines += align_columns((("TIME", "#", "OUTCOME", "TOOK", "STEP"), *rows)) if rows else ["no step was started"]
    return [*lines, *(f"reason:  {clean(reason)}" for reason in run.reasons)]


def _summary_fields(run: PastRun) -> list[tuple[str, str]]:
    """Return (label, value) pairs for the run's command, user, host, cluster and backups."""
    fields = {**run.start_event, **next((event for event in run.events if event["event"] == "identity"), {})}
    titles = {"command": "command", "by": "who", "on": "host", "as": "user", "cluster": "cluster"}
    facts = [(title, str(fields[key])) for title, key in titles.items() if fields.get(key)]
    for event in run.events:
        if event["event"] == "backup":
            upto = f", complete up to log index {event['index']}" if event.get("index") is not None else ""
            facts.append((f"{event.get('database')}", f"{event.get('path')}, sha256 {event.get('sha256')}{upto}"))
    if is_lab_run(str(fields.get("run_id", ""))):
        facts.insert(0, ("lab", "this run used a lab, not a real cluster"))
    return [(title, clean(value)) for title, value in facts]


def is_lab_run(run_id: str) -> bool:
    """Return whether ``run_id`` belongs to a lab run. A run ID starts with the name of its backend."""
    return run_id.partition("-")[0] in LAB_BACKENDS


def past_run_page(events: Sequence[Event], path: Path) -> Page:
    """Build the HTML report of the last run. The timeline shows the servers' Raft roles if the journal has them."""
    run = last_run(events)
    facts = (("started", str(run.start_event.get("time", "unknown"))), ("journal", str(path)), *_summary_fields(run))
    return Page(
        title=run.subject,
        verdict=run.verdict,
        summary=f"{len(run.steps)} of {run.start_event.get('steps', '?')} steps",
        facts=facts,
        replay=(),
        notes=tuple(clean(reason) for reason in run.reasons),
        runs=(
            ReportRun("Run details", (DisplayedRecording(_build_recording(run), "reconstructed from the journal"),)),
        ),
        texts=tuple(  # Each server's status before and after the run.
            (clean(f"{event.get('database')} on {event.get('node')}, {event.get('when')}"), str(event.get("text")))
            for event in run.events
            if event["event"] == "status"
        ),
    )


def _build_recording(run: PastRun) -> Recording:
    lanes: dict[tuple[Database, str], list[ServerState]] = {}
    hosts: dict[str, str] = {}
    margins: dict[Database, list[Margin]] = {database: [] for database in Database}
    for event in run.events:
        if event["event"] == "server":
            state = ServerState(event["at"], event["role"], event["term"], event["sid"], tuple(event["members"]))
            lanes.setdefault((Database(event["database"]), event["node"]), []).append(state)
            hosts[event["node"]] = event["host"]
        elif event["event"] == "margin":
            margins[Database(event["database"])].append(Margin(event["at"], event["servers"]))
    times = [float(event["at"]) for event in run.events if isinstance(event.get("at"), int | float)]
    bad = run.verdict not in ("done", "refused", STOPPED_ON_REQUEST, "interrupted")
    return Recording(
        backend=str(run.start_event.get("run_id", "")).partition("-")[0],
        verdict=run.verdict,
        reasons=run.reasons,
        started=min(times, default=0.0),
        ended=max(times, default=0.0),
        attempts=(RecordedAttempt(run.steps, int(run.start_event.get("steps", len(run.steps))), run.verdict),),
        server_timelines=tuple(
            ServerTimeline(database, node, hosts[node], tuple(state)) for (database, node), state in lanes.items()
        ),
        margins={database: tuple(values) for database, values in margins.items()},
        marks=(TimelineEvent(max(times, default=0.0), MarkKind.BAD, run.verdict),) if bad else (),
        node_names={host: node for node, host in hosts.items()},
    )
