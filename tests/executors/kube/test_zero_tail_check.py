"""The file checks in a pod accept a file that ends in zeros only if the image's own check does."""

import os
import re
import subprocess

import pytest

from harness.executors.kube.file_checks import CHECK_FILE_SCRIPT
from harness.pasted.collect import script

ERROR = 'ovsdb-tool: syntax error: ovnnb_db.db: parse error at offset 617 in header line ""'


@pytest.mark.parametrize("code", [0, 1, 2], ids=["accepted", "damaged", "image without the check"])
def test_check_of_image_decides_about_rejected_file(code: int, tmp_path) -> None:
    for name, text in {"ovsdb-tool": f"echo '{ERROR}' >&2; exit 1", "python3": f"exit {code}"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)

    if code != 2:
        (tmp_path / "ovn-db-check.py").touch()

    def run(program: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
        command = ["sh", "-c", program.replace("/kube-ovn/", f"{tmp_path}/"), "sh", *arguments]
        return subprocess.run(command, env=env, capture_output=True, text=True, check=False)

    assert run(CHECK_FILE_SCRIPT, str(tmp_path), "ovnnb_db.db").returncode == min(code, 1)
    collected = run(re.search(r"^verify='(.*?)'$", script(), re.M | re.S)[1], "heading", "nb")
    assert collected.stdout.splitlines() == ["$ heading", *([ERROR] if code else [])]
