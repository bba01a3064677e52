"""Runs that differ in their faults alone are the same until the first fault comes. One process goes that way for all of
them, and where a fault comes, a copy of it (fork) becomes the run that has this fault."""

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
    """No run is left that shares this way, or nobody waits for them any more."""


def run(cases: Iterable[Case], found: Found, halt: Callable[[], bool]) -> None:
    """Run the cases that share their way with others, and put what :func:`harness.rehearsal.single_run.run` returns of
    each into ``found``: none that raises something, and none that was not begun when ``halt`` said to stop."""
    ways: dict[Case, list[Case]] = {}
    for case in cases:
        if case.hits:
            ways.setdefault(replace(case, hits=()), []).append(case)
    collects = gc.isenabled()
    gc.disable()  # neither the way nor a copy takes long enough to need it
    try:
        for way, sharing in ways.items():
            if len(sharing) > 1:
                with suppress(_Over, WaitTimeout):
                    _go(way, sharing, found, halt)
    finally:
        if collects:
            gc.enable()


def _go(way: Case, left: list[Case], found: Found, halt: Callable[[], bool]) -> None:
    """Run ``way``, and let the cases ``left`` become runs of their own where their first fault comes."""
    began, answer = time.process_time(), -1

    def reached(comes: Comes) -> None:
        """Called wherever faults may come. Only the copies return with an ``answer``, the pipe for their summary."""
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
                with open(reads, "rb") as told, suppress(EOFError, pickle.UnpicklingError):  # if the copy was killed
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
    """End this process when nobody can read from ``pipe`` any more."""
    waiting = select.poll()
    waiting.register(pipe, 0)
    waiting.poll()
    os._exit(1)
