"""Tests of scripts that reboot nodes with ``shutdown`` or ``talosctl``. All commands act on simulated nodes."""

import json
import re
from pathlib import Path

import pytest

from ci.pinned import V1_16_2
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, ExitCode
from harness.gate.branches import check_branches
from harness.rehearsal.case import PlannedFault, Position
from harness.runbooks.execution.result import INTERPRETED, SANDBOX, ScriptRun
from harness.runbooks.execution.script_run import run_script
from harness.runner.explain import remedies
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(versions=V1_16_2)
NODES = FIRST, SECOND, THIRD = tuple(SPEC.node_names()[:3])
with_each_execution_method = pytest.mark.parametrize(
    "execution_method", [INTERPRETED, pytest.param(SANDBOX, marks=in_a_sandbox)]
)


def run(
    folder: Path, *lines: str, execution_method: str = INTERPRETED, faults: tuple[PlannedFault, ...] = ()
) -> ScriptRun:
    (folder / "job.sh").write_text("\n".join([*lines, ""]))
    return run_script(folder / "job.sh", SPEC, faults, execution_method=execution_method)


@with_each_execution_method
def test_overlapping_shutdowns_fail_after_script_has_exited(tmp_path: Path, execution_method: str) -> None:
    lines = f"ssh {THIRD} shutdown -r +3", f"ssh {FIRST} shutdown --reboot 3 patched"
    result = run(tmp_path, *lines, "echo scheduled", execution_method=execution_method)
    assert (result.code, result.has_lost_quorum, result.line) == (0, True, 2)
    assert result.blame.remedy == remedies.REBOOT_WITHOUT_DELAY


def test_overlapping_shutdowns_are_not_exempted_by_fault_on_same_node(tmp_path: Path) -> None:
    crash = PlannedFault(1, Position.BEFORE, "crash", FIRST)
    result = run(tmp_path, f"ssh {FIRST} shutdown -r +3", f"ssh {THIRD} shutdown -r +3", faults=(crash,))
    assert (result.has_lost_quorum, result.line) == (True, 2)


def test_staggered_shutdowns_pass(tmp_path: Path) -> None:
    result = run(tmp_path, f"ssh {SECOND} shutdown -r +5", f"ssh {THIRD} shutdown -r")
    assert (result.failures, result.stopped_nodes, result.has_stopped_machine) == ((), (THIRD, SECOND), True)


@pytest.mark.parametrize(
    "command",
    [
        ("rehearse", "--as-is", "--no-faults"),
        pytest.param(("gate", "--runs", "1", "--jobs", "1", "--replays", "0"), marks=pytest.mark.slow),
    ],
)
@pytest.mark.parametrize(("pause", "has_warning"), [(1, True), (300, False)])
def test_pass_warns_only_if_shutdowns_are_pending_together(
    tmp_path: Path, command: tuple[str, ...], pause: int, has_warning: bool
) -> None:
    first = f"ovnswap apply stop {THIRD} --hold 1m", f"ssh {THIRD} shutdown -r +3", f"sleep {pause}"
    second = f"ovnswap apply stop {SECOND} --wait 9m", f"ssh {SECOND} shutdown -r +6"
    (tmp_path / "job.sh").write_text("\n".join(["set -e", *first, *second, ""]))
    result = ovnswap(*command, str(tmp_path / "job.sh"))
    assert result.exit_code == ExitCode.OK, result.output
    assert ("shutdowns" in result.stdout) is has_warning, result.output


def test_pending_shutdown_of_non_member_does_not_overlap(tmp_path: Path) -> None:
    spec = ClusterSpec(spares=1, versions=V1_16_2)
    (tmp_path / "job.sh").write_text(f"ssh {spec.node_names()[3]} shutdown -r\nssh {SECOND} shutdown -r\n")
    result = run_script(tmp_path / "job.sh", spec)
    assert (result.code, result.overlapping_shutdowns) == (0, ())


def test_cancelled_shutdown_passes(tmp_path: Path) -> None:
    result = run(tmp_path, f"ssh {SECOND} shutdown -r", f"ssh {THIRD} shutdown -r", f"ssh {THIRD} shutdown -c")
    assert (result.failures, result.stopped_nodes) == ((), (SECOND,))


def test_gate_counts_cancelled_shutdown_as_reached(tmp_path: Path) -> None:
    result = run(tmp_path, f"ssh {SECOND} shutdown -r +9", f"ssh {SECOND} shutdown -c")
    path = tmp_path / "job.sh"
    assert (result.stopped_nodes, check_branches(path, path.read_bytes(), (), [result], None).findings) == ((), ())


@with_each_execution_method
def test_only_root_can_log_in_during_last_five_minutes_before_shutdown(tmp_path: Path, execution_method: str) -> None:
    address = SPEC.address(THIRD)
    logins = [f"ops@{THIRD}", f"ops@{address}", f"-l ops {THIRD}", f"{THIRD} -o User=ops"]
    logins += [f"ops@{FIRST}", f"root@{THIRD}", f"-l root {THIRD}", THIRD]
    lines = [f"ssh -n ops@{THIRD} sudo shutdown -r +7", f"ssh -n ops@{THIRD} echo in=early", "sleep 125"]
    lines += [f"ssh -n {login} echo in={index}" for index, login in enumerate(logins)]
    # With input, the sandbox's ssh goes through the real kubectl and the lab's API server.
    lines += [f"echo in=piped | ssh ops@{THIRD} cat", f"ssh -n root@{THIRD} shutdown -c"]
    lines += [f"echo in=cancelled | ssh ops@{THIRD} cat"]
    result = run(tmp_path, *lines, execution_method=execution_method)
    assert re.findall(r"in=(\w+)", result.output) == ["early", "4", "5", "6", "7", "cancelled"]
    assert result.output.count("System is going down") == 5


def test_script_loses_quorum_if_its_user_cannot_cancel_shutdowns(tmp_path: Path) -> None:
    commands = ("shutdown -r +2", "shutdown -c")
    lines = [f"ssh ops@{node} sudo {command}" for node in (FIRST, THIRD) for command in commands]
    result = run(tmp_path, *lines, "true")
    assert result.stopped_nodes == (FIRST, THIRD)
    assert result.failures


def test_shutdown_is_attributed_to_its_line_while_other_command_runs_on_node(tmp_path: Path) -> None:
    result = run(tmp_path, f"ssh {SECOND} shutdown -r", f"ssh {THIRD} shutdown -r", f"ssh {THIRD} sleep 70")
    assert (result.line, result.stopped_nodes) == (2, (SECOND, THIRD))


@pytest.mark.parametrize(
    ("command", "loses_quorum"), [("check stop", True), ("apply stop", False), ("apply stop --hold 1m", True)]
)
def test_only_reservation_protects_pending_shutdown(tmp_path: Path, command: str, loses_quorum: bool) -> None:
    # With --hold 1m, the reservation expires while the first shutdown is still pending.
    steps = (f"ovnswap {command} {SECOND}", f"ssh {SECOND} shutdown -r +2", f"ovnswap {command} {THIRD} --wait 9m")
    result = run(tmp_path, "set -e", *steps, f"ssh {THIRD} shutdown -r +1")
    assert (result.code, result.has_lost_quorum) == (0, loses_quorum), result.output


@in_a_sandbox
@pytest.mark.needs_libraries
@pytest.mark.parametrize(
    ("task", "loses_quorum"),
    [("command: /sbin/shutdown -r +2", True), ("reboot: {pre_reboot_delay: 60, post_reboot_delay: 160}", False)],
)
def test_playbook_is_checked_during_delayed_shutdown(tmp_path: Path, task: str, loses_quorum: bool) -> None:
    play = f"- hosts: {SECOND},{THIRD}\n  gather_facts: false\n  serial: 1\n  tasks:\n    - {task}\n"
    (tmp_path / "site.yml").write_text(play)
    result = run_script(tmp_path / "site.yml", SPEC)
    assert (result.code, result.refused, result.stopped_nodes) == (0, (), (SECOND, THIRD)), result.output
    assert (result.has_lost_quorum, result.line) == (loses_quorum, 5)


@with_each_execution_method
def test_talosctl_reboot_waits_for_node(tmp_path: Path, execution_method: str) -> None:
    second = f"talosctl reboot --nodes={SPEC.address(THIRD)} -m powercycle --timeout 1h5m"
    result = run(
        tmp_path,
        "set -e",
        f"talosctl -e lb --context prod -n {FIRST} reboot",
        "sleep 20",
        second,
        execution_method=execution_method,
    )
    assert (result.code, result.failures, result.refused, result.stopped_nodes) == (0, (), (), (FIRST, THIRD))
    assert result.changes[1].typed == second


@with_each_execution_method
@pytest.mark.parametrize(
    "lines",
    [
        (f"talosctl reboot -n {FIRST} --wait=false", f"talosctl reboot -n {SECOND} --wait=false"),
        ("echo both", f"talosctl reboot -n {FIRST},{SECOND}"),
    ],
)
def test_talosctl_reboots_fail_if_they_overlap(tmp_path: Path, lines: tuple[str, str], execution_method: str) -> None:
    result = run(tmp_path, *lines, execution_method=execution_method)
    assert (result.code, result.has_lost_quorum, result.line) == (0, True, 2)


def test_talosctl_reboot_fails_after_timeout(tmp_path: Path) -> None:
    result = run(tmp_path, f"talosctl reboot -n {THIRD} --timeout=20s || echo $? $SECONDS")
    assert result.output.split()[-2:] == ["1", "20"]


@pytest.mark.parametrize(
    "arguments",
    ["reboot", "upgrade -n NODE", "reset --reboot -n NODE", "reboot -n NODE --help", "reboot -n NODE --wait false"],
)
def test_talosctl_declines_other_forms(tmp_path: Path, arguments: str) -> None:
    command = f"talosctl {arguments.replace('NODE', THIRD)}"
    with pytest.raises(BadInput, match=f"{command}: not supported"):
        run(tmp_path, command)


@in_a_sandbox
def test_sandbox_reports_declined_power_commands(tmp_path: Path) -> None:
    result = run(tmp_path, f"talosctl shutdown -n {THIRD}", f"ssh {THIRD} init q", execution_method=SANDBOX)
    assert [(command.line, command.changes) for command in result.refused] == [(1, True), (2, True)]
    assert not result.has_stopped_machine
    assert "reboot --nodes NODE" in result.output


@pytest.mark.parametrize("command", ["ssh <node> sudo shutdown -r now", "talosctl reboot --nodes <node>"])
def test_lint_runs_runbook_that_reboots_placeholder(tmp_path: Path, command: str) -> None:
    page = tmp_path / "patch.md"
    page.write_text(f"# Patch a node\n\n```sh\novnswap check stop <node> --wait 5m\n{command}\n```\n")
    result = ovnswap("lint", str(page), "-o", "json", "--kube-ovn", "v1.16.2")
    assert result.exit_code == ExitCode.OK, result.stderr
    assert json.loads(result.stdout)["findings"] == []
