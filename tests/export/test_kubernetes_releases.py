"""Run a plan's commands without manual checks, when the input does not reveal the Kubernetes version."""

import pytest

from ci.searches.state import SearchCase
from harness.cluster import DATABASES, Fact, Versions, health
from harness.cluster.spec import ClusterSpec
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.request import PlanRequest, build_plan
from harness.tape import Tape
from tests.support.truth.console import run_command
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import run_plan_commands, watch_idle_rollout

pytestmark = pytest.mark.slow

STATUS_COMMANDS = ("kubectl -n kube-system get pod -o wide", "kubectl ko nb status", "kubectl ko sb status")


@pytest.mark.search("kubernetes-releases", sample=5, new=500)
def test_printed_remove_commands_are_safe_if_kubernetes_version_is_unknown(search: SearchCase) -> None:
    """The order in which a rollout deletes pods changed in Kubernetes 1.22, and has been partly random since."""
    minor = search.cycle("minor", (20, 22, 27, 32, 36))
    lab = Lab(ClusterSpec(versions=Versions((1, minor), "v1.13.15", "3.1")), Tape(seed=search.seed), since=0.0)
    # Vary the age, because Kubernetes compares pod ages on a logarithmic scale.
    lab.sleep(search.rng.randrange(40, 450, 17))
    known = read_cluster([Text(command, run_command(lab, command).out) for command in STATUS_COMMANDS])
    assert not known.view.knows(Fact.KUBERNETES)
    old_node = lab.spec.node_names()[search.rng.randrange(3)]
    plan = build_plan(PlanRequest("guarded", "remove", old_node), known.view, lambda node: None)
    idle = watch_idle_rollout(lab)
    plan_result = run_plan_commands(lab, plan, known.view, blindly=True)
    assert (plan_result.broken, idle) == ((), [])
    if not search.expect(not plan_result.stopped, f"stopped on Kubernetes 1.{minor}: {plan_result.stopped}"):
        return
    # Every command succeeded, so the operator believes that the removal is complete.
    view = lab.view()
    assert [health.all_problems(view), *(len(health.members(view, db)) for db in DATABASES)] == [[], 2, 2]
