"""Tests for the write probe, which measures write stalls on a real cluster."""

import re
import subprocess
import threading
import time
from collections.abc import Sequence
from contextlib import closing
from typing import Any

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_17_6
from harness import executors
from harness.cluster import DATABASES, Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode, StepFailed
from harness.executor import Reply
from harness.operations.stop_control import RunControl, StopConditions
from harness.procedures import guarded
from harness.report.run_outcome import client_lines
from harness.runner import write_probe
from harness.runner.evaluation import await_write
from harness.runner.write_probe import PodCommandRunner, WriteProbe
from tests.support.cli import OLD_NODE, error_message
from tests.support.messages import mentions
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

SPARE = "kube-ovn-control-plane4"
REPLACE = ("apply", "replace", OLD_NODE, "--with", SPARE, "--yes")
OTHERS = {"vendor": "kube-ovn"}
"""The entries that Kube-OVN stores in the probe's column."""


def exec_on_real_servers(lab: Any, delay: float = 0.0) -> PodCommandRunner:
    """Return a runner for the probe's commands that uses the pod's real sockets. Each exec starts ``delay`` s late."""

    def run(pod: str, command: Sequence[str], seconds: float) -> Reply:
        if "stopwatch/show" in command:
            return Reply(1, "no such pidfile")
        machine = lab.machines.require_machine(next(found.node for found in lab.view().pods if found.name == pod))
        sockets = {f"unix:/var/run/ovn/ovn{db}_db.sock": f"unix:{machine.database_socket_path(db)}" for db in DATABASES}
        time.sleep(delay)
        words = [sockets.get(word, word) for word in command]
        done = subprocess.run(words, capture_output=True, text=True, check=False, timeout=10 * seconds)
        return Reply(done.returncode, done.stdout or done.stderr)

    return run


def read_columns(lab: Any) -> list[str]:
    """Return the probe's columns in nb and sb, as ovn-nbctl and ovn-sbctl print them."""
    machine, columns = lab.machines.require_machine(OLD_NODE), []
    for database in DATABASES:
        tool = f"ovn-{database}ctl", "--no-leader-only", f"--db=unix:{machine.database_socket_path(database)}"
        command = *tool, "get", f"{database.value.upper()}_Global", ".", "external_ids", "options"
        columns.append(subprocess.run(command, capture_output=True, text=True, check=True).stdout)
    return columns


def wait_for_writes(lab: Any, probe: WriteProbe, more: int, databases: Sequence[Database] = DATABASES) -> None:
    expected = {database: len(probe.history().acknowledged(database)) + more for database in databases}
    lab.wait(lambda: all(len(probe.history().acknowledged(db)) >= n for db, n in expected.items()), 900, "writes")


def test_probe_writes_survive_leader_change_and_key_is_removed(
    real_ovsdb: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(write_probe, "SLOW_INTERVAL", 0.02)
    with closing(executors.create("ovsdb", ClusterSpec(members=3, time_scale=0.1, versions=V1_17_6))) as lab:
        writes = WriteProbe(lab, "kube-1", exec_on_real_servers(lab), lambda: None)
        writes.start()
        wait_for_writes(lab, writes, 3)
        leader = lab.view().leader(Database.NB)
        assert leader is not None
        assert lab.move_leadership(Database.NB, leader[0]).ok
        wait_for_writes(lab, writes, 3)
        history = writes.stop()
        assert [text.count("ovnswap=") for text in read_columns(lab)] == [2, 1]
        for database in DATABASES:
            for node, _ in lab.view().statuses(database):
                acknowledged = set(history.acknowledged(database))
                lab.wait(lambda db=database, at=node, rows=acknowledged: rows <= writes.rows(db, at), 60, "rows")
        assert writes.remove_key() == []
        lab.wait(lambda: "ovnswap" not in "".join(read_columns(lab)), 900, "ovn-northd to remove its copy")
        assert all("mac_prefix=" in text for text in read_columns(lab))


def test_probe_measures_stall_of_real_northd_but_not_time_of_exec(
    real_ovsdb: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Both databases accept writes throughout. Each exec takes 20 s on the lab's clock, and a write far less."""
    monkeypatch.setattr(write_probe, "SLOW_INTERVAL", 0.02)
    with closing(executors.create("ovsdb", ClusterSpec(members=1, spares=1, time_scale=0.02, versions=V1_17_6))) as lab:
        member, spare = lab.spec.node_names()
        northd = lab.machines.require_machine(member).northd_control  # type: ignore[attr-defined]
        probe = WriteProbe(lab, "kube-1", exec_on_real_servers(lab, delay=0.4), lambda: None)
        control = RunControl(guarded.add(lab.view(), spare), StopConditions(stall=10), print)
        probe.start()
        try:
            wait_for_writes(lab, probe, 2)
            control.check_write_stalls(probe)
            assert control.reason == ""

            subprocess.run(["ovn-appctl", "-t", northd, "pause"], check=True)
            lab.wait(lambda: control.check_write_stalls(probe) or control.reason, 3000, "--max-stall to stop the run")
            assert mentions(control.reason, "sb")
            subprocess.run(["ovn-appctl", "-t", northd, "resume"], check=True)
            wait_for_writes(lab, probe, 1, [Database.SB])
        finally:
            history = probe.stop()
        assert history.longest_stall(Database.NB) < 10 < history.longest_stall(Database.SB)


@pytest.mark.parametrize(
    ("attempts", "stall"),
    [
        ([(3.0, 0.25)], 0.25),
        ([(1.0, None), (3.0, 0.25)], 0.25),  # One pod is stopping.
        ([(6.0, None), (3.0, 0.25)], 6.25),
        ([(1.0, None), (1.0, None), (1.0, None), (3.0, 0.25)], 3.25),
        ([(3.0, 3600.0)], 3.0),  # The pod's clock was set.
    ],
)
def test_probe_counts_failed_attempts_only_after_timeout_or_if_all_members_fail(
    attempts: list[tuple[float, float | None]], stall: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each attempt has the duration of the exec, and the duration in the pod if it succeeds."""
    monkeypatch.setattr(write_probe, "RETRY_DELAY", 0.0)
    remaining = iter(attempts)
    with closing(executors.create("sim", ClusterSpec(versions=V1_17_6))) as lab:

        def run(_pod: str, _command: Sequence[str], _seconds: float) -> Reply:
            seconds, in_pod = next(remaining)
            lab.sleep(seconds)
            return Reply(142, "1000.0") if in_pod is None else Reply(0, f"1000.0\n[{{}}]\n{1000 + in_pod}")

        probe = WriteProbe(lab, "kube-1", run, lambda: None)
        probe._write_next(Database.SB)
        assert probe.history().longest_stall(Database.SB) == pytest.approx(stall)


EXEC_TIMEOUT, EXEC_ERROR = (8.0, Reply(1, "timed out after 8 s")), (0.5, Reply(1, "connection refused"))
CLIENT_TIMEOUT, CLIENT_ERROR = (5.0, Reply(142, "1000.0")), (0.5, Reply(0, '1000.0\n[{"error":"cluster error"}]'))


@pytest.mark.parametrize(
    ("failures", "stall", "unmeasured"),
    [
        ([EXEC_TIMEOUT], 0.25, 8.0),
        ([EXEC_TIMEOUT] * 4, 0.25, 32.0),
        ([EXEC_ERROR] * 5, 0.25, 1.5),
        ([CLIENT_TIMEOUT] * 2, 10.25, 0.0),
        ([CLIENT_ERROR] * 4, 2.25, 0.0),
        ([CLIENT_TIMEOUT, EXEC_TIMEOUT, CLIENT_TIMEOUT], 10.25, 8.0),
        ([EXEC_TIMEOUT, CLIENT_TIMEOUT], 5.25, 8.0),
        ([CLIENT_TIMEOUT, EXEC_ERROR, CLIENT_TIMEOUT], 10.75, 0.0),
    ],
)
def test_probe_reports_failed_exec_as_unmeasured_instead_of_stall(
    failures: list[tuple[float, Reply]], stall: float, unmeasured: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(write_probe, "RETRY_DELAY", 0.0)
    monkeypatch.setattr(write_probe, "SECOND_MEMBER_DELAY", 3600.0)
    remaining = iter([*failures, (0.25, Reply(0, "1000.0\n[{}]\n1000.25"))])
    with closing(executors.create("sim", ClusterSpec(versions=V1_17_6))) as lab:

        def run(_pod: str, _command: Sequence[str], _seconds: float) -> Reply:
            seconds, reply = next(remaining)
            lab.sleep(seconds)
            return reply

        probe = WriteProbe(lab, "kube-1", run, lambda: None)
        probe._write_next(Database.NB)
        history = probe.history()
    assert (history.longest_stall(Database.NB), history.unmeasured) == pytest.approx((stall, unmeasured))
    assert any(line.startswith("unknown:") for line in client_lines(history, None)) == bool(unmeasured)


def test_probe_reports_stall_if_no_member_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(executors.create("sim", ClusterSpec(versions=V1_17_6))) as lab:
        lab.inject(Fault(FaultKind.NODE_DOWN, lab.spec.node_names()))
        lab.sleep(120)
        probe = WriteProbe(lab, "kube-1", lambda *_: Reply(1, "no route to host"), lambda: None)

        def retry_once(_seconds: float) -> None:
            lab.sleep(7)
            probe._stop_requested.set()

        monkeypatch.setattr(probe._stop_requested, "wait", retry_once)
        probe._write_next(Database.NB)
        assert (probe.history().longest_stall(Database.NB), probe.history().unmeasured) == pytest.approx((7, 0))


def test_stalled_northd_stops_run_at_safe_point(operators: Operators) -> None:
    operators.rows.is_northd_stuck = True
    result = operators.type(*REPLACE, "--max-stall", "5")
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    assert re.search(r"(?m)^stopping: .*\bsb\b.* \d+ s\b", result.stderr)


def test_apply_reports_probe_result_and_removes_its_key(operators: Operators) -> None:
    result = operators.type(*REPLACE)
    assert result.exit_code == ExitCode.OK, result.output
    assert "client:  no acknowledged write was lost" in result.stdout
    assert operators.rows.writes >= 2
    assert operators.rows.keys == {"external_ids": OTHERS, "options": {}}


def test_no_write_probe_option_disables_probe_and_conflicts_with_max_stall(operators: Operators) -> None:
    result = operators.type(*REPLACE, "--no-write-probe")
    assert result.exit_code == ExitCode.OK, result.output
    assert "client:" not in result.stdout
    assert operators.rows.writes == 0
    refused = operators.type(*REPLACE, "--no-write-probe", "--max-stall", "9")
    assert refused.exit_code == ExitCode.USAGE
    assert mentions(error_message(refused), "--max-stall", "--no-write-probe")


def test_write_stall_stops_run_at_safe_point(operators: Operators) -> None:
    operators.rows.stuck = True
    result = operators.type(*REPLACE, "--max-stall", "5")
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    assert re.search(r"(?m)^stopping: .*\bnb\b.* \d+ s\b", result.stderr)
    assert "-- ovn-nbctl remove NB_Global . external_ids ovnswap" in result.stderr


def test_missing_ovsdb_client_is_not_reported_as_stall() -> None:
    lab = executors.create("sim", ClusterSpec(versions=V1_17_6))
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
    lab, calls = executors.create("sim", ClusterSpec(versions=V1_17_6)), []

    def refuse() -> None:
        raise StepFailed("this run has lost its lock")

    writes = WriteProbe(lab, "kube-1", lambda *command: calls.append(command) or Reply(0, ""), refuse)
    writes.start()
    writes.write_now()
    assert writes.stop().acknowledged(Database.NB) == ()
    assert writes.remove_key() == []
    assert [arguments for _, arguments, _ in calls if "transact" in arguments] == []
    lab.close()


@pytest.mark.parametrize(("reply", "rows"), [(Reply(0, "[{}]"), ("1",)), (Reply(1, "timed out"), ())])
def test_final_write_does_not_wait_for_regular_writer(reply: Reply, rows: tuple[str, ...]) -> None:
    """The probe's threads are not started, as if they were in a long pause."""
    with closing(executors.create("sim", ClusterSpec(versions=V1_17_6))) as lab:
        probe, started = WriteProbe(lab, "kube-1", lambda *_: reply, lambda: None), lab.now()
        messages: list[str] = []
        await_write(lab, probe, on_wait=messages.append)
        assert [probe.history().acknowledged(database) for database in DATABASES] == [rows, rows]
        assert (lab.now() == started) == (not messages) == reply.ok


def test_probe_interval_grows_with_northd_loop_time(monkeypatch: pytest.MonkeyPatch) -> None:
    """ovn-northd reports a loop time of 12 seconds in one of the pods. This release recomputes after each write."""
    lab = executors.create("sim", ClusterSpec(members=3, versions=V1_13_OVS_3_1))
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
    monkeypatch.setattr(write_probe, "SLOW_INTERVAL", 0.001)
    lab, doubts, written = (
        executors.create("sim", ClusterSpec(versions=V1_17_6)),
        iter([True] * 3),
        threading.Event(),
    )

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


def test_probe_reports_no_stall_if_only_its_current_member_is_blocked(real_ovsdb: None) -> None:
    with closing(executors.create("ovsdb", ClusterSpec(time_scale=0.2, versions=V1_17_6))) as lab:
        probe = WriteProbe(lab, "kube-1", exec_on_real_servers(lab), lambda: None)
        follower = list(probe._pods(Database.NB))[1]
        probe._pod_index[Database.NB] = 1  # The probe moves to a follower after any failed attempt.
        assert lab.inject(Fault(FaultKind.PAUSE, (follower,)))
        probe._write_next(Database.NB)
        history = probe.stop()
        assert history.acknowledged(Database.NB) == ("1",)
        assert history.longest_stall(Database.NB) * lab.spec.time_scale < write_probe.WRITE_TIMEOUT
