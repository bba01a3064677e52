"""The states and transitions of an abstract model of Raft membership changes.

**Terms are sequential.** A server's term never decreases, and its actions in one term do not depend on any action in a
later term. Every execution can therefore be reordered by term without changing any server's actions or final log. The
model explores only such executions, with one leader acting at a time. Two concurrent leaders appear as one acting after
the other. This keeps the search small.

**There are no messages.** A leader replicates entries to a server in one atomic step that covers the request, its
delivery and the reply. A server that receives nothing may be partitioned, slow or down. A crash and restart with an
intact disk is equivalent to a partition, so crashes matter only for rules that depend on which servers are alive.

**The commit index is known.** A server is assumed to know which of its entries are committed, because its leader could
have notified it. Knowing less would only prevent changes, except as described for :attr:`Rules.in_force`.
"""

from dataclasses import dataclass
from enum import StrEnum
from itertools import combinations, groupby, permutations, product
from typing import NamedTuple

from bench.model_checker.logs import CHANGE, NO_OP, WRITE, LogStore, all_renamings


class Property(StrEnum):
    """The properties to check. The values are their IDs for ``ovnswap explain``."""

    ONE_LEADER = "S1"
    """Each term has at most one leader."""
    COMPLETENESS = "S5"
    """Every later leader's log has the committed entries."""
    STATE_MACHINE = "S6"
    """No two different entries are committed at one index."""
    QUORUM_KEPT = "P1"
    """No configuration change causes a loss of quorum."""


SAFETY = (Property.ONE_LEADER, Property.COMPLETENESS, Property.STATE_MACHINE)


@dataclass(frozen=True, slots=True)
class Rules:
    """The rules that servers follow. The defaults match OVSDB (ovsdb/raft.c)."""

    own_term_gate: bool = False
    """S11: a leader must commit an entry in its own term before changing the configuration. OVSDB lacks this rule."""
    strict: bool = False
    """A change is refused if the new configuration would have no quorum, as in etcd. OVSDB lacks this rule."""
    single_change: bool = True
    """A leader starts no change while its log has an uncommitted configuration."""
    change_size: int = 1
    """The maximum number of servers that one change can add or remove."""
    in_force: str = "append"
    """When a new configuration takes effect: on "append" to the log, or on "commit".

    With "commit", a candidate may not have learned of a commit, so it may use any earlier configuration in its log.
    """
    own_term_commit: bool = True
    """A leader counts replicas only for entries of its own term. Earlier entries are committed along with those."""
    log_check: bool = True
    """A server votes only for a candidate whose log is at least as up to date as its own."""
    longer_wins: bool = False
    """The longer of two logs is considered more up to date, regardless of its last term."""
    counts_joiners: bool = False
    """A server that is still catching up, and is not yet in any configuration, counts as a replica."""
    answers_early: bool = False
    """A server acknowledges an entry before it is durable, so a power loss can discard a replica that was counted.

    Without this rule, losing an unacknowledged entry is equivalent to never receiving it.
    """


@dataclass(frozen=True, slots=True)
class Bounds:
    """The limits of the search.

    Attributes:
        members: The number of servers in the initial configuration.
        spares: The number of additional servers that can be added.
        terms: The maximum number of elections.
        changes: The maximum number of configuration changes in a log.
        writes: The maximum number of client writes in a log.
        entries: The maximum length of a log, including each leader's no-op but not the initial snapshot.
        crashes: The maximum number of servers that fail permanently.
    """

    members: int = 4
    spares: int = 0
    terms: int = 3
    changes: int = 2
    writes: int = 0
    entries: int = 6
    crashes: int = 0

    def __post_init__(self) -> None:
        if self.members < 1 or min(self.spares, self.terms, self.changes, self.writes, self.entries, self.crashes) < 0:
            raise ValueError(f"members must be at least 1, and no bound can be negative: {self}")

    @property
    def servers(self) -> int:
        return self.members + self.spares


type State = tuple[int, ...]
"""A model state, which is a tuple of integers indexed by the constants below.

- ``COMMITTED``: the longest committed log.
- ``LEADER``: the leader of the current term, or -1 if there is none.
- ``VOTERS`` and ``VOTES_NEEDED``: the servers that could have voted for it, and the number of votes it needed.
- ``RECEIVERS``: the servers that have received entries in this term.
- ``DOWN``: the crashed servers.
- ``FIRST_LOG`` onward: each server's log.

Sets of servers are bit masks, and logs are numbers in a ``LogStore``.
"""

COMMITTED, LEADER, VOTERS, VOTES_NEEDED, RECEIVERS, DOWN, FIRST_LOG = range(7)


class MoveKind(StrEnum):
    ELECT = "elect"
    RIVAL = "elect a second leader"
    WRITE = "write"
    CHANGE = "change"
    HAND = "hand over"
    LOSE = "lose power"
    COMMIT = "commit"
    CRASH = "crash"


class Move(NamedTuple):
    """One action of one server.

    Attributes:
        other: The server that receives entries.
        number: A term, or the length of a log including the snapshot.
        members: The configuration that the server uses to count a majority.
        mask: The possible voters in an election, or the previous configuration in a change.
    """

    kind: MoveKind
    server: int
    other: int = -1
    number: int = 0
    members: int = 0
    mask: int = 0


class ModelTransition(NamedTuple):
    """A move, the resulting state, and the property that the move violates, if any."""

    move: Move
    state: State
    broken: Property | None = None


def majority(mask: int) -> int:
    return mask.bit_count() // 2 + 1


class MembershipModel:
    """The states and transitions of a Raft cluster that follows ``rules`` and stays within ``bounds``.

    ``judged`` lists the properties to check. Unless it includes :attr:`Property.ONE_LEADER`, the model never elects a
    second leader in a term, and does not track the votes needed to detect one.
    """

    def __init__(self, rules: Rules, bounds: Bounds, judged: tuple[Property, ...] = SAFETY) -> None:
        self.rules, self.bounds, self.properties = rules, bounds, judged
        self.servers = range(bounds.servers)
        self.logs = LogStore(bounds.servers)
        self._tracks_second_leaders = Property.ONE_LEADER in judged
        self._renamings = all_renamings(self.logs)

    def initial_state(self) -> State:
        """Return the initial state, in which all servers have the same log. Spares are not in its configuration."""
        log = self.logs.root((1 << self.bounds.members) - 1)
        return (log, -1, 0, 0, 0, 0, *(log for _ in self.servers))

    def transitions_from(self, state: State) -> list[ModelTransition]:
        """Return all transitions from ``state``, in a deterministic order."""
        transitions: list[ModelTransition] = []
        leader, down = state[LEADER], state[DOWN]
        if leader >= 0 and not down >> leader & 1:
            self._add_leader_moves(state, leader, transitions)
        if leader >= 0 and self.rules.answers_early:
            # A follower that received entries in this term loses power, which discards the last of them.
            logs, term = self.logs, self.logs.terms[state[FIRST_LOG + leader]][-1]
            for server in self.servers:
                path = logs.path[state[FIRST_LOG + server]]
                if server != leader and logs.terms[path[-1]][-1] == term and not state[DOWN] >> server & 1:
                    transitions.append(ModelTransition(Move(MoveKind.LOSE, server), with_log(state, server, path[-2])))
        self._add_elections(state, transitions)
        if leader >= 0 and self._tracks_second_leaders:
            self._add_second_leaders(state, leader, transitions)
        if down.bit_count() < self.bounds.crashes:
            for server in self.servers:
                if not down >> server & 1:
                    after = (*state[:DOWN], down | 1 << server, *state[FIRST_LOG:])
                    transitions.append(ModelTransition(Move(MoveKind.CRASH, server), after))
        return transitions

    # -- elections --------------------------------------------------------------------------------------------------

    def _effective_configurations(self, log: int, committed: int, *, candidate: bool = False) -> tuple[int, ...]:
        """Return the configurations that a server with ``log`` may use to count a majority.

        There is normally one. If configurations take effect on commit, a candidate may use any committed configuration
        in its log, because it may not know of the later commits.
        """
        configurations = self.logs.configurations[log]
        if self.rules.in_force == "append":
            return (configurations[-1],)
        known = configurations[: max(1, self.logs.common_prefix_length(log, committed))]
        return tuple(dict.fromkeys(known)) if candidate else (known[-1],)

    def _winnable_elections(self, state: State) -> list[tuple[int, int, int]]:
        """Return (candidate, configuration, possible voters) for each candidacy that can win an election."""
        logs, down, candidacies = self.logs, state[DOWN], []
        server_logs = state[FIRST_LOG:]
        terms = [0 if self.rules.longer_wins else logs.terms[log][-1] for log in server_logs]
        recency = [(term, len(logs.path[log])) for term, log in zip(terms, server_logs, strict=True)]
        for server in self.servers:
            if down >> server & 1:
                continue
            willing = 0
            for voter in self.servers:
                if not down >> voter & 1 and (not self.rules.log_check or recency[voter] <= recency[server]):
                    willing |= 1 << voter
            for members in self._effective_configurations(server_logs[server], state[COMMITTED], candidate=True):
                if members >> server & 1 and (willing & members).bit_count() >= majority(members):
                    candidacies.append((server, members, willing & members))
        return candidacies

    def _add_elections(self, state: State, transitions: list[ModelTransition]) -> None:
        """Add the transitions that start the next term by electing a leader, which appends its no-op."""
        logs, committed, leader = self.logs, state[COMMITTED], state[LEADER]
        term = logs.terms[state[FIRST_LOG + leader]][-1] + 1 if leader >= 0 else 1
        if term > self.bounds.terms:
            return
        for server, members, voters in self._winnable_elections(state):
            log = state[FIRST_LOG + server]
            if len(logs.path[log]) > self.bounds.entries:
                continue
            complete = logs.common_prefix_length(log, committed) == len(logs.path[committed])
            server_logs = list(state[FIRST_LOG:])
            server_logs[server] = logs.append(log, term, NO_OP)
            poll = (voters, majority(members)) if self._tracks_second_leaders else (0, 0)
            broken = Property.COMPLETENESS if not complete and Property.COMPLETENESS in self.properties else None
            after = (committed, server, *poll, 0, state[DOWN], *server_logs)
            transitions.append(
                ModelTransition(Move(MoveKind.ELECT, server, number=term, members=members, mask=voters), after, broken)
            )

    def _add_second_leaders(self, state: State, leader: int, transitions: list[ModelTransition]) -> None:
        """Add the transitions that elect a second leader in the current term.

        A server votes once per term, so this requires two disjoint majorities: one for each leader.
        """
        term = self.logs.terms[state[FIRST_LOG + leader]][-1]
        for server, members, voters in self._winnable_elections(state):
            if server == leader or state[RECEIVERS] >> server & 1:
                continue
            first, second = state[VOTERS] & ~(1 << server), voters & ~(1 << leader)
            missing = max(0, state[VOTES_NEEDED] - (first & ~second).bit_count())
            missing += max(0, majority(members) - (second & ~first).bit_count())
            if missing <= (first & second).bit_count():
                move = Move(MoveKind.RIVAL, server, number=term, members=members, mask=voters)
                transitions.append(ModelTransition(move, state, Property.ONE_LEADER))

    # -- leader actions -----------------------------------------------------------------------------------------------

    def _add_leader_moves(self, state: State, leader: int, transitions: list[ModelTransition]) -> None:
        logs, log = self.logs, state[FIRST_LOG + leader]
        path = logs.path[log]
        committed_length = logs.common_prefix_length(log, state[COMMITTED])
        (members,) = self._effective_configurations(log, state[COMMITTED])
        if not members >> leader & 1 and logs.last_change[log] < committed_length:
            return  # The leader has left, because its own removal is committed.
        if len(path) <= self.bounds.entries:
            if logs.writes[log] < self.bounds.writes:
                after = with_log(state, leader, logs.append(log, logs.terms[log][-1], WRITE))
                transitions.append(ModelTransition(Move(MoveKind.WRITE, leader), after))
            if logs.changes[log] < self.bounds.changes and self._can_change(log, committed_length):
                self._add_changes(state, leader, transitions)
        self._add_replications(state, leader, members, transitions)
        self._add_commit(state, leader, members, committed_length, transitions)

    def _can_change(self, log: int, committed_length: int) -> bool:
        if self.rules.single_change and self.logs.last_change[log] >= committed_length:
            return False
        terms = self.logs.terms[log]
        return not self.rules.own_term_gate or (committed_length > 0 and terms[committed_length - 1] == terms[-1])

    def _add_changes(self, state: State, leader: int, transitions: list[ModelTransition]) -> None:
        """Add the transitions in which the leader starts a configuration change.

        Catching up is not modeled separately: an added server immediately receives a copy of the leader's log.
        """
        logs, log, down = self.logs, state[FIRST_LOG + leader], state[DOWN]
        old = logs.configurations[log][-1]
        for size in range(1, self.rules.change_size + 1):
            for changed in combinations(self.servers, size):
                new = old ^ sum(1 << server for server in changed)
                added = new & ~old
                alive = (new & ~down).bit_count() >= majority(new)
                if not new or added & down or (self.rules.strict and not alive):
                    continue
                server_logs = list(state[FIRST_LOG:])
                for server in changed:
                    if added >> server & 1:
                        server_logs[server] = log
                server_logs[leader] = logs.append(log, logs.terms[log][-1], CHANGE, new)
                receivers = (state[RECEIVERS] | added) if self._tracks_second_leaders else 0
                after = (*state[:RECEIVERS], receivers, down, *server_logs)
                was_alive = (old & ~down).bit_count() >= majority(old)
                lost = was_alive and not alive and Property.QUORUM_KEPT in self.properties
                broken = Property.QUORUM_KEPT if lost else None
                transitions.append(ModelTransition(Move(MoveKind.CHANGE, leader, members=new, mask=old), after, broken))

    def _add_replications(self, state: State, leader: int, members: int, transitions: list[ModelTransition]) -> None:
        """Add the transitions that replicate a prefix of the leader's log, replacing any conflicting entries."""
        logs, log = self.logs, state[FIRST_LOG + leader]
        path, reach = logs.path[log], members | logs.configurations[log][-1] | self.joinable_servers_mask(log)
        for server in self.servers:
            if server == leader or not (reach & ~state[DOWN]) >> server & 1:
                continue
            common = logs.common_prefix_length(state[FIRST_LOG + server], log)
            for length in range(len(path), common, -1):
                after = with_log(state, server, path[length - 1])
                if self._tracks_second_leaders:
                    after = (*after[:RECEIVERS], after[RECEIVERS] | 1 << server, *after[DOWN:])
                transitions.append(ModelTransition(Move(MoveKind.HAND, leader, server, length), after))

    def _add_commit(
        self, state: State, leader: int, members: int, committed_length: int, transitions: list[ModelTransition]
    ) -> None:
        """Add the transition that commits the highest entry which the leader counts on a majority of servers."""
        logs, log = self.logs, state[FIRST_LOG + leader]
        path, terms, committed = logs.path[log], logs.terms[log], state[COMMITTED]
        counted = members | self.joinable_servers_mask(log)
        replicated = [logs.common_prefix_length(state[FIRST_LOG + s], log) for s in self.servers if counted >> s & 1]
        length = sorted(replicated, reverse=True)[majority(members) - 1]
        if length <= committed_length or (self.rules.own_term_commit and terms[length - 1] != terms[-1]):
            return
        move = Move(MoveKind.COMMIT, leader, number=length, members=members)
        if committed_length < len(logs.path[committed]):
            broken = Property.STATE_MACHINE if Property.STATE_MACHINE in self.properties else None
            transitions.append(ModelTransition(move, state, broken))
        else:
            transitions.append(ModelTransition(move, (path[length - 1], *state[LEADER:])))

    def joinable_servers_mask(self, log: int) -> int:
        """Return a bit mask of the servers that may be catching up, because no configuration in ``log`` includes them.

        The mask is empty unless :attr:`Rules.counts_joiners` is set.
        """
        if not self.rules.counts_joiners:
            return 0
        joiners = (1 << self.bounds.servers) - 1
        for members in self.logs.configurations[log]:
            joiners &= ~members
        return joiners

    # -- symmetry reduction ---------------------------------------------------------------------------------------

    def canonical_state(self, state: State) -> State:
        """Rename the servers so that states which differ only in server names become equal."""
        logs = self.logs
        server_logs = state[FIRST_LOG:]
        rows = [logs.signatures[log] for log in server_logs]
        base = logs.signatures[state[COMMITTED]]
        leader, voters, receivers, down = state[LEADER], state[VOTERS], state[RECEIVERS], state[DOWN]
        columns = [[row[s] for row in rows] for s in self.servers]
        signatures = [
            (
                rows[s][s],
                base[s],
                (s == leader) | (voters >> s & 1) << 1 | (receivers >> s & 1) << 2 | (down >> s & 1) << 3,
                *sorted(columns[s]),
            )
            for s in self.servers
        ]
        order = sorted(self.servers, key=signatures.__getitem__)
        groups = [list(group) for _, group in groupby(order, signatures.__getitem__)]
        if len(groups) == len(order):
            return self._rename_servers(state, tuple(order))
        # Servers with equal signatures have no defined order, so try each order and keep the smallest state. One order
        # is enough if they also have the same log and appear alike in every log.
        choices = [
            [tuple(group)]
            if all(server_logs[s] == server_logs[group[0]] and columns[s] == columns[group[0]] for s in group)
            else list(permutations(group))
            for group in groups
        ]
        return min(self._rename_servers(state, tuple(s for part in parts for s in part)) for parts in product(*choices))

    def _rename_servers(self, state: State, order: tuple[int, ...]) -> State:
        renaming = self._renamings[order]
        log, mask = renaming.log, renaming.mask
        return (
            log(state[COMMITTED]),
            renaming.server[state[LEADER]],
            mask[state[VOTERS]],
            state[VOTES_NEEDED],
            mask[state[RECEIVERS]],
            mask[state[DOWN]],
            *[log(state[FIRST_LOG + server]) for server in order],
        )


def with_log(state: State, server: int, log: int) -> State:
    index = FIRST_LOG + server
    return (*state[:index], log, *state[index + 1 :])
