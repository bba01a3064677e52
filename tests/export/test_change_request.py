"""Tests for the change request at the top of an exported runbook, which approvers read."""

import re
from pathlib import Path

import pytest

from tests.support.cli import OLD_NODE, SIM, ovnswap

LOST = "kube-ovn-control-plane3"


def change_request(tmp_path: Path, *arguments: str) -> str:
    """Export and lint a runbook, and return its visible text before the first step."""
    path = tmp_path / "plan.md"
    assert ovnswap("plan", *arguments, *SIM, "-f", str(path)).exit_code == 0
    assert ovnswap("lint", str(path)).exit_code == 0
    page = path.read_text(encoding="utf-8").partition("\n## ")[0]
    return "\n".join(line for line in page.splitlines() if not line.startswith("<!--"))


@pytest.mark.slow
def test_change_request_covers_impact_rollback_and_validity(tmp_path: Path) -> None:
    page = change_request(tmp_path, "replace", OLD_NODE, "--with", "kube-ovn-control-plane4")
    for phrase in (
        "Requested by: ____ Approved by: ____ Change: ____",
        "always lists every voter",
        "Writes pause for about ",
        "kube-ovn-controller restarts at steps ",
        "New pods wait for it",
        "ovs-ovn: 4 restarts with flow handover, 0 without",
        f"ovnswap plan replace kube-ovn-control-plane4 --with {OLD_NODE} cluster.txt -f rollback.md",
        f"`ovnswap check replace {OLD_NODE} --with kube-ovn-control-plane4 --backend kube --context NAME",
    ):
        assert phrase in page
    assert IRREVERSIBLE not in page


#: A positive and a negative assertion share this phrase, so a rewording cannot silently disable the negative one.
IRREVERSIBLE = "Point of no return"


@pytest.mark.slow
def test_add_plan_can_be_rolled_back_at_any_step(tmp_path: Path) -> None:
    page = change_request(tmp_path, "add", "kube-ovn-control-plane4")
    assert "ovnswap plan remove kube-ovn-control-plane4 cluster.txt" in page
    assert IRREVERSIBLE not in page


def test_recover_plan_is_marked_irreversible(tmp_path: Path) -> None:
    path = tmp_path / "plan.md"
    lost_nodes = [
        word for node in (OLD_NODE, LOST) for word in ("--gone", node, "--initial-fault", f"node-loss@{node}")
    ]
    assert ovnswap("plan", "recover", *lost_nodes, *SIM, "-f", str(path)).exit_code == 0
    page = path.read_text(encoding="utf-8")
    assert "rollback.md" not in page
    assert not re.search(r"ovnswap (resume|abort|history)", page), "a runbook leaves no run record"
    assert IRREVERSIBLE in page


def test_plan_refuses_to_remove_only_member() -> None:
    assert ovnswap("plan", "remove", "kube-ovn-control-plane", "--members", "1", "-o", "md").exit_code == 3


@pytest.mark.slow
def test_warning_not_to_stop_does_not_contradict_rollback(tmp_path: Path) -> None:
    change_request(tmp_path, "replace", OLD_NODE, "--with", "kube-ovn-control-plane4")
    warnings = re.findall(r"Do not stop here(.*)\n- Rollback: ", (tmp_path / "plan.md").read_text(encoding="utf-8"))
    assert warnings
    assert all("rollback" in warning for warning in warnings)


@pytest.mark.slow
def test_lint_suggests_moving_rollback_section_unless_it_was_exported(tmp_path: Path) -> None:
    advice = "separate file"
    change_request(tmp_path, "add", "kube-ovn-control-plane4")
    label = "```\nkubectl label node db-4 kube-ovn/role{}\n```\n"
    (tmp_path / "own.md").write_text(f"## Add\n\n{label.format('=master')}\n## Rollback\n\n{label.format('-')}")
    assert advice in ovnswap("lint", str(tmp_path / "own.md")).stderr
    assert advice not in ovnswap("lint", str(tmp_path / "plan.md")).stderr
