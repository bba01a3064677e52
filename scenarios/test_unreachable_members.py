"""Test the faults that make a member unreachable for the operator or for clients, while Raft stays healthy."""

import pytest

from harness import scenario
from harness.cluster import DATABASES, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.procedures import diagnosis
from harness.scenario import session
from scenarios import support

pytestmark = support.NOT_IN_DEFAULT_KIND_RUN

TIMEOUT = session.HEALTHY_TIMEOUT


def count_writes(client):
    return len(client.history().acknowledged(Database.NB))


def wait_for_writes(cluster):
    before = count_writes(cluster.client())
    cluster.wait(lambda: count_writes(cluster.client()) > before + 2, TIMEOUT, "more writes")


def test_member_keeps_voting_while_its_kubelet_is_stopped(ovn):
    cluster = scenario.cluster(ovn, members=3)
    leaders = {scenario.leader(cluster, database) for database in DATABASES}
    node = next(name for name in scenario.labelled_nodes(cluster) if name not in leaders)
    other = next(name for name in reversed(scenario.labelled_nodes(cluster)) if name != node)
    pod = cluster.view().central_pod(node)
    with scenario.observe(cluster) as observation:
        assert cluster.inject(Fault(FaultKind.KUBELET_STOP, (node,)))
        report = cluster.status(Database.NB, node)
        assert report.query_failed
        assert ":10250: connect: connection refused" in report.error
        cluster.wait(lambda: not cluster.view().central_pod(node).ready, TIMEOUT, "the pod to be NotReady")
        view = cluster.view()
        assert not view.node(node).ready
        assert [finding.id for finding in diagnosis.findings(view) if finding.verdict == "refused"] == ["node-silent"]

        # This restart keeps quorum only because the member without a kubelet still votes.
        cluster.delete_pod(view.central_pod(other).name)
        cluster.wait(lambda: not health.all_problems(cluster.view(), ignore=[pod.address]), TIMEOUT, "the new pod")
        wait_for_writes(cluster)
        assert cluster.inject(Fault(FaultKind.KUBELET_START, (node,)))
    scenario.assert_end(observation.outcome)
    scenario.assert_quorum_never_lost(observation.outcome)
    after = cluster.view().central_pod(node)
    assert (after.name, after.restarts) == (pod.name, pod.restarts)


def test_cut_client_ports_of_leader_stall_writes_without_election(ovn):
    cluster = scenario.cluster(ovn, members=3)
    if FaultKind.CLIENT_CUT not in cluster.faults:
        pytest.skip(f"{cluster.name} cannot drop packets here -> run as root")
    leader, status = cluster.view().leader(Database.NB)
    follower = next(name for name in scenario.labelled_nodes(cluster) if name != leader)
    client = cluster.client()
    client.start()
    assert cluster.inject(Fault(FaultKind.CLIENT_CUT, (follower,)))
    assert not cluster.inject(Fault(FaultKind.CLIENT_CUT, (follower,)))
    wait_for_writes(cluster)

    assert cluster.inject(Fault(FaultKind.CLIENT_CUT, (leader,)))
    before = count_writes(client)
    cluster.sleep(3 * cluster.timing.election)
    assert count_writes(client) <= before + 1, "only a response that was already received can still count"
    view = cluster.view()
    assert not health.all_problems(view)
    assert view.leader(Database.NB)[1].term == status.term

    assert cluster.inject(Fault(FaultKind.HEAL))
    wait_for_writes(cluster)
