"""Tests the script from ``ovnswap collect`` on a real cluster, with the roles in ``ci/rbac.yaml``."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.executors.kind.executor import KindExecutor
from harness.executors.kind.lab_script import lab_directory
from harness.pasted.collect import script
from tests.support.kind.operators import Operator

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(900)]


def test_plan_from_collected_file_matches_plan_from_live_cluster(
    shared_lab: KindExecutor, shared_operator: Operator, tmp_path: Path
) -> None:
    """Also check that the redacted file can be read."""
    own = lab_directory() / "kubectl"
    kubectl = str(own) if own.exists() else shutil.which("kubectl")
    if kubectl is None:
        pytest.skip("kubectl is not installed")
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "kubectl").symlink_to(kubectl)
    (tmp_path / "collect.sh").write_text(script(context=shared_operator.env["OVNSWAP_CONTEXT"]))
    env = {
        **os.environ,
        "KUBECONFIG": shared_operator.env["OVNSWAP_KUBECONFIG"],
        "PATH": f"{tmp_path}/bin:{os.environ['PATH']}",
    }
    done = subprocess.run(["sh", str(tmp_path / "collect.sh")], env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert "not read" not in done.stderr
    file = tmp_path / "cluster.txt"
    file.write_text(done.stdout)

    old_node = shared_lab.view().labelled()[-1].name
    from_file = shared_operator.type("plan", "remove", old_node, str(file), "-o", "json")
    from_cluster = shared_operator.type("plan", "remove", old_node, "--backend", "kube", "-o", "json")
    assert "assumed:" not in from_file.err
    ours, theirs = json.loads(from_file.out), json.loads(from_cluster.out)
    assert ours.pop("source") != theirs.pop("source")
    assert theirs["cluster"].pop("uid")  # The collected file does not include the UID.
    assert ours["cluster"].pop("uid", None) is None
    assert ours == theirs

    redacted = tmp_path / "redacted.txt"
    assert shared_operator.type("collect", "--redact", str(file), "-f", str(redacted)).code == 0
    assert old_node not in redacted.read_text()
    assert shared_operator.type("status", str(redacted)).code == 0
