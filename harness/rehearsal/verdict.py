"""Judges one rehearsal: watches it by every property of the catalogue, and says how it ended."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import Enum

from harness.cluster import DATABASES, ClusterView
from harness.cluster.client_history import History
from harness.cluster.faults import FaultKind
from harness.cluster.forecast import Forecast
from harness.errors import BadInput, NothingToDo
from harness.executor import LabExecutor, WaitTimeout
from harness.invariants import CATALOGUE, EndState, Grade, Monitor, RunContext, Violation
from harness.procedures.plan import Plan, is_guarded, is_python_procedure
from harness.procedures.request import Wanted
from harness.procedures.steps import Step
from harness.rehearsal.case import Case
from harness.rehearsal.faults import partial_heal
from harness.runner.session import Observer, check_files, end_state, last_copies

CONVERGENCE_TIMEOUT = 600.0
"""Cluster seconds without any fault after which everything must be in order."""

LONGEST_STALL = 18.0
"""The longest stall of writes, in cluster seconds, that a procedure may cause where nothing fails: one election at its
longest, and a client's retries (ovsdb/raft.c)."""

VOID_REASONS = ("nothing was changed by the fault",)
"""The reasons of a void run."""


class Verdict(Enum):
    """How a run ended. DONE and REFUSED are good, UNSAFE and STUCK bad; VOID: the fault had no effect.

    LAID is a bad end that the same fault also brings without a procedure (:mod:`harness.rehearsal.control_run`); it
    counts neither as survived nor as the procedure's failure, and is set afterwards.
    """

    DONE = "done"
    REFUSED = "refused"
    VOID = "void"
    LAID = "laid"
    STUCK = "stuck"
    UNSAFE = "unsafe"


BAD = (Verdict.UNSAFE, Verdict.STUCK)


class Oracle:
    """Watches ``lab`` while ``case`` is run. Tell it how each attempt ended, then ask for the verdict.

    ``left`` are nodes that were left broken: the others are judged, and what is wrong because of the broken ones counts
    as a refusal.
    """

    def __init__(self, case: Case, lab: LabExecutor) -> None:
        self._case = case
        self._lab = lab
        self._before = view = lab.view()
        self._gone, self._come = nodes_of(case.wanted)
        self._members = frozenset(node.address for node in view.labelled())
        self.world = RunContext(
            leaves="".join(_addresses(view, self._gone)) if case.wanted.verb != "recover" else "",
            comes="".join(_addresses(view, self._come)),
            gated=is_guarded(case.wanted.procedure),
            waived=case.wanted.accept_stall,
            forgiven=frozenset(_addresses(view, (*case.spec.down, *(node for _, node in case.spec.begin)))),
        )
        self.world.begins_with(view)
        self.world.set_aside = getattr(lab, "rows_aside", None)
        self.world.last_copies = last_copies(lab, view)
        self.world.copies = getattr(lab, "copies", None)
        self.monitor = Monitor(CATALOGUE, self.world)
        self.observer = Observer(lab, self.monitor)
        self._last = self.reason = ""
        self._changed = False
        self.left: tuple[str, ...] = ()

    def ended(self, how: str, reason: str, acts: int) -> None:
        """One attempt ended (see :meth:`Observer.ended`)."""
        self._last, self.reason = how, reason
        self._changed |= acts > 0
        self.observer.ended(how, reason, acts)

    def verdict(
        self, hits: Sequence[bool], history: History | None, plan: Callable[[], Plan]
    ) -> tuple[Verdict, tuple[str, ...]]:
        """Judge safety first, whatever the end; then whether the run ended well. ``hits`` says for each fault whether
        it had an effect; ``plan`` makes the plan once more (or raises :class:`NothingToDo`)."""
        self.world.hits = list(hits)
        end = replace(self._end(history), tool=check_files(self._lab))
        self.observer.look(end.view)
        empty = self.monitor.at_end(end, (Grade.RUN,)) + self.monitor.broken(Grade.RUN)
        if any(violation.invariant == "M2" for violation in empty):
            return Verdict.VOID, VOID_REASONS
        unsafe = self.monitor.broken(Grade.SAFETY) + self.monitor.at_end(end, (Grade.SAFETY,))
        if unsafe:
            return Verdict.UNSAFE, _words(unsafe)
        led = all(end.view.leader(database) is not None for database in DATABASES)
        spare = Forecast.of(end.view).worst if led else -1
        # Healed nodes have to come to order unless a disk was lost, also if the operator's command was refused.
        demanded = bool(self.left) and not self.world.forgetful and bool(partial_heal.problems(end.view, self.left))
        # Half-way a plan that is granted has to go on.
        with suppress(BadInput):
            demanded |= self._changed and self._case.wanted.given is None and not plan().refusals
        # A Python procedure that gives up partway although no fault was injected has failed.
        demanded |= self._changed and not self._case.hits and is_python_procedure(self._case.wanted.procedure)
        if self._last == "refused" and spare >= 0 and not demanded:  # the reason says what to do
            half = f" (left half done: both databases have a majority, and can spare {spare})" * self._changed
            return Verdict.REFUSED, (self.reason + half,)
        wrong = partial_heal.problems(end.view, self.left) or _words(self._left(end, history))
        if not wrong:
            wrong = _words(empty + self._typed_again(plan))
        if excused := partial_heal.excuses(end.view, self.left, self._case.newcomer, wrong):
            return Verdict.REFUSED, excused
        return (Verdict.STUCK, tuple(wrong)) if wrong else (Verdict.DONE, ())

    def _left(self, end: EndState, history: History | None) -> list[Violation]:
        """What the run should have left behind and has not, and ends that are neither done nor refused."""
        if self._last == "done":
            try:  # the last pod that a probe has killed may still be starting
                self._lab.wait(
                    lambda: not self._disorder(history), CONVERGENCE_TIMEOUT, "what the procedure should have left"
                )
            except WaitTimeout:
                return self.monitor.broken(Grade.ORDER) + self._disorder(history)
            return self.monitor.broken(Grade.ORDER)
        return self.monitor.broken(Grade.ORDER) + self.monitor.at_end(end, (Grade.ORDER,))

    def _disorder(self, history: History | None) -> list[Violation]:
        return self.monitor.at_end(self._end(history), (Grade.ORDER,))

    def _typed_again(self, plan: Callable[[], Plan]) -> list[Violation]:
        """Check that a finished procedure finds nothing more to do when it is planned again. What does the same each
        time is not typed again: a runbook kicks and removes files, and a backup is put back."""
        if self._case.wanted.procedure == "runbook" or self._case.wanted.verb == "restore":
            return []
        try:
            steps = plan().steps
        except NothingToDo:
            return []
        except BadInput as error:
            return [Violation("P10", f"typed again after it was done, it says: {error}")]
        title = self._would(steps, self._lab.view())
        return [Violation("P10", f"typed again after it was done, it would {title}")] if title else []

    def _would(self, steps: Sequence[Step], view: ClusterView) -> str:
        """The title of the first of ``steps`` that would change anything for good, or "". A plan that is typed as it is
        may refuse to begin, and may have steps that later ones undo."""
        begun, given = False, self._case.wanted.given is not None
        for number, step in enumerate(steps, 1):
            if step.idle(view, self._lab.files):
                continue
            if given and not begun and step.blocked(view) is not None:
                return ""
            begun = True
            if not (given and any(step.undo(view) in later.commands(view) for later in steps[number:])):
                return step.title
        return ""

    def _end(self, history: History | None) -> EndState:
        view = self._lab.view()
        deleted = [name for name in self._gone if view.node(name) is None]
        gone = {*_addresses(view, self._gone), *_addresses(self._before, deleted), *self.world.taken_out}
        if self._case.wanted.verb == "recover":  # typed again while a node has no power, a recovery goes on without it
            off = {
                name for _, fault, _ in self._lab.fired() if fault.kind is FaultKind.NODE_DOWN for name in fault.nodes
            }
            gone |= {*_addresses(view, [*off])} - {*view.node_ips}
        expected = (self._members | {*_addresses(view, self._come)}) - gone
        end = end_state(self._lab, history, frozenset(expected), self._gone, self._before)
        rows = {asked: rows for asked, rows in end.rows.items() if asked[1] not in self.left}
        return replace(end, view=partial_heal.seen(end.view, self.left), rows=rows)


def _addresses(view: ClusterView, names: Sequence[str]) -> list[str]:
    return [node.address for name in names if (node := view.node(name)) is not None]


def _words(violations: Sequence[Violation]) -> tuple[str, ...]:
    return tuple(str(violation) for violation in violations)


def nodes_of(wanted: Wanted) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """(nodes that leave, nodes that come in)."""
    match wanted.verb:
        case "remove":
            return (wanted.node,), ()
        case "add" | "readdress":
            return (), (wanted.node,)
        case "recover":
            return wanted.gone, ()
        case "look" | "repair":
            return (), ()
    return (wanted.node,), (wanted.spare,)
