"""Tests that the documented procedure reproduces the commands of the Kube-OVN documentation for any node."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from harness.cluster import ClusterView, Database
from harness.errors import BadInput
from harness.procedures import documented
from harness.procedures.plan import Plan
from harness.procedures.steps import Kick, Scale, SetEnv
from harness.runner import Runner
from tests.support.golden import check, commands, render
from tests.support.simulation import Lab, capture_end_state, run
from tests.support.views import Cluster, healthy, names_of, page_cluster, page_cluster_without_node2

A, B, C, D, E = names_of(5)
NODE2 = "kube-ovn-control-plane2"


def list_commands(plan: Plan, view: ClusterView) -> tuple[str, ...]:
    return tuple(line for step in plan.steps for line in step.commands(view))


DOCUMENTED_PROCEDURES = [
    ("page/remove.txt", page_cluster, documented.remove),
    ("page/add.txt", page_cluster_without_node2, documented.add),
]


@pytest.mark.parametrize(("transcript", "make", "procedure"), DOCUMENTED_PROCEDURES, ids=["remove", "add"])
def test_commands_match_documentation_exactly(
    transcript: str, make: Callable[[], Cluster], procedure: Callable[[ClusterView, str], Plan]
) -> None:
    view = make().kube_ovn("v1.16.24").view()  # The plugin of v1.17 no longer has the documented syntax.
    assert list_commands(procedure(view, NODE2), view) == commands(transcript)


@pytest.mark.parametrize(("members", "name"), [(3, A), (3, B), (5, E)])
def test_removal_finds_server_ids_of_any_node_by_address(members: int, name: str) -> None:
    cluster = healthy(members)
    view = cluster.view()
    plan = documented.remove(view, name)
    sids = [step.server(view) for step in plan.steps if isinstance(step, Kick)]
    own = [cluster.raft[db].at(cluster.address(name))[0].sid4 for db in Database]
    assert sids == own
    env = next(step for step in plan.steps if isinstance(step, SetEnv))
    assert cluster.address(name) not in env.addresses
    assert len(env.addresses) == members - 1
    assert Scale("ovn-central", members - 1) in plan.steps


def test_node_ips_keeps_order_and_appends_new_node() -> None:
    cluster = healthy(3, 1).set_env("ovn-central", "NODE_IPS", "172.18.0.5,172.18.0.3,172.18.0.4")
    removal = next(s for s in documented.remove(cluster.view(), A).steps if isinstance(s, SetEnv))
    addition = next(s for s in documented.add(cluster.view(), D).steps if isinstance(s, SetEnv))
    assert removal.addresses == ("172.18.0.5", "172.18.0.4")
    assert addition.addresses == ("172.18.0.5", "172.18.0.3", "172.18.0.4", "172.18.0.6")


@pytest.mark.parametrize(
    ("procedure", "name", "expected"),
    [
        (documented.remove, "nowhere", f"{C}, {D}"),
        (documented.remove, D, "ovn-central"),
        (documented.add, C, "NODE_IPS"),
        (documented.add, "Node_A", "kubectl get nodes"),
        (documented.remove, "", "kubectl get nodes"),
        (documented.remove, "-rf", "kubectl get nodes"),
        (documented.remove, "a b; rm -rf /", "kubectl get nodes"),
        (documented.remove, "n\n", "kubectl get nodes"),
    ],
)
def test_invalid_node_raises_one_line_error(
    procedure: Callable[[ClusterView, str], Plan], name: str, expected: str
) -> None:
    with pytest.raises(BadInput) as caught:
        procedure(healthy(3, 1).view(), name)
    assert repr(name)[1:-1] in caught.value.seen
    assert expected in str(caught.value)
    assert caught.value.todo
    assert "\n" not in str(caught.value)


def test_planning_fails_without_ovn_central_deployment() -> None:
    cluster = healthy(3)
    del cluster.workloads["ovn-central"]
    with pytest.raises(BadInput):
        documented.remove(cluster.view(), C)


def test_documented_procedure_has_no_preflight_checks() -> None:
    # The documented procedure continues even if another member is down.
    plan = documented.remove(healthy(3).kill(B).view(), C)
    assert plan.refusals == ()
    assert plan.checks == ()


def test_removal_completes_but_stalls_writes_while_two_members_restart() -> None:
    lab = Lab(3).restart(C)
    plan = documented.remove(lab.view(), C)
    kicked = [s.address for s in plan.steps if isinstance(s, Kick)]
    Runner(lab, plan).run()
    assert kicked == ["172.18.0.5"] * 2
    assert lab.sizes() == [2, 2]
    assert lab.stalled, "the rollout restarts both members of a two-member cluster"


def test_scaling_right_after_kick_deletes_healthy_pod() -> None:
    # The kicked member's pod is still Ready, so Kubernetes deletes the most recently Ready pod instead.
    lab = Lab(3).restart(B)
    plan = documented.remove(lab.view(), C)
    up_to_scale = plan.steps[: plan.steps.index(Scale("ovn-central", 2)) + 1]
    Runner(lab, replace(plan, steps=up_to_scale)).run()
    lab.idle(10)
    assert [node for node in (A, B, C) if lab.pod_on(node) is None] == [B]
    assert lab.stalled


def test_addition_grows_cluster_to_three_members() -> None:
    lab, _ = run(Lab(2, 1), lambda view: documented.add(view, C))
    assert lab.sizes() == [3, 3]
    assert [node for node, _ in capture_end_state(lab).pods] == [A, B, C]


@pytest.mark.parametrize(
    ("name", "intent", "cluster", "procedure", "target"),
    [
        ("remove-3-dead", "documented removal of a dead member of three", healthy(3).kill(C), documented.remove, C),
        ("add-3", "documented addition of a third node", healthy(2, 1), documented.add, C),
    ],
)
def test_documented_plan_matches_golden_file(
    name: str, intent: str, cluster: Cluster, procedure: Callable[[ClusterView, str], Plan], target: str
) -> None:
    view = cluster.view()
    text = render(procedure(view, target), view)
    check(f"plans/documented-{name}.txt", f"{intent}: commands and failure tolerance of nb and sb", text)


def test_replacement_is_removal_followed_by_addition() -> None:
    """The Kube-OVN documentation has no replacement procedure, so its two procedures are combined."""
    cluster = healthy(3, 1)
    plan = documented.replace(cluster.view(), A, D)
    assert (plan.procedure, plan.verb, plan.old, plan.new) == ("documented", "replace", plan.old, plan.new)
    removal = documented.remove(cluster.view(), A)
    assert plan.steps[: len(removal.steps)] == removal.steps
    lab, _ = run(Lab(3, 1), lambda view: documented.remove(view, A))
    addition = documented.add(lab.view(), D)
    assert plan.steps[len(removal.steps) :] == addition.steps, (
        "the addition is planned for the cluster after the removal"
    )


@pytest.mark.parametrize(
    ("old", "new", "expected"), [(A, A, "replace itself"), (D, A, "not an ovn-central"), (A, B, "already")]
)
def test_replacement_rejects_invalid_old_or_new_node(old: str, new: str, expected: str) -> None:
    with pytest.raises(BadInput) as caught:
        documented.replace(healthy(3, 1).view(), old, new)
    assert expected in caught.value.seen
