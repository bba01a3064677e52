"""The numbers in the gate's HTML report agree with each other."""

from __future__ import annotations

from harness.addons.gate.report.page import gate_page
from harness.addons.gate.result import GateResult, StageResult, compute_metrics
from harness.addons.gate.subject import Subject
from tests.support.messages import mentions


def build_result(*stages: StageResult) -> GateResult:
    return GateResult(Subject("guarded", "remove"), "0011", (), (), (), stages, (), (), compute_metrics([]), 1.0)


def test_stage_table_accounts_for_every_run_in_verdict() -> None:
    fault_free = StageResult("calm", "without faults", 3, 0, 0, True, 0.0)
    faults = StageResult("faults", "with one fault", 20, 0, 4, False, 0.0, exempt_runs=2)
    page = gate_page([build_result(fault_free, faults)])
    (table,) = page.tables
    assert table.heads[1:6] == ("runs", "passed", "failed", "exempt", "without effect")
    counts = [[int(cell) for cell in row[1:6]] for row in table.rows]
    assert counts == [[3, 3, 0, 0, 0], [20, 14, 0, 2, 4], [23, 17, 0, 2, 4]]
    assert mentions(page.summary, "17")
    assert page.lab_label == "simulated"


def test_gate_without_runs_is_not_labeled_as_simulated() -> None:
    assert gate_page([build_result()]).lab_label == ""
