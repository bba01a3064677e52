"""A cluster is healthy only if its clients list the servers that they need."""

import json
import shlex

import pytest

from harness.cluster import Database
from harness.errors import ExitCode
from harness.procedures.diagnosis.conditions.clients import CLIENT_CANNOT_CONNECT
from tests.support.operations.operators import Operators
from tests.support.truth.advice import run_state
from tests.support.truth.advice_writes import can_controller_write

pytestmark = pytest.mark.slow

CONTROLLER, OVS = ("Deployment", "kube-ovn-controller"), ("DaemonSet", "ovs-ovn")
YES = ("--yes", "--no-write-probe")
METRIC = f'ovnswap_findings{{id="{CLIENT_CANNOT_CONNECT}",verdict="refused"}} 1'


def set_list(operators: Operators, workload: tuple[str, str], addresses: list[str]) -> None:
    operators.lab.set_env(*workload, "OVN_DB_IPS", ",".join(addresses))
    operators.lab.sleep(150)


def unlist_leader(operators: Operators) -> None:
    view = operators.lab.view()
    leader = view.node(view.leader(Database.NB)[0])
    set_list(operators, CONTROLLER, [host for host in view.node_ips if host != leader.address])
    assert not can_controller_write(operators.lab)


def assert_health(operators: Operators, *, is_healthy: bool) -> None:
    assert operators.type("status", "--exit-code").exit_code == (ExitCode.OK if is_healthy else ExitCode.REFUSED)
    assert operators.type("verify").exit_code == (0 if is_healthy else 1)
    metrics = operators.type("status", "-o", "prometheus").stdout
    assert f"ovnswap_safe_to_work {int(is_healthy)}" in metrics
    assert (METRIC not in metrics) == is_healthy


def read_finding(operators: Operators) -> dict:
    finding = json.loads(operators.type("status", "-o", "json").stdout)["findings"][0]
    assert finding["id"] == CLIENT_CANNOT_CONNECT, finding
    return finding


def test_cluster_is_unhealthy_until_plan_gives_controller_its_leader(operators: Operators) -> None:
    unlist_leader(operators)
    assert_health(operators, is_healthy=False)
    old, spare = operators.lab.spec.node_names()[2:4]
    result = operators.type("apply", "replace", old, "--with", spare, *YES)
    assert result.exit_code == 0, result.output
    assert can_controller_write(operators.lab)
    assert_health(operators, is_healthy=True)


@pytest.mark.parametrize("is_pasted", [False, True])
def test_advice_restores_writes_if_controller_lacks_leader(is_pasted: bool) -> None:
    outcome = run_state(5, "3+0@v1.16.4 db-ips:1=#0,0.1,300", use_pasted_input=is_pasted)
    log = "\n".join(outcome.events)
    assert CLIENT_CANNOT_CONNECT in log, log
    assert (outcome.kind, outcome.damage, outcome.refusals) == ("healthy", [], []), log


def test_advice_restarts_daemonset_pods_that_list_no_member(operators: Operators) -> None:
    lab, members = operators.lab, list(operators.lab.view().node_ips)
    set_list(operators, OVS, ["10.9.0.1", "10.9.0.2"])
    assert ",".join(members) in read_finding(operators)["commands"][0]
    on_delete = {"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": None}}}
    lab.kube.store.patch(OVS[0], lab.spec.namespace, OVS[1], on_delete)
    lab.view()  # The lab rejects a change of a workload that differs from its last view.
    set_list(operators, OVS, members)
    assert_health(operators, is_healthy=False)
    verb, node = shlex.split(read_finding(operators)["todo"].partition("ovnswap plan ")[2])[:2]
    result = operators.type("apply", verb, node, *YES)
    assert result.exit_code == 0, result.output
    assert_health(operators, is_healthy=True)


def test_cluster_stays_healthy_after_deferred_ovs_restart(operators: Operators) -> None:
    old, spare = operators.lab.spec.node_names()[2:4]
    assert operators.type("apply", "replace", old, "--with", spare, "--defer-ovs-restart", *YES).exit_code == 0
    view = operators.lab.view()
    assert view.node(old).address in view.workload(OVS[1]).env["OVN_DB_IPS"]
    assert_health(operators, is_healthy=True)
