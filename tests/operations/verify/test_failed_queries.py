"""``verify`` retries a failed query, and is inconclusive if the query was permitted and keeps failing."""

import json
import math
from contextlib import closing

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors.kube import pod_exec
from harness.executors.kube.file_checks import CHECK_FILE_SCRIPT
from harness.executors.kube.pod_exec import ExecOutcome, ExecResult
from harness.executors.sim.executor import SimulatedExecutor
from harness.operations.inspection import build_script
from tests.support.cli import ovnswap
from tests.support.operations.backend_adapter import finished_job
from tests.support.operations.operators import Operators
from tests.support.operations.pod_ports import SimulatedPodPorts, build_pod

pytestmark = pytest.mark.slow

QUERIES = {
    "NORTHD": lambda command: "-t ovn-northd status" in command[-1],
    "PORTS": lambda command: "ports" in command,
    "MEMBER-FILES": lambda command: CHECK_FILE_SCRIPT in command,
    "logs-not-read": lambda command: build_script(uses_tls=False) in command,
}
EXECS_IN_FIRST_ATTEMPT = {"NORTHD": 3, "PORTS": 2, "MEMBER-FILES": 6, "logs-not-read": 3}
TIMEOUT = ExecResult(ExecOutcome.TIMEOUT, None, b"", b"", "timed out after 20 s")
FORBIDDEN = ExecResult(ExecOutcome.NOT_STARTED, None, b"", b"", 'exec: pods "x" is forbidden: User "job" cannot get')


@pytest.fixture
def operators(tmp_path, monkeypatch):
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_16_2))) as lab:
        operators = Operators(lab, tmp_path, monkeypatch)
        assert SimulatedPodPorts(operators).create_pod("app", "10.16.0.2")
        lab.sleep(10)
        yield operators


def fail_queries(monkeypatch, check_id, result, count=math.inf):
    """Make the first ``count`` execs of a check end with ``result``. Return the list that records them."""
    original, failed = pod_exec.ExecJob, []

    def start_job(api, container, command, *rest):
        if len(failed) >= count or not QUERIES[check_id](command):
            return original(api, container, command, *rest)
        failed.append(command)
        return finished_job(result)

    monkeypatch.setattr(pod_exec, "ExecJob", start_job)
    return failed


def verify(operators, *options):
    result = operators.type("verify", "-o", "json", *options)
    document = json.loads(result.stdout)
    for check_id in {check["id"] for check in document["checks"]}:
        assert ovnswap("explain", check_id).exit_code == ExitCode.OK, check_id
    return result.exit_code, document["unanswered"]


@pytest.mark.parametrize("check_id", QUERIES)
def test_verify_is_inconclusive_if_query_keeps_failing(operators, monkeypatch, check_id):
    fail_queries(monkeypatch, check_id, TIMEOUT)
    assert verify(operators) == (ExitCode.INCONCLUSIVE, [check_id])
    assert operators.type("verify").stdout.startswith("inconclusive")


@pytest.mark.parametrize("check_id", QUERIES)
def test_verify_passes_if_second_attempt_succeeds(operators, monkeypatch, check_id):
    failed = fail_queries(monkeypatch, check_id, TIMEOUT, EXECS_IN_FIRST_ATTEMPT[check_id])
    assert verify(operators) == (ExitCode.OK, [])
    assert len(failed) == EXECS_IN_FIRST_ATTEMPT[check_id]


@pytest.mark.parametrize("check_id", QUERIES)
def test_verify_only_warns_if_query_is_forbidden(operators, monkeypatch, check_id):
    fail_queries(monkeypatch, check_id, FORBIDDEN)
    assert verify(operators) == (ExitCode.OK, [])
    assert operators.type("verify").stdout.startswith(f"healthy as far as checked: {check_id} ")


def test_failed_check_takes_precedence_over_failed_query(operators, monkeypatch):
    operators.lab.kube.store.create("Pod", "default", build_pod("lost", "10.16.1.1"))
    fail_queries(monkeypatch, "NORTHD", TIMEOUT)
    assert verify(operators) == (ExitCode.FAILED, ["NORTHD"])


def test_verify_passes_if_operator_accepts_unverified_files(operators, monkeypatch):
    fail_queries(monkeypatch, "MEMBER-FILES", TIMEOUT)
    options = [f"--accept-finding=file-not-verified:{node}" for node in operators.lab.spec.node_names()]
    assert verify(operators, *options[1:])[0] == ExitCode.INCONCLUSIVE
    assert verify(operators, *options) == (ExitCode.OK, [])


@pytest.mark.parametrize("check_id", ["RUN", "MEMBERS", "BACKUP", "SKIPPED", "CANARY"])
def test_explain_knows_ids_of_optional_checks(check_id):
    assert ovnswap("explain", check_id).exit_code == ExitCode.OK
