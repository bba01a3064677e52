"""Tests for the detection of workloads with a command that the lab cannot simulate."""

from types import SimpleNamespace
from typing import Any

import pytest

from fake_kube.kube_ovn import render_chart
from fake_kube.objects import Object
from harness.emulator.workloads import describe_unknown_command
from harness.executors.kube.node_directory import pod_body
from harness.gate.controllers.controller import load_manifests
from tests.support.paths import ROOT

TOOL = {"name": "tool", "image": "example.org/tool:1", "command": ["/tool", "--restart"]}


def build_pod(container: Object, **fields: Any) -> Object:
    return {"kind": "Pod", "metadata": {"name": "a"}, "spec": {"containers": [TOOL | container], **fields}}


@pytest.mark.parametrize(
    ("container", "is_idle"),
    [
        ({"command": ["sleep", "900"]}, True),
        ({"command": [], "args": ["tail", "-f", "/dev/null"], "image": "alpine:3"}, True),
        ({"command": [], "args": ["tail", "-f", "/dev/null"]}, False),  # The image's entrypoint gets the arguments.
        ({"command": ["echo", "ready"]}, True),
        ({"command": ["kubectl", "drain", "a"]}, False),
        ({"command": ["sh", "-c", "echo '[]' | ovsdb-client transact tcp:ovn-nb:6641"]}, False),
        ({"command": ["sh", "-c", "$SCRIPT"]}, False),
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
def test_pod_is_exempt_only_if_idle(container: Object, is_idle: bool) -> None:
    pod = build_pod(container)
    pod["metadata"]["labels"] = {"app": "ovnswap-files"}
    assert (describe_unknown_command(pod) == "") is is_idle


@pytest.mark.parametrize("name", render_chart())
def test_kube_ovn_workload_is_exempt_until_it_gets_another_command(name: str) -> None:
    workload = render_chart()[name]
    pod = workload["spec"]["template"]["spec"]
    pod["initContainers"] = [{"name": "hostpath-init", "command": ["sh", "-c", "chown -R 65534: /etc/ovn"]}]
    assert describe_unknown_command(workload) == ""
    pod["initContainers"][0]["command"][-1] += "; rm /etc/ovn/ovnsb_db.db"
    assert "container hostpath-init" in describe_unknown_command(workload)


def test_update_is_reported_only_if_it_changes_command() -> None:
    previous = build_pod({})
    assert describe_unknown_command(build_pod({}, priority=1), previous) == ""
    assert describe_unknown_command(build_pod({"args": ["--now"]}), previous) != ""


@pytest.mark.parametrize("name", ["ovn-central", "kube-ovn-controller", "ovs-ovn"])
def test_simulated_container_is_reported_if_it_only_idles(name: str) -> None:
    workload = render_chart()[name]
    workload["spec"]["template"]["spec"]["containers"][0] |= {"command": ["sleep", "infinity"], "args": []}
    assert "sleep infinity" in describe_unknown_command(workload, render_chart()[name])


def test_start_script_is_reported_in_other_workload() -> None:
    workload = render_chart()["ovn-central"]
    workload["metadata"]["name"] = "second-database"
    assert "start-db.sh" in describe_unknown_command(workload)


def test_in_cluster_examples_are_exempt_unless_they_change_members() -> None:
    objects = load_manifests(ROOT / "examples" / "in-cluster")
    workloads = [item for item in objects if item["kind"] in ("CronJob", "Job")]
    exempt = [(item["kind"], not describe_unknown_command(item)) for item in workloads]
    assert sorted(exempt) == [("CronJob", True), ("CronJob", True), ("Job", False)]


def test_helper_pod_is_exempt() -> None:
    installation = SimpleNamespace(image="example.org/network:2")
    assert describe_unknown_command(pod_body("files", installation, {}, "a", "/etc/origin")) == ""
