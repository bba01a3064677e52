"""Tests that a release-dependent rule applies if it holds for the template or for any pod that it concerns."""

import json

import pytest

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.names import CONTROLLER
from harness.cluster.preflight import REFUSED, WARN
from harness.cluster.running_releases import select_simulated_release
from harness.errors import ExitCode
from harness.procedures import guarded, steps
from harness.procedures.diagnosis import findings
from harness.procedures.diagnosis.releases import advise_upgrade
from harness.procedures.recovery.plan_parts import check_installation
from tests.support.cli import ovnswap
from tests.support.pasted.outputs import NB, NODE_TABLE, POD_TABLE, PODS, SB
from tests.support.views import A, B, C, Cluster, D, healthy

GOOD, BAD = "v1.15.24", "v1.15.9"


def with_releases(cluster: Cluster, template: str, *pods: str) -> Cluster:
    cluster.kube_ovn(template).kubernetes(1, 30).put_workload(CENTRAL, release=template)
    for pod, release in zip(cluster.central(), pods, strict=True):
        cluster.put_pod(pod.name, release=release)
    return cluster


def refused_ids(view: ClusterView) -> set[str]:
    return {check.id for check in guarded.replace(view, C, D).refusals}


@pytest.mark.parametrize(
    ("releases", "is_refused"),
    [
        ((GOOD, GOOD, GOOD, GOOD), False),
        ((GOOD, BAD, BAD, BAD), True),
        ((GOOD, GOOD, BAD, GOOD), True),
        ((BAD, GOOD, GOOD, GOOD), True),
        (("", GOOD, BAD, GOOD), True),
    ],
)
def test_replacement_of_dead_member_is_refused_if_template_or_any_pod_is_affected(
    releases: tuple[str, ...], is_refused: bool
) -> None:
    assert refused_ids(with_releases(healthy(3, 1), *releases).kill(C).view()) == ({"VERSION"} if is_refused else set())


def test_deleted_pod_on_dead_node_does_not_count() -> None:
    cluster = with_releases(healthy(3, 1), GOOD, GOOD, GOOD, BAD).kill(C)
    assert "VERSION" not in refused_ids(cluster.put_pod(cluster.pod_on(C).name, terminating=True).view())


def test_deleted_pod_counts_while_its_servers_respond() -> None:
    cluster = with_releases(healthy(3, 1), GOOD, GOOD, BAD, GOOD)
    assert select_simulated_release(cluster.put_pod(cluster.pod_on(B).name, terminating=True).view()) == BAD


def test_plan_warns_about_unfinished_upgrade_and_names_outdated_nodes() -> None:
    view = with_releases(healthy(3, 1), GOOD, GOOD, "v1.14.41", GOOD).view()
    (warning,) = (check for check in guarded.replace(view, C, D).checks if check.id == "unfinished-upgrade")
    assert warning.verdict == WARN
    assert all(name in warning.seen for name in (B, GOOD, "v1.14.41"))
    assert select_simulated_release(view) == GOOD


@pytest.mark.parametrize(
    ("central", "template", "pod", "restarts"),
    [("v1.16.8", "v1.16.8", "v1.16.5", True), ("v1.16.2", "v1.16.5", "v1.16.2", True), ("v1.16.5", GOOD, GOOD, False)],
)
def test_controller_restart_depends_on_its_own_releases(central: str, template: str, pod: str, restarts: bool) -> None:
    cluster = with_releases(healthy(3, 1), *[central] * 4).put_workload(CONTROLLER, release=template)
    view = cluster.put_pod("kube-ovn-controller-0", release=pod).view()
    assert (steps.RestartWriter(CONTROLLER) in guarded.add(view, D).steps) == restarts
    assert any(CONTROLLER in check.seen for check in findings(view)) == restarts


@pytest.mark.parametrize(
    ("template", "keeps_pods", "is_paused", "is_refused"),
    [(GOOD, False, False, False), (GOOD, True, False, True), (GOOD, False, True, True), (BAD, False, False, True)],
)
def test_recovery_considers_old_pods_only_if_they_can_run(
    template: str, keeps_pods: bool, is_paused: bool, is_refused: bool
) -> None:
    view = with_releases(healthy(3), template, BAD, BAD, BAD).put_workload(CENTRAL, paused=is_paused).view()
    checks = check_installation(view, view.node_ips, keeps_pods=keeps_pods)
    assert [check.verdict for check in checks] == [REFUSED] * is_refused


@pytest.mark.parametrize(("members", "stops_writes"), [(3, True), (5, False)])
def test_upgrade_advice_announces_stall_only_if_restart_loses_quorum(members: int, stops_writes: bool) -> None:
    cluster = with_releases(healthy(members), *[BAD] * (members + 1)).kill(A)
    assert ("writes stop" in advise_upgrade(cluster.view(), BAD)[0]) == stops_writes


def test_upgrade_advice_does_not_raise_limit_for_pod_that_is_only_starting() -> None:
    cluster = with_releases(healthy(5), *[BAD] * 6)
    cluster.put_pod(cluster.pod_on(B).name, ready=False, created=cluster.at - 20)
    assert advise_upgrade(cluster.view(), BAD)[1] == ()
    assert advise_upgrade(cluster.put_pod(cluster.pod_on(B).name, restarts=4).view(), BAD)[1]


def test_pasted_tables_with_two_images_count_as_affected() -> None:
    images = "".join(
        f"$ kubectl describe pod {PODS[node]} | grep Image:\n    Image:  docker.io/kubeovn/kube-ovn:{release}\n"
        for node, release in (("ctl-a", GOOD), ("ctl-b", BAD))
    )
    result = ovnswap("status", "-o", "json", "-", stdin=POD_TABLE + NODE_TABLE + NB + SB + images)
    assert result.exit_code == ExitCode.OK, result.output
    assert any(item["id"] == "VERSION" and BAD in item["seen"] for item in json.loads(result.stdout)["findings"])
