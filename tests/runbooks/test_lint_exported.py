"""Tests for the lint rules that check an exported plan after it was edited."""

import re
from collections import Counter
from contextlib import closing
from dataclasses import replace
from functools import cache

import pytest

from ci.pinned import V1_17_6
from harness.cluster import ClusterView
from harness.cluster.spec import ClusterSpec
from harness.executors import create
from harness.export.markdown import render_runbook
from harness.gate.subject import plan_to_runbook
from harness.procedures import mutations
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import PauseRollout
from harness.runbooks import reader
from harness.runbooks.lint import lint
from harness.runbooks.lint.plan_rules import PLAN_RULES

OLD_NODE, SPARE = "kube-ovn-control-plane3", "kube-ovn-control-plane4"
REQUESTS = {
    "remove": PlanRequest("guarded", "remove", OLD_NODE),
    "add": PlanRequest("guarded", "add", SPARE),
    "replace": PlanRequest("guarded", "replace", OLD_NODE, SPARE),
    "replace one of four": PlanRequest("guarded", "replace", OLD_NODE, "kube-ovn-control-plane5", fewest_restarts=True),
}


@cache
def plan_and_view(verb: str) -> tuple[Plan, ClusterView]:
    with closing(create("sim", ClusterSpec(members=3 + verb.endswith("four"), spares=1, versions=V1_17_6))) as lab:
        view = lab.view()
        return build_plan(REQUESTS[verb], view, lab.files), view


def count_findings(verb: str, mutation: str = "") -> Counter[str]:
    exported, view = plan_and_view(verb)
    exported = replace(exported, exported_steps=exported.steps)
    if mutation:
        keys = [key for key in mutations.list_mutations(exported, view) if key.startswith(mutation)]
        assert keys, mutation
        exported = mutations.unwrap_steps(mutations.apply_mutation(exported, keys[0], view))
    return Counter(finding.rule for finding in lint(plan_to_runbook(exported, view, "plan"), view))


MISTAKES = [
    ("FIRST-MOVED", "remove", "reversed SetEnv(Deployment, ovn-central"),
    ("UNSEEN", "remove", "drop AwaitInOrder()"),
    ("BACKUP-LATE", "remove", "drop Backup(sb)"),
    ("BACKUP-LATE", "add", "other-database Backup(nb)"),
    ("BRAKES", "remove", "drop PauseRollout"),
    ("BRAKES", "remove", "drop SetMinReadySeconds(ovn-central, 30)"),
    ("BRAKES", "replace", "later PauseRollout"),
    ("BRAKES-LEFT", "remove", "drop ResumeRollout"),
    ("BRAKES-LEFT", "remove", "drop SetMinReadySeconds(ovn-central)"),
    ("BRAKES-LEFT", "add", "drop RolloutStatus"),
    ("POD-SKIPPED", "remove", "drop RollNextPod(2"),
    ("POD-SKIPPED", "remove", "at-once RollNextPod(3"),
    ("LEAVER-EARLY", "remove", "drop KeepPodForLast"),
    ("LEAVER-EARLY", "replace one of four", "other-node KeepPodForLast"),
    ("LABEL-OTHER", "remove", "other-node Unlabel"),
    ("LABEL-OTHER", "add", "other-node Label"),
    ("NEWCOMER-LATE", "add", "drop Label"),
    ("NEWCOMER-LATE", "replace one of four", "drop AwaitPodOn"),
    ("NEWCOMER-LATE", "replace", "drop Scale(ovn-central, 4)"),
    ("FILES-OTHER", "replace", "drop ClearFiles"),
    ("LEADERS-APART", "replace one of four", "drop KeepTogether"),
    ("UNCONFIRMED", "remove", "drop ConfirmAddresses"),
    ("UNCONFIRMED", "remove", "one-address-less ConfirmAddresses"),
    ("REMOVE-ORDER", "remove", "drop ScaleIn"),
    ("REMOVE-ORDER", "replace one of four", "later Remove(sb"),
    ("FILES-OTHER", "remove", "drop ClearFiles"),
    ("FILES-OTHER", "remove", "other-node ClearFiles"),
    ("CLIENTS-UNAWAITED", "remove", "drop AwaitClients"),
    ("CLIENTS-UNAWAITED", "remove", "drop RestartOutdated"),
    ("WRITERS-LATE", "replace", "drop SetEnv(Deployment, kube-ovn-controller"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("rule", "verb", "mutation"), MISTAKES)
def test_lint_reports_mutation_of_exported_plan(rule: str, verb: str, mutation: str) -> None:
    assert rule in count_findings(verb, mutation)


@pytest.mark.parametrize("verb", REQUESTS)
def test_unmodified_guarded_plans_have_no_findings(verb: str) -> None:
    assert count_findings(verb) == Counter()


@pytest.mark.parametrize("first_release", [False, True])
def test_lint_reports_section_deleted_from_export(first_release: bool) -> None:
    """Exports from early releases do not record their original list of steps."""
    exported, view = plan_and_view("remove")
    document = render_runbook(exported, exported.forecast(view), view)
    if first_release:
        document = re.sub(r', "steps": \[.*\](?=, "verb")', "", document)
    assert ('"steps":' in document) is not first_release

    def findings(text: str) -> list[tuple[str, str]]:
        runbooks = reader.read_runbook(text.encode(), "plan.md", view)
        return [(finding.rule, finding.seen) for parsed in runbooks for finding in lint(parsed, view)]

    assert findings(document) == []
    first, *sections = re.split(r"(?m)^(?=## )", document)
    index = next(index for index, text in enumerate(sections) if "pause ovn-central" in text)
    remaining_findings = findings("".join([first, *sections[:index], *sections[index + 1 :]]))
    assert any(
        rule == "BRAKES" and message.endswith(PauseRollout("ovn-central").title) for rule, message in remaining_findings
    )


def test_lint_warns_about_edited_repair_plan() -> None:
    exported, view = plan_and_view("remove")
    repair = replace(exported, verb="repair", exported_steps=exported.steps, steps=exported.steps[1:])
    assert [
        finding.rule for finding in lint(plan_to_runbook(repair, view, "plan"), view) if finding.level == "warning"
    ] == ["PLAN-CHANGED"]


def test_every_rule_for_exported_plans_is_tested() -> None:
    assert {rule for rule, _, _ in MISTAKES} | {"PLAN-CHANGED"} >= {rule.id for rule in PLAN_RULES}


def test_unwrap_steps_removes_mutation_that_exported_runbook_cannot_express() -> None:
    exported, view = plan_and_view("remove")
    mutant = mutations.apply_mutation(exported, "unchecked Remove(nb, 172.18.0.5)", view)
    assert mutations.unwrap_steps(mutant) == exported
    assert mutant != exported
