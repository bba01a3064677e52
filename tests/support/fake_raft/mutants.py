"""Mutants of the Raft simulator. Each function injects one plausible bug with :class:`pytest.MonkeyPatch`.

The harness is not notified of the bug, so it must detect the bug from the servers' behavior.
"""

from typing import Any

import pytest

from fake_raft import commands, elections, reconfiguration, replication, server
from fake_raft.messages import AppendRequest, Entry, VoteRequest
from fake_raft.process import Process
from fake_raft.state import LEADER, Peer, State

Patch = pytest.MonkeyPatch


# -- elections -----------------------------------------------------------------------------------------------------


def half_elects(patch: Patch) -> None:
    """Elect a leader with the votes of only half of the members."""
    patch.setattr(State, "majority", property(lambda s: max(1, len(s.peers) // 2)))


def votes_twice(patch: Patch) -> None:
    """Let a server vote more than once in a term."""
    original = elections.decide_vote

    def decide_vote(s: State, source: str, request: VoteRequest) -> bool:
        if s.vote not in (None, s.sid):
            s.vote = None
        return original(s, source, request)

    patch.setattr(elections, "decide_vote", decide_vote)


def votes_for_any_log(patch: Patch) -> None:
    """Let a server vote for a candidate whose log is behind its own."""
    original = elections.decide_vote

    def decide_vote(s: State, source: str, request: VoteRequest) -> bool:
        return original(s, source, request._replace(last_term=1 << 30))

    patch.setattr(elections, "decide_vote", decide_vote)


def longer_log_wins(patch: Patch) -> None:
    """Compare logs by length alone when voting, ignoring the last term."""
    original = elections.decide_vote

    def decide_vote(s: State, source: str, request: VoteRequest) -> bool:
        newer = request.last_index >= s.log.end - 1
        return original(s, source, request._replace(last_term=1 << 30 if newer else -1))

    patch.setattr(elections, "decide_vote", decide_vote)


def new_leader_tidies_up(patch: Patch) -> None:
    """Make a new leader truncate the entries after its commit index."""
    original = elections.become_leader

    def become_leader(s: State) -> None:
        if s.log.end - 1 > s.commit >= s.log.start - 1:
            s.log.truncate(s.commit + 1)
            s.log_synced = min(s.log_synced, s.commit)
            s.apply_configuration(s.log.servers())
        original(s)

    patch.setattr(elections, "become_leader", become_leader)


# -- replication ---------------------------------------------------------------------------------------------------


def half_commits(patch: Patch) -> None:
    """Commit an entry once half of the members have it."""
    _patch_commit_rule(patch, lambda s: (list(s.peers.values()), max(1, len(s.peers) // 2)))


def who_answers_is_a_quorum(patch: Patch) -> None:
    """Commit an entry once a majority of the connected servers has it."""

    def select_voters(s: State) -> tuple[list[Peer], int]:
        connected = [peer for peer in s.peers.values() if peer.sid == s.sid or s.route(peer.sid) is not None]
        return connected, len(connected) // 2 + 1

    _patch_commit_rule(patch, select_voters)


def _patch_commit_rule(patch: Patch, select_voters: Any) -> None:
    """Replace the commit rule with a callback that returns the servers to count and the quorum size."""

    def advance_commit_index(s: State) -> None:
        servers, quorum = select_voters(s)
        match_indexes = sorted((peer.match_index for peer in servers), reverse=True)
        if len(match_indexes) < quorum:
            return
        index = min(match_indexes[quorum - 1], s.log.end - 1)
        if index > s.commit and s.log.term_at(index) == s.term and replication.update_commit(s, index):
            replication.send_heartbeats(s)

    patch.setattr(replication, "advance_commit_index", advance_commit_index)


def overwrites_what_it_has(patch: Patch) -> None:
    """Make a follower truncate its log at the first received entry, even if the entries match."""
    original = replication.write_entries

    def write_entries(s: State, first: int, entries: tuple[Entry, ...]) -> None:
        if first < s.log.end and s.log.truncate(first):
            s.apply_configuration(s.log.servers())
        original(s, first, entries)

    patch.setattr(replication, "write_entries", write_entries)


def commits_without_a_match(patch: Patch) -> None:
    """Make a follower adopt the leader's commit index although its log does not match."""
    original = replication.send_append_reply

    def send_append_reply(s: State, source: str, request: AppendRequest, *, ok: bool) -> None:
        if not ok and s.role is not LEADER and request.term == s.term:
            replication.update_commit(s, min(request.commit, s.log.end - 1))
        original(s, source, request, ok=ok)

    patch.setattr(replication, "send_append_reply", send_append_reply)


def deposed_leader_is_obeyed(patch: Patch) -> None:
    """Accept entries from the leader of an earlier term."""

    def append_request(s: State, source: str, request: AppendRequest) -> None:
        if request.term > s.term:
            elections.adopt_term(s, request.term)
        replication.handle_append_request(s, source, request)

    patch.setitem(server.MESSAGE_HANDLERS, AppendRequest, append_request)


# -- client guarantees ------------------------------------------------------------------------------------------------


def answers_before_the_commit(patch: Patch) -> None:
    """Acknowledge a write as soon as it is in the leader's log."""
    original = commands.propose

    def propose(s: State, data: str, eid: str, prereq: str | None, sid: str | None) -> str:
        status = original(s, data, eid, prereq, sid)
        if status == commands.INCOMPLETE:
            commands.complete(s, s.commands[eid], commands.SUCCESS)
        return status

    patch.setattr(commands, "propose", propose)


def serves_before_the_commit(patch: Patch) -> None:
    """Serve rows that are in the log but not yet committed."""
    original = Process.rows

    def rows(self: Process) -> tuple[str, ...] | None:
        served = original(self)
        if served is None:
            return None
        log = self._state.log
        ahead = log.slice(max(self._state.applied + 1, log.start), log.end)
        return (*served, *(entry.data for entry in ahead if entry.data is not None))

    patch.setattr(Process, "rows", rows)


# -- members -------------------------------------------------------------------------------------------------------


def ghost_is_replaced(patch: Patch) -> None:
    """Replace a member in a single configuration change when a new server joins from the same address."""
    original = reconfiguration.propose_configuration

    def change(s: State, peers: dict[str, Peer]) -> None:
        new = [peer for sid, peer in peers.items() if sid not in s.peers]
        addresses = {peer.address for peer in new}
        kept = {sid: peer for sid, peer in peers.items() if peer in new or peer.address not in addresses}
        original(s, kept)

    patch.setattr(reconfiguration, "propose_configuration", change)
