"""Speed up similar runs by sharing their common prefix.

Runs that differ only in their faults are identical until the first fault. One process runs that prefix for all of them,
and forks a child for each case at its first injection point.
"""

from __future__ import annotations

import gc
import os
import pickle
import select
import signal
import time
from collections.abc import Callable, Iterable
from contextlib import closing, suppress
from dataclasses import replace
from threading import Thread

from harness.errors import WaitTimeout
from harness.rehearsal.case import Case
from harness.rehearsal.faults.injection import DuePredicate
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RehearsalRun, RunSummary

ResultsByCase = dict[Case, RunSummary | WaitTimeout]


class _Over(BaseException):
    """Raised to end the shared fault-free run when all its cases have been forked, or the caller requested a stop."""


def run(cases: Iterable[Case], results: ResultsByCase, should_stop: Callable[[], bool]) -> None:
    """Run ``cases`` by forking them from shared fault-free runs, and store their summaries in ``results``.

    Each summary is the same as that from :func:`harness.rehearsal.single_run.run`. The caller must run the cases that
    are missing from ``results``. A case is missing if it shares its fault-free run with no other case, raised an
    exception, or had not started when ``should_stop`` returned true.
    """
    groups: dict[Case, list[Case]] = {}
    for case in cases:
        if case.planned_faults:
            groups.setdefault(replace(case, planned_faults=()), []).append(case)
    gc_was_enabled = gc.isenabled()
    gc.disable()  # Both the shared run and its children are too short to need garbage collection.
    try:
        for base_case, sharing in groups.items():
            if len(sharing) > 1:
                with suppress(_Over, WaitTimeout):
                    _run_and_fork(base_case, sharing, results, should_stop)
    finally:
        if gc_was_enabled:
            gc.enable()


def _run_and_fork(
    base_case: Case, pending: list[Case], results: ResultsByCase, should_stop: Callable[[], bool]
) -> None:
    """Run the fault-free case ``base_case``, and fork each case in ``pending`` at its first injection point."""
    cpu_start, result_fd = time.process_time(), -1

    def reached(is_due: DuePredicate) -> None:
        """Fork a child process for each case whose first fault is due at this injection point.

        In the child, ``result_fd`` is set to the pipe to which it must write its summary.
        """
        nonlocal cpu_start, result_fd
        for case in [candidate for candidate in pending if any(map(is_due, candidate.planned_faults))]:
            if should_stop():
                raise _Over
            pending.remove(case)
            read_fd, write_fd = os.pipe()
            shared_cpu = time.process_time() - cpu_start
            if not (child_pid := os.fork()):
                os.close(read_fd)
                Thread(target=_exit_when_reader_closes, args=(write_fd,), daemon=True).start()
                cpu_start, result_fd = -shared_cpu, write_fd
                trial.switch_case(case)
                return
            os.close(write_fd)
            try:
                # If the child was killed, its pickled result is incomplete and the case gets no result.
                with open(read_fd, "rb") as reader, suppress(EOFError, pickle.UnpicklingError):
                    results[case] = pickle.load(reader)
            finally:
                os.kill(child_pid, signal.SIGKILL)
                os.waitpid(child_pid, 0)
            cpu_start = time.process_time()
        if not pending:
            raise _Over

    tape = base_case.tape()
    try:
        with closing(open_lab(base_case, tape=tape)) as lab:
            trial = RehearsalRun(base_case, lab, tape, reached=reached)
            trial.execute()
            if result_fd >= 0:
                with open(result_fd, "wb") as pipe:
                    pickle.dump(trial.summary(cpu_start), pipe)
    finally:
        if result_fd >= 0:
            os._exit(0)


def _exit_when_reader_closes(pipe: int) -> None:
    """Exit this process when the read end of ``pipe`` is closed."""
    waiting = select.poll()
    waiting.register(pipe, 0)
    waiting.poll()
    os._exit(1)
