"""Tests for ``--defer-ovs-restart``, and for the commands that later see its outdated list."""

import json
from contextlib import closing
from dataclasses import replace
from itertools import combinations

import pytest

from harness import scenario
from harness.cluster import Fact, Versions
from harness.cluster.client_lists import count_required_members
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode, NothingToDo, Refused
from harness.export.script import required_functions
from harness.procedures import guarded, steps
from harness.procedures.advice.search import RemedyFinder
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.case import Case
from harness.rehearsal.durations import build_matching_spec
from harness.rehearsal.lab_setup import open_lab
from harness.runner import run
from harness.tape import Tape
from tests.support.cli import ovnswap
from tests.support.operations.operators import Operators
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.truth.routes import ROUTES
from tests.support.views import healthy

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(spares=2, versions=Versions((1, 30), "v1.14.20", "3.5"))
A, B, C, D, E = SPEC.node_names()
OPTION = "--defer-ovs-restart"
DEFER = guarded.PlanOptions(defer_ovs_restart=True)


@pytest.fixture
def lab():
    with closing(Lab(SPEC, Tape(seed=2), since=0.0)) as lab:
        lab.sleep(60.0)
        yield lab


@pytest.fixture
def deferred(lab):
    """Provide a cluster with the members A, B and D, whose ovs-ovn lists A, B and C."""
    run(lab, guarded.replace(lab.view(), C, D, DEFER))
    lab.sleep(60.0)
    return lab


@pytest.fixture
def operator(lab, tmp_path, monkeypatch):
    return Operators(lab, tmp_path, monkeypatch)


def ovs_pods(lab):
    return {pod.name for pod in lab.view().pods_of("ovs")}


def set_list(lab, *nodes, kind="DaemonSet", name="ovs-ovn"):
    lab.set_env(kind, name, "OVN_DB_IPS", ",".join(map(SPEC.address, nodes)))
    lab.sleep(120.0)


def succeed(operator, *arguments):
    result = operator.type(*arguments)
    assert result.exit_code == ExitCode.OK, result.output
    return result.stdout


@pytest.mark.parametrize("members", range(3, 10))
def test_required_count_is_smallest_that_meets_every_quorum(members):
    quorums, required = [*combinations(range(members), members // 2 + 1)], count_required_members(members)
    assert all(min(quorum) < required for quorum in quorums)
    assert not all(min(quorum) < required - 1 for quorum in quorums)


@pytest.mark.parametrize("route", ROUTES)
def test_replacement_restarts_no_ovs_pod(lab, route, tmp_path):
    view, before = lab.view(), ovs_pods(lab)
    assert ROUTES[route](lab, guarded.replace(view, C, D, DEFER), view, tmp_path) == ""
    assert lab.view().node_ips == tuple(map(SPEC.address, (A, B, D)))
    assert ovs_pods(lab) == before


@pytest.mark.parametrize(("command", "third"), [("resume", D), ("abort --rollback", C)])
def test_stopped_run_keeps_option(lab, operator, command, third):
    before = ovs_pods(lab)
    operator.type("apply", "replace", C, "--with", D, OPTION, "--yes", "--until", "16")
    assert lab.view().workload("ovn-central").paused
    summary = succeed(operator, *command.split(), "--yes")
    assert ("explain DRIFT" in summary) == (third == D), "the summary should mention only an outdated list"
    succeed(operator, "verify")
    assert lab.view().node_ips == tuple(map(SPEC.address, (A, B, third)))
    assert ovs_pods(lab) == before


@pytest.mark.parametrize(("listed", "is_accepted"), [((A, B, C), True), ((A, C, E), False)])
def test_status_stop_check_and_end_checks_apply_same_rule(deferred, operator, listed, is_accepted):
    set_list(deferred, *listed)
    view = deferred.view()
    status = json.loads(operator.type("status", "-o", "json").stdout)
    assert any(finding["id"] == "DRIFT" for finding in status["findings"]) != is_accepted
    assert status["deferredDaemonSets"] == ["ovs-ovn"] * is_accepted
    assert (operator.type("check", "stop", A).exit_code == ExitCode.OK) == is_accepted
    step = steps.ConfirmEnd(view.node_ips, ("ovs-ovn",))
    assert (step.pending(view) is None) == is_accepted
    call = step.called(view, first=False)
    result = run_command(deferred, f"{required_functions([call])}\nns=kube-system label=kube-ovn/role=master\n{call}")
    assert (result.code == 0) == is_accepted, result.out


def test_outdated_write_client_is_still_reported(deferred, operator):
    set_list(deferred, A, B, C, kind="Deployment", name="kube-ovn-controller")
    findings = json.loads(operator.type("status", "-o", "json").stdout)["findings"]
    assert "client-cannot-connect" in [finding["id"] for finding in findings]


def test_repeated_change_updates_list_only_without_option(deferred):
    with pytest.raises(NothingToDo):
        guarded.replace(deferred.view(), C, D, DEFER)
    run(deferred, guarded.replace(deferred.view(), C, D))
    view = deferred.view()
    assert {pod.env["OVN_DB_IPS"] for pod in view.pods_of("ovs") if pod.active} == {",".join(view.node_ips)}


@pytest.mark.parametrize("options", [DEFER, guarded.PlanOptions()], ids=["with option", "without option"])
@pytest.mark.parametrize("is_dead", [False, True])
def test_second_replacement_updates_list_before_kick(deferred, options, is_dead):
    if is_dead:
        scenario.power_off(deferred, A)
    plan = guarded.replace(deferred.view(), A, E, options)
    kick = [type(step) for step in plan.steps].index(steps.Remove)
    update, wait = (index for index, step in enumerate(plan.steps) if getattr(step, "workload", "") == "ovs-ovn")
    assert update < kick
    assert (wait > kick) == is_dead
    scenario.assert_end(scenario.swap(deferred, plan))


@pytest.mark.parametrize("route", ["apply", "plan.sh"])
def test_plan_that_updates_list_first_runs_and_passes_lint(deferred, route, tmp_path):
    view = deferred.view()
    assert ROUTES[route](deferred, guarded.replace(view, A, E, DEFER), view, tmp_path) == ""
    view = deferred.view()
    assert {pod.env["OVN_DB_IPS"] for pod in view.pods_of("ovs")} == {",".join(view.node_ips)}
    if route == "plan.sh":
        assert ovnswap("lint", "--strict", str(tmp_path / route)).exit_code == ExitCode.OK


def test_pod_with_older_list_than_template_prevents_deferral(lab):
    view = lab.view()
    pod = view.pods_of("ovs")[0]
    outdated = replace(pod, env={"OVN_DB_IPS": f"{SPEC.address(A)},{SPEC.address(C)}"})
    assert guarded.replace(view, C, D, DEFER).defers_ovs_restart
    assert not guarded.replace(replace(view, pods=(*view.pods, outdated)), C, D, DEFER).defers_ovs_restart


@pytest.mark.parametrize("is_declared", [True, False])
def test_p9_accepts_outdated_list_only_if_plan_declares_it(lab, is_declared):
    plan = guarded.replace(lab.view(), C, D, DEFER)
    outcome = scenario.swap(lab, plan if is_declared else replace(plan, steps=plan.steps[:-1]))
    assert [violation.invariant for violation in outcome.monitor.at_end(outcome.end)] == ([] if is_declared else ["P9"])


def test_p9_accepts_earlier_deferral_if_members_are_unchanged(deferred):
    plan = replace(
        guarded.add(deferred.view(), D), steps=(steps.AwaitInOrder(), steps.SetMinReadySeconds("ovn-central", 0))
    )
    outcome = scenario.swap(deferred, plan)
    assert "P9" not in [violation.invariant for violation in outcome.monitor.at_end(outcome.end)]


def test_recovery_does_not_mistake_deferred_list_for_remaining_work(deferred):
    with pytest.raises((NothingToDo, Refused)):
        build_plan(PlanRequest("guarded", "recover", ""), deferred.view(), deferred.files)


def test_interrupted_change_is_inferred_despite_earlier_deferral(deferred):
    plan = guarded.add(deferred.view(), E, DEFER)
    run(deferred, replace(plan, steps=plan.steps[:10]))
    assert RemedyFinder(deferred.view(), deferred.files).find_remaining_change().subject == f"add {E}"


def test_simulated_copy_of_cluster_starts_with_its_outdated_list(deferred):
    plan = guarded.replace(deferred.view(), A, E, DEFER)
    with closing(open_lab(Case(PlanRequest.from_plan(plan), build_matching_spec(plan, deferred.view())))) as copy:
        assert guarded.replace(copy.view(), A, E, DEFER).digest == plan.digest


@pytest.mark.parametrize(("updated", "is_deferred"), [(5, True), (4, False)])
def test_input_without_pods_allows_deferral_only_after_complete_rollout(lab, updated, is_deferred):
    view = lab.view()
    workloads = tuple(replace(item, updated=updated) if item.app == "ovs" else item for item in view.workloads)
    view = replace(view, workloads=workloads, pods=tuple(pod for pod in view.pods if pod.app != "ovs"))
    assert guarded.replace(view, C, D, DEFER).defers_ovs_restart == is_deferred


@pytest.mark.parametrize("name", ["plan.json", "plan.md", "plan.sh"])
def test_export_passes_lint_and_rehearsal(name, tmp_path):
    path = str(tmp_path / name)
    commands = [("plan", "replace", C, "--with", D, OPTION, "--backend", "sim", "-f", path)]
    commands += [("apply", path, "--backend", "sim") if name == "plan.json" else ("lint", path)]
    commands += [("rehearse", path, "--no-faults")]
    for command in commands:
        result = ovnswap(*command)
        assert result.exit_code == ExitCode.OK, result.output


def test_option_is_refused_if_input_lacks_daemonsets(lab):
    view = replace(lab.view(), unknown=frozenset({Fact.CLIENTS}))
    assert [check.id for check in guarded.replace(view, C, D, DEFER).refusals] == ["DRIFT"]
    assert not guarded.replace(view, C, D).refusals


def test_option_is_rejected_with_documented_procedure():
    result = ovnswap("plan", "remove", C, OPTION, "--procedure", "documented", "--backend", "sim")
    assert result.exit_code == 2
    assert OPTION in result.output


@pytest.mark.parametrize(("nodes", "is_mentioned"), [(4, False), (500, True)])
def test_default_plan_mentions_option_only_for_large_cluster(nodes, is_mentioned):
    view = healthy(3, 1).put_workload("ovs-ovn", current=nodes).view()
    plan = guarded.add(view, view.nodes[-1].name)
    assert any(OPTION in note for note in plan.notes) == is_mentioned
    assert not plan.defers_ovs_restart
