"""A script that is run as it is, in a lab: once calm, then with something going wrong at each change."""

from __future__ import annotations

import hashlib
import os
import re
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import nullcontext
from dataclasses import asdict, dataclass, replace
from math import ceil
from pathlib import Path

from harness import runbook
from harness.cluster.spec import ClusterSpec
from harness.commands.output import say
from harness.commands.programs import VERDICTS, is_program
from harness.commands.run_findings import Again, book_of, cause, findings, never_ends
from harness.console.requests import Asked
from harness.errors import BadInput, ExitCode
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.gate import Settings
from harness.gate.subject import Subject
from harness.gate.verdict import LONGEST_STALL, GateResult, Refused, StageResult, fails, figures, ways
from harness.lab_api.program import Program, hides_nodes, home_of, named_nodes
from harness.lab_api.scripts import PLAYED, Ran, run
from harness.lint import CAUSES, LINES, WARNING, Finding
from harness.lint.rules import FAILS, UNTRIED
from harness.procedures.wanted import Wanted
from harness.rehearsal import fault_catalogue
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict
from harness.report.data import dump
from harness.report.rehearsal import story_lines, summary_data
from harness.runbook import Runbook
from harness.search.fault_plans import in_rounds
from harness.search.receipt import FIRST_ROUND, SPOKEN, extent_of
from harness.search.rehearse import Words
from harness.search.worker_pool import campaign, is_cancelled, never
from harness.util.shell import clean
from harness.util.signals import stopping

FAULTS = tuple(
    name
    for name, fault in fault_catalogue.FAULTS.items()
    if fault.hands is None and name not in ("wipe", "stale-disk", "lost-fsync")
)
"""What is tried: all that may happen to a node, but no disk that forgets. Against that a raft cluster promises nothing,
whatever a script does."""

NO_PROGRAM = re.compile(
    r"(?m).*(?:: (?:command )?not found$|No module named|resolve module|no hosts matched|Could not find or access"
    r"|Error: open |: line \d+: .*: No such file or directory).*"
)
NOT_INSTALLED = re.compile(r"(?m)^/script/.*: command not found$")
MISSING = re.compile(rf"{NO_PROGRAM.pattern}|.*(\(NotFound\)|the path \".*\" does not exist).*")
"""Printed by a script that needs something which a lab does not have. Without a program harm says nothing."""
DOCS = "docs/runbooks.md"
CALM = 5
"""Clusters on which a program is run for the gate without a fault: all but the first with drawn delays."""
RUNS = 12
"""Runs with a fault, unless an option says otherwise: each costs seconds."""


SCRIPT = Wanted("script", "run", "")


@dataclass(frozen=True, slots=True)
class Script:
    """What is run, with its ``arguments``. ``data``: the part of a page that is typed; ``way``: the only one that is
    allowed."""

    path: Path
    arguments: Sequence[str] = ()
    data: bytes = b""
    way: str = ""

    def run(self, case: Case, stopped: Callable[[], bool] = is_cancelled, last: int = 0) -> Ran:
        """See :func:`harness.lab_api.scripts.run`."""
        return run(
            *(self.path, case.spec, case.hits, case.seed, stopped),
            arguments=self.arguments, moved=case.moved, data=self.data, last=last, way=self.way,
        )  # fmt: skip

    def again(self, case: Case, stopped: Callable[[], bool] = never) -> Again:
        """How ``case`` is run once more, without its faults."""
        return lambda spec, last: self.run(replace(case, spec=spec, hits=()), stopped, last)


@dataclass(frozen=True, slots=True)
class Tried:
    """All runs of one script. ``total`` is how many places and faults there are; ``stopped``: by a signal; ``lost`` are
    runs whose process was killed; ``others`` are runs without a fault on other clusters."""

    calm: Ran
    hurt: tuple[tuple[PlannedFault, Ran], ...]
    total: int
    seconds: float
    stopped: bool = False
    lost: tuple[PlannedFault, ...] = ()
    others: tuple[tuple[Case, Ran], ...] = ()

    @property
    def all_runs(self) -> list[Ran]:
        return [self.calm, *(ran for _, ran in (*self.others, *self.hurt))]

    @property
    def way(self) -> str:
        """How the runs were made."""
        others = [ran.way for ran in self.all_runs if ran.way != self.calm.way and self.calm.way == PLAYED]
        return f"{PLAYED}, but {len(others)} of them {others[0]}" if others else self.calm.way

    @property
    def untried(self) -> list[Refused]:
        """What the lab could not do, and nobody can say without it that the script is right."""
        found = dict.fromkeys(one for ran in self.all_runs for one in ran.refused)
        return [one for one in found if one.changes or one.decides]

    @property
    def bad(self) -> list[tuple[PlannedFault, Ran]]:
        return [(hit, ran) for hit, ran in self.hurt if ran.faults]

    @property
    def coverage(self) -> tuple[int, int]:
        """How often a kind of fault was tried at a change, and how often it can come at one."""
        return len({(hit.step, hit.trouble) for hit, _ in self.hurt}), len(self.calm.changes) * len(FAULTS)

    @property
    def extent(self) -> str:
        """How much was tried (:data:`harness.search.receipt.EXTENTS`)."""
        return extent_of(*self.coverage, "" if len(self.hurt) == self.total else "a sample")

    @property
    def code(self) -> ExitCode:
        if self.stopped:
            return ExitCode.INTERRUPTED
        if self.calm.faults or self.bad:
            return ExitCode.FAILED
        return ExitCode.OK if self.hurt and not self.untried else ExitCode.INCONCLUSIVE


def gated(subject: Subject, settings: Settings, way: str = "") -> GateResult:
    """Run a program for the gate: without a fault on clusters of all releases, led by the first member and by another,
    with drawn delays; then, if all goes well, with a fault at each of its changes. ``way``: the only one that is
    allowed; the rules are then left to the caller.

    Raises :class:`BadInput` for what can't be run here, or changes nothing.
    """
    script = Script(Path(subject.file), subject.arguments, subject.data, way)
    home = case_of(script.path, subject.base, None, subject.arguments, subject.verb * subject.among_others).spec
    shapes: dict[Case, ClusterVariant] = {}
    budget, most = (
        settings.budget and settings.budget * settings.share,
        settings.runs and ceil(settings.runs * settings.share),
    )
    for row in range(min(CALM, max(1, (most or 99) // 4))):
        base = replace(home, versions=settings.profiles[row % len(settings.profiles)])
        shape = ClusterVariant(home.members, "run as it is", bool(row % 2), base.versions, base=base)
        shapes[Case(SCRIPT, base, seed=row or None, moved=shape.moved)] = shape
    first, *others = shapes
    tried = rehearse(
        script, first, most and max(1, most - len(shapes)), budget, settings.jobs, others, settings.stopped
    )
    refused = tuple(dict.fromkeys(one for ran in tried.all_runs for one in ran.refused))
    _check_lab(subject, tried.calm, refused=bool(refused))
    made = [("calm", first, tried.calm), *(("calm", *one) for one in tried.others)]
    made += [("faults", replace(first, hits=(hit,)), ran) for hit, ran in tried.hurt]
    made = [one for one in made if not one[-1].stopped]
    runs = [(stage, shapes[replace(case, hits=())], _summary(case, ran)) for stage, case, ran in made]
    known = {summary.digest: ran for (_, _, summary), (_, _, ran) in zip(runs, made, strict=True)}
    stories, found = [], tuple[Finding, ...]()
    for story in ways(runs):
        ran, case = known[story.shortest.digest], story.shortest.case
        asked = ran.blamed if case.hits else cause(subject, case.spec, ran, script.again(case, settings.stopped))
        where = asked or Asked(0.0, "", "")
        stories.append(replace(story, line=where.line, file=where.file, recording=ran.judged.recording))
    if not tried.stopped and not way:
        found = findings(subject, first.spec, tried.calm, script.again(first, settings.stopped))
    waits = [never_ends(subject, ran.last) for _, ran in tried.hurt if ran.last and ran.waits and not ran.faults]
    found = tuple({(one.rule, one.file, one.line, one.seen): one for one in (*found, *filter(None, waits))}.values())
    partial = "" if len(tried.hurt) == tried.total or stories else f"{len(tried.hurt)} of {tried.total} faults tried"
    return GateResult(
        subject=subject,
        digest=hashlib.sha256(subject.data).hexdigest()[:16],
        findings=found,
        shapes=tuple(dict.fromkeys(shape for _, shape, _ in runs)),
        unfit=(),
        stages=tuple(_stage(runs, name, words, whole=not partial) for name, words in STAGES.items()),
        stories=tuple(stories),
        tolerated=(),
        figures=figures(runs),
        seconds=tried.seconds,
        partial="interrupted: what was tried until then counts" if tried.stopped else partial,
        strict=settings.strict,
        refused=refused,
        coverage=tried.coverage,
        way=tried.way,
    )


def gated_page(page: Subject, base: ClusterSpec, node: str, settings: Settings) -> GateResult:
    """Play a procedure of a page as a script is played, on the cluster that it names, or else on ``base``.

    Raises :class:`BadInput` if it can't be played, or is only an example for the asked size or ``node``.
    """
    path, verb = Path(page.file), page.verb * page.among_others
    data = runbook.only(page.data, page.file, verb) if verb else page.data
    home = home_of(path, base, verb=verb)
    here, view = Program.of(path, home, data=data).here, page.view(replace(page.usual, members=home.members, base=home))
    book, *_ = runbook.read(data, page.file, view, node or here, lab=not page.froms, verb=page.verb)
    if book.untried:
        raise BadInput(f"line {book.untried[0].line} can't be tried")
    if not book.fits or book.node.name != here or page.sizes not in ((), (home.members,)):
        raise BadInput("its names are an example's on this cluster")
    return gated(replace(page, procedure="script", data=data, base=home), settings, PLAYED)


def linted(subject: Subject, book: Runbook | None = None) -> tuple[Runbook, list[Finding]]:
    """For lint: the procedure of a program as one run without a fault shows it, and what is wrong with it. The rules
    have judged the ``book``, if there is one: then only what goes wrong in the run is added.

    Raises :class:`BadInput` for what can't be run here, or changes nothing.
    """
    case = case_of(Path(subject.file), subject.base, None, subject.arguments)
    way = PLAYED if book and not (book.untried and is_program(subject.file)) else ""
    script = Script(Path(subject.file), subject.arguments, subject.data)
    calm = replace(script, way=way).run(case, never)
    _check_changes(script.path, calm)
    _check_lab(subject, calm, refused=bool(calm.refused))
    if book and calm.code and not calm.made and not calm.harm:
        raise BadInput(
            f"{subject.file}:{calm.line}: it stops before its first change", why="the lab's cluster is healthy"
        )
    found = [] if book else [*findings(subject, case.spec, calm, script.again(case))]
    for one in (one for one in calm.refused if one.changes or one.decides):
        level, why = LINES[UNTRIED]
        fix = "try it on a cluster that may break"
        found.append(Finding(UNTRIED, level, one.file or subject.file, one.line or 1, one.what, why, DOCS, fix))
    if (wrong := calm.faults or (calm.stall or ())[1:]) and not any(one.rule in CAUSES for one in found):
        asked = cause(subject, case.spec, calm, script.again(case)) or Asked(0.0, "", "")
        seen, fix = f"{asked.typed}: {wrong[0]}", f"ovnswap rehearse {subject.file} --as-is --calm tells how"
        why = "a run without any fault went wrong"
        level = WARNING if book and not calm.faults else LINES[FAILS][0]  # the pause depends on who leads
        found.append(Finding(FAILS, level, asked.file or subject.file, asked.line or 1, seen, why, DOCS, fix))
    if book is None:
        book = book_of(subject, calm) or Runbook(subject.file, "run", 1, calm.first.nodes[0], (), ())
        book = replace(book, changes=len(calm.changes))
    return replace(book, way=calm.way, untried=()), sorted(found, key=lambda one: (one.file, one.line))


def _check_lab(subject: Subject, calm: Ran, *, refused: bool) -> None:
    """Raises :class:`BadInput` if the program needs something that a lab does not have."""
    if missing := (NOT_INSTALLED if refused else NO_PROGRAM if calm.harm else MISSING).search(calm.output):
        raise BadInput(f"the lab lacks something that {subject.file} needs", why=missing[0].strip())


def _check_changes(path: Path, calm: Ran) -> None:
    """Raises :class:`BadInput` if the program has changed nothing, and that says nothing about it."""
    if not calm.changes and (calm.code or not calm.faults):
        why = " ".join(calm.output.split())[-200:] or "it printed nothing"
        todo = "name its arguments, if it has any, behind --"
        raise BadInput(f"{path} changes nothing here: exit code {calm.code}", why=why, todo=todo)


def _summary(case: Case, ran: Ran) -> RunSummary:
    """A run that is in order, and stops writes for too long, counts as stuck."""
    found = ran.summary(case)
    if ran.stall is None:
        return found
    return replace(found, verdict=Verdict.STUCK, reasons=(f"{ran.stall[1]}, {LONGEST_STALL:.0f} s are allowed",))


def case_of(path: Path, spec: ClusterSpec, seed: int | None, arguments: Sequence[str], verb: str = "") -> Case:
    """The script on the cluster that it is written for, or else on ``spec``. Names that its text hides in variables are
    learnt by running it: up to the first node that the lab lacks, and again on a lab with that node.
    ``verb``: the one procedure of a page that is typed."""
    home, typed = home_of(path, spec, arguments, verb=verb), list[str]()
    for _ in range(6 if not spec.nodes and hides_nodes(path, home) else 0):
        ran = run(path, home, arguments=arguments, last=99)
        said = [text for one in (*ran.calls, *ran.changes) for text in (one.typed, one.what)]
        lacking = {*named_nodes(said)} - {*home.node_names()}
        typed += [text for text in said if {*named_nodes([text])} & {*lacking, *named_nodes(typed)}]
        before, home = home, home_of(path, spec, arguments, typed) if lacking else home
        if home == before:
            break
    if home is not spec:
        say(f"on a cluster as {path.name} names it: {', '.join(home.node_names())}")
    return Case(SCRIPT, home, seed=seed)


STAGES = {"calm": "without any fault", "faults": "with one fault, at every change"}


def _stage(
    runs: Sequence[tuple[str, ClusterVariant, RunSummary]], name: str, words: str, *, whole: bool
) -> StageResult:
    own = [(summary, shape) for stage, shape, summary in runs if stage == name]
    return StageResult(name, words, len(own), sum(fails(*one) for one in own), 0, whole or name == "calm", 0.0)


def places(spec: ClusterSpec, changes: int, seed: int | None) -> list[PlannedFault]:
    """Each fault at each place of each change, in an order that ``seed`` draws: the first few have all changes, and as
    many faults as they can."""
    members = spec.node_names()[: spec.members]
    found = [
        Case(SCRIPT, spec, (PlannedFault(number, position, fault, node),), seed)
        for number in range(1, changes + 1)
        for fault in FAULTS
        for position in (Position.BEFORE, Position.DURING, Position.AFTER)
        for node in members
    ]
    return [one.hits[0] for one in in_rounds(found)]


def rehearse(
    script: Script,
    case: Case,
    runs: int | None,
    budget: float | None,
    jobs: int | None,
    others: Sequence[Case] = (),
    stopped: Callable[[], bool] | None = None,
) -> Tried:
    """``runs`` with a fault, after one without, and after one for each of ``others``; ``budget`` are seconds after
    which no more begin; ``jobs`` at once. ``stopped`` says whether to stop; None: signals are handled here.

    Raises :class:`BadInput` for what can't be run here, and for what is no script.
    """
    began = time.monotonic()
    until = began + budget if budget else float("inf")
    with stopping() if stopped is None else nullcontext(stopped) as stop:
        calm = script.run(case, stop)
        if not stop():
            _check_changes(script.path, calm)
        say(f"calm: {_words(calm)}")

        def made(cases: Iterable[Case]) -> list[tuple[Case, Ran | None]]:
            return [*campaign(script.run, cases, jobs or os.cpu_count() or 1, stop, until)]

        elsewhere = [(one, ran) for one, ran in made([] if calm.faults else others) if ran is not None]
        known = places(case.spec, len(calm.changes), case.seed)
        chosen = known[: runs if runs is not None or budget else RUNS]
        if calm.faults or (others and calm.stall) or any(ran.faults or ran.stall for _, ran in elsewhere):
            chosen = []
        found = [(one.hits[0], ran) for one, ran in made(replace(case, hits=(hit,)) for hit in chosen)]
        hurt = tuple((hit, ran) for hit, ran in found if ran is not None and not ran.stopped)
        lost = tuple(hit for hit, ran in found if ran is None)
        return Tried(calm, hurt, len(known), time.monotonic() - began, stop(), lost, tuple(elsewhere))


def _words(ran: Ran) -> str:
    if ran.stopped:
        return "interrupted"
    changes = f"{len(ran.changes)} changes, exit code {ran.code}" if ran.code is not None else "it did not end"
    return f"{changes}: {clean(ran.faults[0]) if ran.faults else 'in order'}"


def once(name: str, case: Case, words: Words, form: str, data: bytes) -> tuple[str, ExitCode]:
    """One run of ``case`` with its story, and the exit code."""
    ran = Script(Path(name), words.arguments, data).run(case, never)
    summary = ran.summary(case)
    code = ExitCode.FAILED if ran.faults else ExitCode.OK
    if form == "json":
        return dump(summary_data(summary, words)), code
    told = [*story_lines(summary), *(f"BROKEN:  {clean(fault)}" for fault in ran.faults[1:])]
    told += [f"how:     {clean(ran.way)}", "printed:", *_tail(ran)]
    return "\n".join(told), code


def lines(name: str, tried: Tried) -> list[str]:
    """The result for people."""
    calm, bad = tried.calm, tried.bad
    rate = 60 * (1 + len(tried.hurt)) / max(tried.seconds, 0.1)
    of = f"{len(tried.hurt)} of {tried.total:,} faults tried"
    of = f"{SPOKEN[FIRST_ROUND]} tried ({len(tried.hurt):,} of {tried.total:,})" if tried.extent == FIRST_ROUND else of
    found = [f"{VERDICTS[tried.code]}: {clean(name)}, run as it is: {of}, {rate:.0f} runs a minute"]
    found += [f"how:     {clean(tried.way)}", f"calm:    {_words(calm)}"]
    found += [f"BROKEN:  {clean(fault)}" for fault in calm.faults]
    if calm.faults:
        found += ["         it ends badly without any fault, so none was tried", "printed:", *_tail(calm)]
        return found
    if calm.stopped:
        return found
    found.append(f"faults:  {len(tried.hurt)} of {tried.total} tried, {len(bad)} of them end badly")
    found += [f"UNTRIED: line {one.line or '?'}: {clean(one.what)}" for one in tried.untried]
    if not tried.hurt and not tried.lost:
        found.append("         there was no time for any: give --time-budget more, or leave it out")
    for hit in tried.lost:
        found.append(f"LOST:    --at {hit}: the process of this run was killed; memory may have run out")
    for hit, ran in bad:
        found.append(f"BROKEN:  --at {hit}: {f'line {ran.line}: ' if ran.line else ''}{clean(ran.faults[0])}")
    return found


def _tail(ran: Ran) -> list[str]:
    return [f"    {clean(line)}" for line in ran.output.splitlines()[-10:]]


def data(name: str, tried: Tried) -> dict[str, object]:
    """The result as data."""
    return {
        "apiVersion": "ovnswap/v1",
        "kind": "ScriptRuns",
        "script": name,
        "verdict": VERDICTS[tried.code],
        "way": tried.way,
        "runs": 1 + len(tried.hurt),
        "places": tried.total,
        "calm": {"exitCode": tried.calm.code, "changes": len(tried.calm.changes), "broken": list(tried.calm.faults)},
        "lost": [str(hit) for hit in tried.lost],
        "refused": [asdict(one) for one in tried.untried],
        "broken": [{"fault": str(hit), "exitCode": ran.code, "broken": list(ran.faults)} for hit, ran in tried.bad],
    }
