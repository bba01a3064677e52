"""Tests for stopping work after Ctrl-C, SIGTERM or a deadline."""

import signal
import threading
from collections.abc import Callable

import pytest

from harness.util import signals
from harness.util.signals import Halted, StopFlag, allow_interruption, stop_on_signals

StopTrigger = Callable[[StopFlag], None]


@pytest.fixture(autouse=True)
def _no_grace(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(signals, "GRACE_SECONDS", 0.001)


def send_sigint(_stop: StopFlag) -> None:
    signal.raise_signal(signal.SIGINT)


def expire_deadline(stop: StopFlag) -> None:
    stop.set_deadline(0.0)


@pytest.mark.parametrize("end", [send_sigint, expire_deadline])
def test_interruptible_work_is_stopped_by_signal_or_deadline(end: StopTrigger) -> None:
    with stop_on_signals() as stop:
        assert not stop()
        end(stop)
        assert stop()
        assert stop.signal_received == (end is send_sigint)
        with pytest.raises(Halted), allow_interruption():
            threading.Event().wait()


def test_deadline_lets_uninterruptible_work_finish_but_blocks_new_interruptible_work() -> None:
    with stop_on_signals() as stop:
        stop.set_deadline(0.0)
        while not signals._interrupt_pending:
            threading.Event().wait(0.001)
        with pytest.raises(Halted), allow_interruption():
            raise AssertionError("the block must not start after the deadline")
        stop.set_deadline(None)
        with allow_interruption():
            pass


def test_interrupted_work_runs_its_cleanup() -> None:
    removed: list[str] = []

    def work(stop: StopFlag) -> None:
        try:
            stop.set_deadline(0.0)
            threading.Event().wait()
        finally:
            threading.Event().wait(0.01)
            removed.append("temporary files")

    with stop_on_signals() as stop:
        with pytest.raises(Halted), allow_interruption():
            work(stop)
        assert removed


def test_second_signal_raises_keyboard_interrupt() -> None:
    with stop_on_signals():
        signal.raise_signal(signal.SIGTERM)
        with pytest.raises(KeyboardInterrupt):
            signal.raise_signal(signal.SIGTERM)


def test_previous_signal_handlers_and_timer_are_restored() -> None:
    """pytest-timeout relies on this, for example."""
    handlers = [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGALRM)]
    before = signal.setitimer(signal.ITIMER_REAL, 500.0)
    try:
        with stop_on_signals() as stop:
            stop.set_deadline(0.0)
        left, _ = signal.getitimer(signal.ITIMER_REAL)
        assert 0 < left <= 500
    finally:
        signal.setitimer(signal.ITIMER_REAL, *before)
    assert [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGALRM)] == handlers
