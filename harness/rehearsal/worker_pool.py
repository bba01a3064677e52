"""The one loop of all campaigns: cases are run in many processes, or by any executor, until the time is over. Results
come in the order of the cases, also if a later case is done first."""

from __future__ import annotations

import os
import signal
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import BrokenExecutor, Executor, Future, ThreadPoolExecutor, wait
from contextlib import suppress
from functools import partial
from itertools import chain, count, islice, takewhile
from math import inf
from multiprocessing import Pipe, parent_process, resource_tracker
from multiprocessing.connection import Connection
from multiprocessing.context import SpawnProcess
from threading import Thread, current_thread, local, main_thread
from types import FrameType
from typing import Any, TypeVar

from harness.errors import OvnswapError, WaitTimeout
from harness.rehearsal import forked_runs as shared_way
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary
from harness.util.signals import CLEANS_UP, GRACE, SIGNALS, Halted, break_off, breakable

A = TypeVar("A")
B = TypeVar("B")
Halt = Callable[[], bool]
"""Called again and again while work is done: whether to stop."""

GROUP_SIZE = 24
"""Cases that a process gets at once, as they share their way up to the fault: some four seconds of work."""
AHEAD = 8
"""Items that are handed out for each process: enough to keep it busy, few enough to stop soon."""
GROUPS_AHEAD = 2000
"""Groups that are handed to somebody else's executor, which may have a thousand workers."""
LOOK_EVERY = 0.2
"""Seconds after which it is checked again whether to stop."""


def never() -> bool:
    """The condition of work that is never stopped."""
    return False


_cancelled = False


def is_cancelled() -> bool:
    """Whether nobody waits for the result of this process any more. Long work that asks can end by itself."""
    return _cancelled


class WorkerKilled(OvnswapError):
    """A process of our own was killed, and its work is lost."""


def run(
    cases: Iterable[Case],
    jobs: int = 1,
    backend: str = "sim",
    halt: Halt = never,
    executor: Executor | None = None,
    lost: list[str] | None = None,
) -> Iterator[RunSummary]:
    """The summary of every case, in order: from this process if ``jobs`` is 1, from so many others, or from the workers
    of ``executor``. Each gets a case at first, then up to :data:`GROUP_SIZE` at a time.

    ``lost`` gets the reasons for which runs were not made. Without it, a lab that does not form raises WaitTimeout.
    """
    waiting, most = iter(cases), GROUP_SIZE if backend == "sim" else 1
    groups = takewhile(bool, (tuple(islice(waiting, min(2**number, most))) for number in count()))
    work = partial(_run_all, backend, halt=halt) if jobs == 1 and executor is None else partial(_run_all, backend)
    found = campaign(work, groups, jobs, halt, ahead=2, goes_on=False, executor=executor, lost=lost)
    for one in chain.from_iterable(results or () for _, results in found):
        if isinstance(one, RunSummary):
            yield one
        elif lost is None:
            raise one
        else:
            lost.append(f"the lab did not form: {one}")


def _run_all(backend: str, cases: tuple[Case, ...], halt: Halt = is_cancelled) -> list[RunSummary | WaitTimeout]:
    """The results of the runs that ended before the work was broken off, or ``halt`` said to stop."""
    found: dict[Case, RunSummary | WaitTimeout] = {}
    with suppress(Halted):
        if backend == "sim" and current_thread() is main_thread():  # a copy has no other threads
            shared_way.run(cases, found, halt)
        for case in cases:
            if case not in found and not halt():
                try:
                    found[case] = single_run.run(case, backend)
                except WaitTimeout as error:
                    found[case] = error
    return [found[case] for case in cases if case in found]


def campaign(
    act: Callable[[A], B],
    cases: Iterable[A],
    jobs: int,
    halt: Halt = never,
    until: float = inf,
    *,
    apart: bool = False,
    ahead: int = 1,
    goes_on: bool = True,
    executor: Executor | None = None,
    lost: list[str] | None = None,
) -> Iterator[tuple[A, B | None]]:
    """Each case with what ``act`` returned, in order. The work is done by ``executor``, else by ``jobs`` processes,
    each of which has ``ahead`` cases to do; by this process if that is 1, unless ``apart``.

    ``act`` must be a function of a module and depend on its case alone. No case is handed out after ``until`` on the
    monotonic clock. The work stops when the caller stops taking results, or when ``halt`` says so; what was begun then
    has :data:`harness.util.signals.GRACE` seconds to end.

    The result is None if the worker was killed; ``lost`` gets what ``executor`` says of it. A process of ours is
    replaced if the campaign ``goes_on``; otherwise :class:`WorkerKilled` is raised after the results that were there.
    """
    cases = takewhile(lambda _: time.monotonic() < until, cases)
    if executor is not None:
        yield from _handed_out(act, cases, executor, GROUPS_AHEAD, halt, [] if lost is None else lost)
    elif jobs > 1 or apart:
        with _Processes(jobs, goes_on=goes_on) as processes:
            yield from _handed_out(act, cases, processes, jobs * ahead, halt, None)
    else:
        with suppress(Halted):
            for case in takewhile(lambda _: not halt(), cases):
                with breakable():
                    result = act(case)
                yield case, result


def ordered_map(
    act: Callable[[A], B], items: Iterable[A], jobs: int, halt: Halt = never, *, apart: bool = False, ahead: int = AHEAD
) -> Iterator[B]:
    """The results of a :func:`campaign` in which no result may be missing."""
    found = campaign(act, items, jobs, halt, apart=apart, ahead=ahead, goes_on=False)
    return (result for _, result in found if result is not None)


def _handed_out(
    act: Callable[[A], B], cases: Iterator[A], executor: Executor, ahead: int, halt: Halt, lost: list[str] | None
) -> Iterator[tuple[A, B | None]]:
    """``executor`` has up to ``ahead`` cases at a time."""
    own, killed = executor if isinstance(executor, _Processes) else None, False
    submitted = ((case, executor.submit(_outcome, act, case)) for case in cases)
    flying = deque(islice(submitted, ahead))
    try:
        while flying and not killed and not halt():
            done = wait((flying[0][1],), LOOK_EVERY).done
            killed = own is not None and own.killed
            if done and not killed:
                yield from _result(*flying.popleft(), lost)
                flying += islice(submitted, 1)
        begun = {future: case for case, future in flying if not future.cancel()}
        if own:
            own.signal(signal.SIGTERM)
        if wait(begun, GRACE).not_done and own:
            own.end()
        for future, case in begun.items():
            if future.done():
                with suppress(OvnswapError):
                    yield from _result(case, future, lost)
        if killed:
            raise _killed()
    finally:
        for _, future in flying:
            future.cancel()


Outcome = tuple[Any, Exception | None]
"""What a piece of work returned (None if it was broken off), or raised. Other exceptions are the executor's own."""


def _outcome(act: Callable[[A], B], item: A) -> Outcome:
    try:
        return act(item), None
    except Exception as error:
        return None, error


def _result(case: A, future: Future[Outcome], lost: list[str] | None) -> Iterator[tuple[A, Any]]:
    """The case with its result, unless it was broken off. Raises what the work has raised. ``lost`` gets what somebody
    else's executor says of work that it has lost; it is None for our own."""
    try:
        result, error = future.result()
    except BrokenExecutor:
        raise _killed() from None
    except Exception as died:  # a worker has; its scheduler says so in an exception of its own
        if lost is not None:
            lost.append(f"{type(died).__name__}: {died}")
        elif not isinstance(died, WorkerKilled):
            raise
        yield case, None
        return
    if error is not None:
        raise error
    if result is not None:
        yield case, result


def _killed() -> WorkerKilled:
    return WorkerKilled(
        "a worker process was killed", why="memory may have run out", todo="try again, or with --jobs 1"
    )


class _Processes(ThreadPoolExecutor):
    """Processes of our own: each thread hands its work to one, and waits for the result. ``killed``: one was lost, and
    the work does not go on with another."""

    def __init__(self, jobs: int, *, goes_on: bool) -> None:
        super().__init__(jobs, initializer=self._start)
        self._goes_on = goes_on
        self.killed = False
        self._own = local()
        self._started: list[tuple[Thread, SpawnProcess]] = []
        self._over = False

    def _start(self) -> None:
        """Start this thread's process, by ``spawn``, so that it inherits nothing."""
        resource_tracker.ensure_running()  # now, as it unblocks signals when it starts
        signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)  # for the process, until it is ready
        self._own.pipe, theirs = Pipe()
        process = SpawnProcess(target=_work, args=(theirs,), daemon=True)
        process.start()
        theirs.close()
        self._started.append((current_thread(), process))
        if self._over:
            process.kill()

    def submit(self, act: Callable[..., Any], /, *args: Any, **_: Any) -> Future[Any]:
        return super().submit(self._there, act, *args)

    def _there(self, *work: Any) -> Outcome:
        try:
            self._own.pipe.send(work)
            outcome: Outcome = self._own.pipe.recv()
        except (EOFError, OSError):
            if self._goes_on and not self._over:
                self._start()
                raise _killed() from None
            self.killed = True
            raise BrokenExecutor from None
        return outcome

    def signal(self, number: int) -> None:
        for _, process in [*self._started]:
            if process.pid is not None and process.is_alive():
                os.kill(process.pid, number)

    def end(self) -> None:
        """Break off all work, and kill the processes that go on."""
        self.shutdown(wait=False, cancel_futures=True)
        self.signal(signal.SIGUSR1)
        ends = time.monotonic() + CLEANS_UP
        for thread, _ in [*self._started]:
            thread.join(max(ends - time.monotonic(), 0.0))
        self._over = True
        for _, process in [*self._started]:
            process.kill()

    def __exit__(self, *_: object) -> None:
        self.end()
        self.shutdown()


def _cancel(_number: int, _frame: FrameType | None) -> None:
    global _cancelled
    _cancelled = True


def _end_with_parent() -> None:
    if (parent := parent_process()) is not None:
        parent.join()
        os._exit(1)  # also in the middle of long work


def _work(pipe: Connection) -> None:
    """What a process does: one piece of work after the other, until the process that started it is gone. That one also
    handles the signals."""
    for number in SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:  # as below nohup
            signal.signal(number, _cancel)
    signal.signal(signal.SIGUSR1, break_off)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
    Thread(target=_end_with_parent, daemon=True).start()
    with suppress(EOFError, OSError):
        while True:
            act, *items = pipe.recv()
            outcome: Outcome = None, None
            with suppress(Halted), breakable():
                outcome = act(*items)
            pipe.send(outcome)
