#!/usr/bin/env python3
"""Print the lab's Kube-OVN objects as one JSON list, for ``kubectl apply -f -``.

Names, labels, init containers, environment variables, probes, strategies and host paths match those of Kube-OVN, but
the containers use the lab's image. Release-specific settings come from the release's profile in fake_kube.
"""

import argparse
import json
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from fake_kube.kube_ovn import CENTRAL, workloads
from fake_kube.profile import KubeOvnProfile, kube_ovn_profile

type Object = dict[str, Any]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--image", required=True)
    parser.add_argument("--release", required=True)
    parser.add_argument("--kubernetes", required=True, help="the API server's version, such as 1.20")
    parser.add_argument("--node-ips", required=True, help="the value of NODE_IPS and OVN_DB_IPS")
    parser.add_argument("--namespace", default="kube-system")
    parser.add_argument("--placement", choices=("selector", "affinity"), help="default: as in the release's chart")
    parser.add_argument("--ssl", action="store_true", help="set ENABLE_SSL, using the keys in the kube-ovn-tls secret")
    parser.add_argument("--version-compatibility", default="", help="the value of OVN_VERSION_COMPATIBILITY")
    arguments = parser.parse_args()
    minor = int(arguments.kubernetes.split(".")[1].rstrip("+"))
    profile = kube_ovn_profile(arguments.release)
    items = objects(
        arguments.image,
        profile,
        minor,
        arguments.node_ips,
        arguments.placement,
        arguments.ssl,
        arguments.version_compatibility,
    )
    for item in items:
        for reference in (item["metadata"], *item.get("subjects", ())):  # Also set the namespace of RBAC subjects.
            reference["namespace"] = arguments.namespace
    json.dump({"apiVersion": "v1", "kind": "List", "items": items}, sys.stdout, indent=1)


def objects(
    image: str,
    profile: KubeOvnProfile,
    minor: int,
    node_ips: str,
    placement: str | None,
    ssl: bool = False,
    compatibility: str = "",
) -> list[Object]:
    """Return all objects. ``minor`` is the Kubernetes minor version, because DaemonSet surge requires 1.22."""
    manifests = workloads(
        profile,
        len(node_ips.split(",")),
        node_ips,
        placement=placement,
        image=image,
        version_compatibility=compatibility,
    )
    return [
        *permissions(),
        *(service(name, port) for name, port in (("nb", 6641), ("sb", 6642), ("northd", 6643))),
        *(mount_tls_secret(adapt_workload(item, minor), ssl) for item in manifests),
    ]


def adapt_workload(workload: Object, minor: int) -> Object:
    """Adapt a Kube-OVN workload to the lab, which replaces the database clients with a stub script."""
    spec = workload["spec"]["template"]["spec"]
    (container,) = spec["containers"]
    workload["apiVersion"] = "apps/v1"
    spec["serviceAccountName"] = "ovn-ovs"
    for each in (container, *spec.get("initContainers", ())):
        each["imagePullPolicy"] = "Never"
    if container["name"] == CENTRAL:
        container["securityContext"] = {"runAsUser": 0, "capabilities": {"add": ["SYS_NICE"]}}
        container["resources"] = {"requests": {"cpu": "10m", "memory": "64Mi"}}
        for volume in spec["volumes"]:
            volume["hostPath"]["type"] = "DirectoryOrCreate"
        return workload
    container["command"] = ["bash", "/kube-ovn/start-client.sh", "nb" if workload["kind"] == "Deployment" else "sb"]
    container["resources"] = {"requests": {"cpu": "10m", "memory": "16Mi"}}
    container["readinessProbe"].pop("httpGet", None)
    container["readinessProbe"]["exec"] = {"command": ["true"]}
    container.pop("volumeMounts", None)
    spec.pop("volumes", None)
    if workload["kind"] == "DaemonSet":
        spec["hostPID"] = True
        rolling = workload["spec"]["updateStrategy"].get("rollingUpdate")
        if rolling and minor < 22:
            workload["spec"]["updateStrategy"]["rollingUpdate"] = {"maxUnavailable": 1}
    return workload


def mount_tls_secret(workload: Object, ssl: bool) -> Object:
    """Mount the TLS secret. As in Kube-OVN, it is optional and always mounted, and ENABLE_SSL controls its use."""
    spec = workload["spec"]["template"]["spec"]
    (container,) = spec["containers"]
    enabled = next(item for item in container["env"] if item["name"] == "ENABLE_SSL")
    enabled["value"] = "true" if ssl else "false"
    container.setdefault("volumeMounts", []).append({"name": "kube-ovn-tls", "mountPath": "/var/run/tls"})
    spec.setdefault("volumes", []).append(
        {"name": "kube-ovn-tls", "secret": {"optional": True, "secretName": "kube-ovn-tls"}}
    )
    return workload


def permissions() -> list[Object]:
    """Return the RBAC objects for the leader checker, which labels its own pod."""
    rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "patch"]}]
    ref = {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "ovn-ovs"}
    binding = {"roleRef": ref, "subjects": [{"kind": "ServiceAccount", "name": "ovn-ovs"}]}
    rbac = "rbac.authorization.k8s.io/v1"
    return [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "ovn-ovs"}},
        {"apiVersion": rbac, "kind": "Role", "metadata": {"name": "ovn-ovs"}, "rules": rules},
        {"apiVersion": rbac, "kind": "RoleBinding", "metadata": {"name": "ovn-ovs"}, **binding},
    ]


def service(database: str, port: int) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": f"ovn-{database}"},
        "spec": {
            "type": "ClusterIP",
            "ports": [{"name": f"ovn-{database}", "protocol": "TCP", "port": port, "targetPort": port}],
            "selector": {"app": "ovn-central", f"ovn-{database}-leader": "true"},
        },
    }


if __name__ == "__main__":
    main()
