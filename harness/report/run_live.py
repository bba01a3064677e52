"""Report the progress of a run, as plain lines for logs or as a live terminal display.

A heartbeat prints a line at regular intervals while an operation has nothing else to report.
"""

import threading
import time
from abc import abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from typing import Protocol

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.text import Text

from harness.procedures.plan import Plan
from harness.procedures.steps import RunCommand
from harness.report.wording import TOLERANCE, format_count, format_margin
from harness.runner import Progress
from harness.util.durations import format_clock_with_hours, format_minutes
from harness.util.quoting import clean

STEPS_BEFORE, STEPS_AFTER = 2, 4
"""The number of steps displayed before and after the current one, chosen to fit a small terminal."""

STYLES = {"done": "green", "skipped": "dim", "failed": "bold red", "running": "bold", "to do": "dim"}

HEARTBEAT_INTERVAL = 20.0
"""The longest time without output, in real seconds."""

MAX_MARGIN_AGE = 10.0
"""The real seconds after a poll from which its fault tolerance is displayed with its age."""


class Reporter(AbstractContextManager["Reporter"]):
    """A context manager that reports the progress of a run. It never raises because of a failure to write output."""

    _margins: Mapping[str, int | None] = frozendict()
    _polled_at = 0.0
    _clock: Callable[[], float] = time.monotonic

    @abstractmethod
    def __call__(self, progress: Progress) -> None:
        """Report a progress event from the runner."""

    def __exit__(self, *error: object) -> None:
        return

    def margins(self, values: Mapping[str, int]) -> None:
        """Update the number of server failures that each database can tolerate. An omitted one becomes unknown."""
        self._margins = {**dict.fromkeys(self._margins), **values}
        self._polled_at = self._clock()

    def _format_margins(self, separator: str) -> str:
        """Format the fault tolerance. A file check or a slow poll can leave it outdated for minutes."""
        text = separator.join(
            f"{name} {'unknown' if value is None else format_margin(value)}" for name, value in self._margins.items()
        )
        age = self._clock() - self._polled_at
        return f"{text}, {age:.0f} s ago" if text and age >= MAX_MARGIN_AGE else text


def _indented_log(progress: Progress) -> str:
    """Format the event for a pod that restarted during the run: a heading, then the pod's log lines, indented."""
    return "\n    ".join(map(clean, progress.text.split("\n")))


def _is_same_problem(earlier: Progress, progress: Progress) -> bool:
    """Check whether both events wait for the same problem of the same nodes, such as a lag that has only grown."""
    if earlier.kind not in ("waiting", "acting") or progress.kind != "waiting":
        return False
    symptom = progress.symptom
    return symptom is not None and bool(symptom.nodes) and symptom == earlier.symptom


class PlainReporter(Reporter):
    """A reporter that prints one line per event, and repeats the current step while it has nothing else to print.

    The repeated line has the latest reason for the wait. Reasons that can change every few seconds appear only there.
    A step that is not waiting for anything is shown as running.
    """

    def __init__(self, say: Callable[[str], None], clock: Callable[[], float] = time.monotonic) -> None:
        self._print = say
        self._clock = clock
        self._is_step_running = False
        self._unfinished: Progress | None = None
        """The event to repeat. Between steps, it is None unless a guard is waiting, because a prompt may be shown."""
        self._heartbeat = Heartbeat(self._repeat_step)

    def __enter__(self) -> PlainReporter:
        self._heartbeat.__enter__()
        return self

    def __exit__(self, *error: object) -> None:
        self._heartbeat.__exit__()

    def __call__(self, progress: Progress) -> None:
        earlier = self._unfinished
        if progress.kind == "acting" and not self._is_step_running:
            self._heartbeat.reset()
            self._unfinished = progress if progress.text else None
            return
        if earlier is not None and (progress.kind == "acting" or _is_same_problem(earlier, progress)):
            # The heartbeat counts its seconds from the last printed event, so keep that event's time.
            self._unfinished = replace(progress, at=earlier.at)
            return
        if progress.kind not in ("restarted", "note"):
            self._heartbeat.reset()
            self._is_step_running = progress.kind in ("started", "waiting")
            self._unfinished = progress if self._is_step_running else None
        self._print_event(progress)

    def _repeat_step(self, seconds: float) -> None:
        if (progress := self._unfinished) is not None:
            kind = "waiting" if progress.text else "running"
            self._print_event(replace(progress, kind=kind, at=progress.at + seconds))

    def _print_event(self, progress: Progress) -> None:
        if progress.kind == "started" and progress.step.read_only and not isinstance(progress.step, RunCommand):
            return  # A read-only step cannot cause harm, so reporting its outcome is enough.
        if progress.kind in ("restarted", "note"):
            for line in f"[{progress.at:6.1f} s] {_indented_log(progress)}".split("\n"):
                self._print(line)
            return
        text = clean(progress.text.split("\n")[0]) if progress.kind in ("waiting", "failed", "done") else ""
        position = progress.label or f"{progress.number:>{len(str(progress.total))}}/{progress.total}"
        line = f"[{progress.at:6.1f} s] {position} {progress.kind:<8} {clean(progress.step.title)}"
        # Put the tolerated failures before the text, because the text may end with a command to copy.
        if progress.kind != "started" and self._margins:
            line += f" [{self._format_margins(' ')}]"
        self._print(f"{line}{f': {text}' if text else ''}")


class LiveStatus(Protocol):
    """Status information to display alongside the steps. Each value is "" if it is unknown."""

    writes: str
    """A summary of the longest write stalls so far."""

    def members_summary(self) -> str:
        """Describe how many members are alive."""

    def stop_status(self) -> str:
        """Describe whether it is safe to stop now, and where the run would stop."""


class LiveReporter(Reporter):
    """A live terminal display of the current step and its neighbors.

    The footer shows the awaited condition, the next step, the remaining time and whether it is safe to stop. The timers
    keep running between progress events.

    ``outlook`` supplies the footer's status information. ``seconds`` holds the expected step durations, where known.
    ``done_when`` holds each step's completion condition, ``log`` is the journal's location, and ``watch`` is the clock.
    """

    def __init__(
        self,
        console: Console,
        plan: Plan,
        outlook: LiveStatus,
        seconds: Sequence[float],
        done_when: Sequence[str],
        log: str,
        watch: Callable[[], float] = time.monotonic,
    ) -> None:
        self._plan, self._numbers = plan, plan.step_numbers
        self._titles = [clean(step.title) for step in plan.steps]
        self._states = ["to do"] * len(self._titles)
        self._current = 0
        self._waiting = ""
        self._status = outlook
        self._seconds = seconds
        self._done_when = done_when
        self._log = log
        self._clock = watch
        self._start_time = self._step_start_time = watch()
        self._live = Live(console=console, get_renderable=self.render, refresh_per_second=4, transient=True)

    def __enter__(self) -> LiveReporter:
        self._live.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._live.stop()

    def __call__(self, progress: Progress) -> None:
        if progress.kind in ("restarted", "note"):  # Print above the live area, so that the text stays on the screen.
            self._live.console.print(_indented_log(progress), markup=False, highlight=False, emoji=False)
            return
        if progress.kind == "started":
            self._step_start_time = self._clock()
        self._current = progress.number - 1
        self._waiting = clean(progress.text) if progress.kind in ("waiting", "acting") else ""
        if progress.kind != "acting":  # A guard can also wait after the step has ended.
            self._states[self._current] = progress.kind if progress.kind in STYLES else "running"

    def render(self) -> RenderableType:
        """Render the current state of the display."""
        first = max(0, min(self._current - STEPS_BEFORE, len(self._titles) - STEPS_BEFORE - STEPS_AFTER - 1))
        last = min(len(self._titles), first + STEPS_BEFORE + STEPS_AFTER + 1)
        lines = [
            Text(
                f"{self._numbers[number]:>3} {state:<8} {self._titles[number]}",
                style=STYLES[state],
                overflow="ellipsis",
            )
            for number, state in enumerate(self._states[first:last], first)
        ]
        if first:
            lines.insert(0, Text(f"    {format_count(first, 'earlier step')}", style="dim"))
        if last < len(self._titles):
            lines.append(Text(f"    {format_count(len(self._titles) - last, 'later step')}", style="dim"))
        footer = [
            Text(f"{name + ':':<9}{value}", overflow="ellipsis", no_wrap=True)
            for name, value in self._footer()
            if value
        ]
        blank_line = Text()  # Leave an empty line for the terminal to echo ^C, which would wrap after a full line.
        return Group(*lines, Text(), *footer, blank_line)

    def _footer(self) -> Iterator[tuple[str, str]]:
        now, number = self._clock(), self._current
        running = self._states[number] == "running"
        expected = f", usually {format_clock_with_hours(self._seconds[number])}" if number < len(self._seconds) else ""
        elapsed = f" for {format_clock_with_hours(now - self._step_start_time)}{expected}" if running else ""
        total = format_clock_with_hours(now - self._start_time)
        yield (
            "now",
            f"step {self._plan.format_position(number + 1, ' of ')}{elapsed}; {total} in total",
        )
        waiting = self._waiting or (self._done_when[number] if running and number < len(self._done_when) else "")
        yield "waiting", waiting
        yield "next", self._titles[number + 1] if number + 1 < len(self._titles) else "final health check"
        # Estimate the remaining time only if every step has an expected duration. An overdue step counts as zero.
        if len(self._seconds) >= len(self._titles):
            remaining = max(0.0, self._seconds[number] - (now - self._step_start_time))
            yield "left", f"about {format_minutes(remaining + sum(self._seconds[number + 1 :]))}"
        tolerance = self._format_margins("  ") or "unknown"
        yield (
            "members",
            "; ".join(part for part in (self._status.members_summary(), f"{TOLERANCE}: {tolerance}") if part),
        )
        yield "writes", self._status.writes
        yield "stop", self._status.stop_status()
        yield "log", self._log


class Heartbeat:
    """A context manager that calls ``report`` after each idle interval, with the seconds since the last event.

    It uses a thread, because a single exec can block the operation for minutes.
    """

    def __init__(self, report: Callable[[float], None]) -> None:
        self._report = report
        self._event_at = time.monotonic()
        self._stop = threading.Event()
        self._thread: threading.Thread | None = None

    def __enter__(self) -> Heartbeat:
        self.reset()
        self._stop.clear()
        self._thread = threading.Thread(target=self._run, name="heartbeat", daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._stop.set()
        if self._thread is not None:
            self._thread.join()

    def reset(self) -> None:
        """Start a new interval, because the operation has reported an event."""
        self._event_at = time.monotonic()

    def _run(self) -> None:
        elapsed = 0.0
        while not self._stop.wait(HEARTBEAT_INTERVAL - elapsed % HEARTBEAT_INTERVAL):
            elapsed = time.monotonic() - self._event_at
            if elapsed >= HEARTBEAT_INTERVAL:
                self._report(elapsed)
