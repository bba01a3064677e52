"""Runs a subject through the stages of the gate within a time budget, and comes to a verdict."""

from __future__ import annotations

import re
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial

from harness import executors
from harness.cluster import Versions
from harness.errors import OvnswapError
from harness.executor import WaitTimeout
from harness.gate import stages as all_stages
from harness.gate.cluster_matrix import PROFILES, ClusterVariant
from harness.gate.control import excuse
from harness.gate.stages import Tried
from harness.gate.subject import Subject
from harness.gate.verdict import GateResult, StageResult, Story, fails, figures, slow, ways
from harness.lint import CAUSES, lint
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.control_run import Controls
from harness.rehearsal.rebind import elsewhere
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import cells
from harness.search import worker_pool
from harness.search.corpus import Entry
from harness.tape import Source
from harness.util.signals import Halted, breakable

Run = tuple[str, ClusterVariant, RunSummary]
Tell = Callable[[str, int, int], None]
"""Called after every run: with the stage, the number of its runs, and how many of them ended badly."""


@dataclass(frozen=True, slots=True)
class Settings:
    """Options of the gate. ``budget``: seconds for all stages (None: try everything); ``runs``: at most so many.
    ``replays``: how many stories are run on real servers afterwards, in addition to the budget. ``corpus``: the known
    failures whose situations are tried. ``stopped``: asked whether to stop. ``share``: the part of ``budget`` and
    ``runs`` that may be used."""

    budget: float | None = 60.0
    runs: int | None = None
    jobs: int = 1
    profiles: tuple[Versions, ...] = PROFILES
    corpus: tuple[Entry, ...] = ()
    replays: int = 1
    time_scale: float = 0.1
    strict: bool = False
    clock: Callable[[], float] = time.monotonic
    stopped: Callable[[], bool] = lambda: False
    share: float = 1.0

    def over(self, began: float, share: float = 1.0) -> bool:
        """Whether somebody has stopped it, or so much of the budget is used up since ``began``."""
        return self.stopped() or (self.budget is not None and self.clock() - began >= self.budget * self.share * share)


def gate(subject: Subject, settings: Settings = Settings(), tell: Tell = lambda stage, runs, bad: None) -> GateResult:
    """The verdict on ``subject``. Raises :class:`harness.errors.BadInput` if it fits no cluster at all."""
    began = settings.clock()
    fitting, unfit = all_stages.fits(subject, subject.shapes(settings.profiles))
    if not fitting:
        shape, reason = unfit[0]
        raise OvnswapError(f"{subject.label} can't be tried on any cluster: {shape}: {reason}", todo="ovnswap lint")
    findings = tuple(subject.findings(fitting[0]))
    judged = _Run(subject, fitting, settings, tell, began)
    if subject.verb != "recover":
        judged.play()
    grave, mild = judged.stories()
    controls = Controls()
    excused = [(story, _excuse(story, subject.verb, controls)) for story in grave]
    mild += [replace(story, excuse=words) for story, words in excused if words]
    grave = [replace(story, line=_line(subject, story)) for story, words in excused if not words]
    plan, _ = subject.plan(fitting[0])
    found = GateResult(
        subject=subject,
        digest=plan.digest,
        findings=findings,
        shapes=tuple(fitting),
        unfit=tuple(unfit),
        stages=judged.results(),
        stories=tuple(grave),
        tolerated=tuple(mild),
        figures=figures(judged.runs),
        seconds=settings.clock() - began,
        partial=judged.partial,
        strict=settings.strict,
        slow=slow(judged.runs),
        coverage=judged.coverage(),
    )
    found.stories = (
        *(_on_real_servers(one, settings) for one in grave[: settings.replays]),
        *grave[settings.replays :],
    )
    return found


def _excuse(story: Story, verb: str, controls: Controls) -> str:
    try:
        with breakable():
            return excuse(story, verb, controls)
    except Halted:
        return "interrupted before it was compared with what the fault does by itself"


class _Run:
    """All stages of one subject."""

    def __init__(
        self, subject: Subject, shapes: Sequence[ClusterVariant], settings: Settings, tell: Tell, began: float
    ) -> None:
        self._stages = all_stages.stages(subject, shapes, settings.corpus, settings.profiles)
        self._settings = settings
        self._tell = tell
        self._whole: dict[str, bool] = {}
        self._handed: deque[Tried] = deque()
        self._began = began
        self._cells = dict.fromkeys((shape.members for shape in shapes), 0)
        self.runs: list[Run] = []
        self.partial = ""

    def play(self) -> None:
        bad, over = 0, partial(self._settings.over, self._began)
        for summary in worker_pool.run(self._cases(), self._settings.jobs, halt=over):
            tried = self._handed.popleft()
            while tried.case != summary.case:  # the last run was broken off
                tried = self._handed.popleft()
            self.runs.append((tried.stage, tried.shape, summary))
            self._cells[tried.shape.members] = max(tried.cells, self._cells.get(tried.shape.members, 0))
            bad += fails(summary, tried.shape)
            self._tell(tried.stage, len(self.runs), bad)
        if self._settings.stopped():
            self.partial = "interrupted: what was tried until then counts"
        elif self._handed or len(self._whole) < len(self._stages) or not all(self._whole.values()):
            budget = self._settings.budget
            spent = budget is not None and over()
            self.partial = f"the time budget of {budget:g} s is used up" if spent else f"--runs {self._settings.runs}"

    def coverage(self) -> tuple[int, int]:
        """How often a kind of fault came at a step, on clusters of each size, and how often it can; 0 if that is not
        known yet."""
        faults = [(shape.members, summary.case) for stage, shape, summary in self.runs if stage == "faults"]
        tried = {(size, cell) for size, case in faults for cell in cells([case])}
        return len(tried), sum(self._cells.values()) if all(self._cells.values()) else 0

    def _cases(self) -> Iterator[Case]:
        """The cases of all stages, one stage after the other. A stage that has used up its share of the time gives way
        to the next, which also gets what is left over. Each stage has at least one case."""
        share, handed, runs = 0.0, 0, self._settings.runs
        for stage in self._stages:
            share += stage.share
            self._whole[stage.name] = True
            for number, tried in enumerate(stage.cases()):
                enough = runs is not None and handed >= runs * self._settings.share * share
                if number and (enough or self._settings.over(self._began, share)):
                    self._whole[stage.name] = False
                    break
                self._handed.append(tried)
                handed += 1
                yield tried.case

    def results(self) -> tuple[StageResult, ...]:
        found = []
        for stage in self._stages:
            runs = [(summary, shape) for name, shape, summary in self.runs if name == stage.name]
            own = [summary for summary, _ in runs]
            found.append(
                StageResult(
                    name=stage.name,
                    words=stage.words,
                    tried=len(own),
                    bad=sum(fails(*one) for one in runs),
                    void=sum(summary.verdict is Verdict.VOID for summary in own),
                    whole=self._whole.get(stage.name, False),
                    cpu=sum(summary.cpu for summary in own),
                )
            )
        return tuple(found)

    def stories(self) -> tuple[list[Story], list[Story]]:
        """(stories that count, stories that do not). Two faults at once may leave something for a person to mend, if
        nothing is lost and the procedure itself costs no majority."""
        grave = [run for run in self.runs if run[0] != "pairs" or run[2].verdict is Verdict.UNSAFE]
        mild = [run for run in self.runs if run[0] == "pairs" and run[2].verdict is Verdict.STUCK]
        return ways(grave), ways(mild)


def _line(subject: Subject, story: Story) -> int:
    """The runbook's line that caused the story: the first mistake that lint knows of before things went wrong, else the
    last change before that."""
    if not subject.file:
        return 0
    when = re.search(r"(\d+) s: ", story.shortest.reasons[0])
    begun = [
        words for at, words in story.shortest.story if words.startswith("step ") and not (when and at > int(when[1]))
    ]
    book, view = subject.book(story.shape)
    steps = [book.steps[at - 1] for words in begun if (at := int(words.split()[1].rstrip(":"))) <= len(book.steps)]
    if story.shortest.case.hits and story.verdict is not Verdict.UNSAFE:
        return steps[-1].line if steps else subject.line  # there it got stuck
    causes = [one.line for one in lint(book, view) if one.rule in CAUSES and not story.shortest.case.hits]
    changes = [one.line for one in steps if not one.step.read_only]
    return next((one.line for one in steps if one.line in causes), changes[-1] if changes else subject.line)


def _on_real_servers(story: Story, settings: Settings) -> Story:
    if reason := executors.unavailable("ovsdb"):
        return replace(story, replayed=f"not run on real servers: {reason}")
    case = story.shortest.case
    spec = replace(case.spec, time_scale=settings.time_scale)
    case = replace(case, spec=spec).under(Source())
    try:
        with breakable():
            real, recording = single_run.recorded(elsewhere(case, "ovsdb"), "ovsdb")
    except Halted:
        return replace(story, replayed="not run on real servers: interrupted")
    except (OvnswapError, WaitTimeout, OSError) as error:
        return replace(story, replayed=f"not run on real servers: {error}")
    return replace(story, real=real, recording=recording)
