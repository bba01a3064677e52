"""Verify, convert and plan the restore of backups as people store them, with the real gzip, xz and ovsdb-tool."""

import gzip
import json
import os
import shlex
import shutil
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.cluster.backups import backup_file
from harness.cluster.backups.backup_file import decompress
from harness.errors import BadInput, Refused
from harness.procedures.restore import restore
from harness.procedures.steps import RestoreBackup, StageBackup
from tests.support.backups import create_backup, insert, write_backup
from tests.support.cli import error_of, ovnswap
from tests.support.views import healthy

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]
SUFFIXES = {"gzip": ".gz", "xz": ".xz"}
each_program = pytest.mark.parametrize("program", SUFFIXES)


def compress(program, path):
    subprocess.run([program, "-1", path], check=True)
    return path.with_name(path.name + SUFFIXES[program])


def verify(path):
    result = ovnswap("verify", "--backup", str(path), "-o", "json")
    return result.exit_code, json.loads(result.stdout)["checks"]


@each_program
def test_verify_finds_truncated_backup_among_compressed_and_renamed_ones(tmp_path, monkeypatch, program):
    root, scratch = tmp_path / "backups", tmp_path / "scratch"
    scratch.mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(scratch))
    write_backup(root / "monday" / "north")
    compress(program, write_backup(root / "tuesday" / "north")).rename(root / "no-suffix")
    code, checks = verify(root)
    assert (code, [check["verdict"] for check in checks]) == (0, ["ok", "ok"])

    newest = write_backup(root / "wednesday" / "north", insert(1, "a"))
    newest.write_bytes(newest.read_bytes()[:-9])
    newest = compress(program, newest)
    code, checks = verify(root)
    assert (code, [check["verdict"] for check in checks]) == (1, ["ok", "ok", "refused"])
    assert str(newest) in checks[-1]["seen"]
    assert not list(scratch.iterdir())


def test_verify_lists_every_skipped_path(tmp_path):
    write_backup(tmp_path / "north")
    write_backup(tmp_path / ".snapshot" / "north")
    (tmp_path / "latest").symlink_to(tmp_path)
    os.mkfifo(tmp_path / "pipe")
    commands = """touch done; tar czf all.tgz schema done
        ovsdb-tool create conf.db schema || exit
        ovsdb-tool join-cluster ovnnb_db.hdr OVN_Northbound tcp:127.0.0.1:1 tcp:127.0.0.1:2"""
    (tmp_path / "schema").write_text('{"name": "Open_vSwitch", "tables": {}}')
    subprocess.run(commands, shell=True, check=True, cwd=tmp_path)
    others = {str(path) for path in tmp_path.iterdir() if path.name != "north" and path.suffix != ".~lock~"}
    code, checks = verify(tmp_path)
    assert code == 0
    assert {check["seen"] for check in checks if check["id"] == "SKIPPED"} == others
    assert str(len(others)) in ovnswap("verify", "--backup", str(tmp_path)).stdout.splitlines()[0]


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("ovnsb_db.7.backup.gz", b""),
        ("ovnnb_db.db.zst", b"\x28\xb5\x2f\xfd"),
        ("x", b"\x1f\x8b"),
        ("y", b"OVSDB JS"),
        ("today", b"\x28\xb5\x2f\xfd"),
        ("today.tar.gz", b""),
        ("today.tar.gpg", b"\x85\x02"),
        ("z", gzip.compress(b"", mtime=0)),
    ],
)
def test_verify_fails_for_unreadable_file_that_may_be_backup(tmp_path, name, content):
    write_backup(tmp_path / "north")
    (tmp_path / name).write_bytes(content)
    assert verify(tmp_path)[0] == 1


def archive(directory, form, target):
    return Path(shutil.make_archive(str(target), form, directory))


@pytest.mark.parametrize("form", ["tar", "gztar", "xztar", "bztar", "zip"])
def test_verify_fails_for_archive_unless_it_is_read_and_has_no_backup(tmp_path, form):
    root, content = tmp_path / "backups", tmp_path / "content"
    write_backup(root / "north")
    content.mkdir()
    (content / "notes").write_text("not a backup")
    path = archive(content, form, tmp_path / "packed").rename(root / "today")
    code, checks = verify(root)
    assert (code, checks[-1]["id"], checks[-1]["seen"]) == (0, "SKIPPED", str(path))
    path.write_bytes(path.read_bytes()[: 1024 if form == "tar" else 60])
    assert verify(root)[0] == 1

    write_backup(content / "renamed")
    archive(content, form, tmp_path / "packed").rename(path)
    code, checks = verify(root)
    assert (code, checks[-1]["verdict"]) == (1, "refused")
    assert "renamed" in checks[-1]["why"]
    shutil.unpack_archive(path, root / "extracted", form)
    path.unlink()
    assert verify(root)[0] == 0


def test_verify_fails_for_compressed_backup_in_archive(tmp_path):
    write_backup(tmp_path / "backups" / "north")
    (tmp_path / "content").mkdir()
    (tmp_path / "content" / "data").write_bytes(gzip.compress((tmp_path / "backups" / "north").read_bytes()))
    archive(tmp_path / "content", "tar", tmp_path / "backups" / "today")
    assert verify(tmp_path / "backups")[0] == 1


@each_program
def test_advice_converts_compressed_member_file(tmp_path, monkeypatch, program):
    monkeypatch.chdir(tmp_path)
    member, source = tmp_path / "node's file", create_backup(tmp_path / "source", names=("kept",))
    subprocess.run(["ovsdb-tool", "create-cluster", member, source, "tcp:127.0.0.1:1"], check=True)
    advice = error_of(ovnswap("plan", "restore", str(compress(program, member))), BadInput).todo
    assert ovnswap(*shlex.split(advice.partition(", then")[0])[1:]).exit_code == 0
    query = '["OVN_Northbound",{"op":"select","table":"Address_Set","where":[]}]'
    assert b'"kept"' in subprocess.check_output(["ovsdb-tool", "query", "NEW_FILE", query])


@each_program
def test_size_limit_applies_while_decompressing(tmp_path, monkeypatch, program):
    path = write_backup(tmp_path / "north", insert(1, "a" * (3 << 20)))
    monkeypatch.setattr(backup_file, "MAX_BACKUP_BYTES", path.stat().st_size)
    path = compress(program, path)
    assert verify(path)[0] == 0
    # Reading to the end would report this truncation instead of the size.
    path.write_bytes(path.read_bytes()[:-4])
    monkeypatch.setattr(backup_file, "MAX_BACKUP_BYTES", 1 << 20)
    assert "too large" in verify(path)[1][0]["seen"]
    for arguments in (("convert", str(path), str(tmp_path / "new")), ("plan", "restore", str(path))):
        assert "too large" in error_of(ovnswap(*arguments), BadInput).seen


@each_program
@given(position=st.integers(8, 999), bit=st.integers(0, 7), is_truncated=st.booleans())
def test_damaged_file_is_refused_or_has_original_content(tmp_path_factory, program, position, bit, is_truncated):
    path = write_backup(tmp_path_factory.mktemp("damaged") / "north", insert(1, "a"))
    original, path = path.read_bytes(), compress(program, path)
    content = bytearray(path.read_bytes())
    position = 8 + position % (len(content) - 8)
    content[position] ^= 1 << bit
    path.write_bytes(content[:position] if is_truncated else content)
    with suppress(BadInput), decompress(path, 1 << 20) as plain:
        assert not is_truncated
        assert plain.read_bytes() == original


@each_program
@pytest.mark.parametrize("offline", [False, True])
def test_printed_commands_restore_decompressed_content(tmp_path, program, offline):
    view, path = healthy(3).view(), create_backup(tmp_path / "it's $(north)")
    original = path.read_bytes()
    plan = restore(view, str(compress(program, path)), offline=offline)
    compare = ["sh", "-c", "\n".join(["kubectl() { :; }", *plan.steps[0].commands(view)])]
    assert b"0a:1b:2c" in subprocess.check_output(compare)
    step = next(step for step in plan.steps if isinstance(step, RestoreBackup | StageBackup))
    script = "kubectl() { cat; }; sh() { cat; }\n" + step.commands(view)[0]
    assert subprocess.check_output(["sh", "-ec", script]) == original
    assert [file.stat().st_mode & 0o777 for file in tmp_path.glob("*.decompressed")] == [0o600]
    os.truncate(step.file, os.path.getsize(step.file) - 4)
    assert subprocess.run(compare, capture_output=True, check=False).returncode != 0


def test_export_requires_suffix_and_warns_about_online_method(tmp_path):
    path = compress("gzip", create_backup(tmp_path / "north"))
    for options in ((), ("--offline",)):
        result = ovnswap("plan", "restore", str(path), "-o", "sh", *options)
        assert (result.exit_code, "--offline" in result.stderr) == (0, not options)
    path = path.rename(tmp_path / "north.bak")
    assert ovnswap("plan", "restore", str(path)).exit_code == 0
    assert "ovnswap convert" in error_of(ovnswap("plan", "restore", str(path), "-o", "sh"), BadInput).todo


def test_compression_changes_neither_checksum_nor_outage_estimate(tmp_path, monkeypatch):
    monkeypatch.setitem(restore.__globals__, "describe_outage", lambda _database, size: f"{size} bytes")
    view, path = healthy(3).view(), write_backup(tmp_path / "north", insert(1, "a" * 1000))
    plain = restore(view, str(path), offline=True)
    compressed = restore(view, str(compress("gzip", path)), offline=True)
    assert (compressed.steps[0].digest, compressed.notes) == (plain.steps[0].digest, plain.notes)


def test_restore_refuses_compressed_file_that_changed_after_planning(tmp_path):
    view, path = healthy(3).view(), compress("xz", write_backup(tmp_path / "north"))
    plan = restore(view, str(path))
    compress("xz", write_backup(tmp_path / "other", insert(1, "a"))).replace(path)
    with pytest.raises(Refused, match="has changed"):
        plan.steps[0].act(None, view)
