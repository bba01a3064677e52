"""Tests for the start script's leader-only write in the simulated cluster."""

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL, Database
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, ClusterSpec
from harness.lab import Lab
from harness.scenario import leader, move_leadership_away


@pytest.mark.parametrize(("value", "restarts"), [(CHART_V2_VERSION_COMPATIBILITY, True), ("", False)])
def test_ovn_version_compatibility_makes_pod_crash_if_node_ips_omits_nb_leader(value: str, restarts: bool) -> None:
    spec = ClusterSpec(versions=V1_16_2, version_compatibility=value)
    old, *_ = spec.node_names()
    with Lab("sim").closing(spec) as lab:
        assert leader(lab, Database.NB) == old
        lab.annotate_pod(lab.view().central_pod(old).name, "controller.kubernetes.io/pod-deletion-cost", "1000")
        lab.patch_rollout(CENTRAL, min_ready_seconds=30)
        lab.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(spec.addresses()[1:]))
        lab.sleep(3)
        lab.pause(CENTRAL)
        lab.sleep(60)
        (pod,) = (pod for pod in lab.view().pods_of(CENTRAL) if spec.address(old) not in pod.env["NODE_IPS"])
        assert (pod.restarts > 0, pod.ready) == (restarts, not restarts)

        move_leadership_away(lab, Database.NB, old)
        lab.wait(lambda: lab.view().central_pod(pod.node).ready, 120, "the pod to start")
