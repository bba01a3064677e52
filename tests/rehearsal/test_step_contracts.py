"""Tests that step contracts have their own IDs, and that old mutant records are converted to them."""

import json
from pathlib import Path

from ci import mutant_records
from harness.invariants import CATALOGUE
from harness.rehearsal.step_contracts import COMPLETION_ID, PRECONDITION_ID
from harness.report.wording import format_violation


def test_ids_of_step_checks_differ_from_invariant_ids() -> None:
    assert not {PRECONDITION_ID, COMPLETION_ID} & {invariant.id for invariant in CATALOGUE}
    assert format_violation(f"{PRECONDITION_ID}: scale it acts although: a pod is missing").endswith(
        f"({PRECONDITION_ID})"
    )


def test_reading_old_records_converts_only_step_contract_ids(tmp_path: Path) -> None:
    kill = {"runs": 3, "on": "usual", "faults": [], "seed": 7}
    mutants = {
        "early": {"monitor": "M1: label a acts although: M2 is pending", **kill},
        "late": {"monitor": "M2: label a is taken for done although: it is not", **kill},
        "void": {"run": "M2: nothing was changed by the fault", **kill},
    }
    path = tmp_path / "mutants.json"
    path.write_text(json.dumps({"format": 1, "subjects": {"guarded:remove": {"cpu": 1.0, "mutants": mutants}}}))
    killed_by = {name: record.by for name, record in mutant_records.read(path)["guarded:remove"].mutants.items()}
    assert killed_by == {
        "early": "C1: label a acts although: M2 is pending",
        "late": "C2: label a is taken for done although: it is not",
        "void": "M2: nothing was changed by the fault",
    }
