"""The numbers in the gate's HTML report agree with each other."""

import pytest

from harness.gate.engine import run_gate
from harness.gate.report.page import gate_page
from harness.gate.report.text import format_gate_report
from harness.gate.result import GateResult, StageResult, compute_metrics
from harness.gate.settings import GateSettings
from harness.gate.subject import Subject
from tests.support.messages import labeled, mentions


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


@pytest.mark.slow
def test_reports_count_only_clusters_that_had_run() -> None:
    result = run_gate(Subject("guarded:remove", "remove", "guarded"), GateSettings(runs=1, jobs=1, max_real_replays=0))
    runs = sum(stage.total_runs for stage in result.stages)
    assert 1 <= result.tested_variant_count <= runs < len(result.variants)
    facts = dict(gate_page([result]).facts)
    assert facts["clusters tested"] == f"{result.tested_variant_count} of {len(result.variants)}"
    assert facts["runs"].startswith(f"{runs} (")
    (tested,) = labeled("\n".join(format_gate_report([result])), "tested")
    assert f"on {result.tested_variant_count} cluster" in tested


def test_gate_without_runs_is_not_labeled_as_simulated() -> None:
    assert gate_page([build_result()]).lab_label == ""
