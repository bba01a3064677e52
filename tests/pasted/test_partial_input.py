"""Tests for partial input.

``status`` accepts a single server's status, but a plan needs both databases and the pods.
"""

import re
from dataclasses import replace

import pytest

from harness.cluster import ClusterView, Database, PeerConnection, ServerEntry
from harness.cluster.preflight import Check
from harness.cluster.raft_status import render
from harness.errors import BadInput
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.advice.search import diagnose
from tests.support.messages import addresses_in, mentions, numbers_in
from tests.support.pasted.outputs import ADDRESSES, NB, NODE_TABLE, POD_TABLE, PODS, SIDS, UUID_SUFFIX, server, status

C = ADDRESSES["ctl-c"]
LEADER = NB.replace("(self) next_index=41", "(self) next_index=2")
"""The status of a leader that has appended an entry since its election."""


def read_partial(*texts: str) -> ClusterView:
    return read_cluster([Text(f"text {number}", text) for number, text in enumerate(texts)], partly=True).view


def blocking_findings(view: ClusterView) -> dict[str, Check]:
    return {check.id: check for check in diagnose(view) if check.verdict == "refused"}


def connections_reaching(node: str, *reached: str) -> tuple[PeerConnection, ...]:
    """Return the outgoing connections of the nb server on ``node``, with only those to ``reached`` established."""
    others = ((other, sid) for other, sid in SIDS[Database.NB].items() if other != node)
    return tuple(PeerConnection(sid, True, other in reached) for other, sid in others)


def missing_inputs(check: Check) -> list[str]:
    """Return the database or the pod filter in each command that the finding suggests."""
    return [re.findall(r"OVN_\w+bound|grep central", command)[-1] for command in check.commands]


def test_single_status_is_enough_for_diagnosis_but_not_for_plan() -> None:
    with pytest.raises(BadInput, match=r"ovn-central pod.*-> .*kubectl .*get pod"):
        read_cluster([Text("nb.txt", LEADER)])
    checks = blocking_findings(read_partial(LEADER))
    assert list(checks) == ["partly-told"]
    assert re.findall(r"\b(?:nb|sb|pods)\b", checks["partly-told"].seen) == ["nb", "sb", "pods"]
    assert missing_inputs(checks["partly-told"]) == ["OVN_Southbound", "grep central"]


def test_narrow_pod_listing_does_not_prevent_diagnosis() -> None:
    narrow = "\n".join("   ".join(line.split()[:5]) for line in POD_TABLE.splitlines())
    assert (
        blocking_findings(read_partial(narrow, LEADER, NODE_TABLE))["partly-told"].seen
        == blocking_findings(read_partial(LEADER))["partly-told"].seen
    )
    assert read_partial(LEADER, NODE_TABLE).leader(Database.NB)[0] == "ctl-a", (
        "the node listing provides the node names"
    )


def test_pod_listing_alone_gives_no_finding_about_leader() -> None:
    crashed = POD_TABLE.replace("1/1", "0/1").replace("Running", "CrashLoopBackOff")
    assert list(blocking_findings(read_partial(POD_TABLE))) == ["partly-told"]
    assert list(blocking_findings(read_partial(crashed))) == ["no-answer"]
    checks = blocking_findings(read_partial(POD_TABLE.replace("1/1", "0/1")))
    assert list(checks) == ["PODS", "partly-told"]
    assert missing_inputs(checks["partly-told"]) == ["OVN_Northbound", "OVN_Southbound"]


def test_crash_looping_pods_are_reported_instead_of_missing_leader() -> None:
    crashed = POD_TABLE.replace("1/1", "0/1").replace("Running", "CrashLoopBackOff")
    error = 'error: unable to upgrade connection: container not found ("ovn-central")'
    output = "".join(f"pod/{pod} {database}\n{error}\n" for database in ("nb", "sb") for pod in PODS.values())
    checks = blocking_findings(read_partial(crashed, output))
    assert list(checks) == ["no-answer"]
    assert mentions(checks["no-answer"].seen, *PODS, "CrashLoopBackOff")
    assert [command.split()[4] for command in checks["no-answer"].commands] == list(PODS.values())


def test_members_connected_to_follower_are_assumed_alive() -> None:
    """Followers do not exchange messages, so an old message time for another follower is normal."""
    view = read_partial(status(Database.NB, "ctl-b"))
    assert {report.status.role for report in view.reports if report.derived} == {"leader", "follower"}
    assert list(blocking_findings(view)) == ["leader-not-asked", "partly-told"]


def test_isolated_candidate_does_not_imply_missing_leader() -> None:
    alone = render(
        replace(
            server(Database.NB, "ctl-b"), role="candidate", leader="unknown", connections=connections_reaching("ctl-b")
        )
    )
    assert mentions(blocking_findings(read_partial(alone))["leader-not-asked"].seen, *ADDRESSES.values())


def test_member_reachable_from_queried_server_counts_as_running() -> None:
    """Only two of the five members still have a pod, and only one of those two was queried."""
    candidate = replace(server(Database.NB, "ctl-b"), role="candidate", leader="unknown")
    gone = [ServerEntry(f"9e{n}9", f"9e{n}9", f"tcp:[10.9.9.{n}]:6643") for n in (1, 2)]
    links = (
        *connections_reaching("ctl-b", "ctl-a"),
        *(PeerConnection(entry.nickname, True, connected=False) for entry in gone),
    )
    output = render(replace(candidate, servers=(*candidate.servers, *gone), connections=links))
    pods = "\n".join(POD_TABLE.splitlines()[:3])
    check = blocking_findings(read_partial(pods, output))["majority-away"]
    assert numbers_in(check.seen)[:3] == [2, 5, 3], "expected the running, configured and required member counts"
    assert addresses_in(check.seen) == [C, "10.9.9.1", "10.9.9.2"]


def test_joining_server_does_not_imply_missing_leader() -> None:
    empty_state = {
        "leader": "unknown",
        "servers": (),
        "connections": connections_reaching("ctl-b", "ctl-a"),
        "cluster_id": None,
    }
    joining = replace(
        server(Database.NB, "ctl-b"), status="joining cluster", remotes=("tcp:[10.44.0.21]:6643",), **empty_state
    )
    checks = blocking_findings(read_partial(render(joining)))
    assert list(checks) == ["leader-not-asked", "pending-addition", "partly-told"]
    assert re.search(r"joining nb\b.*\bnb members\b.*missing", checks["pending-addition"].seen)


def test_advice_for_unresponsive_member_is_to_query_it_first() -> None:
    check = blocking_findings(read_partial(status(Database.NB, connections=connections_reaching("ctl-a", "ctl-b"))))[
        "ALIVE"
    ]
    assert C in check.seen
    assert "replace" not in check.todo
    assert f"status.podIP={C} " in check.commands[0]


def test_members_of_old_cluster_are_not_assumed_to_be_in_node_ips() -> None:
    """ctl-c was down when the others rebuilt the cluster, so it still lists two servers that no longer exist."""
    gone = [ServerEntry(f"9e{n}9", f"9e{n}9", f"tcp:[10.9.9.{n}]:6643") for n in (1, 2)]
    links = tuple(PeerConnection(entry.nickname, True, connected=False) for entry in gone)
    old = replace(
        server(Database.NB, "ctl-c"),
        cluster_id=f"0ld0{UUID_SUFFIX}".replace("l", "1"),
        role="candidate",
        leader="unknown",
    )
    old = replace(old, servers=(*old.servers, *gone), connections=(*connections_reaching("ctl-c"), *links))
    view = read_partial(POD_TABLE, LEADER, render(old))
    assert view.node_ips == tuple(ADDRESSES.values())
    assert "HALFWAY" not in blocking_findings(view)


def test_namespace_is_taken_from_status_command() -> None:
    command = "$ kubectl -n net exec deploy/ovn-central -- ovn-appctl -t ovnnb_db.ctl cluster/status OVN_Northbound\n"
    assert read_partial(command + LEADER).namespace == "net"


def test_follower_with_same_short_id_as_leader_is_not_counted_as_leader() -> None:
    own = SIDS[Database.NB]
    leader = read_partial(LEADER).leaders(Database.NB)[0][1].nickname
    follower_id = next(sid for sid in own.values() if sid != leader)
    assert len(read_partial(LEADER.replace(follower_id, leader), POD_TABLE).leaders(Database.NB)) == 1
