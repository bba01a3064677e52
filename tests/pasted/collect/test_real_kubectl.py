"""Tests that collect.sh produces the same output with the real kubectl as with the fake one."""

import os
import re
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from tests.support.api_server import Socket, api_server, kubeconfig
from tests.support.collect.api_discovery import serve_discovery_and_objects
from tests.support.collect.fake_kubectl import create_fake_kubectl

pytestmark = pytest.mark.slow


@pytest.mark.skipif(shutil.which("kubectl") is None, reason="kubectl is not installed")
def test_real_kubectl_produces_same_file_as_fake(tmp_path: Path) -> None:
    with closing(SimulatedExecutor(ClusterSpec(members=3, spares=1, versions=V1_17_6))) as lab:
        stub = create_fake_kubectl(lab, tmp_path)
    file = stub.collect().stdout

    def run(socket: Socket, command: list[str]) -> None:
        pod = re.search(r"/pods/([^/]+)/exec", socket.path)
        assert pod is not None
        env = {"PATH": f"{tmp_path}/inside:{os.environ['PATH']}", "POD": str(tmp_path / pod[1])}
        env["POD_IP"] = (tmp_path / pod[1] / "address").read_text().strip()
        socket.send(1, subprocess.run(command, env=env, stdout=subprocess.PIPE, check=True).stdout)
        socket.end()

    with api_server() as server:
        serve_discovery_and_objects(server, stub.objects)
        server.put("/version", {"major": "1", "minor": "20", "gitVersion": "v1.20.7"})
        server.exec = run
        env = {**os.environ, "HOME": str(tmp_path), "KUBECONFIG": str(kubeconfig(tmp_path / "config", server.url))}
        command = ["sh", str(tmp_path / "collect.sh")]
        process = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
    assert re.fullmatch(r"collect: done\b.*ovnswap status FILE\n", process.stderr)
    assert without_times_and_versions(process.stdout) == without_times_and_versions(file)


def without_times_and_versions(text: str) -> str:
    return re.sub(r'^(20\d\d-.*Z|\{"clientVersion".*)$', "", text, flags=re.M)
