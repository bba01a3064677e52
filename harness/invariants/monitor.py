"""Check a run against a set of properties on any backend. Violations are detected as the events arrive."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TypeVar

from harness.cluster import ClusterView
from harness.cluster.raft_events import RaftEvent
from harness.invariants.actions import Act, Ending
from harness.invariants.base import EndState, Grade, Property, Violation
from harness.invariants.ghost_state import KINDS
from harness.invariants.run_context import RunContext
from harness.invariants.validity import meant

Hook = Callable[..., None]
P = TypeVar("P", bound=Property)


class Monitor:
    """Dispatches events to ``properties``.

    ``violations`` lists the violations so far, in order. :meth:`at_end` returns the violations in the end state.
    """

    def __init__(self, properties: Sequence[type[Property]], world: RunContext | None = None) -> None:
        self.world = world if world is not None else RunContext()
        self.violations: list[Violation] = []
        self.properties = tuple(kind(self.world, self._broken) for kind in properties)
        self.world.chronicle.hooks = {kind: self._hooks(f"on_{kind}") for kind in KINDS}
        self._look = self._hooks("on_look")
        self._status = self._hooks("on_status")
        self._act = self._hooks("on_act")
        self._answer = self._hooks("on_answer")
        self._ending = self._hooks("on_ending")

    def _hooks(self, name: str) -> tuple[Hook, ...]:
        """Return the method ``name`` of each property that overrides it."""
        takers = (p for p in self.properties if getattr(type(p), name) is not getattr(Property, name))
        return tuple(getattr(p, name) for p in takers)

    def _broken(self, violation: Violation) -> None:
        self.violations.append(violation)
        if violation.invariant.startswith("S") and violation.database is not None:
            self.world.broken_raft.add(violation.database)

    def one(self, kind: type[P]) -> P:
        """Return the property of type ``kind``. Raise StopIteration if this monitor has none."""
        return next(prop for prop in self.properties if isinstance(prop, kind))

    # -- evidence -----------------------------------------------------------------------------------------------

    def raft(self, events: Iterable[RaftEvent]) -> None:
        """Process the records that servers wrote, in order."""
        world, take = self.world, self.world.chronicle.take
        for event in events:
            world.at = event[0]
            take(event)

    def observe(self, view: ClusterView, *, tells_raft: bool = True) -> None:
        """Process a polled view. If ``tells_raft`` is set, also check the Raft properties against its statuses."""
        self.world.at = view.at
        for hook in self._look:
            hook(view)
        if tells_raft:
            for hook in self._status:
                hook(view)

    def act(self, act: Act) -> None:
        """Process a mutation before it is applied."""
        self.world.at = act.at
        for hook in self._act:
            hook(act)

    def answered(self, act: Act, answer: str | None) -> None:
        """Process the response to a mutation. ``answer`` is None if the outcome is unknown."""
        for hook in self._answer:
            hook(act, answer)

    def ended(self, ending: Ending) -> None:
        """Process the end of an attempt."""
        self.world.at = ending.at
        for hook in self._ending:
            hook(ending)

    def at_end(self, end: EndState, grades: Iterable[Grade] = tuple(Grade)) -> list[Violation]:
        """Return the violations of ``grades`` in ``end``. They are not stored, so this can be called repeatedly."""
        wanted = tuple(grades)
        asked = [prop for prop in self.properties if (prop.end_grade or prop.grade) in wanted]
        found = [Violation(prop.id, text) for prop in asked for text in prop.at_end(end)]
        if Grade.SAFETY in wanted:
            found += [Violation(meant(text), f"{db}: {text}", db) for db, text in end.tool.items() if text]
        return found

    def broken(self, grade: Grade) -> list[Violation]:
        """Return the violations of ``grade`` that occurred during the run."""
        of_grade = {prop.id for prop in self.properties if prop.grade is grade}
        return [violation for violation in self.violations if violation.invariant in of_grade]
