"""A repair leaves kube-ovn-monitor with the replicas that it had, also after an interruption."""

from contextlib import closing
from copy import deepcopy

import pytest

from ci.pinned import V1_17_6
from harness.cluster import Database, Workload
from harness.cluster.names import MONITOR
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.repair import repair
from harness.procedures.steps import ScaleMonitor
from tests.support.views import healthy

NODE = "kube-ovn-control-plane3"


@pytest.mark.parametrize(
    ("state", "replicas", "saved", "expected"),
    [
        ("damaged", 2, {}, [0, 2]),
        ("damaged", 0, {"replicas": 2}, [0, 2]),
        ("damaged", 0, {}, []),
        ("crashed", 0, {"replicas": 2}, [2]),
        ("crashed", 2, {}, []),
        ("repaired", 0, {"replicas": 2}, [2]),
    ],
)
def test_repair_restores_monitor_replicas(state: str, replicas: int, saved: dict, expected: list[int]) -> None:
    cluster = healthy(3)
    if state == "damaged":
        cluster.tell(Database.SB, NODE, storage="ovsdb error: inconsistent data")
    elif state == "crashed":
        cluster.crash(NODE)
    cluster.workloads[MONITOR] = Workload("Deployment", MONITOR, MONITOR, replicas, {}, 0, 0, 0, 0, saved=saved)
    steps = repair(cluster.view(), NODE).steps
    assert [step.replicas for step in steps if isinstance(step, ScaleMonitor)] == expected


def test_executor_saves_monitor_replicas_while_it_is_stopped() -> None:
    with closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6))) as lab:
        spec = deepcopy(lab.kube.store.get("Deployment", "kube-system", "kube-ovn-controller")["spec"])
        spec["selector"] = {"matchLabels": {"app": MONITOR}}
        spec["template"]["metadata"]["labels"] = {"app": MONITOR}
        item = {"kind": "Deployment", "metadata": {"name": MONITOR}, "spec": {**spec, "replicas": 2}}
        lab.kube.store.create("Deployment", "kube-system", item)
        lab.scale(MONITOR, 0)
        assert lab.view().workload(MONITOR).saved == {"replicas": 2}
        lab.scale(MONITOR, 2)
        assert lab.view().workload(MONITOR).saved == {}
