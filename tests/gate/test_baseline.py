"""Tests of the comparison with a baseline (``gate --against``)."""

import json
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest

from harness.errors import BadInput
from harness.gate import engine, stage_runner
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.gate.engine import run_gate
from harness.gate.report.github import format_annotations, format_job_summary
from harness.gate.report.json_data import gate_data
from harness.gate.report.junit import format_junit
from harness.gate.report.page import gate_page
from harness.gate.report.text import format_gate_report
from harness.gate.result import FAILED, GateResult
from harness.gate.settings import GateSettings
from harness.gate.subject import Subject, built_in_subjects
from harness.procedures import steps
from harness.report.page import render
from tests.support.cli import ovnswap
from tests.support.gate import SINGLE_RUN
from tests.support.paths import RUNBOOKS_DIR

(GUARDED,) = built_in_subjects("guarded:remove", (3,))
VARIANTS = GUARDED.select_clusters(VERSION_PROFILES[:1])
QUICK = ("--runs", "1", "--jobs", "1", "--replays", "0", "--kube-ovn", "v1.17.6", "--kubernetes", "1.36")


def build_plan_without(kind: type[steps.Step]) -> Subject:
    plan = GUARDED.plan(VARIANTS[0])[0]
    edited = replace(plan, steps=tuple(step for step in plan.steps if not isinstance(step, kind)))
    return Subject("plan.json", "remove", file="plan.json", member_counts=(3,), saved_plan=(edited, ()))


@pytest.mark.slow
def test_dropped_backups_fail_and_appear_in_every_format() -> None:
    result = run_gate(build_plan_without(steps.Backup), SINGLE_RUN, baseline=GUARDED)
    assert (result.verdict, result.failures, result.regressions) == (FAILED, (), ())
    assert {finding.rule for finding in result.errors} == {"BACKUP-LATE"}
    reports = [
        "\n".join(format_gate_report([result], details=False)),
        "\n".join(format_annotations([result])),
        "".join(ElementTree.fromstring(format_junit([result])).itertext()),
        json.dumps(gate_data([result])),
        format_job_summary([result]),
        render(gate_page([result])),
    ]
    assert result.step_changes
    assert all(line in report for report in reports for line in result.step_changes)


@pytest.mark.slow
def test_failing_procedure_inherits_failures_of_its_copy() -> None:
    subject, copy = (build_plan_without(steps.ResumeRollout) for _ in range(2))
    result = run_gate(subject, SINGLE_RUN, baseline=copy)
    assert (bool(result.inherited_failures), result.failures) == (True, ())
    assert (result.regressions, result.step_changes) == ((), ())
    assert result.compared_runs == result.stages[0].total_runs


@pytest.mark.slow
def test_baseline_that_applies_to_no_cluster_is_rejected() -> None:
    (five_members,) = built_in_subjects("guarded:remove", (5,))
    with pytest.raises(BadInput, match=r"plan\.json"):
        run_gate(five_members, SINGLE_RUN, baseline=build_plan_without(steps.Backup))


@pytest.mark.slow
@pytest.mark.parametrize("name", ["replace.zh.md", "helm-add.sh"])
def test_script_differs_from_baseline_only_if_backups_are_dropped(tmp_path: Path, name: str) -> None:
    path = RUNBOOKS_DIR / "operators" / name
    lines = path.read_text(encoding="utf-8").splitlines(keepends=True)
    edited = tmp_path / path.name
    for kept, is_same in ((lines, True), ([line for line in lines if "backup" not in line], False)):
        edited.write_text("".join(kept), encoding="utf-8")
        result = ovnswap("gate", str(edited), "--against", str(path), *QUICK, "-o", "json")
        (subject,) = json.loads(result.stdout)["subjects"]
        assert subject["against"]["comparedRuns"]
        assert (subject["against"]["stepChanges"] == []) is is_same
        assert not (is_same and subject["against"]["worse"])
        errors = {finding["rule"] for finding in subject["findings"] if finding["level"] == "error"}
        assert ("BACKUP-LATE" not in errors) is is_same


@pytest.mark.slow
def test_plan_can_be_compared_with_runbook_and_vice_versa() -> None:
    path = str(RUNBOOKS_DIR / "operators/replace.zh.md")
    for subject, baseline in ((path, "guarded:replace"), ("guarded:replace", path)):
        result = ovnswap("gate", subject, "--against", baseline, *QUICK, "--members", "3", "-o", "json")
        against = json.loads(result.stdout)["subjects"][0]["against"]
        assert (against["comparedRuns"], bool(against["stepChanges"])) == (4, True)


def test_procedures_share_one_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    timeouts = []

    def record_timeout(subject: Subject, settings: GateSettings, *_: object, **__: object) -> GateResult:
        timeouts.append((settings.budget, settings.started_at))
        return stage_runner.StageRunner((), settings, lambda *_: None, 0.0).result(subject, "")

    monkeypatch.setattr(engine, "run_gate", record_timeout)
    ovnswap("gate", "guarded", "--time-budget", "90s")
    assert timeouts == [(90.0, timeouts[0][1])] * 3
    ovnswap("gate", "guarded:add")
    assert timeouts[-1][0] is None
