"""A whole rehearsal: a procedure tried with everything that may go wrong, and what came of it, as one value.

:func:`rehearse` is for programs that have a plan. ``ovnswap rehearse`` goes through the same parts by itself, and
prints.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Executor
from contextlib import AbstractContextManager, closing, nullcontext, suppress
from dataclasses import dataclass, field, replace
from itertools import islice, takewhile

from harness import executors
from harness.cluster import ClusterView
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, OvnswapError, PlanStale
from harness.procedures.plan import Plan, is_python_procedure
from harness.procedures.request import Wanted, make
from harness.rehearsal import determinism, receipt, single_run, worker_pool
from harness.rehearsal.case import Case, Position
from harness.rehearsal.control_run import Controls
from harness.rehearsal.determinism import DeterminismCheck
from harness.rehearsal.estimate import Estimate, estimate_real, estimate_simulated
from harness.rehearsal.faults import catalogue as fault_catalogue
from harness.rehearsal.faults.catalogue import NamedFault
from harness.rehearsal.lab_setup import opened
from harness.rehearsal.rebind import elsewhere
from harness.rehearsal.search import fault_plans, shrink, single_faults
from harness.rehearsal.search.single_faults import Place
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import Tally, cells
from harness.rehearsal.worker_pool import WorkerKilled
from harness.util.signals import Halted, Stop, breakable
from harness.util.tagged_text import keep_tags

STORIES = 5
"""Ways to fail that are shrunk and told in full."""
SHRINK_RUNS = 40
"""Runs that may be used to shrink each of them."""
RERUN_SHARE = 0.15
"""The share of the time in which runs are repeated to check that they are deterministic."""
RERUN_SECONDS, RERUN_MOST = 10.0, 20.0
"""The least and the most seconds for these repeated runs where there is no time budget."""
SHRINK_SECONDS = 30.0
"""Seconds in which failures are made smaller where there is no time budget."""
CONTROL_RUNS = 300
"""Runs without a procedure with which bad ends are compared."""
TRIED, REPEATED, SHRUNK = 0.8, 0.9, 0.94
"""Shares of the time budget at which the trying, the repeated runs, and the shrinking end; the rest is for the
report."""
COMPARED = 2.0
"""Seconds that there are at least to compare bad runs that ended as the time was up with what their fault does by
itself. Until :data:`SHRUNK` that goes before repeated runs and shrinking."""
TIMED_PAIRS = 3
"""The number of runs that are timed to estimate the duration of a rehearsal."""
RUNS_PER_TIMED_RUN = 100
"""A small rehearsal times fewer runs, so that the estimate costs little compared with the rehearsal."""
LONGEST_PAIRS = 3600.0
"""Seconds above which a run of all pairs must be given a limit by the user."""
INTERRUPTED = receipt.INTERRUPTED


@dataclass(frozen=True, slots=True)
class Words:
    """How a rehearsal was asked for, to print command lines that repeat it: ``subject`` (``remove NODE``, or a plan's
    file), the files of ``--from``, ``--node-ips``, the ``node`` of a runbook, and its ``verb`` if it has several
    procedures. ``own``: a runbook is tried on the cluster that it is written for, which needs no options.
    ``arguments`` are a program's; ``typed`` is the whole command."""

    subject: str
    froms: tuple[str, ...] = ()
    node_ips: str | None = None
    node: str = ""
    verb: str = ""
    own: bool | None = None
    arguments: tuple[str, ...] = ()
    typed: str = ""


@dataclass(frozen=True, slots=True)
class Rehearsal:
    """The result. ``total`` is how many runs there are: fault plans (single faults, or ``pairs`` of them) under
    ``schedules`` each. ``stopped`` says why not all were tried ("" if all were); ``troubles`` are the faults that were
    chosen; ``again`` is the result of the repeated runs; ``changing`` has the titles of steps that change something."""

    case: Case
    digest: str
    where: str
    options: Words
    tally: Tally
    total: int
    places: int
    seconds: float
    stopped: str
    cells: int
    troubles: tuple[str, ...] = ()
    backend: str = "sim"
    schedules: int = 1
    pairs: str = ""
    again: DeterminismCheck = field(default_factory=DeterminismCheck)
    changing: Mapping[int, str] = field(default_factory=dict)

    @property
    def complete(self) -> bool:
        return not self.stopped

    @property
    def untried(self) -> list[int]:
        """The steps that change something, and at which not every kind of fault was tried."""
        tried = self.tally.tried
        return [step for step in sorted(self.changing) if any((step, name) not in tried for name in self.troubles)]

    @property
    def verdict(self) -> str:
        """``passed``, ``failed`` or ``nothing``, as in a receipt."""
        return receipt.verdict(self.tally, self.again, self.stopped, self.cells)


Show = Callable[[Tally, float], None]
"""Called after each run with all results so far and the seconds since the beginning."""


class Watcher:
    """Is told the progress of a rehearsal. This one ignores it."""

    def say(self, words: str) -> None:
        """Called with what happens now, in one line."""

    def trying(self, runs: int, cells: int) -> AbstractContextManager[Show]:
        """Called before ``runs`` runs; ``cells`` is the size of the step x fault matrix. The result is called after
        each run."""
        return nullcontext(lambda tally, seconds: None)


@dataclass(frozen=True, slots=True)
class Request:
    """The options of a rehearsal. ``named``: whether ``troubles`` were chosen by name; ``plan``: the saved plan that
    the lab's must be the same as; ``budget`` in seconds; ``pairs``: one of
    :data:`harness.rehearsal.search.fault_plans.PAIRS`, or "" for single faults; ``schedules`` for each fault plan;
    ``pool``: an executor to run cases in, instead of own processes."""

    case: Case
    words: Words
    where: str
    backend: str
    troubles: tuple[NamedFault, ...]
    named: bool
    plan: Plan | None = None
    runs: int | None = None
    budget: float | None = None
    jobs: int | None = None
    schedules: int = 1
    pairs: str = ""
    began: float = field(default_factory=time.monotonic)
    """When the command began, on the monotonic clock: the time budget counts from there."""
    pool: Executor | None = None

    def until(self, share: float) -> float | None:
        """When this share of the time budget is over; None where there is none."""
        return None if self.budget is None else self.began + self.budget * share

    @property
    def workers(self) -> int:
        return self.jobs or (os.cpu_count() or 1 if self.backend == "sim" else 1)


@dataclass(frozen=True, slots=True)
class Cases:
    """The cases to try: ``total`` of them, perhaps too many to hold in memory. ``places`` is how many the procedure
    has; ``troubles`` are the names of all faults; ``changing`` has the titles of steps that change something."""

    each: Iterable[Case]
    total: int
    cells: int
    places: int
    troubles: tuple[str, ...]
    changing: Mapping[int, str]
    estimate: Estimate = field(default=Estimate(0.0, 1))

    @classmethod
    def of(cls, asked: Request, surveyed: Sequence[Place]) -> Cases:
        """Single faults or pairs of them, under every schedule, so that the first runs show the whole procedure."""
        case, sources = asked.case, fault_plans.schedules(asked.schedules, asked.case.seed)
        singles = single_faults.single_faults(case, surveyed, asked.troubles)
        matrix = len(cells(singles))
        names = tuple(trouble.name for trouble in asked.troubles)
        changing = {place.step: place.title for place in surveyed if place.position is Position.DURING}
        if asked.pairs == "all":
            drawn = fault_plans.all_pairs(case, surveyed, asked.troubles, sources)
            return cls(drawn, len(drawn), matrix, len(surveyed), names, changing)
        chosen = list(fault_plans.pairs(case, surveyed, asked.troubles)) if asked.pairs else singles
        cases = fault_plans.in_rounds(list(fault_plans.under(chosen, sources)), changing)
        return cls(cases, len(cases), matrix, len(surveyed), names, changing)

    def first(self, runs: int | None) -> Cases:
        """At most ``runs`` cases."""
        return replace(self, each=islice(self.each, runs), total=min(runs or self.total, self.total))


def rehearse(
    plan: Plan,
    *,
    cluster: ClusterSpec | None = None,
    faults: Sequence[str] = (),
    runs: int | None = None,
    seconds: float | None = None,
    schedules: int = 1,
    pairs: str = "",
    seed: int | None = None,
    jobs: int | None = None,
    executor: Executor | None = None,
    watch: Show | None = None,
) -> Rehearsal:
    """Try ``plan`` in the simulator with one fault at a time, each at each place of each step.

    ``cluster`` is the lab, which must be one that the plan fits. ``faults`` are names (default: all); ``runs`` and
    ``seconds`` bound it, and the first runs show the whole procedure. ``schedules``, ``pairs`` and ``seed`` are as for
    ``ovnswap rehearse``. The work is done in ``jobs`` processes (default: one for each processor), or by any
    ``executor``; some runs are made once more in other processes, so a script that calls this needs
    ``if __name__ == "__main__":``. ``watch`` hears of each run.

    Raises :class:`harness.errors.BadInput` for what does not fit together, and :class:`harness.errors.PlanStale` for a
    plan that is for another cluster.
    """
    for name, number in {"runs": runs, "seconds": seconds, "schedules": schedules, "jobs": jobs}.items():
        if number is not None and not number > 0:
            raise BadInput(f"{name}={number!r}: must be more than 0", todo=f"leave {name} out for the default")
    if pairs not in ("", *fault_plans.PAIRS):
        raise BadInput(f"pairs={pairs!r}: no such way to try two faults", todo=f"choose from {fault_plans.PAIRS}")
    wanted = wanted_by(plan)
    asked = Request(
        case=Case(wanted, cluster or ClusterSpec(), seed=seed),
        words=Words(wanted.subject),
        where="sim",
        backend="sim",
        troubles=tuple(fault_catalogue.named(name) for name in faults or fault_catalogue.FAULTS),
        named=bool(faults),
        plan=plan,
        runs=runs,
        budget=seconds,
        jobs=jobs,
        schedules=schedules,
        pairs=pairs,
        pool=executor,
    )
    watcher = Watcher() if watch is None else _Calling(watch)
    try:
        digest = check_plan(asked)
    except PlanStale as stale:
        stale.todo = "cluster=ClusterSpec(...) makes a lab like that cluster: its members, spares, nodes and versions"
        raise
    return carry_out(asked, digest, prepare(asked, watcher), Stop(), watcher)


class _Calling(Watcher):
    def __init__(self, show: Show) -> None:
        self._show = show

    def trying(self, runs: int, cells: int) -> AbstractContextManager[Show]:
        return nullcontext(self._show)


def wanted_by(plan: Plan) -> Wanted:
    """How ``plan`` is used: ours are planned anew once something has changed, others are typed as they are."""
    ours = plan.procedure in ("guarded", "documented")
    return replace(Wanted.like(plan), saved=replace(plan, bound=None)) if ours else Wanted.exactly(plan)


# -- the parts, in their order ----------------------------------------------------------------------------------------


def check_plan(asked: Request) -> str:
    """Which plan is rehearsed: the digest that ``ovnswap plan`` prints. Raises :class:`BadInput` as plan does, and
    PlanStale if a saved plan is for another cluster than the lab."""
    case, saved = asked.case, asked.plan
    with closing(opened(case)) as lab:
        view = lab.view()
        if saved is not None:
            check_targets(saved, view)
        plan = make(case.wanted, view, lab.files)
    if saved is not None and saved.digest != plan.digest:
        raise PlanStale(
            f"the plan's steps (digest {saved.digest}) are not those for the lab ({plan.digest})",
            why="it was made for another cluster, or another state of it",
            todo="make the plan anew from the files that the lab is made from"
            if asked.words.froms
            else "--from FILE makes a lab like that cluster; --kubernetes and --kube-ovn say its releases",
        )
    if plan.refusals:
        check = plan.refusals[0]
        raise BadInput(f"{check.id}: {check.seen}", why=check.why, todo=check.todo)
    if is_python_procedure(plan.procedure):
        _check_baseline(case)
    return plan.digest


class BaselineFailed(OvnswapError):
    """A Python procedure failed in a run without faults."""


def _check_baseline(case: Case) -> None:
    """Raise :class:`BaselineFailed` unless the procedure completes without faults.

    A refusal to continue is an acceptable outcome after a fault, so runs with faults alone could pass a procedure that
    never completes.
    """
    summary = single_run.run(case)
    if summary.verdict is not single_run.Verdict.DONE:
        seen = f"{case.wanted.procedure} failed without any injected fault, so no faults were tried"
        raise BaselineFailed(seen, why=f"{summary.verdict.value}: {summary.reasons[0]}", todo="fix the procedure")


def check_targets(saved: Plan, view: ClusterView) -> None:
    """Raises PlanStale if the lab in ``view`` lacks a node that a saved plan is for."""
    for target in (saved.old, saved.new):
        if target is not None and target.misplaced(view):
            raise PlanStale(
                f"the plan is for {target.node} at {target.address}, which is not in the lab",
                why="it was made for another cluster",
                todo="--from FILE makes a lab like that cluster: its statuses and listings",
            )


def prepare(asked: Request, watcher: Watcher) -> Cases:
    """Find the places of the procedure, and all cases. Raises :class:`BadInput` for a fault that the lab can't have,
    and for more pairs than anybody waits for."""
    if asked.backend != "sim":
        asked = replace(asked, troubles=able(asked, watcher))
    started = time.process_time()
    cases = Cases.of(asked, single_faults.survey(asked.case))
    cases = replace(cases, estimate=_estimate(asked, cases, time.process_time() - started))
    if asked.backend != "sim":
        there = elsewhere(asked.case, asked.backend).wanted
        cases = replace(cases, each=(replace(case, wanted=there) for case in cases.each))
    if asked.pairs == "all" and asked.backend == "sim":
        _check_limit(asked, cases)
    return cases


def carry_out(asked: Request, digest: str, cases: Cases, stop: Stop, watcher: Watcher) -> Rehearsal:
    """Try the cases, run a sample again, and make what failed smaller, until ``stop`` says so."""
    tally, sample, began = Tally(), determinism.Sample(), time.monotonic()
    stop.limit(asked.until(TRIED))
    stopped = _try(asked, cases.first(asked.runs), tally, sample, stop, watcher)
    if not stopped and asked.runs and asked.runs < cases.total:
        stopped = f"--runs {asked.runs}"
    repeated = DeterminismCheck()
    if asked.backend == "sim" and not stop.heard:
        stop.limit(asked.until(REPEATED))
        repeated = _again(asked, sample, time.monotonic() - began, stop, watcher)
        stop.limit(asked.until(SHRUNK) or time.monotonic() + SHRINK_SECONDS)
        with suppress(Halted), breakable():  # failures that there is no time for stay as they are
            for failing in takewhile(lambda _: not stop(), tally.failing[:STORIES]):
                failing.shortest = shrink.shrink(failing.shortest, runs=SHRINK_RUNS, halt=stop).summary
    return Rehearsal(
        case=asked.case,
        digest=digest,
        where=asked.where,
        options=asked.words,
        tally=tally,
        total=cases.total,
        places=cases.places,
        seconds=time.monotonic() - began,
        stopped=INTERRUPTED if stop.heard and not receipt.is_interrupted(stopped) else stopped,
        cells=cases.cells,
        troubles=cases.troubles,
        backend=asked.backend,
        schedules=asked.schedules,
        pairs=asked.pairs,
        again=repeated,
        changing=cases.changing,
    )


def _estimate(asked: Request, cases: Cases, survey_seconds: float) -> Estimate:
    """Estimate the cost of a run. ``survey_seconds`` is the CPU time of the fault-free run that found the cases."""
    if asked.backend != "sim":
        return estimate_real(list(islice(cases.each, 1)), asked.workers)
    timed = min(TIMED_PAIRS, cases.first(asked.runs).total // RUNS_PER_TIMED_RUN)
    estimate = estimate_simulated(list(islice(cases.each, timed)), asked.workers)
    return estimate if timed else replace(estimate, seconds_per_run=survey_seconds)


def _check_limit(asked: Request, cases: Cases) -> None:
    """Raise :class:`BadInput` if running all pairs takes too long and the user has not set a limit."""
    seconds = cases.estimate.seconds(cases.total)
    if asked.budget is None and asked.runs is None and seconds > LONGEST_PAIRS:
        why = f"{cases.estimate.seconds_per_run:.1f} s per run, {cases.estimate.parallel} in parallel"
        todo = (
            "run a sample with --time-budget 10m or --runs N, or a covering array with --pairs covering "
            "(in Python: seconds=600, runs=N, pairs='covering')"
        )
        raise BadInput(f"{cases.total} pairs of faults take about {spoken(seconds)}", why=why, todo=todo)


def spoken(seconds: float) -> str:
    """``40 s``, ``12 min``, ``3 hours``, ``9 days``."""
    for size, unit in ((86400, "days"), (3600, "hours"), (60, "min")):
        if seconds >= 2 * size:
            return f"{seconds / size:.0f} {unit}"
    return f"{seconds:.0f} s"


def able(asked: Request, watcher: Watcher) -> tuple[NamedFault, ...]:
    """The faults that real servers can have here. Raises :class:`BadInput` if none is left, or one that was named is
    missing."""
    with closing(executors.create(asked.backend, asked.case.spec)) as lab:
        faults = lab.faults
    able = tuple(trouble for trouble in asked.troubles if trouble.kinds <= faults)
    left = [trouble.name for trouble in asked.troubles if trouble not in able]
    if left and asked.named:
        raise BadInput(f"{asked.backend} can't do {', '.join(left)} here", todo="leave it out, or --backend sim")
    if left:
        watcher.say(f"note: {asked.backend} can't do these here, so they are left out: {', '.join(left)}")
    return able


def _try(asked: Request, cases: Cases, tally: Tally, sample: determinism.Sample, stop: Stop, watcher: Watcher) -> str:
    """Run the cases, and say when the first round is over; returns why it stopped early, or ""."""
    began, controls, first_round = time.monotonic(), Controls(), True
    killed, lost, late = "", list[str](), list[RunSummary]()
    with watcher.trying(cases.total, cases.cells) as show:

        def count(summary: RunSummary, judged: RunSummary) -> None:
            nonlocal first_round
            sample.hear(summary)
            tally.add(judged)
            show(tally, time.monotonic() - began)
            if first_round and len(tally.tried) >= cases.cells and not late:
                first_round = False
                tried = "each selected fault type at each step"
                watcher.say(f"first round: {tried}, {tally.bad or 'none'} failed ({tally.runs:,} runs)")
                if left := cases.total - tally.runs:
                    watcher.say(f"continuing with the other {left:,} runs; press Ctrl-C to stop and keep this result")

        try:
            for summary in worker_pool.run(cases.each, asked.workers, asked.backend, stop, asked.pool, lost):
                if (judged := _compared(summary, controls, stop)) is not None:
                    count(summary, judged)
                else:
                    late.append(summary)
        except WorkerKilled as error:
            killed = str(error)
        spent = asked.budget is not None and stop()
        stop.limit(max(asked.until(SHRUNK) or 0.0, time.monotonic() + COMPARED))
        alone = 0
        for summary in late:
            judged = _compared(summary, controls, stop)
            alone += judged is None
            count(summary, judged or summary)
    words = []
    if tally.runs < cases.total:
        left = f"{cases.total - tally.runs} of {cases.total} runs"
        if stop.heard or killed or spent:
            words.append(INTERRUPTED if stop.heard else killed or f"the time budget of {asked.budget:g} s is used up")
            words += [f"runs were lost, too ({lost[0]})"] if lost else []
        else:
            words.append(f"lost ({lost[0]}): {left}" if lost else f"lost with the processes that made them: {left}")
    if alone:
        words.append(f"no time to see whether {alone} bad runs end so by the fault alone: they count")
    return keep_tags("; ".join(words), words[0]) if words else ""


def _compared(summary: RunSummary, controls: Controls, stop: Stop) -> RunSummary | None:
    """``summary`` as ``controls`` judge it; None if there is no time for control runs, or there were too many. Only a
    bad one needs them."""
    if not summary.bad:
        return summary
    if not stop() and controls.made < CONTROL_RUNS:
        with suppress(Halted), breakable():
            return controls.judged(summary)
    return None


def _again(asked: Request, sample: determinism.Sample, took: float, stop: Stop, watcher: Watcher) -> DeterminismCheck:
    """Repeat a sample of the runs in other processes, in the time that is left for it."""
    known = sample.known()
    if not known:
        return DeterminismCheck()
    ends = asked.until(REPEATED)
    seconds = min(max(took * RERUN_SHARE, RERUN_SECONDS), RERUN_MOST)
    if ends is not None:
        seconds = max(ends - time.monotonic(), 0.0)
    where = "in other processes"
    watcher.say(f"again: {len(known)} of these runs are made once more, {where}, for {seconds:.1f} s at most")
    run, differing = determinism.rerun(known, seconds=seconds, jobs=asked.workers, halt=stop)
    return DeterminismCheck(sample.chosen, run, differing)
