"""``ovnswap gate --controller``: a verdict on a program that changes the members by itself."""

from __future__ import annotations

import os
import shlex
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from math import inf

from harness.cluster.spec import ClusterSpec
from harness.commands.output import say
from harness.commands.programs import VERDICTS, Program, overall
from harness.commands.same_cluster import typed_with
from harness.commands.textfiles import TextFiles
from harness.console.requests import Asked
from harness.errors import BadInput, ExitCode
from harness.gate.verdict import LONGEST_STALL
from harness.lab_api import infrastructure, sandbox
from harness.lab_api.controllers import FAULTS, Controller, Hit, Ran, Reason, cause, places, run
from harness.lab_api.infrastructure import Event
from harness.lab_api.verdict import short
from harness.report.page.svg import clock
from harness.search.worker_pool import campaign, is_cancelled
from harness.util.shell import clean
from harness.util.signals import stopping

RUNS = len(FAULTS)
"""So many runs with a fault for each event, if nobody says otherwise: each fault comes once."""
IDLE = 12
"""So many runs for each processor, if the controller has a clock of its own: then they mostly wait."""
BESIDE = 3
"""Requests that are shown before the cause of a bad end, and behind it."""
SHOWN = 8
"""Lines of what the controller printed that are shown where it ends badly without a fault."""


@dataclass(frozen=True, slots=True)
class Tried:
    """All runs of one event. ``alone``: nobody did anything about it. ``untried``: so many runs with a fault did not
    begin in time, or were killed."""

    name: str
    event: Event
    alone: Ran
    calm: Ran
    hurt: tuple[Ran, ...] = ()
    untried: int = 0
    cause: Asked | None = None
    """The request after which the first of the bad runs could no longer end well."""

    def own(self, ran: Ran) -> list[Reason]:
        """The reasons that are the controller's fault: the event alone does not bring them, or much less of them."""
        alone = {one.kind: one.seconds + LONGEST_STALL for one in self.alone.reasons}
        return [one for one in ran.reasons if one.kind not in alone or one.seconds > alone[one.kind]]

    @property
    def bad(self) -> list[Ran]:
        return [one for one in (self.calm, *self.hurt) if self.own(one) and not one.stopped]


def known(names: Sequence[str]) -> dict[str, Event]:
    """The events ``names``: ovnswap's own, and events in files; all of ovnswap's own if none is named. Raises
    :class:`BadInput`."""
    ours = infrastructure.read(infrastructure.OURS.read_text(encoding="utf-8"), infrastructure.OURS.name)
    found = dict[str, Event]()
    for name in names or ours:
        if name in ours:
            found[name] = ours[name]
        elif name.endswith(".toml"):
            found |= infrastructure.read(TextFiles().read(name, "gate"), name)
        else:
            raise BadInput(f"there is no event {name!r}", todo=f"one of: {', '.join(ours)}, or a file of yours.toml")
    return found


def gated(
    controller: Controller,
    names: Sequence[str],
    spec: ClusterSpec,
    runs: int | None,
    budget: float | None,
    jobs: int | None,
) -> Program:
    """Each event without a controller, with it, and with ``runs`` faults where that went well; ``budget`` are seconds
    after which no more begin. Raises :class:`BadInput` where there is no sandbox: then nothing is run."""
    sandbox.require()
    began, events = time.monotonic(), known(names)
    jobs = jobs or (os.cpu_count() or 1) * (1 if controller.is_python else IDLE)
    if not spec.nodes:
        spec = replace(spec, spares=spec.members)
        spares = spec.node_names()[spec.members :]
        spec = replace(spec, down=spares, deleted=spares)  # new machines, which nobody knows yet
    with stopping() as stop:
        both = ((one, event, spec, None) for event in events.values() for one in (None, controller))
        first = [ran for _, ran in campaign(_run, both, jobs, stop)]
        found = list[Tried]()
        for (name, event), alone, calm in zip(events.items(), first[::2], first[1::2], strict=False):
            if alone is None or calm is None:
                raise BadInput(f"the process of a run of {name} was killed", todo="give --jobs less")
            found.append(Tried(name, event, alone, calm))
            say(f"{name}: {_verdict(found[-1])}")
        places_of = {
            one.name: places(one.calm.changes)[: RUNS if runs is None else runs] for one in found if not one.bad
        }
        work: list[Work] = [(controller, events[name], spec, hit) for name, hits in places_of.items() for hit in hits]
        until = began + budget if budget else inf
        hurt = [*campaign(_run, work, jobs, stop, until)]
        for number, one in enumerate(found):
            mine = [ran for (_, event, *_), ran in hurt if event is one.event and ran is not None]
            found[number] = replace(one, hurt=tuple(mine), untried=len(places_of.get(one.name, ())) - len(mine))
        bad = [one for one in found if one.bad and time.monotonic() < until]
        asked = [(controller, one.event, spec, one.bad[0]) for one in bad]
        for (_, event, *_), last in campaign(_cause, asked, jobs, stop):
            found = [replace(one, cause=last) if one.event is event else one for one in found]
        code = ExitCode.INTERRUPTED if stop.heard else overall(_code(one) for one in found)
    return Program(
        shlex.split(controller.command)[0],
        code,
        tuple(_lines(controller, found, code, time.monotonic() - began)),
        _data(controller, found, code),
    )


Work = tuple[Controller | None, Event, ClusterSpec, Hit | None]


def _run(work: Work) -> Ran:
    return run(*work, stopped=is_cancelled)


def _cause(work: tuple[Controller, Event, ClusterSpec, Ran]) -> Asked | None:
    return cause(*work, stopped=is_cancelled)


def _code(one: Tried) -> ExitCode:
    return ExitCode.FAILED if one.bad else ExitCode.INCONCLUSIVE if one.untried else ExitCode.OK


def _verdict(one: Tried) -> str:
    return next((reason.end for reason in one.own(one.calm)), "passed")


def _lines(controller: Controller, found: Sequence[Tried], code: ExitCode, seconds: float) -> Iterable[str]:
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
    for one in found:
        for ran in one.bad:
            yield ""
            yield f"{one.name}{f', {clean(str(ran.hit))}' if ran.hit else ''}"
            for reason in one.own(ran):
                yield f"  {reason.end}: {clean(reason.words)}"
                if one.cause is None or ran is not one.bad[0]:
                    yield f"    the controller's last request before that: {clean(reason.last)}"
            if one.cause is not None and ran is one.bad[0]:
                yield "  caused by a request of the controller; had it ended before, all would be well:"
                yield from (f"    {line}" for line in _around(one.cause, ran))
            if ran.hit is None:
                yield "  it printed last:"
                yield from (f"    {clean(line)}" for line in ran.output.splitlines()[-SHOWN:])
    if code is ExitCode.FAILED:
        yield ""
        yield f"again: {typed_with()}"


def _around(cause: Asked, ran: Ran) -> Iterable[str]:
    """The request that is the cause, and those beside it."""
    at = ran.changes.index(cause)
    for one in ran.changes[max(0, at - BESIDE) : at + BESIDE + 1]:
        yield f"{'>' if one is cause else ' '} {clock(one.at)} {clean(short(one.what))}"


def _data(controller: Controller, found: Sequence[Tried], code: ExitCode) -> dict[str, object]:
    """The same for programs."""

    def told(ran: Ran) -> dict[str, object]:
        reasons = [{"end": one.end, "reason": one.words, "lastRequest": one.last} for one in ran.reasons]
        return {"fault": str(ran.hit) if ran.hit else None, "reasons": reasons, "digest": ran.digest}

    events = [
        {
            "event": one.name,
            "verdict": VERDICTS[_code(one)],
            "alone": told(one.alone),
            "runs": [*map(told, (one.calm, *one.hurt))],
            "cause": {"request": one.cause.what, "at": one.cause.at} if one.cause is not None else None,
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
