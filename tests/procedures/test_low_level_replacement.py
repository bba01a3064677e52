"""A replacement from low-level steps has the order and the metrics of the guarded procedure."""

import runpy
from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_13_15, V1_16_2
from harness import ClusterSpec, Plan, create_cluster
from harness.gate.cluster_matrix import VERSION_PROFILES
from harness.procedures import guarded, steps
from harness.procedures.custom.python_procedure import PythonProcedure
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault
from tests.support.paths import DATA_DIR
from tests.support.views import A, B, C, D, healthy

EXAMPLE = "tests.data.low_level.replacement:replace"
replace_node = runpy.run_path(str(DATA_DIR / "low_level" / "replacement.py"))["replace"]
SPEC = ClusterSpec(members=3, spares=1, versions=V1_16_2)
FEWEST = guarded.PlanOptions(fewest_restarts=True)
"""The order of the example."""


def list_cluster_steps(plan: Plan) -> list[steps.Step]:
    """Return the steps to compare. The guarded plan omits MoveMonitor if that step has nothing to do."""
    compared = [step for step in plan.steps if not isinstance(step, steps.MoveMonitor | steps.RunCommand)]
    # A user's plan derives ``last`` for the roll that starts the new node. That roll restarts no member.
    return [replace(step, last="") if is_joining_roll(step) else step for step in compared]


def is_joining_roll(step: steps.Step) -> bool:
    return isinstance(step, steps.RollNextPod) and bool(step.newcomer)


def measure(name: str, old: str, fault: str = "") -> tuple[float, ...]:
    """Return the exposure, the time without quorum and both stalls. ``fault`` occurs during the last pod restart."""
    function = None if name == "guarded" else PythonProcedure.from_argument(name)
    faults = ()
    if fault:
        view = healthy(3, 1).view()
        plan = guarded.replace(view, old, D, FEWEST) if function is None else replace_node(view, old, D)
        number = plan.steps.index(steps.RollNextPod(3, 3)) + 1
        faults = (PlannedFault.parse(f"{number}:tolerance=0:{fault}"),)
    summary = single_run.run(
        Case(PlanRequest(name, "replace", old, D, function=function, fewest_restarts=True), SPEC, faults)
    )
    assert not summary.has_failed, summary.reasons
    return summary.at_zero, summary.without, *summary.stalls


@pytest.mark.slow
@pytest.mark.parametrize("members", [1, 2, 3, *(pytest.param(size, marks=pytest.mark.slow) for size in (4, 5, 6, 7))])
def test_example_has_guarded_steps_for_each_release_and_old_node(members):
    for versions in (*VERSION_PROFILES, V1_13_15) if members <= 5 else (V1_16_2,):
        spec = replace(SPEC, members=members, versions=versions)
        with closing(create_cluster("sim", spec)) as cluster:
            view = cluster.view()
        *old_nodes, new = spec.node_names()
        for old in old_nodes:
            example = replace_node(view, old, new, FEWEST)
            reference = guarded.replace(view, old, new, FEWEST)

            assert example.takeover is None
            assert list_cluster_steps(example) == list_cluster_steps(reference)
            assert example.refusals == reference.refusals


@pytest.mark.slow
@pytest.mark.parametrize("old", [A, C], ids=["leader", "follower"])
def test_example_has_guarded_exposure_and_stalls(old):
    exposure, *_ = expected = measure("guarded", old)

    assert exposure > 0
    assert measure(EXAMPLE, old) == pytest.approx(expected)


@pytest.mark.slow
def test_lost_node_costs_example_as_much_as_guarded_procedure():
    _, without_quorum, *_ = expected = measure("guarded", B, f"node-loss@{D}")

    assert without_quorum > 0
    assert measure(EXAMPLE, B, f"node-loss@{D}") == pytest.approx(expected)
