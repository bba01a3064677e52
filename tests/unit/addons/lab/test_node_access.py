"""Tests for the detection of workloads that can act on their node."""

from __future__ import annotations

from typing import Any

import pytest

from fake_kube.kube_ovn import render_chart
from fake_kube.objects import Object
from harness.addons.controllers.manifests import load_manifests
from harness.addons.lab.kube.node_access import describe_node_access
from tests.support.paths import ROOT

PRIVILEGED = {"securityContext": {"privileged": True}}
TOOL = {"name": "tool", "image": "example.org/tool:1", "command": ["/tool", "--restart"]}


def build_pod(container: Object, **fields: Any) -> Object:
    return {"kind": "Pod", "metadata": {"name": "a"}, "spec": {"containers": [TOOL | container], **fields}}


def build_mounting_pod(path: str, **mount: Any) -> Object:
    volumes = [{"name": "host", "hostPath": {"path": path}}]
    return build_pod({"volumeMounts": [{"name": "host", "mountPath": "/mnt", **mount}]}, volumes=volumes)


def add_capability(name: str) -> Object:
    return {"securityContext": {"capabilities": {"add": [name]}}}


@pytest.mark.parametrize(
    ("pod", "access"),
    [
        (build_pod(PRIVILEGED), "is privileged"),
        (build_pod({}, hostPID=True), "uses hostPID"),
        (build_pod(add_capability("CAP_SYS_BOOT")), "capability SYS_BOOT"),
        (build_pod(add_capability("ALL")), "capability ALL"),
        (build_pod(add_capability("NET_ADMIN"), hostNetwork=True), "capability NET_ADMIN"),
        (build_mounting_pod("/etc/origin/ovn"), "hostPath /etc/origin/ovn"),
        (build_mounting_pod("/var/run/dbus/", readOnly=True), "hostPath /var/run/dbus"),
        (build_mounting_pod("/data/docker.sock", readOnly=True), "hostPath /data/docker.sock"),
        (build_mounting_pod("/", readOnly=True), "hostPath /"),
        (build_pod({}, initContainers=[TOOL | PRIVILEGED | {"name": "first"}]), "container first"),
        (build_pod({}, hostNetwork=True), ""),
        (build_pod(add_capability("NET_ADMIN")), ""),
        (build_pod(add_capability("NET_RAW"), hostNetwork=True), ""),
        (build_mounting_pod("/etc/origin/ovn", readOnly=True), ""),
        (build_pod({}, volumes=[{"name": "unused", "hostPath": {"path": "/"}}]), ""),
    ],
)
def test_pod_is_reported_only_if_it_has_node_access(pod: Object, access: str) -> None:
    description = describe_node_access(pod)
    assert access in description
    assert bool(description) is bool(access)


@pytest.mark.parametrize(
    ("container", "is_idle"),
    [
        ({"command": ["sleep", "900"]}, True),
        ({"command": [], "args": ["tail", "-f", "/dev/null"]}, True),
        ({"command": ["/bin/bash", "-c", "--"], "args": ["while true; do sleep 30; done >/dev/null 2>&1"]}, True),
        ({"command": ["bash"], "stdin": True}, True),
        ({"command": [], "image": "mirror:5000/library/busybox:1.36"}, True),
        ({"command": []}, False),
        ({"command": ["sh", "/scripts/patch.sh"]}, False),
        ({"command": ["sh", "-c", "sleep 5 && poweroff"]}, False),
        ({"command": ["sh", "-c", "sleep 5\npoweroff"]}, False),
        ({"command": ["sh", "-c", "echo o > /proc/sysrq-trigger"]}, False),
        ({"command": ["sh", "-c", "echo $(poweroff)"]}, False),
        ({"command": ["/kube-ovn/start-db.sh"]}, False),
        ({"command": ["sleep", "9"], "lifecycle": {"preStop": {"exec": {"command": ["poweroff"]}}}}, False),
        ({"command": ["sleep", "9"], "startupProbe": {"exec": {"command": ["poweroff"]}}}, False),
    ],
)
def test_privileged_pod_is_exempt_only_if_idle(container: Object, is_idle: bool) -> None:
    pod = build_pod(PRIVILEGED | container)
    pod["metadata"]["labels"] = {"app": "ovnswap-files"}
    assert (describe_node_access(pod) == "") is is_idle


@pytest.mark.parametrize("name", render_chart())
def test_kube_ovn_workload_is_exempt_until_it_gets_another_command(name: str) -> None:
    workload = render_chart()[name]
    pod = workload["spec"]["template"]["spec"]
    pod["hostPID"] = True
    pod["initContainers"] = [{"name": "hostpath-init", "command": ["sh", "-c", "chown -R 65534: /etc/ovn"]}]
    assert describe_node_access(workload) == ""
    pod["initContainers"][0]["command"][-1] += "; rm /etc/ovn/ovnsb_db.db"
    assert "container hostpath-init" in describe_node_access(workload)


def test_update_is_reported_only_if_it_changes_command() -> None:
    previous = build_pod(PRIVILEGED)
    assert describe_node_access(build_pod(PRIVILEGED, priority=1), previous) == ""
    assert describe_node_access(build_pod(PRIVILEGED | {"args": ["--now"]}), previous) != ""


def test_in_cluster_examples_are_exempt() -> None:
    objects = load_manifests(ROOT / "examples" / "in-cluster")
    assert {describe_node_access(item) for item in objects} == {""}
