"""Tests for duration estimates and rehearsals of clusters that have optional client workloads."""

import re
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster import ClusterView
from harness.cluster.spec import EXTRA_WORKLOADS, ClusterSpec, with_installation
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import guarded
from harness.rehearsal.durations import estimate_durations
from harness.report.plan_text import plan_lines
from tests.support.cli import OLD_NODE, TEXT, ovnswap
from tests.support.views import healthy

pytestmark = pytest.mark.slow

IC, DPDK = EXTRA_WORKLOADS


def cluster(*names: str, dpdk_nodes: int = 0) -> ClusterView:
    """Return a view of three members with only the named optional workloads."""
    builder = healthy(3, extra_workloads=True)
    builder.workloads = {
        name: workload for name, workload in builder.workloads.items() if name in names or name not in EXTRA_WORKLOADS
    }
    if dpdk_nodes:
        builder.put_workload(DPDK, replicas=dpdk_nodes, current=dpdk_nodes)
    return builder.view()


@pytest.mark.parametrize("names", [(), (IC,), (DPDK,), (IC, DPDK)], ids=lambda names: "+".join(names) or "none")
def test_every_step_has_duration_estimate(names: tuple[str, ...]) -> None:
    view = cluster(*names)
    plan = guarded.remove(view, OLD_NODE)
    assert len(estimate_durations(plan, view).seconds) == len(plan.steps) == 25 + 2 * (IC in names)


def test_duration_does_not_depend_on_number_of_dpdk_nodes() -> None:
    few, many = (cluster(DPDK, dpdk_nodes=nodes) for nodes in (1, 40))
    assert (
        estimate_durations(guarded.remove(many, OLD_NODE), many).total
        == estimate_durations(guarded.remove(few, OLD_NODE), few).total
    )


def test_plan_text_explains_missing_durations() -> None:
    view = cluster(IC)
    unknown_workload = replace(
        next(workload for workload in view.workloads if workload.name == IC), name="our-exporter"
    )
    view = replace(view, workloads=(*view.workloads, unknown_workload))
    plan = guarded.remove(view, OLD_NODE)
    times = estimate_durations(plan, view)
    assert not times.seconds
    text = " ".join("\n".join(map(str, plan_lines(plan, plan.forecast(view), durations=times))).split())
    assert " ".join(times.unavailable_reason.split()) in text
    assert "our-exporter" in times.unavailable_reason


def test_lab_copies_optional_workloads_of_cluster() -> None:
    spec = with_installation(ClusterSpec(members=3, versions=V1_13_OVS_3_1), cluster(DPDK))
    lab = SimulatedExecutor(spec)
    assert {IC, DPDK} & {workload.name for workload in lab.view().workloads} == {DPDK}


def test_rehearse_uses_ovs_version_of_kube_ovn_release() -> None:
    options = ("--kube-ovn", "v1.16.2", "--runs", "1")
    result = ovnswap("rehearse", "remove", OLD_NODE, *TEXT[1::2], *options)
    assert re.search(r"OVS is 3\.5\b.*Kube-OVN v1\.16\.2", result.stderr)
