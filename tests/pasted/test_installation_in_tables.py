"""Tests for inferring how ovn-central is installed from kubectl tables alone."""

import pytest

from harness.cluster import CENTRAL, DATABASES
from harness.errors import Refused
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures import guarded
from harness.procedures.advice.search import diagnose
from tests.support.pasted.outputs import (
    ADDRESSES,
    NB,
    NODE_HEAD,
    POD_HEAD,
    POD_ROWS,
    POD_TABLE,
    PODS,
    SB,
    WORKER,
    node_row,
    pod_row,
    table,
)

ROLE = "node-role.kubernetes.io/control-plane="


@pytest.mark.parametrize(
    ("labels", "refused"),
    [
        (f"{ROLE},kubernetes.io/os=linux,topology.kubernetes.io/zone=a", True),
        (f"{ROLE},kubernetes.io/os=linux,acme/db=yes", False),  # acme/db could be the label that ovn-central selects.
        (f"{ROLE},kubernetes.io/os=linux,kube-ovn/role=master", False),
    ],
)
def test_remove_is_refused_if_members_have_only_labels_managed_by_platform(labels: str, refused: bool) -> None:
    rows = [node_row(name, address, labels) for name, address in ADDRESSES.items()]
    nodes = table(NODE_HEAD, *rows, node_row(*WORKER, "kubernetes.io/os=linux"))
    view = read_cluster([Text("a", text) for text in (POD_TABLE, nodes, NB, SB)]).view
    assert ("platform-label" in {check.id for check in guarded.remove(view, "ctl-b").refusals}) == refused


def test_single_standalone_server_finding_mentions_single_mode() -> None:
    command = f"$ kubectl exec {PODS['ctl-a']} -- ovn-appctl -t /var/run/ovn/ovn{{}}_db.ctl cluster/status {{}}\n"
    response = '"cluster/status" is not a valid command (use "list-commands" to see a list of valid commands)\n'
    texts = [
        table(POD_HEAD, POD_ROWS[0]),
        *(command.format(database.value, database.schema) + response for database in DATABASES),
    ]
    findings = diagnose(read_cluster([Text("a", "".join(texts))]).view)
    assert {check.id for check in findings} == {"standalone-database"}
    assert all("OVN_CENTRAL_MODE=single" in check.why for check in findings)


def test_members_with_statefulset_dns_names_are_refused() -> None:
    pods = (pod_row(f"{CENTRAL}-{n}", node, f"10.16.0.{n}") for n, node in enumerate(ADDRESSES))
    text = table(POD_HEAD, *pods) + NB + SB
    for number, address in enumerate(ADDRESSES.values()):
        text = text.replace(f"[{address}]", f"{CENTRAL}-{number}.{CENTRAL}.net.svc")
    with pytest.raises(Refused, match="StatefulSet"):
        read_cluster([Text("a", text)], partly=True)
