"""Tests that a reboot is either run in the lab or reported as not reached. All commands act on simulated nodes."""

import json
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.runbooks.execution import result as execution_result
from harness.runbooks.execution import script_run
from harness.runbooks.reader import infer_clusters
from harness.runbooks.unreached import find_changing_commands
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(versions=V1_16_2)
NODES = SPEC.node_names()[:3]
PLAY = "- hosts: {hosts}\n  gather_facts: false\n  become: true\n  serial: {serial}\n  tasks:\n{tasks}"
REBOOT_TASK = "    - name: Activate the kernel\n      reboot: {post_reboot_delay: 100}\n"


def write(folder: Path, name: str, text: str) -> Path:
    (folder / name).write_text(text)
    return folder / name


def lint_loop(folder: Path, body: str) -> tuple[int, list[tuple[str, int]]]:
    """Lint a loop over all members whose ``body`` starts at line 3, and return the exit code and the findings."""
    text = f"for n in {' '.join(NODES)}; do\nkubectl cordon $n\n{body}\nkubectl uncordon $n\ndone\n"
    result = ovnswap("lint", str(write(folder, "job.sh", text)), "-o", "json", "--kube-ovn", "v1.16.2")
    return result.exit_code, [(item["rule"], item["line"]) for item in json.loads(result.stdout)["findings"]]


@pytest.mark.parametrize(
    ("check", "expected"),
    [
        (":", (ExitCode.FAILED, [("WILL-FAIL", 5)])),
        ("ovnswap check stop $n --backend kube --wait 5m", (ExitCode.OK, [])),
    ],
)
def test_lint_evaluates_reboot_that_depends_on_reboot_required(tmp_path: Path, check: str, expected: object) -> None:
    body = f"{check} || exit\nif ssh $n test -e /var/run/reboot-required; then\nssh $n reboot\nfi"
    assert lint_loop(tmp_path, body) == expected


@pytest.mark.parametrize(
    ("body", "line"),
    [
        ("ssh $n 'if [ -e /run/patched ]; then sudo reboot; fi'", 3),
        ("if ssh $n test -e /run/patched; then\nkubectl drain $n --ignore-daemonsets\nfi", 4),
    ],
)
def test_lint_is_inconclusive_if_stop_has_other_condition(tmp_path: Path, body: str, line: int) -> None:
    assert lint_loop(tmp_path, body) == (ExitCode.INCONCLUSIVE, [("NOT-REACHED", line)])


def test_reboot_removes_request_and_changes_boot_id(tmp_path: Path) -> None:
    show = f"ssh {NODES[2]} 'cat /proc/sys/kernel/random/boot_id; test -f /run/reboot-required; echo $?'\n"
    path = write(tmp_path, "job.sh", f"{show}{show}ssh {NODES[2]} reboot\nsleep 120\n{show}")
    output = script_run.run_script(path, SPEC, execution_method=execution_result.INTERPRETED).output.split()
    assert output[1::2] == ["0", "0", "1"]
    assert output[0] == output[2] != output[4]


@pytest.mark.parametrize(
    ("name", "text", "is_stop"),
    [
        ("a.sh", 'ssh -o BatchMode=yes "root@$n" reboot', True),
        ("a.sh", "ssh $n sudo -n /sbin/shutdown -r now", True),
        ("a.sh", 'on_node "$n" systemctl poweroff', True),
        ("a.sh", '$KUBECTL drain "$n"', True),
        ("a.sh", 'k delete pod "$pod"', True),
        ("a.sh", "kubectl -n kube-system rollout restart deploy/ovn-central", True),
        ("a.py", 'run(["ssh", node, "sudo", "reboot"])', True),
        ("a.py", 'ssh(node, "reboot")', True),
        ("a.yml", "- name: Restart\n  ansible.builtin.reboot:\n  when: patched", True),
        ("a.yml", "- shell: sleep 2 && reboot\n  when: patched", True),
        ("a.sh", "ssh $n test -f /var/run/reboot-required", False),
        ("a.sh", 'fail "$n did not reboot in time"', False),
        ("a.sh", 'fail "$n is stuck; reboot it by hand"', False),
        ("a.sh", 'fail "$n drain timed out"', False),
        ("a.sh", "ssh $n shutdown -c", False),
        ("a.sh", 'talosctl -e 10.0.0.1 -n "$n" reboot', True),
        ("a.sh", "talosctl -n $n get members", False),
        ("a.sh", "kubectl delete pod -n $NS -l app=ovs", False),
        ("a.py", "reboot = pool.shutdown()", False),
        ("a.yml", "- set_fact:\n    reboot: true\n  when: patched", False),
    ],
)
def test_search_finds_only_commands_that_may_stop_member(name: str, text: str, is_stop: bool) -> None:
    commands = find_changing_commands(Path(name), f"{text}\n")
    assert any(command.is_destructive for command in commands) == is_stop


def test_playbook_is_parsed_despite_shebang() -> None:
    play = PLAY.format(hosts="localhost", serial=1, tasks="    - command: kubectl label node n3 kube-ovn/role-\n")
    (inferred,) = infer_clusters(f"#!/usr/bin/env ansible-playbook\n---\n{play}".encode(), "site.yml")
    assert (inferred.verb, inferred.node) == ("remove", "n3")


@in_a_sandbox
@pytest.mark.needs_libraries
def test_reboot_module_times_out_if_node_stays_down(tmp_path: Path) -> None:
    task = "    - reboot: {reboot_command: /lab/programs/poweroff, reboot_timeout: 20}\n"
    run = script_run.run_script(write(tmp_path, "site.yml", PLAY.format(hosts="masters", serial=1, tasks=task)), SPEC)
    assert (run.code, run.stopped_nodes) == (2, (NODES[0],)), run.output
    assert "timeout=20" in run.output.splitlines()[-1]


@in_a_sandbox
@pytest.mark.needs_libraries
def test_reboot_module_loses_quorum_without_serial(tmp_path: Path) -> None:
    play = PLAY.format(hosts="kube-master", serial="100%", tasks=REBOOT_TASK)
    run = script_run.run_script(write(tmp_path, "site.yml", play), SPEC)
    assert (run.code, run.has_lost_quorum, run.line, run.refused) == (0, True, 7, ()), run.output


@in_a_sandbox
@pytest.mark.needs_libraries
def test_reboot_module_keeps_quorum_with_serial(tmp_path: Path) -> None:
    stat = "    - stat: path=/var/run/reboot-required\n      register: request\n"
    play = PLAY.format(hosts="server", serial=1, tasks=f"{stat}{REBOOT_TASK}      when: request.stat.exists\n")
    run = script_run.run_script(write(tmp_path, "site.yml", play), SPEC)
    assert (run.code, run.failures, run.stopped_nodes, run.refused) == (0, (), tuple(NODES), ()), run.output


@in_a_sandbox
@pytest.mark.needs_libraries
@pytest.mark.parametrize(
    ("command", "hosts", "names"),
    [("lint", "masters", ("Check the ticket", "site.yml:6", "CHG-1")), ("gate", "rack7", ("matched 'rack7'",))],
)
def test_playbook_without_changes_names_cause(tmp_path: Path, command: str, hosts: str, names: tuple[str, ...]) -> None:
    play = PLAY.format(
        hosts=hosts, serial=1, tasks=f"    - name: Check the ticket\n      fail: msg=CHG-1\n{REBOOT_TASK}"
    )
    result = ovnswap(command, str(write(tmp_path, "site.yml", play)), "--kube-ovn", "v1.16.2")
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    assert all(name in " ".join(result.output.split()) for name in names), result.output
