"""Tests for stopping the gate and its worker processes with signals, as CI runners do."""

import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from harness.errors import ExitCode
from harness.gate.baselines.script import ScriptBaseline
from harness.rehearsal import worker_pool
from tests.support.cli import start_process

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("options", [("--mutants",), ()], ids=["mutants", "gate"])
def test_sigterm_to_process_group_prints_partial_result(tmp_path: Path, options: tuple[str, ...]) -> None:
    command = ("gate", "guarded:remove", *options, "--members", "3", "--jobs", "2", "--replays", "0")
    child = start_process(*command, "--time-budget", "all", state=tmp_path, start_new_session=True)
    deadline = time.monotonic() + 300.0
    while len(psutil.Process(child.pid).children()) < 3:  # Two workers and multiprocessing's helper.
        assert child.poll() is None, child.communicate()
        assert time.monotonic() < deadline, "no worker was started"
        time.sleep(0.02)
    os.killpg(child.pid, signal.SIGTERM)
    out, err = child.communicate(timeout=300)
    assert child.returncode == 130, err
    assert "bug" not in err
    assert "Traceback" not in out + err
    assert "guarded:remove" in out


def _die_or_hang(number: int) -> int:
    if number:
        os.kill(os.getpid(), signal.SIGKILL)
    threading.Event().wait()  # Simulate a long run that does not react to SIGTERM.
    return number


def test_killed_worker_of_base_script_is_not_mistaken_for_case_without_result() -> None:
    base = SimpleNamespace(_fault_free_runs={}, _script=SimpleNamespace(run=_die_or_hang))
    with pytest.raises(worker_pool.WorkerKilled) as raised:
        list(ScriptBaseline._run(base, [1], 2, worker_pool.never))
    assert raised.value.exit_code is ExitCode.INCONCLUSIVE


def test_killed_worker_raises_worker_killed_and_stops_pool() -> None:
    with pytest.raises(worker_pool.WorkerKilled, match="--jobs 1"):
        list(worker_pool.ordered_map(_die_or_hang, [0, 1], 2))


def _die_on_two(number: int) -> int:
    if number == 2:
        os.kill(os.getpid(), signal.SIGKILL)
    return number


def test_results_before_killed_worker_are_returned() -> None:
    results = worker_pool.ordered_map(_die_on_two, range(4), 1, use_processes=True)
    assert [next(results), next(results)] == [0, 1]
    with pytest.raises(worker_pool.WorkerKilled):
        next(results)


def test_campaign_pairs_cases_with_results_and_respects_stop() -> None:
    cases = [4, 1, 2, 3]
    assert [*worker_pool.campaign(_die_on_two, cases, 2, worker_pool.never)] == [(4, 4), (1, 1), (2, None), (3, 3)]
    assert [*worker_pool.campaign(_die_on_two, cases, 1, lambda: True)] == []


def _is_ignored(number: int) -> bool:
    return signal.getsignal(number) == signal.SIG_IGN


def test_workers_inherit_ignored_signals() -> None:
    """This matters when the gate runs under nohup."""
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        assert list(worker_pool.ordered_map(_is_ignored, [signal.SIGHUP, signal.SIGTERM], 1, use_processes=True)) == [
            True,
            False,
        ]
    finally:
        signal.signal(signal.SIGHUP, before)


def _hang_ignoring_signals(number: int) -> int:
    signal.signal(signal.SIGUSR1, signal.SIG_IGN)
    threading.Event().wait()
    return number


def test_unresponsive_workers_are_stopped_without_thread_errors(monkeypatch: pytest.MonkeyPatch) -> None:
    errors: list[threading.ExceptHookArgs] = []
    monkeypatch.setattr(threading, "excepthook", errors.append)
    monkeypatch.setattr(worker_pool, "GRACE_SECONDS", 0.0)
    monkeypatch.setattr(worker_pool, "CLEANUP_TIMEOUT", 0.0)
    halt_responses = iter([False] * 3)
    assert (
        list(
            worker_pool.ordered_map(
                _hang_ignoring_signals, range(40), 2, should_stop=lambda: next(halt_responses, True)
            )
        )
        == []
    )
    assert not errors


SELF_KILLING_SCRIPT = """
import os, signal
from harness.rehearsal import worker_pool

if __name__ == "__main__":
    found = worker_pool.ordered_map(abs, range(100), 2)
    next(found)
    os.kill(os.getpid(), signal.SIGKILL)
"""


HANGING_FORK_SCRIPT = """
import sys, threading
from dataclasses import replace
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.single_run import RehearsalRun
from harness.rehearsal import worker_pool

def never_ends(run, case):
    print("a copy runs", flush=True)
    threading.Event().wait()

RehearsalRun.switch_case = never_ends
if __name__ == "__main__":
    case = Case(PlanRequest("guarded", "remove", "kube-ovn-control-plane3"))
    faults = [(PlannedFault.parse(f"{step}:before:operator-pauses"),) for step in range(1, 20)]
    list(worker_pool.run([replace(case, planned_faults=one) for one in faults], int(sys.argv[1])))
"""


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
@pytest.mark.parametrize("jobs", ["1", "2"])
def test_forked_runs_exit_with_their_parent(tmp_path: Path, jobs: str, number: signal.Signals) -> None:
    script = tmp_path / "copies.py"
    script.write_text(HANGING_FORK_SCRIPT)
    command = [sys.executable, str(script), jobs]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as child:
        assert child.stdout is not None
        assert child.stdout.readline() == b"a copy runs\n"
        child.send_signal(number)
        child.communicate(timeout=300)  # Returns once every process has closed the pipe.
    assert child.returncode == -number


def test_workers_exit_after_parent_is_killed(tmp_path: Path) -> None:
    script = tmp_path / "killed.py"
    script.write_text(SELF_KILLING_SCRIPT)
    # The workers inherit the output pipe, so this call only returns after all of them have exited.
    result = subprocess.run([sys.executable, str(script)], capture_output=True, timeout=600, check=False)
    assert result.returncode == -signal.SIGKILL
