"""Scenarios whose results differ between OVS release families (see fake_raft/README.md).

Each scenario runs on a real or simulated backend and returns its observations. ``DIFFERENCES`` lists the allowed values
for each family. The failure corpus refers to scenarios by function name, so do not rename them.
"""

from collections.abc import Callable
from dataclasses import dataclass

from harness.cluster import MemberStatus
from tests.support.conformance.raft_backends import RaftBackend
from tests.support.conformance.raft_helpers import TIMEOUT, Observations, entries, form_cluster, is_member, status

Scenario = Callable[[RaftBackend], Observations]

LONG_TIMEOUT = 60.0
"""Timeout in seconds for events that several failed elections can delay."""


def is_disconnected(backend: RaftBackend, number: int) -> bool:
    return status(backend, number).status.startswith("disconnected")


def common_leader(backend: RaftBackend, numbers: tuple[int, ...]) -> MemberStatus | None:
    """Return the status of the leader that all these servers follow, or None."""
    statuses = [backend.status(n) for n in numbers]
    if any(s is None or not s.has_leader for s in statuses):
        return None
    leaders = [s for s in statuses if s is not None and s.is_leader]
    is_agreed = len(leaders) == 1 and all(s is not None and s.term == leaders[0].term for s in statuses)
    return leaders[0] if is_agreed else None


def wait_for_leader(backend: RaftBackend, *numbers: int) -> MemberStatus:
    """Wait until all these servers follow the same leader, and return its status."""
    leaders: list[MemberStatus] = []

    def has_leader() -> bool:
        leader = common_leader(backend, numbers)
        leaders.extend([leader] if leader else [])
        return bool(leaders)

    assert backend.until(has_leader, LONG_TIMEOUT), "timed out waiting for a common leader"
    return leaders[0]


def zombie(backend: RaftBackend) -> Observations:
    """Restart a server that was removed while it was down, and record its term after about four timeouts."""
    form_cluster(backend, 3)
    backend.kill(3)
    backend.appctl(1, "cluster/kick", backend.sid(3))
    assert backend.until(lambda: not status(backend, 1).uncommitted and len(status(backend, 2).servers) == 2, TIMEOUT)
    backend.start(3)
    assert backend.until(lambda: is_disconnected(backend, 3), TIMEOUT)
    backend.run(5)
    observations: Observations = {"term grew by": min(status(backend, 3).term - 1, 2)}
    observations["leader"] = (status(backend, 1).role, status(backend, 1).term)
    return observations


def isolated_follower(backend: RaftBackend) -> Observations:
    """Isolate a follower for several timeouts. Record its term, and whether it deposes the leader on reconnecting."""
    form_cluster(backend, 3)
    backend.isolate(3)
    assert backend.until(lambda: is_disconnected(backend, 3), TIMEOUT)
    backend.run(4)
    observations: Observations = {"term grew by": min(status(backend, 3).term - 1, 2)}
    observations["meanwhile"] = (status(backend, 1).role, status(backend, 1).term, status(backend, 2).term)
    backend.rejoin(3)
    assert backend.until(lambda: is_member(backend, 3) or not status(backend, 1).is_leader, TIMEOUT)
    observations["leader kept"] = wait_for_leader(backend, 1, 2, 3).term == 1
    return observations


def isolated_leader(backend: RaftBackend) -> Observations:
    """Isolate the leader until it is replaced.

    Record its term, and whether it deposes its successor on reconnecting.
    """
    form_cluster(backend, 3)
    backend.isolate(1)
    assert backend.until(lambda: is_disconnected(backend, 1), TIMEOUT)
    backend.run(4)
    new = wait_for_leader(backend, 2, 3)
    observations: Observations = {"others": new.term >= 2, "it waits in term 1": status(backend, 1).term == 1}
    backend.rejoin(1)
    assert backend.until(
        lambda: is_member(backend, 1) or any(status(backend, n).term > new.term for n in (2, 3)), TIMEOUT
    )
    observations["new leader kept"] = wait_for_leader(backend, 1, 2, 3).term == new.term
    return observations


def alone(backend: RaftBackend) -> Observations:
    """Kill both followers and restart one. Record how the term grows without quorum and during the election."""
    form_cluster(backend, 3)
    backend.kill(2)
    backend.kill(3)
    assert backend.until(lambda: is_disconnected(backend, 1), TIMEOUT)
    backend.run(4)
    waiting = status(backend, 1).term
    backend.start(2)
    leader = wait_for_leader(backend, 1, 2)
    return {"waiting": min(waiting - 1, 2), "election took one term": leader.term == waiting + 1}


def behind(backend: RaftBackend) -> Observations:
    """Kill the leader while one follower's log is behind, and record whether the election takes extra terms."""
    form_cluster(backend, 3)
    backend.kill(1)
    wait_for_leader(backend, 2, 3)
    old = 2 if status(backend, 2).is_leader else 3
    successor = 5 - old
    backend.start(1)
    term = wait_for_leader(backend, 1, 2, 3).term
    backend.kill(1)
    observations: Observations = {"written": backend.write(old, "x", 5)}
    assert backend.until(lambda: backend.rows(successor) == ["x"], TIMEOUT)
    backend.kill(old)
    backend.start(1)
    leader = wait_for_leader(backend, 1, successor)
    observations["leader"] = status(backend, successor).is_leader
    observations["election took one term"] = leader.term == term + 1
    return observations


def follower_leaves(backend: RaftBackend) -> Observations:
    """Let a follower leave while another member is down, so that the removal commits only after that member returns."""
    form_cluster(backend, 3)
    backend.kill(3)
    backend.appctl(2, "cluster/leave")
    observations: Observations = {"left at once": backend.until(lambda: backend.status(2) is None, 5)}
    assert backend.until(lambda: is_disconnected(backend, 1), TIMEOUT)
    backend.start(3)
    observations["left"] = backend.until(lambda: backend.status(2) is None, LONG_TIMEOUT)
    wait_for_leader(backend, 1, 3)
    observations["end"] = backend.until(lambda: len(entries(backend, 1)) == len(entries(backend, 3)) == 2, TIMEOUT)
    return observations


def kicked_leaves(backend: RaftBackend) -> Observations:
    """Let a follower with an uncommitted kick ask to leave, and record whether the leave is confirmed early."""
    form_cluster(backend, 3)
    backend.kill(3)
    observations: Observations = {
        "kick": backend.appctl(1, "cluster/kick", backend.sid(2)),
        "leave": backend.appctl(2, "cluster/leave"),
    }
    observations["confirmed early"] = backend.until(lambda: backend.status(2) is None, 0.7)
    observations["uncommitted"] = status(backend, 1).uncommitted
    return observations


def leader_leaves(backend: RaftBackend) -> Observations:
    """Let the leader leave with an 8 s election timer, and record whether it retries before a full timer period."""
    form_cluster(backend, 3)
    for milliseconds in (2000, 4000, 8000):
        backend.appctl(1, "cluster/change-election-timer", str(milliseconds))
        assert backend.until(lambda ms=milliseconds: status(backend, 2).election_timer == ms, TIMEOUT)  # type: ignore[misc]
    observations: Observations = {"leave": backend.appctl(1, "cluster/leave")}
    observations["moved"] = backend.until(lambda: any(status(backend, n).is_leader for n in (2, 3)), TIMEOUT)
    observations["soon"] = backend.until(lambda: backend.status(1) is None, 5)
    observations["left"] = backend.until(lambda: backend.status(1) is None, TIMEOUT)
    observations["end"] = (len(entries(backend, 2)), status(backend, 2).term)
    return observations


def last_leaves(backend: RaftBackend) -> Observations:
    """Let the only server try to leave, and record whether it still accepts writes."""
    form_cluster(backend, 1)
    backend.appctl(1, "cluster/leave")
    observations: Observations = {
        "writes": backend.write(1, "x", 8),
        "rows": backend.rows(1),
        "status": status(backend, 1).status,
    }
    observations["term grew"] = status(backend, 1).term > 1
    return observations


def stale_addition(backend: RaftBackend) -> Observations:
    """Pause a joining server while leadership moves away and back, and record whether the join then completes."""
    form_cluster(backend, 2)
    backend.pause(1)
    backend.join(3, 1)
    backend.run(0.3)
    backend.pause(3)
    backend.resume(1)
    adding = backend.until(lambda: [a.sid4 for a in status(backend, 1).adding] == [backend.sid(3)[:4]], TIMEOUT)
    observations: Observations = {"adding": adding}
    for old, new in ((1, 2), (2, 1)):
        backend.appctl(old, "cluster/failure-test", "transfer-leadership")
        assert backend.until(lambda n=new: status(backend, n).is_leader and not status(backend, n).uncommitted, TIMEOUT)  # type: ignore[misc]
        observations[f"adding after s{old}"] = len(status(backend, 1).adding)
    backend.resume(3)
    observations["joined"] = backend.until(lambda: is_member(backend, 3) and len(entries(backend, 1)) == 3, 8)
    return observations


def lagging_heir(backend: RaftBackend) -> Observations:
    """Transfer leadership while the first listed follower lags, and record the reason for the resulting election."""
    form_cluster(backend, 3)
    first = next(sid for sid, _ in entries(backend, 1) if sid != backend.sid(1)[:4])
    lagging, other = (2, 3) if backend.sid(2).startswith(first) else (3, 2)
    backend.pause(lagging)
    observations: Observations = {"written": backend.write(1, "x", 5)}
    backend.appctl(1, "cluster/failure-test", "transfer-leadership")
    observations["elected by"] = wait_for_leader(backend, 1, other).election_reason
    backend.resume(lagging)
    wait_for_leader(backend, 1, 2, 3)
    return observations


def keeps_disconnecting(backend: RaftBackend, number: int) -> bool:
    """Return whether a server keeps closing connections that carry messages for another server ID."""
    return backend.until(lambda: status(backend, number).disconnections >= 4, 8)


def stranger(backend: RaftBackend) -> Observations:
    """Join a new server at the address of a stale member, so that it receives that member's messages."""
    form_cluster(backend, 3)
    backend.kill(3)
    backend.join(3, 1, 2)
    assert backend.until(lambda: is_member(backend, 3) and len(status(backend, 1).servers) == 4, TIMEOUT)
    return {
        "disconnects": keeps_disconnecting(backend, 3),
        "entries": len(entries(backend, 1)),
        "term": status(backend, 1).term,
    }


def recreated(backend: RaftBackend) -> Observations:
    """Run create-cluster on a member, so that two clusters use the same address."""
    form_cluster(backend, 3)
    backend.kill(1)
    backend.create(1)
    leader = wait_for_leader(backend, 2, 3)
    observations: Observations = {
        "disconnects": keeps_disconnecting(backend, 1),
        "alone": (entries(backend, 1), status(backend, 1).term),
    }
    observations["others"] = (sorted(entries(backend, 2)), wait_for_leader(backend, 2, 3).term == leader.term)
    return observations


@dataclass(frozen=True, slots=True)
class ReleaseExpectation:
    """The allowed values of one observation of a scenario, for the families 3.1, 3.5 and newest."""

    scenario: Scenario
    note: str
    values: tuple[tuple[object, ...], tuple[object, ...], tuple[object, ...]]


EITHER: tuple[object, ...] = (True, False)
"""The allowed values of a nondeterministic observation."""

DIFFERENCES = (
    ReleaseExpectation(zombie, "term grew by", ((2,), (1,), (0,))),
    ReleaseExpectation(isolated_follower, "term grew by", ((2,), (0,), (0,))),
    ReleaseExpectation(isolated_follower, "leader kept", ((False,), EITHER, (True,))),
    ReleaseExpectation(isolated_leader, "it waits in term 1", ((False,), (True,), (True,))),
    ReleaseExpectation(isolated_leader, "new leader kept", ((False,), (True,), (True,))),
    ReleaseExpectation(alone, "waiting", ((2,), (0,), (0,))),
    ReleaseExpectation(alone, "election took one term", (EITHER, EITHER, (True,))),
    ReleaseExpectation(behind, "election took one term", (EITHER, EITHER, (True,))),
    ReleaseExpectation(follower_leaves, "left at once", ((True,), (True,), (False,))),
    ReleaseExpectation(kicked_leaves, "confirmed early", ((True,), (True,), (False,))),
    ReleaseExpectation(leader_leaves, "soon", ((False,), (False,), (True,))),
    ReleaseExpectation(last_leaves, "writes", ((False,), (False,), (True,))),
    ReleaseExpectation(last_leaves, "term grew", ((False,), (False,), (True,))),
    ReleaseExpectation(stale_addition, "adding after s2", ((1,), (0,), (0,))),
    ReleaseExpectation(stale_addition, "joined", ((False,), (True,), (True,))),
    ReleaseExpectation(lagging_heir, "elected by", (("timeout",), ("leadership_transfer",), ("leadership_transfer",))),
    ReleaseExpectation(stranger, "disconnects", ((False,), (False,), (True,))),
    ReleaseExpectation(recreated, "disconnects", ((False,), (False,), (True,))),
)

SCENARIOS: tuple[Scenario, ...] = tuple(dict.fromkeys(differs.scenario for differs in DIFFERENCES))
