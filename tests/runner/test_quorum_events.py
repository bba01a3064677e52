"""Tests that quorum is evaluated when it changes, and not only when a procedure happens to poll the cluster."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import executors, scenario
from harness.cluster import DATABASES, Database, Report
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.spec import ClusterSpec
from harness.errors import StepFailed
from harness.invariants import CATALOGUE, Monitor, RunContext
from harness.invariants.procedure.quorum import WorstMargin
from harness.procedures import documented, guarded, steps
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import Verdict
from harness.runner.recorder import RunRecorder
from harness.runner.session import MonitoredExecutor, ObservedExecutor, Observer
from harness.scenario.session import wait_until_healthy
from tests.support.stub_executor import StubExecutor
from tests.support.views import healthy

A, B, C = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3))
TIMER_PHASE = 5.0
REMOVAL = Case(PlanRequest("documented", "remove", B), ClusterSpec(versions=V1_17_6))


@pytest.fixture(params=["sim", pytest.param("ovsdb", marks=pytest.mark.real_ovsdb)])
def lab(request):
    executors.import_backend(request.param)
    with closing(executors.create(request.param, ClusterSpec(members=3, versions=V1_17_6))) as executor:
        yield executor


@pytest.fixture
def sim():
    with closing(executors.create("sim", ClusterSpec(members=3, spares=1, versions=V1_17_6))) as executor:
        yield executor


def observe(executor):
    monitor = Monitor(CATALOGUE, RunContext())
    return Observer(executor, monitor), monitor.get_property(WorstMargin)


def list_margins(margin, database=Database.NB):
    return [sample.margin for sample in margin.samples if sample.database is database]


# -- backends with events ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", [FaultKind.CRASH, FaultKind.PAUSE, FaultKind.NODE_DOWN])
def test_outage_is_detected_without_any_poll(lab, kind):
    observer, margin = observe(lab)
    for node in (B, C):
        assert lab.inject(Fault(kind, (node,)))
    observer.catch_up()
    assert [list_margins(margin, database) for database in DATABASES] == [[1, 0, -1]] * 2
    assert [violation.invariant for violation in observer.monitor.violations] == ["P2", "P2"]


def test_outage_that_starts_and_ends_during_sleep_is_measured(lab):
    observer, margin = observe(lab)
    stop, resume = Fault(FaultKind.PAUSE, (B, C)), Fault(FaultKind.RESUME, (B, C))
    lab.arm(FaultPlan((TimedFault(2.0, stop), TimedFault(5.0, resume))))
    ObservedExecutor(lab, observer).sleep(20.0)
    lab.wait(lambda: observer.look(lab.view()) or margin.meter.margins[Database.NB] == 1, 300.0, "all servers to run")
    assert margin.meter.lowest[Database.NB] == -1
    assert margin.meter.seconds_without_quorum > 0
    if lab.name == "sim":  # Real servers run on a real clock, and no test is timed.
        assert margin.meter.seconds_without_quorum == pytest.approx(3.0)


def test_kick_that_leaves_too_few_running_members_is_quorum_loss(lab):
    leader = scenario.leader(lab, Database.NB)
    down, kicked = (node for node in (A, B, C) if node != leader)
    server = lab.status(Database.NB, kicked).status.server_id
    assert lab.inject(Fault(FaultKind.NODE_DOWN, (down,)))
    observer, margin = observe(lab)
    assert lab.kick(Database.NB, leader, server).ok
    lab.wait(
        lambda: ObservedExecutor(lab, observer).sleep(2.0) or margin.meter.margins[Database.NB] < 0, 60.0, "the loss"
    )
    assert margin.meter.margins[Database.SB] == 0


def test_quorum_is_lost_when_no_server_is_left_to_respond():
    with closing(executors.create("sim", ClusterSpec(members=1, versions=V1_17_6))) as single:
        session = MonitoredExecutor(single, recorder=(recorder := RunRecorder()))
        session.view()
        session.delete_pods("ovn-central")
        session.sleep(120.0)
    assert session.lowest_tolerance == {"nb": -1, "sb": -1}
    line = recorder.recording("sim", "done", ()).margins[Database.NB]
    assert [margin.tolerated_failures for margin in line] == [0, -1, 0]


def test_later_observer_does_not_receive_earlier_outage(sim):
    observe(sim)
    sim.inject(Fault(FaultKind.CRASH, (B, C)))
    wait_until_healthy(sim)
    observer, margin = observe(sim)
    observer.catch_up()
    assert list_margins(margin) == [1]


@pytest.mark.slow
@pytest.mark.parametrize("role", ["leads-both", "leads-neither"])
def test_kick_from_two_members_is_not_quorum_loss(role):
    with closing(executors.create("sim", ClusterSpec(members=2, versions=V1_17_6))) as pair:
        node = scenario.target(pair, role)
        observer, margin = observe(pair)
        server = pair.status(Database.NB, node).status.server_id
        assert pair.kick(Database.NB, scenario.leader(pair, Database.NB), server).ok
        ObservedExecutor(pair, observer).sleep(15.0)
    assert len(margin.samples[-1].members) == 1
    assert margin.meter.lowest[Database.NB] == 0


@pytest.mark.slow
def test_time_without_quorum_does_not_depend_on_pace():
    runs = [single_run.run(replace(REMOVAL, pace=pace)) for pace in (0.0, 15.0, 45.0, 300.0)]
    assert {run.verdict for run in runs} == {Verdict.UNSAFE}
    # Each of the two remaining members restarts once. The pace only shifts that against the kubelet's timers.
    assert [run.without for run in runs] == pytest.approx([runs[0].without] * len(runs), abs=TIMER_PHASE)
    assert runs[0].without > 5


@pytest.mark.slow
def test_time_without_quorum_does_not_depend_on_how_procedure_waits(sim):
    plan = documented.remove(sim.view(), B)
    position = max(n for n, step in enumerate(plan.steps) if "NODE_IPS" in step.as_dict().values()) + 1
    sleeping = replace(plan, steps=(*plan.steps[:position], steps.Sleep(500), *plan.steps[position:]))
    polled, slept = (single_run.run(Case(replace(REMOVAL.request, given=given))) for given in (plan, sleeping))
    assert slept.verdict is Verdict.UNSAFE
    assert slept.without == pytest.approx(polled.without, abs=TIMER_PHASE)


@pytest.mark.slow
def test_recording_shows_every_restart_of_guarded_removal(sim):
    outcome = scenario.swap(sim, guarded.remove(sim.view(), C))
    margins = list_margins(outcome.monitor.get_property(WorstMargin))
    assert margins[:6] == [1, 0, 1, 0, 1, 0]
    assert outcome.quorum_losses == ()


# -- backends that must be polled -------------------------------------------------------------------------------------


@pytest.mark.parametrize("is_monitored", [True, False])
def test_sleep_polls_backend_without_quorum_events(is_monitored):
    executor = StubExecutor(healthy(3), still=True)
    observer, _ = observe(executor)
    session = MonitoredExecutor(executor) if is_monitored else ObservedExecutor(executor, observer)
    healthy_view = executor.view
    outage = healthy(3).crash(B).crash(C)
    executor.view = lambda: replace(outage.view() if 20 <= executor.now() < 30 else healthy_view(), at=executor.now())
    session.sleep(100.0)
    margin = session.observer.monitor.get_property(WorstMargin)
    assert list_margins(margin) == [1, -1, 1]
    assert margin.meter.seconds_without_quorum == pytest.approx(10.0, abs=executor.timing.poll)


@pytest.mark.parametrize(("has_containers", "expected"), [(False, [1, -2]), (True, [1])])
def test_poll_without_any_status_is_quorum_loss_only_if_no_container_runs(has_containers, expected):
    observer, margin = observe(StubExecutor(healthy(3), still=True))
    view = healthy(3).view()
    failed_queries = tuple(Report(report.node, report.database, None, "exec timed out") for report in view.reports)
    observer.look(view)
    observer.look(replace(view, reports=failed_queries if has_containers else ()))
    assert list_margins(margin) == expected


def test_sleep_continues_while_api_server_is_unreachable():
    executor, attempts = StubExecutor(healthy(3), still=True), []

    def fail():
        attempts.append(executor.now())
        raise StepFailed("cannot reach the API server")

    executor.view = fail
    MonitoredExecutor(executor).sleep(30.0)
    assert executor.now() == pytest.approx(30.0)
    assert len(attempts) > 1
