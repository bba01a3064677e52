"""Tests for replacing the member of a single-member cluster."""

import json
import re

import pytest

from harness.errors import BadInput
from tests.support.cli import apply_without_loss, error_of, ovnswap
from tests.support.messages import mentions
from tests.support.step_lookup import at

OLD, NEW = "kube-ovn-control-plane", "kube-ovn-control-plane2"
REPLACE = (OLD, "--with", NEW, "--members", "1", "--spares", "1")


def test_replacing_only_member_requires_accept_stall_option():
    result = ovnswap("plan", "replace", *REPLACE)
    assert result.exit_code == 3
    assert "--accept-stall" in result.stdout
    assert "ovnswap plan replace NODE" not in result.stdout, (
        "the advice must not suggest the replacement that was just requested"
    )


def test_new_node_joins_before_old_node_is_removed():
    result = ovnswap("plan", "replace", *REPLACE, "--accept-stall", "-o", "json")
    steps = [step["step"] for step in json.loads(result.stdout)["steps"]]
    assert steps.index("RollNextPod") < steps.index("Remove")
    assert steps.count("RestartOutdated") == 2, "ovs-ovn first gets both addresses, then only the new one"


def test_apply_replaces_only_member_in_lab():
    run = apply_without_loss("replace", *REPLACE, "--accept-stall")
    assert run["end"]["members"] == {"nb": ["172.18.0.4"], "sb": ["172.18.0.4"]}


@pytest.mark.parametrize("injection_point", ["confirm NODE_IPS:before", "last clear the files:during"])
def test_interrupted_replacement_finishes_on_rerun(injection_point):
    command = ("replace", *REPLACE, "--accept-stall")
    result = ovnswap("rehearse", *command, *at(f"{injection_point}:operator-dies", *command))
    assert result.exit_code == 0, result.output
    assert "outcome: done" in result.stdout


@pytest.mark.slow
def test_long_interruption_between_kicks_loses_sb_quorum_but_no_data():
    """The old pod cannot restart after its nb server has left, and the two-member sb still needs its vote."""
    command = ("replace", *REPLACE, "--accept-stall", "--kubernetes", "1.20", "--kube-ovn", "v1.13.15", "--ovs", "3.1")
    result = ovnswap("rehearse", *command, *at("from sb:before:operator-dies", *command))
    assert result.exit_code == 1
    assert re.search(r"outcome: unsafe: P2: .*sb lost quorum", result.stdout), "--accept-stall does not cover the kicks"
    assert "still unhealthy: sb has no leader" in result.stdout


def test_replacing_node_with_itself_is_rejected():
    error = error_of(ovnswap("plan", "replace", OLD, "--with", OLD, "--members", "1"), BadInput)
    assert mentions(error.todo, f"remove {OLD}", f"add {OLD}")
