"""Tests that a lab, and each command that uses one, lists the problems of a cluster file that it does not reproduce."""

import json
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from harness.cli.options.values import ClusterOptions
from harness.cluster import CENTRAL, DATABASES
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import TODAY, ClusterSpec
from harness.errors import ExitCode
from harness.executors.sim.executor import SimulatedExecutor
from harness.pasted.cluster_spec import INCOMPLETE_CHANGE, spec_from_files
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import Kick
from harness.report.rehearsal.lab import UNCOPIED_LABEL
from tests.support.cli import ovnswap
from tests.support.collect.fake_kubectl import create_fake_kubectl
from tests.support.pasted.outputs import status

pytestmark = pytest.mark.slow

SPEC = ClusterSpec(members=3, spares=1, versions=TODAY)
FIRST, SECOND, THIRD, SPARE = SPEC.node_names()
BLOCKED_PORT = "client-port-blocked"
FEW_RUNS = ("--runs", "1", "--jobs", "1")
Damage = Callable[[SimulatedExecutor], object]


def inject(kind: FaultKind, *nodes: str) -> Damage:
    return lambda lab: lab.inject(Fault(kind, nodes))


def start_removal(lab: SimulatedExecutor) -> None:
    """Run the steps of a removal until it has paused the rollout and changed NODE_IPS."""
    for step in build_plan(PlanRequest("guarded", "remove", THIRD), lab.view(), lab.files).steps:
        assert not isinstance(step, Kick)
        step.act(lab, lab.view())
        if lab.view().workload(CENTRAL).paused and len(lab.view().node_ips) == 2:
            return


def collect(folder: Path, damage: Damage) -> str:
    with closing(SimulatedExecutor(SPEC)) as lab:
        damage(lab)
        lab.sleep(120)
        (folder / "kubectl").mkdir()
        (folder / "cluster.txt").write_text(create_fake_kubectl(lab, folder / "kubectl").collect().stdout)
    return str(folder / "cluster.txt")


def list_uncopied(file: str) -> set[str]:
    return {finding for finding, _ in spec_from_files([file], ClusterOptions()).spec.uncopied_problems}


@pytest.fixture(scope="module")
def blocked(tmp_path_factory: pytest.TempPathFactory) -> str:
    return collect(tmp_path_factory.mktemp("blocked"), inject(FaultKind.CLIENT_CUT, SECOND))


@pytest.fixture
def script(tmp_path: Path) -> str:
    (tmp_path / "cordon.sh").write_text(f"#!/bin/bash\nkubectl cordon {SPARE}\nkubectl uncordon {SPARE}\n")
    return str(tmp_path / "cordon.sh")


@pytest.mark.parametrize("down", [(), (FIRST,), (THIRD,)], ids=["healthy", "leader down", "follower down"])
def test_lab_lists_nothing_if_it_reproduces_cluster(tmp_path: Path, down: tuple[str, ...]) -> None:
    file = collect(tmp_path, lambda lab: [inject(FaultKind.NODE_DOWN, node)(lab) for node in down])
    spec = spec_from_files([file], ClusterOptions()).spec
    assert (spec.down, spec.uncopied_problems) == (down, ())


def test_lab_lists_nothing_for_status_of_healthy_follower(tmp_path: Path) -> None:
    (tmp_path / "status.txt").write_text("\n".join(status(database, "ctl-b") for database in DATABASES))
    assert not list_uncopied(str(tmp_path / "status.txt"))


def test_lab_lists_only_problem_that_it_lacks(tmp_path: Path) -> None:
    def damage(lab: SimulatedExecutor) -> None:
        inject(FaultKind.NODE_DOWN, THIRD)(lab)
        inject(FaultKind.CLIENT_CUT, SECOND)(lab)

    assert list_uncopied(collect(tmp_path, damage)) == {BLOCKED_PORT}


def test_lab_lists_incomplete_change(tmp_path: Path) -> None:
    assert INCOMPLETE_CHANGE in list_uncopied(collect(tmp_path, start_removal))


def test_rehearsal_passes_and_lists_problem_in_every_report(blocked: str, tmp_path: Path) -> None:
    result = ovnswap("rehearse", "remove", THIRD, blocked, *FEW_RUNS, "--report", str(tmp_path), "-o", "json")
    assert result.exit_code == ExitCode.OK, result.output
    assert {problem["id"] for problem in json.loads(result.stdout)["notCopied"]} == {BLOCKED_PORT}
    for text in (result.stderr, *((tmp_path / name).read_text() for name in ("report.txt", "report.html"))):
        assert f"{UNCOPIED_LABEL}: {BLOCKED_PORT}" in text


def test_gate_passes_and_lists_problem_in_every_report(blocked: str, script: str, tmp_path: Path) -> None:
    report = tmp_path / "report"
    result = ovnswap("gate", script, blocked, *FEW_RUNS, "--replays", "0", "--report", str(report))
    assert result.exit_code == ExitCode.OK, result.output
    assert json.loads((report / "gate.json").read_text())["subjects"][0]["notCopied"][0]["id"] == BLOCKED_PORT
    names = ("gate.txt", "gate.html", "junit.xml", "summary.md")
    for text in (result.stdout, *((report / name).read_text() for name in names)):
        assert f"{UNCOPIED_LABEL}: {BLOCKED_PORT}" in text


@pytest.mark.parametrize("mode", [("--no-faults",), FEW_RUNS], ids=["single run", "campaign"])
def test_script_rehearsal_lists_problem(blocked: str, script: str, mode: tuple[str, ...]) -> None:
    result = ovnswap("rehearse", script, "--as-is", "--from", blocked, *mode, "-o", "json")
    assert result.exit_code == ExitCode.OK, result.output
    assert json.loads(result.stdout)["notCopied"][0]["id"] == BLOCKED_PORT


def test_practice_lab_lists_problem(blocked: str, tmp_path: Path) -> None:
    result = ovnswap("lab", "--from", blocked, "--report", str(tmp_path / "lab.html"), "--", "true")
    assert result.exit_code == ExitCode.OK, result.output
    assert BLOCKED_PORT in result.stderr
    assert BLOCKED_PORT in (tmp_path / "lab.html").read_text()
