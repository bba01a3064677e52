"""Tests that follow the advice of the persistent refusals whose causes the simulator does not model.

Each test takes the new value from the advice, and applies it to a hand-made view.
"""

import re
from dataclasses import replace

import pytest

from harness.cluster import CENTRAL
from harness.procedures import guarded
from harness.procedures.repair import repair
from tests.support.diagnosis_cases import give_up_files, kicked, with_tls
from tests.support.views import A, B, C, D, healthy


def find_advice(plan, refusal):
    (todo,) = {check.todo for check in plan.refusals if check.id == refusal}
    return todo


def tls_cluster(cluster):
    return with_tls(cluster).set_env(CENTRAL, "ENABLE_SSL", "true")


def test_restoring_enable_ssl_removes_tls_off():
    cluster = with_tls(healthy(3, 1)).set_env(CENTRAL, "ENABLE_SSL", "false")
    todo = find_advice(guarded.add(cluster.view(), D), "tls-off")
    cluster.set_env(CENTRAL, "ENABLE_SSL", *re.findall(r"set ENABLE_SSL back to (\w+)", todo))
    assert not guarded.add(cluster.view(), D).refusals


def test_restoring_node_ip_removes_node_address_differs():
    cluster = healthy(3, 1).put_node(B, address="100.64.3.3")
    todo = find_advice(guarded.add(cluster.view(), D), "node-address-differs")
    ((address, node),) = re.findall(r"previous address \((\S+) on (\S+)\)", todo)
    assert not guarded.add(cluster.put_node(node, address=address).view(), D).refusals


@pytest.mark.parametrize("address", ["", "fd00::17"], ids=["missing", "other family"])
def test_setting_node_ip_removes_address_refusal(address):
    cluster = healthy(3, 1).put_node(D, address=address)
    (node,) = re.findall(r"--node-ip on ([\w-]+)", find_advice(guarded.add(cluster.view(), D), "ADDRESS"))
    assert not guarded.add(cluster.put_node(node, address="172.18.0.44").view(), D).refusals


def test_deleting_stale_node_removes_address_refusal():
    view = healthy(3, 1).view()
    duplicated = replace(view, nodes=(*view.nodes, replace(view.node(D), name="before-rename", ready=False)))
    assert "delete the Node object that is stale" in find_advice(guarded.add(duplicated, D), "ADDRESS")
    assert not guarded.add(view, D).refusals


@pytest.mark.parametrize(
    ("release", "build_cluster", "build_plan"),
    [
        ("v1.12.11", lambda: tls_cluster(kicked(healthy(3), A)), lambda view: repair(give_up_files(view, A), A)),
        ("v1.10.3", lambda: healthy(3, 1).kubernetes(1, 24), lambda view: guarded.replace(view, C, D)),
    ],
    ids=["no TLS keys", "kicked pod stays Ready"],
)
def test_upgrade_to_suggested_release_removes_version_refusal(release, build_cluster, build_plan):
    todo = find_advice(build_plan(build_cluster().kube_ovn(release).view()), "VERSION")
    (fixed,) = re.findall(r"upgrade Kube-OVN to (v\S+)", todo)
    assert not build_plan(build_cluster().kube_ovn(fixed).view()).refusals


def test_replacement_is_allowed_if_version_refuses_repair():
    view = give_up_files(tls_cluster(kicked(healthy(3, 1), A)).kube_ovn("v1.12.11").view(), A)
    assert "replace this node" in find_advice(repair(view, A), "VERSION")
    assert not guarded.replace(view, A, D).refusals
