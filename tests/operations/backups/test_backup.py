"""Tests for ``ovnswap backup`` with the Kubernetes executor and a simulated cluster."""

import errno
import hashlib
import json
import os
import shutil
from datetime import UTC, datetime
from pathlib import Path
from uuid import UUID

import pytest

from harness import ClusterRef, back_up_cluster
from harness.cluster import DATABASES, Database
from harness.cluster.backups.backup_file import as_standalone, find_damage
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.names import COPY_DIRECTORY
from harness.errors import BadInput, ExitCode, Locked, Refused
from harness.executor import Reply
from harness.executors.kube import ovsdb_commands, pod_exec
from harness.executors.kube.executor import KubernetesExecutor
from harness.operations.backups import create as backups_create
from harness.operations.backups.store import LOCK_FILE, STAGING_DIRECTORY, BackupStore, open_store
from tests.support.backups import insert, write_backup
from tests.support.cli import error_of
from tests.support.operations.backend_adapter import LabApi, connect_kube_executor
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

NB, SB = DATABASES


def database_with(database: Database, rows: int) -> bytes:
    schema = {"name": database.schema, "tables": {"Address_Set": {"columns": {"name": {"type": "string"}}}}}
    return as_standalone([schema, {"Address_Set": {str(UUID(int=row + 1 << 96)): {} for row in range(rows)}}])


class Backups:
    """Runs ``ovnswap backup`` into ``root``. ``directory`` is the cluster's subdirectory."""

    def __init__(self, operators: Operators, root: Path) -> None:
        self.operators = operators
        self.root = root
        self.directory = root / f"kube-system-{operators.uid}"

    def run(self, *options: str):
        return self.operators.type("backup", "--backups", str(self.root), "-o", "json", *options)

    def create(self, *options: str, code: ExitCode = ExitCode.OK) -> dict:
        result = self.run(*options)
        assert result.exit_code == code, result.output
        return json.loads(result.stdout)

    def add_old(self, number: int, rows: int = 1, directory: Path | None = None) -> Path:
        path = (directory or self.directory) / f"backup-{number:06}-20250101T000000Z"
        path.mkdir(parents=True)
        for database in DATABASES:
            (path / database.file).write_bytes(database_with(database, rows))
        return path

    def contents(self) -> dict[Path, bytes | None]:
        paths = (path for path in self.root.rglob("*") if path.name != LOCK_FILE)
        return {path: path.read_bytes() if path.is_file() else None for path in paths}

    def run_without_effect(self, *options: str):
        """Run the command with one old backup that is due for deletion, and check that no file changed."""
        self.add_old(1)
        before = self.contents()
        result = self.run("--keep", "1", *options)
        assert self.contents() == before
        return result


@pytest.fixture
def backups(operators, tmp_path, monkeypatch) -> Backups:
    monkeypatch.setattr(backups_create, "LEADER_TIMEOUT", 4.0)
    client = operators.lab.client()
    client.start()
    operators.lab.sleep(1)
    client.stop()
    return Backups(operators, tmp_path / "backups")


def replace_copies(monkeypatch, content) -> None:
    """Make each copy from a pod produce ``content(database)``."""

    def copy(_api, _place, database, path, _scratch, **_options):
        path.write_bytes(content(database))
        return Reply(0, str(path))

    monkeypatch.setattr(ovsdb_commands, "backup", copy)


def test_backup_saves_private_verified_files_from_followers(backups):
    result = backups.create()
    directory, view = Path(result["directory"]), backups.operators.lab.view()
    assert (result["kind"], result["deleted"], result["retained"]) == ("Backup", [], [])
    assert {path.name for path in backups.directory.iterdir()} == {LOCK_FILE, directory.name}
    for database, file in zip(DATABASES, result["files"], strict=True):
        path = directory / database.file
        assert (file["database"], file["path"], file["bytes"]) == (database.value, str(path), path.stat().st_size)
        assert file["sha256"] == hashlib.sha256(path.read_bytes()).hexdigest()
        assert file["rows"] == len(backups.operators.lab.rows(database, file["node"])) > 0
        assert file["node"] != view.leader(database)[0]
        assert find_damage(path, database) == ""
    for path in (backups.root, *backups.root.rglob("*")):
        assert path.stat().st_mode & 0o777 == (0o700 if path.is_dir() else 0o600)


def test_backup_sends_only_documented_read_requests(backups, monkeypatch):
    methods, request = set(), LabApi.request

    def record(self, api, method, *arguments, **options):
        methods.add(method)
        return request(self, api, method, *arguments, **options)

    monkeypatch.setattr(LabApi, "request", record)
    backups.create("--namespace", "kube-system")
    optional = {"get_code", "list_namespaced_stateful_set"}
    namespaced = {f"list_namespaced_{kind}" for kind in ("pod", "deployment", "daemon_set")}
    assert methods - optional == {"read_namespace", "read_node", "list_node", *namespaced}


def test_python_api_keeps_all_backups_by_default(backups, tmp_path):
    old = backups.add_old(7)
    result = back_up_cluster(ClusterRef("lab", backups.operators.uid, tmp_path / "config"), backups.root)
    assert (result.exit_code, result.deleted) == (ExitCode.OK, ())
    assert sorted(backups.directory.glob("backup-*")) == [old, result.directory]


@pytest.mark.parametrize(("keep", "deleted"), [(1, 3), (3, 1), (4, 0), (6, 0)])
def test_keep_deletes_oldest_backups(backups, keep, deleted):
    old = [backups.add_old(number) for number in (9, 999_999, 1_000_000)]
    result = backups.create("--keep", str(keep))
    assert result["deleted"] == [str(path) for path in old[:deleted]]
    assert set(backups.directory.glob("backup-*")) == {*old[deleted:], Path(result["directory"])}


def test_keep_follows_creation_order_if_clock_goes_backwards(backups, monkeypatch):
    created = []
    for year in (2030, 2020, 2010):
        monkeypatch.setattr(LabApi, "server_now", lambda _, year=year: datetime(year, 1, 1, tzinfo=UTC))
        created.append(Path(backups.create("--keep", "2")["directory"]))
    assert [path.exists() for path in created] == [False, True, True]


def test_keep_neither_deletes_nor_counts_foreign_entries(backups):
    own = backups.add_old(1)
    other_cluster = backups.add_old(2, directory=backups.root / "kube-system-other")
    (backups.directory / other_cluster.name).symlink_to(other_cluster)
    (backups.add_old(3) / "KEEP").touch()
    (backups.add_old(4) / SB.file).unlink()
    linked = backups.add_old(5) / NB.file
    linked.unlink()
    linked.symlink_to(other_cluster / NB.file)
    backups.add_old(6).rename(backups.directory / "before-upgrade")
    (backups.directory / "backup-000007-20250101T000000Z").touch()
    for directory in (backups.root, backups.directory):  # ``apply --backups`` uses such names.
        (directory / f"node-{NB.file}.20250101T000000Z.backup").write_bytes(database_with(NB, 1))
    foreign = {path: content for path, content in backups.contents().items() if not path.is_relative_to(own)}
    second = backups.create("--keep", "2")
    assert second["deleted"] == []
    assert backups.create("--keep", "1")["deleted"] == [str(own), second["directory"]]
    assert foreign.items() <= backups.contents().items()


@pytest.mark.parametrize("name", ["", LOCK_FILE, STAGING_DIRECTORY])
def test_backup_rejects_symlink_in_place_of_own_path(backups, name):
    other = backups.add_old(1, directory=backups.root / "kube-system-other")
    link = backups.directory / name
    link.parent.mkdir(exist_ok=True)
    link.symlink_to(other.parent)
    error_of(backups.run("--keep", "1"), BadInput)
    assert list(other.parent.iterdir()) == [other]


@pytest.mark.parametrize("keep", ["0", "-1"])
def test_keep_below_one_is_rejected_before_connecting(backups, keep):
    error_of(backups.run_without_effect("--keep", keep), BadInput)
    assert not backups.operators.opened


def test_concurrent_backup_exits_without_touching_files_of_first(backups):
    with open_store(backups.directory) as store:
        (store.staging / "download").touch()
        error_of(backups.run_without_effect(), Locked)


def test_backup_removes_leftovers_of_killed_backup(backups):
    old = backups.add_old(1)
    backups.add_old(2, directory=backups.directory / STAGING_DIRECTORY / "killed")
    result = backups.create("--keep", "2")
    assert set(backups.directory.iterdir()) == {backups.directory / LOCK_FILE, old, Path(result["directory"])}


@pytest.mark.parametrize(
    ("module", "function"), [(ovsdb_commands, "write_private"), (os, "fsync")], ids=["write", "fsync"]
)
def test_full_disk_keeps_old_backups(backups, monkeypatch, module, function):
    def fail(*_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    monkeypatch.setattr(module, function, fail)
    assert error_of(backups.run_without_effect()).exit_code == ExitCode.FAILED


def test_interrupted_backup_leaves_no_files(backups, monkeypatch):
    def interrupt_at_sb(database):
        if database is SB:
            raise KeyboardInterrupt
        return database_with(database, 1)

    replace_copies(monkeypatch, interrupt_at_sb)
    assert backups.run_without_effect().exit_code == ExitCode.INTERRUPTED


@pytest.mark.parametrize(
    ("content", "code"),
    [
        pytest.param(database_with(SB, 1)[:-2], ExitCode.FAILED, id="truncated"),
        pytest.param(database_with(SB, 1).replace(b"OVSDB JSON", b"OVSDB CLUSTER"), ExitCode.FAILED, id="clustered"),
        pytest.param(as_standalone([{"name": SB.schema}, {"T": 1}]), ExitCode.FAILED, id="not a transaction"),
        pytest.param(database_with(SB, 0), ExitCode.REFUSED, id="empty"),
    ],
)
def test_copy_that_cannot_be_restored_is_not_saved(backups, monkeypatch, content, code):
    replace_copies(monkeypatch, lambda database: content if database is SB else database_with(NB, 1))
    assert error_of(backups.run_without_effect()).exit_code == code


def test_backup_is_refused_without_quorum(backups):
    lab = backups.operators.lab
    followers = tuple(node for node, status in lab.view().statuses(NB) if not status.is_leader)
    lab.inject(Fault(FaultKind.NODE_DOWN, followers))
    error_of(backups.run_without_effect(), Refused)


def test_backup_waits_for_election(backups, monkeypatch):
    monkeypatch.setattr(backups_create, "LEADER_TIMEOUT", 30.0)
    lab = backups.operators.lab
    leader = lab.view().leader(NB)[0]
    lab.inject(Fault(FaultKind.NODE_DOWN, (leader,)))
    assert leader not in [file["node"] for file in backups.create()["files"]]


def test_copy_is_discarded_if_member_is_partitioned_meanwhile(backups):
    lab = backups.operators.lab
    first = next(node for node, status in lab.view().statuses(NB) if not status.is_leader)
    faults = [Fault(FaultKind.PARTITION, (first,))]

    def partition_once():
        if faults:
            lab.inject(faults.pop())
            lab.sleep(20)

    backups.operators.before("backup", partition_once)
    assert first not in [file["node"] for file in backups.create()["files"]]


def test_backups_from_before_data_loss_survive_repeated_runs(backups, monkeypatch):
    good = backups.add_old(1, rows=5)
    replace_copies(monkeypatch, lambda database: database_with(database, 2 if database is NB else 5))
    for _ in range(3):
        result = backups.create("--keep", "1", code=ExitCode.FAILED)
        assert [(old["path"], old["reason"]) for old in result["retained"]] == [(str(good), "more-rows")]
        assert sorted(backups.directory.glob("backup-*")) == [good, Path(result["directory"])]
    shutil.rmtree(good)
    half_lost = backups.add_old(1, rows=4)
    assert str(half_lost) in backups.create("--keep", "1")["deleted"]


def test_old_backup_is_retained_if_it_cannot_be_compared_or_deleted(backups, monkeypatch):
    def deny(*_):
        raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))

    old = [backups.add_old(number) for number in (1, 2)]
    (old[0] / SB.file).write_bytes(b"")
    monkeypatch.setattr(BackupStore, "delete", deny)
    result = backups.create("--keep", "1", code=ExitCode.FAILED)
    assert [retained["reason"] for retained in result["retained"]] == ["unreadable", "delete-failed"]
    assert all(path.exists() for path in (*old, Path(result["directory"])))


def test_backup_during_locked_run_uses_separate_directory_in_pod(backups, tmp_path, monkeypatch):
    commands, run = [], pod_exec.run
    with monkeypatch.context() as patch:
        holder: KubernetesExecutor = connect_kube_executor(backups.operators.lab, tmp_path, patch)
    monkeypatch.setattr(pod_exec, "run", lambda *call: commands.extend(call[2]) or run(*call))
    backups.create()
    assert f"/etc/ovn/{COPY_DIRECTORY}" not in commands
    holder.check_can_change()
    assert holder.backup(NB, "kube-ovn-control-plane").ok
    assert f"/etc/ovn/{COPY_DIRECTORY}" in commands
    holder.close()


@pytest.mark.usefixtures("real_ovsdb")
def test_old_backup_is_retained_if_it_loads_only_in_part(backups):
    complete, partial = backups.add_old(1), backups.add_old(2)
    write_backup(partial / NB.file, insert(1, "retried"), insert(2, "retried"))
    result = backups.create("--keep", "1", code=ExitCode.FAILED)
    assert result["deleted"] == [str(complete)]
    assert [(old["path"], old["reason"]) for old in result["retained"]] == [(str(partial), "unreadable")]
