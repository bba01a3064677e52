"""Tests for the guarded procedures: preflight checks, step order, and resuming after an interruption."""

from collections.abc import Callable
from dataclasses import dataclass, replace

import pytest

from harness.cluster import DATABASES, ClusterView, Database
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.forecast import Forecast
from harness.cluster.rollout_order import DELETION_COST
from harness.errors import BadInput, NothingToDo, StepFailed
from harness.procedures import guarded
from harness.procedures.guarded import PlanOptions
from harness.procedures.plan import Plan
from harness.procedures.steps import (
    ClearFiles,
    KeepPodForLast,
    Label,
    MakeRoom,
    Remove,
    RestartOutdated,
    RollNextPod,
    ScaleIn,
    SetEnv,
    Step,
)
from harness.runner import Runner
from tests.support.golden import check, render
from tests.support.messages import mentions, numbers_in
from tests.support.simulation import Lab, Planner, capture_end_state, finish, run, run_killed, run_rolls
from tests.support.stub_executor import StubExecutor
from tests.support.views import LABEL, Cluster, central_pod, healthy, names_of

A, B, C, D, E, F = names_of(6)
NB, SB = Database.NB, Database.SB
STALL = PlanOptions(accept_stall=True)
FEWEST = PlanOptions(fewest_restarts=True)


def planner(verb: str, *names: str, options: PlanOptions = PlanOptions()) -> Planner:  # noqa: B008
    procedure: Callable[..., Plan] = getattr(guarded, verb)
    return lambda view: procedure(view, *names, options)


def refusals(plan: Plan) -> set[str]:
    return {check.id for check in plan.refusals}


def step_indexes(plan: Plan, *step_types: type[Step]) -> list[int]:
    """Return the indexes of the steps that are instances of the given classes."""
    return [number for number, step in enumerate(plan.steps) if isinstance(step, step_types)]


def node_ips(plan: Plan) -> tuple[str, ...]:
    return [step.addresses for step in plan.steps if isinstance(step, SetEnv) and step.variable == "NODE_IPS"][-1]


# -- bad input ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("make", "named", "data"),
    [
        (planner("remove", "nowhere"), "nowhere", f"{C}, {D}"),
        (planner("remove", D), D, "ovn-central"),
        (planner("remove", "Node A"), "'Node A'", "kubectl get nodes"),
        (planner("add", "../etc"), "'../etc'", "kubectl get nodes"),
        (planner("replace", C, C), C, f"ovnswap apply add {C}"),
        (planner("replace", D, A), D, "ovn-central"),
        (planner("replace", C, "nowhere"), "nowhere", f"{C}, {D}"),
    ],
)
def test_invalid_node_raises_bad_input_with_advice(make: Planner, named: str, data: str) -> None:
    with pytest.raises(BadInput) as caught:
        make(healthy(3, 1).view())
    assert mentions(caught.value.seen, named)
    assert mentions(str(caught.value), data)
    assert caught.value.todo


# -- refusals ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("modify", "expected"),
    [
        (lambda c: c.kill(B), {"Q-STRICT", "ALIVE", "PODS"}),
        (lambda c: c.leaderless(NB), {"LEADER"}),
        (lambda c: c.two_leaders(SB, B), {"LEADER"}),
        (lambda c: c.uncommitted(SB, 1), {"LEADER"}),
        (lambda c: c.change_pending(NB, B), {"LEADER"}),
        (lambda c: c.ghost(NB, A), {"GHOST", "ALIVE"}),
        (lambda c: c.ghost(SB, D), {"ALIVE", "HALFWAY"}),
        (lambda c: c.lagging(NB, B, 200), {"ALIVE"}),
    ],
)
def test_removal_is_refused_on_unhealthy_cluster(modify: Callable[[Cluster], Cluster], expected: set[str]) -> None:
    plan = guarded.remove(modify(healthy(3, 1)).view(), C)
    assert expected <= refusals(plan)


@pytest.mark.parametrize("verb", ["remove", "add", "replace"])
def test_change_is_refused_while_another_member_is_dead(verb: str) -> None:
    names = {"remove": (C,), "add": (D,), "replace": (C, D)}[verb]
    assert "ALIVE" in refusals(planner(verb, *names)(healthy(3, 1).kill(B).view()))


def test_live_member_of_five_can_be_removed_only_if_all_members_are_live() -> None:
    assert refusals(guarded.remove(healthy(5).view(), C)) == set()
    assert refusals(guarded.remove(healthy(5).kill(D).view(), D)) == set()
    assert "ALIVE" in refusals(guarded.remove(healthy(5).kill(D).view(), C))


def test_removal_is_refused_with_two_of_three_members_dead() -> None:
    assert {"Q-STRICT", "LEADER"} <= refusals(guarded.remove(healthy(3).kill(B).kill(C).view(), C))


def test_removing_dead_member_of_three_requires_accept_stall_option() -> None:
    view = healthy(3).kill(C).view()
    assert refusals(guarded.remove(view, C)) == {"Q-ROLL"}
    assert refusals(guarded.remove(view, C, STALL)) == set()


def test_stale_member_at_address_of_spare_blocks_add_and_can_be_removed_by_node_name() -> None:
    cluster = healthy(3, 1).ghost(NB, D)
    assert "MEMBER" in refusals(guarded.add(cluster.view(), D))
    assert "MEMBER" in refusals(guarded.replace(cluster.view(), C, D))
    plan = guarded.remove(cluster.view(), D)
    assert refusals(plan) == set()
    lab = StubExecutor(cluster)
    Runner(lab, plan).run()
    assert [len(raft.servers) for raft in lab.cluster.raft.values()] == [3, 3]
    assert not any(m[0] == "delete_pod" for m in lab.mutations)


def test_only_plans_that_kick_first_are_refused_if_release_deletes_database_after_kick() -> None:
    bad = "v1.16.1"
    assert "VERSION" in refusals(guarded.remove(healthy(5).kill(C).kube_ovn(bad).view(), C))
    assert refusals(guarded.remove(healthy(5).kube_ovn(bad).view(), C)) == set()
    assert refusals(guarded.replace(healthy(3, 1).kube_ovn(bad).view(), C, D)) == set()


@pytest.mark.slow
def test_second_change_is_refused_while_first_is_incomplete() -> None:
    addresses = tuple(f"172.18.0.{i}" for i in (3, 4, 5, 6))
    cluster = healthy(5, 1).rollout_halfway(addresses, (A, B))
    assert "HALFWAY" in refusals(guarded.remove(cluster.view(), D))
    assert "HALFWAY" in refusals(guarded.add(cluster.view(), names_of(6)[5]))
    assert "HALFWAY" not in refusals(guarded.remove(cluster.view(), E))


def test_unrelated_node_is_not_mistaken_for_partially_removed_node() -> None:
    cluster = healthy(3, 1).rollout_halfway(("172.18.0.3", "172.18.0.4"), (A,))
    with pytest.raises(BadInput):
        guarded.remove(cluster.view(), D)
    assert refusals(guarded.remove(cluster.view(), C)) == set()


# -- order -------------------------------------------------------------------------------------------------------


def test_live_member_is_kicked_after_all_restarts() -> None:
    plan = guarded.remove(healthy(3).view(), C)
    assert max(step_indexes(plan, RollNextPod)) < min(step_indexes(plan, Remove))
    assert max(step_indexes(plan, Remove)) < step_indexes(plan, ScaleIn)[0]


def test_dead_member_is_kicked_first() -> None:
    for plan in (
        guarded.remove(healthy(5).kill(C).view(), C),
        guarded.replace(healthy(3, 1).kill(C).view(), C, D),
    ):
        assert max(step_indexes(plan, Remove)) < min(step_indexes(plan, RollNextPod, ScaleIn, SetEnv))


def test_plan_description_does_not_call_already_kicked_member_dead() -> None:
    """The previous run was interrupted after the kicks and before the new node joined."""
    cluster = healthy(3, 1)
    for database in DATABASES:
        cluster.raft[database].remove(cluster.address(C))
    dead = healthy(3, 1).kill(C).view()
    for removed, still_member in (
        (guarded.replace(cluster.view(), C, D), guarded.replace(dead, C, D)),
        (guarded.remove(cluster.view(), C), guarded.remove(dead, C)),
    ):
        assert mentions(removed.order, C)
        assert removed.order != still_member.order
    assert guarded.replace(cluster.view(), C, D).order.endswith(guarded.add(healthy(2, 1).view(), C).order)


def test_note_uses_singular_for_one_remaining_member() -> None:
    note, _installer = guarded.remove(healthy(2).view(), B, PlanOptions(accept_stall=True)).notes
    assert mentions(note, "member"), "the noun is singular"
    assert not mentions(note, "members")


def test_live_member_is_replaced_by_adding_first() -> None:
    plan = guarded.replace(healthy(3, 1).view(), C, D, FEWEST)
    first = plan.steps[step_indexes(plan, RollNextPod)[0]]
    assert isinstance(first, RollNextPod)
    assert first.newcomer == "172.18.0.6"
    assert step_indexes(plan, RollNextPod)[0] < min(step_indexes(plan, Remove))


def test_fewest_restarts_happen_while_voter_count_is_odd() -> None:
    """A cluster with an even number of voters tolerates no more failures than one with one voter fewer.

    This decides the order before Kubernetes 1.22, where keeping the old node's pod for last needs more restarts.
    """
    for members, kicked_first in ((2, False), (3, True), (4, False), (5, True)):
        cluster = healthy(members, 1).kubernetes(1, 20)
        plan = guarded.replace(cluster.view(), B, names_of(members + 1)[-1], FEWEST)
        assert (max(step_indexes(plan, Remove)) < step_indexes(plan, RollNextPod)[1]) == kicked_first
    for members in (3, 4, 5):
        plan = guarded.remove(healthy(members).kubernetes(1, 20).view(), B, FEWEST)
        assert (max(step_indexes(plan, Remove)) < step_indexes(plan, RollNextPod)[0]) == (members == 4)
    careful = guarded.remove(healthy(4).kube_ovn("v1.16.1").view(), B)
    assert max(step_indexes(careful, RollNextPod)) < min(step_indexes(careful, Remove)), (
        "in this release, an early kick makes the leader delete its database"
    )


@pytest.mark.parametrize("cluster", [healthy(3, 1), healthy(3, 1).kill(C), healthy(5, 1), healthy(5, 1).kill(C)])
def test_nb_and_sb_kicks_are_consecutive(cluster: Cluster) -> None:
    view = cluster.view()
    spare = view.nodes[-1].name
    for plan in (guarded.remove(view, C, STALL), guarded.replace(view, C, spare)):
        kicked = [(s.database, s.address) for s in plan.steps if isinstance(s, Remove)]
        assert kicked == [(NB, "172.18.0.5"), (SB, "172.18.0.5")]
        numbers = step_indexes(plan, Remove)
        assert numbers[1] == numbers[0] + 1, "nothing comes between nb and sb"


def test_files_are_cleared_after_both_kicks_and_before_last_client_update() -> None:
    for cluster in (healthy(3, 1), healthy(3, 1).kill(C)):
        for plan in (guarded.remove(cluster.view(), C, STALL), guarded.replace(cluster.view(), C, D)):
            clear = [n for n in step_indexes(plan, ClearFiles) if plan.steps[n].node == C]  # type: ignore[attr-defined]
            clients = [n for n in step_indexes(plan, SetEnv) if plan.steps[n].variable == "OVN_DB_IPS"]  # type: ignore[attr-defined]
            assert max(step_indexes(plan, Remove)) < clear[0] < max(clients)


def test_removing_first_address_keeps_existing_member_first_in_node_ips() -> None:
    view = healthy(3, 1).view()
    assert node_ips(guarded.remove(view, A)) == ("172.18.0.4", "172.18.0.5")
    assert node_ips(guarded.replace(view, A, D)) == ("172.18.0.4", "172.18.0.5", "172.18.0.6")
    assert refusals(guarded.replace(view, A, D)) == set()


def test_new_node_is_never_first_in_node_ips() -> None:
    cluster = healthy(3, 1).set_env("ovn-central", "NODE_IPS", "172.18.0.6,172.18.0.3,172.18.0.4,172.18.0.5")
    plan = guarded.add(cluster.view(), D)
    assert node_ips(plan)[-1] == "172.18.0.6"
    assert "FIRST" not in refusals(plan)
    # Removing A would make the non-member's address the first one.
    cluster.set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.6,172.18.0.4,172.18.0.5")
    assert {"FIRST", "HALFWAY"} <= refusals(guarded.remove(cluster.view(), A))


def test_replacing_only_member_requires_accept_stall_option() -> None:
    assert refusals(guarded.replace(healthy(1, 1).view(), A, B)) == {"Q-ROLL"}


def test_removal_updates_every_workload_with_database_addresses() -> None:
    plan = guarded.remove(healthy(3, extra_workloads=True).view(), C)
    updated = [s.workload for s in plan.steps if isinstance(s, SetEnv)]
    assert updated == ["ovn-central", "ovs-ovn", "kube-ovn-controller", "ovn-ic-controller"]


def test_add_clears_files_of_spare_before_labeling_it_but_never_of_member() -> None:
    plan = guarded.add(healthy(3, 1).view(), D)
    cleared = next(n for n, step in enumerate(plan.steps) if isinstance(step, ClearFiles) and step.node == D)
    labels = [n for n, step in enumerate(plan.steps) if isinstance(step, Label) and step.node == D]
    assert cleared < labels[0]
    rerun = guarded.add(healthy(4).set_env("ovs-ovn", "OVN_DB_IPS", "172.18.0.3").view(), D)
    assert D not in [step.node for step in rerun.steps if isinstance(step, ClearFiles)]


def test_note_warns_if_removal_leaves_two_members() -> None:
    assert mentions(guarded.remove(healthy(3).view(), C).notes[0], 2, "ovnswap plan replace NODE --with SPARE")
    (installer,) = guarded.remove(healthy(5).view(), C).notes
    assert "ovnswap explain installer" in installer


@pytest.mark.parametrize(("members", "left"), [(3, 2), (5, 4)])
def test_replacement_with_existing_member_is_rejected(members: int, left: int) -> None:
    cluster = healthy(members, 1)
    with pytest.raises(BadInput) as refused:
        guarded.replace(cluster.view(), B, C)
    assert mentions(refused.value.seen, B, C)
    assert numbers_in(refused.value.why)[0] == left
    assert f"--with {names_of(members + 1)[-1]})" in refused.value.todo
    cluster.kill(B)
    with pytest.raises(BadInput, match=f"--with {names_of(members + 1)[-1]}"):
        guarded.replace(cluster.view(), B, C)


def test_interrupted_replacement_resumes_although_new_node_is_member() -> None:
    assert not refusals(guarded.replace(healthy(4).view(), B, D)), (
        "the extra member indicates an interrupted replacement"
    )
    unlabelled, unlisted = healthy(3).label(B, None), healthy(3).set_env("ovn-central", "NODE_IPS", "172.18.0.3")
    for cluster in (unlabelled, unlisted, healthy(3).half_removed(B)):
        assert guarded.replace(cluster.view(), B, C).steps


# -- tolerance ---------------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Case:
    members: int
    spares: int
    planner: Planner
    intent: str
    dead: bool = False
    """Whether the third node is dead."""

    def view(self) -> ClusterView:
        cluster = healthy(self.members, self.spares)
        return (cluster.kill(C) if self.dead else cluster).view()

    def lab(self, minor: int = 20) -> Lab:
        lab = Lab(self.members, self.spares, minor=minor)
        return lab.kill(C) if self.dead else lab


SAFE_CASES = {
    "remove-3": Case(3, 1, planner("remove", C), "remove a live member of three"),
    "remove-3-first": Case(3, 1, planner("remove", A), "remove the first address in NODE_IPS"),
    "remove-5": Case(5, 0, planner("remove", C), "remove a live member of five"),
    "remove-5-dead": Case(5, 0, planner("remove", C), "remove a dead member of five", dead=True),
    "add-3": Case(2, 1, planner("add", C), "add a third member"),
    "add-5": Case(4, 1, planner("add", E), "add a fifth member"),
    "replace-3": Case(3, 1, planner("replace", C, D), "replace a live member of three"),
    "replace-3-leader": Case(3, 1, planner("replace", A, D), "replace the leader of three members"),
    "replace-3-dead": Case(3, 1, planner("replace", C, D), "replace a dead member of three", dead=True),
    "replace-5": Case(5, 1, planner("replace", C, F), "replace a live member of five"),
    "replace-5-dead": Case(5, 1, planner("replace", C, F), "replace a dead member of five", dead=True),
}
"""The changes that the guarded procedure allows without ``--accept-stall``."""


@pytest.mark.parametrize("name", SAFE_CASES)
def test_plan_never_forecasts_quorum_loss(name: str) -> None:
    view = SAFE_CASES[name].view()
    plan = SAFE_CASES[name].planner(view)
    assert refusals(plan) == set()
    rows = plan.forecast(view)
    assert min(min(*row.during.values(), *row.after.values()) for row in rows) >= 0
    assert all(row.after[str(db)] == rows[-1].after["nb"] for row in rows[-1:] for db in DATABASES)


@pytest.mark.slow
@pytest.mark.parametrize("minor", [20, 22])
@pytest.mark.parametrize("name", SAFE_CASES)
def test_run_keeps_quorum_and_ends_with_forecast_tolerance(name: str, minor: int) -> None:
    lab, plan_of = SAFE_CASES[name].lab(minor), SAFE_CASES[name].planner
    before = lab.view()
    rows = plan_of(before).forecast(before)
    finished_lab, result = run(lab, plan_of)
    assert finished_lab.stalled == []
    assert finished_lab.out_of_reach == []
    assert result.kicks == (0 if name.startswith("add") else 2)
    after = Forecast.from_view(finished_lab.view())
    assert (after.nb.margin, after.sb.margin) == (rows[-1].after["nb"], rows[-1].after["sb"])


@pytest.mark.parametrize("name", [n for n in SAFE_CASES if n.startswith("add")])
def test_rerun_of_addition_only_fixes_remaining_differences(name: str) -> None:
    plan_of = SAFE_CASES[name].planner
    lab, _ = run(SAFE_CASES[name].lab(), plan_of)
    with pytest.raises(NothingToDo):
        plan_of(lab.view())
    lab.set_env("DaemonSet", "ovs-ovn", "OVN_DB_IPS", "172.18.0.3")
    mutations = len(lab.mutations)
    finish(lab, plan_of)
    mutation_names = {m[0] for m in lab.mutations[mutations:]}
    assert mutation_names <= {"backup", "patch_rollout", "pause", "resume", "set_env", "delete_pod"}, (
        "no member restarts"
    )


@pytest.mark.parametrize("name", [n for n in SAFE_CASES if n.startswith("add")])
def test_addition_restarts_client_pods_that_have_old_addresses(name: str) -> None:
    """The previous run was killed after it updated the workload and before it restarted any pod."""
    plan_of = SAFE_CASES[name].planner
    lab, _ = run(SAFE_CASES[name].lab(), plan_of)
    view = lab.view()
    pods = tuple(
        replace(pod, env={**pod.env, "OVN_DB_IPS": "172.18.0.3"}) if pod.app == "ovs" else pod for pod in view.pods
    )
    assert pods != view.pods
    assert any(isinstance(step, RestartOutdated) for step in plan_of(replace(view, pods=pods)).steps)


def test_finished_removal_cannot_be_planned_again() -> None:
    lab, _ = run(Lab(3), planner("remove", C))
    with pytest.raises(BadInput):
        guarded.remove(lab.view(), C)


GOLDEN = {
    **{
        name: (SAFE_CASES[name], SAFE_CASES[name].view()) for name in ("remove-5", "replace-3-leader", "replace-3-dead")
    },
    "replace-3-fewest-restarts": (
        Case(3, 1, planner("replace", C, D, options=FEWEST), "replace a member of three with the fewest restarts"),
        healthy(3, 1).view(),
    ),
    "remove-3-1.22": (
        Case(3, 0, planner("remove", C), "remove a member of three using pod deletion cost"),
        healthy(3).kubernetes(1, 22).view(),
    ),
}


@pytest.mark.parametrize("name", GOLDEN)
def test_guarded_plan_matches_golden_file(name: str) -> None:
    case, view = GOLDEN[name]
    text = render(case.planner(view), view)
    check(f"plans/guarded-{name}.txt", f"{case.intent}: commands and failure tolerance of nb and sb", text)


def test_golden_plans_cover_every_step_type() -> None:
    shown = {type(step) for case, view in GOLDEN.values() for step in case.planner(view).steps}
    assert {type(step) for case in (SAFE_CASES | CASES).values() for step in case.planner(case.view()).steps} <= shown


def test_replacement_succeeds_with_ipv6_addresses() -> None:
    lab, result = run(Lab(3, 1, prefix="fd00:10:16::"), planner("replace", C, D))
    assert result.kicks == 2
    assert lab.central().env["NODE_IPS"] == "fd00:10:16::3,fd00:10:16::4,fd00:10:16::6"
    assert lab.stalled == []
    assert capture_end_state(lab).members == (("fd00:10:16::3", "fd00:10:16::4", "fd00:10:16::6"),) * 2


def test_running_member_without_label_can_be_removed_or_relabeled() -> None:
    removal_lab, addition_lab = Lab(3), Lab(3)
    for lab in (removal_lab, addition_lab):
        lab.label_node(C, LABEL[0], None)
    run(removal_lab, planner("remove", C))
    assert removal_lab.stalled == []
    assert capture_end_state(removal_lab).labelled == (A, B)
    _, result = run(addition_lab, planner("add", C))
    assert capture_end_state(addition_lab).labelled == (A, B, C)
    assert result.kicks == 0
    assert not any(m[0] in ("remove_directory", "delete_pod", "kick") for m in addition_lab.mutations)


# -- resuming after an interruption ------------------------------------------------------------------------------------


CASES = {
    **{name: case for name, case in SAFE_CASES.items() if "5" not in name or name.startswith("remove")},
    "remove-3-dead": Case(3, 0, planner("remove", C, options=STALL), "a stall is accepted", dead=True),
}
KILLED = [(name, 20, 2) for name in CASES] + [(name, 22, 100) for name in CASES if "5" not in name]


@pytest.mark.sampled("killed runs", 3)
@pytest.mark.parametrize(("name", "minor", "later"), KILLED)
def test_new_plan_finishes_run_killed_after_any_mutation(name: str, minor: int, later: int) -> None:
    # If the run is killed between resuming and pausing the rollout, the rollout continues unsupervised.
    case = CASES[name]
    complete_run, _ = run(case.lab(minor), case.planner)
    expected = capture_end_state(complete_run)
    for mutations in range(1, len(complete_run.mutations)):
        lab = run_killed(case.lab(minor), case.planner, mutations)
        last = lab.mutations[-1]
        lab.idle(later)
        finish(lab, case.planner)
        assert capture_end_state(lab) == expected, f"killed after {last}"
        assert name == "remove-3-dead" or lab.stalled == [], f"killed after {last}"
        assert lab.out_of_reach == [], f"killed after {last}: the clients did not list the leader"


@pytest.mark.sampled("leavers that die", 1)
@pytest.mark.parametrize(("name", "old_node"), [("remove-5", C), ("replace-3", C)])
def test_new_plan_finishes_if_old_node_dies_mid_run(name: str, old_node: str) -> None:
    case = CASES[name]
    complete_run, _ = run(case.lab(), case.planner)
    expected = capture_end_state(complete_run, without=(old_node,))
    for mutations in range(1, len(complete_run.mutations)):
        lab = run_killed(case.lab(), case.planner, mutations)
        last = lab.mutations[-1]
        lab.kill(old_node)
        earlier_stalls = len(lab.stalled)
        finish(lab, case.planner)
        assert capture_end_state(lab, without=(old_node,)) == expected, f"killed after {last}"
        assert len(lab.stalled) == earlier_stalls, f"killed after {last}: the new plan lost quorum"


def test_pod_of_dead_member_is_replaced_first_if_scale_down_would_delete_healthy_pod() -> None:
    lab = run_rolls(Lab(5), planner("remove", C, options=FEWEST), 3).kill(C)
    plan = guarded.remove(lab.view(), C)
    assert step_indexes(plan, RollNextPod)[0] < step_indexes(plan, ScaleIn)[0]
    run(lab, planner("remove", C))
    assert lab.stalled == []
    assert lab.central().replicas == 4


def partially_replaced() -> Cluster:
    """Return a cluster in which C is fully removed, and D is listed and labeled but is not a member."""
    listed = ("172.18.0.3", "172.18.0.4", "172.18.0.6")
    cluster = healthy(4)
    for raft in cluster.raft.values():
        raft.remove("172.18.0.5")
        raft.remove("172.18.0.6")
    cluster.label(C, None)
    cluster.pods = [pod for pod in cluster.pods if pod.node != C or pod.app != "ovn-central"]
    for name, workload in cluster.workloads.items():
        variable = "NODE_IPS" if name == "ovn-central" else "OVN_DB_IPS"
        cluster.set_env(name, variable, ",".join(listed))
        for pod in [pod for pod in cluster.pods if pod.app == workload.app]:
            cluster.put_pod(pod.name, env={**pod.env, variable: ",".join(listed)})
    return cluster.put_workload("ovn-central", replicas=3)


def test_replacement_is_incomplete_if_old_node_is_removed_but_new_node_is_not_member() -> None:
    """Automation has kicked the new node, so rerunning the command must not report that there is nothing to do."""
    plan = guarded.replace(partially_replaced().view(), C, D)
    assert (plan.verb, plan.old is not None, plan.new is not None) == ("replace", True, True)
    assert mentions(plan.order, C)
    assert not any(isinstance(step, Remove) for step in plan.steps)
    assert [step.node for step in plan.steps if isinstance(step, ClearFiles)][-1] == C
    kicked = partially_replaced()
    kicked.put_pod(kicked.pod_on(D).name, ready=False, ready_since=None, restarts=3)
    assert "LEFT" in refusals(guarded.replace(kicked.view(), C, D))


def test_finished_replacement_raises_nothing_to_do() -> None:
    lab, _ = run(Lab(3, 1), planner("replace", C, D))
    with pytest.raises(NothingToDo, match=C):
        guarded.replace(lab.view(), C, D)


def test_removal_is_not_considered_finished_if_no_server_responds() -> None:
    """The old node is in no address list, but only the servers can confirm that it is no longer a member."""
    lab, _ = run(Lab(3), planner("remove", C))
    with pytest.raises(NothingToDo):
        guarded.remove(lab.view(), C)
    assert guarded.remove(lab.kill(A).kill(B).view(), C).refusals


def test_replacement_of_two_non_members_is_error_rather_than_finished() -> None:
    with pytest.raises(BadInput, match=f"{C}.* not an ovn-central member") as caught:
        guarded.replace(healthy(2, 2).view(), C, D)
    assert not isinstance(caught.value, NothingToDo)


def test_replacement_scales_down_if_rollout_replaced_pod_of_old_node_too_early() -> None:
    """The rollout replaced the old node's pod second, and the new pod cannot be scheduled."""
    lab = run_rolls(Lab(3, 1, minor=22), planner("replace", C, D, options=FEWEST), 1)
    lab.label_node(C, LABEL[0], None)
    lab.annotate_pod(lab.pod_on(C).name, DELETION_COST, "-2000")
    lab.resume("ovn-central")
    lab.wait(lambda: lab.pod_on(None), 120, "the replacement")
    lab.pause("ovn-central")
    plan = guarded.replace(lab.idle(60).view(), C, D)
    assert max(step_indexes(plan, Remove)) < step_indexes(plan, MakeRoom)[0]
    run(lab, planner("replace", C, D))
    assert lab.stalled == []
    assert lab.central().replicas == 3
    assert capture_end_state(lab).pods == tuple((node, "172.18.0.3,172.18.0.4,172.18.0.6") for node in (A, B, D))


def test_scale_in_step_refuses_if_scaling_would_delete_pod_of_healthy_member() -> None:
    # Scale without any checks, as the documented procedure does.
    lab, guarded_lab = (run_rolls(Lab(3), planner("remove", C), 2).kill(C) for _ in range(2))
    kicks = (Remove(NB, "172.18.0.5"), Remove(SB, "172.18.0.5"))
    Runner(lab, Plan("guarded", "remove", None, None, kicks)).run()
    lab.scale("ovn-central", 2)
    assert lab.idle(10).stalled
    with pytest.raises(StepFailed):
        Runner(guarded_lab, Plan("guarded", "remove", None, None, (*kicks, ScaleIn("ovn-central", 2)))).run()
    assert guarded_lab.stalled == []
    assert not any(m[0] == "scale" for m in guarded_lab.mutations)


def test_member_failure_stops_run_and_leaves_rollout_paused() -> None:
    lab = Lab(5, minor=22)
    lab.arm(FaultPlan((TimedFault(40.0, Fault(FaultKind.NODE_DOWN, (E,))),)))
    with pytest.raises(StepFailed):
        Runner(lab, guarded.remove(lab.view(), C, FEWEST)).run()
    assert lab.stalled == []
    assert not any(m[0] == "kick" for m in lab.mutations)
    central = lab.central()
    assert central.env["NODE_IPS"].count(",") == 3, "the run must have updated NODE_IPS before it stopped"
    assert central.paused


# -- nodes identified by address ---------------------------------------------------------------------------------------


def without_node(cluster: Cluster, name: str) -> Cluster:
    """Delete the Node object and its pod, and add a replacement pod that cannot be scheduled."""
    env = dict(cluster.pod_on(name).env)
    cluster.kill(name)
    cluster.pods = [pod for pod in cluster.pods if pod.node != name]
    cluster.nodes = [node for node in cluster.nodes if node.name != name]
    cluster.pods.append(central_pod("replacement", None, None, env, None))
    return cluster


def test_member_without_node_object_is_identified_by_address() -> None:
    view = without_node(healthy(3, 1), C).view()
    plan = guarded.replace(view, "172.18.0.5", D)
    assert refusals(plan) == set()
    assert plan.old is not None
    assert (plan.old.node, plan.old.address) == ("172.18.0.5", "172.18.0.5")
    assert not any("172.18.0.5" in getattr(step, "node", "") for step in plan.steps), (
        "no step may act on the deleted node"
    )
    assert mentions(plan.notes[0], "172.18.0.5")
    with pytest.raises(NothingToDo, match=r"172\.18\.0\.77"):
        guarded.remove(view, "172.18.0.77")
    with pytest.raises(BadInput, match=r"172\.18\.0\.77.* -> .*ovnswap status"):
        guarded.add(view, "172.18.0.77")


def test_replacement_of_deleted_node_resumes_after_its_address_is_gone_everywhere() -> None:
    cluster = without_node(healthy(3, 1), C)
    for raft in cluster.raft.values():
        raft.remove("172.18.0.5")
    cluster.set_env("ovn-central", "NODE_IPS", "172.18.0.3,172.18.0.4,172.18.0.6").label(D)
    for name in ("ovs-ovn", "kube-ovn-controller"):
        cluster.set_env(name, "OVN_DB_IPS", "172.18.0.3,172.18.0.4,172.18.0.6")
    plan = guarded.replace(cluster.view(), "172.18.0.5", D)
    assert plan.new is not None
    assert plan.new.node == D
    assert any(isinstance(step, RollNextPod) for step in plan.steps)


def test_keep_pod_for_last_step_outbids_deletion_cost_left_by_earlier_run() -> None:
    cluster = healthy(3)
    cluster.versions = replace(cluster.versions, kubernetes=(1, 30))
    cost = "controller.kubernetes.io/pod-deletion-cost"
    cluster.put_pod(cluster.pod_on(B).name, annotations={cost: "1000"})
    step = KeepPodForLast(C)
    assert f"{cost}=1001" in step.commands(cluster.view())[0]
    cluster.put_pod(cluster.pod_on(C).name, annotations={cost: "1000"})
    assert not step.satisfied(cluster.view())


def test_address_and_node_name_give_same_steps() -> None:
    view = healthy(3, 1).view()
    assert guarded.replace(view, "172.18.0.5", "172.18.0.6").steps == guarded.replace(view, C, D).steps


def test_pending_pod_of_drained_dead_node_does_not_block_its_replacement() -> None:
    cluster = healthy(3, 1).kill(C)
    env = dict(cluster.pod_on(C).env)
    cluster.put_pod(cluster.pod_on(C).name, terminating=True)
    cluster.pods.append(central_pod("replacement", None, None, env, None))
    assert refusals(guarded.replace(cluster.view(), C, D)) == set()
    assert refusals(guarded.add(cluster.view(), D)) == {"dead-and-drained"}, (
        "the pod blocks a plan that keeps the dead node"
    )


def test_note_gives_helm_values_to_update() -> None:
    cluster = healthy(3, 1).put_workload("ovn-central", managed_by="Helm")
    automation, _rebuild, advice, command = guarded.replace(cluster.view(), C, D).notes
    assert mentions(command, "MASTER_NODES", "172.18.0.3", "172.18.0.4", "172.18.0.6")
    same_automation, _rebuild, other_installer = guarded.replace(healthy(3, 1).view(), C, D).notes
    assert same_automation == automation
    assert all(mentions(note, "172.18.0.3,172.18.0.4,172.18.0.6", "172.18.0.5") for note in (advice, other_installer))
    assert mentions(automation, D)
