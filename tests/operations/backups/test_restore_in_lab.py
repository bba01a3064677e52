"""``restore`` accepts the backups of a simulated lab and rejects files that cannot be backups."""

import os

import pytest

from harness import run
from harness.cluster import Database
from harness.cluster.backups.backup_file import MAX_BACKUP_BYTES, as_standalone, read_backup
from harness.errors import BadInput, ExitCode
from harness.procedures.restore import restore
from tests.support.operations.backend_adapter import connect_kube_executor

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]


def take_backup(operators, tmp_path, monkeypatch, database):
    client = operators.lab.client()
    client.start()
    operators.lab.sleep(3)
    client.stop()
    with monkeypatch.context() as patch:
        executor = connect_kube_executor(operators.lab, tmp_path, patch)
        backup = executor.backup(database, "kube-ovn-control-plane").text
        executor.close()
    return backup


@pytest.mark.parametrize("database", list(Database))
def test_restore_accepts_backup_of_simulated_lab(operators, tmp_path, monkeypatch, database):
    backup = take_backup(operators, tmp_path, monkeypatch, database)
    client = operators.lab.client()
    client.start()
    operators.lab.sleep(3)
    client.stop()
    for command in (("plan", "restore", backup), ("apply", "restore", backup, "--yes")):
        result = operators.type(*command)
        assert result.exit_code == ExitCode.OK, result.output


@pytest.mark.parametrize(
    ("database", "title"),
    [
        (Database.NB, "stop ovn-central"),
        (Database.NB, "bootstrap nb"),
        (Database.NB, "nb files on kube-ovn-control-plane3"),
        (Database.SB, "reset the sb cluster state"),
    ],
)
@pytest.mark.sampled("killed offline restores", 2)
def test_killed_offline_restore_resumes(operators, tmp_path, monkeypatch, database, title):
    backup = take_backup(operators, tmp_path, monkeypatch, database)
    operators.killed_at(title, "apply", "restore", backup, "--offline", "--yes")
    result = operators.type("resume", "--yes")
    assert result.exit_code == ExitCode.OK, result.output
    assert "restart kube-ovn-controller" in result.stderr
    assert ("reset the sb cluster state" in result.stderr) == (database is Database.SB)
    for command in (("status",), ("check", "remove", "kube-ovn-control-plane")):
        result = operators.type(*command)
        assert result.exit_code == ExitCode.OK, result.output


def test_read_backup_rejects_oversized_file_without_reading_it(tmp_path, monkeypatch):
    path = tmp_path / "huge"
    path.write_bytes(as_standalone([{"name": "OVN_Northbound", "tables": {}}]))
    os.truncate(path, MAX_BACKUP_BYTES + 1)
    monkeypatch.setattr(type(path), "open", lambda *_: pytest.fail("the file was opened"))
    with pytest.raises(BadInput):
        read_backup(path)


def test_read_backup_rejects_named_pipe(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(BadInput):
        read_backup(tmp_path / "pipe")


@pytest.mark.parametrize("backend", ["kube", "sim"])
def test_offline_restore_keeps_election_timer(operators, tmp_path, monkeypatch, backend):
    lab, backup = operators.lab, take_backup(operators, tmp_path, monkeypatch, Database.NB)
    node, before = lab.view().leader(Database.NB)
    lab.set_election_timer(Database.NB, node, 8000)
    lab.sleep(3)
    if backend == "kube":
        operators.killed_at("bootstrap nb", "apply", "restore", backup, "--offline", "--yes")
        assert operators.type("resume", "--yes").exit_code == ExitCode.OK
    else:
        run(lab, restore(lab.view(), backup, offline=True))
    assert lab.view().leader(Database.NB)[1].cluster_id != before.cluster_id
    assert [lab.view().leader(database)[1].election_timer for database in Database] == [8000, 5000]
