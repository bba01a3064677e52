"""What a gate says of one subject, and why."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from harness.addons.gate.cluster_matrix import ClusterVariant
from harness.addons.gate.subject import Subject
from harness.addons.lab.sandbox.unsupported import Refused
from harness.addons.runbooks.lint import CAUSES, ERROR, Finding
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES
from harness.cluster.recording import Recording
from harness.rehearsal.receipt import EXTENTS, extent_of, is_interrupted
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import kind_of
from harness.rehearsal.verdict import LONGEST_STALL

PASSED, FAILED, NOTHING = "passed", "failed", "nothing"
"""The verdicts. NOTHING: too little was tried; people read "inconclusive"."""
WITH_FAULTS = ("faults", "pairs")
"""Stages in which something goes wrong."""
MAX_DETAILED_FAILURES = 5
"""The number of failures that reports show in full."""


@dataclass(frozen=True, slots=True)
class Story:
    """One way in which a procedure fails: how often, in which stages and on which clusters, and its shortest run.

    ``line`` is the runbook's line of the step that was running. ``real`` is the same run on real servers, and
    ``recording`` its timeline.
    """

    verdict: Verdict
    words: str
    count: int
    stages: tuple[str, ...]
    shapes: int
    shape: ClusterVariant
    shortest: RunSummary
    line: int = 0
    real: RunSummary | None = None
    recording: Recording | None = None
    excuse: str = ""
    """Why it does not count; "" for one that does, and for two faults at once."""
    replayed: str = ""
    """Why it was not run on real servers, if that was wanted."""
    release: str = ""
    """The release of Kube-OVN on which alone it happens, where that release deletes databases by itself."""
    file: str = ""
    """The file that has ``line``, if that is one which the runbook calls."""
    played: Recording | None = None
    """The timeline of the shortest run, if that was no run of a plan, which can be recorded later."""
    mismatch: str = ""
    """The reason why the run ``real`` does not confirm this failure. It is empty if the same property failed."""
    lab_nodes: str = ""
    """A note on the lab's node names, if the messages use the names of the user's plan instead."""

    @property
    def is_confirmed(self) -> bool:
        """Whether the same property failed on real servers."""
        return self.real is not None and not self.mismatch


@dataclass(frozen=True, slots=True)
class StageResult:
    """``tried`` runs of a stage, how many ended badly, and whether time ran out before all were tried."""

    name: str
    words: str
    tried: int
    bad: int
    void: int
    whole: bool
    cpu: float


@dataclass(frozen=True, slots=True)
class Figures:
    """The figures by which two procedures are compared: the largest of the runs without a fault on each cluster, in
    cluster seconds, and ``survived``, the percentage of all runs with an effect that ended well."""

    stall: Mapping[str, float]
    at_zero: Mapping[str, float]
    without: Mapping[str, float]
    survived: float
    lowest: int


@dataclass(slots=True)
class GateResult:
    """The result. ``shapes`` are the clusters that were tried, ``unfit`` those that could not be, with the reason;
    ``tolerated`` are bad ends that do not count."""

    subject: Subject
    digest: str
    findings: tuple[Finding, ...]
    shapes: tuple[ClusterVariant, ...]
    unfit: tuple[tuple[ClusterVariant, str], ...]
    stages: tuple[StageResult, ...]
    stories: tuple[Story, ...]
    tolerated: tuple[Story, ...]
    figures: Figures
    seconds: float
    partial: str = ""
    worse: tuple[str, ...] = ()
    """In which ways it is worse than the procedure that it was compared with."""
    strict: bool = False
    base: str = ""
    base_figures: Figures | None = None
    slow: str = ""
    """The run without a fault that stops writes for too long, in words."""
    only_read: str = ""
    """Why a file was neither played nor run; "" if it was."""
    refused: tuple[Refused, ...] = ()
    """What the lab could not do for a program."""
    at_least: str | None = None
    """How much has to be tried for a verdict."""
    coverage: tuple[int, int] = (0, 0)
    """How often a kind of fault was tried at a step, and how often it can come at one."""
    way: str = ""
    """How a script or a page was run; "" for a plan."""

    @property
    def extent(self) -> str:
        """How much was tried (:data:`harness.rehearsal.receipt.EXTENTS`)."""
        return extent_of(*self.coverage, self.partial)

    @property
    def errors(self) -> tuple[Finding, ...]:
        return tuple(one for one in self.findings if one.level == ERROR or (self.strict and one.level == "warning"))

    @property
    def causes(self) -> tuple[Finding, ...]:
        """The lint errors that make a run fail without any fault. Reports list them before their symptoms."""
        return tuple(finding for finding in self.errors if finding.rule in CAUSES)

    @property
    def runs(self) -> int:
        return sum(stage.tried - stage.void for stage in self.stages)

    @property
    def verdict(self) -> str:
        if self.errors or self.stories or self.worse or self.slow:
            return FAILED
        return NOTHING if self.missing else PASSED

    @property
    def missing(self) -> str:
        """What still has to be tried before there can be a verdict; "" if nothing."""
        if self.subject.verb == "recover" and self.subject.procedure != "script":
            return "a database that is built anew from one copy is not simulated"
        if untried := next((one for one in self.refused if one.changes or one.decides), None):
            return (
                f"line {untried.line or '?'}{untried.file and f' of {untried.file}'} could not be tried: {untried.what}"
            )
        if self.subject.ends:
            return f"line {self.subject.ends} can't be tried, and what follows it rests on it"
        if is_interrupted(self.partial):
            return "it was interrupted"
        effective = {stage.name: stage.tried - stage.void for stage in self.stages}
        more = f" ({self.partial}: allow more)" if self.partial else ""
        if not effective.get("calm"):
            return f"it was not run to its end without a fault{more}"
        if not any(effective.get(name) for name in WITH_FAULTS):
            return f"no fault that was tried had an effect{more}"
        if self.at_least and EXTENTS.index(self.extent) < EXTENTS.index(self.at_least):
            cells = " ({:,} of {:,} kinds of faults and steps)".format(*self.coverage) if self.coverage[1] else ""
            return f"less was tried than --at-least {self.at_least} demands{cells}: allow more time"
        return ""

    @property
    def reasons(self) -> tuple[str, ...]:
        """Why it failed, the worst first."""
        found = [f"{story.count} runs end {story.verdict.value}: {story.words}" for story in self.stories]
        found += [*([self.slow] if self.slow else []), *self.worse]
        rules = list(dict.fromkeys(one.rule for one in self.errors))
        if rules:
            found.append(f"lint: {', '.join(rules)}")
        return tuple(found)


def fails(summary: RunSummary, shape: ClusterVariant) -> bool:
    """Whether a run counts against its procedure. ``refused`` is a good end after a fault and in the situation of a
    known failure, and a bad one otherwise."""
    return summary.bad or (summary.verdict is Verdict.REFUSED and not summary.case.hits and not shape.like)


def ways(runs: Sequence[tuple[str, ClusterVariant, RunSummary]]) -> list[Story]:
    """The bad runs grouped by the way in which they fail: unsafe ones first, then the most frequent. Each group has its
    shortest story."""
    grouped: dict[tuple[Verdict, str], list[tuple[str, ClusterVariant, RunSummary]]] = {}
    for stage, shape, summary in runs:
        if fails(summary, shape):
            grouped.setdefault((summary.verdict, kind_of(summary.reasons[0])), []).append((stage, shape, summary))
    found = []
    for (verdict, words), group in grouped.items():
        _, shape, shortest = min(group, key=lambda one: (len(one[2].case.hits), len(one[2].story)))
        kinds = tuple(dict.fromkeys(stage for stage, _, _ in group))
        shapes, release = {one for _, one, _ in group}, shape.versions.kube_ovn
        alone = release in INTEGRITY_CHECK_RELEASES and all(one.versions.kube_ovn == release for one in shapes)
        found.append(Story(verdict, words, len(group), kinds, len(shapes), shape, shortest, release=release * alone))
    return sorted(
        found,
        key=lambda story: (
            story.verdict is not Verdict.UNSAFE,
            len(story.shortest.case.hits),
            -story.count,
            story.words,
        ),
    )


def slow(runs: Sequence[tuple[str, ClusterVariant, RunSummary]]) -> str:
    """The worst stall of the runs without a fault, in words, if it is longer than :data:`LONGEST_STALL`."""
    calm = [(max(s.stalls), shape) for _, shape, s in runs if not (s.case.hits or s.recovers or fails(s, shape))]
    seconds, shape = max(calm, key=lambda one: one[0], default=(0.0, None))
    if seconds <= LONGEST_STALL:
        return ""
    return f"L2: writes stop for {seconds:.0f} s where nothing fails, {LONGEST_STALL:.0f} s are allowed ({shape})"


def figures(runs: Sequence[tuple[str, ClusterVariant, RunSummary]]) -> Figures:
    """See :class:`Figures`."""
    calm = [(shape, summary) for stage, shape, summary in runs if stage == "calm"]
    effective = [(summary, shape) for _, shape, summary in runs if summary.verdict is not Verdict.VOID]
    good = sum(not fails(*one) for one in effective)
    stall: dict[str, float] = {}
    at_zero: dict[str, float] = {}
    without: dict[str, float] = {}
    for shape, summary in calm:
        key = str(shape)
        stall[key] = max(stall.get(key, 0.0), *summary.stalls)
        at_zero[key] = max(at_zero.get(key, 0.0), summary.at_zero)
        without[key] = max(without.get(key, 0.0), summary.without)
    lowest = min((summary.lowest for _, summary in calm), default=0)
    return Figures(stall, at_zero, without, 100.0 * good / len(effective) if effective else 100.0, lowest)
