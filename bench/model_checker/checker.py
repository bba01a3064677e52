"""Search a bounded model of Raft membership changes for the shortest violation, or prove that there is none.

The search is breadth-first over :class:`bench.model_checker.model.MembershipModel`.
``docs/development.md`` describes its coverage.

A counterexample is described as actions that an operator can read. Servers are named s1, s2 and so on.
"""

import time
from array import array
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from hashlib import blake2b
from itertools import combinations, product

from bench.model_checker.model import (
    FIRST_LOG,
    SAFETY,
    Bounds,
    MembershipModel,
    ModelTransition,
    Move,
    MoveKind,
    Property,
    Rules,
    State,
    majority,
)
from harness.util.state_search import Explorer

OVSDB = Rules()
"""The rules that ovsdb-server follows."""
GATED = Rules(own_term_gate=True)
"""OVSDB's rules, with an operator who starts no change until the leader has committed an entry in its own term."""

DEFAULT_BOUNDS = Bounds()


@dataclass(frozen=True, slots=True)
class CounterexampleAction:
    """One action in a counterexample.

    Attributes:
        members: The configuration that the server uses to count a majority. For a change, this is the new one.
        servers: The participants: the voters, the receiver of entries, the servers added or removed, or the servers
            that have the committed entry.
        length: The resulting length of the relevant log, excluding the snapshot.
    """

    kind: MoveKind
    server: int
    term: int
    members: tuple[int, ...]
    servers: tuple[int, ...] = ()
    length: int = 0

    def matches(self, move: Move) -> bool:
        """Return whether the model's ``move`` corresponds to this action."""
        if (move.kind, move.server) != (self.kind, self.server):
            return False
        if self.kind is MoveKind.HAND:
            return (move.other, move.number - 1) == (self.servers[0], self.length)
        if self.kind is MoveKind.CHANGE:
            return _servers_in_mask(move.members) == self.members
        if self.kind in (MoveKind.ELECT, MoveKind.RIVAL):
            return _servers_in_mask(move.members) == self.members and {*self.servers} <= {*_servers_in_mask(move.mask)}
        return self.kind is not MoveKind.COMMIT or move.number - 1 == self.length

    @property
    def text(self) -> str:
        actor, others = _server_name(self.server), server_names(self.servers)
        if self.kind is MoveKind.ELECT:
            return (
                f"{actor} is elected leader of term {self.term} by {others} "
                f"(its configuration: {server_names(self.members)})"
            )
        if self.kind is MoveKind.RIVAL:
            return (
                f"{actor} is also elected leader of term {self.term} by {others} (its configuration: "
                f"{server_names(self.members)})"
            )
        if self.kind is MoveKind.WRITE:
            return f"{actor} appends a client write as entry {self.length}"
        if self.kind is MoveKind.CHANGE:
            verbs = [f"{'add' if s in self.members else 'remove'} {_server_name(s)}" for s in self.servers]
            return (
                f"{actor} starts to {' and '.join(verbs)}: entry {self.length}, "
                f"configuration {server_names(self.members)}"
            )
        if self.kind is MoveKind.HAND:
            return f"{actor} replicates its log to {others}, up to entry {self.length}"
        if self.kind is MoveKind.COMMIT:
            return (
                f"{actor} commits up to entry {self.length}, which is stored on {others} (configuration: "
                f"{server_names(self.members)})"
            )
        if self.kind is MoveKind.LOSE:
            return (
                f"{actor} loses power before its last entry is on disk, and restarts with a log of length {self.length}"
            )
        return f"{actor} fails permanently"


def _server_name(server: int) -> str:
    return f"s{server + 1}"


def server_names(servers: Sequence[int]) -> str:
    return " ".join(_server_name(server) for server in servers)


def _describe_steps(model: MembershipModel, steps: list[ModelTransition]) -> tuple[CounterexampleAction, ...]:
    """Convert the model's transitions ``steps`` to actions that an operator can read.

    The model records only which servers could have voted in an election, so specific voters are chosen here. If a term
    has two leaders, they get disjoint sets of voters, because a server votes once per term.
    """
    state, election = model.initial_state(), -1
    actions: list[CounterexampleAction] = []
    for position, step in enumerate(steps):
        if step.move.kind is MoveKind.RIVAL:
            pairs = product(_minimal_majorities(steps[election].move), _minimal_majorities(step.move))
            first, second = next((a, b) for a, b in pairs if not any(server in b for server in a))
            actions[election] = _election_action(steps[election].move, first)
            actions.append(_election_action(step.move, second))
        elif step.move.kind is MoveKind.ELECT:
            election = position
            actions.append(_election_action(step.move, next(_minimal_majorities(step.move))))
        else:
            actions.append(_to_action(model, state, step))
        state = step.state
    return tuple(actions)


def _election_action(move: Move, voters: tuple[int, ...]) -> CounterexampleAction:
    return CounterexampleAction(move.kind, move.server, move.number, _servers_in_mask(move.members), voters)


def _minimal_majorities(move: Move) -> Iterator[tuple[int, ...]]:
    """Yield each smallest set of voters that can win the election ``move``. Every set includes the candidate."""
    others = [server for server in _servers_in_mask(move.mask) if server != move.server]
    for chosen in combinations(others, majority(move.members) - 1):
        yield move.server, *chosen


def _to_action(model: MembershipModel, state: State, step: ModelTransition) -> CounterexampleAction:
    move, logs = step.move, model.logs
    log = step.state[FIRST_LOG + move.server]
    term, length, members = logs.terms[log][-1], len(logs.path[log]) - 1, logs.configurations[log][-1]
    servers: tuple[int, ...] = ()
    if move.kind is MoveKind.CHANGE:
        servers = _servers_in_mask(move.members ^ move.mask)
    elif move.kind is MoveKind.HAND:
        servers, length = (move.other,), move.number - 1
    elif move.kind is MoveKind.COMMIT:
        members, length = move.members, move.number - 1
        counted = _servers_in_mask(members | model.joinable_servers_mask(state[FIRST_LOG + move.server]))
        servers = tuple(s for s in counted if logs.common_prefix_length(state[FIRST_LOG + s], log) >= move.number)
    return CounterexampleAction(move.kind, move.server, term, _servers_in_mask(members), servers, length)


def _servers_in_mask(mask: int) -> tuple[int, ...]:
    return tuple(server for server in range(mask.bit_length()) if mask >> server & 1)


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
                actions = _describe_steps(model, _rebuild_steps(model, explorer.path_to(state), step.broken))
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
