"""Tests that suggested plans pass their preflight checks, so that following advice does not lead to another refusal."""

import re
from collections.abc import Callable
from dataclasses import replace

import pytest

from harness.cluster import Database, Node
from harness.cluster.preflight import Check
from harness.procedures.advice.search import diagnose
from harness.procedures.request import PlanRequest, build_plan
from harness.report.status import IncompleteChange, build_status_report
from tests.support.diagnosis_cases import POSITIVE_CASES, SIMILAR_CASES, Situation, moved, without_node
from tests.support.views import Cluster, healthy, names_of

A, B, C, D = names_of(4)
PLAN = re.compile(r": ovnswap plan (\w+)((?: (?!--)[\w.-]*\w)?)((?: --[\w-]+(?: [\w.-]*\w)?)*)")


def parse_suggested_plans(check: Check) -> list[PlanRequest]:
    """Parse the plans that the finding suggests. The placeholder SPARE becomes the node ``spare``."""
    requests = []
    for verb, node, options in PLAN.findall(check.todo):
        given = dict.fromkeys(("--with", "--gone", "--copy"), "") | dict(re.findall(r"(--[\w-]+) ([\w.-]+)", options))
        gone = tuple(re.findall(r"--gone (\S+)", options))
        flags = {"accept_stall": "--accept-stall" in options, "reconcile": "--reconcile" in options}
        spare = given["--with"].replace("SPARE", "spare")
        requests.append(PlanRequest("guarded", verb, node.strip() or given["--copy"], spare, gone=gone, **flags))
    return requests


@pytest.mark.slow
@pytest.mark.parametrize("situation", [*POSITIVE_CASES.values(), *(one for one, _ in SIMILAR_CASES.values())])
def test_every_suggested_plan_passes_preflight_checks(situation: Callable[[], Situation]) -> None:
    view, files = situation()
    view = replace(view, nodes=(*view.nodes, Node("spare", "172.18.0.99")))
    for check in diagnose(view, files):
        if check.id in ("second-cluster", "kicked-server", "pending-addition", "starts-anew", "FILES", "tls-switched"):
            continue
        if check.id == "empty-nb":  # The operator chooses the node or the backup. test_served_cluster.py tests both.
            continue
        for request in parse_suggested_plans(check):
            refusals = build_plan(request, view, files.get).refusals
            assert not refusals, f"{check.id}: {request.quoted_arguments}: {refusals[0].id}: {refusals[0].seen}"


@pytest.mark.slow
@pytest.mark.parametrize("situation", POSITIVE_CASES.values(), ids=POSITIVE_CASES)
def test_advice_that_suggests_plan_contains_no_mutating_commands(situation: Callable[[], Situation]) -> None:
    """A plan after "or, if" is an alternative for a different goal, so it does not count."""
    changes = re.compile(r"kubectl (label|scale|set|delete|patch|rollout resume)|cluster/kick|\b(mv|rm) ")
    for check in diagnose(*situation()):
        if re.search(r"ovnswap (plan|apply) \w+ ", check.todo.partition("; or, if")[0] + " "):
            assert not changes.search(" ".join((check.todo, *check.commands))), check.id


@pytest.mark.parametrize(
    ("cluster", "first_part", "command"),
    [
        (healthy(3, 1).compact().kill(C), f"start {C} again", f"ovnswap plan replace {C} --with {D}"),
        (without_node(healthy(3, 1), C), "", f"ovnswap plan replace 172.18.0.5 --with {D}"),
        (without_node(healthy(3), C), "", "ovnswap plan replace 172.18.0.5 --with SPARE"),
        (
            moved(healthy(3), C, "172.18.0.23"),
            f"if {C} should still have 172.18.0.5, restore that address (the kubelet's --node-ip)",
            f"ovnswap plan readdress {C}",
        ),
        (healthy(3).kill(A).kill(B).kill(C), f"start {A}, {B} and {C} again", ""),
    ],
    ids=["down", "deleted", "deleted, no spare node", "moved", "no power"],
)
def test_least_disruptive_remediation_is_listed_first(cluster: Cluster, first_part: str, command: str) -> None:
    advice = diagnose(cluster.view())[0].todo
    first_option = advice.partition("; ")[0]
    assert first_option == first_part if first_part else command in first_option
    assert command in advice


def test_spare_named_spare1_is_not_mistaken_for_placeholder_in_advice() -> None:
    cluster = healthy(3, 1, node_names=(A, B, C, "spare1")).kill(C)
    assert diagnose(cluster.view())[0].todo.endswith(f"ovnswap plan replace {C} --with spare1")


@pytest.mark.parametrize(("members", "is_announced"), [(2, True), (3, False)])
def test_advice_to_change_node_ips_announces_stall_only_in_small_cluster(members: int, is_announced: bool) -> None:
    cluster = healthy(members)
    cluster.rollout_halfway((*cluster.view().node_ips, "172.18.0.99"), names_of(members))
    finding = diagnose(cluster.view())[0]
    assert any("NODE_IPS=" in command for command in finding.commands)
    assert ("writes stop" in finding.todo) is is_announced


@pytest.mark.parametrize(
    ("cluster", "is_announced"),
    [(healthy(3), False), (healthy(3).kill(C), True), (healthy(3).crash(C), True), (healthy(5).kill(C), False)],
    ids=["no other failure", "node down", "pod down", "node down, five members"],
)
def test_advice_to_restart_pod_does_not_count_on_member_that_is_down(cluster: Cluster, is_announced: bool) -> None:
    view = cluster.tell(Database.NB, B, storage="No space left on device").view()
    finding = next(check for check in diagnose(view) if check.id == "disk-full")
    assert ("writes stop" in finding.todo) is is_announced


def test_advice_fixes_node_ips_before_plan_that_depends_on_it() -> None:
    """The stale member cannot be kicked while another member is down, and that member is missing from NODE_IPS."""
    cluster = healthy(5).compact().ghost(next(iter(healthy(5).raft)), B).crash(C)
    cluster.set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.4,172.18.0.6,172.18.0.7")
    finding = next(check for check in diagnose(cluster.view()) if check.id == "GHOST")
    assert finding.commands[0].startswith("kubectl set env deployment/ovn-central")
    assert "172.18.0.5" in finding.commands[0]


def test_status_is_not_safe_to_change_during_incomplete_change() -> None:
    """``status --exit-code`` uses this property."""
    view = healthy(3).view()
    assert build_status_report(view).is_safe_to_change
    assert not build_status_report(
        view, change=IncompleteChange("replace a with b", "ovnswap resume")
    ).is_safe_to_change
