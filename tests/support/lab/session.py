"""Helpers that start a lab and run shell commands in it."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster.spec import ClusterSpec
from harness.emulator import workspace
from harness.emulator.nodes import backends
from harness.emulator.protocols import LabCluster
from harness.emulator.running_labs import KUBECONFIG
from harness.emulator.server.app import ApiServer

SPEED = 30.0
SPEC = ClusterSpec(spares=1, versions=V1_17_6)

needs_kubectl = pytest.mark.skipif(
    shutil.which("kubectl") is None, reason="kubectl is not installed: apt-get install kubernetes-client"
)


def has_ansible_kubernetes_collection() -> bool:
    """Return whether Ansible is installed with the kubernetes.core collection, which ansible-core lacks."""
    prefix = Path(shutil.which("ansible-playbook") or "/").resolve().parent.parent
    return any(prefix.glob("lib/python3*/site-packages/ansible_collections/kubernetes/core"))


@dataclass(frozen=True)
class Lab:
    cluster: LabCluster
    server: ApiServer
    folder: Path
    environment: dict[str, str]

    @property
    def kubeconfig(self) -> Path:
        return self.folder / KUBECONFIG

    def type(self, line: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Run a shell command in the lab's environment.

        Check the kubeconfig first, so kubectl cannot use another cluster.
        """
        assert self.kubeconfig.stat().st_size
        command = ["bash", "-c", line]
        return subprocess.run(
            command, input=stdin, capture_output=True, text=True, timeout=60, env=self.environment, check=False
        )


@contextmanager
def start_lab(home: Path, spec: ClusterSpec = SPEC, speed: float = SPEED, backend: str = "sim") -> Iterator[Lab]:
    with closing(executors.create(backend, replace(spec, time_scale=1 / speed))) as cluster:
        backends.prepare(cluster)
        with closing(ApiServer(cluster, speed)) as server, workspace.state_directory(server) as folder:
            base_env = {**os.environ, "HOME": str(home)}
            yield Lab(cluster, server, folder, workspace.build_environment(folder, speed, base_env))
