"""Each setting that a plan relies on has a check."""

from collections.abc import Iterator
from contextlib import closing
from copy import deepcopy
from dataclasses import replace
from typing import Any

import pytest

from ci.pinned import V1_17_6
from harness.cluster import CENTRAL, installation, kube_objects
from harness.cluster.preflight import REFUSED, WARN
from harness.cluster.spec import ClusterSpec
from harness.errors import Refused
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import guarded
from harness.procedures.planning.assumptions import check_assumptions

CONTROLLER, DAEMONSET = "kube-ovn-controller", "ovs-ovn"
POD, CONTAINER = "spec.template.spec", "spec.template.spec.containers.0"
TERM = f"{POD}.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution.0"
OWNER = {"kind": "Configuration", "name": "kubeovn", "controller": True}
REFERENCE = [{"name": "OVN_DB_IPS", "valueFrom": {"configMapKeyRef": {"name": "ovn", "key": "ips"}}}]
SAVED_30 = {"ovnswap/previous-min-ready-seconds": "30"}


@pytest.fixture(scope="module")
def lab() -> Iterator[SimulatedExecutor]:
    with closing(SimulatedExecutor(ClusterSpec(spares=1, versions=V1_17_6))) as cluster:
        yield cluster


def edit_object(lab: SimulatedExecutor, name: str, edits: dict[str, Any]) -> dict[str, Any]:
    """Return a copy of the workload's object with values set at dotted paths. None deletes a field."""
    item = deepcopy(lab.kube.store.get(lab.view().workload(name).kind, "kube-system", name))
    for path, value in edits.items():
        *parents, key = path.split(".")
        parent = item
        for part in parents:
            parent = parent[int(part) if part.isdigit() else part]
        if value is None:
            del parent[key]
        else:
            parent[key] = value
    return item


@pytest.mark.parametrize(
    ("name", "edits", "expected"),
    [
        (CENTRAL, {}, None),
        (CENTRAL, {"spec.progressDeadlineSeconds": 30}, ("DEPLOYMENT", REFUSED)),
        (CENTRAL, {"spec.progressDeadlineSeconds": 31}, None),
        (CENTRAL, {f"{CONTAINER}.readinessProbe": None}, ("DEPLOYMENT", REFUSED)),
        (CENTRAL, {f"{POD}.affinity.podAntiAffinity": None}, ("DEPLOYMENT", REFUSED)),
        (CENTRAL, {f"{TERM}.labelSelector.matchLabels.app": "other"}, ("DEPLOYMENT", REFUSED)),
        (CENTRAL, {f"{POD}.affinity.podAntiAffinity": None, f"{CONTAINER}.ports": [{"containerPort": 6641}]}, None),
        (CENTRAL, {f"{CONTAINER}.readinessProbe": None, "spec.progressDeadlineSeconds": None}, None),
        (CENTRAL, {"spec.template.metadata.labels.app": "db", f"{TERM}.labelSelector": None}, ("DEPLOYMENT", REFUSED)),
        (CENTRAL, {"metadata.deletionTimestamp": "2026-01-01T00:00:00Z"}, ("DEPLOYMENT", REFUSED)),
        (CENTRAL, {"metadata.ownerReferences": [OWNER]}, ("DEPLOYMENT", WARN)),
        (CENTRAL, {"metadata.ownerReferences": [{**OWNER, "controller": False}]}, None),
        (CENTRAL, {"spec.paused": True}, ("RESTORE", WARN)),
        (CENTRAL, {"spec.minReadySeconds": 30}, ("RESTORE", WARN)),
        (CENTRAL, {"spec.minReadySeconds": 30, "metadata.annotations": SAVED_30}, None),
        (CENTRAL, {"spec.minReadySeconds": 30, "spec.paused": True}, None),
        (CONTROLLER, {"spec.paused": True}, ("CLIENTS", REFUSED)),
        (CONTROLLER, {"spec.template.metadata.labels.app": None}, ("CLIENTS", REFUSED)),
        (CONTROLLER, {f"{CONTAINER}.env": REFERENCE}, ("CLIENTS", REFUSED)),
        (DAEMONSET, {f"{CONTAINER}.env": REFERENCE}, ("CLIENTS", WARN)),
        (DAEMONSET, {"metadata.ownerReferences": [OWNER]}, ("CLIENTS", WARN)),
    ],
)
def test_plan_checks_workload_setting(
    lab: SimulatedExecutor, name: str, edits: dict[str, Any], expected: tuple[str, str] | None
) -> None:
    view = lab.view()
    edited = kube_objects.parse_workload(view.workload(name).kind, edit_object(lab, name, edits), name)
    workloads = tuple(edited if workload.name == name else workload for workload in view.workloads)
    plan = guarded.add(view, "kube-ovn-control-plane4")
    checks = check_assumptions(replace(view, workloads=workloads), plan)
    assert [(check.id, check.verdict) for check in checks] == ([expected] if expected else [])
    for verb in ("repair", "recover"):
        assert not check_assumptions(replace(view, workloads=workloads), replace(plan, verb=verb))


@pytest.mark.parametrize("field", ["subPath", "subPathExpr"])
def test_database_volume_with_sub_path_is_refused(lab: SimulatedExecutor, field: str) -> None:
    with pytest.raises(Refused):
        installation.parse_installation(
            edit_object(lab, CENTRAL, {f"{CONTAINER}.volumeMounts.1.{field}": "db"}), [], ""
        )
