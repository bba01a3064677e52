"""Property tests: Kube-OVN's documented procedures lose no data, even though they can lose quorum.

Hypothesis generates the cluster size, the schedule, the operator's pace and a fault at any moment. The documented
procedures cannot be resumed, so a run may stop halfway. Raft's safety properties must hold regardless.
"""

from collections.abc import Callable
from contextlib import suppress

import pytest
from hypothesis import given, note
from hypothesis import strategies as st

from harness import ClusterSpec, ClusterView, Fault, FaultKind, Plan, Tape, strategies
from harness.cluster.faults import FaultPlan, TimedFault
from harness.errors import WaitTimeout
from harness.invariants import RAFT, SAFETY, violations
from harness.lab import Lab
from harness.procedures import documented
from harness.runner import Pace
from harness.runner.session import MonitoredExecutor, end_state
from harness.scenario.session import REPLICATION_DELAY, wait_until_healthy

pytestmark = pytest.mark.ovn(backends=["sim"])

LATEST_FAULT = 240
"""The latest start of a fault, in cluster seconds after the start of the run."""

FAULT_EVENTS = {
    "none": [],
    "crash": [(0, FaultKind.CRASH)],
    "partition": [(0, FaultKind.PARTITION), (45, FaultKind.HEAL)],
    "reboot": [(0, FaultKind.NODE_DOWN), (60, FaultKind.NODE_UP)],
}

paces = st.sampled_from([Pace(0.0), Pace(5.0), Pace(60.0)])
faults = st.tuples(st.sampled_from(list(FAULT_EVENTS)), st.integers(0, 4), st.integers(0, LATEST_FAULT))


def check_data_safety(
    ovn: Lab,
    spec: ClusterSpec,
    tape: Tape,
    create_plan: Callable[[ClusterView], Plan],
    pace: Pace,
    fault: tuple[str, int, int],
) -> None:
    """Run a procedure with a fault, let the cluster recover, and assert that Raft's safety properties held."""
    name, node_index, start = fault
    node = spec.node_names()[node_index % len(spec.node_names())]
    events = [TimedFault(start + after, Fault(kind, (node,))) for after, kind in FAULT_EVENTS[name]]
    with ovn.closing(spec, tape) as cluster:
        session = MonitoredExecutor(cluster)
        client = cluster.client()
        client.start()
        cluster.arm(FaultPlan(tuple(events)))

        attempt = session.attempt(create_plan(session.view()), pace=pace)
        note(f"{attempt.outcome}: {attempt.reason}")
        cluster.sleep(max([0.0, *(event.after for event in events)]))
        with suppress(WaitTimeout):  # A run that stopped halfway can leave the cluster unhealthy.
            wait_until_healthy(cluster)
        history = client.stop()
        cluster.sleep(REPLICATION_DELAY)

        session.view()
        raft_properties = {prop.id for prop in RAFT}
        assert [violation for violation in session.monitor.violations if violation.invariant in raft_properties] == []
        assert violations(end_state(cluster, history), SAFETY) == []


@given(members=st.sampled_from([3, 5]), target=st.integers(0, 4), tape=strategies.tapes(), pace=paces, fault=faults)
def test_documented_remove_loses_no_data(ovn, members, target, tape, pace, fault) -> None:
    spec = ClusterSpec(members)
    old_node = spec.node_names()[target % members]
    check_data_safety(ovn, spec, tape, lambda view: documented.remove(view, old_node), pace, fault)


@given(members=st.sampled_from([2, 4]), tape=strategies.tapes(), pace=paces, fault=faults)
def test_documented_add_loses_no_data(ovn, members, tape, pace, fault) -> None:
    spec = ClusterSpec(members, spares=1)
    new_node = spec.node_names()[-1]
    check_data_safety(ovn, spec, tape, lambda view: documented.add(view, new_node), pace, fault)
