"""Tests for the evidence that a listed non-member does not have the only copy."""

from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, DATABASES, ClusterView, DatabaseCopy, NodeFiles
from harness.cluster.run_record import DONE, KICKED, NO_EFFECT, STARTED, RunRecord
from harness.procedures import diagnosis, guarded
from harness.procedures.advice.search import build_plan_with_remedies, diagnose
from harness.procedures.request import PlanRequest, build_plan
from tests.support.diagnosis_cases import give_up_files, kicked
from tests.support.views import Cluster, healthy, names_of

A, B, C, D = names_of(4)


def without_down_node(members: int = 3) -> Cluster:
    cluster = healthy(members).kill(C)
    for database in DATABASES:
        cluster.raft[database].remove(cluster.address(C))
    return cluster


def is_suspected(view: ClusterView) -> bool:
    return "second-cluster" in {check.id for check in diagnosis.findings(view)}


@pytest.mark.parametrize("members", [3, 4, 5])
def test_single_unread_node_may_have_only_copy_in_cluster_of_any_size(members: int) -> None:
    assert is_suspected(without_down_node(members).view())
    assert not is_suspected(healthy(members).kill(C).view())


@pytest.mark.parametrize(
    ("runs", "expected"),
    [
        ([RunRecord("1", "remove", C, effect=KICKED)], False),
        ([RunRecord("1", "replace", D, C, effect=STARTED)], False),
        ([RunRecord("1", "remove", C, effect=KICKED, state=DONE)], False),
        ([RunRecord("1", "remove", C, effect=NO_EFFECT)], True),
        ([RunRecord("1", "remove", B, effect=STARTED)], True),
        ([RunRecord("1", "remove", C, state=DONE), RunRecord("2", "add", C, state=DONE)], True),
    ],
)
def test_only_run_that_left_node_outside_cluster_explains_it(runs: list[RunRecord], expected: bool) -> None:
    assert is_suspected(replace(without_down_node().view(), runs=tuple(runs))) == expected


@pytest.mark.parametrize(("ready_since", "expected"), [((100, 100), False), ((100, 1100), True), ((970, 970), True)])
def test_only_majority_that_stayed_ready_rules_out_node(ready_since: tuple[int, int], expected: bool) -> None:
    cluster = without_down_node()
    cluster.put_pod(cluster.pod_on(C).name, created=0.0, unready_since=1000.0)
    for node, since in zip((A, B), ready_since, strict=True):
        cluster.put_pod(cluster.pod_on(node).name, ready_since=since)
    assert is_suspected(cluster.view()) == expected


@pytest.mark.parametrize("members", [3, 4, 5])
@pytest.mark.parametrize("has_pod", [False, True])
def test_unread_ready_node_blocks_its_replacement_until_its_copy_is_given_up(members: int, has_pod: bool) -> None:
    view, spare = kicked(healthy(members, 1), C).view(), names_of(members + 1)[-1]
    if not has_pod:
        view = replace(view, pods=tuple(pod for pod in view.pods if pod != view.central_pod(C)))
    request = PlanRequest("guarded", "replace", C, spare)
    assert {check.id for check in build_plan(request, view, lambda _: None).refusals} == {"second-cluster"}
    assert f"--accept-finding file-not-verified:{C}" in diagnose(view)[0].todo
    assert is_suspected(give_up_files(view, B))
    assert not build_plan(request, give_up_files(view, C), lambda _: None).refusals


@pytest.mark.parametrize("members", [2, 3, 5])
def test_plan_from_view_alone_is_refused_with_advice_to_pass_files(members: int) -> None:
    view = kicked(healthy(members, 1), B).view()
    plan = guarded.replace(view, B, names_of(members + 1)[-1])
    advice = [check.todo for check in plan.refusals if check.id == "second-cluster"]
    assert advice
    assert all(f"PlanOptions(directories={{{B!r}: cluster.files({B!r})}})" in todo for todo in advice)


def test_run_explains_only_its_own_ready_node() -> None:
    view = kicked(healthy(5), C).view()
    assert not is_suspected(replace(view, runs=(RunRecord("1", "remove", C, effect=KICKED),)))
    assert is_suspected(replace(view, runs=(RunRecord("1", "remove", B, effect=KICKED),)))


@pytest.mark.parametrize(("index", "expected"), [(0, False), (40, True)])
def test_file_without_members_rules_out_node_only_if_it_has_no_entries(index: int, expected: bool) -> None:
    copies = tuple(DatabaseCopy(db, db.file, "", "", 0, index, 0, ()) for db in DATABASES)
    files = {C: NodeFiles(C, tuple(db.file for db in DATABASES), copies)}
    findings = diagnosis.findings(kicked(healthy(3), C).view(), files)
    assert ("second-cluster" in {check.id for check in findings}) == expected


def test_spare_in_node_ips_may_have_only_copy_only_if_client_lists_it_too() -> None:
    cluster = healthy(3, 1)
    addresses = ",".join(map(cluster.address, (A, B, C, D)))
    assert not is_suspected(cluster.set_env(CENTRAL, "NODE_IPS", addresses).view())
    assert is_suspected(cluster.set_env("ovs-ovn", "OVN_DB_IPS", addresses).view())


@pytest.mark.parametrize("is_departing", [False, True])
def test_plan_without_record_explains_crashing_node_only_if_it_is_departing(is_departing: bool) -> None:
    cluster = kicked(healthy(4), C).put_workload(CENTRAL, paused=True, min_ready_seconds=30)
    if is_departing:
        cluster.label(C, None)
    assert is_suspected(cluster.view()) != is_departing


def test_refused_plan_suggests_its_own_apply_to_read_files_of_another_node() -> None:
    plan = build_plan_with_remedies(PlanRequest("guarded", "remove", B), kicked(healthy(5), C).view(), lambda _: None)
    todo = next(check.todo for check in plan.refusals if check.id == "second-cluster")
    assert f"ovnswap apply remove {B} " in todo
