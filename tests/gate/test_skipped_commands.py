"""Tests that every command which runs a script reports a command that the lab skipped."""

import json
import re
from pathlib import Path
from xml.etree import ElementTree

import pytest

from ci.pinned import V1_17_6
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.gate.baselines.read_files import APPROVALS_FILE
from harness.runbooks.execution.program import infer_program_cluster
from tests.support.cli import PAGE, ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.git_project import commit_files, git, needs_git
from tests.support.messages import labeled

pytestmark = pytest.mark.slow

NODE = "kube-ovn-control-plane2"
CORDON, UNCORDON = f"kubectl cordon {NODE}", f"kubectl uncordon {NODE}"
PATCH = f"ssh {NODE} sudo /usr/bin/dnf -y update"
FEW_RUNS = ("--runs", "1", "--jobs", "1")
SINGLE_RUN = ("rehearse", "job.sh", "--as-is", "--no-faults")
GATE = ("gate", "job.sh", *FEW_RUNS, "--replays", "0")
COMMANDS = [
    pytest.param(SINGLE_RUN, id="single run"),
    pytest.param((*SINGLE_RUN, "--use-sandbox"), id="sandbox", marks=in_a_sandbox),
    pytest.param(("rehearse", "job.sh", "--as-is", *FEW_RUNS), id="campaign"),
    pytest.param(("gate", "job.sh", "--as-is", *FEW_RUNS), id="gate as is"),
    pytest.param(GATE, id="gate"),
    pytest.param(("lint", "job.sh"), id="lint"),
]


@pytest.fixture(autouse=True)
def _work_in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def write_script(*lines: str) -> None:
    Path("job.sh").write_text("\n".join(["#!/bin/bash", *lines, ""]))


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("first_line", ["set -e", CORDON], ids=["aborts", "continues"])
def test_skipped_change_is_inconclusive_without_suggested_stub(command: tuple[str, ...], first_line: str) -> None:
    write_script(first_line, PATCH, CORDON, UNCORDON)
    result = ovnswap(*command)
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    assert "job.sh:3" in result.stdout
    assert not re.search(r"is healthy|outcome: done", result.output)
    suggested = re.search(r"--stub\s+(\S+)", result.stdout)
    assert suggested is not None, result.output
    stubbed = ovnswap(*command, "--stub", suggested[1])
    assert stubbed.exit_code == ExitCode.OK, stubbed.output


def test_json_of_single_run_is_inconclusive() -> None:
    write_script(CORDON, PATCH, UNCORDON)
    data = json.loads(ovnswap(*SINGLE_RUN, "-o", "json").stdout)
    assert (data["ends"], [command["line"] for command in data["refused"]]) == ("inconclusive", [3])
    assert "--stub dnf" in data["next"]


def test_junit_has_skipped_case_for_skipped_change() -> None:
    write_script(CORDON, PATCH, UNCORDON)
    report = ElementTree.fromstring(ovnswap(*GATE, "-o", "junit").stdout)
    assert any("job.sh:3" in skipped.attrib["message"] for skipped in report.iter("skipped"))


@pytest.mark.parametrize(("line", "code"), [("{}", ExitCode.OK), ("load=$({})", ExitCode.INCONCLUSIVE)])
def test_skipped_query_matters_only_if_its_result_is_used(line: str, code: ExitCode) -> None:
    write_script(CORDON, line.format(f"ssh {NODE} dmesg -T"), UNCORDON)
    result = ovnswap(*SINGLE_RUN)
    assert result.exit_code == code, result.output
    assert ("--stub" in result.stdout) is (code is ExitCode.INCONCLUSIVE)


def test_stub_is_not_suggested_for_program_that_changes_cluster() -> None:
    write_script(CORDON, f"ssh {NODE} shred /dev/sda", UNCORDON)
    result = ovnswap(*SINGLE_RUN)
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    assert labeled(result.stdout, "next")
    assert "--stub" not in result.output


def test_damage_before_skipped_change_still_fails() -> None:
    write_script("kubectl -n kube-system delete pod -l app=ovn-central", "sleep 20", PATCH)
    result = ovnswap(*SINGLE_RUN)
    assert result.exit_code == ExitCode.FAILED, result.output
    assert "job.sh:4" in result.stdout


def test_single_run_of_runbook_is_inconclusive_if_it_stops_before_line() -> None:
    lines = (PAGE / "remove.txt").read_text().splitlines()
    lines.insert(3, "kubectl -n kube-system edit deployment ovn-central")
    Path("remove.txt").write_text("\n".join(lines))
    result = ovnswap("rehearse", "remove.txt", "--no-faults")
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    assert re.search("outcome: inconclusive: .*remove.txt:4", result.stdout)


@needs_git
def test_pull_request_can_approve_program_whose_only_change_is_skipped() -> None:
    git("init", "--quiet")
    commit_files({".gitignore": ""})
    write_script("set -e", PATCH, CORDON)
    git("add", "job.sh")
    command = ("gate", "--base", "HEAD", *FEW_RUNS, "--replays", "0")
    first = ovnswap(*command)
    assert first.exit_code == ExitCode.INCONCLUSIVE, first.output
    digest = re.search(r"(?m)^  ([0-9a-f]{12,})$", first.stdout)
    assert digest is not None, first.output
    Path(APPROVALS_FILE).write_text(f"{digest[1]} tested on a disposable cluster\n")
    approved = ovnswap(*command)
    assert approved.exit_code == ExitCode.OK, approved.output


@in_a_sandbox
@pytest.mark.parametrize(("remote", "verdict"), [("dnf -y update", "inconclusive"), ("dmesg -T", "done")])
def test_practice_lab_is_inconclusive_only_after_skipped_change(remote: str, verdict: str) -> None:
    write_script(CORDON, f"ssh {NODE} {remote}", UNCORDON)
    result = ovnswap("lab", "--exit-code", "--speed", "20", "--report", "lab.html", "--", "bash", "job.sh")
    assert result.exit_code == (ExitCode.OK if verdict == "done" else ExitCode.INCONCLUSIVE), result.output
    assert labeled(result.stderr, verdict)
    assert remote in Path("lab.html").read_text()


@pytest.mark.parametrize("command", [SINGLE_RUN, pytest.param((*SINGLE_RUN, "--use-sandbox"), marks=in_a_sandbox)])
@pytest.mark.parametrize(
    ("line", "suggests_stub"),
    [
        (f"ssh {NODE} 'echo poweroff | batch'", False),
        (f"ssh {NODE} defer-job --in 5m systemctl poweroff", False),
        (f"ssh {NODE} defer-job --in 5m logrotate", True),
    ],
)
def test_stub_is_not_suggested_if_it_hides_command(command: tuple[str, ...], line: str, suggests_stub: bool) -> None:
    write_script(CORDON, line, UNCORDON)
    result = ovnswap(*command)
    assert result.exit_code == ExitCode.INCONCLUSIVE, result.output
    assert ("--stub" in result.stdout, "run it directly" in result.stdout) == (suggests_stub, not suggests_stub)


def test_skipped_command_in_loop_is_listed_once() -> None:
    write_script(f"for n in kube-ovn-control-plane {NODE}; do ssh $n zypper patch; done")
    lines = [line for line in ovnswap(*SINGLE_RUN).stdout.splitlines() if line.startswith("SKIPPED")]
    assert lines == ["SKIPPED: job.sh:2: not supported by the lab: zypper patch: program not available"]


@pytest.mark.parametrize("command", [SINGLE_RUN, GATE])
def test_skipped_line_says_not_supported_once(command: tuple[str, ...]) -> None:
    write_script(CORDON, f"ssh {NODE} ovs-vsctl emer-reset", f"ssh {NODE} reboot --dry-run", UNCORDON)
    lines = [line for line in ovnswap(*command).stdout.splitlines() if re.match(r"(SKIPPED: )?job.sh:\d", line)]
    assert [line.count("not supported by the lab") for line in lines] == [1, 1]


def test_lab_keeps_example_names_if_script_names_only_first_node() -> None:
    write_script("set -e", "ovnswap check stop kube-ovn-control-plane", "ssh kube-ovn-control-plane reboot")
    spec = infer_program_cluster(Path("job.sh"), ClusterSpec(versions=V1_17_6))
    assert set(spec.node_names()[: spec.members]) == set(ClusterSpec(versions=V1_17_6).node_names()[:3])
