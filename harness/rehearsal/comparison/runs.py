"""Run each case in the simulator and on a real lab, from the same initial state."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing, nullcontext
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, ClusterView, rollout_order
from harness.cluster.faults import Fault
from harness.errors import Interrupted, OvnswapError, WaitTimeout
from harness.executor import LabExecutor
from harness.procedures.request import build_plan
from harness.procedures.steps import Step
from harness.rehearsal._leaders import find_leaders, place_leaders
from harness.rehearsal.case import Case
from harness.rehearsal.comparison import binding
from harness.rehearsal.comparison.agreement import Aspect, find_disagreements, have_same_steps
from harness.rehearsal.control_run import Controls
from harness.rehearsal.lab_setup import apply_initial_faults, open_lab
from harness.rehearsal.single_run import RehearsalRun, RunSummary
from harness.rehearsal.verdict import Verdict
from harness.runner.recorder import RunRecorder

LAB_ERRORS = (OvnswapError, WaitTimeout, OSError, subprocess.SubprocessError)
"""The errors with which a real lab can fail, for example because its API server is unreachable."""


@dataclass(frozen=True, slots=True)
class Prediction:
    """A simulated run, its duration in simulated seconds, and every fault that the lab injected."""

    summary: RunSummary
    seconds: float
    injected: tuple[Fault, ...]


@dataclass(frozen=True, slots=True)
class Comparison:
    """The predicted and the real result of one case.

    Attributes:
        case: The case as the user described it, with the user's node names and step numbers.
        step_titles: The title of the step at which each fault is injected.
        predicted: The run in a simulated copy of the real lab, or in the requested lab if the real run is missing.
        actual: The real run, or None if it could not be run or finished.
        error: The reason why ``actual`` is None.
        has_same_leaders: Whether both runs started with the same leaders.
    """

    case: Case
    step_titles: tuple[str, ...]
    predicted: RunSummary
    actual: RunSummary | None = None
    disagreements: tuple[Aspect, ...] = ()
    error: str = ""
    has_same_leaders: bool = True

    @property
    def has_failed(self) -> bool:
        return self.actual is not None and self.actual.has_failed

    @property
    def is_inconclusive(self) -> bool:
        """Whether the real run tested nothing, or passed although the simulator shows that the case can fail."""
        if self.actual is None or self.actual.verdict is Verdict.VOID:
            return True
        return self.predicted.has_failed and not self.actual.has_failed


class ComparisonListener:
    """A receiver of progress notifications. This base class ignores them."""

    def start_case(self, number: int, case: Case) -> None:
        """Receive the next case before its lab is created. ``number`` starts at 1."""

    def use_lab(self, names: Mapping[str, str], view: ClusterView) -> None:
        """Receive the new real lab, and the name that each of the user's nodes has in it."""

    def record_run(self) -> AbstractContextManager[RunRecorder | None]:
        """Return a context manager that provides the recorder for the events of a real run."""
        return nullcontext()


def predict(case: Case, controls: Controls) -> Prediction:
    """Simulate ``case``. The result is the same as that of ``ovnswap rehearse --at``."""
    tape = case.tape()
    with closing(open_lab(case, "sim", tape)) as lab:
        started = lab.now()
        summary = _execute(RehearsalRun(case, lab, tape), controls)
        return Prediction(summary, lab.now() - started, tuple(fault for _, fault, _ in lab.fired()))


def simulate_steps(case: Case) -> tuple[Step, ...]:
    """Return the steps that the procedure of ``case`` plans in the simulator."""
    with closing(open_lab(case)) as lab:
        return build_plan(case.request, lab.view(), lab.files).steps


def compare_cases(
    predictions: Sequence[Prediction], create_lab: Callable[[], LabExecutor], listener: ComparisonListener
) -> Iterator[Comparison]:
    """Run the case of each prediction in a new lab from ``create_lab``, and yield its comparison.

    The lab must be healthy, with the same number of members as the case. An error during a run affects only that case.
    If a lab cannot be created, the remaining cases are not run, because each attempt can take many minutes.
    """
    controls = Controls()
    for number, prediction in enumerate(predictions, 1):
        case = prediction.summary.case
        listener.start_case(number, case)
        steps = simulate_steps(case)
        comparison = Comparison(
            case, tuple(steps[fault.step - 1].title for fault in case.planned_faults), prediction.summary
        )
        lab = None
        try:
            with closing(create_lab()) as lab:
                comparison = _compare(comparison, steps, lab, controls, listener)
        except Interrupted:
            raise KeyboardInterrupt from None
        except LAB_ERRORS as error:
            if comparison.actual is None:  # Keep the result of a finished run if only the cleanup failed.
                comparison = replace(comparison, error=str(error))
        yield comparison
        if lab is None:
            return


def _compare(
    comparison: Comparison, steps: Sequence[Step], lab: LabExecutor, controls: Controls, listener: ComparisonListener
) -> Comparison:
    """Return ``comparison`` with the real run in ``lab``, and with a new prediction for a simulated copy of ``lab``."""
    view = lab.view()
    listener.use_lab({name: node.name for name, node in binding.match_nodes(comparison.case, view).items()}, view)
    case = binding.bind_case(comparison.case, view)
    simulated_steps = simulate_steps(case)
    predicted = predict(binding.renumber_faults(case, steps, simulated_steps), controls).summary

    with closing(open_lab(replace(case, spec=replace(case.spec, down=(), begin=())))) as healthy_copy:
        has_same_leaders = place_leaders(lab, find_leaders(healthy_copy.view()))
        _align_restart_order(lab, healthy_copy.view())
    apply_initial_faults(lab, replace(case.spec, leaders=()))
    real_steps = build_plan(case.request, lab.view(), lab.files).steps
    real_case = binding.renumber_faults(case, steps, real_steps)
    with listener.record_run() as recorder:
        actual = _execute(RehearsalRun(real_case, lab, real_case.tape(), recorder), controls)

    disagreements = find_disagreements(predicted, actual)
    if not have_same_steps(simulated_steps, real_steps):
        disagreements = (Aspect.PLAN, *disagreements)
    return replace(
        comparison, predicted=predicted, actual=actual, disagreements=disagreements, has_same_leaders=has_same_leaders
    )


def _execute(run: RehearsalRun, controls: Controls) -> RunSummary:
    cpu_start = time.process_time()
    run.execute()
    return controls.attribute_failure(run.summary(cpu_start, tell=True))


def _align_restart_order(lab: LabExecutor, simulated: ClusterView) -> None:
    """Set deletion costs, so that a rollout restarts the members in the same order as in the ``simulated`` cluster.

    The order otherwise depends on when each pod became Ready. A fault that is meant for a running member could then hit
    the member that is restarting.
    """
    view = lab.view()
    if not rollout_order.has_deletion_cost(view):
        return
    pods = sorted(simulated.pods_of(CENTRAL), key=lambda pod: rollout_order.deletion_sort_key(simulated, pod))
    for cost, pod in enumerate(pods, 1):
        if (real_pod := view.central_pod(pod.node or "")) is not None:
            lab.annotate_pod(real_pod.name, rollout_order.DELETION_COST, str(cost))
