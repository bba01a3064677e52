"""Tests for rolling back a replacement during its rollout, when the pods belong to several ReplicaSets."""

import re
from contextlib import closing
from dataclasses import replace

import pytest

from harness import executors
from harness.cluster import CENTRAL, DATABASES, Database, health, rollout_order
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.run_record import RunRecord, upsert_record
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import AwaitVoter, Remove
from harness.runner.runner import run
from tests.support.messages import mentions
from tests.support.operations.backend_adapter import RECENT
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

A, B, C, D = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))


@pytest.fixture
def lab():
    with closing(executors.create("sim", ClusterSpec(members=3, spares=1, versions=RECENT))) as simulator:
        yield simulator


def build_replace_plan(lab, old, new):
    plan = build_plan(PlanRequest("guarded", "replace", old, new), lab.view(), lab.files)
    assert not plan.refusals
    return plan


def run_until(lab, plan, title):
    """Run the plan up to and including the first step with this title, then wait a minute."""
    run(lab, replace(plan, steps=plan.steps[: [step.title for step in plan.steps].index(title) + 1]))
    lab.sleep(60)


def set_image(lab, release):
    box = {"name": CENTRAL, "image": f"kubeovn/kube-ovn:{release}"}
    patch = {"spec": {"template": {"spec": {"containers": [box]}}}}
    lab.kube.store.patch("Deployment", "kube-system", CENTRAL, patch, manager="helm")
    lab.sleep(60)


def transfer_leadership_to(lab, node):
    for _ in range(10):
        if (leader := lab.view().leader(Database.NB)[0]) == node:
            return
        lab.move_leadership(Database.NB, leader)
        lab.sleep(10)
    raise AssertionError(f"{node} did not become the leader")


def members(lab):
    assert health.all_problems(lab.view()) == []
    return set(map(lab.view().name_at, health.all_member_hosts(lab.view())))


def test_rollback_makes_returning_node_voter_before_kick_despite_outdated_pod_template(lab):
    run_until(lab, build_replace_plan(lab, C, D), "scale ovn-central to 3")
    set_image(lab, "v1.17.5")
    back = build_replace_plan(lab, D, C)  # Regression: the forecast assumed two members and refused the plan.
    vote = next(n for n, step in enumerate(back.steps) if isinstance(step, AwaitVoter) and mentions(step.title, C))
    kick = next(n for n, step in enumerate(back.steps) if isinstance(step, Remove) and step.database.value == "nb")
    assert mentions(back.steps[kick].title, "172.18.0.6")
    assert vote < kick
    run(lab, back)
    assert members(lab) == {A, B, C}


def test_rollback_does_not_bootstrap_second_cluster_while_new_node_is_leader(lab, tmp_path, monkeypatch):
    """A pod of the old template would find no leader in its NODE_IPS and would bootstrap a second cluster."""
    operators, flags = Operators(lab, tmp_path, monkeypatch), ("--yes", "--no-write-probe")
    clusters = {(database, lab.view().cluster_id(database)) for database in DATABASES}
    operators.killed_at("roll pod 2 of 3", "apply", "replace", A, "--with", D, "--fewest-restarts", *flags)
    transfer_leadership_to(lab, D)
    undone = operators.type("abort", "--rollback", *flags)
    assert undone.exit_code == 0, undone.output
    assert members(lab) == {A, B, C}
    assert {(db, status.cluster_id) for db in DATABASES for _, status in lab.view().statuses(db)} == clusters


def test_plan_distinguishes_replica_sets_with_same_node_ips(lab):
    """Regression: the plan was always refused, because scaling down would have deleted a member's pod."""
    run_until(lab, build_replace_plan(lab, C, D), "scale ovn-central to 3")
    set_image(lab, "v1.17.5")
    run_until(lab, build_replace_plan(lab, D, C), "wait for kube-ovn-control-plane3 to become a voter")
    set_image(lab, "v1.17.4")
    run(lab, build_replace_plan(lab, D, C))
    assert members(lab) == {A, B, C}


def test_rollout_deletes_predicted_pod_if_outdated_pods_have_two_replica_sets(lab):
    run_until(lab, build_replace_plan(lab, C, D), "roll pod 2 of 3")
    set_image(lab, "v1.17.5")
    view = lab.view()
    central = view.workload(CENTRAL)
    outdated = rollout_order.outdated_pods(view, central)
    assert len({pod.template for pod in outdated}) == 2
    predicted = rollout_order.next_victim(view, central)
    assert not rollout_order.is_deleted_last(view, central, predicted.node)

    def deleted():
        return {pod.name for pod in outdated} - {pod.name for pod in lab.view().pods_of(CENTRAL) if pod.active}

    lab.resume(CENTRAL)
    assert lab.wait(deleted, 60, "the rollout to delete a pod") == {predicted.name}


def test_rollback_continues_after_repair_of_rejoined_node(lab, tmp_path, monkeypatch):
    operators, flags = Operators(lab, tmp_path, monkeypatch), ("--yes", "--no-write-probe")
    operators.killed_at("confirm NODE_IPS", "apply", "replace", C, "--with", D, *flags)
    operators.killed_at("clear the files", "abort", "--rollback", *flags)
    for kind in (FaultKind.WIPE, FaultKind.CRASH):
        lab.inject(Fault(kind, (C,)))
    lab.sleep(120)
    repaired = operators.type("apply", "repair", C, *flags)
    assert repaired.exit_code == 0, repaired.output
    undone = operators.type("abort", "--rollback", *flags)
    assert undone.exit_code == 0, undone.output
    assert members(lab) == {A, B, C}


@pytest.mark.parametrize(
    ("change", "later", "stays_open"),
    [
        (("replace", C, D), RunRecord("2", "repair", D), True),
        (("add", D), RunRecord("2", "repair", D), True),
        (("replace", C, D), RunRecord("2", "repair", C), False),
        (("remove", C), RunRecord("2", "repair", C), False),
        (("replace", C, D), RunRecord("2", "recover", C), True),
        (("replace", C, D), RunRecord("2", "recover", A, gone=(D,)), False),
        (("repair", C), RunRecord("2", "recover", C), False),
        (("replace", C, D), RunRecord("2", "remove", D), False),
    ],
)
def test_later_run_closes_unfinished_run_only_if_it_takes_over_same_change(change, later, stays_open):
    assert upsert_record([RunRecord("1", *change)], later)[0].is_open is stays_open


def test_resumed_run_pauses_rollout_again_after_external_unpause(lab, tmp_path, monkeypatch):
    operators, flags = Operators(lab, tmp_path, monkeypatch), ("--yes", "--no-write-probe")
    operators.killed_at("from sb", "apply", "replace", C, "--with", D, *flags)
    unpause = {"spec": {"paused": None}}
    operators.before("label_node", lambda: lab.kube.store.patch("Deployment", "kube-system", CENTRAL, unpause))
    assert re.search(r"generation.*: paused", operators.type("resume", *flags).output)
    assert lab.view().workload(CENTRAL).paused
