"""``check`` and ``apply`` verify the files of running members before they restart any pod."""

import json

import pytest

from harness.cluster import Database
from harness.cluster.file_checks import MAX_CHECK_ATTEMPTS
from harness.emulator.nodes.containers import Containers
from harness.errors import ExitCode

pytestmark = pytest.mark.slow

A, B, C, D = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))
APPLY = ("--yes", "--no-write-probe")
GAP = "/etc/ovn/ovnsb_db.db: record 9 with index 61 skips past expected index 58"


def fail_check(monkeypatch, message: str, code: int = 1, times: int = 100, passes: int = 0) -> None:
    """Make ``check-cluster`` fail for the sb file on B at most ``times`` times, after ``passes`` successful checks."""
    inside, failures = Containers.container_shell, iter([False] * passes + [True] * times)

    def patched(self, pod, container):
        shell = inside(self, pod, container)
        original = shell.programs["ovsdb-tool"]

        async def run(call):
            if "check-cluster" in call.words and "ovnsb" in call.words[-1] and next(failures, False):
                return call.fail(message, code)
            return await original(call)

        if pod["spec"]["nodeName"] == B:
            shell.programs = {**shell.programs, "ovsdb-tool": run}
        return shell

    monkeypatch.setattr(Containers, "container_shell", patched)


@pytest.mark.parametrize(
    ("message", "code", "times", "expected"),
    [
        (GAP, 1, 100, {("file-check-failed", "refused")}),
        ("virtual memory exhausted", 134, 100, {("file-not-verified", "warn")}),
        ("I/O error: error reading 80 bytes starting at offset 9 (End of file)", 1, 1, set()),
    ],
    ids=["damaged", "out of memory", "concurrent write"],
)
def test_check_verifies_files(operators, monkeypatch, message, code, times, expected):
    fail_check(monkeypatch, message, code, times)
    checks = json.loads(operators.type("check", "add", D, "-o", "json").stdout)["checks"]
    assert {(check["id"], check["verdict"]) for check in checks if check["id"].startswith("file-")} == expected


def test_apply_restarts_no_pod_if_file_is_damaged(operators, monkeypatch):
    fail_check(monkeypatch, GAP)
    pods = [pod.name for pod in operators.lab.view().pods]
    result = operators.type("apply", "replace", C, "--with", D, *APPLY)
    assert result.exit_code == ExitCode.REFUSED, result.output
    assert [pod.name for pod in operators.lab.view().pods] == pods


def test_apply_stops_at_file_damaged_after_preflight_and_resumes_once_it_is_intact(operators, monkeypatch):
    fail_check(monkeypatch, GAP, times=MAX_CHECK_ATTEMPTS, passes=1)
    pod = operators.lab.view().central_pod(B).name
    result = operators.type("apply", "add", D, *APPLY)
    assert result.exit_code == ExitCode.NEEDS_ATTENTION, result.output
    assert operators.lab.view().central_pod(B).name == pod
    result = operators.type("apply", "add", D, *APPLY)
    assert result.exit_code == ExitCode.OK, result.output


def test_repair_replaces_only_server_with_damaged_file(operators, monkeypatch):
    def server_ids():
        return [dict(operators.lab.view().statuses(database))[B].server_id for database in Database]

    fail_check(monkeypatch, GAP)
    before = server_ids()
    result = operators.type("apply", "repair", B, *APPLY)
    assert result.exit_code == ExitCode.OK, result.output
    assert [old == new for old, new in zip(before, server_ids(), strict=True)] == [True, False]
