"""Tests for ``ovnswap verify --canary``. The lab has no pod network, so the tests supply the canary's status."""

import json
from collections.abc import Callable
from typing import Any

import pytest

from harness.emulator.change_log import ChangeLog
from harness.emulator.clock import ScriptClock
from harness.emulator.operator_shell import OperatorShell, run_to_completion
from harness.errors import ExitCode
from harness.executors.backend import ApiRequestError
from harness.shell.interpreter import Streams, read_nothing
from tests.support.cli import error_message
from tests.support.messages import mentions
from tests.support.operations.backend_adapter import LabApi
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

ALLOCATED = {"ovn.kubernetes.io/allocated": "true"}


def intercept(monkeypatch: pytest.MonkeyPatch, on_canary: Callable[[str, Any], Any]) -> list[tuple[str, Any]]:
    """Pass the responses about the canary through ``on_canary``. Return the list that collects the write requests."""
    request, writes = LabApi.request, []

    def send(api: LabApi, group: str, method: str, *arguments: Any, **options: Any) -> Any:
        # An access review only asks for a permission, and stores nothing.
        if not method.startswith(("read", "list", "get", "create_self_subject_access_review")):
            writes.append((method, arguments))
        response = request(api, group, method, *arguments, **options)
        return on_canary(method, response) if "ovnswap-canary" in str(arguments) else response

    monkeypatch.setattr(LabApi, "request", send)
    return writes


def verify(operators: Operators) -> tuple[int, list[dict[str, Any]]]:
    result = operators.type("verify", "--canary", "-o", "json")
    return result.exit_code, [check for check in json.loads(result.stdout)["checks"] if check["id"] == "CANARY"]


def canary_pods(operators: Operators) -> list[str]:
    operators.lab.sleep(10)
    pods = operators.opened[-1].read("core", "list_namespaced_pod", "kube-system")["items"]
    return [pod["metadata"]["name"] for pod in pods if "canary" in pod["metadata"]["name"]]


@pytest.mark.parametrize(
    ("annotations", "status", "verdict", "detail"),
    [
        (ALLOCATED, {"podIP": "10.16.0.9"}, "ok", "10.16.0.9"),
        ({}, {"podIP": "10.244.0.9"}, "warn", "10.244.0.9"),
        ({}, {"phase": "Pending"}, "refused", "kube-ovn-controller"),
        (ALLOCATED, {"phase": "Pending"}, "refused", "ovn-northd"),
        ({}, {"phase": "Failed", "reason": "OutOfpods"}, "refused", "OutOfpods"),
    ],
)
def test_canary_passes_only_with_address_and_is_always_deleted(
    operators: Operators, monkeypatch: pytest.MonkeyPatch, annotations: dict, status: dict, verdict: str, detail: str
) -> None:
    writes = intercept(monkeypatch, lambda *_: {"metadata": {"annotations": annotations}, "status": status})
    code, (check,) = verify(operators)
    assert (code, check["verdict"]) == (ExitCode.FAILED if verdict == "refused" else ExitCode.OK, verdict)
    assert detail in check["seen"] + check["why"]
    assert [method for method, _ in writes] == ["create_namespaced_pod", "delete_namespaced_pod"]
    assert not writes[0][1][1]["spec"].get("hostNetwork")
    assert canary_pods(operators) == []


def test_canary_fails_and_is_deleted_if_response_to_creation_is_lost(
    operators: Operators, monkeypatch: pytest.MonkeyPatch
) -> None:
    def lose(method: str, response: Any) -> Any:
        if method.startswith("create"):
            raise ApiRequestError(504, "gateway timeout", sent=True)
        return response

    intercept(monkeypatch, lose)
    code, (check,) = verify(operators)
    assert (code, check["verdict"]) == (ExitCode.FAILED, "refused")
    assert canary_pods(operators) == []


def test_printed_command_deletes_canary_that_verify_could_not_delete(
    operators: Operators, monkeypatch: pytest.MonkeyPatch
) -> None:
    request = LabApi.request

    def refuse_deletion(api: LabApi, group: str, method: str, *arguments: Any, **options: Any) -> Any:
        if method == "delete_namespaced_pod":
            raise ApiRequestError(503, "unavailable", sent=False)
        return request(api, group, method, *arguments, **options)

    monkeypatch.setattr(LabApi, "request", refuse_deletion)
    (warning,) = (check for check in verify(operators)[1] if check["todo"].startswith("kubectl delete"))
    assert canary_pods(operators)
    shell = OperatorShell(ChangeLog(operators.lab, ScriptClock(operators.lab)), {}, ("workstation",), "default")
    assert run_to_completion(shell.shell.run(warning["todo"], Streams(print, print, read_nothing))) == 0
    assert canary_pods(operators) == []


def test_verify_sends_no_write_request_without_canary(operators: Operators, monkeypatch: pytest.MonkeyPatch) -> None:
    writes = intercept(monkeypatch, lambda _method, response: response)
    assert operators.type("verify").exit_code == ExitCode.OK
    assert writes == []


def test_canary_conflicts_with_backup(operators: Operators) -> None:
    result = operators.type("verify", "--canary", "--backup", "nb.db")
    assert result.exit_code == ExitCode.USAGE
    assert mentions(error_message(result), "--canary", "--backup")
