"""Run application pods in the kind cluster, with the cluster's own kubectl."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Sequence

from harness.cluster import CENTRAL
from harness.errors import OvnswapError
from harness.executors.kind import lab_script

TIMEOUT = 300
"""Seconds that a pod may wait for its address, and that traffic may take to resume."""


def find_image(namespace: str) -> str:
    """Return the image of ovn-central. Every node already has it, and it contains ping."""
    return kubectl(f"get deployment {CENTRAL} -n {namespace} -o jsonpath={{.spec.template.spec.containers[0].image}}")


def start_pod(
    name: str, node: str, image: str, *, app: str, command: Sequence[str], host_network: bool = False
) -> None:
    """Create a pod with the label ``app``, and wait until it has an address."""
    container = {
        "name": "main",
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": list(command),
        "securityContext": {"capabilities": {"add": ["NET_RAW"]}},
    }
    spec = {
        "nodeName": node,
        "hostNetwork": host_network,
        "terminationGracePeriodSeconds": 1,
        "containers": [container],
    }
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": app}}, "spec": spec}
    kubectl("create --validate=false -f -", stdin=json.dumps(pod))
    kubectl(f"wait pod/{name} --for=jsonpath={{.status.podIP}} --timeout={TIMEOUT}s")


def kubectl(arguments: str, stdin: str = "") -> str:
    """Run kubectl, and return its output. Raise :class:`OvnswapError` if it fails."""
    directory = lab_script.lab_directory()
    command = [str(directory / "kubectl"), f"--kubeconfig={directory / 'kubeconfig'}", *arguments.split()]
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=2 * TIMEOUT, check=False)
    if result.returncode != 0:
        raise OvnswapError(f"kubectl {arguments} failed", why=result.stderr.strip())
    return result.stdout
