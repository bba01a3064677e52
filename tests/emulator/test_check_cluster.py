"""The lab's ``ovsdb-tool check-cluster`` accepts and rejects the same files as the real tool."""

import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.tape import Tape
from tests.support.member_files import DAMAGED_FILES, INTACT_FILES
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab

pytestmark = pytest.mark.slow


@pytest.mark.usefixtures("real_ovsdb")
def test_lab_check_cluster_prints_same_error_as_ovsdb_tool(tmp_path: Path) -> None:
    with closing(Lab(ClusterSpec(versions=V1_17_6), Tape(seed=1))) as lab:
        node = lab.spec.node_names()[0]
        run_command(lab, "true")
        for name, content in {**INTACT_FILES, **DAMAGED_FILES}.items():
            (tmp_path / "copy.db").write_bytes(content)
            command = ["ovsdb-tool", "check-cluster", "copy.db"]
            real = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
            lab.shell.containers.nodes.files(node).write("/root/copy.db", content)
            simulated = run_command(lab, f"ssh -n {node} {' '.join(command)}")
            assert simulated == (real.returncode, real.stderr), name
            assert real.returncode == (name in DAMAGED_FILES), name
