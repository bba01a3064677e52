"""A property test: removing a node keeps quorum, for any target and schedule.

It tests the procedure in runbooks/ours.py.
"""

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from harness import Tape, scenario
from runbooks import ours


@pytest.mark.ovn(backends=["sim"])  # Only the simulator can control the schedule.
@settings(
    max_examples=20,
    derandomize=True,  # Generate the same examples on every run, as CI needs.
    phases=[Phase.explicit, Phase.generate],  # Do not shrink, because a smaller seed is not a simpler schedule.
    report_multiple_bugs=False,  # Stop at the first failure.
)
@given(
    role=st.sampled_from(["leads-neither", "leads-nb", "leads-sb", "leads-both"]),
    compatibility=st.sampled_from(["", "25.03"]),  # OVN_VERSION_COMPATIBILITY, which chart v2 sets by default.
    seed=st.integers(0, 2**32 - 1),
)
def test_remove_never_loses_quorum(ovn, role, compatibility, seed):
    # All examples share the ovn fixture, so each one creates and closes its own cluster.
    spec = ovn.spec(version_compatibility=compatibility)  # The releases and the size come from ovnswap.toml.
    with ovn.closing(spec, Tape(seed=seed)) as cluster:
        old_node = scenario.target(cluster, role)

        outcome = scenario.swap(cluster, ours.remove(cluster.view(), old_node))

        scenario.assert_quorum_never_lost(outcome)
        scenario.assert_end(outcome)
