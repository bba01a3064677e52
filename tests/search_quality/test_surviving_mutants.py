"""Check the README that classifies the mutants that survive the gate without a baseline."""

import re
from collections import Counter
from dataclasses import replace
from fnmatch import fnmatchcase

import pytest

from ci import mutant_records
from ci.pinned import V1_16_2
from harness.gate.mutation.mutants import build_mutant_subject, mutant_clusters
from harness.gate.subject import Subject, built_in_subjects
from harness.rehearsal import single_run
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

RECORDS = mutant_records.read(ROOT / mutant_records.FILE)
SURVIVORS = [(label, mutation) for label in mutant_records.GUARDED for mutation in RECORDS[label].survivors]
PAGE = (ROOT / "tests/search_quality/README.md").read_text(encoding="utf-8")
ROWS = [line.split(" | ") for line in PAGE.splitlines() if line.startswith("| `")]


def select_survivors(row: list[str]) -> list[tuple[str, str]]:
    patterns, labels = re.findall("`(.*?)`", row[0]), [f"guarded:{verb}" for verb in row[1].split(", ")]
    return [
        (label, mutation)
        for label, mutation in SURVIVORS
        if label in labels and any(fnmatchcase(mutation, pattern) for pattern in patterns)
    ]


def test_every_survivor_is_in_exactly_one_row() -> None:
    assert Counter(survivor for row in ROWS for survivor in select_survivors(row)) == Counter(SURVIVORS)
    assert [len(select_survivors(row)) for row in ROWS] == [int(row[2]) for row in ROWS]


def has_failed_on_old_release(subject: Subject) -> bool:
    versions = replace(V1_16_2, kube_ovn="v1.11.17", ovs="2.17.10")
    return single_run.run(subject.case(subject.select_clusters([versions])[0])).has_failed


@pytest.mark.parametrize("label", mutant_records.GUARDED)
def test_old_release_exposes_mutants_that_do_not_restart_clients(label: str) -> None:
    (subject,) = built_in_subjects(label)
    (row,) = (row for row in ROWS if "**(run)**" in row[3])
    cluster = mutant_clusters(subject)[0]
    mutants = [build_mutant_subject(subject, cluster, name) for owner, name in select_survivors(row) if owner == label]
    assert [has_failed_on_old_release(tested) for tested in (subject, *mutants)] == [False, True, True]
