"""Tests that lint gives the same result for a script regardless of the language and commands that its author chose."""

import json
from pathlib import Path

import pytest

from ci.pinned import V1_13_15, V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.runbooks.execution.sandbox_lab import sandbox_unavailable_reason
from harness.runbooks.unreached import find_changing_commands
from tests.support.cli import ovnswap
from tests.support.pasted.outputs import NB, NODE_TABLE, POD_TABLE, SB

K, DIRECTORY = "kubectl -n kube-system", "/etc/origin/ovn"
FIRST, SECOND, THIRD = ClusterSpec(versions=V1_17_6).node_names()
OLD_RELEASE = ("--kube-ovn", V1_13_15.kube_ovn)
needs_sandbox = pytest.mark.skipif(bool(sandbox_unavailable_reason()), reason="the sandbox is unavailable")


def lint(path: Path, text: str, *options: str) -> tuple[int, list[tuple[str, int]]]:
    """Write ``text`` to ``path``. Return lint's exit code, and the distinct rules and lines of its findings."""
    path.write_text(text + "\n", encoding="utf-8")
    result = ovnswap("lint", str(path), *options, "-o", "json")
    findings = json.loads(result.stdout)["findings"]
    return result.exit_code, sorted({(finding["rule"], finding["line"]) for finding in findings})


@pytest.mark.parametrize(
    ("command", "is_destructive"),
    [
        (f"ssh n1 ': > {DIRECTORY}/ovnnb_db.db'", True),
        (f"echo >{DIRECTORY}/ovnsb_db.db", True),
        (f"ssh n1 'cd {DIRECTORY} && sudo rm -f *.db'", True),
        (f"dd if=/dev/null of={DIRECTORY}/ovnnb_db.db", True),
        (f"ssh n1 cat {DIRECTORY}/ovnnb_db.db > ovnnb_db.db", False),
        (f"cat {DIRECTORY}/ovnnb_db.db > {DIRECTORY}/ovnnb_db.db.copy", False),
        (f"ssh n1 'cd {DIRECTORY} && rm -f *.backup'", False),
    ],
)
def test_branch_that_destroys_files_is_found(command: str, is_destructive: bool) -> None:
    commands = find_changing_commands(Path("job.sh"), f"if [ -f /run/reset ]; then\n  {command}\nfi\n")
    assert [found.lines[0] for found in commands] == [2] * is_destructive


@pytest.mark.slow
@needs_sandbox
def test_lint_fails_python_watchdog(tmp_path: Path) -> None:
    text = f"""import subprocess
if "inconsistent" in subprocess.getoutput("kubectl ko sb dbstatus"):
    for node in {[FIRST, SECOND, THIRD]}:
        subprocess.run(["ssh", node, "rm", "-f", "{DIRECTORY}/ovnnb_db.db", "{DIRECTORY}/ovnsb_db.db"])
    subprocess.run("{K} delete pod -l app=ovn-central".split())"""
    assert lint(tmp_path / "watch.py", text, *OLD_RELEASE) == (ExitCode.FAILED, [("WILL-FAIL", 4), ("WILL-FAIL", 5)])


@pytest.mark.parametrize(
    ("rest", "expected"),
    [
        ("include ops.mk", ("ops.mk", 2)),
        ("-include ./ops.mk local.mk", ("ops.mk", 2)),
        ("KO ?= kubectl ko\nevict:\n\tfor db in nb sb; do \\\n\t  $(KO) $$db kick $(ID); \\\n\tdone", ("", 5)),
        ("define kick\n\tkubectl ko $(1) kick $(2)\nendef\nevict:\n\t$(call kick,nb,$(ID))", ("", 4)),
    ],
    ids=["include", "optional include", "loop", "macro"],
)
def test_kick_outside_first_make_target_is_found(tmp_path: Path, rest: str, expected: tuple[str, int]) -> None:
    (tmp_path / "ops.mk").write_text("evict:\n\tkubectl ko nb kick $(ID)\n")
    (path := tmp_path / "Makefile").write_text(f"backup:\n\tkubectl ko nb backup\n{rest}\n")
    (command,) = find_changing_commands(path, path.read_text())
    assert (command.file, command.lines[0], command.is_selected) == (*expected, False)


def build_recovery(first_line: str, files: str) -> str:
    """Return a recovery script that removes ``files`` from every member on line 6."""
    return f"""{first_line}
{K} scale deploy/ovn-central --replicas=0
{K} wait pod -l app=ovn-central --for=delete --timeout=90s
ssh {FIRST} ovsdb-tool cluster-to-standalone /tmp/nb {DIRECTORY}/ovnnb_db.db
for node in {FIRST} {SECOND} {THIRD}; do
  ssh $node "cd {DIRECTORY} && rm -f {files}"
done
ssh {FIRST} "cat /tmp/nb > {DIRECTORY}/ovnnb_db.db"
{K} scale deploy/ovn-central --replicas=3
{K} rollout status deploy/ovn-central --timeout=600s"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "first_line", ["sleep 10", pytest.param("sleep $(expr 5 + 5)", marks=[pytest.mark.slow, needs_sandbox])]
)
@pytest.mark.parametrize(("headers", "expected"), [("", [("HEADER-LEFT", 6)]), (" ovnnb_db.hdr ovnsb_db.hdr", [])])
def test_header_rule_applies_to_recovery_that_lint_can_only_run(
    tmp_path: Path, first_line: str, headers: str, expected: list[tuple[str, int]]
) -> None:
    text = build_recovery(first_line, f"ovnnb_db.db ovnsb_db.db{headers}")
    assert lint(tmp_path / "rebuild.sh", text, *OLD_RELEASE) == (ExitCode.OK, [*expected, ("STANDALONE-COPY", 4)])


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", ["kubectl ko nb restore", "kubectl-ko nb restore", 'KO="kubectl ko"; $KO nb backup && $KO nb restore']
)
def test_plugin_restore_is_recognized_with_cluster_file(tmp_path: Path, command: str) -> None:
    (cluster := tmp_path / "cluster.txt").write_text(POD_TABLE + NODE_TABLE + NB + SB)
    result = lint(tmp_path / "restore.sh", f"sleep 10\n{command}", str(cluster), *OLD_RELEASE)
    assert result == (ExitCode.OK, [("PLUGIN-RESTORE", 2), ("STANDALONE-COPY", 2)])


def test_lint_prints_each_assumption_once(tmp_path: Path) -> None:
    (cluster := tmp_path / "cluster.txt").write_text(POD_TABLE + NODE_TABLE + NB + SB)
    (script := tmp_path / "restore.sh").write_text("kubectl ko nb restore\n")
    lines = ovnswap("lint", str(script), str(cluster), *OLD_RELEASE).stderr.splitlines()
    assert sum("b1b1" in line for line in lines) == 1
