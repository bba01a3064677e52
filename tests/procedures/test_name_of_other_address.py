"""A node's name can be the address of another member, for example after the nodes were renumbered."""

import pytest

from ci.pinned import V1_16_2
from harness import ClusterSpec, procedures, scenario

pytestmark = pytest.mark.slow

NODES = (("10.9.0.2", "10.9.0.1"), ("beta", "10.9.0.2"), ("gamma", "10.9.0.3"), ("delta", "10.9.0.4"))


@pytest.mark.ovn(backends=["sim"])
@pytest.mark.parametrize(("old", "kept"), [("10.9.0.2", "10.9.0.2"), ("beta", "10.9.0.1")])
def test_replacement_removes_node_with_that_name(ovn, old, kept):
    cluster = ovn(ClusterSpec(spares=1, nodes=NODES, versions=V1_16_2))

    outcome = scenario.swap(cluster, procedures.guarded.replace(cluster.view(), old, "delta"))

    scenario.assert_end(outcome)
    assert set(outcome.end.view.node_ips) == {kept, "10.9.0.3", "10.9.0.4"}
