"""Tests for the timeouts and the duration of a surging DaemonSet's rollout, in a plan and in its exported script."""

import subprocess
from functools import partial

import pytest

from harness.errors import StepFailed
from harness.export.script import required_functions
from harness.procedures.steps import RestartOutdated
from tests.support.messages import mentions
from tests.support.stub_executor import StubExecutor
from tests.support.views import D, healthy

STEP = RestartOutdated("ovs-ovn", at_once=40)
NODES = 2000


def build_cluster(**fields):
    """Return a cluster with one NotReady node, whose ovs-ovn pods are all outdated."""
    cluster = healthy(3, 1).put_node(D, ready=False).set_env("ovs-ovn", "OVN_DB_IPS", "10.0.0.1")
    counts = dict.fromkeys(("replicas", "current", "updated"), NODES)
    return cluster.put_workload("ovs-ovn", **{"strategy": "RollingUpdate", "max_surge": 1, **counts, **fields})


@pytest.mark.parametrize(
    ("fields", "batches"),
    [({}, 2000), ({"max_surge": 10}, 200), ({"max_surge": 0}, 50), ({"strategy": "OnDelete"}, 50)],
)
def test_duration_uses_batch_size_only_without_surge(fields, batches):
    view = build_cluster(**fields).view()
    assert STEP.seconds(view, view.workload("ovs-ovn")) == 30 * batches


@pytest.mark.parametrize("nodes", [60, pytest.param(NODES, marks=pytest.mark.slow)])
def test_wait_follows_daemonset_status_while_pods_are_cached(nodes):
    """The first status still counts every pod as updated, because the controller has not seen the new template."""
    cluster = build_cluster()
    executor = StubExecutor(cluster, still=True)

    def update_node(count):
        cluster.put_workload("ovs-ovn", updated=count)
        executor.at(30 * (count + 1), partial(update_node, count + 1))

    executor.at(30, partial(update_node, 1))
    for number in range(3):
        executor.at(30 * nodes, partial(cluster.put_pod, f"ovs-ovn-{number}", env={"OVN_DB_IPS": "10.0.0.1"}))
    STEP.act(executor, cluster.view())
    assert STEP.satisfied(executor.view())
    assert executor.mutations == []


@pytest.mark.parametrize("is_old_pod_ready", [True, False])
def test_stalled_rollout_suggests_deletion_only_of_ready_pod_on_notready_node(is_old_pod_ready):
    cluster = build_cluster().put_pod("ovs-ovn-3", ready=is_old_pod_ready)
    executor = StubExecutor(cluster, still=True)
    with pytest.raises(StepFailed) as failure:
        STEP.act(executor, cluster.view())
    assert mentions(failure.value.todo, "ovs-ovn-3") == is_old_pod_ready
    assert executor.mutations == []


@pytest.mark.parametrize(("stuck_pods", "code"), [pytest.param(0, 0, marks=pytest.mark.slow), (1990, 1)])
def test_script_waits_for_2000_nodes_unless_rollout_stalls(stuck_pods, code):
    """The stubs replace one pod every 30 s of virtual time."""
    script = f"""{required_functions(["await_daemonset"])}
now=0
sleep() {{ now=$((now + $1)); echo "$now"; }}
stale() {{ n=$(({NODES} - now / 30)); seq "$((n > {stuck_pods} ? n : {stuck_pods}))"; }}
await_daemonset ovs-ovn"""
    result = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False)
    polls = [int(line) for line in result.stdout.split()]
    assert result.returncode == code
    assert 0 <= polls[-1] - 30 * (NODES - stuck_pods) <= 900
    assert len(polls) < NODES / 5
