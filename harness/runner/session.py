"""An operator's session on a cluster: every change is shown to an observer before it is made.

``apply``, rehearsals, scenarios and the search for lost writes all work through it. :class:`JudgedSession` has an
observer of its own, which judges by the whole catalogue."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TypeVar

from harness.cluster import DATABASES, ClusterView, Database, health
from harness.cluster.addresses import host_of
from harness.cluster.client_history import History
from harness.cluster.faults import PROPERTIES, FaultKind
from harness.errors import OvnswapError, Refused, StepFailed
from harness.executor import Capability, LabExecutor, Reply
from harness.invariants import CATALOGUE, Act, Ending, EndState, Monitor, Property, RunContext
from harness.invariants.actions import CHANGES, OPERATOR
from harness.invariants.procedure import WorstMargin
from harness.procedures.plan import Plan, is_guarded
from harness.procedures.request import Wanted
from harness.runner.executor_wrapper import Action, ExecutorWrapper
from harness.runner.journal import Journal
from harness.runner.recorder import Recorder
from harness.runner.runner import Control, Pace, Progress, Runner, RunResult


def end_state(
    executor: LabExecutor,
    history: History | None,
    expected: frozenset[str] = frozenset(),
    retired: tuple[str, ...] = (),
    before: ClusterView | None = None,
) -> EndState:
    """The end state, also after a procedure that stopped half-way: the rows of live members, and the files on
    ``retired`` nodes that still exist. ``before`` is the cluster at the beginning."""
    view = executor.view()
    rows = {
        (database, node): executor.rows(database, node)
        for database in DATABASES
        for node, status in view.statuses(database)
        if status.is_member and host_of(status.address) in health.live_hosts(view, database)
    }
    files = {name: executor.files(name) for name in retired if view.node(name) is not None}
    return EndState(view, expected, retired, history, rows, files, before)


def check_files(executor: LabExecutor) -> dict[Database, str]:
    """What ``ovsdb-tool check-cluster`` complains of in the files of each database; nothing where it finds nothing, or
    where there are no real files."""
    replies = {database: executor.check_files(database) for database in DATABASES}
    return {database: reply.text for database, reply in replies.items() if reply is not None and not reply.ok}


def last_copies(executor: LabExecutor, view: ClusterView) -> dict[Database, frozenset[str]]:
    """The rows that servers of each database without a leader hold: nobody else may have them."""
    found = {}
    for database in DATABASES:
        if view.leader(database) is None:
            held = [executor.rows(database, node) for node, _ in view.statuses(database)]
            found[database] = frozenset[str]().union(*(rows for rows in held if rows is not None))
    return found


T = TypeVar("T")


class OperatorDied(BaseException):
    """The operator's run ends without warning. A BaseException, so that no ``except Exception`` of a step catches
    it."""


@dataclass(frozen=True, slots=True)
class Attempt:
    """One run of a plan: ``how`` it ended (done, refused, stopped or died), and the ``reason`` in words. ``result`` is
    there if it is done, ``error`` if the runner raised one."""

    how: str
    reason: str = ""
    result: RunResult | None = None
    error: OvnswapError | None = None


class Observer:
    """Observes ``lab`` for ``monitor``."""

    def __init__(self, lab: LabExecutor, monitor: Monitor) -> None:
        self.lab = lab
        self.monitor = monitor
        self._reads_files = Capability.RAFT_EVENTS in lab.capabilities
        self._every_event = Capability.ORDERED_EVENTS in lab.capabilities
        self._hears_faults = Capability.FAULTS in lab.capabilities
        before = lab.fired() if self._hears_faults else ()
        self._heard = len(before)  # faults from before the beginning do not count
        self.last: ClusterView | None = None
        monitor.world.ordered = self._every_event
        monitor.world.forgetful.update(
            node for _, one, _ in before if PROPERTIES[one.kind].forgets for node in one.nodes
        )

    def look(self, view: ClusterView) -> None:
        """Called after a look: passes it on, after everything that happened before it."""
        self.catch_up()
        self.last = view
        self.monitor.observe(view, tells_raft=not self._every_event)

    def now(self) -> ClusterView:
        """The present state of the cluster. Where a look takes time, it is the last one, from which the change was
        decided: a change that holds a rollout must not wait for another."""
        return self.last if self.last is not None and not self._every_event else self.lab.view()

    def catch_up(self) -> None:
        """Pass on the faults, and what servers wrote, since the last time."""
        world = self.monitor.world
        for at, fault, changed in self.lab.fired()[self._heard :] if self._hears_faults else ():
            self._heard += 1
            if changed:
                world.disturbed = at
                if PROPERTIES[fault.kind].forgets:
                    world.forgetful.update(fault.nodes)
                if fault.kind is FaultKind.STALE_DISK:
                    world.put_back.update(dict.fromkeys(fault.nodes, at))
        if self._reads_files:
            self.monitor.raft(self.lab.raft_events())

    def attended(self, executor: LabExecutor, actor: str = OPERATOR) -> Session:
        """A :class:`Session` of ``actor``. Scenarios of the first release open theirs in this way."""
        return Session(executor, self, actor)

    def ended(self, how: str, reason: str, acts: int) -> None:
        """Pass on that an attempt ended: ``how`` is done, refused, stopped or died; ``acts`` is the number of changes
        that it made."""
        self.catch_up()
        view, world = self.lab.view(), self.monitor.world
        self.monitor.ended(Ending(self.lab.now(), how, acts, view, world.leaves, world.comes, reason))


class Session(ExecutorWrapper):
    """An executor that reports the changes of ``actor`` to ``observer``. ``acts`` counts them."""

    def __init__(self, executor: LabExecutor, observer: Observer, actor: str = OPERATOR) -> None:
        super().__init__(executor)
        self.observer = observer
        self.acts = 0
        self._actor = actor

    def perform(self, action: Action[T]) -> T:
        """Report the change, make it, and report the answer. Raises :class:`TypeError` for one that no property
        knows."""
        if action.what not in CHANGES:
            raise TypeError(f"no property knows {action.what!r}: see harness.invariants.actions.CHANGES")
        lab, monitor = self.observer.lab, self.observer.monitor
        self.observer.catch_up()
        act = Act(lab.now(), self._actor, action.what, action.arguments, self.observer.now())
        monitor.act(act)
        self.acts += 1
        text: str | None = None
        try:
            answer = action.on(self.inner)
            text = answer.text if isinstance(answer, Reply) and answer.ok else ""
        except StepFailed:  # a kick is refused before it is sent, as without the lock; a lost answer is Inconclusive
            text = "" if action.what == "kick" else None
            raise
        finally:  # whatever ended the run here, even the death of its operator, the change may have been made
            monitor.answered(act, text)
        return answer

    def attempt(
        self,
        plan: Plan,
        *,
        watch: Callable[[Progress], None] | None = None,
        pace: Pace = Pace(),  # noqa: B008
        journal: Journal | None = None,
        control: Control | None = None,
    ) -> Attempt:
        """Carry out ``plan`` once."""
        try:
            result = Runner(self, plan, journal=journal, watch=watch, pace=pace, control=control).run()
        except OperatorDied:
            return Attempt("died")
        except OvnswapError as error:
            return Attempt("refused" if isinstance(error, Refused) else "stopped", str(error), error=error)
        return Attempt("done", result=result)

    def ended(self, how: str, reason: str = "") -> None:
        """Let the observer judge how an attempt ended."""
        self.observer.ended(how, reason, self.acts)


class JudgedSession(Session):
    """A session with a monitor of its own, which is shown every look as well. ``before`` is the first one.

    ``lowest`` is the lowest number of servers that could still fail, for each database; ``tell`` is called with it at
    every look. ``plan`` says what is meant to change; ``recorder`` gets every view; ``own`` are further properties.
    """

    def __init__(
        self,
        executor: LabExecutor,
        tell: Callable[[Mapping[str, int]], None] = lambda _margins: None,
        plan: Plan | None = None,
        recorder: Recorder | None = None,
        own: Sequence[type[Property]] = (),
    ) -> None:
        context = RunContext()  # without a plan only the cluster is judged
        if plan is not None:
            leaves = plan.old.address if plan.old is not None else ""
            comes = plan.new.address if plan.new is not None and plan.verb not in ("repair", "recover") else ""
            waived = Wanted.like(plan).accept_stall
            context = RunContext(leaves, comes, gated=is_guarded(plan.procedure), waived=waived)
        self.monitor = Monitor((*CATALOGUE, *own), context)
        super().__init__(executor, Observer(executor, self.monitor))
        self._tell = tell
        self._recorder = recorder
        self._margin = self.monitor.one(WorstMargin)
        self.before: ClusterView | None = None
        # A node may die by itself here, which can't be told from a mistake, so margins are reported and not judged.
        self.monitor.world.excuse(math.inf)

    @property
    def lab(self) -> LabExecutor:
        """This object, for code that wants an executor."""
        return self

    @property
    def lowest(self) -> dict[str, int]:
        return {database.value: margin for database, margin in self._margin.lowest.items()}

    def begin(self, view: ClusterView) -> None:
        """Keep what the cluster is like before anything is done."""
        world = self.monitor.world
        self.before = view
        world.begins_with(view)
        world.set_aside = getattr(self.inner, "rows_aside", None)
        world.last_copies, world.copies = last_copies(self.inner, view), getattr(self.inner, "copies", None)

    def view(self) -> ClusterView:
        """A look, which is recorded."""
        view = self.inner.view()
        if self.before is None:
            self.begin(view)
        self.observer.look(view)
        if self._recorder is not None:
            self._recorder.observe(view)
        self._tell({database.value: margin for database, margin in self._margin.margins.items()})
        return view

    def wait(self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        """As the executor's, with a look at each turn, also while a step waits for something else than raft."""

        def looked() -> T | None:
            before, found = self.observer.last, condition()
            if self.observer.last is before:
                self.view()
            return found

        return self.inner.wait(looked, timeout, reason)

    def ended(self, how: str, reason: str = "") -> None:
        self.view()
        super().ended(how, reason)
