"""The commands that ``status`` prints for a stopped run work, although the run's new node is down or deleted."""

import json
import re
import shlex

import pytest

from harness.cluster import Database, health
from harness.cluster.faults import Fault, FaultKind
from harness.errors import ExitCode
from tests.support.operations.operators import Operators

pytestmark = [pytest.mark.slow, pytest.mark.essential]

FIRST, OLD, THIRD, NEW = (f"kube-ovn-control-plane{number}" for number in ("", 2, 3, 4))
REPLACE = ("apply", "replace", OLD, "--with", NEW, "--yes")


def set_power(operators: Operators, *, is_on: bool) -> None:
    lab = operators.lab
    lab.inject(Fault(FaultKind.NODE_UP if is_on else FaultKind.NODE_DOWN, (NEW,)))
    lab.wait(lambda: lab.view().node(NEW).ready == is_on, 120, "the node's condition to change")


def find_command(status: str, label: str) -> list[str]:
    """Return the arguments of the command after ``label``, without those that select the cluster."""
    (line,) = re.findall(rf"(?m)^{label}: +ovnswap (.*?) --context ", status)
    return shlex.split(line)


def assert_finishes(operators: Operators, command: list[str], members: set[str]) -> None:
    result = operators.type(*command, "--yes")
    assert result.exit_code == ExitCode.OK, result.output
    view = operators.lab.view()
    assert health.all_problems(view) == []
    assert {view.name_at(host) for host in health.member_hosts(view, Database.SB)} == members


@pytest.mark.parametrize(
    ("run", "step", "is_deleted"),
    [
        (REPLACE, "roll pod 2", False),
        (REPLACE, "roll pod 2", True),
        (REPLACE, f"unlabel {OLD}", False),
        (("apply", "add", NEW, "--yes"), "restart ovs-ovn", False),
    ],
    ids=["before the join", "deleted", "after the kicks", "addition"],
)
def test_next_command_restores_members_without_new_node(
    operators: Operators, run: tuple[str, ...], step: str, is_deleted: bool
) -> None:
    operators.killed_at(step, *run)
    set_power(operators, is_on=False)
    if is_deleted:
        operators.lab.delete_node(NEW)
    command = find_command(operators.type("status").stdout, "next")
    change = json.loads(operators.type("status", "-o", "json").stdout)["change"]
    assert (shlex.split(change["command"])[1:], change["first"]) == (command, "")
    assert_finishes(operators, command, {FIRST, OLD, THIRD})


def test_other_commands_suggest_same_rollback(operators: Operators) -> None:
    operators.killed_at("roll pod 2", *REPLACE)
    set_power(operators, is_on=False)
    for command in (("verify",), ("check", "stop", THIRD), ("check", "stop", NEW, "--permanent")):
        assert "ovnswap abort --rollback" in operators.type(*command).stdout, command


@pytest.mark.parametrize(
    ("step", "label"), [("from nb", "then"), ("from sb", "next")], ids=["alternative", "rollback is refused too"]
)
def test_resume_is_offered_after_start_of_new_node(operators: Operators, step: str, label: str) -> None:
    operators.killed_at(step, *REPLACE)
    set_power(operators, is_on=False)
    status = operators.type("status").stdout
    before_command = status.partition(f"\n{label}: ")[0]
    assert f"start {NEW}" in before_command
    assert before_command.count("ovsdb-server/compact") == 2, "a returning member needs compacted logs"
    set_power(operators, is_on=True)
    assert_finishes(operators, find_command(status, label), {FIRST, THIRD, NEW})
