"""An independent reference model of Raft membership changes, for comparison with the optimized model.

It uses no symmetry or ordering reductions. Each server tracks its own term, vote and commit index, and leaders of
different terms can act at any time. The model is slow, so use it only with small bounds.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import combinations

Entry = tuple[int, str, frozenset[int]]
"""A log entry: its term, its kind ("nothing" for a no-op, or "configuration") and its members."""


@dataclass(frozen=True)
class Server:
    log: tuple[Entry, ...]
    term: int = 0
    voted: bool = False
    leads: bool = False
    commit: int = 1
    """The number of entries that this server knows to be committed."""
    acked: tuple[tuple[int, int], ...] = ()
    """On a leader, pairs of a server and the number of entries that it has acknowledged in this term."""

    @property
    def members(self) -> frozenset[int]:
        return next(members for _, kind, members in reversed(self.log) if kind == "configuration")

    @property
    def date(self) -> tuple[int, int]:
        return self.log[-1][0], len(self.log)

    def confirmed(self, server: int) -> int:
        return dict(self.acked).get(server, 0)


@dataclass(frozen=True)
class State:
    servers: tuple[Server, ...]
    committed: tuple[Entry, ...]
    broken: frozenset[str] = frozenset()

    def with_server(self, number: int, server: Server) -> State:
        return replace(self, servers=(*self.servers[:number], server, *self.servers[number + 1 :]))


def initial_state(members: int, spares: int = 0) -> State:
    log = ((0, "configuration", frozenset(range(members))),)
    return State(tuple(Server(log) for _ in range(members + spares)), log)


def quorum(members: frozenset[int]) -> int:
    return len(members) // 2 + 1


def common_prefix_length(a: tuple[Entry, ...], b: tuple[Entry, ...]) -> int:
    length = 0
    while length < min(len(a), len(b)) and a[length] == b[length]:
        length += 1
    return length


# -- transitions, which return None if they are not enabled -----------------------------------------------------------


def elect(now: State, candidate: int, term: int, voters: tuple[int, ...]) -> State | None:
    me = now.servers[candidate]
    if candidate not in me.members or candidate not in voters or not {*voters} <= me.members:
        return None
    if len(voters) < quorum(me.members) or me.term >= term:
        return None
    for voter in voters:
        other = now.servers[voter]
        if other.term > term or (other.term == term and other.voted) or other.date > me.date:
            return None
    broken = now.broken
    if any(other.leads and other.term == term for other in now.servers):
        broken |= {"S1"}
    if common_prefix_length(me.log, now.committed) < len(now.committed):
        broken |= {"S5"}
    for voter in voters:
        now = now.with_server(voter, replace(now.servers[voter], term=term, voted=True, leads=False, acked=()))
    log = (*me.log, (term, "nothing", frozenset()))
    leader = replace(now.servers[candidate], log=log, leads=True, acked=((candidate, len(log)),))
    return replace(now.with_server(candidate, leader), broken=broken)


def replicate(now: State, leader: int, server: int, length: int) -> State | None:
    """Replicate the leader's first ``length`` entries and its commit index.

    Without new entries, this is a heartbeat.
    """
    me, other = now.servers[leader], now.servers[server]
    if not me.leads or other.term > me.term or server == leader or server not in me.members or length > len(me.log):
        return None
    shared = common_prefix_length(me.log, other.log)
    if length < shared or (other.leads and other.term == me.term):
        return None
    log = other.log if length == shared else me.log[:length]
    voted = other.voted if other.term == me.term else False
    commit = max(other.commit, min(me.commit, length))
    now = now.with_server(server, Server(log, me.term, voted, commit=commit))
    acked = dict(me.acked) | {server: max(me.confirmed(server), length)}
    return now.with_server(leader, replace(me, acked=tuple(sorted(acked.items()))))


def change(now: State, leader: int, members: frozenset[int], *, gate: bool) -> State | None:
    me = now.servers[leader]
    if not me.leads or not members or len(members ^ me.members) != 1:
        return None
    if any(kind == "configuration" for _, kind, _ in me.log[me.commit :]):
        return None
    if (gate and me.log[me.commit - 1][0] != me.term) or leader not in me.members:
        return None
    acked = dict(me.acked)
    for joiner in members - me.members:
        other = now.servers[joiner]
        if other.term > me.term or (other.leads and other.term == me.term):
            return None
        voted = other.voted if other.term == me.term else False
        caught_up = Server(
            me.log, me.term, voted, commit=max(me.commit, min(other.commit, common_prefix_length(me.log, other.log)))
        )
        now = now.with_server(joiner, caught_up)
        acked[joiner] = len(me.log)
    log = (*me.log, (me.term, "configuration", members))
    acked[leader] = len(log)
    return now.with_server(leader, replace(me, log=log, acked=tuple(sorted(acked.items()))))


def commit(now: State, leader: int) -> State | None:
    me = now.servers[leader]
    if not me.leads:
        return None
    length = sorted((me.confirmed(member) for member in me.members), reverse=True)[quorum(me.members) - 1]
    if length <= me.commit or me.log[length - 1][0] != me.term:
        return None
    shared = common_prefix_length(me.log[:length], now.committed)
    broken = now.broken | ({"S6"} if shared < min(length, len(now.committed)) else set())
    committed = me.log[:length] if length > len(now.committed) else now.committed
    return replace(now.with_server(leader, replace(me, commit=length)), committed=committed, broken=broken)


# -- exploration ------------------------------------------------------------------------------------------------------


def reachable(members: int, spares: int, terms: int, changes: int, entries: int, *, gate: bool) -> set[State]:
    """Return every state that is reachable within the bounds. States with a violation are not expanded."""
    first = initial_state(members, spares)
    seen, left = {first}, [first]
    while left:
        now = left.pop()
        if now.broken:
            continue
        for after in successor_states(now, terms, changes, entries, gate=gate):
            if after not in seen:
                seen.add(after)
                left.append(after)
    return seen


def successor_states(now: State, terms: int, changes: int, entries: int, *, gate: bool) -> Iterator[State]:
    server_ids = range(len(now.servers))
    for number in server_ids:
        me = now.servers[number]
        has_capacity = len(me.log) <= entries
        successors: list[State | None] = []
        if has_capacity:
            for voters in combinations(sorted(me.members), quorum(me.members)):
                successors += [elect(now, number, term, voters) for term in range(me.term + 1, terms + 1)]
        if me.leads:
            for other in server_ids:
                successors += [replicate(now, number, other, length) for length in range(1, len(me.log) + 1)]
            if has_capacity and sum(kind == "configuration" for _, kind, _ in me.log) <= changes:
                successors += [change(now, number, me.members ^ {other}, gate=gate) for other in server_ids]
            successors.append(commit(now, number))
        yield from (after for after in successors if after is not None)
