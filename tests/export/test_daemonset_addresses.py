"""Check that the printed commands of a plan update the clients' addresses while a node is down."""

import pytest

from ci.pinned import V1_17_6
from harness.cluster import Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.procedures.steps.clients import AwaitClients, RestartOutdated
from harness.tape import Tape
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("release", ["v1.11.17", "v1.14.20"], ids=["OnDelete", "RollingUpdate"])
def test_ovs_ovn_restart_commands_do_not_wait_for_pod_on_down_node(release: str) -> None:
    lab = Lab(ClusterSpec(members=3, spares=0, versions=Versions((1, 30), release, "3.1")), Tape(seed=1))
    lab.sleep(30.0)
    down = lab.view().nodes[2].name
    lab.inject(Fault(FaultKind.NODE_DOWN, (down,)))
    lab.sleep(15.0)
    view = lab.view()
    assert view.node(down).ready, "the plan should be based on a view from before the node became NotReady"
    step = RestartOutdated("ovs-ovn")
    lab.sleep(60.0)
    lab.set_env("DaemonSet", "ovs-ovn", "OVN_DB_IPS", "172.18.0.2,172.18.0.3")
    lab.sleep(5.0)
    assert step.pending(lab.view()) is not None
    for line in step.commands(view):
        run_command(lab, line)
    assert step.pending(lab.view()) is None
    before = {pod.name for pod in lab.view().pods_of("ovs")}
    for line in step.commands(view):
        run_command(lab, line)
    assert {pod.name for pod in lab.view().pods_of("ovs")} == before, "repeating the commands should restart no pod"


def test_controller_wait_command_has_timeout_only_if_node_is_down() -> None:
    lab = Lab(ClusterSpec(members=3, spares=0, versions=V1_17_6), Tape(seed=1))
    lab.sleep(30.0)
    step = AwaitClients("kube-ovn-controller")
    assert "--timeout" not in step.commands(lab.view())[0]
    lab.inject(Fault(FaultKind.NODE_DOWN, (lab.view().nodes[2].name,)))
    lab.sleep(15.0)
    assert "--timeout=300s || true" in step.commands(lab.view())[0]
