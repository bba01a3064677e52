"""Run the commands that findings, preflight checks and failed steps print, and check their effect on the cluster.

The random searches in this folder follow the advice for common faults. These tests cover situations that the searches
do not generate. tests/procedures/advice/test_printed_commands.py has the commands that need real programs.
"""

from collections.abc import Callable
from contextlib import closing, nullcontext
from pathlib import Path

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cli import change_output
from harness.cluster import CENTRAL as CENTRAL_NAME
from harness.cluster import DATABASES, Database, rollout_order
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode, StepFailed
from harness.executor import Reply
from harness.executors.kube import ovsdb_commands
from harness.export.markdown import render_runbook
from harness.procedures import guarded
from harness.procedures.plan import Plan
from harness.procedures.steps import RestartOutdated
from harness.runner import Progress, run
from harness.tape import Tape
from tests.support.operations.backend_adapter import connect_kube_executor
from tests.support.safety_rules.routes import follow_runbook
from tests.support.truth.environment import CliEnvironment
from tests.support.truth.lab import Lab
from tests.support.truth.printed_commands import (
    CENTRAL,
    YES,
    A,
    B,
    C,
    D,
    assert_no_harm,
    create_environment,
    find_kubectl_command,
    label_other_node,
    leave_gap_in_file,
    patch_spec,
    read_rows,
    run_printed,
    select_checks,
    write_rows,
)

pytestmark = pytest.mark.slow

REPLACE = ("replace", C, "--with", D)
FIRST_STEP_OF_KICK = 14
MAX_TRANSFERS = 10


@pytest.fixture
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> CliEnvironment:
    return create_environment(tmp_path, monkeypatch)


def assert_replacement_succeeds(environment: CliEnvironment) -> None:
    result = environment.run_cli("apply", *REPLACE, *YES)
    assert result.code == ExitCode.OK, result.out + result.err
    assert (sorted(environment.members()), environment.problems()) == ([A, B, D], [])


def elect(lab: Lab, database: Database, node: str) -> None:
    for _ in range(30):
        if (leader := lab.view().leader(database)[0]) == node:
            return
        lab.move_leadership(database, leader)
        lab.sleep(3.0)
    raise AssertionError(f"{node} did not become the leader")


# -- Preflight checks --


def test_uncordon_removes_warning_about_new_node(environment: CliEnvironment) -> None:
    lab = environment.lab
    run_printed(lab, f"kubectl cordon {D}")
    (check,) = select_checks(environment, "NODE", "check", *REPLACE)
    run_printed(lab, check["todo"])
    assert not lab.view().node(D).unschedulable
    assert select_checks(environment, "NODE", "check", *REPLACE) == []


def test_missing_label_of_node_selector_allows_replacement(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    environment = create_environment(tmp_path, monkeypatch, placement="affinity")
    lab = environment.lab
    run_printed(lab, *(f"kubectl label node {node} example.org/disk=fast" for node in (A, B, C)))
    patch_spec(lab, CENTRAL, template={"spec": {"nodeSelector": {"example.org/disk": "fast"}}})
    lab.sleep(300.0)
    (check,) = select_checks(environment, "NODE", "check", *REPLACE)
    with assert_no_harm(lab):
        run_printed(lab, check["todo"])
        assert_replacement_succeeds(environment)


def test_rolling_out_pending_change_allows_replacement(environment: CliEnvironment) -> None:
    lab = environment.lab
    run_printed(lab, f"kubectl rollout pause {CENTRAL}", f"kubectl set env {CENTRAL} PROBE_INTERVAL=60000")
    result = environment.run_cli("check", *REPLACE)
    assert result.code == ExitCode.REFUSED
    with assert_no_harm(lab):
        run_printed(lab, find_kubectl_command(result.err), "sleep 300")
        assert_replacement_succeeds(environment)


def test_annotation_preserves_own_min_ready_seconds(environment: CliEnvironment) -> None:
    lab = environment.lab
    patch_spec(lab, CENTRAL, minReadySeconds=30)
    (check,) = select_checks(environment, "RESTORE", "check", *REPLACE)
    with assert_no_harm(lab):
        run_printed(lab, find_kubectl_command(check["todo"]))
        assert_replacement_succeeds(environment)
    assert lab.view().workload(CENTRAL_NAME).min_ready_seconds == 30


def test_unlabeling_old_node_whose_pod_never_starts_allows_replacement(environment: CliEnvironment) -> None:
    lab = environment.lab
    lab.inject(Fault(FaultKind.SLOW_START, (C,)))
    lab.delete_pod(lab.view().central_pod(C).name)
    lab.sleep(40.0)
    (check,) = select_checks(environment, "ROLLOUT", "check", *REPLACE)
    with assert_no_harm(lab):
        run_printed(lab, find_kubectl_command(check["todo"]))
        assert_replacement_succeeds(environment)


# -- Failed steps --


def unlabel_member(lab: Lab) -> None:
    run_printed(lab, f"kubectl label node {A} kube-ovn/role-")


def leave_gap_in_nb_file(lab: Lab) -> None:
    node = min({A, B} - {lab.view().leader(Database.NB)[0]})
    leave_gap_in_file(lab, node)
    lab.compact_log(Database.SB, node)


def scale_down(lab: Lab) -> None:
    run_printed(lab, f"kubectl scale {CENTRAL} --replicas=2")


class Disturber(nullcontext):
    """A progress reporter that calls ``disturb`` once, before the second pod is replaced."""

    def __init__(self, disturb: Callable[[], None]) -> None:
        super().__init__(self)
        self._pending = [disturb]

    def margins(self, _values: object) -> None:
        return

    def __call__(self, progress: Progress) -> None:
        if self._pending and progress.kind == "started" and progress.step.title.startswith("roll pod 2"):
            self._pending.pop()()


@pytest.mark.parametrize("disturb", [unlabel_member, label_other_node, leave_gap_in_nb_file, scale_down])
def test_run_finishes_after_command_of_failed_step(
    environment: CliEnvironment, monkeypatch: pytest.MonkeyPatch, disturb: Callable[[Lab], None]
) -> None:
    lab, reporter = environment.lab, Disturber(lambda: disturb(environment.lab))
    monkeypatch.setattr(change_output, "create_reporter", lambda *_: reporter)
    with assert_no_harm(lab):
        result = environment.run_cli("apply", *REPLACE, *YES)
        assert result.code == ExitCode.NEEDS_ATTENTION, result.out + result.err
        run_printed(lab, find_kubectl_command(result.err.rpartition(" -> ")[2]), "sleep 60")
        assert_replacement_succeeds(environment)


def test_removal_finishes_after_printed_deletion_of_other_pod(
    environment: CliEnvironment, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another client lowers the deletion cost of the old node's pod, which the rollout must replace last."""
    lab, removal = environment.lab, ("apply", "remove", C, "--accept-stall", *YES)
    annotation = f"{rollout_order.DELETION_COST}=-1"
    command = f"kubectl annotate pod -n kube-system {lab.view().central_pod(C).name} --overwrite {annotation}"
    reporter = Disturber(lambda: run_printed(lab, command))
    monkeypatch.setattr(change_output, "create_reporter", lambda *_: reporter)
    with assert_no_harm(lab):
        result = environment.run_cli(*removal)
        assert result.code == ExitCode.NEEDS_ATTENTION, result.out + result.err
        advice = result.err.rpartition(" -> ")[2]
        pods = lab.view().pods_of(CENTRAL_NAME)
        (pod,) = (pod for pod in pods if pod.name not in advice and lab.spec.address(C) in pod.env["NODE_IPS"])
        run_printed(lab, find_kubectl_command(advice).replace("POD", pod.name), "sleep 120")
        result = environment.run_cli(*removal)
        assert result.code == ExitCode.OK, result.out + result.err
    assert (environment.members(), environment.problems()) == ([A, B], [])


# -- Findings --


def test_compaction_rewrites_damaged_files_of_two_members(environment: CliEnvironment) -> None:
    lab = environment.lab
    for database in DATABASES:
        elect(lab, database, C)
    for node in (A, B):
        leave_gap_in_file(lab, node)
    findings = select_checks(environment, "file-check-failed", "check", *REPLACE)
    with assert_no_harm(lab):
        run_printed(lab, *(command for finding in findings for command in finding["commands"]))
        assert not any(lab.file_damage(database, node) for database in DATABASES for node in (A, B))
        assert_replacement_succeeds(environment)


@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_transfer_lets_northd_reach_both_leaders(environment: CliEnvironment) -> None:
    """The new member's pod does not list the old member, and the other pods do not list the new member."""
    lab = environment.lab
    assert environment.run_until_killed(FIRST_STEP_OF_KICK, "apply", *REPLACE, "--fewest-restarts")
    elect(lab, Database.NB, C)
    elect(lab, Database.SB, D)
    with assert_no_harm(lab):
        transfers = 0
        while findings := select_checks(environment, "no-northd", "status"):
            assert (transfers := transfers + 1) <= MAX_TRANSFERS
            run_printed(lab, find_kubectl_command(findings[0]["todo"]), "sleep 10")
        assert transfers
        lab.sleep(60.0)
        before = read_rows(lab)
        write_rows(lab)
    assert read_rows(lab)[Database.SB] > before[Database.SB]


def test_transfer_lets_pod_start_that_does_not_list_leader_of_nb(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An operator has followed the printed commands, so the cluster has no run record that could be resumed."""
    environment = create_environment(tmp_path, monkeypatch, "v1.16.2", version_compatibility="25.03")
    lab = environment.lab
    elect(lab, Database.NB, C)
    addresses = ",".join(map(lab.spec.address, (A, B, D)))
    run_printed(
        lab,
        f"kubectl rollout pause {CENTRAL}",
        f"kubectl set env {CENTRAL} NODE_IPS={addresses}",
        f"kubectl label node {D} kube-ovn/role=master",
        f"kubectl scale {CENTRAL} --replicas=4",
        "sleep 10",
        f"kubectl rollout resume {CENTRAL}",
        "sleep 5",
        f"kubectl rollout pause {CENTRAL}",
        "sleep 100",
    )
    (finding,) = select_checks(environment, "nb-leader-not-listed", "status")
    with assert_no_harm(lab):
        run_printed(lab, *finding["commands"], "sleep 330")
    assert lab.view().central_pod(D).ready
    assert environment.run_cli("resume", *YES).code == ExitCode.USAGE
    assert "ovnswap" not in finding["todo"]


def test_finishing_paused_rollout_of_other_client_allows_replacement(environment: CliEnvironment) -> None:
    lab = environment.lab
    run_printed(lab, f"kubectl set env {CENTRAL} PROBE_INTERVAL=60000", "sleep 2", f"kubectl rollout pause {CENTRAL}")
    lab.sleep(120.0)
    (check,) = (check for check in guarded.replace(lab.view(), C, D).refusals if "rollout status" in check.todo)
    with assert_no_harm(lab):
        run_printed(lab, check.todo.partition(": ")[2], "sleep 60")
        assert_replacement_succeeds(environment)


def test_printed_deletion_ends_rollout_that_waits_for_not_ready_node(environment: CliEnvironment) -> None:
    """A kubelet reports its node as NotReady, while the ovs-ovn pod there stays Ready."""
    lab, step = environment.lab, RestartOutdated("ovs-ovn")
    (pod,) = (pod for pod in lab.kube.pods_of("ovs") if pod.node == D)
    lab.inject(Fault(FaultKind.NODE_DOWN, (D,)))
    lab.sleep(90.0)
    lab.kube.set_ready(pod, ready=True)
    run_printed(lab, "kubectl set env daemonset/ovs-ovn -n kube-system OVN_DB_IPS=172.18.0.5,172.18.0.4,172.18.0.3")
    with pytest.raises(StepFailed) as failure:
        step.act(lab, lab.view())
    run_printed(lab, find_kubectl_command(failure.value.todo))
    run(lab, Plan("guarded", "replace", None, None, (step,)))
    assert {pod.env["OVN_DB_IPS"][:10] for pod in lab.view().pods_of("ovs") if pod.active} == {"172.18.0.5"}


def test_printed_deletion_restarts_agent_whose_reset_failed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(Lab(ClusterSpec(versions=V1_13_OVS_3_1), Tape(seed=1))) as lab:
        executor, before = (
            connect_kube_executor(lab, tmp_path, monkeypatch),
            {pod.name for pod in lab.kube.pods_of("ovs")},
        )
        broken = min(before)
        monkeypatch.setattr(ovsdb_commands, "run", lambda _api, place, *_: Reply(int(place.pod == broken), ""))
        with closing(executor), pytest.raises(StepFailed) as failure:
            executor.reset_agents()
        run_printed(lab, find_kubectl_command(failure.value.todo), "sleep 60")
        after = {pod.name for pod in lab.kube.pods_of("ovs") if pod.ready}
    assert (before - after, len(after)) == ({broken}, len(before))


def test_runbook_retires_node_from_kubernetes(environment: CliEnvironment) -> None:
    lab, view = environment.lab, environment.lab.view()
    plan = guarded.retire(view, C, guarded.PlanOptions())
    with assert_no_harm(lab):
        assert follow_runbook(lab, render_runbook(plan, plan.forecast(view), view), 600.0)
    assert lab.kube.store.find("Node", "", C) is None
    assert (sorted(environment.members()), environment.problems()) == ([A, B], [])
