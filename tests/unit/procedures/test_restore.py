"""Tests for validating a backup file and planning its restore."""

from __future__ import annotations

import gzip
import json
import re
import subprocess
from pathlib import Path

import pytest

from harness.errors import BadInput, Refused
from harness.executor import Reply
from harness.procedures.plan import load
from harness.procedures.restore import restore
from harness.procedures.steps import CompareBackup, RestoreBackup
from harness.report import json_data as data
from harness.report.wording import subject
from tests.support.backups import create_backup, insert, write_backup
from tests.support.cli import error_message, ovnswap
from tests.support.views import healthy

pytestmark = pytest.mark.usefixtures("real_ovsdb")


class FileBackedExecutor:
    """An executor whose backup of the running database is the file ``now``."""

    name = "ovsdb"

    def __init__(self, now):
        self.now = now

    def backup(self, _database, _node):
        return Reply(0, str(self.now))


def test_restore_plan_describes_backup_and_backs_up_current_data(tmp_path):
    view = healthy(3).view()
    plan = restore(view, str(create_backup(tmp_path / "nb.backup", names=("web", "db"))), "nb")
    assert not plan.refusals
    assert "2 Address_Set" in plan.notes[0]
    assert any("Neutron" in note for note in plan.notes), "other writers must be resynchronized too"
    assert re.search(r"\b\d+ m?s\b", plan.notes[0]), "it was written just now, so its age is in seconds"
    assert [type(step).__name__ for step in plan.steps[:3]] == ["CompareBackup", "Backup", "RestoreBackup"]
    assert load(data.dump(plan.as_dict()), "plan.json") == plan


def test_restore_rejects_unusable_file(tmp_path):
    valid = create_backup(tmp_path / "nb.backup")
    truncated = tmp_path / "half.backup"
    truncated.write_bytes(valid.read_bytes()[:-40])
    packed = tmp_path / "night's.gz"
    packed.write_bytes(gzip.compress(valid.read_bytes()))
    cases = {truncated: "not a valid database", tmp_path / "none": "No such file", tmp_path: "not a regular"}
    cases[packed] = r"is compressed -> gunzip -k '.*'\"'\"'s.gz', then"
    for path, pattern in cases.items():
        with pytest.raises(BadInput, match=pattern):
            restore(healthy(3).view(), str(path))
    with pytest.raises(BadInput, match=r"nb\.backup .*\bnb\b.*\bsb\b"):
        restore(healthy(3).view(), str(valid), "sb")


def test_restore_refuses_backup_of_other_cluster(tmp_path):
    view = healthy(3).view()
    plan = restore(view, str(create_backup(tmp_path / "nb.backup")))
    compare = next(step for step in plan.steps if isinstance(step, CompareBackup))
    same = compare.act(FileBackedExecutor(create_backup(tmp_path / "now", names=())), view)
    assert "Address_Set 1 (now 0)" in same.text
    with pytest.raises(Refused, match=r"mac_prefix .*0a:ff:ff") as refused:
        compare.act(FileBackedExecutor(create_backup(tmp_path / "other", prefix="0a:ff:ff")), view)
    assert " ovn-nbctl set NB_Global . options:mac_prefix=" in refused.value.todo, (
        "the advice must cover databases that were re-created"
    )


def test_restore_refuses_other_schema_version_and_gives_working_convert_command(tmp_path):
    view = healthy(3).view()
    plan = restore(view, str(create_backup(tmp_path / "nb.backup", release="5.30.0")))
    compare = next(step for step in plan.steps if isinstance(step, CompareBackup))
    with pytest.raises(Refused, match=r"schema version 5\.30\.0\b.*\bnb\b") as refused:
        compare.act(FileBackedExecutor(create_backup(tmp_path / "now")), view)
    command = refused.value.todo.partition(" && ")[2].partition(", then")[0]
    (tmp_path / "ovn-nb.ovsschema").write_text(Path("/usr/share/ovn/ovn-nb.ovsschema").read_text())
    subprocess.run(command, shell=True, check=True, cwd=tmp_path)
    assert restore(view, str(tmp_path / "nb.backup.converted")).steps


def test_restore_refuses_different_columns_despite_same_schema_version(tmp_path):
    view = healthy(3).view()
    plan = restore(view, str(create_backup(tmp_path / "nb.backup", column="owner")))
    compare = next(step for step in plan.steps if isinstance(step, CompareBackup))
    with pytest.raises(Refused, match=r"Address_Set\.owner") as refused:
        compare.act(FileBackedExecutor(create_backup(tmp_path / "now")), view)
    command = refused.value.todo
    assert "get-schema" in command
    assert "ovsdb-tool convert" in command


def test_restore_accepts_backup_converted_as_advised(tmp_path):
    """Clustered servers use a different schema from the one that OVN installs, and reject files with the latter."""
    member, now = tmp_path / "member", tmp_path / "now"
    subprocess.run(
        ["ovsdb-tool", "create-cluster", member, create_backup(tmp_path / "today"), "tcp:127.0.0.1:6643"], check=True
    )
    subprocess.run(["ovsdb-tool", "cluster-to-standalone", now, member], check=True)
    view, path = healthy(3).view(), create_backup(tmp_path / "nb.backup")
    with pytest.raises(Refused, match="same schema version") as refused:
        next(iter(restore(view, str(path)).steps)).act(FileBackedExecutor(now), view)
    command = refused.value.todo.partition(" && ")[2].partition(", then")[0]
    (tmp_path / "ovn-nb.ovsschema").write_bytes(now.read_bytes().split(b"\n", 2)[1])
    subprocess.run(command, shell=True, check=True, cwd=tmp_path)
    converted = restore(view, str(tmp_path / "nb.backup.converted"))
    assert next(iter(converted.steps)).act(FileBackedExecutor(now), view).ok


def test_restore_refuses_file_that_changed_after_planning(tmp_path):
    view, path = healthy(3).view(), create_backup(tmp_path / "nb.backup")
    step = next(candidate for candidate in restore(view, str(path)).steps if isinstance(candidate, RestoreBackup))
    path.unlink()
    create_backup(path, names=("another",))
    with pytest.raises(Refused, match=f"ovnswap plan restore {re.escape(str(path))}"):
        step.act(FileBackedExecutor(path), view)


def test_cli_reports_invalid_backup_file(tmp_path):
    path = tmp_path / "notes.txt"
    path.write_text("not a database")
    assert "not a valid database" in error_message(ovnswap("plan", "restore", str(path)))


def test_restore_can_be_rehearsed_with_faults(tmp_path):
    path = create_backup(tmp_path / "nb.backup")
    faults = "crash,operator-dies,lost-answer"
    result = ovnswap("rehearse", "restore", str(path), "--faults", faults, "--runs", "12", "-o", "json")
    assert result.exit_code == 0, result.output
    assert json.loads(result.stdout)["ends"]["done"] >= 8


def test_restore_rehearsal_terminates_if_cluster_stays_unhealthy(tmp_path):
    path = create_backup(tmp_path / "nb.backup")
    result = ovnswap("rehearse", "restore", str(path), "--at", "1:before:wipe@kube-ovn-control-plane2")
    assert "still unhealthy" in result.stdout


def test_restore_takes_age_from_last_transaction_of_copied_file(tmp_path):
    dated = [{**insert(number, f"set{number}"), "_date": date} for number, date in enumerate((10**12, 16 * 10**11), 1)]
    path = write_backup(tmp_path / "nb.db", *dated, insert(3, '{"_date":1700000000000}'))
    note = restore(healthy(3).view(), str(path)).notes[0]
    assert "2020-09-13 12:26" in note
    assert not re.search(r"\b\d+ m?s\b", note)


def test_restore_reports_unknown_age_without_timestamp(tmp_path):
    assert "unknown age" in restore(healthy(3).view(), str(write_backup(tmp_path / "nb.db", insert(1, "a")))).notes[0]


def test_restore_plan_is_titled_with_database_and_file(tmp_path):
    path = create_backup(tmp_path / "copy.db", "sb")
    assert subject(restore(healthy(3).view(), str(path))) == f"restore sb from {path}"
