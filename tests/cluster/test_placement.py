"""Tests for evaluating node selectors, affinities and taints as the Kubernetes scheduler does."""

from dataclasses import replace
from typing import Any

import pytest

from harness.cluster import CENTRAL, Fact
from harness.cluster.placement import labels_needed, scheduling_obstacle
from tests.support.views import A, C, healthy

ROLE = {"key": "kube-ovn/role", "operator": "In", "values": ["master"]}


def pod_spec(*terms: list[dict[str, Any]], **selector: str) -> dict[str, Any]:
    required = {"nodeSelectorTerms": [{"matchExpressions": term} for term in terms]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}
    return {"nodeSelector": {"kubernetes.io/os": "linux", **selector}} | ({"affinity": affinity} if terms else {})


@pytest.mark.parametrize(
    ("placing", "needed"),
    [
        (pod_spec(a="1"), {"a": "1"}),
        (pod_spec(a="1", b="2"), {"a": "1", "b": "2"}),
        (pod_spec([ROLE]), {"kube-ovn/role": "master"}),
        (pod_spec([ROLE], pool="x"), {"kube-ovn/role": "master"}),
        (pod_spec([{"key": "a", "operator": "Exists"}]), {"a": ""}),
        (pod_spec([ROLE], [{"key": "zone", "operator": "In", "values": ["a"]}]), {}),
        (pod_spec([{"key": "a", "operator": "NotIn", "values": ["1"]}, ROLE]), {"kube-ovn/role": "master"}),
        (pod_spec([{"key": "a", "operator": "DoesNotExist"}, {"key": "a", "operator": "Exists"}]), {}),
        ({}, {}),
    ],
)
def test_required_labels_are_those_that_every_eligible_node_has(
    placing: dict[str, Any], needed: dict[str, str]
) -> None:
    assert labels_needed(placing) == needed


def affinity_only_spec(*term: dict[str, Any]) -> dict[str, Any]:
    return {"affinity": pod_spec(list(term))["affinity"]}


CORDON = {"key": "node.kubernetes.io/unschedulable", "operator": "Exists", "effect": "NoSchedule"}


@pytest.mark.parametrize(
    ("node", "placing", "why"),
    [
        ({"unschedulable": True}, {"tolerations": [{"key": "other", "operator": "Exists"}]}, "cordoned"),
        ({"unschedulable": True}, {"tolerations": [CORDON]}, ""),
        ({"unschedulable": True}, {"tolerations": [{"operator": "Exists"}]}, ""),
        ({"unschedulable": True}, {}, ""),
        ({"taints": (("gpu", "yes", "NoExecute"),)}, {"tolerations": []}, "taint gpu:NoExecute"),
        ({"taints": (("gpu", "yes", "NoExecute"),)}, {"tolerations": [{"key": "gpu", "value": "no"}]}, "taint gpu"),
        ({"taints": (("gpu", "yes", "NoExecute"),)}, {"tolerations": [{"key": "gpu", "value": "yes"}]}, ""),
        ({"taints": (("gpu", "yes", "PreferNoSchedule"),)}, {"tolerations": []}, ""),
        ({"taints": (("node.kubernetes.io/unreachable", "", "NoSchedule"),)}, {"tolerations": []}, ""),
        ({"labels": {"a": "1"}}, {"nodeSelector": {"a": "1"}}, ""),
        ({"labels": {"a": "1"}}, {"nodeSelector": {"a": "2"}}, "lacks the label a=2"),
        (
            {"labels": {"cpus": "4"}},
            affinity_only_spec({"key": "cpus", "operator": "Gt", "values": ["8"]}),
            "node affinity",
        ),
        ({"labels": {"cpus": "16"}}, affinity_only_spec({"key": "cpus", "operator": "Gt", "values": ["8"]}), ""),
        ({}, affinity_only_spec({"key": "kube-ovn/role", "operator": "NotIn", "values": ["master"]}), "node affinity"),
    ],
)
def test_scheduling_obstacle_explains_why_node_is_ineligible(
    node: dict[str, Any], placing: dict[str, Any], why: str
) -> None:
    cluster = healthy(3).put_node(C, **node).put_workload(CENTRAL, placing=placing)
    obstacle = scheduling_obstacle(cluster.view(), cluster.node(C))
    assert why in (obstacle[0] if obstacle is not None else "")
    assert (obstacle is None) == (not why)


def test_scheduling_obstacle_ignores_selector_if_labels_are_unknown() -> None:
    view = healthy(3).put_workload(CENTRAL, placing={"nodeSelector": {"pool": "x"}}).view()
    node = view.node(A)
    assert node is not None
    assert scheduling_obstacle(view, node) is not None
    assert scheduling_obstacle(replace(view, unknown=frozenset({Fact.LABELLED})), node) is None
