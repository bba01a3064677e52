"""A user's plan starts only if its own steps keep quorum and pass a simulation without faults."""

import json
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_13_15, V1_17_6
from harness import ClusterSpec, create_cluster
from harness.cli.options.procedure import bind_procedure
from harness.cluster import CENTRAL, ClusterView, Database, Fact, NodeFiles
from harness.cluster.preflight import OK, REFUSED, WARN, Acceptance
from harness.errors import ExitCode, PlanStale
from harness.operations.replan import replan
from harness.procedures import documented, guarded, steps
from harness.procedures.diagnosis.plan_checks import check_drift, check_raft_health
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from tests.support.cli import PAGE, SIM, ovnswap
from tests.support.paths import ROOT
from tests.support.user_procedures import MODULE
from tests.support.views import healthy

SECOND, OLD, SPARE = (f"kube-ovn-control-plane{number}" for number in (2, 3, 4))
EXAMPLE = "examples.procedures.maintenance"
PASTED = tuple(str(PAGE / name) for name in ("pods.txt", "nb.txt", "sb.txt"))


@pytest.fixture(autouse=True)
def _environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(ROOT)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


@pytest.fixture(scope="module")
def view() -> ClusterView:
    with closing(create_cluster("sim", ClusterSpec(spares=1, versions=V1_17_6))) as lab:
        return lab.view()


def make_request(procedure: str, node: str = OLD, spare: str = "", *, accept_stall: bool = False) -> PlanRequest:
    verb = procedure.partition(":")[2].partition("_")[0]
    return bind_procedure(PlanRequest(procedure, verb, node, spare, accept_stall))


def decide(request: PlanRequest, view: ClusterView, *, has_started: bool = False) -> Plan:
    return replan(request, request.saved, view, lambda _node: None, has_started=has_started)


def request_saved(plan: Plan) -> PlanRequest:
    return replace(PlanRequest.from_plan(plan), saved=plan)


def find_ids(plan: Plan, verdict: str) -> set[str]:
    return {check.id for check in plan.checks if check.verdict == verdict}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("function", "node", "check", "is_stall"),
    [
        ("remove_and_restart", OLD, "Q-PLAN", True),
        ("remove_and_claim_acceptance", OLD, "Q-PLAN", True),
        ("remove_from_nb_only", OLD, "SIMULATION", False),
        ("remove_and_keep_files", OLD, "SIMULATION", False),
        ("remove_and_delete_pod", OLD, "Q-PLAN", True),
        ("remove_and_scale_to_zero", OLD, "Q-PLAN", True),
        ("remove_and_clear_member", OLD, "STEP-ADDRESS", False),
    ],
)
def test_unsafe_function_and_its_saved_plan_are_refused_unless_stall_is_accepted(
    view: ClusterView, function: str, node: str, check: str, is_stall: bool
) -> None:
    request = make_request(f"{MODULE}:{function}", node)
    unchecked = build_plan(request, view, lambda _node: None)
    assert not unchecked.refusals, "a rehearsal must be able to run the plan"
    assert find_ids(decide(request, view), REFUSED) == {check}
    assert find_ids(decide(request_saved(unchecked), view), REFUSED) == {check}
    accepted = decide(replace(request, accept_stall=True), view)
    assert find_ids(accepted, REFUSED) == (set() if is_stall else {check})
    assert find_ids(decide(request_saved(accepted), view), REFUSED) == find_ids(accepted, REFUSED)


@pytest.mark.slow
def test_simulation_alone_refuses_quorum_loss(view: ClusterView, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(steps.RestartRollout, "impact", steps.Step.impact)  # Hide the restart from the forecast.
    (refusal,) = decide(make_request(f"{MODULE}:remove_and_restart"), view).refusals
    assert refusal.id == "SIMULATION"
    assert "--accept-stall" in refusal.todo


def test_temporary_quorum_loss_that_only_simulation_finds_is_refused_unless_stall_is_accepted() -> None:
    # On the newest releases, the first pod has returned before the second one stops.
    with closing(create_cluster("sim", ClusterSpec(spares=1, versions=V1_13_15))) as lab:
        view = lab.view()
    request = make_request(f"{MODULE}:add_and_delete_two_pods", SPARE)
    unchecked = build_plan(request, view, lambda _node: None)
    assert not unchecked.refusals, "a rehearsal must be able to run the plan"
    assert find_ids(decide(request, view), REFUSED) == {"SIMULATION"}
    assert find_ids(decide(request_saved(unchecked), view), REFUSED) == {"SIMULATION"}
    assert not decide(replace(request, accept_stall=True), view).refusals


def test_step_that_ends_without_quorum_is_not_accepted_without_simulation(view: ClusterView) -> None:
    accepted = (Acceptance("SIMULATION", "installation"),)
    unknown_release = replace(view, versions=replace(view.versions, kube_ovn="v1.99.0"), accepted=accepted)
    plan = decide(make_request(f"{MODULE}:remove_and_scale_to_zero", accept_stall=True), unknown_release)
    assert find_ids(plan, REFUSED) == {"Q-PLAN"}
    assert "SIMULATION" in find_ids(plan, WARN)


def test_started_change_is_not_refused(view: ClusterView) -> None:
    plan = decide(make_request(f"{MODULE}:remove_and_restart"), view, has_started=True)
    assert not plan.refusals
    assert "Q-PLAN" in find_ids(plan, WARN)


@pytest.mark.parametrize("procedure", [guarded.remove, documented.remove])
def test_edited_plan_with_name_of_built_in_procedure_is_checked(view: ClusterView, procedure) -> None:
    plan = procedure(view, OLD)
    assert bool(decide(request_saved(plan), view).refusals) == (procedure is documented.remove)
    edited = decide(request_saved(replace(plan, steps=(*plan.steps, steps.DeletePods(CENTRAL)))), view)
    assert find_ids(edited, REFUSED) == {"Q-PLAN"}
    assert "Q-ROLL" not in find_ids(edited, OK)


def test_saved_plan_that_was_refused_for_its_steps_can_be_stale(view: ClusterView) -> None:
    saved = decide(make_request(f"{MODULE}:remove_and_restart"), view)
    with (
        closing(create_cluster("sim", ClusterSpec(members=5, versions=V1_17_6))) as lab,
        pytest.raises(PlanStale),
    ):
        decide(request_saved(saved), lab.view())


def test_plan_that_keeps_old_files_of_new_node_is_refused(view: ClusterView) -> None:
    def inspect(node: str) -> NodeFiles | None:
        return NodeFiles(node, (Database.NB.header,)) if node == SPARE else None

    request = make_request(f"{MODULE}:add_without_clearing", SPARE)
    assert not build_plan(request, view, inspect).refusals
    plan = replan(request, None, view, inspect)
    assert find_ids(plan, REFUSED) == {"FILES-KEPT"}
    assert "FILES" not in find_ids(plan, WARN)


def test_passed_checks_of_guarded_order_are_not_copied(view: ClusterView) -> None:
    assert {"Q-ROLL", "Q-STRICT"} <= find_ids(guarded.remove(view, OLD), OK)
    passed = find_ids(decide(make_request(f"{MODULE}:remove_and_claim_acceptance"), view), OK)
    assert "LEADER" in passed
    assert passed.isdisjoint({"Q-ROLL", "Q-STRICT", "Q-PLAN", "SIMULATION"})


def test_cluster_checks_that_could_not_run_are_not_ok() -> None:
    checks = check_raft_health(healthy(3).leaderless(Database.NB).view())
    assert [check.id for check in checks if check.verdict == OK] == ["LEADER", "GHOST", "ALIVE"]
    assert check_drift(healthy(3).view())
    assert not check_drift(replace(healthy(3).view(), unknown=frozenset({Fact.NODE_IPS})))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("verb", "node", "spare", "spec"),
    [
        ("remove", OLD, "", ClusterSpec(versions=V1_17_6)),
        ("add", SPARE, "", ClusterSpec(spares=1, versions=V1_17_6)),
        ("replace", OLD, SPARE, ClusterSpec(spares=1, versions=V1_17_6)),
        pytest.param(
            "replace", OLD, SPARE, ClusterSpec(spares=1, down=(OLD,), versions=V1_17_6), marks=pytest.mark.slow
        ),
    ],
)
def test_example_procedure_passes_simulation(verb: str, node: str, spare: str, spec: ClusterSpec) -> None:
    request = make_request(f"{EXAMPLE}:{verb}", node, spare)
    with closing(open_lab(Case(request, spec))) as lab:
        plan = replan(request, None, lab.view(), lab.files)
    assert not plan.refusals
    assert {"Q-PLAN", "SIMULATION"} <= find_ids(plan, OK)


def test_example_procedure_replaces_only_member() -> None:
    request = make_request(f"{EXAMPLE}:replace", "kube-ovn-control-plane", SECOND, accept_stall=True)
    with closing(create_cluster("sim", ClusterSpec(members=1, spares=1, versions=V1_17_6))) as lab:
        assert not replan(request, None, lab.view(), lab.files).refusals


def test_simulation_skips_client_that_simulator_lacks(view: ClusterView) -> None:
    client = replace(view.workload(steps.CONTROLLER), name="site-exporter", app="site-exporter")
    plan = decide(make_request(f"{EXAMPLE}:remove"), replace(view, workloads=(*view.workloads, client)))
    assert steps.AwaitClients(client.name) in plan.steps
    assert "SIMULATION" in find_ids(plan, OK)


def test_own_plan_for_partially_applied_change_needs_acceptance_unless_it_resumes() -> None:
    with closing(create_cluster("sim", ClusterSpec(versions=V1_17_6))) as lab:
        lab.pause(CENTRAL)
        lab.label_node(OLD, lab.view().label[0], None)
        lab.sleep(5)
        partial = lab.view()
    request = make_request(f"{EXAMPLE}:remove")

    assert find_ids(decide(request, partial), REFUSED) == {"SIMULATION"}
    plan = decide(request, replace(partial, accepted=(Acceptance("SIMULATION", "cluster-state"),)))
    assert not plan.refusals
    assert "SIMULATION" in find_ids(plan, WARN)
    assert not decide(request, partial, has_started=True).refusals


# -- Commands ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "command", [("check",), ("plan",), ("plan", "-o", "sh"), ("plan", "-o", "md"), ("guide",), ("apply",)], ids=" ".join
)
def test_command_refuses_unsafe_procedure(command: tuple[str, ...]) -> None:
    result = ovnswap(command[0], f"{MODULE}:remove_and_restart", OLD, *SIM, *command[1:])
    assert result.exit_code == ExitCode.REFUSED
    assert "Q-PLAN" in result.output


def test_documented_removal_can_be_read_but_is_refused() -> None:
    arguments = "remove", OLD, "--procedure", "documented", *SIM
    assert ovnswap("plan", *arguments).exit_code == ExitCode.OK
    assert ovnswap("check", *arguments).exit_code == ExitCode.REFUSED


@pytest.mark.slow
@pytest.mark.parametrize("subject", [(f"{MODULE}:remove_and_restart", OLD), ("plan.json",)], ids=["function", "saved"])
def test_rehearse_shows_quorum_loss_of_refused_plan(subject: tuple[str, ...]) -> None:
    assert ovnswap("plan", f"{MODULE}:remove_and_restart", OLD, *SIM, "-f", "plan.json").exit_code == ExitCode.REFUSED
    result = ovnswap("rehearse", *subject, "--no-faults", "-o", "json")
    assert (result.exit_code, json.loads(result.stdout)["ends"]) == (ExitCode.FAILED, "unsafe")


@pytest.mark.slow
def test_apply_runs_plan_that_was_saved_with_accept_stall() -> None:
    saved = ovnswap("plan", f"{MODULE}:remove_and_restart", OLD, *SIM, "--accept-stall", "-f", "plan.json")
    assert saved.exit_code == ExitCode.OK
    assert ovnswap("apply", "plan.json", *SIM).exit_code == ExitCode.OK


@pytest.mark.slow
def test_check_simulates_cluster_from_pasted_output() -> None:
    report = json.loads(ovnswap("check", f"{EXAMPLE}:remove", SECOND, *PASTED, "-o", "json").stdout)
    assert report["ticket"].startswith("GO")
    assert {check["id"]: check["verdict"] for check in report["checks"]}["SIMULATION"] == OK


def test_check_says_in_its_verdict_that_release_was_not_simulated() -> None:
    command = "check", f"{EXAMPLE}:remove", SECOND, *PASTED, "--kube-ovn", "v1.99.0"
    assert ovnswap(*command).exit_code == ExitCode.REFUSED

    result = ovnswap(*command, "--accept-finding", "SIMULATION:installation")
    assert result.exit_code == ExitCode.OK
    assert "not simulated" in result.stdout.splitlines()[0]
