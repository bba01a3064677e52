"""Run the two sides of a paired benchmark in turns, so that other load on the machine affects both equally."""

import os
import select
import signal
from collections.abc import Sequence
from subprocess import Popen

TIME_SLICE = 0.5
"""The length of one turn in seconds."""


def run_alternately(processes: Sequence[Popen]) -> None:
    """Let one process run at a time until all have exited. Kill them if the benchmark is interrupted.

    Each process must lead its own process group. Its stdout must be a pipe, to which it writes at most a short result.
    """
    try:
        while running := [process for process in processes if process.poll() is None]:
            for process in running:
                os.killpg(process.pid, signal.SIGCONT)
                select.select([process.stdout], [], [], TIME_SLICE)
                os.killpg(process.pid, signal.SIGSTOP)
    finally:
        for process in processes:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
