"""Check that kube-ovn-controller restarts after the last leader change, in the releases that need it."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from harness import executors
from harness.cluster import ClusterView, Database, Versions
from harness.cluster.names import CONTROLLER
from harness.cluster.spec import ClusterSpec
from harness.procedures import guarded, steps
from harness.procedures.plan import Plan
from harness.procedures.planning.saved_plans import reuse_saved_plan
from harness.procedures.repair import repair
from harness.runner import run
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)
RESTART = steps.RestartWriter(CONTROLLER)


@pytest.mark.slow
@pytest.mark.parametrize(
    "build_plan",
    [
        lambda view, names: guarded.add(view, names[4]),
        lambda view, names: guarded.remove(view, names[0]),
        lambda view, names: guarded.replace(view, names[0], names[4]),
    ],
    ids=["add", "remove", "replace"],
)
def test_controller_pods_are_newer_than_every_server(
    build_plan: Callable[[ClusterView, tuple[str, ...]], Plan],
) -> None:
    spec = ClusterSpec(4, 1, Versions((1, 33), "v1.16.5", "3.5"))
    lab = executors.create("sim", spec)
    run(lab, build_plan(lab.view(), spec.node_names()))
    view = lab.view()
    last_server = max(pod.ready_since for pod in view.pods_of("ovn-central") if pod.active)
    controllers = [pod for pod in view.pods_of(CONTROLLER) if pod.active]
    assert controllers
    assert all(pod.ready and pod.ready_since > last_server for pod in controllers)


@pytest.mark.parametrize(("release", "restarts"), [("v1.16.2", 0), ("v1.16.4", 1), ("v1.16.7", 1), ("v1.16.8", 0)])
def test_only_affected_releases_get_extra_restart(release: str, restarts: int) -> None:
    assert guarded.add(healthy(3, 1).kube_ovn(release).view(), D).steps.count(RESTART) == restarts
    damaged = healthy(3).kube_ovn(release).ghost(Database.NB, C).view()
    assert repair(damaged, C, lambda node: None).steps.count(RESTART) == restarts


def test_no_extra_restart_if_new_addresses_restart_controller() -> None:
    assert RESTART not in guarded.replace(healthy(3, 1).kube_ovn("v1.16.6").view(), C, D).steps


def test_saved_plan_without_restart_keeps_its_steps() -> None:
    view = healthy(3, 1).kube_ovn("v1.16.6").view()
    plan = guarded.add(view, D)
    position = plan.steps.index(RESTART)
    saved = replace(plan, steps=(*plan.steps[:position], *plan.steps[position + 2 :]))
    assert reuse_saved_plan(saved, plan, view).digest == saved.digest
