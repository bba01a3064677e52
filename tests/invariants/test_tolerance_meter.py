"""Tests that the fault tolerance and the time without quorum take partitions into account."""

from contextlib import closing

import pytest

from harness import executors, scenario
from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.invariants.procedure.quorum import WorstMargin
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.single_run import Verdict
from tests.support.views import names_of

A, B, C, D, E = names_of(5)
OUTAGE = 40.0


def partition(*nodes):
    return Fault(FaultKind.PARTITION, nodes)


def power_off(*nodes):
    return Fault(FaultKind.NODE_DOWN, nodes)


def observe_faults(members, faults):
    """Return the outcome of an idle cluster that has ``faults`` until the network is healed, and its meter."""
    with closing(executors.create("sim", ClusterSpec(members=members, spares=1))) as lab:
        with scenario.observe(lab) as observation:
            for fault in faults:
                assert lab.inject(fault)
            lab.sleep(OUTAGE)
            assert lab.inject(Fault(FaultKind.HEAL))
            lab.sleep(30.0)
        return observation.outcome, observation.outcome.monitor.get_property(WorstMargin).meter


@pytest.mark.parametrize(
    ("members", "faults", "lowest"),
    [
        pytest.param(2, [partition(B)], (-1, -1), id="one of two"),
        pytest.param(3, [partition(C)], (0, 0), id="one of three"),
        pytest.param(3, [partition(B, C)], (0, 0), id="the named nodes are the majority"),
        pytest.param(3, [partition(B), partition(C)], (-1, -1), id="three sides"),
        pytest.param(3, [partition(B), partition(B, C)], (0, 0), id="a later partition reconnects its nodes"),
        pytest.param(3, [power_off(B), partition(C)], (-1, -1), id="another member is down"),
        pytest.param(3, [partition(C), power_off(C)], (0, 0), id="the same member is down"),
        pytest.param(3, [partition(D)], (1, 1), id="a spare node"),
        pytest.param(2, [Fault(FaultKind.ONE_WAY, (B,))], (-1, -1), id="one way"),
        pytest.param(2, [Fault(FaultKind.SB_CUT, (B,))], (0, -1), id="only sb"),
        pytest.param(3, [Fault(FaultKind.LOSS, (C,))], (1, 1), id="packet loss"),
        pytest.param(3, [Fault(FaultKind.BRIDGE, (B, C))], (0, 0), id="a bridge depends on the third member"),
        pytest.param(5, [Fault(FaultKind.BRIDGE, (B, C))], (2, 2), id="a bridge of five"),
        pytest.param(5, [power_off(D, E), Fault(FaultKind.BRIDGE, (B, C))], (0, 0), id="one member reaches a majority"),
    ],
)
def test_partitioned_servers_do_not_count(members, faults, lowest):
    outcome, meter = observe_faults(members, faults)
    assert (meter.lowest[Database.NB], meter.lowest[Database.SB]) == lowest
    assert outcome.worst_margin == min(lowest)
    if min(lowest) < 0:
        assert meter.seconds_without_quorum == pytest.approx(OUTAGE)
        assert outcome.stall() >= OUTAGE, "the client must confirm the outage"
    else:
        assert meter.seconds_without_quorum == 0


def test_partition_of_one_member_is_time_without_fault_tolerance():
    outcome, meter = observe_faults(3, [partition(C)])
    assert meter.seconds_at_zero_tolerance == pytest.approx(OUTAGE)
    scenario.assert_quorum_never_lost(outcome)


def test_quorum_assertion_names_partition_but_procedure_is_not_blamed():
    outcome, _ = observe_faults(2, [partition(B)])
    with pytest.raises(AssertionError) as failure:
        scenario.assert_quorum_never_lost(outcome)
    for text in ("40 s", "2 of 2 voters running, 1 of them partitioned", f"injected fault: partition {B}"):
        assert text in str(failure.value)
    assert not outcome.monitor.violations


@pytest.mark.slow
def test_rehearsal_reports_partition_of_one_of_two_members():
    request = PlanRequest("guarded", "remove", C)
    last_step = len(single_run.run_recorded(Case(request))[1].attempts[0].steps)
    fault = PlannedFault(last_step, Position.BEFORE, "partition", B)
    summary, recording = single_run.run_recorded(Case(request, planned_faults=(fault,)))
    assert (summary.verdict, summary.without) == (Verdict.DONE, pytest.approx(45.0))
    lost, regained = recording.margins[Database.NB][-2:]
    assert (lost.tolerated_failures, regained.tolerated_failures) == (-1, 0)
    assert regained.at - lost.at == pytest.approx(45.0)
