"""Tests that the gate reports everything that it does not check, and that ``--accept-stall`` covers only its steps."""

import json
import shlex
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest

from ci.pinned import V1_13_OVS_3_1
from harness.cluster import Database
from harness.cluster.spec import TODAY
from harness.gate.baselines.compare import list_regressions
from harness.gate.engine import run_gate
from harness.gate.releases import describe_tested_releases, find_untested_branches
from harness.gate.report.text import format_metrics_line, verdict_line
from harness.gate.result import PASSED, compute_metrics
from harness.gate.subject import built_in_subjects
from harness.procedures import steps
from harness.procedures.request import PlanRequest
from harness.procedures.steps import Step
from harness.rehearsal import single_run
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.waiver import find_waived_steps
from harness.runner import evaluation
from tests.support.cli import ovnswap
from tests.support.gate import SINGLE_RUN

RELEASES = ("--kubernetes", "1.36", "--kube-ovn", "v1.16.2", "--ovs", "3.5.4")
QUICK = ("--runs", "1", "--jobs", "1", "--replays", "0", *RELEASES)
LATE_CLIENTS = """
from harness.procedures import documented

def add(view, name):
    return documented.add(view, name)
"""


def run_removal_from_two_members(edit: Callable[[list[Step]], list[Step]]) -> RunSummary:
    """Run the guarded plan, which loses quorum and stalls writes for 12 s, with its steps changed by ``edit``."""
    subject = replace(built_in_subjects("guarded:remove", (2,))[0], accept_stall=True)
    variant = subject.select_clusters((V1_13_OVS_3_1,))[3]
    plan = subject.plan(variant)[0]
    request = PlanRequest.from_fixed_plan(replace(plan, steps=tuple(edit(list(plan.steps)))))
    return single_run.run(replace(subject.case(variant), request=replace(request, accept_stall=True)))


@pytest.mark.slow
def test_waiver_covers_quorum_loss_and_stall_of_its_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    limit = 10.0  # The plan's stall is below the default limit, so it would pass without a waiver.
    monkeypatch.setattr(evaluation, "MAX_STALL_SECONDS", limit)
    summary = run_removal_from_two_members(list)
    assert summary.verdict is Verdict.DONE
    assert summary.without > 0
    assert summary.stall_without_backoff > limit


@pytest.mark.slow
def test_waiver_does_not_cover_other_step() -> None:
    def restart_last_member(plan_steps: list[Step]) -> list[Step]:
        return [*plan_steps, steps.DeletePods("ovn-central"), steps.Sleep(120)]

    summary = run_removal_from_two_members(restart_last_member)
    assert summary.verdict is Verdict.UNSAFE
    assert "P1" in {violation.invariant for violation in summary.violations}


def test_waiver_never_covers_kick() -> None:
    kick, restart = steps.Kick(Database.NB, "10.0.0.1"), steps.DeletePod("a", "10.0.0.1")
    assert find_waived_steps([kick, restart, steps.Sleep(1)]) == (2,)
    rolls = [steps.RollNextPod(1, 2), steps.RollNextPod(2, 2, accept_stall=True)]
    assert find_waived_steps([kick, restart, *rolls]) == (4,)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["plan.json", "plan.md"])
def test_plan_with_waiver_passes_only_if_command_line_repeats_it(tmp_path: Path, name: str) -> None:
    path, reports = str(tmp_path / name), tmp_path / "reports"
    request = ("remove", "kube-ovn-control-plane2", "--members", "2", "--backend", "sim", "--accept-stall")
    assert ovnswap("plan", *request, *RELEASES, "-f", path).exit_code == 0
    assert ovnswap("gate", path, *QUICK, "--report", str(reports)).exit_code == 1
    (subject,) = json.loads((reports / "gate.json").read_text())["subjects"]
    assert (subject["waiver"]["accepted"], subject["stories"]) == (False, [])
    assert len(ElementTree.parse(reports / "junit.xml").findall(".//failure")) == 1
    accepted = ovnswap("gate", path, *QUICK, "--accept-stall", "-v")
    assert accepted.exit_code == 0, accepted.output
    verdict = accepted.stdout.splitlines()[0]
    assert "--accept-stall" in verdict
    assert ", ".join(map(str, subject["waiver"]["steps"])) in verdict


@pytest.mark.slow
def test_stall_fails_gate_and_replay_and_rehearsal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "late_clients.py").write_text(LATE_CLIENTS)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    gate = ovnswap("gate", "late_clients:add", "--members", "4", *QUICK, "--runs", "2", "--report", "reports")
    assert (gate.exit_code, "L2" in gate.stdout) == (1, True)
    assert "L2" in ElementTree.parse("reports/junit.xml").find(".//testcase/failure").text
    command = next(line for line in gate.stdout.splitlines() if line.startswith("next: ovnswap replay"))
    replay = ovnswap(*shlex.split(command)[2:])
    assert (replay.exit_code, "L2" in replay.stdout) == (1, True)
    (subject,) = json.loads(Path("reports/gate.json").read_text())["subjects"]
    arguments = shlex.split(subject["stories"][0]["replay"])[1:]
    arguments.remove("--no-faults")
    rehearsal = ovnswap(*arguments, "--faults", "clock", "--jobs", "1", "--runs", "1")
    assert (rehearsal.exit_code, "L2" in rehearsal.stderr) == (1, True)


@pytest.mark.slow
def test_result_names_tested_release_and_compares_whole_stall() -> None:
    (subject,) = built_in_subjects("guarded:remove", (3,))
    result = run_gate(subject, SINGLE_RUN)
    assert (result.verdict, result.tested_releases) == (PASSED, (TODAY.kube_ovn,))
    assert f"Kube-OVN {TODAY.kube_ovn}" in verdict_line(result)

    variant = result.variants[0]
    run = single_run.run(subject.case(variant))
    before = replace(run, stalls=(6.0, 6.0), northd_backoff=0.0)
    after = replace(run, stalls=(6.0, 27.0), northd_backoff=21.0)
    line = format_metrics_line(compute_metrics([("calm", variant, after)]))
    assert all(f" {seconds} s" in line for seconds in (27, 6))
    assert [*list_regressions(after, [before])]
    assert not [*list_regressions(after, [after])]


def test_old_update_strategy_is_named_only_if_untested() -> None:
    assert find_untested_branches(["v1.11.17", "v1.17.6", "master"]) == [
        *("v1.10", "v1.12", "v1.13", "v1.14", "v1.15", "v1.16")
    ]
    assert "before v1.12.0" in describe_tested_releases(["v1.12.0", "master"])
    assert "before v1.12.0" not in describe_tested_releases(["v1.11.17"])
