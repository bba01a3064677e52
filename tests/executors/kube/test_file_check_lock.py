"""File checks of one directory run one at a time."""

import os
import subprocess

from harness.executors.kube.file_checks import CHECK_FILE_SCRIPT


def test_file_check_holds_lock_on_directory_while_tool_runs(tmp_path) -> None:
    tool = tmp_path / "ovsdb-tool"
    tool.write_text(f"#!/bin/sh\nflock -n {tmp_path} true || touch {tmp_path}/was-locked\n")
    tool.chmod(0o755)
    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}

    subprocess.run(["sh", "-c", CHECK_FILE_SCRIPT, "sh", str(tmp_path), "ovnnb_db.db"], env=env, check=True)

    assert (tmp_path / "was-locked").exists()
