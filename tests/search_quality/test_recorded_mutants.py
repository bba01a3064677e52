"""Replay the results in scenarios/mutants.json, to detect changes that make the gate find fewer bugs.

The whole file takes about ten CPU minutes. Set ``OVN_SAMPLE`` to an arbitrary word to run only a sample.
"""

from collections import Counter
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from ci import mutant_records
from ci.mutant_records import ALONE, GUARDED, STEP_CODE, WITH_BASELINE, SubjectRecord, format_score_row, percent
from ci.mutants import build_settings
from harness.cluster import Versions
from harness.gate.mutation import mutants, scoring
from harness.gate.mutation import runs as mutant_runs
from harness.gate.mutation.mutants import MutantCluster, build_mutant_subject, is_step_code_mutation
from harness.gate.mutation.runs import EQUIVALENT, LINT, MONITOR, RUN, SURVIVED, MutantResult
from harness.gate.mutation.scoring import GateVerdict, gate_mutant, limit_settings
from harness.gate.subject import built_in_subjects
from harness.procedures import mutations
from tests.support.default_faults import use_default_faults
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

RECORDS = mutant_records.read(ROOT / mutant_records.FILE)
EVIDENCE = ROOT / "docs" / "explanation" / "evidence.md"


@cache
def clusters_for(label: str) -> tuple[MutantCluster, ...]:
    return mutants.mutant_clusters(built_in_subjects(label)[0])


def recorded_as(suffix: str, *kinds: str) -> list[tuple[str, str]]:
    """Return the procedure and name of each mutant with one of the results ``kinds`` in the records with ``suffix``."""
    return [
        (label, name)
        for label in GUARDED
        for name, recorded in RECORDS[label + suffix].mutants.items()
        if recorded.how in kinds
    ]


def make_id(text: str) -> str:
    return text.replace(" ", "-")


def classify(label: str, suffix: str, name: str) -> str:
    """Gate a mutant as in the measurement, and return its outcome."""
    (subject,), passed = built_in_subjects(label), GateVerdict(Counter())
    mutant = build_mutant_subject(subject, clusters_for(label)[0], name)
    record = RECORDS[label + suffix]
    settings = limit_settings(replace(build_settings(), profiles=(record.versions,)), record.run_limit)
    with use_default_faults(record.default_faults):
        return gate_mutant(mutant, settings, subject if suffix == WITH_BASELINE else None, passed).classify(passed)[0]


@pytest.mark.sampled("mutants with a baseline", 10)
@pytest.mark.parametrize(("label", "name"), recorded_as(WITH_BASELINE, LINT, RUN), ids=make_id)
def test_gate_with_baseline_still_kills_mutant(label: str, name: str) -> None:
    assert classify(label, WITH_BASELINE, name) in (LINT, RUN), "the mutant now survives -> run make mutants"


@pytest.mark.sampled("mutants without a baseline", 20)
@pytest.mark.parametrize(("label", "name"), recorded_as(ALONE, LINT, RUN), ids=make_id)
def test_gate_without_baseline_still_kills_mutant(label: str, name: str) -> None:
    assert classify(label, ALONE, name) in (LINT, RUN), "the mutant now survives -> run make mutants"


@pytest.mark.sampled("mutants", 6)
@pytest.mark.parametrize(("label", "name"), recorded_as(STEP_CODE, RUN, MONITOR), ids=make_id)
def test_recorded_test_run_still_detects_its_mutant(label: str, name: str) -> None:
    default_cluster, recorded = clusters_for(label)[0], RECORDS[label + STEP_CODE].mutants[name]
    base = recorded.base_case(clusters_for(label))
    cluster = next(item for item in clusters_for(label) if item.name == recorded.on)
    mutant = mutants.translate_mutation(name, default_cluster.plan, cluster.plan)
    assert mutant, f"mutant {name} not found for the cluster {recorded.on} -> run make mutants"
    kind, _ = mutant_runs.run_mutant_case(cluster, base, mutant)
    assert kind in (RUN, MONITOR), f"{name} of {label} now survives (previously {recorded.by}) -> run make mutants"


@pytest.mark.sampled("equivalent mutants", 30)
@pytest.mark.parametrize(
    ("label", "name"), recorded_as(ALONE, EQUIVALENT) + recorded_as(STEP_CODE, EQUIVALENT), ids=make_id
)
def test_mutant_recorded_as_equivalent_still_survives_confirmation_runs(label: str, name: str) -> None:
    claim = MutantResult(name, EQUIVALENT, "recorded as equivalent", 0, clusters_for(label)[0].case)
    result = mutant_runs.confirm_equivalence((clusters_for(label), claim))
    assert (result.outcome, result.runs) == (EQUIVALENT, mutant_runs.CONFIRMATION_RUNS), (
        f"{result.reason} -> run make mutants"
    )


def test_every_recorded_equivalence_has_enough_confirmation_runs() -> None:
    runs = [
        recorded.runs
        for record in RECORDS.values()
        for recorded in record.mutants.values()
        if recorded.how == EQUIVALENT
    ]
    assert min(runs) >= mutant_runs.CONFIRMATION_RUNS


@pytest.mark.core
@pytest.mark.parametrize("label", GUARDED)
def test_records_were_measured_on_current_plans(label: str) -> None:
    recorded = {RECORDS[label + suffix].plans for suffix in (ALONE, WITH_BASELINE, STEP_CODE)}
    assert recorded == {mutant_records.digest_plans(clusters_for(label))}, "the plans have changed -> run make mutants"


@pytest.mark.parametrize("label", GUARDED)
def test_records_cover_every_mutation(label: str) -> None:
    default_cluster = clusters_for(label)[0]
    names = set(mutations.list_mutations(default_cluster.plan, default_cluster.view))
    step_code = set(filter(is_step_code_mutation, names))
    for suffix, expected in ((ALONE, names - step_code), (WITH_BASELINE, names - step_code), (STEP_CODE, step_code)):
        record = RECORDS[label + suffix]
        assert set(record.mutants) == expected, "the record is out of date -> run make mutants"
        for name, recorded in record.mutants.items():
            if recorded.how == EQUIVALENT:
                assert recorded.by == scoring.explain_equivalence(default_cluster.plan, name, 3)


@pytest.mark.parametrize("label", GUARDED)
def test_gate_with_baseline_reaches_minimum_mutation_score(label: str) -> None:
    assert percent(RECORDS[label + WITH_BASELINE]) >= scoring.MIN_SCORE_PERCENT


def test_evidence_matches_recorded_scores_and_lists_survivors_with_baseline() -> None:
    evidence = EVIDENCE.read_text(encoding="utf-8")
    for suffix in (ALONE, WITH_BASELINE, STEP_CODE):
        assert format_score_row(RECORDS, suffix) in evidence
    for _, name in recorded_as(WITH_BASELINE, SURVIVED):
        assert name.partition("(")[0] in evidence


def test_record_keeps_its_release_and_faults(tmp_path: Path) -> None:
    record = SubjectRecord("a", 1.0, {}, versions=Versions((1, 30), "v1.14.20", "3.3.5"), default_faults=("crash",))
    path = tmp_path / "mutants.json"
    path.write_text(mutant_records.serialize_records({"a": record}), encoding="utf-8")
    assert mutant_records.read(path) == {"a": record}


def test_records_survive_serialization_round_trip(tmp_path: Path) -> None:
    path = tmp_path / "mutants.json"
    path.write_text(mutant_records.serialize_records(RECORDS), encoding="utf-8")
    assert mutant_records.read(path) == RECORDS
    counts = [item.count(LINT, RUN, MONITOR, EQUIVALENT, SURVIVED) for item in RECORDS.values()]
    assert counts == [len(item.mutants) for item in RECORDS.values()]
    assert isinstance(next(iter(RECORDS.values())), SubjectRecord)
