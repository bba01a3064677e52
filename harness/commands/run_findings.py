"""Findings of lint for a program that was run, and the line that caused a run to go wrong."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace

from harness import runbook, steps
from harness.cluster.spec import ClusterSpec
from harness.console.requests import Asked
from harness.errors import BadInput
from harness.gate.subject import Subject
from harness.lab_api.scripts import Ran
from harness.lint import CAUSES, LINES, RULES, WAITS, Finding, lint
from harness.lint.rules import of_line
from harness.runbook import Runbook, Written

UNSEEN = ("FILES-EARLY", "FIRST-MOVED", "LABEL-RETURNS", "NEW-FIRST")
"""Rules about changes that only do harm together with a fault: they hold after a run that ends well, too."""
HEALTH = {"KICK-HEALTH": steps.Kick, "ADD-HEALTH": steps.Label}
"""Rules that ask for a look at the members, and the change that must not come without it."""
Again = Callable[[ClusterSpec, int], Ran]
"""Runs the program without a fault on that cluster; with a number, only up to that change."""


def findings(subject: Subject, spec: ClusterSpec, calm: Ran, again: Again) -> tuple[Finding, ...]:
    """What the rules find in the text, as far as it can be read, and in the changes of the ``calm`` run on ``spec``.

    Whether the program looks at the members before it kicks is tried: it is run once more, with a member down.
    """
    found = {(one.rule, one.line): one for one in _read(subject, calm)}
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


def _read(subject: Subject, calm: Ran) -> Iterator[Finding]:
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
    later = r"is not|not from|no kick|keeps"
    return [one for one in found if ran.code == 0 or one.line < book.steps[-1].line or not re.search(later, one.seen)]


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
