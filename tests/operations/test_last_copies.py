"""Tests that no plan deletes the only copy of the data, even if its node appears to need clearing.

In the main scenario, the first member loses its disk and bootstraps an empty cluster. The third member loses its disk
too and joins that cluster. The second member then returns with all rows.
"""

import re
from contextlib import closing, suppress
from dataclasses import replace

import pytest

from ci.pinned import V1_13_OVS_3_1, V1_17_6
from harness import executors
from harness.cluster import CENTRAL, Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, NothingToDo, OvnswapError, Refused, StepFailed
from harness.export.script import required_functions, step_calls, variable_assignments
from harness.procedures.advice.search import diagnose
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import AwaitInOrder, AwaitVoter, SetAside
from harness.runner.end_check import check_end_state, wait_until_settled
from harness.runner.evaluation import NO_STALL_LIMIT
from harness.runner.runner import run
from harness.runner.session import MonitoredExecutor
from harness.tape import Tape
from tests.support.messages import mentions
from tests.support.operations.backend_adapter import RECENT, connect_kube_executor
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import PlanOperator
from tests.support.truth.terminal import Terminal

pytestmark = [pytest.mark.slow, pytest.mark.essential]

A, B, C = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3))
NB = Database.NB

KEEPS_SECOND_LEADER = replace(V1_13_OVS_3_1, kubernetes=(1, 30))
"""A release whose leader checker lets a second cluster keep running. Later ones restart the leaders of both."""


def inject_and_wait(lab, seconds, *faults):
    for kind, *nodes in faults:
        lab.inject(Fault(kind, tuple(nodes)))
    lab.sleep(seconds)


@pytest.fixture
def lab():
    """Return the cluster of the main scenario, in which B is still down."""
    cluster = executors.create("sim", ClusterSpec(members=3, versions=V1_17_6), tape=Tape())
    client = cluster.client()
    client.start()
    cluster.sleep(20)
    cluster.written = client.stop().acknowledged(NB)
    inject_and_wait(cluster, 30, (FaultKind.NODE_DOWN, B, C))
    inject_and_wait(cluster, 240, (FaultKind.WIPE, A), (FaultKind.CRASH, A))
    inject_and_wait(cluster, 300, (FaultKind.NODE_UP, C), (FaultKind.WIPE, C), (FaultKind.CRASH, C))
    yield cluster
    cluster.close()


def come_back(lab, real, verb):
    """Bring B back in the state that the procedure ``verb`` is meant to fix."""
    if verb == "readdress":
        lab.readdress(B, "172.18.0.104")
    if verb == "add":
        real.label_node(B, "kube-ovn/role", None)
        real.scale(CENTRAL, 2)
        real.set_env("Deployment", CENTRAL, "NODE_IPS", "172.18.0.3,172.18.0.5")
    inject_and_wait(lab, 120, (FaultKind.NODE_UP, B))
    while verb == "repair" and B in dict(real.view().statuses(NB)):
        lab.sleep(1)


@pytest.mark.parametrize("verb", ["repair", "readdress", "add"])
def test_recover_keeps_running_cluster_if_copy_option_names_its_node(verb, lab, tmp_path, monkeypatch):
    real = connect_kube_executor(lab, tmp_path, monkeypatch)
    come_back(lab, real, verb)
    gone = (B,) if verb == "add" else ()
    run(real, build_plan(PlanRequest("guarded", "recover", A, gone=gone), real.view(), real.files))
    with suppress(NothingToDo):
        run(real, build_plan(PlanRequest("guarded", verb, B, accept_stall=True), real.view(), real.files))
    assert not health.all_problems(real.view())
    assert set(health.member_hosts(real.view(), NB)) == {node.address for node in real.view().nodes}


@pytest.mark.unsampled
@pytest.mark.parametrize("verb", ["repair", "readdress", "add"])
def test_plans_refuse_to_clear_only_copy_and_recover_uses_it(verb, lab, tmp_path, monkeypatch):
    real = connect_kube_executor(lab, tmp_path, monkeypatch)
    come_back(lab, real, verb)
    with pytest.raises(Refused, match=rf"LAST-COPY: .*{B}\b") as refused:
        run(real, build_plan(PlanRequest("guarded", verb, B, accept_stall=True), real.view(), real.files))
    assert f"ovnswap plan recover --copy {B}" in refused.value.todo
    run(real, build_plan(PlanRequest("guarded", "recover", B), real.view(), real.files))
    assert not health.all_problems(real.view())
    for node in (A, B, C):
        assert set(lab.written) <= lab.rows(NB, node)


@pytest.fixture
def lost():
    """Return a cluster in which only A is up. A missed some writes, so B and C have newer copies."""
    cluster = executors.create("sim", ClusterSpec(members=3, versions=V1_17_6), tape=Tape())
    inject_and_wait(cluster, 60, (FaultKind.NODE_DOWN, A))
    client = cluster.client()
    client.start()
    cluster.sleep(20)
    cluster.written = client.stop().acknowledged(NB)
    inject_and_wait(cluster, 60, (FaultKind.NODE_DOWN, B, C))
    inject_and_wait(cluster, 60, (FaultKind.NODE_UP, A))
    yield cluster
    cluster.close()


@pytest.mark.parametrize("step", range(1, 15))
def test_resumed_recovery_uses_newer_copy_that_became_available(step, lost, tmp_path, monkeypatch):
    real = connect_kube_executor(lost, tmp_path, monkeypatch)

    def recover(*gone, copy="", until=None):
        def watch(now):
            if now.kind in ("done", "skipped") and now.number == until:
                raise InterruptedError

        request = PlanRequest("guarded", "recover", copy, gone=gone)
        run(real, build_plan(request, real.view(), real.files), watch=watch)

    with pytest.raises(InterruptedError):
        recover(B, C, until=step)
    inject_and_wait(lost, 90, (FaultKind.NODE_UP, B))
    if step <= 3:
        with pytest.raises(NothingToDo):  # ovn-central was not stopped yet.
            recover(B, C)
    elif step > 10:
        with pytest.raises(BadInput, match=f"--copy {B}"):  # Clients may have written to the new cluster.
            recover(B, C)
        recover(B, C, copy=B)
    else:
        recover(B, C)
    for node in (A, B):
        assert set(lost.written) <= lost.rows(NB, node)
    assert all("172.18.0.5" in problem.text for problem in health.all_problems(real.view()))


def test_advice_names_most_recent_of_two_old_copies():
    """B missed some writes. A then lost its disk and bootstrapped a new cluster while B and C were down."""
    with closing(executors.create("sim", ClusterSpec(members=3, versions=V1_17_6), tape=Tape())) as cluster:
        inject_and_wait(cluster, 60, (FaultKind.NODE_DOWN, B))
        client = cluster.client()
        client.start()
        cluster.sleep(20)
        client.stop()
        inject_and_wait(cluster, 30, (FaultKind.NODE_DOWN, C))
        inject_and_wait(cluster, 240, (FaultKind.WIPE, A), (FaultKind.CRASH, A))
        view, files = cluster.view(), {A: cluster.files(A)}
        inject_and_wait(cluster, 1, (FaultKind.NODE_UP, B, C))
        files |= {node: cluster.files(node) for node in (B, C)}
    view = replace(view, nodes=tuple(replace(node, ready=True) for node in view.nodes))
    assert re.search(r"ovnswap plan recover --copy ([\w-]+)", diagnose(view, files)[0].todo)[1] == C
    with pytest.raises(BadInput, match=rf"--copy {C}\b"):
        build_plan(PlanRequest("guarded", "recover", ""), view, files.get)
    older = build_plan(PlanRequest("guarded", "recover", B), view, files.get)
    assert any(check.id == "LAST-COPY" and check.todo.endswith(f"--copy {C}") for check in older.checks)


def test_manual_commands_rename_unread_copy_instead_of_deleting_it():
    """The member was kicked from nb, and its nb server does not respond."""
    with closing(executors.create("sim", ClusterSpec(members=3, versions=V1_17_6), tape=Tape())) as cluster:
        leader, status = cluster.view().leader(NB)
        node = next(other for other in cluster.view().nodes if other.name != leader)
        cluster.kick(NB, leader, status.entry_at(node.address)[0].sid4)
        cluster.sleep(5)
        view = cluster.view()
    repair = build_plan(PlanRequest("guarded", "repair", node.name), view, lambda _node: None)
    assert any(mentions(note, "nb", "ovnswap plan recover --copy NODE/FILE") for note in repair.notes)
    for leaves in (False, True):
        plan = build_plan(
            PlanRequest("guarded", "remove", node.name, "", True, from_kubernetes=leaves), view, lambda _node: None
        )
        commands = [line for step in plan.steps for line in step.commands(view) if view.directory in line]
        assert commands
        assert all("$f.aside-" in line and "rm " not in line for line in commands)


def second_cluster_in_a_removal(*, writes):
    """Return a lab in which A bootstrapped a second cluster during a removal, and the original cluster ID.

    The departing member leads nb. It is no longer in A's NODE_IPS, so A's start script finds no leader.
    """
    lab = Lab(ClusterSpec(members=3, versions=V1_17_6), Tape())

    def cut(_progress):
        pod = lab.view().central_pod(A)
        if pod is not None and pod.ready and "172.18.0.5" not in pod.env["NODE_IPS"]:
            raise InterruptedError

    with suppress(InterruptedError):
        run(lab, build_plan(PlanRequest("guarded", "remove", C), lab.view(), lab.files), watch=cut)
    lab.sleep(30)
    for _ in range(20):  # The winner of each election is random.
        if (leader := lab.view().leader(NB)[0]) != C:
            inject_and_wait(lab, 20, (FaultKind.PAUSE, leader))
            inject_and_wait(lab, 20, (FaultKind.RESUME, leader))
    assert lab.view().leader(NB)[0] == C
    cluster = lab.view().cluster_id(NB)
    if writes:
        lab.client().start()
    inject_and_wait(lab, 300, (FaultKind.WIPE, A), (FaultKind.CRASH, A))
    assert dict(lab.view().statuses(NB))[A].cluster_id != cluster
    return lab, cluster


@pytest.mark.parametrize(
    ("how", "verb", "node", "writes"),
    [
        ("apply", "recover", C, True),
        ("apply", "recover", C, False),
        ("script", "repair", A, False),
        ("typed", "repair", A, False),
    ],
)
def test_first_node_does_not_bootstrap_again_when_second_cluster_is_fixed_during_removal(
    how, verb, node, writes, tmp_path
):
    lab, cluster = second_cluster_in_a_removal(writes=writes)
    view = lab.view()
    plan = build_plan(PlanRequest("guarded", verb, node), view, lab.files)
    assert not plan.refusals
    assert PlanRequest.from_plan(plan).node == node, "resume would otherwise use the discarded copy"
    if how == "apply":
        run(lab, plan)
    elif how == "script":
        at = next(number for number, step in enumerate(plan.steps) if isinstance(step, SetAside))
        run(lab, replace(plan, steps=plan.steps[:at]))
        commands = step_calls(plan.steps, view)[at : at + 2]
        with Terminal(lab, tmp_path) as terminal:
            assert (
                terminal.run(
                    [
                        "sh",
                        "-c",
                        "\n".join([required_functions(commands), *variable_assignments(plan.steps, view), *commands]),
                    ]
                )
                == 0
            )
        run(lab, replace(plan, steps=plan.steps[at + 2 :]))
    else:
        PlanOperator(lab, plan, view).work()
    assert {status.cluster_id for _, status in lab.view().statuses(NB)} == {cluster}
    assert health.live_hosts(lab.view(), NB) == {"172.18.0.3", "172.18.0.4", "172.18.0.5"}


def test_second_cluster_is_stopped_even_if_new_node_joined_it(tmp_path, monkeypatch):
    """The first node loses its disk while the new node starts, which joins the original nb but the second sb."""
    lab = executors.create("sim", ClusterSpec(members=3, spares=1, versions=KEEPS_SECOND_LEADER))
    lab.client().start()
    real, new = connect_kube_executor(lab, tmp_path, monkeypatch), lab.spec.node_names()[3]
    clusters, pause = {db: lab.view().cluster_id(db) for db in Database}, real.pause

    def wipe_first(workload):
        if "172.18.0.6" in lab.view().node_ips:
            inject_and_wait(lab, 0, (FaultKind.WIPE, A), (FaultKind.CRASH, A))
        pause(workload)

    monkeypatch.setattr(real, "pause", wipe_first)
    # Only in this order does the new node's pod start while the rollout is resumed.
    request = PlanRequest("guarded", "replace", C, new, fewest_restarts=True)
    with pytest.raises(StepFailed, match=rf"^split brain: {A} .*\bcluster\b"):
        run(real, build_plan(request, lab.view(), lab.files))
    view = lab.view()
    assert lab.now() < 150, "the step should fail without waiting for its timeout"
    assert [dict(view.statuses(db))[new].cluster_id == clusters[db] for db in Database] == [True, False]
    first = diagnose(view, {name: lab.files(name) for name in lab.spec.node_names()})[0]
    assert mentions(first.todo.partition("ovnswap plan")[0], A)
    assert re.search(r"ovnswap plan recover --copy ([\w-]+)", first.todo)[1] == B
    run(lab, build_plan(PlanRequest("guarded", "recover", B), view, lab.files))
    assert {(db, status.cluster_id) for db in Database for _, status in lab.view().statuses(db)} == {*clusters.items()}


def test_recovery_of_sb_also_stops_second_nb_cluster():
    """The second nb cluster would otherwise restart with ovn-central and accept writes until the next step times
    out.
    """
    with closing(executors.create("sim", ClusterSpec(members=3, versions=KEEPS_SECOND_LEADER))) as lab:
        lab.client().start()
        inject_and_wait(lab, 20)
        cluster, rows = lab.view().cluster_id(NB), lab.client().history().acknowledged(NB)
        inject_and_wait(lab, 120, (FaultKind.WIPE, B), (FaultKind.CRASH, B))
        plan = build_plan(PlanRequest("guarded", "repair", B), lab.view(), lab.files)
        at = next(number for number, step in enumerate(plan.steps) if step.title.startswith("remove the old sb"))
        run(lab, replace(plan, steps=plan.steps[:at]))
        while (leader := lab.view().leader(NB)[0]) != A:
            lab.move_leadership(NB, leader)
            lab.sleep(10)
        inject_and_wait(lab, 300, (FaultKind.WIPE, A), (FaultKind.CRASH, A))
        assert dict(lab.view().statuses(NB))[A].cluster_id != cluster
        plan, started = build_plan(PlanRequest("guarded", "recover", C), lab.view(), lab.files), lab.now()
        assert any(note.startswith("nb: ") and mentions(note, A, "backup") for note in plan.notes)
        titles = [step.title for step in plan.steps]
        assert titles.index(f"back up nb of {A}") < titles.index("stop ovn-central")
        run(lab, plan)
        assert lab.now() - started < 200
        assert health.all_problems(lab.view()) == []
        assert {status.cluster_id for _, status in lab.view().statuses(NB)} == {cluster}
        assert frozenset() < set(rows) <= lab.rows(NB, A)


@pytest.mark.parametrize(
    ("verb", "ends"), [("add", f"^split brain: {A} leads a second cluster"), ("recover", "^timed out after 600")]
)
def test_waiting_step_fails_on_second_cluster_unless_plan_bootstraps_one(verb, ends):
    with closing(executors.create("sim", ClusterSpec(members=3, spares=1, versions=RECENT))) as lab:
        plan = build_plan(PlanRequest("guarded", "add", lab.spec.node_names()[3]), lab.view(), lab.files)
        steps = (plan.steps[0], AwaitVoter(plan.new.node, plan.new.address))
        assert lab.view().leader(NB)[0] == A

        def watch(now):
            if (now.number, now.kind) == (1, "done"):
                inject_and_wait(lab, 120, (FaultKind.WIPE, A), (FaultKind.CRASH, A))

        with pytest.raises(OvnswapError, match=ends):
            run(lab, replace(plan, verb=verb, steps=steps), watch=watch)


def test_end_state_check_waits_for_joining_servers():
    """After a total loss, the first server leads a single-member cluster, so a restore ends before the others join."""
    with closing(executors.create("sim", ClusterSpec(members=3, versions=V1_17_6))) as lab:
        inject_and_wait(lab, 90, (FaultKind.SLOW_START, B, C), (FaultKind.WIPE, A, B, C), (FaultKind.CRASH, A, B, C))
        first = lookup.to_target(lab.view().node(A))
        plan = Plan("guarded", "restore", None, first, (AwaitInOrder(),), "the last step of a restore")
        session = MonitoredExecutor(lab, plan=plan)
        assert session.attempt(plan).error is None
        assert len(health.members(lab.view(), NB)) == 1
        wait_until_settled(session)
        end = check_end_state(session, plan, None, NO_STALL_LIMIT, finished=True)
        assert (end.violations, len(end.members["nb"]), len(end.members["sb"])) == ((), 3, 3)
