"""With a baseline, the gate reports a failure or a difference at the edit that caused it."""

import re
from pathlib import Path

import pytest

from harness.cluster.spec import ClusterSpec
from harness.gate.baselines.source_edits import SourceEdits
from harness.gate.subject import Subject
from harness.runbooks.lint.base import SourceLine
from tests.support.cli import ovnswap
from tests.support.paths import ROOT

OPTIONS = ("--kube-ovn", "v1.16.2", "--kubernetes", "1.34", "--members", "3", "--runs", "1", "--jobs", "1")
K = "kubectl -n kube-system"
LIBRARY = f"""restart() {{
  {K} delete pod -l app=ovn-central --field-selector "spec.nodeName=$1" --wait=false
}}
settle() {{
  sleep "$PAUSE"
  {K} rollout status deploy/ovn-central --timeout=9m
}}
"""
SCRIPT = """#!/bin/bash
. "$(dirname "$0")/lib/pods.sh"
PAUSE=20
echo starting
for db in nb sb; do kubectl ko "$db" backup; done
restart kube-ovn-control-plane3
settle
restart kube-ovn-control-plane2
settle
"""
FILES = {"run.sh": SCRIPT, "lib/pods.sh": LIBRARY}
LOGGING = "run.sh", "echo starting", "echo starting the restarts"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("GITHUB_WORKSPACE", raising=False)


def write_versions(files: dict[str, str], *edits: tuple[str, str, str]) -> None:
    """Write ``files`` to old/, and write them to new/ with each (file, old text, new text) applied once."""
    edited = dict(files)
    for name, old, new in edits:
        assert old in edited[name]
        edited[name] = edited[name].replace(old, new, 1)
    for directory, contents in (("old", files), ("new", edited)):
        for name, text in contents.items():
            Path(directory, name).parent.mkdir(parents=True, exist_ok=True)
            Path(directory, name).write_text(text)


def list_error_locations(subject: str, baseline: str) -> set[str]:
    output = ovnswap("gate", subject, "--against", baseline, *OPTIONS, "--replays", "0", "-o", "github").stdout
    errors = [line for line in output.splitlines() if line.startswith("::error ")]
    return {re.sub(r"::error file=([^,]+),line=(\d+),.*", r"\1:\2", line) for line in errors}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edit", "location"),
    [
        (("run.sh", 'for db in nb sb; do kubectl ko "$db" backup; done\n', ""), "new/run.sh:5"),
        (("run.sh", "settle\n", ""), "new/run.sh:7"),
        (("run.sh", "settle\n", "restart kube-ovn-control-plane\nsettle\n"), "new/run.sh:7"),
        (("run.sh", "PAUSE=20", "PAUSE=9"), "new/run.sh:3"),
        (("lib/pods.sh", f"  {K} rollout status deploy/ovn-central --timeout=9m\n", ""), "new/lib/pods.sh:6"),
    ],
    ids=["deleted line", "deleted call", "added call", "variable", "library"],
)
def test_errors_of_script_are_at_harmful_edit(edit, location):
    write_versions(FILES, ("run.sh", "#!/bin/bash", "#!/usr/bin/env bash"), edit)
    assert list_error_locations("new/run.sh", "old/run.sh") == {location}


@pytest.mark.slow
def test_errors_of_document_are_at_changed_line():
    text = (ROOT / "examples/manual-removal/remove-node.md").read_text()
    delay = '"minReadySeconds":30'
    write_versions({"remove.md": text}, ("remove.md", delay, delay.replace("30", "12")))
    line = text.partition(delay)[0].count("\n") + 1
    assert list_error_locations("new/remove.md", "old/remove.md") == {f"new/remove.md:{line}"}


MODULE = """from dataclasses import replace

from harness.procedures import guarded, steps

from .retire_parts import prepare


def remove(view, node):
    plan = guarded.remove(view, node)
    return replace(plan, steps=(*prepare(), *plan.steps))
"""
PARTS = """from harness.procedures import steps


def prepare():
    return [
        steps.Sleep(3),
        steps.RolloutStatus("Deployment", "kube-ovn-controller"),
        steps.Sleep(4),
    ]
"""


@pytest.mark.slow
def test_errors_of_function_are_at_deleted_line_of_imported_module():
    files = {"retire.py": MODULE, "retire_parts.py": PARTS}
    write_versions(files, ("retire_parts.py", PARTS.splitlines(keepends=True)[6], ""))
    Path("old").rename("retire_old")  # Imported modules stay loaded, so the packages need unique names.
    Path("new").rename("retire_new")
    locations = list_error_locations("retire_new.retire:remove", "retire_old.retire:remove")
    assert locations == {"retire_new/retire_parts.py:7"}


def find_edits(*edits: tuple[str, str, str]) -> SourceEdits:
    write_versions(FILES, *edits)
    new, old = (
        Subject.program(name, Path(name).read_bytes(), ClusterSpec(), ()) for name in ("new/run.sh", "old/run.sh")
    )
    return SourceEdits(new, old)


def test_comments_and_indentation_are_not_edits():
    edits = find_edits(("run.sh", "settle\n", "# Wait.\n\n    settle\n"), ("lib/pods.sh", "  sleep", "\tsleep"))
    assert edits.find_related_edit(None) is None


def test_unchanged_line_is_related_to_edit_of_its_variable_or_caller():
    edits = find_edits(LOGGING, ("run.sh", "PAUSE=20", "PAUSE=2"), ("run.sh", "plane2", "plane"))
    sleep, deletion = (SourceLine("new/lib/pods.sh", line) for line in (5, 2))
    assert (edits.find_edit(sleep), edits.find_edit(deletion)) == (None, None)
    assert (edits.find_related_edit(sleep).line, edits.find_related_edit(deletion).line) == (3, 8)


def test_deleted_last_line_is_reported_inside_file():
    edits = find_edits(("run.sh", "plane2\nsettle\n", "plane2\n"))
    assert edits.find_edit(None, SourceLine("old/run.sh", 9)) == ("new/run.sh", 8)


def test_moved_line_is_reported_at_new_position():
    backup = SCRIPT.splitlines(keepends=True)[4]
    edits = find_edits(("run.sh", backup, ""), ("run.sh", "plane2\nsettle\n", f"plane2\nsettle\n{backup}"))
    assert edits.find_edit(SourceLine("new/run.sh", 9), SourceLine("old/run.sh", 5)) == ("new/run.sh", 9)


SLICED_MODULE = """from dataclasses import replace

from harness.procedures import guarded, steps


def remove(view, node):
    plan = guarded.remove(view, node)
    others = [step for step in plan.steps if not isinstance(step, steps.Remove)]
    kicks = [step.database for step in plan.steps if isinstance(step, steps.Remove)]
    rolled = next(index for index, step in enumerate(plan.steps) if isinstance(step, steps.Remove))
    ordered = [
        *others[:3],
        *others[3:5],
        *others[5:rolled],
        *(steps.Remove(database, plan.old.address) for database in kicks),
        *others[rolled:],
    ]
    return replace(plan, steps=tuple(ordered))
"""


@pytest.mark.slow
def test_reports_of_function_agree_on_moved_step_and_advise_revert():
    kick = SLICED_MODULE.splitlines(keepends=True)[14]
    edits = ("shrink.py", kick, ""), ("shrink.py", "        *others[3:5]", f"{kick}        *others[3:5]")
    write_versions({"shrink.py": SLICED_MODULE}, *edits)
    Path("old").rename("shrink_old")
    Path("new").rename("shrink_new")
    versions = "shrink_new.shrink:remove", "--against", "shrink_old.shrink:remove"
    output = ovnswap("gate", *versions, *OPTIONS, "--replays", "0", "--report", "report").stdout
    location = "shrink_new/shrink.py:13"
    assert f"cause: {location}: " in output
    assert f"\n{location}: error: " in output
    assert f"  fix: revert the change at {location} (" in output
    summary = Path("report/summary.md").read_text()
    assert f"**Line:** {location}\n" in summary
    assert f"**Fix:** revert the change at {location} (" in summary
