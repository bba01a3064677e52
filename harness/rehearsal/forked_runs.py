"""Speed up similar runs by sharing their common prefix.

Runs that differ only in their faults are identical until the first fault. One process runs that prefix for all of them,
and forks a child for each case at its first injection point.
"""

import gc
import os
import pickle
import select
import signal
import time
from collections.abc import Callable, Iterable
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from itertools import islice
from threading import Thread
from typing import NoReturn

from harness.errors import WaitTimeout
from harness.procedures.planning.order.search import known_orders, remember_order
from harness.rehearsal.case import Case
from harness.rehearsal.faults.injection import DuePredicate
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.merged_runs import Ending, KnownEndings, can_merge
from harness.rehearsal.single_run import RehearsalRun, RunState, RunSummary
from harness.util.forking import fork

type ResultsByCase = dict[Case, RunSummary | WaitTimeout]


class _Over(BaseException):
    """Raised to end the shared fault-free run when all its cases have been forked, or the caller requested a stop."""


def run(
    cases: Iterable[Case], results: ResultsByCase, should_stop: Callable[[], bool], known: KnownEndings | None = None
) -> list[Ending]:
    """Run ``cases`` by forking them from shared fault-free runs, and store their summaries in ``results``.

    Each summary is the same as that from :func:`harness.rehearsal.single_run.run`. The caller must run the cases that
    are missing from ``results``. A case is missing if it shares its fault-free run with no other case, raised an
    exception, or had not started when ``should_stop`` returned true.

    With ``known``, a run ends early if it reaches the state of an earlier one (:mod:`harness.rehearsal.merged_runs`).
    Return the endings that were added to ``known``.
    """
    new_endings: list[Ending] = []
    groups: dict[Case, list[Case]] = {}
    for case in cases:
        if case.planned_faults:
            groups.setdefault(replace(case, planned_faults=()), []).append(case)
    gc_was_enabled = gc.isenabled()
    gc.disable()  # Both the shared run and its children are too short to need garbage collection.
    try:
        for base_case, sharing in groups.items():
            if len(sharing) > 1:
                shared = _SharedRun(base_case, sharing, results, should_stop=should_stop, known=known)
                with suppress(_Over, WaitTimeout):
                    shared.execute()
                new_endings += shared.new_endings
    finally:
        if gc_was_enabled:
            gc.enable()
    return new_endings


class _SharedRun:
    """The fault-free run of ``base_case``, which forks each case in ``pending`` at its first injection point."""

    def __init__(
        self,
        base_case: Case,
        pending: list[Case],
        results: ResultsByCase,
        should_stop: Callable[[], bool],
        known: KnownEndings | None,
    ) -> None:
        self._base_case = base_case
        self._pending = pending
        self._results = results
        self._should_stop = should_stop
        self._known = known
        self.new_endings: list[Ending] = []
        self._cpu_start = time.process_time()
        self._result_fd: int | None = None
        """In a child, the pipe to which it must write its result."""
        self._state: RunState | None = None
        """In a child, the state that its fault has left, if other runs can be merged with it."""
        self._inherited_orders = 0
        """In a child, the number of search results that it has received from its parent."""

    def execute(self) -> None:
        tape = self._base_case.tape()
        try:
            with closing(open_lab(self._base_case, tape=tape)) as lab:
                self._trial = RehearsalRun(self._base_case, lab, tape, reached=self._fork_due_cases)
                self._trial.execute()
                if self._result_fd is not None:
                    self._send_own_result()
        finally:
            if self._result_fd is not None:
                os._exit(0)

    def _fork_due_cases(self, is_due: DuePredicate) -> None:
        """Fork a child process for each case whose first fault is due at this injection point."""
        for case in [candidate for candidate in self._pending if any(map(is_due, candidate.planned_faults))]:
            if self._should_stop():
                raise _Over
            self._pending.remove(case)
            read_fd, write_fd = os.pipe()
            shared_cpu = time.process_time() - self._cpu_start
            if not (child_pid := fork()):
                self._cpu_start, self._result_fd = -shared_cpu, write_fd
                self._inherited_orders = len(known_orders)
                os.close(read_fd)
                Thread(target=_exit_when_reader_closes, args=(write_fd,), daemon=True).start()
                self._trial.switch_case(case)
                if self._known is not None and can_merge(case):
                    self._trial.send_state_to(partial(self._end_if_state_is_known, self._known, case))
                return
            os.close(write_fd)
            try:
                self._receive_result(case, read_fd)
            finally:
                os.kill(child_pid, signal.SIGKILL)
                os.waitpid(child_pid, 0)
            self._cpu_start = time.process_time()
        if not self._pending:
            raise _Over

    def _receive_result(self, case: Case, read_fd: int) -> None:
        # If the child was killed, its pickled result is incomplete and the case gets no result.
        with open(read_fd, "rb") as reader, suppress(EOFError, pickle.UnpicklingError):
            self._results[case], ending, new_orders = pickle.load(reader)
            for change, order in new_orders:
                remember_order(change, order)
            if ending is not None and self._known is not None:
                self._known.add(ending)
                self.new_endings.append(ending)

    def _end_if_state_is_known(self, known: KnownEndings, case: Case, state: RunState) -> None:
        self._state = state
        if (ending := known.find(case, state)) is not None:
            self._send_and_exit(ending.summarize(case, self._trial.trace(), time.process_time() - self._cpu_start))

    def _send_own_result(self) -> None:
        summary = self._trial.summary(self._cpu_start)
        # The report of a failure names the injection point, so each failing case runs to its end.
        if self._state is None or summary.has_failed:
            self._send_and_exit(summary)
        ending = Ending.of(
            self._state, summary, self._trial.trace(), has_checked_quorum_loss=self._trial.has_checked_quorum_loss
        )
        self._send_and_exit(summary, ending)

    def _send_and_exit(self, summary: RunSummary, ending: Ending | None = None) -> NoReturn:
        assert self._result_fd is not None, "only a child has a result"
        # Many runs stop in the same state and plan the rest again. Later children inherit the result of that search.
        new_orders = list(islice(known_orders.items(), self._inherited_orders, None))
        with open(self._result_fd, "wb") as pipe:
            pickle.dump((summary, ending, new_orders), pipe)
        os._exit(0)


def _exit_when_reader_closes(pipe: int) -> None:
    """Exit this process when the read end of ``pipe`` is closed."""
    waiting = select.poll()
    waiting.register(pipe, 0)
    waiting.poll()
    os._exit(1)
