"""A property test with faults: a replacement finishes and keeps every write, even if a node fails at any time.

It tests the procedure in runbooks/replacement.py.
"""

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from harness import FaultKind, Tape, scenario, strategies
from runbooks import replacement

FAULT_KINDS = (FaultKind.CRASH, FaultKind.PAUSE, FaultKind.PARTITION, FaultKind.NODE_DOWN)


@pytest.mark.ovn(backends=["sim"])  # Only the simulator can control the schedule.
@settings(
    max_examples=10,
    derandomize=True,  # Generate the same examples on every run, as CI needs.
    phases=[Phase.explicit, Phase.generate],  # Do not shrink, because a smaller seed is not a simpler schedule.
    report_multiple_bugs=False,  # Stop at the first failure.
)
@given(
    role=st.sampled_from(["leads-neither", "leads-both"]),
    seed=st.integers(0, 2**32 - 1),
    data=st.data(),
)
def test_replace_survives_one_fault(ovn, role, seed, data):
    spec = ovn.spec(spares=1)  # The releases and the size come from ovnswap.toml.
    faults = data.draw(strategies.fault_plans(spec, FAULT_KINDS, within=180, most=1).filter(lambda plan: plan.faults))
    with ovn.closing(spec, Tape(seed=seed)) as cluster:
        old_node = scenario.target(cluster, role)
        new_node = spec.node_names()[-1]

        # If the fault stops the run, the procedure is called again to resume it.
        outcome = scenario.swap_with_faults(cluster, lambda view: replacement.replace(view, old_node, new_node), faults)

        scenario.assert_end(outcome)  # No acknowledged write was lost, and the cluster is healthy.
        assert scenario.command_calls(cluster)[-1].title == "remove the silence"
        # Three members lose quorum if one fails while another restarts. Writes can then stall until the fault ends.
        if spec.members >= 5:
            scenario.assert_quorum_never_lost(outcome)
            assert outcome.stall() <= 60  # This allows for an election and for ovn-northd's reconnection.
