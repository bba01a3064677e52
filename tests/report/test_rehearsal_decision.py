"""The decision of a rehearsal answers a change board's questions, in the terminal and at the top of the page."""

import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from harness.cluster import Database
from harness.invariants.liveness import WriteOutage
from harness.procedures.request import PlanRequest
from harness.procedures.steps import RunCommand
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Position
from harness.rehearsal.damage import ControlResult, DamageLevel
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.report.page import render
from harness.report.plan_changes import Change, change_lines, list_changes
from harness.report.rehearsal.baseline import Baseline, record_baseline
from harness.report.rehearsal.decision import Decision, build_decision
from harness.report.rehearsal.decision_text import decision_lines
from harness.report.rehearsal.page import rehearsal_page
from tests.support.cli import OLD_NODE, ovnswap
from tests.support.html_page import Reader
from tests.support.messages import build_reasons, labeled, mentions, numbers_in
from tests.support.paths import TRANSCRIPTS_DIR
from tests.support.rehearsal_page import (
    CASE,
    FAULT_FREE,
    RUNS,
    build_baseline,
    build_page,
    build_rehearsal,
    faulty_run,
    format_rehearsal,
)

CRASH = faulty_run("3:before:crash@ams-1")


def decide(runs: tuple[RunSummary, ...] = RUNS, **changes: Any) -> Decision:
    return build_decision(build_rehearsal(runs, **changes), build_baseline())


def exempt_run(fault: str, *reasons: str) -> RunSummary:
    return faulty_run(fault, verdict=Verdict.LAID, problems=build_reasons("also idle", *reasons))


def test_terminal_and_top_of_page_show_same_decision_without_fault_names() -> None:
    decision, text = decide(), format_rehearsal(build_rehearsal())
    top = Reader(render(build_page()).partition("<body>")[2].partition("Evidence</h2>")[0]).text
    phrases = [decision.recommendation, decision.summary, *(part for risk in decision.risks for part in risk[:3])]
    for output in (text, top):
        assert mentions(output, *phrases, "ovnswap abort --rollback", "10.7.0.3", "v1.14.5")
        assert not any(name in output for name in ("bridge", "wipe", "foreign-pause", "--at"))
    assert max(map(len, text.splitlines())) <= 80


@pytest.mark.parametrize(
    "changes",
    [
        {"stopped": "--runs 4", "total": 900},
        {"stopped": "--depth standard", "total": 900, "cells": 1},
        {"fault_names": ("crash",)},
        {"options": ReplayArguments("remove ams-3")},
        {"runs": ()},
        {"runs": (replace(CRASH, verdict=Verdict.UNSAFE, problems=build_reasons("P2: rows lost")),)},
    ],
)
def test_only_complete_pass_on_own_cluster_is_recommended(changes: dict[str, Any]) -> None:
    assert decide().recommendation.startswith("Go ahead")
    assert "Go ahead" not in decide(**changes).recommendation


@pytest.mark.slow
def test_duration_names_pause_between_steps_only_if_rehearsal_had_one() -> None:
    baseline = record_baseline(CASE)
    for pace in (0.0, 25.0):
        decision = build_decision(build_rehearsal(case=replace(CASE, pace=pace)), baseline)
        assert ("25 s between steps" in dict(decision.answers)["takes"]) == bool(pace)


@pytest.mark.slow
def test_duration_is_total_with_pauses_between_steps() -> None:
    baseline = record_baseline(CASE)
    decisions = (build_decision(build_rehearsal(case=replace(CASE, pace=pace)), baseline) for pace in (0.0, 60.0))
    without_pauses, with_pauses = (numbers_in(dict(decision.answers)["takes"])[0] for decision in decisions)
    assert with_pauses == without_pauses + len(baseline.plan.steps) - 1


def test_headline_has_no_run_counts() -> None:
    header = Reader(render(build_page()).partition("<body>")[2].partition("</header>")[0]).text
    assert mentions(header, "Without a fault", "no harm")
    assert not any(word in header for word in ("exempt", "none failed", "lost quorum"))


@pytest.mark.parametrize(
    "changes",
    [
        {"runs": ()},
        {"runs": (replace(CRASH, verdict=Verdict.VOID),)},
        {"runs": (replace(CRASH, verdict=Verdict.UNSAFE, problems=build_reasons("P2: rows lost")),)},
        {"case": replace(CASE, request=replace(CASE.request, accept_stall=True))},
    ],
)
def test_procedure_is_not_called_harmless_without_evidence(changes: dict[str, Any]) -> None:
    assert "no harm" not in decide(**changes).finding


def test_rollback_says_what_to_do_without_quorum() -> None:
    assert mentions(dict(decide().answers)["rollback"], "quorum is lost", "ovnswap plan recover")


def test_incomplete_rehearsal_says_what_earns_approval() -> None:
    assert mentions(decide(fault_names=("crash",)).recommendation, "full rehearsal must pass")


@pytest.mark.parametrize("procedure", ["documented", "team:remove"])
def test_failure_names_guarded_procedure_only_instead_of_documented_one(procedure: str) -> None:
    case = replace(CASE, request=replace(CASE.request, procedure=procedure))
    run = replace(FAULT_FREE, case=case, verdict=Verdict.UNSAFE, problems=build_reasons("P2: sb lost quorum"))
    decision = decide((run,), case=case)
    for text in (decision.recommendation, decision.risks[0].outlook):
        assert ("guarded" in text) == (procedure == "documented")
    assert mentions(decision.cause, "southbound database lost quorum")


def test_other_risks_are_unevaluated_only_if_change_fails_without_fault() -> None:
    for run in (FAULT_FREE, CRASH):
        risks = decide((replace(run, verdict=Verdict.UNSAFE, problems=build_reasons("P2: rows lost")),)).risks
        assert ("not evaluated" in risks[-1].outlook) == (run is FAULT_FREE)


def test_risks_list_worst_damage_first_and_say_what_prevents_it() -> None:
    paused = exempt_run("6:before:foreign-pause", "L1: the rollout is paused")
    wiped = exempt_run("2:before:wipe@ams-2", "L1: no leader", "S15: nb has 2 cluster ids")
    first, second = decide((paused, paused, wiped), exposure=None).risks
    assert mentions(" ".join(first[:3]), "deleted", "Rows can be lost", "without the change")
    assert "freeze" in second.outlook
    assert "without the change" not in second.outlook


@pytest.mark.parametrize(
    ("ending", "outlook"),
    [({}, "Heals"), ({"stalls_until_repair": True}, "repair"), ({"stalls_until_rerun": True}, "rerun")],
)
def test_stall_risk_says_how_it_ends(ending: dict[str, bool], outlook: str) -> None:
    control = ControlResult(DamageLevel.STALL, 12.0, frozenset())
    run = faulty_run("9:during:node-loss@ams-1", stalls=(3.0, 71.0), control=control, **ending)
    (risk,) = decide((run,), exposure=None).risks
    assert mentions(risk.outlook, outlook)
    assert ("12 s" in risk.outlook, risk.is_added) == (not ending, bool(ending))


def test_added_risk_comes_first_once_with_its_worst_result_and_window() -> None:
    harmless = ControlResult(DamageLevel.NONE, 1.0, frozenset())
    split = {"verdict": Verdict.RISK, "problems": build_reasons("added", "S15: nb has 2 cluster ids")}
    runs = (
        exempt_run("2:before:stale-disk@ams-1", "S17: nb lacks rows"),
        faulty_run("2:before:wipe@ams-2", stalls=(90.0, 1.0), control=harmless),
        faulty_run("5:before:wipe@ams-2", control=harmless, **split),
        faulty_run("9:before:wipe@ams-1", control=harmless, **split),
    )
    times = {(step, Position.BEFORE): at for step, at in ((2, 0.0), (5, 8.0), (7, 41.0), (9, 50.0), (10, 54.0))}
    decision = decide(runs, exposure=None, point_times=times)
    added, existing = decision.risks
    assert (added.is_added, existing.is_added) == (True, False)
    assert mentions(" ".join(added[:3]), "deleted", "Rows can be lost", "37 s")
    assert mentions(decision.finding, "change can lose rows")
    assert mentions(decide(runs[:1]).finding, "lose rows", "without the change")
    assert "lose rows" not in decide(runs[1:2]).finding


def test_exposure_is_stated_in_pod_restarts() -> None:
    exposure = replace(build_rehearsal().exposure, pod_restarts=6)
    (risk,) = decide((CRASH,), exposure=exposure).risks
    assert numbers_in(risk.condition) == [6]


@pytest.mark.parametrize("fault", ["restart", "crash", "one-way", "blocked-raft-ports"])
def test_risk_names_affected_node_once(fault: str) -> None:
    (risk,) = decide((faulty_run(f"1:before:{fault}@ams-1", stalls=(3.0, 71.0)),), exposure=None).risks
    assert risk.condition.count("node") == 1


def test_risk_of_link_fault_names_node_as_one_end() -> None:
    (risk,) = decide((faulty_run("1:before:bridge@ams-1", stalls=(3.0, 71.0)),), exposure=None).risks
    assert mentions(risk.condition, "node's link")


def test_risks_include_longest_quorum_loss() -> None:
    runs = (replace(CRASH, without=4.0), faulty_run("9:before:bridge@ams-1", without=17.0, stalls=(20.0, 20.0)))
    (risk,) = decide(runs, exposure=None).risks
    assert mentions(" ".join(risk[:3]), "link", "Quorum loss", "17 s")


def test_finished_run_with_long_stall_is_not_called_stuck() -> None:
    stall = WriteOutage(Database.NB, 5.0, 44.0, 10.0, None).violation
    run = replace(FAULT_FREE, verdict=Verdict.STUCK, problems=(stall,), stalls=(44.0, 1.0))
    text = format_rehearsal(build_rehearsal((run,)), details=True)
    assert "stuck" not in text.lower()
    risk, _unevaluated = labeled(text, "risk")
    assert mentions(risk, "no fault", "44 s")


def test_changes_name_only_nodes_that_leave_or_join() -> None:
    spec = replace(CASE.spec, nodes=(*CASE.spec.nodes, ("ams-4", "10.7.0.4")), spares=1)
    baseline = build_baseline(replace(CASE, request=PlanRequest("guarded", "add", "ams-4"), spec=spec))
    assert list_changes(baseline.plan, baseline.view) == (
        ("members", "3", "4, with ams-4"),
        ("NODE_IPS", "10.7.0.1, 10.7.0.2, 10.7.0.3", "10.7.0.1, 10.7.0.2, 10.7.0.3, 10.7.0.4"),
        ("labels", "3 nodes", "4 nodes, with ams-4"),
        ("replicas", "3", "4"),
    )


def test_change_table_keeps_long_names_whole() -> None:
    old, new = (f"ip-10-200-100-{number}.ap-southeast-2.compute.internal" for number in (17, 18))
    lines = change_lines([Change("members", f"3, with {old}", f"3, with {new}")])
    assert max(map(len, lines)) <= 80
    assert mentions("\n".join(lines), old, new)


@pytest.mark.slow
def test_plan_and_rehearsal_print_same_table() -> None:
    planned = ovnswap("plan", "remove", OLD_NODE, "--backend", "sim").stdout
    rehearsed = ovnswap("rehearse", "remove", OLD_NODE, "--runs", "1", "--jobs", "1").stdout
    table = rehearsed.partition("\n\n")[0]
    assert mentions(table, "NODE_IPS", OLD_NODE)
    assert table in planned
    assert mentions(labeled(rehearsed, "takes")[0], "minutes")


@pytest.mark.slow
@pytest.mark.parametrize(("strategy", "unit"), [("RollingUpdate", "hours"), ("OnDelete", "minutes")])
def test_plan_and_rehearsal_state_same_duration_for_large_cluster(tmp_path: Path, strategy: str, unit: str) -> None:
    lines = (TRANSCRIPTS_DIR / "clusters" / "version-1.txt").read_text().splitlines(keepends=True)
    (index,) = (index for index, line in enumerate(lines) if line.startswith('{"kind":"DaemonSet"'))
    lines[index] = re.sub(r'(Scheduled|Available|Ready)":4', r'\1":900', lines[index]).replace(
        "RollingUpdate", strategy
    )
    (file := tmp_path / "cluster.txt").write_text("".join(lines))
    (summary,) = labeled(ovnswap("plan", "remove", OLD_NODE, str(file)).stdout, "plan")
    duration = summary.rpartition(", ")[2]
    assert duration.endswith(unit)
    options = ("--runs", "1", "--jobs", "1", "--report", str(tmp_path))
    (takes,) = labeled(ovnswap("rehearse", "remove", OLD_NODE, str(file), *options).stdout, "takes")
    assert takes.startswith(f"About {duration}.")
    assert mentions(Reader((tmp_path / "report.html").read_text()).text, takes)


@pytest.mark.slow
def test_duration_is_labeled_as_lab_time_if_original_cluster_has_no_estimate() -> None:
    spec = replace(CASE.spec, nodes=(*CASE.spec.nodes, ("ams-4", "10.7.0.4")), spares=1)
    case = replace(CASE, request=PlanRequest("guarded", "add", "ams-4"), spec=spec)
    without_new_node = build_baseline().view
    for original, is_lab_time in ((None, False), (without_new_node, True)):
        decision = build_decision(build_rehearsal(case=case), record_baseline(case, original))
        assert ("in the lab" in dict(decision.answers)["takes"]) == is_lab_time


def render_with(baseline: Baseline) -> tuple[str, str]:
    """Return the decision in the terminal, and the HTML report."""
    rehearsal = build_rehearsal()
    terminal = " ".join(" ".join(decision_lines(build_decision(rehearsal, baseline))).split())
    return terminal, render(rehearsal_page(rehearsal, baseline, []))


def read_decision(page: str) -> str:
    return Reader(page.partition("<body>")[2].partition("Evidence</h2>")[0]).text


@pytest.mark.slow
@pytest.mark.parametrize("has_manual_steps", [False, True])
def test_decision_names_manual_steps_and_adds_them_to_duration(has_manual_steps: bool) -> None:
    baseline = record_baseline(replace(CASE, request=replace(CASE.request, from_kubernetes=has_manual_steps)))
    terminal, page = render_with(baseline)
    for text in (terminal, read_decision(page)):
        assert mentions(text, "plus your time for 3 manual steps", "drain ams-3", "60 minutes") == has_manual_steps
    assert page.count('data-head="lab time">manual<') == 3 * has_manual_steps


@pytest.mark.parametrize(("ovs", "is_affected"), [("3.3.5", True), ("3.3.8", False)])
@pytest.mark.parametrize("source", ["view", "original"])
def test_decision_repeats_warning_about_ovs_release(ovs: str, is_affected: bool, source: str) -> None:
    baseline = build_baseline()
    view = replace(baseline.view, versions=replace(baseline.view.versions, ovs=ovs))
    terminal, page = render_with(replace(baseline, **{source: view}))
    for text in (terminal, read_decision(page)):
        assert mentions(text, f"OVS {ovs}", "lose acknowledged writes") == is_affected


def test_page_shows_arguments_of_commands_as_text() -> None:
    baseline = build_baseline()
    command = RunCommand("mute", ("./mute.sh", "<b>`all`</b> & more"), timeout=45, cleanup=True)
    _, page = render_with(replace(baseline, plan=replace(baseline.plan, steps=(*baseline.plan.steps, command))))
    assert mentions(Reader(page).text, "./mute.sh '<b>`all`</b> & more'", "timeout 45 s", "after an abort")


def test_stall_risk_states_wait_of_new_pods_if_that_exceeds_write_stall() -> None:
    (risk,) = decide(
        (faulty_run("9:before:node-loss@ams-1", stalls=(6.0, 6.0), new_pod_wait=372.0),), exposure=None
    ).risks
    assert numbers_in(risk.cost) == [372, 6]
