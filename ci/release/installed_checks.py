"""Tests of an installed ovnswap. ``check-install.sh`` copies this file into a project outside the checkout.

A compiled wheel must behave like the pure one, except that ``rehearse`` and ``gate`` are faster.
"""

import dataclasses
import inspect
import json
import os
import pickle
import subprocess
import sys
from contextlib import closing
from importlib import metadata, util
from pathlib import Path

import pytest

import harness
from harness import ClusterSpec, Tape, scenario
from harness.executors.sim.executor import SimulatedExecutor
from harness.invariants import Invariant
from harness.procedures import guarded, steps

IS_COMPILED = os.environ["EXPECTED_BUILD"] == "compiled"
VERSION = os.environ["EXPECTED_VERSION"]
OLD_NODE = "kube-ovn-control-plane3"
PROCEDURE = """
from harness.procedures import guarded

def remove(view, name):
    return guarded.remove(view, name)
"""
PROCEDURE_WITH_SUBCLASSES = """
from harness import Tape
from harness.invariants import Invariant
from harness.procedures import guarded

class OurInvariant(Invariant):
    id = "OURS-1"

class OurTape(Tape):
    pass

def remove(view, name):
    OurTape()
    return guarded.remove(view, name)
"""


def ovnswap(*arguments: str, cwd: Path | None = None, **variables: str) -> subprocess.CompletedProcess[str]:
    env = {**os.environ, **variables}
    return subprocess.run(["ovnswap", *arguments], cwd=cwd, env=env, capture_output=True, text=True, check=False)


def rehearse(*subject: str, cwd: Path | None = None, **variables: str) -> tuple[int, dict[str, object]]:
    """Run a short rehearsal with two workers. Return how many processes loaded the extensions, and the report."""
    options = ("--runs", "6", "--jobs", "2", "-o", "json")
    process = ovnswap("rehearse", *subject, *options, cwd=cwd, PYTHONVERBOSE="1", **variables)
    assert process.returncode == 0, process.stdout
    return process.stderr.count("__mypyc' executed from"), {**json.loads(process.stdout), "seconds": 0}


def test_package_is_installed_without_build_tools() -> None:
    assert Path(harness.__file__).is_relative_to(sys.prefix)
    assert util.find_spec("mypy") is None


def test_catalogue_is_installed() -> None:
    assert "\nBlocks: " in ovnswap("explain", "VERSION").stdout


def test_version_matches_checkout_and_reports_build() -> None:
    process = ovnswap("--version")
    assert (process.stdout, metadata.version("ovnswap")) == (f"ovnswap {VERSION}\n", VERSION)
    assert bool(process.stderr) == IS_COMPILED


def test_user_subclasses_of_executor_step_and_invariant_run() -> None:
    calls = set()

    class OurExecutor(SimulatedExecutor):
        def kick(self, database, via, server):
            calls.add("executor")
            return super().kick(database, via, server)

    class OurStep(steps.Sleep):
        def act(self, *arguments):
            calls.add("step")
            return super().act(*arguments)

    class OurInvariant(Invariant):
        id = "OURS-1"

        def on_look(self, view):
            calls.add("invariant")

    with closing(OurExecutor(ClusterSpec(), tape=Tape())) as cluster:
        plan = guarded.remove(cluster.view(), OLD_NODE)
        plan = dataclasses.replace(plan, steps=(*plan.steps, OurStep(1)))
        scenario.assert_end(scenario.swap(cluster, plan, own=(OurInvariant,)))
    assert calls == {"executor", "step", "invariant"}


def test_views_and_plans_are_picklable_and_frozen() -> None:
    with closing(harness.create_cluster("sim", ClusterSpec())) as cluster:
        view = cluster.view()
    plan = guarded.remove(view, OLD_NODE)
    assert pickle.loads(pickle.dumps((view, plan))) == (view, plan)
    with pytest.raises(dataclasses.FrozenInstanceError):
        view.namespace = "other"


def test_source_code_is_available() -> None:
    assert "def report_violation" in inspect.getsource(Invariant)


def test_rehearsal_and_workers_use_extensions_with_same_result() -> None:
    processes, report = rehearse("remove", OLD_NODE)
    assert processes >= 3 if IS_COMPILED else processes == 0
    assert rehearse("remove", OLD_NODE, OVNSWAP_COMPILED="0") == (0, report)


def test_python_procedure_can_subclass_public_classes(tmp_path: Path) -> None:
    (tmp_path / "ours.py").write_text(PROCEDURE_WITH_SUBCLASSES, encoding="utf-8")
    processes, report = rehearse("ours:remove", OLD_NODE, cwd=tmp_path)
    assert (processes, report["runs"]) == (0, 6)


def test_python_procedure_uses_extensions_on_request(tmp_path: Path) -> None:
    (tmp_path / "ours.py").write_text(PROCEDURE, encoding="utf-8")
    processes, report = rehearse("ours:remove", OLD_NODE, cwd=tmp_path, OVNSWAP_COMPILED="1")
    assert (bool(processes), report["runs"]) == (IS_COMPILED, 6)
