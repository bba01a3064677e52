"""With a baseline, the gate reports a failure or a difference at the edit that caused it."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.cluster.spec import ClusterSpec
from harness.gate.baselines.source_edits import SourceEdits
from harness.gate.subject import Subject
from harness.runbooks.lint.base import SourceLine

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
