"""Tests for ``examples/maintenance/add-member.sh``, with and without its leadership transfers."""

import pytest

from ci.pinned import V1_16_2
from harness.cluster import Database
from harness.cluster.spec import ClusterSpec
from harness.gate.script_evaluation import explain_script_failure
from harness.rehearsal.case import PlannedFault, Position
from harness.runbooks.execution.result import INTERPRETED, SANDBOX
from harness.runbooks.execution.script_run import run_script
from harness.runner.explain import remedies
from tests.support.cli import ovnswap
from tests.support.gate_programs import in_a_sandbox
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

EXAMPLE = ROOT / "examples" / "maintenance" / "add-member.sh"
SPEC = ClusterSpec(members=3, spares=1, versions=V1_16_2)
NEW_NODE = SPEC.node_names()[3]
SEEDS = range(71, 111)
"""Schedules that include some in which an old pod keeps ovn-northd's lock while the new member leads nb."""


def run_seeds(text: str, execution_method: str):
    return (
        run_script(
            EXAMPLE, SPEC, seed=seed, arguments=[NEW_NODE], data=text.encode(), execution_method=execution_method
        )
        for seed in SEEDS
    )


@pytest.mark.parametrize("execution_method", [INTERPRETED, pytest.param(SANDBOX, marks=in_a_sandbox)])
def test_example_passes_if_new_member_wins_election(execution_method: str) -> None:
    for run in run_seeds(EXAMPLE.read_text(), execution_method):
        assert (run.code, run.verdict[1], run.refused) == (0, (), ()), run.output
        if any("transfer-leadership" in call.typed for call in run.calls):
            return
    pytest.fail("the new member never became the leader of nb")


def test_example_stalls_sb_without_transfers() -> None:
    careless = EXAMPLE.read_text().replace("move_nb_leader || true", "true")
    run = next(run for run in run_seeds(careless, INTERPRETED) if run.outage)
    history = run.judged.history
    assert (run.code, run.has_lost_quorum) == (0, False)
    assert history.longest_stall(Database.NB) < 18 < history.without_backoff().longest_stall(Database.SB)
    fix = explain_script_failure(run).fix
    assert fix == remedies.MOVE_NB_LEADER.text
    assert all(word in fix for word in ("transfer-leadership", "max-stall", str(EXAMPLE.relative_to(ROOT))))


@pytest.mark.parametrize(("call", "exit_code"), [("move_nb_leader || true", 0), ("true", 1)])
def test_first_runs_of_gate_fail_example_only_without_transfers(call, exit_code, tmp_path):
    path = tmp_path / EXAMPLE.name
    path.write_text(EXAMPLE.read_text().replace("move_nb_leader || true", call))
    options = ("--members", "3", "--kube-ovn", "v1.16.2", "--runs", "1", "--jobs", "1", "--replays", "0")
    result = ovnswap("gate", str(path), *options, "--", NEW_NODE)
    assert result.exit_code == exit_code, result.output


def test_lint_does_not_infer_cluster_size_from_arithmetic() -> None:
    result = ovnswap("lint", str(EXAMPLE), "--", NEW_NODE)
    assert result.exit_code == 0, result.output


def test_example_changes_nothing_if_member_is_down() -> None:
    fault = PlannedFault(0, Position.BEFORE, "node-loss", SPEC.node_names()[1])
    run = run_script(EXAMPLE, SPEC, [fault], arguments=[NEW_NODE])
    assert (run.code, run.changes) == (3, ())
