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

from harness.executor import WaitTimeout
from harness.rehearsal.case import Case
from harness.rehearsal.faults.injection import Comes
from harness.rehearsal.lab_setup import opened
from harness.rehearsal.single_run import RehearsalRun, RunSummary

Found = dict[Case, RunSummary | WaitTimeout]


class _Over(BaseException):
    """Raised when no cases remain for this prefix, or the caller has requested a stop."""


def run(cases: Iterable[Case], found: Found, halt: Callable[[], bool]) -> None:
    """Run the cases that share a prefix with another case, and store their summaries in ``found``.

    Each summary is the same as that from :func:`harness.rehearsal.single_run.run`. Cases are omitted if they raise an
    exception or have not started when ``halt`` returns true.
    """
    ways: dict[Case, list[Case]] = {}
    for case in cases:
        if case.hits:
            ways.setdefault(replace(case, hits=()), []).append(case)
    collects = gc.isenabled()
    gc.disable()  # Both the shared run and its children are too short to need garbage collection.
    try:
        for way, sharing in ways.items():
            if len(sharing) > 1:
                with suppress(_Over, WaitTimeout):
                    _go(way, sharing, found, halt)
    finally:
        if collects:
            gc.enable()


def _go(way: Case, left: list[Case], found: Found, halt: Callable[[], bool]) -> None:
    """Run the fault-free case ``way``, and fork each case in ``left`` at its first injection point."""
    began, answer = time.process_time(), -1

    def reached(comes: Comes) -> None:
        """Fork the cases that are due here. In a child, set ``answer`` to the pipe for its summary."""
        nonlocal began, answer
        for case in [one for one in left if any(map(comes, one.hits))]:
            if halt():
                raise _Over
            left.remove(case)
            reads, writes = os.pipe()
            shared = time.process_time() - began
            if not (copy := os.fork()):
                os.close(reads)
                Thread(target=_end_with_reader, args=(writes,), daemon=True).start()
                began, answer = -shared, writes
                trial.become(case)
                return
            os.close(writes)
            try:
                # The data is incomplete if the child was killed.
                with open(reads, "rb") as told, suppress(EOFError, pickle.UnpicklingError):
                    found[case] = pickle.load(told)
            finally:
                os.kill(copy, signal.SIGKILL)
                os.waitpid(copy, 0)
            began = time.process_time()
        if not left:
            raise _Over

    tape = way.tape()
    try:
        with closing(opened(way, tape=tape)) as lab:
            trial = RehearsalRun(way, lab, tape, reached=reached)
            trial.play()
            if answer >= 0:
                with open(answer, "wb") as pipe:
                    pickle.dump(trial.summary(began), pipe)
    finally:
        if answer >= 0:
            os._exit(0)


def _end_with_reader(pipe: int) -> None:
    """Exit this process when the read end of ``pipe`` is closed."""
    waiting = select.poll()
    waiting.register(pipe, 0)
    waiting.poll()
    os._exit(1)
