"""Tests for the live progress display of a run."""

import io
import re

import pytest
from rich.console import Console
from rich.live import Live

from ci.pinned import V1_17_6
from harness import executors
from harness.cli.output import print_message
from harness.cluster.spec import ClusterSpec
from harness.operations.stop_control import RunControl, StopConditions
from harness.procedures.request import PlanRequest, build_plan
from harness.report.run_live import LiveReporter
from harness.runner import Progress
from tests.support.cli import OLD_NODE
from tests.support.messages import labeled, mentions, numbers_in
from tests.support.step_lookup import number


class Terminal(io.TextIOWrapper):
    def isatty(self) -> bool:
        return True


def test_message_is_printed_above_live_display(monkeypatch: pytest.MonkeyPatch) -> None:
    screen = io.BytesIO()
    terminal = Terminal(
        screen, encoding="utf-8", write_through=True
    )  # Keep a reference, because the wrapper closes the buffer.
    monkeypatch.setattr("sys.stderr", terminal)
    console = Console(stderr=True, force_terminal=True, width=80)
    with Live("the picture", console=console, auto_refresh=False, transient=True) as live:
        live.refresh()
        print_message("stopping")
    before, _, after = screen.getvalue().decode().partition("stopping")
    assert not before.endswith("the picture")
    assert "the picture" in after


def test_live_display_shows_step_remaining_time_and_next_safe_point() -> None:
    lab = executors.create("sim", ClusterSpec(versions=V1_17_6))
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", "remove", OLD_NODE), view, lab.files)
    control = RunControl(plan, StopConditions(), lambda _line: None)
    control.stops_gracefully = True
    control.view = view
    now = [100.0]
    seconds = [30.0] * len(plan.steps)
    awaited = [f"step {each} is done" for each in range(1, len(plan.steps) + 1)]
    reporter = LiveReporter(
        Console(file=io.StringIO()), plan, control, seconds, awaited, "/var/run.jsonl", watch=lambda: now[0]
    )

    def shown(width: int = 120) -> str:
        console = Console(file=io.StringIO(), width=width)
        console.print(reporter.render())
        return console.file.getvalue()  # type: ignore[attr-defined]

    at, total = number([step.title for step in plan.steps], "from nb"), len(plan.steps)
    control.before(at, view)
    reporter(Progress("started", at, total, plan.steps[at - 1], 0.0))
    reporter.margins({"nb": 0, "sb": 0})
    first = shown()
    assert f"now:     step {at} of {total} for 0:00, usually 0:30" in first
    assert f"waiting: step {at} is done" in first
    assert f"next:    {plan.steps[at].title}" in first
    assert "left:    about 7 minutes" in first
    assert "alive: nb 3 of 3  sb 3 of 3; fault tolerance: nb 0  sb 0" in first
    assert numbers_in(labeled(first, "stop")[0]) == [at + 1, 2]
    assert mentions(labeled(first, "stop")[0], "not", "Ctrl-C")
    assert first.endswith("log:     /var/run.jsonl\n\n"), "the last line is reserved for the echoed ^C"
    control.request_stop("Ctrl-C (once more stops at once)")
    assert re.search(rf"(?m)^stop: .*\b{at + 1}\b.*\b2\b.*{re.escape(control.reason)}$", shown(80)), (
        "it should fit one line"
    )
    now[0] += 75.0
    later = shown()
    assert f"step {at} of {total} for 1:15, usually 0:30" in later
    assert "about 6 minutes" in later
    lab.close()
