"""Limit the cyclomatic complexity of functions in the packages where a mistake can lose data or hide a failure.

Usage: python -m ci.complexity

The count comes from radon. Unlike ruff's count, it includes Boolean operators, conditional expressions and
comprehensions.
"""

import sys
from collections.abc import Iterator
from pathlib import Path

from radon.complexity import add_inner_blocks, cc_visit
from radon.visitors import Function

ROOT = Path(__file__).resolve().parents[1]
PACKAGES = ("procedures", "runner", "operations", "invariants", "rehearsal", "cluster", "executors")
MAX_COMPLEXITY = 20


def find_problems(root: Path) -> Iterator[str]:
    """Yield a message for each function below ``root`` that exceeds the limit, and for each missing package."""
    for package in PACKAGES:
        paths = sorted((root / "harness" / package).rglob("*.py"))
        if not paths:
            yield f"harness/{package}: no Python files found -> update PACKAGES in ci/complexity.py"
        for path in paths:
            blocks = add_inner_blocks(cc_visit(path.read_text(encoding="utf-8")))
            for block in sorted(blocks, key=lambda block: block.lineno):
                if isinstance(block, Function) and block.complexity > MAX_COMPLEXITY:
                    yield (
                        f"{path.relative_to(root)}:{block.lineno}: {block.fullname} has a cyclomatic complexity of "
                        f"{block.complexity} (limit: {MAX_COMPLEXITY}) -> split it along its decisions"
                    )


if __name__ == "__main__":
    sys.exit("\n".join(find_problems(ROOT)) or 0)
