"""Runs a subject through the stages of the gate within a time budget, and comes to a verdict."""

from __future__ import annotations

import re
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial

from harness.addons.gate import stages as all_stages
from harness.addons.gate.cluster_matrix import PROFILES, ClusterVariant
from harness.addons.gate.excuses import excuse
from harness.addons.gate.first_failure import add_first_failure
from harness.addons.gate.real_replay import replay
from harness.addons.gate.result import MAX_DETAILED_FAILURES, GateResult, StageResult, Story, fails, figures, slow, ways
from harness.addons.gate.runbook_names import RunbookNames
from harness.addons.gate.stages import Stage, Tried
from harness.addons.gate.subject import Subject
from harness.addons.runbooks import reader as runbook
from harness.addons.runbooks.lint import CAUSES, lint
from harness.cluster import Versions
from harness.cluster.event_tags import StepEvent
from harness.rehearsal import single_run, worker_pool
from harness.rehearsal.case import Case
from harness.rehearsal.control_run import Controls
from harness.rehearsal.corpus import Entry
from harness.rehearsal.receipt import INTERRUPTED
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import cells
from harness.util.signals import Halted, breakable
from harness.util.tagged_text import find_tag

Run = tuple[str, ClusterVariant, RunSummary]
Tell = Callable[[str, int, int], None]
"""Called after every run: with the stage, the number of its runs, and how many of them ended badly."""


@dataclass(frozen=True, slots=True)
class Settings:
    """Options of the gate. ``budget``: seconds for all stages (None: try everything); ``runs``: at most so many.
    ``replays``: how many stories are run on real servers afterwards, in addition to the budget. ``corpus``: the known
    failures whose situations are tried. ``stopped``: asked whether to stop."""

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

    def over(self, began: float, share: float = 1.0) -> bool:
        """Whether somebody has stopped it, or so much of the budget is used up since ``began``."""
        return self.stopped() or (self.budget is not None and self.clock() - began >= self.budget * share)


def gate(subject: Subject, settings: Settings = Settings(), tell: Tell = lambda stage, runs, bad: None) -> GateResult:
    """The verdict on a plan: one of ours, or one that was exported. Raises if it fits no cluster at all."""
    began = settings.clock()
    fitting, unfit = all_stages.fitting_shapes(subject, settings.profiles)
    findings = tuple(map(_runbook_names(subject, fitting[0]).finding, subject.findings(fitting[0])))
    runs = StageRuns(all_stages.stages(subject, fitting, settings.corpus, settings.profiles), settings, tell, began)
    if subject.verb != "recover":
        runs.make(partial(worker_pool.run, jobs=settings.jobs, halt=partial(settings.over, began)))
    found = runs.result(subject, subject.plan(fitting[0])[0].digest)
    grave, controls = list[Story](), Controls()
    for story in found.stories:
        try:
            with breakable():
                words = excuse(story, subject.verb, controls)
        except Halted:
            words = "interrupted before it was compared with what the fault does by itself"
        if words:
            found.tolerated += (replace(story, excuse=words),)
        else:
            explained = story if settings.stopped() else add_first_failure(story)
            grave.append(replace(explained, line=_line(subject, explained)))
    grave[: settings.replays] = [on_real_servers(one, settings, one.shortest.case) for one in grave[: settings.replays]]
    stories = tuple(
        _rename(subject, story, record=at < MAX_DETAILED_FAILURES and not settings.stopped())
        for at, story in enumerate(grave)
    )
    return replace(found, findings=findings, shapes=tuple(fitting), unfit=tuple(unfit), stories=stories)


def _runbook_names(subject: Subject, shape: ClusterVariant) -> RunbookNames:
    saved = subject.stored or (runbook.saved(subject.data, subject.file) if subject.file else None)
    return RunbookNames.of(saved[0], *subject.plan(shape)) if saved else RunbookNames({})


def _rename(subject: Subject, story: Story, *, record: bool) -> Story:
    """Return ``story`` with the node names of the subject's file. ``record`` adds its timeline with the same names."""
    names = _runbook_names(subject, story.shape)
    if not names.names:
        return story
    return names.story(story, story.played or (single_run.recorded(story.shortest.case)[1] if record else None))


class StageRuns:
    """The runs of all stages of one subject, within the budget that has ``began`` then."""

    def __init__(self, stages: Sequence[Stage], settings: Settings, tell: Tell, began: float) -> None:
        self._stages, self._settings, self._tell, self._began = stages, settings, tell, began
        self._whole: dict[str, bool] = {}
        self._handed: deque[Tried] = deque()
        self._cells: dict[int, int] = {}
        """How often a kind of fault can come at a step, on clusters of each size; 0 if that is not known yet."""
        self._runs: list[Run] = []
        self._partial = ""

    def make(self, run: Callable[[Iterator[Case]], Iterable[RunSummary]]) -> None:
        """``run`` gives the results of the cases in their order; it may leave some out."""
        bad = 0
        for summary in run(self._cases()):
            tried = self._handed.popleft()
            while tried.case != summary.case:  # the last run was broken off
                tried = self._handed.popleft()
            self._runs.append((tried.stage, tried.shape, summary))
            if not tried.shape.like:
                self._cells[tried.shape.members] = max(tried.cells, self._cells.get(tried.shape.members, 0))
            bad += fails(summary, tried.shape)
            self._tell(tried.stage, len(self._runs), bad)
        if self._settings.stopped():
            self._partial = INTERRUPTED
        elif self._handed or len(self._whole) < len(self._stages) or not all(self._whole.values()):
            budget, runs = self._settings.budget, self._settings.runs
            spent = budget is not None and (runs is None or self._settings.over(self._began))
            self._partial = f"the time budget of {budget:g} s is used up" if spent else f"--runs {runs}"

    def _cases(self) -> Iterator[Case]:
        """The cases of all stages, one stage after the other. A stage that has used up its share of the time gives way
        to the next, which also gets what is left over. Each stage has at least one case."""
        share, handed, runs = 0.0, 0, self._settings.runs
        for stage in self._stages:
            share += stage.share
            self._whole[stage.name] = False
            for number, tried in enumerate(stage.cases()):
                enough = runs is not None and handed >= runs * share
                if number and (enough or self._settings.over(self._began, share)):
                    break
                self._handed.append(tried)
                handed += 1
                yield tried.case
            else:
                self._whole[stage.name] = True

    def result(self, subject: Subject, digest: str) -> GateResult:
        """What the runs say, without findings. Two faults at once may leave something for a person to mend, if nothing
        is lost and the procedure itself costs no majority."""
        stages, runs = list[StageResult](), self._runs
        for stage in self._stages:
            own = [(summary, shape) for name, shape, summary in runs if name == stage.name]
            bad, void = sum(fails(*one) for one in own), sum(summary.verdict is Verdict.VOID for summary, _ in own)
            whole = self._whole.get(stage.name, False) and all(tried.stage != stage.name for tried in self._handed)
            cpu = sum(summary.cpu for summary, _ in own)
            stages.append(StageResult(stage.name, stage.words, len(own), bad, void, whole, cpu))
        tried = {(shape.members, cell) for name, shape, one in runs if name == "faults" for cell in cells([one.case])}
        return GateResult(
            subject=subject,
            digest=digest,
            findings=(),
            shapes=tuple(dict.fromkeys(shape for _, shape, _ in runs)),
            unfit=(),
            stages=tuple(stages),
            stories=tuple(ways([run for run in runs if run[0] != "pairs" or run[2].verdict is Verdict.UNSAFE])),
            tolerated=tuple(ways([run for run in runs if run[0] == "pairs" and run[2].verdict is Verdict.STUCK])),
            figures=figures(runs),
            seconds=self._settings.clock() - self._began,
            partial=self._partial,
            strict=self._settings.strict,
            slow=slow(runs),
            coverage=(len(tried), sum(self._cells.values()) if all(self._cells.values()) else 0),
        )


def _line(subject: Subject, story: Story) -> int:
    """The line of an exported plan that caused the story: the first mistake that lint knows of before things went
    wrong, else the last change before that."""
    if not subject.file:
        return 0
    when = re.search(r"(\d+) s: ", story.shortest.reasons[0])
    events = (find_tag(words, StepEvent) for at, words in story.shortest.story if not (when and at > int(when[1])))
    book, view = subject.book(story.shape)
    steps = [book.steps[event.number - 1] for event in events if event is not None and event.number <= len(book.steps)]
    if story.shortest.case.hits and story.verdict is not Verdict.UNSAFE:
        return steps[-1].line if steps else subject.line  # there it got stuck
    causes = [one.line for one in lint(book, view) if one.rule in CAUSES and not story.shortest.case.hits]
    changes = [one.line for one in steps if not one.step.read_only]
    return next((one.line for one in steps if one.line in causes), changes[-1] if changes else subject.line)


def on_real_servers(story: Story, settings: Settings, case: Case) -> Story:
    """Replay ``case`` on real servers. See :func:`harness.addons.gate.real_replay.replay`."""
    return replay(story, case, settings.time_scale, settings.budget, settings.stopped)
