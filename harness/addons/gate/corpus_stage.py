"""Tries the gated procedure in the situations of known failures.

An entry of :mod:`harness.rehearsal.corpus` has a cluster, faults at places, and a pace. Only these are taken: mistakes
that an entry makes in a procedure are left out, as the candidate may have its own. The candidate is held to what the
guarded procedure reaches, so only situations in which that one must end well are used.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

from harness.addons.gate.cluster_matrix import FIRST, FIRST_LEADS, FOLLOWER, NEW, USUAL, ClusterVariant, as_installed
from harness.addons.gate.subject import Subject
from harness.cluster import Versions
from harness.errors import BadInput
from harness.procedures import mutations
from harness.procedures.plan import Plan, is_guarded
from harness.procedures.request import Wanted, make
from harness.rehearsal import corpus
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.corpus import Entry, Try
from harness.rehearsal.lab_setup import opened
from harness.util.shipped import shipped

GOOD = {"done", "refused"}


@dataclass(frozen=True, slots=True)
class KnownScenario:
    """A situation of the entry ``name``. ``tries`` are the entry's own runs there, the guarded procedure's first."""

    name: str
    verb: str
    tries: tuple[Try, ...]


def beside() -> Path | None:
    """The corpus of the directory in which ovnswap runs, else the one that it comes with; None if there is neither."""
    own = Path("scenarios/corpus")
    found = own if own.is_dir() else shipped("scenarios/corpus")
    return found if found.is_dir() else None


def read(directory: Path) -> tuple[Entry, ...]:
    """Raises :class:`BadInput` for a directory that has no corpus, and naming the file in which something is wrong."""
    if not directory.is_dir():
        raise BadInput(f"--corpus {directory} is no directory", todo="name one of known failures, as scenarios/corpus")
    entries = corpus.load(directory)
    if not entries:
        raise BadInput(f"--corpus {directory} has no known failures", todo="name another, as scenarios/corpus")
    return entries


def known_scenarios(entries: Sequence[Entry], verb: str) -> list[KnownScenario]:
    """The situations for ``verb`` in which the guarded procedure must end well, each once."""
    found: dict[tuple[Case, ...], KnownScenario] = {}
    for entry in entries:
        for replay in entry.replays:
            plain = (one for one in replay.tries if not one.case.mutation and one.case.wanted.given is None)
            tries = sorted(plain, key=lambda one: one.procedure != "guarded")
            if not tries or tries[0].procedure != "guarded" or not set(tries[0].ends) <= GOOD:
                continue
            case = tries[0].case
            if case.wanted.verb == verb:
                key = tuple(replace(one.case, wanted=tries[0].case.wanted) for one in tries)
                found.setdefault(key, KnownScenario(entry.name, verb, tuple(tries)))
    return list(found.values())


def cases(
    subject: Subject, known: Sequence[KnownScenario], profiles: Sequence[Versions]
) -> Iterator[tuple[ClusterVariant, Case]]:
    """The subject in every situation that it fits, each run once. A release is taken from ``profiles`` where all of
    them have the same."""
    seen: set[Case] = set()
    sizes = (subject.base.members,) if subject.file and subject.base.nodes else subject.sizes  # its own cluster's
    releases = {name: {getattr(row, name) for row in profiles} for name in ("kubernetes", "kube_ovn", "ovs")}
    asked = {name: next(iter(values)) for name, values in releases.items() if len(values) == 1}
    for situation in known:
        case = situation.tries[0].case
        spec = replace(as_installed(subject.base, case.spec), versions=replace(case.spec.versions, **asked))
        if sizes and spec.members not in sizes:
            continue
        blank = replace(case, wanted=Wanted("guarded", situation.verb, ""), spec=spec, hits=())
        try:
            with closing(opened(blank)) as lab:
                view = lab.view()
                wanted = subject.bound(view, case.wanted.node)
                like = situation.tries[0 if is_guarded(wanted.procedure) and wanted.given is None else -1].case
                plan, theirs = (make(one, view, lambda name: None) for one in (wanted, like.wanted))
                hits = tuple(carried(hit, theirs, plan) for hit in like.hits)
                found = replace(blank, wanted=wanted, hits=hits, seed=like.seed, pace=like.pace, moved=like.moved)
        except BadInput:  # the procedure does not fit there
            continue
        if found not in seen:
            seen.add(found)
            first = view.labelled()[0].name == case.wanted.node
            part = NEW if situation.verb == "add" else FOLLOWER if not first else FIRST if found.moved else FIRST_LEADS
            shape = ClusterVariant(spec.members, part, found.moved, spec.versions, situation.name)
            yield replace(shape, base=as_installed(subject.base, USUAL)), found


def carried(hit: PlannedFault, theirs: Plan, plan: Plan) -> PlannedFault:
    """A fault at a place of ``theirs``, moved to ``plan``: to the same step if there is one, otherwise to one as far
    from the beginning. A fault before their first step stays before the first one."""
    if hit.step == 1 and hit.position is Position.BEFORE:
        return hit
    steps = mutations.keys(theirs)
    key = steps[hit.step - 1] if hit.step <= len(steps) else ""
    names = mutations.keys(plan)
    if key in names:
        return replace(hit, step=names.index(key) + 1)
    share = (hit.step - 1) / max(1, len(steps) - 1)
    return replace(hit, step=1 + round(min(1.0, share) * (len(names) - 1)))
