"""Tests for the check of renaming imports in ``make lint``."""

from pathlib import Path

import pytest

from ci import import_names


@pytest.mark.parametrize(
    "source",
    [
        "from gate import engine as judge",
        "from gate import engine as gate_engine",
        "import socket as sockets",
        "def run():\n    from gate import engine as judge",
        "from gate import engine as judge\nengine = judge.create()",
    ],
)
def test_check_rejects_needless_or_obscure_alias(source: str) -> None:
    assert len(list(import_names.find_renamings(source))) == 1


@pytest.mark.parametrize(
    "source",
    [
        "from gate import engine",
        "from gate import engine as engine",
        "from hypothesis import strategies as st",
        "from gate import engine as gate_engine\ndef run(engine): ...",
        "from gate import engine as gate_engine\nfrom lab import engine",
        "from bench import compile as bench_compile",
        "from executors import create as create_cluster\n__all__ = ['create_cluster']",
    ],
)
def test_check_accepts_convention_collision_and_export(source: str) -> None:
    assert not list(import_names.find_renamings(source))


def test_check_reports_file_and_missing_directories(tmp_path: Path) -> None:
    (tmp_path / "harness").mkdir()
    (tmp_path / "harness" / "plan.py").write_text("\nimport json as data\n")
    first, *others = import_names.find_problems(tmp_path)
    assert first.startswith("harness/plan.py:2: json is imported as data")
    assert len(others) == len(import_names.DIRECTORIES) - 1
