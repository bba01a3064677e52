"""Replay the results in scenarios/mutants.json, to detect changes that make the gate find fewer bugs.

The whole file takes about twenty CPU minutes. Set ``OVN_SAMPLE`` to an arbitrary word to run only a sample.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path

import pytest

from ci import mutant_records
from ci.mutant_records import DOCUMENTED, GUARDED, SubjectRecord, percent, summarize_documented, summarize_guarded
from harness.addons.gate.mutation import clusters, scoring
from harness.addons.gate.mutation import runs as mutant_runs
from harness.addons.gate.mutation.clusters import MutantCluster
from harness.addons.gate.mutation.runs import EQUIVALENT, LINT, MONITOR, RUN, SURVIVED, MutantResult
from harness.addons.gate.subject import built_in_subjects
from harness.procedures import mutations
from tests.support.paths import ROOT

RECORDS = mutant_records.read(ROOT / mutant_records.FILE)

UNEXPLAINED = "a gap in the gate"
"""The explanation for a surviving mutant that has no entry in :data:`REASONS`. All survivors lower the score."""

_REPEATED_LATER = "harmless in a replacement, whose second half updates ovs-ovn and deletes its pods again"

_RARE_SCHEDULE = "a known gap: it causes a failure only in the rare schedules that pause a member just before the step"

REASONS: tuple[tuple[str, str], ...] = (
    ("drop ListPods", "the step only prints addresses, which the simulated operator knows but a person may not"),
    ("later SetEnv(DaemonSet, ovs-ovn", _REPEATED_LATER),
    ("drop DeletePods(ovs)", _REPEATED_LATER),
    ("twice RemoveDirectory(", "harmless: the repeated step finds nothing to remove"),
    ("unchecked KeepPodForLast(", _RARE_SCHEDULE),
    ("leader-only KeepPodForLast(", _RARE_SCHEDULE),
    (
        "unchecked ScaleIn(ovn-central, 3)",
        "harmless: the previous step confirmed that the old node's pod is NotReady, so it is deleted first",
    ),
    ("unawaited KeepTogether(", _RARE_SCHEDULE),
    ("unawaited CheckStatus(", _RARE_SCHEDULE),
    (
        "reversed SetEnv(",
        "harmless: clients try the addresses in random order (ovsdb-client(1), ovn-nbctl(8))",
    ),
)
"""Pairs of a mutation prefix and the reason why such mutants survive. The first match applies."""


def survival_reason(mutation: str) -> str:
    """Return the reason why a mutant survives, or :data:`UNEXPLAINED` if none is documented."""
    return next((reason for prefix, reason in REASONS if mutation.startswith(prefix)), UNEXPLAINED)


@cache
def clusters_for(label: str) -> tuple[MutantCluster, ...]:
    return clusters.mutant_clusters(built_in_subjects(label)[0])


def recorded_as(*kinds: str) -> list[tuple[str, str]]:
    """Return the subject and name of each mutant whose recorded result is one of the arguments."""
    return [
        (label, name)
        for label, record in RECORDS.items()
        for name, recorded in record.mutants.items()
        if recorded.how in kinds
    ]


@pytest.mark.sampled("mutants", 6)
@pytest.mark.parametrize(("label", "name"), recorded_as(RUN, MONITOR), ids=lambda text: text.replace(" ", "-"))
def test_recorded_test_run_still_detects_its_mutant(label: str, name: str) -> None:
    default_cluster, recorded = clusters_for(label)[0], RECORDS[label].mutants[name]
    base = recorded.base_case(clusters_for(label))
    cluster = next(item for item in clusters_for(label) if item.name == recorded.on)
    mutant = clusters.translate_mutation(name, default_cluster.plan, cluster.plan)
    assert mutant, f"mutant {name} not found for the cluster {recorded.on} -> run make mutants"
    kind, _ = mutant_runs.run_mutant_case(cluster, base, mutant)
    assert kind in (RUN, MONITOR), f"{name} of {label} now survives (previously {recorded.by}) -> run make mutants"


@pytest.mark.sampled("equivalent mutants", 30)
@pytest.mark.parametrize(("label", "name"), recorded_as(EQUIVALENT), ids=lambda text: text.replace(" ", "-"))
def test_mutant_recorded_as_equivalent_still_survives_confirmation_runs(label: str, name: str) -> None:
    recorded = RECORDS[label].mutants[name]
    claim = MutantResult(name, EQUIVALENT, recorded.by, 0, clusters_for(label)[0].case)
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


def test_every_surviving_mutant_has_documented_reason() -> None:
    survivors = [(label, name) for label, record in RECORDS.items() for name in record.survivors]
    assert [item for item in survivors if survival_reason(item[1]) == UNEXPLAINED] == []
    assert survival_reason("drop Remove(nb, 172.18.0.5)") == UNEXPLAINED


@pytest.mark.parametrize("label", RECORDS)
def test_mutant_record_is_complete_and_agrees_with_static_analysis(label: str) -> None:
    default_cluster, record = clusters_for(label)[0], RECORDS[label]
    all_mutations = list(mutations.list_mutations(default_cluster.plan, default_cluster.view))
    assert sorted(all_mutations) == sorted(record.mutants), "the record is out of date -> run make mutants"
    for name in all_mutations:
        result, recorded = scoring.evaluate_without_running(default_cluster, name), record.mutants[name]
        if result is None:
            assert recorded.how in (RUN, MONITOR, SURVIVED) or name.startswith("twice "), name
        elif result.outcome == EQUIVALENT and recorded.how in (RUN, MONITOR):
            assert recorded.runs <= mutant_runs.CONFIRMATION_RUNS, (
                f"{name} is classified as equivalent, but was killed after its confirmation runs"
            )
        else:
            assert (result.outcome, result.reason) == (recorded.how, recorded.by), name


def test_guarded_procedures_reach_minimum_mutation_score() -> None:
    assert set(GUARDED) | set(DOCUMENTED) <= set(RECORDS)
    for label in GUARDED:
        assert percent(RECORDS[label]) >= scoring.MIN_SCORE_PERCENT
    assert all(
        recorded.by for record in RECORDS.values() for recorded in record.mutants.values() if recorded.how != SURVIVED
    )


def test_readme_matches_recorded_scores() -> None:
    verified = (ROOT / "docs" / "explanation" / "evidence.md").read_text(encoding="utf-8")
    assert summarize_guarded(RECORDS) in verified
    assert summarize_documented(RECORDS) in verified


def test_records_survive_serialization_round_trip(tmp_path: Path) -> None:
    path = tmp_path / "mutants.json"
    path.write_text(mutant_records.serialize_records(RECORDS), encoding="utf-8")
    assert mutant_records.read(path) == RECORDS
    counts = [item.count(LINT, RUN, MONITOR, EQUIVALENT, SURVIVED) for item in RECORDS.values()]
    assert counts == [len(item.mutants) for item in RECORDS.values()]
    assert isinstance(next(iter(RECORDS.values())), SubjectRecord)
