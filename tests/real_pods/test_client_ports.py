"""Tests, on real pods, of a replacement whose new node has a firewall that blocks the client ports."""

import json

import pytest

from harness.cluster import DATABASES, health
from harness.cluster.faults import Fault, FaultKind
from harness.errors import ExitCode
from harness.executors.kind.executor import KindExecutor
from tests.support.kind.operators import Operator
from tests.support.messages import mentions

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(2400)]


def verify(operator: Operator) -> tuple[int, dict[str, str]]:
    result = operator.type("verify", "-o", "json")
    return result.code, {check["id"]: check["verdict"] for check in json.loads(result.out)["checks"]}


def test_replacement_keeps_old_member_until_client_ports_are_open(fresh_lab: KindExecutor, operator: Operator) -> None:
    view = fresh_lab.view()
    old = view.labelled()[-1]
    new = next(node for node in view.nodes if node not in view.labelled())
    assert fresh_lab.inject(Fault(FaultKind.CLIENT_CUT, (new.name,)))

    result = operator.type("apply", "replace", old.name, "--with", new.name)
    assert result.code == ExitCode.NEEDS_ATTENTION, result.err
    assert mentions(result.complaint, new.name, 6641, 6642, "firewall")
    view = fresh_lab.view()
    for database in DATABASES:
        assert old.address in health.live_hosts(view, database)
        assert view.leader(database)[0] != new.name
    code, verdicts = verify(operator)
    assert (code, verdicts["client-port-blocked"]) == (ExitCode.FAILED, "refused")

    assert fresh_lab.inject(Fault(FaultKind.HEAL))
    result = operator.type("resume")
    assert result.code == ExitCode.OK, result.err
    assert old.address not in health.all_member_hosts(fresh_lab.view())
    code, verdicts = verify(operator)
    assert (code, verdicts["CLIENT-PORTS"]) == (ExitCode.OK, "ok")
