"""Tests for ``ci/changed_tests.py``, on small Git repositories."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from ci import changed_tests

pytestmark = pytest.mark.skipif(shutil.which("git") is None, reason="needs git")

OLD, FIRST, SECOND = "tests/test_old.py", "tests/cli/test_first.py", "scenarios/test_second.py"


def git(root: Path, *arguments: str) -> str:
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.invalid"]
    return subprocess.check_output(["git", "-C", root, *identity, *arguments], text=True).strip()


def edit(root: Path, name: str) -> None:
    (root / name).parent.mkdir(parents=True, exist_ok=True)
    with (root / name).open("a", encoding="utf-8") as file:
        file.write(f"# {name}\n")


def commit(root: Path, *names: str) -> None:
    for name in names:
        edit(root, name)
    git(root, "add", "--all")
    git(root, "commit", "-qm", "Edit files")


@pytest.fixture
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Create the branch main, with the tag ``release`` and two later commits."""
    for variable in ("OVN_BASE", *(name for name in os.environ if name.startswith("GIT_"))):
        monkeypatch.delenv(variable, raising=False)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    root = tmp_path / "repository"
    root.mkdir()
    git(root, "init", "-qb", "main")
    commit(root, OLD)
    git(root, "tag", "release")
    commit(root, FIRST, "tests/support/helper.py", "examples/test_example.py")
    commit(root, SECOND)
    return root


def find_changes(root: Path, capsys: pytest.CaptureFixture[str]) -> list[str]:
    changed_tests.main(root, "release")
    return capsys.readouterr().out.splitlines()


def test_fresh_clone_of_main_lists_test_files_since_release_newest_first(repository: Path, capsys) -> None:
    git(repository.parent, "clone", "-q", str(repository), "clone")
    assert find_changes(repository.parent / "clone", capsys) == [SECOND, FIRST]


def test_branch_lists_only_its_own_changes(repository: Path, capsys) -> None:
    git(repository, "checkout", "-qb", "feature")
    commit(repository, OLD)
    assert find_changes(repository, capsys) == [OLD]


def test_uncommitted_and_untracked_files_come_first(repository: Path, capsys) -> None:
    edit(repository, FIRST)
    edit(repository, "tests/test_new.py")
    assert find_changes(repository, capsys) == ["tests/test_new.py", FIRST, SECOND]


def test_deleted_and_reverted_files_are_not_listed(repository: Path, capsys) -> None:
    commit(repository, OLD)
    git(repository, "revert", "--no-edit", "HEAD")
    assert find_changes(repository, capsys) == [SECOND, FIRST]
    (repository / OLD).unlink()
    assert find_changes(repository, capsys) == [SECOND, FIRST]


def test_moved_file_is_listed_only_if_it_was_also_edited(repository: Path, capsys) -> None:
    moved = "tests/cli/test_moved.py"
    git(repository, "mv", OLD, moved)
    commit(repository)
    assert find_changes(repository, capsys) == [SECOND, FIRST]
    commit(repository, moved)
    assert find_changes(repository, capsys) == [moved, SECOND, FIRST]


def test_variable_overrides_base(repository: Path, capsys, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OVN_BASE", "HEAD~1")
    assert find_changes(repository, capsys) == [SECOND]


@pytest.mark.parametrize("base", ["unknown", "--all"])
def test_invalid_base_is_error(repository: Path, capsys, monkeypatch: pytest.MonkeyPatch, base: str) -> None:
    monkeypatch.setenv("OVN_BASE", base)
    with pytest.raises(SystemExit, match=base):
        find_changes(repository, capsys)


def test_shallow_clone_lists_only_uncommitted_changes(repository: Path, capsys) -> None:
    git(repository.parent, "clone", "-q", "--depth=1", repository.as_uri(), "clone")
    edit(repository.parent / "clone", OLD)
    assert find_changes(repository.parent / "clone", capsys) == [OLD]


def test_archive_inside_another_repository_has_no_changes(repository: Path, capsys) -> None:
    edit(repository / "unpacked", OLD)
    assert find_changes(repository / "unpacked", capsys) == []


def test_checkout_without_history_has_no_changes(repository: Path, capsys) -> None:
    shutil.rmtree(repository / ".git")
    assert find_changes(repository, capsys) == []


def test_machine_without_git_has_no_changes(repository: Path, capsys, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(repository))
    assert find_changes(repository, capsys) == []
