"""Run a plan's commands without manual checks, when the input does not reveal the Kubernetes version."""

from __future__ import annotations

import pytest

from harness.addons.pasted.reader import Text, read_cluster
from harness.cluster import DATABASES, Fact, Versions, health
from harness.cluster.spec import ClusterSpec
from harness.procedures.request import PlanRequest, build_plan
from harness.tape import Tape
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import run_plan_commands, watch_idle_rollout
from tests.support.truth.seeds import shift_number

STATUS_COMMANDS = ("kubectl -n kube-system get pod -o wide", "kubectl ko nb status", "kubectl ko sb status")


@pytest.mark.sampled("steps typed blindly", 100)
@pytest.mark.parametrize("seed", range(100))
@pytest.mark.parametrize("minor", [20, 22, 27, 32, 36])
def test_printed_remove_commands_are_safe_if_kubernetes_version_is_unknown(
    minor: int, seed: int, pytestconfig: pytest.Config
) -> None:
    """The order in which a rollout deletes pods changed in Kubernetes 1.22, and has been partly random since."""
    seed = shift_number(seed, pytestconfig)
    lab = Lab(ClusterSpec(versions=Versions((1, minor), "v1.13.15", "3.1")), Tape(seed=seed), since=0.0)
    lab.sleep(40.0 + 17 * (seed % 25))  # Vary the age, because Kubernetes compares pod ages on a logarithmic scale.
    known = read_cluster([Text(command, run_command(lab, command).out) for command in STATUS_COMMANDS])
    assert not known.view.knows(Fact.KUBERNETES)
    old_node = lab.spec.node_names()[seed % 3]
    plan = build_plan(PlanRequest("guarded", "remove", old_node), known.view, lambda node: None)
    idle = watch_idle_rollout(lab)
    plan_result = run_plan_commands(lab, plan, known.view, blindly=True)
    assert (plan_result.broken, plan_result.stopped, idle) == ((), "", [])
    view = lab.view()
    assert [health.all_problems(view), *(len(health.members(view, db)) for db in DATABASES)] == [[], 2, 2]
