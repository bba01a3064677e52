"""Run a complete rehearsal: test a procedure against the selected faults and collect the results.

:func:`rehearse` is the entry point for programs that already have a plan. ``ovnswap rehearse`` calls the same stages
directly and prints their progress.
"""

import os
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Executor
from contextlib import AbstractContextManager, closing, nullcontext, suppress
from dataclasses import dataclass, field, replace
from itertools import chain, islice, takewhile
from math import inf

from harness import executors
from harness.cluster import ClusterView
from harness.cluster.faults import FaultKind
from harness.cluster.problems import AVOIDABLE_DAMAGE
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.script_caveats import find_unaccepted_scripts
from harness.cluster.script_recognition import ClusterScripts
from harness.cluster.spec import ClusterSpec
from harness.cluster.switches import SwitchRestarts
from harness.errors import BadInput, OvnswapError, PlanStale
from harness.procedures.plan import Plan, is_python_procedure
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import determinism, receipt, single_run, worker_pool
from harness.rehearsal.case import Case, Position
from harness.rehearsal.control_run import Controls, needs_control
from harness.rehearsal.depth import Depth
from harness.rehearsal.determinism import Confirmations, DeterminismCheck
from harness.rehearsal.exposure import Exposure, measure_exposure
from harness.rehearsal.fault_damage import PointKey
from harness.rehearsal.faults import catalogue
from harness.rehearsal.faults.catalogue import NamedFault
from harness.rehearsal.lab_setup import open_lab, select_lab_spec
from harness.rehearsal.ovs_bugs import explain_ovs_bug
from harness.rehearsal.rebind import translate_to_backend
from harness.rehearsal.receipt import INTERRUPTED
from harness.rehearsal.search import fault_plans, shrink, single_faults
from harness.rehearsal.search.single_faults import InjectionPoint
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import FailureGroup, RehearsalTally, fault_step_combinations
from harness.rehearsal.verdict import Verdict
from harness.rehearsal.worker_pool import WorkerKilled
from harness.util.phrases import count_noun
from harness.util.signals import Halted, StopFlag, allow_interruption
from harness.util.timeout import describe_timeout

MAX_TRACED_FAILURES = 5
"""The maximum number of distinct failures that are reduced to a minimal case and reported with a full event log."""
MAX_SHRINK_RUNS = 40
"""The maximum number of runs spent on reducing one failure to a minimal case."""
SHRINK_SECONDS = 30.0
"""The seconds allowed for reducing failures to minimal cases, which cannot change the verdict."""
QUICK_RUNS = 50
"""The number of runs at the depth ``quick``. The first round varies both the step and the fault type in each run."""
MIN_CONTROL_SECONDS = 2.0
"""The seconds allowed after a timeout for the control runs that are still outstanding."""
MAX_PAIRS_PER_WORKER = 36_000
"""The most fault pairs for each worker that are all run without a run or time limit. They take at least an hour."""


@dataclass(frozen=True, slots=True)
class ReplayArguments:
    """The arguments of a rehearsal, used to print command lines that reproduce it.

    Attributes:
        subject: ``remove NODE``, for example, or the name of a plan file.
        cluster_files: The files passed to ``--from``.
        node_ips: The value of ``--node-ips``.
        node: The node that a runbook operates on.
        verb: The operation to rehearse, such as ``remove``, if the runbook describes several.
        uses_original_cluster: Whether a runbook runs on the cluster that it was written for, which requires no options.
        arguments: The arguments of the rehearsed program.
        command_line: The complete command line.
        stubs: The values of ``--stub``.
        members: The stated size of a cluster whose node names come from the file, or 0.
        new_nodes: The values of ``--new-node``.
        uses_sandbox: Whether a script must run in the sandbox, even if the built-in interpreter supports it.
        stated_options: The options, each with its values, that ovnswap.toml supplies to a replay command.
    """

    subject: str
    cluster_files: tuple[str, ...] = ()
    node_ips: str | None = None
    node: str = ""
    verb: str = ""
    uses_original_cluster: bool | None = None
    arguments: tuple[str, ...] = ()
    command_line: str = ""
    stubs: tuple[str, ...] = ()
    members: int = 0
    new_nodes: tuple[str, ...] = ()
    uses_sandbox: bool = False
    stated_options: tuple[tuple[str, ...], ...] = ()


@dataclass(frozen=True, slots=True)
class Rehearsal:
    """The result of a rehearsal.

    Attributes:
        case: The procedure and cluster that were rehearsed, without faults.
        digest: The digest of the rehearsed plan.
        where: A human-readable description of the test cluster.
        options: The arguments for printing commands that replay a run.
        tally: The aggregated results of the runs.
        total: The number of possible runs: the number of single faults or fault pairs, times ``schedules``.
        places: The number of points in the plan at which a fault can be injected.
        stopped: The reason why the rehearsal is incomplete, or "" if it is complete.
        cells: The number of (step, fault type) combinations to test.
        fault_names: The names of the selected faults.
        schedules: How many variations of delays and event order were tried for each set of faults.
        pairs: ``covering`` or ``all`` if faults were injected in pairs, otherwise "".
        again: The result of repeating some runs to check that the simulation is deterministic.
        changing: The titles of the steps that modify the cluster, by step number.
        exposure: The steps during which the cluster cannot tolerate a failure.
        switch_restarts: The restarts of the ovs-ovn pods in a simulated run without faults.
        fault_free_stall: The longest write stall of that run, in seconds.
        command_step_count: The number of ``RunCommand`` steps, whose programs a lab does not execute.
        point_times: The time of each injection point in the run without faults.
        step_titles: The titles of the steps at which a fault can be injected, by step number.
        is_cut_short: Whether less was tested than the user selected, for example after a timeout.
        is_interrupted: Whether the user stopped the rehearsal.
    """

    case: Case
    digest: str
    where: str
    options: ReplayArguments
    tally: RehearsalTally
    total: int
    places: int
    seconds: float
    stopped: str
    cells: int
    fault_names: tuple[str, ...] = ()
    backend: str = "sim"
    schedules: int = 1
    pairs: str = ""
    again: DeterminismCheck = field(default_factory=DeterminismCheck)
    changing: Mapping[int, str] = field(default_factory=dict)
    exposure: Exposure | None = None
    switch_restarts: SwitchRestarts | None = None
    fault_free_stall: float = 0.0
    command_step_count: int = 0
    point_times: Mapping[PointKey, float] = field(default_factory=dict)
    step_titles: Mapping[int, str] = field(default_factory=dict)
    is_cut_short: bool = False
    is_interrupted: bool = False

    @property
    def untested_steps(self) -> list[int]:
        """Return the steps that modify the cluster and were not tested with every selected fault type."""
        tried = self.tally.tried
        # A command fault applies only to a command step, and the new node has a misconfiguration from the start.
        not_at_each_step = (*catalogue.COMMAND_FAULTS, *catalogue.MISCONFIGURATIONS)
        names = set(self.fault_names).difference(fault.name for fault in not_at_each_step)
        return [step for step in sorted(self.changing) if any((step, name) not in tried for name in names)]

    @property
    def verdict(self) -> str:
        """Return ``failed``, ``passed`` after every run of every fault type, or else ``incomplete``."""
        is_modeled = self.unaccepted_scripts is None
        return receipt.decide_verdict(
            self.tally, self.again, self.stopped, faults=self.fault_names, pairs=self.pairs, is_modeled=is_modeled
        )

    @property
    def unaccepted_scripts(self) -> ClusterScripts | None:
        """Return the cluster's scripts if the lab does not model them, and the user has not accepted that."""
        return find_unaccepted_scripts([self.case.spec.versions])

    @property
    def coverage_level(self) -> str:
        """Return the coverage of the selected fault types, as one of :data:`receipt.COVERAGE_LEVELS`."""
        return receipt.classify_coverage(self.tally, self.cells, self.stopped)


type ProgressCallback = Callable[[RehearsalTally, float], None]
"""A callback that receives the accumulated results and the elapsed seconds after each run."""


class ProgressListener:
    """A receiver of progress notifications. This base class only calls ``watch`` after each run."""

    def __init__(self, watch: ProgressCallback | None = None) -> None:
        self._watch = watch

    def say(self, description: str) -> None:
        """Receive a one-line progress message."""

    def track_runs(self, runs: int, fault_step_combinations: int) -> AbstractContextManager[ProgressCallback]:
        """Return a context manager that provides the callback to invoke after each of ``runs`` runs.

        ``fault_step_combinations`` is the number of (step, fault type) combinations to test.
        """
        return nullcontext(self._watch or (lambda tally, seconds: None))


@dataclass(frozen=True, slots=True)
class RehearsalRequest:
    """The options of a rehearsal.

    Attributes:
        case: The procedure and cluster to rehearse, without faults.
        replay_arguments: The arguments for printing commands that replay a run.
        has_explicit_faults: Whether the user selected ``faults`` by name.
        plan: A saved plan. The plan that is built for the test cluster must match it.
        depth: The list of cases to run. ``runs`` limits it further.
        budget: The timeout in seconds.
        schedules: How many random variations of delays and event order to try for each set of faults.
        pairs: One of :data:`harness.rehearsal.search.fault_plans.PAIR_STRATEGIES`, or "" for single faults.
        pool: A ``concurrent.futures`` executor, such as Dask's, that runs the cases instead of local worker processes.
        omission: A description of what the user asked to test but the lab cannot run, or "".
    """

    case: Case
    replay_arguments: ReplayArguments
    lab_description: str
    backend: str
    faults: tuple[NamedFault, ...]
    has_explicit_faults: bool
    plan: Plan | None = None
    depth: Depth = Depth.FULL
    runs: int | None = None
    budget: float | None = None
    jobs: int | None = None
    schedules: int = 1
    pairs: str = ""
    started_at: float = field(default_factory=time.monotonic)
    """The start time of the command on the monotonic clock. The time budget is measured from it."""
    pool: Executor | None = None
    omission: str = ""

    def __post_init__(self) -> None:
        if self.depth is not Depth.FULL and (self.pairs or self.schedules > 1):
            raise BadInput(
                f"--pairs and --schedules cannot be combined with --depth {self.depth}",
                why="that depth has one fault and one schedule for each step",
                todo="use --runs N to limit them",
            )

    @property
    def deadline(self) -> float | None:
        """Return the monotonic time at which the rehearsal times out, or None without a time budget."""
        return None if self.budget is None else self.started_at + self.budget

    @property
    def workers(self) -> int:
        return self.jobs or (os.cpu_count() or 1 if self.backend == "sim" else 1)


@dataclass(frozen=True, slots=True)
class RehearsalCases:
    """The runs that a rehearsal will perform. ``cases`` may be lazy, because ``total`` cases may not fit in memory.

    Attributes:
        fault_step_combinations: The number of (step, fault type) combinations to test.
        injection_point_count: The number of points in the plan at which a fault can be injected.
        fault_names: The names of the selected faults.
        mutating_steps: The titles of the steps that modify the cluster, by step number.
        exposure: The steps during which the cluster cannot tolerate a failure.
        switch_restarts: The restarts of the ovs-ovn pods in a simulated run without faults.
        fault_free_stall: The longest write stall of that run, in seconds.
        command_step_count: The number of ``RunCommand`` steps, whose programs a lab does not execute.
        step_titles: The titles of the steps at which a fault can be injected, by step number.
        has_fault_free_case: Whether a run without faults precedes the first round.
        point_times: The time of each injection point in the run without faults.
    """

    cases: Iterable[Case]
    total: int
    fault_step_combinations: int
    injection_point_count: int
    fault_names: tuple[str, ...]
    mutating_steps: Mapping[int, str]
    exposure: Exposure | None = None
    switch_restarts: SwitchRestarts | None = None
    fault_free_stall: float = 0.0
    command_step_count: int = 0
    step_titles: Mapping[int, str] = field(default_factory=dict)
    has_fault_free_case: bool = False
    point_times: Mapping[PointKey, float] = field(default_factory=dict)

    @classmethod
    def build(cls, request: RehearsalRequest, injection_points: Sequence[InjectionPoint]) -> RehearsalCases:
        """List the runs for the request ``request``, each with one fault or a pair of faults.

        The runs are ordered so that the early ones already cover all steps.
        """
        case, sources = request.case, fault_plans.schedules(request.schedules, request.case.seed)
        faults = request.faults
        if not (request.has_explicit_faults or request.pairs) and any(p.is_before_command for p in injection_points):
            faults = (*faults, *catalogue.COMMAND_FAULTS)
        misconfigurations = _select_misconfigurations(request)
        faults = tuple(fault for fault in faults if fault not in catalogue.MISCONFIGURATIONS)
        singles = single_faults.single_faults(case, injection_points, faults)
        from_start = single_faults.misconfigure_new_node(case, misconfigurations)
        matrix = len(fault_step_combinations([*from_start, *singles]))
        names = tuple(fault.name for fault in (*faults, *misconfigurations))
        changing = {point.step: point.title for point in injection_points if point.position is Position.DURING}
        titles = {point.step: point.title for point in injection_points}
        if request.pairs == "all":
            all_pairs = fault_plans.all_pairs(case, injection_points, faults, sources)
            return cls(all_pairs, len(all_pairs), matrix, len(injection_points), names, changing, step_titles=titles)
        selected = list(fault_plans.covering_fault_pairs(case, injection_points, faults)) if request.pairs else singles
        # The misconfigurations come first, because even a short rehearsal must include these common mistakes.
        cases = [*from_start, *fault_plans.order_in_rounds([*fault_plans.with_schedules(selected, sources)], changing)]
        return cls(cases, len(cases), matrix, len(injection_points), names, changing, step_titles=titles)

    def count_runs(self, depth: Depth) -> int:
        """Return the length of the list for ``depth``. Each list is a prefix of ``cases``."""
        if depth is Depth.FULL:
            return self.total
        first_round = self.fault_step_combinations + int(self.has_fault_free_case)
        return first_round if depth is Depth.STANDARD else min(first_round, QUICK_RUNS)

    def select(self, request: RehearsalRequest) -> RehearsalCases:
        """Return a copy with only the cases that the depth and the run limit of ``request`` select."""
        count = min(self.count_runs(request.depth), request.runs or self.total)
        return replace(self, cases=islice(self.cases, count), total=count)


def _select_misconfigurations(request: RehearsalRequest) -> tuple[NamedFault, ...]:
    """Return the faults that the new node has from the start. Raise :class:`BadInput` if a named one cannot apply."""
    is_applicable = request.case.request.verb in (PlanVerb.ADD, PlanVerb.REPLACE) and not request.pairs
    named = tuple(fault for fault in request.faults if fault in catalogue.MISCONFIGURATIONS)
    if named and not is_applicable:
        raise BadInput(
            f"the fault {named[0].name} does not apply to this rehearsal",
            why="it affects the new node of an add or replace, and is not combined with other faults",
            todo=f"omit it, or inject it on a node of your choice: --at 1:before:{named[0].name}@NODE",
        )
    if request.has_explicit_faults or not is_applicable:
        return named
    # A backend that cannot drop packets lacks the temporary network faults too.
    supported = frozenset[FaultKind]().union(*(fault.kinds for fault in request.faults))
    return tuple(fault for fault in catalogue.MISCONFIGURATIONS if fault.kinds <= supported)


def rehearse(
    plan: Plan,
    *,
    cluster: ClusterSpec | None = None,
    depth: Depth | str = Depth.FULL,
    faults: Sequence[str] = (),
    runs: int | None = None,
    seconds: float | None = None,
    schedules: int = 1,
    pairs: str = "",
    seed: int | None = None,
    max_stall: float | None = None,
    jobs: int | None = None,
    executor: Executor | None = None,
    watch: ProgressCallback | None = None,
) -> Rehearsal:
    """Rehearse ``plan`` in the simulator, injecting one fault per run at each injection point of each step.

    The determinism check repeats some runs in new processes, so a calling script needs an ``if __name__ ==
    "__main__":`` guard. ``schedules``, ``pairs``, ``seed`` and ``max_stall`` are options of ``ovnswap rehearse``.

    Args:
        cluster: The lab to run on. It must match the plan.
        depth: ``full`` for every case, ``standard`` for the first round, or ``quick`` for the start of that round.
        faults: The names of the faults to inject (default: all).
        runs: The maximum number of runs. The earliest runs are spread across the whole procedure.
        seconds: The timeout. The result then covers the completed runs.
        jobs: The number of worker processes (default: one per CPU).
        executor: A ``concurrent.futures`` executor to use instead of local worker processes.
        watch: A callback that is invoked after each run.

    Raises:
        harness.errors.BadInput: The arguments are invalid or inconsistent.
        harness.errors.PlanStale: The plan was created for a different cluster.
    """
    for name, number in {
        "runs": runs,
        "seconds": seconds,
        "schedules": schedules,
        "jobs": jobs,
        "max_stall": max_stall,
    }.items():
        if number is not None and not number > 0:
            raise BadInput(
                f"{name}={number!r} is invalid", why="it must be positive", todo="omit it to use the default"
            )
    if pairs not in ("", *fault_plans.PAIR_STRATEGIES):
        raise BadInput(f"pairs={pairs!r} is invalid", todo=f"choose from {fault_plans.PAIR_STRATEGIES}")
    if depth not in tuple(Depth):
        raise BadInput(f"depth={depth!r} is invalid", todo=f"choose from {', '.join(Depth)}")
    plan_request = request_for_plan(plan)
    request = RehearsalRequest(
        case=Case(plan_request, cluster or ClusterSpec(), seed=seed, max_stall=max_stall),
        replay_arguments=ReplayArguments(plan_request.subject),
        lab_description="sim",
        backend="sim",
        faults=tuple(catalogue.get_fault(name) for name in faults or catalogue.FAULTS),
        has_explicit_faults=bool(faults),
        plan=plan,
        depth=Depth(depth),
        runs=runs,
        budget=seconds,
        jobs=jobs,
        schedules=schedules,
        pairs=pairs,
        pool=executor,
    )
    listener = ProgressListener(watch)
    try:
        digest = check_plan(request)
    except PlanStale as stale:
        stale.todo = "pass cluster=ClusterSpec(...) with the members, spares, nodes and versions of that cluster"
        raise
    return run_rehearsal(request, digest, prepare_cases(request, listener), StopFlag(), listener)


def request_for_plan(plan: Plan) -> PlanRequest:
    """Return the plan request from which each run of a rehearsal obtains ``plan``.

    For a built-in procedure, the plan is rebuilt when the cluster has changed. Any other plan runs with its steps
    unchanged.
    """
    is_built_in = plan.author in (ProcedureName.GUARDED, ProcedureName.DOCUMENTED)
    return (
        replace(PlanRequest.from_plan(plan), saved=replace(plan, bound=None))
        if is_built_in
        else PlanRequest.from_fixed_plan(plan)
    )


# -- Stages, in execution order --


def check_plan(request: RehearsalRequest) -> str:
    """Validate the plan to rehearse and return its digest, as printed by ``ovnswap plan``.

    Raises :class:`BadInput` in the same cases as ``ovnswap plan``, and :class:`PlanStale` if a saved plan does not
    match the lab.
    """
    case, saved = request.case, request.plan
    with closing(open_lab(case)) as lab:
        view = lab.view()
        if saved is not None:
            check_targets(saved, view)
        plan = build_plan(case.request, view, lab.files)
    if saved is not None and saved.digest != plan.digest:
        raise PlanStale(
            f"the saved plan (digest {saved.digest}) does not match the plan for the lab ({plan.digest})",
            why="it was created for a different cluster or cluster state",
            todo="create the plan again from the files that you passed to --from"
            if request.replay_arguments.cluster_files
            else "use --from FILE to model the lab on that cluster, and --kubernetes and --kube-ovn for its versions",
        )
    if plan.refusals:
        check = plan.refusals[0]
        raise BadInput(f"{check.id}: {check.seen}", why=check.why, todo=check.todo)
    if is_python_procedure(plan.author):
        _check_baseline(case)
    return plan.digest


class BaselineFailed(OvnswapError):
    """A Python procedure failed in a run without faults."""


def _check_baseline(case: Case) -> None:
    """Raise :class:`BaselineFailed` unless the procedure completes without faults.

    After a fault, a procedure may refuse to continue and still pass. Without this check, a procedure that always
    refuses would pass the whole rehearsal.
    """
    summary = single_run.run(case)
    if summary.verdict is not Verdict.DONE:
        seen = f"{case.request.procedure} failed without any injected fault, so no faults were tried"
        raise BaselineFailed(seen, why=f"{summary.outcome}: {summary.reasons[0]}", todo="fix the procedure")


def check_targets(saved_plan: Plan, view: ClusterView) -> None:
    """Raise :class:`PlanStale` if a target node of the saved plan is not in the lab."""
    for target in (saved_plan.old, saved_plan.new):
        if target is not None and target.describe_mismatch(view):
            raise PlanStale(
                f"the plan is for {target.node} at {target.address}, which is not in the lab",
                why="it was created for a different cluster",
                todo="pass that cluster's file as the last argument, to model the lab on it",
            )


def prepare_cases(request: RehearsalRequest, listener: ProgressListener) -> RehearsalCases:
    """Find the procedure's injection points and build the cases.

    Raises :class:`BadInput` if the lab does not support a requested fault, or if running all pairs would take too long.
    """
    if request.backend != "sim":
        request = replace(request, faults=supported_faults(request, listener))
    points = single_faults.find_injection_points(request.case)
    cases = RehearsalCases.build(request, points)
    cases = replace(cases, exposure=measure_exposure(request.case))
    fault_free = single_run.run(request.case)
    cases = replace(
        cases,
        point_times={(point.step, point.position): point.at + point.delay for point in points},
        switch_restarts=fault_free.switch_restarts,
        fault_free_stall=max(fault_free.stalls),
        command_step_count=len({point.step for point in points if point.is_before_command}),
    )
    if fault_free.has_failed:  # No stall limit applies to the runs with faults, so they might all pass.
        cases = replace(
            cases, cases=chain([request.case], cases.cases), total=cases.total + 1, has_fault_free_case=True
        )
    if request.backend != "sim":
        translated = translate_to_backend(request.case, request.backend).request
        cases = replace(cases, cases=(replace(case, request=translated) for case in cases.cases))
    if request.pairs == "all" and request.backend == "sim":
        _check_limit(request, cases)
    return cases


def run_rehearsal(
    request: RehearsalRequest, digest: str, cases: RehearsalCases, stop: StopFlag, listener: ProgressListener
) -> Rehearsal:
    """Run the cases, repeat a sample to check determinism, and shrink the failures. ``stop`` can end any stage."""
    tally, sample, start = RehearsalTally(), determinism.RerunSample(), time.monotonic()
    stop.set_deadline(request.deadline)
    classifier, selected = _Classifier(request.backend, stop), cases.select(request)
    stopped, reports_interrupt = _run_cases(request, selected, tally, sample, classifier, stop, listener)
    stopped = stopped or request.omission
    stop.set_deadline(request.deadline)
    repeated = DeterminismCheck()
    if request.backend == "sim" and not stop.signal_received:
        repeated = _check_determinism(request, sample, stop, listener)
        if not stopped and repeated.repeated_runs < repeated.selected_runs and stop():
            stopped = f"{describe_timeout(request.budget)} during the determinism check"
        stop.set_deadline(min(request.deadline or inf, time.monotonic() + SHRINK_SECONDS))
        with suppress(Halted), allow_interruption():  # If time runs out, the remaining failures are not shrunk.
            for failure in takewhile(lambda _: not stop(), tally.failures[:MAX_TRACED_FAILURES]):
                _shrink_failure(failure, classifier.controls, stop)
                failure.ovs_bug = explain_ovs_bug(failure.shortest_run)
    is_cut_short = bool(stopped)
    if not stopped and selected.total < cases.total:
        stopped = f"--runs {request.runs}" if selected.total == request.runs else f"--depth {request.depth}"
    return Rehearsal(
        case=request.case,
        digest=digest,
        where=request.lab_description,
        options=request.replay_arguments,
        tally=tally,
        total=cases.total,
        places=cases.injection_point_count,
        seconds=time.monotonic() - start,
        stopped=INTERRUPTED if stop.signal_received and not reports_interrupt else stopped,
        cells=cases.fault_step_combinations,
        fault_names=cases.fault_names,
        backend=request.backend,
        schedules=request.schedules,
        pairs=request.pairs,
        again=classifier.confirmations.add_differences(repeated),
        changing=cases.mutating_steps,
        step_titles=cases.step_titles,
        exposure=cases.exposure,
        switch_restarts=cases.switch_restarts,
        fault_free_stall=cases.fault_free_stall,
        command_step_count=cases.command_step_count,
        point_times=cases.point_times,
        is_cut_short=is_cut_short,
        is_interrupted=stop.signal_received,
    )


def _shrink_failure(failure: FailureGroup, controls: Controls, stop: StopFlag) -> None:
    """Replace the group's shortest run with a smaller case that fails in the same way and is not exempt."""
    if failure.shortest_run.problems[0].symptom == AVOIDABLE_DAMAGE:
        return  # No single run shows this failure.
    is_same_failure = shrink.same_failure_predicate(failure.shortest_run)

    def still_counts(summary: RunSummary) -> bool:
        return is_same_failure(summary) and controls.judge(summary).has_failed

    failure.shortest_run = shrink.shrink(failure.shortest_run, still_counts, MAX_SHRINK_RUNS, stop).summary


def _check_limit(request: RehearsalRequest, cases: RehearsalCases) -> None:
    """Raise :class:`BadInput` if testing every pair of faults would take too long and the user has set no limit."""
    limit = MAX_PAIRS_PER_WORKER * request.workers
    if request.budget is None and request.runs is None and cases.total > limit:
        todo = (
            "run a sample with --runs N, or a covering array with --pairs covering "
            "(in Python: runs=N, pairs='covering')"
        )
        raise BadInput(
            f"running all {cases.total} fault pairs would take too long",
            why=f"the limit is {MAX_PAIRS_PER_WORKER:,} for each parallel job",
            todo=todo,
        )


def supported_faults(request: RehearsalRequest, listener: ProgressListener) -> tuple[NamedFault, ...]:
    """Return the selected faults that the real backend supports on this machine.

    Raises :class:`BadInput` if a fault that was selected by name is unsupported. Other unsupported faults are skipped
    with a note.
    """
    with closing(executors.create(request.backend, select_lab_spec(request.case))) as lab:
        faults = lab.faults
    supported = tuple(fault for fault in request.faults if fault.kinds <= faults)
    unsupported = [fault.name for fault in request.faults if fault not in supported]
    if unsupported and request.has_explicit_faults:
        problem = f"the {request.backend} backend cannot inject {', '.join(unsupported)} on this machine"
        raise BadInput(problem, todo="select other faults, or use --backend sim")
    if unsupported:
        listener.say(
            f"note: skipping faults that {request.backend} cannot inject on this machine: {', '.join(unsupported)}"
        )
    return supported


def _run_cases(
    request: RehearsalRequest,
    cases: RehearsalCases,
    tally: RehearsalTally,
    sample: determinism.RerunSample,
    classifier: _Classifier,
    stop: StopFlag,
    listener: ProgressListener,
) -> tuple[str, bool]:
    """Run the cases and add their results to ``tally``.

    Return why the rehearsal is incomplete, or "", and whether that reason reports an interruption by the user.

    ``sample`` collects the runs to repeat for the determinism check. ``listener`` receives the progress, and a message
    once every selected fault type has been tried at every step.
    """
    start, first_round = time.monotonic(), True
    killed, lost, late = "", list[str](), list[RunSummary]()
    with listener.track_runs(cases.total, cases.fault_step_combinations) as show:

        def count(summary: RunSummary, evaluated: RunSummary) -> None:
            nonlocal first_round
            sample.consider_run(summary)
            tally.add(evaluated)
            show(tally, time.monotonic() - start)
            if first_round and len(tally.tried) >= cases.fault_step_combinations and not late:
                first_round = False
                tried = "each selected fault type at each step"
                listener.say(f"first round: {tried}, {tally.failed_runs or 'none'} failed ({tally.runs:,} runs)")
                if remaining := cases.total - tally.runs:
                    listener.say(
                        f"continuing with the other {remaining:,} runs; press Ctrl-C to stop and keep this result"
                    )

        try:
            for summary in worker_pool.run(cases.cases, request.workers, request.backend, stop, request.pool, lost):
                # A later run must not cover the step and fault type of an undecided run, so it waits too.
                if not late and (evaluated := classifier.classify(summary)) is not None:
                    count(summary, evaluated)
                else:
                    late.append(summary)
        except WorkerKilled as error:
            killed = str(error)
        is_budget_spent = request.budget is not None and stop()
        stop.set_deadline(max(request.deadline or 0.0, time.monotonic() + MIN_CONTROL_SECONDS))
        undecided = 0
        for index, summary in enumerate(late):
            if (evaluated := classifier.classify(summary)) is None:
                # A control run might exempt these failures, and the time of a stop must not decide the verdict.
                undecided = sum(run.has_failed or run.damage.is_lasting for run in late[index:])
                break
            count(summary, evaluated)
    reasons = []
    is_interrupted = stop.signal_received and tally.runs < cases.total
    if tally.runs < cases.total:
        timeout = describe_timeout(request.budget) if is_budget_spent else ""
        cause = INTERRUPTED if is_interrupted else killed or timeout
        reasons.append(_explain_missing_runs(cause, lost, missing=cases.total - tally.runs, total=cases.total))
    if undecided:
        reasons.append(f"not counted: {count_noun(undecided, 'failed run')} whose control runs did not finish")
    return "; ".join(reasons), is_interrupted


def _explain_missing_runs(cause: str, lost: Sequence[str], *, missing: int, total: int) -> str:
    """Return why runs have no result. ``cause`` has stopped the rehearsal, and ``lost`` has the errors of workers."""
    if not cause:
        return f"{missing} of {total} runs were lost ({lost[0] if lost else 'their worker processes exited'})"
    return f"{cause}; some runs were also lost ({lost[0]})" if lost else cause


class _Classifier:
    """The comparison of each run with its control run, and the confirmation of each failure by a fresh run."""

    def __init__(self, backend: str, stop: StopFlag) -> None:
        self.controls = Controls()
        self.confirmations = Confirmations()
        self._backend = backend
        self._stop = stop

    def classify(self, summary: RunSummary) -> RunSummary | None:
        """Return the run's final summary, or None if a signal or the timeout has left its verdict undecided."""
        is_decided = not (summary.has_failed or summary.damage.is_lasting)
        if self._stop() or (is_decided and not needs_control(summary)):
            return summary if is_decided else None
        with suppress(Halted), allow_interruption():
            evaluated = self.controls.judge(summary)
            if not evaluated.has_failed or self._backend != "sim":  # Runs on real servers are never forked.
                return evaluated
            confirmed = self.confirmations.confirm(summary)
            return evaluated if confirmed is summary else self.controls.judge(confirmed)
        return summary if is_decided else None


def _check_determinism(
    request: RehearsalRequest, sample: determinism.RerunSample, stop: StopFlag, listener: ProgressListener
) -> DeterminismCheck:
    """Repeat a sample of the runs in new processes."""
    selected = sample.selected_cases()
    if not selected or stop():
        return DeterminismCheck(len(selected))
    listener.say(f"checking determinism: repeating {len(selected)} of the runs in new processes")
    run, differing = determinism.rerun(selected, jobs=request.workers, is_stopped=stop)
    return DeterminismCheck(len(selected), run, differing)
