"""Run a rehearsal for a command, show its progress, print the result and write the ``--report`` files."""

import os
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from harness.cli.options.values import OptionGroup
from harness.cli.replay_records import RECORDS_FILE, save_records
from harness.errors import BadInput, ExitCode
from harness.rehearsal.campaign import (
    MAX_TRACED_FAILURES,
    ProgressCallback,
    ProgressListener,
    Rehearsal,
    RehearsalRequest,
    check_targets,
)
from harness.report.rehearsal.lab import UNKNOWN_ORIGIN, LabOrigin
from harness.runner.recorder import RunRecorder
from harness.util.quoting import clean, escape_log_line
from harness.util.signals import Halted, allow_interruption, stop_on_signals
lazy from harness.cli.ending import finish
lazy from harness.cli.output import (
    ProgressPrinter,
    can_redraw,
    make_directory,
    print_message,
    progress_console,
    status_line,
    write,
)
lazy from harness.cluster.runs.recording import MarkKind, Recording
lazy from harness.operations.replan import rehearsal_advice
lazy from harness.procedures.plan import Plan
lazy from harness.procedures.request import build_plan
lazy from harness.rehearsal import campaign, receipt, single_run, worker_pool
lazy from harness.rehearsal.case import Case
lazy from harness.rehearsal.depth import Depth
lazy from harness.rehearsal.lab_setup import open_lab
lazy from harness.rehearsal.statistics import RehearsalTally, RunResult
lazy from harness.rehearsal.verdict import FAILING_VERDICTS
lazy from harness.report import json_data
lazy from harness.report.page import render
lazy from harness.report.rehearsal.baseline import Baseline, record_baseline
lazy from harness.report.rehearsal.brief import format_first_failure
lazy from harness.report.rehearsal.decision import build_decision
lazy from harness.report.rehearsal.decision_text import rehearsal_lines
lazy from harness.report.rehearsal.json_data import rehearsal_data
lazy from harness.report.rehearsal.page import rehearsal_page
lazy from harness.report.rehearsal.progress import RehearsalLive, TimeLeft, progress_line
lazy from harness.report.rehearsal.text import (
    describe_fault_plans,
    find_worst_failure,
    scope_lines,
    step_lines,
)
lazy from harness.util import limits
lazy from harness.util.decoding import preview_text
lazy from harness.util.files import read_bounded
lazy from harness.util.output_files import write_atomically

REPORT_FILES = ("report.txt", "report.html", RECORDS_FILE)
RECEIPT_FILE = "receipt.json"


@dataclass(frozen=True, slots=True)
class RehearseOptions(OptionGroup):
    """The options of ``ovnswap rehearse``: what to test and where to write the result."""

    form: str
    path: Path | None
    report: Path | None
    details: bool
    no_faults: bool
    fault_arguments: tuple[str, ...]
    jobs: int | None
    time_budget: str | None
    depth: Depth
    runs: int | None
    faults: str | None
    partial_heal: bool
    replay_schedule: str | None
    other_leader: bool
    pace: float
    dask: str | None
    pairs: str | None
    schedules: int
    max_stall: float | None = None

    @property
    def is_one_run(self) -> bool:
        return bool(self.fault_arguments or self.no_faults or self.replay_schedule)


def run(request: RehearsalRequest, options: RehearseOptions, origin: LabOrigin = UNKNOWN_ORIGIN) -> ExitCode:
    """Run the rehearsal, print the result, write the report and return the exit code.

    Invalid options raise :class:`BadInput` before the first run. If a signal or the time budget stops the rehearsal
    early, the result covers the completed runs.
    """
    if request.backend != "sim" and request.depth is Depth.FULL and not (request.runs or request.budget):
        todo = "limit it with --depth quick or --runs N, select one fault with --at, or use --backend sim"
        raise BadInput("a full rehearsal would take hours on real servers", todo=todo)
    digest = campaign.check_plan(request)
    make_directory(options.report, (*REPORT_FILES, RECEIPT_FILE))
    watcher = _TerminalListener(request.deadline)
    cases = campaign.prepare_cases(request, watcher)
    print_message(
        f"on: {request.lab_description}; {describe_fault_plans(cases.total, request.pairs, request.schedules)} "
        f"at {cases.injection_point_count} injection "
        "points"
    )
    # Record the fault-free run first, so that the report has a timeline even if the time budget runs out.
    has_decision = options.form != "json" or options.report is not None
    baseline = record_baseline(request.case, origin.view, with_rollback=has_decision)
    with stop_on_signals() as stop:
        with worker_pool.connect_workers(options.dask) if options.dask else nullcontext() as pool:
            for line in scope_lines(replace(request, pool=pool), cases):
                print_message(line)
            rehearsal = campaign.run_rehearsal(replace(request, pool=pool), digest, cases, stop, watcher)
        _save_failures(rehearsal, options.report)
        stop.set_deadline(request.deadline)
        code = ExitCode.INTERRUPTED if stop.signal_received else _select_exit_code(rehearsal)
        writers = [partial(_write_reports, rehearsal, options.report, baseline, origin)] if options.report else []
        if options.form == "json":
            return finish(code, json_data.dump(rehearsal_data(rehearsal)), options.path, writers=writers)
        lines = rehearsal_lines(rehearsal, build_decision(rehearsal, baseline), details=options.details)
        return finish(code, "\n".join(lines), options.path, folds=options.details, writers=writers)


def _save_failures(rehearsal: Rehearsal, report: Path | None) -> None:
    """Store the failed runs that the reports show. The timing of real servers cannot be replayed."""
    runs: list[single_run.RunSummary | RunResult] = []
    if rehearsal.backend == "sim" and (worst := find_worst_failure(rehearsal)) is not None:
        runs += [failure.shortest_run for failure in (worst, *rehearsal.tally.failures)]
        runs += [cell.worst for cell in rehearsal.tally.by_cell.values() if cell.worst.verdict in FAILING_VERDICTS]
    save_records([(run, rehearsal.options) for run in runs], report)


def _select_exit_code(rehearsal: Rehearsal) -> ExitCode:
    if rehearsal.verdict == receipt.FAILED:
        return ExitCode.FAILED
    if rehearsal.is_cut_short or not rehearsal.tally.effective_runs or rehearsal.unaccepted_scripts is not None:
        return ExitCode.INCONCLUSIVE
    return ExitCode.OK


def report_receipt(loaded: receipt.Receipt, min_depth: Depth) -> ExitCode:
    """Implement ``--check``: print whether a receipt is sufficient, and return the exit code."""
    if min_depth is Depth.QUICK:
        raise BadInput("a receipt must cover at least the first round", todo="use --depth standard or --depth full")
    if reason := loaded.insufficiency_reason(min_depth):
        result = receipt.FAILED if loaded.verdict == receipt.FAILED else "rejected"
        write(f"{result}: {receipt.describe_coverage(loaded)}", None)
        print_message(f"ovnswap: the receipt is not sufficient: {reason} -> {rehearsal_advice(loaded)}")
        return ExitCode.FAILED
    write(receipt.summarize(loaded), None)
    return ExitCode.OK


class LiveEvents(RunRecorder):
    """A recorder that also prints each event with its timestamp.

    ``stays`` is true if the printed events remain visible above the final result, which then need not repeat them. This
    is the case on a terminal that cannot redraw, and in a file that receives both stdout and stderr.
    """

    def __init__(self, show: Callable[[str], None], *, stays: bool = False) -> None:
        super().__init__()
        self._show = show
        self.stays = stays

    def record_event(self, at: float, kind: MarkKind, description: str, *, is_step_start: bool = False) -> None:
        super().record_event(at, kind, description, is_step_start=is_step_start)
        self._show(f"{at:7.1f} s  {clean(description)}")


@contextmanager
def live_events(backend: str) -> Iterator[LiveEvents | None]:
    """Yield a recorder that displays events during a run, or None for the simulator, whose runs are very short.

    A terminal shows only the latest event. Other outputs get one line per event.
    """
    if backend == "sim":
        yield None
        return
    with status_line("starting the servers") as show:
        try:
            stays = show is None and os.path.sameopenfile(1, 2)
        except OSError:  # stdout or stderr is closed
            stays = False
        yield LiveEvents(show or print_message, stays=stays)


class _TerminalListener(ProgressListener):
    """Shows a rehearsal's progress: as a live display on a terminal, and otherwise as a line every few seconds.

    ``ends`` is the monotonic time after which no more runs are started.
    """

    def __init__(self, ends: float | None) -> None:
        super().__init__()
        self._deadline = ends

    def say(self, description: str) -> None:
        print_message(description)

    @contextmanager
    def track_runs(self, runs: int, fault_step_combinations: int) -> Iterator[ProgressCallback]:
        console = progress_console()
        print_progress, time_left = ProgressPrinter(), TimeLeft(runs, self._deadline)
        has_failed = False
        with RehearsalLive(console if can_redraw(console) else None, runs, fault_step_combinations) as live:

            def show(tally: RehearsalTally, seconds: float) -> None:
                nonlocal has_failed
                if not has_failed and tally.failed_runs:
                    has_failed = True
                    print_message(format_first_failure(tally.runs, tally.failures[0].shortest_run))
                time_left.update(tally.runs, seconds)
                live.show(tally, seconds, time_left.text)
                if not live.is_enabled:
                    print_progress(progress_line(tally, runs, fault_step_combinations, seconds, time_left.text))

            yield show


def check_nodes(saved_plan: Plan, case: Case) -> None:
    """Raise :class:`PlanStale` if a target node of the saved plan is not in the lab of ``case``.

    Other differences only cause a note, because a replay command can start from another state than the plan did.
    """
    with closing(open_lab(case)) as lab:
        check_targets(saved_plan, lab.view())
        is_same_plan = build_plan(case.request, lab.view(), lab.files).digest == saved_plan.digest
    if not is_same_plan:
        print_message("note: the saved plan does not match this lab, so this run uses a new plan for the same change")


# -- Report files --


def _write_reports(rehearsal: Rehearsal, directory: Path, baseline: Baseline, origin: LabOrigin) -> None:
    """Write report.txt, report.html and receipt.json to ``directory``.

    The receipt is the rehearsal's result in the form that ``apply --require-rehearsal`` verifies. It is written last,
    so that a new receipt never accompanies an old report.
    """
    if rehearsal.verdict == receipt.FAILED:
        _revoke_receipt(directory / RECEIPT_FILE, rehearsal.digest)
    fields = receipt.build_receipt(
        *(rehearsal.case, rehearsal.digest, rehearsal.tally, rehearsal.total, rehearsal.cells, rehearsal.stopped),
        faults=rehearsal.fault_names,
        backend=rehearsal.backend,
        schedules=rehearsal.schedules,
        pairs=rehearsal.pairs,
        determinism=rehearsal.again,
    )

    recordings: list[Recording] = []  # Rerun each failure to record its timeline, while time remains.
    with suppress(Halted), allow_interruption():
        for failing in rehearsal.tally.failures[:MAX_TRACED_FAILURES] if rehearsal.backend == "sim" else ():
            recordings.append(single_run.run_recorded(failing.shortest_run.case)[1])
    lines = rehearsal_lines(rehearsal, build_decision(rehearsal, baseline), details=True)
    lines += ["", *step_lines(rehearsal, baseline.plan.steps)]
    write_atomically(directory / "report.txt", "\n".join(map(escape_log_line, lines)) + "\n")
    write_atomically(directory / "report.html", render(rehearsal_page(rehearsal, baseline, recordings, origin)))
    write_atomically(directory / RECEIPT_FILE, json_data.dump(fields) + "\n")
    print_message(f"receipt and reports written to {directory}")


def _revoke_receipt(path: Path, digest: str) -> None:
    """Delete the receipt ``path`` if it is for the failed plan ``digest``.

    It would otherwise keep approving that plan if the new receipt cannot be written.
    """
    if not path.is_file():
        return
    with suppress(OSError, BadInput):
        old_receipt = receipt.load(preview_text(read_bounded(path, limits.RECEIPT)), str(path))
        if old_receipt.digest == digest:
            path.unlink()
