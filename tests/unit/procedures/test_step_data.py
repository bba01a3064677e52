"""Tests for reordering and deserializing steps, and for the steps that restore a backup."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.cluster import CENTRAL, Database
from harness.cluster.backup_file import BackupFile
from harness.errors import OvnswapError
from harness.executor import Reply
from harness.procedures import steps
from harness.procedures.steps import recover
from harness.procedures.steps.base import STEP_CLASSES_BY_NAME
from harness.procedures.steps.projection import explain_swappable
from tests.support.cluster_descriptions import build_cluster
from tests.support.messages import mentions

NB = Database.NB
READ_ONLY, INDEPENDENT = "both steps are read-only", "neither writes what the other reads or writes"


@pytest.mark.parametrize(
    ("first", "second", "why"),
    [
        (steps.ListPods(), steps.ShowStatus(NB), READ_ONLY),
        (steps.ConfirmJoined(NB, "10.0.0.9"), steps.Sleep(1), READ_ONLY),
        (steps.ConfirmJoined(NB, "10.0.0.9"), steps.ConfirmKicked(NB, "10.0.0.9"), ""),
        (steps.Unlabel("a", "role"), steps.Unlabel("b", "role"), INDEPENDENT),
        (steps.Unlabel("a", "role"), steps.Label("a", "role", ""), ""),
        (steps.Unlabel("a", "role"), steps.Scale(CENTRAL, 2), ""),
        (steps.DeletePods("ovs"), steps.Scale(CENTRAL, 2), INDEPENDENT),
        (steps.DeletePods("ovs"), steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", ()), ""),
        (steps.PauseRollout(CENTRAL), steps.SetEnv("DaemonSet", "ovs-ovn", "OVN_DB_IPS", ()), INDEPENDENT),
        (steps.PauseRollout(CENTRAL), steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", ()), ""),
    ],
)
def test_steps_can_be_reordered_only_if_independent(first, second, why):
    assert explain_swappable(first, second) == explain_swappable(second, first) == why


@pytest.mark.parametrize("name", [["Scale"], "Goal", "Removal", "_Status"])
def test_from_dict_rejects_names_that_are_not_concrete_steps(name):
    assert "Scale" in STEP_CLASSES_BY_NAME
    with pytest.raises(ValueError, match="unknown step"):
        steps.from_dict({"step": name})


TODAY = BackupFile(Path("today"), NB, {"ACL": 5}, "0a:0a:0a", None, "digest", "7.0.0", {"ACL.name": "string"})
ROWS = "0: rows in the backup: ACL 3 (now 5)"


def outcome(step, monkeypatch, backup, today=TODAY, code=0, name="kube"):
    """Run the step on a cluster led by b. Return its reply or error, and the nodes that it contacted."""
    contacted = []

    def ask(_database, node, *_):
        contacted.append(node)
        return Reply(code, "today")

    files = {"old": replace(TODAY, row_counts={"ACL": 3}, **backup), "today": today}
    monkeypatch.setattr(recover, "read_backup", lambda path: files[path.name])
    executor = SimpleNamespace(name=name, backup=ask, restore=ask)
    try:
        reply = step(NB, "old", "digest").act(executor, build_cluster("3, leads nb b").view)
    except OvnswapError as error:
        return error.seen, contacted
    return f"{reply.code}: {reply.text}", contacted


@pytest.mark.parametrize(
    ("backup", "more", "expected"),
    [
        ({}, {}, (ROWS,)),
        ({"identity": ""}, {}, (ROWS,)),
        ({}, {"today": replace(TODAY, installation_id="")}, (ROWS,)),
        ({"identity": "0b:0b:0b"}, {}, ("old", "mac_prefix", "0b:0b:0b", "0a:0a:0a")),
        ({"schema": "6.0.0"}, {}, ("old", "6.0.0", "nb", "7.0.0")),
        ({"columns": {}}, {}, ("old", "nb", "ACL.name")),
        ({}, {"code": 1}, ("failed", "nb: today")),
    ],
)
def test_backup_identity_and_schema_are_compared_with_those_of_leader(monkeypatch, backup, more, expected):
    message, contacted = outcome(steps.CompareBackup, monkeypatch, backup, **more)
    assert mentions(message, *expected)
    assert contacted == ["b"]


def test_compare_backup_is_skipped_in_simulator(monkeypatch):
    message, contacted = outcome(steps.CompareBackup, monkeypatch, {}, name="sim")
    assert (message.startswith("0: skipped"), contacted) == (True, [])


@pytest.mark.parametrize(
    ("backup", "code", "expected", "contacted"),
    [
        ({}, 0, "0: restored: 3 ACL", ["b"]),
        ({}, 1, "restore nb from the backup: today", ["b"]),
        ({"digest": "other"}, 0, "old has changed since the plan was created", []),
    ],
)
def test_restore_backup_sends_unchanged_file_to_leader(monkeypatch, backup, code, expected, contacted):
    assert outcome(steps.RestoreBackup, monkeypatch, backup, code=code) == (expected, contacted)
