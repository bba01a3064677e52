"""Property tests: removing, adding or replacing an ovn-central node never costs quorum or data.

ovn-central runs two Raft clusters, the databases nb and sb, with one server of each on every member node. A database
has quorum while a majority of its voters is running. Its *fault tolerance* is the number of further servers that could
fail: 1 for three healthy voters, 0 while one of them restarts, and -1 when quorum is lost.

For each procedure, Hypothesis generates

* a cluster: its size and its installation, which sets the Kubernetes, Kube-OVN and OVS releases;
* the role of the node that is removed, for example leader, follower or powered off;
* a schedule: the seed for every message delay, election timeout and Kubernetes decision;
* optionally, a fault that hits any node during any step.

The procedure then runs in the simulator while a client writes to the databases, and ``check_procedure`` asserts what
must hold in every run. If an example fails, Hypothesis shrinks it to a minimal one and prints it.

To search longer, run ``pytest scenarios/test_quorum_safety.py --hypothesis-profile ovn-nightly``.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace

import pytest
from hypothesis import assume, example, given, note
from hypothesis import strategies as st

from harness import ClusterSpec, ClusterView, Fault, FaultKind, Plan, Tape, scenario
from harness.cluster import DATABASES, Database, Versions, health
from harness.cluster.faults import FaultPlan, TimedFault
from harness.executor import LabExecutor
from harness.invariants import Invariant
from harness.lab import Lab
from harness.procedures import documented, guarded

pytestmark = pytest.mark.ovn(backends=["sim"])  # Only the simulator can control the schedule.


# -- The generated inputs ---------------------------------------------------------------------------------------------

INSTALLATIONS = {
    "v1.13": ClusterSpec(versions=Versions(kubernetes=(1, 20), kube_ovn="v1.13.15", ovs="3.1")),
    "v1.12": ClusterSpec(versions=Versions(kubernetes=(1, 27), kube_ovn="v1.12.28", ovs="3.1")),
    "v1.14": ClusterSpec(versions=Versions(kubernetes=(1, 30), kube_ovn="v1.14.41", ovs="4.0")),
    # Helm chart v2 sets OVN_VERSION_COMPATIBILITY. A pod can then only start if nb's leader is in its NODE_IPS.
    "v1.16, chart v2": ClusterSpec(
        versions=Versions(kubernetes=(1, 36), kube_ovn="v1.16.2", ovs="3.5"),
        chart_v2=True,
        version_compatibility="25.03",
    ),
}

# Each fault is a list of events, with their times in seconds.
FAULT_EVENTS = {
    "crash": [(0, FaultKind.CRASH)],  # Both servers are killed, and the kubelet restarts them.
    "freeze": [(0, FaultKind.PAUSE), (20, FaultKind.RESUME)],
    "partition": [(0, FaultKind.PARTITION), (45, FaultKind.HEAL)],
    "reboot": [(0, FaultKind.NODE_DOWN), (60, FaultKind.NODE_UP)],
}


@dataclass(frozen=True)
class NodeFault:
    """A fault that starts ``delay`` seconds after a step starts. ``node`` and ``step`` are indexes that wrap around."""

    kind: str
    node: int
    step: int
    delay: int

    def on(self, node_name: str) -> FaultPlan:
        """Return the events of this fault for the given node."""
        events = [(self.delay + after, Fault(kind, (node_name,))) for after, kind in FAULT_EVENTS[self.kind]]
        return FaultPlan(tuple(TimedFault(*event) for event in events))


# Hypothesis shrinks towards the first value of each strategy: no fault, no random delays and a follower.
faults = st.none() | st.one_of(
    st.builds(NodeFault, st.just(kind), node=st.integers(0, 5), step=st.integers(0, 40), delay=st.integers(0, 15))
    for kind in FAULT_EVENTS
)
schedules = st.none() | st.integers(0, 2**32 - 1)
installations = st.sampled_from(list(INSTALLATIONS))
# "first" is a follower that is first in NODE_IPS, which lets it bootstrap a new cluster. "dead" is powered off.
roles = st.sampled_from(["leads-neither", "leads-both", "leads-nb", "leads-sb", "first", "dead"])


# -- What must hold in every run --------------------------------------------------------------------------------------


class ProcedureKeepsQuorum(Invariant):
    """The procedure itself never stops a majority of the voters. This is checked each time the cluster is polled.

    No procedure can prevent a fault from hitting one member while another restarts, so faulty nodes count as running.
    """

    id = "QUORUM"

    def on_look(self, view: ClusterView) -> None:
        faulty = self.context.forgiven
        for database in DATABASES:
            voters = set(health.member_hosts(view, database))
            majority = len(voters) // 2 + 1
            if len(voters - faulty) < majority:
                continue  # The faults alone cause a quorum loss, for example in a cluster of two.
            available = voters & (health.running_hosts(view, database) | faulty)
            if len(available) < majority:
                self.report_violation(f"{database}: only {len(available)} of {len(voters)} voters are available")


def check_procedure(cluster: LabExecutor, create_plan: Callable[[ClusterView], Plan], fault: NodeFault | None) -> int:
    """Run a procedure, assert that it was safe, and return the number of members at the end."""
    view = cluster.view()
    plan = create_plan(view)
    if fault is None:
        outcome = scenario.swap(cluster, plan)
        # Without a fault, quorum must never be lost, and no write to nb may wait longer than one leader election.
        scenario.assert_quorum_never_lost(outcome)
        assert outcome.stall(Database.NB) <= cluster.timing.election
        assert outcome.stall(Database.SB) <= cluster.timing.election + cluster.timing.northd_backoff
    else:
        running_nodes = [node.name for node in view.nodes if node.ready]
        node, step = running_nodes[fault.node % len(running_nodes)], fault.step % len(plan.steps)
        note(f"{fault.kind} of {node}, {fault.delay} s into step {step + 1}: {plan.steps[step].title}")

        def plan_or_follow_advice(current: ClusterView) -> Plan:
            remaining = create_plan(current)
            if remaining.refusals:  # The fault can make Kubernetes delete the wrong pod.
                scenario.restore_missing_pods(cluster)
            return remaining

        # If the fault stops the procedure, it is resumed and must eventually finish.
        outcome = scenario.swap_with_faults(
            cluster, plan_or_follow_advice, fault.on(node), from_step=step + 1, own=[ProcedureKeepsQuorum]
        )

    # Besides ProcedureKeepsQuorum, this checks the built-in properties. The main ones are:
    # * Raft's safety properties hold, and every acknowledged write is on every member.
    # * No step stops or removes a server unless the remaining live members are a majority, even during a fault.
    # * In the end, both databases, the node labels, NODE_IPS and the clients list exactly the same members.
    scenario.assert_end(outcome)
    # If the ovs-ovn DaemonSet surges, every running node keeps a Ready ovs-ovn pod.
    scenario.assert_flows_handed_over(outcome)
    return len(outcome.end.expected)


# -- The guarded procedures -------------------------------------------------------------------------------------------


@given(members=st.integers(3, 5), role=roles, install=installations, schedule=schedules, fault=faults)
@example(members=3, role="leads-both", install="v1.16, chart v2", schedule=None, fault=None)
# In these two schedules, a leadership transfer makes Kube-OVN's leader checker end the former leader's container.
@example(members=3, role="leads-both", install="v1.14", schedule=8, fault=None)
@example(members=3, role="leads-both", install="v1.16, chart v2", schedule=0, fault=None)
@example(members=3, role="leads-both", install="v1.12", schedule=None, fault=NodeFault("crash", 0, 0, 0))
@example(members=4, role="leads-neither", install="v1.13", schedule=None, fault=NodeFault("crash", 1, 9, 0))
def test_remove_is_quorum_safe(
    ovn: Lab, members: int, role: str, install: str, schedule: int | None, fault: NodeFault | None
) -> None:
    assume((members, role) != (3, "dead"))  # This plan is refused, because both remaining members have to restart.
    assume(role != "dead" or fault is None or members == 5)  # Smaller clusters do not tolerate a second failure.
    with ovn.closing(replace(INSTALLATIONS[install], members=members, spares=1), Tape(seed=schedule)) as cluster:
        old_node = scenario.target(cluster, role)
        assert check_procedure(cluster, lambda view: guarded.remove(view, old_node), fault) == members - 1


@given(members=st.integers(2, 4), first_leads=st.booleans(), install=installations, schedule=schedules, fault=faults)
@example(members=2, first_leads=True, install="v1.16, chart v2", schedule=None, fault=None)
# The frozen leader keeps an "Adding server" entry for a node that then joins through the next leader.
@example(members=2, first_leads=True, install="v1.13", schedule=7, fault=NodeFault("freeze", 0, 0, 7))
def test_add_is_quorum_safe(
    ovn: Lab, members: int, first_leads: bool, install: str, schedule: int | None, fault: NodeFault | None
) -> None:
    with ovn.closing(replace(INSTALLATIONS[install], members=members, spares=1), Tape(seed=schedule)) as cluster:
        scenario.target(cluster, "leads-both" if first_leads else "first")
        new_node = cluster.view().nodes[-1].name
        assert check_procedure(cluster, lambda view: guarded.add(view, new_node), fault) == members + 1


@given(members=st.integers(3, 5), role=roles, install=installations, schedule=schedules, fault=faults)
@example(members=3, role="leads-both", install="v1.16, chart v2", schedule=None, fault=None)
@example(members=3, role="dead", install="v1.16, chart v2", schedule=None, fault=None)
@example(members=5, role="dead", install="v1.14", schedule=990, fault=NodeFault("crash", 3, 0, 7))
def test_replace_is_quorum_safe(
    ovn: Lab, members: int, role: str, install: str, schedule: int | None, fault: NodeFault | None
) -> None:
    assume(role != "dead" or fault is None or members == 5)  # Smaller clusters do not tolerate a second failure.
    with ovn.closing(replace(INSTALLATIONS[install], members=members, spares=1), Tape(seed=schedule)) as cluster:
        old_node, new_node = scenario.target(cluster, role), cluster.view().nodes[-1].name
        assert check_procedure(cluster, lambda view: guarded.replace(view, old_node, new_node), fault) == members


# -- For comparison: the procedure in Kube-OVN's documentation --------------------------------------------------------


def test_documented_removal_loses_quorum(ovn: Lab) -> None:
    """The documented removal kicks the old member first, and then changes NODE_IPS, which restarts every pod.

    Only two voters are left by then, and both are needed for a majority. Each restart therefore causes an outage,
    even without a fault and with an operator who waits between the steps.
    """
    cluster = ovn(ClusterSpec(members=3))
    old_node = scenario.target(cluster, "leads-neither")
    plan = documented.remove(cluster.view(), old_node)

    outcome = scenario.swap(cluster, plan, pace=scenario.CAREFUL_PACE)

    with pytest.raises(AssertionError):
        scenario.assert_quorum_never_lost(outcome)
    first_loss = outcome.quorum_losses[0]
    assert (first_loss.running, first_loss.voters) == (1, 2)
    assert "NODE_IPS" in first_loss.step_title
    assert {loss.database for loss in outcome.quorum_losses} == set(DATABASES)
    election_timer = ClusterSpec().election_timer_ms / 1000
    assert outcome.stall(Database.NB) > election_timer
    assert outcome.stall(Database.SB) > election_timer
    scenario.assert_end(outcome, accept=["P1", "P2", "L2"])  # No data is lost.
