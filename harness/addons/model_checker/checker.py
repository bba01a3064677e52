"""A bounded model checker for changes of raft's membership: proves that nothing breaks, or finds the shortest
violation.

Breadth first over :class:`harness.addons.model_checker.model.Model`; the README beside it says what that covers.
"""

from __future__ import annotations

import time
from array import array
from dataclasses import dataclass, field
from hashlib import blake2b

from harness.addons.model_checker.counterexample import Action, told
from harness.addons.model_checker.model import SAFETY, Bounds, Model, Next, Property, Rules, State
from harness.util.state_search import Explorer

OVSDB = Rules()
"""What ovsdb-server does."""
GATED = Rules(own_term_gate=True)
"""OVSDB's rules, with an operator that changes nothing before the leader has committed an entry of its own term."""

DEFAULT = Bounds()


@dataclass(frozen=True, slots=True)
class Certificate:
    """The result of a search that found no violation of ``judged`` within ``bounds``: a proof if ``left`` is 0.

    ``states`` were looked at (states that differ only in the names of servers count once), ``transitions`` followed;
    ``depth`` is the number of actions to the farthest state; ``left`` states were not looked at because of a limit.
    ``digest`` is the same in every process; ``cpu_seconds`` is not.
    """

    rules: Rules
    bounds: Bounds
    judged: tuple[Property, ...]
    states: int
    transitions: int
    depth: int
    left: int
    digest: str
    cpu_seconds: float = field(compare=False)

    @property
    def complete(self) -> bool:
        """Whether this proves anything."""
        return self.left == 0


@dataclass(frozen=True, slots=True)
class Violation:
    """A shortest list of actions that breaks ``broken``: no other of ``judged`` breaks in fewer."""

    rules: Rules
    bounds: Bounds
    judged: tuple[Property, ...]
    broken: Property
    actions: tuple[Action, ...]
    states: int
    cpu_seconds: float = field(compare=False)


def explore(
    rules: Rules = OVSDB, bounds: Bounds = DEFAULT, judged: tuple[Property, ...] = SAFETY, *, limit: int | None = None
) -> Certificate | Violation:
    """Look at every state within ``bounds``, or at ``limit`` of them; nearest first. Raises ValueError for bounds or
    rules that make no sense."""
    started, model = time.process_time(), Model(rules, bounds, judged)
    found = Explorer(model.canonical(model.first()))
    transitions = depth = left = 0
    for number, (state, depth) in enumerate(found):
        if limit is not None and len(found.known) >= limit:
            left = len(found.known) - number
            break
        for step in model.after(state):
            transitions += 1
            if step.broken is not None:
                actions = told(model, _steps(model, found.way(state), step.broken))
                spent = time.process_time() - started
                return Violation(rules, bounds, judged, step.broken, actions, len(found.known), spent)
            found.add(model.canonical(step.state), depth + 1, state)
    digest = blake2b(digest_size=16)
    for state in found.known:
        digest.update(array("l", state).tobytes())
    figures = len(found.known), transitions, depth, left, digest.hexdigest(), time.process_time() - started
    return Certificate(rules, bounds, judged, *figures)


def _steps(model: Model, way: list[State], broken: Property) -> list[Next]:
    """The steps on ``way``, with the servers' names kept from one to the next, and the one that breaks it there."""
    state, steps = model.first(), []
    for target in way[1:]:
        steps.append(next(step for step in model.after(state) if model.canonical(step.state) == target))
        state = steps[-1].state
    return [*steps, next(step for step in model.after(state) if step.broken == broken)]


def replay(violation: Violation) -> Property | None:
    """Do the actions one by one, without the search: returns the property that the last one breaks, or None.

    Raises ValueError for an action that can't happen, or one that comes after a violation.
    """
    model = Model(violation.rules, violation.bounds, violation.judged)
    state, broken = model.first(), None
    for position, action in enumerate(violation.actions):
        possible = [step for step in model.after(state) if action.fits(step.move)]
        if broken is not None or len(possible) != 1:
            raise ValueError(f"action {position + 1} can't happen: {action.text}")
        _, state, broken = possible[0]
    return broken
