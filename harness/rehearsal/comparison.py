"""Run a few cases on a slow, real lab, and compare each outcome with the simulator's prediction.

There is only time for the riskiest single faults, and simulating all of them would take too long. A rule therefore
shortlists a few cases for each fault type, and their predicted damage determines the final order.

Each case is translated to the real lab, whose node names, addresses and releases differ from those that the user
described. It then runs in the simulator and on that lab, from the same initial state. Nothing here depends on a
particular backend.
"""

import math
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing, nullcontext
from dataclasses import dataclass, replace
from difflib import SequenceMatcher
from enum import Enum

from harness.cluster import CENTRAL, DATABASES, ClusterView, Node, Versions, rollout_order
from harness.cluster.faults import Fault
from harness.cluster.running_releases import select_simulated_release
from harness.cluster.spec import ClusterSpec, with_installation
from harness.errors import Interrupted, OvnswapError, WaitTimeout
from harness.executor import LabExecutor
from harness.procedures.plan import Plan, Target
from harness.procedures.request import build_plan
from harness.procedures.steps import MoveMonitor, ScaleMonitor, Step
from harness.procedures.steps.base import Removal
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.control_run import Controls
from harness.rehearsal.faults.catalogue import NamedFault
from harness.rehearsal.lab_setup import apply_initial_faults, find_leaders, open_lab, place_leaders
from harness.rehearsal.rebind import translate_step
from harness.rehearsal.search import single_faults
from harness.rehearsal.single_run import RehearsalRun, RunSummary
from harness.rehearsal.verdict import Verdict
from harness.runner.recorder import RunRecorder

MAX_DIFFERENCE_SECONDS = 8.0
"""The largest difference between two durations that still counts as timing noise. It is about one election."""

MAX_RATIO = 1.5
"""The largest ratio between two long durations that still counts as noise. Real pods restart at varying speeds."""

LAB_ERRORS = (OvnswapError, WaitTimeout, OSError, subprocess.SubprocessError)
"""The errors with which a real lab can fail, for example because its API server is unreachable."""


MIN_CANDIDATES_PER_FAULT = 3
"""The minimum number of cases that are simulated for each fault type."""


def list_required_nodes(case: Case) -> list[str]:
    """Return the members in NODE_IPS order, followed by the spare nodes that the change or a fault involves."""
    spec, request = case.spec, case.request
    involved = {request.node, request.spare, *request.gone, *(fault.node for fault in case.planned_faults)}
    involved.update(node for _, node in spec.begin)
    names = spec.node_names()
    spares = [name for name in names[spec.members :] if name in involved or spec.address(name) in involved]
    return [*names[: spec.members], *spares]


def match_nodes(case: Case, view: ClusterView) -> dict[str, Node]:
    """Map each required node of ``case`` to the node in the same position in the healthy lab ``view``."""
    return dict(zip(list_required_nodes(case), _order_nodes(view), strict=False))


def _order_nodes(view: ClusterView) -> list[Node]:
    members = [node for address in view.node_ips if (node := view.node_at(address)) is not None]
    return [*members, *(node for node in view.nodes if node not in members)]


def bind_case(case: Case, view: ClusterView) -> Case:
    """Return ``case`` for the healthy lab in ``view``. Its spec describes a simulated copy of that lab.

    The step numbers of the faults are not changed. See :func:`renumber_faults`.
    """
    nodes = match_nodes(case, view)
    names = {name: node.name for name, node in nodes.items()}
    addresses = {case.spec.address(name): node.address for name, node in nodes.items()}

    def rename(node: str) -> str:
        return names.get(node, addresses.get(node, node))

    request = replace(
        case.request,
        node=rename(case.request.node),
        spare=rename(case.request.spare),
        gone=tuple(map(rename, case.request.gone)),
        given=_translate_plan(case.request.given, names, addresses),
        saved=_translate_plan(case.request.saved, names, addresses),
    )
    spec = replace(
        _describe_lab(view, case.spec),
        down=tuple(map(rename, case.spec.down)),
        leaders=tuple(map(rename, case.spec.leaders)),
        begin=tuple((fault, rename(node)) for fault, node in case.spec.begin),
    )
    faults = tuple(replace(fault, node=rename(fault.node)) for fault in case.planned_faults)
    return replace(case, request=request, spec=spec, planned_faults=faults)


def _describe_lab(view: ClusterView, requested: ClusterSpec) -> ClusterSpec:
    nodes = _order_nodes(view)
    timers = [status.election_timer for database in DATABASES for _, status in view.statuses(database)]
    versions = Versions(
        view.versions.kubernetes,
        select_simulated_release(view) or requested.versions.kube_ovn,
        view.versions.ovs or requested.versions.ovs,
    )
    spec = ClusterSpec(
        members=requested.members,
        spares=len(nodes) - requested.members,
        versions=versions,
        election_timer_ms=max(timers, default=requested.election_timer_ms),
        nodes=tuple((node.name, node.address) for node in nodes),
    )
    return with_installation(spec, view)


def _translate_plan(plan: Plan | None, names: Mapping[str, str], addresses: Mapping[str, str]) -> Plan | None:
    if plan is None:
        return None
    old, new = (target and Target(names[target.node], addresses[target.address]) for target in (plan.old, plan.new))
    steps = tuple(translate_step(step.as_dict(), names, addresses) for step in plan.steps)
    return replace(plan, old=old, new=new, steps=steps)


def list_step_types(steps: Sequence[Step]) -> list[tuple[str, str]]:
    """Return the class and the database of each step. Unlike its title, they do not depend on the nodes."""
    return [(type(step).__name__, str(getattr(step, "database", ""))) for step in steps]


def renumber_faults(case: Case, requested: Sequence[Step], actual: Sequence[Step]) -> Case:
    """Move each fault from its step in ``requested`` to the corresponding step in ``actual``.

    The plans can differ, because they depend on the releases and on the number of nodes. Raises :class:`OvnswapError`
    if there is no corresponding step.
    """
    matcher = SequenceMatcher(None, list_step_types(requested), list_step_types(actual), autojunk=False)
    numbers = {
        block.a + offset: block.b + offset
        for block in matcher.get_matching_blocks()
        for offset in range(1, block.size + 1)
    }
    for fault in case.planned_faults:
        if fault.step not in numbers:
            raise OvnswapError(
                f"the plan for this lab has no equivalent of step {fault.step} ({requested[fault.step - 1].title})",
                todo="select the lab's releases with --kubernetes and --kube-ovn, or choose another step",
            )
    return replace(
        case, planned_faults=tuple(replace(fault, step=numbers[fault.step]) for fault in case.planned_faults)
    )


class Aspect(Enum):
    """A property of a run that is compared. The values appear in the JSON output."""

    PLAN = "plan"
    OUTCOME = "outcome"
    FIRST_ATTEMPT = "first-attempt"
    NB_STALL = "nb-stall"
    SB_STALL = "sb-stall"
    NO_QUORUM = "no-quorum"


def find_disagreements(predicted: RunSummary, actual: RunSummary) -> tuple[Aspect, ...]:
    """Return the aspects in which the runs differ by more than their timing explains."""
    # The real time without quorum can be longer than the measured one by the time that was not observed.
    closest_without = min(max(predicted.without, actual.without), actual.without + actual.unobserved)
    differs = {
        Aspect.OUTCOME: predicted.verdict is not actual.verdict,
        Aspect.FIRST_ATTEMPT: predicted.ends[:1] != actual.ends[:1],
        Aspect.NB_STALL: _are_far_apart(predicted.stalls[0], actual.stalls[0]),
        Aspect.SB_STALL: _are_far_apart(predicted.stalls[1], actual.stalls[1]),
        Aspect.NO_QUORUM: _are_far_apart(predicted.without, closest_without),
    }
    return tuple(aspect for aspect, is_different in differs.items() if is_different)


def have_same_steps(simulated: Sequence[Step], real: Sequence[Step]) -> bool:
    """Check whether both plans have the same steps, except for kube-ovn-monitor, which only a real lab has."""
    return list_step_types(_omit_monitor(simulated)) == list_step_types(_omit_monitor(real))


def _omit_monitor(steps: Sequence[Step]) -> list[Step]:
    return [step for step in steps if not isinstance(step, MoveMonitor | ScaleMonitor)]


def _are_far_apart(first: float, second: float) -> bool:
    shorter, longer = sorted((first, second))
    return longer - shorter > MAX_DIFFERENCE_SECONDS and longer > shorter * MAX_RATIO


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
    listener.use_lab({name: node.name for name, node in match_nodes(comparison.case, view).items()}, view)
    case = bind_case(comparison.case, view)
    simulated_steps = simulate_steps(case)
    predicted = predict(renumber_faults(case, steps, simulated_steps), controls).summary

    with closing(open_lab(replace(case, spec=replace(case.spec, down=(), begin=())))) as healthy_copy:
        has_same_leaders = place_leaders(lab, find_leaders(healthy_copy.view()))
        _align_restart_order(lab, healthy_copy.view())
    apply_initial_faults(lab, replace(case.spec, leaders=()))
    real_steps = build_plan(case.request, lab.view(), lab.files).steps
    real_case = renumber_faults(case, steps, real_steps)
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
    return controls.judge(run.summary(cpu_start, tell=True))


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


def list_candidates(
    case: Case, faults: Sequence[NamedFault], runs: int, is_allowed: Callable[[PlannedFault], bool]
) -> list[Case]:
    """Return the variants of ``case`` to simulate in order to choose ``runs`` of them. Each has one allowed fault."""
    points = single_faults.find_injection_points(case)
    steps = simulate_steps(case)
    count = max(MIN_CANDIDATES_PER_FAULT, math.ceil(2 * runs / len(faults)))
    candidates = []
    for fault in faults:
        variants = single_faults.pseudorandom_order(single_faults.single_faults(case, points, [fault]))
        variants = [variant for variant in variants if is_allowed(variant.planned_faults[0])]
        variants.sort(key=lambda variant: _rank_injection_point(variant.planned_faults[0], steps))
        candidates += _interleave(variants, lambda variant: variant.planned_faults[0].step)[:count]
    return candidates


def _rank_injection_point(fault: PlannedFault, steps: Sequence[Step]) -> tuple[int, int]:
    """Return a sort key that puts the lowest fault tolerance first, then the kicks, and then the other changes."""
    if fault.position is Position.TOLERANCE:
        return 0, fault.tolerance
    if fault.position is Position.DURING:
        return (1 if isinstance(steps[fault.step - 1], Removal) else 2), 0
    return 3, 0


def choose_riskiest(candidates: Sequence[Case], runs: int) -> list[Prediction]:
    """Simulate the candidates, and return up to ``runs`` of those whose fault has an effect, the riskiest first.

    Each fault type is chosen once before any type is repeated.
    """
    controls = Controls()
    predictions = [predict(candidate, controls) for candidate in candidates]
    effective = [prediction for prediction in predictions if prediction.summary.verdict is not Verdict.VOID]
    effective.sort(key=_measure_damage, reverse=True)
    return _interleave(effective, lambda prediction: prediction.summary.case.planned_faults[0].fault_name)[:runs]


def _measure_damage(prediction: Prediction) -> tuple[bool, bool, float, float]:
    """Return a sort key that is highest for the worst run.

    A failure that the fault also causes in an idle cluster ranks last, because it reveals little about the procedure.
    """
    summary = prediction.summary
    return summary.has_failed, summary.verdict is not Verdict.LAID, summary.without, max(summary.stalls)


def _interleave[T](items: Sequence[T], group_of: Callable[[T], Hashable]) -> list[T]:
    """Return the first item of each group, then the second of each, and so on. Otherwise, keep the order."""
    seen: Counter[Hashable] = Counter()
    ranked = []
    for item in items:
        ranked.append((seen[group_of(item)], item))
        seen[group_of(item)] += 1
    return [item for _, item in sorted(ranked, key=lambda pair: pair[0])]
