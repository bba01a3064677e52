"""Tests for the complexity limit in ``make lint``."""

import importlib
from pathlib import Path

import pytest


@pytest.fixture
def complexity():
    """Import the check only if a test runs, because environments without the extra dev also collect this module."""
    pytest.importorskip("radon", reason="needs the extra dev")
    return importlib.import_module("ci.complexity")


@pytest.mark.parametrize(
    "template",
    [
        "def decide(x):\n    return {}\n",
        "class Step:\n    def decide(self, x):\n        return {}\n",
        "def outer():\n    def decide(x):\n        return {}\n",
    ],
)
@pytest.mark.parametrize("excess", [0, 1])
def test_limit_counts_boolean_operators(complexity, tmp_path: Path, template: str, excess: int) -> None:
    source = template.format(" or ".join(["x"] * (complexity.MAX_COMPLEXITY + excess)))
    for package in complexity.PACKAGES:
        directory = tmp_path / "harness" / package / "nested"
        directory.mkdir(parents=True)
        (directory / "module.py").write_text(source, encoding="utf-8")
    assert len(list(complexity.find_problems(tmp_path))) == excess * len(complexity.PACKAGES)


def test_missing_package_fails_check(complexity, tmp_path: Path) -> None:
    assert len(list(complexity.find_problems(tmp_path))) == len(complexity.PACKAGES)
