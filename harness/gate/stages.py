"""The gate's stages, which are groups of test cases such as all runs with one fault. Cases are generated lazily.

Each stage takes cases from the test clusters in turn, so that its first cases already sample them evenly.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial
from itertools import islice

from harness.cluster import Versions
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES
from harness.cluster.procedure_names import PlanVerb
from harness.errors import BadInput, OvnswapError, WaitTimeout
from harness.gate.cluster_matrix import VERSION_PROFILES, ClusterVariant, list_new_node_hazards
from harness.gate.corpus_stage import generate_corpus_cases, known_scenarios
from harness.gate.fault_order import describe_plan_sites, order_faults
from harness.gate.settings import ALL_CASES, CaseSelection
from harness.gate.subject import Subject
from harness.procedures.steps import Kick, Remove
from harness.rehearsal.case import Case
from harness.rehearsal.corpus import CorpusEntry
from harness.rehearsal.faults import catalogue
from harness.rehearsal.search import fault_plans, single_faults

READING_SECONDS = 15.0
"""The time that a careful operator takes to read each command's output, in simulated seconds."""
UNSURVIVABLE_FAULTS = tuple(name for name, fault in catalogue.FAULTS.items() if fault.needs_operator)
"""Faults that the gate skips, because no procedure survives them without manual intervention."""
PCT_DEPTH = 3
"""The depth for probabilistic concurrency testing (PCT), which every third randomized run uses.

Task priorities change ``PCT_DEPTH - 1`` times in such a run.
"""
SEEDS_PER_CLUSTER = 40
"""The number of runs with random delays and event ordering for each cluster."""
OLD_FILES_INDEX = 2
"""The position of the clusters with the hazards of a new node. It is early, so that they also get faults."""
_CASES_PER_TURN = 8
"""The number of single faults that each cluster gets in turn. They share the simulation up to their faults."""

type Combination = tuple[int, int, str]
"""The unit of coverage: a cluster size, a step and a fault type."""


@dataclass(frozen=True, slots=True)
class StageCase:
    """A test case with its gate stage and cluster.

    ``fault_step_combinations`` is the number of (fault kind, step) combinations on that cluster.
    ``is_revealing`` is true if the fault belongs to a group that runs first, because it often exposes a bug.
    """

    stage: str
    variant: ClusterVariant
    case: Case
    fault_step_combinations: int = 0
    is_revealing: bool = False

    @property
    def combination(self) -> Combination:
        """The combination that a case with a single fault covers."""
        (fault,) = self.case.planned_faults
        return self.variant.members, fault.step, fault.fault_name


type CaseGenerator = Callable[[], Iterator[StageCase]]


@dataclass(frozen=True, slots=True)
class GateStage:
    """A stage of the gate, with a function that generates its ``cases``."""

    name: str
    description: str
    cases: CaseGenerator


def build_plan_stages(
    subject: Subject,
    variants: Sequence[ClusterVariant],
    entries: Sequence[CorpusEntry] = (),
    profiles: Sequence[Versions] = VERSION_PROFILES,
    selection: CaseSelection = ALL_CASES,
) -> tuple[GateStage, ...]:
    """Return all stages for a plan. ``entries`` is the corpus of known failures."""

    def corpus() -> Iterator[StageCase]:
        return (
            StageCase("corpus", *pair)
            for pair in generate_corpus_cases(subject, known_scenarios(entries, subject.verb), profiles)
        )

    return build_stages(
        partial(generate_baseline_cases, subject, variants),
        corpus,
        partial(generate_schedule_cases, subject, variants),
        partial(generate_single_fault_cases, subject, variants, selection),
        partial(generate_fault_pair_cases, subject, variants, selection),
        entries,
    )


def build_stages(
    fault_free_cases: CaseGenerator,
    corpus: CaseGenerator,
    schedules: CaseGenerator,
    faults: CaseGenerator,
    pairs: CaseGenerator,
    entries: Sequence[CorpusEntry],
) -> tuple[GateStage, ...]:
    """Build the stages from their case generators, in the order in which reports list them."""
    corpus_description = "in scenarios of known failures" + ("" if entries else " (none loaded; use --corpus DIR)")
    return (
        GateStage("calm", "without faults, with and without pauses between commands", fault_free_cases),
        GateStage("corpus", corpus_description, corpus),
        GateStage("schedules", "without faults, with random delays and event orders", schedules),
        GateStage("faults", "with one fault", faults),
        GateStage("pairs", "with two faults", pairs),
    )


def generate_baseline_cases(subject: Subject, variants: Sequence[ClusterVariant]) -> Iterator[StageCase]:
    for shape in variants:
        for pace in (0.0, READING_SECONDS):
            yield StageCase("calm", shape, subject.case(shape, pace=pace))


def generate_schedule_cases(subject: Subject, variants: Sequence[ClusterVariant]) -> Iterator[StageCase]:
    for seed in range(1, SEEDS_PER_CLUSTER + 1):
        for shape in variants:
            case = subject.case(shape, seed, READING_SECONDS if seed % 2 else 0.0)
            yield StageCase("schedules", shape, replace(case, depth=PCT_DEPTH if seed % 3 == 0 else 0))


def select_gate_faults(names: Sequence[str] = ()) -> list[catalogue.NamedFault]:
    """Return the faults called ``names``, or the gate's default faults if there are no names."""
    names = names or [name for name in catalogue.FAULTS if name not in UNSURVIVABLE_FAULTS]
    return [catalogue.get_fault(name) for name in names]


def generate_single_fault_cases(
    subject: Subject,
    variants: Sequence[ClusterVariant],
    selection: CaseSelection = ALL_CASES,
) -> Iterator[StageCase]:
    """Yield every selected single-fault case on each cluster where the procedure can start.

    The most revealing faults run on the first cluster. After that, the clusters take turns, and each postpones the
    combinations that another cluster of its size has had.
    """
    covered: set[Combination] = set()

    @cache
    def order_cases(variant: ClusterVariant) -> list[StageCase]:
        case = subject.case(variant)
        points = _find_injection_points(case)
        types = [*select_gate_faults(selection.faults), *(() if selection.faults else catalogue.COMMAND_FAULTS)]
        faults = single_faults.list_single_faults(points, types)
        ordered = order_faults(describe_plan_sites(points, filter(selection.includes, faults)), str(variant))
        is_first = variant == variants[0]
        count = len({(fault.step, fault.fault_name) for fault in ordered})
        return [
            StageCase(
                "faults", variant, replace(case, planned_faults=(fault,)), count, is_revealing=is_first and is_revealing
            )
            for fault, is_revealing in ordered.items()
        ]

    def generate_remaining(variant: ClusterVariant) -> Iterator[StageCase]:
        postponed = []
        for stage_case in order_cases(variant):
            if stage_case.is_revealing:
                continue
            if stage_case.combination in covered:
                postponed.append(stage_case)
            else:
                covered.add(stage_case.combination)
                yield stage_case
        yield from postponed

    for stage_case in order_cases(variants[0]) if variants else ():
        if stage_case.is_revealing:
            covered.add(stage_case.combination)
            yield stage_case
    yield from round_robin(map(generate_remaining, variants), _CASES_PER_TURN)


def generate_fault_pair_cases(
    subject: Subject, variants: Sequence[ClusterVariant], selection: CaseSelection = ALL_CASES
) -> Iterator[StageCase]:
    """Yield test cases with two faults each.

    There are too many combinations to try them all, so they are sampled with a covering array (combinatorial testing).
    """

    def cases_for(shape: ClusterVariant) -> Iterator[StageCase]:
        case = subject.case(shape)
        if points := _find_injection_points(case):
            yield from (
                StageCase("pairs", shape, pair_case)
                for pair_case in fault_plans.covering_fault_pairs(case, points, select_gate_faults(selection.faults))
            )

    return round_robin(map(cases_for, variants))


def _find_injection_points(case: Case) -> list[single_faults.InjectionPoint]:
    try:
        return single_faults.find_injection_points(case)
    except OvnswapError, WaitTimeout:
        return []


def round_robin(sources: Iterable[Iterable[StageCase]], count: int = 1) -> Iterator[StageCase]:
    """Yield ``count`` test cases from each of the ``sources`` in turn, until all are exhausted."""
    waiting = deque(map(iter, sources))
    while waiting:
        remaining = waiting.popleft()
        if turn := list(islice(remaining, count)):
            yield from turn
            waiting.append(remaining)


def select_other_releases(
    subject: Subject, variant: ClusterVariant, profiles: Sequence[Versions]
) -> tuple[list[Case], list[tuple[ClusterVariant, str]]]:
    """Return the fault-free case of ``variant`` on each of ``profiles``, and the skipped clusters with the reason."""
    applicable, skipped = partition_clusters(subject, [replace(variant, versions=versions) for versions in profiles])
    return [subject.case(other) for other in applicable], skipped


def partition_clusters(
    subject: Subject, variants: Sequence[ClusterVariant]
) -> tuple[list[ClusterVariant], list[tuple[ClusterVariant, str]]]:
    """Split ``variants`` into the clusters on which to run the procedure, and the skipped clusters with the reason.

    A cluster is skipped if the procedure does not apply to it, or if the plan's preflight checks refuse it. There is
    one exception. If a user's Python procedure is refused on a cluster where ovnswap's own procedure is allowed, the
    user's procedure is at fault. That cluster is kept, so that the gate fails on it.
    """
    applicable: list[ClusterVariant] = []
    skipped: list[tuple[ClusterVariant, str]] = []
    for shape in variants:
        try:
            plan, _ = subject.plan(shape)
        except BadInput as error:
            skipped.append((shape, str(error)))
            continue
        release, kicks = shape.versions.kube_ovn, any(isinstance(step, Kick | Remove) for step in plan.steps)
        if plan.refusals and not subject.causes_refusal(shape):
            check = plan.refusals[0]
            skipped.append((shape, f"refused: {check.id}: {check.seen}"))
        # A repair kicks a member but leaves it in NODE_IPS. In these releases, the leader then deletes its database.
        elif subject.verb == PlanVerb.REPAIR and kicks and release in INTEGRITY_CHECK_RELEASES:
            why = (
                f"Kube-OVN {release} deletes a database that has fewer members than NODE_IPS lists, so upgrade "
                "Kube-OVN before a repair"
            )
            skipped.append((shape, why))
        else:
            applicable.append(shape)
    return applicable, skipped


def select_applicable_clusters(
    subject: Subject, profiles: Sequence[Versions]
) -> tuple[list[ClusterVariant], list[tuple[ClusterVariant, str]]]:
    """Return the test clusters on which the procedure ``subject`` can run, and the skipped clusters with the reason.

    If the procedure adds a node, they include clusters in which that node has old database files, or becomes the
    leader of nb. Raise :class:`OvnswapError` if it can run on none of them.
    """
    applicable, skipped = partition_clusters(subject, subject.select_clusters(profiles))
    if not applicable:
        shape, reason = skipped[0]
        raise OvnswapError(
            f"{subject.label} cannot run on any of the test clusters",
            why=f"on {shape.description}: {reason}",
            todo="check the procedure with ovnswap lint",
        )
    hazards, refused = partition_clusters(subject, list_new_node_hazards(subject.verb, applicable, subject.node))
    applicable[OLD_FILES_INDEX:OLD_FILES_INDEX] = hazards
    return applicable, [*skipped, *refused]
