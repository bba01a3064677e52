"""The guarded procedure keeps every voter in the NODE_IPS of every running pod, wherever an order allows it."""

import json
from contextlib import closing
from dataclasses import replace

import pytest

from harness import ClusterSpec, create_cluster
from harness.cluster import CENTRAL, DATABASES, Versions, health, nb_leader, run_record
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES
from harness.cluster.sizes import DatabaseSizes
from harness.errors import BadInput, ExitCode
from harness.procedures.request import PlanRequest, build_plan, record_fields_for_plan
from harness.procedures.steps import AwaitVoter, Remove, RollNextPod, Scale, SetEnv
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.runner import Runner
from harness.runner.rollback import rollback_request
from tests.support.cli import ovnswap
from tests.support.cluster_descriptions import build_cluster
from tests.support.views import names_of

MIB = 1 << 20


def plan_for(cluster, *arguments, edit_report=lambda report: report, **options):
    built = build_cluster(cluster)
    view = replace(built.view, reports=tuple(map(edit_report, built.view.reports)))
    return build_plan(PlanRequest("guarded", *arguments, **options), view, built.files)


def count_rolls(plan):
    return sum(isinstance(step, RollNextPod) for step in plan.steps)


def open_lab(members):
    return closing(create_cluster("sim", ClusterSpec(members=members, spares=1)))


def request_for(verb, members, **options):
    first, *_, spare = names_of(members + 1)
    nodes = {"add": (spare,), "remove": (first,), "replace": (first, spare)}[verb]
    return PlanRequest("guarded", verb, *nodes, **options)


def has_unlisted_voter(view):
    voters = {host for database in DATABASES for host in health.live_hosts(view, database)}
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.address in voters]
    return any(not voters.issubset(nb_leader.node_ips_of(pod)) for pod in pods)


@pytest.mark.parametrize("fewest_restarts", [False, True])
@pytest.mark.parametrize(("verb", "members"), [("add", 3), ("replace", 3), ("remove", 4)])
def test_pod_lacks_voter_only_with_fewest_restarts(verb, members, fewest_restarts):
    with open_lab(members) as lab:
        plan = build_plan(request_for(verb, members, fewest_restarts=fewest_restarts), lab.view(), lab.files)
        observed = []
        Runner(lab, plan, watch=lambda _: observed.append(has_unlisted_voter(lab.view()))).run()
    assert any(observed) is fewest_restarts


@pytest.mark.slow
@pytest.mark.parametrize(("verb", "members"), [("add", 3), ("replace", 3), ("replace", 4), ("remove", 5)])
def test_resumed_plan_has_remaining_changes_of_original_plan(verb, members):
    def select_changes(steps):
        return [step for step in steps if isinstance(step, RollNextPod | Remove | Scale)]

    request = request_for(verb, members)
    with open_lab(members) as lab:
        plan = build_plan(request, lab.view(), lab.files)
        for number, step in enumerate(plan.steps, 1):
            if not (remaining := select_changes(plan.steps[number:])):
                break
            Runner(lab, replace(plan, steps=(step,))).run()
            resumed = build_plan(request, lab.view(), lab.files)
            assert not resumed.refusals, (step.title, resumed.refusals)
            assert select_changes(resumed.steps) == remaining, step.title


def test_resumed_plan_waits_for_join_that_has_started():
    request = request_for("replace", 3)
    with open_lab(3) as lab:
        plan = build_plan(request, lab.view(), lab.files)
        wait = next(step for step in plan.steps if isinstance(step, AwaitVoter))
        Runner(lab, replace(plan, steps=plan.steps[: plan.steps.index(wait)])).run()
        resumed = build_plan(request, lab.view(), lab.files).steps
    assert wait in resumed
    assert f"clear the files on {wait.node}" not in [step.title for step in resumed]


@pytest.mark.parametrize("release", [*INTEGRITY_CHECK_RELEASES, ""])
@pytest.mark.parametrize("arguments", [("add", "e"), ("replace", "b", "e"), ("remove", "b")])
def test_node_ips_never_exceeds_members_if_leader_may_delete_its_database(release, arguments):
    built = build_cluster("4")
    view = replace(built.view, versions=Versions((1, 30), release, "3.5.4"))
    default, fewest = (
        build_plan(PlanRequest("guarded", *arguments, fewest_restarts=choice), view, built.files)
        for choice in (False, True)
    )
    assert default.steps == fewest.steps
    assert default.steps != plan_for("4", *arguments).steps


def test_paused_rollout_does_not_let_one_member_replace_another():
    with pytest.raises(BadInput, match="already a member"):
        plan_for("3, paused", "replace", "c", "b")


def test_new_node_that_is_labeled_in_advance_joins_after_restarts():
    titles = [step.title for step in plan_for("3, labelled d", "add", "d").steps]
    assert titles.index("unlabel d") < titles.index("roll pod 1 of 3") < titles.index("label d")


def test_old_node_is_last_in_extended_list_so_that_it_cannot_bootstrap():
    steps = plan_for("3", "replace", "a", "d").steps
    extended = next(step for step in steps if isinstance(step, SetEnv))
    assert [address[-1] for address in extended.addresses] == ["2", "3", "4", "1"]


@pytest.mark.parametrize(("node", "rolls"), [("b", 3), ("d", 6)])
def test_replacement_does_not_restart_old_node_with_full_disk(node, rolls):
    def fill(report):
        return replace(report, free_bytes=MIB) if report.node == node else report

    assert count_rolls(plan_for("3", "replace", "b", "d", edit_report=fill)) == rolls


def test_replacement_does_not_restart_old_node_with_damaged_database():
    plan = plan_for("3, damaged sb b", "replace", "b", "d")
    assert not any(
        isinstance(step, SetEnv) and step.workload == CENTRAL and len(step.addresses) > 3 for step in plan.steps
    )


@pytest.mark.parametrize(("size", "has_note"), [(MIB, False), (80 * MIB, True)])
@pytest.mark.parametrize("fewest_restarts", [False, True])
def test_plan_of_large_database_states_cost_of_both_orders(size, has_note, fewest_restarts):
    plan = plan_for(
        "3",
        *("replace", "b", "d"),
        edit_report=lambda report: replace(report, file_bytes=size),
        fewest_restarts=fewest_restarts,
    )
    notes = [note for note in plan.notes if "restarts 6 pods" in note and "--fewest-restarts restarts 2" in note]
    assert len(notes) == has_note


@pytest.mark.slow
def test_join_does_not_overlap_with_download_of_restarted_pod():
    def measure_stall(**options):
        spec = ClusterSpec(members=3, spares=1, sizes=DatabaseSizes(14, 140))
        return max(single_run.run(Case(request_for("replace", 3, **options), spec, max_stall=100)).stalls)

    assert measure_stall() < 1.5 * measure_stall(fewest_restarts=True)


@pytest.mark.parametrize("fewest_restarts", [False, True])
@pytest.mark.parametrize("arguments", [("add", "e"), ("replace", "b", "e"), ("remove", "b")])
def test_run_record_keeps_order_for_resume_and_rollback(arguments, fewest_restarts):
    plan = plan_for("4", *arguments, fewest_restarts=fewest_restarts)
    (record,) = run_record.load(run_record.dump([run_record.RunRecord("1", **record_fields_for_plan(plan))]))
    assert PlanRequest.from_record(record).fewest_restarts is fewest_restarts
    assert rollback_request(record).fewest_restarts is fewest_restarts


def test_run_of_earlier_release_keeps_its_order():
    (record,) = run_record.load(json.dumps([{"run_id": "1", "verb": "replace", "node": "b", "spare": "d"}]))
    built = build_cluster("3, paused")
    assert count_rolls(build_plan(PlanRequest.from_record(record), built.view, built.files)) == 3


def test_saved_plan_with_fewest_restarts_keeps_its_order():
    saved, built = plan_for("3", "replace", "b", "d", fewest_restarts=True), build_cluster("3")
    request = replace(PlanRequest.from_plan(saved), saved=saved)
    assert build_plan(request, built.view, built.files).steps == saved.steps


def test_option_selects_order_and_appears_in_next_commands():
    old, _, _, new = names_of(4)
    command = ("plan", "replace", old, "--with", new, "--backend", "sim")
    assert "--fewest-restarts" not in ovnswap(*command).stdout
    suggested = [
        line for line in ovnswap(*command, "--fewest-restarts").stdout.splitlines() if f"replace {old} --with" in line
    ]
    assert suggested
    assert all("--fewest-restarts" in line for line in suggested)
    refused = ovnswap(*command, "--fewest-restarts", "--procedure", "documented")
    assert refused.exit_code == ExitCode.USAGE
    assert "remove --fewest-restarts" in refused.output
