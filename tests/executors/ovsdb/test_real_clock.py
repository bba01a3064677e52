"""Tests for ``RealClock``, which runs timers in scaled wall-clock time."""

import itertools
import threading
from collections.abc import Iterator

import pytest

from harness.executors.ovsdb.clock import RealClock

LONG = 3600.0
"""A delay, in cluster seconds, that never elapses during a test."""

TIMEOUT = 120.0
"""The real seconds after which a test gives up. Only a failing test waits this long."""


@pytest.fixture
def clock() -> Iterator[RealClock]:
    clock = RealClock(0.001)
    yield clock
    clock.stop()


def test_callbacks_run_in_deadline_order(clock: RealClock, monkeypatch) -> None:
    order: list[str] = []
    done = threading.Event()
    monkeypatch.setattr(clock, "now", lambda: 0.0)  # Otherwise, a pause between the calls would reorder the deadlines.
    clock.call_later(30, done.set)
    clock.call_later(20, lambda: order.append("second"))
    clock.call_later(10, lambda: order.append("first"))
    monkeypatch.setattr(clock, "now", lambda: 30.0)
    assert done.wait(TIMEOUT)
    assert order == ["first", "second"]


def test_callbacks_with_equal_deadlines_run_in_scheduling_order() -> None:
    clock = RealClock(1e9)  # At this scale, now() barely advances, so all callbacks are due at the same time.
    order: list[int] = []
    done = threading.Event()
    with clock.lock:
        for i in range(20):
            clock.call_later(0, lambda i=i: order.append(i))  # type: ignore[misc]
        clock.call_later(0, done.set)
    assert done.wait(TIMEOUT)
    clock.stop()
    assert order == list(range(20))


def test_earlier_timer_does_not_wait_for_later_timer(clock: RealClock) -> None:
    done = threading.Event()
    clock.call_later(LONG * 1000, lambda: None)
    clock.call_later(1, done.set)
    assert done.wait(TIMEOUT)


def test_cancelled_timer_never_runs(clock: RealClock) -> None:
    ran: list[str] = []
    done = threading.Event()
    with clock.lock:
        timer = clock.call_later(0, lambda: ran.append("cancelled"))
        clock.call_later(1, done.set)
        timer.cancel()
    assert done.wait(TIMEOUT)
    assert not ran


def test_callback_can_schedule_another_callback(clock: RealClock) -> None:
    done = threading.Event()
    ticks: list[float] = []

    def tick() -> None:
        ticks.append(clock.now())
        if len(ticks) == 5:
            done.set()
        else:
            clock.call_later(10, tick)

    clock.call_later(0, tick)
    assert done.wait(TIMEOUT)
    assert all(later - earlier >= 10 for earlier, later in itertools.pairwise(ticks))


def test_callbacks_wait_for_clock_lock(clock: RealClock) -> None:
    entered = threading.Event()
    with clock.lock:
        clock.call_later(0, entered.set)
        assert not entered.wait(0.05), "a callback ran while another thread held the lock"
    assert entered.wait(TIMEOUT)


def test_clock_keeps_first_callback_error_and_continues(clock: RealClock) -> None:
    done = threading.Event()

    def fail(text: str) -> None:
        raise ValueError(text)

    clock.check()
    with clock.lock:
        clock.call_later(0, lambda: fail("first"))
        clock.call_later(1, lambda: fail("second"))
        clock.call_later(2, done.set)
    assert done.wait(TIMEOUT)
    for _ in range(2):
        with pytest.raises(ValueError, match="first"):
            clock.check()


def test_no_callback_runs_after_stop() -> None:
    clock = RealClock(0.001)
    ran: list[str] = []
    with clock.lock:
        clock.call_later(0, lambda: ran.append("late"))
        stopper = threading.Thread(target=clock.stop)
        stopper.start()
        while not clock._stopped:
            pass
    stopper.join()
    assert not ran
    clock.stop()


def test_callback_can_stop_clock() -> None:
    clock = RealClock(0.001)
    stopped = threading.Event()

    def stop() -> None:
        clock.stop()
        stopped.set()

    clock.call_later(0, stop)
    assert stopped.wait(TIMEOUT)


def test_time_scale_is_real_seconds_per_simulated_second() -> None:
    slow, fast = RealClock(1000.0), RealClock(0.0001)
    event = threading.Event()
    fast.call_later(100, event.set)
    assert event.wait(TIMEOUT)
    assert fast.now() >= 100
    assert slow.now() < 1
    slow.stop()
    fast.stop()


def test_max_lag_records_callback_delay(clock: RealClock) -> None:
    done = threading.Event()
    assert clock.max_lag == 0
    with clock.lock:  # The first callback delays the second.
        held = threading.Event()
        clock.call_later(0, lambda: held.wait(0.05) and None)
        clock.call_later(0, done.set)
    assert done.wait(TIMEOUT)
    assert clock.max_lag >= 50, "50 ms equal 50 cluster seconds at this scale"
