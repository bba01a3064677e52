"""Run the scripts of a restore in a real shell, with inputs that they must refuse."""

import shutil
import subprocess
import sys

import pytest

from harness.cluster.backups.scripts import MAX_ARGUMENT_BYTES, NOT_SENT, STAGE, TRANSACT
from tests.support.backups import insert, write_backup

pytestmark = pytest.mark.usefixtures("real_ovsdb")


@pytest.mark.parametrize(
    ("length", "free", "has_python", "is_attempted"),
    [
        (MAX_ARGUMENT_BYTES, 2**30, False, True),
        (MAX_ARGUMENT_BYTES + 1, 2**30, True, True),
        (MAX_ARGUMENT_BYTES + 1, 2**30, False, False),
        (MAX_ARGUMENT_BYTES, 2**20, True, False),
    ],
)
def test_transact_sends_nothing_without_memory_or_required_python(tmp_path, length, free, has_python, is_attempted):
    """No server listens, so an attempt fails with an error about the socket."""
    (tmp_path / "memory.max").write_text(f"{free}\n")
    (tmp_path / "memory.current").write_text("0\n")
    for program in ("cat", "sed", "grep", "head", "ovsdb-client"):
        (tmp_path / program).symlink_to(shutil.which(program))
    if has_python:
        (tmp_path / "python3").symlink_to(sys.executable)
    script = TRANSACT.replace("/sys/fs/cgroup", str(tmp_path))
    command = ["/bin/sh", "-c", script, "sh", tmp_path / "socket", str(length)]
    transaction = b'["db"]'.ljust(length)
    done = subprocess.run(command, input=transaction, capture_output=True, env={"PATH": str(tmp_path)}, check=False)
    assert (b"No such file or directory" in done.stderr) == is_attempted
    assert (done.returncode == NOT_SENT) != is_attempted


def test_stage_rejects_truncated_backup_and_resumes_without_member_file(tmp_path):
    backup, directory = write_backup(tmp_path / "backup", insert(1, "a")), tmp_path / "node"
    directory.mkdir()
    subprocess.run(["ovsdb-tool", "create-cluster", directory / "member", backup, "ssl:127.0.0.1:6643"], check=True)
    original, content = (directory / "member").read_bytes(), backup.read_bytes()

    def stage(received):
        command = ["sh", "-c", STAGE, "sh", directory, "member", "staged", str(len(content))]
        return subprocess.run(command, input=received, capture_output=True, check=False).returncode == 0

    assert not stage(content[: content.rindex(b"OVSDB JSON")])
    assert [path.name for path in directory.glob("[!.]*")] == ["member"]
    assert stage(content)
    assert (directory / "member").read_bytes() == original
    assert b"ssl:127.0.0.1:6643" in (directory / "staged").read_bytes()
    (directory / "member").unlink()
    assert stage(content)
    (directory / "staged").unlink()
    assert not stage(content)
