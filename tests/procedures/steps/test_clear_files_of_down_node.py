"""Check how long a removal waits for the files of an unreachable node, and that it clears those of a reachable one."""

from collections.abc import Iterator
from contextlib import closing

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, Fault, FaultKind, create_cluster
from harness.executor import LabExecutor
from harness.procedures import guarded
from harness.procedures.rules.queries import is_node_ready
from harness.procedures.steps import ClearFiles
from harness.procedures.steps.nodes import BOOT_TIMEOUT
from harness.runner import Progress, run
from harness.runner.runner import StepOutcome
from tests.support.messages import mentions

SPEC = ClusterSpec(members=5, versions=V1_17_6)
OLD = SPEC.node_names()[4]


@pytest.fixture
def lab() -> Iterator[LabExecutor]:
    with closing(create_cluster("sim", SPEC)) as cluster:
        yield cluster


def power_off(lab: LabExecutor) -> None:
    lab.inject(Fault(FaultKind.NODE_DOWN, (OLD,)))
    lab.wait(lambda: not is_node_ready(lab.view(), OLD), 120, "the node to be NotReady")


def remove(lab: LabExecutor, *faults_before_clearing: FaultKind) -> StepOutcome:
    """Remove the old node, and return the outcome of the step that clears its files."""

    def inject(progress: Progress) -> None:
        if progress.kind != "started" or not isinstance(progress.step, ClearFiles):
            return
        for kind in faults_before_clearing:
            if kind is FaultKind.NODE_DOWN:
                power_off(lab)
            else:
                lab.inject(Fault(kind, (OLD,)))

    outcomes = run(lab, guarded.remove(lab.view(), OLD), watch=inject).outcomes
    return next(outcome for outcome in outcomes if isinstance(outcome.step, ClearFiles))


def test_clear_files_warns_without_waiting_if_node_was_down_before_run(lab: LabExecutor) -> None:
    power_off(lab)
    clearing = remove(lab)
    assert clearing.outcome == "done"
    assert clearing.ended - clearing.started < 5
    assert mentions(clearing.reply, OLD, lab.view().directory)


def test_clear_files_clears_node_that_returns_during_run(lab: LabExecutor) -> None:
    power_off(lab)
    assert lab.files(OLD).names is None
    clearing = remove(lab, FaultKind.NODE_UP)
    assert clearing.step.is_down
    assert lab.files(OLD).names == ()


def test_clear_files_waits_for_node_that_fails_during_run(lab: LabExecutor) -> None:
    clearing = remove(lab, FaultKind.NODE_DOWN)
    assert clearing.ended - clearing.started > BOOT_TIMEOUT
    assert mentions(clearing.reply, OLD, lab.view().directory)
