"""The file check of plan.sh, with the real ``ovsdb-tool``."""

import os
import subprocess
from pathlib import Path

import pytest

from harness.export.script import required_functions
from tests.support.member_files import DAMAGED_FILES, INTACT_FILES

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]

RUN_LOCALLY = """k() {
  echo >>calls
  sh -c "$(printf %s "$8" | sed "s|/sys/fs/cgroup|$PWD|")" sh "${10#/etc/ovn/}"
  [ ! -e next.db ] || mv next.db ovnnb_db.db
}"""
"""A replacement for ``kubectl exec`` that uses the current directory for the database and the cgroup files."""
INTACT = INTACT_FILES["consecutive entries"]
DAMAGED_EXIT_CODE = 4


def check_file(
    directory: Path, content: bytes | None, exec_stub: str = RUN_LOCALLY
) -> subprocess.CompletedProcess[str]:
    if content is not None:
        (directory / "ovnnb_db.db").write_bytes(content)
    call = "damaged_file pod1 nb"
    command = ["sh", "-c", f"{required_functions([call])}\n{exec_stub}\n{call}"]
    env = {"PATH": os.environ["PATH"]}
    return subprocess.run(command, cwd=directory, env=env, capture_output=True, text=True, check=False, timeout=60)


def test_file_check_accepts_intact_files(tmp_path: Path) -> None:
    snapshot_only = b"".join(INTACT.splitlines(keepends=True)[:2])
    for name, content in {**INTACT_FILES, "snapshot only": snapshot_only}.items():
        result = check_file(tmp_path, content)
        assert (result.returncode, result.stdout, result.stderr) == (0, "", ""), name


def test_file_check_rejects_damaged_files(tmp_path: Path) -> None:
    others = {"truncated": INTACT[:-5], "wrong checksum": INTACT.replace(b"row3", b"row4"), "empty": b""}
    for name, content in {"missing": None, **DAMAGED_FILES, **others}.items():
        result = check_file(tmp_path, content)
        assert result.returncode == DAMAGED_EXIT_CODE, (name, result)
        assert "ovsdb-server/compact OVN_Northbound" in result.stdout


def test_file_check_retries_if_last_record_is_being_written(tmp_path: Path) -> None:
    (tmp_path / "next.db").write_bytes(INTACT)
    result = check_file(tmp_path, INTACT[:-5])
    assert (result.returncode, result.stdout, result.stderr) == (0, "", "")
    assert (tmp_path / "calls").read_text() == "\n\n"


def test_file_check_warns_if_container_lacks_memory(tmp_path: Path) -> None:
    (tmp_path / "memory.max").write_text(f"{1 << 30}\n")
    (tmp_path / "memory.current").write_text(f"{(1 << 30) - (4 << 20)}\n")
    result = check_file(tmp_path, DAMAGED_FILES["gap"])
    assert (result.returncode, result.stdout) == (0, "")
    assert "warning" in result.stderr


def test_file_check_does_not_pass_if_exec_fails(tmp_path: Path) -> None:
    result = check_file(tmp_path, INTACT, "k() { echo 'error dialing backend' >&2; return 1; }")
    assert result.returncode == 1
    assert "error dialing backend" in result.stdout
