"""Tests that the catalogue detects plausible bugs injected into the Raft simulator."""

import dataclasses
from collections.abc import Callable
from typing import Any

import pytest

from fake_raft import elections, links, membership, process, reconfiguration, replication, startup
from fake_raft.disk import NoteRecord
from fake_raft.messages import AppendRequest, Entry
from fake_raft.process import EFFECT_HANDLERS, Process
from fake_raft.server import ElectionTimerArmed
from fake_raft.state import COMMITTING, LEADER, STABLE, RequestElectionJitter, State
from tests.support.conformance.catalogue import CASES, recorded
from tests.support.conformance.catalogue.compare import check_simulator, find_difference

pytestmark = pytest.mark.slow

Patch = pytest.MonkeyPatch
BY_NAME = {case.name: case for case in CASES}


def random_part_scaled_with_the_timer(patch: Patch) -> None:
    def choose_jitter(self: Any, effect: RequestElectionJitter) -> None:
        jitter = (self._choices.choose("election jitter", 1000) + self._stagger) % 1000
        self._handle_event(ElectionTimerArmed(jitter * effect.base // 1000))

    patch.setitem(EFFECT_HANDLERS, RequestElectionJitter, choose_jitter)


def removed_server_gets_the_entry(patch: Patch) -> None:
    def change(s: State, peers: Any) -> None:
        removed = [peer for sid, peer in s.peers.items() if sid not in peers]
        s.set_peers(peers)
        entry = Entry(s.term, servers=s.servers)
        index = elections.propose(s, entry)
        for peer in removed:
            s.send(peer.sid, AppendRequest(s.term, index - 1, s.log.term_at(index - 1), s.commit, (entry,)))

    patch.setattr(reconfiguration, "propose_configuration", change)


def kick_that_would_stall_is_refused(patch: Patch) -> None:
    original = membership.remove_server

    def remove(s: State, target: str, requester: str | None) -> str:
        remaining = [sid for sid in s.peers if sid != target]
        alive = sum(1 for sid in remaining if sid == s.sid or s.route(sid) is not None)
        return "no quorum" if 2 * alive <= len(remaining) else original(s, target, requester)

    patch.setattr(membership, "remove_server", remove)


def second_change_is_refused(patch: Patch) -> None:
    original = membership.remove_server

    def remove(s: State, target: str, requester: str | None) -> str:
        return "in progress" if s.log.has_config_after(s.commit) else original(s, target, requester)

    patch.setattr(membership, "remove_server", remove)


def voters_check_membership(patch: Patch) -> None:
    original = elections.decide_vote
    patch.setattr(
        elections, "decide_vote", lambda s, source, rq: (not s.peers or source in s.peers) and original(s, source, rq)
    )


def joiners_do_not_vote(patch: Patch) -> None:
    original = elections.decide_vote
    patch.setattr(elections, "decide_vote", lambda s, source, rq: not s.joining and original(s, source, rq))


def leader_never_steps_down(patch: Patch) -> None:
    original = elections.handle_timeout
    patch.setattr(elections, "handle_timeout", lambda s: s.reset_election() if s.role is LEADER else original(s))


def kicked_leader_transfers_leadership(patch: Patch) -> None:
    original = membership.remove_server

    def remove(s: State, target: str, requester: str | None) -> str:
        if target == s.sid:
            elections.transfer_leadership(s, 0)
        return original(s, target, requester)

    patch.setattr(membership, "remove_server", remove)


def only_server_requires_matching_kick_argument(patch: Patch) -> None:
    original = membership.match_server

    def match(s: State, text: str) -> str | None:
        sid = original(s, text)
        return sid if sid is not None and (sid.startswith(text) or s.peers[sid].address == text) else None

    patch.setattr(membership, "match_server", match)


def upper_case_matches(patch: Patch) -> None:
    original = membership.match_server
    patch.setattr(membership, "match_server", lambda s, text: original(s, text.lower()))


def last_server_may_not_leave(patch: Patch) -> None:
    original = membership.leave
    patch.setattr(membership, "leave", lambda s, *more: original(s, *more) if len(s.peers) > 1 else "last server")


def joiner_waits_for_the_commit(patch: Patch) -> None:
    original = membership.add_server

    def add(s: State, source: str, request: Any) -> None:
        peer = s.peers.get(source)
        if peer is None or peer.phase != COMMITTING:
            original(s, source, request)

    from fake_raft.messages import AddServer
    from fake_raft.server import MESSAGE_HANDLERS

    patch.setitem(MESSAGE_HANDLERS, AddServer, add)


def left_file_is_opened(patch: Patch) -> None:
    original = startup.replay
    patch.setattr(startup, "replay", lambda s, n, record: isinstance(record, NoteRecord) or original(s, n, record))


def joiner_with_a_snapshot_still_joins(patch: Patch) -> None:
    original = replication.rewrite_file

    def rewrite(s: State) -> None:
        original(s)
        if s.joining:
            last = s.out.pop()
            header = dataclasses.replace(last.header, joining=True, remotes=tuple(s.remotes))  # type: ignore[union-attr]
            s.out.append(last._replace(header=header))  # type: ignore[call-arg,union-attr]

    patch.setattr(replication, "rewrite_file", rewrite)


def timer_changes_at_append(patch: Patch) -> None:
    original = membership.change_timer

    def change(s: State, value: int) -> tuple[int, str]:
        reply = original(s, value)
        if s.timer_new is not None:
            s.timer, s.timer_new = s.timer_new, None
        return reply

    patch.setattr(membership, "change_timer", change)


def messages_from_other_clusters_are_accepted(patch: Patch) -> None:
    patch.setattr(links, "accept_message", lambda s, connection, envelope, message: True)


def phases_are_cleared_on_step_down(patch: Patch) -> None:
    original = elections.become_follower

    def become(s: State) -> None:
        original(s)
        for peer in s.peers.values():
            peer.phase = STABLE

    patch.setattr(elections, "become_follower", become)


def reads_need_a_leader(patch: Patch) -> None:
    original = Process.can_serve_reads.fget
    assert original is not None
    patch.setattr(Process, "can_serve_reads", property(lambda self: original(self) and self._state.leader is not None))


def compaction_moves_leadership(patch: Patch) -> None:
    original = process.Process.compact

    def compact(self: Process) -> object:
        self.transfer_leadership()
        return original(self)

    patch.setattr(Process, "compact", compact)


def match_index_is_lowered(patch: Patch) -> None:
    original = replication.catch_up

    def catch_up(s: State, peer: Any) -> None:
        peer.match_index = min(peer.match_index, max(peer.next_index - 1, 0))
        original(s, peer)

    patch.setattr(replication, "catch_up", catch_up)


def committed_entries_are_never_truncated(patch: Patch) -> None:
    """Stop a server from truncating committed entries."""
    original = replication.write_entries

    def write(s: State, first: int, entries: tuple[Entry, ...]) -> None:
        for offset, entry in enumerate(entries):
            index = first + offset
            if index <= s.commit and index < s.log.end and s.log.term_at(index) != entry.term:
                return
        original(s, first, entries)

    patch.setattr(replication, "write_entries", write)


def restarted_server_assumes_previous_leader(patch: Patch) -> None:
    """Make a restarted server behave as if it had already had a leader."""
    original = startup.open_file

    def open_file(disk: Any, profile: Any) -> State:
        s = original(disk, profile)
        s.had_leader = True
        return s

    from fake_raft import server

    patch.setattr(server, "open_file", open_file)


MUTANTS: tuple[tuple[Callable[[Patch], None], str], ...] = (
    (random_part_scaled_with_the_timer, "timeouts-spread-over-a-second"),
    (removed_server_gets_the_entry, "K4"),
    (kick_that_would_stall_is_refused, "K4"),
    (second_change_is_refused, "J8-drains"),
    (voters_check_membership, "voters-do-not-ask-who-is-a-member"),
    (joiners_do_not_vote, "R2"),
    (leader_never_steps_down, "candidate"),
    (kicked_leader_transfers_leadership, "K2"),
    (only_server_requires_matching_kick_argument, "K5"),
    (upper_case_matches, "names"),
    (last_server_may_not_leave, "K5"),
    (joiner_waits_for_the_commit, "J8-stranded"),
    (left_file_is_opened, "K1"),
    (joiner_with_a_snapshot_still_joins, "J7"),
    (timer_changes_at_append, "timer-pending"),
    (messages_from_other_clusters_are_accepted, "R3"),
    (phases_are_cleared_on_step_down, "phases-stay"),
    (reads_need_a_leader, "K3"),
    (compaction_moves_leadership, "install-snapshot"),
    (match_index_is_lowered, "what-a-server-once-had-counts"),
    (committed_entries_are_never_truncated, "O1"),
    (restarted_server_assumes_previous_leader, "initially-disconnected"),
)


def find_mismatch(case: str) -> str:
    """Return the mismatch that the case finds in the simulator, or an empty string. An exception counts too."""
    try:
        return check_simulator.__wrapped__(BY_NAME[case], "3.1")
    except (AssertionError, IndexError, KeyError) as error:
        return repr(error)


@pytest.mark.parametrize(("rule", "case"), MUTANTS, ids=[rule.__name__ for rule, _ in MUTANTS])
def test_catalogue_case_detects_simulator_mutant(rule: Callable[[Patch], None], case: str, monkeypatch: Patch) -> None:
    rule(monkeypatch)
    assert find_mismatch(case), "the case did not detect the mutant"


@pytest.mark.parametrize(
    ("rule", "case"),
    [(reads_need_a_leader, "K3"), (kick_that_would_stall_is_refused, "K4"), (upper_case_matches, "names")],
)
def test_mutated_simulator_no_longer_matches_recording_of_real_servers(
    rule: Callable[[Patch], None], case: str, monkeypatch: Patch
) -> None:
    recording, short_case = recorded.load("3.1.0")[case], dataclasses.replace(BY_NAME[case], max_runs=3)
    assert not find_difference(short_case, recording.real, "3.1.0", recording)
    rule(monkeypatch)
    assert "not among 3 runs" in find_difference(short_case, recording.real, "3.1.0", recording)
