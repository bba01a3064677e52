"""Tests for the optional fault that deletes the old node's Node object during a rehearsal."""

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.faults.catalogue import FAULTS, SELECTABLE_FAULTS
from harness.rehearsal.verdict import Verdict

OLD, SPARE = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
REPLACE = PlanRequest("guarded", "replace", OLD, SPARE)


def run(request: PlanRequest, step: int, down: tuple[str, ...] = ()) -> single_run.RunSummary:
    fault = PlannedFault.parse(f"{step}:before:old-node-gone")
    return single_run.run(Case(request, ClusterSpec(spares=1, down=down, versions=V1_17_6), (fault,)))


def test_fault_is_not_selected_by_default() -> None:
    assert SELECTABLE_FAULTS.keys() - FAULTS.keys() == {
        "old-node-gone",
        "failed-call",
        "command-fails",
        "command-hangs",
        "blocked-client-ports",
        "blocked-raft-ports",
    }


@pytest.mark.slow
@pytest.mark.sampled("old node gone", 4)
@pytest.mark.parametrize("step", range(1, 28))
def test_replacement_of_dead_node_finishes_in_first_attempt(step: int) -> None:
    summary = run(REPLACE, step, down=(OLD,))
    assert (summary.verdict, summary.ends) == (Verdict.DONE, ("done",)), summary.reasons


@pytest.mark.slow
def test_rerun_continues_by_address_if_running_node_is_lost() -> None:
    summary = run(REPLACE, 8)
    assert (summary.verdict, summary.ends) == (Verdict.DONE, ("stopped", "done")), summary.reasons


@pytest.mark.slow
def test_fault_has_no_effect_without_old_node() -> None:
    assert run(PlanRequest("guarded", "add", SPARE), 4).verdict is Verdict.VOID
