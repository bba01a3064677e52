"""Tests that the Kubernetes executor and the simulator's executor give the same steps and end state.

Both run every guarded procedure and recovery on a simulated cluster.
"""

import re
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from ci.pinned import V1_17_6
from harness.cluster import DATABASES, Database, health
from harness.cluster.spec import ClusterSpec
from harness.executor import Capability, Executor
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.restore import restore
from harness.rehearsal.faults.initial import inject_initial_faults
from harness.runner import run
from harness.tape import Tape
from tests.support.backups import create_backup
from tests.support.operations.backend_adapter import connect_kube_executor

pytestmark = pytest.mark.slow

NODES = [f"kube-ovn-control-plane{number}" for number in ("", *range(2, 8))]
RECENT = V1_17_6

SLACK = 60.0
"""The allowed difference between the run times, in cluster seconds.

The executors poll at different times, and a pod restart may coincide with an election. A step that fails to detect its
completion takes longer than this.
"""

STAMP = re.compile(r"(?<=[-.])(aside-|last-copy-[0-9a-f]+-).*")


@dataclass(frozen=True)
class Case:
    """A plan request, the cluster size and the initial faults."""

    request: PlanRequest
    members: int = 3
    spares: int = 0
    wrong: tuple[tuple[str, str], ...] = ()

    def __str__(self) -> str:
        suffix = "".join(f" after {fault}" for fault, _ in self.wrong[:1])
        return f"{self.request.verb} of {self.members}{suffix}".replace(" ", "-")


def guarded(verb: str, node: str, spare: str = "", gone: tuple[str, ...] = ()) -> PlanRequest:
    return PlanRequest("guarded", verb, node, spare, accept_stall=True, gone=gone)


CASES = [
    *(Case(guarded("remove", NODES[size - 1]), size) for size in (2, 3, 4, 5)),
    *(Case(guarded("add", NODES[size]), size, 1) for size in (1, 2, 3)),
    *(Case(guarded("replace", NODES[0], NODES[size]), size, 1) for size in (1, 3, 5)),
    *(Case(guarded("repair", NODES[1]), wrong=((fault, NODES[1]),)) for fault in ("wipe", "nb-damaged", "kicked")),
    Case(guarded("readdress", NODES[1]), wrong=(("new-address", NODES[1]),)),
    Case(guarded("recover", "", gone=(NODES[1], NODES[2])), wrong=(("wipe", NODES[1]), ("wipe", NODES[2]))),
]


def capture_end_state(lab: SimulatedExecutor, executor: Executor) -> dict[str, object]:
    """Return the end state. Ignore files that were set aside, because the simulator's executor deletes them instead."""
    view = lab.view()
    files = {node.name: executor.files(node.name).names or () for node in view.nodes}
    files = {node: [name for name in names if ".aside-" not in name] for node, names in files.items()}
    return {
        "members": {str(db): sorted(health.member_hosts(view, db)) for db in DATABASES},
        "wrong": health.all_problems(view),
        "labelled": sorted(node.name for node in view.labelled()),
        "workloads": {
            workload.name: (dict(workload.env), workload.replicas, workload.paused, workload.min_ready_seconds)
            for workload in view.workloads
        },
        "pods": sorted((pod.app, pod.node, pod.ready, pod.env.get("NODE_IPS", "")) for pod in view.pods),
        "files": {node: sorted(STAMP.sub(r"\1", name) for name in names) for node, names in files.items()},
    }


def run_plan(plan: Plan, executor: Executor) -> tuple[list[tuple[str, str]], float]:
    """Run the plan, and return each step's title and outcome, and the total duration in cluster seconds."""
    assert not plan.refusals
    result = run(executor, plan)
    return [(outcome.step.title, outcome.outcome) for outcome in result.outcomes], result.ended - result.started


@pytest.mark.parametrize(
    "case",
    [pytest.param(case, marks=pytest.mark.sampled("backend parity", 3) if case.members > 3 else ()) for case in CASES],
    ids=str,
)
def test_kubernetes_executor_matches_simulator_executor(
    case: Case, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    spec = ClusterSpec(members=case.members, spares=case.spares, begin=case.wrong, versions=RECENT)
    with closing(SimulatedExecutor(spec, Tape())) as native, closing(SimulatedExecutor(spec, Tape())) as lab:
        for one in (native, lab):
            inject_initial_faults(one, spec)
        real = connect_kube_executor(lab, tmp_path, monkeypatch)
        steps, took = run_plan(build_plan(case.request, native.view(), native.files), native)
        assert run_plan(build_plan(case.request, real.view(), real.files), real) == (
            steps,
            pytest.approx(took, abs=SLACK),
        )
        assert capture_end_state(lab, real) == capture_end_state(native, native)


@pytest.mark.usefixtures("real_ovsdb")
def test_restore_gives_same_result_with_both_executors(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A simulated database has no rows to compare, so skip the first step and use ``Executor.restore``."""
    monkeypatch.setattr(
        "harness.executors.kube.executor.KubernetesExecutor.capabilities", frozenset({Capability.PORTS})
    )
    backup = create_backup(tmp_path / "nb.backup")
    with (
        closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6), Tape())) as native,
        closing(SimulatedExecutor(ClusterSpec(versions=V1_17_6))) as lab,
    ):
        real = connect_kube_executor(lab, tmp_path, monkeypatch)
        plan = restore(native.view(), str(backup))
        plan = replace(plan, steps=plan.steps[1:])
        steps, _ = run_plan(plan, native)
        assert ("restore nb from the backup", "done") in steps
        assert run_plan(plan, real)[0] == steps
        rows = [cluster.rows(Database.NB, NODES[2]) for cluster in (native, lab)]
        assert [sum(row.startswith("restored") for row in served or ()) for served in rows] == [1, 1]
        assert capture_end_state(lab, real) == capture_end_state(native, native)
