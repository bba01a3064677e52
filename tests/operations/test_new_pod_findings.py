"""``status``, ``check`` and ``verify`` agree on whether a new pod can get a network."""

import json

import pytest

from harness.cluster.names import CONTROLLER
from harness.errors import ExitCode
from harness.executor import Reply
from harness.executors.kube.executor import KubernetesExecutor
from harness.procedures.diagnosis.conditions.new_pods import NORTHD
from tests.support.truth.printed_commands import A, B, C, D, create_environment, run_printed

pytestmark = pytest.mark.slow

STATUS, CHECK, VERIFY = ("status", "--exit-code"), ("check", "replace", B, "--with", D), ("verify",)


@pytest.fixture
def environment(tmp_path, monkeypatch):
    return create_environment(tmp_path, monkeypatch)


def run(environment, command, finding_id):
    """Return the exit code of ``command``, and its checks with the ID ``finding_id`` that did not pass."""
    result = environment.run_cli(*command, "-o", "json")
    document = json.loads(result.out)
    checks = document["findings" if command is STATUS else "checks"]
    return result.code, [check for check in checks if check["id"] == finding_id and check["verdict"] != "ok"]


def list_results(environment, finding_id, commands=(STATUS, CHECK, VERIFY)):
    results = (run(environment, command, finding_id) for command in commands)
    return [(code, *(check["verdict"] for check in checks)) for code, checks in results]


def test_commands_fail_until_advised_command_resumes_northd(environment):
    for node in (A, B, C):
        assert environment.lab.control_northd(node, "pause").ok
    refused, failed = (ExitCode.REFUSED, "refused"), (ExitCode.FAILED, "refused")
    assert list_results(environment, NORTHD) == [refused, refused, failed]
    _, (finding,) = run(environment, STATUS, NORTHD)
    run_printed(environment.lab, finding["commands"][-1])
    assert list_results(environment, NORTHD) == [(ExitCode.OK,)] * 3


def test_failed_query_of_northd_is_neither_outage_nor_success(environment, monkeypatch):
    def control_northd(_executor, node, *_commands):
        return Reply(142, "Alarm clock") if node == B else Reply(0, "Status: standby")

    monkeypatch.setattr(KubernetesExecutor, "control_northd", control_northd)
    warned = (ExitCode.OK, "warn")
    assert list_results(environment, NORTHD) == [warned, warned, (ExitCode.INCONCLUSIVE, "warn")]
    assert environment.run_cli(*CHECK).out.startswith("GO if an ovn-northd is active")


@pytest.mark.parametrize(("handover_seconds", "result"), [(20, (ExitCode.OK,)), (90, (ExitCode.REFUSED, "refused"))])
def test_status_reports_standby_instances_only_if_none_takes_lock(environment, monkeypatch, handover_seconds, result):
    lab = environment.lab
    active_at = lab.now() + handover_seconds

    def control_northd(_executor, node, *_commands):
        return Reply(0, "Status: active" if node == C and lab.now() >= active_at else "Status: standby")

    monkeypatch.setattr(KubernetesExecutor, "control_northd", control_northd)
    assert list_results(environment, NORTHD, [STATUS]) == [result]


def test_stopped_controller_fails_status_and_verify_but_allows_maintenance(environment):
    environment.lab.scale(CONTROLLER, 0)
    environment.lab.sleep(60)
    results = list_results(environment, "controller-stopped", (STATUS, VERIFY, CHECK, ("check", "stop", B)))
    warned = (ExitCode.OK, "warn")
    assert results == [(ExitCode.REFUSED, "refused"), (ExitCode.FAILED, "refused"), warned, warned]
