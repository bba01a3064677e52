"""Tests that the preferred and the original names of options and option values are equivalent."""

from __future__ import annotations

from unittest import mock

import click
import pytest

from harness.cli.app import cli
from harness.cli.embedded_commands import find_commands
from harness.cli.options.run import RunOptions
from harness.errors import ExitCode
from tests.support.cli import ovnswap

NODE = "kube-ovn-control-plane2"
SPARE = "kube-ovn-control-plane4"
PLAN, APPLY, REHEARSE = (f"{command} remove {NODE}" for command in ("plan", "apply", "rehearse"))

# Each row has the command, the preferred name, the original name, the original variable and the value (None for flags).
ALIASES = [
    (PLAN, "--reconcile", "--mend", "OVNSWAP_PLAN_REMOVE_MEND", None),
    ("resume", "--reconcile", "--mend", "OVNSWAP_RESUME_MEND", None),
    ("abort", "--rollback", "--back", "OVNSWAP_ABORT_BACK", None),
    (PLAN, "--ovs-batch-size", "--agents-at-once", "OVNSWAP_PLAN_REMOVE_AGENTS_AT_ONCE", "7"),
    (APPLY, "--no-write-probe", "--no-writes", "OVNSWAP_APPLY_REMOVE_NO_WRITES", None),
    (PLAN, "--initial-fault", "--begin", "OVNSWAP_BEGIN", f"wipe@{NODE}"),
    (REHEARSE, "--no-faults", "--calm", "OVNSWAP_REHEARSE_REMOVE_CALM", None),
    (REHEARSE, "--partial-heal", "--core", "OVNSWAP_REHEARSE_REMOVE_CORE", None),
    (REHEARSE, "--replay-schedule", "--tape", "OVNSWAP_REHEARSE_REMOVE_TAPE_TEXT", "tape/1;happy"),
    (REHEARSE, "--other-leader", "--another-leads", "OVNSWAP_REHEARSE_REMOVE_ANOTHER_LEADS", None),
]
NEW_VARIABLES = [
    "OVNSWAP_PLAN_REMOVE_RECONCILE",
    "OVNSWAP_RESUME_RECONCILE",
    "OVNSWAP_ABORT_ROLLBACK",
    "OVNSWAP_PLAN_REMOVE_OVS_BATCH_SIZE",
    "OVNSWAP_APPLY_REMOVE_NO_WRITE_PROBE",
    "OVNSWAP_INITIAL_FAULT",
    "OVNSWAP_REHEARSE_REMOVE_NO_FAULTS",
    "OVNSWAP_REHEARSE_REMOVE_PARTIAL_HEAL",
    "OVNSWAP_REHEARSE_REMOVE_REPLAY_SCHEDULE",
    "OVNSWAP_REHEARSE_REMOVE_OTHER_LEADER",
]


def parse(command_line: str, **environment: str) -> click.Context:
    """Parse a command line without running it, and return the context of the innermost command."""
    arguments = command_line.split()
    with mock.patch.dict("os.environ", environment):
        context = click.Context(cli, info_name="ovnswap", **cli.context_settings)
        while isinstance(context.command, click.Group):
            name = arguments.pop(0)
            command = context.command.get_command(context, name)
            assert command is not None
            context = click.Context(command, parent=context, info_name=name)
        context.command.parse_args(context, arguments)
    return context


@pytest.mark.parametrize(("alias", "new_variable"), list(zip(ALIASES, NEW_VARIABLES, strict=True)), ids=NEW_VARIABLES)
def test_option_aliases_and_their_environment_variables_set_same_value(
    alias: tuple[str, str, str, str, str | None], new_variable: str
) -> None:
    command, preferred, original, old_variable, value = alias
    expected = parse(f"{command} {original} {value or ''}").params

    assert expected != parse(command).params
    assert parse(f"{command} {preferred} {value or ''}").params == expected
    assert parse(command, **{new_variable: value or "1"}).params == expected
    assert parse(command, **{old_variable: value or "1"}).params == expected


@pytest.mark.parametrize(("command", "preferred", "original"), [alias[:3] for alias in ALIASES])
def test_help_shows_preferred_name_first(command: str, preferred: str, original: str) -> None:
    assert f"{preferred}, {original}" in ovnswap(*command.split(), "--help-all").stdout


@pytest.mark.parametrize(
    ("command", "preferred", "original"), [("abort", "--rollback", "--back"), (REHEARSE, "--no-faults", "--calm")]
)
def test_short_help_omits_original_name(command: str, preferred: str, original: str) -> None:
    words = ovnswap(*command.split(), "-h").stdout.replace(",", " ").split()
    assert preferred in words
    assert original not in words


def test_new_environment_variable_takes_precedence_over_original_one() -> None:
    assert parse("abort", OVNSWAP_ABORT_ROLLBACK="0", OVNSWAP_ABORT_BACK="1").params["back"] is False
    assert parse(PLAN, OVNSWAP_INITIAL_FAULT="wipe@a", OVNSWAP_BEGIN="wipe@b").params["begin"] == ("wipe@a",)


@pytest.mark.parametrize(("value", "expected"), [("quorum-loss", True), ("no-majority", True), ("finding", False)])
def test_stop_on_option_accepts_both_names_for_quorum_loss(value: str, expected: bool) -> None:
    assert RunOptions.from_context(parse(f"{APPLY} --stop-on {value}")).conditions.no_majority is expected


@pytest.mark.parametrize(("alias", "role"), [("old-node", "leaver"), ("new-node", "newcomer")])
def test_at_option_accepts_alias_for_node_role(alias: str, role: str) -> None:
    with mock.patch("harness.cli.commands.rehearse.replay_case", side_effect=KeyboardInterrupt) as run:
        result = ovnswap("rehearse", "replace", NODE, "--with", SPARE, "--at", f"3:before:crash@{alias}")

    assert result.exit_code == ExitCode.INTERRUPTED
    assert [fault.node for fault in run.call_args.args[0].hits] == [role]


@pytest.mark.parametrize(("name", "sent"), [("clear", "mend"), ("mend", "mend"), ("crash", "crash")])
def test_lab_fault_command_translates_alias_to_original_fault_name(name: str, sent: str) -> None:
    client = "harness.addons.lab.client"
    with (
        mock.patch(f"{client}.find_running_lab"),
        mock.patch(f"{client}.send_request", return_value={"changed": True}) as request,
    ):
        assert ovnswap("lab", "fault", name, NODE).exit_code == ExitCode.OK

    assert request.call_args.args[2] == {"fault": sent, "nodes": (NODE,)}


@pytest.mark.parametrize("command", ["abort --rollback", "resume --reconcile", "apply remove a --ovs-batch-size 2"])
def test_suggested_commands_are_recognized_if_they_use_option_aliases(command: str) -> None:
    (parsed,) = find_commands(f"run ovnswap {command}; then wait")

    assert [parsed.name, *parsed.arguments] == command.split()
