"""Continuing an interrupted run of a Python procedure. The name in the run record must never be imported."""

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.cluster import DATABASES, health
from harness.errors import ExitCode
from tests.support.operations.operators import Operators

pytestmark = pytest.mark.slow

OLD = "kube-ovn-control-plane2"
PROCEDURE = "site_procedures:remove"
SOURCE = """
import pathlib
from harness import procedures

pathlib.Path("imported").touch()

def remove(view, name, options):
    pathlib.Path("called").touch()
    return procedures.guarded.remove(view, name, options)

add = procedures.guarded.add
"""


@pytest.fixture
def interrupted(operators: Operators, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Operators]:
    """Return a cluster on which the procedure was killed between the two kicks."""
    (tmp_path / "site_procedures.py").write_text(SOURCE, encoding="utf-8")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    operators.killed_at("from sb", "apply", PROCEDURE, OLD, "--yes")
    del sys.modules["site_procedures"]
    Path("imported").unlink()
    Path("called").unlink()
    yield operators
    sys.modules.pop("site_procedures", None)


def member_counts(operators: Operators) -> list[int]:
    return [len(health.member_hosts(operators.lab.view(), database)) for database in DATABASES]


def test_commands_do_not_import_recorded_procedure(interrupted: Operators) -> None:
    assert f"ovnswap resume --procedure {PROCEDURE}" in interrupted.type("status").stdout
    assert interrupted.type("verify").exit_code == ExitCode.FAILED
    (journal,) = interrupted.state.rglob("*.jsonl")
    for command in (("resume",), ("resume", str(journal)), ("abort",), ("abort", "--rollback")):
        result = interrupted.type(*command, "--yes")
        assert result.exit_code == ExitCode.USAGE
        assert f"--procedure {PROCEDURE}" in result.stderr
    assert not Path("imported").exists()
    assert member_counts(interrupted) == [2, 3]


@pytest.mark.parametrize("procedure", [PROCEDURE, "guarded"])
def test_resume_finishes_with_named_procedure(interrupted: Operators, procedure: str) -> None:
    result = interrupted.type("resume", "--procedure", procedure, "--yes")
    assert result.exit_code == ExitCode.OK, result.output
    assert member_counts(interrupted) == [2, 2]
    assert Path("called").exists() == (procedure == PROCEDURE)


def test_resume_rejects_python_procedure_for_different_operation(interrupted: Operators) -> None:
    assert interrupted.type("resume", "--procedure", "site_procedures:add", "--yes").exit_code == ExitCode.USAGE


def test_abort_back_restores_members(interrupted: Operators) -> None:
    result = interrupted.type("abort", "--rollback", "--procedure", PROCEDURE, "--yes")
    assert result.exit_code == ExitCode.OK, result.output
    assert member_counts(interrupted) == [3, 3]
