"""A dropped call of a stub is a difference from the base. Reordered or reworded calls are not."""

import json
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.emulator.stubs import Stub, use_stubs
from harness.gate.baselines.command_changes import compare_commands
from harness.gate.baselines.read_files import APPROVALS_FILE
from harness.runbooks.execution.result import INTERPRETED, SANDBOX, ScriptRun
from harness.runbooks.execution.script_run import run_script
from tests.support.cli import ovnswap

pytestmark = pytest.mark.slow

STUBS = ("archive", "chat", "audit.sh", "report.py")
ANNOTATE = "kubectl annotate node kube-ovn-control-plane2 window=monday\n"
STARTING, HOST = 'chat "starting"\n', 'chat "on $(hostname)"\n'
POLL = 'for attempt in 1 2 3; do chat "attempt $attempt"; sleep 1; done\n'
REMOTE = "ssh kube-ovn-control-plane2 archive logs\n"
ARCHIVE = 'for db in nb sb; do archive "$db"; done\n'
SCRIPT = f"#!/bin/bash\nset -e\n{STARTING}{HOST}{ARCHIVE}{ANNOTATE}{POLL}{REMOTE}bash audit.sh\n"

DROPPED = {
    "one-of-two-lines": (HOST, "", "line 4: chat"),
    "loop-item": ("nb sb", "nb", "line 5: archive sb"),
    "remote": (REMOTE, "", "line 8: ssh kube-ovn-control-plane2 archive logs"),
    "file": ("bash audit.sh\n", "", "line 9: audit.sh"),
    "unreached": (ARCHIVE, f"archive_all() {{ {ARCHIVE} }}\n", "line 5: archive nb"),
}
"""Each edit's old and new text, and the base's call that it loses."""
HARMLESS = {
    "reordered": (STARTING + HOST, HOST + STARTING),
    "reworded": ("starting", "here we go"),
    "renamed-variable": (ARCHIVE, ARCHIVE.replace("db", "database")),
    "unrolled": (ARCHIVE, "archive nb\narchive sb\n"),
    "function": (STARTING + HOST, 'say() { chat "$@"; }\nsay starting\nsay "on $(hostname)"\n'),
    "fewer-polls": ("1 2 3", "1 2"),
    "added": (ANNOTATE, f"{ANNOTATE}chat annotated\n"),
}


@pytest.fixture(autouse=True)
def _work_in_tmp_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("audit.sh").write_text("#!/bin/bash\necho real\n")


def run_text(text: str, execution_method: str) -> ScriptRun:
    Path("window.sh").write_text(text)
    with use_stubs([*map(Stub, STUBS)]):
        return run_script(Path("window.sh"), ClusterSpec(versions=V1_16_2), execution_method=execution_method)


def list_problems(old: str, new: str, execution_method: str = INTERPRETED) -> list[str]:
    old_run, new_run = run_text(old, execution_method), run_text(new, execution_method)
    assert new_run.code == 0, new_run.output
    return [
        finding.seen for finding in compare_commands(old_run, new_run, Path("window.sh"), Path("window.sh")).findings
    ]


@pytest.mark.parametrize("name", DROPPED)
def test_dropped_call_is_reported(name: str) -> None:
    old, new, call = DROPPED[name]
    assert call in list_problems(SCRIPT, SCRIPT.replace(old, new))[0]


@pytest.mark.parametrize("name", HARMLESS)
def test_harmless_edit_is_not_reported(name: str) -> None:
    assert list_problems(SCRIPT, SCRIPT.replace(*HARMLESS[name])) == []


def test_fix_may_drop_call_in_error_handler() -> None:
    failing = f"#!/bin/bash\n{ANNOTATE}false || {{ chat failed; exit 1; }}\n"
    assert list_problems(failing, failing.replace("false", "true")) == []


@pytest.mark.needs_system
def test_sandbox_reports_dropped_local_remote_and_python_calls() -> None:
    script = f"{SCRIPT}./report.py --done\n"
    edited = script.replace("nb sb", "nb").replace(REMOTE, "").replace("./report.py --done\n", "")
    local, remote, python = list_problems(script, edited.replace("starting", "here we go"), SANDBOX)
    assert "line 5: archive sb" in local
    assert "line 8: ssh" in remote
    assert "line 10: report.py --done" in python


def test_gate_blocks_dropped_call_until_it_is_approved() -> None:
    Path("old.sh").write_text(f"#!/bin/bash\n{ARCHIVE}{ANNOTATE}")
    Path("new.sh").write_text(f"#!/bin/bash\n{ANNOTATE}")
    options = ("--stub", "archive", "--kube-ovn", "v1.16.2", "--kubernetes", "1.34", "--runs", "2", "--jobs", "1")
    command = ("gate", "new.sh", "--against", "old.sh", *options, "--replays", "0", "-o", "json")
    blocked = ovnswap(*command)
    assert blocked.exit_code == 1
    (subject,) = json.loads(blocked.stdout)["subjects"]
    Path(APPROVALS_FILE).write_text(f"{subject['against']['approvalDigest']} A CronJob archives the databases.\n")
    assert ovnswap(*command).exit_code == 0
