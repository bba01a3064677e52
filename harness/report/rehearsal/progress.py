"""Report the progress of a rehearsal, as plain lines for logs or as a live terminal display."""

import time
from collections import deque

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from harness.rehearsal.statistics import RehearsalTally
from harness.rehearsal.verdict import Verdict
from harness.report.rehearsal.text import METRIC_NAMES, describe_coverage, name_verdicts
from harness.util.durations import format_rough_duration

MIN_RUNS_FOR_RATE = 20
"""The number of finished runs needed before their rate is used to estimate the remaining time."""

WIDTH = 40
MAX_INVARIANTS_SHOWN = 5
"""The maximum number of violated invariants to display."""


class TimeLeft:
    """An estimator of the time remaining for ``runs`` runs. ``ends`` is the monotonic time of their deadline, if any.

    The rate is based on the most recent half of the runs, because the first runs wait for processes to start.
    """

    def __init__(self, runs: int, ends: float | None = None) -> None:
        self._runs = runs
        self._deadline = ends
        self._samples: deque[tuple[int, float]] = deque()
        self.text = ""

    def update(self, completed_runs: int, seconds: float) -> None:
        self._samples.append((completed_runs, seconds))
        while len(self._samples) > 2 and 2 * self._samples[1][0] <= completed_runs:
            self._samples.popleft()
        earlier_runs, earlier_seconds = self._samples[0]
        if completed_runs - earlier_runs >= MIN_RUNS_FOR_RATE and seconds > earlier_seconds:
            remaining = (self._runs - completed_runs) * (seconds - earlier_seconds) / (completed_runs - earlier_runs)
            remaining = (
                remaining if self._deadline is None else min(remaining, max(self._deadline - time.monotonic(), 0.0))
            )
            self.text = f", about {format_rough_duration(remaining)} left"


def progress_line(
    tally: RehearsalTally, runs: int, fault_step_combinations: int, seconds: float, time_left: str = ""
) -> str:
    """Format the progress of a rehearsal as one line."""
    rate = tally.runs / seconds if seconds else 0
    parts = [f"{tally.runs}/{runs} runs, {rate:.1f} per second{time_left}, {tally.failed_runs} failed"]
    if tally.by_invariant:
        parts.append(" ".join(f"{name} {count}" for name, count in sorted(tally.by_invariant.items())))
    parts.append(describe_coverage(tally, fault_step_combinations))
    return "; ".join([*parts, *_format_worst_metrics(tally)])


def _format_worst_metrics(tally: RehearsalTally) -> list[str]:
    """Format the worst value of each metric so far."""
    return [f"{METRIC_NAMES[name]} {worst.seconds:.0f} s" for name, worst in tally.worst.items()]


class RehearsalLive:
    """A live display of the run count, rate, outcomes, failures by invariant, coverage and worst metrics.

    ``runs`` is the number of planned runs, and ``cells`` is the number of (step, fault type) combinations to test. If
    ``console`` is None, nothing is displayed.
    """

    def __init__(self, console: Console | None, runs: int, cells: int) -> None:
        self.is_enabled = console is not None
        self._runs = runs
        self._cells = cells
        self._tally: RehearsalTally | None = None
        self._seconds = 0.0
        self._time_left = ""
        self._live = Live(console=console, get_renderable=self.render, refresh_per_second=4, transient=True)

    def __enter__(self) -> RehearsalLive:
        if self.is_enabled:
            self._live.start()
        return self

    def __exit__(self, *error: object) -> None:
        if self.is_enabled:
            self._live.stop()

    def show(self, tally: RehearsalTally, seconds: float, time_left: str = "") -> None:
        """Update the display. ``seconds`` is the elapsed time, and ``time_left`` describes the remaining time."""
        self._tally, self._seconds, self._time_left = tally, seconds, time_left

    def render(self) -> RenderableType:
        """Render the current state of the display."""
        tally = self._tally
        if tally is None:
            return Text("rehearsing: waiting for the first results")
        rate = tally.runs / self._seconds if self._seconds else 0.0
        table = Table.grid(padding=(0, 2))
        table.add_row("runs", Text(f"{tally.runs} of {self._runs}, {rate:.1f} per second{self._time_left}"))
        table.add_row("", ProgressBar(total=self._runs, completed=tally.runs, width=WIDTH))
        outcomes = Text()
        for verdict in (candidate for candidate in Verdict if tally.verdicts[candidate]):
            style = "bold red" if verdict in (Verdict.UNSAFE, Verdict.STUCK) else ""
            outcomes.append(f"{tally.verdicts[verdict]} {name_verdicts(tally)[verdict]}  ", style=style)
        table.add_row("outcomes", outcomes)
        table.add_row("coverage", Text(describe_coverage(tally, self._cells)))
        table.add_row("", ProgressBar(total=self._cells, completed=len(tally.tried), width=WIDTH))
        failures = "  ".join(f"{name} {count}" for name, count in tally.by_invariant.most_common(MAX_INVARIANTS_SHOWN))
        table.add_row("failures", Text(failures, style="red") if failures else Text("none", style="green"))
        table.add_row("longest", Text("\n".join(_format_worst_metrics(tally)) or "-"))
        return Group(Text(f"rehearsing for {self._seconds:.0f} s; press Ctrl-C to stop and keep the results"), table)
