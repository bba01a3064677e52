"""A simulated operator who applies the remediation of the first finding repeatedly, until no findings remain.

The operator runs the finding's commands or the plan that it suggests. Manual fixes, such as starting a node or
repairing the network, are simulated by ending the injected faults.
"""

import re
from collections import Counter
from dataclasses import dataclass, field
from itertools import pairwise

from harness.cluster.faults import FAULT_PROPERTIES, Fault, FaultKind
from harness.cluster.preflight import Check
from harness.errors import BadInput, NothingToDo, StepFailed
from harness.procedures.advice.search import diagnose
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RollNextPod
from harness.runner import Runner
from tests.support.truth.conditions import spares
from tests.support.truth.console import ShellResult, run_command, run_on_node
from tests.support.truth.lab import Lab
from tests.support.truth.plan_executor import PlanOperator, Stopped

MAX_ROUNDS = 12
PLAN = re.compile(r"ovnswap (?:plan|apply) (remove|add|replace|repair|readdress|recover)((?: [^\s;,()]+)*)")
UPGRADE_FINDINGS = ("VERSION", "ovs-release")
"""The IDs of findings that are ignored, because only an upgrade fixes them."""
WAIT_SECONDS, MAX_WAITS = 60.0, 5
"""The seconds that the operator waits when advised to, and the maximum number of waits per finding."""


@dataclass
class RemediationOperator:
    """Applies remediations to ``lab``. ``done`` lists the actions taken, and ``left`` has the remaining findings."""

    lab: Lab
    done: list[str] = field(default_factory=list)
    left: tuple[Check, ...] = ()
    stalls: bool = False
    """Whether a plan was run that pauses writes because it restarts the members of a two-member cluster."""
    _has_ended_faults: bool = False

    def work(self) -> None:
        waited: Counter[str] = Counter()
        for _ in range(MAX_ROUNDS):
            self.left = self._diagnose()
            if not self.left:
                return
            first = self.left[0]
            needs_manual_fix = first.id == "majority-away" or any("/dev/tcp/" in line for line in first.commands)
            if (
                needs_manual_fix or re.search("reach each other|allow traffic between", first.todo)
            ) and self._end_faults(first):
                continue
            if first.todo.startswith("wait") and waited[first.id] < MAX_WAITS:
                waited[first.id] += 1
                self._note(first, "wait")
                self.lab.sleep(WAIT_SECONDS)
            elif first.commands:
                self._run_commands(first)
            elif line := re.search(r"(?:resume it|first): (kubectl .*)", first.todo):
                self._note(first, line[1])
                run_command(self.lab, line[1])
                self.lab.sleep(WAIT_SECONDS)
            elif plans := [match for match in PLAN.finditer(first.todo) if "SPARE" not in match[2] or spares(self.lab)]:
                self._plan(first, plans[0][1], plans[0][2].split())
            elif waited[first.id] < MAX_WAITS and "wait" in first.todo:
                waited[first.id] += 1
                self._note(first, "wait")
                self.lab.sleep(WAIT_SECONDS)
            elif not self._end_faults(first):
                raise Stopped(f"{first.id}: {first.seen}: {first.todo}")
        self.left = self._diagnose()

    def _diagnose(self) -> tuple[Check, ...]:
        view = self.lab.view()
        files = {node.name: node_files for node in view.nodes if (node_files := self.lab.files(node.name)) is not None}
        return tuple(check for check in diagnose(view, files) if check.id not in UPGRADE_FINDINGS)

    def _note(self, check: Check, action: str) -> None:
        self.done.append(f"{check.id}: {action}")

    def _run_commands(self, check: Check) -> None:
        self._note(check, "commands")
        machine = ""
        for line in (line for line in check.commands if not line.startswith("kubectl logs")):
            if line.startswith("#"):
                machine = line.partition(" on ")[2].split()[0]
                continue
            result = self._on_machine(machine, line) if machine else run_command(self.lab, line)
            machine = ""
            if result.code:  # The cluster may have changed since the finding, so check it again.
                self._note(check, f"failed: {line}: {result.out.strip()}")
                self.lab.sleep(WAIT_SECONDS)
                return
            self.lab.sleep(60.0 if "  # until" in line else 3.0)

    def _on_machine(self, name: str, line: str) -> ShellResult:
        """Run ``line`` on machine ``name``, after asserting that it changes no file on any other machine."""
        others = [machine.name for machine in self.lab.machines if machine.name != name]
        for machine in (*others, name):
            before = self.lab.machines.require_machine(machine).file_names()
            result = run_on_node(self.lab, machine, line)
            assert machine == name or self.lab.machines.require_machine(machine).file_names() == before, (
                f"on {machine}: {line}"
            )
        return result

    def _plan(self, check: Check, verb: str, arguments: list[str]) -> None:
        free = spares(self.lab)
        arguments = [free[0] if word == "SPARE" and free else word for word in arguments]
        self._note(check, f"plan {verb} {' '.join(arguments)}")
        gone = tuple(after for word, after in pairwise(arguments) if word == "--gone")
        spare = arguments[arguments.index("--with") + 1] if "--with" in arguments else ""
        node = arguments[0] if arguments and not arguments[0].startswith("--") else ""
        node = dict(pairwise(arguments)).get("--copy", node)
        request = PlanRequest(
            "guarded", verb, node, spare, accept_stall=True, gone=gone, reconcile="--reconcile" in arguments
        )
        view = self.lab.view()
        try:
            plan = build_plan(request, view, self.lab.files)
        except (NothingToDo, BadInput) as error:
            raise Stopped(f"{request.description}: {error}") from None
        if plan.refusals:
            raise Stopped(f"{request.description}: {plan.refusals[0].id}: {plan.refusals[0].seen}")
        self.stalls |= any(isinstance(step, RollNextPod) and step.accept_stall for step in plan.steps)
        if verb in ("repair", "recover") or request.reconcile:  # Other tests run the scripts of these plans.
            try:
                Runner(self.lab, plan).run()
            except StepFailed as error:
                if "recover from this copy" not in error.todo:
                    raise
                self._note(check, f"stopped to protect a copy that has grown since the plan: {error.seen}")
        else:
            PlanOperator(self.lab, plan, view).work()

    def _end_faults(self, check: Check) -> bool:
        """End all persistent faults. Return False if there are none, or if this was already done."""
        last = {
            (end, fault.nodes) for _, fault, _ in self.lab.fired() if (end := FAULT_PROPERTIES[fault.kind].ended_by)
        }
        if not last or self._has_ended_faults:
            return False
        self._has_ended_faults = True
        self._note(check, "fixed manually")
        for end, nodes in sorted(last, key=str):
            self.lab.inject(Fault(end, () if end is FaultKind.HEAL else nodes))
        self.lab.sleep(WAIT_SECONDS)
        return True
