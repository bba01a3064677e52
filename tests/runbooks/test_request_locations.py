"""Tests that a request is attributed to the line of a program that chose the command."""

from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube.requests import RecordedRequest
from harness.runbooks.execution.program import PreparedProgram


@pytest.mark.parametrize(
    ("name", "text", "stack", "line"),
    [
        ("a.py", "def k(*words):\n    run(['kubectl', *words])\nk('drain', 'n1')", (2, 3), 3),
        ("a.py", "def sh(cmd):\n    run(cmd, shell=True)\nsh('kubectl drain n1')", (2, 3), 3),
        ("a.py", "def drain(node):\n    run(['kubectl', 'drain', node])\ndrain('n1')", (2, 3), 2),
        ("a.yml", "- name: x\n  become: true\n  shell: kubectl drain $N\n- shell: kubectl drain n1", (1,), 3),
    ],
    ids=["variadic-wrapper", "command-wrapper", "own-command", "current-task"],
)
def test_locate_request_finds_line_of_command(tmp_path: Path, name: str, text: str, stack: tuple, line: int) -> None:
    (path := tmp_path / name).write_text(text)
    request = RecordedRequest(0.0, "", "", 1, "kubectl drain n1", stack)
    assert PreparedProgram.from_file(path, ClusterSpec(versions=V1_17_6)).locate_request(request).line == line
