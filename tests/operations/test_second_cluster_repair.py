"""Tests of a repair whose node runs a second cluster."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import executors
from harness.cluster import ClusterView
from harness.cluster.spec import ClusterSpec
from harness.errors import StepFailed
from harness.operations.stop_control import RunControl, StopConditions
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import AwaitVoter
from harness.tape import Tape

pytestmark = pytest.mark.slow


def replace_cluster_id(view: ClusterView, cluster_id: str) -> ClusterView:
    reports = (replace(report, status=replace(report.status, cluster_id=cluster_id)) for report in view.reports)
    return replace(view, reports=tuple(reports))


def test_repair_takes_cluster_id_from_other_members_if_only_its_node_responds_at_first() -> None:
    with closing(executors.create("sim", ClusterSpec(members=3, versions=V1_17_6), tape=Tape())) as lab:
        healthy = lab.view()
    node = healthy.labelled()[0]
    alone = replace(healthy, reports=tuple(report for report in healthy.reports if report.node == node.name))
    plan = Plan("guarded", "repair", None, lookup.to_target(node), (AwaitVoter(node.name, node.address),))
    control = RunControl(plan, StopConditions(), print)

    assert control.before(1, replace_cluster_id(alone, "second")) == ""
    assert control.before(1, healthy) == ""
    with pytest.raises(StepFailed):
        control.before(1, replace_cluster_id(healthy, "second"))
