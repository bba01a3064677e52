"""A property test: removing a node keeps quorum, for any cluster size, target and schedule.

To test your own procedure, replace ``guarded.remove`` with it.
"""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from harness import ClusterSpec, Tape, scenario
from harness.cluster.spec import TODAY
from harness.procedures import guarded


@pytest.mark.ovn(backends=["sim"])  # Only the simulator can control the schedule.
@settings(max_examples=20, derandomize=True)  # Optional: the same few examples on every run, as CI needs.
@given(
    members=st.integers(3, 5),
    role=st.sampled_from(["leads-neither", "leads-nb", "leads-sb", "leads-both"]),
    seed=st.integers(0, 2**32 - 1),
)
def test_remove_never_loses_quorum(ovn, members, role, seed):
    # All examples share the ovn fixture, so each one creates and closes its own cluster. TODAY has current releases.
    with ovn.closing(ClusterSpec(members=members, versions=TODAY), Tape(seed=seed)) as cluster:
        old_node = scenario.target(cluster, role)

        outcome = scenario.swap(cluster, guarded.remove(cluster.view(), old_node))

        scenario.assert_quorum_never_lost(outcome)
        scenario.assert_end(outcome)
