"""Tests that only a complete rehearsal is called ``passed``, in every output and in its receipt."""

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import islice
from pathlib import Path

import pytest

from harness.cli import export_rehearsal
from harness.rehearsal import campaign, determinism, worker_pool
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import fault_step_combinations
from harness.util.signals import StopFlag
from tests.support.cli import ovnswap
from tests.support.default_faults import use_default_faults

pytestmark = pytest.mark.slow

REMOVE = ("remove", "kube-ovn-control-plane2", "--kubernetes", "1.36", "--kube-ovn", "v1.16.2")
STANDARD = ("--depth", "standard")
BUDGET = ("--time-budget", "1h")
FIRST_ROUND_RUNS = 70
"""More runs than the first round of the two fault types has, but fewer than the whole rehearsal."""


class FakeWorkers:
    """Workers that return a good result for each case without simulating it, and that can stop early."""

    def __init__(self) -> None:
        self.limit: int | None = None
        self.cases: list[Case] = []

    def run(self, cases: Iterable[Case], _jobs: int, _backend: str, stop: StopFlag, *_: object) -> Iterator[RunSummary]:
        for case in islice(cases, self.limit):
            self.cases.append(case)
            yield RunSummary(case, Verdict.DONE, (), ("done",), (0.0, 0.0), 0.0, 0.0, 0, (), "", 0.0)
        if self.limit is not None:
            stop.set_deadline(0.001)


@pytest.fixture
def workers(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[FakeWorkers]:
    workers = FakeWorkers()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(worker_pool, "run", workers.run)
    monkeypatch.setattr(campaign, "_check_determinism", lambda *_: determinism.DeterminismCheck())
    with use_default_faults(("crash", "operator-dies")):
        yield workers


def read_verdicts(text: str) -> set[str]:
    """Return the verdicts in the printed ``text``, and in the files of the report directory ``out``."""
    receipt = json.loads(Path("out/receipt.json").read_text())
    lines = re.findall(r"(?m)^verdict: (\w+)", text + Path("out/report.txt").read_text())
    (heading,) = re.findall(r"<h1>(.*)</h1>", Path("out/report.html").read_text())
    return {*lines, heading, receipt["verdict"], receipt["outcome"]}


@pytest.mark.parametrize(
    ("options", "limit", "verdict", "code"),
    [
        pytest.param(BUDGET, None, "passed", 0, id="complete within the budget"),
        pytest.param(("--runs", "5"), None, "incomplete", 0, id="selected runs"),
        pytest.param(("--faults", "crash"), None, "incomplete", 0, id="selected faults"),
        pytest.param(("--pairs", "covering"), None, "incomplete", 0, id="selected pairs"),
        pytest.param((*BUDGET, "--runs", "5"), 4, "incomplete", 7, id="budget ends the selected runs"),
        pytest.param(BUDGET, FIRST_ROUND_RUNS, "incomplete", 7, id="budget ends after the first round"),
        pytest.param((*BUDGET, *STANDARD), None, "incomplete", 0, id="standard depth"),
        pytest.param((*BUDGET, *STANDARD), 4, "incomplete", 7, id="budget ends the standard depth"),
        pytest.param((), FIRST_ROUND_RUNS, "incomplete", 7, id="lost runs"),
    ],
)
def test_rehearsal_passes_only_if_complete(
    workers: FakeWorkers, options: tuple[str, ...], limit: int | None, verdict: str, code: int
) -> None:
    workers.limit = limit
    result = ovnswap("rehearse", *REMOVE, *options, "--report", "out")
    assert (result.exit_code, read_verdicts(result.stdout)) == (code, {verdict}), result.output
    check = ("check", *REMOVE, "--backend", "sim", "--require-rehearsal", "out/receipt.json")
    assert ovnswap(*check).exit_code == (0 if verdict == "passed" else 3)
    if limit == FIRST_ROUND_RUNS or "standard" in options:
        assert ovnswap(*check, *STANDARD).exit_code == (3 if limit == 4 else 0)


def test_each_depth_runs_prefix_of_next_depth(workers: FakeWorkers, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(campaign, "QUICK_RUNS", 9)

    def list_cases(*options: str) -> list[Case]:
        workers.cases.clear()
        assert ovnswap("rehearse", *REMOVE, *options).exit_code == 0
        return [*workers.cases]

    full, standard = list_cases(), list_cases(*STANDARD, "--runs", "5000")
    assert len(standard) == len(fault_step_combinations(standard)) == len(fault_step_combinations(full)) < len(full)
    assert standard == full[: len(standard)]
    assert list_cases("--depth", "quick", *BUDGET) == standard[:9]


def test_timeout_during_determinism_check_does_not_pass(workers: FakeWorkers, monkeypatch: pytest.MonkeyPatch) -> None:
    def time_out(_request: object, _sample: object, stop: StopFlag, _listener: object) -> determinism.DeterminismCheck:
        stop.set_deadline(0.001)
        return determinism.DeterminismCheck(selected_runs=3, repeated_runs=1)

    monkeypatch.setattr(campaign, "_check_determinism", time_out)
    result = ovnswap("rehearse", *REMOVE, *BUDGET, "-o", "json")
    assert (result.exit_code, json.loads(result.stdout)["outcome"]) == (7, "incomplete")


def test_failure_without_control_run_does_not_count_after_timeout(
    workers: FakeWorkers, monkeypatch: pytest.MonkeyPatch
) -> None:
    workers.limit = 3
    monkeypatch.setattr(campaign._Classifier, "classify", lambda *_: None)
    result = ovnswap("rehearse", *REMOVE, *BUDGET, "-o", "json")
    assert (result.exit_code, json.loads(result.stdout)["runs"]) == (7, 0)


@pytest.mark.usefixtures("workers")
@pytest.mark.parametrize(("options", "verdict"), [((), "passed"), (("--runs", "5"), "incomplete")])
def test_json_has_same_verdict(options: tuple[str, ...], verdict: str) -> None:
    assert json.loads(ovnswap("rehearse", *REMOVE, *options, "-o", "json").stdout)["outcome"] == verdict


@pytest.mark.usefixtures("workers")
@pytest.mark.parametrize(("is_executed", "verdict", "code"), [(True, "passed", 0), (False, "incomplete", 7)])
def test_export_passes_only_if_its_text_is_executed(
    monkeypatch: pytest.MonkeyPatch, is_executed: bool, verdict: str, code: int
) -> None:
    assert ovnswap("plan", *REMOVE, "--backend", "sim", "-f", "plan.sh").exit_code == 0
    if not is_executed:
        monkeypatch.setattr(export_rehearsal, "check_export", lambda case: replace(case, export=None))
    result = ovnswap("rehearse", "plan.sh", "--report", "out")
    assert (result.exit_code, read_verdicts(result.stdout)) == (code, {verdict}), result.output
