"""Replace one node through each route to production, under the same faults, and print a table of the damage.

    python -m tests.support.truth.routes --faults 50 --schedules 20 --jobs 2

``apply`` and ``guide`` are the real commands with ``--backend kube``, and ``plan.sh`` runs in a real shell. A simulated
operator enters the printed commands. Faults are tied to events in the cluster, so they do not depend on the route. The
damage is read from the simulated servers, without ovnswap's properties. A route that stops is not resumed.

The exit code is 1 if a route loses acknowledged rows, or if a fault-free run stops, loses quorum or stalls too long.
"""

import argparse
import os
import random
import re
import sys
import tempfile
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from ci.pinned import FAULTS_OF_0_6
from harness.cli.commands import guide
from harness.cluster import CENTRAL, DATABASES, ClusterView, Versions
from harness.cluster.spec import ClusterSpec
from harness.export.script import render_script
from harness.gate.scripts import FAULTS
from harness.invariants.liveness import MAX_STALL_SECONDS
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.case import PlannedFault, Position
from harness.rehearsal.lab_setup import transfer_initial_leadership
from harness.runbooks.execution.supervisor import schedule_fault
from harness.tape import Tape
from tests.support.operations.operators import Operators
from tests.support.truth.console import Endless, run_command, run_on_node
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import PlanOperator, Stopped, Watch
from tests.support.truth.terminal import Terminal

SPEC = ClusterSpec(members=3, spares=1, versions=Versions((1, 36), "v1.16.2", "3.5.4"))
*MEMBERS, SPARE = SPEC.node_names()
NEW_PODS = (0, 1, 2, 3)
"""The events that trigger a fault: the number of ovn-central pods that have been created since the plan was made."""
IDLE_SECONDS = 200.0
"""The time between a fault and the start of the route, if the fault comes first, and from its end to the check."""


@dataclass(frozen=True)
class Scenario:
    """One replacement of ``old``. A ``fault`` hits ``node``, ``delay`` seconds after the creation of ``pods`` pods."""

    seed: int
    old: str
    other_leads: bool
    fault: str = ""
    node: str = ""
    pods: int = 0
    delay: int = 0


@dataclass(frozen=True)
class Damage:
    """The result of one run. ``stopped`` is the reason why the route did not finish, or ""."""

    stopped: str
    lost_rows: int
    has_lost_quorum: bool
    longest_stall: float
    stall_without_backoff: float
    """The longest stall without the time for which ovn-northd delays reconnecting. The gate limits this value."""
    cpu_seconds: float


def generate_scenarios(faults: int, schedules: int, seed: int = 1) -> list[Scenario]:
    """Return the fault-free scenarios and then those with a fault. A smaller selection is a subset of a larger one.

    Every fifth fault is a full disk before the change, because only a check of the files detects its damage.
    """
    scenarios = [Scenario(seed + index, MEMBERS[index % 3], bool(index % 2)) for index in range(schedules)]
    names = [name for name in FAULTS_OF_0_6 if name in FAULTS]
    for index in range(faults):
        choices = random.Random(f"{seed} {index}")
        common = (seed + index, choices.choice(MEMBERS), bool(index % 2))
        if index % 5 == 0:
            scenarios.append(Scenario(*common, "disk-full", choices.choice(MEMBERS)))
            continue
        fault = names[(index - index // 5) % len(names)]
        pods = choices.choice(NEW_PODS[1:])
        scenarios.append(Scenario(*common, fault, choices.choice([*MEMBERS, SPARE]), pods, choices.randrange(60)))
    return scenarios


# -- Routes. Each returns why it stopped, or "". --


def run_apply(lab: Lab, plan: Plan, _view: ClusterView, folder: Path) -> str:
    with pytest.MonkeyPatch.context() as patch:
        arguments = PlanRequest.from_plan(plan).arguments
        result = Operators(lab, folder, patch).type("apply", *arguments, "--yes", "--no-write-probe")
    return _describe_exit(result.exit_code, result.output)


def run_guide(lab: Lab, plan: Plan, _view: ClusterView, folder: Path) -> str:
    operator = _GuidedOperator(lab)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(guide, "print_message", operator.screen.append)
        patch.setattr("click.prompt", operator.answer)
        result = Operators(lab, folder, patch).type("guide", *PlanRequest.from_plan(plan).arguments)
    return operator.stopped or _describe_exit(result.exit_code, result.output)


def run_script(lab: Lab, plan: Plan, view: ClusterView, folder: Path) -> str:
    (folder / "plan.sh").write_text(render_script(plan, plan.forecast(view), view))
    with Terminal(lab, folder) as terminal:
        code = terminal.run(("sh", "plan.sh"))
    assert not terminal.unknown, terminal.unknown
    return _describe_exit(code, terminal.screen)


def run_printed_commands(lab: Lab, plan: Plan, view: ClusterView, _folder: Path) -> str:
    try:
        PlanOperator(lab, plan, view).work()
    except Stopped as stop:
        return str(stop)
    return ""


ROUTES: dict[str, Callable[[Lab, Plan, ClusterView, Path], str]] = {
    "apply": run_apply,
    "guide": run_guide,
    "plan.sh": run_script,
    "commands": run_printed_commands,
}


def _describe_exit(code: int, output: str) -> str:
    assert "internal error" not in output, output
    messages = re.findall(r"(?:NOT DONE|ovnswap): ([^\r\n]*)", output)
    return f"exit code {code}: {''.join(messages[-1:])}" if code else ""


class _GuidedOperator:
    """Enters each command that the guide shows, and then checks again until the step is done or takes too long."""

    TIMEOUT, POLL_INTERVAL = 600.0, 4.0

    def __init__(self, lab: Lab) -> None:
        self._lab, self._step_started = lab, lab.now()
        self.screen: list[str] = []
        self.stopped = ""

    def answer(self, _question: str, **_options: object) -> str:
        lines, node = [*self.screen], ""
        self.screen.clear()
        for line in lines:
            if line.startswith("step "):
                self._start_step(line)
            elif line.startswith("  run"):
                node = line.removeprefix("  run").removeprefix(" on ").removesuffix(":")
            elif line.startswith("    ") and not self.stopped:
                self._enter(line.strip(), node)
        self._lab.sleep(self.POLL_INTERVAL)
        if self._lab.now() - self._step_started > self.TIMEOUT:
            self.stopped = self.stopped or f"{self._step} timed out"
        return "q" if self.stopped else ""

    _step = ""

    def _start_step(self, heading: str) -> None:
        if heading != self._step:
            self._step, self._step_started = heading, self._lab.now()

    def _enter(self, command: str, node: str) -> None:
        self._lab.sleep(1.0)
        try:
            result = run_on_node(self._lab, node, command) if node else run_command(self._lab, command, self.TIMEOUT)
        except Endless:
            self.stopped = f"{self._step} timed out"
            return
        self.stopped = "".join(re.findall(r"(?m)^STOP: .*", result.out)[:1])


# -- Measurement --


def measure(route: str, scenario: Scenario, spec: ClusterSpec = SPEC, verb: str = "replace") -> Damage:
    """Run one scenario through ``route`` while a client writes. An addition ignores the scenario's old node."""
    cpu_start = sum(os.times()[:4])
    with closing(Lab(spec, Tape(seed=scenario.seed), since=0.0)) as lab, tempfile.TemporaryDirectory() as folder:
        lab.sleep(60.0)
        if scenario.other_leads:
            transfer_initial_leadership(lab)
        view = lab.view()
        spare = spec.node_names()[-1]
        nodes = {"replace": (scenario.old, spare), "remove": (scenario.old,), "add": (spare,)}[verb]
        plan = build_plan(PlanRequest("guarded", verb, *nodes), view, lab.files)
        assert not plan.refusals, plan.refusals
        client, watch = lab.client(), Watch(lab)
        client.start(skips_idle_writes=True)
        lab.watches.clear()  # These are called only during lab.sleep, so use the cluster's timers instead.
        _repeat(lab, watch.check)
        _schedule(lab, scenario)
        stopped = ROUTES[route](lab, plan, view, Path(folder))
        lab.sleep(IDLE_SECONDS)
        history = client.stop()
        lab.sleep(10.0)
        lost = sum(len({*history.acknowledged(database)} - _read_rows(lab, database)) for database in DATABASES)
        stalls = [max(map(writes.longest_stall, DATABASES)) for writes in (history, history.without_backoff())]
    return Damage(stopped, lost, bool(watch.lost), *stalls, sum(os.times()[:4]) - cpu_start)


def _repeat(lab: Lab, action: Callable[[], object]) -> None:
    """Call ``action`` once in every simulated second, until it returns true."""
    if not action():
        lab.kube.clock.call_later(1.0, lambda: _repeat(lab, action))


def _schedule(lab: Lab, scenario: Scenario) -> None:
    if not scenario.fault:
        return
    fault = PlannedFault(0, Position.BEFORE, scenario.fault, scenario.node)
    if not scenario.pods:
        schedule_fault(lab, fault, 20.0)
        lab.sleep(IDLE_SECONDS)
        return
    seen = {pod.name for pod in lab.kube.pods_of(CENTRAL)}
    count = len(seen) + scenario.pods

    def inject_if_due() -> bool:
        seen.update(pod.name for pod in lab.kube.pods_of(CENTRAL))
        if len(seen) >= count:
            schedule_fault(lab, fault, scenario.delay + 0.1)
        return len(seen) >= count

    _repeat(lab, inject_if_due)


def _read_rows(lab: Lab, database) -> set[str]:
    """Return the rows that the leader serves. Without a leader, return those that any running server still has."""
    servers = [server for _, server in lab.machines.servers(database)]
    leaders = [server for server in servers if server.is_leader and server.connected]
    return {row for server in leaders or servers for row in server.rows() or ()}


def is_acceptable(scenario: Scenario, damage: Damage) -> bool:
    if scenario.fault:
        return not damage.lost_rows
    return not (
        damage.stopped or damage.lost_rows or damage.has_lost_quorum or damage.stall_without_backoff > MAX_STALL_SECONDS
    )


def format_table(results: Sequence[tuple[str, Scenario, Damage]]) -> list[str]:
    """Return a Markdown table with one row for each route with faults, and one without."""
    lines = [
        "| Route | Runs | Finished | Lost rows | Lost quorum | Longest stall | Without back-off | CPU time |",
        "|---|---|---:|---:|---:|---:|---:|---:|",
    ]
    for has_fault, kind in ((False, "without a fault"), (True, "with a fault")):
        for route in ROUTES:
            runs = [damage for name, scenario, damage in results if (name, bool(scenario.fault)) == (route, has_fault)]
            if runs:
                cells = (
                    *(route, f"{len(runs)} {kind}", sum(not run.stopped for run in runs)),
                    f"{sum(run.lost_rows for run in runs)} in {sum(bool(run.lost_rows) for run in runs)} runs",
                    f"{sum(run.has_lost_quorum for run in runs)} runs",
                    f"{max(run.longest_stall for run in runs):.0f} s",
                    f"{max(run.stall_without_backoff for run in runs):.0f} s",
                    f"{sum(run.cpu_seconds for run in runs):.0f} s",
                )
                lines.append(f"| {' | '.join(map(str, cells))} |")
    return lines


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--faults", type=int, default=50, help="the number of runs with a fault for each route")
    parser.add_argument("--schedules", type=int, default=20, help="the number of fault-free runs for each route")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--route", action="append", choices=ROUTES, help="test only this route; repeatable")
    parser.add_argument("--jobs", type=int, default=1, help="the number of processes")
    options = parser.parse_args(arguments)
    scenarios = generate_scenarios(options.faults, options.schedules, options.seed)
    runs = [(route, scenario) for scenario in scenarios for route in options.route or ROUTES]
    results = []
    with ProcessPoolExecutor(options.jobs) as pool:
        for (route, scenario), damage in zip(runs, pool.map(measure, *zip(*runs, strict=True)), strict=True):
            results.append((route, scenario, damage))
            print("ok " if is_acceptable(scenario, damage) else "BAD", route, scenario, damage, file=sys.stderr)
    print("\n".join(format_table(results)))
    return int(not all(is_acceptable(scenario, damage) for _, scenario, damage in results))


if __name__ == "__main__":
    sys.exit(main())
