"""A run while it goes on: plain lines for logs, or a picture that is drawn again and again for a terminal."""

from __future__ import annotations

import time
from abc import abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from types import MappingProxyType
from typing import Protocol

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.text import Text

from harness.procedures.plan import Plan
from harness.rehearsal.durations import clock, spoken
from harness.report.wording import margin
from harness.runner import Progress
from harness.util.quoting import clean

BEFORE, AFTER = 2, 4
"""Steps that the picture shows around the one that runs: it must fit into a small terminal."""

STYLES = {"done": "green", "skipped": "dim", "failed": "bold red", "running": "bold", "to do": "dim"}


class Reporter(AbstractContextManager["Reporter"]):
    """Shows the progress of a run, within a ``with`` block. It never raises because output can't be written."""

    _margins: Mapping[str, int] = MappingProxyType({})

    @abstractmethod
    def __call__(self, progress: Progress) -> None:
        """The runner did something."""

    def __exit__(self, *error: object) -> None:
        return

    def margins(self, values: Mapping[str, int]) -> None:
        """How many servers of each database may fail, as seen just now."""
        self._margins = dict(values)


def _indented_log(progress: Progress) -> str:
    """Format a ``restarted`` event as its heading followed by the indented log lines."""
    return "\n    ".join(map(clean, progress.text.split("\n")))


class PlainReporter(Reporter):
    """One line for each thing that happened."""

    def __init__(self, say: Callable[[str], None]) -> None:
        self._say = say

    def __call__(self, progress: Progress) -> None:
        if progress.kind == "started" and progress.step.read_only:
            return  # its outcome follows, and there is nothing that could go wrong in between
        if progress.kind == "restarted":
            for line in f"[{progress.at:6.1f} s] {_indented_log(progress)}".split("\n"):
                self._say(line)
            return
        text = clean(progress.text.split("\n")[0]) if progress.kind in ("waiting", "failed", "done") else ""
        place = f"{progress.number:>{len(str(progress.total))}}/{progress.total}"
        line = f"[{progress.at:6.1f} s] {place} {progress.kind:<8} {clean(progress.step.title)}"
        if progress.kind != "started" and self._margins:  # before the text, which may end with a command to copy
            line += " [" + " ".join(f"{name} {margin(value)}" for name, value in self._margins.items()) + "]"
        self._say(f"{line}{f': {text}' if text else ''}")


class Outlook(Protocol):
    """What a person wants to know of a run besides its steps; each is "" if unknown."""

    writes: str
    """How long the writes of a client wait."""

    def members(self) -> str:
        """How many members are alive."""

    def stopping(self) -> str:
        """Whether one may stop now, and where it would stop."""


class LiveReporter(Reporter):
    """The steps around the one that runs, and below them what a tired person asks: what is awaited, what comes next,
    how long it still takes, whether one may stop. The clock goes on between two looks.

    ``seconds``: how long each step takes, as far as is known; ``done_when``: what each step waits for; ``log``: where
    the journal is.
    """

    def __init__(
        self,
        console: Console,
        plan: Plan,
        outlook: Outlook,
        seconds: Sequence[float],
        done_when: Sequence[str],
        log: str,
        watch: Callable[[], float] = time.monotonic,
    ) -> None:
        self._titles = [clean(step.title) for step in plan.steps]
        self._states = ["to do"] * len(self._titles)
        self._current = 0
        self._waiting = ""
        self._outlook = outlook
        self._seconds = seconds
        self._done_when = done_when
        self._log = log
        self._clock = watch
        self._began = self._step_began = watch()
        self._live = Live(console=console, get_renderable=self.picture, refresh_per_second=4, transient=True)

    def __enter__(self) -> LiveReporter:
        self._live.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._live.stop()

    def __call__(self, progress: Progress) -> None:
        if progress.kind == "restarted":  # Print above the live area, so that the log stays on the screen.
            self._live.console.print(_indented_log(progress), markup=False, highlight=False, emoji=False)
            return
        if progress.kind == "started":
            self._step_began = self._clock()
        self._current = progress.number - 1
        self._waiting = clean(progress.text) if progress.kind == "waiting" else ""
        self._states[self._current] = progress.kind if progress.kind in STYLES else "running"

    def picture(self) -> RenderableType:
        """What is on the screen now."""
        first = max(0, min(self._current - BEFORE, len(self._titles) - BEFORE - AFTER - 1))
        last = min(len(self._titles), first + BEFORE + AFTER + 1)
        lines = [
            Text(f"{number + 1:>3} {state:<8} {self._titles[number]}", style=STYLES[state], overflow="ellipsis")
            for number, state in enumerate(self._states[first:last], first)
        ]
        if first:
            lines.insert(0, Text(f"    {first} before", style="dim"))
        if last < len(self._titles):
            lines.append(Text(f"    {len(self._titles) - last} after", style="dim"))
        footer = [
            Text(f"{name + ':':<9}{words}", overflow="ellipsis", no_wrap=True)
            for name, words in self._footer()
            if words
        ]
        below = Text()  # where the terminal writes ^C: behind a full line it would need another one
        return Group(*lines, Text(), *footer, below)

    def _footer(self) -> Iterator[tuple[str, str]]:
        now, number = self._clock(), self._current
        running = self._states[number] == "running"
        usual = f", usually {clock(self._seconds[number])}" if number < len(self._seconds) else ""
        took = f" for {clock(now - self._step_began)}{usual}" if running else ""
        yield "now", f"step {number + 1} of {len(self._titles)}{took}; {clock(now - self._began)} in all"
        waiting = self._waiting or (self._done_when[number] if running and number < len(self._done_when) else "")
        yield "waiting", waiting
        yield "next", self._titles[number + 1] if number + 1 < len(self._titles) else "a last look"
        if len(self._seconds) >= len(self._titles):  # a step that takes longer than usual counts as about to end
            rest = max(0.0, self._seconds[number] - (now - self._step_began))
            yield "left", f"about {spoken(rest + sum(self._seconds[number + 1 :]))}"
        may_fail = "  ".join(f"{name} {margin(value)}" for name, value in self._margins.items()) or "not seen yet"
        yield "members", "; ".join(part for part in (self._outlook.members(), f"may fail: {may_fail}") if part)
        yield "writes", self._outlook.writes
        yield "stop", self._outlook.stopping()
        yield "log", self._log
