"""Tests for the manifests of the kind lab, where they differ from the simulator's workloads that they are based on."""

from typing import Any

import pytest

from ci.kind import manifests
from fake_kube.kube_ovn import CENTRAL, CONTROLLER, OVS_DAEMONSET, workloads
from fake_kube.profile import kube_ovn_profile

IPS = "10.0.0.3,10.0.0.4,10.0.0.5"


def workload_specs(release: str, minor: int = 20, placement: str | None = None, *, ssl: bool = False) -> dict[str, Any]:
    all_objects = manifests.objects("image", kube_ovn_profile(release), minor, IPS, placement, ssl)
    return {
        item["metadata"]["name"]: item["spec"] for item in all_objects if item["kind"] in ("Deployment", "DaemonSet")
    }


@pytest.mark.parametrize(("name", "database"), [(CONTROLLER, "nb"), (OVS_DAEMONSET, "sb")])
def test_client_pod_runs_fake_client_and_mounts_only_tls_secret(name: str, database: str) -> None:
    spec = workload_specs("v1.13.15", ssl=True)[name]["template"]["spec"]
    (container,) = spec["containers"]
    assert container["command"] == ["bash", "/kube-ovn/start-client.sh", database]
    assert {"name": "ENABLE_SSL", "value": "true"} in container["env"]
    assert [volume["name"] for volume in spec["volumes"]] == ["kube-ovn-tls"]


def test_ovn_central_runs_start_script_with_host_path_volume() -> None:
    spec = workload_specs("v1.13.15")[CENTRAL]["template"]["spec"]
    (container,) = spec["containers"]
    assert (container["command"], container["image"]) == (["bash", "/kube-ovn/start-db.sh"], "image")
    assert [item["name"] for item in container["env"]][1] == "NODE_IPS"
    paths = {volume["hostPath"]["path"]: volume["name"] for volume in spec["volumes"] if "hostPath" in volume}
    mounts = {mount["name"]: mount["mountPath"] for mount in container["volumeMounts"]}
    assert mounts[paths["/etc/origin/ovn"]] == "/etc/ovn"


@pytest.mark.parametrize("release", ["v1.15.39", "v1.16.18", "v1.16.24", "v1.17.6"])
def test_ovn_central_has_probes_environment_and_placement_of_model(release: str) -> None:
    lab = workload_specs(release, minor=34)[CENTRAL]
    model = workloads(kube_ovn_profile(release), 3, IPS)[0]["spec"]
    assert (lab["replicas"], lab["strategy"]) == (model["replicas"], model["strategy"])
    lab_pod, model_pod = lab["template"]["spec"], model["template"]["spec"]
    for key in ("affinity", "nodeSelector", "terminationGracePeriodSeconds"):
        assert lab_pod[key] == model_pod[key], key
    for key in ("command", "env", "readinessProbe", "livenessProbe"):
        assert lab_pod["containers"][0][key] == model_pod["containers"][0][key], key


@pytest.mark.parametrize("placement", ["selector", "affinity"])
def test_placement_option_selects_node_selector_or_affinity(placement: str) -> None:
    pod = workload_specs("v1.13.15", placement=placement)[CENTRAL]["template"]["spec"]
    assert ("nodeAffinity" in pod["affinity"]) == (placement == "affinity")


def test_daemonset_uses_max_surge_only_if_kubernetes_supports_it() -> None:
    def rolling(release: str, minor: int) -> Any:
        return workload_specs(release, minor)[OVS_DAEMONSET]["updateStrategy"].get("rollingUpdate")

    assert rolling("v1.13.15", 20) == {"maxUnavailable": 1}
    assert rolling("v1.13.15", 29) == {"maxSurge": 1, "maxUnavailable": 0}
    assert rolling("v1.11.17", 29) is None
