"""Rewrite the generated pages, transcripts and tables, and name the outdated slow records (``make regenerate``).

The exit code is 1 if a generator fails. An outdated record does not affect it.
"""

import json
import os
import subprocess
import sys
from collections.abc import Collection, Iterator
from pathlib import Path

from ci import judge_page, mutant_records
from ci.pinned import FAULTS_OF_0_6, parse_versions
from ci.release_statements import STATEMENTS, update_statement
from harness.cluster import Versions
from harness.cluster.spec import TODAY
from harness.gate.mutation.mutants import mutant_clusters
from harness.gate.subject import built_in_subjects
from harness.rehearsal.faults.catalogue import FAULTS

ROOT = Path(__file__).parents[1]
REWRITING_TESTS = (
    "tests/repository/test_doc_tables.py",
    "tests/procedures/test_decisions.py::test_decisions_match_golden_table",
    "tests/procedures/test_documented.py::test_documented_plan_matches_golden_file",
    "tests/procedures/test_guarded.py::test_guarded_plan_matches_golden_file",
    "tests/rehearsal/test_recovery_comparison.py::test_evidence_table_matches_rehearsed_recoveries",
    "tests/operations/test_command_snapshots.py",
    "tests/repository/test_doc_examples.py::test_console_examples_print_documented_output[docs/quickstart.md]",
    "tests/repository/test_doc_examples.py::test_console_examples_print_documented_output[docs/tutorial.md]",
)
"""The tests that write their expected output if OVN_REWRITE is 1."""
_GENERATORS = {
    "table of single faults": ("ci.judge_page",),
    "README of the corpus": ("ci.track_record",),
    "diagram": ("ci.picture",),
    "tables, transcripts, quickstart and tutorial": ("pytest", "-q", *REWRITING_TESTS),
}


def compare_with_defaults(versions: Versions, faults: Collection[str]) -> Iterator[str]:
    """Yield each difference between the inputs of a record and the current defaults."""
    for option, default in TODAY.options().items():
        recorded = versions.options()[option]
        if recorded != default:
            yield f"measured with {option} {recorded} instead of {default}"
    if missing := [name for name in FAULTS if name not in faults]:
        yield f"measured without {', '.join(missing)}"


def _check_single_faults() -> Iterator[str]:
    for row in json.loads(judge_page.RESULTS_FILE.read_text(encoding="utf-8"))["rows"]:
        yield from compare_with_defaults(parse_versions(row["versions"]), row.get("defaultFaults", FAULTS_OF_0_6))
        if judge_page.repeat_stored_runs(row) != (row["undisturbed"], row["sample"]):
            yield "its stored runs have other results now, so the tests fail"


def _check_mutants() -> Iterator[str]:
    records = mutant_records.read(ROOT / mutant_records.FILE)
    for label in mutant_records.GUARDED:
        record, (subject,) = records[label], built_in_subjects(label)
        yield from compare_with_defaults(record.versions, record.default_faults)
        if record.plans != mutant_records.digest_plans(mutant_clusters(subject)):
            yield "the plans have changed, so the tests fail"


def _report_slow_records() -> None:
    for name, check, command in (
        ("scenarios/judged.json", _check_single_faults, "make judge-page RUNS=300 NODES=3"),
        ("scenarios/mutants.json", _check_mutants, "make mutants"),
    ):
        if reasons := dict.fromkeys(check()):
            print(f"outdated: {name} ({'; '.join(reasons)}) -> run {command}")
        else:
            print(f"up to date: {name}")


def main() -> int:
    for name, template in STATEMENTS:
        path = ROOT / name
        text = path.read_text(encoding="utf-8")
        if (updated := update_statement(text, template)) != text:
            path.write_text(updated, encoding="utf-8")
    failed = []
    environment = os.environ | {"OVN_REWRITE": "1", "OVN_SAMPLE": "all"}
    for name, arguments in _GENERATORS.items():
        print(f"== {name}", flush=True)
        command = [sys.executable, "-m", *arguments]
        result = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            print(result.stdout + result.stderr)
            failed.append(name)
    print("== slow records", flush=True)
    _report_slow_records()
    for name in failed:
        print(f"failed: {name}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
