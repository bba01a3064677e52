"""Tests of the rehearsal runs in which the new node's firewall blocks ports from the start."""

import json

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import MISCONFIGURATIONS
from harness.rehearsal.verdict import Verdict
from harness.runner import guards
from tests.support.cli import error_of, ovnswap
from tests.support.messages import mentions

SPEC = ClusterSpec(members=3, spares=1, versions=V1_16_2)
A, B, C, D = SPEC.node_names()
NAMES = [fault.name for fault in MISCONFIGURATIONS]
REQUESTS = {"replace": PlanRequest("guarded", "replace", A, D), "add": PlanRequest("guarded", "add", D)}


def run_case(verb, fault):
    planned_fault = PlannedFault(1, Position.BEFORE, fault, D)
    return single_run.run(Case(REQUESTS[verb], SPEC, planned_faults=(planned_fault,), seed=4))


@pytest.mark.slow
@pytest.mark.parametrize("fault", NAMES)
@pytest.mark.parametrize("verb", REQUESTS)
def test_guarded_change_stops_and_finishes_after_ports_are_opened(verb, fault):
    summary = run_case(verb, fault)
    assert (summary.verdict, summary.ends[0], summary.ends[-1]) == (Verdict.DONE, "stopped", "done")
    assert summary.lowest >= 0


def test_change_without_port_check_fails_although_rehearsal_heals_fault(monkeypatch):
    monkeypatch.setattr(guards.ClientPortGuard, "check", lambda *_, **__: None)
    summary = run_case("replace", "blocked-client-ports")
    assert (summary.verdict, summary.ends) == (Verdict.STUCK, ("done",))
    assert mentions(summary.reasons[0], "L1", D, 6641, 6642)


@pytest.mark.slow
def test_shortest_default_rehearsal_includes_misconfigurations():
    result = ovnswap("rehearse", "add", D, "--runs", "2", "--jobs", "1", "-o", "json")
    assert result.exit_code == ExitCode.OK
    assert sorted(json.loads(result.stdout)["faults"]) == NAMES


def test_named_misconfiguration_is_rejected_without_new_node():
    error = error_of(ovnswap("rehearse", "remove", C, "--faults", NAMES[0], "--jobs", "1"), BadInput)
    suggestion = error.todo.split()[-1].replace("NODE", C)
    assert ovnswap("rehearse", "remove", C, "--at", suggestion).exit_code == ExitCode.OK
