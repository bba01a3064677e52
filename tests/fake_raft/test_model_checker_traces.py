"""Replay the model checker's counterexamples on the Raft simulator, one action at a time.

The network drops the messages that the counterexample does not need. Only the servers named in an action receive
entries or vote requests.
"""

from functools import cache

import pytest

from bench.model_checker.checker import OVSDB, CounterexampleAction, Violation, explore
from bench.model_checker.model import Bounds, MoveKind, Property
from fake_raft import OVS_3_1, OVS_3_5, OVS_NEWEST, Profile
from fake_raft.messages import (
    AddServer,
    AddServerReply,
    AppendReply,
    AppendRequest,
    Hello,
    InstallSnapshot,
    InstallSnapshotReply,
    Message,
    VoteReply,
    VoteRequest,
)
from tests.support.fake_raft.cluster import Cluster, SeededChoices, address, sid

each_release = pytest.mark.parametrize("profile", [OVS_3_1, OVS_3_5, OVS_NEWEST], ids=lambda p: p.name)
NUMBER = {address(number): number for number in range(1, 8)}
ENTRIES = (AppendRequest, AppendReply, InstallSnapshot, InstallSnapshotReply, AddServer, AddServerReply)
TIMER = 5000


class ScriptedCluster:
    """A cluster whose network delivers only the messages that a counterexample needs.

    ``links`` holds the pairs of servers that may replicate entries. ``election`` holds the candidate and its voters.
    """

    def __init__(self, profile: Profile, members: int, seed: int) -> None:
        self.cluster = Cluster(profile, SeededChoices(seed, ("election jitter",)), timer=TIMER).form(members)
        self.links: set[frozenset[int]] = set()
        self.election: tuple[int, frozenset[int]] = (0, frozenset())
        self.cluster.network.drop = self._should_drop

    def _should_drop(self, source: str, target: str, message: Message) -> bool:
        pair = NUMBER[source], NUMBER[target]
        candidate, voters = self.election
        if isinstance(message, VoteRequest):
            # Deliver the voters' own requests too, so that the candidate learns of higher terms.
            return candidate not in pair or not {*pair} <= voters
        if isinstance(message, VoteReply):
            return pair[1] != candidate or pair[0] not in voters
        if isinstance(message, ENTRIES):
            return frozenset(pair) not in self.links
        return not isinstance(message, Hello)

    def act(self, action: CounterexampleAction) -> bool:
        """Perform the action and return whether it succeeded. Elections depend on timeouts, so they can fail."""
        handlers = {
            MoveKind.ELECT: self.elect,
            MoveKind.CHANGE: self.change,
            MoveKind.HAND: self.replicate,
            MoveKind.COMMIT: self.commit,
        }
        return handlers[action.kind](action)

    def elect(self, action: CounterexampleAction) -> bool:
        number, voters = action.server + 1, frozenset(server + 1 for server in action.servers)
        self.links = {link for link in self.links if not link & voters}
        if not self.cluster.until(lambda: not voters & {*self.cluster.leaders()}, 20):
            return False
        self.election = number, voters
        elected = self.cluster.until(lambda: number in self.cluster.leaders(), 120)
        self.election = 0, frozenset()
        return elected

    def change(self, action: CounterexampleAction) -> bool:
        leader, (other,) = action.server + 1, action.servers
        self.links = {link for link in self.links if leader not in link}
        if other not in action.members:
            return self.cluster.processes[leader].kick(sid(other + 1)).text == "started removal"
        link = frozenset((leader, other + 1))
        self.links.add(link)
        self.cluster.join(other + 1, leader)
        added = self.cluster.until(lambda: other + 1 in self.cluster.members(leader), 10)
        self.links.remove(link)
        return added

    def replicate(self, action: CounterexampleAction) -> bool:
        leader, server = action.server + 1, action.servers[0] + 1
        self.links.add(frozenset((leader, server)))
        return self.cluster.until(
            lambda: self.cluster.status(server).log_end == self.cluster.status(leader).log_end, 10
        )

    def commit(self, action: CounterexampleAction) -> bool:
        leader = action.server + 1
        committed = self.cluster.until(lambda: self.cluster.status(leader).uncommitted == 0, 10)
        self.cluster.run(0.1)
        return committed and self.cluster.members(leader) == [member + 1 for member in action.members]


@cache
def find_counterexample(members: int, spares: int, changes: int) -> Violation:
    """Return a counterexample in which two leaders commit different entries."""
    violation = explore(OVSDB, Bounds(members, spares, changes=changes), (Property.STATE_MACHINE,))
    assert isinstance(violation, Violation)
    return violation


@pytest.mark.slow
@each_release
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(("members", "spares", "changes"), [(4, 0, 2), (3, 1, 3)], ids=["4", "3+1"])
def test_simulator_reproduces_shortest_counterexample(
    profile: Profile, members: int, spares: int, changes: int, seed: int
) -> None:
    """Two leaders acknowledge writes concurrently. After the network heals, no server has both writes."""
    violation = find_counterexample(members, spares, changes)
    scripted = ScriptedCluster(profile, members, seed)
    cluster = scripted.cluster
    overlapping_changes = 0
    for action in violation.actions:
        if action.kind is MoveKind.CHANGE:
            overlapping_changes += cluster.status(action.server + 1).uncommitted > 0
        assert scripted.act(action), action.text
    assert overlapping_changes, "expected a membership change while entries were uncommitted"
    first, second = sorted({action.server + 1 for action in violation.actions if action.kind is MoveKind.COMMIT})
    assert sorted(cluster.leaders()) == [first, second]
    assert cluster.write_and_wait(first, "ACKED_BY_ONE", 1)
    assert cluster.write_and_wait(second, "ACKED_BY_OTHER", 1)
    cluster.network.drop = None
    cluster.run(60)
    written = [{entry.data for entry in process.disk.log().values()} for process in cluster.processes.values()]
    assert any("ACKED_BY_ONE" in rows or "ACKED_BY_OTHER" in rows for rows in written)
    assert not any({"ACKED_BY_ONE", "ACKED_BY_OTHER"} <= rows for rows in written)
