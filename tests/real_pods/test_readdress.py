"""Tests ``apply readdress`` for a member whose node restarts with a new address, while a client writes.

Control plane nodes cannot change their address, because etcd and the API server certificate depend on it. The test
therefore needs a lab in which a worker is a member (``LAB_CONTROL_PLANES=1``).
"""

import json
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from harness.cluster import DATABASES, Node
from harness.cluster.addresses import host_of
from harness.errors import ExitCode
from harness.executors.kind.executor import KindExecutor
from harness.executors.kind.faults import docker
from harness.procedures.request import PlanRequest, build_plan
from tests.support.kind.operators import Operator
from tests.support.kind.outcomes import Client, assert_ended

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(2400)]

NETWORK = os.environ.get("KIND_EXPERIMENTAL_DOCKER_NETWORK") or "kind"
KUBELET = "/var/lib/kubelet/kubeadm-flags.env"
"""The file in which kubeadm stores the kubelet's ``--node-ip``."""
ADDRESSES = '[{{range .NetworkSettings.Networks}}"{{.IPAddress}}"{{end}}]'


def run(*arguments: str) -> str:
    done = docker(*arguments)
    assert done.returncode == 0, f"docker {' '.join(arguments)}: {done.stderr}"
    return done.stdout


def address_of(container: str) -> str:
    (address,) = json.loads(run("inspect", "-f", ADDRESSES, container))
    return address


def unplug(machine: str) -> None:
    """Stop the node's container and release its address."""
    run("stop", machine)
    run("network", "disconnect", NETWORK, machine)


def plug(machine: str, before: str) -> str:
    """Start the node's container, replace ``before`` in the kubelet's flags with the new address, and return it."""
    run("network", "connect", NETWORK, machine)
    run("start", machine)
    now = address_of(machine)
    run("exec", machine, "sed", "-i", f"s/{before}/{now}/g", KUBELET)
    run("exec", machine, "sh", "-c", "until systemctl restart kubelet 2>/dev/null; do sleep 1; done")
    return now


@contextmanager
def moved(node: Node) -> Iterator[str]:
    """Restart the node with a new address, yield that address, and restore the old one afterwards.

    Docker assigns the lowest free address, so placeholder containers occupy all addresses up to the old one.
    """
    unplug(node.name)
    image = run("inspect", "-f", "{{.Config.Image}}", node.name).strip()
    holders: list[str] = []
    try:
        while not holders or address_of(holders[-1]) != node.address:
            holders.append(run("run", "-d", "--network", NETWORK, "--entrypoint", "sleep", image, "infinity").strip())
        new = plug(node.name, node.address)
    finally:
        run("rm", "-f", *holders)
    try:
        yield new
    finally:
        unplug(node.name)
        assert plug(node.name, new) == node.address


def test_readdress_rejoins_member_with_new_address(fresh_lab: KindExecutor, operator: Operator, ovn_record) -> None:
    workers = [
        node for node in fresh_lab.view().labelled() if not any("control-plane" in label for label in node.labels)
    ]
    if not workers:
        pytest.skip("no member is a worker node; create the lab with LAB_CONTROL_PLANES=1 ci/lab.sh up")
    client = Client(fresh_lab)
    node = workers[-1]
    with moved(node) as new:
        readdress_and_check(fresh_lab, operator, client, node, new, ovn_record)


def readdress_and_check(
    lab: KindExecutor, operator: Operator, client: Client, node: Node, new: str, ovn_record: Callable[..., None]
) -> None:
    """Wait until ``status`` suggests ``readdress``, apply it, and check the end state."""

    def names_it() -> str | None:
        result, now = operator.type("status"), lab.view().node(node.name)
        is_suggested = now is not None and now.ready and f"plan readdress {node.name}" in result.out
        return result.out if is_suggested else None

    shown = lab.wait(names_it, 600.0, "status to suggest the plan")
    plan = build_plan(PlanRequest("guarded", "readdress", node.name), lab.view(), lab.files)
    result = operator.type("apply", "readdress", node.name)
    ovn_record(status=shown, said=result.err, printed=result.out)
    assert result.code == ExitCode.OK, result.err
    assert_ended(lab, plan, client.history())
    history = client.stop()
    view = lab.view()
    assert new in view.node_ips
    assert node.address not in view.node_ips
    for database in DATABASES:
        assert new in {host_of(entry.address) for _, status in view.statuses(database) for entry in status.servers}
    ovn_record(stall=max(history.longest_stall(database) for database in DATABASES))
