"""``ovnswap gate --controller``: a verdict on a program that changes the members by itself."""

from __future__ import annotations

import os
import re
import shlex
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from itertools import islice, zip_longest
from math import inf
from pathlib import Path

from harness.addons.controllers.single_run import FAULTS, Controller, Hit, Ran, Reason, places, run, suspects
from harness.addons.gate.program_result import VERDICTS, Program, overall
from harness.addons.lab import machine_events as infrastructure
from harness.addons.lab.kube.requests import Asked
from harness.addons.lab.machine_events import Event
from harness.addons.lab.practice_report import short
from harness.addons.lab.sandbox import bubblewrap as sandbox
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.rehearsal.verdict import LONGEST_STALL
from harness.rehearsal.worker_pool import campaign, is_cancelled
from harness.report.page.svg import clock
from harness.util.progress import Notify, discard
from harness.util.quoting import clean, word
from harness.util.signals import Stop, stopping
from harness.util.text_files import TextFiles

RUNS = len(FAULTS)
"""Runs with a fault for each event, unless ``--runs`` says otherwise: each fault comes once."""
IDLE = 12
"""Runs at a time for each processor, if the controller has a clock of its own: such runs mostly wait."""
AT_ONCE = 4
"""Most runs at a time in the search for one cause."""
REPEATS = 8
"""Most runs that one search repeats, because the controller makes its requests in another order each time."""
LATE = 5.0
"""Cluster seconds by which a request may be noted later than the harm that it does."""
BESIDE = 3
"""Requests that are shown before the cause of a bad end, and behind it."""
SHOWN, LONGEST = 8, 600
"""Lines of what a controller printed that are shown where it crashes or hangs, and characters of each."""
WITHOUT_CAUSE = ("crashes", "restless", "hangs")
"""Ends for which no request is looked for. The first two are no state of the cluster. In the last a request is missing:
any controller that is ended keeps its finalizers, so a search could only find the request that has set them."""

Key = tuple[str, int]
"""A request in any run: its words without the names of pods, and how many such requests came before it."""


@dataclass(frozen=True, slots=True)
class Tried:
    """All runs of one event. ``alone``: the run without a controller. ``untried``: the number of runs with a fault that
    did not begin in time, or were killed. ``typed``: the argument that names just this event."""

    name: str
    event: Event
    alone: Ran
    calm: Ran
    hurt: tuple[Ran, ...] = ()
    untried: int = 0
    cause: Asked | None = None
    """The request without which the first of the bad runs does not come to its harm."""
    typed: str = ""

    def own(self, ran: Ran) -> list[Reason]:
        """The reasons that are the controller's fault: the event alone does not bring them, or much less of them."""
        return [
            one
            for one in ran.reasons
            if not any(one.is_like(its) and one.seconds <= its.seconds + LONGEST_STALL for its in self.alone.reasons)
        ]

    @property
    def bad(self) -> list[Ran]:
        return [one for one in (self.calm, *self.hurt) if self.own(one) and not one.stopped]


def known(names: Sequence[str]) -> dict[str, Event]:
    """The events ``names``, each by the argument that names it alone: ovnswap's own, those of ``FILE.toml``, or
    ``FILE.toml:NAME``; all of ovnswap's own if none is named. Raises :class:`BadInput`."""
    ours = infrastructure.read(infrastructure.OURS.read_text(encoding="utf-8"), infrastructure.OURS.name)
    found = dict[str, Event]()
    for typed in names or ours:
        file, name = (typed, "") if typed.endswith(".toml") else typed.rpartition(":")[::2]
        events = infrastructure.read(TextFiles().read(file, "gate"), file) if file else ours
        if not events or (name and name not in events):
            raise BadInput(f"there is no event {typed!r}", todo=f"one of: {', '.join(events or ours)}, or FILE.toml")
        found |= {f"{file}:{one}" if file else one: events[one] for one in ([name] if name else events)}
    return found


@dataclass(frozen=True, slots=True)
class Trial:
    """What to try. ``runs``: so many with a fault for each event, or just ``fault``, which is ``NAME@CHANGE`` or
    ``none``. ``budget``: seconds after which no more begin. ``options``: the words that name the controller and its
    cluster on a command line. ``logs``: the directory for what the controller printed in bad runs."""

    spec: ClusterSpec
    runs: int | None
    fault: str | None
    budget: float | None
    jobs: int | None
    options: Sequence[str]
    logs: Path

    def hits(self, changes: Sequence[Asked]) -> list[Hit]:
        """The faults for an event in which a controller makes these changes. Raises :class:`BadInput`."""
        if self.fault is None:
            return places(changes)[: RUNS if self.runs is None else self.runs]
        name, _, number = self.fault.partition("@")
        if self.fault == "none":
            return []
        if name not in FAULTS or not number.isdecimal():
            raise BadInput(f"{self.fault!r} is no fault", todo=f"none, or NAME@CHANGE with one of: {', '.join(FAULTS)}")
        return [Hit(name, int(number), next((one.what for one in changes if one.number == int(number)), "unknown"))]

    def again(self, one: Tried, ran: Ran) -> str:
        """The command for just this run."""
        fault = f"{ran.hit.fault}@{ran.hit.number}" if ran.hit else "none"
        return " ".join(map(word, ["ovnswap", "gate", one.typed, *self.options, "--fault", fault]))

    def log(self, one: Tried, ran: Ran) -> Path:
        fault = f"-{ran.hit.fault}-{ran.hit.number}" if ran.hit else ""
        return self.logs / f"{re.sub(r'[^-.A-Za-z0-9]', '_', one.typed)[-100:]}{fault}.log"


def gated(controller: Controller, names: Sequence[str], trial: Trial, notify: Notify = discard) -> Program:
    """Each event without a controller, with it, and with faults where that went well. Raises :class:`BadInput` where
    there is no sandbox: then nothing is run."""
    sandbox.require()
    trial.hits(())
    began, events, spec = time.monotonic(), known(names), trial.spec
    jobs = trial.jobs or (os.cpu_count() or 1) * (1 if controller.is_python else IDLE)
    if not spec.nodes:
        spec = replace(spec, spares=spec.members)
        spares = spec.node_names()[spec.members :]
        spec = replace(spec, down=spares, deleted=spares)  # new machines, which nobody knows yet
    with stopping() as stop:
        both = ((one, event, spec, None, None) for event in events.values() for one in (None, controller))
        first = [ran for _, ran in campaign(_run, both, jobs, stop)]
        found = list[Tried]()
        for (typed, event), alone, calm in zip(events.items(), first[::2], first[1::2], strict=False):
            if stop.heard and not (alone and calm and not alone.stopped and not calm.stopped):
                continue
            if alone is None or calm is None:
                raise BadInput(f"the process of a run of {typed} was killed", todo="give --jobs less")
            found.append(Tried(typed.rpartition(":")[2], event, alone, calm, typed=typed))
            notify(f"{found[-1].name}: {_verdict(found[-1])}")
        hits = [[] if one.bad and trial.fault is None else trial.hits(one.calm.changes) for one in found]
        work: list[Work] = [
            (controller, one.event, spec, hit, None) for one, own in zip(found, hits, strict=True) for hit in own
        ]
        until = began + trial.budget if trial.budget else inf
        hurt = iter([ran for _, ran in campaign(_run, work, jobs, stop, until)])
        for number, own in enumerate(hits):
            mine = tuple(ran for ran in islice(hurt, len(own)) if ran is not None and not ran.stopped)
            found[number] = replace(found[number], hurt=mine, untried=len(own) - len(mine))
        found = with_causes(controller, spec, found, jobs, stop, until)
        code = ExitCode.INTERRUPTED if stop.heard else overall(_code(one) for one in found)
    logs = {trial.log(one, ran): ran.output for one in found for ran in one.bad}
    lines = _lines(controller, found, code, time.monotonic() - began, trial)
    return Program(shlex.split(controller.command)[0], code, tuple(lines), _data(controller, found, code, trial), logs)


def with_causes(
    controller: Controller, spec: ClusterSpec, found: Sequence[Tried], jobs: int, stop: Stop, until: float = inf
) -> list[Tried]:
    """``found``, each with the cause of its first bad run. That run is made again with a controller that ends after a
    part of its changes: the cause is the change with which the same harm comes, and before which it does not."""
    harms = {at: one.own(one.bad[0])[0] for at, one in enumerate(found) if one.bad}
    searches = {at: _Search(found[at].bad[0], harm) for at, harm in harms.items() if harm.end not in WITHOUT_CAUSE}
    while left := {at: search for at, search in searches.items() if search.cuts(1)}:
        cuts = [
            (at, cut) for at, search in left.items() for cut in search.cuts(max(1, min(AT_ONCE, jobs // len(left))))
        ]
        work = [(controller, found[at].event, spec, found[at].bad[0].hit, cut) for at, cut in cuts]
        for (at, cut), ran in zip_longest(cuts, [ran for _, ran in campaign(_run, work, jobs, stop, until)]):
            if ran is None or ran.stopped:
                searches.pop(at, None)
            else:
                left[at].hear(cut, ran)
    return [replace(one, cause=searches[at].cause if at in searches else None) for at, one in enumerate(found)]


class _Search:
    """A search for the cause of ``harm`` in ``ran``. A program's threads, and Go's maps, keep no order. So the cause is
    not a place in a run, but the one request that all runs with the harm have made, and no run without it."""

    def __init__(self, ran: Ran, harm: Reason) -> None:
        self._harm = harm
        self._suspects = [one for one in suspects(ran.changes) if not harm.at or one.at <= ran.began + harm.at + LATE]
        self._good, self._bad = 0, len(self._suspects) + 1
        """The most suspects after which the harm has not come, and the fewest after which it has."""
        self._harmful, self._harmless = list[set[Key]](), list[set[Key]]()
        self._repeats = 0

    @property
    def cause(self) -> Asked | None:
        left = self._left()
        return next((self._suspects[at] for at, key in enumerate(_keys(self._suspects)) if left == {key}), None)

    def cuts(self, count: int) -> list[int]:
        """After how many suspects the next runs end the controller: at first the last ones, which are likeliest; in
        the end the same number again, while several requests can be the cause. Empty when the search is over."""
        if self._bad > len(self._suspects):
            return [*range(self._good + 1, self._bad)][-count:]
        if (span := self._bad - self._good) > 1:
            return sorted({self._good + span * part // (count + 1) for part in range(1, count + 1)} - {self._good})
        return [self._good] * min(count, REPEATS - self._repeats) if len(self._left()) > 1 else []

    def hear(self, cut: int, again: Ran) -> None:
        """Take in a run."""
        self._repeats += cut == self._good
        made = set(_keys(suspects(again.changes)))
        if made and any(map(self._harm.is_like, again.reasons)):
            self._harmful.append(made)
            self._bad = min(self._bad, cut)
        else:
            self._harmless.append(made)
            self._good = max(self._good, cut) if cut < self._bad else self._good

    def _left(self) -> set[Key]:
        """The requests that can be the cause. A run that made all that is needed, and was lucky, clears none."""
        needed = set.intersection(*self._harmful) if self._harmful else set()
        return needed.difference(*(made for made in self._harmless if not needed <= made))


def _keys(changes: Sequence[Asked]) -> list[Key]:
    words = [re.sub(r"ovn-central-[-\w]+", "POD", one.what) for one in changes]
    return [(one, words[:at].count(one)) for at, one in enumerate(words)]


Work = tuple[Controller | None, Event, ClusterSpec, Hit | None, int | None]


def _run(work: Work) -> Ran:
    return run(*work[:4], stopped=is_cancelled, until=work[4])


def _code(one: Tried) -> ExitCode:
    return ExitCode.FAILED if one.bad else ExitCode.INCONCLUSIVE if one.untried else ExitCode.OK


def _verdict(one: Tried) -> str:
    return next((reason.end for reason in one.own(one.calm)), "passed")


def _lines(
    controller: Controller, found: Sequence[Tried], code: ExitCode, seconds: float, trial: Trial
) -> Iterable[str]:
    """The result for people."""
    if not found:
        yield f"{VERDICTS[code]}: {clean(controller.command)}: no event was tried to its end"
        return
    count = sum(2 + len(one.hurt) for one in found)
    yield f"{VERDICTS[code]}: {clean(controller.command)}: {len(found)} events, {count} runs in {seconds:.0f} s"
    yield ""
    width = max(len(one.name) for one in found) + 2
    yield f"{'EVENT':{width}}{'WITHOUT IT':12}{'WITH IT':10}WITH FAULTS"
    for one in found:
        alone = next((reason.end for reason in one.alone.reasons), "in order")
        good = len(one.hurt) - sum(ran.hit is not None for ran in one.bad)
        hurt = [f"{good} of {len(one.hurt)} passed"] if one.hurt else []
        hurt += [f"{one.untried} not tried: give --time-budget more, or --jobs less"] if one.untried else []
        yield f"{one.name:{width}}{alone:12}{_verdict(one):10}{', '.join(hurt) or 'none'}"
    yield ""
    yield f"rights: {f'those of the ServiceAccount {found[0].calm.account}' if found[0].calm.account else 'all'}"
    yield from (f"not applied, as a lab has no such thing: {clean(one)}" for one in found[0].calm.left_out)
    yield from (f"not tried, as a lab calls no webhook: {clean(one)}" for one in found[0].calm.webhooks)
    yield from (f"refused: {clean(act)}" for act in dict.fromkeys(act for one in found for act in one.calm.refused))
    for one in found:
        if one.calm.reasons and not one.own(one.calm):
            yield f"note: {one.name} ends {one.calm.reasons[0].end} with it too: not its fault, and it does not help"
    for one in found:
        for ran in one.bad:
            yield ""
            yield f"{one.name}{f', {clean(str(ran.hit))}' if ran.hit else ''}"
            yield from (f"  {reason.end}: {clean(reason.words)}" for reason in one.own(ran))
            worst, printed = one.own(ran)[0], list[str]()
            if one.cause is not None and ran is one.bad[0]:
                yield "  cause (>): if the controller ends before it, the first of these does not come"
                yield from (f"    {line}" for line in _around(one.cause, ran))
                yield f"  at that request {ran.seen[one.cause.number]}"
            elif worst.end == "hangs":
                yield "  cause: a request is missing, the one that takes the finalizers away"
                node = re.compile(rf"(?<![-\w]){re.escape(worst.node)}(?![-\w])")
                printed = [*filter(node.search, ran.output.splitlines())]
            elif ran.changes:
                yield f"  no cause is known; the last request before that: {clean(worst.last)}"
            if printed := ran.output.splitlines() if worst.end == "crashes" else printed:
                yield f"  it printed last{' about that Node' if worst.node else ''}:"
                yield from (f"    {clean(line)[:LONGEST]}" for line in printed[-SHOWN:])
            yield f"  log:   {clean(str(trial.log(one, ran)))}"
            yield f"  again: {clean(trial.again(one, ran))}"


def _around(cause: Asked, ran: Ran) -> Iterable[str]:
    """The request that is the cause, those beside it, and what the event did last before it and meanwhile."""
    at = ran.changes.index(cause)
    shown = ran.changes[max(0, at - BESIDE) : at + BESIDE + 1]
    lines = [(one.at, ">" if one is cause else " ", short(one.what)) for one in shown]
    steps = [one for one in ran.happened if one[0] <= shown[0].at][-1:]
    steps += [one for one in ran.happened if shown[0].at < one[0] <= shown[-1].at]
    lines = sorted([*((when, " ", f"(the event: {words})") for when, words in steps), *lines], key=lambda one: one[0])
    return (f"{mark} {clock(when)} {clean(words)}" for when, mark, words in lines)


def _data(controller: Controller, found: Sequence[Tried], code: ExitCode, trial: Trial) -> dict[str, object]:
    """The same for programs."""

    def told(tried: Tried, ran: Ran) -> dict[str, object]:
        reasons = [{"end": one.end, "reason": one.words, "lastRequest": one.last} for one in ran.reasons]
        more = {"log": str(trial.log(tried, ran)), "again": trial.again(tried, ran)} if ran in tried.bad else {}
        found = {"fault": str(ran.hit) if ran.hit else None, "reasons": reasons, "digest": ran.digest}
        skipped = {"notApplied": list(ran.left_out), "webhooksNotCalled": list(ran.webhooks)}
        return {**found, "refused": list(ran.refused), **skipped, **more}

    events = [
        {
            "event": one.name,
            "verdict": VERDICTS[_code(one)],
            "alone": told(one, one.alone),
            "runs": [told(one, ran) for ran in (one.calm, *one.hurt)],
            "cause": one.cause
            and {"request": one.cause.what, "at": one.cause.at, "seen": one.bad[0].seen[one.cause.number]},
        }
        for one in found
    ]
    return {
        "apiVersion": "ovnswap/v1",
        "kind": "ControllerRuns",
        "controller": controller.command,
        "verdict": VERDICTS[code],
        "events": events,
    }
