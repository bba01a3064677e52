"""How long each step of a plan takes: measured by running the plan once in the simulator, on a cluster like the one it
is for."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import DATABASES, ClusterView, Fact, Versions, health
from harness.cluster.kube_ovn_releases import ovs_release
from harness.cluster.spec import EXAMPLE_VERSIONS, EXTRA_WORKLOADS, ClusterSpec, installed
from harness.errors import BadInput, OvnswapError
from harness.executor import WaitTimeout
from harness.procedures.plan import Plan
from harness.procedures.steps import RestartOutdated, RollNextPod, SetEnv, Step

MOST_MEMBERS = 9
"""Larger clusters of ovn-central are not simulated: it would take too long."""


@dataclass(frozen=True, slots=True)
class Durations:
    """Seconds of each step, as far as the simulator got without faults; ``stopped`` says why it got no further, and
    ``unknown`` why nothing is known. ``waits``: the longest that a write to nb and to sb had to wait meanwhile."""

    seconds: tuple[float, ...] = ()
    stopped: str = ""
    unknown: str = ""
    waits: tuple[float, ...] = ()

    @property
    def total(self) -> float:
        return sum(self.seconds)

    def takes(self, number: int) -> str:
        """How long the step with this number takes, for a table."""
        return clock(self.seconds[number - 1]) if number <= len(self.seconds) else "-"

    def ends(self, number: int) -> str:
        """When it ends, from the beginning."""
        return clock(sum(self.seconds[:number])) if number <= len(self.seconds) else "-"


UNKNOWN = Durations()

RECOVERIES = ("repair", "readdress", "recover", "restore")
"""Verbs of plans that begin with a broken cluster. The simulated one is healthy, so they are not measured."""


def durations(plan: Plan, view: ClusterView) -> Durations:
    """How long the steps of ``plan`` take. UNKNOWN for refused plans, for recoveries, and for plans that begin in a
    state that the simulator can't be put into, such as the rest of an interrupted run."""
    spec = _like(plan, view)
    if plan.refusals or spec is None or plan.verb in RECOVERIES:
        return UNKNOWN
    from harness.executors.sim.executor import SimulatedExecutor  # loads the simulator
    from harness.runner import Progress, run
    from harness.tape import Tape

    began, seconds, nodes = 0.0, list[float](), len(spec.node_names())
    is_like_it = True

    def watch(progress: Progress) -> None:
        nonlocal began, is_like_it
        if progress.kind == "skipped" and isinstance(progress.step, RollNextPod | RestartOutdated):
            name = getattr(progress.step, "workload", "")
            told = (step for step in plan.steps if isinstance(step, SetEnv) and step.workload == name)
            there = all(step.satisfied(view) for step in (progress.step, *told))  # else they restart only there
            is_like_it &= there or _has_no_pods(progress.step)
        if progress.kind == "started":
            began = progress.at
        elif progress.kind in ("done", "skipped"):
            step, took = progress.step, progress.at - began
            if isinstance(step, RestartOutdated) and (agents := view.workload(step.workload)) is not None:
                # Agents restart on every node of the cluster, and the simulated one has only the members.
                took = step.seconds(view, agents) if agents.current > nodes or _has_no_pods(step) else took
            seconds.append(took)

    try:
        executor = SimulatedExecutor(spec, Tape(seed=None))
    except BadInput as error:  # a release that nobody has modelled
        return Durations(unknown=error.seen)
    client = executor.client()
    client.start(sparing=True)
    try:
        run(executor, plan, watch=watch)
    except (OvnswapError, WaitTimeout, ValueError) as error:
        seen = error.seen if isinstance(error, OvnswapError) else str(error)
        if plan.procedure == "documented":
            return Durations(tuple(seconds), seen)
        told = f"a simulated cluster, which begins in order, stops at step {len(seconds) + 1}: {seen}"
        return Durations(unknown=told)
    history = client.stop()
    waits = tuple(map(history.longest_stall, DATABASES))
    return Durations(tuple(seconds), waits=waits) if is_like_it else UNKNOWN


def _has_no_pods(step: Step) -> bool:
    """Whether its agents run on no node of a simulated cluster: ovs-ovn-dpdk needs a label of its own."""
    return isinstance(step, RestartOutdated) and step.workload in EXTRA_WORKLOADS


def _like(plan: Plan, view: ClusterView) -> ClusterSpec | None:
    """The members of ``view``, in the order of NODE_IPS, and the plan's own nodes; None for no cluster."""
    hosts = {host for database in DATABASES for host in health.member_hosts(view, database)}
    members = [*(one for one in view.node_ips if one in hosts), *sorted(hosts - set(view.node_ips))]
    names = {node.address: node.name for node in view.nodes}
    about = [target for target in (plan.old, plan.new) if target is not None and target.address not in hosts]
    nodes = [*((names.get(host, host), host) for host in members), *((one.node, one.address) for one in about)]
    if not members or len(members) > MOST_MEMBERS:
        return None
    timers = {status.election_timer for database in DATABASES for _, status in view.statuses(database)}
    known = view.versions
    kubernetes = known.kubernetes if view.knows(Fact.KUBERNETES) else EXAMPLE_VERSIONS.kubernetes
    ovs = known.ovs or ovs_release(known.kube_ovn) or EXAMPLE_VERSIONS.ovs
    spec = ClusterSpec(
        members=len(members),
        spares=len(about),
        versions=Versions(kubernetes, known.kube_ovn or EXAMPLE_VERSIONS.kube_ovn, ovs),
        election_timer_ms=max(timers, default=5000),
        nodes=tuple(nodes),
        down=tuple(name for name, host in nodes[: len(members)] if health.is_down(view, host)),
    )
    return installed(spec, view)


def clock(seconds: float) -> str:
    """``4:05``, or ``1:04:05`` for an hour and more."""
    minutes, rest = divmod(round(seconds), 60)
    hours, minutes = divmod(minutes, 60)
    return f"{hours}:{minutes:02d}:{rest:02d}" if hours else f"{minutes}:{rest:02d}"


def spoken(seconds: float) -> str:
    """``4 minutes``, rounded up, so that a run takes no longer than announced."""
    minutes = max(1, -(-round(seconds) // 60))
    if minutes < 120:
        return f"{minutes} minute{'s' * (minutes > 1)}"
    return f"{-(-minutes // 60)} hours"
