"""Tests for the syntax of ``kubectl ko`` on each release: the warning, and the commands that ovnswap prints."""

import re
from pathlib import Path

import pytest

from harness.cluster import Database
from harness.cluster.plugin_syntax import describe_plugin_mismatch
from harness.errors import ExitCode
from harness.procedures.steps.command_lines import run_via_plugin
from harness.runbooks.command_table import parse_command
from harness.runbooks.lint import RULES
from tests.support.cli import ovnswap
from tests.support.messages import mentions
from tests.support.paths import ROOT
from tests.support.views import healthy

SCRIPT_RELEASE, GO_RELEASE = "v1.16.24", "v1.17.0"
SCRIPT_COMMANDS = (
    "kubectl ko nb status",
    'id=$(kubectl --context prod ko "$db" status | head -1)',
    "kubectl-ko sb kick d64b",
    "k ko nbctl show",
    "- shell: kubectl ko {{ item }} status",
    'run(["kubectl", "ko", "nb", "backup"])',
    "\tkubectl ko $* status",
)
GO_COMMANDS = (
    "kubectl ko db nb status",
    "kubectl ko db $db kick $id",
    "kubectl-ko db health",
    "kubectl ko exec nbctl -- show",
    "kubectl ko logs --component ovn",
)


@pytest.mark.parametrize("command", [*SCRIPT_COMMANDS, *GO_COMMANDS])
def test_command_is_reported_only_on_release_with_other_plugin(command: str) -> None:
    own, other = (SCRIPT_RELEASE, GO_RELEASE) if command in SCRIPT_COMMANDS else (GO_RELEASE, SCRIPT_RELEASE)
    assert describe_plugin_mismatch(f"set -e\n{command}\n", own) == ""
    assert "line 2" in describe_plugin_mismatch(f"set -e\n{command}\n", other)


@pytest.mark.parametrize("release", [SCRIPT_RELEASE, GO_RELEASE, "master"])
@pytest.mark.parametrize(
    "text", ["# kubectl ko nb status; kubectl ko db health", "kubectl ko trace default/web", "modinfo ovs.ko log"]
)
def test_comments_and_common_commands_are_not_reported(text: str, release: str) -> None:
    assert describe_plugin_mismatch(text, release) == ""


def test_master_has_go_plugin_and_unknown_release_gets_no_warning() -> None:
    assert describe_plugin_mismatch(SCRIPT_COMMANDS[0], "master")
    assert describe_plugin_mismatch("\n".join(SCRIPT_COMMANDS + GO_COMMANDS), "") == ""


@pytest.mark.parametrize(("release", "uses_plugin"), [(SCRIPT_RELEASE, True), (GO_RELEASE, False)])
def test_documented_procedure_prints_command_that_works_on_release(release: str, uses_plugin: bool) -> None:
    command = run_via_plugin(healthy(3).kube_ovn(release).view(), Database.SB, "kick e9f7")
    assert command.endswith("ko sb kick e9f7" if uses_plugin else "cluster/kick OVN_Southbound e9f7")


@pytest.mark.parametrize("release", [SCRIPT_RELEASE, GO_RELEASE])
def test_lint_fixes_and_manual_removal_work_with_either_plugin(release: str) -> None:
    pages = [path.read_text("utf-8") for path in (ROOT / "examples" / "manual-removal").glob("*.md")]
    assert pages
    assert [text for text in (*pages, *(rule.fix for rule in RULES)) if describe_plugin_mismatch(text, release)] == []


def test_unrecognized_plugin_command_gets_example_in_both_syntaxes() -> None:
    expected = parse_command(["kubectl", "ko", "db", "nb", "state"], 1, "")
    assert isinstance(expected, str)
    assert mentions(expected, "kubectl ko nb status", "kubectl ko db nb status")


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        ("lint", "--strict"),
        ("rehearse", "--as-is", "--no-faults"),
        ("gate", "--runs", "1", "--replays", "0", "--jobs", "1", "--strict"),
    ],
    ids=lambda command: command[0],
)
@pytest.mark.parametrize(("status", "is_reported"), [("sb status", True), ("db sb status", False)])
def test_command_warns_about_plugin_syntax_without_failing(
    tmp_path: Path, command: tuple[str, ...], status: str, is_reported: bool
) -> None:
    script = tmp_path / "mark.sh"
    script.write_text(f"#!/bin/bash\nset -e\nkubectl ko {status}\nkubectl label node kube-ovn-control-plane rack=7\n")
    result = ovnswap(command[0], str(script), *command[1:], "--kube-ovn", "v1.17.6")
    assert result.exit_code == ExitCode.OK, result.output
    assert bool(re.search(r"warning: .*plugin.* line 3", result.output)) == is_reported, result.output
