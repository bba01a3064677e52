"""Detect an idle cluster, in which the next write is certain to succeed."""

from __future__ import annotations

from fake_raft.process import Process
from fake_raft.state import FOLLOWER, LEADER, State


def at_rest(process: Process) -> bool:
    """Return whether ``process`` is the leader of an idle quorum.

    The leader and all connected servers must have the same data and no pending work. The next write then commits
    immediately, unless a link or disk fault prevents it.
    """
    s = process.idle_state
    if s is None or not _leads(s):
        return False
    followers = 0
    for peer in s.others:
        way = s.route(peer.sid)
        near = process.ends.get(way.id) if way is not None else None
        if near is None or not near.open:
            continue
        f = near.peer.owner.idle_state
        if f is None or not _follows(f, s):
            return False
        followers += 1
    return followers >= len(s.peers) // 2


def _leads(s: State) -> bool:
    """Return whether the server is a leader that has committed everything and has no pending requests."""
    return (
        s.role is LEADER
        and not (s.leaving or s.joining or s.left or s.died or s.tend or s.out)
        and not (s.adding or s.waiters or s.commands)
        and s.removing is None
        and s.commit == s.applied == s.log_synced == s.log.end - 1
        and s.applied_eid == s.log.eid()
        and s.synced_term >= s.term
    )


def _follows(f: State, s: State) -> bool:
    """Return whether ``f`` is an idle follower that is fully up to date with the leader ``s``."""
    return (
        f.role is FOLLOWER
        and f.leader == s.sid
        and f.term == s.term
        and not (f.leaving or f.joining or f.left or f.died or f.tend or f.out)
        and not (f.waiters or f.commands)
        and f.commit == f.applied == f.log_synced == f.log.end - 1 == s.commit
        and f.applied_eid == s.applied_eid
        and f.log.term_at(f.commit) == s.log.term_at(s.commit)
        and f.synced_term >= f.term
    )
