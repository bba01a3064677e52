"""Which values of OVN_DB_IPS keep a client from using the databases."""

from dataclasses import replace

import pytest

from harness.cluster import ClusterView, Database, Fact
from harness.cluster.run_record import DONE, RunRecord
from harness.procedures import diagnosis, guarded
from harness.procedures.advice import direct_fixes, search
from harness.procedures.diagnosis.conditions.clients import CLIENT_CANNOT_CONNECT
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)
CONTROLLER, OVS = "kube-ovn-controller", "ovs-ovn"


def is_reported(view: ClusterView) -> bool:
    return CLIENT_CANNOT_CONNECT in {check.id for check in diagnosis.findings(view)}


@pytest.mark.parametrize(
    ("client", "addresses", "expected"),
    [
        (CONTROLLER, "172.18.0.4,172.18.0.5", True),  # This list lacks the leader of nb.
        (CONTROLLER, "172.18.0.3,172.18.0.5", True),  # This list lacks the leader of sb.
        (CONTROLLER, "172.18.0.3,172.18.0.4", False),
        (CONTROLLER, "10.96.0.20", False),
        (CONTROLLER, "db1.example,db2.example", False),
        (CONTROLLER, "", False),
        (OVS, "172.18.0.6", True),  # This node is not a member.
        (OVS, "10.0.0.1,10.0.0.2", True),
        (OVS, "10.0.0.1,172.18.0.5", False),
    ],
)
def test_client_is_reported_only_if_it_lacks_server_that_it_needs(client: str, addresses: str, expected: bool) -> None:
    view = healthy(3, 1).lead(Database.SB, B).set_env(client, "OVN_DB_IPS", addresses).view()
    assert is_reported(view) == expected
    assert not guarded.replace(view, C, D).refusals
    assert not is_reported(replace(view, unknown=frozenset({Fact.CLIENTS})))


def test_single_address_is_not_mistaken_for_service_if_run_has_removed_it() -> None:
    view = healthy(3).set_env(CONTROLLER, "OVN_DB_IPS", "10.0.0.7").view()
    assert not is_reported(view)
    assert is_reported(replace(view, runs=(RunRecord("1", "remove", "old", state=DONE, node_address="10.0.0.7"),)))


@pytest.mark.parametrize("has_wrong_replicas", [False, True])
def test_advice_describes_only_what_its_commands_change(has_wrong_replicas: bool) -> None:
    cluster = healthy(3).set_env(CONTROLLER, "OVN_DB_IPS", "172.18.0.4,172.18.0.5")
    if has_wrong_replicas:
        cluster.put_workload("ovn-central", replicas=4)
    (finding,) = [check for check in search.diagnose(cluster.view()) if check.id == CLIENT_CANNOT_CONNECT]
    assert any(CONTROLLER in line and "OVN_DB_IPS=" in line for line in finding.commands)
    assert finding.todo.startswith(direct_fixes.RECONCILE_ADVICE) == has_wrong_replicas
    assert (f"OVN_DB_IPS of {CONTROLLER}" in finding.todo) != has_wrong_replicas
