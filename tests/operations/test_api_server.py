"""Tests for the ``kube`` backend against a lab's HTTP API server, with real requests and exec connections."""

import re
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster.spec import ClusterSpec
from harness.emulator.server.app import KUBECONFIG_NAME, ApiServer
from harness.errors import ExitCode
from tests.support.cli import OLD_NODE, ovnswap

pytestmark = pytest.mark.slow

SPARE = "kube-ovn-control-plane4"
REPLACE = ("apply", "replace", OLD_NODE, "--with", SPARE)


@pytest.mark.core
def test_server_dry_run_sends_patches_and_changes_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    with (
        closing(executors.create("sim", ClusterSpec(members=3, spares=1, versions=V1_17_6))) as lab,
        closing(ApiServer(lab)) as server,
    ):
        server.write_kubeconfig(tmp_path / "config")
        cluster_options = (
            "--kubeconfig",
            str(tmp_path / "config"),
            "--context",
            KUBECONFIG_NAME,
            "--allow-cluster",
            server.cluster_uid(),
        )
        before = server.call_between_requests(lab.view)
        result = ovnswap(*REPLACE, "--backend", "kube", *cluster_options, "--dry-run", "server")
        assert result.exit_code == ExitCode.OK, result.output
        assert re.search(rf"(?m)^ok +STEP \d+ +label {SPARE}\b", result.stdout), result.stdout
        assert sum(request.what.startswith("PATCH") for request in server.requests) >= 6
        after = server.call_between_requests(lab.view)
        assert (after.nodes, after.workloads) == (before.nodes, before.workloads)
