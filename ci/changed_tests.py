"""Print the changed test files, most recent change first. Run as ``python -m ci.changed_tests``.

The base of the comparison is the first of these commits that exists:

1. The commit in ``OVN_BASE``.
2. The commit at which ``HEAD`` branched from ``origin/main`` or ``main``, unless that is ``HEAD`` itself.
3. The last release in ``tests/support/releases.py``.

Uncommitted changes always count. Without a base they are the only changes, and without Git there are none.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

from tests.support.releases import RELEASES

VARIABLE = "OVN_BASE"
MAIN_BRANCHES = ("origin/main", "main")
TEST_FILE = re.compile(r"(tests|scenarios)/(.+/)?test_[^/]+\.py")


def run_git(root: Path, *arguments: str) -> str:
    return subprocess.run(["git", "-C", root, *arguments], stdout=subprocess.PIPE, text=True, check=True).stdout


def query_git(root: Path, *arguments: str) -> str | None:
    """Return the output of a Git command, or None if the command fails or Git is not installed."""
    try:
        process = subprocess.run(["git", "-C", root, *arguments], capture_output=True, text=True, check=False)
    except FileNotFoundError:
        return None
    return process.stdout.strip() if process.returncode == 0 else None


def resolve_commit(root: Path, name: str) -> str | None:
    return query_git(root, "rev-parse", "--verify", "--end-of-options", f"{name}^{{commit}}")


def has_history(root: Path) -> bool:
    """Check that ``root`` is itself a repository with a commit. An unpacked archive can lie in another repository."""
    return query_git(root, "rev-parse", "--show-prefix") == "" and resolve_commit(root, "HEAD") is not None


def choose_base(root: Path, last_release: str) -> tuple[str, str]:
    """Return the default base commit and its description."""
    for branch in MAIN_BRANCHES:
        branch_point = query_git(root, "merge-base", "HEAD", branch)
        if branch_point is not None and branch_point != resolve_commit(root, "HEAD"):
            return branch_point, f"the branch point from {branch}"
    if resolve_commit(root, last_release) is not None:
        return last_release, f"the last release, {last_release}"
    return "HEAD", "HEAD, because this clone does not have the last release"


def list_changed_tests(root: Path, base: str) -> list[str]:
    """Return the existing test files that differ from ``base``, most recent change first. A move is not a change."""

    def list_names(command: str, *arguments: str) -> list[str]:
        return run_git(root, command, "-z", *arguments).split("\0")

    untracked = list_names("ls-files", "--others", "--exclude-standard")
    uncommitted = list_names("diff", "--name-only", "HEAD", "--")
    committed = list_names("log", "--name-only", "--format=", f"{base}..HEAD", "--")
    # The log omits the changes of merge commits, and includes changes that were reverted later.
    different = list_names("diff", "--name-only", "--find-renames=100%", "--diff-filter=r", base, "--")
    changed = {*untracked, *different}
    by_recency = dict.fromkeys([*untracked, *uncommitted, *committed, *different])
    return [name for name in by_recency if name in changed and TEST_FILE.fullmatch(name) and (root / name).is_file()]


def main(root: Path, last_release: str) -> None:
    if requested := os.environ.get(VARIABLE):
        if not has_history(root) or resolve_commit(root, requested) is None:
            sys.exit(f"commit {requested} not found -> fetch it, or unset {VARIABLE}")
        base, description = requested, f"{VARIABLE}={requested}"
    elif has_history(root):
        base, description = choose_base(root, last_release)
    else:
        print("no Git history found, so no test file counts as changed", file=sys.stderr)
        return
    names = list_changed_tests(root, base)
    print(f"changed test files: {len(names)} since {description}", file=sys.stderr)
    for name in names:
        print(name)


if __name__ == "__main__":
    main(Path.cwd(), RELEASES[-1])
