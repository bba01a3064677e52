"""The grid of a rehearsal's HTML report shows the worst run for each step and fault type, and how to replay it."""

import json
import pickle
import re
import shlex
from dataclasses import replace
from html import unescape
from itertools import permutations
from pathlib import Path

import pytest

from harness.cluster.runs.events import Event
from harness.procedures.steps import RunCommand
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.replay import format_replay
from harness.rehearsal.statistics import RehearsalTally
from harness.rehearsal.verdict import FAILING_VERDICTS, Verdict
from harness.report.page import render
from harness.report.page.document import Grid, GridCell
from harness.report.rehearsal.page import build_grid
from harness.util.durations import format_seconds
from tests.support.cli import ovnswap
from tests.support.html_page import Reader
from tests.support.messages import build_reasons, mentions
from tests.support.rehearsal_page import RUNS, build_page, build_rehearsal, faulty_run

STEPS = (RunCommand("notify", ("true",)),) * 12
CELL = re.compile(r'<input [^>]*name="step-(\d+)" aria-label="([a-z-]+): ([^"]+)">.*?<textarea[^>]*>(.*?)</textarea>')


def find_cell(grid: Grid, step: int, fault: str) -> GridCell:
    return grid.rows[step - 1].cells[grid.columns.index(fault)]


def test_grid_distinguishes_outcomes_without_color() -> None:
    stuck = faulty_run("2:before:crash@ams-1", verdict=Verdict.STUCK, problems=build_reasons("L1: no leader"))
    unsafe = faulty_run("3:before:crash@ams-1", verdict=Verdict.UNSAFE, problems=build_reasons("P2: no quorum"))
    grid = build_grid(build_rehearsal((*RUNS, stuck, unsafe)), STEPS)
    places = (9, "bridge"), (6, "foreign-pause"), (4, "crash"), (12, "wipe"), (2, "crash"), (3, "crash"), (1, "crash")
    cells = [find_cell(grid, *place) for place in places]
    assert [cell.mark for cell in cells] == ["48", "R", "–", "E", "S", "✕", "?"]
    assert [bool(cell.replay) for cell in cells] == [True] * 6 + [False]
    assert {cell.style for cell in cells} <= {entry.style for entry in grid.legend}


@pytest.mark.parametrize(
    ("worse", "better"),
    [
        ({"stalls": (1.0, 30.0)}, {"stalls": (20.0, 2.0)}),
        ({}, {"verdict": Verdict.VOID, "stalls": (90.0, 0.0)}),
        ({"verdict": Verdict.REFUSED}, {"stalls": (90.0, 0.0)}),
        (
            {"verdict": Verdict.STUCK, "problems": build_reasons("L1: a")},
            {"verdict": Verdict.LAID, "problems": build_reasons("idle", "S2: a")},
        ),
        (
            {"verdict": Verdict.UNSAFE, "problems": build_reasons("P4: a")},
            {"verdict": Verdict.STUCK, "problems": build_reasons("L1: a")},
        ),
        (
            {"verdict": Verdict.UNSAFE, "problems": build_reasons("S2: rows lost")},
            {"verdict": Verdict.UNSAFE, "problems": build_reasons("P2: no quorum"), "stalls": (90.0, 0.0)},
        ),
    ],
)
def test_cell_keeps_worst_run_in_any_order(worse: dict[str, object], better: dict[str, object]) -> None:
    runs = faulty_run("9:during:crash@ams-2", **worse), faulty_run("9:before:crash@ams-1", **better)
    for ordered in permutations(runs):
        (row,) = (row for row in build_grid(build_rehearsal(ordered), STEPS).rows if row.worst)
        if runs[0].verdict in FAILING_VERDICTS:
            assert row.worst.replay == format_replay(runs[0]) != format_replay(runs[1])
        else:
            assert row.worst.replay.endswith("--at 9:during:crash@ams-2")


@pytest.mark.parametrize(
    ("stall", "mark", "style"), [(9.4, "9", "done"), (9.6, "10", "long-stall"), (1200.0, "20m", "very-long-stall")]
)
def test_cell_is_shaded_by_displayed_stall(stall: float, mark: str, style: str) -> None:
    cell = find_cell(build_grid(build_rehearsal((faulty_run("9:during:helm", stalls=(0.0, stall)),)), STEPS), 9, "helm")
    assert (cell.mark, cell.style) == (mark, style)


def test_cell_breaks_tie_independently_of_order() -> None:
    runs = faulty_run("9:during:crash@ams-2"), faulty_run("9:during:crash@ams-1")
    assert build_grid(build_rehearsal(runs), STEPS) == build_grid(build_rehearsal(runs[::-1]), STEPS)


def test_cell_reports_longer_stall_of_better_outcome() -> None:
    refused = faulty_run("9:during:crash@ams-2", verdict=Verdict.REFUSED)
    grid = build_grid(build_rehearsal((refused, faulty_run("9:during:crash@ams-1", stalls=(90.0, 0.0)))), STEPS)
    assert mentions(find_cell(grid, 9, "crash").details[-1], "1 refused", "1 done", "90 s")


def test_grid_shows_pair_in_both_cells_with_both_faults() -> None:
    grid = build_grid(build_rehearsal((faulty_run("2:before:crash@ams-1", "9:during:helm"),), pairs="all"), STEPS)
    assert find_cell(grid, 2, "crash") == find_cell(grid, 9, "helm")
    assert find_cell(grid, 9, "helm").replay.endswith("--at 2:before:crash@ams-1 --at 9:during:helm")
    assert "two faults" in grid.note


def test_grid_separates_unselected_faults_from_inapplicable_faults() -> None:
    grid = build_page(runs=(), fault_names=("command-fails",)).grid
    assert set(grid.columns) == {*FAULTS, "command-fails"}
    assert [find_cell(grid, 1, fault).mark for fault in ("crash", "command-fails")] == ["?", ""]
    with_command = build_grid(build_rehearsal((), fault_names=("command-fails",)), STEPS)
    assert find_cell(with_command, 1, "command-fails").mark == "?"


def test_cell_replays_on_backend_of_rehearsal() -> None:
    assert "--backend ovsdb" in find_cell(build_grid(build_rehearsal(backend="ovsdb"), STEPS), 9, "bridge").replay


def test_grid_size_does_not_grow_with_runs() -> None:
    def measure_cells(count: int) -> int:
        tally = RehearsalTally()
        for _ in range(count):
            tally.add(faulty_run("9:during:crash@ams-1", story=(Event(0.0, "event"),) * count))
        return len(pickle.dumps(tally.by_cell))

    assert measure_cells(200) == measure_cells(2)
    assert len(render(build_page(RUNS * 200))) - len(render(build_page(RUNS * 2))) < 200


def test_grid_shows_markup_in_input_as_text() -> None:
    markup = '"></textarea><img src=x>'
    stuck = faulty_run("1:before:crash@ams-1", verdict=Verdict.STUCK, problems=build_reasons(f"reason {markup}"))
    page = build_page((stuck,))
    passed = faulty_run("1:before:pause@ams-1")  # Only the command of a run without an ID contains the file's name.
    rehearsal = build_rehearsal((stuck, passed), options=ReplayArguments(f"file {markup}"))
    html = Reader(render(replace(page, grid=build_grid(rehearsal, [RunCommand(f"title {markup}", ("true",))]))))
    assert not html.named("img")
    assert all(f"{place} {markup}" in html.text for place in ("title", "reason", "file"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "outcomes"),
    [
        (("--faults", "partition,helm", "--runs", "3", "--seed", "3"), {"done"}),
        (("--procedure", "documented", "--faults", "node-loss", "--runs", "2"), {"unsafe"}),
        (("--faults", "crash,pause", "--pairs", "covering", "--schedules", "3", "--runs", "2"), {"done"}),
    ],
)
def test_replay_command_reproduces_result_of_cell(tmp_path: Path, options: tuple[str, ...], outcomes: set[str]) -> None:
    ovnswap("rehearse", "remove", "kube-ovn-control-plane3", *options, "--jobs", "1", "--report", str(tmp_path))
    cells = CELL.findall((tmp_path / "report.html").read_text())
    assert outcomes <= {result.partition(",")[0] for _, _, result, _ in cells}
    for step, fault, result, command in cells:
        replayed = json.loads(ovnswap(*shlex.split(unescape(command))[1:], "-o", "json").stdout)
        assert re.search(rf"--at {step}:[^:]+:{fault}\b", replayed["replay"])
        expected = Verdict(replayed["ends"]).label
        if replayed["ends"] != "void":
            expected += f", write stall {format_seconds(max(replayed['longestStallSeconds'].values()))}"
        assert result == expected
