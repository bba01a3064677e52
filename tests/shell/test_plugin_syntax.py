"""Tests for the two syntaxes of ``kubectl ko``. The pairs follow the migration table in Kube-OVN's documentation."""

import shlex

import pytest

from harness.pasted.command_effects import NOTHING, SERVERS, changed_parts
from harness.runbooks.command_table import RunbookCommand, parse_command
from harness.shell.cmdline.effects import is_irrelevant_command
from harness.shell.cmdline.normalize import normalize_command, split_namespace


@pytest.mark.parametrize(
    ("new", "old"),
    [
        ("db sb status", "sb status"),
        ("--timeout 30s db nb kick 7e21", "nb kick 7e21"),
        ("db nb backup --output=north.backup", "nb backup"),
        ("db health", "nb dbstatus"),
        ("exec nbctl --context prod -- ls-add a -- lsp-add a b", "nbctl ls-add a -- lsp-add a b"),
        ("exec ic-sbctl -- show", "icsbctl show"),
        ("exec vsctl --node rack-7 -- --timeout=5 show", "vsctl rack-7 --timeout=5 show"),
        ("restart", "reload"),
    ],
)
def test_both_syntaxes_normalize_to_same_command(new: str, old: str) -> None:
    expected = ["kubectl", "ko", *old.split()]
    assert normalize_command(["kubectl", "ko", *new.split()]) == expected
    assert normalize_command(expected) == expected


def test_plugin_option_selects_namespace() -> None:
    command = shlex.split("kubectl ko db nb status --kube-ovn-namespace sdn")
    assert split_namespace(command) == (["kubectl", "ko", "nb", "status"], "sdn")


def test_runbook_kick_in_new_syntax_is_kick() -> None:
    command = parse_command(shlex.split("kubectl ko db sb kick 7e21"), 1, "")
    assert isinstance(command, RunbookCommand)
    assert (command.verb, command["db"], command["id"]) == ("kick", "sb", "7e21")


@pytest.mark.parametrize(
    ("arguments", "parts"),
    [
        ("db sb kick 7e21", {"sb"}),
        ("db sb kick 7e21 --dry-run=false", {"sb"}),
        ("db nb restore --source-node rack-7 --yes", SERVERS),
        ("restart", SERVERS),
        ("perf recovery --yes", SERVERS),
        ("exec deploy/ovn-central -- rm /etc/ovn/ovnnb_db.db", {"nb"}),
        ("db sb kick 7e21 --dry-run", NOTHING),
        ("exec sbctl -- show", NOTHING),
        ("db health", NOTHING),
    ],
)
def test_only_changes_in_new_syntax_make_earlier_output_stale(arguments: str, parts: set[str]) -> None:
    assert changed_parts(f"kubectl ko {arguments}") == parts
    assert is_irrelevant_command(["kubectl", "ko", *arguments.split()]) == (not parts)
