"""``verify --backup`` fails for a destroyed backup of any name, and skips the other files of a backup job."""

import gzip
import json
import shutil
import subprocess

import pytest

from harness.operations.backups.files import find_backups
from tests.support.backups import write_backup
from tests.support.cli import ovnswap

ERROR = b'Error from server (NotFound): pods "ovn-central-0" not found\n'
DESTROYED = (b"", bytes(4096), b"OVS", ERROR, gzip.compress(b""), gzip.compress(ERROR))
CHECKSUM = b"5" * 64 + b"  nb.backup\n"
SIDECARS = {
    "nb.backup.json": b'{"database": "nb"}',
    "sb.backup.json": b"",
    "run.json": b'{"files": 2}',
    "nb.backup.sha256": CHECKSUM,
    "SHA256SUMS": CHECKSUM,
    "hashes": CHECKSUM,
    "last_upload": b"",
    "_SUCCESS": b"",
    "nb.done": b"",
    ".gitkeep": b"",
    "latest": b"2027/01/09/nb.backup\n",
    "uploads_total": b"17\n",
    "job.log": ERROR,
    "job.log.2.gz": gzip.compress(b""),
    "cluster.txt": b"NAME READY\n",
    "errors.txt": b"",
    "README.md": b"# Backups\n",
    "job": b"#!/bin/sh\n",
}


@pytest.mark.parametrize(
    "name", ["nb.backup.gz", "ovnsb_db_20270109.db", "tuesday", "20270109", "nb.json", "last.bak", "last-sb", ".nb"]
)
def test_destroyed_backup_is_selected_under_any_name(tmp_path, name):
    for content in DESTROYED:
        (tmp_path / name).write_bytes(content)
        assert find_backups(tmp_path) == ([tmp_path / name], {}), content


def test_sidecar_files_are_skipped(tmp_path):
    for name, content in SIDECARS.items():
        (tmp_path / name).write_bytes(content)
    backups, skipped = find_backups(tmp_path)
    assert (backups, {path.name for path in skipped}) == ([], set(SIDECARS))


def empty_file(directory):
    (directory / "south").touch()


def zeroed_text_file(directory):
    (directory / "south.txt").write_bytes(bytes(100))


def broken_link(directory):
    (directory / "south").symlink_to("unmounted/south")


def damaged_database_name(directory):
    path = write_backup(directory / "north")
    path.write_bytes(path.read_bytes().replace(b"OVN_Northbound", b"OVN_Nosthbound"))


def member_file_without_data(directory):
    remotes = ["tcp:127.0.0.1:1", "tcp:127.0.0.1:2"]
    subprocess.run(["ovsdb-tool", "join-cluster", directory / "north", "OVN_Northbound", *remotes], check=True)


def zeroed_archive(directory):
    (directory / "today.tar").write_bytes(bytes(10240))


def archive_of_empty_file(directory):
    (content := directory.parent / "content").mkdir(exist_ok=True)
    empty_file(content)
    shutil.make_archive(str(directory / "today"), "gztar", content)


def stored_backup_without_sb(directory):
    write_backup(directory / "backup-000001-20270109T000000Z" / "ovnnb_db.db")


@pytest.mark.slow
@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize(
    "create",
    [
        *(empty_file, zeroed_text_file, broken_link, damaged_database_name, member_file_without_data),
        *(zeroed_archive, archive_of_empty_file, stored_backup_without_sb),
    ],
)
def test_verify_fails_with_and_without_good_backup(tmp_path, create):
    (root := tmp_path / "backups").mkdir()
    create(root)
    for _ in range(2):
        result = ovnswap("verify", "--backup", str(root), "-o", "json")
        assert result.exit_code == 1, result.output
        assert [check["verdict"] for check in json.loads(result.stdout)["checks"]].count("refused") == 1
        write_backup(root / "monday")


def test_compressed_files_of_stored_backup_are_not_missing(tmp_path):
    (directory := tmp_path / "backup-000001-20270109T000000Z").mkdir()
    files = [directory / "ovnnb_db.db.gz", directory / "ovnsb_db.db.xz"]
    for path in files:
        path.touch()
    assert find_backups(tmp_path) == (files, {})
