"""Tests for plans and advice in rare cluster states. Each one detects a mutant that other tests missed."""

from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.cluster import CENTRAL, DATABASES, Database, DatabaseCopy, NodeFiles
from harness.cluster.preflight import OK, REFUSED, Advice, Check, CopyRecovery, FileComparison, UnresponsivePod
from harness.errors import BadInput, NothingToDo
from harness.procedures import careless, guarded, mutations, recover, restore, steps
from harness.procedures.advice.candidates import CandidatePlans
from harness.procedures.advice.remedy import Remedy
from harness.procedures.advice.search import WAIT_ADVICE, RemedyFinder, RemedySearch, _prefer_requested_command
from harness.procedures.guarded import PlanOptions, readdress, retire
from harness.procedures.plan import Plan, Target
from harness.procedures.planning.validation import MENDED, check_reserved_label
from harness.procedures.recovery.facts import ask_for_authoritative_copy
from harness.procedures.recovery.losses import DatabaseLoss
from harness.procedures.recovery.sources import report_unknown_terms
from harness.procedures.repair import plan_kick_only, repair
from harness.procedures.request import PlanRequest
from tests.support.messages import mentions
from tests.support.views import A, B, C, D, E, healthy

NB, SB = DATABASES
AT = {name: f"172.18.0.{number}" for number, name in enumerate((A, B, C, D, E), 3)}
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
no_files = {}.get


def address_list(*names):
    return ",".join(AT[name] for name in names)


def without_pods(cluster, *names):
    cluster.pods = [pod for pod in cluster.pods if pod.app != CENTRAL or pod.node not in names]
    return cluster


def kinds(plan):
    return [type(step) for step in plan.steps]


def plan_of(*plan_steps):
    return Plan("guarded", "remove", Target(C, AT[C]), None, plan_steps)


def copy_on(node, database=NB, index=9, commit=9, members=(A, B, C), read=True):
    ids = tuple((AT[name][-1] * 4, AT[name]) for name in members)
    return DatabaseCopy(database, database.file * read, "c1d2", AT[node][-1] * 4, 3, index, commit, ids, node=node)


# -- membership changes ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("cluster", "looked", "reconciled"),
    [
        (without_pods(healthy(3, 2), A), {}, [A]),
        (without_pods(healthy(3, 2), A), {A: NodeFiles(A, ())}, []),
        (healthy(3, 2).label(B, None).kill(B), {}, []),
        (
            healthy(3, 2).label(E).put_node(E, ready=False).set_env(CENTRAL, "NODE_IPS", address_list(A, B, C, E)),
            {},
            [E],
        ),
    ],
    ids=["no pod", "first node would bootstrap", "dead member", "dead node in the lists"],
)
def test_reconcile_fixes_only_unambiguous_inconsistencies(cluster, looked, reconciled):
    plan = guarded.add(cluster.view(), D, PlanOptions(reconcile=True, directories=looked, advised=False))
    assert [host for item in plan.checks if item.id == MENDED for host in item.hosts] == [
        AT[name] for name in reconciled
    ]


def test_removal_is_refused_during_unrelated_rollout():
    cluster = healthy(3)
    view = cluster.put_pod(cluster.pod_on(A).name, template="another image").view()
    assert "ROLLOUT" in [check.id for check in guarded.remove(view, C, PlanOptions(advised=False)).refusals]


@pytest.mark.parametrize(("release", "kicks_first"), [("v1.13.15", True), ("v1.16.0", False)])
def test_kick_comes_after_restarts_if_release_deletes_database_after_kick(release, kicks_first):
    order = kinds(guarded.remove(healthy(4).kubernetes(1, 20).kube_ovn(release).view(), D))
    assert (order.index(steps.Remove) < order.index(steps.RollNextPod)) == kicks_first


def test_safe_point_requires_failure_tolerance_of_initial_or_final_state():
    kicks = [steps.Remove(database, AT[C]) for database in DATABASES]
    update = steps.SetEnv("Deployment", CENTRAL, "NODE_IPS", addresses=(AT[A], AT[B], AT[D]))
    plan = plan_of(steps.DeleteNode(C, AT[C]), *kicks, update, steps.RolloutStatus("Deployment", CENTRAL))
    assert plan.find_safe_points(healthy(3, 1).view()) == (True, False, False, False, False, True)
    assert plan_of(steps.Remove(SB, AT[B])).is_safe_to_leave(healthy(2).view()), "each pod lists both members"


def test_platform_label_may_be_removed_if_plan_restores_it():
    view = replace(healthy(3).put_node(C, labels={CONTROL_PLANE: ""}).view(), label=(CONTROL_PLANE, ""))
    unlabel = steps.Unlabel(C, CONTROL_PLANE)
    assert [check.verdict for check in check_reserved_label(view, plan_of(unlabel))] == [REFUSED]
    assert check_reserved_label(view, plan_of(unlabel, steps.Label(C, CONTROL_PLANE, ""))) == []


def test_readdress_does_not_take_over_address_of_other_deleted_node():
    view = without_pods(healthy(3).kill(B), B).view()
    with pytest.raises(NothingToDo, match=f"{C}.* already"):
        readdress(replace(view, nodes=tuple(item for item in view.nodes if item.name != B)), C, PlanOptions())


@pytest.mark.parametrize("labels", [{}, {CONTROL_PLANE: ""}])
def test_retire_mentions_etcd_only_for_control_plane_node(labels):
    notes = retire(healthy(3, 1).put_node(D, labels=labels).view(), D, PlanOptions()).notes
    assert any("etcd" in note for note in notes) == bool(labels)


def test_unchecked_kick_procedure_rejects_node_that_is_not_member():
    assert steps.Kick(NB, AT[C]) in careless.kick(healthy(3, 1).view(), C).steps
    with pytest.raises(BadInput, match=f"{D}.* not an ovn-central member"):
        careless.kick(healthy(3, 1).view(), D)


def test_every_mutation_changes_plan_and_maps_step_positions():
    view, plan = healthy(3).view(), plan_of(steps.Unlabel(C, "role"), steps.Scale(CENTRAL, 2))
    changed = {name: mutations.apply_mutation(plan, name, view).steps for name in mutations.list_mutations(plan, view)}
    assert plan.steps not in changed.values()
    later, dropped = (f"{kind} {mutations.make_step_keys(plan)[0]}" for kind in ("later", "drop"))
    assert (changed[later], changed[dropped]) == (plan.steps[::-1], plan.steps[1:])
    assert mutations.map_step_positions(plan, later, view) == (range(1, 2), range(1))


# -- repairs ----------------------------------------------------------------------------------------------------------


def test_plan_that_only_kicks_is_offered_only_if_second_member_is_dead():
    assert plan_kick_only(healthy(5).kill(D).view(), D, no_files) is None
    assert mentions(plan_kick_only(healthy(5).kill(D).kill(E).view(), D, no_files).order, E)


def test_repair_stops_all_servers_if_node_in_other_nb_cluster_is_needed_for_sb_quorum():
    cluster = healthy(3)
    own = cluster.report(NB, C)
    own = replace(own, status=replace(own.status, cluster_id="another", servers=own.status.servers[2:]))
    cluster.half_removed(C).raft[SB].servers[1].running = False
    view = cluster.view()
    view = replace(view, reports=tuple(own if (item.database, item.node) == (NB, C) else item for item in view.reports))
    order = kinds(repair(view, C, accept_stall=True))
    assert (steps.StopCentral in order, steps.DeletePod in order) == (True, False)


@pytest.mark.parametrize(
    ("env", "verdict"),
    [({"NODE_IPS": address_list(A, B)}, REFUSED), ({"NODE_IPS": address_list(A, B, C)}, OK), ({}, OK)],
)
def test_repair_requires_node_ips_of_pending_pod_to_include_repaired_node(env, verdict):
    cluster = healthy(3).half_removed(C).put_workload(CENTRAL, paused=True)
    cluster.put_pod(cluster.pod_on(C).name, node=None, address=None, ready=False, phase="Pending", env=env)
    assert [check.verdict for check in repair(cluster.view(), C).checks if check.id == "NODE"] == [verdict]


# -- recoveries -------------------------------------------------------------------------------------------------------


def test_recover_from_best_copy_has_no_warning_and_advises_powering_off_dead_nodes():
    plan = recover.recover(healthy(3).kill(B).kill(C).view(), (B, C), "", no_files)
    assert "LAST-COPY" not in [check.id for check in plan.checks]
    assert any(note.startswith(f"power off {B} and {C}") for note in plan.notes)


def test_recover_is_refused_if_quorum_is_running_and_dead_member_has_no_pod():
    view = without_pods(healthy(3).kill(C), C).leaderless(NB).leaderless(SB).view()
    assert {check.id for check in recover.recover(view, (), "", no_files).refusals} == {"MAJORITY"}


def test_recover_does_not_bootstrap_stopped_database_if_all_members_have_its_file():
    view = without_pods(healthy(3), A, B, C).put_workload(CENTRAL, replicas=0).view()
    copies = {node: [copy_on(node, db) for db in DATABASES if db is SB or node == A] for node in (A, B, C)}
    files = {
        node: NodeFiles(node, tuple(item.name for item in node_copies), tuple(node_copies))
        for node, node_copies in copies.items()
    }
    plan = recover.recover(view, (), "", files.get)
    assert [step.database for step in plan.steps if isinstance(step, steps.FoundCluster)] == [NB]


def test_error_about_ambiguous_copies_names_their_nodes():
    view = healthy(3).view()
    copies = copy_on(A, commit=5, read=False), copy_on(B, index=8, commit=5), copy_on(C, index=4, commit=4)
    unknown = report_unknown_terms(view, DatabaseLoss(NB, copies, (), 1, 2, True), "recover")
    assert mentions(unknown.seen, A, B, C)
    single_member_error = ask_for_authoritative_copy(view, {NB: (copy_on(B, members=(B,)),)})
    assert mentions(single_member_error.seen, B, A)
    assert single_member_error.seen != ask_for_authoritative_copy(view, {NB: (copy_on(B, members=(B, C)),)}).seen


@pytest.mark.parametrize(("leaderless", "refused"), [(NB, True), (SB, False)])
def test_restore_requires_only_its_own_database_healthy_and_reports_backup_age(leaderless, refused, monkeypatch):
    written = datetime.now().astimezone() - timedelta(hours=5, minutes=1)
    backup = SimpleNamespace(
        database=Database.NB, path=Path("nb"), digest="", last_transaction_at=written, format_row_counts=str
    )
    monkeypatch.setattr(restore, "read_backup", lambda _path: backup)
    plan = restore.restore(healthy(3).leaderless(leaderless).view(), "nb")
    assert bool(plan.refusals) == refused
    assert ("GHOST", OK) in [(check.id, check.verdict) for check in plan.checks]
    assert mentions(plan.notes[0], "5 h")


# -- remedies ----------------------------------------------------------------------------------------------------------

PUT_BACK = CopyRecovery("", f"ovnswap plan recover --copy {A}", ". Or give it up")
RUNNING_POD_ADVICE = Remedy("if its pod is running, restart it", kind=UnresponsivePod("if its pod is running,"))


@pytest.mark.parametrize(
    ("verb", "node", "expected"), [("add", A, f"add {A}"), ("add", B, f"repair {A}"), ("remove", A, f"repair {A}")]
)
def test_file_comparison_uses_requested_command_if_it_reads_same_files(verb, node, expected):
    comparison = FileComparison(A, f"repair {A}")
    check = Check("LAST-COPY", REFUSED, "", todo=comparison.format(), advice=comparison)
    assert f"ovnswap apply {expected} " in _prefer_requested_command(check, PlanRequest("guarded", verb, node)).todo


def with_changed_addresses():
    cluster = healthy(3).leaderless(NB).leaderless(SB)
    for number, name in enumerate((A, B, C), 103):
        cluster.crash(name).put_node(name, address=f"172.18.0.{number}")
    return cluster


@pytest.mark.parametrize(
    ("cluster", "check", "expected"),
    [
        (healthy(3), Check("ALIVE", REFUSED, "", hosts=(AT[B],)), WAIT_ADVICE),
        (healthy(3), RUNNING_POD_ADVICE.apply_to(Check("ALIVE", REFUSED, "", hosts=(AT[B],))), RUNNING_POD_ADVICE.text),
        (
            healthy(3).kill(B).kill(C),
            Check("LAST-COPY", REFUSED, "", todo=PUT_BACK.format(), hosts=(AT[A],), advice=PUT_BACK),
            f"start {B} and {C} again",
        ),
        (
            with_changed_addresses(),
            Check("LEADER", REFUSED, ""),
            "172.18.0.5), unless NODE_IPS is wrong; otherwise, the database files on",
        ),
    ],
    ids=["no plan applies", "no plan applies to running pod", "better copies may return", "all addresses changed"],
)
def test_finding_gets_advice_that_matches_cluster_state(cluster, check, expected):
    assert expected in RemedyFinder(cluster.view(), no_files).add_remedy(check).todo


@pytest.mark.parametrize("has_run", [False, True])
def test_advice_blames_external_rollout_only_if_no_run_is_recorded(has_run):
    finder = RemedyFinder(healthy(3).label(C, None).rollout_halfway((AT[A], AT[B]), ()).view(), no_files, begun=has_run)
    advice = finder.add_remedy(Check("DRIFT", REFUSED, "", hosts=(AT[C],))).todo
    assert mentions(advice, "rollout") != has_run


def test_advice_search_tries_all_plan_options_and_keeps_advice_to_start_dead_node(monkeypatch):
    view = healthy(3).compact().kill(C).view()
    finder, plans = RemedyFinder(view, no_files), CandidatePlans(view, no_files)
    check = Check("ALIVE", REFUSED, "", hosts=(AT[C],))
    assert len({(item.accept_stall, item.reconcile) for item in plans.list_requests(check, set())}) == 4
    with_advice = check.with_todo(f"power on {C}, or recover without it", Advice.START_NODES_OR_ELSE)
    monkeypatch.setattr(RemedySearch, "_search_plans", lambda *_: Remedy.from_check(with_advice))
    assert finder.add_remedy(check) == with_advice
