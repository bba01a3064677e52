"""A rehearsal states how long writes stall and in which case, and its replay commands show the same stalls."""

import json
import re
import shlex
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import Database
from harness.cluster.client_history import History, Write
from harness.cluster.runs.events import Event, EventKind
from harness.cluster.runs.lab_state import PodStop, StopReason
from harness.cluster.spec import ClusterSpec
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.damage import ControlResult, DamageLevel
from harness.rehearsal.faults.catalogue import FAULTS, MISCONFIGURATIONS
from harness.rehearsal.replay import add_impact_events
from harness.rehearsal.single_run import Verdict, _is_longest_stall_lasting
from harness.report.page import render
from harness.report.rehearsal.json_data import rehearsal_data
from harness.report.rehearsal.stalls import ENDED_BY_RERUN, format_run_stalls
from harness.report.rehearsal.text import describe_gaps
from tests.support.cli import ovnswap
from tests.support.html_page import Reader
from tests.support.messages import build_reasons, mentions
from tests.support.rehearsal_page import CASE, FAULT_FREE, build_page, build_rehearsal, faulty_run, format_rehearsal

CONTROL = ControlResult(DamageLevel.STALL, 12.0, frozenset())
NODE_LOSS = faulty_run("9:during:node-loss@ams-1", stalls=(48.0, 71.0), control=CONTROL)
RUNS = (
    faulty_run("3:before:crash@ams-1", stalls=(5.0, 6.0)),
    NODE_LOSS,
    faulty_run("7:during:reinstall", stalls=(640.0, 3.0)),
    faulty_run("4:before:slow-start@ams-3", verdict=Verdict.VOID, stalls=(800.0, 1.0)),
    faulty_run(
        "2:before:wipe@ams-2",
        verdict=Verdict.LAID,
        problems=build_reasons("also idle", "L1: no leader"),
        stalls=(900.0, 1.0),
    ),
)
REPLACE = ("rehearse", "replace", "kube-ovn-control-plane2", "--with", "kube-ovn-control-plane4")


def test_stalls_separate_other_actors_and_omit_exempt_and_ineffective_runs() -> None:
    data = rehearsal_data(build_rehearsal(RUNS, fault_free_stall=2.0))
    stalls = data["stalls"]
    assert stalls["withoutFault"]["seconds"] == 2.0
    assert (stalls["withFault"]["seconds"], stalls["withFault"]["faults"]) == (71.0, ["9:during:node-loss@ams-1"])
    assert stalls["withFault"]["idleCluster"] == {"seconds": 12.0, "needsRepair": False}
    assert (stalls["withOtherActor"]["seconds"], stalls["withOtherActor"]["faults"]) == (640.0, ["7:during:reinstall"])
    assert data["worst"]["stall"]["seconds"] == 640.0


def test_details_have_stalls_and_their_replay_commands() -> None:
    rehearsal = build_rehearsal(RUNS, fault_free_stall=2.0)
    text = format_rehearsal(rehearsal, details=True)
    assert mentions(text, " 2 s", "71 s", "12 s", "640 s", "--at 9:during:node-loss@ams-1", "--at 7:during:reinstall")
    assert "wipe" in text
    assert rehearsal.verdict == "passed"


@pytest.mark.parametrize(("idle", "is_long"), [(40.0, True), (41.0, False)])
def test_stall_is_long_only_if_stall_far_exceeds_idle_cluster(idle: float, is_long: bool) -> None:
    rehearsal = build_rehearsal((replace(NODE_LOSS, control=replace(CONTROL, stall=idle)),))
    assert rehearsal_data(rehearsal)["stalls"]["withFault"]["isLong"] == is_long


def test_stall_that_needs_repair_is_worse_than_longer_stall_that_ends() -> None:
    lost = faulty_run("20:before:node-loss@ams-1", stalls=(20.0, 20.0), ends_without_quorum=True)
    rehearsal = build_rehearsal((lost, NODE_LOSS))
    worst = rehearsal_data(rehearsal)["stalls"]["withFault"]
    assert (worst["seconds"], worst["needsRepair"], worst["isLong"]) == (20.0, True, True)
    assert "until repair" in format_rehearsal(rehearsal)


def test_single_run_states_its_time_without_quorum() -> None:
    assert "45 s without quorum" in format_run_stalls(replace(NODE_LOSS, without=45.0))
    assert "quorum" not in format_run_stalls(replace(NODE_LOSS, without=0.0))


def test_stall_that_lab_ended_needs_repair_although_quorum_remained() -> None:
    split = faulty_run("15:before:node-loss@ams-1", stalls=(6.0, 65.0), stalls_until_repair=True)
    worst = rehearsal_data(build_rehearsal((split, NODE_LOSS)))["stalls"]["withFault"]
    assert (worst["seconds"], worst["needsRepair"]) == (65.0, True)
    for run, is_lasting in ((split, True), (NODE_LOSS, False)):
        text = format_rehearsal(build_rehearsal((run,)))
        page = Reader(render(build_page((run,)))).text
        assert ["until repair" in output for output in (text, page, format_run_stalls(run))] == [is_lasting] * 3


def test_text_and_page_name_step_of_fault() -> None:
    titles = {9: "wait for a pod on ams-4"}
    text = format_rehearsal(build_rehearsal((NODE_LOSS,), step_titles=titles), details=True)
    assert titles[9] in text
    assert titles[9] in build_page((NODE_LOSS,), step_titles=titles).highlights[0].tables[0].rows[1][-1]


def test_page_has_stalls_and_exempt_runs_before_grid() -> None:
    html = render(build_page(RUNS, fault_free_stall=2.0))
    top = Reader(html.partition('<section class="results-grid">')[0]).text
    assert mentions(top, "2 s", "71 s", "12 s", "640 s", "--at 7:during:reinstall", "--at 2:before:wipe@ams-2")


@pytest.mark.parametrize("is_complete", [True, False])
def test_first_round_has_gaps_only_if_fault_is_missing_at_step(is_complete: bool) -> None:
    at_start = [fault.name for fault in MISCONFIGURATIONS]
    rehearsal = build_rehearsal(fault_names=(*FAULTS, *at_start), changing={5: "label"}, cells=42, stopped="--runs 42")
    rehearsal.tally.tried |= {(1, name) for name in at_start} | {(5, name) for name in FAULTS}
    if not is_complete:
        rehearsal.tally.tried.remove((5, "crash"))
    assert bool(describe_gaps(rehearsal)) != is_complete
    assert rehearsal.verdict == "incomplete"
    assert "--runs" in format_rehearsal(rehearsal).splitlines()[-1]


def test_event_log_distinguishes_resumed_writes_from_end_of_run() -> None:
    def build_history(nb: tuple[float, ...], sb: tuple[float, ...]) -> History:
        times = {Database.NB: nb, Database.SB: sb}
        return History(10.0, 32.0, tuple(Write(db, "row", at, at) for db in times for at in times[db]))

    # Without its back-off, ovn-northd would have delivered the row of second 20 at second 12.
    history = replace(build_history((11, 30, 31), (11, 20)), undelayed=build_history((11, 30, 31), (11, 12)))
    stops = [PodStop(2.0, "ams-1", StopReason.EXITED), PodStop(15.0, "ams-2", StopReason.ROLLOUT)]
    events = add_impact_events(FAULT_FREE, history, stops).story
    assert [(event.at, event.kind) for event in events] == [
        (11, EventKind.WRITES_STOPPED),
        (12, EventKind.WRITES_STOPPED),
        (15, EventKind.POD_STOPPED),
        (30, EventKind.WRITES_RESUMED),
        (32, EventKind.WRITES_STILL_STOPPED),
    ]
    assert "ams-2" in events[2].text


@pytest.mark.parametrize("reason", StopReason)
def test_event_log_names_node_for_every_stop_reason(reason: StopReason) -> None:
    (event,) = add_impact_events(FAULT_FREE, History(0.0, 1.0, ()), [PodStop(0.5, "ams-2", reason)]).story
    assert "ams-2" in event.text


def build_case(*faults: str, members: int = 3) -> Case:
    return replace(
        CASE,
        spec=ClusterSpec(members=members, versions=V1_17_6),
        planned_faults=tuple(map(PlannedFault.parse, faults)),
    )


@pytest.mark.slow
def test_printed_replay_commands_show_same_stalls(tmp_path: Path) -> None:
    options = ("--faults", "node-loss,reinstall,wipe", "--runs", "20", "--jobs", "1", "--kube-ovn", "v1.16.2")
    result = ovnswap(*REPLACE, *options, "-o", "json", "--report", str(tmp_path))
    assert result.exit_code == 0
    report = json.loads(result.stdout)
    stalls = report["stalls"]
    assert 0 < stalls["withFault"]["idleCluster"]["seconds"] <= stalls["withFault"]["seconds"]
    assert report["exposure"]["podRestarts"] == 6
    page, text = Reader((tmp_path / "report.html").read_text()).text, (tmp_path / "report.txt").read_text()
    assert re.search(r"node-loss at step \d+ \(\w", text)
    printed = [line.strip().removeprefix("replay: ") for line in text.splitlines() if "  replay: " in line]
    assert printed == [stalls["withFault"]["replay"], stalls["withOtherActor"]["replay"]]

    for stall in stalls.values():
        assert stall["replay"] in page
        replayed = ovnswap(*shlex.split(stall["replay"])[1:])
        assert replayed.exit_code == 0
        lines = [line.strip() for line in replayed.stdout.splitlines()]
        longest = max(map(int, re.findall(r"(\d+) s in ", next(line for line in lines if line.startswith("stalls: ")))))
        # JSON has tenths of a second. Rounding that value again would turn 15.46 s into 16 s.
        assert longest == pytest.approx(stall["seconds"], abs=0.5)
        seconds = f" {longest} s"
        assert stall.get("needsRepair") or f"{seconds}  " in text
        resumptions = [line for line in lines if "writes resume" in line]
        assert any(line.endswith(seconds) for line in resumptions) == ("faults" in stall)
        assert any("Kubernetes replaces the ovn-central pod on kube-ovn-control-plane" in line for line in lines)

    assert report["laidToTheFault"]
    for exempt in report["laidToTheFault"]:
        assert exempt["replay"] in page
        replayed_data = json.loads(ovnswap(*shlex.split(exempt["replay"])[1:], "-o", "json").stdout)
        assert (replayed_data["ends"], replayed_data["digest"]) == ("laid", exempt["digest"])
        assert replayed_data["longestStallSeconds"] == exempt["longestStallSeconds"]


@pytest.mark.parametrize("needs_rerun", [True, False])
def test_reports_state_whether_rerun_ended_stall(needs_rerun: bool) -> None:
    run = faulty_run("7:during:helm", stalls=(400.0, 400.0), stalls_until_rerun=needs_rerun)
    rehearsal = build_rehearsal((run,))
    text, page = format_rehearsal(rehearsal, details=True), Reader(render(build_page((run,)))).text
    assert [ENDED_BY_RERUN in output for output in (text, page, format_run_stalls(run))] == [needs_rerun] * 3
    assert rehearsal_data(rehearsal)["stalls"]["withOtherActor"]["needsRerun"] == needs_rerun


@pytest.mark.parametrize(("rerun_at", "is_lasting"), [(20.0, False), (150.0, True), (250.0, False)])
def test_stall_needs_rerun_only_if_it_lasted_until_then(rerun_at: float, is_lasting: bool) -> None:
    history = History(0.0, 201.0, tuple(Write(db, "row", at, at) for db in Database for at in (1.0, 200.0)))
    assert _is_longest_stall_lasting(history, [rerun_at]) == is_lasting


@pytest.mark.parametrize(("polled_at", "is_marked"), [(19.0, False), (21.0, True), (40.0, False)])
def test_event_log_explains_leader_that_appears_just_after_writes_resume(polled_at: float, is_marked: bool) -> None:
    history = History(0.0, 21.0, tuple(Write(db, "row", at, at) for db in Database for at in (1.0, 20.0)))
    event = Event(polled_at, "nb: new leader ams-2", EventKind.NEW_LEADER, database=Database.NB)
    events = add_impact_events(replace(FAULT_FREE, story=(event,)), history, []).story
    assert (event not in events) == is_marked
