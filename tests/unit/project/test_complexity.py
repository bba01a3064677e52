"""Tests for the complexity limit in ``make lint``."""

from __future__ import annotations

from pathlib import Path

import pytest

pytest.importorskip("radon", reason="needs the extra dev")

from ci.complexity import MAX_COMPLEXITY, PACKAGES, find_problems


@pytest.mark.parametrize(
    "template",
    [
        "def decide(x):\n    return {}\n",
        "class Step:\n    def decide(self, x):\n        return {}\n",
        "def outer():\n    def decide(x):\n        return {}\n",
    ],
)
@pytest.mark.parametrize("excess", [0, 1])
def test_limit_counts_boolean_operators(tmp_path: Path, template: str, excess: int) -> None:
    source = template.format(" or ".join(["x"] * (MAX_COMPLEXITY + excess)))
    for package in PACKAGES:
        directory = tmp_path / "harness" / package / "nested"
        directory.mkdir(parents=True)
        (directory / "module.py").write_text(source, encoding="utf-8")
    assert len(list(find_problems(tmp_path))) == excess * len(PACKAGES)


def test_missing_package_fails_check(tmp_path: Path) -> None:
    assert len(list(find_problems(tmp_path))) == len(PACKAGES)
