"""Run a plan without faults on a simulated copy of its cluster, and report whether clients would suffer."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, health, rollout_order
from harness.cluster.spec import ClusterSpec
from harness.errors import Interrupted, OvnswapError, WaitTimeout
from harness.executor import LabExecutor
from harness.invariants.write_outage import WriteOutage
from harness.procedures.plan import Plan
from harness.procedures.steps import Step
from harness.rehearsal.durations import MAX_SIMULATED_MEMBERS, MAX_SIMULATED_MIB, build_matching_spec
from harness.rehearsal.lab_setup import apply_initial_faults
from harness.runner import Pace, Progress
from harness.runner.end_check import check_end_state, wait_until_settled
from harness.runner.evaluation import StallLimit
from harness.runner.final_write import await_service
from harness.runner.session import MonitoredExecutor
from harness.tape import Tape

AFTERMATH_SECONDS = 60.0
"""The simulated seconds for which the cluster is watched after the last step, because probes react with a delay."""
ROLLOUT_TIMEOUT = 600.0
"""The simulated seconds allowed for a rollout of ovn-central that the plan leaves running."""


class CannotSimulate(Exception):
    """The simulator cannot reproduce the cluster. The message gives the reason."""


@dataclass(frozen=True, slots=True)
class SimulationResult:
    """The problems of a simulated run. A text is "" if that problem did not occur.

    Attributes:
        failure: Where and why the run failed, as in "at step 6 (...): ...".
        quorum_loss: The databases that lost quorum first, and the step at which they did.
        outage: The worst write outage that the operator has not accepted, or None.
        longest_stall: The longest write stall in seconds, whether or not the operator has accepted it.
    """

    failure: str
    quorum_loss: str
    outage: WriteOutage | None = None
    longest_stall: float = 0.0


def simulate_plan(plan: Plan, view: ClusterView, pace: Pace, max_stall: float | None = None) -> SimulationResult:
    """Run ``plan`` as ``ovnswap apply`` would, on a simulated copy of the cluster in ``view``.

    Raise :class:`CannotSimulate` if the simulator cannot reproduce the cluster's size, releases or state.
    """
    from harness.executors.sim.executor import SimulatedExecutor  # Imported lazily because it loads the simulator.

    spec = _build_spec(plan, view)
    try:
        lab = SimulatedExecutor(spec, Tape(seed=None))
        apply_initial_faults(lab, spec)
    except (OvnswapError, WaitTimeout) as error:
        raise CannotSimulate(error.seen if isinstance(error, OvnswapError) else str(error)) from error
    with closing(lab):
        actual, simulated = _describe_state(view), _describe_state(lab.view())
        if differences := [name for name, value in actual.items() if simulated[name] != value]:
            raise CannotSimulate(f"the simulator cannot reproduce this cluster's {' and '.join(differences)}")
        return _SimulatedRun(plan, lab, view).run(pace, StallLimit(max_stall))


def _build_spec(plan: Plan, view: ClusterView) -> ClusterSpec:
    """Return a lab with the members of ``view`` and every other node that the plan names."""
    if (spec := build_matching_spec(plan, view)) is None:
        raise CannotSimulate(f"the simulator supports 1 to {MAX_SIMULATED_MEMBERS} members")
    if spec.sizes is not None and max(spec.sizes) > MAX_SIMULATED_MIB:
        raise CannotSimulate(f"the simulator supports database files of up to {MAX_SIMULATED_MIB} MiB")
    named = {getattr(step, "node", "") for step in plan.steps}.difference(spec.node_names())
    others = tuple((node.name, node.address) for node in view.nodes if node.name in named)
    return replace(
        spec,
        nodes=(*spec.nodes, *others),
        spares=spec.spares + len(others),
        deleted=tuple(name for name in spec.down if view.node(name) is None),
    )


def _describe_state(view: ClusterView) -> Mapping[str, object]:
    """Return the parts of the cluster's state that determine what the steps do to ovn-central, by display name."""
    central = view.workload(CENTRAL)
    outdated = rollout_order.outdated_pods(view, central) if central is not None else ()
    return {
        "members": [sorted(health.member_hosts(view, database)) for database in DATABASES],
        "running servers": [
            health.running_hosts(view, database).intersection(health.member_hosts(view, database))
            for database in DATABASES
        ],
        "NODE_IPS": view.node_ips,
        "node labels": {node.address for node in view.labelled()},
        "replica count": central and central.replicas,
        "unfinished rollout": central and (central.paused, bool(outdated)),
    }


class _SimulatedRun:
    """One run of ``plan`` in ``lab``, which is a copy of the cluster in ``view``."""

    def __init__(self, plan: Plan, lab: LabExecutor, view: ClusterView) -> None:
        self._lab = lab
        numbered = list(_select_steps(plan, view, lab.view()))
        self._numbers = [number for number, _ in numbered]
        self._plan = replace(plan, steps=tuple(step for _, step in numbered))
        self._session = MonitoredExecutor(lab, plan=self._plan)
        self._position = "before step 1"
        self._quorum_loss = ""

    def run(self, pace: Pace, limit: StallLimit) -> SimulationResult:
        client = self._lab.client()
        client.start(skips_idle_writes=True)
        try:
            failure = self._run_steps(pace)
            if not failure:
                await_service(self._session, client, self._session.before)
        finally:
            history = client.stop()
        self._note_quorum_loss()
        if failure:
            return SimulationResult(failure, self._quorum_loss)
        end = check_end_state(self._session, self._plan, history, limit, finished=True)
        problems = (*end.lost, *end.violations, *end.problems)
        failure = f"in its final check: {problems[0]}" if problems else ""
        longest_stall = max(map(history.longest_stall, DATABASES))
        return SimulationResult(failure, self._quorum_loss, next(iter(end.outages), None), longest_stall)

    def _run_steps(self, pace: Pace) -> str:
        """Run the steps and wait for their delayed effects. Return the reason why a step failed, or ""."""
        attempt = self._session.attempt(self._plan, watch=self._watch, pace=pace)
        self._session.view()
        self._note_quorum_loss()
        if attempt.error is not None:
            if isinstance(attempt.error, Interrupted):  # The real user pressed Ctrl-C.
                raise KeyboardInterrupt
            return f"{self._position}: {attempt.error.seen}"
        self._position = "after the last step"
        self._session.ended("done")
        self._session.sleep(AFTERMATH_SECONDS)
        with suppress(WaitTimeout):  # The check of the final state reports a rollout that is stuck.
            self._session.wait(self._has_rollout_ended, ROLLOUT_TIMEOUT, f"the rollout of {CENTRAL} to finish")
        wait_until_settled(self._session)
        return ""

    def _has_rollout_ended(self) -> bool:
        central = self._session.view().workload(CENTRAL)
        return central is None or central.paused or central.updated == central.ready == central.replicas

    def _watch(self, progress: Progress) -> None:
        if progress.kind == "started":
            self._note_quorum_loss()
            self._position = f"at step {self._numbers[progress.number - 1]} ({progress.step.title})"

    def _note_quorum_loss(self) -> None:
        databases = [name for name, margin in self._session.lowest_tolerance.items() if margin < 0]
        if databases and not self._quorum_loss:
            self._quorum_loss = f"{' and '.join(databases)} lost quorum {self._position}"


def _select_steps(plan: Plan, view: ClusterView, lab_view: ClusterView) -> Iterator[tuple[int, Step]]:
    """Yield the numbered steps, except those for a client that the real cluster has and the simulator lacks."""
    absent = {workload.name for workload in view.workloads if lab_view.workload(workload.name) is None}
    for number, step in enumerate(plan.steps, 1):
        if getattr(step, "workload", "") not in absent:
            yield number, step
