"""Measure a procedure's exposure, which is the time during which a single server failure would cost quorum.

For example, three members cannot tolerate a failure while one of them restarts. A run that loses quorum because a fault
hits at such a time does not fail. It shows the expected cost of the step, so reports state it next to the verdict.
"""

from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, field

from harness.cluster.health import margin
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.runs.commands import require_command_log
from harness.errors import Inconclusive, Interrupted, StepFailed
from harness.procedures.request import build_plan
from harness.rehearsal.case import Case, Position
from harness.rehearsal.faults.catalogue import LEADER, MEMBER
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.tolerance import Period, ToleranceLog
from harness.rehearsal.verdict import VERDICTS_OF_FAULT, Verdict
from harness.runner import Pace, Progress, Runner


@dataclass(frozen=True, slots=True)
class ExposedStep:
    """A step, and the simulated seconds for which a database cannot tolerate a failure during it."""

    number: int
    title: str
    seconds: float


@dataclass(frozen=True, slots=True)
class Exposure:
    """The steps of a fault-free run during which a database has quorum, but cannot tolerate a failure.

    Attributes:
        is_permanent: Whether the cluster still cannot tolerate a failure after the last step.
        members: The number of members before the first step.
        sufficient_members: The initial number of members with which the same steps would always tolerate a
            failure, or None if no number is sufficient. A different order of steps may need fewer members.
        step_noun: What the step numbers count, which is "change" for a script.
        removes_first: Whether a healthy member was removed before its replacement was added.
        pod_restarts: The number of member restarts during the exposure. A real pod can restart more slowly than a
            simulated one, so this number carries over to a real cluster better than the seconds do.
    """

    steps: tuple[ExposedStep, ...]
    is_permanent: bool
    members: int
    sufficient_members: int | None
    step_noun: str = "step"
    removes_first: bool = False
    pod_restarts: int = 0

    @property
    def seconds(self) -> float:
        return sum(step.seconds for step in self.steps)


def measure_exposure(case: Case) -> Exposure:
    """Simulate ``case`` without faults and return its exposure, up to the first failed step if there is one.

    Each command step takes its whole timeout, because its real duration is unknown.

    Raises :class:`BadInput` or :class:`Refused` if the run cannot start.
    """
    with closing(open_lab(case)) as lab:
        log = ToleranceLog(lab)
        require_command_log(lab.command_runner).are_slow = True

        def watch(progress: Progress) -> None:
            if progress.kind == "started":
                log.start_step(progress.number, progress.step.title)

        plan = build_plan(case.request, lab.view(), lab.files)
        lab.client().start(
            skips_idle_writes=True
        )  # Run a client as a rehearsal does, so that event timing is the same.
        has_finished = True
        try:
            Runner(log, plan, watch=watch, pace=Pace(case.pace)).run()
        except Interrupted:
            raise KeyboardInterrupt from None
        except StepFailed, Inconclusive:
            has_finished = False
    if not log.periods:
        return Exposure((), False, case.spec.members, case.spec.members)
    is_rebuilt = case.request.verb in (PlanVerb.RECOVER, PlanVerb.RESTORE)
    return summarize_periods(log.periods, has_finished=has_finished, is_rebuilt=is_rebuilt)


def summarize_periods(periods: Sequence[Period], *, has_finished: bool, is_rebuilt: bool) -> Exposure:
    """Return the exposure of a run with at least one period.

    ``is_rebuilt`` indicates that the procedure bootstraps the cluster from one server, whatever its size.
    """
    members = max(len(standing.members) for standing in periods[0].standings)
    missing = None if is_rebuilt else _count_missing_members(periods)
    return Exposure(
        steps=_exposed_steps(periods),
        is_permanent=has_finished and periods[-1].tolerance == 0,
        members=members,
        sufficient_members=None if missing is None else members + missing,
        removes_first=not is_rebuilt and _removes_first(periods),
        pod_restarts=_count_exposed_restarts(periods),
    )


def _count_exposed_restarts(periods: Sequence[Period]) -> int:
    """Count how often a member stops and returns, with a fault tolerance of 0 at some time in between."""
    restarts = 0
    has_run: set[str] = set()
    restarting: set[str] = set()
    for period in periods:
        members = {host for standing in period.standings for host in standing.members}
        down = {host for standing in period.standings for host in standing.members if host not in standing.live}
        running = members - down
        # A member that is kicked while it is down does not return, so its stop is not a restart.
        restarts += len(restarting & running)
        restarting &= down
        if period.tolerance == 0:
            restarting |= down & has_run
        has_run |= running
    return restarts


def _removes_first(periods: Sequence[Period]) -> bool:
    first, last = periods[0].standings[0], periods[-1].standings[0]
    is_replaced = len(first.members) == len(last.members) and set(first.members) != set(last.members)
    has_shrunk = any(len(period.standings[0].members) < len(first.members) for period in periods)
    return is_replaced and has_shrunk and first.live.issuperset(first.members)


def _exposed_steps(periods: Sequence[Period]) -> tuple[ExposedStep, ...]:
    seconds: dict[tuple[int, str], float] = {}
    for period in periods:
        if period.tolerance == 0:
            step = period.step, period.title
            seconds[step] = seconds.get(step, 0.0) + period.seconds
    return tuple(ExposedStep(number, title, total) for (number, title), total in seconds.items())


def _count_missing_members(periods: Sequence[Period]) -> int | None:
    """Return how many more running members would keep the fault tolerance above 0 in all ``periods``.

    Return None if all servers of a database were down, because the procedure would stop additional members too.
    """
    missing = 0
    for period in periods:
        for standing in period.standings:
            running = len(standing.live.intersection(standing.members))
            if not running:
                return None
            while margin(running + missing, len(standing.members) + missing) < 1:
                missing += 1
    return missing


@dataclass(slots=True)
class FailureCost:
    """The results of the runs whose only fault hit a running member while the fault tolerance was 0.

    Attributes:
        quorum_losses: The number of these runs in which a database lost quorum.
        unrecovered: The number of these runs that failed, or that need a repair because of the fault.
        longest_outage: The run with the longest time without quorum, by fault name.
        longest_stall: The run with the longest write stall, by fault name.

    The durations leave out the ``unrecovered`` runs, whose outage lasts until the run is ended.
    """

    runs: int = 0
    quorum_losses: int = 0
    unrecovered: int = 0
    longest_outage: dict[str, RunSummary] = field(default_factory=dict)
    longest_stall: dict[str, RunSummary] = field(default_factory=dict)

    def add(self, summary: RunSummary) -> None:
        """Count the run if its fault hit at tolerance 0, and ignore it otherwise."""
        if not _is_single_fault_at_zero_tolerance(summary):
            return
        self.runs += 1
        self.quorum_losses += summary.without > 0
        if summary.has_failed or summary.verdict in VERDICTS_OF_FAULT:
            self.unrecovered += 1
            return
        name = summary.case.planned_faults[0].fault_name
        if summary.without > self.longest_outage.setdefault(name, summary).without:
            self.longest_outage[name] = summary
        if max(summary.stalls) > max(self.longest_stall.setdefault(name, summary).stalls):
            self.longest_stall[name] = summary


def _is_single_fault_at_zero_tolerance(summary: RunSummary) -> bool:
    # With partial healing, every fault lasts until the end of the run, so its duration says nothing about the step.
    if len(summary.case.planned_faults) != 1 or summary.case.core or summary.verdict is Verdict.VOID:
        return False
    if not summary.moments:  # The runs of a script do not record the state at the time of the fault.
        fault = summary.case.planned_faults[0]
        return fault.position is Position.TOLERANCE and fault.tolerance == 0 and bool(fault.node)
    return any(context.tolerance == 0 and context.role in (LEADER, MEMBER) for context in summary.moments)
