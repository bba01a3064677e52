"""One rehearsal from beginning to end: a pure function of its case.

The plan is run while a client writes and the faults of the case happen. Then the faults end, time passes, and the
operator types the same command again until it is done or refused, as the runner's errors say. At the end the cluster is
judged: safety always, and everything else because no fault disturbs it any more.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database
from harness.cluster.client_history import History
from harness.cluster.recording import Recording
from harness.errors import BadInput, Interrupted, NothingToDo
from harness.executor import LabExecutor, WaitTimeout
from harness.procedures import mutations
from harness.procedures.plan import Plan, is_guarded, is_python_procedure
from harness.procedures.request import Wanted, make
from harness.rehearsal.case import Case
from harness.rehearsal.faults import catalogue as fault_catalogue
from harness.rehearsal.faults import partial_heal
from harness.rehearsal.faults.catalogue import OperatorFault
from harness.rehearsal.faults.context import FaultContext
from harness.rehearsal.faults.injection import Comes, FaultInjector, NoEffect
from harness.rehearsal.lab_setup import opened
from harness.rehearsal.timeline import Timeline
from harness.rehearsal.verdict import BAD, CONVERGENCE_TIMEOUT, Oracle, Verdict, nodes_of
from harness.runner import Pace
from harness.runner.recorder import Recorder
from harness.runner.session import Session
from harness.tape import Edit, Tape

__all__ = [
    "BAD",
    "CONVERGENCE_TIMEOUT",
    "RehearsalRun",
    "RunSummary",
    "Verdict",
    "affected_nodes",
    "parts",
    "recorded",
    "run",
    "traced",
]

MAX_RETRIES = 3
"""How often the operator types the command again after it stopped."""
RETRY_DELAY = 120.0
"""Cluster seconds before the operator types it again, so that Kubernetes and raft have noticed the fault."""
SECOND_OPERATOR_TIMEOUT = 3600.0
"""Cluster seconds in which a second operator may finish: three attempts, each of which may wait."""
FALLBACK_SEED = 1
"""The seed of the random choices that are made if the schedule without chance elects no leader."""
POLL_BACKOFF = 0.05
"""Back-off between two looks at a cluster that is not in order yet: this share of the time waited so far."""
REPLICATION_DELAY = 10.0
"""Cluster seconds until followers have the last acknowledged row."""

WRITE_TIMEOUT = 20.0
"""Cluster seconds until a client's write gets through once there is a leader; ovn-northd pauses for up to 8 s."""


@dataclass(frozen=True, slots=True)
class RunSummary:
    """The result of one case. Times are cluster seconds, ``cpu`` seconds of CPU.

    ``reasons`` say why a verdict is bad, or why the operator was refused; ``stalls`` are the longest times in which nb
    and sb acknowledged nothing; ``at_zero`` and ``without`` how long a database could spare no server, or had no
    majority. ``digest`` identifies the run: the same case gives the same one in every process. ``moments`` are the
    state of the cluster when each fault came, ``unused`` edits of the tape that it never came to. ``states`` and
    ``elections`` are empty, but for the runs of ``bench/hunt.py``.
    """

    case: Case
    verdict: Verdict
    reasons: tuple[str, ...]
    ends: tuple[str, ...]
    stalls: tuple[float, float]
    at_zero: float
    without: float
    lowest: int
    story: tuple[tuple[float, str], ...]
    digest: str
    cpu: float
    states: tuple[str, ...] = ()
    elections: tuple[int, ...] = ()
    broken: tuple[str, ...] = ()
    sent: str = ""
    moments: tuple[FaultContext, ...] = ()
    unused: tuple[str, ...] = ()
    recovers: bool = False
    """Whether a program brings back databases without a leader, or builds them anew: writes have to wait for that."""

    @property
    def bad(self) -> bool:
        return self.verdict in BAD


def traced(case: Case) -> tuple[RunSummary, tuple[Edit, ...]]:
    """Rehearse ``case`` in the simulator; also every choice that was not 0, as edits of the happy schedule."""
    tape = case.tape()
    summary, _ = _rehearsed(case, "sim", tape, tell=True)
    return summary, tape.deviations()


def run(case: Case, backend: str = "sim", *, tell: bool = False, recorder: Recorder | None = None) -> RunSummary:
    """Rehearse ``case`` once; ``tell`` keeps the story of a good end too, and ``recorder`` hears it as it happens.

    Raises :class:`BadInput` if the procedure does not fit the cluster, or the backend can't run here.
    """
    return _rehearsed(case, backend, case.tape(), recorder, tell=tell)[0]


def recorded(case: Case, backend: str = "sim") -> tuple[RunSummary, Recording]:
    """The same as :func:`run`, and what it showed over time. Costs more; the run itself is the same.

    Raises as :func:`run` does.
    """
    recorder = Recorder()
    summary, history = _rehearsed(case, backend, case.tape(), recorder, tell=True)
    return summary, recorder.recording(backend, summary.verdict.value, summary.reasons, history)


def _rehearsed(
    case: Case, backend: str, tape: Tape, recorder: Recorder | None = None, *, tell: bool
) -> tuple[RunSummary, History | None]:
    """The summary, and what the client wrote."""
    began = time.process_time()
    with closing(opened(case, backend, tape)) as lab:
        if recorder is not None:
            lab.overhear(recorder.overheard)
        trial = RehearsalRun(case, lab, tape, recorder)
        trial.play()
        return trial.summary(began, tell=tell), trial.history


class RehearsalRun:
    """The parts of one run, in their order: :meth:`play`, :meth:`judge`, :meth:`summary`. ``tape`` is the lab's."""

    def __init__(
        self,
        case: Case,
        lab: LabExecutor,
        tape: Tape,
        recorder: Recorder | None = None,
        reached: Callable[[Comes], None] | None = None,
    ) -> None:
        self._case = case
        self._lab = lab
        self._tape = tape
        self._recorder = recorder
        self._oracle = Oracle(case, lab)
        observer = self._oracle.observer
        self._timeline = Timeline(observer, recorder)
        self._injector = FaultInjector(lab, observer, self._timeline, case, reached)
        self._wanted = case.wanted
        self._ends: list[str] = []
        self._history: History | None = None
        self._checked: tuple[ClusterView, tuple[str, ...], list[str]] | None = None
        """The last look, the nodes left broken then, and what was not in order."""

    def become(self, case: Case) -> None:
        """Go on as the run of ``case``, of which no fault has come until now."""
        self._case = case
        self._injector.become(case)

    @property
    def history(self) -> History | None:
        """What the client wrote; None before :meth:`play` is over."""
        return self._history

    # -- play ---------------------------------------------------------------------------------------------------

    def play(self) -> None:
        client = self._lab.client()
        client.start(sparing=True)
        try:
            self._attempt()
            self._injector.revive()
            if is_guarded(self._case.wanted.procedure):
                self._retry()
            self._quiesce()
            if is_guarded(self._case.wanted.procedure):
                self._go_on()
        except NoEffect:
            return
        finally:
            self._history = client.stop()
            self._injector.stop_others()
        self._lab.sleep(REPLICATION_DELAY)

    def _attempt(self) -> None:
        """Make the plan and run it once, and record how it ended."""
        try:
            plan = self._plan()
        except BadInput as error:
            if not self._ends:
                raise
            # On a later attempt: nothing is left to do, or it can't be typed again, which is no end.
            self._ended("done" if isinstance(error, NothingToDo) else "stopped", str(error))
            return
        session = Session(self._injector, self._oracle.observer)
        attempt = session.attempt(plan, watch=self._injector.watch, pace=Pace(self._case.pace))
        if isinstance(attempt.error, Interrupted):  # raised by an observer, not by the operator who is rehearsed
            raise KeyboardInterrupt from None
        self._ended(attempt.how, attempt.reason, session.acts)

    def _plan(self) -> Plan:
        view = self._lab.view()
        plan = make(self._wanted, view, self._lab.files)
        return mutations.mutated(plan, self._case.mutation, view) if self._case.mutation else plan

    def _ended(self, how: str, reason: str, acts: int = 0) -> None:
        self._ends.append(how)
        if self._recorder is not None:
            self._recorder.ended(how)
        self._timeline.happened(self._lab.now(), f"the run ended: {how}" + (f": {reason}" if reason else ""))
        self._oracle.ended(how, reason, acts)

    def _retry(self) -> None:
        for attempt in range(MAX_RETRIES):
            # No command mends two leaders of a term: both send the same servers different entries for ever.
            has_two_leaders = any(one.invariant == "S1" for one in self._oracle.observer.monitor.violations)
            if self._ends[-1] == "done" or has_two_leaders:
                return
            self._lab.sleep(RETRY_DELAY)
            if attempt == 1:
                self._heal()  # the plan may wait for a machine that was lost for good
            action = "runs the same command again"
            if self._case.hits and is_python_procedure(self._wanted.procedure) and self._wanted.function is None:
                # Stored steps cannot adapt to a partial change, and the code that generated them was not named.
                self._wanted = replace(self._wanted, procedure="guarded", given=None, saved=None)
                action = "runs ovnswap resume --procedure guarded"
            self._timeline.happened(self._lab.now(), f"the operator {action}")
            self._attempt()

    def _go_on(self) -> None:
        """Nothing disturbs any more, and nobody else is at work: what was refused is typed again if it is granted now,
        with ``--mend`` if need be."""
        if self._ends[-1] != "refused":
            return
        with suppress(BadInput):
            for wanted in (self._wanted, replace(self._wanted, mend=True)):
                self._wanted = wanted
                if not self._plan().refusals:
                    self._timeline.happened(self._lab.now(), f"nobody else is at work: {self._wanted.typed} is granted")
                    self._retry()
                    self._converges()
                    return

    def _quiesce(self) -> None:
        """Faults are over: wait until everything is in order, or the time for it is up."""
        if not self._case.core:  # otherwise no fault ends by itself
            self._lab.sleep(max((fault_catalogue.named(hit.trouble).lasts for hit in self._case.hits), default=0.0))
        self._heal()
        self._injector.await_others(SECOND_OPERATOR_TIMEOUT)
        self._await_foreign_rollout()
        over = self._lab.now()
        if not self._converges() and not self._led():
            # Without chance, election timers may collide for ever. Real ones are drawn anew each time.
            self._timeline.happened(self._lab.now(), "from here on every delay and timer is drawn")
            self._tape.wander(FALLBACK_SEED)
            self._converges()
        if self._lab.now() > over:
            self._lab.sleep(WRITE_TIMEOUT)  # a client that waited for a leader can write again by then

    def _await_foreign_rollout(self) -> None:
        """Wait for a rollout that the template fault started, because the cluster looks healthy between two pods."""
        if not any(fault_catalogue.named(hit.trouble).hands is OperatorFault.TEMPLATE for hit in self._case.hits):
            return

        def has_finished() -> bool:
            self._timeline.observe(view := self._lab.view())
            central = view.workload(CENTRAL)
            if central is None or central.paused:
                return True
            return central.updated == central.current == central.ready == central.replicas

        self._lab.sleep(self._lab.timing.poll)  # The Deployment's status does not reflect the new template at first.
        with suppress(WaitTimeout):  # The verdict reports a rollout that is stuck.
            self._lab.wait(has_finished, CONVERGENCE_TIMEOUT, f"the rollout of {CENTRAL} to finish")

    def _heal(self) -> None:
        """End all faults, or only the faults of the nodes that the tape draws."""
        self._injector.heal(self._tape.choose)
        self._oracle.left = self._injector.left

    def _converges(self) -> bool:
        """Whether the cluster comes to order: looks often at first, then less and less often."""
        over = self._lab.now()
        while self._disorder():
            waited = self._lab.now() - over
            if waited >= CONVERGENCE_TIMEOUT:
                self._timeline.happened(self._lab.now(), f"still not in order: {'; '.join(self._disorder()[:3])}")
                return False
            pause = min(waited * POLL_BACKOFF, CONVERGENCE_TIMEOUT - waited)
            self._lab.sleep(max(self._lab.timing.poll, pause))  # never so short that no time passes
            self._timeline.observe(self._lab.view())
        return True

    def _led(self) -> bool:
        view = partial_heal.seen(self._lab.view(), self._injector.left)
        return all(view.leader(database) is not None for database in DATABASES)

    def _disorder(self) -> list[str]:
        seen = self._lab.view(), self._injector.left
        if self._checked is None or self._checked[0] is not seen[0] or self._checked[1] != seen[1]:
            self._checked = *seen, partial_heal.problems(*seen)
        return self._checked[2]

    # -- judge --------------------------------------------------------------------------------------------------

    def judge(self) -> tuple[Verdict, tuple[str, ...]]:
        """The verdict and its reasons. A run whose fault never came is void."""
        hits = self._injector.effects or [False] * len(self._case.hits)
        return self._oracle.verdict(hits, self._history, self._plan)

    # -- summary ------------------------------------------------------------------------------------------------

    def summary(self, began: float, *, tell: bool = False) -> RunSummary:
        """Judge the run after :meth:`play`. ``began`` is the process's CPU time at its beginning."""
        verdict, reasons = self.judge()
        assert self._history is not None, "play() has stopped the client"
        nb, sb = (self._history.longest_stall(database) for database in (Database.NB, Database.SB))
        return RunSummary(
            case=self._case,
            verdict=verdict,
            reasons=reasons,
            ends=tuple(self._ends),
            stalls=(nb, sb),
            at_zero=self._timeline.at_zero,
            without=self._timeline.without,
            lowest=self._timeline.lowest,
            story=self._story() if tell or verdict in BAD else (),
            digest=hashlib.sha256(repr((self._tape.taken, self._story(), self._history.writes)).encode()).hexdigest()[
                :16
            ],
            cpu=time.process_time() - began,
            broken=tuple(self._injector.monitor.broken),
            moments=self._injector.moments,
            unused=self._tape.unused,
            sent=hashlib.sha256("\n".join(self._injector.monitor.sent).encode()).hexdigest()[:16],
        )

    def _story(self) -> tuple[tuple[float, str], ...]:
        told = getattr(self._lab, "told", None)
        return tuple(sorted([*self._timeline.story, *(told() if told is not None else ())], key=lambda one: one[0]))


def affected_nodes(case: Case) -> tuple[str, ...]:
    """The nodes that faults hit, by name; by role where only the run will tell which node that is."""
    return tuple(dict.fromkeys(hit.node for hit in case.hits if hit.node))


def parts(wanted: Wanted, view: ClusterView) -> dict[str, str]:
    """The letter of each address with a role in the procedure: L leaves, N comes in."""
    gone, come = nodes_of(wanted)
    letters = [(name, "L") for name in gone] + [(name, "N") for name in come]
    return {node.address: letter for name, letter in letters if (node := view.node(name)) is not None}
