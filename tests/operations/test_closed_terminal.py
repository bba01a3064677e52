"""A closed terminal stops a run at its next safe point, never between the kicks of nb and sb."""

import io
import os
import pty
import signal
import sys
from collections.abc import Iterator

import pytest

from harness.cli.output import progress_console
from harness.cluster import Database, health
from harness.errors import ExitCode
from harness.operations.stop_control import RunControl, StopConditions, stop_gracefully_on_signals
from harness.procedures import guarded
from harness.report.run_live import LiveReporter
from tests.support.operations.operators import Operators
from tests.support.views import healthy

pytestmark = pytest.mark.slow

OLD, SPARE = "kube-ovn-control-plane2", "kube-ovn-control-plane4"
REPLACE = ("apply", "replace", OLD, "--with", SPARE, "--yes", "--no-write-probe")


@pytest.fixture(autouse=True)
def _default_sighup() -> Iterator[None]:
    """Undo nohup, whose children inherit an ignored SIGHUP."""
    previous = signal.signal(signal.SIGHUP, signal.SIG_DFL)
    yield
    signal.signal(signal.SIGHUP, previous)


@pytest.fixture
def control() -> RunControl:
    return RunControl(guarded.remove(healthy(3).view(), OLD), StopConditions(), lambda _line: None)


def test_only_repeated_sigterm_forces_immediate_stop(control: RunControl) -> None:
    with stop_gracefully_on_signals(control):
        try:
            for number in (signal.SIGHUP, signal.SIGHUP, signal.SIGTERM, signal.SIGHUP):
                signal.raise_signal(number)
        except KeyboardInterrupt:
            pytest.fail("SIGHUP forced an immediate stop")
        assert control.reason
        with pytest.raises(KeyboardInterrupt):
            signal.raise_signal(signal.SIGTERM)


def test_apply_finishes_both_kicks_after_repeated_sighup(operators: Operators) -> None:
    operators.before("kick", lambda: signal.raise_signal(signal.SIGHUP))
    assert operators.type(*REPLACE).exit_code == ExitCode.STOPPED_SAFE
    view = operators.lab.view()
    assert [len(health.member_hosts(view, database)) for database in Database] == [3, 3]


def test_apply_stops_at_safe_point_when_step_prompt_loses_input(operators: Operators) -> None:
    assert operators.type(*REPLACE, "--step", stdin="y\ny\n").exit_code == ExitCode.STOPPED_SAFE


def test_live_progress_ignores_closed_terminal(control: RunControl, monkeypatch: pytest.MonkeyPatch) -> None:
    master, slave = pty.openpty()
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("FORCE_COLOR", "1")
    with open(slave, "wb", buffering=0) as raw, io.TextIOWrapper(raw, write_through=True) as terminal:
        monkeypatch.setattr(sys, "stderr", terminal)
        console = progress_console()
        with LiveReporter(console, control.plan, control, (), (), "journal"):
            os.close(master)
            console.print("progress")
        assert console.quiet
        monkeypatch.undo()
