"""Tests for the write probe, which measures write stalls on a real cluster."""

from __future__ import annotations

import re
import subprocess
import threading
from collections.abc import Sequence

import pytest

from harness import executors
from harness.cluster import DATABASES, Database
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode, StepFailed
from harness.executor import Reply
from harness.operations.stop_control import RunControl, StopConditions
from harness.procedures import guarded
from harness.report.run_outcome import client_lines
from harness.runner import write_probe as cluster_writes
from harness.runner.write_probe import WriteProbe
from tests.support.cli import OLD_NODE, error_message
from tests.support.messages import mentions
from tests.support.operations.operators import Operators

SPARE = "kube-ovn-control-plane4"
REPLACE = ("apply", "replace", OLD_NODE, "--with", SPARE, "--yes")
OTHERS = {"vendor": "kube-ovn"}
"""The entries that Kube-OVN stores in the probe's column."""


def test_probe_writes_survive_leader_change_and_key_is_removed(
    real_ovsdb: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cluster_writes, "SLOW_INTERVAL", 0.02)
    lab = executors.create("ovsdb", ClusterSpec(members=3, time_scale=0.1))

    def run(pod: str, command: Sequence[str], _seconds: float) -> Reply:
        if "stopwatch/show" in command:
            return Reply(1, "no such pidfile")
        node = next(candidate.node for candidate in lab.view().pods if candidate.name == pod)
        database = next(db for db in DATABASES if db.schema in command[-1])
        own = f"unix:{lab.machines.require_machine(node).database_socket_path(database)}"  # type: ignore[attr-defined]
        done = subprocess.run([*command[:3], own, *command[4:]], capture_output=True, text=True, check=False)
        return Reply(done.returncode, done.stdout or done.stderr)

    def column(database: Database) -> str:
        table = f"{database.value.upper()}_Global"
        query = f'"op":"select","table":"{table}","where":[],"columns":["external_ids"]'
        pod = lab.view().pods_of("ovn-central")[0].name
        return run(pod, ("ovsdb-client", "-t5", "transact", "", f'["{database.schema}",{{{query}}}]'), 5).text.strip()

    try:
        writes = WriteProbe(lab, "kube-1", run, lambda: None)
        before = {database: column(database) for database in DATABASES}
        writes.start()

        def wait_for(more: int) -> None:
            expected = {database: len(writes.history().acknowledged(database)) + more for database in DATABASES}
            lab.wait(
                lambda: all(len(writes.history().acknowledged(db)) >= n for db, n in expected.items()), 600, "more"
            )

        wait_for(3)
        leader = lab.view().leader(Database.NB)
        assert leader is not None
        assert lab.move_leadership(Database.NB, leader[0]).ok
        wait_for(3)
        history = writes.stop()
        assert '"ovnswap"' in column(Database.SB)
        for database in DATABASES:
            for node, _ in lab.view().statuses(database):
                kept = lab.wait(lambda db=database, at=node: writes.rows(db, at), 60, "rows")  # type: ignore[misc]
                assert set(history.acknowledged(database)) <= kept
        assert writes.remove_key() == []
        assert {database: column(database) for database in DATABASES} == before
    finally:
        lab.close()


def test_apply_reports_probe_result_and_removes_its_key(operators: Operators) -> None:
    result = operators.type(*REPLACE)
    assert result.exit_code == ExitCode.OK, result.output
    assert "client:  no acknowledged write was lost" in result.stdout
    assert operators.rows.writes >= 2
    assert operators.rows.keys == {"NB_Global": OTHERS, "SB_Global": {}}


def test_no_write_probe_option_disables_probe_and_conflicts_with_max_stall(operators: Operators) -> None:
    result = operators.type(*REPLACE, "--no-writes")
    assert result.exit_code == ExitCode.OK, result.output
    assert "client:" not in result.stdout
    assert operators.rows.writes == 0
    refused = operators.type(*REPLACE, "--no-writes", "--max-stall", "9")
    assert refused.exit_code == ExitCode.USAGE
    assert mentions(error_message(refused), "--max-stall", "--no-write-probe")


def test_write_stall_stops_run_at_safe_point(operators: Operators) -> None:
    operators.rows.stuck = True
    result = operators.type(*REPLACE, "--max-stall", "5")
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    assert re.search(r"(?m)^stopping: .*\bnb\b.* \d+ s\b", result.stderr)
    assert "kubectl ko nbctl remove NB_Global . external_ids ovnswap" in result.stderr


def test_missing_ovsdb_client_is_not_reported_as_stall() -> None:
    lab = executors.create("sim", ClusterSpec())
    missing = Reply(1, 'exec failed: exec: "ovsdb-client": executable file not found in $PATH: unknown')
    writes = WriteProbe(lab, "kube-1", lambda *_: missing, lambda: None)
    writes.start()
    for thread in writes._threads:
        thread.join(10)
    history = writes.stop()
    assert history.writes == ()
    (line,) = client_lines(history, None)
    assert re.match(r"client: .*pod ovn-central-", line)
    control = RunControl(guarded.remove(lab.view(), OLD_NODE), StopConditions(stall=5), print)
    control.check_write_stalls(writes)
    assert re.search(r"--max-stall.*pod ovn-central-", control.reason)
    lab.close()


def test_probe_does_not_write_without_lock() -> None:
    lab, calls = executors.create("sim", ClusterSpec()), []

    def refuse() -> None:
        raise StepFailed("this run has lost its lock")

    writes = WriteProbe(lab, "kube-1", lambda *command: calls.append(command) or Reply(0, ""), refuse)
    writes.start()
    assert writes.stop().acknowledged(Database.NB) == ()
    assert writes.remove_key() == []
    assert [arguments for _, arguments, _ in calls if "transact" in arguments] == []
    lab.close()


def test_probe_interval_grows_with_northd_loop_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """ovn-northd reports a loop time of 12 seconds in one of the pods."""
    lab = executors.create("sim", ClusterSpec(members=3))
    pods = [pod.name for pod in lab.view().pods_of("ovn-central")]
    waits = []

    def run(pod: str, _command: Sequence[str], _seconds: float) -> Reply:
        return Reply(0, f"Statistics for 'ovn-northd-loop'\n  Maximum: {12_000 if pod == pods[1] else 3} msec\n")

    monkeypatch.setattr(WriteProbe, "_write", lambda _self, _database, interval: waits.append(interval))
    writes = WriteProbe(lab, "kube-1", run, lambda: None)
    writes.start()
    writes.stop()
    lab.close()
    assert waits == [60.0, 60.0]


def test_probe_resumes_after_lock_is_renewed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise one write would appear to stall forever, and ``--max-stall`` would stop the run."""
    monkeypatch.setattr(cluster_writes, "SLOW_INTERVAL", 0.001)
    lab, doubts, written = executors.create("sim", ClusterSpec()), iter([True] * 3), threading.Event()

    def may_write() -> None:
        if next(doubts, False):
            raise StepFailed("the lock can't be renewed")

    def run(_pod: str, command: Sequence[str], _seconds: float) -> Reply:
        if all(writes.history().acknowledged(database) for database in DATABASES):
            written.set()
        return Reply(0, "")

    writes = WriteProbe(lab, "kube-1", run, may_write)
    writes.start()
    assert written.wait(20)
    writes.stop()
    lab.close()
