"""``gate``, ``rehearse`` and the promised stall depend on the text of an export, not on the steps that it embeds."""

import json
import re
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.errors import ExitCode
from harness.executors import create
from harness.export import commands, markdown, script
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.gate.engine import run_gate
from harness.gate.subject import subjects_from_file
from harness.procedures import guarded
from harness.runbooks.execution.exports.text import ExportedText
from tests.support.cli import OLD_NODE, SIM, error_message, ovnswap
from tests.support.gate import SINGLE_RUN
from tests.support.released_files import RELEASED_DIR

pytestmark = pytest.mark.slow

FOLLOWER = "kube-ovn-control-plane3"


def rewrite_commands(monkeypatch: pytest.MonkeyPatch, edit: Callable[[str], str]) -> None:
    """Make new runbooks contain other commands for the same steps, as those of another release would."""
    original = commands.step_commands

    def edited(*arguments):
        return tuple(
            tuple(replace(line, command=edit(line.command)) for line in lines) for lines in original(*arguments)
        )

    monkeypatch.setattr(markdown, "step_commands", edited)


def export(path: Path) -> str:
    with closing(create("sim", ClusterSpec(members=3, spares=1, versions=V1_17_6))) as lab:
        view = lab.view()
        plan = guarded.remove(view, OLD_NODE)
    render = script.render_script if path.suffix == ".sh" else markdown.render_runbook
    path.write_text(render(plan, plan.forecast(view), view), encoding="utf-8")
    return str(path)


def gate(path: str, runs: int = 1) -> tuple[int, dict]:
    result = ovnswap("gate", path, "--runs", str(runs), "--jobs", "1", "--replays", "0", "-o", "json")
    return result.exit_code, json.loads(result.stdout)["subjects"][0]


def rehearse_once(path: str, *options: str) -> dict:
    return json.loads(ovnswap("rehearse", path, *options, "-o", "json").stdout)


def test_gate_fails_runbook_whose_commands_differ_from_its_steps(tmp_path: Path, monkeypatch) -> None:
    rewrite_commands(monkeypatch, lambda command: "true" if "cluster/kick OVN_South" in command else command)
    path = export(tmp_path / "plan.md")
    assert ovnswap("lint", path).exit_code == ExitCode.OK, "the embedded steps must be correct"
    code, subject = gate(path)
    assert (code, subject["way"]) == (ExitCode.FAILED, "played")
    replay = subject["stories"][0]["replay"].split()
    assert replay[:3] == ["ovnswap", "rehearse", path]
    assert ovnswap(*replay[1:]).exit_code == ExitCode.FAILED


def test_rehearse_injects_no_faults_if_script_fails_without_them(tmp_path: Path, monkeypatch) -> None:
    """After a fault, the operator finishes the change with ovnswap, which would hide that the script always stops."""
    original = script.required_functions
    broken = "\nback_up() { fail 'no backup'; }\n"
    monkeypatch.setattr(script, "required_functions", lambda *args, **options: original(*args, **options) + broken)
    path = export(tmp_path / "plan.sh")
    result = ovnswap("rehearse", path, "--runs", "2", "--jobs", "1")
    assert result.exit_code != ExitCode.OK
    assert "no backup" in error_message(result)
    assert ovnswap("rehearse", path, "--no-faults").exit_code == ExitCode.FAILED


def test_file_check_stops_only_script_that_contains_it(tmp_path: Path) -> None:
    """The follower has caught up by the time that it restarts, so only a check of its files finds the gap.

    The probes of this release do not check the files.
    """
    fault = ("--at", f"2:before:disk-full@{FOLLOWER}", "--pace", "60", "--kube-ovn", "v1.16.2")
    old = rehearse_once(str(RELEASED_DIR / "ea76eb52" / "plan.sh"), *fault)
    new = rehearse_once(export(tmp_path / "plan.sh"), *fault)
    assert (old["runs"][0], new["runs"][0]) == ("done", "stopped")
    assert any("skips past" in event["what"] for event in new["story"])


def test_operator_resumes_killed_script_at_its_step(tmp_path: Path) -> None:
    path = export(tmp_path / "plan.sh")
    result = ovnswap("rehearse", path, "--at", "7:during:operator-dies")
    assert result.exit_code == ExitCode.OK, result.output
    assert f"sh {path} 7" in result.stdout
    assert re.findall(r"step (\d+):", result.stdout)[5:9] == ["6", "7", "7", "8"]


def test_properties_see_commands_of_runbook(tmp_path: Path, monkeypatch) -> None:
    """The files of a member are deleted, which only a check of the action itself detects in time."""
    deletion = f"ssh {FOLLOWER} rm /etc/origin/ovn/ovnnb_db.db"
    rewrite_commands(monkeypatch, lambda command: f"{deletion}; {command}" if "kubectl label" in command else command)
    run = rehearse_once(export(tmp_path / "plan.md"), "--no-faults")
    assert run["ends"] == "unsafe"
    assert any(reason.startswith("P5: ") for reason in run["reasons"])


def test_export_that_lab_cannot_execute_is_inconclusive(tmp_path: Path, monkeypatch) -> None:
    rewrite_commands(monkeypatch, lambda command: f"virsh list; {command}" if "kubectl label" in command else command)
    path = export(tmp_path / "plan.md")
    code, subject = gate(path, runs=4)
    assert (code, subject["way"]) == (ExitCode.INCONCLUSIVE, None)
    rehearsal = ovnswap("rehearse", path, "--runs", "2", "--jobs", "1")
    assert rehearsal.exit_code == ExitCode.INCONCLUSIVE
    assert "virsh" in rehearsal.stderr


def promised_stalls(*options: str) -> list[int]:
    text = " ".join(ovnswap("plan", "remove", OLD_NODE, *SIM, *options).stdout.split())
    return [int(seconds) for match in re.findall(r"(\d+) s in nb and (\d+) s in sb", text) for seconds in match]


def test_promised_stall_is_that_of_printed_commands(monkeypatch) -> None:
    """These commands restart the leader's pod without moving leadership first, so writes wait for an election."""
    rewrite_commands(monkeypatch, lambda command: "true" if "transfer-leadership" in command else command)
    releases = "--kubernetes", "1.20", "--kube-ovn", "v1.13.15", "--ovs", "3.1"
    runner, runbook = promised_stalls(*releases), promised_stalls(*releases, "-o", "md")
    assert max(runbook) > max(runner) + 2
    assert promised_stalls(*releases, "--commands") == runbook


def test_script_attributes_stall_to_apply_and_is_not_executed(monkeypatch) -> None:
    monkeypatch.setattr(ExportedText, "create_operator", lambda *_: pytest.fail("plan executed the script"))
    script = ovnswap("plan", "remove", OLD_NODE, *SIM, "-o", "sh")
    assert script.exit_code == ExitCode.OK, script.output
    assert "# writes:  with ovnswap apply, they pause for about" in script.stdout
    assert "writes:  pause for about" in ovnswap("plan", "remove", OLD_NODE, *SIM).stdout


def test_no_stall_is_promised_if_commands_do_not_finish(monkeypatch) -> None:
    rewrite_commands(monkeypatch, lambda command: "false" if "kubectl label" in command else command)
    assert promised_stalls()
    assert not promised_stalls("-o", "md")


@pytest.mark.parametrize(("minor", "is_tested_on_1_20"), [(20, True), (30, False)])
def test_runbook_is_gated_on_releases_with_its_deletion_order(minor: int, is_tested_on_1_20: bool) -> None:
    with closing(create("sim", ClusterSpec(versions=Versions((1, minor), "v1.13.15", "3.1")))) as lab:
        view = lab.view()
        plan = guarded.remove(view, OLD_NODE)
    (subject,) = subjects_from_file(markdown.render_runbook(plan, plan.forecast(view), view).encode(), "plan.md")
    variants = run_gate(subject, replace(SINGLE_RUN, profiles=VERSION_PROFILES)).variants
    assert {variant.versions.kubernetes == (1, 20) for variant in variants} == {is_tested_on_1_20}


def test_runbook_for_current_kubernetes_is_rehearsed_on_current_releases(tmp_path: Path) -> None:
    path = str(tmp_path / "plan.md")
    assert ovnswap("plan", "remove", OLD_NODE, *SIM, "--kubernetes", "1.30", "-f", path).exit_code == ExitCode.OK
    assert rehearse_once(path, "--no-faults")["ends"] == "done"
