"""Tests for plan.sh on a cluster that sets OVN_VERSION_COMPATIBILITY."""

from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster import CENTRAL, Database
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, ClusterSpec
from harness.export.script import render_script
from harness.procedures.request import PlanRequest, build_plan
from harness.tape import Tape
from tests.support.truth.lab import Lab
from tests.support.truth.plan_script import run

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(spares=1, versions=V1_16_2, version_compatibility=CHART_V2_VERSION_COMPATIBILITY)


@pytest.mark.parametrize("verb", ["replace", "remove"])
def test_script_removes_nb_leader_without_container_restarts(verb: str, tmp_path: Path) -> None:
    lab = Lab(SPEC, Tape(seed=3))
    lab.sleep(60.0)
    view = lab.view()
    old, _ = view.leader(Database.NB)
    plan = build_plan(PlanRequest("guarded", verb, old, SPEC.node_names()[-1]), view, lab.files)
    run(lab, render_script(plan, plan.forecast(view), view), tmp_path)
    assert SPEC.address(old) not in lab.view().node_ips
    assert not any(pod.restarts for pod in lab.view().pods_of(CENTRAL))
