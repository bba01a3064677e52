"""Tests that a run succeeds only if a write arrives after its last step."""

from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import scenario
from harness.cluster import DATABASES, Database
from harness.cluster.client_history import Write
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.base_runtime import CLIENT
from harness.executors.sim.executor import SimulatedExecutor
from harness.invariants.liveness import describe_missing_writes
from harness.runner.write_probe import ProbeHistory

NO_FAULT = -1.0


def create_history(last_in_sb, stopped, **fields):
    writes = [Write(Database.NB, "1", stopped - 1, stopped - 1), Write(Database.SB, "1", last_in_sb, last_in_sb)]
    return ProbeHistory(0.0, stopped, (*writes, Write(Database.SB, "2", last_in_sb + 2, None)), **fields)


def test_stall_at_end_is_failure_without_any_fault():
    (problem,) = describe_missing_writes(create_history(last_in_sb=10, stopped=200), NO_FAULT)
    assert problem.text.startswith("sb ")


@pytest.mark.parametrize(
    ("history", "faults_ended"),
    [
        pytest.param(create_history(last_in_sb=197, stopped=200), NO_FAULT, id="write-in-flight"),
        pytest.param(create_history(last_in_sb=10, stopped=200, interval=180.0), NO_FAULT, id="slow-probe"),
        pytest.param(create_history(last_in_sb=10, stopped=200), 190.0, id="recent-fault"),
        pytest.param(ProbeHistory(0.0, 200.0, (), failure_reason="no ovsdb-client"), NO_FAULT, id="no-probe"),
    ],
)
def test_missing_write_is_not_failure_if_none_was_due(history, faults_ended):
    assert describe_missing_writes(history, faults_ended) == []


def observe_until(disturb):
    """Return the outcome of a block that has enough writes, and calls ``disturb`` just before it ends."""
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6))) as lab, scenario.observe(lab) as run:
        lab.sleep(20)
        disturb(lab)
        lab.sleep(1)
    return run.outcome


def block_client(lab):
    for database in DATABASES:
        lab.machines.cut([(machine.name, CLIENT) for machine in lab.machines], database.client_port)


def block_follower(lab):
    assert lab.inject(Fault(FaultKind.CLIENT_CUT, (lab.spec.node_names()[2],)))


@pytest.mark.parametrize("disturb", [block_client, block_follower])
def test_scenario_fails_if_clients_cannot_write_at_end(disturb):
    outcome = observe_until(disturb)
    scenario.assert_violates(outcome, "L1")
    with pytest.raises(AssertionError):
        scenario.assert_end(outcome)


def test_scenario_passes_if_writes_resume_soon_after_end():
    def block_briefly(lab):
        block_client(lab)
        lab.kube.clock.call_later(40.0, lab.machines.heal)

    outcome = observe_until(block_briefly)
    scenario.assert_end(outcome, max_stall=50)
    assert outcome.stall() > 30
