"""A recovery restarts no more than it must, and reports its result correctly. A stopped repair names what is left."""

import re
from dataclasses import replace
from types import SimpleNamespace

import pytest

from fake_kube.kube_ovn import auxiliary_workloads
from fake_kube.profile import kube_ovn_profile
from harness import scenario
from harness.cluster import Database
from harness.cluster.addresses import split_list
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.names import MONITOR
from harness.errors import ExitCode, NothingToDo
from harness.invariants import Monitor, RunContext
from harness.invariants.raft_membership import OneClusterId
from harness.procedures.planning.saved_plans import reuse_saved_plan
from harness.procedures.recover import recover
from harness.procedures.steps import ConfirmEnd, SetEnv
from tests.support.operations.operators import Operators
from tests.support.views import healthy

pytestmark = pytest.mark.slow

A, B, C = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3))
NB, SB = Database.NB, Database.SB
RUN = ("--yes", "--no-write-probe")
OVS = "ovs-ovn"


def leave_only_sb_on_kicked_node(lab) -> None:
    """Kick B from nb, and delete sb elsewhere. The other members bootstrap an empty sb, while B crash-loops."""
    assert scenario.kick(lab, B, (NB,))
    for node in (A, C):
        assert lab.remove_directory(node, (SB.file, SB.header)).ok
        lab.delete_pod(lab.view().central_pod(node).name)
    lab.sleep(240)


def read_switches(lab) -> tuple[tuple[str, ...], set[str]]:
    """Return OVN_DB_IPS of ovs-ovn, and the names of its pods."""
    view = lab.view()
    daemonset = view.workload(OVS)
    return split_list(daemonset.env["OVN_DB_IPS"]), {pod.name for pod in view.pods_of(daemonset.app)}


def test_recovery_with_same_members_does_not_restart_switches(operators: Operators) -> None:
    lab = operators.lab
    leave_only_sb_on_kicked_node(lab)
    before = read_switches(lab)
    result = operators.type("apply", "recover", "--copy", B, *RUN)
    assert result.exit_code == ExitCode.OK, result.output
    assert lab.view().node_ips != before[0], "the source should have moved to the front"
    assert read_switches(lab) == before
    with pytest.raises(NothingToDo):
        recover(lab.view(), (), "", lab.files)


def test_recovery_with_fewer_members_updates_switches(operators: Operators) -> None:
    lab = operators.lab
    lab.inject(Fault(FaultKind.NODE_DOWN, (A, C)))
    lab.sleep(120)
    result = operators.type("apply", "recover", "--gone", A, "--gone", C, *RUN)
    assert result.exit_code == ExitCode.OK, result.output
    assert read_switches(lab)[0] == (lab.view().node(B).address,)


def test_saved_recovery_that_reorders_switches_still_applies(operators: Operators) -> None:
    lab = operators.lab
    leave_only_sb_on_kicked_node(lab)
    plan = recover(lab.view(), (), B, lab.files)
    addresses = next(step.addresses for step in plan.steps if isinstance(step, ConfirmEnd))

    def save_with(listed: tuple[str, ...]):
        steps = [replace(step, any_order=()) if isinstance(step, ConfirmEnd) else step for step in plan.steps]
        steps = [replace(s, addresses=listed) if isinstance(s, SetEnv) and s.workload == OVS else s for s in steps]
        return replace(plan, steps=tuple(steps))

    assert reuse_saved_plan(save_with(addresses), plan, lab.view()).digest == save_with(addresses).digest != plan.digest
    assert reuse_saved_plan(save_with(addresses[1:]), plan, lab.view()).digest == plan.digest


@pytest.mark.parametrize(("any_order", "count", "is_accepted"), [((OVS,), 3, True), ((), 3, False), ((OVS,), 2, False)])
def test_confirm_end_accepts_other_order_only_for_named_complete_list(
    operators: Operators, any_order: tuple[str, ...], count: int, is_accepted: bool
) -> None:
    lab = operators.lab
    addresses = lab.view().node_ips
    lab.set_env("DaemonSet", OVS, "OVN_DB_IPS", ",".join(addresses[::-1][:count]))
    assert (ConfirmEnd(addresses, any_order=any_order).pending(lab.view()) is None) == is_accepted


def test_recovery_succeeds_if_kicked_source_responds_only_during_run(operators: Operators) -> None:
    lab = operators.lab
    leave_only_sb_on_kicked_node(lab)

    def is_responding() -> bool:
        return B in dict(lab.view().statuses(SB))

    assert not is_responding()
    operators.before("backup", lambda: lab.wait(is_responding, 400, "the next restart of the source's container"))
    result = operators.type("apply", "recover", "--copy", B, *RUN)
    assert result.exit_code == ExitCode.OK, result.output


@pytest.mark.parametrize(
    ("discarded", "has_bootstrapped", "is_reported"),
    [("second", False, False), ("second", True, True), ("another", False, True)],
)
def test_second_cluster_is_exempt_only_if_discarded_and_before_bootstrap(
    discarded: str, has_bootstrapped: bool, is_reported: bool
) -> None:
    monitor = Monitor((OneClusterId,), RunContext(discarded=frozenset({discarded})))
    if has_bootstrapped:
        monitor.act(SimpleNamespace(at=0.0, what="found_cluster", is_own=True, database=SB))
    cluster = healthy(3)
    cluster.tell(SB, C, cluster_id="second")
    monitor.observe(cluster.view())
    assert bool(monitor.violations) == is_reported


@pytest.mark.parametrize("step", [2, f"start {MONITOR} again"])
def test_abort_of_repair_prints_command_that_starts_monitor(operators: Operators, step: int | str) -> None:
    lab = operators.lab
    manifests = auxiliary_workloads(kube_ovn_profile(lab.spec.versions.kube_ovn))
    monitor = next(item for item in manifests if item["metadata"]["name"] == MONITOR)
    lab.kube.store.create("Deployment", "kube-system", {**monitor, "spec": {**monitor["spec"], "replicas": 2}})
    lab.inject(Fault(FaultKind.SB_DAMAGED, (C,)))
    lab.sleep(60)
    operators.killed_at(step, "apply", "repair", C, *RUN)
    aborted = operators.type("abort", *RUN)
    assert aborted.exit_code == ExitCode.OK, aborted.output
    assert lab.view().workload(MONITOR).replicas == 0
    (command,) = re.findall(rf"{MONITOR} .* ovnswap (apply repair \S+)", aborted.stderr)
    finished = operators.type(*command.split(), *RUN)
    assert finished.exit_code == ExitCode.OK, finished.output
    assert "apply repair" not in finished.stderr
    assert lab.view().workload(MONITOR).replicas == 2
