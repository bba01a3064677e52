"""Execution of one plan on an executor.

The runner skips steps that are already done, waits for each precondition, performs the action and waits for its result.
An interrupted run therefore resumes from the cluster's actual state.

Start with ``runner.py``. ``session.py`` passes each polled cluster view and each change to the monitor of
:mod:`harness.invariants`, ``journal.py`` records the run, and ``end_check.py`` checks the final state. The main tests
are ``tests/runner/test_runner.py`` and ``tests/operations``.

On a real cluster, ``write_probe.py`` measures every 2 s how long a write takes to be committed in nb, and to reach sb.
Before Kube-OVN v1.13, the interval is at least 10 s, because ovn-northd in those releases recomputes all flows after
every change.
"""

from harness.runner.runner import Pace, Progress, Runner, RunResult, run

__all__ = ["Pace", "Progress", "RunResult", "Runner", "run"]
