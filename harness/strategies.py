"""Hypothesis strategies for custom scenarios: clusters, procedures, schedules, faults and complete rehearsals.

Examples shrink towards the simplest case: three members, ovnswap's own (guarded) procedure, no random delays and an
early fault. This module requires the ``test`` extra (Hypothesis).
"""

from collections.abc import Sequence

from hypothesis import strategies as st

from harness.cluster import Versions
from harness.cluster.faults import Fault, FaultKind, FaultPlan, TimedFault
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.spec import TODAY, ClusterSpec
from harness.procedures.request import PlanRequest
from harness.project import labs
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.faults.catalogue import FAULTS, NamedFault
from harness.tape import Tape

RELEASES = (
    TODAY,
    Versions(kubernetes=(1, 30), kube_ovn="v1.14.41", ovs="4.0"),
    Versions(kubernetes=(1, 20), kube_ovn="v1.13.15", ovs="3.5"),
    Versions(kubernetes=(1, 20), kube_ovn="v1.13.15", ovs="3.1"),
    Versions(kubernetes=(1, 27), kube_ovn="v1.12.28", ovs="3.1"),
)
"""Version combinations with different behavior, for a procedure that must work on several releases."""

NODE_FAULTS = (
    *(FaultKind.CRASH, FaultKind.PAUSE, FaultKind.RESUME, FaultKind.PARTITION),
    *(FaultKind.ONE_WAY, FaultKind.NODE_DOWN, FaultKind.NODE_UP),
)
"""Single-node faults that preserve the contents of the disk."""


def clusters(
    members: Sequence[int] = (3, 5), spares: Sequence[int] = (0, 1), releases: Sequence[Versions] = ()
) -> st.SearchStrategy[ClusterSpec]:
    """Generate cluster specs, sampling the member count, spare count and versions from the arguments.

    By default, the clusters have the releases that ovnswap.toml states, or else the newest examined ones.
    """
    return st.builds(
        ClusterSpec,
        members=st.sampled_from(members),
        spares=st.sampled_from(spares),
        versions=st.sampled_from(releases or (labs.with_stated_releases(ClusterSpec()).versions,)),
        placement=st.sampled_from(("selector", "affinity")),
    )


def procedures(spec: ClusterSpec, names: Sequence[str] = ("guarded", "documented")) -> st.SearchStrategy[PlanRequest]:
    """Generate requests for ``spec``: remove a member, add the first spare, or replace a member with that spare.

    ``names`` lists the procedures to choose from.
    """
    nodes = spec.node_names()
    members, spares = nodes[: spec.members], nodes[spec.members :]
    requests = [PlanRequest(name, PlanVerb.REMOVE, node) for name in names for node in reversed(members)]
    requests += [PlanRequest(name, PlanVerb.ADD, spares[0]) for name in names if spares]
    requests += [
        PlanRequest(ProcedureName.GUARDED, PlanVerb.REPLACE, node, spares[0])
        for node in reversed(members)
        if spares and "guarded" in names
    ]
    return st.sampled_from(requests)


def tapes(longest: int = 30) -> st.SearchStrategy[Tape]:
    """Generate schedules, which are the sequences of random choices that a simulation uses.

    The first choices are explicit, so that Hypothesis can shrink them. The rest come from a seed.
    """
    choices = st.lists(st.integers(0, 1000), max_size=longest)
    return st.builds(lambda explicit, seed: Tape(explicit, seed=seed), choices, st.integers(0, 2**32 - 1))


def faults(spec: ClusterSpec, kinds: Sequence[FaultKind] = NODE_FAULTS) -> st.SearchStrategy[Fault]:
    """Generate a fault on a single node."""
    return st.builds(
        lambda kind, node: Fault(kind, (node,)), st.sampled_from(kinds), st.sampled_from(spec.node_names())
    )


def fault_plans(
    spec: ClusterSpec, kinds: Sequence[FaultKind] = NODE_FAULTS, *, within: float = 240.0, most: int = 2
) -> st.SearchStrategy[FaultPlan]:
    """Generate up to ``most`` faults in chronological order, all due in the first ``within`` simulated seconds."""
    timed = st.builds(TimedFault, st.floats(0, within, allow_nan=False), faults(spec, kinds))
    return st.lists(timed, max_size=most).map(lambda all_: FaultPlan(tuple(sorted(all_, key=lambda t: t.after))))


def planned_faults(
    spec: ClusterSpec, faults: Sequence[NamedFault] = tuple(FAULTS.values()), *, steps: int = 30
) -> st.SearchStrategy[PlannedFault]:
    """Generate a fault at one of the first ``steps`` steps. It is not injected if the run does not reach that step."""
    nodes = spec.node_names()

    def build_fault(step: int, position: Position, fault: NamedFault, node: int) -> PlannedFault:
        if fault.operator_fault is None:
            return PlannedFault(step, position, fault.name, nodes[node])
        return PlannedFault(step, Position.BEFORE if position is Position.ELECTED else position, fault.name)

    # Most steps never lower the fault tolerance, so a fault that waits for that would rarely be injected.
    positions = [position for position in Position if position is not Position.TOLERANCE]
    injection_points = st.integers(1, steps), st.sampled_from(positions)
    return st.builds(build_fault, *injection_points, st.sampled_from(tuple(faults)), st.integers(0, len(nodes) - 1))


def cases(
    faults: Sequence[NamedFault] = tuple(FAULTS.values()),
    *,
    names: Sequence[str] = ("guarded", "documented"),
    most: int = 2,
    releases: Sequence[Versions] = (),
) -> st.SearchStrategy[Case]:
    """Generate rehearsal cases for :func:`harness.rehearsal.single_run.run`.

    Each case has a cluster, a procedure, up to ``most`` faults and a schedule. ``releases`` is passed to
    :func:`clusters`.
    """

    def of(spec: ClusterSpec) -> st.SearchStrategy[Case]:
        seeds = st.none() | st.integers(0, 2**32 - 1)
        plans = st.lists(planned_faults(spec, faults), max_size=most).map(_ordered)
        return st.builds(Case, procedures(spec, names), st.just(spec), plans, seeds)

    return clusters(releases=releases).flatmap(of)


def _ordered(planned: Sequence[PlannedFault]) -> tuple[PlannedFault, ...]:
    """Return the faults in injection order, without duplicates."""
    positions = list(Position)
    return tuple(
        sorted(dict.fromkeys(planned), key=lambda fault: (fault.step, positions.index(fault.position), str(fault)))
    )
