"""Tests for ``check stop`` and ``apply stop`` with the Kubernetes executor and its lock, in virtual time."""

from __future__ import annotations

import json
from types import SimpleNamespace

import pytest

from harness.cli.commands import _stop
from harness.cluster import DATABASES
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.errors import BadInput, ExitCode, Locked
from harness.executors.kube import _reservation
from harness.executors.kube.api import ApiRequestError
from harness.executors.kube.executor import KubernetesExecutor
from tests.support.cli import error_of
from tests.support.operations.backend_adapter import LabApi
from tests.support.operations.operators import Killed

A, B, C = "kube-ovn-control-plane", "kube-ovn-control-plane2", "kube-ovn-control-plane3"
pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def virtual_time(operators, monkeypatch) -> None:
    monkeypatch.setattr(_stop, "time", SimpleNamespace(monotonic=operators.lab.now, sleep=operators.lab.sleep))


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
    acquire, other = _reservation.StopReservation.acquire, []

    def acquire_after_other_caller(reservation):
        monkeypatch.setattr(_reservation.StopReservation, "acquire", acquire)
        other.append(refusals(operators, "apply", B))
        return acquire(reservation)

    monkeypatch.setattr(_reservation.StopReservation, "acquire", acquire_after_other_caller)
    assert (refusals(operators, "apply", A), other) == ({"LOCK"}, [set()])


@pytest.mark.parametrize("was_granted", [False, True])
def test_refusal_under_lock_keeps_only_granted_reservation(operators, monkeypatch, was_granted: bool) -> None:
    if was_granted:
        assert refusals(operators, "apply", A) == set()
    acquire = _reservation.StopReservation.acquire

    def acquire_after_failure(reservation):
        reboot(operators, C)
        operators.lab.sleep(50)
        return acquire(reservation)

    monkeypatch.setattr(_reservation.StopReservation, "acquire", acquire_after_failure)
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
