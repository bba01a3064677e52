"""Generate maintenance procedures, and run each as Python steps, a bash script and a runbook with the same fault.

Run ``python -m tests.support.generated.forms FIRST_SEED COUNT`` to count the seeds on which the forms disagree.
"""

from __future__ import annotations

import random
import sys
import tempfile
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from harness.addons.gate.script_campaign import FAULTS, SCRIPT_REQUEST
from harness.addons.runbooks.execution.script_run import INTERPRETED, _lead_time, run_script
from harness.cluster import DATABASES
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.spec import TODAY, ClusterSpec
from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.verdict import Verdict

HELPERS = """\
set -e
is_up() { [ "$(kubectl ko $1 status | grep -cE 'last msg ([0-9]{1,3}|[0-3][0-9]{3}) ms')" = FOLLOWERS ]; }
await() { end=$((SECONDS + 120)); until "$@"; do [ $SECONDS -lt $end ] || return 1; sleep 2; done; }
is_healthy() { is_up nb && is_up sb; }"""
COMMIT_SECONDS = 20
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


def generate(seed: int) -> Procedure:
    rng = random.Random(seed)
    spec = ClusterSpec(members=rng.choice((3, 3, 3, 4, 5)), versions=TODAY)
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
    hit = PlannedFault(1, Position.BEFORE, procedure.fault, procedure.target)
    result: list[steps.Step] = [steps.Sleep(1 if procedure.after else _lead_time(hit))]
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
            hit = PlannedFault(len(result), Position.DURING, procedure.fault, procedure.target)
        if operation.action == "kick":
            result.append(steps.Sleep(COMMIT_SECONDS))
    return result, hit


def to_commands(procedure: Procedure) -> tuple[list[str], PlannedFault]:
    """Return the procedure as shell commands, and its fault with the matching change number."""
    commands = [HELPERS.replace("FOLLOWERS", str(procedure.spec.members - 1))]
    hit, changes = PlannedFault(0, Position.BEFORE, procedure.fault, procedure.target), 0
    for number, operation in enumerate(procedure.operations, 1):
        node, address = operation.node, procedure.spec.address(operation.node)
        if number == procedure.after:
            hit = PlannedFault(changes + 1, Position.AFTER, procedure.fault, procedure.target)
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
    return commands, hit


def find_unsafe_forms(procedure: Procedure, directory: Path) -> dict[str, bool]:
    """Return whether the verdict of each form is ``unsafe``."""
    spec = procedure.spec
    plan_steps, hit = to_steps(procedure)
    plan = Plan(ProcedureName.RUNBOOK, PlanVerb.LOOK, None, None, tuple(plan_steps))
    verdicts = {
        "python": single_run.run(Case(PlanRequest(plan.procedure, plan.verb, "", given=plan), spec, (hit,))).verdict
    }
    commands, hit = to_commands(procedure)
    texts = {
        "script.sh": "\n".join(["#!/bin/bash", *commands, ""]),
        "runbook.md": "# Maintenance\n" + "".join(f"\n```bash\n{command}\n```\n" for command in commands),
    }
    for name, text in texts.items():
        (directory / name).write_text(text)
        # With pauses, the commands of the runbook would meet another state of the cluster.
        run = run_script(directory / name, spec, [hit], way=INTERPRETED, pace=0.0)
        assert not run.refused, run.refused
        verdicts[name] = run.summary(Case(SCRIPT_REQUEST, spec, (hit,))).verdict
    return {name: verdict is Verdict.UNSAFE for name, verdict in verdicts.items()}


def main(first_seed: int, count: int) -> None:
    totals = Counter[str]()
    with tempfile.TemporaryDirectory() as directory:
        for seed in range(first_seed, first_seed + count):
            procedure = generate(seed)
            unsafe = find_unsafe_forms(procedure, Path(directory))
            outcome = "unsafe" if all(unsafe.values()) else "different" if any(unsafe.values()) else "safe"
            totals[outcome] += 1
            print(
                seed,
                outcome,
                *(
                    (unsafe, procedure.operations, procedure.fault, procedure.target, procedure.after)
                    if outcome == "different"
                    else ()
                ),
                flush=True,
            )
    print(dict(totals))


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
