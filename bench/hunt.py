"""Hunt for lost writes in a window of four members, shrink what is found, and with ``--backend ovsdb`` run it on real
servers and check their files: ``python bench/hunt.py [--backend ovsdb] [--leaver NODE] [--runs N]``.

Exit code 1 if something was found that should not be: nothing in the careless window, or something in the guarded one.

It knows nothing but how members are changed. The procedure is the bare change of membership, as documented, typed by
somebody (or a script) who also kicks silent servers. In a cluster of four it finds two leaders that commit side by
side. What it finds is shrunk, and can be replayed on real servers, whose files are then checked.

Single faults are tried, and a second fault at the elections that they bring about, which a run without faults does not
have. Runs that showed new abstract states are followed up first.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from itertools import product
from typing import TypeVar

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.addresses import host_of
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor
from harness.invariants import RAFT, Grade
from harness.procedures.request import Wanted
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import named
from harness.rehearsal.lab_setup import opened
from harness.rehearsal.search.shrink import Shrunk, shrink
from harness.rehearsal.search.single_faults import single_faults, spread, survey
from harness.rehearsal.single_run import RehearsalRun, RunSummary
from harness.rehearsal.statistics import broken_by
from harness.runner import Progress
from harness.runner.executor_wrapper import ExecutorWrapper
from harness.runner.recorder import Recorder
from harness.runner.session import check_files

T = TypeVar("T")

WINDOW = 4
"""Members in the middle of a replacement that adds first, of a cluster of three."""
FAULTS = ("crash", "restart", "partition", "one-way", "pause")
"""Faults that leave disks as they are: raft alone survives each of them."""
BUDGET = 1500
"""Runs after which a hunt gives up."""
SINGLES_FIRST = 17
"""Single faults that are tried before any second one."""
FOLLOWED = 2
"""Second faults that are tried for each first one."""
SCALE = 0.4
"""Real seconds for a cluster second. The election timer is two real seconds then."""
SAFETY = frozenset(prop.id for prop in RAFT if prop.grade is Grade.SAFETY)
HASTE = 45.0
"""The longest that one step waits on real servers, in cluster seconds."""
SETTLES = 60.0
"""Cluster seconds between the last fault and the check of the files, so that elections are over."""


@dataclass(frozen=True, slots=True)
class Found:
    """The result of a hunt: the failing run (None if there was none), after how many runs and seconds of CPU."""

    summary: RunSummary | None
    runs: int
    cpu: float
    states: int


def careless(node: str, members: int = WINDOW) -> Case:
    """The bare membership change that removes ``node`` from ``members``, under the usual schedule."""
    return Case(Wanted("careless", "kick", node), ClusterSpec(members=members))


def slowed(case: Case) -> Case:
    """The same case for real servers, with an election timer that is long beside OVSDB's random second."""
    return replace(case, spec=replace(case.spec, time_scale=SCALE))


def guarded(node: str, members: int = WINDOW) -> Case:
    """The same cluster with the guarded procedure, which waits until the leader has committed an entry of its own
    term."""
    return Case(Wanted("guarded", "remove", node), ClusterSpec(members=members))


def safety_is_broken(summary: RunSummary) -> bool:
    """Whether one of raft's safety properties is broken."""
    return summary.bad and any(name in SAFETY for name in broken_by(summary))


def hunt(base: Case, runs: int = BUDGET, faults: Sequence[str] = FAULTS) -> Found:
    """Look for a run of ``base`` with faults that breaks safety, and stop at the first one."""
    search, cpu = _Search(base, faults), 0.0
    for count in range(1, runs + 1):
        case = search.next(single=count <= SINGLES_FIRST or count % (FOLLOWED + 1) == 1)
        if case is None:
            return Found(None, count - 1, cpu, len(search.states))
        summary = rehearsed(case)
        cpu += summary.cpu
        search.learn(summary)
        if safety_is_broken(summary):
            return Found(summary, count, cpu, len(search.states))
    return Found(None, runs, cpu, len(search.states))


class StateRecorder(Recorder):
    """Records the abstract states of a run: coarse enough to be met again, fine enough to tell runs apart. Each has the
    step, the faults until then, and of a database the leader, its configuration and phase. Letters stand for servers: L
    leaves, N comes in, all others are m. ``elections`` are the steps in which a new leader was seen."""

    def __init__(self, case: Case, lab: LabExecutor) -> None:
        super().__init__()
        self._lab = lab
        self._letters = single_run.parts(case.wanted, lab.view())
        self._step = 0
        self._terms: dict[Database, int] = {}
        self.states: dict[str, None] = {}
        self.elections: dict[int, None] = {}

    def told(self, progress: Progress) -> None:
        self._step = progress.number

    def observe(self, view: ClusterView) -> None:
        faults = " ".join(sorted({fault.kind.value for _, fault, changed in self._lab.fired() if changed}))
        for database in DATABASES:
            told = "nobody leads"
            if (pair := view.leader(database)) is not None:
                leader = pair[1]
                if leader.term > self._terms.setdefault(database, leader.term):
                    self.elections[self._step] = None
                self._terms[database] = max(leader.term, self._terms[database])
                addresses = (one.address for one in (leader, *leader.servers))
                own, *members = (self._letters.get(host_of(address), "m") for address in addresses)
                phase = leader.own_term_committed, leader.change_pending, leader.uncommitted > 0
                told = f"{own} leads {''.join(sorted(members))} {phase}"
            self.states[f"{self._step} {database} {told}, {faults}"] = None


def rehearsed(case: Case) -> RunSummary:
    """A run of ``case`` in the simulator, with its abstract states."""
    began, tape = time.process_time(), case.tape()
    with closing(opened(case, tape=tape)) as lab:
        seen = StateRecorder(case, lab)
        trial = RehearsalRun(case, lab, tape, seen)
        trial.play()
        return replace(trial.summary(began), states=tuple(seen.states), elections=tuple(seen.elections))


@dataclass(slots=True)
class _Followed:
    """A run that showed ``new`` states, and the cases that follow it up; ``given`` of them were tried."""

    new: int
    cases: list[Case]
    given: int = 0


class _Search:
    """Makes cases from single faults and from what their runs have shown; ``states`` are all that were seen."""

    def __init__(self, base: Case, faults: Sequence[str]) -> None:
        singles = spread(single_faults(base, survey(base), [named(name) for name in faults]))
        self.states: set[str] = set()
        self._singles = iter(singles)
        self._nodes = sorted({hit.node for case in singles for hit in case.hits})
        self._faults = faults
        self._followed: list[_Followed] = []

    def next(self, *, single: bool) -> Case | None:
        """A case with a ``single`` fault, or the most promising second one; the other kind if that is used up."""
        if single or not self._followed:
            case = next(self._singles, None)
            if case is not None or not self._followed:
                return case
        best = max(self._followed, key=lambda one: one.new / (1 + one.given))
        best.given += 1
        case = best.cases.pop()
        if not best.cases:
            self._followed.remove(best)
        return case

    def learn(self, summary: RunSummary) -> None:
        """Take the result of the last case."""
        new = len({*summary.states} - self.states)
        self.states |= {*summary.states}
        if new and len(summary.case.hits) == 1 and summary.elections:
            # Another fault at each election that came after the first fault.
            first = summary.case.hits[0]
            steps = sorted({first.step, *(step for step in summary.elections if step > first.step)})
            each = product(steps, (Position.ELECTED,), self._faults, self._nodes)
            cases = [replace(summary.case, hits=(first, PlannedFault(*second))) for second in each]
            self._followed.append(_Followed(new, spread(cases)))


def smallest(summary: RunSummary) -> Shrunk:
    """The smallest case that breaks safety, from one that does."""
    return shrink(summary, safety_is_broken)


class _Hasty(ExecutorWrapper):
    """A lab whose waits are cut short, so that a run in which the elections went another way ends soon and is tried
    again."""

    def wait(self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        return self.inner.wait(condition, min(timeout, HASTE), reason)


class _Replay(RehearsalRun):
    """A run that ends a minute after its faults, without waiting for order."""

    def _quiesce(self) -> None:
        self._heal()
        self._lab.sleep(SETTLES)


def on_real_servers(case: Case) -> dict[Database, str]:
    """Run ``case`` on real ovsdb-servers; what ``ovsdb-tool check-cluster`` then complains of, for each database.

    Raises :class:`harness.errors.BadInput` where they can't run.
    """
    tape = case.tape()
    with closing(opened(case, "ovsdb", tape)) as lab:
        _Replay(case, _Hasty(lab), tape).play()
        return check_files(lab)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--backend", choices=("sim", "ovsdb"), default="sim")
    parser.add_argument("--leaver", default="kube-ovn-control-plane3")
    parser.add_argument("--runs", type=int, default=600)
    given = parser.parse_args()
    found = hunt(careless(given.leaver), given.runs)
    print(f"careless: {found.runs} runs, {found.cpu:.1f} s of CPU, {found.states} abstract states", flush=True)
    if found.summary is None:
        print("nothing was found")
        return 1
    small = smallest(found.summary)
    print(f"found: {found.summary.reasons[0]}\nshrunk in {small.runs} runs to: {' '.join(map(str, small.case.hits))}")
    print(f"tape: {small.case.source}")
    print("\n".join(f"{at:8.1f} s  {words}" for at, words, *_ in small.summary.story), flush=True)
    if given.backend == "ovsdb":
        for attempt in range(1, 9):
            told = on_real_servers(slowed(small.case))
            words = [f"{database}: {text}" for database, text in told.items()] or ["the files are consistent"]
            print(f"real servers, attempt {attempt}: {'; '.join(words)}", flush=True)
            if told:
                break
    kept = hunt(guarded(given.leaver), min(given.runs, 200))
    print(f"guarded: {kept.runs} runs, {'nothing' if kept.summary is None else kept.summary.reasons[0]} found")
    return int(kept.summary is not None)


if __name__ == "__main__":
    sys.exit(main())
