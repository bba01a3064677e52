"""Check that the mutation score counts a mutant as killed exactly if ``ovnswap gate`` exits with code 1 on it."""

import json
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from ci.mutants import build_settings
from harness.gate.mutation.mutants import build_mutant_subject, mutant_clusters
from harness.gate.mutation.runs import LINT, RUN, SURVIVED
from harness.gate.mutation.scoring import GateVerdict, gate_mutant, limit_settings
from harness.gate.subject import built_in_subjects, subjects_from_file
from harness.procedures import steps
from tests.support.cli import ovnswap

pytestmark = pytest.mark.slow

MODULE = """
import dataclasses
from harness.procedures import guarded, steps

def remove(view, name, options):
    plan = guarded.remove(view, name, options)
    edited = list(plan.steps)
    for step in [step for step in edited if isinstance(step, steps.{step})][:1]:
        edited.remove(step)
    return dataclasses.replace(plan, steps=tuple(edited))
"""
PASSED = GateVerdict(Counter())


@pytest.mark.parametrize(
    ("mutation", "has_baseline", "outcome"),
    [
        ("drop Backup(nb)", False, SURVIVED),
        ("drop Backup(nb)", True, LINT),
        ("drop Remove(nb, 172.18.0.5)", False, RUN),
        ("drop ClearFiles(kube-ovn-control-plane3, 172.18.0.5, /etc/origin/ovn)", False, RUN),
    ],
)
def test_mutant_is_killed_exactly_if_command_fails_on_same_edit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, mutation: str, has_baseline: bool, outcome: str
) -> None:
    (subject,) = built_in_subjects("guarded:remove", (3,))
    mutant = build_mutant_subject(subject, mutant_clusters(subject)[0], mutation)
    verdict = gate_mutant(mutant, limit_settings(build_settings(), 1), subject if has_baseline else None, PASSED)
    assert verdict.classify(PASSED)[0] == outcome

    step = mutation.removeprefix("drop ").partition("(")[0]
    (tmp_path / f"without_{step}.py").write_text(MODULE.format(step=step))
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    options = ["--members", "3", "--runs", "1", "--jobs", "1", "--replays", "0"]
    options += ["--against", "guarded:remove"] if has_baseline else []
    result = ovnswap("gate", f"without_{step}:remove", *options)
    assert result.exit_code == (0 if outcome == SURVIVED else 1), result.stdout


def test_mutation_applies_to_same_step_on_other_cluster() -> None:
    (subject,) = built_in_subjects("guarded:remove")
    mutant = build_mutant_subject(subject, mutant_clusters(subject)[0], "drop Remove(sb, 172.18.0.5)")
    variant = next(variant for variant in subject.select_clusters() if variant.members == 5)
    original, mutated = subject.plan(variant)[0].steps, mutant.plan(variant)[0].steps
    (dropped,) = (step for step in original if step not in mutated)
    assert isinstance(dropped, steps.Remove)
    assert (dropped.database.value, dropped.address) == ("sb", "172.18.0.7")


def test_failure_that_original_shares_does_not_kill_mutant() -> None:
    original = GateVerdict(Counter([(LINT, "STALL"), (RUN, "unsafe: P2")]))
    assert original.classify(original) == (SURVIVED, "")
    assert GateVerdict(original.reasons + Counter([(LINT, "STALL")])).classify(original) == (LINT, "STALL")
    assert GateVerdict(Counter([(RUN, "stuck: P5")])).classify(original) == (RUN, "stuck: P5")


def test_mutant_of_fixed_procedure_is_gated_as_saved_plan() -> None:
    (subject,) = built_in_subjects("documented:add")
    cluster = mutant_clusters(subject)[0]
    mutant = build_mutant_subject(subject, cluster, "drop Scale(ovn-central, 4)")
    verdict = gate_mutant(mutant, replace(limit_settings(build_settings(), 1), strict=True), None, PASSED)
    assert verdict.reasons[LINT, "NO-SCALE"] == 1


def test_mutant_of_export_is_compared_with_exported_steps(tmp_path: Path) -> None:
    path = tmp_path / "plan.md"
    assert ovnswap("plan", "remove", "kube-ovn-control-plane3", "--backend", "sim", "-f", str(path)).exit_code == 0
    (subject,) = subjects_from_file(path.read_bytes(), str(path))
    mutant = build_mutant_subject(subject, mutant_clusters(subject)[0], "drop AwaitInOrder()")
    verdict = gate_mutant(mutant, limit_settings(build_settings(), 1), None, PASSED)
    assert verdict.classify(PASSED) == (LINT, "UNSEEN")


def test_mutants_option_uses_baseline() -> None:
    options = ("--mutants", "--against", "guarded", "--members", "3", "--runs", "1", "--jobs", "1", "-o", "json")
    result = ovnswap("gate", "guarded:remove", *options, "--time-budget", "all")
    (score,) = json.loads(result.stdout)["subjects"]
    assert (result.exit_code, score["against"]) == (0, "guarded:remove")
    assert score["fates"] == [{"mutation": "drop AwaitInOrder()", "how": LINT, "by": "UNSEEN", "runs": 0}]
