"""Tests for the finding that no ovn-northd can reach the leaders of both databases."""

from dataclasses import replace

import pytest

from harness.procedures.diagnosis.conditions import quorum
from tests.support.cli import ovnswap
from tests.support.diagnosis_cases import POSITIVE_CASES, THREE, with_pod_node_ips
from tests.support.messages import mentions
from tests.support.paths import TRANSCRIPTS_DIR
from tests.support.views import B, healthy

PAGE = TRANSCRIPTS_DIR / "page"


def test_missing_northd_is_not_reported_if_pod_environment_is_unknown() -> None:
    """The Deployment's NODE_IPS omits the leader, but a pod table does not show which list each pod started with."""
    inputs = [str(PAGE / name) for name in ("pods.txt", "nb.txt", "sb.txt")]
    result = ovnswap("status", *inputs, "--node-ips", "172.18.0.4,172.18.0.5")
    assert "HALFWAY" in result.stdout
    assert "no-northd" not in result.stdout


def test_advice_for_missing_northd_transfers_leader_that_fewer_pods_have_in_node_ips() -> None:
    view, _ = POSITIVE_CASES["no-northd"]()
    (finding,) = quorum.detect_missing_northd.detect(view)
    assert finding.databases == ("sb",)
    assert finding.todo.endswith("ovnsb_db.ctl cluster/failure-test transfer-leadership")
    assert "kube-ovn-control-plane3" in finding.todo, "the advice names the node that must not become the leader"


@pytest.mark.parametrize("is_rollout_paused", [True, False])
def test_advice_for_missing_northd_warns_only_if_quorum_loss_may_last(is_rollout_paused: bool) -> None:
    cluster = with_pod_node_ips(healthy(3).kube_ovn("v1.16.2"), THREE[:21], THREE[:21], THREE[11:])
    (finding,) = quorum.detect_missing_northd.detect(cluster.view())
    assert not mentions(finding.todo, "quorum")
    cluster.kill(B)
    view = cluster.view()
    view = replace(view, workloads=tuple(replace(workload, paused=is_rollout_paused) for workload in view.workloads))
    (finding,) = quorum.detect_missing_northd.detect(view)
    assert mentions(finding.todo, "quorum") is not is_rollout_paused
