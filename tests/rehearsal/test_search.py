"""Tests that rehearsals inject faults at the requested points and give the correct verdicts."""

import functools
import pickle
import subprocess
import sys
from dataclasses import replace
from typing import Any

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster import Versions
from harness.cluster.runs.events import EventKind
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.procedures.planning.order import search
from harness.procedures.request import PlanRequest
from harness.rehearsal import forked_runs, single_run, worker_pool
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults import catalogue
from harness.rehearsal.search import single_faults
from harness.rehearsal.single_run import Verdict
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

FIRST, SECOND, THIRD, SPARE = ("kube-ovn-control-plane" + digit for digit in ("", "2", "3", "4"))
REMOVE = Case(PlanRequest("guarded", "remove", THIRD), ClusterSpec(members=3, spares=1, versions=V1_13_OVS_3_1), seed=1)
DOCUMENTED = Case(
    PlanRequest("documented", "remove", THIRD), ClusterSpec(members=3, spares=1, versions=V1_13_OVS_3_1), seed=1
)


def rehearse(case: Case, *planned_faults: str) -> single_run.RunSummary:
    return single_run.run(
        Case(case.request, case.spec, tuple(PlannedFault.parse(fault) for fault in planned_faults), case.seed)
    )


@functools.cache
def fault_free_removal() -> single_run.RunSummary:
    return rehearse(REMOVE)


def event_log(case: Case, *planned_faults: str) -> tuple[tuple[float, str], ...]:
    """Run the case with the given faults and return its event log."""
    case = Case(case.request, case.spec, tuple(PlannedFault.parse(fault) for fault in planned_faults), case.seed)
    return tuple((event.at, event.text) for event in single_run.run(case, tell=True).story)


def step(case: Case, title: str) -> int:
    """Return the number of the first step with this title."""
    return next(point.step for point in single_faults.find_injection_points(case) if point.title == title)


def test_fault_free_removal_is_done_and_keeps_quorum() -> None:
    summary = rehearse(REMOVE)
    assert (summary.verdict, summary.reasons, summary.ends) == (Verdict.DONE, (), ("done",))
    assert summary.lowest == 0
    assert summary.without == 0
    assert max(summary.stalls) < 12


@pytest.mark.sampled("searches", 6)
@pytest.mark.parametrize("fault", [name for name, t in catalogue.FAULTS.items() if t.operator_fault is None])
def test_every_node_fault_has_measurable_effect(fault: str) -> None:
    """Each fault hits the leader while a pod is being replaced."""
    number = step(REMOVE, "roll pod 1 of 3")
    baseline, faulty = fault_free_removal(), rehearse(REMOVE, f"{number}:during:{fault}@{FIRST}")
    assert faulty.verdict is not Verdict.VOID
    assert faulty.digest != baseline.digest
    assert (faulty.stalls, faulty.at_zero, faulty.without) != (baseline.stalls, baseline.at_zero, baseline.without)


SURVIVABLE_OPERATOR_FAULTS = [
    *("operator-dies", "operator-pauses", "lost-answer", "lost-exec", "stale-view"),
    *("reset", "helm", "reinstall", "foreign-resume"),
]


@pytest.mark.parametrize("fault", SURVIVABLE_OPERATOR_FAULTS)
def test_removal_survives_operator_fault_during_kick(fault: str) -> None:
    number = step(REMOVE, "remove 172.18.0.5 from nb")
    position = "before" if fault == "lost-exec" else "during"
    summary = rehearse(REMOVE, f"{number}:{position}:{fault}")
    assert summary.verdict is Verdict.DONE, summary.reasons
    assert summary.digest != fault_free_removal().digest


@pytest.mark.parametrize(("title", "fault"), [("roll pod 1 of 3", "template"), ("pause ovn-central", "foreign-pause")])
def test_removal_survives_external_change_to_rollout(title: str, fault: str) -> None:
    summary = rehearse(REMOVE, f"{step(REMOVE, title)}:before:{fault}")
    assert summary.verdict is Verdict.DONE, summary.reasons
    assert summary.digest != fault_free_removal().digest


def test_run_that_loses_lock_pauses_rollout_and_rerun_finishes() -> None:
    summary = rehearse(REMOVE, f"{step(REMOVE, 'roll pod 2 of 3')}:during:lost-lock")
    assert summary.verdict is Verdict.DONE, summary.reasons
    assert summary.ends[:2] == ("stopped", "done")
    assert not [event.text for event in summary.story if "kubectl rollout pause" in event.text]


def test_kick_that_was_never_sent_after_lock_loss_is_not_violation() -> None:
    recent = ClusterSpec(members=3, spares=1, versions=Versions((1, 36), "v1.16.2", "3.5"))
    case = Case(PlanRequest("guarded", "replace", THIRD, "kube-ovn-control-plane4", fewest_restarts=True), recent)
    summary = rehearse(case, f"{step(case, 'roll pod 1 of 4')}:during:lost-lock")
    assert (summary.verdict, summary.ends[:2]) == (Verdict.DONE, ("stopped", "done")), summary.reasons


@pytest.mark.parametrize("fault", ["slow-answers", "clock"])
def test_slow_responses_and_clock_skew_do_not_stop_run(fault: str) -> None:
    summary = rehearse(REMOVE, f"{step(REMOVE, 'roll pod 1 of 3')}:before:{fault}")
    assert (summary.verdict, summary.ends[0]) == (Verdict.DONE, "done"), summary.reasons


def test_concurrent_run_of_same_command_is_harmless() -> None:
    number = step(REMOVE, "roll pod 1 of 3")
    summary = rehearse(REMOVE, f"{number}:before:second-operator")
    assert any(
        "the second operator: roll pod" in event for _, event in event_log(REMOVE, f"{number}:before:second-operator")
    )
    assert summary.verdict is Verdict.DONE, summary.reasons


def test_fault_target_nb_leader_is_resolved_at_injection_time() -> None:
    """Restarting the first pod moves the leadership, so ``nb-leader`` then refers to another node."""
    rolls = [step(REMOVE, f"roll pod {number} of 3") for number in (1, 2)]
    nodes = []
    for number in rolls:
        events = event_log(REMOVE, f"{number}:before:crash@nb-leader")
        nodes.append(next(event.partition(":")[0] for _, event in events if "the servers are killed" in event))
    assert nodes[0] == FIRST
    assert nodes[1] != FIRST


@pytest.mark.parametrize(
    ("role", "node"), [("leaver", THIRD), ("first", FIRST), ("sb-leader", FIRST), ("nb-follower", SECOND)]
)
def test_fault_target_given_as_role_selects_expected_node(role: str, node: str) -> None:
    expected = f"{node}: {catalogue.get_fault('crash').description}"
    assert any(event.startswith(expected) for _, event in event_log(REMOVE, f"1:before:crash@{role}"))


def test_run_does_not_count_if_no_node_has_role_that_fault_targets() -> None:
    summary = rehearse(REMOVE, "1:before:crash@newcomer")
    assert summary.verdict is Verdict.VOID


def test_run_does_not_count_if_full_disk_is_never_written_to() -> None:
    """A full disk has no effect on an unused spare node."""
    assert rehearse(REMOVE, f"2:before:disk-full@{SPARE}").verdict is Verdict.VOID
    assert rehearse(REMOVE, f"2:before:disk-full@{SECOND}").verdict is not Verdict.VOID


def test_rerun_finishes_after_operator_dies() -> None:
    number = step(REMOVE, "roll pod 2 of 3")
    summary = rehearse(REMOVE, f"{number}:during:operator-dies")
    assert summary.ends[0] == "died"
    assert (summary.verdict, summary.ends[-1]) == (Verdict.DONE, "done")


def test_node_loss_during_kick_stops_run_safely() -> None:
    number = step(REMOVE, "remove 172.18.0.5 from nb")
    summary = rehearse(REMOVE, f"{number}:during:node-loss@{SECOND}")
    assert summary.ends[0] == "stopped"
    assert summary.verdict in (Verdict.DONE, Verdict.REFUSED), summary.reasons


def test_reverted_node_ips_stops_run_and_rerun_finishes() -> None:
    number = step(REMOVE, "roll pod 2 of 3")
    summary = rehearse(REMOVE, f"{number}:before:reset")
    assert summary.ends == ("stopped", "done")
    assert summary.verdict is Verdict.DONE, summary.reasons


def test_run_does_not_count_if_its_fault_has_no_effect() -> None:
    summary = rehearse(REMOVE, f"1:before:crash@{SPARE}")
    assert summary.verdict is Verdict.VOID
    assert rehearse(REMOVE, "99:before:operator-pauses").verdict is Verdict.VOID, "there is no step 99"


def test_run_ends_early_if_last_fault_has_no_effect() -> None:
    ineffective, late = f"1:before:crash@{SPARE}", f"5:before:crash@{SECOND}"
    assert rehearse(REMOVE, ineffective).ends == ()
    assert rehearse(REMOVE, ineffective, late).ends == ("done",), "the run continues while another fault is planned"


def test_documented_removal_loses_quorum_without_faults() -> None:
    summary = rehearse(DOCUMENTED)
    assert summary.verdict is Verdict.UNSAFE
    assert any(reason.startswith("P2:") for reason in summary.reasons)
    assert any(event.kind is EventKind.NO_QUORUM for event in summary.story)


def test_second_cluster_makes_run_unsafe() -> None:
    """The leader is first in NODE_IPS. After a wipe it finds no other leader, so it bootstraps a new cluster."""
    summary = rehearse(REMOVE, f"2:before:wipe@{FIRST}")
    assert summary.verdict is Verdict.UNSAFE
    assert any(reason.startswith("S15") for reason in summary.reasons)


def test_run_digest_is_independent_of_hash_seed() -> None:
    case = Case(REMOVE.request, REMOVE.spec, (PlannedFault(9, Position.DURING, "crash", FIRST),), 1)
    expected_digest = single_run.run(case).digest
    code = (
        "import pickle, sys; from harness.rehearsal import single_run; "
        "print(single_run.run(pickle.loads(bytes.fromhex(sys.argv[1]))).digest)"
    )
    command = [sys.executable, "-c", code, pickle.dumps(case).hex()]
    for seed in ("0", "4242"):
        run = subprocess.run(
            command, env={"PYTHONHASHSEED": seed}, cwd=ROOT, capture_output=True, text=True, timeout=120, check=True
        )
        assert run.stdout.strip() == expected_digest


def test_fault_injection_points_cover_every_step_and_record_node_roles() -> None:
    points = single_faults.find_injection_points(REMOVE)
    numbers = [point.step for point in points]
    assert sorted(set(numbers)) == list(range(1, max(numbers) + 1))
    assert points[-1].position is Position.AFTER
    before = dict(points[0].nodes)
    assert before[FIRST] == ("nb leader", "sb leader", "first in NODE_IPS")
    assert before[THIRD] == ("nb follower", "sb follower", "leaver")
    read_only = next(point.step for point in points if point.title == "back up nb")
    assert [p.position for p in points if p.step == read_only] == [Position.BEFORE], (
        "a backup has no mutation to interrupt"
    )


@pytest.mark.sampled("searches", 6)
def test_workers_return_same_results_in_same_order_as_single_process() -> None:
    chosen = [point for point in single_faults.find_injection_points(REMOVE) if point.title == "roll pod 2 of 3"][:1]
    cases = list(
        single_faults.single_faults(REMOVE, chosen, [catalogue.get_fault("crash"), catalogue.get_fault("lost-answer")])
    )
    assert len(cases) == 4
    single_process = [summary.digest for summary in worker_pool.run(cases, 1)]
    assert [summary.digest for summary in worker_pool.run(cases, 2)] == single_process


@pytest.mark.parametrize(
    "case", [REMOVE, replace(REMOVE, seed=3, core=True)], ids=["default schedule", "random schedule, partial heal"]
)
def test_forked_runs_match_independent_runs(case: Case) -> None:
    """The cases include two faults, a fault during an election, and a fault that is never reached."""
    names = (
        "3:before:operator-dies",
        f"9:during:crash@{FIRST}",
        f"12:elected:crash@{SECOND}",
        f"99:before:pause@{FIRST}",
    )
    each = [PlannedFault.parse(name) for name in names]
    cases = [
        replace(case, planned_faults=planned_faults)
        for planned_faults in [*((item,) for item in each), (each[1], each[0]), ()]
    ]
    summaries: dict[Case, Any] = {}
    forked_runs.run(cases, summaries, worker_pool.never)
    assert [replace(item, cpu=0.0) for item in summaries.values()] == [
        replace(single_run.run(item), cpu=0.0) for item in summaries
    ]
    assert set(summaries) == set(cases[:-1])


def test_forked_runs_reuse_order_search_of_earlier_run(monkeypatch, tmp_path) -> None:
    log, search_order = tmp_path / "searches", search._search

    def log_and_search(change):
        with log.open("a") as file:  # The searches run in several processes.
            print(change, file=file)
        return search_order(change)

    monkeypatch.setattr(search, "_search", log_and_search)
    search.known_orders.clear()
    faults = [PlannedFault.parse(f"{point}:operator-dies") for point in ("9:during", "10:before")]
    cases = [replace(REMOVE, planned_faults=(fault,)) for fault in faults]
    summaries: dict[Case, Any] = {}
    forked_runs.run(cases, summaries, worker_pool.never)
    searches = log.read_text().splitlines()
    assert len(searches) == len(set(searches)) == len(search.known_orders) > 1
    for case in cases:
        search.known_orders.clear()
        assert replace(summaries[case], cpu=0.0) == replace(single_run.run(case), cpu=0.0)


@pytest.mark.parametrize("fault", [f"12:during:crash@{FIRST}", "3:before:operator-dies", f"23:after:one-way@{SECOND}"])
def test_planned_fault_round_trips_through_text(fault: str) -> None:
    assert str(PlannedFault.parse(fault)) == fault


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("crash", "-> .*STEP:before"),
        ("1:within:crash@x", "-> .*STEP:before"),
        ("1:before:flood@x", "'flood'"),
        ("1:before:crash", "-> .*1:before:crash@"),
        ("1:before:reset@x", "-> .*1:before:reset$"),
    ],
)
def test_planned_fault_parse_rejects_invalid_text(text: str, complaint: str) -> None:
    with pytest.raises(BadInput, match=complaint):
        PlannedFault.parse(text)


def test_addition_does_not_roll_crashed_member_instead_of_new_node() -> None:
    """The member's pod is also unready, so the rollout could replace it first and the new node would never start."""
    case = Case(PlanRequest("guarded", "add", SPARE), ClusterSpec(members=3, spares=1, versions=V1_13_OVS_3_1), seed=1)
    summary = rehearse(case, f"1:before:crash@{FIRST}")
    assert (summary.verdict, summary.ends) == (Verdict.DONE, ("done",))


def test_transfers_after_dropped_kick_are_not_violation() -> None:
    """The repeated kick first moves both leaders, and the first transfer unsettles the membership of nb."""
    first, second, _, spare = ClusterSpec(spares=1).node_names()
    case = Case(PlanRequest("guarded", "replace", first, spare), ClusterSpec(spares=1))
    summary = rehearse(case, f"{step(case, 'confirm NODE_IPS of ovn-central') - 1}:during:one-way@{second}")
    assert summary.verdict is Verdict.DONE, summary.reasons
