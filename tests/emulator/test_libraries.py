"""Tests for using a lab with three Python client libraries for Kubernetes."""

from collections.abc import Callable
from typing import Any

import pytest

from ci.tiers import mark_cases
from tests.support.lab.session import SPEC, Lab

pytestmark = pytest.mark.slow

FINALIZER, SPARE, NAMESPACE = "example.org/kept", SPEC.node_names()[3], "kube-system"
OPEN_SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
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
MEMBER = {
    "apiVersion": "example.org/v1",
    "kind": "Member",
    "metadata": {"name": "a", "namespace": "default"},
    "spec": {"x": 1},
}
CONFIG_MAP = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": "notes", "namespace": "default"},
    "data": {"x": "1"},
}
CONFLICTING_CONFIG_MAP = {**CONFIG_MAP, "data": {"x": "2"}}


class KubernetesProbe:
    """Feature checks that use the ``kubernetes`` package (written for version 37)."""

    def __init__(self, kubeconfig: str) -> None:
        from kubernetes import client, config, dynamic, watch

        self.api = config.new_client_from_config(kubeconfig)
        self.client, self.watch, self.core = client, watch, client.CoreV1Api(self.api)
        self.dynamic = dynamic.DynamicClient(self.api)

    def list(self) -> Any:
        return self.core.list_node().items

    def watch_changes(self) -> Any:
        self.core.create_namespaced_config_map("default", CONFIG_MAP)
        events = self.watch.Watch().stream(self.core.list_namespaced_config_map, "default", timeout_seconds=5)
        return next(events)["type"] == "ADDED"

    def finalizer(self) -> Any:
        self.core.patch_node(SPARE, {"metadata": {"finalizers": [FINALIZER]}})
        self.core.delete_node(SPARE)
        return self.core.read_node(SPARE).metadata.deletion_timestamp

    def definition(self) -> Any:
        self.client.ApiextensionsV1Api(self.api).create_custom_resource_definition(DEFINITION)
        location = "example.org", "v1", "default", "members"
        return self.client.CustomObjectsApi(self.api).create_namespaced_custom_object(*location, MEMBER)

    def conflict(self) -> Any:
        maps = self.dynamic.resources.get(api_version="v1", kind="ConfigMap")
        maps.server_side_apply(CONFIG_MAP, field_manager="one")
        with pytest.raises(Exception, match="Apply failed with 1 conflict"):
            maps.server_side_apply(CONFLICTING_CONFIG_MAP, field_manager="two")
        return True

    def scale(self) -> Any:
        return (
            self.client.AppsV1Api(self.api).read_namespaced_deployment_scale("ovn-central", NAMESPACE).spec.replicas
            == 3
        )


class LightkubeProbe:
    """Feature checks that use lightkube (written for version 1.0)."""

    def __init__(self, kubeconfig: str) -> None:
        from lightkube import Client, KubeConfig, codecs
        from lightkube.generic_resource import create_namespaced_resource
        from lightkube.resources import apps_v1, core_v1

        self.core, self.apps, self.read = core_v1, apps_v1, codecs.from_dict
        self.new = lambda name: Client(KubeConfig.from_file(kubeconfig), field_manager=name)
        self.api = self.new("one")
        create_namespaced_resource("example.org", "v1", "Member", "members")

    def list(self) -> Any:
        return [*self.api.list(self.core.Node)]

    def watch_changes(self) -> Any:
        self.api.create(self.read(CONFIG_MAP))
        return next(iter(self.api.watch(self.core.ConfigMap, namespace="default", server_timeout=5)))[0] == "ADDED"

    def finalizer(self) -> Any:
        self.api.patch(self.core.Node, SPARE, {"metadata": {"finalizers": [FINALIZER]}})
        self.api.delete(self.core.Node, SPARE)
        return self.api.get(self.core.Node, SPARE).metadata.deletionTimestamp

    def definition(self) -> Any:
        self.api.create(self.read(DEFINITION))
        return self.api.create(self.read(MEMBER))

    def conflict(self) -> Any:
        self.api.apply(self.read(CONFIG_MAP))
        with pytest.raises(Exception, match="Apply failed with 1 conflict"):
            self.new("two").apply(self.read(CONFLICTING_CONFIG_MAP))
        return True

    def scale(self) -> Any:
        return self.api.get(self.apps.Deployment.Scale, "ovn-central", namespace=NAMESPACE).spec.replicas == 3


class Kr8sProbe:
    """Feature checks that use kr8s (written for version 0.20)."""

    def __init__(self, kubeconfig: str) -> None:
        import kr8s
        from kr8s import objects

        self.api, self.objects = kr8s.api(kubeconfig=kubeconfig), objects

    def list(self) -> Any:
        return [*self.api.get("nodes")]

    def watch_changes(self) -> Any:
        self.objects.ConfigMap(CONFIG_MAP, api=self.api).create()
        return next(iter(self.api.watch("configmaps", namespace="default")))[0] == "ADDED"

    def finalizer(self) -> Any:
        node = self.objects.Node.get(SPARE, api=self.api)
        node.patch({"metadata": {"finalizers": [FINALIZER]}})
        node.delete()
        node.refresh()
        return node.metadata["deletionTimestamp"]

    def definition(self) -> Any:
        self.objects.CustomResourceDefinition(DEFINITION, api=self.api).create()
        member = self.objects.new_class("Member", version="example.org/v1", namespaced=True)
        member(MEMBER, api=self.api).create()
        return True

    def scale(self) -> Any:
        deployment = self.objects.Deployment.get("ovn-central", namespace=NAMESPACE, api=self.api)
        deployment.scale(3)
        return deployment.replicas == 3


FEATURES = ("list", "watch_changes", "finalizer", "definition", "conflict", "scale")
CLIENTS: dict[str, Callable[[str], Any]] = {
    "kubernetes": KubernetesProbe,
    "lightkube": LightkubeProbe,
    "kr8s": Kr8sProbe,
}


@pytest.mark.parametrize("name", mark_cases(CLIENTS, pytest.mark.needs_libraries, "kr8s", "lightkube"))
def test_client_library_features_work_in_lab(lab: Lab, name: str) -> None:
    """kr8s does not support server-side apply, so it has no conflict check."""
    pytest.importorskip(name, reason=f"pip install {name}")
    client = CLIENTS[name](str(lab.kubeconfig))
    results = {}
    for feature in FEATURES:
        if hasattr(client, feature):
            lab.type("kubectl delete configmap notes --ignore-not-found")
            results[feature] = "yes" if getattr(client, feature)() else "no"
    assert results == dict.fromkeys(results, "yes")
    assert set(FEATURES) - set(results) == ({"conflict"} if name == "kr8s" else set())
