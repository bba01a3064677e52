"""Tests for ``check stop`` and ``apply stop`` with the Kubernetes executor and its lock, in virtual time."""

import json
import re
from types import SimpleNamespace

import pytest

from harness.cli import node_stop
from harness.cluster import DATABASES
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.errors import BadInput, ExitCode, Locked
from harness.executors.backend import ApiRequestError
from harness.executors.kube.executor import KubernetesExecutor
from harness.executors.kube.file_checks import CHECK_FILE_SCRIPT
from harness.executors.kube.lease import StopReservation
from harness.executors.kube.node_directory import NodeDirectories
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from tests.support.cli import error_of
from tests.support.operations.backend_adapter import LabApi
from tests.support.operations.operators import LEASE, Killed
from tests.support.paths import ROOT

A, B, C = "kube-ovn-control-plane", "kube-ovn-control-plane2", "kube-ovn-control-plane3"
pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def virtual_time(operators, monkeypatch) -> None:
    monkeypatch.setattr(node_stop, "time", SimpleNamespace(monotonic=operators.lab.now, sleep=operators.lab.sleep))


def refusals(operators, command: str, *arguments: str) -> set[str]:
    """Run ``COMMAND stop``, check that its exit code matches its JSON, and return the IDs of the refusals."""
    result = operators.type(command, "stop", *arguments, "-o", "json")
    verdict = json.loads(result.stdout)
    assert (result.exit_code, verdict["mayStop"]) in ((ExitCode.OK, True), (ExitCode.REFUSED, False)), result.output
    ids = {check["id"] for check in verdict["checks"] if check["verdict"] == "refused"}
    assert bool(ids) is not verdict["mayStop"]
    return ids


def leaders(operators) -> set[str]:
    return {operators.lab.view().leader(database)[0] for database in DATABASES}


def reboot(operators, node: str, seconds: float = 60) -> None:
    operators.lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    operators.lab.arm(FaultPlan((TimedFault(seconds, Fault(FaultKind.NODE_UP, (node,))),)))


def test_check_stop_changes_nothing(operators) -> None:
    assert refusals(operators, "check", A) == set()
    assert refusals(operators, "check", B) == set()
    assert leaders(operators) == {A}
    assert not any(api.has_sent_change for api in operators.opened)
    assert refusals(operators, "check", A, B) == {"Q-STOP"}


def test_stop_rejects_unknown_node(operators) -> None:
    for command in ("check", "apply"):
        assert "control-plane9" in error_of(operators.type(command, "stop", f"{A}9"), BadInput).seen


def test_apply_stop_moves_leaders_and_blocks_other_callers(operators) -> None:
    assert refusals(operators, "apply", A) == set()
    assert A not in leaders(operators)
    assert refusals(operators, "apply", B) == refusals(operators, "check", B) == {"LOCK"}
    assert refusals(operators, "apply", A) == refusals(operators, "check", A) == set()
    spare = operators.lab.spec.node_names()[-1]
    assert refusals(operators, "apply", spare) == set(), "a node without a member may always stop"
    assert A in error_of(operators.type("apply", "replace", C, "--with", spare, "-y"), Locked).seen
    assert A in operators.type("status").output


def test_reservation_ends_with_reboot_but_not_with_pod_restart(operators) -> None:
    assert refusals(operators, "apply", A) == set()
    operators.lab.delete_pod(operators.lab.view().central_pod(A).name)
    operators.lab.sleep(120)
    assert refusals(operators, "check", B) == {"LOCK"}
    reboot(operators, A)
    started = operators.lab.now()
    assert refusals(operators, "apply", B, "--wait", "10m") == set()
    assert 60 < operators.lab.now() - started < 300


def test_reservation_expires_if_caller_never_reboots(operators) -> None:
    assert refusals(operators, "apply", A, "--hold", "2m") == set()
    operators.lab.sleep(110)
    assert refusals(operators, "apply", B) == {"LOCK"}
    operators.lab.sleep(11)
    assert refusals(operators, "apply", B) == set()


def test_repeated_command_does_not_shorten_reservation(operators) -> None:
    assert refusals(operators, "apply", A, "--hold", "10m") == refusals(operators, "apply", A, "--hold", "1m") == set()
    operators.lab.sleep(400)
    assert refusals(operators, "check", B) == {"LOCK"}
    operators.lab.sleep(200)
    assert refusals(operators, "check", B) == set()


@pytest.mark.parametrize("down", [(B,), (B, C)], ids=["reboot", "outage"])
def test_status_advises_more_than_waiting_only_in_outage(operators, down) -> None:
    assert refusals(operators, "apply", B, "--hold", "1h") == set()
    operators.lab.inject(Fault(FaultKind.NODE_DOWN, down))
    operators.lab.sleep(120)
    change = json.loads(operators.type("status", "-o", "json").stdout)["change"]
    assert (C in change["first"], bool(change["first"])) == (C in down, C in down)
    assert operators.type("status").stdout.startswith("NOT safe to work" if C in down else "run in progress")


def test_quick_check_obeys_lock_and_quorum(operators) -> None:
    assert refusals(operators, "check", A, "--quick") == set()
    assert refusals(operators, "check", A, B, "--quick") == {"Q-STOP"}
    assert refusals(operators, "apply", B) == set()
    assert refusals(operators, "check", A, "--quick") == {"LOCK"}


def test_member_without_label_or_listed_address_is_not_taken_for_worker(operators) -> None:
    lab = operators.lab
    lab.pause("ovn-central")
    lab.label_node(C, lab.spec.label[0], None)
    lab.set_env("Deployment", "ovn-central", "NODE_IPS", f"{lab.spec.address(A)},{lab.spec.address(B)}")
    assert refusals(operators, "check", C)


def test_documented_rotation_allows_deletion_only_after_replacement(operators) -> None:
    page = (ROOT / "docs" / "how-to" / "reboot-nodes.md").read_text("utf-8")
    (options,) = re.findall(r"(?m)^ovnswap check stop old1 ([^#\n]*)", page)
    assert refusals(operators, "check", C, *options.split()) == {"NO-MEMBER"}
    spare = operators.lab.spec.node_names()[-1]
    assert operators.type("apply", "replace", C, "--with", spare, "-y", "--no-write-probe").exit_code == 0
    assert refusals(operators, "check", C, *options.split()) == set()


def test_deletion_is_refused_while_change_is_unfinished(operators) -> None:
    spare = operators.lab.spec.node_names()[-1]
    operators.killed_at("resume ovn-central", "apply", "replace", C, "--with", spare, "-y", "--no-write-probe")
    assert refusals(operators, "check", C, "--permanent") == {"LOCK", "LAST-COPY"}


def test_only_apply_stop_verifies_large_file_in_helper_pod(operators, monkeypatch) -> None:
    run = NodeDirectories._run_in_existing_pod

    def run_out_of_memory(directories, node, pods, script, *arguments):
        if script == CHECK_FILE_SCRIPT:
            return ExecResult(ExecOutcome.NONZERO, 134, b"", b"ovsdb-tool: virtual memory exhausted")
        return run(directories, node, pods, script, *arguments)

    monkeypatch.setattr(NodeDirectories, "_run_in_existing_pod", run_out_of_memory)
    assert refusals(operators, "check", B) == {"RESTART"}
    assert refusals(operators, "check", B, "--quick") == refusals(operators, "apply", B) == set()


def test_release_advice_quotes_run_id(operators) -> None:
    assert refusals(operators, "apply", A) == set()
    operators.edit_lock({"run-id": "x; touch y"})
    assert "--run-id 'x; touch y'" in operators.type("check", "stop", B, "-o", "json").stdout


def test_reservation_that_has_ended_can_be_released_for_exports(operators) -> None:
    def is_locked_for_exports() -> bool:
        return "ovnswap/expires" in operators.lab.kube.store.get(*LEASE)["metadata"].get("annotations", {})

    assert refusals(operators, "apply", A) == set()
    reboot(operators, A)
    operators.lab.sleep(200)
    assert is_locked_for_exports()
    assert operators.type("lock", "release", "--run-id", f"stop-{A}").exit_code == 0
    assert not is_locked_for_exports()


def test_reservation_expires_if_caller_is_killed_during_preparation(operators, monkeypatch) -> None:
    def kill(*_):
        raise Killed

    with monkeypatch.context() as patch:
        patch.setattr(KubernetesExecutor, "move_leadership", kill)
        patch.setattr(KubernetesExecutor, "close", lambda executor: executor.lock._stop.set())
        operators.type("apply", "stop", A, "--hold", "2m")
    assert refusals(operators, "check", B) == {"LOCK"}
    assert refusals(operators, "apply", B, "--wait", "3m") == set()


def test_reservation_can_be_released(operators) -> None:
    assert refusals(operators, "apply", A) == set()
    assert operators.type("lock", "release", "--run-id", f"stop-{A}").exit_code == 0
    assert refusals(operators, "apply", B) == set()


def test_only_one_caller_wins_if_both_pass_first_check(operators, monkeypatch) -> None:
    acquire, other = StopReservation.acquire, []

    def acquire_after_other_caller(reservation):
        monkeypatch.setattr(StopReservation, "acquire", acquire)
        other.append(refusals(operators, "apply", B))
        return acquire(reservation)

    monkeypatch.setattr(StopReservation, "acquire", acquire_after_other_caller)
    assert (refusals(operators, "apply", A), other) == ({"LOCK"}, [set()])


@pytest.mark.parametrize("was_granted", [False, True])
def test_refusal_under_lock_keeps_only_granted_reservation(operators, monkeypatch, was_granted: bool) -> None:
    if was_granted:
        assert refusals(operators, "apply", A) == set()
    acquire = StopReservation.acquire

    def acquire_after_failure(reservation):
        reboot(operators, C)
        operators.lab.sleep(50)
        return acquire(reservation)

    monkeypatch.setattr(StopReservation, "acquire", acquire_after_failure)
    assert "Q-STOP" in refusals(operators, "apply", A)
    assert (f"stop-{A}" in operators.type("lock", "show").stdout) is was_granted


def test_stop_is_refused_after_interrupted_change(operators) -> None:
    operators.killed_at("label", "apply", "replace", C, "--with", operators.lab.spec.node_names()[-1], "-y")
    operators.lab.sleep(120)
    assert refusals(operators, "check", B) == {"LOCK"}


def test_stop_is_refused_if_file_of_running_member_is_damaged(operators) -> None:
    operators.lab.inject(Fault(FaultKind.SB_DAMAGED, (B,)))
    assert "RESTART" in refusals(operators, "check", B)


def test_wait_outlasts_api_server_outage(operators, monkeypatch) -> None:
    request, until = LabApi.request, operators.lab.now() + 40

    def fail_at_first(api, *arguments, **options):
        if operators.lab.now() < until:
            raise ApiRequestError(503, "unavailable", sent=False)
        return request(api, *arguments, **options)

    monkeypatch.setattr(LabApi, "request", fail_at_first)
    assert refusals(operators, "check", A) == {"API"}
    assert refusals(operators, "check", A, "--wait", "2m") == set()
