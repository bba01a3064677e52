"""Measure what applications experience while the leader is replaced. This needs real Kube-OVN on kind."""

import pytest

from harness import scenario
from harness.procedures import guarded

MAX_ADDRESS_WAIT = 120.0
"""Seconds. Each time kube-ovn-controller restarts, its new leader may have to wait for the old lease to expire."""


@pytest.mark.further(unless_named=True)
@pytest.mark.ovn(backends=["kind"])
def test_pods_get_addresses_and_traffic_resumes_when_leader_is_replaced(
    ovn: scenario.ClusterFactory, ovn_record
) -> None:
    if not scenario.has_data_plane():
        pytest.skip("the offline image has no data plane: use --ovn-install kube-ovn")

    cluster = scenario.cluster(ovn, members=3, spares=1)
    old_node, new_node = scenario.target(cluster, "leads-both"), cluster.view().nodes[-1].name

    with scenario.measure_applications(cluster, scenario.labelled_nodes(cluster)[-1]) as impact:
        outcome = scenario.swap(cluster, guarded.replace(cluster.view(), old_node, new_node))

    ovn_record.history(outcome.history)
    ovn_record(
        baseline_waits=impact.baseline_waits,
        address_waits=impact.address_waits,
        ping_replies=len(impact.replies),
        traffic_interruptions=impact.interruptions,
    )
    scenario.assert_quorum_never_lost(outcome)
    scenario.assert_end(outcome)
    assert len(impact.address_waits) >= 3, "too few pods were created during the replacement"
    assert max(impact.address_waits) < MAX_ADDRESS_WAIT
