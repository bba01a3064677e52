"""Keep the worst damage of each fault type, and measure for how long the change is exposed to it."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from itertools import pairwise

from harness.rehearsal.case import Case, Position
from harness.rehearsal.damage import ControlResult, DamageLevel
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import VERDICTS_OF_FAULT, Verdict

type PointKey = tuple[int, Position]
"""The step number and the position of an injection point."""


@dataclass(slots=True)
class FaultDamage:
    """The worst result of one fault type, or of one pair.

    Attributes:
        needs_repair: Whether an operator must act, which is also true for an unhealthy cluster that serves its clients.
        is_added: Whether the result is worse than that of the control run.
        case: The run in which new pods waited longest, among those with this result. ``wait`` has its seconds.
        stall: The longest write stall of that run, in seconds.
        points: The injection points at which the fault has this result.
    """

    damage: DamageLevel
    needs_repair: bool
    is_added: bool
    case: Case
    control: ControlResult | None
    wait: float
    stall: float
    seconds_without_quorum: float
    needs_rerun: bool
    runs: int = 1
    points: set[PointKey] = field(default_factory=set)

    @classmethod
    def from_summary(cls, run: RunSummary) -> FaultDamage:
        is_worse = run.control is not None and run.damage > run.control.damage
        return cls(
            damage=run.damage,
            needs_repair=run.damage.is_lasting or run.verdict in VERDICTS_OF_FAULT,
            is_added=run.verdict is Verdict.RISK or (is_worse and run.verdict is not Verdict.LAID),
            case=run.case,
            control=run.control,
            wait=max(run.new_pod_wait, *run.stalls),
            stall=max(run.stalls),
            seconds_without_quorum=run.without,
            needs_rerun=run.damage is DamageLevel.LASTING_STALL and run.stalls_until_rerun,
            points={(fault.step, fault.position) for fault in run.case.planned_faults},
        )

    @property
    def severity(self) -> tuple[bool, DamageLevel]:
        """The sort key that puts the worst result last. A stall that heals does not make a repair more urgent."""
        if self.needs_repair and not self.damage.is_lasting:
            return True, DamageLevel.NONE
        return self.needs_repair, self.damage

    @property
    def rank(self) -> tuple[tuple[bool, DamageLevel], float, str]:
        # Parallel runs finish in any order, so the case decides a tie.
        return self.severity, self.wait, self.case.identity


class DamageByFault:
    """The worst added risk of each fault type, and its worst other result. Failures are not included."""

    def __init__(self) -> None:
        self.added: dict[str, FaultDamage] = {}
        self.other: dict[str, FaultDamage] = {}

    def add(self, name: str, run: RunSummary) -> None:
        if run.has_failed or run.verdict is Verdict.VOID or not run.case.planned_faults:
            return
        result = FaultDamage.from_summary(run)
        if result.damage is DamageLevel.NONE and not result.needs_repair:
            return
        worst = self.added if result.is_added else self.other
        if (previous := worst.get(name)) is not None and previous.severity == result.severity:
            previous.runs = result.runs = previous.runs + 1
            previous.points = result.points = previous.points | result.points
        if previous is None or result.rank > previous.rank:
            worst[name] = result

    def list_worst(self) -> dict[str, FaultDamage]:
        """Return one result for each fault type. An added risk that needs a repair takes precedence."""
        worst = dict(self.other)
        for name, added in self.added.items():
            if added.needs_repair or name not in worst or added.rank > worst[name].rank:
                worst[name] = added
        return worst


def measure_window(points: Collection[PointKey], times: Mapping[PointKey, float]) -> float:
    """Return the seconds of the change for which the injection ``points`` stand.

    ``times`` has the time of every injection point. A point stands for the time until the next later one.
    """
    instants = sorted(set(times.values()))
    exposed = {times[point] for point in points if point in times}
    return sum(end - start for start, end in pairwise(instants) if start in exposed)
