"""Run the ovnswap commands that the header of a runbook offers, against the lab's API server."""

import re
import shlex
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from tests.support.cli import ovnswap
from tests.support.lab.kube_backend import CONTEXT
from tests.support.lab.session import start_lab

pytestmark = pytest.mark.slow

NODES = (("db-a", "192.0.2.1"), ("db-b", "192.0.2.2"), ("db-c", "192.0.2.3"))
"""These names differ from those of the example cluster, which a command uses if it names no cluster."""


def test_commands_in_header_use_named_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with start_lab(tmp_path, ClusterSpec(nodes=NODES, versions=V1_17_6)) as lab:
        monkeypatch.setenv("KUBECONFIG", str(lab.kubeconfig))
        uid = lab.server.cluster_uid()
        cluster = ("--backend", "kube", "--context", CONTEXT, "--allow-cluster", uid)
        result = ovnswap("plan", "remove", "db-c", *cluster, "-f", "plan.md")
        assert result.exit_code == 0, result.output
        header = Path("plan.md").read_text().partition("### Safety rules")[0]
        for start, options in (
            ("check remove", []),
            ("rehearse remove", ["--runs", "1", "--jobs", "1"]),
            ("verify", []),
        ):
            (command,) = re.findall(rf"`ovnswap ({start}.*?)`", header)
            result = ovnswap(*shlex.split(command.replace("NAME", CONTEXT).replace("UID", uid)), *options)
            assert result.exit_code == 0, result.output
