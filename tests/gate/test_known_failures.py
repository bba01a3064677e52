"""Tests for the gate's corpus stage, which runs a procedure through the scenarios of known failures."""

from dataclasses import replace
from pathlib import Path

import pytest

from harness.errors import BadInput
from harness.gate import corpus_stage
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.gate.engine import run_gate
from harness.gate.result import PASSED
from harness.gate.settings import GateSettings
from harness.gate.subject import built_in_subjects, subjects_from_file
from harness.rehearsal import corpus
from harness.rehearsal.case import PlannedFault
from tests.support.cli import error_of, ovnswap
from tests.support.gate import SINGLE_RUN, exported, upstream
from tests.support.messages import mentions
from tests.support.paths import RUNBOOKS_DIR

DIRECTORY = corpus_stage.find_default_corpus()
assert DIRECTORY is not None
ENTRIES = corpus_stage.load_corpus(DIRECTORY)


def corpus_faults(name: str, entry: str, verb: str = "remove") -> list[str]:
    (subject,) = built_in_subjects(name)
    result = corpus_stage.generate_corpus_cases(subject, corpus_stage.known_scenarios(ENTRIES, verb), VERSION_PROFILES)
    (case,) = [case for variant, case in result if variant.known_failure == entry]
    return [str(fault) for fault in case.planned_faults]


@pytest.mark.slow
def test_known_failure_injects_fault_at_step_recorded_for_each_builtin_procedure() -> None:
    assert corpus_faults("guarded:remove", "disk-full") == ["9:during:disk-full@kube-ovn-control-plane"]
    assert corpus_faults("documented:remove", "disk-full") == ["10:before:disk-full@kube-ovn-control-plane"]


def test_unsurvivable_scenarios_are_excluded() -> None:
    known_names = {
        scenario.name for verb in ("remove", "add") for scenario in corpus_stage.known_scenarios(ENTRIES, verb)
    }
    assert "all-masters-rebooted-at-once" in known_names
    assert "first-address-wiped-while-it-leads" not in known_names, "no procedure survives this scenario"
    unsurvivable = [
        e
        for e in ENTRIES
        if all(set(t.expected_outcomes) & {"stuck", "unsafe"} for r in e.replays for t in r.procedure_replays)
    ]
    assert unsurvivable
    assert not known_names & {entry.name for entry in unsurvivable}


def test_fault_is_mapped_to_step_of_same_type_or_relative_position_in_other_plan() -> None:
    guarded, documented = built_in_subjects("guarded:remove")[0], built_in_subjects("documented:remove")[0]
    plans = [subject.plan(subject.select_clusters(VERSION_PROFILES[:1])[0])[0] for subject in (guarded, documented)]
    guarded_plan, documented_plan = plans
    unlabel_step = next(n for n, step in enumerate(documented_plan.steps, 1) if "Unlabel" in type(step).__name__)
    translated = corpus_stage.translate_fault(
        PlannedFault.parse(f"{unlabel_step}:before:pause@x"), documented_plan, guarded_plan
    )
    assert type(guarded_plan.steps[translated.step - 1]) is type(documented_plan.steps[unlabel_step - 1])
    assert corpus_stage.translate_fault(
        PlannedFault.parse(f"{len(documented_plan.steps)}:after:pause@x"), documented_plan, guarded_plan
    ).step == len(guarded_plan.steps)
    assert corpus_stage.translate_fault(PlannedFault.parse("1:before:pause@x"), documented_plan, guarded_plan).step == 1


def test_translate_fault_keeps_fault_before_first_step() -> None:
    (documented,) = built_in_subjects("documented:remove")
    documented_plan = documented.plan(documented.select_clusters(VERSION_PROFILES[:1])[0])[0]
    later = replace(documented_plan, steps=(*documented_plan.steps[1:], documented_plan.steps[0]))
    assert corpus_stage.translate_fault(PlannedFault.parse("1:before:node-loss@x"), documented_plan, later).step == 1
    assert corpus_stage.translate_fault(PlannedFault.parse("1:after:node-loss@x"), documented_plan, later).step == len(
        later.steps
    )


@pytest.mark.slow
def test_exported_runbook_is_tested_with_known_failures_of_its_procedure() -> None:
    (subject,) = subjects_from_file(exported(), "plan.md")
    result = list(
        corpus_stage.generate_corpus_cases(subject, corpus_stage.known_scenarios(ENTRIES, "remove"), VERSION_PROFILES)
    )
    assert {case.request.procedure for _, case in result} == {"guarded"}
    assert {variant.members for variant, _ in result} == {3}, "the plan was exported for three members"


@pytest.mark.slow
def test_script_runs_only_in_applicable_scenarios() -> None:
    names = ("two-of-five-alive", "chart-puts-node-ips-back", "disk-full")
    known = tuple(corpus.read(DIRECTORY / f"{name}.json") for name in names)
    (script,) = subjects_from_file((RUNBOOKS_DIR / "literal" / "out-of-five.sh").read_bytes(), "out.sh")
    result = run_gate(script, replace(SINGLE_RUN, runs=17, corpus=known))
    (stage,) = [stage for stage in result.stages if stage.name == "corpus"]
    assert stage.is_complete, "the run limit must not hide a scenario"
    assert ([variant.known_failure for variant in result.variants if variant.known_failure], result.verdict) == (
        ["two-of-five-alive"],
        PASSED,
    )


@pytest.mark.slow
def test_refused_plan_counts_as_pass_in_known_failure_scenario() -> None:
    entry = corpus.read(DIRECTORY / "last-member-kicked.json")
    (subject,) = built_in_subjects("guarded:remove")
    result = run_gate(subject, replace(SINGLE_RUN, runs=8, corpus=(entry,)))
    (stage,) = [stage for stage in result.stages if stage.name == "corpus"]
    assert (stage.total_runs, stage.failed_runs, result.verdict) == (1, 0, PASSED)


@pytest.mark.slow
def test_stage_suggests_corpus_option_if_corpus_is_missing() -> None:
    (subject,) = built_in_subjects("guarded:remove", (3,))
    result = run_gate(subject, GateSettings(budget=None, runs=1, max_real_replays=0, profiles=VERSION_PROFILES[:1]))
    (stage,) = [stage for stage in result.stages if stage.name == "corpus"]
    assert stage.total_runs == 0
    assert mentions(stage.description, "--corpus DIR")


def test_missing_or_empty_corpus_directory_is_rejected(tmp_path: Path) -> None:
    errors = [
        error_of(ovnswap("gate", "guarded", "--corpus", str(directory)), BadInput)
        for directory in (tmp_path / "none", tmp_path)
    ]
    with pytest.raises(BadInput) as empty:
        corpus_stage.load_corpus(tmp_path)
    assert mentions(errors[0].seen, "--corpus", tmp_path / "none")
    assert errors[0].seen.replace("/none", "") != empty.value.seen, (
        "missing and empty directories need different errors"
    )
    assert errors[1].seen == empty.value.seen
    assert mentions(empty.value.seen, "--corpus", tmp_path)


def test_scenarios_for_other_cluster_sizes_are_skipped() -> None:
    change = upstream()
    result = list(
        corpus_stage.generate_corpus_cases(change, corpus_stage.known_scenarios(ENTRIES, "remove"), VERSION_PROFILES)
    )
    assert {variant.members for variant, _ in result} == {5}
