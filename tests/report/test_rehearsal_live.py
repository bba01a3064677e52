"""Tests for the live progress display of a rehearsal."""

import io

from rich.console import Console

from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import RehearsalTally
from harness.report.rehearsal.progress import RehearsalLive
from tests.support.messages import build_reasons

NODE = "kube-ovn-control-plane3"
CASE = Case(PlanRequest("guarded", "remove", NODE), planned_faults=(PlannedFault.parse(f"3:before:wipe@{NODE}"),))


def render_text(live: RehearsalLive) -> str:
    console = Console(file=io.StringIO(), width=100, force_terminal=False)
    console.print(live.render())
    assert isinstance(console.file, io.StringIO)
    return console.file.getvalue()


def test_live_display_shows_progress_failures_coverage_and_worst_metrics() -> None:
    live, tally = RehearsalLive(None, 40, 20), RehearsalTally()
    assert "waiting for the first results" in render_text(live)
    tally.add(
        RunSummary(
            CASE,
            Verdict.UNSAFE,
            build_reasons("S15: nb has 2 cluster ids"),
            (),
            (31.0, 7.0),
            12.0,
            5.0,
            -1,
            (),
            "",
            0.0,
        )
    )
    live.show(tally, 2.0, ", 78 s left")
    shown = render_text(live)
    for expected in (
        "1 of 40, 0.5 per second, 78 s left",
        "1 unsafe",
        "1 of 20 combinations of step and fault type",
        "S15 1",
        "write stall 31 s",
        "time without quorum 5 s",
    ):
        assert expected in shown


def test_live_display_is_disabled_without_terminal() -> None:
    with RehearsalLive(None, 1, 1) as live:
        assert not live.is_enabled
