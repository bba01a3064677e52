"""Print a line at regular intervals while an operation has nothing else to report."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable

INTERVAL = 20.0
"""The longest time without output, in real seconds."""


class Heartbeat:
    """A context manager that calls ``report`` after each idle interval, with the seconds since the last event.

    It uses a thread, because a single exec can block the operation for minutes.
    """

    def __init__(self, report: Callable[[float], None]) -> None:
        self._report = report
        self._event_at = time.monotonic()
        self._stop = threading.Event()
        self._thread: threading.Thread | None = None

    def __enter__(self) -> Heartbeat:
        self.reset()
        self._stop.clear()
        self._thread = threading.Thread(target=self._run, name="heartbeat", daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._stop.set()
        if self._thread is not None:
            self._thread.join()

    def reset(self) -> None:
        """Start a new interval, because the operation has reported an event."""
        self._event_at = time.monotonic()

    def _run(self) -> None:
        elapsed = 0.0
        while not self._stop.wait(INTERVAL - elapsed % INTERVAL):
            elapsed = time.monotonic() - self._event_at
            if elapsed >= INTERVAL:
                self._report(elapsed)
