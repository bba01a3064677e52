"""Check that the compiled simulator (bench/compile.py) behaves exactly like the pure Python one."""

import json
import os
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.paths import ROOT

COMPILED = ROOT / ".make" / "compiled"
REPLAY = """
import json
import fake_raft.server
from tests.support.fake_raft.golden_traces import GOLDEN, SEEDS, Run
runs = {seed: Run(seed, watched=True).play() for seed in SEEDS}
alone = {seed: Run(seed, watched=False).play().notes.hash() for seed in SEEDS}
hashes = {seed: [run.notes.hash(), run.messages.hash()] for seed, run in runs.items()}
print(json.dumps([fake_raft.server.__file__, hashes, alone, json.loads(GOLDEN.read_text())]))
"""
REHEARSE = """
import json
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.search import single_faults
from harness.rehearsal.case import Case
from harness.rehearsal.faults.catalogue import FAULTS
from harness.cluster.spec import ClusterSpec
request = PlanRequest(procedure, "replace", "kube-ovn-control-plane3", "kube-ovn-control-plane4")
case = Case(request, ClusterSpec(members=3, spares=1), pace=15.0)
points = single_faults.find_injection_points(case)
cases = single_faults.pseudorandom_order(list(single_faults.single_faults(case, points, tuple(FAULTS.values()))))
print(json.dumps([single_run.run(faulty).digest for faulty in cases[:12]]))
"""
INITIAL_FAULTS = """
from contextlib import closing
from harness import executors
from harness.cluster import health
from harness.cluster.spec import ClusterSpec
from harness.rehearsal.faults.initial import INITIAL_FAULTS, inject_initial_faults
for fault in INITIAL_FAULTS:
    node = "kube-ovn-control-plane4" if fault == "old-files" else "kube-ovn-control-plane3"
    spec = ClusterSpec(members=3, spares=1, begin=((fault, node),))
    with closing(executors.create("sim", ClusterSpec(members=3, spares=1))) as lab:
        inject_initial_faults(lab, spec)
        print(fault, lab.now(), health.all_problems(lab.view()))
"""
WHERE = "import harness.executors.sim.executor as sim, fake_kube.cluster as kube; print(sim.__file__, kube.__file__)"

pytestmark = [
    pytest.mark.needs_compiled,
    pytest.mark.skipif(
        runpy.run_path(str(ROOT / "bench" / "compile.py"))["is_stale"](COMPILED),
        reason="the compiled simulator is missing or out of date: make compiled",
    ),
]


def run_script(script: str, *paths: Path, sources: Path = COMPILED) -> str:
    """Run ``script`` with ``sources`` first on the import path, and return its output."""
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(map(str, (sources, *paths)))}
    process = subprocess.run(
        [sys.executable, "-c", script], env=env, cwd=sources, capture_output=True, text=True, check=False
    )
    assert process.returncode == 0, process.stderr
    return process.stdout


def test_simulator_modules_load_as_extensions_only_from_compiled_build() -> None:
    assert all(module.endswith(".so") for module in run_script(WHERE).split())
    assert not any(module.endswith(".so") for module in run_script(WHERE, sources=ROOT).split())


def test_compiled_raft_model_matches_golden_traces() -> None:
    module, hashes, unwatched, recorded = json.loads(run_script(REPLAY, ROOT))
    assert module.endswith(".so")
    assert hashes == recorded
    assert unwatched == {seed: notes for seed, (notes, _) in recorded.items()}


@pytest.mark.parametrize("procedure", ["documented", "guarded"])
def test_compiled_rehearsals_have_same_digests(procedure: str) -> None:
    """Each build generates its own cases, because pickles are not compatible between the builds."""
    script = f"procedure = {procedure!r}\n{REHEARSE}"
    assert json.loads(run_script(script)) == json.loads(run_script(script, sources=ROOT))


def test_every_initial_fault_has_same_effect_in_compiled_build() -> None:
    plain = run_script(INITIAL_FAULTS, sources=ROOT)
    assert "old-files" in plain
    assert run_script(INITIAL_FAULTS) == plain


def test_rehearse_and_workers_use_compiled_build_by_default_with_same_result() -> None:
    def rehearsed(**variables: str) -> tuple[int, dict[str, object]]:
        arguments = ["rehearse", "remove", "kube-ovn-control-plane3", "--runs", "12", "--jobs", "2", "-o", "json"]
        env = {**os.environ, "PYTHONPATH": "", "PYTHONVERBOSE": "1", **variables}
        process = subprocess.run(
            [sys.executable, "-m", "harness", *arguments], env=env, capture_output=True, text=True, check=True
        )
        loaded = process.stderr.count("__mypyc' executed from")
        return loaded, {**json.loads(process.stdout), "seconds": 0}

    (processes, compiled), (none, plain) = rehearsed(), rehearsed(OVNSWAP_COMPILED="0")
    assert (processes >= 3, none) == (True, 0)
    assert compiled == plain


@pytest.mark.parametrize("name", ["plan.md", "plan.sh", "manual.md"])
def test_compiled_gate_gives_same_verdict_on_runbook(name: str, tmp_path: Path) -> None:
    """Runbooks use parts of the simulated Kubernetes that a built-in procedure does not."""

    def run_ovnswap(*arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
        env = {**os.environ, "PYTHONPATH": "", **variables}
        command = [sys.executable, "-m", "harness", *arguments]
        return subprocess.run(command, env=env, capture_output=True, text=True, check=False)

    file = tmp_path / name
    if name == "manual.md":
        file.write_text("# Remove a node\n\n```bash\nkubectl label node kube-ovn-control-plane3 kube-ovn/role-\n```\n")
    else:
        run_ovnswap("plan", "remove", "kube-ovn-control-plane3", "--backend", "sim", "-f", str(file))
    arguments = ("gate", str(file), "--runs", "1", "--time-budget", "all", "--replays", "0")
    compiled, plain = run_ovnswap(*arguments), run_ovnswap(*arguments, OVNSWAP_COMPILED="0")
    assert "verdict: " in plain.stdout, plain.stderr
    assert (compiled.returncode, compiled.stdout) == (plain.returncode, plain.stdout), compiled.stderr
