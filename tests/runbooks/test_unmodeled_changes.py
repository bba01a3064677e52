"""Tests for version changes, commands for other applications, and waits for the removal of a database."""

import json
import shlex
from contextlib import closing
from copy import deepcopy
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness import executors
from harness.cluster.spec import ClusterSpec
from harness.emulator.workloads import targets_absent_application, watch_image_changes
from harness.executors.sim.executor import SimulatedExecutor
from harness.runbooks.execution.script_run import run_script
from harness.runbooks.unreached import Effect, find_effects
from harness.shell.cmdline.effects import find_other_workloads
from tests.support import helm
from tests.support.cli import ovnswap
from tests.support.views import healthy

K = "kubectl -n kube-system"


@pytest.mark.parametrize(
    ("arguments", "target"),
    [
        ("kubeovn/kube-ovn --version=1.14.50", "--kube-ovn v1.14.50"),
        ("kubeovn/kube-ovn --version ^1.14", "^1.14"),
        ("./kube-ovn-v1.15.3.tgz", "v1.15.3"),
        ("oci://mirror/kube-ovn:1.15.3", "1.15.3"),
        ("kubeovn/kube-ovn --set-string a=b,global.images.kubeovn.tag=dev", "dev"),
        ("kubeovn/kube-ovn --set global.registry.address=mirror.example", "mirror.example"),
        ("kubeovn/kube-ovn --set global.images.kubeovn.tag=", '""'),
        ("kubeovn/kube-ovn-v2 --set central.image.tag=v1.15.3", "v1.15.3"),
        ("""kubeovn/kube-ovn --set-json 'global.images={"kubeovn": {"tag": "v1.15.3"}}'""", "v1.15.3"),
        ("kubeovn/kube-ovn --version 1.14.5 --set global.images.kubeovn.tag=v1.14.5-arm", ""),
        ("kubeovn/kube-ovn --set MASTER_NODES=10.1.15.3 --set image.pullPolicy=Always", ""),
    ],
)
def test_chart_change_names_other_version(arguments: str, target: str) -> None:
    chart, *options = shlex.split(arguments)
    view = healthy(3).view()
    view = replace(view, versions=replace(view.versions, kube_ovn="v1.14.5"))
    description = str(helm.read(options, chart=chart).describe_unsimulated(view))
    assert target in description
    assert bool(description) is bool(target)


def test_unreached_version_change_counts_as_destructive() -> None:
    assert find_effects(f"{K} set image ds/ovs-ovn openvswitch=$IMAGE") == {Effect.CHANGES_VERSION}


def test_image_watch_reports_recreated_workload_and_patched_pod() -> None:
    with closing(executors.create("sim", ClusterSpec(versions=V1_13_OVS_3_1))) as cluster:
        assert isinstance(cluster, SimulatedExecutor)
        store, reports = cluster.kube.store, list[str]()
        watch_image_changes(cluster.kube, reports.append)
        cluster.set_env("Deployment", "kube-ovn-controller", "OVN_DB_IPS", "172.18.0.3")
        cluster.sleep(30)
        assert reports == []

        pod = cluster.kube.pods_of("ovs")[0].name
        store.patch("Pod", "kube-system", pod, {"spec": {"containers": [{"name": "openvswitch", "image": "a:1"}]}})
        workload = deepcopy(store.get("Deployment", "kube-system", "kube-ovn-controller"))
        store.delete("Deployment", "kube-system", "kube-ovn-controller")
        workload["metadata"] = {"name": "kube-ovn-controller"}
        workload["spec"]["template"]["spec"]["containers"][0]["image"] = "b:2"
        store.create("Deployment", "kube-system", workload)
        cluster.sleep(30)
    assert len(reports) == 2
    assert f"pod/{pod} to a:1" in reports[0]
    assert "deployment/kube-ovn-controller to b:2" in reports[1]


@pytest.mark.parametrize(
    ("command", "is_other"),
    [
        ("-n web rollout undo deployments.apps/shop", True),
        ("delete pod -l k8s-app=kube-dns", True),
        ("wait pod shop-7d9c4-x2x9q db-0 --for=condition=Ready", True),
        ("label deploy shop tier=web old-", True),
        ("rollout restart deploy", False),
        ("rollout restart deploy shop ovn-central", False),
        ("delete pod -l component=network", False),
        ("delete pod -l app!=shop", False),
        ("delete pod Running", False),
        ("delete deploy shop --all", False),
        ("delete node worker-1", False),
        ("scale deploy/<name> --replicas=0", False),
        ("set env deploy/sidecar OVN_DB_IPS=10.0.0.1", False),
    ],
)
def test_other_workloads_are_recognized_only_if_certain(command: str, is_other: bool) -> None:
    assert (find_other_workloads(shlex.split(command)) is not None) is is_other


def test_lab_does_not_ignore_node_name_used_as_pod_name() -> None:
    spec = ClusterSpec(members=1, spares=0, nodes=(("master-1", "10.0.0.1"),), versions=V1_13_OVS_3_1)
    with closing(executors.create("sim", spec)) as cluster:
        assert isinstance(cluster, SimulatedExecutor)
        assert targets_absent_application(cluster.kube, ["delete", "pod", "redis-1"])
        assert not targets_absent_application(cluster.kube, ["delete", "pod", "master-1"])


def build_leave_commands(pod: str, *, leaves: bool = True) -> list[str]:
    commands = list[str]()
    for database, schema in (("nb", "OVN_Northbound"), ("sb", "OVN_Southbound")):
        prefix = f"/var/run/ovn/ovn{database}_db"
        if leaves:
            commands.append(f"{K} exec {pod} -- ovn-appctl -t {prefix}.ctl cluster/leave {schema}")
        commands.append(f"{K} exec {pod} -- ovsdb-client --timeout=20 wait unix:{prefix}.sock {schema} removed")
    return commands


@pytest.mark.parametrize("waits", [True, False])
def test_wait_for_removal_confirms_leave(tmp_path: Path, waits: bool) -> None:
    commands = [command for command in build_leave_commands("<POD>") if waits or "cluster/leave" in command]
    (tmp_path / "a.md").write_text("\n".join(["```", *commands, "kubectl label node <node> kube-ovn/role-", "```"]))
    report = json.loads(ovnswap("lint", str(tmp_path / "a.md"), "-o", "json").stdout)
    assert ("KICK-UNCONFIRMED" in {finding["rule"] for finding in report["findings"]}) is not waits


@pytest.mark.parametrize("leaves", [True, False])
def test_lab_waits_until_server_has_left(tmp_path: Path, leaves: bool) -> None:
    commands = build_leave_commands("$pod", leaves=leaves)
    pod = f"pod=$({K} get pod -l app=ovn-central -o name | tail -n 1)"
    (tmp_path / "a.sh").write_text("\n".join(["#!/bin/bash", "set -e", pod, *commands]))
    run = run_script(tmp_path / "a.sh", ClusterSpec(versions=V1_13_OVS_3_1))
    assert (run.code == 0, len(run.changes), run.refused) == (leaves, 2 * leaves, ())
