"""Tests that commands for a node's shell name the node, and do nothing on any other machine."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.procedures.diagnosis import advice_commands
from harness.util.quoting import restrict_to_node
from tests.support.diagnosis_cases import A, B, C
from tests.support.messages import mentions
from tests.support.views import healthy

IP = """#!/bin/sh
# ip addr show to ADDRESS, on a machine with two addresses
[ "$*" = "addr show to 172.18.0.4" ] || [ "$*" = "addr show to fd00::4" ] || exit 0
echo "    inet $4/16 scope global eth0"
"""


def test_command_to_rename_database_files_is_preceded_by_comment_naming_node() -> None:
    cluster = healthy(3)
    cluster.put_pod(cluster.pod_on(B).name, ready=False, reason="CrashLoopBackOff")
    head, command = advice_commands.set_files_aside(cluster.view(), Database.NB, B)
    assert head.startswith("# ")
    assert mentions(head, "nb", B)
    assert '"$(ip addr show to 172.18.0.4)"' in command
    assert not {A, C}.intersection(re.findall(r"[\w-]+", head + command))


@pytest.mark.parametrize(
    ("address", "has_address"), [("172.18.0.4", True), ("fd00::4", True), ("172.18.0.40", False), ("fd00::5", False)]
)
def test_node_restricted_command_runs_only_on_machine_with_that_address(
    tmp_path: Path, address: str, has_address: bool
) -> None:
    (tmp_path / "ip").write_text(IP)
    (tmp_path / "ip").chmod(0o755)
    (tmp_path / "ovnnb_db.db").write_text("rows")
    line = restrict_to_node(address, f"cd {tmp_path} && mv ovnnb_db.db away")
    path = f"{tmp_path}:{os.environ['PATH']}"
    result = subprocess.run(["sh", "-c", line], env={"PATH": path}, capture_output=True, text=True, check=True)
    assert (tmp_path / "away").exists() is has_address
    assert result.stdout == ("" if has_address else "wrong node\n")
