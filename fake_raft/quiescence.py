"""Detect an idle cluster, in which the next write is certain to succeed."""

from fake_raft.process import Process
from fake_raft.state import FOLLOWER, LEADER, State


def is_idle_leader(process: Process) -> bool:
    """Return whether ``process`` is the leader of an idle quorum.

    The leader and all connected servers must have the same data and no pending work. The next write then commits
    immediately, unless a link or disk fault prevents it.
    """
    s = process.idle_state
    if s is None or not _is_caught_up_leader(s):
        return False
    followers = 0
    for peer in s.others:
        connection = s.route(peer.sid)
        end = process.ends.get(connection.id) if connection is not None else None
        if end is None or not end.open:
            continue
        follower = end.peer.owner.idle_state
        if follower is None or not _is_caught_up_follower(follower, s):
            return False
        followers += 1
    return followers >= len(s.peers) // 2


def _is_caught_up_leader(s: State) -> bool:
    """Return whether the server is a leader that has committed everything and has no pending requests."""
    return (
        s.role is LEADER
        and not (s.leaving or s.joining or s.left or s.died or s.needs_connection_update or s.out)
        and not (s.adding or s.waiters or s.commands)
        and s.removing is None
        and s.commit == s.applied == s.log_synced == s.log.end - 1
        and s.applied_eid == s.log.eid()
        and s.synced_term >= s.term
    )


def _is_caught_up_follower(follower: State, s: State) -> bool:
    """Return whether ``follower`` is an idle follower that is fully up to date with the leader ``s``."""
    return (
        follower.role is FOLLOWER
        and follower.leader == s.sid
        and follower.term == s.term
        and not (
            follower.leaving
            or follower.joining
            or follower.left
            or follower.died
            or follower.needs_connection_update
            or follower.out
        )
        and not (follower.waiters or follower.commands)
        and follower.commit == follower.applied == follower.log_synced == follower.log.end - 1 == s.commit
        and follower.applied_eid == s.applied_eid
        and follower.log.term_at(follower.commit) == s.log.term_at(s.commit)
        and follower.synced_term >= follower.term
    )
