"""Tests for the files that a script may read outside its own directory."""

import pytest

from harness.gate.base_commit import BaseCommit
from harness.gate.changed_files import Selection, select_changed_procedures
from harness.project.config import GateConfig
from harness.runbooks.formats.source_file import find_called_files

RESTART = "kubectl -n kube-system rollout restart deploy/ovn-central\n"


@pytest.fixture
def repository(tmp_path):
    names = (".git/config", ".env", "lib/kube.sh", "lib/log.sh", "docs/drain.md", "ops/run.sh", "../outside.sh")
    for name in names:
        (path := tmp_path / "base" / name).parent.mkdir(parents=True, exist_ok=True)
        path.write_text("true\n")
    return tmp_path / "base"


def find(repository, text: str) -> set[str]:
    paths, texts = find_called_files(repository / "ops/run.sh", text)
    return {*paths, *texts}


@pytest.mark.parametrize(
    "text",
    [
        ". ../../outside.sh",
        ". ../lib/../../outside.sh",
        "cd ../..; . outside.sh",
        ". ../../base/lib/kube.sh",
        "cat ../.git/config ../.env",
        "ls .. ../ ../ops ../lib/..",
        "# See ../lib/log.sh",
        "echo read ../docs/drain.md",
        "cd ..; echo lib /var/lib usage: ops/run.sh",
        ". lib/log.sh\n" + "x" * 5000 + "/y",
    ],
)
def test_find_called_files_skips_forbidden_and_unused_files(repository, text: str) -> None:
    assert find(repository, f". ../lib/kube.sh\n{text}") == {"../lib/kube.sh"}


@pytest.mark.parametrize("target", ["kube.sh", "../../outside.sh", "../.git/config", "..", "link.sh"])
@pytest.mark.parametrize("text", [". ../lib/link.sh", "ls ../lib"])
def test_link_is_followed_only_to_visible_file_in_repository(repository, text: str, target: str) -> None:
    (repository / "lib/link.sh").symlink_to(target)
    assert ("../lib/link.sh" in find(repository, text)) == (target == "kube.sh")


def test_parent_is_readable_only_in_repository(repository) -> None:
    (repository / ".git").rename(repository / "other")
    (repository.parent / "index").write_text("not a Git index")
    assert find(repository, ". ../lib/kube.sh") == set()
    (repository / ".git").write_text("gitdir: other\n")  # A worktree or submodule.
    assert find(repository, ". ../lib/kube.sh") == {"../lib/kube.sh"}


@pytest.mark.slow
@pytest.mark.parametrize("is_deleted", [False, True])
def test_library_of_library_selects_script(repository, monkeypatch, is_deleted: bool) -> None:
    monkeypatch.chdir(repository)
    (repository / "ops/run.sh").write_text(f'ROOT=$(dirname "$0")/..\n. "$ROOT/lib/kube.sh"\n{RESTART}')
    (repository / "ops/unrelated.sh").write_text(RESTART)
    (repository / "lib/kube.sh").write_text('. "$(dirname "${BASH_SOURCE[0]}")/log.sh"\n')
    if is_deleted:
        (repository / "lib/log.sh").unlink()
    base = BaseCommit("0" * 40, repository, ("lib/log.sh",))
    selection = select_changed_procedures(repository / "ops", GateConfig(), base, on_message=print)
    assert selection == Selection(["ops/run.sh"], {})
