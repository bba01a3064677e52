"""Tests for the text report of a rehearsal, including runs with two faults."""

import re

import pytest

from harness.procedures.request import PlanRequest
from harness.rehearsal.campaign import RehearsalCases, RehearsalRequest, ReplayArguments
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import RehearsalTally
from harness.report.rehearsal.text import attributed_failure_lines, fault_table, group_by_fault_type, scope_lines
from harness.util.durations import format_rough_duration
from tests.support.messages import build_reasons

NODE = "kube-ovn-control-plane3"


def planned_fault(name: str) -> PlannedFault:
    return PlannedFault.parse(f"3:before:{name}" + (f"@{NODE}" if FAULTS[name].operator_fault is None else ""))


def tally(*runs: tuple[Verdict, float, tuple[str, ...]]) -> RehearsalTally:
    totals = RehearsalTally()
    for verdict, stall, names in runs:
        case = Case(PlanRequest("guarded", "remove", NODE), planned_faults=tuple(planned_fault(name) for name in names))
        reasons = ("the explanation", "nb has no leader") if verdict is Verdict.LAID else ("nb has no leader",)
        totals.add(RunSummary(case, verdict, build_reasons(*reasons), (), (stall, 1.0), 0.0, 0.0, 0, (), "", 0.0))
    return totals


@pytest.mark.parametrize(("runs", "expected"), [(1, "1 run"), (1200, "1,200 runs")])
def test_scope_uses_singular_only_for_one_run(runs: int, expected: str) -> None:
    case = Case(PlanRequest("guarded", "remove", NODE))
    request = RehearsalRequest(case, ReplayArguments(f"remove {NODE}"), "", "fake", (), False, runs=runs)
    assert re.match(rf"expected: {expected}\b", scope_lines(request, RehearsalCases((), 2000, 2000, 1, (), {}))[0])


def test_run_with_two_faults_counts_in_both_table_rows() -> None:
    totals = tally(
        (Verdict.DONE, 3.0, ("crash", "operator-pauses")),
        (Verdict.STUCK, 600.0, ("crash", "second-operator")),
        (Verdict.DONE, 4.0, ("crash", "crash")),
    )
    ends, stalls = group_by_fault_type(totals)
    assert (ends["crash"][Verdict.DONE], ends["crash"][Verdict.STUCK], stalls["crash"]) == (2, 1, (600.0, 1.0))
    assert (ends["operator-pauses"][Verdict.DONE], stalls["operator-pauses"]) == (1, (3.0, 1.0))
    lines = list(fault_table(totals))
    assert [line.split()[0] for line in lines] == ["each", "FAULT", "crash", "operator-pauses", "second-operator"]
    assert lines[2].split() == ["crash", "2", "1", "600/1", "s"]


def test_fault_table_fits_80_columns() -> None:
    names = [*FAULTS]
    runs = [(verdict, 9999.0, (name, names[-1 - n])) for n, name in enumerate(names) for verdict in Verdict]
    for totals in (tally(*runs), tally(*((verdict, stall, some[:1]) for verdict, stall, some in runs))):
        assert max(map(len, fault_table(totals))) <= 80
        assert len([*fault_table(totals)]) <= len(names) + 2


def test_summary_of_failures_caused_by_faults_lists_most_frequent_fault_pairs() -> None:
    others = [name for name in FAULTS if name != "crash"]
    totals = tally(*((Verdict.LAID, 1.0, ("crash", name)) for name in (others[0], *others)))
    (line,) = [line for line in attributed_failure_lines(totals) if " times " in line]
    assert f"crash + {others[0]} 2" in line
    assert f"{len(others) - 5} more pairs" in line


def test_summary_says_once_if_fault_caused_single_failure() -> None:
    (line,) = [line for line in attributed_failure_lines(tally((Verdict.LAID, 1.0, ("crash",)))) if "(crash 1)" in line]
    assert line.startswith("    once (crash 1), ")


def test_format_rough_duration_chooses_suitable_unit() -> None:
    texts = [format_rough_duration(seconds) for seconds in (3.2, 90, 600, 9000, 1_000_000)]
    assert texts == ["3 s", "90 s", "10 min", "2 hours", "12 days"]
