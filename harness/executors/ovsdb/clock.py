"""A scaled real-time clock for fake_kube that runs callbacks sequentially on one thread, in order of due time."""

import heapq
import itertools
import queue
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, wait
from dataclasses import dataclass, field
from functools import partial


@dataclass(order=True)
class RealTimer:
    """A scheduled callback. Timers are ordered by due time, and then by creation order."""

    due: float
    serial: int
    callback: Callable[[], object] = field(compare=False)
    cancelled: bool = field(default=False, compare=False)

    def cancel(self) -> None:
        self.cancelled = True


class RealClock:
    """A scaled clock: one second of the simulated cluster takes ``scale`` real seconds.

    Callbacks run with :attr:`lock` held, and other code that accesses the same data must hold it too. If a callback
    raises an exception, later callbacks still run, and :meth:`check` raises the first exception.
    """

    def __init__(self, scale: float) -> None:
        self.scale = scale
        self.max_lag = 0.0
        """The longest delay of any callback so far, in seconds on the scaled clock.

        It indicates the load on the machine.
        """
        self.lock = threading.RLock()
        self._start_time = time.monotonic()
        self._heap: list[RealTimer] = []
        self._serial = itertools.count()
        self._changed = threading.Condition()
        self._stopped = False
        self._failure: BaseException | None = None
        self._thread = threading.Thread(target=self._run, name="cluster clock", daemon=True)
        self._thread.start()

    def now(self) -> float:
        return (time.monotonic() - self._start_time) / self.scale

    def call_later(self, delay: float, callback: Callable[[], object]) -> RealTimer:
        """Schedule a callback from any thread. A timer that is canceled while :attr:`lock` is held never runs."""
        timer = RealTimer(self.now() + max(0.0, delay), next(self._serial), callback)
        with self._changed:
            heapq.heappush(self._heap, timer)
            self._changed.notify()
        return timer

    def record_error(self, error: BaseException) -> None:
        """Record an exception from a background thread. Only the first exception is kept."""
        if self._failure is None:
            self._failure = error

    def check(self) -> None:
        """Raise the first recorded exception, on every call, because a failure in the harness invalidates the run."""
        if self._failure is not None:
            raise self._failure

    def stop(self) -> None:
        """Stop the clock. No callback starts after this returns. It is safe to call twice, or from a callback."""
        with self._changed:
            self._stopped = True
            self._changed.notify()
        if threading.current_thread() is not self._thread:
            self._thread.join()

    def _run(self) -> None:
        while (timer := self._wait_for_next_timer()) is not None:
            with self.lock:
                if timer.cancelled or self._stopped:
                    continue
                self.max_lag = max(self.max_lag, self.now() - timer.due)
                try:
                    timer.callback()
                except BaseException as error:
                    self.record_error(error)

    def _wait_for_next_timer(self) -> RealTimer | None:
        """Wait for the next due timer and return it, or return None if the clock was stopped."""
        with self._changed:
            while not self._stopped:
                if not self._heap:
                    self._changed.wait()
                    continue
                wait = (self._heap[0].due - self.now()) * self.scale
                if wait <= 0:
                    return heapq.heappop(self._heap)
                self._changed.wait(wait)
            return None


type Job = Callable[[], None]


class Workers:
    """A pool of daemon threads. If a job raises an exception, the pool passes it to ``failed``."""

    def __init__(self, count: int, failed: Callable[[BaseException], None]) -> None:
        self._jobs: queue.SimpleQueue[Job | None] = queue.SimpleQueue()
        self._on_error = failed
        self._threads = [threading.Thread(target=self._run_jobs, name=f"worker {i}", daemon=True) for i in range(count)]
        for thread in self._threads:
            thread.start()

    def run(self, job: Job) -> None:
        self._jobs.put(job)

    def run_all[T](self, questions: Sequence[Callable[[], T]]) -> list[T]:
        """Call the functions ``questions`` concurrently, and return their results in order.

        If any of them fail, raise the exception of the first one in the list that failed.
        """
        futures: list[Future[T]] = [Future() for _ in questions]
        for query, future in zip(questions, futures, strict=True):
            self.run(partial(run_into_future, query, future))
        wait(futures)
        return [future.result() for future in futures]

    def stop(self) -> None:
        """Signal the threads to exit after the queued jobs, without waiting for them."""
        for _ in self._threads:
            self._jobs.put(None)

    def _run_jobs(self) -> None:
        while (job := self._jobs.get()) is not None:
            try:
                job()
            except BaseException as error:
                self._on_error(error)


def run_into_future[T](query: Callable[[], T], future: Future[T]) -> None:
    """Call ``query``, and store its result or exception in the future ``future``."""
    try:
        future.set_result(query())
    except BaseException as error:
        future.set_exception(error)
