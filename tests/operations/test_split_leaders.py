"""Tests for a replacement in which a member is lost, and the old and the new node then lead one database each."""

from dataclasses import replace

import pytest

from ci.pinned import V1_16_2
from harness.cluster.runs.events import EventKind
from harness.cluster.spec import ClusterSpec
from harness.procedures.diagnosis import findings
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.replay import replay_case
from harness.runner import Runner, start_guard
from tests.support.idle_cases import idle_cluster_case
from tests.support.messages import mentions
from tests.support.truth.fault_stalls import FIRST, FOURTH, MARGIN, SECOND, THIRD, V1_15_24

pytestmark = pytest.mark.slow

REPLACEMENT = Case(
    PlanRequest("guarded", "replace", SECOND, FOURTH, fewest_restarts=True), ClusterSpec(spares=1, versions=V1_16_2)
)


def replay(at, versions=V1_16_2):
    spec = replace(REPLACEMENT.spec, versions=versions)
    return replay_case(replace(REPLACEMENT, spec=spec, planned_faults=(PlannedFault.parse(at),)))


def list_times(run, kind: EventKind):
    return [event.at for event in run.story if event.kind is kind]


@pytest.fixture
def warnings(monkeypatch):
    reported = []
    monkeypatch.setattr(Runner, "_report_warning", lambda _runner, text: reported.append(text))
    return reported


@pytest.fixture
def leader_cannot_return(monkeypatch):
    monkeypatch.setattr(start_guard, "can_end_stall", lambda _view: False)


def test_run_ends_stall_while_node_is_down_although_transfer_can_cost_quorum(warnings):
    run = replay(f"14:before:node-loss@{FIRST}")
    assert (run.has_failed, run.stalls_until_repair, warnings) == (False, False, [])
    assert MARGIN < max(run.stalls) < 3 * MARGIN


@pytest.mark.usefixtures("leader_cannot_return")
def test_run_keeps_quorum_and_reports_lasting_stall_if_transfer_is_withheld(warnings):
    run = replay(f"14:before:node-loss@{FIRST}")
    assert (run.has_failed, run.without, run.ends_without_quorum) == (False, 0, False)
    assert run.stalls_until_repair
    assert list_times(run, EventKind.FAULT_REPAIRED) == [run.repaired_at]
    assert max(list_times(run, EventKind.WRITES_RESUMED)) > run.repaired_at
    (warning,) = warnings
    assert mentions(warning, SECOND, FOURTH)


@pytest.mark.parametrize(
    ("lost", "versions"), [(FIRST, V1_15_24), (THIRD, V1_16_2)], ids=["transfer is safe", "leaders stay together"]
)
def test_stall_is_not_lasting_if_writes_resume_while_node_is_down(lost, versions, warnings):
    run = replay(f"14:before:node-loss@{lost}", versions)
    assert run.ends[0] == "stopped"
    assert run.repaired_at is not None
    assert max(run.stalls) < MARGIN
    assert (run.stalls_until_repair, warnings) == (False, [])


def test_stall_is_not_lasting_if_lab_repairs_node_during_election():
    run = replay_case(idle_cluster_case(REPLACEMENT.spec, "node-loss", FIRST))
    assert min(list_times(run, EventKind.WRITES_STOPPED)) <= run.repaired_at
    assert max(list_times(run, EventKind.WRITES_RESUMED)) > run.repaired_at
    assert not run.stalls_until_repair


def test_temporary_fault_is_not_repaired_by_lab():
    run = replay(f"14:before:disk-full@{FIRST}")
    assert (run.repaired_at, run.stalls_until_repair) == (None, False)
    assert not list_times(run, EventKind.FAULT_REPAIRED)


@pytest.mark.usefixtures("leader_cannot_return")
def test_status_shows_transfer_that_warning_refers_to(monkeypatch):
    found = []
    monkeypatch.setattr(
        Runner, "_report_warning", lambda runner, _text: found.extend(findings(runner._executor.view()))
    )
    replay(f"14:before:node-loss@{FIRST}")
    assert any("cluster/failure-test transfer-leadership" in check.todo for check in found)
