"""Search a bounded model of Raft membership changes for the shortest violation, or prove that there is none.

The search is breadth-first over :class:`harness.model_checker.model.MembershipModel`.
``docs/explanation/model-checker.md`` describes its coverage.
"""

from __future__ import annotations

import time
from array import array
from dataclasses import dataclass, field
from hashlib import blake2b

from harness.model_checker.counterexample import CounterexampleAction, describe_steps
from harness.model_checker.model import SAFETY, Bounds, MembershipModel, ModelTransition, Property, Rules, State
from harness.util.state_search import Explorer

OVSDB = Rules()
"""The rules that ovsdb-server follows."""
GATED = Rules(own_term_gate=True)
"""OVSDB's rules, with an operator who starts no change until the leader has committed an entry in its own term."""

DEFAULT_BOUNDS = Bounds()


@dataclass(frozen=True, slots=True)
class Certificate:
    """The result of a search that found no violation of ``checked_properties`` within ``bounds``. It is a proof if
    ``unexplored_states`` is 0.

    Attributes:
        states: The number of states found. States that differ only in server names count once.
        transitions: The number of transitions followed.
        depth: The number of actions needed to reach the most distant state.
        unexplored_states: The number of states found but not explored because of the state limit.
        digest: A hash of the states. Unlike ``cpu_seconds``, it is the same in every process.
    """

    rules: Rules
    bounds: Bounds
    checked_properties: tuple[Property, ...]
    states: int
    transitions: int
    depth: int
    unexplored_states: int
    digest: str
    cpu_seconds: float = field(compare=False)

    @property
    def is_complete(self) -> bool:
        """Whether the search explored every state, which makes the result a proof."""
        return self.unexplored_states == 0


@dataclass(frozen=True, slots=True)
class Violation:
    """A counterexample: a shortest sequence of ``actions`` that violates a property.

    ``broken`` is the violated property, and ``judged`` lists all properties that were checked. No shorter sequence
    violates any of them. ``states`` is the number of states that the search had found when it stopped.
    """

    rules: Rules
    bounds: Bounds
    judged: tuple[Property, ...]
    broken: Property
    actions: tuple[CounterexampleAction, ...]
    states: int
    cpu_seconds: float = field(compare=False)


def explore(
    rules: Rules = OVSDB,
    bounds: Bounds = DEFAULT_BOUNDS,
    judged: tuple[Property, ...] = SAFETY,
    *,
    limit: int | None = None,
) -> Certificate | Violation:
    """Search the model's states breadth-first for a violation of one of the properties in ``judged``.

    The search stays within ``bounds``, and stops early once it has found ``limit`` states. Return the shortest
    violation, or a :class:`Certificate` if none is found. Raise ValueError for invalid bounds or rules.
    """
    started, model = time.process_time(), MembershipModel(rules, bounds, judged)
    explorer = Explorer(model.canonical_state(model.initial_state()))
    transitions = depth = unexplored = 0
    for number, (state, depth) in enumerate(explorer):
        if limit is not None and len(explorer.known) >= limit:
            unexplored = len(explorer.known) - number
            break
        for step in model.transitions_from(state):
            transitions += 1
            if step.broken is not None:
                actions = describe_steps(model, _rebuild_steps(model, explorer.path_to(state), step.broken))
                spent = time.process_time() - started
                return Violation(rules, bounds, judged, step.broken, actions, len(explorer.known), spent)
            explorer.add(model.canonical_state(step.state), depth + 1, state)
    digest = blake2b(digest_size=16)
    for state in explorer.known:
        digest.update(array("l", state).tobytes())
    statistics = len(explorer.known), transitions, depth, unexplored, digest.hexdigest(), time.process_time() - started
    return Certificate(rules, bounds, judged, *statistics)


def _rebuild_steps(model: MembershipModel, path: list[State], violated_property: Property) -> list[ModelTransition]:
    """Return the transitions that follow the states in ``path`` and then violate ``violated_property``.

    The search renames the servers in every state to merge symmetric states. The path is therefore replayed from the
    initial state, so that each server keeps one name throughout.
    """
    state, steps = model.initial_state(), []
    for target in path[1:]:
        steps.append(
            next(step for step in model.transitions_from(state) if model.canonical_state(step.state) == target)
        )
        state = steps[-1].state
    return [*steps, next(step for step in model.transitions_from(state) if step.broken == violated_property)]
