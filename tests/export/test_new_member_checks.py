"""Tests that the printed commands check a new node like any other member, once a scale-up has started its pod."""

from contextlib import closing
from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, ClusterView, rollout_order
from harness.cluster.spec import ClusterSpec
from harness.executors.sim.executor import SimulatedExecutor
from harness.export.commands import CommandLine, step_commands
from harness.procedures import guarded
from harness.procedures.steps import AwaitVoter, Remove, RollNextPod
from harness.procedures.steps.projection import with_central_pods

SPEC = ClusterSpec(spares=1)
*_, OLD, NEW = SPEC.node_names()


@pytest.fixture(scope="module", params=["unused-node", "node-with-terminating-pod"])
def commands(request: pytest.FixtureRequest) -> dict[type, tuple[CommandLine, ...]]:
    """Return the commands of the first step of each type, from the new node's join onwards."""
    with closing(SimulatedExecutor(SPEC)) as lab:
        view = lab.view()
    steps = guarded.replace(view, OLD, NEW).steps
    if request.param == "node-with-terminating-pod":
        view = add_terminating_pod(view, NEW)
    join = next(index for index, step in enumerate(steps) if isinstance(step, AwaitVoter))
    pairs = list(zip(steps, step_commands(steps, view), strict=True))[join:]
    return {type(step): lines for step, lines in reversed(pairs)}


def add_terminating_pod(view: ClusterView, node: str) -> ClusterView:
    pods = view.pods_of(CENTRAL)
    pod = replace(pods[0], name="removed", node=node, address=view.node(node).address, ready=False, terminating=True)
    return with_central_pods(view, (*pods, pod))


def test_join_step_waits_for_new_node(commands) -> None:
    wait = commands[AwaitVoter][0]
    assert wait.command.startswith("until ")
    assert f"' {NEW} '" in wait.command


def test_files_of_new_member_are_checked_before_kick(commands) -> None:
    assert any(line.rule == "REMAINING-FILES" and NEW in line.purpose for line in commands[Remove])


def test_roll_of_new_member_sets_deletion_cost_and_moves_leaders(commands) -> None:
    own = "\n".join(line.command for line in commands[RollNextPod] if not line.rule)
    assert f"spec.nodeName={NEW}," in own
    assert rollout_order.DELETION_COST in own
    assert "transfer-leadership" in own
