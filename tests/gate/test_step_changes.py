"""Tests of the comparison between the steps of a procedure and those of its baseline."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from harness.cluster import CENTRAL, Database
from harness.gate.baselines.step_changes import StepChanges, compare_steps
from harness.gate.cluster_matrix import DEFAULT_SPEC
from harness.gate.subject import Subject, built_in_subjects, subjects_from_file
from harness.procedures import steps
from harness.procedures.steps import Step
from harness.runbooks.lint import ERROR, WARNING

Edit = Callable[[list[Step]], list[Step]]
(GUARDED,) = built_in_subjects("guarded:remove")
VARIANT = GUARDED.select_clusters()[0]


def build_subject(edit: Edit, procedure: str = "guarded") -> Subject:
    """Return a saved removal plan whose steps were changed by ``edit``."""
    (original,) = built_in_subjects(f"{procedure}:remove")
    plan = original.plan(VARIANT)[0]
    edited = replace(plan, steps=tuple(edit(list(plan.steps))))
    return Subject("plan.json", "remove", file="plan.json", saved_plan=(edited, ()))


def drop(kind: type[Step]) -> Edit:
    return lambda plan_steps: [step for step in plan_steps if not isinstance(step, kind)]


def back_up_last(plan_steps: list[Step]) -> list[Step]:
    return sorted(plan_steps, key=lambda step: isinstance(step, steps.Backup))


def scale_unchecked(plan_steps: list[Step]) -> list[Step]:
    return [steps.Scale(CENTRAL, 2) if isinstance(step, steps.ScaleIn) else step for step in plan_steps]


def list_errors(changes: StepChanges) -> list[str]:
    return [finding.rule for finding in changes.findings if finding.level == ERROR]


def test_copy_has_no_changes() -> None:
    assert compare_steps(build_subject(list), GUARDED, VARIANT) == StepChanges()


def test_dropped_backups_are_errors() -> None:
    changes = compare_steps(build_subject(drop(steps.Backup)), GUARDED, VARIANT)
    assert list_errors(changes) == ["BACKUP-LATE", "BACKUP-LATE"]
    assert changes.lines == ("- baseline step 2: back up nb", "- baseline step 3: back up sb")


@pytest.mark.parametrize(
    ("edit", "rule"),
    [
        (drop(steps.PauseRollout), "BRAKES"),
        (drop(steps.ConfirmEnd), "UNCONFIRMED"),
        (back_up_last, "BACKUP-LATE"),
        (scale_unchecked, "REMOVE-ORDER"),
    ],
)
def test_regression_is_error_but_its_revert_has_no_findings(edit: Edit, rule: str) -> None:
    edited = build_subject(edit)
    regression = compare_steps(edited, GUARDED, VARIANT)
    assert set(list_errors(regression)) == {rule}
    revert = compare_steps(GUARDED, edited, VARIANT)
    assert revert.lines
    assert revert.findings == ()


def test_added_check_is_listed_without_finding() -> None:
    checked = build_subject(lambda plan_steps: [*plan_steps[:3], steps.CheckStatus(Database.NB), *plan_steps[3:]])
    changes = compare_steps(checked, GUARDED, VARIANT)
    assert [line[:9] for line in changes.lines] == ["+ step 4:"]
    assert changes.findings == ()
    assert [finding.rule for finding in compare_steps(GUARDED, checked, VARIANT).findings] == ["PLAN-CHANGED"]


@pytest.mark.parametrize("restored", [steps.ConfirmEnd, steps.Backup])
def test_added_change_is_error_even_if_guarded_step_is_restored(restored: type[Step]) -> None:
    unlabel = steps.Unlabel(DEFAULT_SPEC.node_names()[0], DEFAULT_SPEC.label[0])
    candidate = build_subject(lambda plan_steps: [*plan_steps, unlabel])
    assert list_errors(compare_steps(candidate, build_subject(drop(restored)), VARIANT)) == ["LABEL-OTHER"]


@pytest.mark.slow
@pytest.mark.parametrize("members", [3, 4])
@pytest.mark.parametrize("verb", ["remove", "add", "replace"])
def test_guarded_improves_on_documented(verb: str, members: int) -> None:
    (guarded,), (documented,) = (built_in_subjects(f"{name}:{verb}", (members,)) for name in ("guarded", "documented"))
    variant = guarded.select_clusters()[0]
    changes = compare_steps(guarded, documented, variant)
    assert changes.lines
    assert changes.findings == ()
    assert "BACKUP-LATE" in list_errors(compare_steps(documented, guarded, variant))


def test_fix_of_lint_error_has_no_findings() -> None:
    def kick_only_nb(plan_steps: list[Step]) -> list[Step]:
        return [step for step in plan_steps if getattr(step, "database", None) is not Database.SB]

    changes = compare_steps(build_subject(list, "documented"), build_subject(kick_only_nb, "documented"), VARIANT)
    assert (len(changes.lines), changes.findings) == (3, ())


def test_runbook_finding_points_to_source_line() -> None:
    backups = b"kubectl ko nb backup\nkubectl ko sb backup\n"
    commands = (
        b"kubectl ko nb status\nkubectl label node kube-ovn-control-plane3 kube-ovn/role-\n"
        b"kubectl scale deployment -n kube-system ovn-central --replicas=2\n"
    )
    (baseline,) = subjects_from_file(b"#!/bin/bash\n" + backups + commands, "old.sh")
    (candidate,) = subjects_from_file(b"#!/bin/bash\n\n\n\n" + commands, "new.sh")
    changes = compare_steps(candidate, baseline, candidate.select_clusters()[0])
    assert {(finding.rule, finding.file, finding.line) for finding in changes.findings} == {
        ("BACKUP-LATE", "new.sh", 5)
    }


def test_program_has_no_steps_to_compare() -> None:
    assert compare_steps(GUARDED, Subject.program("a.py", b"", DEFAULT_SPEC, ()), VARIANT) == StepChanges()


def change_arguments(kind: type[Step], **arguments: Any) -> Edit:
    """Return an edit that changes the first step of the class ``kind``."""

    def edit(plan_steps: list[Step]) -> list[Step]:
        index = next(index for index, step in enumerate(plan_steps) if isinstance(step, kind))
        return [*plan_steps[:index], replace(plan_steps[index], **arguments), *plan_steps[index + 1 :]]

    return edit


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edit", "arguments", "errors"),
    [
        (change_arguments(steps.RestartOutdated, at_once=5), "at_once: 1 -> 5", []),
        (change_arguments(steps.SetMinReadySeconds, seconds=45), "seconds: 30 -> 45", []),
        (change_arguments(steps.SetMinReadySeconds, seconds=5), "seconds: 30 -> 5", ["BRAKES"]),
        (change_arguments(steps.AwaitInOrder, down=("172.18.0.5",)), "down: none -> 172.18.0.5", ["UNSEEN"]),
        (change_arguments(steps.ScaleIn, replicas=1), "replicas: 2 -> 1", ["REMOVE-ORDER"]),
    ],
)
def test_changed_argument_is_one_edit_and_its_revert_has_no_findings(
    edit: Edit, arguments: str, errors: list[str]
) -> None:
    changes = compare_steps(build_subject(edit), GUARDED, VARIANT)
    (line,) = changes.lines
    assert arguments in line
    assert [finding.rule for finding in changes.findings] == list_errors(changes) == errors
    assert all(arguments in finding.seen for finding in changes.findings)
    assert compare_steps(GUARDED, build_subject(edit), VARIANT).findings == ()


def test_step_for_other_target_is_not_same_step() -> None:
    changes = compare_steps(build_subject(change_arguments(steps.RestartOutdated, workload="other")), GUARDED, VARIANT)
    assert sorted(line[0] for line in changes.lines) == ["+", "-"]
    assert set(list_errors(changes)) == {"CLIENTS-UNAWAITED"}


def test_unrelated_label_and_dropped_second_backup_are_not_errors() -> None:
    label = steps.Label(DEFAULT_SPEC.node_names()[0], "example.org/rack", "7")
    assert list_errors(compare_steps(build_subject(lambda plan_steps: [*plan_steps, label]), GUARDED, VARIANT)) == []
    baseline = build_subject(lambda plan_steps: [*plan_steps, steps.Backup(Database.NB)])
    assert compare_steps(GUARDED, baseline, VARIANT).findings == ()


@pytest.mark.parametrize(
    ("edit", "missing"),
    [
        (list, []),
        (lambda plan_steps: [plan_steps[0], *plan_steps[2:]], ["nb"]),
        (lambda plan_steps: [*plan_steps[:2], plan_steps[1], *plan_steps[3:]], ["sb"]),
        (back_up_last, ["nb", "sb"]),
    ],
)
def test_missing_backup_is_warning_without_baseline(edit: Edit, missing: list[str]) -> None:
    findings = [finding for finding in build_subject(edit).findings(VARIANT) if finding.rule == "NO-BACKUP"]
    assert [name for finding in findings for name in ("nb", "sb") if name in finding.seen.split()] == missing
    assert all(finding.level == WARNING for finding in findings)


def test_scale_is_attributed_to_new_node_only_if_it_scales_up() -> None:
    (guarded,) = built_in_subjects("guarded:replace")
    variant = next(variant for variant in guarded.select_clusters() if variant.members == 3)
    plan = guarded.plan(variant)[0]

    def list_rules(edit: Edit) -> set[str]:
        edited = replace(plan, steps=tuple(edit(list(plan.steps))))
        subject = Subject("plan.json", "replace", file="plan.json", saved_plan=(edited, ()))
        return set(list_errors(compare_steps(subject, guarded, variant)))

    unchecked = {steps.ScaleIn(CENTRAL, 3): steps.Scale(CENTRAL, 3)}
    assert list_rules(lambda plan_steps: [unchecked.get(step, step) for step in plan_steps]) == {"REMOVE-ORDER"}
    scale_up = steps.Scale(CENTRAL, 4)
    assert list_rules(lambda plan_steps: [step for step in plan_steps if step != scale_up]) == {"NEWCOMER-LATE"}
