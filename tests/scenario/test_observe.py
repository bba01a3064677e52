"""Tests for ``scenario.observe``, and for the outcome of a change that was not finished."""

from contextlib import ExitStack, closing
from dataclasses import replace

import pytest

from harness import BadInput, Fault, FaultKind, Plan, StepFailed, Tape, create_cluster, procedures, run, scenario
from harness.cluster import Database
from harness.cluster.faults import FaultPlan, TimedFault
from harness.invariants import Invariant
from harness.procedures import steps
from harness.procedures.planning import lookup
from harness.procedures.repair import repair
from harness.scenario import session
from tests.support.views import names_of

A, B, C, D = names_of(4)


@pytest.fixture
def create():
    with ExitStack() as labs:

        def make(spec):
            return labs.enter_context(closing(create_cluster("sim", spec, Tape(seed=3))))

        yield lambda release="v1.16.2", **options: scenario.cluster(make, 3, kube_ovn=release, **options)


def test_observe_passes_harmless_code_and_restores_cluster(create):
    cluster = create()
    before = set(vars(cluster))
    with scenario.observe(cluster) as observation:
        cluster.sleep(20)
    scenario.assert_end(observation.outcome)
    assert (observation.outcome.worst_margin, observation.outcome.lab_events) == (1, ())
    assert set(vars(cluster)) == before
    with pytest.raises(AssertionError, match="expected a violation of P1"):
        scenario.assert_violates(observation.outcome, "P1")


@pytest.mark.parametrize("ids", [(), ("P99",)])
def test_assert_violates_rejects_missing_or_unknown_id(create, ids):
    with scenario.observe(create(), settle=False) as observation:
        pass
    with pytest.raises(ValueError, match="property IDs"):
        scenario.assert_violates(observation.outcome, *ids)


def test_observe_checks_calls_of_function_that_has_only_cluster(create):
    def kick_live_member(cluster):
        scenario.power_off(cluster, C)
        scenario.kick(cluster, B, [Database.NB])

    cluster = create()
    with scenario.observe(cluster, settle=False) as observation:
        kick_live_member(cluster)
    assert [violation.invariant for violation in observation.outcome.monitor.violations].count("P1") == 1
    with pytest.raises(AssertionError, match=f"operator kicked {B} from nb"):
        scenario.assert_end(observation.outcome)


@pytest.mark.parametrize("is_timed", [False, True])
def test_observe_does_not_blame_code_for_quorum_loss_from_faults(create, is_timed):
    cluster, down, up = create(), Fault(FaultKind.NODE_DOWN, (B, C)), Fault(FaultKind.NODE_UP, (B, C))
    with scenario.observe(cluster) as observation:
        if is_timed:
            cluster.arm(FaultPlan((TimedFault(5, down),)))
        else:
            cluster.inject(down)
        cluster.sleep(40)
        cluster.inject(up)
    scenario.assert_end(observation.outcome)
    with pytest.raises(AssertionError, match=r"(?s)injected fault.*outside a plan"):
        scenario.assert_quorum_never_lost(observation.outcome)


def test_observe_has_outcome_if_cluster_stays_broken(create):
    cluster = create()
    with scenario.observe(cluster) as observation:
        cluster.inject(Fault(FaultKind.NODE_DOWN, (B, C)))
        cluster.sleep(30)
    scenario.assert_violates(observation.outcome, "P1", "L1")
    assert observation.outcome.stall() > session.HEALTHY_TIMEOUT


def test_observe_starts_without_quorum(create):
    cluster = create()
    cluster.inject(Fault(FaultKind.NODE_DOWN, (B, C)))
    cluster.sleep(30)
    with scenario.observe(cluster) as observation:
        cluster.inject(Fault(FaultKind.NODE_UP, (B, C)))
        session.wait_until_healthy(cluster)
        cluster.sleep(60)
    scenario.assert_end(observation.outcome)


def test_kick_without_quorum_returns_false_and_is_explained_as_rejected(create):
    cluster = create()
    with scenario.observe(cluster, settle=False) as observation:
        cluster.inject(Fault(FaultKind.NODE_DOWN, (B, C)))
        cluster.sleep(20)
        assert not scenario.kick(cluster, B)
    with pytest.raises(AssertionError, match="which was rejected") as raised:
        scenario.assert_end(observation.outcome)
    assert "operator kicked" not in str(raised.value)


def test_observe_runs_several_plans(create):
    cluster = create(spares=1)
    with scenario.observe(cluster) as observation:
        observation.run(procedures.guarded.add(cluster.view(), D))
        run(cluster, procedures.guarded.remove(cluster.view(), C))
        observation.run(procedures.guarded.remove(cluster.view(), D))
    scenario.assert_end(observation.outcome)
    assert len(observation.outcome.end.expected) == 2
    assert {step.step.title for step in observation.outcome.result.outcomes} >= {f"label {D}", f"unlabel {D}"}


@pytest.mark.parametrize("is_resumed", [False, True])
def test_observe_reports_plan_that_stopped_halfway_unless_it_is_resumed(create, is_resumed):
    cluster = create()
    plan = procedures.guarded.remove(cluster.view(), C)
    failing = steps.RunCommand("fail", ["false"])
    scenario.set_command_results(cluster, "fail", [1])
    with scenario.observe(cluster) as observation:
        with pytest.raises(StepFailed):
            observation.run(replace(plan, steps=(*plan.steps[:8], failing)))
        if is_resumed:
            observation.run(procedures.guarded.remove(cluster.view(), C))
    if is_resumed:
        scenario.assert_end(observation.outcome)
    else:
        scenario.assert_violates(observation.outcome, "P13")


def test_repair_brings_back_kicked_member(create):
    cluster = create()
    with scenario.observe(cluster) as observation:
        assert scenario.kick(cluster, C)
        cluster.sleep(120)
        observation.run(repair(cluster.view(), C, cluster.files))
    scenario.assert_end(observation.outcome)


def test_observe_checks_own_property(create):
    class NoCordon(Invariant):
        id = "OURS"

        def on_look(self, view):
            if any(node.unschedulable for node in view.nodes):
                self.report_violation("a node is cordoned")

    cluster = create()
    with scenario.observe(cluster, own=[NoCordon]) as observation:
        cluster.cordon(C, True)
    scenario.assert_violates(observation.outcome, "OURS")


def test_error_in_block_is_explained_and_stops_observation(create):
    def kick_and_fail():
        scenario.kick(cluster, C)
        raise KeyError

    cluster = create()
    with pytest.raises(KeyError) as raised, scenario.observe(cluster) as observation:
        kick_and_fail()
    assert f"kicked {C}" in raised.value.__notes__[0]
    assert "kick" not in vars(cluster)
    with pytest.raises(BadInput, match="no outcome"):
        _ = observation.outcome


def test_swap_inside_observe_is_rejected(create):
    cluster = create()
    with scenario.observe(cluster, settle=False), pytest.raises(BadInput, match="inside an observe block"):
        scenario.swap(cluster, procedures.guarded.remove(cluster.view(), C))


def kick_only(cluster):
    node = cluster.view().node(C)
    kicks = [steps.Remove(database, node.address) for database in Database]
    return Plan("", "remove", lookup.to_target(node), None, (*kicks, steps.Sleep(200)))


def test_unfinished_swap_has_outcome_only_without_settling(create):
    cluster = create()
    outcome = scenario.swap(cluster, kick_only(cluster), settle=False)
    with pytest.raises(AssertionError, match=r"P9.*NODE_IPS"):
        scenario.assert_end(outcome)
    cluster = create()
    with pytest.raises(AssertionError, match="still in NODE_IPS"):
        scenario.swap(cluster, kick_only(cluster))


def test_swap_accepts_plan_without_node(create):
    scenario.assert_end(scenario.swap(create(), Plan("", "drill", None, None, (steps.Sleep(20),))))


def test_explanation_shows_deletion_by_leader_checker_and_blames_kick(create):
    cluster = create("v1.16.0")
    outcome = scenario.swap(cluster, kick_only(cluster), settle=False)
    with pytest.raises(AssertionError, match=r"(?s)caused by step .*leader checker deletes.*fix: .*NODE_IPS"):
        scenario.assert_quorum_never_lost(outcome)


@pytest.mark.parametrize("options", [{"kube_ovn": "latest"}, {"kube_ovn": "v1.16.2", "versions": None}])
def test_cluster_rejects_unclear_release(options):
    with pytest.raises(ValueError, match="kube_ovn"):
        scenario.cluster(pytest.fail, 3, **options)
