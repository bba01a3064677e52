"""Tests of how the kube backend polls nodes that are frozen, busy or slow, and of the quorum that it reports."""

# ruff: noqa: F811
import math
from dataclasses import replace

import pytest

from harness.cluster import DATABASES, Database
from harness.cluster.faults import Fault, FaultKind
from harness.executors.kind.executor import KindExecutor
from harness.executors.kind.faults import KindFaults
from harness.executors.kube import ovsdb_commands
from harness.executors.kube.executor import POLL_INTERVAL
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from harness.executors.kube.status_watch import find_contact
from harness.invariants.procedure.quorum import WorstMargin
from harness.runner.recorder import RunRecorder
from harness.runner.session import MonitoredExecutor
from tests.support.operations.backend_adapter import LabJob, finished_job, lab, real  # noqa: F401
from tests.support.status_errors import UNKNOWN
from tests.support.views import A, B, C

NB = Database.NB


@pytest.fixture
def recorder():
    return RunRecorder()


@pytest.fixture
def session(real, recorder):
    monitored = MonitoredExecutor(real, recorder=recorder)
    monitored.view()
    return monitored


def get_margin(session):
    return session.monitor.get_property(WorstMargin)


def freeze(lab, real, node):
    """Stop the servers and the kubelet of ``node``."""
    assert lab.inject(Fault(FaultKind.PAUSE, (node,)))
    real.api.takes[node] = math.inf


def thaw(lab, real, node):
    assert lab.inject(Fault(FaultKind.RESUME, (node,)))
    del real.api.takes[node]


def time_poll(lab, executor):
    started = lab.now()
    view = executor.view()
    return view, lab.now() - started


def delay_status_queries(lab, monkeypatch, node, seconds):
    """Block both servers on ``node`` for ``seconds``. Its kubelet keeps running commands."""
    assert lab.inject(Fault(FaultKind.PAUSE, (node,)))
    pod, until = lab.view().central_pod(node).name, lab.now() + seconds
    lab.kube.clock.call_later(seconds, lambda: lab.inject(Fault(FaultKind.RESUME, (node,))))

    class BlockedJob:
        def __init__(self, *arguments):
            self._arguments = arguments
            self._ends_at = min(until + 0.01, lab.now() + ovsdb_commands.APPCTL_TIMEOUT)

        def wait(self, limit):
            lab.sleep(max(0.0, min(limit, self._ends_at - lab.now())))
            return lab.now() >= self._ends_at - 1e-6

        def result(self):
            if self._ends_at < until:
                return ExecResult(ExecOutcome.NONZERO, 142, b"", b"Alarm clock")
            return LabJob(*self._arguments).result()

    def start_job(api, place, *rest):
        return (BlockedJob if place.pod == pod and lab.now() < until else LabJob)(api, place, *rest)

    monkeypatch.setattr(ovsdb_commands, "ExecJob", start_job)


@pytest.mark.parametrize("node", [A, B, C])
def test_poll_stops_waiting_for_frozen_node(lab, real, node):
    freeze(lab, real, node)
    (view, first), (_, second) = time_poll(lab, real), time_poll(lab, real)
    assert first <= 10
    assert second <= 3
    assert [(report.node, report.query_failed) for report in view.reports if report.status is None] == [
        (node, True)
    ] * 2
    thaw(lab, real, node)
    lab.sleep(10)
    assert all(report.status is not None for report in real.view().reports)


def test_poll_waits_for_slow_kubelet_if_peers_reach_its_servers(lab, real, session, recorder):
    real.api.takes[B] = 25.0
    view, seconds = time_poll(lab, session)
    assert seconds == pytest.approx(25.0)
    assert all(report.status is not None for report in view.reports)
    assert session.lowest_tolerance == {"nb": 1, "sb": 1}
    assert not any(recorder.unobserved_periods(real.now()).values())


@pytest.mark.parametrize("node", [A, B])
def test_poll_waits_for_busy_servers_if_node_runs_commands(lab, real, monkeypatch, node):
    delay_status_queries(lab, monkeypatch, node, 9.5)
    view, seconds = time_poll(lab, real)
    assert seconds == pytest.approx(9.5, abs=0.1)
    assert not any(report.query_failed for report in view.reports)
    assert all(view.report(database, node).status is not None for database in DATABASES)


@pytest.mark.parametrize("node", [A, B])
def test_server_that_is_busy_beyond_query_timeout_does_not_cost_quorum(lab, session, monkeypatch, node):
    delay_status_queries(lab, monkeypatch, node, 25.0)
    failed = [report for report in session.view().reports if report.query_failed]
    assert [(report.node, report.has_exec_failed) for report in failed] == [(node, False)] * 2
    session.sleep(25)
    assert session.lowest_tolerance == {"nb": 0, "sb": 0}
    assert get_margin(session).meter.margins == dict.fromkeys(DATABASES, 1)


def test_busy_server_is_not_reported_as_quorum_loss(lab, real, session, recorder, monkeypatch):
    freeze(lab, real, C)
    session.sleep(20)
    delay_status_queries(lab, monkeypatch, B, 9.5)
    session.view()
    session.sleep(6)
    assert session.lowest_tolerance == {"nb": 0, "sb": 0}
    assert get_margin(session).meter.seconds_without_quorum == 0
    assert get_margin(session).meter.seconds_unobserved > 0


@pytest.mark.slow
@pytest.mark.parametrize(("down", "frozen"), [(C, B), (C, A), (A, B)])
@pytest.mark.parametrize("phase", [0.0, 1.5])
def test_quorum_loss_from_frozen_node_is_measured(lab, real, session, down, frozen, phase):
    freeze(lab, real, down)
    session.sleep(20)
    lab.sleep(phase)
    freeze(lab, real, frozen)
    lab.kube.clock.call_later(19.0, lambda: thaw(lab, real, frozen))
    session.sleep(35)
    margin = get_margin(session)
    assert margin.meter.seconds_without_quorum == pytest.approx(19.0, abs=2 * POLL_INTERVAL)
    assert (margin.meter.seconds_unobserved, session.lowest_tolerance) == (0, {"nb": -1, "sb": -1})


def test_failed_execs_are_reported_as_unobserved_and_not_as_quorum_loss(real, session, recorder, monkeypatch):
    started, denied = real.now(), ExecResult(ExecOutcome.NOT_STARTED, None, b"", b"", "forbidden")
    with monkeypatch.context() as patch:
        patch.setattr(ovsdb_commands, "ExecJob", lambda *_: finished_job(denied))
        session.sleep(20)
    session.sleep(10)
    assert session.lowest_tolerance == {"nb": 1, "sb": 1}
    period = pytest.approx(started), pytest.approx(started + 20 + POLL_INTERVAL)
    assert recorder.unobserved_periods(real.now()) == dict.fromkeys(DATABASES, (period,))


@pytest.mark.parametrize(("pause", "unobserved"), [(5.0, 0.0), (40.0, 40.0)])
def test_time_without_polls_is_unobserved(lab, session, pause, unobserved):
    lab.sleep(pause)
    session.view()
    session.sleep(10)
    assert get_margin(session).meter.seconds_unobserved == pytest.approx(unobserved)


def test_period_is_unobserved_until_end_if_polls_never_resume(lab, real, session, recorder):
    started = real.now()
    lab.sleep(40)
    session.observer.catch_up()
    assert recorder.unobserved_periods(real.now())[NB] == ((pytest.approx(started), pytest.approx(started + 40)),)


def test_time_before_session_is_not_unobserved(lab, real):
    real.view()
    lab.sleep(60)
    session = MonitoredExecutor(real)
    session.sleep(10)
    assert get_margin(session).meter.seconds_unobserved == 0


def test_follower_cannot_confirm_loss_of_other_follower(lab):
    lab.sleep(60)
    view = lab.view()
    leader = view.leader(NB)[1]
    (_, witness), (node, _) = [pair for pair in view.statuses(NB) if not pair[1].is_leader]
    host = view.node(node).address
    contact = find_contact([witness], host)
    assert (contact.is_recent, contact.is_lost) == (False, False)
    assert find_contact([witness, leader], host).is_recent


@pytest.mark.parametrize("is_connected", [True, False])
def test_contact_uses_connections_if_status_has_no_times(lab, is_connected):
    leader = lab.view().leader(NB)[1]
    host = next(node.address for node in lab.view().labelled() if node.address not in leader.address)
    old_status = replace(leader, disconnections=None, connections=leader.connections if is_connected else ())
    contact = find_contact([old_status], host)
    assert (contact.is_recent, contact.is_lost) == (is_connected, not is_connected)


def test_kind_executor_observes_quorum_while_sleeping(real, session):
    real.__class__ = KindExecutor  # Its constructor needs Docker.
    real._injector = KindFaults(real.installation.directory, real._address, real._run_in_pod)
    started = real.now()
    real.sleep(31.0)
    session.view()
    assert real.now() - started == pytest.approx(31.0)
    assert get_margin(session).meter.seconds_unobserved == 0


@pytest.mark.parametrize(("delays", "is_observed"), [((6.0, 3.5, 6.0), True), ((20.0, 3.5, 20.0), False)])
def test_responses_in_different_rounds_count_only_if_they_are_close(real, session, recorder, delays, is_observed):
    real.api.takes.update(zip((A, B, C), delays, strict=True))
    for _ in range(5):
        real.sleep(POLL_INTERVAL)
        session.view()
    assert any(recorder.unobserved_periods(real.now()).values()) != is_observed


def test_denied_control_sockets_are_not_quorum_loss(lab, session, monkeypatch):
    denied = ExecResult(ExecOutcome.NONZERO, 1, b"", UNKNOWN["denied"].encode(), "exit code 1")

    def start_job(api, place, *rest, **options):
        is_denied = lab.kube.pods[place.pod].node in (A, B)
        return finished_job(denied) if is_denied else LabJob(api, place, *rest, **options)

    monkeypatch.setattr(ovsdb_commands, "ExecJob", start_job)
    session.sleep(20)
    assert session.lowest_tolerance == {"nb": 1, "sb": 1}
    assert get_margin(session).meter.seconds_without_quorum == 0


def list_responding_nodes(view):
    return {report.node for report in view.reports if report.status is not None and not report.derived}


@pytest.mark.parametrize(("nodes", "latency"), [((B,), 3.0), ((B,), 25.0), ((A, B, C), 4.0)])
def test_slow_node_is_used_again_after_timeout(lab, real, nodes, latency):
    real.api.takes = dict.fromkeys(nodes, math.inf)
    assert list_responding_nodes(real.view()).isdisjoint(nodes)
    real.api.takes = dict.fromkeys(nodes, latency)
    real.wait(lambda: list_responding_nodes(real.view()) == {A, B, C}, 2 * latency + 10, "all statuses")
    assert list_responding_nodes(real.view()) == {A, B, C}


def test_hung_kubelet_delays_only_first_poll(lab, real):
    real.api.takes[B] = math.inf
    real.view()
    for _ in range(20):  # These polls outlast two full timeouts.
        assert time_poll(lab, real)[1] <= 3
        real.sleep(POLL_INTERVAL)


def test_status_from_earlier_poll_is_not_returned_after_server_has_stopped(lab, real):
    real.api.takes[B] = math.inf
    real.view()
    real.api.takes[B] = 10.0
    real.view()
    assert lab.inject(Fault(FaultKind.NODE_DOWN, (B,)))
    lab.sleep(10)
    assert B not in list_responding_nodes(real.view())
