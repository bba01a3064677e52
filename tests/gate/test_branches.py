"""Tests that a program is not reported as harmless while it has a destructive branch that did not run."""

import json
import os
from pathlib import Path

import pytest

from harness.errors import ExitCode
from harness.gate.changed_files import select_all_procedures
from harness.project.config import GateConfig
from harness.runbooks.execution.sandbox_lab import sandbox_unavailable_reason
from harness.runbooks.unreached import Effect, find_changing_commands, find_effects
from tests.support.cli import ovnswap

K = "kubectl -n kube-system"
NODES = "kube-ovn-control-plane kube-ovn-control-plane2 kube-ovn-control-plane3"
WIPE = f"for n in {NODES}; do ssh $n 'rm -f /etc/origin/ovn/*'; done\n{K} delete pod -l app=ovn-central"
STORAGE_STATUS = "ovn-appctl -t /var/run/ovn/ovnsb_db.ctl ovsdb-server/get-db-storage-status OVN_Southbound"
FEW_RUNS = ("--runs", "2", "--jobs", "1", "--replays", "0", "--kube-ovn", "v1.16.2")
MAKEFILE = "save:\n\tkubectl ko sb backup\n\nevict: save\n\t@echo evicting\n\tkubectl ko sb kick $(ID)\n"
RESTART = (
    f"for pod in $({K} get pod -l app=ovn-central -o name); do\n"
    f"  {K} delete $pod || exit\n  {K} rollout status deploy/ovn-central --timeout=600s || exit\n  sleep 30\ndone"
)
needs_sandbox = pytest.mark.skipif(bool(sandbox_unavailable_reason()), reason="the sandbox is unavailable")


def write(folder: Path, text: str, name: str = "job.sh") -> str:
    (folder / name).write_text(text + "\n", encoding="utf-8")
    return str(folder / name)


def lint(path: str, *options: str) -> tuple[int, list[tuple[str, int]]]:
    """Return the exit code, and the rule and line of each finding about a branch."""
    result = ovnswap("lint", path, "-o", "json", "--kube-ovn", "v1.16.2", *options)
    findings = [(finding["rule"], finding["line"]) for finding in json.loads(result.stdout)["findings"]]
    return result.exit_code, [finding for finding in findings if finding[0] in ("WILL-FAIL", "NOT-REACHED")]


@pytest.mark.parametrize(
    "condition",
    [
        "kubectl ko sb dbstatus | grep -q inconsistent",
        f"! {K} exec deploy/ovn-central -- {STORAGE_STATUS} | grep -q 'status: ok'",
        pytest.param(f"{K} get pod -l app=ovn-central | grep -q CrashLoop", marks=pytest.mark.slow),
    ],
    ids=["plugin", "storage-status", "crashing-pod"],
)
def test_lint_fails_watchdog_that_wipes_broken_cluster(tmp_path: Path, condition: str) -> None:
    path = write(tmp_path, f"if {condition}; then\n{WIPE}\nfi")
    assert lint(path) == (ExitCode.FAILED, [("WILL-FAIL", 2), ("WILL-FAIL", 3)])


def test_gate_fails_watchdog_and_ci_does_not_skip_it(tmp_path: Path) -> None:
    path = write(tmp_path, f"kubectl ko nb dbstatus | grep -q inconsistent || exit 0\n{WIPE}")
    assert ovnswap("gate", path, *FEW_RUNS).exit_code == ExitCode.FAILED
    assert select_all_procedures(tmp_path, GateConfig(), print).procedures == [os.path.relpath(path)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("if [ -e /tmp/reset ]; then\n  kubectl ko nb kick 1a2b\nfi", 2),
        ('D=/etc/origin/ovn\nkubectl ko nb backup\n[ -z "$RESET" ] || ssh kube-ovn-control-plane rm -r "$D"', 3),
        pytest.param(
            f"{RESTART}\nif [ -e /tmp/reset ]; then\n  {K} scale deploy ovn-central --replicas=0\nfi",
            7,
            marks=pytest.mark.slow,
        ),
    ],
    ids=["does-nothing", "makes-backup", "restarts-correctly"],
)
def test_lint_is_inconclusive_if_no_cluster_reaches_branch(tmp_path: Path, text: str, line: int) -> None:
    assert lint(write(tmp_path, text)) == (ExitCode.INCONCLUSIVE, [("NOT-REACHED", line)])


@pytest.mark.slow
@pytest.mark.parametrize("mode", [(), ("--as-is",)])
def test_gate_is_inconclusive_if_no_cluster_reaches_branch(tmp_path: Path, mode: tuple[str, ...]) -> None:
    path = write(tmp_path, "kubectl ko nb backup || exit\nif [ -e /tmp/reset ]; then kubectl ko nb kick 1a2b; fi")
    assert ovnswap("gate", path, *FEW_RUNS, *mode).exit_code == ExitCode.INCONCLUSIVE


def test_lint_passes_watchdog_that_restarts_only_broken_member(tmp_path: Path) -> None:
    pod = f"$({K} get pod -l ovn-nb-leader=true -o jsonpath='{{.items[0].metadata.name}}')"
    text = f"if kubectl ko nb dbstatus | grep -q inconsistent; then\n  {K} delete pod {pod}\nfi"
    assert lint(write(tmp_path, text)) == (ExitCode.OK, [])


def test_lint_rejects_script_that_only_mentions_destructive_commands(tmp_path: Path) -> None:
    text = "# kubectl ko nb kick ID\nunused() { rm -rf /etc/origin/ovn; }\nkubectl ko nb status || echo 'ko nb kick ID'"
    assert ovnswap("lint", write(tmp_path, text)).exit_code == ExitCode.USAGE


LIBRARY = """kick() { kubectl ko "$1" kick "$2"; }
evict() { kick nb "$1"; }
db::wipe() { ssh "$1" rm -rf /etc/origin/ovn; }
"""


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("true  # Do not evict or kick.", []),
        ('log "about to kick"\nkubectl ko sb kick "$(cat id)"', []),
        ("evict 1a2b", [1]),
        ("trap 'evict 1a2b' ERR", [1]),
        ("retry kick sb 1a2b", [1]),
        ('echo "result: $(kick sb 1a2b)"', [1]),
        ("ACTION=evict\n$ACTION 1a2b", [1]),
        ('do_remove() { evict 1a2b; }\n"do_$1"', [1]),
        ("db::wipe node1", [3]),
    ],
)
def test_library_function_is_searched_only_if_it_may_be_called(tmp_path: Path, text: str, lines: list[int]) -> None:
    write(tmp_path, LIBRARY, "lib.sh")
    path = Path(write(tmp_path, f'#!/bin/bash\n. "$(dirname "$0")/lib.sh"\n{text}'))
    assert [command.lines[0] for command in find_changing_commands(path, path.read_text()) if command.file] == lines


@pytest.mark.slow
@needs_sandbox
def test_gate_is_inconclusive_if_first_make_target_only_makes_backups(tmp_path: Path) -> None:
    result = ovnswap("gate", write(tmp_path, MAKEFILE, "Makefile"), *FEW_RUNS, "-o", "json")
    (subject,) = json.loads(result.stdout)["subjects"]
    assert result.exit_code == ExitCode.INCONCLUSIVE
    assert [(finding["rule"], finding["line"]) for finding in subject["findings"]] == [("NOT-REACHED", 6)]


@pytest.mark.parametrize(
    ("text", "goals", "expected"),
    [
        (MAKEFILE, (), [(6, False)]),
        (MAKEFILE, ("evict",), [(6, True)]),
        (MAKEFILE, ("save",), []),
        (f".DEFAULT_GOAL := evict\n{MAKEFILE}", (), [(7, True)]),
        (
            "KO = kubectl ko\nall: out-nb\nout-%:\n\t$(KO) $* kick 1a2b\nstop: ; $(KO) reload",
            (),
            [(4, True), (5, False)],
        ),
    ],
)
def test_makefile_commands_are_selected_by_goal(
    text: str, goals: tuple[str, ...], expected: list[tuple[int, bool]]
) -> None:
    commands = find_changing_commands(Path("Makefile"), text, goals)
    assert [(command.lines[0], command.is_selected) for command in commands] == expected


def test_commands_are_found_in_called_scripts_and_python(tmp_path: Path) -> None:
    write(tmp_path, "ssh $1 sh <<EOF\nrm /etc/origin/ovn/ovnsb_db.db\nEOF", "wipe.sh")
    path = Path(write(tmp_path, "[ -e /tmp/reset ] && sh wipe.sh n1"))
    assert [(item.file, item.lines[0]) for item in find_changing_commands(path, path.read_text())] == [("wipe.sh", 1)]
    python = '"""Runs kubectl ko nb kick ID."""\nif broken:\n    run(["kubectl", "ko",\n        "nb", "kick", sid])\n'
    assert [item.lines for item in find_changing_commands(Path("job.py"), python)] == [range(3, 5)]


def test_only_conditional_tasks_of_playbook_are_searched() -> None:
    text = (
        "- hosts: masters\n  tasks:\n    - command: rm -rf /etc/origin/ovn\n"
        "    - name: Reset\n      command: >\n        kubectl ko nb\n        kick 1a2b\n      when: is_broken\n"
    )
    assert [command.lines for command in find_changing_commands(Path("site.yml"), text)] == [range(4, 9)]


@pytest.mark.parametrize(
    ("command", "effect"),
    [
        ("ssh n1 'rm -f /etc/origin/ovn/*'", Effect.REMOVES_FILES),
        ("rm /etc/ovn/ovn{nb,sb}_db.db", Effect.REMOVES_FILES),
        ("rm -f /etc/ovn/ovn[ns]b_db.db", Effect.REMOVES_FILES),
        ("rm -f /etc/ovn/ovn${db}_db.db", Effect.REMOVES_FILES),
        ("rm -f /etc/ovn/ovn$db\\_db.db", Effect.REMOVES_FILES),
        ('run(["ssh", node, "rm", "-rf", "/etc/origin/ovn"])', Effect.REMOVES_FILES),
        ("mv $dir/ovnsb_db.db /tmp", Effect.REMOVES_FILES),
        ("find /etc/origin/ovn -name '*.db' -delete", Effect.REMOVES_FILES),
        ("ovn-appctl -t nb.ctl cluster/leave OVN_Northbound", Effect.REMOVES_MEMBER),
        (f"{K} delete pods --selector app=ovn-central", Effect.STOPS_ALL_MEMBERS),
        (f"{K} delete pod $pod", Effect.RESTARTS_POD),
        ("rm /etc/ovn/ovnnb_db.20260101.backup", None),
        pytest.param("kubectl delete " + "-a " * 90, None, id="many-options"),
        ("cp /etc/origin/ovn/ovnnb_db.db /root", None),
        (f"{K} get pod -l app=ovn-central", None),
    ],
)
def test_find_effects_classifies_command(command: str, effect: Effect | None) -> None:
    assert find_effects(command) == ({effect} if effect else set())


@pytest.mark.slow
@needs_sandbox
@pytest.mark.parametrize(
    "call",
    ['kubectl("label", "node", name, LABEL)', 'kubectl("label", "nodes", "lon-m7", LABEL)', "kubectl(*line.split())"],
)
def test_lint_adds_node_that_python_program_labels(tmp_path: Path, call: str) -> None:
    text = (
        'import subprocess\nname, LABEL = "lon-" + "m7", "kube-ovn/role=master"\n'
        + 'line = f"label node {name} {LABEL}"\n' * ("line" in call)
        + f'def kubectl(*words):\n    subprocess.run(["kubectl", *words], check=True)\n{call}'
    )
    result = ovnswap("lint", write(tmp_path, text, "join.py"), "-o", "json", "--kube-ovn", "v1.16.2")
    assert [(item["verb"], item["node"]) for item in json.loads(result.stdout)["procedures"]] == [("add", "lon-m7")]


@pytest.mark.slow
def test_branch_that_wipes_every_member_is_reported_to_lose_writes(tmp_path: Path) -> None:
    path = write(tmp_path, f"if kubectl ko nb dbstatus | grep -q inconsistent; then\n{WIPE}\nfi")
    findings = json.loads(ovnswap("lint", path, "-o", "json", "--kube-ovn", "v1.16.2").stdout)["findings"]
    harms = {finding["seen"].rpartition("and then ")[2] for finding in findings if finding["rule"] == "WILL-FAIL"}
    assert harms == {"acknowledged writes are lost"}
