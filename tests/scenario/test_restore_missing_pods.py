"""Tests for ``scenario.restore_missing_pods``."""

from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, create_cluster, scenario
from harness.cluster import CENTRAL
from harness.scenario import session
from tests.support.views import C


@pytest.fixture
def cluster():
    """Return a cluster in which C has lost its label, but not yet its pod."""
    with closing(create_cluster("sim", ClusterSpec(members=3, versions=V1_17_6))) as lab:
        lab.label_node(C, lab.view().label[0], None)
        yield lab


def test_restore_missing_pods_restores_pod_of_running_member(cluster):
    cluster.delete_pod(cluster.view().central_pod(C).name)
    cluster.sleep(60)
    assert cluster.view().central_pod(C) is None

    scenario.restore_missing_pods(cluster)

    session.wait_until_healthy(cluster)
    assert cluster.view().central_pod(C) is not None


def test_restore_missing_pods_changes_nothing_if_every_member_has_pod(cluster):
    cluster.pause(CENTRAL)

    scenario.restore_missing_pods(cluster)

    assert C not in scenario.labelled_nodes(cluster)
    assert cluster.view().workload(CENTRAL).paused
