"""Tests for the procedures that ``ci/gate.sh`` gates after a change, which ``gate --list-affected`` selects."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from harness.errors import BadInput, ExitCode
from tests.support.cli import error_of, ovnswap

RESTART = "kubectl -n kube-system delete pod -l app=ovn-central\n"
CONFIG = """[cluster]
members = 3

[procedures."runbooks/grow.sh"]
file = "clusters/two.txt"

[procedures."tools/drain.sh"]
arguments = ["a"]
"""
FILES = {
    "ovnswap.toml": CONFIG,
    "clusters/two.txt": "",
    "tools/drain.sh": f"#!/bin/sh\n{RESTART}",
    "tools/other.sh": f"#!/bin/sh\n{RESTART}",
    "shared/log.sh": "log() { :; }\n",
    "runbooks/grow.sh": f'#!/bin/sh\n. "$(dirname "$0")/../shared/log.sh"\n{RESTART}',
    "runbooks/main.sh": "#!/bin/bash\nsource ./pods.sh\nrestart\n",
    "runbooks/pods.sh": f"source ./site.env\nrestart() {{\n{RESTART}}}\n",
    "runbooks/site.env": "BATCH=1\n",
    "runbooks/README.md": "Run main.sh or grow.sh.\n",
    "runbooks/ours.py": "import harness\nfrom . import limits\ndef remove(view, name): ...\n",
    "runbooks/limits.py": "LIMITS = open('limits.txt').read()\n",
    "runbooks/limits.txt": "1\n",
}
EVERY_PROCEDURE = {"runbooks/grow.sh", "runbooks/main.sh", "runbooks.ours:remove", "tools/drain.sh"}


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, text in FILES.items():
        path = tmp_path / "base" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    monkeypatch.chdir(shutil.copytree(tmp_path / "base", tmp_path / "clone"))


def run_selection(*changed: str, root: str = "runbooks"):
    return ovnswap("gate", "--list-affected", root, "--base-directory", "../base", *changed)


def select(*changed: str) -> set[str]:
    result = run_selection(*changed)
    assert result.exit_code == ExitCode.OK, result.output
    return set(result.stdout.split())


def edit_config(old: str, new: str) -> None:
    assert old in CONFIG
    Path("ovnswap.toml").write_text(CONFIG.replace(old, new))


@pytest.mark.parametrize(
    ("changed", "expected"),
    [
        ("runbooks/site.env", {"runbooks/main.sh"}),
        ("runbooks/pods.sh", {"runbooks/main.sh"}),
        ("shared/log.sh", {"runbooks/grow.sh"}),
        ("runbooks/limits.txt", {"runbooks.ours:remove"}),
        ("clusters/two.txt", {"runbooks/grow.sh"}),
        ("tools/drain.sh", {"tools/drain.sh"}),
        ("runbooks/main.sh", {"runbooks/main.sh"}),
        ("runbooks/README.md", set()),
        ("tools/other.sh", set()),
    ],
)
def test_changed_file_selects_procedures_that_read_it(changed: str, expected: set[str]) -> None:
    assert select(changed) == expected


@pytest.mark.parametrize("name", ["runbooks/site.env", "runbooks/pods.sh"])
def test_deleted_file_selects_script_that_sourced_it(name: str) -> None:
    Path(name).unlink()
    assert select(name) == {"runbooks/main.sh"}


def test_library_is_gated_alone_only_if_it_has_table_or_no_gated_reader() -> None:
    edit_config("tools/drain.sh", "runbooks/pods.sh")
    assert select("runbooks/pods.sh") == {"runbooks/pods.sh", "runbooks/main.sh"}
    for name, other in (("a.sh", "b.sh"), ("b.sh", "a.sh")):
        Path("runbooks", name).write_text(f"#!/bin/sh\n. ./{other}\n{RESTART}")
    assert select("runbooks/a.sh") == {"runbooks/a.sh"}


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("members = 3", "members = 5", EVERY_PROCEDURE),
        ("members = 3", "members = 3  # A comment.", set()),
        ('["a"]', '["b"]', {"tools/drain.sh"}),
        ('[procedures."runbooks/grow.sh"]\nfile = "clusters/two.txt"', "", {"runbooks/grow.sh"}),
        ("members = 3", 'members = 3\n[procedures."runbooks.ours:remove"]\nmembers = 5', {"runbooks.ours:remove"}),
    ],
    ids=["cluster", "comment", "table", "deleted table", "new table"],
)
def test_changed_configuration_selects_procedures_whose_settings_differ(old: str, new: str, expected: set[str]) -> None:
    edit_config(old, new)
    assert select("ovnswap.toml") == expected


def test_deleted_configuration_selects_every_procedure_below_directory() -> None:
    Path("ovnswap.toml").unlink()
    assert select("ovnswap.toml") == EVERY_PROCEDURE - {"tools/drain.sh"}


def test_file_that_cannot_be_evaluated_does_not_hide_other_procedures() -> None:
    Path("runbooks/broken.py").write_text("def remove(:")
    result = run_selection("runbooks/broken.py", "runbooks/site.env")
    assert (result.exit_code, result.stdout.split()) == (ExitCode.USAGE, ["runbooks/main.sh"])


@pytest.mark.parametrize(
    "key", ["runbooks/gone.sh", "runbooks", "runbooks/ours.py", "runbooks.ours:add", "runbooks.our:remove", "guarded:x"]
)
def test_table_that_names_no_procedure_is_rejected(key: str) -> None:
    edit_config("tools/drain.sh", key)
    for result in (run_selection("ovnswap.toml"), ovnswap("gate", "guarded:remove")):
        assert key in error_of(result, BadInput).seen


@pytest.mark.parametrize("key", ["runbooks.ours:remove", "guarded", "documented:add", "harness.procedures.guarded:add"])
def test_table_of_python_procedure_is_accepted(key: str) -> None:
    edit_config("tools/drain.sh", key)
    assert key in select("ovnswap.toml")


def test_project_in_subdirectory_must_be_gated_from_there(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Without ``--base-directory``, the command only lists procedures, so it prints a warning instead."""
    (tmp_path / ".git").mkdir()
    monkeypatch.chdir(tmp_path)
    error = error_of(run_selection("clone/runbooks/main.sh", root="clone/runbooks"), BadInput)
    assert "clone/ovnswap.toml" in error.seen
    listed = ovnswap("gate", "--list-affected", "clone/runbooks", "clone/runbooks/main.sh")
    assert (listed.exit_code, listed.stdout.split()) == (ExitCode.OK, ["clone/runbooks/main.sh"])
    assert error.seen in listed.stderr
