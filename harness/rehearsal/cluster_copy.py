"""Create a simulated copy of a cluster, on which the steps of one plan can run. It has no uninvolved workers."""

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, health, rollout_order
from harness.cluster.preflight import SimulationLimit
from harness.cluster.spec import ClusterSpec
from harness.errors import OvnswapError, WaitTimeout
from harness.executor import LabExecutor
from harness.procedures.plan import Plan
from harness.procedures.steps import Step
from harness.rehearsal.durations import MAX_SIMULATED_MEMBERS, MAX_SIMULATED_MIB, build_matching_spec
from harness.rehearsal.lab_setup import apply_initial_faults
from harness.tape import Tape
lazy from harness.executors.sim.executor import SimulatedExecutor


class CannotSimulate(Exception):
    """The simulator cannot reproduce the cluster. The message gives the reason."""

    def __init__(self, limit: SimulationLimit, reason: str) -> None:
        super().__init__(reason)
        self.limit = limit


@contextmanager
def open_cluster_copy(plan: Plan, view: ClusterView) -> Iterator[LabExecutor]:
    """Yield a lab in the state of ``view``, with the nodes that ``plan`` needs.

    Raise :class:`CannotSimulate` if the simulator cannot reproduce the cluster's size, releases or state.
    """
    spec = _build_spec(plan, view)
    try:
        lab = SimulatedExecutor(spec, Tape(seed=None))
        apply_initial_faults(lab, spec)
    except (OvnswapError, WaitTimeout) as error:
        reason = error.seen if isinstance(error, OvnswapError) else str(error)
        raise CannotSimulate(SimulationLimit.INSTALLATION, reason) from error
    with closing(lab):
        actual, simulated = _describe_state(view), _describe_state(lab.view())
        if differences := [name for name, value in actual.items() if simulated[name] != value]:
            reason = f"the simulator cannot reproduce this cluster's {' and '.join(differences)}"
            raise CannotSimulate(SimulationLimit.CLUSTER_STATE, reason)
        yield lab


def _build_spec(plan: Plan, view: ClusterView) -> ClusterSpec:
    """Return a lab with the members of ``view`` and every other node that the plan names."""
    if (spec := build_matching_spec(plan, view)) is None:
        reason = f"the simulator supports 1 to {MAX_SIMULATED_MEMBERS} members"
        raise CannotSimulate(SimulationLimit.MEMBER_COUNT, reason)
    if spec.sizes is not None and max(spec.sizes) > MAX_SIMULATED_MIB:
        reason = f"the simulator supports database files of up to {MAX_SIMULATED_MIB} MiB"
        raise CannotSimulate(SimulationLimit.DATABASE_SIZE, reason)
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


def select_steps(plan: Plan, view: ClusterView, lab_view: ClusterView) -> Iterator[tuple[int, Step]]:
    """Yield the numbered steps, except those for a client that the real cluster has and the simulator lacks."""
    absent = {workload.name for workload in view.workloads if lab_view.workload(workload.name) is None}
    for number, step in enumerate(plan.steps, 1):
        if getattr(step, "workload", "") not in absent:
            yield number, step
