"""Tests for plans and steps in rare cluster states. Each one detects a mutant that other tests missed."""

from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, Database, health
from harness.cluster.preflight import REFUSED, Check
from harness.errors import NothingToDo
from harness.procedures.advice import direct_fixes
from harness.procedures.advice.search import RemedyFinder, diagnose
from harness.procedures.planning.order import model, search, to_steps
from harness.procedures.recovery.missing_copies import APPLY_EXPLANATION
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.rules.others_healthy import check_restart_keeps_quorum
from harness.procedures.rules.queries import find_healthy_server
from harness.procedures.rules.repair_healthy import check_removal_keeps_quorum
from harness.procedures.steps import ClearFiles, RemoveStale, StopCentral, kubectl_ko
from harness.procedures.steps.projection import with_central_pods
from tests.support.cluster_descriptions import AT, build_cluster


def plan(cluster, *arguments):
    built = build_cluster(cluster)
    return build_plan(PlanRequest("guarded", *arguments), built.view, built.files)


@pytest.mark.parametrize(("release", "is_found"), [("v1.15.9", True), ("v1.16.2", False)])
def test_only_newer_kubectl_ko_requires_ready_northd_pod(release, is_found):
    view = build_cluster(f"3, kube-ovn {release}, unready c").view
    leads = {"a": ("nb", "sb"), "b": (), "c": ("northd",)}
    labels = {node: {kubectl_ko.leader_label(what): "true" for what in led} for node, led in leads.items()}
    view = with_central_pods(view, (replace(pod, labels=labels[pod.node]) for pod in view.pods_of(CENTRAL)))
    assert (kubectl_ko.find_leader_pod(view, Database.NB) is not None) is is_found


def test_addition_does_not_clear_files_of_member_without_pod():
    built = plan("3, labelled d, replicas 4, joined both d", "add", "d")
    assert built.steps
    assert not [step for step in built.steps if isinstance(step, ClearFiles)]


def test_adding_existing_member_has_nothing_to_do_despite_outdated_ovs_pod_on_dead_node():
    built = build_cluster("3, dead d")
    pods = (replace(pod, env={"OVN_DB_IPS": AT["a"]}) if pod.node == "d" else pod for pod in built.view.pods)
    view = replace(built.view, pods=tuple(pods))
    assert view != built.view
    with pytest.raises(NothingToDo):
        build_plan(PlanRequest("guarded", "add", "c"), view, built.files)


def test_step_order_does_not_reuse_node_ips_of_pods_with_other_outdated_settings():
    view = build_cluster("3, held ab").view
    behind = with_central_pods(view, (replace(pod, behind=True) for pod in view.pods_of(CENTRAL)))
    lists = [to_steps.choose_order(item, (AT["a"], AT["b"])).change.earlier_node_ips for item in (view, behind)]
    assert lists == [{0b011, 0b111}, {0b011}]


def test_step_order_does_not_reuse_node_ips_that_starts_with_non_member():
    order = to_steps.choose_order(build_cluster("3, node-ips dabc").view, (AT["a"], AT["b"]))
    assert [order.node_ips_by_mask[item] for item in order.change.earlier_node_ips] == [(AT["a"], AT["b"], AT["c"])]


def test_server_unaware_of_its_kick_is_not_healthy():
    before, view = build_cluster("3").view, build_cluster("3, kicked nb c").view
    reports = (before.report(item.database, "c") if item.node == "c" else item for item in view.reports)
    assert find_healthy_server(before, Database.NB, AT["c"]) is not None
    assert find_healthy_server(replace(view, reports=tuple(reports)), Database.NB, AT["c"]) is None


def test_advice_suggests_reconcile_for_unknown_address_in_node_ips():
    built = build_cluster("3, node-ips abcg")
    remedy = RemedyFinder(built.view, built.files).add_remedy(Check("HALFWAY", REFUSED, "listed", hosts=(AT["g"],)))
    assert remedy.todo.startswith(direct_fixes.RECONCILE_ADVICE)


def test_restart_of_non_member_is_allowed_without_quorum():
    view = build_cluster("3, down both bc").view
    assert check_restart_keeps_quorum(view, AT["a"]) is not None
    assert check_restart_keeps_quorum(view, AT["d"]) is None


def test_plan_is_refused_if_search_finds_no_order(monkeypatch):
    monkeypatch.setattr(
        to_steps,
        "find_best_order",
        lambda _: search.SearchResult((), model.OrderCost(), search.MAX_STATES),
    )
    assert [check.id for check in plan("3", "add", "d").refusals] == ["NO-ORDER"]


def test_repair_removes_stale_member_after_stopping_ovn_central():
    built = build_cluster("3, kicked sb c, ghost nb c, down nb c")
    steps = build_plan(PlanRequest("guarded", "repair", "c", accept_stall=True), built.view, built.files).steps
    stop = next(number for number, step in enumerate(steps) if isinstance(step, StopCentral))
    assert [step.database for step in steps[stop:] if isinstance(step, RemoveStale)] == [Database.NB]


def test_removal_quorum_check_excludes_member_without_leader():
    view = build_cluster("3").view
    gone = [entry for entry in health.members(view, Database.NB) if AT["c"] in entry.address]
    assert check_removal_keeps_quorum(view, Database.NB, gone) is None
    lost = view.report(Database.NB, "b")
    reports = (
        replace(item, status=replace(item.status, leader="unknown")) if item is lost else item for item in view.reports
    )
    assert "1 of the 2" in check_removal_keeps_quorum(replace(view, reports=tuple(reports)), Database.NB, gone).seen


def test_advice_suggests_apply_if_files_were_not_inspected():
    built = build_cluster("3, crashing bc, no-leader both, files-unseen")
    assert APPLY_EXPLANATION in diagnose(built.view)[0].todo
