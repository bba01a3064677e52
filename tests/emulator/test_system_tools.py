"""Tests of the power commands and other system tools of a lab node. All commands act on simulated nodes."""

from collections.abc import Iterator
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.emulator.clock import ScriptClock
from harness.emulator.nodes.containers import Containers
from harness.emulator.operator_shell import run_to_completion
from harness.executors.sim.executor import SimulatedExecutor
from harness.shell.interpreter import Input, Streams

NODE = ClusterSpec(versions=V1_17_6).node_names()[1]


class Lab:
    def __init__(self, cluster: SimulatedExecutor) -> None:
        self.cluster, self.started = cluster, cluster.now()
        self.containers = Containers(cluster, ScriptClock(cluster))

    def run(self, command: str) -> tuple[int | None, str]:
        """Run ``command`` in a new shell on the node, and return the exit code and the output."""
        output = bytearray()
        streams = Streams(output.extend, output.extend, Input())
        work = self.containers.run(self.containers.node_shell(NODE), ["sh", "-c", command], streams)
        return run_to_completion(work), output.decode()

    def list_power_changes(self, seconds: float) -> list[tuple[int, str]]:
        """Wait for ``seconds``, and return each time at which the node has gone down or up."""
        self.cluster.sleep(seconds)
        names = {FaultKind.NODE_DOWN: "down", FaultKind.NODE_UP: "up"}
        return [(round(at - self.started), names[fault.kind]) for at, fault, _ in self.cluster.fired()]


@pytest.fixture
def lab() -> Iterator[Lab]:
    with closing(executors.create("sim", ClusterSpec(versions=V1_17_6))) as cluster:
        assert isinstance(cluster, SimulatedExecutor)
        yield Lab(cluster)


REBOOT, POWER_OFF = [(0, "down"), (60, "up")], [(0, "down")]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("reboot -f now", REBOOT),
        ("halt --reboot", REBOOT),
        ("init 6", REBOOT),
        ("systemctl --no-wall --message kernel reboot -i", REBOOT),
        ("shutdown now --reboot", REBOOT),
        ("shutdown -r 0 'Reboot initiated by Ansible'", REBOOT),
        ("halt -p", POWER_OFF),
        ("init 0", POWER_OFF),
        ("shutdown -hP now 6", POWER_OFF),
        ("shutdown -r", [(60, "down"), (120, "up")]),
        ("shutdown --poweroff +2 maintenance", [(120, "down")]),
        ("shutdown -r +1; shutdown -c never mind", []),
        ("shutdown -c", []),
        ("shutdown -r +1; shutdown -h +2", [(120, "down")]),
        ("shutdown -h +2; shutdown -r now", REBOOT),
    ],
)
def test_power_command_stops_node_at_requested_time(lab: Lab, command: str, expected: object) -> None:
    assert lab.run(command) == (0, "")
    assert lab.list_power_changes(130) == expected


def test_shutdown_is_cancelled_from_another_shell(lab: Lab) -> None:
    lab.run("shutdown -r +1")
    lab.run("shutdown -c")
    assert lab.list_power_changes(61) == []


def test_pending_shutdown_is_lost_in_power_failure(lab: Lab) -> None:
    lab.run("shutdown -h +1")
    lab.cluster.inject(Fault(FaultKind.NODE_DOWN, (NODE,)))
    lab.cluster.inject(Fault(FaultKind.NODE_UP, (NODE,)))
    assert lab.list_power_changes(61) == [(0, "down"), (0, "up")]


def test_unsupported_form_is_declined_without_effect(lab: Lab) -> None:
    commands = (
        *("init q", "init 3", "init", "reboot -w", "reboot -p", "reboot --halt", "reboot --help", "poweroff now"),
        *("shutdown --show", "shutdown -k now", "shutdown -r 23:30", "shutdown -r +61", "shutdown -r +010"),
        *("shutdown -r -h now", "shutdown -rc", "shutdown -r soon"),
        *("systemctl --dry-run reboot", "systemctl -H other reboot", "systemctl reboot --when=+5m"),
        *("systemctl --user stop kubelet", "systemctl disable kubelet", "systemctl reboot now"),
        *("crictl stop --all", "crictl rm -a", "crictl ps -o json", "crictl ps --state exited", "crictl stop"),
        *("ip addr show dev eth1", "ip addr show to 172.18.0.0/16", "ip -6 addr show"),
    )
    for count, command in enumerate(commands, 1):
        assert lab.run(command)[0] != 0, command
        assert sum(map(len, lab.containers.unknown.values())) == count, command
    assert lab.list_power_changes(61) == []


def test_crictl_removes_running_container_only_with_force(lab: Lab) -> None:
    (pod,) = (pod.name for pod in lab.cluster.view().pods_of("ovn-central") if pod.node == NODE)
    container = lab.cluster.machines.containers[pod]
    selected = "$(crictl -r unix:///run/crio.sock ps --quiet --state Running --name '^ovn-central$')"
    assert (lab.run(f"crictl rm {selected}")[0], container.has_exited) == (1, False)
    assert (lab.run(f"crictl rm --force {selected}")[0], container.has_exited) == (0, True)


def test_is_active_reports_state_of_kubelet(lab: Lab) -> None:
    assert lab.run("systemctl is-active kubelet.service") == (0, "active\n")
    assert lab.run("systemctl stop kubelet; systemctl is-active kubelet") == (3, "inactive\n")
    assert lab.run("systemctl is-active --quiet kubelet") == (3, "")
    assert lab.run("systemctl start kubelet; systemctl -q is-active kubelet") == (0, "")
    assert not lab.containers.unknown
