"""Tests for the environment variables of options, and for the values whose internal names differ."""

from unittest import mock

import click
import pytest

from harness.cli.app import cli
from harness.cli.options.run_values import RunOptions
from harness.cli.suggestions import find_commands
from harness.errors import ExitCode
from tests.support.cli import ovnswap

NODE = "kube-ovn-control-plane2"
SPARE = "kube-ovn-control-plane4"
PLAN, APPLY, REHEARSE = (f"{command} remove {NODE}" for command in ("plan", "apply", "rehearse"))

# Each row has the command, the option, its variable and the value (None for flags).
OPTIONS = [
    (PLAN, "--reconcile", "OVNSWAP_PLAN_REMOVE_RECONCILE", None),
    ("resume", "--reconcile", "OVNSWAP_RESUME_RECONCILE", None),
    ("abort", "--rollback", "OVNSWAP_ABORT_ROLLBACK", None),
    (PLAN, "--ovs-batch-size", "OVNSWAP_PLAN_REMOVE_OVS_BATCH_SIZE", "7"),
    (APPLY, "--no-write-probe", "OVNSWAP_APPLY_REMOVE_NO_WRITE_PROBE", None),
    (PLAN, "--initial-fault", "OVNSWAP_INITIAL_FAULT", f"wipe@{NODE}"),
    (REHEARSE, "--no-faults", "OVNSWAP_REHEARSE_REMOVE_NO_FAULTS", None),
    (REHEARSE, "--partial-heal", "OVNSWAP_REHEARSE_REMOVE_PARTIAL_HEAL", None),
    (REHEARSE, "--replay-schedule", "OVNSWAP_REHEARSE_REMOVE_REPLAY_SCHEDULE", "tape/1;happy"),
    (REHEARSE, "--other-leader", "OVNSWAP_REHEARSE_REMOVE_OTHER_LEADER", None),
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


@pytest.mark.parametrize(("command", "option", "variable", "value"), OPTIONS)
def test_option_and_its_environment_variable_set_same_value(
    command: str, option: str, variable: str, value: str | None
) -> None:
    expected = parse(f"{command} {option} {value or ''}").params

    assert expected != parse(command).params
    assert parse(command, **{variable: value or "1"}).params == expected


@pytest.mark.parametrize(("value", "expected"), [("quorum-loss", True), ("finding", False)])
def test_stop_on_option_selects_quorum_loss(value: str, expected: bool) -> None:
    assert RunOptions.from_context(parse(f"{APPLY} --stop-on {value}")).conditions.no_majority is expected


@pytest.mark.parametrize(("alias", "role"), [("old-node", "leaver"), ("new-node", "newcomer")])
def test_at_option_accepts_alias_for_node_role(alias: str, role: str) -> None:
    with mock.patch("harness.cli.commands.rehearse.replay_case", side_effect=KeyboardInterrupt) as run:
        result = ovnswap("rehearse", "replace", NODE, "--with", SPARE, "--at", f"3:before:crash@{alias}")

    assert result.exit_code == ExitCode.INTERRUPTED
    assert [fault.node for fault in run.call_args.args[0].planned_faults] == [role]


@pytest.mark.parametrize(("name", "sent"), [("clear", "mend"), ("crash", "crash")])
def test_lab_fault_command_translates_alias_to_original_fault_name(name: str, sent: str) -> None:
    client = "harness.emulator.running_labs"
    with (
        mock.patch(f"{client}.find_running_lab"),
        mock.patch(f"{client}.send_request", return_value={"changed": True}) as request,
    ):
        assert ovnswap("lab", "fault", name, NODE).exit_code == ExitCode.OK

    assert request.call_args.args[2] == {"fault": sent, "nodes": (NODE,)}


@pytest.mark.parametrize("command", ["abort --rollback", "resume --reconcile", "apply remove a --ovs-batch-size 2"])
def test_suggested_commands_are_recognized_with_procedure_options(command: str) -> None:
    (parsed,) = find_commands(f"run ovnswap {command}; then wait")

    assert [parsed.name, *parsed.arguments] == command.split()
