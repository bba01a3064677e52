"""Tests for members whose address has changed or whose Node object was deleted."""

import pytest

from harness.errors import BadInput, NothingToDo
from harness.procedures import guarded
from harness.procedures.guarded import readdress
from tests.support.cli import SIM, error_of, ovnswap
from tests.support.messages import mentions
from tests.support.step_lookup import at
from tests.support.views import healthy, names_of

A, B, C, D = names_of(4)
MOVED = ("--initial-fault", f"new-address@{B}")
DELETED = ("--initial-fault", f"node-deleted@{B}")


def test_readdress_rejects_unchanged_member_and_non_member():
    with pytest.raises(NothingToDo, match=C):
        readdress(healthy(3).view(), C, guarded.PlanOptions())
    spare = ovnswap("plan", "readdress", D)
    assert mentions(error_of(spare, BadInput).todo, f"ovnswap plan add {D}")


def test_readdress_joins_node_at_its_new_address():
    result = ovnswap("apply", "readdress", B, *MOVED, *SIM)
    assert result.exit_code == 0, result.output
    assert "3 members (172.18.0.104, 172.18.0.3, 172.18.0.5)" in result.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments", [("readdress", B, *MOVED), ("replace", "172.18.0.4", "--with", D, *DELETED)], ids=("moved", "deleted")
)
@pytest.mark.parametrize("injection_point", ["", "pause ovn-central:during", "roll pod:before"])
def test_rehearsal_finishes_with_and_without_interruption(arguments, injection_point):
    result = ovnswap(
        "rehearse",
        *arguments,
        *(at(f"{injection_point}:operator-dies", *arguments) if injection_point else ["--no-faults"]),
    )
    assert result.exit_code == 0, result.output
    assert "outcome: done" in result.stdout


def test_removing_unknown_address_raises_nothing_to_do():
    assert mentions(error_of(ovnswap("plan", "remove", "172.18.0.77"), NothingToDo).seen, "172.18.0.77")
