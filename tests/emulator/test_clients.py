"""Tests for the API features that controllers need, using the ``kubernetes`` package, which validates responses."""

from collections.abc import Iterator
from typing import Any

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from kubernetes import client, config

from harness.cluster import CENTRAL
from tests.support.lab.session import SPEC, Lab

pytestmark = pytest.mark.slow

FINALIZER = "example.org/last-words"
OPEN_SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
DEFINITION = {
    "metadata": {"name": "members.example.org"},
    "spec": {
        "group": "example.org",
        "scope": "Namespaced",
        "names": {"plural": "members", "singular": "member", "kind": "Member"},
        "versions": [
            {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}}, "schema": OPEN_SCHEMA}
        ],
    },
}
LIST_METHODS = [
    ("CoreV1Api", "list_node"),
    ("CoreV1Api", "list_pod_for_all_namespaces"),
    ("CoreV1Api", "list_endpoints_for_all_namespaces"),
    ("CoreV1Api", "list_service_for_all_namespaces"),
    ("CoreV1Api", "list_namespace"),
    ("CoreV1Api", "list_event_for_all_namespaces"),
    ("AppsV1Api", "list_deployment_for_all_namespaces"),
    ("AppsV1Api", "list_daemon_set_for_all_namespaces"),
    ("AppsV1Api", "list_replica_set_for_all_namespaces"),
    ("AppsV1Api", "list_controller_revision_for_all_namespaces"),
    ("CoordinationV1Api", "list_lease_for_all_namespaces"),
    ("DiscoveryV1Api", "list_endpoint_slice_for_all_namespaces"),
]


@pytest.fixture
def api(lab: Lab) -> Iterator[Any]:
    with config.new_client_from_config(str(lab.kubeconfig)) as result:
        yield result


def test_client_parses_every_list_response(api: Any) -> None:
    empty = [method for group, method in LIST_METHODS if not getattr(getattr(client, group)(api), method)().items]
    assert not empty


def test_object_from_list_response_can_be_sent_in_replace_request(api: Any) -> None:
    """Items in a list response have no ``kind`` field."""
    core = client.CoreV1Api(api)
    node = core.list_node().items[0]
    node.metadata.labels["room"] = "a"
    assert core.replace_node(node.metadata.name, node).metadata.labels["room"] == "a"
    with pytest.raises(client.ApiException, match="the object has been modified"):
        core.replace_node(node.metadata.name, node)


def test_finalizer_blocks_node_deletion(api: Any) -> None:
    core, node = client.CoreV1Api(api), SPEC.node_names()[3]
    core.patch_node(node, {"metadata": {"finalizers": [FINALIZER]}})
    core.delete_node(node)
    assert core.read_node(node).metadata.deletion_timestamp is not None
    core.patch_node(node, {"metadata": {"finalizers": None}})
    assert node not in [item.metadata.name for item in core.list_node().items]


def test_custom_resource_supports_status_subresource(api: Any) -> None:
    definitions, objects = client.ApiextensionsV1Api(api), client.CustomObjectsApi(api)
    created = definitions.create_custom_resource_definition(DEFINITION)
    assert "Established" in [condition.type for condition in created.status.conditions]
    location = "example.org", "v1", "default", "members"
    body = {"apiVersion": "example.org/v1", "kind": "Member", "metadata": {"name": "a"}, "spec": {"node": "x"}}
    objects.create_namespaced_custom_object(*location, body)
    objects.patch_namespaced_custom_object_status(*location, "a", {"status": {"left": True}, "spec": {"node": "y"}})
    result = objects.get_namespaced_custom_object(*location, "a")
    assert (result["spec"], result["status"]) == ({"node": "x"}, {"left": True})
    definitions.delete_custom_resource_definition("members.example.org")
    with pytest.raises(client.ApiException, match="404"):
        objects.list_namespaced_custom_object(*location)


def test_eviction_is_refused_by_disruption_budget(api: Any) -> None:
    core, policy = client.CoreV1Api(api), client.PolicyV1Api(api)
    spec = {"maxUnavailable": 0, "selector": {"matchLabels": {"app": CENTRAL}}}
    policy.create_namespaced_pod_disruption_budget("kube-system", {"metadata": {"name": "all"}, "spec": spec})
    pod = core.list_namespaced_pod("kube-system", label_selector=f"app={CENTRAL}").items[0].metadata.name
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
    with pytest.raises(client.ApiException, match="disruption budget") as caught:
        core.create_namespaced_pod_eviction(pod, "kube-system", eviction)
    assert caught.value.status == 429
    policy.delete_namespaced_pod_disruption_budget("all", "kube-system")


def test_deleting_deployment_deletes_its_pods(api: Any) -> None:
    apps, core = client.AppsV1Api(api), client.CoreV1Api(api)
    labels = {"app": "helper"}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "a", "image": "busybox"}]}}
    spec = {"replicas": 2, "selector": {"matchLabels": labels}, "template": pod}
    apps.create_namespaced_deployment("kube-system", {"metadata": {"name": "helper"}, "spec": spec})
    for _ in range(100):
        if len(pods := core.list_namespaced_pod("kube-system", label_selector="app=helper").items) == 2:
            break
    apps.delete_namespaced_deployment("helper", "kube-system")
    pods = core.list_namespaced_pod("kube-system", label_selector="app=helper").items
    assert all(item.metadata.deletion_timestamp is not None for item in pods)


def test_job_completes(api: Any, lab: Lab) -> None:
    """Helm waits for the Jobs of a chart's hooks to complete."""
    batch = client.BatchV1Api(api)
    pod = {"spec": {"containers": [{"name": "hook", "image": "kube-ovn"}], "restartPolicy": "Never"}}
    body = {"metadata": {"name": "upgrade"}, "spec": {"template": pod}}
    assert batch.create_namespaced_job("kube-system", body).status.active == 1
    lab.server.call_between_requests(lambda: lab.server.clock.skip(20.0))
    status = batch.read_namespaced_job("upgrade", "kube-system").status
    assert ([item.type for item in status.conditions], status.succeeded, status.active) == (["Complete"], 1, None)
    assert status.completion_time >= status.start_time


def test_statefulset_is_stored_and_scaled(api: Any) -> None:
    apps, labels = client.AppsV1Api(api), {"app": "store"}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "a", "image": "busybox"}]}}
    spec = {"serviceName": "store", "selector": {"matchLabels": labels}, "template": pod}
    apps.create_namespaced_stateful_set("default", {"metadata": {"name": "store"}, "spec": spec})
    apps.patch_namespaced_stateful_set_scale("store", "default", {"spec": {"replicas": 3}})
    assert apps.read_namespaced_stateful_set("store", "default").spec.replicas == 3


def test_events_are_shared_between_core_and_events_api_groups(api: Any) -> None:
    newer, core = client.CustomObjectsApi(api), client.CoreV1Api(api)
    location = "events.k8s.io", "v1", "default", "events"
    node = SPEC.node_names()[0]
    regarding = {"apiVersion": "v1", "kind": "Node", "name": node}
    body = {"metadata": {"name": "a"}, "regarding": regarding, "note": "leaves", "reason": "Kick", "type": "Normal"}
    body |= {"eventTime": "2026-12-23T10:00:00.000000Z", "action": "Kick", "reportingController": "example.org/a"}
    assert newer.create_namespaced_custom_object(*location, body)["note"] == "leaves"
    newer.patch_namespaced_custom_object(*location, "a", {"note": "has left"})
    result = core.read_namespaced_event("a", "default")
    assert (result.message, result.involved_object.name, result.api_version) == ("has left", node, "v1")
    notes = [
        item["note"] for item in newer.list_namespaced_custom_object(*location[:2], "kube-system", "events")["items"]
    ]
    assert any("Successfully assigned" in note for note in notes)
