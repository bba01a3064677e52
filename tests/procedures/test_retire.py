"""Tests for ``remove NODE --from-kubernetes``, which removes a node from both databases and then from Kubernetes."""

import json
import os
import subprocess
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import Database
from harness.cluster.spec import ClusterSpec
from harness.cluster.switches import chassis_delete_command
from harness.errors import BadInput, NothingToDo
from harness.procedures import guarded
from harness.procedures.guarded import retire
from harness.procedures.plan import load
from harness.procedures.request import PlanRequest
from harness.procedures.steps import DrainNode, ForgetNode, RemoveChassis, StopMachine
from harness.report import json_data
from tests.support.cli import OLD_NODE, SIM, error_of, ovnswap
from tests.support.messages import mentions
from tests.support.views import healthy, names_of

A, B, C = names_of(3)
KUBERNETES_STEPS = (DrainNode, StopMachine, RemoveChassis, ForgetNode)


def test_retire_appends_node_deletion_to_removal():
    view = healthy(3).view()
    plan = retire(view, C, guarded.PlanOptions())
    removal = guarded.remove(view, C)
    assert plan.steps[: len(removal.steps)] == removal.steps
    assert tuple(map(type, plan.steps[len(removal.steps) :])) == KUBERNETES_STEPS
    assert load(json_data.dump(plan.as_dict()), "plan.json") == plan
    assert PlanRequest.from_plan(plan).subject == f"remove {C} --from-kubernetes"


@pytest.mark.parametrize("step", [DrainNode(C, "172.18.0.5"), StopMachine(C, "172.18.0.5", "/etc/origin/ovn")])
def test_drain_and_stop_are_blocked_for_member(step):
    problem = step.blocked(healthy(3).view())
    assert problem is not None
    assert mentions(problem.seen, "nb", "sb")
    assert mentions(problem.todo, f"ovnswap plan remove {step.address}")


def test_node_and_chassis_deletion_are_blocked_while_node_is_running_or_member():
    view = healthy(3).view()
    assert "still running" in ForgetNode(C, "172.18.0.5").blocked(view).seen
    assert "still running" in RemoveChassis(C).blocked(view).seen
    assert "member" in ForgetNode(C, "172.18.0.5").blocked(healthy(3).kill(C).view()).seen


def test_manual_steps_show_command_while_waiting():
    """ovnswap cannot run commands on the nodes of a real cluster, so these steps wait for the operator."""
    view = healthy(3, spares=1).view()
    spare = view.nodes[3]
    assert f"kubectl drain {spare.name}" in DrainNode(spare.name, spare.address).pending(view)
    assert "systemctl stop kubelet" in StopMachine(spare.name, spare.address, "/etc/origin/ovn").pending(view)
    assert f"kubectl delete node {spare.name}" in ForgetNode(spare.name, spare.address).pending(view)


def test_retire_skips_removal_for_non_member():
    spare = retire(healthy(3, spares=1).view(), names_of(4)[3], guarded.PlanOptions())
    assert tuple(map(type, spare.steps)) == KUBERNETES_STEPS, "a non-member needs only the Kubernetes steps"
    with pytest.raises(NothingToDo, match=r"\bgone\b"):
        retire(healthy(3).view(), "gone", guarded.PlanOptions())


def test_apply_retires_node_in_lab():
    result = ovnswap("apply", "remove", OLD_NODE, "--from-kubernetes", *SIM)
    assert result.exit_code == 0, result.output
    assert f"delete node {OLD_NODE}" in result.stderr
    assert mentions(error_of(ovnswap("plan", "remove", "gone", "--from-kubernetes"), BadInput).seen, "gone")


def test_retire_of_deleted_node_only_adds_chassis_removal():
    options = ("--from-kubernetes", "--initial-fault", f"node-deleted@{OLD_NODE}", "--members", "5", "-o", "json")
    steps = json.loads(ovnswap("plan", "remove", "172.18.0.4", *options).stdout)["steps"]
    assert [
        step["step"] for step in steps if step["step"] in {step_type.__name__ for step_type in KUBERNETES_STEPS}
    ] == ["RemoveChassis"]


def test_chassis_command_fails_if_database_does_not_respond(tmp_path):
    sbctl = tmp_path / "ovn-sbctl"
    sbctl.write_text("#!/bin/sh\nexit 3\n")
    sbctl.chmod(0o755)
    path = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    assert subprocess.run(chassis_delete_command(C), env=path, check=False).returncode == 3


@pytest.mark.real_ovsdb
@pytest.mark.parametrize("named", ["by its name", "by its address"])
def test_remove_chassis_deletes_row_from_real_sb(named):
    executors.import_backend("ovsdb")
    with closing(executors.create("ovsdb", ClusterSpec(members=1, spares=1, versions=V1_17_6))) as lab:
        node, other = lab.view().nodes
        socket = lab.machines.hosts[node.name].database_socket_path(Database.SB)

        def sbctl(*words: str) -> str:
            command = ["ovn-sbctl", f"--db=unix:{socket}", "--no-leader-only", *words]
            return subprocess.run(command, check=True, capture_output=True, text=True).stdout

        for member in (node, other):
            sbctl("chassis-add", f"id-{member.name}", "geneve", member.address)
            sbctl("set", "Chassis", f"id-{member.name}", f"hostname={member.name}")
        reply = lab.remove_chassis(other.name if named == "by its name" else other.address)
        assert (reply.code, reply.text) == (0, f"id-{other.name}")
        assert sbctl("--bare", "--columns=hostname", "list", "Chassis").split() == [node.name]
        assert lab.remove_chassis(other.name).text == ""


@pytest.mark.parametrize(("local_address", "expected"), [("172.18.0.6", "cleaned"), ("172.18.0.3", "wrong node")])
def test_cleanup_command_runs_only_on_its_node(local_address, expected):
    """The command may be run on the wrong machine. ``ip`` and ``rm`` are stubs, so the test deletes nothing."""
    view = healthy(3, spares=1).view()
    line = StopMachine(view.nodes[3].name, view.nodes[3].address, "/etc/origin/ovn").commands(view)[-1]
    stubs = f"PATH=; ip() {{ [ $4 != {local_address} ] || echo eth0; }}; rm() {{ echo cleaned; }}\n"
    result = subprocess.run(["/bin/bash", "-c", stubs + line], capture_output=True, text=True, check=True)
    assert result.stdout == f"{expected}\n"
