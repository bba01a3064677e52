"""Estimate the duration of each step by running the plan once on a simulated copy of its cluster."""

from dataclasses import dataclass, field, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, health
from harness.cluster.omitted_workers import count_omitted_pods
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, ProcedureName
from harness.cluster.running_releases import select_lab_versions
from harness.cluster.sizes import DatabaseSizes, database_sizes
from harness.cluster.spec import EXTRA_WORKLOADS, ClusterSpec, with_installation
from harness.errors import BadInput, Interrupted, OvnswapError, WaitTimeout
from harness.procedures.plan import Plan, is_guarded
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import RestartOutdated, RollNextPod, SetEnv, Step
from harness.procedures.switch_forecast import SwitchForecast, forecast_switch_restarts
from harness.util.durations import format_clock_with_hours
lazy from harness.executors.sim.executor import SimulatedExecutor
lazy from harness.rehearsal.lab_setup import apply_initial_faults
lazy from harness.runner import Progress, run
lazy from harness.tape import Tape

MAX_SIMULATED_MEMBERS = 9
"""The largest ovn-central cluster that is simulated. Larger ones would take too long."""
MAX_SIMULATED_MIB = 2048
"""The largest database file for which a plan is timed. With a larger one, the simulation would take too long."""
MANUAL_DURATION = "manual"
"""The text that replaces the duration of a manual step in a table."""


@dataclass(frozen=True, slots=True)
class Durations:
    """The results of a fault-free simulation of a plan.

    Attributes:
        seconds: The duration of each completed step. It is 0 for a manual step, which takes as long as the operator.
        stop_reason: The reason why the simulation ended early.
        unavailable_reason: The reason why no durations are available.
        longest_stalls: The longest write stall in nb and in sb.
        sizes: The database sizes that were simulated, or None if they are small or unknown.
        switches: The restarts of the ovs-ovn pods. They are forecast even if the plan cannot be simulated.
        is_for_script: Whether the results are shown for ``plan.sh``, whose own stalls were not measured.
    """

    seconds: tuple[float, ...] = ()
    stop_reason: str = ""
    unavailable_reason: str = ""
    longest_stalls: tuple[float, ...] = ()
    sizes: DatabaseSizes | None = None
    switches: SwitchForecast | None = field(default=None, compare=False)
    is_for_script: bool = False

    @property
    def total(self) -> float:
        return sum(self.seconds)

    @property
    def is_complete(self) -> bool:
        """Whether ``total`` covers the whole plan."""
        return bool(self.seconds) and not self.stop_reason

    def format_step_duration(self, number: int, step: Step) -> str:
        """Format the duration of ``step``, which has the position ``number``, for a table."""
        if step.manual:
            return MANUAL_DURATION
        return format_clock_with_hours(self.seconds[number - 1]) if number <= len(self.seconds) else "-"

    def format_step_end(self, number: int) -> str:
        """Format the time from the start of the plan to the end of step ``number``."""
        return format_clock_with_hours(sum(self.seconds[:number])) if number <= len(self.seconds) else "-"


UNKNOWN_DURATIONS = Durations()

RECOVERY_VERBS = ("repair", "readdress", "recover", "restore")
"""The operations that start from a broken cluster. They are not timed, because the simulation starts healthy."""


def estimate_durations(plan: Plan, view: ClusterView) -> Durations:
    """Measure the duration of each step of ``plan`` in the simulator, and forecast its switch restarts.

    The durations are unknown for a recovery, or a plan that failed its preflight checks. The rest of an interrupted
    change gets the durations of the same steps in the whole change.
    """
    if plan.refusals:
        return UNKNOWN_DURATIONS
    view = count_omitted_pods(view)
    durations = _simulate(plan, view, build_matching_spec(plan, view))
    if durations == UNKNOWN_DURATIONS and plan.verb in MEMBERSHIP_VERBS and is_guarded(plan.procedure):
        durations = _simulate_whole_change(plan, view)
    return replace(durations, switches=forecast_switch_restarts(plan.steps, view))


def _simulate_whole_change(plan: Plan, view: ClusterView) -> Durations:
    """Time the rest of a change, because the simulator cannot start from a partially applied one.

    The stalls are those of the whole change. The result is unknown if ``plan`` has a step that the whole change lacks.
    """
    if (spec := build_matching_spec(plan, view, is_before_change=True)) is None:
        return UNKNOWN_DURATIONS
    try:
        lab = SimulatedExecutor(spec)
        request = replace(PlanRequest.from_plan(plan), procedure=ProcedureName.GUARDED)
        whole = plan.reviewed or build_plan(request, lab.view(), lab.files)
    except OvnswapError, WaitTimeout:
        return UNKNOWN_DURATIONS
    durations = _simulate(whole, view, spec)
    if not durations.is_complete:
        return UNKNOWN_DURATIONS
    # A new plan can order its steps differently. A title that repeats gets its longest duration.
    seconds_by_title: dict[str, float] = {}
    for step, seconds in zip(whole.steps, durations.seconds, strict=True):
        seconds_by_title[step.title] = max(seconds, seconds_by_title.get(step.title, 0.0))
    if any(step.title not in seconds_by_title for step in plan.steps):
        return UNKNOWN_DURATIONS
    return replace(durations, seconds=tuple(seconds_by_title[step.title] for step in plan.steps))


def _simulate(plan: Plan, view: ClusterView, spec: ClusterSpec | None) -> Durations:
    if spec is None or plan.verb in RECOVERY_VERBS:
        return UNKNOWN_DURATIONS
    if spec.sizes is not None and max(spec.sizes) > MAX_SIMULATED_MIB:
        return Durations(unavailable_reason=f"files of more than {MAX_SIMULATED_MIB} MiB are too large to simulate")
    step_start, seconds, nodes = 0.0, list[float](), len(spec.node_names())
    is_faithful = True

    def watch(progress: Progress) -> None:
        nonlocal step_start, is_faithful
        if progress.kind == "skipped" and isinstance(progress.step, RollNextPod | RestartOutdated):
            name = getattr(progress.step, "workload", "")
            env_steps = (step for step in plan.steps if isinstance(step, SetEnv) and step.workload == name)
            # The simulation skipped a pod restart. If the real cluster still needs that restart, the simulated
            # durations do not apply to it.
            is_already_done = all(step.satisfied(view) for step in (progress.step, *env_steps))
            is_faithful &= is_already_done or _has_no_pods(progress.step)
        if progress.kind == "started":
            step_start = progress.at
        elif progress.kind in ("done", "skipped"):
            step, elapsed = progress.step, progress.at - step_start
            if isinstance(step, RestartOutdated) and (daemonset := view.workload(step.workload)) is not None:
                # A real DaemonSet restarts pods on every node, but the simulation has only a few nodes. Use the step's
                # own estimate instead of the simulated time.
                elapsed = step.seconds(view, daemonset) if daemonset.current > nodes or _has_no_pods(step) else elapsed
            seconds.append(0.0 if step.manual else elapsed)

    try:
        executor = SimulatedExecutor(spec, Tape(seed=None))
        apply_initial_faults(executor, spec)
    except BadInput as error:  # The simulator does not model this release.
        return Durations(unavailable_reason=error.seen)
    except WaitTimeout:
        return UNKNOWN_DURATIONS
    client = executor.client()
    client.start(skips_idle_writes=True)
    try:
        run(executor, plan, watch=watch)
    except Interrupted:  # The operator has interrupted the command, so this is not a result of the simulation.
        raise KeyboardInterrupt from None
    except (OvnswapError, WaitTimeout, ValueError) as error:
        problem = error.seen if isinstance(error, OvnswapError) else str(error)
        if plan.procedure == ProcedureName.DOCUMENTED:
            return Durations(tuple(seconds), problem)
        if _is_partially_changed(view):  # The failure concerns the simulator's healthy cluster, and not this one.
            return UNKNOWN_DURATIONS
        reason = f"the simulation, which starts from a healthy cluster, failed at step {len(seconds) + 1}: {problem}"
        return Durations(unavailable_reason=reason)
    history = client.stop()
    waits = tuple(map(history.longest_stall, DATABASES))
    return Durations(tuple(seconds), longest_stalls=waits, sizes=spec.sizes) if is_faithful else UNKNOWN_DURATIONS


def _is_partially_changed(view: ClusterView) -> bool:
    """Return whether the rollout is paused, or the members of nb, the members of sb and NODE_IPS differ."""
    central = view.workload(CENTRAL)
    host_sets = {frozenset(view.node_ips), *(frozenset(health.member_hosts(view, database)) for database in DATABASES)}
    return len(host_sets) > 1 or (central is not None and central.paused)


def _has_no_pods(step: Step) -> bool:
    """Return whether the step restarts an optional workload, such as ovs-ovn-dpdk, whose restart is not simulated."""
    return isinstance(step, RestartOutdated) and step.workload in EXTRA_WORKLOADS


def _undo_change(plan: Plan, hosts: set[str]) -> set[str]:
    """Return the members' ``hosts`` as they were before the change of ``plan`` started."""
    old = set() if plan.old is None else {plan.old.address}
    new = set() if plan.new is None else {plan.new.address}
    return (hosts | old) - new


def build_matching_spec(plan: Plan, view: ClusterView, *, is_before_change: bool = False) -> ClusterSpec | None:
    """Build a lab specification with the members of ``view``, in NODE_IPS order, and the plan's target nodes.

    With ``is_before_change``, the old node is a member and the new node is not, even if the change has started.
    Return None if there are no members or too many to simulate.
    """
    hosts = {host for database in DATABASES for host in health.member_hosts(view, database)}
    if is_before_change:
        hosts = _undo_change(plan, hosts)
    members = [*(item for item in view.node_ips if item in hosts), *sorted(hosts - set(view.node_ips))]
    names = {node.address: node.name for node in view.nodes}
    new_targets = [target for target in (plan.old, plan.new) if target is not None and target.address not in hosts]
    nodes = [*((names.get(host, host), host) for host in members), *((item.node, item.address) for item in new_targets)]
    if not members or len(members) > MAX_SIMULATED_MEMBERS:
        return None
    spec = ClusterSpec(
        members=len(members),
        spares=len(new_targets),
        versions=select_lab_versions(view),
        election_timer_ms=view.election_timer_ms or 5000,
        sizes=database_sizes(view),
        nodes=tuple(nodes),
        down=tuple(name for name, host in nodes[: len(members)] if not is_before_change and health.is_down(view, host)),
    )
    return with_installation(spec, view)
