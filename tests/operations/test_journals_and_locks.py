"""Tests for old or damaged journals, lost or expired locks, and edited plans."""

import errno
import json
import os
import re
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.errors import ExitCode
from harness.executors.kube import lease
from harness.runner import journal
from tests.support.cli import OLD_NODE, error_message, ovnswap
from tests.support.messages import mentions
from tests.support.operations.backend_adapter import LabApi
from tests.support.operations.operators import LEASE, Operators
from tests.support.released_files import RELEASED_DIR

pytestmark = pytest.mark.slow

SPARE = "kube-ovn-control-plane4"
REPLACE = ("apply", "replace", OLD_NODE, "--with", SPARE, "--yes")
OLD = RELEASED_DIR / "journals" / "cut-off.jsonl"
"""A journal from the first release, whose process was killed in the middle of a line."""


def test_history_reads_truncated_journal_of_first_release() -> None:
    result = ovnswap("history", str(OLD))
    assert result.exit_code == ExitCode.OK
    assert result.stdout.startswith("unfinished: ")
    assert "13  done     " in result.stdout
    assert re.search(rf"(?m)^note: .*\b1\b.*{re.escape(OLD.name)}", result.stderr)


def test_resume_continues_from_journal_of_first_release(operators: Operators) -> None:
    """The cluster has no run record and shows no change yet, so only the journal identifies the nodes."""
    operators.killed_at("label ", *REPLACE)
    operators.lab.kube.store.delete(*LEASE)
    done = operators.type("resume", str(OLD), "--yes")
    assert done.exit_code == ExitCode.OK, done.output
    assert mentions(done.stderr.partition("plan:")[0], f"replace {OLD_NODE} with {SPARE}")


def test_resume_rejects_journal_of_other_cluster(operators: Operators, tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    assert operators.type(*REPLACE, "--until", "pause", "--journal", str(path)).exit_code == ExitCode.STOPPED_SAFE
    path.write_text(path.read_text().replace(f'"cluster": "{operators.uid}"', '"cluster": "another"'))
    result = operators.type("resume", str(path), "--yes")
    assert result.exit_code == ExitCode.STALE
    assert mentions(error_message(result), path, "another", operators.uid)


def test_resume_suggests_status_if_journal_names_no_node(operators: Operators, tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    path.write_text('{"event": "run", "steps": 3}\n')
    result = operators.type("resume", str(path), "--yes")
    assert result.exit_code == ExitCode.USAGE
    assert mentions(error_message(result), path, "ovnswap status")


def test_history_builds_report_from_truncated_journal(operators: Operators, tmp_path: Path) -> None:
    path, page = tmp_path / "journal.jsonl", tmp_path / "run.html"
    assert operators.type(*REPLACE, "--journal", str(path)).exit_code == ExitCode.OK
    with path.open("a") as file:
        file.write('{"event": "ju')
    assert operators.type("history", str(path), "--report", str(page)).exit_code == ExitCode.OK
    html = page.read_text()
    assert "<h1>done</h1>" in html
    assert html.count('class="role leader"') >= 2


def test_journal_appends_on_new_line_after_truncated_line(tmp_path: Path) -> None:
    path = tmp_path / "journal.jsonl"
    path.write_text('{"event": "run"}\n{"event": "st')
    with journal.FileJournal(path) as again:
        again.record("run")
    events, broken = journal.read(path)
    assert ([event["event"] for event in events], broken) == (["run", "run"], 1)


def test_full_disk_stops_run_at_safe_point(operators: Operators, monkeypatch: pytest.MonkeyPatch) -> None:
    """Events that cannot be written to the journal are printed to stderr instead."""
    write = os.write

    def full(file: int, data: bytes) -> int:
        if b'"RollNextPod", "number": 1' in data and b'"event": "step"' in data:
            raise OSError(errno.ENOSPC, "No space left on device")
        return write(file, data)

    monkeypatch.setattr(journal, "os", SimpleNamespace(**{**vars(os), "write": full}))
    result = operators.type(*REPLACE)
    assert result.exit_code == ExitCode.STOPPED_SAFE, result.output
    assert mentions(error_message(result), "journal", "No space left on device")
    assert '{"event": "step"' in result.stderr
    monkeypatch.undo()


@pytest.mark.parametrize("seconds", [7200.0, -7200.0], ids=["ahead", "back"])
def test_run_survives_clock_jump_of_api_server(
    operators: Operators, monkeypatch: pytest.MonkeyPatch, seconds: float
) -> None:
    unlocked = operators.type("lock", "show").stdout
    now = LabApi.server_now
    jumped = lambda api: now(api) + timedelta(seconds=seconds)  # noqa: E731
    operators.before("pause", lambda: monkeypatch.setattr(LabApi, "server_now", jumped))
    assert operators.type(*REPLACE).exit_code == ExitCode.OK
    assert operators.type("lock", "show").stdout == unlocked


def test_run_stops_if_lock_was_taken_over_during_suspend(operators: Operators, monkeypatch: pytest.MonkeyPatch) -> None:
    """The operator's laptop sleeps during the run, and wakes up after a colleague has taken over the lock."""

    def sleep() -> None:
        operators.edit_lock({"run-id": "kube-colleague"})
        monkeypatch.setattr(lease, "_monotonic_time", lambda: operators.lab.now() + 3600.0)

    operators.before("set_env", sleep)
    result = operators.type(*REPLACE, "--no-write-probe")
    assert result.exit_code == ExitCode.NEEDS_ATTENTION, result.output
    assert mentions(error_message(result), "kube-colleague", "ovnswap lock show")
    assert operators.lab.view().node_ips == ("172.18.0.3", "172.18.0.4", "172.18.0.5"), "NODE_IPS must be unchanged"


def test_second_run_is_locked_out_while_first_is_running(operators: Operators) -> None:
    codes: list[int] = []

    def meanwhile() -> None:
        codes.append(operators.type("apply", "remove", OLD_NODE, "--yes").exit_code)
        change = json.loads(operators.type("status", "-o", "json").stdout)["change"]
        assert change["live"]
        assert mentions(change["seen"], f"replace {OLD_NODE} with {SPARE}")

    operators.before("pause", meanwhile)
    assert operators.type(*REPLACE).exit_code == ExitCode.OK
    assert set(codes) == {ExitCode.LOCKED}


def test_resume_from_other_machine_succeeds_after_lock_expires(operators: Operators) -> None:
    operators.killed_at("confirm NODE_IPS", *REPLACE)
    operators.edit_lock({"host": "elsewhere"})
    assert operators.type("resume", "--yes").exit_code == ExitCode.LOCKED
    operators.lab.sleep(lease.TTL + 1.0)
    assert operators.type("resume", "--yes").exit_code == ExitCode.OK


def test_apply_requires_yes_option_without_terminal(operators: Operators) -> None:
    result = operators.type("apply", "remove", OLD_NODE)
    assert result.exit_code == ExitCode.USAGE
    assert "not confirmed" in error_message(result)
    assert "remove" in result.stderr, "the plan should be printed"
    assert len(operators.lab.view().node_ips) == 3


def test_apply_rejects_edited_plan_before_connecting(operators: Operators, tmp_path: Path) -> None:
    path = tmp_path / "plan.json"
    operators.type("plan", *REPLACE[1:5], "-f", str(path))
    plan = json.loads(path.read_text())
    plan["steps"].pop(20)
    path.write_text(json.dumps(plan))
    result = operators.type("apply", str(path), "--yes")
    assert result.exit_code == ExitCode.USAGE
    assert mentions(error_message(result), path, plan["digest"])
    assert len(operators.opened) == 1, "apply must not connect to the cluster"
