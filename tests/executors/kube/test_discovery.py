"""Tests for reading the Kube-OVN installation from Kubernetes objects, and for refusing unsupported installations."""

import copy
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.support.export_requests import EXPORT_ONLY_PERMISSIONS
from tests.support.paths import ROOT

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from harness.cluster import installation, kube_objects
from harness.errors import BadInput, Refused
from harness.executors.kube import api, permissions
from tests.support.api_server import UID, deployment, node, pod

NODES = [node(1), node(2), node(3)]
Edit = Callable[[dict[str, Any]], None]


def describe_edited(edit: Edit = lambda _item: None, nodes: list[dict[str, Any]] = NODES) -> installation.Installation:
    item = copy.deepcopy(deployment())
    edit(item)
    return installation.parse_installation(item, nodes, UID)


def _template(item: dict[str, Any]) -> dict[str, Any]:
    pod_spec: dict[str, Any] = item["spec"]["template"]["spec"]
    return pod_spec


def _node_affinity(*expressions: dict[str, Any]) -> Edit:
    def edit(item: dict[str, Any]) -> None:
        terms = [{"matchExpressions": list(expressions)}]
        affinity = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
        _template(item)["nodeSelector"] = {"kubernetes.io/os": "linux"}
        _template(item)["affinity"] = {"nodeAffinity": affinity}

    return edit


def _env(name: str, value: str) -> Edit:
    def edit(item: dict[str, Any]) -> None:
        env = _template(item)["containers"][0]["env"]
        env[:] = [entry for entry in env if entry["name"] != name] + [{"name": name, "value": value}]

    return edit


def _image(image: str) -> Edit:
    return lambda item: _template(item)["containers"][0].update(image=image)


def test_discovery_reads_node_selector_created_by_install_sh() -> None:
    result = describe_edited()
    assert (result.namespace, result.label, result.directory) == (
        "kube-system",
        ("kube-ovn/role", "master"),
        "/etc/origin/ovn",
    )


def test_discovery_reads_node_affinity_of_newer_charts() -> None:
    key = {"key": "kube-ovn/role", "operator": "In", "values": ["master"]}
    assert describe_edited(_node_affinity(key)).label == ("kube-ovn/role", "master")


def test_discovery_takes_label_value_from_nodes_if_affinity_uses_exists_operator() -> None:
    nodes = [node(1), node(2)]
    for item in nodes:
        item["metadata"]["labels"]["node-role.kubernetes.io/control-plane"] = ""
    result = describe_edited(
        _node_affinity({"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}), nodes
    )
    assert result.label == ("node-role.kubernetes.io/control-plane", "")


def test_discovery_refuses_nodes_with_different_label_values() -> None:
    nodes = [node(1), node(2, **{"kube-ovn/role": "other"})]
    with pytest.raises(Refused, match="kube-ovn/role=master, kube-ovn/role=other"):
        describe_edited(_node_affinity({"key": "kube-ovn/role", "operator": "Exists"}), nodes)


@pytest.mark.parametrize(
    ("edit", "expected"),
    [
        (_env("OVN_CENTRAL_MODE", "single"), "single replica"),
        (
            lambda item: _template(item)["containers"].extend({"name": name} for name in ("ovn-nb", "ovn-sb")),
            "separate containers ovn-nb and ovn-sb",
        ),
        (_env("NODE_IPS", ""), "empty NODE_IPS"),
        (_env("DB_CLUSTER_ADDR", "x"), "DB_CLUSTER_ADDR"),
        (lambda item: item["spec"].update(strategy={"type": "Recreate"}), "single replica"),
        (lambda item: _template(item).pop("hostNetwork"), "host network"),
        (
            lambda item: _template(item).update(
                volumes=[{"name": "config", "persistentVolumeClaim": {"claimName": ""}}]
            ),
            "single replica with its data on a volume",
        ),
        (
            lambda item: _template(item)["nodeSelector"].update(zone="a"),
            "exactly one label: .*kube-ovn/role=master, zone=a",
        ),
        (lambda item: _template(item).pop("nodeSelector"), "exactly one label(?!:)"),
        (_node_affinity({"key": "kube-ovn/role", "operator": "NotIn", "values": ["x"]}), "exactly one label(?!:)"),
    ],
)
def test_discovery_refuses_unsupported_installation(edit: Edit, expected: str) -> None:
    with pytest.raises(Refused, match=expected):
        describe_edited(edit)


@pytest.mark.parametrize(
    ("image", "release"),
    [
        ("docker.io/kubeovn/kube-ovn:v1.16.1", "v1.16.1"),
        ("registry.local:5000/kube-ovn:v1.15.10-arm64", "v1.15.10"),
        ("ghcr.io/cozystack/kubeovn:v1.15.9@sha256:abc", "v1.15.9"),
        ("registry.local:5000/kube-ovn", ""),
        ("kind.local/ovn-central:lab", ""),
    ],
)
def test_discovery_reads_kube_ovn_release_from_image_tag(image: str, release: str) -> None:
    assert describe_edited(_image(image)).release == release


def test_dual_stack_node_uses_address_family_of_node_ips() -> None:
    item = node(1)
    item["status"]["addresses"].append({"type": "InternalIP", "address": "fd00:0:0:0::1"})
    assert kube_objects.parse_node(item, ("fd00::1", "fd00::2")).address == "fd00::1"
    assert kube_objects.parse_node(item, ("10.0.0.1",)).address == "10.0.0.1"
    assert kube_objects.parse_node(item, ("fd00::9",)).address == "fd00:0:0:0::1"


def test_pod_parser_reads_environment_and_ready_time() -> None:
    result = kube_objects.parse_pod(pod(2), "ovn-central", kube_objects.parse_timestamp("2026-11-24T00:00:00Z") or 0.0)
    assert (result.node, result.ready, result.ready_since, result.template) == ("n2", True, 2.0, "abc")
    assert result.env == {"ENABLE_SSL": "false", "NODE_IPS": "10.0.0.1,10.0.0.2,10.0.0.3"}


@pytest.mark.parametrize(
    ("rolling", "replicas", "expected"),
    [
        ({"maxSurge": 0, "maxUnavailable": 1}, 3, (0, 1)),
        ({"maxSurge": "0%", "maxUnavailable": "100%"}, 3, (0, 3)),
        ({}, 3, (1, 0)),
        ({"maxSurge": "0%", "maxUnavailable": "25%"}, 3, (0, 1)),
    ],
)
def test_workload_parser_converts_rollout_limits_to_pod_counts(
    rolling: dict[str, Any], replicas: int, expected: tuple[int, int]
) -> None:
    strategy = {"type": "RollingUpdate", "rollingUpdate": rolling}
    result = kube_objects.parse_workload("Deployment", deployment(strategy=strategy, replicas=replicas), "ovn-central")
    assert (result.max_surge, result.max_unavailable) == expected


def _rollout_message(**status: int) -> str:
    item = deployment()
    item["status"] = {"observedGeneration": 4, **status}
    return kube_objects.rollout_status("Deployment", item).message


def test_rollout_status_matches_kubectl_messages() -> None:
    waiting = 'Waiting for deployment "ovn-central" rollout to finish: '
    assert _rollout_message(updatedReplicas=1) == f"{waiting}1 out of 3 new replicas have been updated..."
    assert _rollout_message(updatedReplicas=3, replicas=4) == f"{waiting}1 old replicas are pending termination..."
    assert _rollout_message(updatedReplicas=3, replicas=3, availableReplicas=2) == (
        f"{waiting}2 of 3 updated replicas are available..."
    )
    assert _rollout_message(updatedReplicas=3, replicas=3, availableReplicas=3) == (
        'deployment "ovn-central" successfully rolled out'
    )
    assert _rollout_message(observedGeneration=3) == "Waiting for deployment spec update to be observed..."


def test_shipped_rbac_roles_grant_exactly_required_permissions() -> None:
    yaml = pytest.importorskip("yaml", reason="PyYAML is missing: pip install 'ovnswap[kube]'")
    text = (ROOT / "ci" / "rbac.yaml").read_text(encoding="utf-8")
    granted: dict[str, set[permissions.Permission]] = {name: set() for name in permissions.PERMISSIONS_BY_ROLE}
    for item in yaml.safe_load_all(text):
        if item["kind"] not in ("Role", "ClusterRole") or item["metadata"]["name"] == "ovnswap-retire":
            continue
        for rule in item["rules"]:
            for resource in rule["resources"]:
                for verb in rule["verbs"]:
                    name = rule.get("resourceNames", [""])[0]
                    need = permissions.Permission(
                        verb, resource, rule["apiGroups"][0], name, item["kind"] == "ClusterRole"
                    )
                    granted[item["metadata"]["name"].removeprefix("ovnswap-")].add(need)
    granted["operate"] -= {permissions.Permission(*entry) for entry in EXPORT_ONLY_PERMISSIONS}
    assert granted == {name: set(needs) for name, needs in permissions.PERMISSIONS_BY_ROLE.items()}


@pytest.mark.parametrize("version", ["31.0.0", "36.0.2"])
def test_connect_rejects_outdated_kubernetes_client(
    version: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(api, "__version__", version)
    with pytest.raises(BadInput, match=version) as caught:
        api.connect(tmp_path / "none", "here")
    assert "kubernetes>=37" in caught.value.todo
