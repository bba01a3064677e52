"""Tests of the selection of procedures for ``gate DIRECTORY`` and ``gate --base``."""

import shutil
from pathlib import Path

import pytest

from harness.errors import BadInput
from harness.gate.base_commit import BaseCommit
from harness.gate.changed_files import Selection, select_all_procedures, select_changed_procedures
from harness.project.config import GateConfig, load_config
from tests.support.cli import SIM, error_of, ovnswap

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


def read_config() -> GateConfig:
    path = Path("ovnswap.toml").absolute()
    return load_config(path) if path.exists() else GateConfig()


def run_selection(*changed: str) -> Selection:
    base = BaseCommit("0" * 40, Path("../base").resolve(), changed)
    return select_changed_procedures(Path("runbooks"), read_config(), base, on_message=print)


def select(*changed: str) -> set[str]:
    selection = run_selection(*changed)
    assert not selection.errors
    return set(selection.procedures)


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
    selection = run_selection("runbooks/broken.py", "runbooks/site.env")
    assert (list(selection.errors), selection.procedures) == (["runbooks/broken.py"], ["runbooks/main.sh"])


@pytest.mark.parametrize(
    "key", ["runbooks/gone.sh", "runbooks", "runbooks/ours.py", "runbooks.ours:add", "runbooks.our:remove", "guarded:x"]
)
def test_table_that_names_no_procedure_is_rejected(key: str) -> None:
    edit_config("tools/drain.sh", key)
    for result in (ovnswap("gate", "runbooks"), ovnswap("gate", "guarded:remove")):
        assert key in error_of(result, BadInput).seen


@pytest.mark.parametrize("key", ["runbooks.ours:remove", "guarded", "documented:add", "harness.procedures.guarded:add"])
def test_table_of_python_procedure_is_accepted(key: str) -> None:
    edit_config("tools/drain.sh", key)
    read_config().check_tables()
    assert key in select("ovnswap.toml")


@pytest.mark.parametrize("options", [(), ("--base", "HEAD")], ids=["all", "changed"])
def test_project_in_subdirectory_must_be_gated_from_there(
    options: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / ".git").mkdir()
    monkeypatch.chdir(tmp_path)
    assert "clone/ovnswap.toml" in error_of(ovnswap("gate", "clone/runbooks", *options), BadInput).seen


def test_directory_selects_every_procedure_but_no_library_or_report() -> None:
    Path("runbooks/report").mkdir()
    for name in ("gate.json", "gate.html", "summary.md"):
        Path("runbooks/report", name).write_text(f"```\n{RESTART}```\n")
    selection = select_all_procedures(Path("runbooks"), read_config(), print)
    assert (set(selection.procedures), selection.errors) == (EVERY_PROCEDURE, {})


@pytest.mark.parametrize(
    ("named", "changed", "is_gated"),
    [("./prod [1].txt", "prod [1].txt", True), ("link.txt", "prod [1].txt", True), ("prod [1].txt", "other", False)],
)
def test_unchanged_procedure_is_selected_only_if_stated_cluster_file_changed(
    named: str, changed: str, is_gated: bool
) -> None:
    edit_config("members = 3", f"file = '{named}'")
    Path("prod [1].txt").write_text("3 members")
    Path("link.txt").symlink_to("prod [1].txt")
    Path(changed).write_text("5 members")
    assert select(changed) == (EVERY_PROCEDURE if is_gated else set())


KICK = "kubectl ko nb kick 3f0a"
CHANGED = {
    "steps.md": f"1. {KICK}\n",
    "session.txt": f"[root@net1 ~]# {KICK}\n",
    "page.html": f"<html><body><ul><li><code>{KICK}</code></li></ul></body></html>\n",
    "play.yaml": f"- hosts: net1\n  tasks:\n    - command: {KICK}\n",
    "Makefile": f"out:\n\t{KICK}\n",
    "out.rst": f".. code-block:: bash\n\n   {KICK}\n",
    "tabs.yml": f"- hosts: net1\n\ttasks:\n    - command: {KICK}\n",
    "swap.py": 'import subprocess\nsubprocess.run(["kubectl", "ko", "nb", "kick", "3f0a"])\n',
    "utf-16-without-mark.md": f"1. {KICK}\n".encode("utf-16-le").decode(),
    "liar.md": f"1. {KICK}\n2. echo not a runbook: or is it\n",
}
OTHERS = {
    "README.md": "```\npip install ansible\n```\n",
    "looks.md": "1. kubectl ko nb status\n",
    "values.yaml": "# kubectl ko nb kick 3f0a\nMASTER_NODES: 10.9.0.15\n",
    "page.py": "print('nothing of a cluster')\n",
    "inventory.ini": "[masters]\nnet1\n",
    "picture.png": "\x89PNG\r\n\0\0",
    "empty.md": "",
    "tool.bin": "\x7fELF\0\0kubectl ko nb kick",
}
PROCEDURE = """from harness import procedures
from . import rules

def remove(view, name):
    return rules.adjust(procedures.guarded.remove(view, name))
"""


def add_files(files: dict[str, str]) -> list[str]:
    """Replace the content of ``runbooks`` with ``files``, and return their paths."""
    shutil.rmtree("runbooks")
    Path("runbooks").mkdir()
    for name, text in files.items():
        Path("runbooks", name).write_text(text, encoding="utf-8")
    return [f"runbooks/{name}" for name in files]


def test_selection_omits_only_files_that_do_not_change_cluster() -> None:
    assert select(*add_files(CHANGED | OTHERS)) == {f"runbooks/{name}" for name in CHANGED}


def test_selection_includes_script_that_only_calls_another_script() -> None:
    add_files({"main.sh": "#!/bin/sh\npython3 swap.py\n", "swap.py": CHANGED["swap.py"]})
    assert select("runbooks/main.sh") == {"runbooks/main.sh"}


@pytest.mark.parametrize("name", ["runbooks/plan.json", "runbooks/plan.yaml"])
def test_selection_includes_saved_plan_even_if_damaged(name: str) -> None:
    assert ovnswap("plan", "remove", "kube-ovn-control-plane3", *SIM, "-f", name).exit_code == 0
    text = Path(name).read_text(encoding="utf-8")
    for content in (text, text[:100], text.replace("Plan", "Plam")):
        Path(name).write_text(content, encoding="utf-8")
        assert select(name) == {name}


@pytest.mark.parametrize("changed", ["ours.py", "rules.py", "limits.py", "deleted.py", "__init__.py"])
def test_selection_includes_procedure_that_imports_changed_module(changed: str) -> None:
    unrelated = "import harness\nraise SystemExit(1)\ndef add(view, name): ...\n"
    rules = "import harness, runbooks.limits\nfrom .deleted import adjust\n"
    add_files({"ours.py": PROCEDURE, "rules.py": rules, "limits.py": "", "__init__.py": "", "b.py": unrelated})
    others = {"runbooks.b:add"} if changed == "__init__.py" else set()
    assert select(f"runbooks/{changed}") == {*others, "runbooks.ours:remove"}


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("syntax.py", "def remove(:"),
        ("unnamed.py", "import harness\ndef drain(cluster, name): ...\n"),
        ("not-a-module.py", PROCEDURE),
        ("runbook.pdf", "%PDF\0"),
    ],
)
def test_selection_reports_file_that_cannot_be_evaluated(name: str, text: str) -> None:
    names = add_files({name: text})
    selection = run_selection(*names)
    assert (selection.procedures, list(selection.errors)) == ([], names)
