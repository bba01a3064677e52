"""Tests for the lines that redirected output shows during a long step."""

from queue import SimpleQueue

from harness.procedures.steps import PauseRollout
from harness.report import run_live
from harness.report.run_live import PlainReporter
from harness.runner import Progress

STEP = PauseRollout("ovn-central")


def event(kind, text=""):
    return Progress(kind=kind, number=1, total=2, step=STEP, at=5.0, text=text)


def test_reporter_repeats_step_without_further_events(monkeypatch):
    monkeypatch.setattr(run_live, "HEARTBEAT_INTERVAL", 0.001)
    lines = SimpleQueue()
    with PlainReporter(lines.put) as reporter:
        reporter(event("waiting", "pod-1"))
        for _ in range(3):
            assert lines.get(timeout=60).endswith(f"{STEP.title}: pod-1")


def test_reporter_repeats_nothing_between_steps():
    lines = []
    reporter = PlainReporter(lines.append)
    for kind in ("started", "done"):
        reporter(event(kind))
        reporter._repeat_step(20.0)
    assert [(line.split()[1], line.split()[4]) for line in lines] == [
        ("5.0", "started"),
        ("25.0", "running"),
        ("5.0", "done"),
    ]
