"""Every route fails each kind of damage for the right reason, and passes its harmless variant.

The inputs are in ``tests/support/damage_inputs.py``. No damage needs an injected fault.
"""

import copy
import json
import re
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from harness import Callbacks, ClusterRef, ClusterSpec, ExitCode, PlanRequest, apply_change, create_cluster, scenario
from harness.cluster import Versions
from harness.emulator.sandbox import bubblewrap
from harness.gate.controllers import single_run
from harness.procedures.steps import CONTROLLER
from tests.support.cli import ovnswap
from tests.support.damage_inputs import DAMAGES, FOURTH, MEMBERS, NON_MEMBERS, OVS, build_plan, build_script
from tests.support.lab.session import needs_kubectl
from tests.support.operations.operators import Operators
from tests.support.operations.synchronous_probe import use_synchronous_probe
from tests.support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.essential]

VERSIONS = Versions(kubernetes=(1, 36), kube_ovn="v1.16.2", ovs="3.5.4")
RELEASES = ("--kubernetes", "1.36", "--kube-ovn", "v1.16.2")

# -- The table --

REASONS = {
    "lost-row": r"\bS17\b|is missing acknowledged writes",
    "lost-quorum": r"\bP[12]\b",
    "nb-stall": r"(?=.*\bL2\b).*\bnb\b",
    "sb-stall": r"(?=.*\bL2\b).*\bsb\b",
    "final-write": r"\bL1\b",
    "controller-at-zero": rf"\bL4\b.*{CONTROLLER}",
    "controller-deleted": rf"\bL4\b.*{CONTROLLER}",
    "ovs-deleted": rf"\bL4\b.*{OVS}",
    "no-member": rf"\bL4\b.*{OVS}",
}
"""The pattern that one of a failure's reasons must match, for each kind of damage."""

WRONG_LIST_REASONS = {
    (route, damage): rf"\bP9\b.*{workload}"
    for route in ("check", "apply-sim")
    for damage, workload in (("final-write", CONTROLLER), ("no-member", OVS))
}
"""The simulation reports only its first problem. A plan needs a wrong list for this damage, and P9 comes first."""

DELETIONS = ("controller-deleted", "ovs-deleted")
WITHOUT_DELETIONS = tuple(damage for damage in REASONS if damage not in DELETIONS)
"""No built-in step and no method of a lab deletes a workload. A command step could, but a lab does not execute it."""
END_STATE = ("final-write", "controller-at-zero", *DELETIONS, "no-member")
"""The end of a real run checks only the final write and the workloads."""

OPTION, FILE, ARGUMENT = "option", "file", "argument"
"""The ways to state a limit: ``--max-stall``, ``max-stall`` in ovnswap.toml, and ``max_stall`` of ``assert_end``."""

TABLE = {
    # route: (the kinds of damage, the ways to state a limit on stalls)
    "scenario-swap": (WITHOUT_DELETIONS, [ARGUMENT]),
    "scenario-observe": (WITHOUT_DELETIONS, [ARGUMENT, FILE]),
    "rehearse-plan": (WITHOUT_DELETIONS, [OPTION, FILE]),
    "rehearse-script": (REASONS, [OPTION, FILE]),
    "gate-plan": (WITHOUT_DELETIONS, [OPTION, FILE]),
    "gate-script": (REASONS, [OPTION, FILE]),
    "gate-controller": (REASONS, [OPTION, FILE]),
    "check": (WITHOUT_DELETIONS, [OPTION, FILE]),
    "apply-sim": (WITHOUT_DELETIONS, [OPTION, FILE]),
    "apply-kube": (END_STATE, []),
}

WITHOUT_HARMLESS_VARIANT = (("gate-plan", "nb-stall"), ("gate-plan", "sb-stall"))
"""The cells without a harmless variant of their own.

These plans stall the clients through a rollout. The gate repeats a plan with random delays, which stretch even the
short stall beyond the limit. The harmless variants of ``final-write`` and ``no-member`` update the same workloads.
"""

STRICT_LIMIT, GENEROUS_LIMIT = 7, 300
"""Limits in seconds that are below the stall of a harmless variant, and above the stall of its damage."""


@dataclass(frozen=True)
class Case:
    """The input of a route. ``folder`` is the current directory, and ``limit`` is stated in the way ``stated_in``."""

    damage: str
    is_harmful: bool
    folder: Path
    limit: int | None = None
    stated_in: str = ""


# -- The routes. Each returns the reasons of its failure, or no reasons for a pass, and rejects any other result. --


def create_lab(members: int) -> Any:
    return closing(create_cluster("sim", ClusterSpec(members=members, spares=1, versions=VERSIONS)))


def check_end(outcome: scenario.Outcome, case: Case) -> list[str]:
    limit = {} if case.limit is None else {"max_stall": case.limit}
    try:
        scenario.assert_end(outcome, **limit)
    except AssertionError as error:
        return str(error).splitlines() or ["no reason given"]
    return []


def run_swap(case: Case) -> list[str]:
    with create_lab(members=4) as cluster:
        plan = build_plan(cluster.view(), FOURTH, case.damage, is_harmful=case.is_harmful)
        return check_end(scenario.swap(cluster, plan), case)


def write_limit_file(case: Case) -> None:
    (case.folder / "ovnswap.toml").write_text(f"[cluster]\nmax-stall = {case.limit}\n")


def run_observe_in_project(case: Case) -> list[str]:
    """Run the scenario in its own pytest, because the plugin reads ovnswap.toml from pytest's root directory."""
    write_limit_file(case)
    (case.folder / "pytest.ini").write_text(f"[pytest]\npythonpath = {ROOT}\n")
    (case.folder / "test_stall.py").write_text(
        "from harness import scenario\n"
        "from harness.cluster import Versions\n"
        "from tests.support.damage_inputs import DAMAGES\n"
        "def test_stall(ovn):\n"
        f"    cluster = scenario.cluster(ovn, members=3, versions={VERSIONS!r})\n"
        "    with scenario.observe(cluster) as observation:\n"
        f"        DAMAGES[{case.damage!r}].calls(cluster, is_harmful={case.is_harmful})\n"
        "    scenario.assert_end(observation.outcome)\n"
    )
    result = subprocess.run([sys.executable, "-m", "pytest", "-q"], capture_output=True, text=True, check=False)
    assert result.returncode in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED), result.stdout + result.stderr
    reasons = [line for line in result.stdout.splitlines() if line.startswith("E ")]
    return require_agreement(reasons, has_passed=result.returncode == pytest.ExitCode.OK)


def run_observe(case: Case) -> list[str]:
    if case.stated_in == FILE:
        return run_observe_in_project(case)
    with create_lab(members=3) as cluster:
        with scenario.observe(cluster) as observation:
            DAMAGES[case.damage].calls(cluster, is_harmful=case.is_harmful)
        return check_end(observation.outcome, case)


def write_procedure(case: Case) -> str:
    """Write a Python procedure, and return its name. Each input gets its own module, because Python caches modules."""
    module = f"judged_{case.damage.replace('-', '_')}_{'harmful' if case.is_harmful else 'harmless'}"
    (case.folder / f"{module}.py").write_text(
        "from harness import resumable\n"
        "from tests.support.damage_inputs import build_plan\n"
        "@resumable\n"
        "def remove(view, name):\n"
        f"    return build_plan(view, name, {case.damage!r}, is_harmful={case.is_harmful})\n"
    )
    return f"{module}:remove"


def write_script(case: Case) -> str:
    (case.folder / "change.sh").write_text(build_script(case.damage, is_harmful=case.is_harmful))
    return "change.sh"


def run_command(case: Case, *arguments: str, members: int, failure: ExitCode) -> tuple[bool, dict[str, Any]]:
    """Run a command, and return whether it passed, and its JSON. Any exit code but 0 and ``failure`` is an error."""
    options = ["--members", str(members), *RELEASES, "-o", "json"]
    if case.stated_in == OPTION:
        options += ["--max-stall", str(case.limit)]
    if case.stated_in == FILE:
        write_limit_file(case)
    result = ovnswap(*arguments, *options)
    assert result.exit_code in (ExitCode.OK, failure), result.output
    return result.exit_code == ExitCode.OK, json.loads(result.stdout)


def require_agreement(reasons: Sequence[str], *, has_passed: bool) -> list[str]:
    assert has_passed == (not reasons), f"the exit code contradicts the reasons {reasons}"
    return list(reasons)


def run_rehearsal(case: Case, *subject: str, members: int) -> list[str]:
    has_passed, run = run_command(case, "rehearse", *subject, "--no-faults", members=members, failure=ExitCode.FAILED)
    assert not has_passed or run["ends"] == "done", run
    return require_agreement(run["reasons"], has_passed=has_passed)


def run_gate(case: Case, subject: str, *, members: int) -> list[str]:
    # A pass of the gate requires a run with a fault, so select one that every harmless variant survives.
    options = ("--runs", "1", "--faults", "slow-disk", "--replays", "0", "--jobs", "1")
    has_passed, report = run_command(case, "gate", subject, *options, members=members, failure=ExitCode.FAILED)
    (result,) = report["subjects"]
    assert not any(stage["bad"] for stage in result["stages"] if stage["name"] != "calm"), result["reasons"]
    details = [reason for story in result["stories"] for reason in story["reasons"]]
    return require_agreement([*result["reasons"], *details], has_passed=has_passed)


def run_controller_gate(case: Case) -> list[str]:
    """Gate a controller that runs the script once, during an event in which no machine changes."""
    (case.folder / "events.toml").write_text('[quiet]\nsteps = ["wait 1"]\n')
    (case.folder / "controller.py").write_text(
        f"import subprocess, time\nsubprocess.run(['bash', {write_script(case)!r}], check=True)\ntime.sleep(1e6)\n"
    )
    arguments = ("events.toml", "--controller", f"{sys.executable} controller.py", "--fault", "none", "--jobs", "1")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(single_run, "SETTLE_SECONDS", 240.0)  # Every script has ended long before.
        has_passed, report = run_command(case, "gate", *arguments, members=3, failure=ExitCode.FAILED)
    (run,) = report["programs"][0]["events"][0]["runs"]
    return require_agreement([entry["reason"] for entry in run["reasons"]], has_passed=has_passed)


def list_simulation_refusals(checks: Sequence[dict[str, str]]) -> list[str]:
    """Return the refusals, which must all come from the simulation. It must also have run if the plan is allowed."""
    (simulation,) = (check for check in checks if check["id"] == "SIMULATION")
    refusals = [check for check in checks if check["verdict"] == "refused"]
    assert refusals == [simulation] or (not refusals and simulation["verdict"] == "ok"), checks
    return [f"{check['seen']} ({check['why']})" for check in refusals]


def run_check(case: Case) -> list[str]:
    arguments = ("check", write_procedure(case), FOURTH, "--backend", "sim")
    has_passed, verdict = run_command(case, *arguments, members=4, failure=ExitCode.REFUSED)
    return require_agreement(list_simulation_refusals(verdict["checks"]), has_passed=has_passed)


def run_apply_in_lab(case: Case) -> list[str]:
    arguments = ("apply", write_procedure(case), FOURTH, "--backend", "sim")
    has_passed, run = run_command(case, *arguments, members=4, failure=ExitCode.REFUSED)
    assert has_passed or not run["steps"], "a refused plan must not start"
    return require_agreement(list_simulation_refusals(run["plan"]["checks"]), has_passed=has_passed)


def interfere(lab: Any, case: Case) -> None:
    """Do the damage or its harmless variant as another operator would, who does not use ovnswap."""
    kind, name = ("DaemonSet", OVS) if case.damage in ("ovs-deleted", "no-member") else ("Deployment", CONTROLLER)
    workload = kind, "kube-system", name
    match case.damage:
        case "final-write":
            for node in MEMBERS if case.is_harmful else MEMBERS[:-1]:
                assert lab.control_northd(node, "pause").ok
        case "controller-at-zero":
            lab.kube.store.patch(*workload, {"spec": {"replicas": 0 if case.is_harmful else 1}})
        case "controller-deleted" | "ovs-deleted" if case.is_harmful:
            lab.kube.store.delete(*workload)
        case "controller-deleted" | "ovs-deleted":
            lab.kube.store.patch(*workload, {"spec": {"template": {"metadata": {"annotations": {"restart": "1"}}}}})
        case "no-member":
            addresses = NON_MEMBERS if case.is_harmful else reversed(lab.view().node_ips)
            template = copy.deepcopy(lab.kube.store.find(*workload)["spec"]["template"])
            (variable,) = (entry for entry in template["spec"]["containers"][0]["env"] if entry["name"] == "OVN_DB_IPS")
            variable["value"] = ",".join(addresses)
            lab.kube.store.patch(*workload, {"spec": {"template": template}})
    lab.sleep(45)  # Let the rollouts finish.


def run_apply_on_cluster(case: Case) -> list[str]:
    """Apply the guarded removal with the ``kube`` backend. The damage follows the last step, so no step sees it."""
    with create_lab(members=4) as lab, pytest.MonkeyPatch.context() as patch:
        operators = Operators(lab, case.folder, patch)
        use_synchronous_probe(operators, patch)
        interferences = []

        def interfere_after_last_step(event: Any) -> None:
            if event.kind == "done" and event.number == event.total:
                interfere(lab, case)
                interferences.append(event)

        callbacks = Callbacks(confirm=lambda _proposal: True, on_progress=interfere_after_last_step)
        cluster = ClusterRef("lab", operators.uid, case.folder / "config")
        result = apply_change(cluster, PlanRequest("guarded", "remove", FOURTH), callbacks)
    assert len(interferences) == 1, result.outcome.error
    assert result.exit_code in (ExitCode.OK, ExitCode.FAILED), result.outcome.error
    return require_agreement(result.outcome.failures, has_passed=result.exit_code == ExitCode.OK)


ROUTES: dict[str, Callable[[Case], list[str]]] = {
    "scenario-swap": run_swap,
    "scenario-observe": run_observe,
    "rehearse-plan": lambda case: run_rehearsal(case, write_procedure(case), FOURTH, members=4),
    "rehearse-script": lambda case: run_rehearsal(case, write_script(case), "--as-is", members=3),
    "gate-plan": lambda case: run_gate(case, write_procedure(case), members=4),
    "gate-script": lambda case: run_gate(case, write_script(case), members=3),
    "gate-controller": run_controller_gate,
    "check": run_check,
    "apply-sim": run_apply_in_lab,
    "apply-kube": run_apply_on_cluster,
}

# -- The tests --

SANDBOX_UNAVAILABLE = bubblewrap.unavailable_reason()
needs_sandbox = pytest.mark.skipif(bool(SANDBOX_UNAVAILABLE), reason=f"no sandbox: {SANDBOX_UNAVAILABLE}")


def create_cell(route: str, *values: str) -> Any:
    return pytest.param(route, *values, marks=[needs_sandbox, needs_kubectl] if route == "gate-controller" else [])


def list_limit_cells() -> Iterator[Any]:
    """Yield a cell for each way to state a limit. They alternate between the databases, which halves the cost."""
    routes = [(route, stated_in) for route, (_, limits) in TABLE.items() for stated_in in limits]
    for number, (route, stated_in) in enumerate(routes):
        yield create_cell(route, stated_in, "sb-stall" if number % 2 else "nb-stall")


DAMAGE_CELLS = [create_cell(route, damage) for route, (damages, _) in TABLE.items() for damage in damages]
HARMLESS_CELLS = [cell for cell in DAMAGE_CELLS if cell.values not in WITHOUT_HARMLESS_VARIANT]
LIMIT_CELLS = list(list_limit_cells())


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return an empty current directory, and keep the journals and logs out of the user's home."""
    (project := tmp_path / "project").mkdir()
    monkeypatch.chdir(project)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return project


def assert_fails_for(route: str, damage: str, reasons: Sequence[str]) -> None:
    assert reasons, "the route passed"
    pattern = WRONG_LIST_REASONS.get((route, damage), REASONS[damage])
    assert any(re.search(pattern, reason) for reason in reasons), f"wrong reason: {reasons}"
    if damage == "sb-stall":
        assert not any(re.search(REASONS["nb-stall"], reason) for reason in reasons), f"nb did not stall: {reasons}"


@pytest.mark.parametrize(("route", "damage"), DAMAGE_CELLS)
@pytest.mark.usefixtures("leaders_stay_on_first_member")
def test_route_fails_damage(route: str, damage: str, folder: Path) -> None:
    assert_fails_for(route, damage, ROUTES[route](Case(damage, is_harmful=True, folder=folder)))


@pytest.mark.parametrize(("route", "damage"), HARMLESS_CELLS)
def test_route_passes_harmless_variant(route: str, damage: str, folder: Path) -> None:
    assert ROUTES[route](Case(damage, is_harmful=False, folder=folder)) == []


@pytest.mark.parametrize(("route", "stated_in", "damage"), LIMIT_CELLS)
def test_strict_limit_fails_short_stall(route: str, stated_in: str, damage: str, folder: Path) -> None:
    case = Case(damage, is_harmful=False, folder=folder, limit=STRICT_LIMIT, stated_in=stated_in)
    reasons = ROUTES[route](case)
    assert_fails_for(route, damage, reasons)
    assert any(re.search(rf"limit\D+{STRICT_LIMIT} s", reason) for reason in reasons), f"wrong limit: {reasons}"


@pytest.mark.parametrize(("route", "stated_in", "damage"), LIMIT_CELLS)
def test_generous_limit_passes_long_stall(route: str, stated_in: str, damage: str, folder: Path) -> None:
    case = Case(damage, is_harmful=True, folder=folder, limit=GENEROUS_LIMIT, stated_in=stated_in)
    assert ROUTES[route](case) == []
