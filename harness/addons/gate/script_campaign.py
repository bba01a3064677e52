"""Judges a script by running it in a lab: once calm, then with something going wrong at each change."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from math import inf
from pathlib import Path

from harness.addons.gate.program_result import VERDICTS
from harness.addons.gate.subject import Subject
from harness.addons.lab.kube.requests import Asked
from harness.addons.lab.sandbox.unsupported import Refused
from harness.addons.runbooks import reader as runbook
from harness.addons.runbooks.error_tags import RunbookProblem
from harness.addons.runbooks.execution.program import hides_nodes, home_of, named_nodes
from harness.addons.runbooks.execution.script_run import PLAYED, Ran, run
from harness.addons.runbooks.formats.program_files import is_program
from harness.addons.runbooks.formats.source_file import command_of, decode
from harness.addons.runbooks.lint import CAUSES, LINES, RULES, WAITS, WARNING, Finding, lint
from harness.addons.runbooks.lint.rules import FAILS, UNTRIED, of_line
from harness.addons.runbooks.player import READS
from harness.addons.runbooks.reader import Runbook, Written, WrittenFor
from harness.addons.runbooks.tracer import branches
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.procedures import steps
from harness.procedures.request import Wanted
from harness.rehearsal.campaign import Words
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults import catalogue as fault_catalogue
from harness.rehearsal.receipt import FIRST_ROUND, SPOKEN, extent_of
from harness.rehearsal.search.fault_plans import in_rounds
from harness.rehearsal.worker_pool import campaign, is_cancelled, never
from harness.report.json_data import dump
from harness.report.rehearsal_text import story_lines, summary_data
from harness.util.progress import Notify, discard
from harness.util.quoting import clean
from harness.util.signals import stopping
from harness.util.tagged_text import has_tag, tag

FAULTS = tuple(
    name
    for name, fault in fault_catalogue.FAULTS.items()
    if fault.hands is None and name not in ("wipe", "stale-disk", "lost-fsync")
)
"""The faults that are tried: all that may happen to a node, except disks that forget. Raft promises nothing against
those, whatever a script does."""

NO_PROGRAM = re.compile(
    r"(?m).*(?:: (?:command )?not found$|No module named|resolve module|no hosts matched|Could not find or access"
    r"|Error: open |: line \d+: .*: No such file or directory).*"
)
NOT_INSTALLED = re.compile(r"(?m)^/script/.*: command not found$")
NO_MANIFEST = re.compile(r'.*the path ".*" does not exist.*')
MISSING = re.compile(rf"{NO_PROGRAM.pattern}|.*\(NotFound\).*")
"""What a script prints that needs something which a lab does not have."""
RUNS = 12
"""Runs with a fault, unless an option says otherwise: each costs seconds."""


SCRIPT = Wanted("script", "run", "")
Again = Callable[[ClusterSpec, int], Ran]
"""Runs the program without a fault on that cluster; with a number, only up to that change."""


@dataclass(frozen=True, slots=True)
class Script:
    """What is run, with its ``arguments``. ``data``: the part of a page that is typed; ``way``: the only one that is
    allowed. ``home``: the cluster that it is written for, if a case may name another one, and its node there."""

    path: Path
    arguments: Sequence[str] = ()
    data: bytes = b""
    way: str = ""
    home: WrittenFor | None = None

    @classmethod
    def of_procedure(cls, path: Path, data: bytes, verb: str) -> Script:
        """The procedure ``verb`` of a file, or its first one, to be played for the node that a case names.

        Raises :class:`BadInput` if there is none.
        """
        written = runbook.written_for(data, str(path), verb)
        home = next((one for one in written if verb in ("", one.verb)), None)
        if home is None:
            raise BadInput(f"{path} has no procedure to {verb or 'change'} a node", todo="leave --verb and --node out")
        if command_of(path, text := decode(data, str(path)))[:1] in (["bash"], ["sh"]):
            known = branches(text)
            return cls(path, dict(known).get(home.line, known[0][1]), text.encode(), PLAYED, home)
        return cls(
            path, (), runbook.only(text.encode(), str(path), home.verb) if written[1:] else text.encode(), PLAYED, home
        )

    def run(self, case: Case, stopped: Callable[[], bool] = is_cancelled, last: int = 0) -> Ran:
        """See :func:`harness.addons.runbooks.execution.script_run.run`."""
        data, spec, node = self.data, case.spec, case.wanted.node
        if self.home is not None:
            text, spec = self.home.moved(data.decode(), spec, node)
            data = text.encode()
        return run(
            *(self.path, spec, case.hits, case.seed, stopped),
            arguments=self.arguments, moved=case.moved, data=data, last=last, way=self.way, node=node,
            pace=case.pace or READS,
        )  # fmt: skip

    def again(self, case: Case, stopped: Callable[[], bool] = never) -> Again:
        """How ``case`` is run once more, without its faults."""
        return lambda spec, last: self.run(replace(case, spec=spec, hits=()), stopped, last)


@dataclass(frozen=True, slots=True)
class Tried:
    """All runs of one script. ``total`` is how many places and faults there are; ``stopped``: by a signal; ``lost`` are
    runs whose process was killed."""

    calm: Ran
    hurt: tuple[tuple[PlannedFault, Ran], ...]
    total: int
    seconds: float
    stopped: bool = False
    lost: tuple[PlannedFault, ...] = ()

    @property
    def all_runs(self) -> list[Ran]:
        return [self.calm, *(ran for _, ran in self.hurt)]

    @property
    def way(self) -> str:
        """How the runs were made."""
        others = [ran.way for ran in self.all_runs if ran.way != self.calm.way and self.calm.way == PLAYED]
        return f"{PLAYED}, but {len(others)} of them {others[0]}" if others else self.calm.way

    @property
    def untried(self) -> list[Refused]:
        """Commands that the lab could not carry out, and on which the verdict depends."""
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
        """How much was tried (:data:`harness.rehearsal.receipt.EXTENTS`)."""
        return extent_of(*self.coverage, "" if len(self.hurt) == self.total else "a sample")

    @property
    def code(self) -> ExitCode:
        if self.stopped:
            return ExitCode.INTERRUPTED
        if self.calm.faults or self.bad:
            return ExitCode.FAILED
        return ExitCode.OK if self.hurt and not self.untried else ExitCode.INCONCLUSIVE


def linted(subject: Subject, book: Runbook | None = None, notify: Notify = discard) -> tuple[Runbook, list[Finding]]:
    """For lint: the procedure of a program as one run without a fault shows it, and what is wrong with it. If the rules
    have judged its ``book`` already, only what goes wrong in the run is added.

    Raises :class:`BadInput` for what can't be run here, or changes nothing.
    """
    case = case_of(Path(subject.file), subject.base, None, subject.arguments, notify=notify)
    way = PLAYED if book and not (book.untried and is_program(subject.file)) else ""
    script = Script(Path(subject.file), subject.arguments, subject.data)
    calm = replace(script, way=way).run(case, never)
    check_changes(script.path, calm)
    check_lab(subject, calm)
    if book and calm.code and not calm.made and not calm.harm:
        raise BadInput(
            f"{subject.file}:{calm.line}: it stops before its first change", why="the lab's cluster is healthy"
        )
    found = [] if book else [*findings(subject, case.spec, calm, script.again(case))]
    for one in (one for one in calm.refused if one.changes or one.decides):
        fix = "try it on a cluster that may break"
        found.append(of_line(UNTRIED, one.file or subject.file, one.line, one.what, fix))
    if (wrong := calm.faults or (calm.stall or ())[1:]) and not any(one.rule in CAUSES for one in found):
        asked = cause(subject, case.spec, calm, script.again(case)) or Asked(0.0, "", "")
        seen, fix = f"{asked.typed}: {wrong[0]}", f"ovnswap rehearse {subject.file} --as-is --calm tells how"
        fails = of_line(FAILS, asked.file or subject.file, asked.line, seen, fix, "a run without any fault went wrong")
        only_pauses = book and not calm.faults  # that depends on who leads
        found.append(replace(fails, level=WARNING) if only_pauses else fails)
    if book is None:
        book = book_of(subject, calm) or Runbook(subject.file, "run", 1, calm.first.nodes[0], (), ())
        book = replace(book, changes=len(calm.changes))
    return replace(book, way=calm.way, untried=()), sorted(found, key=lambda one: (one.file, one.line))


def check_lab(subject: Subject, calm: Ran) -> None:
    """Raises :class:`BadInput` if the program needs something that a lab does not have."""
    missing = (NOT_INSTALLED if calm.refused else NO_PROGRAM if calm.harm else MISSING).search(calm.output)
    if not (missing or calm.lost_majority or calm.judged.end.lost):  # what is left undone may stand in that manifest
        missing = NO_MANIFEST.search(calm.output)
    if missing:
        raise BadInput(f"the lab lacks something that {subject.file} needs", why=missing[0].strip())


def check_changes(path: Path, calm: Ran) -> None:
    """Raises :class:`BadInput` if the program has changed nothing, so that the run can't judge it."""
    if not calm.changes and (calm.code or not calm.faults):
        why = " ".join(calm.output.split())[-200:] or "it printed nothing"
        todo = "name its arguments, if it has any, behind --"
        seen = f"{path} changes nothing here: exit code {calm.code}"
        raise BadInput(tag(seen, RunbookProblem.NO_EFFECT) if calm.code == 0 else seen, why=why, todo=todo)


def case_of(
    path: Path, spec: ClusterSpec, seed: int | None, arguments: Sequence[str], verb: str = "", notify: Notify = discard
) -> Case:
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
        notify(f"on a cluster as {path.name} names it: {', '.join(home.node_names())}")
    return Case(SCRIPT, home, seed=seed)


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
    script: Script, case: Case, runs: int | None, budget: float | None, jobs: int | None, notify: Notify = discard
) -> Tried:
    """``runs`` with a fault, after one without; ``budget`` are seconds after which no more begin; ``jobs`` at once.

    Raises :class:`BadInput` for what can't be run here, and for what is no script.
    """
    began = time.monotonic()
    with stopping() as stop:
        calm = script.run(case, stop)
        if not stop():
            check_changes(script.path, calm)
        notify(f"calm: {words_of(calm)}")
        known = places(case.spec, len(calm.changes), case.seed)
        chosen = [] if calm.faults else known[: runs if runs is not None or budget else RUNS]
        cases = (replace(case, hits=(hit,)) for hit in chosen)
        found = [*campaign(script.run, cases, jobs or os.cpu_count() or 1, stop, began + (budget or inf))]
        hurt = tuple((one.hits[0], ran) for one, ran in found if ran is not None and not ran.stopped)
        lost = tuple(one.hits[0] for one, ran in found if ran is None)
        return Tried(calm, hurt, len(known), time.monotonic() - began, stop(), lost)


def words_of(ran: Ran) -> str:
    """How a run went, in one line."""
    if ran.stopped:
        return "interrupted"
    changes = f"{len(ran.changes)} changes, exit code {ran.code}" if ran.code is not None else "it did not end"
    return f"{changes}: {clean(ran.faults[0]) if ran.faults else 'in order'}"


def once(script: Script, case: Case, words: Words, form: str) -> tuple[str, ExitCode]:
    """One run of ``case`` with its story, and the exit code."""
    ran = script.run(case, never)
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
    found += [f"how:     {clean(tried.way)}", f"calm:    {words_of(calm)}"]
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


# -- what lint finds in a run, and the line that caused it to go wrong -------------------------------------------------

UNSEEN = ("FILES-EARLY", "FIRST-MOVED", "LABEL-RETURNS", "NEW-FIRST")
"""Rules about changes that only do harm together with a fault: they hold after a run that ends well, too."""
HEALTH = {"KICK-HEALTH": steps.Kick, "ADD-HEALTH": steps.Label}
"""Rules that ask for a look at the members, and the change that must not come without it."""


def findings(subject: Subject, spec: ClusterSpec, calm: Ran, again: Again) -> tuple[Finding, ...]:
    """What the rules find in the text, as far as it can be read, and in the changes of the ``calm`` run on ``spec``.

    Whether the program looks at the members before it kicks is tried: it is run once more, with a member down.
    """
    found = {(one.rule, one.line): one for one in _in_text(subject, calm)}
    book = book_of(subject, calm)
    done = [one for one in _mistakes(book, calm) if one.rule in UNSEEN or calm.harm]
    known = {rule for rule, _ in found}
    result = [*found.values(), *(_at(one, calm.changes[one.line - 1]) for one in done if one.rule not in known)]
    kick = next((number for number, step in calm.made if isinstance(step, steps.Kick)), 0)
    stay = [name for name in spec.node_names()[: spec.members] if book and name != book.node.name]
    if (kick or known & {*HEALTH}) and len(stay) > 1 and not spec.down and not spec.begin:
        ran = again(replace(spec, down=(stay[-1],)), len(calm.changes))
        heedless = {rule for rule, kind in HEALTH.items() if any(isinstance(step, kind) for _, step in ran.made)}
        result = [one for one in result if one.rule not in HEALTH or one.rule in heedless]
        if kick and "KICK-HEALTH" in heedless - known:
            rule = next(one for one in RULES if one.id == "KICK-HEALTH")
            finding = rule.finding(subject.file, 0, f"it kicks although {stay[-1]} is down")
            result.append(_at(finding, calm.changes[kick - 1]))
    endless = r"rollout status (?!.*--timeout)(?:.* )?(?:ds|daemonsets?)\b"  # a Deployment has a deadline of its own
    waits = (never_ends(subject, one) for one in calm.calls if re.search(endless, one.typed))
    return tuple(dict.fromkeys([*result, *(one for one in waits if one is not None)]))


def _in_text(subject: Subject, calm: Ran) -> Iterator[Finding]:
    """What lint finds in a script's text, on the cluster of the run. Lines that it can't read are left out."""
    with suppress(BadInput):
        written = runbook.written_for(subject.data, subject.file)
        book = book_of(subject, calm)
        for one in written:
            if book is not None and len(written) > 1 and one.verb != book.verb:
                continue  # a branch that was not run
            node = book.node.name if book is not None and book.verb == one.verb else ""
            books = runbook.read(subject.data, subject.file, calm.first, node, lab=True)
            read = next(other for other in books if other.line == one.line)
            guessed = any(not line.fails for line in read.unclear) and book is not None
            yield from (found for found in lint(read, calm.first) if found.rule not in LINES and not guessed)


def book_of(subject: Subject, ran: Ran) -> Runbook | None:
    """The changes of a run as a runbook with their numbers for lines; None unless one node leaves, comes, or both."""
    made, view = [step for _, step in ran.made], ran.first
    old = {step.node for step in made if isinstance(step, steps.Unlabel)}
    new = {step.node for step in made if isinstance(step, steps.Label)}
    if not old and any(isinstance(step, steps.SetEnv) for step in made):
        kicked = {step.address for step in made if isinstance(step, steps.Kick)}
        old = {node.name for node in view.nodes if node.address in kicked}
    leaver, newcomer = view.node(min(old, default="")), view.node(min(new, default=""))
    node = leaver or newcomer
    if node is None or len(old) > 1 or len(new) > 1 or old == new:
        return None
    verb = "add" if leaver is None else "remove" if newcomer is None else "replace"
    written = tuple(Written(step, number, step.title) for number, step in ran.made)
    return Runbook(subject.file, verb, 1, node, written, (), newcomer=newcomer if leaver else None)


def _mistakes(book: Runbook | None, ran: Ran) -> list[Finding]:
    """What the rules find in the changes of a run. A program that has failed half-way is not asked for later steps."""
    if book is None:
        return []
    found = [one for one in lint(book, ran.first) if one.rule in (*UNSEEN, *CAUSES)]
    if ran.code == 0:
        return found
    return [one for one in found if one.line < book.steps[-1].line or not has_tag(one.seen, RunbookProblem.OMISSION)]


def _at(finding: Finding, asked: Asked) -> Finding:
    return replace(finding, file=asked.file or finding.file, line=asked.line or 1)


def never_ends(subject: Subject, asked: Asked) -> Finding | None:
    """``asked`` waits for a node that is lost for good. That does no harm, but somebody has to end it. None if its line
    has a limit, as ``timeout 600 kubectl ...`` has."""
    lines = [] if asked.file else subject.data.decode(errors="replace").splitlines()
    text = lines[asked.line - 1].strip() if 0 < asked.line <= len(lines) else asked.typed
    fix = "add --timeout=600s" if "rollout status" in asked.typed else "add --timeout=600s, or a last try"
    found = of_line(WAITS, asked.file or subject.file, asked.line, text, fix)
    return None if re.search(r"(?<!-)\btimeout ", text) else found


def cause(subject: Subject, spec: ClusterSpec, ran: Ran, again: Again) -> Asked | None:
    """The change that made ``ran``, a run without a fault, go wrong: a kick that names no server; the first mistake
    that the rules know of; else, where a majority is lost, the first change after which that happens even if the
    program does nothing more."""
    blamed, book = ran.blamed, book_of(subject, ran)
    if blamed is None or not ran.harm:
        return blamed
    kicked = {number for number, step in ran.made if isinstance(step, steps.Kick)}
    kicks = (one for one in ran.changes[: blamed.number or None] if "cluster/kick" in one.what)
    if len(kicked) < 2 and (in_vain := next((one for one in kicks if one.number not in kicked), None)):
        return in_vain
    mistakes = [one.line for one in _mistakes(book, ran) if one.rule in CAUSES]
    if earlier := [number for number in mistakes if number <= (blamed.number or len(ran.changes))]:
        return ran.changes[min(earlier) - 1]
    for _ in range(3 if ran.lost_majority else 0):
        before = [one for one in ran.changes[: blamed.number] if (one.file, one.line) != (blamed.file, blamed.line)]
        if not before or not again(spec, before[-1].number).lost_majority:
            break
        blamed = before[-1]
    return blamed
