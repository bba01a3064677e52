"""Tests that ``verify`` notices, on real pods, that new pods would get no network."""

import json

import pytest

from harness.errors import ExitCode
from harness.executors.kind.executor import KindExecutor
from tests.support.kind.operators import Operator

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(1800)]


def verify(operator: Operator) -> tuple[int, dict[str, str]]:
    result = operator.type("verify", "-o", "json")
    return result.code, {check["id"]: check["verdict"] for check in json.loads(result.out)["checks"]}


def test_verify_fails_only_while_every_northd_is_paused(fresh_lab: KindExecutor, operator: Operator) -> None:
    code, verdicts = verify(operator)
    assert (code, verdicts["NORTHD"], verdicts["PORTS"]) == (ExitCode.OK, "ok", "ok")
    members = [node.name for node in fresh_lab.view().labelled()]
    assert "ovsdb-server-nb.log" in fresh_lab.list_logs(members[0])

    fresh_lab.acquire("pause-northd")
    for node in members:
        assert fresh_lab.control_northd(node, "pause").ok
    fresh_lab.release_lock()
    code, verdicts = verify(operator)
    assert (code, verdicts["NORTHD"]) == (ExitCode.FAILED, "refused")

    fresh_lab.acquire("resume-northd")
    assert fresh_lab.control_northd(members[-1], "resume").ok
    fresh_lab.release_lock()
    code, verdicts = verify(operator)
    assert (code, verdicts["NORTHD"]) == (ExitCode.OK, "ok")
