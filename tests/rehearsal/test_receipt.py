"""Tests for writing and validating rehearsal receipts, and for replay commands."""

import json
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import FAULTS_OF_0_1, FAULTS_OF_0_6, V1_13_OVS_3_1
from harness import executors
from harness.cluster.faults import FaultKind
from harness.cluster.script_recognition import ClusterScripts
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import BadInput
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import receipt
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.depth import Depth
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import RehearsalTally, fault_step_combinations
from harness.report.rehearsal.text import replay_command
from harness.tape import Edit
from tests.support.cli import error_of, ovnswap
from tests.support.messages import build_reasons, labeled, mentions, numbers_in

OLD_NODE = "kube-ovn-control-plane3"
REMOVE = ("rehearse", "remove", OLD_NODE)
REQUEST = PlanRequest("guarded", "remove", OLD_NODE)
RELEASE_OPTIONS = "--no-config --kubernetes 1.20 --kube-ovn v1.13.15"
"""The options with which replay commands name the default releases of a ClusterSpec."""


def summary(
    fault: str, verdict: Verdict = Verdict.DONE, reasons: tuple[str, ...] = (), zero: float = 0.0
) -> RunSummary:
    case = Case(REQUEST, planned_faults=(PlannedFault.parse(fault),))
    return RunSummary(case, verdict, build_reasons(*reasons), (), (zero, 0.0), zero, 0.0, 0, (), "", 0.0)


def plan() -> Plan:
    with closing(executors.create("sim", ClusterSpec(versions=TODAY))) as lab:
        return build_plan(REQUEST, lab.view(), lab.files)


@pytest.mark.parametrize(("is_accepted", "verdict"), [(False, receipt.INCOMPLETE), (True, receipt.PASSED)])
def test_complete_rehearsal_with_unknown_scripts_passes_only_if_accepted(is_accepted: bool, verdict: str) -> None:
    scripts = ClusterScripts(TODAY.kube_ovn, "0123456789ab", (), is_accepted=is_accepted)
    case = Case(REQUEST, ClusterSpec(versions=replace(TODAY, scripts=scripts)))
    tally = RehearsalTally()
    tally.add(summary(f"3:before:crash@{OLD_NODE}"))
    fields = receipt.build_receipt(case, "feed", tally, 1, 1, "", faults=list(FAULTS))
    loaded = receipt.load(json.dumps(fields), "receipt.json")
    assert loaded.verdict == verdict
    assert [not loaded.insufficiency_reason(depth) for depth in (Depth.FULL, Depth.STANDARD)] == [is_accepted] * 2


def test_rehearsal_totals_count_each_step_and_fault_once_and_keep_worst_case() -> None:
    tally = RehearsalTally()
    runs = [
        summary(f"3:before:crash@{OLD_NODE}", zero=5.0),
        summary(f"3:during:crash@{OLD_NODE}", zero=9.0),
        summary(
            f"4:during:wipe@{OLD_NODE}", Verdict.UNSAFE, ("S15: nb has 2 cluster ids", "S15: sb has 2", "S17: lost")
        ),
        summary(f"5:during:wipe@{OLD_NODE}", Verdict.STUCK, ("nothing moves",)),
    ]
    for run in runs:
        tally.add(run)
    assert tally.tried == fault_step_combinations(run.case for run in runs) == {(3, "crash"), (4, "wipe"), (5, "wipe")}
    assert tally.by_invariant == {"S15": 1, "S17": 1, "stuck": 1}
    assert (tally.worst["tolerance 0"].seconds, tally.worst["tolerance 0"].case) == (9.0, runs[1].case)


def test_rehearsal_does_not_pass_if_no_fault_had_effect() -> None:
    tally = RehearsalTally()
    tally.add(summary(f"3:before:crash@{OLD_NODE}", Verdict.VOID))
    fields = receipt.build_receipt(Case(REQUEST), "d", tally, 1, 1, "", [*FAULTS])
    assert fields["verdict"] == "incomplete"
    assert receipt.load(json.dumps(fields), "r.json").insufficiency_reason(Depth.STANDARD)


@pytest.mark.slow
def test_report_directory_is_overwritten_and_saved_result_matches_plan(tmp_path: Path) -> None:
    directory = tmp_path / "new" / "report"
    command = (*REMOVE, "--faults", "crash", "--jobs", "1", "--report", str(directory), "-v")
    for runs in ("3", "2"):
        result = ovnswap(*command, "--runs", runs)
        assert result.exit_code == 0, result.stderr
    assert sorted(path.name for path in directory.iterdir()) == ["receipt.json", "report.html", "report.txt"]
    assert (directory / "report.txt").read_text().startswith(result.stdout)
    loaded = receipt.load((directory / "receipt.json").read_text(), "receipt.json")
    receipt.check_matches_plan(loaded, plan())
    assert (loaded.verdict, loaded.incomplete_reason, loaded.fields["runs"]) == ("incomplete", "--runs 2", 2)
    assert loaded.faults == ("crash",)
    assert "incomplete: 2 of " in receipt.summarize(loaded)
    assert f"1 of {len(FAULTS)} fault types" in receipt.summarize(loaded)
    assert 0 < loaded.fields["coverage"]["cellsTried"] <= 2 < loaded.fields["coverage"]["cells"]
    assert [len(FAULTS) - 1, len(FAULTS)] in [numbers_in(text)[:2] for text in labeled(result.stdout, "sample")]


def test_unwritable_report_directory_is_rejected_before_any_run(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    result = ovnswap(*REMOVE, "--report", str(tmp_path / "file" / "below"))
    assert result.exit_code == 2
    assert mentions(error_of(result, BadInput).seen, tmp_path / "file" / "below")


@pytest.mark.slow
def test_failure_report_includes_replay_command_for_ovsdb() -> None:
    unsafe = ("--procedure", "documented", "--pace", "60", "--faults", "lost-answer")
    result = ovnswap(*REMOVE, *unsafe, "--runs", "2", "--jobs", "1", "-v", *RELEASE_OPTIONS.split(), "--ovs", "3.1")
    lines = result.stdout.splitlines()
    at = next(index for index, line in enumerate(lines) if "  ovsdb:  " in line)
    short = next(line for line in reversed(lines[:at]) if "  replay: " in line).partition("replay: ovnswap ")[2]
    sim = json.loads(ovnswap(*short.split(), "-o", "json").stdout)["replay"]
    real = lines[at].partition("ovsdb:  ")[2]
    assert real.replace(" --backend ovsdb", "") == sim.replace(" --ovs 3.1", "") != real


def test_ovsdb_replay_command_omits_simulator_options() -> None:
    versions = replace(V1_13_OVS_3_1, ovs="3.5")
    request = replace(REQUEST, accept_stall=True)
    case = Case(request, ClusterSpec(members=5, spares=1, versions=versions), seed=7)
    line = replay_command(case, ReplayArguments(f"remove {OLD_NODE}"), "ovsdb")
    assert (
        line == f"ovnswap rehearse remove {OLD_NODE} --accept-stall --members "
        f"5 {RELEASE_OPTIONS} --backend ovsdb --no-faults"
    )
    assert replay_command(case, ReplayArguments(f"remove {OLD_NODE}")).endswith(
        f"--members 5 {RELEASE_OPTIONS} --ovs 3.5 --seed 7 --no-faults"
    )


def test_replay_command_of_fault_free_run_has_no_faults_option() -> None:
    """Without the option, the command would run the whole rehearsal instead of this one run."""
    case = Case(REQUEST, ClusterSpec(spares=1, versions=V1_13_OVS_3_1), seed=7, moved=True)
    assert replay_command(case, ReplayArguments(f"remove {OLD_NODE}")).endswith(
        f"{OLD_NODE} {RELEASE_OPTIONS} --ovs 3.1 --other-leader --seed 7 --no-faults"
    )
    assert replay_command(case, ReplayArguments(f"remove {OLD_NODE}"), "ovsdb").endswith(
        f"{RELEASE_OPTIONS} --other-leader --backend ovsdb --no-faults"
    )


def test_replay_command_passes_edited_schedule() -> None:
    case = Case(REQUEST, ClusterSpec(spares=1, versions=V1_13_OVS_3_1), edits=(Edit("delay", 3, 1),))
    command = replay_command(case, ReplayArguments(f"remove {OLD_NODE}"))
    assert "--replay-schedule 'tape/2; releases 1.20,v1.13.15,3.1; happy; delay#3=1'" in command


def receipt_json(**changes: object) -> str:
    return json.dumps(receipt.build_receipt(Case(REQUEST), "d", RehearsalTally(), 1, 1, "", ["crash"]) | changes)


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("", "not a rehearsal receipt"),
        ("[]", "not a rehearsal receipt"),
        ('{"kind": "Plan"}', "not a rehearsal receipt"),
        (receipt_json(format=99), "format.* 99"),
        (receipt_json(planDigest=None), "planDigest"),
        (receipt_json(verdict=["passed"]), "verdict"),
        (receipt_json(faults=None), "faults"),
        (receipt_json(tried=["all"]), "tried"),
        (receipt_json(format=2, verdict="passed", faults=7), "faults"),
        (receipt_json(format=2, verdict="passed", defaultFaults=[[]]), "faults"),
        (receipt_json(format=2, verdict=["passed"]), "verdict"),
    ],
)
def test_invalid_rehearsal_result_file_is_rejected_in_one_line(text: str, complaint: str) -> None:
    with pytest.raises(BadInput, match=complaint) as caught:
        receipt.load(text, "r.json")
    assert "\n" not in str(caught.value)
    assert caught.value.seen.startswith("r.json")


def test_rehearsal_result_of_other_plan_is_rejected() -> None:
    with pytest.raises(BadInput, match=f"'d'.*{plan().digest}"):
        receipt.check_matches_plan(receipt.load(receipt_json(), "r.json"), plan())


def load_format_2(**changes: object) -> receipt.Receipt:
    fields = {"kind": "RehearsalReceipt", "format": 2, "ovnswap": "0.9.0", "planDigest": "d", "verdict": "passed"}
    fields |= {"faults": [*FAULTS], "defaultFaults": [*FAULTS], "coverage": {"cellsTried": 90, "cells": 90}}
    return receipt.load(json.dumps(fields | changes), "receipt.json")


@pytest.mark.parametrize(
    ("changes", "verdict", "is_accepted", "is_first_round"),
    [
        ({}, "passed", True, True),
        ({"verdict": "failed"}, "failed", False, False),
        ({"verdict": "nothing"}, "incomplete", False, False),
        ({"partial": "--runs 90"}, "incomplete", False, True),
        ({"partial": "--runs 89", "coverage": {"cellsTried": 89, "cells": 90}}, "incomplete", False, False),
        ({"partial": "--runs 89", "coverage": None}, "incomplete", False, False),
        ({"faults": [*FAULTS][1:]}, "incomplete", False, False),
        ({"faultPlans": "covering pairs"}, "incomplete", False, True),
        ({"ovnswap": "0.1.0", "faults": [*FAULTS_OF_0_1], "defaultFaults": None}, "passed", False, True),
        ({"ovnswap": "0.2.0", "faults": [*FAULTS_OF_0_1], "defaultFaults": None}, "incomplete", False, False),
    ],
)
def test_receipt_of_format_2_gets_verdict_of_its_evidence(
    changes: dict[str, object], verdict: str, is_accepted: bool, is_first_round: bool
) -> None:
    loaded = load_format_2(**changes)
    assert (loaded.verdict, loaded.fields["outcome"]) == (verdict, verdict)
    assert (not loaded.insufficiency_reason()) == (not loaded.insufficiency_reason(Depth.FULL)) == is_accepted
    assert (not loaded.insufficiency_reason(Depth.STANDARD)) == is_first_round


def test_passed_receipt_is_rejected_after_new_fault_type(monkeypatch: pytest.MonkeyPatch) -> None:
    loaded = load_format_2()
    monkeypatch.setitem(FAULTS, "meteor", FAULTS["crash"])
    assert mentions(loaded.insufficiency_reason(), "meteor")


def test_new_fault_that_destroys_files_is_excluded_from_gate() -> None:
    damage = replace(FAULTS["crash"], faults=((0.0, FaultKind.SB_DAMAGED),))
    assert (damage.loses_stored_data, damage.needs_operator) == (True, True)
    assert [name for name in FAULTS_OF_0_6 if FAULTS[name].loses_stored_data] == ["wipe", "stale-disk", "lost-fsync"]
    expected = ["wipe", "stale-disk", "auto-kick", "reset", "helm", "reinstall"]
    assert [name for name in FAULTS_OF_0_6 if FAULTS[name].needs_operator] == expected
