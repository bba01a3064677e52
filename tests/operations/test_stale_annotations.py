"""``kubectl rollout undo`` can bring back the annotation with a saved progress deadline, which must not be restored."""

import json
from contextlib import closing

import pytest

from harness.cluster import CENTRAL, Versions, rollouts, saved_fields
from harness.cluster.spec import ClusterSpec
from harness.procedures import guarded
from harness.tape import Tape
from tests.support.safety_rules.routes import Task, run_runbook, run_script, run_with_runner
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.views import names_of

pytestmark = pytest.mark.slow

A, B, C, D, E = names_of(5)
ROUTES = {"apply": run_with_runner, "script": run_script, "runbook": run_runbook}
ANNOTATION = saved_fields.ANNOTATIONS_BY_FIELD[saved_fields.PROGRESS_DEADLINE]
TWO_YEARS = 2 * 365 * 86400


@pytest.fixture
def lab():
    with closing(Lab(ClusterSpec(members=4, spares=1, versions=Versions((1, 34), "v1.15.24", "3.5.4")), Tape())) as lab:
        yield lab


def patch_central(lab, patch):
    lab.kube.store.patch("Deployment", "kube-system", CENTRAL, patch)


def read_deadline(lab):
    return lab.kube.store.get("Deployment", "kube-system", CENTRAL)["spec"]["progressDeadlineSeconds"]


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("deadline", [2400, TWO_YEARS], ids=["raised by hold", "kept by hold"])
def test_change_keeps_progress_deadline_despite_stale_annotation(lab, tmp_path, route, deadline):
    patch_central(
        lab, {"metadata": {"annotations": {ANNOTATION: "450"}}, "spec": {"progressDeadlineSeconds": deadline}}
    )
    lab.sleep(60)
    view = lab.view()
    plan = guarded.remove(view, D)
    assert ROUTES[route](Task(lab, plan, view, range(1, len(plan.steps) + 1), 3600.0, tmp_path))
    assert read_deadline(lab) == deadline


def test_view_has_saved_deadline_only_while_hold_overrides_it(lab):
    patch_central(lab, rollouts.build_hold_patch(450))
    assert rollouts.read_progress_deadline(lab.view().workload(CENTRAL)) == 450
    patch_central(lab, {"spec": {"minReadySeconds": 0, "progressDeadlineSeconds": 2400}})
    assert rollouts.read_progress_deadline(lab.view().workload(CENTRAL)) == 2400


def test_replicasets_count_available_pods_with_their_own_min_ready_seconds(lab):
    lab.patch_rollout(CENTRAL, min_ready_seconds=20)
    lab.sleep(60)
    lab.pause(CENTRAL)
    lab.set_env("Deployment", CENTRAL, "PROBE_INTERVAL", "90000")
    patch_central(lab, {"spec": {"paused": False, "minReadySeconds": 500}})
    lab.sleep(120)
    items = json.loads(run_command(lab, "kubectl get rs -n kube-system -l app=ovn-central -o json").out)["items"]
    counts = {
        item["spec"]["minReadySeconds"]: (item["status"]["readyReplicas"], item["status"].get("availableReplicas", 0))
        for item in items
    }
    assert counts == {20: (3, 3), 500: (1, 0)}
