"""The explanation of a failed run, which pytest, the gate, rehearsals and the HTML reports all show."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from harness.cluster.runs.events import Event, StepReference
from harness.util.durations import format_clock
from harness.util.quoting import clean


@dataclass(frozen=True, slots=True)
class Explanation:
    """The worst thing that went wrong in a run, and how it came about.

    Attributes:
        problem: The worst violation. It is "" if the only known problem is that ``stopped_step`` did not finish.
        causing_step: The step that caused the problem, or None if no step did.
        other_cause: The cause if it is not a step, such as an injected fault, or "".
        events: The few events that connect the cause with the problem.
        stopped_step: The first step that did not finish, or None.
        stop_reason: The reason why that step did not finish.
        reruns: One description for each step at which later attempts stopped.
        fix: The usual remedy, or "".
        known_issue: The documented upstream bug or limit that the run matches, with a link, or "".
    """

    problem: str = ""
    causing_step: StepReference | None = None
    other_cause: str = ""
    events: tuple[Event, ...] = ()
    stopped_step: StepReference | None = None
    stop_reason: str = ""
    reruns: tuple[str, ...] = ()
    fix: str = ""
    known_issue: str = ""

    @property
    def step(self) -> StepReference | None:
        """The step that the author of the procedure should read first."""
        return self.causing_step or self.stopped_step

    def lines(self) -> list[str]:
        """Return the explanation as lines of text, without control characters."""
        stop = f"{self.stopped_step}, did not finish: {self.stop_reason}" if self.stopped_step is not None else ""
        lines = [self.problem or stop]
        if cause := self.causing_step or self.other_cause:
            lines.append(f"caused by {cause}")
        lines = [clean(line) for line in lines]
        width = max((len(format_clock(event.at)) for event in self.events), default=0)
        lines += [f"  {format_clock(event.at):>{width}}  {clean(event.text)}" for event in self.events]
        if self.problem and stop:
            lines.append(f"then {clean(stop)}")
        lines += [f"then {clean(rerun)}" for rerun in self.reruns]
        if self.known_issue:
            lines.append(f"known: {self.known_issue}")
        if self.fix:
            lines.append(f"fix: {clean(self.fix)}")
        return lines

    def __str__(self) -> str:
        return "\n".join(self.lines())

    def as_dict(self) -> dict[str, Any]:
        """Return the explanation as JSON data."""
        return {
            "problem": self.problem or None,
            "causingStep": _step_data(self.causing_step),
            "otherCause": self.other_cause or None,
            "events": [{"at": event.at, "what": event.text} for event in self.events],
            "stoppedStep": _step_data(self.stopped_step),
            "stopReason": self.stop_reason or None,
            "reruns": list(self.reruns),
            "fix": self.fix or None,
            "knownIssue": self.known_issue or None,
        }

    def map_steps(self, convert: Callable[[StepReference], StepReference]) -> Explanation:
        """Return a copy in which ``convert`` has been applied to the causing step and to the stopped step."""
        return replace(
            self,
            causing_step=self.causing_step and convert(self.causing_step),
            stopped_step=self.stopped_step and convert(self.stopped_step),
        )

    def map_text(self, convert: Callable[[str], str]) -> Explanation:
        """Return a copy in which ``convert`` has been applied to every message, for example to rename the nodes."""
        return replace(
            self.map_steps(lambda step: replace(step, title=convert(step.title))),
            problem=convert(self.problem),
            other_cause=convert(self.other_cause),
            events=tuple(replace(event, text=convert(event.text)) for event in self.events),
            stop_reason=convert(self.stop_reason),
            reruns=tuple(map(convert, self.reruns)),
            fix=convert(self.fix),
        )


def _step_data(step: StepReference | None) -> dict[str, Any] | None:
    if step is None:
        return None
    return {"number": step.number, "title": step.title, "file": step.file or None, "line": step.line or None}
