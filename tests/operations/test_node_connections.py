"""Tests that a change restarts no DPDK switch, and that a recovery reconnects the nodes before their rollout."""

import json
from contextlib import closing
from dataclasses import replace

import pytest

from fake_kube.ovn_remote import read_ovn_remote
from harness import scenario
from harness.cluster import Fact, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.preflight import OK
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode, NothingToDo
from harness.export.script import required_functions
from harness.procedures import guarded, steps
from harness.procedures.plan import ClusterFingerprint
from harness.procedures.planning.saved_plans import reuse_saved_plan
from harness.procedures.recover import recover
from harness.procedures.recovery.final_steps import RECONNECT_NOTE
from harness.runner import run
from harness.tape import Tape
from tests.support.operations.operators import Operators
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.truth.routes import ROUTES
from tests.support.truth.two_clusters import read_uid

pytestmark = pytest.mark.slow

DPDK = "ovs-ovn-dpdk"
SPEC = ClusterSpec(spares=3, versions=Versions((1, 30), "v1.14.20", "3.5"), extra_workloads=(DPDK,))
A, B, C, D, E, F = SPEC.node_names()
DEFER = guarded.PlanOptions(defer_ovs_restart=True)


@pytest.fixture
def lab():
    with closing(Lab(SPEC, Tape(seed=3), since=0.0)) as lab:
        lab.sleep(60.0)
        yield lab


def read_dpdk_list(lab):
    return lab.kube.daemonsets[DPDK].env["OVN_DB_IPS"]


@pytest.mark.parametrize("route", ["apply", "commands"])
def test_replacement_leaves_dpdk_unchanged_and_cluster_healthy(lab, route, tmp_path, monkeypatch):
    view, before = lab.view(), read_dpdk_list(lab)
    assert ROUTES[route](lab, guarded.replace(view, C, D), view, tmp_path) == ""
    assert read_dpdk_list(lab) == before
    lab.sleep(60.0)
    operator = Operators(lab, tmp_path, monkeypatch)
    status = json.loads(operator.type("status", "-o", "json").stdout)
    assert not [finding for finding in status["findings"] if DPDK in json.dumps(finding)]
    assert operator.type("verify").exit_code == ExitCode.OK
    with pytest.raises(NothingToDo):
        guarded.replace(lab.view(), C, D)


@pytest.mark.parametrize(("name", "is_ignored"), [(DPDK, True), ("ovs-ovn", False)])
def test_only_dpdk_list_may_name_no_member(lab, name, is_ignored):
    lab.set_env("DaemonSet", name, "OVN_DB_IPS", SPEC.address(F))
    view = lab.view()
    assert all(check.verdict == OK for check in guarded.add(view, D).checks if check.id == "DRIFT") == is_ignored
    step = steps.ConfirmEnd(view.node_ips)
    assert (step.pending(view) is None) == is_ignored
    call = step.called(view, first=False)
    result = run_command(lab, f"{required_functions([call])}\nns=kube-system label=kube-ovn/role=master\n{call}")
    assert (result.code == 0) == is_ignored, result.out
    commands = step.commands(replace(view, unknown=frozenset({Fact.CLIENTS})))
    listing = run_command(lab, next(command for command in commands if "deployment,daemonset" in command))
    assert "kube-ovn-controller: " in listing.out
    assert (SPEC.address(F) not in listing.out) == is_ignored


def test_saved_plan_is_reused_and_skips_its_dpdk_update(lab):
    view, before = lab.view(), read_dpdk_list(lab)
    plan = guarded.replace(view, C, D)
    update = steps.SetEnv("DaemonSet", DPDK, "OVN_DB_IPS", plan.steps[-1].addresses), steps.RestartOutdated(DPDK)
    loaded = [steps.from_dict(step.as_dict()) for step in update]
    saved = replace(plan, steps=(*plan.steps[:-1], *loaded, plan.steps[-1]))
    assert reuse_saved_plan(saved, plan, view).digest == saved.digest
    scenario.assert_end(scenario.swap(lab, saved))
    assert read_dpdk_list(lab) == before


def lose_members(lab, options, lost):
    """Replace C with D, and lose the members ``lost``. After a deferral, ovs-ovn lists A, B and C."""
    run(lab, guarded.replace(lab.view(), C, D, options))
    lab.inject(Fault(FaultKind.NODE_DOWN, lost))
    lab.sleep(120.0)
    view = lab.view()
    plan = recover(view, gone=lost, copy="", look=lab.files)
    assert not plan.refusals
    return replace(plan, bound=ClusterFingerprint.from_view(view, read_uid(lab))), view


def find_disconnected(lab):
    """Return the running nodes whose ovn-controller lacks the address of D, which is the only surviving member."""
    running = {node for node in SPEC.node_names() if lab.machines.require_machine(node).powered}
    pods = [pod for pod in lab.kube.pods.values() if pod.app == "ovs" and pod.node in running]
    return {pod.node for pod in pods if f"tcp:[{SPEC.address(D)}]:6642" not in read_ovn_remote(pod).split(",")}


def watch_rollout_start(lab):
    """Return a list that receives the disconnected nodes when the template of ovs-ovn changes."""
    before, seen = lab.kube.daemonsets["ovs-ovn"].env["OVN_DB_IPS"], []

    def check():
        if lab.kube.daemonsets["ovs-ovn"].env["OVN_DB_IPS"] == before:
            lab.kube.clock.call_later(0.5, check)
        else:
            seen.append(find_disconnected(lab))

    check()
    return seen


@pytest.mark.parametrize("route", ["apply", pytest.param("plan.sh", marks=pytest.mark.slow)])
def test_recovery_reconnects_nodes_before_rollout(lab, route, tmp_path, monkeypatch):
    plan, view = lose_members(lab, DEFER, (A, B))
    assert RECONNECT_NOTE in plan.notes
    assert plan.steps[plan.steps.index(steps.ResetAgents()) - 1] == steps.ReconnectAgents((SPEC.address(D),))
    seen = watch_rollout_start(lab)
    if route == "apply":
        result = Operators(lab, tmp_path, monkeypatch).type("apply", "recover", "--gone", A, "--gone", B, "--yes")
        assert result.exit_code == ExitCode.OK, result.output
    else:
        assert ROUTES[route](lab, plan, view, tmp_path) == ""
    assert seen == [set()]


@pytest.mark.parametrize("is_export", [False, True])
def test_commands_reconnect_running_nodes_despite_unreachable_ones(lab, is_export):
    _, view = lose_members(lab, DEFER, (A, B))
    assert find_disconnected(lab) == {C, D, E, F}
    step = steps.ReconnectAgents((SPEC.address(D),))
    call = step.called(view, first=False)
    script = f"{required_functions([call])}\nns=kube-system\n{call}" if is_export else step.commands(view)[0]
    result = run_command(lab, script)
    assert result.code == 0, result.out
    assert not find_disconnected(lab)
    assert result.out.count("NOT RECONNECTED") == (0 if is_export else 2), "an export skips NotReady nodes"


def test_saved_plan_without_step_warns_and_leaves_nodes_disconnected(lab):
    plan, view = lose_members(lab, DEFER, (A, B))
    saved = replace(plan, steps=tuple(s for s in plan.steps if not isinstance(s, steps.ReconnectAgents)), notes=())
    reused = reuse_saved_plan(saved, plan, view)
    assert reused.digest == saved.digest
    assert "without sb" in reused.notes[0]
    seen = watch_rollout_start(lab)
    run(lab, reused)
    assert seen == [{C, D, E, F}]


@pytest.mark.parametrize(("options", "lost"), [(guarded.PlanOptions(), (A, B)), (DEFER, (A, D))])
def test_recovery_is_unchanged_if_nodes_list_survivor(lab, options, lost):
    plan, _ = lose_members(lab, options, lost)
    assert RECONNECT_NOTE not in plan.notes
    assert not any(isinstance(step, steps.ReconnectAgents) for step in plan.steps)


def test_resume_reconnects_node_that_restart_has_reverted(lab, tmp_path, monkeypatch):
    lose_members(lab, DEFER, (A, B))
    operator = Operators(lab, tmp_path, monkeypatch)
    operator.killed_at(steps.ResetAgents().title, "apply", "recover", "--gone", A, "--gone", B, "--yes")
    assert not find_disconnected(lab)
    lab.inject(Fault(FaultKind.NODE_DOWN, (E,)))
    lab.sleep(5.0)
    lab.inject(Fault(FaultKind.NODE_UP, (E,)))
    lab.sleep(120.0)
    assert find_disconnected(lab) == {E}
    seen = watch_rollout_start(lab)
    result = operator.type("resume", "--yes", "--no-write-probe")
    assert result.exit_code == ExitCode.OK, result.output
    assert seen == [set()]
