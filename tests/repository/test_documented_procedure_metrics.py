"""Check the single-fault results that ``make judge-page`` stores, and their table in the documentation."""

import json
import shlex
from dataclasses import replace

import pytest

from ci.judge_page import (
    EVIDENCE_PAGE,
    README_HEAD,
    STALL_HEAD,
    ProcedureMeasurement,
    build_row,
    repeat_stored_runs,
    row_key,
    serialize_stall,
    update_readme_table,
)
from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import get_fault
from harness.rehearsal.search.single_faults import find_injection_points, single_faults
from harness.rehearsal.single_run import Verdict
from harness.rehearsal.statistics import RehearsalTally
from tests.support.cli import ovnswap
from tests.support.messages import build_reasons
from tests.support.paths import ROOT

DATA = json.loads((ROOT / "scenarios" / "judged.json").read_text(encoding="utf-8"))
OLD_NODE = "kube-ovn-control-plane3"
REGENERATE = "the stored results are outdated -> run make judge-page RUNS=300 NODES=3"


def test_evidence_page_matches_stored_results() -> None:
    page = EVIDENCE_PAGE.read_text(encoding="utf-8")
    assert page == update_readme_table(page, DATA), "run make regenerate"
    with pytest.raises(ValueError, match="no line begins"):
        update_readme_table("# Another page\n", DATA)


@pytest.mark.parametrize(("name", "unit", "of"), [("README.md", "s", "of"), ("README.zh.md", "秒", "/")])
def test_readme_results_match_stored_results(name: str, unit: str, of: str) -> None:
    rows = [row for row in DATA["rows"] if (row["verb"], row["nodes"]) == ("remove", 3)]
    table = [
        [f"{row['undisturbed']['without']} {unit}" for row in rows],
        [f"{row['undisturbed']['stall']:g} {unit}" for row in rows],
        [f"{row['survived']} {of} {row['counted']}" for row in rows],
    ]
    readme = (ROOT / name).read_text(encoding="utf-8")
    assert [cells for cells in table if f"| {' | '.join(cells)} |" not in readme] == []


@pytest.mark.slow
@pytest.mark.parametrize("row", DATA["rows"], ids=lambda row: "-".join(map(str, row_key(row))))
def test_stored_runs_give_same_results_today(row) -> None:
    assert row["sample"]
    assert repeat_stored_runs(row) == (row["undisturbed"], row["sample"]), REGENERATE


@pytest.mark.slow
def test_stored_replay_command_reproduces_failure() -> None:
    failure = next(failure for row in DATA["rows"] for failure in row["failing"] if "--at" in failure["replay"])
    result = ovnswap(*shlex.split(failure["replay"])[1:], "-o", "json")
    assert (result.exit_code, json.loads(result.stdout)["ends"]) == (ExitCode.FAILED, failure["end"])


def test_metrics_row_counts_only_runs_whose_fault_had_effect_and_has_replay_commands() -> None:
    case = Case(PlanRequest("documented", "remove", OLD_NODE), ClusterSpec(members=3, spares=1, versions=V1_17_6))
    baseline = single_run.run(case, tell=True)
    tally = RehearsalTally()
    for step in (1, 99):  # The plan has no step 99, so that fault has no effect.
        faults = (PlannedFault.parse(f"{step}:before:wipe@{OLD_NODE}"),)
        tally.add(single_run.run(Case(case.request, case.spec, faults)))
    row = build_row(baseline, tally, 669, "a sample of 2")
    assert (row["counted"], row["runs"], row["nodes"]) == (1, 2, 3)
    for failure in row["failing"]:
        assert failure["replay"].startswith(f"ovnswap rehearse remove {OLD_NODE} --procedure documented")


@pytest.mark.slow
def test_metrics_row_counts_quorum_loss_of_surviving_run() -> None:
    case = Case(PlanRequest("guarded", "remove", OLD_NODE), ClusterSpec(members=3, spares=1, versions=V1_17_6))
    points = [point for point in find_injection_points(case) if point.position is Position.TOLERANCE]
    summary, tally = single_run.run(single_faults(case, points, [get_fault("restart")])[0]), RehearsalTally()
    tally.add(summary)
    row = build_row(summary, tally, 1, "")
    assert (row["survived"], row["atZeroTolerance"]) == (1, {"runs": 1, "withoutQuorum": 1})


@pytest.mark.parametrize("verb", ["remove", "add", "replace"])
def test_stored_results_cover_both_procedures_on_three_nodes(verb: str) -> None:
    procedures = [row["procedure"] for row in DATA["rows"] if (row["verb"], row["nodes"]) == (verb, 3)]
    assert procedures == ["documented", "guarded"]


def test_longest_stall_counts_only_survived_runs() -> None:
    faults = (PlannedFault.parse(f"1:before:crash@{OLD_NODE}"),)
    case = Case(PlanRequest("guarded", "remove", OLD_NODE), ClusterSpec(members=3, spares=1, versions=V1_17_6), faults)
    run, measurement = single_run.run(case), ProcedureMeasurement(case, [], [])
    for verdict in (Verdict.VOID, Verdict.LAID, Verdict.STUCK, Verdict.UNSAFE):
        measurement.add(
            replace(run, verdict=verdict, problems=build_reasons("a cause", "a problem"), stalls=(900.0, 900.0))
        )
    assert serialize_stall(measurement.longest_stall) is None
    for stalls in ((5.0, 6.0), (7.0, 41.2), (20.0, 3.0)):
        measurement.add(replace(run, verdict=Verdict.DONE, stalls=stalls))
    stored = serialize_stall(measurement.longest_stall)
    assert (stored["seconds"], stored["fault"], measurement.tally.runs) == (41, "crash", 7)
    assert f"--at {faults[0]}" in stored["replay"]


def test_table_gets_stall_column_only_from_rows_that_record_it() -> None:
    page = f"{README_HEAD} Survived |\n|---|---|---:|---:|\n\nText\n"
    old = {key: value for key, value in DATA["rows"][0].items() if key != "longestSurvivedStall"}
    assert STALL_HEAD not in update_readme_table(page, {"rows": [old]})

    stalls = ({"seconds": 41, "fault": "crash"}, None)
    data = {"rows": [old, *({**old, "longestSurvivedStall": stall} for stall in stalls)]}
    updated = update_readme_table(page, data)
    last_cells = [line.split("|")[-2].strip() for line in updated.splitlines() if line.startswith("|")]
    assert last_cells == [STALL_HEAD, "---:", "not measured", "41 (`crash`)", "-"]
    assert updated.splitlines()[1].count("|") == updated.splitlines()[0].count("|")
    assert update_readme_table(updated, data) == updated
