"""The stages of the gate, each with its cases, which are made when they are needed.

Every stage goes through the clusters in turn, so that one that is cut off is a fair sample of all of them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice

from harness.cluster import Versions
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES
from harness.errors import BadInput, OvnswapError
from harness.executor import WaitTimeout
from harness.gate.cluster_matrix import PROFILES, ClusterVariant
from harness.gate.corpus_stage import cases, known_scenarios
from harness.gate.subject import Subject
from harness.rehearsal import fault_catalogue
from harness.rehearsal.case import Case
from harness.rehearsal.statistics import cells
from harness.search import fault_plans, single_faults
from harness.search.corpus import Entry
from harness.steps import Kick, Remove

READS = 15.0
"""Cluster seconds that a careful reader takes for each answer. The other kind of operator types without a pause."""
NOT_SURVIVED = ("wipe", "stale-disk", "auto-kick", "reset", "helm", "reinstall")
"""Faults that no procedure survives without a person (docs/rehearse.md), so the gate leaves them out."""
DEPTH = 3
"""The depth of every third schedule: priorities change this many less one times (PCT; harness.tape)."""
SEEDS = 40
"""Schedules with drawn delays and orders, for each cluster."""


@dataclass(frozen=True, slots=True)
class Tried:
    """A case with the stage and the shape that it belongs to. ``cells``: how often a kind of fault can come at a step
    there."""

    stage: str
    shape: ClusterVariant
    case: Case
    cells: int = 0


@dataclass(frozen=True, slots=True)
class Stage:
    """``share`` of the time budget; ``cases`` makes the cases."""

    name: str
    share: float
    words: str
    cases: Callable[[], Iterator[Tried]]


def stages(
    subject: Subject,
    chosen: Sequence[ClusterVariant],
    entries: Sequence[Entry] = (),
    profiles: Sequence[Versions] = PROFILES,
) -> tuple[Stage, ...]:
    """All stages in order: the cheap ones that say most come first. ``entries`` are the known failures."""
    known = known_scenarios(entries, subject.verb)
    words = "in the situations of known failures" if entries else "in known failures: there is no corpus (--corpus DIR)"

    def corpus() -> Iterator[Tried]:
        for shape, case in cases(subject, known, profiles):
            met = {one.name for one in wanted_faults(case)}
            if case.wanted.procedure != "runbook" or all(hit.trouble in met for hit in case.hits):
                yield Tried("corpus", shape, case)

    return (
        Stage("calm", 0.2, "without any fault, typed at once and by a reader", lambda: calm(subject, chosen)),
        Stage("corpus", 0.1, words, corpus),
        Stage("schedules", 0.15, "without any fault, with drawn delays and orders", lambda: schedules(subject, chosen)),
        Stage("faults", 0.4, "with one fault, at every place", lambda: faults(subject, chosen)),
        Stage("pairs", 0.15, "with two faults", lambda: pairs(subject, chosen)),
    )


def calm(subject: Subject, chosen: Sequence[ClusterVariant]) -> Iterator[Tried]:
    for shape in chosen:
        for pace in (0.0, READS):
            yield Tried("calm", shape, subject.case(shape, pace=pace))


def schedules(subject: Subject, chosen: Sequence[ClusterVariant]) -> Iterator[Tried]:
    for seed in range(1, SEEDS + 1):
        for shape in chosen:
            case = subject.case(shape, seed, READS if seed % 2 else 0.0)
            yield Tried("schedules", shape, replace(case, depth=DEPTH if seed % 3 == 0 else 0))


def wanted_faults(case: Case | None = None) -> list[fault_catalogue.NamedFault]:
    """A runbook is typed once by a person: it has no lock, and can't be run again. So it meets what happens to nodes,
    as a script does, and a reader who pauses; not what happens to a run of ovnswap."""
    found = [trouble for name, trouble in fault_catalogue.FAULTS.items() if name not in NOT_SURVIVED]
    by_hand = case is not None and case.wanted.procedure == "runbook"
    return [one for one in found if not by_hand or one.hands in (None, fault_catalogue.OperatorFault.PAUSES)]


def faults(subject: Subject, chosen: Sequence[ClusterVariant]) -> Iterator[Tried]:
    """Every single fault on each cluster where the procedure ends well without any. Clusters of the same size share the
    first round, in which each kind of fault comes once at each step."""
    sizes, begun = Counter(shape.members for shape in chosen), Counter[int]()

    def single(shape: ClusterVariant) -> list[Tried]:
        case, size = subject.case(shape), shape.members
        found = fault_plans.in_rounds(single_faults.single_faults(case, _places(case), wanted_faults(case)))
        count = len(cells(found))
        at = count * begun[size] // sizes[size]
        begun[size] += 1
        return [Tried("faults", shape, one, count) for one in [*found[at:count], *found[:at], *found[count:]]]

    return in_turn(single, chosen)


def pairs(subject: Subject, chosen: Sequence[ClusterVariant]) -> Iterator[Tried]:
    """Two faults, as a covering array."""

    def two(shape: ClusterVariant) -> Iterator[Tried]:
        case = subject.case(shape)
        surveyed = _places(case)
        if surveyed:
            yield from (Tried("pairs", shape, one) for one in fault_plans.pairs(case, surveyed, wanted_faults(case)))

    return in_turn(two, chosen)


def _places(case: Case) -> list[single_faults.Place]:
    try:
        return single_faults.survey(case)
    except (OvnswapError, WaitTimeout):
        return []


def in_turn(of: Callable[[ClusterVariant], Iterable[Tried]], chosen: Sequence[ClusterVariant]) -> Iterator[Tried]:
    """One case of each cluster in turn. The cases of a cluster are made when its turn comes."""
    waiting: list[Iterator[Tried]] = []
    for shape in chosen:
        made = iter(of(shape))
        yield from islice(made, 1)
        waiting.append(made)
    while waiting:
        left = []
        for made in waiting:
            one = next(made, None)
            if one is not None:
                yield one
                left.append(made)
        waiting = left


def fits(
    subject: Subject, chosen: Sequence[ClusterVariant]
) -> tuple[list[ClusterVariant], list[tuple[ClusterVariant, str]]]:
    """The shapes on which the procedure can be begun, and the others with the reason."""
    fitting: list[ClusterVariant] = []
    others: list[tuple[ClusterVariant, str]] = []
    for shape in chosen:
        try:
            plan, _ = subject.plan(shape)
        except BadInput as error:
            others.append((shape, str(error)))
            continue
        release, kicks = shape.versions.kube_ovn, any(isinstance(step, Kick | Remove) for step in plan.steps)
        if plan.refusals:
            check = plan.refusals[0]
            others.append((shape, f"refused: {check.id}: {check.seen}"))
        elif subject.verb == "repair" and kicks and release in INTEGRITY_CHECK_RELEASES:  # NODE_IPS stays as it is
            why = f"Kube-OVN {release} deletes a database that has fewer servers than NODE_IPS lists: upgrade it first"
            others.append((shape, why))
        else:
            fitting.append(shape)
    return fitting, others
