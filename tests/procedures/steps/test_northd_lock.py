"""Tests for the commands that hand over the lock, on real ovn-northd processes."""

import os
import signal
import subprocess
from importlib.resources import files

import pytest

from ci.pinned import V1_17_6
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.northd import NOT_CONNECTED, REQUEUE, STATUS_COMMANDS, build_northd_script, is_running
from harness.cluster.spec import ClusterSpec
from harness.lab import Lab

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("real_ovsdb")]
NODES = ClusterSpec(versions=V1_17_6).node_names()


@pytest.fixture
def lab():
    with Lab("ovsdb").closing(ClusterSpec(versions=V1_17_6)) as lab:
        yield lab


def find_active_nodes(lab):
    return [node for node in NODES if "active" in lab.control_northd(node, "status").text]


def expose_socket(lab, node):
    """Give ovn-northd's socket the name that it has in a pod. Return its directory and the process ID."""
    machine = lab.machines.require_machine(node)
    lab.wait(lambda: lab.control_northd(node, "status").ok, 300, "ovn-northd to start")
    pid = int((machine.run / "ovn-northd.pid").read_text())
    (machine.run / f"ovn-northd.{pid}.ctl").symlink_to(machine.northd_control)
    return str(machine.run), pid


def test_script_hands_lock_to_chosen_instance(lab):
    directories = {node: expose_socket(lab, node)[0] for node in NODES}
    functions = (files("harness.export") / "functions" / "northd.sh").read_text()
    # This stand-in for kubectl exec takes a run directory as the name of the pod.
    script = f'{functions}\nk() ( export OVN_RUNDIR="$2"; shift 5; "$@" )\nrequeue_northd "$1" "$2"'
    for chosen in NODES:
        others = " ".join(directories[node] for node in NODES if node != chosen)
        command = ["sh", "-c", script, "sh", others, directories[chosen]]
        lab.wait(lambda command=command: not subprocess.check_output(command), 300, "the handover")
        assert find_active_nodes(lab) == [chosen]


def test_busy_northd_is_not_left_paused_if_commands_time_out(lab):
    node = lab.wait(lambda: find_active_nodes(lab), 300, "an active ovn-northd")[0]
    directory, pid = expose_socket(lab, node)
    environment = {**os.environ, "OVN_RUNDIR": directory}
    os.kill(pid, signal.SIGSTOP)
    try:
        result = subprocess.run(["sh", "-c", build_northd_script(*REQUEUE)], env=environment, check=False)
    finally:
        os.kill(pid, signal.SIGCONT)
    assert result.returncode in (128 + signal.SIGALRM, -signal.SIGALRM)
    assert lab.control_northd(node, "status").text.split()[-1] in ("active", "standby")


def test_query_shows_whether_northd_is_connected_to_leaders(lab):
    def query():
        return lab.control_northd(NODES[0], *STATUS_COMMANDS).text

    lab.wait(lambda: query().split()[-2:] == ["connected", "connected"] and NOT_CONNECTED not in query(), 300, "northd")
    assert is_running(query())
    lab.inject(Fault(FaultKind.NODE_DOWN, tuple(NODES[1:])))
    lab.wait(lambda: NOT_CONNECTED in query() and is_running(query()), 300, "ovn-northd to lose its leaders")
