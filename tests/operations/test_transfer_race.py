"""Tests for leadership transfers on the releases whose leader checker can end the former leader's container."""

import json
import subprocess
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import pytest

from ci.pinned import V1_16_2
from fake_kube import leader_checker
from fake_kube.profile import DuplicateLeader, kube_ovn_profile
from harness import scenario
from harness.cli import node_stop
from harness.cluster import DATABASES, Database, health, transfer_risk
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import CHART_V2_VERSION_COMPATIBILITY, ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.export.guarded_commands import add_checks
from harness.export.script import required_functions
from harness.procedures import guarded
from harness.procedures.rules.catalogue import OTHERS_HEALTHY
from harness.procedures.rules.printed import RuleCheck
from harness.procedures.steps import KeepPodForLast
from harness.procedures.steps.transfer import request_transfer
from harness.runner.unplanned_stops import StopDetector, TransferRecorder
from harness.tape import Edit, Tape
from tests.support.operations.operators import Operators
from tests.support.operations.step_hooks import call_before_steps
from tests.support.truth.routes import ROUTES, Scenario, measure

pytestmark = pytest.mark.slow

CHART_V1 = ClusterSpec(spares=1, versions=V1_16_2)
CHART_V2 = replace(CHART_V1, chart_v2=True, version_compatibility=CHART_V2_VERSION_COMPATIBILITY)
A, B, C, SPARE = CHART_V1.node_names()
SEEDS = {"apply": 1, "plan.sh": 1, "guide": 0, "commands": 0}
RELEASES = ("v1.13.15", "v1.14.20", "v1.14.21", "v1.15.21", "v1.15.22", "v1.16.0", "v1.16.2", "v1.16.3", "v1.17.0")


@pytest.fixture
def every_transfer_races(monkeypatch):
    monkeypatch.setattr(leader_checker, "_STALE_FLAG_SECONDS", (0.9,))


@pytest.fixture
def lab():
    with closing(SimulatedExecutor(CHART_V1)) as lab:
        yield lab


def create_lab(release, *edits):
    return closing(SimulatedExecutor(replace(CHART_V1, versions=replace(V1_16_2, kube_ovn=release)), Tape(edits=edits)))


def count_restarts(lab):
    return {pod.node: pod.restarts for pod in lab.view().pods_of("ovn-central") if pod.restarts}


@pytest.mark.core
@pytest.mark.parametrize(("release", "choice", "exits"), [("v1.16.2", 10, 1), ("v1.16.2", 0, 0), ("v1.16.3", 10, 0)])
def test_checker_ends_former_leader_only_if_transfer_falls_inside_poll(release, choice, exits):
    with create_lab(release, Edit("kube: leader checker polls", 1, choice)) as lab:
        lab.sleep(10)
        assert lab.move_leadership(Database.SB, A).ok
        lab.sleep(30)
        assert count_restarts(lab) == ({A: 1} if exits else {})


@pytest.mark.usefixtures("every_transfer_races")
def test_scenario_target_does_not_restart_pod(lab):
    scenario.target(lab, "leads-nb")
    lab.sleep(30)
    assert (count_restarts(lab), scenario.leader(lab, Database.NB)) == ({}, A)


@pytest.mark.parametrize("release", RELEASES)
def test_runner_and_script_agree_with_model_on_affected_releases(release):
    is_affected = kube_ovn_profile(release).duplicate_leader is DuplicateLeader.AT_ONCE
    with create_lab(release) as lab:
        assert transfer_risk.can_transfer_stop_leader(lab.view()) == is_affected
    assert run_release_check(f"mirror.example:5000/kubeovn/kube-ovn:{release}-x86") == is_affected


@pytest.mark.parametrize("image", ["", "kubeovn/kube-ovn:dev", "kubeovn/kube-ovn@sha256:1a2b"])
def test_script_assumes_that_unknown_release_is_affected(image):
    assert run_release_check(image)


def run_release_check(image):
    script = f'{required_functions(["can_transfer_stop_leader"])}\ncentral() {{ echo "$IMAGE"; }}\n'
    command = ["sh", "-c", f"IMAGE=$1\n{script}can_transfer_stop_leader", "sh", image]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert not result.stderr
    return result.returncode == 0


@pytest.mark.parametrize(
    ("release", "is_member_down", "is_required", "is_sent"),
    [
        ("v1.16.2", False, False, True),
        ("v1.16.2", True, False, False),
        ("v1.16.2", True, True, True),
        ("v1.16.3", True, False, True),
    ],
)
def test_transfer_is_refused_only_if_it_could_cost_quorum(release, is_member_down, is_required, is_sent):
    with create_lab(release) as lab:
        if is_member_down:
            scenario.power_off(lab, C)
        assert request_transfer(lab, lab.view(), Database.NB, is_required=is_required) == is_sent
        lab.sleep(2)
        assert (scenario.leader(lab, Database.NB) != A) == is_sent


def test_transfer_waits_for_checker_that_is_delayed_by_api_server(lab, monkeypatch):
    """The checker's poll takes 15 s, in which it neither updates the labels nor starts another poll."""
    lab.sleep(10)
    monkeypatch.setattr(leader_checker, "_STALE_FLAG_SECONDS", (15.0,))
    monkeypatch.setattr(leader_checker.LeaderChecker, "_handle_flags", lambda *_: None)
    assert request_transfer(lab, lab.view(), Database.NB)
    assert health.all_problems(lab.view()), "the caller's health check should see the exit"


@pytest.mark.usefixtures("every_transfer_races")
@pytest.mark.sampled("transfer race", 3)
@pytest.mark.parametrize(
    ("route", "verb", "spec"),
    [
        pytest.param(
            route,
            verb,
            spec,
            id=f"{route}-{verb}-{chart}",
            marks=pytest.mark.essential if (route, verb, chart) == ("apply", "remove", "chart v2") else (),
        )
        for route in ROUTES
        for verb in ("remove", "add", "replace")
        for chart, spec in (("chart v1", CHART_V1), ("chart v2", CHART_V2))
    ],
)
def test_route_keeps_quorum_if_every_transfer_stops_former_leader(route, verb, spec):
    damage = measure(route, Scenario(SEEDS[route], old=A, other_leads=False), spec, verb)
    assert (damage.stopped, damage.lost_rows, damage.has_lost_quorum) == ("", 0, False)


@pytest.mark.parametrize(("release", "is_checked"), [("v1.16.2", True), ("v1.16.3", False)])
def test_printed_restart_checks_health_before_transfer_that_can_stop_pod(release, is_checked):
    versions = replace(V1_16_2, kubernetes=(1, 20), kube_ovn=release)
    with closing(SimulatedExecutor(replace(CHART_V1, versions=versions))) as lab:
        view = lab.view()
    step = KeepPodForLast(C)
    commands = add_checks(step, view, step.build_commands(view))
    first_transfer = next(index for index, command in enumerate(commands) if "transfer-leadership" in str(command))
    previous = commands[first_transfer - 1]
    assert (isinstance(previous, RuleCheck) and previous.rule_id == OTHERS_HEALTHY.id) is is_checked


@pytest.mark.usefixtures("every_transfer_races")
@pytest.mark.parametrize("route", ["apply", "commands"])
def test_removal_loses_quorum_if_route_takes_transfers_for_harmless(route, monkeypatch):
    monkeypatch.setattr(transfer_risk, "_exits_on_first_detection", lambda _release: False)
    scenarios = (Scenario(seed, old=A, other_leads=False) for seed in range(10))
    assert any(measure(route, case, CHART_V2, "remove").has_lost_quorum for case in scenarios)


@pytest.mark.usefixtures("every_transfer_races")
def test_apply_stop_returns_only_after_former_leader_is_back(lab, tmp_path, monkeypatch):
    monkeypatch.setattr(node_stop, "time", SimpleNamespace(monotonic=lab.now, sleep=lab.sleep))
    result = Operators(lab, tmp_path, monkeypatch).type("apply", "stop", A, "-o", "json")
    assert json.loads(result.stdout)["mayStop"], result.output
    assert count_restarts(lab) == {A: 1}
    assert not health.all_problems(lab.view())
    assert A not in {scenario.leader(lab, database) for database in DATABASES}


def test_apply_stop_makes_no_transfer_that_could_cost_quorum(tmp_path, monkeypatch):
    with closing(SimulatedExecutor(replace(CHART_V1, members=2))) as lab:
        monkeypatch.setattr(node_stop, "time", SimpleNamespace(monotonic=lab.now, sleep=lab.sleep))
        result = Operators(lab, tmp_path, monkeypatch).type("apply", "stop", A, "--accept-stall", "-o", "json")
        assert json.loads(result.stdout)["mayStop"], result.output
        assert {scenario.leader(lab, database) for database in DATABASES} == {A}


def remove_first_node(operators, *options):
    return operators.type("apply", "remove", A, "--yes", "--no-write-probe", *options)


@pytest.mark.parametrize("verb", [("remove", A), ("add", SPARE), ("replace", A, "--with", SPARE)], ids=lambda v: v[0])
@pytest.mark.parametrize("procedure", ["guarded", "documented"])
def test_summary_names_no_member_if_only_steps_stop_them(lab, tmp_path, monkeypatch, verb, procedure):
    options = ("--procedure", procedure, "--yes", "--no-write-probe", "-o", "json")
    if procedure == "documented":
        # The preflight checks refuse this procedure unless its stall is accepted.
        options += ("--accept-stall", "--pace", "15")
    result = Operators(lab, tmp_path, monkeypatch).type("apply", *verb, *options)
    run = json.loads(result.stdout)
    assert len(run["steps"]) > 5, result.output
    assert run["unplannedStops"] == []


@pytest.mark.usefixtures("every_transfer_races")
def test_summary_names_member_that_checker_stopped(lab, tmp_path, monkeypatch):
    result = remove_first_node(Operators(lab, tmp_path, monkeypatch))
    warnings = [line for line in result.stdout.splitlines() if line.startswith("warning:")]
    assert any(A in line.split() and "leadership transfer" in line for line in warnings), result.stdout


@pytest.mark.parametrize(
    ("release", "source", "delay", "expected"),
    [("v1.16.2", A, 1, True), ("v1.16.2", A, 20, False), ("v1.16.2", B, 1, False), ("v1.16.3", A, 1, False)],
    ids=["right after transfer", "long after transfer", "other node", "fixed release"],
)
def test_restart_is_attributed_to_transfer_only_with_evidence(release, source, delay, expected):
    with create_lab(release) as lab:
        detector = StopDetector()

        def watch(seconds):
            for _ in range(seconds):
                lab.sleep(1)
                detector.observe(lab.view())

        watch(10)
        TransferRecorder(lab, detector).move_leadership(Database.SB, source)
        watch(delay)
        lab.inject(Fault(FaultKind.CRASH, (A,)))
        watch(60)
    assert [(stop.node, stop.follows_transfer) for stop in detector.stops] == [(A, expected)]


def test_summary_does_not_mention_transfer_for_crashed_follower(lab, tmp_path, monkeypatch):
    def crash_before_last_step(number, total, _title):
        if number == total:
            lab.inject(Fault(FaultKind.CRASH, (C,)))
            lab.sleep(40)

    call_before_steps(monkeypatch, crash_before_last_step)
    result = remove_first_node(Operators(lab, tmp_path, monkeypatch))
    (warning,) = (line for line in result.stdout.splitlines() if line.startswith("warning:") and C in line.split())
    assert warning.endswith("restarted")


@pytest.mark.parametrize("cause", ["container-restarted", "pod-deleted", "node-not-ready"])
def test_summary_names_member_that_stopped_while_clients_restarted(tmp_path, monkeypatch, cause):
    with closing(SimulatedExecutor(replace(CHART_V1, members=5))) as lab:
        disturbances = {
            "container-restarted": lambda: lab.inject(Fault(FaultKind.CRASH, (C,))),
            "pod-deleted": lambda: lab.delete_pod(lab.view().central_pod(C).name),
            "node-not-ready": lambda: reboot(lab, C),
        }

        def disturb_once_clients_change():
            if lab.kube.daemonsets["ovs-ovn"].env["OVN_DB_IPS"].count(",") == 3:
                disturbances[cause]()
            else:
                lab.kube.clock.call_later(1.0, disturb_once_clients_change)

        disturb_once_clients_change()
        run = json.loads(remove_first_node(Operators(lab, tmp_path, monkeypatch), "-o", "json").stdout)
    assert [(stop["node"], stop["cause"]) for stop in run["unplannedStops"]] == [(C, cause)]


def reboot(lab, node):
    lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    lab.kube.clock.call_later(70.0, lambda: lab.inject(Fault(FaultKind.NODE_UP, (node,))))


@pytest.mark.parametrize(
    ("spec", "phrases"),
    [
        (CHART_V2, set()),
        (replace(CHART_V2, members=4), set()),
        (replace(CHART_V1, members=2), {"sb can stall"}),
        (replace(CHART_V2, members=2), {"sb can stall", "lose quorum"}),
    ],
)
def test_replacement_plan_states_harm_that_transfers_can_cause(spec, phrases):
    with closing(SimulatedExecutor(spec)) as lab:
        notes = " ".join(guarded.replace(lab.view(), A, spec.node_names()[-1]).notes)
    assert {phrase for phrase in ("sb can stall", "lose quorum") if phrase in notes} == phrases
