"""Measure the gate's mutation score and record every result in scenarios/mutants.json (``make mutants``).

The arguments are the procedures to measure, such as guarded or guarded:remove. The records of other procedures are
kept. ``RUNS`` sets the gate's run limit for each mutant, and ``JOBS`` the number of worker processes. The exit code is
1 if a procedure scores below the required threshold with a baseline.
"""

import os
import resource
import sys
from dataclasses import replace
from pathlib import Path

from ci import mutant_records
from ci.mutant_records import ALONE, STEP_CODE, WITH_BASELINE, format_score_row, percent
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.gate.corpus_stage import load_corpus
from harness.gate.mutation import scoring
from harness.gate.mutation.mutants import is_step_code_mutation, mutant_clusters
from harness.gate.settings import GateSettings
from harness.gate.subject import Subject, built_in_subjects
from harness.rehearsal.faults.catalogue import FAULTS

ROOT = Path(__file__).parents[1]
RUN_LIMIT = 20


def cpu_seconds() -> float:
    """Return the CPU seconds used by this process and its finished children."""
    used = (resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(usage.ru_utime + usage.ru_stime for usage in used)


def build_settings(jobs: int = 1) -> GateSettings:
    """Return the default settings of ``ovnswap gate``, without the time limit."""
    corpus = load_corpus(ROOT / "scenarios" / "corpus")
    return GateSettings(budget=None, jobs=jobs, profiles=VERSION_PROFILES[:1], corpus=corpus)


def measure(subject: Subject, suffix: str, settings: GateSettings, run_limit: int) -> scoring.MutationScore:
    """Test the mutants for the record of ``subject`` whose label ends with ``suffix``."""
    if suffix != STEP_CODE:
        baseline = subject if suffix == WITH_BASELINE else None
        return scoring.score_plan_mutants(subject, settings, baseline=baseline, run_limit=run_limit)
    results = scoring.evaluate_mutants(mutant_clusters(subject), settings.jobs, is_selected=is_step_code_mutation)
    latest = {result.mutation: result for result in results}
    return scoring.MutationScore(subject.label, len(latest), tuple(latest.values()))


def main(names: list[str]) -> int:
    path, run_limit = ROOT / mutant_records.FILE, int(os.environ.get("RUNS", RUN_LIMIT))
    settings = build_settings(int(os.environ.get("JOBS", os.cpu_count() or 1)))
    records = mutant_records.read(path) if path.exists() else {}
    subjects = [subject for name in names for subject in built_in_subjects(name)]
    for subject in subjects:
        plans = mutant_records.digest_plans(mutant_clusters(subject))
        for suffix in (WITH_BASELINE, ALONE, STEP_CODE):
            cpu_before = cpu_seconds()
            score = measure(subject, suffix, settings, run_limit)
            record = mutant_records.record_from_score(score, cpu_seconds() - cpu_before)
            records[subject.label + suffix] = replace(
                record, plans=plans, versions=settings.profiles[0], default_faults=tuple(FAULTS)
            )
            survivors = ", ".join(record.survivors) or "none"
            print(f"{subject.label}{suffix}: {percent(record):.1f} % killed, survivors: {survivors}", flush=True)
            path.write_text(mutant_records.serialize_records(records), encoding="utf-8")
    for suffix in (WITH_BASELINE, ALONE, STEP_CODE):
        if all(label + suffix in records for label in mutant_records.GUARDED):
            print(f"row for evidence.md, guarded{suffix}: {format_score_row(records, suffix)}")
    scores = [percent(records[subject.label + WITH_BASELINE]) for subject in subjects]
    return 1 if any(score < scoring.MIN_SCORE_PERCENT for score in scores) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
