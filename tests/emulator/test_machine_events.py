"""Tests for machine events, such as reboots and node replacements, in a lab without a controller."""

import re
import sys
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness.cluster import CENTRAL, DATABASES, health
from harness.cluster.spec import ClusterSpec
from harness.emulator import machine_events, practice_report
from harness.emulator.clock import LabClock
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.machine_events import Infrastructure
from harness.emulator.practice import PracticeSession
from harness.errors import BadInput
from harness.executors.sim.executor import SimulatedExecutor
from harness.tape import Tape
from tests.support.cli import ovnswap
from tests.support.messages import numbers_in

pytestmark = pytest.mark.slow

BUILTIN_EVENTS = machine_events.BUILTIN_EVENTS.read_text()


def run_event(lab: SimulatedExecutor, name: str, text: str = BUILTIN_EVENTS) -> list[str]:
    """Run an event to completion, let the cluster settle, and return the event's log."""
    events = Infrastructure(lab)
    assert not events.handle_request({"name": name, "text": text, "source": "events.toml"})["over"]
    with pytest.raises(BadInput, match="ovnswap lab event --wait"):
        events.handle_request({"name": name, "text": text, "source": "events.toml"})
    lab.wait(lambda: events.is_finished, 3600, "the event to end")
    lab.sleep(120)
    return [description for _, description in events.log]


def test_custom_event_can_label_taint_and_reboot_node() -> None:
    steps = [
        "cordon N",
        "label N rack=a",
        "label N old=",
        "label N old-",
        "taint N a=b:NoSchedule",
        "taint N c:NoExecute",
    ]
    steps += ["taint N c-", "reboot N", "uncordon N"]
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6), Tape())) as lab:
        name = lab.spec.node_names()[2]
        log = run_event(lab, "x", f"[x]\nsteps = {steps}".replace(" N", f" {name}"))
        assert log[-3:] == [f"stop {name}", f"start {name}", f"uncordon {name}"]
        node = lab.kube.store.get("Node", "", name)
        assert node["spec"]["taints"] == [{"key": "a", "value": "b", "effect": "NoSchedule"}]
        assert (node["metadata"]["labels"]["rack"], "old" in node["metadata"]["labels"]) == ("a", False)
    with pytest.raises(BadInput, match=r"events\.toml: \[x\].*'taint leader a=b'"):
        machine_events.parse_events('[x]\nsteps = ["taint leader a=b"]', "events.toml")


def test_control_plane_roll_without_controller_loses_both_databases() -> None:
    with closing(SimulatedExecutor(ClusterSpec(spares=3, versions=V1_17_6), Tape())) as lab:
        log = run_event(lab, "roll")
        names = lab.spec.node_names()
        assert [description for description in log if description.startswith("delete")] == [
            f"delete {name}" for name in names[:3]
        ]
        view = lab.view()
        assert [node.name for node in view.nodes] == list(names[3:])
        assert all(view.leader(database) is None for database in DATABASES)


@pytest.mark.parametrize(
    ("name", "nodes", "running_servers"),
    [("dead", 2, 2), ("dead-leader", 2, 2), ("back", 3, 3), ("back-deleted", 3, 2), ("two", 3, 3)],
)
def test_builtin_node_event_leaves_expected_number_of_nodes_and_servers(
    name: str, nodes: int, running_servers: int
) -> None:
    """A machine that returns rejoins the cluster, unless its Node was deleted and so re-registers without the label."""
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6), Tape())) as lab:
        run_event(lab, name)
        view = lab.view()
        assert sum(node.ready for node in view.nodes) == len(view.nodes) == nodes
        assert [len(health.running_hosts(view, database)) for database in DATABASES] == [
            running_servers,
            running_servers,
        ]
        assert len(view.pods_of(CENTRAL)) == 3


def test_custom_event_can_cordon_and_drain_node() -> None:
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6), Tape())) as lab:
        text = '[x]\nsteps = ["cordon kube-ovn-control-plane2", "wait 5", "drain kube-ovn-control-plane2"]'
        assert run_event(lab, "x", text)[1] == "drain kube-ovn-control-plane2"
        assert lab.view().node("kube-ovn-control-plane2").unschedulable


@pytest.mark.parametrize(
    ("name", "text", "pattern"),
    [
        ("y", '[x]\nsteps = ["wait 5"]', "event 'y' -> .*: x$"),
        ("x", '[x]\nsteps = ["explode leader"]', "invalid step 'explode leader'"),
        ("x", '[x]\nsteps = ["stop nobody"]', "nobody not found"),
        ("x", "[x]", "has no steps"),
        ("x", "x", "events.toml .*TOML"),
        ("roll", BUILTIN_EVENTS, r"\b3\b.*\b0\b.* -> .*ovnswap lab --spares 3"),
    ],
)
def test_invalid_event_is_rejected(name: str, text: str, pattern: str) -> None:
    with (
        closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6), Tape())) as lab,
        pytest.raises(BadInput) as caught,
    ):
        Infrastructure(lab).handle_request({"name": name, "text": text, "source": "events.toml"})
    assert re.search(pattern, str(caught.value))


def test_stall_is_attributed_to_last_controller_change() -> None:
    """Neither the earlier shell command nor the machine event may be reported as the cause."""
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6), Tape())) as cluster:
        clock = LabClock(cluster, 1.0, lambda: 0.0)
        practice = PracticeSession(cluster, clock)
        clock.skip(30)
        cluster.scale(CENTRAL, 0)
        practice.infrastructure.handle_request({"name": "back", "text": BUILTIN_EVENTS, "source": "events.toml"})
        clock.skip(90)
        cluster.scale(CENTRAL, 3)
        clock.skip(900)
        result = practice.end()
    requests = [
        RecordedRequest(20.0, "PATCH a node", "kubectl label", 1),
        RecordedRequest(25.0, "GET pods", "manager", 0),
        RecordedRequest(30.0, "PATCH deployments/ovn-central", "manager", 2),
    ]
    commands = [practice_report.timed_command(20.0, ("kubectl", "label", "node", "a", "b=c"))]
    first, *rest = practice_report.summary_lines(result, commands, practice_report.client_changes(requests))
    assert numbers_in(first)[:-1] == [1, 1, 1], (
        "expected the counts of commands, mutating commands and changes by other clients"
    )
    stalls = [line for line in rest if line.startswith("STALL:")]
    assert stalls
    assert all(line.endswith(": PATCH deployments/ovn-central by manager") for line in stalls)


@pytest.mark.parametrize(
    ("command", "code"),
    [("exit 0", 0), ("exit 4", 4), ("PYTHON -m harness lab fault node-down kube-ovn-control-plane3", 1)],
)
def test_exit_code_option_reflects_command_and_cluster_health(command: str, code: int) -> None:
    arguments = ("bash", "-c", command.replace("PYTHON", sys.executable))
    assert ovnswap("lab", "--speed", "30", "--exit-code", "--", *arguments).exit_code == code
