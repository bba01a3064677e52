"""Tests that newer runs never displace an unfinished run, in ``ovnswap history`` or in the cluster's records."""

import json
from dataclasses import replace

import pytest

from harness.cli.commands.history import MAX_LISTED_RUNS
from harness.cluster import run_record
from harness.cluster.run_record import DONE, MAX_RECORDS, STOPPED, RunRecord
from harness.operations.settings import state_directory
from tests.support.cli import ovnswap
from tests.support.views import names_of

OLD_NODE = names_of(3)[1]


def write_journal(run_id, ending, time, **fields):
    start = {"event": "run", "time": time, "verb": "repair", "node": "cp1", **fields}
    (directory := state_directory() / run_id).mkdir(parents=True)
    (directory / "journal.jsonl").write_text(f"{json.dumps(start)}\n{json.dumps({'event': ending, 'time': time})}\n")


def add_lab_runs():
    for number in range(MAX_LISTED_RUNS + 1):
        write_journal(f"sim-{number}", "stopped", f"2099-01-01T00:00:{number:02}Z")


def list_real_runs(result):
    items = json.loads(result.stdout)["items"]
    assert sum(item["run_id"].startswith("sim-") for item in items) == MAX_LISTED_RUNS
    return [item["run_id"] for item in items if not item["run_id"].startswith("sim-")]


def test_history_lists_old_run_only_if_unfinished(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    write_journal("kube-done", "finished", "2030-01-01T00:00:00Z")
    write_journal("kube-resumed", "stopped", "2030-01-02T00:00:00Z")
    write_journal("kube-resume", "finished", "2030-01-03T00:00:00Z", first_run_id="kube-resumed")
    write_journal("kube-open", "stopped", "2030-01-04T00:00:00Z")
    add_lab_runs()
    assert list_real_runs(ovnswap("history", "-o", "json")) == ["kube-open"]


@pytest.mark.slow
def test_history_lists_unfinished_run_of_cluster_after_many_lab_runs(operators, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(operators.state))
    operators.killed_at("roll pod 1", "apply", "remove", OLD_NODE, "--yes", "--no-write-probe")
    (unfinished,) = json.loads(operators.type("history", "-o", "json").stdout)["items"]
    add_lab_runs()
    assert list_real_runs(operators.type("history", "-o", "json")) == [unfinished["run_id"]]


@pytest.mark.parametrize(("later_verb", "is_kept"), [("repair", True), ("add", False)])
def test_cluster_keeps_old_record_until_run_is_superseded(later_verb, is_kept):
    stopped = RunRecord("kube-0", "remove", "cp1", state=STOPPED)
    later = [replace(stopped, run_id=f"kube-{n + 1}", verb=later_verb, state=DONE) for n in range(MAX_RECORDS + 2)]
    stored = run_record.load(run_record.dump([stopped, *later]))
    assert stored == ((stopped, *later[3:]) if is_kept else (*later[2:],))
