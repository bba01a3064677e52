"""Tests that a procedure finishes despite faults, if the command is rerun whenever it stops.

One test injects a fault at every odd step and another at every even step, so that each takes about 15 minutes. The
fault types rotate. ``--ovn-seed`` selects the first type, and thereby the combinations of step and fault.
"""

import re
from collections.abc import Iterator, Mapping
from itertools import cycle

import pytest

from harness.cluster import CENTRAL, Database
from harness.errors import ExitCode
from harness.executors.base import environment_patch
from harness.executors.kind.executor import KindExecutor
from harness.procedures.request import PlanRequest, build_plan
from tests.support.kind.faults import FAULT_INJECTORS, wipe_node
from tests.support.kind.operators import Operator, RunningCommand
from tests.support.kind.outcomes import Client, assert_ended, summary

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(7200)]

MAX_RUNS = 25
ACCEPT = "--accept-stall"
RESTORE_ADVICE = re.compile(r"\(run: (kubectl label node [^)]*)\)")
"""The commands in a refusal that bring back the old node's pod. Several checks suggest them, in different words."""
NOTHING_LEFT = re.compile(r"is not an ovn-central member|is already an ovn-central member")
STOPS = (ExitCode.FAILED, ExitCode.REFUSED, ExitCode.NEEDS_ATTENTION, ExitCode.INCONCLUSIVE)
"""The exit codes that a fault may cause. They exclude internal errors, usage errors and a stale lock."""


class Chain:
    """Reruns a command until it succeeds, with a fault at every other step.

    ``half`` is 1 for odd and 0 for even steps.
    """

    def __init__(self, lab: KindExecutor, operator: Operator, first: int, half: int) -> None:
        self._lab = lab
        self._operator = operator
        self._half = half
        names = list(FAULT_INJECTORS)
        self._next: Iterator[str] = cycle(names[first % len(names) :] + names[: first % len(names)])
        self.injected: list[tuple[str, str]] = []
        self.exit_codes: list[int] = []
        self.complaints: list[str] = []
        self.restorations = 0
        self.accepted = False
        self._known: set[str] = set()

    def go(self, *arguments: str) -> None:
        while True:
            assert len(self.exit_codes) < MAX_RUNS, (self.exit_codes, self.complaints[-3:])
            run = self._operator.begin(*arguments, *((ACCEPT,) if self.accepted else ()))
            for event in run.events():
                if event["event"] == "step" and run.steps[-1].key not in self._known:
                    self._inject_fault(run)
            result = run.end()
            self.exit_codes.append(result.code)
            if result.code == ExitCode.OK:
                return
            if self.complaints and NOTHING_LEFT.search(result.err):
                return  # All steps had completed, and the fault only affected the final check.
            assert result.code in STOPS, result.err
            self.complaints.append(result.complaint)
            self._follow_advice(result.complaint)
            self._lab.wait(self._has_recovered, 600.0, "the fault to heal")

    def _inject_fault(self, run: RunningCommand) -> None:
        step = run.steps[-1]
        self._known.add(step.key)
        if len(self._known) % 2 != self._half:
            return
        name = next(self._next)
        self.injected.append((step.title, name))
        FAULT_INJECTORS[name](self._lab)

    def _follow_advice(self, complaint: str) -> None:
        """Follow the advice in a refusal.

        The advice is either to restore the departing member's pod, or to accept a write stall. The latter happens if
        two members remain and one has reverted to the old addresses.
        """
        advice = RESTORE_ADVICE.search(complaint)
        if advice is None:
            self.accepted |= ACCEPT in complaint
        else:
            for command in advice[1].split("; "):
                self._run_kubectl(command)
            self.restorations += 1

    def _run_kubectl(self, command: str) -> None:
        """Apply a suggested ``kubectl`` command, which either labels a node or changes the ovn-central Deployment."""
        where = CENTRAL, self._lab.installation.namespace
        if labelled := re.search(r" label node (\S+) ([^\s=]+)=(\S+)", command):
            labels = {"metadata": {"labels": {labelled[2]: labelled[3]}}}
            self._lab.api.request("core", "patch_node", labelled[1], labels)
            return
        spec: Mapping[str, object] | None = {"paused": False}
        if scaled := re.search(r" --replicas=(\d+)", command):
            spec = {"replicas": int(scaled[1])}
        elif listed := re.search(r' NODE_IPS="(.*)"', command):
            item = self._lab.api.read("apps", "read_namespaced_deployment", *where)
            spec = environment_patch(item, "NODE_IPS", listed[1])
        if spec is not None:
            self._lab.api.request("apps", "patch_namespaced_deployment", *where, {"spec": spec})

    def _has_recovered(self) -> bool:
        """Return whether all nodes and the pods on labeled nodes are Ready. The next run waits for Raft itself."""
        view = self._lab.view()
        pods = [view.central_pod(node.name) for node in view.labelled()]
        return all(node.ready for node in view.nodes) and all(pod is None or pod.ready for pod in pods)


@pytest.mark.parametrize("half", [1, 0], ids=["odd", "even"])
@pytest.mark.parametrize("verb", ["remove", "add"])
def test_apply_finishes_with_fault_at_every_other_step(
    fresh_lab: KindExecutor, operator: Operator, client: Client, ovn_record, verb: str, half: int, ovn_seed: int
) -> None:
    first = fresh_lab.view().nodes[0].name
    new_node = fresh_lab.view().nodes[-1].name
    node = first if verb == "remove" else new_node
    plan = build_plan(PlanRequest("guarded", verb, node), fresh_lab.view(), fresh_lab.files)
    chain = Chain(fresh_lab, operator, ovn_seed, half)
    try:
        chain.go("apply", verb, node)
    finally:
        ovn_record(
            met=chain.injected,
            exit_codes=chain.exit_codes,
            told=chain.complaints,
            brought_back=chain.restorations,
            accepted=chain.accepted,
        )
    ovn_record(end=summary(fresh_lab.view()))
    assert_ended(fresh_lab, plan, client.history())
    assert len(chain.injected) >= len({step.as_dict()["step"] for step in plan.steps}) // 2 - 3
    ovn_record(stall=client.stop().longest_stall(Database.NB))


def test_remove_finishes_despite_concurrent_commands_and_wiped_old_node(
    fresh_lab: KindExecutor, operator: Operator, client: Client, ovn_record
) -> None:
    """At every step, a second command must be rejected with a message that names the lock holder."""
    last = fresh_lab.view().labelled()[-1].name
    other = fresh_lab.view().labelled()[0].name
    plan = build_plan(PlanRequest("guarded", "remove", last), fresh_lab.view(), fresh_lab.files)
    run = operator.begin("apply", "remove", last)
    errors = []
    wiped = False
    for event in run.events():
        if event["event"] != "step":
            continue
        step = run.steps[-1]
        if step.title == "RollNextPod" and not wiped:
            wiped = wipe_node(fresh_lab, last)
        second = operator.type("apply", "remove", other)
        if run.process.is_alive():
            assert second.code == ExitCode.LOCKED, second.err
            assert f"process {run.process.pid}" in second.complaint
            errors.append(second.complaint)
    result = run.end()
    assert result.code == ExitCode.OK, result.err
    assert wiped
    assert len(errors) > 5
    assert_ended(fresh_lab, plan, client.history())
    ovn_record(refused=len(errors), told=errors[-1], stall=client.stop().longest_stall(Database.NB))
