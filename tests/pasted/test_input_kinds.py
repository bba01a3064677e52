"""Tests for less common kinds of input, such as ``kubectl describe`` output and output from other OVN products."""

import json
import re
from collections.abc import Callable
from datetime import UTC, datetime

import pytest

from harness.errors import BadInput, Refused
from harness.pasted.collect import collection_time
from harness.pasted.merge import KnownCluster
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.advice.search import diagnose
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RestartOutdated
from tests.support.messages import mentions
from tests.support.pasted.outputs import (
    ADDRESSES,
    NB,
    NODE_TABLE,
    POD_HEAD,
    POD_ROWS,
    POD_TABLE,
    PODS,
    SB,
    as_json_list,
    deployment,
    objects,
    pod_row,
    table,
)

C = "ctl-c"


def read(*texts: str) -> KnownCluster:
    return read_cluster([Text(f"file {n}", text) for n, text in enumerate(texts, 1)], partly=True)


def finding_ids(known: KnownCluster) -> set[str]:
    return {check.id for check in diagnose(known.view)} - {"storage-not-asked", "LEADER"}


NODE_DESCRIPTION = f"""\
Name:               {C}
Roles:              control-plane
Labels:             kube-ovn/role=master
Unschedulable:      false
Conditions:
  Type             Status    LastHeartbeatTime                 Reason              Message
  ----             ------    -----------------                 ------              -------
  DiskPressure     Unknown   Tue, 04 May 2031 09:58:12 +0000   NodeStatusUnknown   Kubelet stopped posting node status.
  Ready            Unknown   Tue, 04 May 2031 09:58:12 +0000   NodeStatusUnknown   Kubelet stopped posting node status.
Addresses:
  InternalIP:  {ADDRESSES[C]}
  Hostname:    {C}
System Info:
  Kubelet Version:            v1.29.4
"""
NOT_READY_ROW = f"{C}   NotReady   control-plane   90d   v1.29.4\n"


@pytest.mark.parametrize(
    "output",
    [
        f"$ kubectl describe node {C}\n{NODE_DESCRIPTION}",
        NODE_DESCRIPTION,
        f"$ kubectl get node {C}\nNAME    STATUS     ROLES           AGE   VERSION\n{NOT_READY_ROW}",
        f"$ kubectl get node\n{NOT_READY_ROW}",
    ],
    ids=["described", "without its command", "listed alone", "narrow"],
)
@pytest.mark.parametrize("nodes", ["", f"$ kubectl get node -o wide\n{NODE_TABLE}"], ids=["alone", "after all"])
def test_not_ready_node_is_detected_in_every_format(nodes: str, output: str) -> None:
    known = read(
        f"{nodes}$ kubectl get pod -o wide\n{POD_TABLE}$ kubectl ko nb status\n{NB}$ kubectl ko sb status\n{SB}{output}"
    )
    assert finding_ids(known) == {"node-silent"}
    plan = build_plan(PlanRequest("guarded", "remove", "ctl-b"), known.view, {}.get)
    assert "node-silent" in {check.id for check in plan.refusals}


@pytest.mark.parametrize("state", ["Evicted", "NodeShutdown", "ContainerStatusUnknown"])
def test_member_whose_only_pod_terminated_is_reported(state: str) -> None:
    pods = table(POD_HEAD, *POD_ROWS[:2], pod_row(PODS[C], C, ADDRESSES[C], state))
    assert finding_ids(read(pods, NB, SB)) == {"no-pod"}
    replacement = pod_row("ovn-central-5c9d7-zzzzz", C, ADDRESSES[C])
    assert not finding_ids(
        read(table(POD_HEAD, *POD_ROWS[:2], pod_row(PODS[C], C, ADDRESSES[C], state), replacement), NB, SB)
    )


@pytest.mark.parametrize("state", ["CrashLoopBackOff", "Error"])
def test_later_pod_listing_without_wide_columns_updates_readiness(state: str) -> None:
    """The IP and NODE columns are taken from the earlier, wide listing."""
    rows = [row[:5] for row in POD_ROWS[:2]] + [pod_row(PODS[C], C, ADDRESSES[C], state)[:5]]
    later = f"$ kubectl get pod\n{table(POD_HEAD[:5], *rows)}"
    known = read(f"$ kubectl get pod -o wide\n{POD_TABLE}{later}{NB}", SB)
    assert not known.view.central_pod(C).ready
    assert known.view.central_pod(C).address == ADDRESSES[C]


SCALED_TO_ZERO = (
    "NAME          READY   UP-TO-DATE   AVAILABLE   AGE\novn-central   0/0     0            0           210d\n"
)


@pytest.mark.parametrize("output", [f"$ kubectl get deploy ovn-central\n{SCALED_TO_ZERO}", SCALED_TO_ZERO, "object"])
def test_deployment_scaled_to_zero_is_refused(output: str) -> None:
    if output == "object":
        item = deployment()
        item["spec"]["replicas"] = 0
        output = json.dumps(item, indent=4)
    with pytest.raises(Refused, match=r"deployment/ovn-central.* 0\b.*ls -l .*--replicas="):
        read(output, NODE_TABLE)
    session = f"$ kubectl get pod -o wide\n{POD_TABLE}$ kubectl ko nb status\n{NB}"
    with pytest.raises(Refused, match=r"deployment/ovn-central.* 0\b.*--replicas="):
        read(f"{session}$ kubectl get deploy\n{SCALED_TO_ZERO}", SB)
    assert read(f"$ kubectl get deploy\n{SCALED_TO_ZERO}{session}", SB), "later output shows that it is running again"


def test_ovn_ic_databases_are_ignored() -> None:
    command = "$ ovs-appctl -t /var/run/ovn/ovn_ic_{}_db.ctl cluster/status OVN_IC_{}bound\n"
    ic = command.format("nb", "North") + NB.replace("OVN_Northbound", "OVN_IC_Northbound")
    ic += command.format("sb", "South") + SB.replace("OVN_Southbound", "OVN_IC_Southbound")
    known = read(POD_TABLE, NB, SB, ic)
    assert not finding_ids(known)
    assert [entry.text for entry in known.unread] == ["OVN_IC_Northbound", "OVN_IC_Southbound"]
    with pytest.raises(BadInput, match=r"OVN_IC_Northbound.*ovn-central.*-> .*cluster/status OVN_Northbound"):
        read(ic)


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("openshift-ovn-kubernetes   ovnkube-node-8x2p4   8/8   Running   0   12d\n", "OVN-Kubernetes"),
        (
            f"$ kubectl exec -n ovn-kubernetes ovnkube-db-0 -- ovn-appctl cluster/status OVN_Northbound\n{NB}",
            "OVN-Kubernetes",
        ),
        ("7f0e  kolla/ovn-nb-db-server:2024.1  dumb-init  Up 3 days  ovn_nb_db\n", "OpenStack"),
        ("openstack   ovn-ovsdb-nb-0   1/1   Running   0   12d\n", "OpenStack"),
    ],
)
def test_output_of_other_ovn_product_is_refused_by_name(text: str, name: str) -> None:
    with pytest.raises(Refused, match=f"{name}, .*Kube-OVN"):
        read_cluster([Text("input", text)])


def test_changed_node_address_is_not_assumed_to_be_in_node_ips() -> None:
    """The node's pod cannot start, because NODE_IPS still lists the old address."""
    moved = pod_row(PODS[C], C, "10.44.0.99", "CrashLoopBackOff")
    recent_contact, connected = "match_index=40 last msg 700 ms", r"<-(c.c.) ->\1"
    statuses = []
    for text in (NB, SB):
        before, _, after = text.replace("(self) next_index=41", "(self) next_index=2").rpartition(recent_contact)
        statuses.append(re.sub(connected, r"(->\1)", f"{before}match_index=12 last msg 7200000 ms{after}"))
    known = read(table(POD_HEAD, *POD_ROWS[:2], moved), *statuses)
    assert known.view.node_ips == tuple(ADDRESSES.values())
    assert finding_ids(known) == {"address-changed"}
    assert not build_plan(PlanRequest("guarded", "readdress", C), known.view, {}.get).refusals


def test_ovs_ovn_restart_stays_pending_if_input_lists_no_ovs_pods() -> None:
    """The DaemonSet has the new addresses, but that does not show that its pods were restarted."""
    view = read(as_json_list(objects()), NB, SB).view
    assert view.workload("ovs-ovn") is not None
    assert mentions(RestartOutdated("ovs-ovn").pending(view), "ovs-ovn")


@pytest.mark.parametrize(
    "reformat",
    [
        lambda text: text.replace("\n", "\r"),
        lambda text: text.replace("\n", "\r\n"),
        lambda text: text.replace(" ", "\u00a0"),
        lambda text: text.replace("# ovnswap", "\x1b[1m# ovnswap\x1b[0m"),
    ],
    ids=["old Mac", "Windows", "word processor", "colours"],
)
def test_collection_time_survives_reformatting(reformat: Callable[[str], str]) -> None:
    text = (
        "# ovnswap cluster file, version 1 (ovnswap status FILE)\n$ date -u +%Y-%m-%dT%H:%M:%SZ\n2031-05-04T11:22:33Z\n"
    )
    assert collection_time(reformat(text)) == datetime(2031, 5, 4, 11, 22, 33, tzinfo=UTC)


@pytest.mark.parametrize(
    "response",
    [
        "unknown cluster\novn-appctl: /var/run/ovn/ovnnb_db.ctl: server returned an error\n",
        "unknown cluster\ncommand terminated with exit code 2\n",
        '"cluster/status" is not a valid command (use "list-commands" to see a list of valid commands)\n',
    ],
)
def test_member_without_clustered_database_can_be_repaired(response: str) -> None:
    command = f"$ kubectl exec {PODS[C]} -- ovn-appctl -t /var/run/ovn/ovnnb_db.ctl cluster/status OVN_Northbound\n"
    statuses = (text.replace("(self) next_index=41", "(self) next_index=2") for text in (NB, SB))
    known = read(POD_TABLE, *statuses, command + response)
    assert finding_ids(known) == {"dropped-database"}
    assert not build_plan(PlanRequest("guarded", "repair", C), known.view, {}.get).refusals
