"""Stateful property test: the safety properties hold for any sequence of partial runs, faults and delays.

The rules of the Hypothesis state machine run some steps of the procedure, inject or schedule faults, end the faults,
advance time, and check the cluster. The test runs only in the simulator. Hypothesis shrinks a failing sequence and
prints the calls that reproduce it.
"""

from contextlib import ExitStack

import pytest
from hypothesis import Phase, note, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from harness import strategies
from harness.cluster import health
from harness.cluster.client_history import Client
from harness.cluster.faults import Fault, FaultKind
from harness.errors import BadInput, OvnswapError, WaitTimeout
from harness.executor import LabExecutor
from harness.invariants import SAFETY, EndState, violations
from harness.invariants.raft_membership import OneClusterId
from harness.lab import Lab
from harness.procedures.request import PlanRequest, build_plan
from harness.runner import Progress, Runner
from harness.runner.session import MonitoredExecutor, end_state

pytestmark = pytest.mark.ovn(backends=["sim"])

RECOVERY_TIMEOUT = 600.0
"""The time to wait for both databases to become healthy after the faults end, in cluster seconds."""
REPLICATION_DELAY = 10.0
"""The time for the last writes to reach every member, in cluster seconds."""
MAX_RULES = 12
"""The maximum number of rules in one generated sequence."""


class OperatorStopped(BaseException):
    """Raised to interrupt a run, as if the operator had closed the terminal."""


class MembershipChangeMachine(RuleBasedStateMachine):
    """A state machine for one cluster and one procedure. The test sets ``lab`` and the fault ``kinds``."""

    lab: Lab
    kinds: tuple[FaultKind, ...] = strategies.NODE_FAULTS

    def __init__(self) -> None:
        super().__init__()
        self.exit_stack = ExitStack()
        self.cluster: LabExecutor | None = None

    @initialize(data=st.data())
    def create_cluster(self, data: st.DataObject) -> None:
        self.spec = data.draw(
            strategies.clusters(members=(3,), spares=(1,), releases=strategies.RELEASES), label="cluster"
        )
        self.request: PlanRequest = data.draw(strategies.procedures(self.spec, ("guarded",)), label="procedure")
        tape = data.draw(strategies.tapes(longest=8), label="tape")
        self.inner = self.exit_stack.enter_context(self.lab.closing(self.spec, tape=tape))
        self.monitored = MonitoredExecutor(self.inner)
        self.cluster = self.monitored
        self.client: Client = self.inner.client()
        self.client.start()

    @rule(steps=st.integers(1, 8))
    def run_steps(self, steps: int) -> None:
        """Create a plan from the current state, and interrupt it after ``steps`` steps that change the cluster."""
        assert self.cluster is not None
        done = 0

        def watch(progress: Progress) -> None:
            nonlocal done
            done += progress.kind == "done" and not progress.step.read_only
            if done >= steps:
                raise OperatorStopped

        try:
            plan = build_plan(self.request, self.cluster.view(), self.inner.files)
            Runner(self.cluster, plan, watch=watch).run()
            note(f"{self.cluster.now():.0f} s: the plan finished")
        except OperatorStopped:
            note(f"{self.cluster.now():.0f} s: stopped after {steps} steps")
        except (OvnswapError, BadInput) as error:
            note(f"{self.cluster.now():.0f} s: {type(error).__name__}: {error}")

    @rule(data=st.data())
    def inject_fault(self, data: st.DataObject) -> None:
        self.inner.inject(data.draw(strategies.faults(self.spec, self.kinds), label="fault"))

    @rule(data=st.data())
    def schedule_faults(self, data: st.DataObject) -> None:
        self.inner.arm(data.draw(strategies.fault_plans(self.spec, self.kinds, within=120.0), label="faults"))

    @rule(seconds=st.sampled_from((1.0, 10.0, 60.0, 300.0)))
    def advance_time(self, seconds: float) -> None:
        self.inner.sleep(seconds)

    @rule()
    def heal(self) -> None:
        self._heal()

    @rule()
    def check_single_cluster_id(self) -> None:
        """Check that each database has a single cluster ID, even during a change."""
        assert self.cluster is not None
        assert violations(EndState(self.cluster.view(), frozenset()), (OneClusterId,)) == []

    @invariant()
    def raft_safety_holds(self) -> None:
        if self.cluster is not None:
            self.cluster.view()
            assert not self.raft_violations()

    def raft_violations(self) -> list[str]:
        """Return the violations of Raft's safety properties, which must hold regardless of operators and faults.

        Rules about the operator's own actions are not checked here.
        """
        return [str(v) for v in self.monitored.monitor.violations if v.invariant.startswith("S")]

    def _heal(self) -> None:
        self.inner.inject(Fault(FaultKind.HEAL))
        for name in self.spec.node_names():
            self.inner.inject(Fault(FaultKind.RESUME, (name,)))
            self.inner.inject(Fault(FaultKind.NODE_UP, (name,)))

    def teardown(self) -> None:
        """End all faults, then check that each database is a single cluster with every acknowledged write."""
        try:
            if self.cluster is not None:
                self._check_end_state()
        finally:
            self.exit_stack.close()

    def _check_end_state(self) -> None:
        assert self.cluster is not None
        self.inner.sleep(120.0)  # Let the remaining scheduled faults fire.
        self._heal()
        try:
            self.cluster.wait(self._is_healthy, RECOVERY_TIMEOUT, "both databases to be healthy")
        except WaitTimeout:
            note(f"the cluster is still unhealthy: {health.all_problems(self.inner.view())}")
        history = self.client.stop()
        self.inner.sleep(REPLICATION_DELAY)
        self.cluster.view()
        assert not self.raft_violations()
        assert violations(end_state(self.inner, history), SAFETY) == []

    def _is_healthy(self) -> bool:
        return not health.all_problems(self.inner.view())


@pytest.fixture
def machine(ovn: Lab) -> type[MembershipChangeMachine]:
    return type("SwapsHere", (MembershipChangeMachine,), {"lab": ovn})


def test_hypothesis_state_machine_finds_violation_when_disks_are_wiped(machine: type[MembershipChangeMachine]) -> None:
    """After disks are wiped, Kube-OVN's start script can bootstrap a second cluster or lose a stale member's rows."""
    wiped = type("Wiped", (machine,), {"kinds": (FaultKind.WIPE, FaultKind.NODE_DOWN)})
    search_settings = settings(stateful_step_count=8, max_examples=200, phases=[Phase.generate], derandomize=True)
    with pytest.raises(AssertionError):
        run_state_machine_as_test(wiped, settings=search_settings)


def test_safety_holds_for_any_sequence_of_steps_and_faults(machine: type[MembershipChangeMachine]) -> None:
    run_state_machine_as_test(machine, settings=settings(stateful_step_count=MAX_RULES))
