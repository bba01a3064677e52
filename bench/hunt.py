"""Search for lost writes while a cluster has four members, and minimize the failing case.

Run ``python bench/hunt.py [--backend ovsdb] [--leaver NODE] [--runs N]``. With ``--backend ovsdb``, the case is also
replayed on real servers, and their database files are checked. The exit code is 1 if the search finds no violation in
the careless procedure, or finds one in the guarded procedure.

The search has no knowledge of specific bugs. The careless procedure is the documented membership change alone, run by
an operator or script that also kicks unresponsive servers. With four members, the search finds two leaders that commit
concurrently.

The search injects single faults, and then a second fault during the elections that the first one causes. These
elections do not occur in a fault-free run. Runs that reached new abstract states are explored first.
"""

import argparse
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from itertools import product

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.addresses import host_of
from harness.cluster.spec import ClusterSpec
from harness.executor import LabExecutor
from harness.invariants import RAFT, Grade
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import get_fault
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.search.shrink import ShrinkResult, shrink
from harness.rehearsal.search.single_faults import find_injection_points, pseudorandom_order, single_faults
from harness.rehearsal.single_run import RehearsalRun, RunSummary
from harness.rehearsal.statistics import violated_invariants
from harness.runner import Progress
from harness.runner.executor_wrapper import ExecutorWrapper
from harness.runner.recorder import RunRecorder
from harness.runner.session import check_files

TRANSIENT_MEMBERS = 4
"""The member count during an add-first replacement in a three-member cluster."""
FAULTS = ("crash", "restart", "partition", "one-way", "pause")
"""Faults that do not modify disks. Raft tolerates each of them without intervention."""
BUDGET = 1500
"""The maximum number of runs in a search."""
SINGLES_FIRST = 17
"""The number of single faults to try before any second fault."""
PAIRS_PER_SINGLE = 2
"""The number of two-fault runs for each further single-fault run."""
SCALE = 0.4
"""Wall-clock seconds per cluster second. At this scale, the election timer is two wall-clock seconds."""
SAFETY = frozenset(prop.id for prop in RAFT if prop.grade is Grade.SAFETY)
MAX_WAIT = 45.0
"""The maximum duration of a wait on real servers, in cluster seconds."""
SETTLE_TIME = 60.0
"""The time for elections to finish between the last fault and the file check, in cluster seconds."""


@dataclass(frozen=True, slots=True)
class SearchResult:
    """The result of a search: the failing run or None, the run count, the CPU seconds and the state count."""

    summary: RunSummary | None
    runs: int
    cpu: float
    states: int


def careless_case(node: str, members: int = TRANSIENT_MEMBERS) -> Case:
    """Return the case that only kicks ``node`` from a cluster of ``members``, with the default schedule."""
    return Case(PlanRequest("careless", "kick", node), ClusterSpec(members=members))


def scale_for_real_servers(case: Case) -> Case:
    """Adapt a case to real servers, so that the election timer is long relative to OVSDB's one-second jitter."""
    return replace(case, spec=replace(case.spec, time_scale=SCALE))


def guarded_case(node: str, members: int = TRANSIENT_MEMBERS) -> Case:
    """Return the case for the guarded removal, which waits until the leader has committed an entry in its term."""
    return Case(PlanRequest("guarded", "remove", node), ClusterSpec(members=members))


def violates_safety(summary: RunSummary) -> bool:
    """Return whether the run violated a Raft safety property."""
    return summary.has_failed and any(name in SAFETY for name in violated_invariants(summary))


def hunt(base: Case, runs: int = BUDGET, faults: Sequence[str] = FAULTS) -> SearchResult:
    """Inject faults into ``base`` until a run violates safety or ``runs`` runs have been tried."""
    search, cpu = _Search(base, faults), 0.0
    for count in range(1, runs + 1):
        case = search.next(single=count <= SINGLES_FIRST or count % (PAIRS_PER_SINGLE + 1) == 1)
        if case is None:
            return SearchResult(None, count - 1, cpu, len(search.states))
        summary = run_and_record_states(case)
        cpu += summary.cpu
        search.learn(summary)
        if violates_safety(summary):
            return SearchResult(summary, count, cpu, len(search.states))
    return SearchResult(None, runs, cpu, len(search.states))


class StateRecorder(RunRecorder):
    """A recorder for the abstract states of a run, which are coarse enough to recur but still distinguish runs.

    A state consists of the step, the faults so far, and one database's leader, configuration and phase. Servers are
    abbreviated as L (departing), N (joining) and m (any other). ``elections`` holds the steps in which a new leader was
    observed.
    """

    def __init__(self, case: Case, lab: LabExecutor) -> None:
        super().__init__()
        self._lab = lab
        self._messages = single_run.role_abbreviations(case.request, lab.view())
        self._step = 0
        self._terms: dict[Database, int] = {}
        self.states: dict[str, None] = {}
        self.elections: dict[int, None] = {}

    def record_progress(self, progress: Progress) -> None:
        self._step = progress.number

    def observe(self, view: ClusterView) -> None:
        faults = " ".join(sorted({fault.kind.value for _, fault, changed in self._lab.fired() if changed}))
        for database in DATABASES:
            state = "no leader"
            if (pair := view.leader(database)) is not None:
                leader = pair[1]
                if leader.term > self._terms.setdefault(database, leader.term):
                    self.elections[self._step] = None
                self._terms[database] = max(leader.term, self._terms[database])
                addresses = (server.address for server in (leader, *leader.servers))
                own, *members = (self._messages.get(host_of(address), "m") for address in addresses)
                phase = leader.own_term_committed, leader.change_pending, leader.uncommitted > 0
                state = f"{own} leads {''.join(sorted(members))} {phase}"
            self.states[f"{self._step} {database} {state}, {faults}"] = None


def run_and_record_states(case: Case) -> RunSummary:
    """Run ``case`` in the simulator and return its summary, including its abstract states."""
    started_at, tape = time.process_time(), case.tape()
    with closing(open_lab(case, tape=tape)) as lab:
        recorder = StateRecorder(case, lab)
        trial = RehearsalRun(case, lab, tape, recorder)
        trial.execute()
        return replace(trial.summary(started_at), states=tuple(recorder.states), elections=tuple(recorder.elections))


@dataclass(slots=True)
class _FollowUps:
    """A run that reached ``new`` new states, with its remaining follow-up cases and the number tried (``given``)."""

    new: int
    cases: list[Case]
    given: int = 0


class _Search:
    """A generator of cases, guided by the results of single-fault runs. ``states`` holds all states seen so far."""

    def __init__(self, base: Case, faults: Sequence[str]) -> None:
        singles = pseudorandom_order(
            single_faults(base, find_injection_points(base), [get_fault(name) for name in faults])
        )
        self.states: set[str] = set()
        self._singles = iter(singles)
        self._nodes = sorted({fault.node for case in singles for fault in case.planned_faults})
        self._faults = faults
        self._follow_ups: list[_FollowUps] = []

    def next(self, *, single: bool) -> Case | None:
        """Return a single-fault case if ``single`` is set, and otherwise the most promising two-fault case.

        Fall back to the other kind if the requested kind is exhausted. Return None if both are.
        """
        if single or not self._follow_ups:
            case = next(self._singles, None)
            if case is not None or not self._follow_ups:
                return case
        best = max(self._follow_ups, key=lambda candidate: candidate.new / (1 + candidate.given))
        best.given += 1
        case = best.cases.pop()
        if not best.cases:
            self._follow_ups.remove(best)
        return case

    def learn(self, summary: RunSummary) -> None:
        """Record the states of a run, and queue follow-up cases if it reached new ones."""
        new = len({*summary.states} - self.states)
        self.states |= {*summary.states}
        if new and len(summary.case.planned_faults) == 1 and summary.elections:
            # Add a second fault at each election that followed the first fault.
            first = summary.case.planned_faults[0]
            steps = sorted({first.step, *(step for step in summary.elections if step > first.step)})
            each = product(steps, (Position.ELECTED,), self._faults, self._nodes)
            cases = [replace(summary.case, planned_faults=(first, PlannedFault(*second))) for second in each]
            self._follow_ups.append(_FollowUps(new, pseudorandom_order(cases)))


def minimize(summary: RunSummary) -> ShrinkResult:
    """Minimize a case that violates safety."""
    return shrink(summary, violates_safety)


class _ShortWaitExecutor(ExecutorWrapper):
    """A lab with shortened waits, so that a run with different election results ends early and can be retried."""

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        return self.inner.wait(condition, min(timeout, MAX_WAIT), reason)


class _Replay(RehearsalRun):
    """A run that ends one minute after its faults are healed, without waiting for the cluster to become healthy."""

    def _end_faults_and_settle(self) -> None:
        self._heal()
        self._lab.sleep(SETTLE_TIME)


def run_on_real_servers(case: Case) -> dict[Database, str]:
    """Run ``case`` on real ovsdb-servers, and return the errors of ``ovsdb-tool check-cluster`` by database.

    Raise :class:`harness.errors.BadInput` if real servers cannot run on this machine.
    """
    tape = case.tape()
    with closing(open_lab(case, "ovsdb", tape)) as lab:
        _Replay(case, _ShortWaitExecutor(lab), tape).execute()
        return check_files(lab)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--backend", choices=("sim", "ovsdb"), default="sim")
    parser.add_argument("--leaver", default="kube-ovn-control-plane3")
    parser.add_argument("--runs", type=int, default=600)
    arguments = parser.parse_args()
    result = hunt(careless_case(arguments.leaver), arguments.runs)
    print(f"careless: {result.runs} runs, {result.cpu:.1f} s of CPU, {result.states} abstract states", flush=True)
    if result.summary is None:
        print("no violation found")
        return 1
    minimized = minimize(result.summary)
    print(f"violation: {result.summary.reasons[0]}")
    print(f"minimized in {minimized.runs} runs to: {' '.join(map(str, minimized.case.planned_faults))}")
    print(f"schedule: {minimized.case.source}")
    print("\n".join(f"{event.at:8.1f} s  {event.text}" for event in minimized.summary.story), flush=True)
    if arguments.backend == "ovsdb":
        for attempt in range(1, 9):
            errors = run_on_real_servers(scale_for_real_servers(minimized.case))
            line = [f"{database}: {text}" for database, text in errors.items()] or ["the files are consistent"]
            print(f"real servers, attempt {attempt}: {'; '.join(line)}", flush=True)
            if errors:
                break
    guarded_result = hunt(guarded_case(arguments.leaver), min(arguments.runs, 200))
    print(
        f"guarded: {guarded_result.runs} runs, "
        f"{'no violation found' if guarded_result.summary is None else guarded_result.summary.reasons[0]}"
    )
    return int(guarded_result.summary is not None)


if __name__ == "__main__":
    sys.exit(main())
