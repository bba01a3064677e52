"""Run cases in worker processes or on any ``concurrent.futures`` executor, until they are done or time runs out.

Results are returned in the order of the cases, even if a later case finishes first.

With ``--dask``, the cases run on the workers of a Dask cluster.
"""

import os
import signal
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import BrokenExecutor, Executor, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from functools import partial
from itertools import count, islice, takewhile
from multiprocessing import Pipe, parent_process, resource_tracker
from multiprocessing.connection import Connection
from multiprocessing.context import SpawnProcess
from threading import Thread, current_thread, local, main_thread
from types import FrameType
from typing import Any, NamedTuple, Protocol

import harness
from harness.errors import BadInput, ExitCode, OvnswapError, WaitTimeout
from harness.rehearsal import forked_runs, single_run
from harness.rehearsal.case import Case
from harness.rehearsal.merged_runs import Ending, KnownEndings
from harness.rehearsal.single_run import RunSummary
from harness.util import extras
from harness.util.signals import CLEANUP_TIMEOUT, GRACE_SECONDS, STOP_SIGNALS, Halted, allow_interruption, raise_halted

type StopPredicate = Callable[[], bool]
"""A callback that is polled during the work and returns whether to stop."""

GROUP_SIZE = 48
"""The maximum number of cases per batch, which is about four seconds of work.

The part of a run before its first fault is simulated only once for all similar cases in a batch.
"""
QUEUE_DEPTH = 8
"""The number of items queued per process. It is enough to keep the process busy but still allows a quick stop."""
EXTERNAL_QUEUE_DEPTH = 2000
"""The number of batches queued on an external executor, which may have a thousand workers."""
STOP_POLL_SECONDS = 0.2
"""The interval in seconds between checks for a stop request."""

CONNECT_TIMEOUT = 10.0
"""The timeout in seconds for connecting to the scheduler."""
_BATCHES_PER_THREAD = 3
"""The number of batches that are queued for each worker thread. Results are read in order, so one would idle it."""


def never() -> bool:
    """Return False. This is the stop condition for work that always runs to completion."""
    return False


_cancelled = False


def is_cancelled() -> bool:
    """Return whether this worker was asked to stop. Long-running work can poll this to exit early."""
    return _cancelled


class WorkerKilled(OvnswapError):
    """A local worker process was killed, and its work was lost."""

    exit_code = ExitCode.INCONCLUSIVE


class BoundedExecutor(Executor):
    """An external executor to which at most ``queue_depth`` items are submitted in advance."""

    def __init__(self, executor: Executor, queue_depth: int) -> None:
        self._executor, self.queue_depth = executor, queue_depth

    def submit[B](self, function: Callable[..., B], /, *arguments: Any, **keywords: Any) -> Future[B]:
        return self._executor.submit(function, *arguments, **keywords)


def run(
    cases: Iterable[Case],
    jobs: int = 1,
    backend: str = "sim",
    should_stop: StopPredicate = never,
    executor: Executor | None = None,
    worker_errors: list[str] | None = None,
) -> Iterator[RunSummary]:
    """Run the cases and yield their summaries in order.

    Use ``executor`` if given, otherwise ``jobs`` worker processes, or this process if ``jobs`` is 1. Batches start with
    one case and, in the simulator, grow to :data:`GROUP_SIZE`.

    The reasons for lost runs are appended to ``worker_errors``. If ``worker_errors`` is None, a lab that fails to start
    raises WaitTimeout.
    """
    waiting, max_size = iter(cases), GROUP_SIZE if backend == "sim" else 1
    groups = takewhile(bool, (tuple(islice(waiting, min(2**number, max_size))) for number in count()))
    work = (
        partial(_run_batch, backend, should_stop=should_stop)
        if jobs == 1 and executor is None
        else partial(_run_batch, backend)
    )
    known = KnownEndings()
    batches = campaign(
        work,
        (_Batch(group, known.select(group)) for group in groups),
        jobs,
        should_stop,
        max_pending=2,
        continue_after_error=False,
        executor=executor,
        worker_errors=worker_errors,
    )
    for result in (result for _, results in batches for result in results or ()):
        if isinstance(result, Ending):
            known.add(result)
        elif isinstance(result, RunSummary):
            yield result
        elif worker_errors is None:
            raise result
        else:
            worker_errors.append(f"the lab failed to start: {result}")


class _Batch(NamedTuple):
    """The cases for one worker, and the results of earlier runs that they may be able to reuse."""

    cases: tuple[Case, ...]
    known: KnownEndings


def _run_batch(
    backend: str, batch: _Batch, should_stop: StopPredicate = is_cancelled
) -> list[RunSummary | WaitTimeout | Ending]:
    """Run a batch and return the results that were complete before an interrupt or a stop request.

    The list also has the new endings, which later batches can reuse.
    """
    cases, new_endings = batch.cases, list[Ending]()
    results: dict[Case, RunSummary | WaitTimeout] = {}
    with suppress(Halted):
        # Share work between cases by forking only in the main thread, because a child does not inherit other threads.
        if backend == "sim" and current_thread() is main_thread():
            new_endings = forked_runs.run(cases, results, should_stop, batch.known)
        for case in cases:
            if case not in results and not should_stop():
                try:
                    results[case] = single_run.run(case, backend)
                except WaitTimeout as error:
                    results[case] = error
    return [*new_endings, *(results[case] for case in cases if case in results)]


def campaign[A, B](
    function: Callable[[A], B],
    cases: Iterable[A],
    jobs: int,
    should_stop: StopPredicate = never,
    *,
    use_processes: bool = False,
    max_pending: int = 1,
    continue_after_error: bool = True,
    executor: Executor | None = None,
    worker_errors: list[str] | None = None,
) -> Iterator[tuple[A, B | None]]:
    """Apply ``function`` to each case and yield (case, result) in order.

    Use ``executor`` if given, otherwise ``jobs`` processes with ``max_pending`` cases queued for each. If ``jobs`` is 1
    and ``use_processes`` is false, use this process. ``function`` must be a module-level function that depends only on
    its case.

    Work stops when the caller stops iterating or ``should_stop`` returns true. Work in progress then has
    :data:`harness.util.signals.GRACE_SECONDS` seconds to finish.

    If a worker is killed, the result is None and the error from ``executor`` is appended to ``worker_errors``. A local
    process is replaced if ``continue_after_error`` is true. Otherwise :class:`WorkerKilled` is raised after the
    available results.
    """
    if executor is not None:
        depth = executor.queue_depth if isinstance(executor, BoundedExecutor) else EXTERNAL_QUEUE_DEPTH
        errors = [] if worker_errors is None else worker_errors
        yield from _submit_in_order(function, cases, executor, depth, should_stop, errors)
    elif jobs > 1 or use_processes:
        with _ProcessPool(jobs, goes_on=continue_after_error) as processes:
            yield from _submit_in_order(function, cases, processes, jobs * max_pending, should_stop, None)
    else:
        with suppress(Halted):
            for case in takewhile(lambda _: not should_stop(), cases):
                with allow_interruption():
                    result = function(case)
                yield case, result


class _StoppableRun(Protocol):
    @property
    def stopped(self) -> bool: ...


def run_programs[A, R: _StoppableRun](
    function: Callable[[A], R],
    cases: Iterable[A],
    jobs: int,
    should_stop: StopPredicate,
    *,
    executor: Executor | None = None,
) -> Iterator[tuple[A, R]]:
    """Run a script or a controller as in :func:`campaign`, and omit each run that was lost or ended early."""
    for case, result in campaign(function, cases, jobs, should_stop, executor=executor):
        if result is not None and not result.stopped:
            yield case, result


def ordered_map[A, B](
    function: Callable[[A], B],
    items: Iterable[A],
    jobs: int,
    should_stop: StopPredicate = never,
    *,
    use_processes: bool = False,
    max_pending: int = QUEUE_DEPTH,
) -> Iterator[B]:
    """Apply ``function`` to each item in parallel, and yield the results in order. See :func:`campaign`.

    Raises :class:`WorkerKilled` if a worker process is killed, instead of skipping its result.
    """
    results = campaign(
        function,
        items,
        jobs,
        should_stop,
        use_processes=use_processes,
        max_pending=max_pending,
        continue_after_error=False,
    )
    return (result for _, result in results if result is not None)


def _submit_in_order[A, B](
    function: Callable[[A], B],
    cases: Iterable[A],
    executor: Executor,
    max_pending: int,
    should_stop: StopPredicate,
    worker_errors: list[str] | None,
) -> Iterator[tuple[A, B | None]]:
    """Submit the cases to ``executor``, at most ``max_pending`` at a time, and yield the results in order."""
    local_pool, killed = executor if isinstance(executor, _ProcessPool) else None, False
    submitted = ((case, executor.submit(_call_and_catch, function, case)) for case in cases)
    in_flight = deque(islice(submitted, max_pending))
    try:
        while in_flight and not killed and not should_stop():
            done = wait((in_flight[0][1],), STOP_POLL_SECONDS).done
            killed = local_pool is not None and local_pool.killed
            if done and not killed:
                yield from _unwrap_result(*in_flight.popleft(), worker_errors)
                in_flight += islice(submitted, 1)
        started = {future: case for case, future in in_flight if not future.cancel()}
        if local_pool:
            local_pool.signal(signal.SIGTERM)
        if wait(started, GRACE_SECONDS).not_done and local_pool:
            local_pool.terminate()
        for future, case in started.items():
            if future.done():
                with suppress(OvnswapError):
                    yield from _unwrap_result(case, future, worker_errors)
        if killed:
            raise _worker_killed_error()
    finally:
        for _, future in in_flight:
            future.cancel()


type WorkResult = tuple[Any, Exception | None]
"""The return value of a work item and the exception that it raised. Both are None if the work was aborted.

Returning the exception distinguishes it from an error of the executor itself, such as a lost worker.
"""


def _call_and_catch[A, B](function: Callable[[A], B], item: A) -> WorkResult:
    try:
        return function(item), None
    except Exception as error:
        return None, error


def _unwrap_result[A](case: A, future: Future[WorkResult], worker_errors: list[str] | None) -> Iterator[tuple[A, Any]]:
    """Yield the case and its result unless the work was aborted. Re-raise any exception from the work.

    An external executor's errors about lost work are appended to ``worker_errors``. For the local pool,
    ``worker_errors`` is None.
    """
    try:
        result, error = future.result()
    except BrokenExecutor:
        raise _worker_killed_error() from None
    except Exception as died:  # A worker died. Each scheduler reports this with its own exception type.
        if worker_errors is not None:
            worker_errors.append(f"{type(died).__name__}: {died}")
        elif not isinstance(died, WorkerKilled):
            raise
        yield case, None
        return
    if error is not None:
        raise error
    if result is not None:
        yield case, result


def _worker_killed_error() -> WorkerKilled:
    return WorkerKilled(
        "a worker process was killed", why="the machine may be out of memory", todo="retry, or use --jobs 1"
    )


class _ProcessPool(ThreadPoolExecutor):
    """A local process pool in which each thread sends work to its own process and waits for the result.

    ``killed`` is true if a process was lost and is not being replaced.
    """

    def __init__(self, jobs: int, *, goes_on: bool) -> None:
        super().__init__(jobs, initializer=self._start)
        self._replaces_workers = goes_on
        self.killed = False
        self._thread_state = local()
        self._started: list[tuple[Thread, SpawnProcess]] = []
        self._closed = False

    def _start(self) -> None:
        """Start this thread's process. Use ``spawn``, so that it inherits no state."""
        resource_tracker.ensure_running()  # Start it before blocking signals, because starting it unblocks them.
        signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)  # The child inherits this mask until it is ready.
        self._thread_state.pipe, child_end = Pipe()
        process = SpawnProcess(target=_worker_main, args=(child_end,), daemon=True)
        process.start()
        child_end.close()
        self._started.append((current_thread(), process))
        if self._closed:
            process.kill()

    def submit(self, act: Callable[..., Any], /, *args: Any, **_: Any) -> Future[Any]:
        return super().submit(self._run_in_worker, act, *args)

    def _run_in_worker(self, *work: Any) -> WorkResult:
        try:
            self._thread_state.pipe.send(work)
            outcome: WorkResult = self._thread_state.pipe.recv()
        except EOFError, OSError:
            if self._replaces_workers and not self._closed:
                self._start()
                raise _worker_killed_error() from None
            self.killed = True
            raise BrokenExecutor from None
        return outcome

    def signal(self, number: int) -> None:
        for _, process in [*self._started]:
            if process.pid is not None and process.is_alive():
                os.kill(process.pid, number)

    def terminate(self) -> None:
        """Abort all work, and kill the processes after a short period for cleanup."""
        self.shutdown(wait=False, cancel_futures=True)
        self.signal(signal.SIGUSR1)
        deadline = time.monotonic() + CLEANUP_TIMEOUT
        for thread, _ in [*self._started]:
            thread.join(max(deadline - time.monotonic(), 0.0))
        self._closed = True
        for _, process in [*self._started]:
            process.kill()

    def __exit__(self, *_: object) -> None:
        self.terminate()
        self.shutdown()


def _cancel(_number: int, _frame: FrameType | None) -> None:
    global _cancelled
    _cancelled = True


def _exit_with_parent() -> None:
    if (parent := parent_process()) is not None:
        parent.join()
        os._exit(1)  # Exit even if long-running work is in progress.


def _worker_main(pipe: Connection) -> None:
    """Process work items until the parent process exits. The parent decides how to respond to signals."""
    for number in STOP_SIGNALS:
        if signal.getsignal(number) != signal.SIG_IGN:  # Keep ignored signals ignored, for example under nohup.
            signal.signal(number, _cancel)
    signal.signal(signal.SIGUSR1, raise_halted)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)
    Thread(target=_exit_with_parent, daemon=True).start()
    with suppress(EOFError, OSError):
        while True:
            act, *items = pipe.recv()
            outcome: WorkResult = None, None
            with suppress(Halted), allow_interruption():
                outcome = act(*items)
            pipe.send(outcome)


@contextmanager
def connect_workers(address: str) -> Iterator[Executor]:
    """Connect to the Dask scheduler at ``address`` and yield an executor for its workers.

    Raises :class:`BadInput` if Dask is missing, the scheduler is unreachable or has no workers, or a worker lacks this
    version of ovnswap.
    """
    try:
        from distributed import Client
    except ImportError:
        raise BadInput(
            "--dask requires the Python package 'distributed'", todo=extras.install_command("cluster")
        ) from None
    try:
        client = Client(address, timeout=CONNECT_TIMEOUT, set_as_default=False)
    except (OSError, ValueError) as error:
        problem = f"failed to connect to the Dask scheduler at {address}: {error}"
        raise BadInput(problem, todo="check the address, which has the form tcp://HOST:8786") from None
    with client:
        versions = client.run(_version, on_error="return")
        mismatched = {worker: version for worker, version in versions.items() if version != harness.__version__}
        if mismatched or not versions:
            worker, version = next(iter(mismatched.items()), ("", "the scheduler has no workers"))
            why = f"{worker}: {version}".removeprefix(": ")
            raise BadInput(f"the Dask workers at {address} must run ovnswap {harness.__version__}", why=why)
        yield BoundedExecutor(client.get_executor(pure=False), _BATCHES_PER_THREAD * sum(client.nthreads().values()))


def _version() -> str:
    return harness.__version__
