"""The functions of plan.sh that read and patch the ovn-central Deployment."""

import json
import os
import subprocess

import pytest

from harness.cluster import CENTRAL, saved_fields
from harness.export.script import required_functions
from harness.procedures.steps import SetMinReadySeconds
from tests.support.views import healthy

ANNOTATION = saved_fields.ANNOTATIONS_BY_FIELD[saved_fields.MIN_READY_SECONDS]
KUBECTL = """k() {
  case $* in
    patch*) echo "$5" ;;
    *temporary*) printf %s "$TEMPORARY" ;;
    *annotations*) printf %s "$SAVED" ;;
    *) [ "$CURRENT" != unreadable ] && printf %s "$CURRENT" ;;
  esac
}"""


def run_call(call: str, current: str, saved: str = "", temporary: str = "") -> subprocess.CompletedProcess[str]:
    env = {"PATH": os.environ["PATH"], "CURRENT": current, "SAVED": saved, "TEMPORARY": temporary}
    script = f"{required_functions([call])}\n{KUBECTL}\n{call}"
    return subprocess.run(["sh", "-c", script], env=env, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("seconds", "current", "saved", "expected"),
    [
        (30, "120", "", (30, "120")),
        (30, "", "7", (30, None)),
        (30, "30", "120", None),
        (0, "30", "120", (120, None)),
        (0, "30", "", (0, None)),
        (0, "30", "1,x", (0, None)),
        (0, "30", "30", None),
        (0, "120", "", None),
    ],
)
def test_script_saves_and_restores_min_ready_seconds(
    seconds: int, current: str, saved: str, expected: tuple[int, str | None] | None
) -> None:
    result = run_call(SetMinReadySeconds(CENTRAL, seconds).called(healthy(3).view(), first=False), current, saved)
    assert result.returncode == 0
    patch = json.loads(result.stdout or "null")
    assert expected == (patch and (patch["spec"]["minReadySeconds"], patch["metadata"]["annotations"][ANNOTATION]))


@pytest.mark.parametrize(("current", "expected"), [("60", 7), ("45", None)])
def test_script_restores_min_ready_seconds_only_from_recorded_temporary_value(current, expected) -> None:
    patch = json.loads(run_call("restore_min_ready", current, saved="7", temporary="60").stdout or "null")
    assert expected == (patch and patch["spec"]["minReadySeconds"])


@pytest.mark.parametrize(("strategy", "code"), [("0/1", 0), ("0%/1", 0), ("0/2", 1), ("25%/25%", 1), ("/", 1), ("", 1)])
def test_first_step_of_script_checks_strategy(strategy: str, code: int) -> None:
    stubs = "labelled() { :; }; damaged() { :; }; in_order() { :; }; damaged_members() { :; }"
    assert run_call(f"{stubs}; look --", strategy).returncode == code


@pytest.mark.parametrize("call", ["override_min_ready", "restore_min_ready"])
def test_script_does_not_patch_unreadable_deployment(call: str) -> None:
    result = run_call(call, "unreadable")
    assert (result.returncode, result.stdout) == (1, "")
