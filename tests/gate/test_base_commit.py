"""Tests of reading the base of a pull request from Git."""

import os
import sys
from importlib import import_module
from pathlib import Path

import pytest

from harness.errors import BadInput
from harness.gate.base_commit import open_merge_base
from harness.runbooks.formats.source_file import find_called_files
from tests.support.git_project import commit_files, git, needs_git, read_tree

pytestmark = needs_git

TEXT = "".join(f"# Line {number}\n" for number in range(20))


@pytest.fixture(autouse=True)
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Provide the current directory, a repository whose branch ``change`` starts at ``main``."""
    (root := tmp_path / "clone").mkdir()
    monkeypatch.chdir(root)
    git("init", "--quiet", "--initial-branch", "main")
    commit_files({"ops/a.sh": ". ../lib/b.sh\n", "lib/b.sh": "old\n", "ops/steps.py": f"{TEXT}VERSION = 1\n"})
    git("checkout", "--quiet", "-b", "change")
    return root


def test_changes_include_uncommitted_and_deleted_files_but_no_untracked_file() -> None:
    commit_files({"committed": "1"})
    Path("lib/b.sh").write_text("new\n")
    Path("ops/a.sh").unlink()
    Path("untracked").write_text("2")
    with open_merge_base("main") as base:
        assert set(base.changed_files) == {"committed", "lib/b.sh", "ops/a.sh"}
        assert (base.directory / "lib/b.sh").read_text() == "old\n"
    assert not base.directory.exists()


def test_changes_omit_commits_that_base_got_after_branch() -> None:
    git("checkout", "--quiet", "main")
    commit_files({"lib/b.sh": "later\n"})
    git("checkout", "--quiet", "change")
    with open_merge_base("main") as base:
        assert (base.changed_files, (base.directory / "lib/b.sh").read_text()) == ((), "old\n")


@pytest.mark.parametrize("name", ["two words", "-dash", "line\nbreak", "[a]*", ":colon", "ünï", os.fsdecode(b"\xff")])
def test_unusual_file_name_is_read_unchanged(name: str) -> None:
    commit_files({name: "old\n"})
    Path(name).write_text("new\n")
    with open_merge_base("HEAD") as base:
        assert base.changed_files == (name,)
        assert base.find_previous_name(name) == name
        assert Path(base.locate(name)).read_text() == "old\n"


def test_renamed_file_and_module_have_previous_name_but_copy_has_none() -> None:
    git("mv", "ops/a.sh", "lib/first.sh")
    git("mv", "ops/steps.py", "lib/moved.py")
    commit_files({"lib/moved.py": f"{TEXT}VERSION = 2\n", "lib/copy.sh": "old\n"})
    with open_merge_base("main") as base:
        assert {"ops/a.sh", "lib/first.sh"} <= set(base.changed_files)
        assert base.find_previous_name("lib/first.sh") == "ops/a.sh"
        assert base.find_previous_name("lib.moved:remove") == "ops.steps:remove"
        assert base.find_previous_name("lib/copy.sh") is None
        assert base.find_previous_name("guarded:remove") is None


def test_project_in_subdirectory_gets_library_of_base_from_parent(monkeypatch: pytest.MonkeyPatch) -> None:
    git("config", "diff.relative", "true")
    commit_files({"lib/b.sh": "new\n"})
    monkeypatch.chdir("ops")
    with open_merge_base("main") as base:
        script = Path(base.locate("a.sh"))
        assert base.changed_files == ("../lib/b.sh",)
        assert find_called_files(script, script.read_text())[1] == {"../lib/b.sh": "old\n"}


@pytest.mark.parametrize("project", ["new", "lib/b.sh"], ids=["new-directory", "replaced-file"])
def test_project_that_base_lacks_has_only_new_procedures(project: str, monkeypatch: pytest.MonkeyPatch) -> None:
    Path("lib/b.sh").unlink()
    commit_files({f"{project}/c.sh": "first\n"})
    monkeypatch.chdir(project)
    with open_merge_base("main") as base:
        assert "c.sh" in base.changed_files
        assert base.find_previous_name("c.sh") is None


def test_modules_of_base_are_importable_only_while_commit_is_open() -> None:
    commit_files({"ops/steps.py": "VERSION = 22\n"})
    import_path = list(sys.path)
    for reference, version in (("main", 1), ("HEAD", 22)):
        with open_merge_base(reference) as base:
            assert version == import_module(base.locate("ops.steps:remove").partition(":")[0]).VERSION
    assert sys.path == import_path


@pytest.mark.parametrize("has_split_index", [False, True])
def test_repository_is_unchanged_even_if_index_is_outdated(repository: Path, has_split_index: bool) -> None:
    if has_split_index:
        git("config", "core.splitIndex", "true")
        git("update-index", "--split-index")
    os.utime("ops/a.sh", (0, 0))
    before = read_tree(repository)
    with open_merge_base("main") as base:
        assert base.changed_files == ()
    assert read_tree(repository) == before


def read_error(reference: str) -> str:
    with pytest.raises(BadInput) as raised, open_merge_base(reference):
        pass
    return str(raised.value)


@pytest.mark.parametrize("reference", ["origin/main", "", "--all", "HEAD:ops"])
def test_unknown_reference_is_rejected(reference: str) -> None:
    assert f"commit {reference!r} not found" in read_error(reference)


def test_shallow_clone_is_rejected_until_it_has_merge_base(repository: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    commit_files({"lib/b.sh": "new\n"})
    git("clone", "--quiet", "--depth", "1", "--no-single-branch", repository.as_uri(), "../shallow")
    monkeypatch.chdir("../shallow")
    assert "git fetch --unshallow" in read_error("origin/main")
    git("fetch", "--quiet", "--unshallow")
    with open_merge_base("origin/main") as base:
        assert base.changed_files == ("lib/b.sh",)


def test_missing_repository_or_git_is_rejected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(tmp_path.parent))
    assert "git rev-parse failed" in read_error("main")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert "install Git" in read_error("main")
