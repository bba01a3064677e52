"""Generate maintenance procedures, and run each as Python steps, a bash script and a runbook with the same fault.

Run ``python -m tests.support.generated.forms FIRST_SEED COUNT`` to count the seeds on which the forms disagree.
"""

import random
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any
from unittest import mock

from ci.pinned import V1_16_2
from harness.cluster import DATABASES, health
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.spec import ClusterSpec
from harness.gate.scripts import FAULTS, SCRIPT_REQUEST
from harness.invariants import OperatorAction
from harness.invariants.base import find_violation
from harness.invariants.procedure.quorum import QuorumMargin
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.verdict import Verdict
from harness.runbooks.execution.result import INTERPRETED
from harness.runbooks.execution.script_run import run_script
from harness.runbooks.execution.supervisor import _lead_time

HELPERS = """\
set -e
is_up() { [ "$(kubectl ko $1 status | grep -cE 'last msg ([0-9]{1,3}|[0-3][0-9]{3}) ms')" = FOLLOWERS ]; }
await() { end=$((SECONDS + 120)); until "$@"; do [ $SECONDS -lt $end ] || return 1; sleep 2; done; }
is_healthy() { is_up nb && is_up sb; }"""
COMMIT_SECONDS = 20
REACTION_SECONDS = 20
"""The age up to which a form may overlook a fault: P1's 15 s, plus the time for which a failed member looks live."""
LASTING_FAULTS = ("node-loss", "slow-start", "restart", "says-ready")


@dataclass(frozen=True)
class Operation:
    """Wait for ``pause`` seconds, check the members if ``is_checked``, and then delete, drain or kick ``node``."""

    action: str
    node: str
    pause: int
    is_checked: bool


@dataclass(frozen=True)
class Procedure:
    """``fault`` hits ``target`` at the operation with the number ``after``, or before the start if that is 0."""

    spec: ClusterSpec
    operations: tuple[Operation, ...]
    fault: str
    target: str
    after: int


@dataclass(frozen=True)
class Action:
    """A pod deletion or a kick, with the state that it met. ``live_hosts`` has a set for nb and one for sb."""

    at: float
    fault_age: float
    """The seconds since the fault started or ended."""
    live_hosts: tuple[frozenset[str], ...]


@dataclass(frozen=True)
class FormRun:
    summary: single_run.RunSummary
    actions: list[Action]


@dataclass(frozen=True)
class Disagreement:
    """A form that is not unsafe, although another form is."""

    signature: str
    is_false_pass: bool
    """Whether the form passed, although it sent the unsafe action in a state that was not better."""


def dump_procedure(procedure: Procedure) -> dict[str, Any]:
    """Return the state that :func:`load_procedure` reads."""
    numbers = {name: number for number, name in enumerate(procedure.spec.node_names(), 1)}
    return {
        "members": procedure.spec.members,
        "operations": [{**asdict(operation), "node": numbers[operation.node]} for operation in procedure.operations],
        "fault": procedure.fault,
        "target": numbers[procedure.target],
        "after": procedure.after,
    }


def load_procedure(state: dict[str, Any]) -> Procedure:
    """Build a procedure from a stored state or a known failure, where nodes are numbered from 1."""
    spec = ClusterSpec(members=state["members"], versions=V1_16_2)
    names = dict(enumerate(spec.node_names(), 1))
    operations = tuple(Operation(**{**fields, "node": names[fields["node"]]}) for fields in state["operations"])
    return Procedure(spec, operations, state["fault"], names[state["target"]], state["after"])


def generate(seed: int) -> Procedure:
    rng = random.Random(seed)
    spec = ClusterSpec(members=rng.choice((3, 3, 3, 4, 5)), versions=V1_16_2)
    nodes = rng.sample(spec.node_names(), rng.choice((2, 3)))
    operations = []
    for node in nodes:
        action = rng.choice(("delete", "drain", "kick") if node == nodes[-1] else ("delete", "drain"))
        is_checked = rng.random() < 0.5
        # A status shows a failure only after some seconds, so a check without a pause differs between the forms.
        operations.append(Operation(action, node, rng.choice((30, 90) if is_checked else (0, 30, 90)), is_checked))
    fault = rng.choice(rng.choice((FAULTS, LASTING_FAULTS)))
    return Procedure(spec, tuple(operations), fault, rng.choice(spec.node_names()), rng.randrange(len(nodes)))


def to_steps(procedure: Procedure) -> tuple[list[steps.Step], PlannedFault]:
    """Return the procedure as steps, and its fault with the matching step number."""
    fault = PlannedFault(1, Position.BEFORE, procedure.fault, procedure.target)
    result: list[steps.Step] = [steps.Sleep(1 if procedure.after else _lead_time(fault))]
    for number, operation in enumerate(procedure.operations, 1):
        node, address = operation.node, procedure.spec.address(operation.node)
        if operation.pause:
            result.append(steps.Sleep(operation.pause))
        if operation.is_checked:
            result.append(steps.AwaitInOrder())
        if operation.action == "kick":
            result.append(steps.Kick(DATABASES[0], address))
        else:
            result.append((steps.DeletePod if operation.action == "delete" else steps.Drain)(node, address))
        if number == procedure.after:
            fault = PlannedFault(len(result), Position.DURING, procedure.fault, procedure.target)
        if operation.action == "kick":
            result.append(steps.Sleep(COMMIT_SECONDS))
    return result, fault


def to_commands(procedure: Procedure) -> tuple[list[str], PlannedFault]:
    """Return the procedure as shell commands, and its fault with the matching change number."""
    commands = [HELPERS.replace("FOLLOWERS", str(procedure.spec.members - 1))]
    fault, changes = PlannedFault(0, Position.BEFORE, procedure.fault, procedure.target), 0
    for number, operation in enumerate(procedure.operations, 1):
        node, address = operation.node, procedure.spec.address(operation.node)
        if number == procedure.after:
            fault = PlannedFault(changes + 1, Position.AFTER, procedure.fault, procedure.target)
        if operation.pause:
            commands.append(f"sleep {operation.pause}")
        if operation.is_checked:
            commands.append("await is_healthy")
        if operation.action == "delete":
            selector = f"-l app=ovn-central --field-selector spec.nodeName={node}"
            commands.append(f"kubectl -n kube-system delete pod {selector} --timeout=120s")
        elif operation.action == "drain":
            commands.append(f"kubectl drain {node} --ignore-daemonsets --pod-selector app=ovn-central --timeout=120s")
        else:
            server = f"""$(kubectl ko nb status | grep -F ' at tcp:[{address}]:' | awk '{{print $1}}')"""
            commands += [f"kubectl ko nb kick {server}", f"sleep {COMMIT_SECONDS}"]
        changes += 2 if operation.action == "drain" else 1  # A drain cordons the node and then deletes the pod.
    return commands, fault


@contextmanager
def record_actions() -> Iterator[list[Action]]:
    """Record each kick and each deletion of an ovn-central pod that a procedure sends."""
    actions, check = [], QuorumMargin.on_act

    def record(invariant: QuorumMargin, act: OperatorAction) -> None:
        is_deletion = act.what == "delete_pod" and str(act.arguments[0]).startswith("ovn-central")
        if act.is_own and (is_deletion or act.what == "kick"):
            live_hosts = tuple(health.live_hosts(act.view, database) for database in DATABASES)
            actions.append(Action(act.at, act.at - invariant.context.disturbed, live_hosts))
        check(invariant, act)

    with mock.patch.object(QuorumMargin, "on_act", record):
        yield actions


def run_forms(procedure: Procedure, directory: Path) -> dict[str, FormRun]:
    spec = procedure.spec
    plan_steps, fault = to_steps(procedure)
    plan = Plan(ProcedureName.RUNBOOK, PlanVerb.LOOK, None, None, tuple(plan_steps))
    with record_actions() as actions:
        summary = single_run.run(Case(PlanRequest(plan.procedure, plan.verb, "", given=plan), spec, (fault,)))
    runs = {"python": FormRun(summary, actions)}
    commands, fault = to_commands(procedure)
    texts = {
        "script.sh": "\n".join(["#!/bin/bash", *commands, ""]),
        "runbook.md": "# Maintenance\n" + "".join(f"\n```bash\n{command}\n```\n" for command in commands),
    }
    for name, text in texts.items():
        (directory / name).write_text(text)
        # With pauses, the commands of the runbook would meet another state of the cluster.
        with record_actions() as actions:
            run = run_script(directory / name, spec, [fault], execution_method=INTERPRETED, pace=0.0)
        assert not run.refused, run.refused
        runs[name] = FormRun(run.summary(Case(SCRIPT_REQUEST, spec, (fault,))), actions)
    return runs


def find_unsafe_forms(procedure: Procedure, directory: Path) -> dict[str, bool]:
    """Return whether the verdict of each form is ``unsafe``."""
    return {name: run.summary.verdict is Verdict.UNSAFE for name, run in run_forms(procedure, directory).items()}


def find_disagreements(procedure: Procedure, directory: Path) -> list[Disagreement]:
    """Return an entry for each form that is not unsafe, if another form is."""
    runs = run_forms(procedure, directory)
    unsafe = [name for name, run in runs.items() if run.summary.verdict is Verdict.UNSAFE]
    if not unsafe:
        return []
    failed = runs[unsafe[0]]
    violation = find_violation(failed.summary.problems[0])
    assert violation is not None, failed.summary.reasons
    assert violation.at is not None, failed.summary.reasons
    index = max(index for index, action in enumerate(failed.actions) if action.at <= violation.at)
    disagreements = []
    for name, run in runs.items():
        if name not in unsafe:
            symptom = f"{unsafe[0]} violates {violation.invariant}, {name} is {run.summary.verdict.value}"
            signature = f"{procedure.fault}: {symptom}: {compare_actions(failed, run, index)}"
            disagreements.append(Disagreement(signature, is_false_pass=is_false_pass(failed, run, index)))
    return disagreements


def is_false_pass(failed: FormRun, other: FormRun, index: int) -> bool:
    """Return whether the ``other`` form passed without a reason, given the action that made ``failed`` unsafe."""
    if other.summary.has_failed or index >= len(other.actions):
        return False
    action, unsafe_action = other.actions[index], failed.actions[index]
    if action.live_hosts == unsafe_action.live_hosts:
        return round(action.fault_age) >= REACTION_SECONDS
    has_more_live_members = all(map(frozenset.issuperset, action.live_hosts, unsafe_action.live_hosts, strict=False))
    return not has_more_live_members


def compare_actions(failed: FormRun, other: FormRun, index: int) -> str:
    """Describe the state that the ``other`` form met at the action at which the ``failed`` form became unsafe."""
    if index >= len(other.actions):
        return "it stopped before the action"
    action, unsafe_action = other.actions[index], failed.actions[index]
    if action.live_hosts == unsafe_action.live_hosts:
        return f"it met the same members, {action.fault_age:.0f} s after the fault"
    if all(map(frozenset.issuperset, action.live_hosts, unsafe_action.live_hosts, strict=False)):
        return "it met more live members"
    return "it met other live members"


def main(first_seed: int, count: int) -> None:
    different = 0
    with tempfile.TemporaryDirectory() as directory:
        for seed in range(first_seed, first_seed + count):
            if signatures := [found.signature for found in find_disagreements(generate(seed), Path(directory))]:
                different += 1
                print(f"seed {seed}: {'; '.join(signatures)}", flush=True)
    print(f"the forms disagree on {different} of {count} procedures")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
