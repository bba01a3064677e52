"""Build the HTML report of a rehearsal, in the order in which a change board reads it.

The decision fills the first screen. The evidence follows: the cluster's identity, the stalls and the exempt runs with
their replay commands, a grid of all results, the measurements, the plan, the details of the test and the timelines.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from harness import __version__
from harness.cluster import DATABASES, ClusterView
from harness.cluster.preflight import WARN
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.running_releases import describe_modeled_release
from harness.cluster.runs.recording import Recording
from harness.procedures.plan import ClusterFingerprint, Plan
from harness.procedures.steps import Backup, RunCommand, Step
from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.case import PlannedFault
from harness.rehearsal.durations import MANUAL_DURATION
from harness.rehearsal.faults.catalogue import COMMAND_FAULTS, FAULTS, MISCONFIGURATIONS, SELECTABLE_FAULTS, NamedFault
from harness.rehearsal.rollback_trial import RollbackOutcome, RollbackTrial
from harness.rehearsal.single_run import RETRY_DELAY, RunSummary
from harness.rehearsal.statistics import WORST_FIRST, CellResults, WorstValue
from harness.rehearsal.verdict import FAILING_VERDICTS, Verdict
from harness.report.page import DisplayedRecording, Page, ReportRun, Table
from harness.report.page.document import Grid, GridCell, GridRow, PageSection
from harness.report.plan_impact import format_workload_impact
from harness.report.plan_text import format_ranges, format_tolerance
from harness.report.rehearsal.baseline import Baseline
from harness.report.rehearsal.decision import build_decision, describe_rollback
from harness.report.rehearsal.exposure import exposure_facts
from harness.report.rehearsal.lab import UNCOPIED_LABEL, UNKNOWN_ORIGIN, LabOrigin, describe_uncopied
from harness.report.rehearsal.stalls import (
    ENDED_BY_RERUN,
    STALL_EFFECT,
    StallRow,
    describe_step,
    format_stall,
    list_stall_rows,
    name_faults,
)
from harness.report.rehearsal.text import (
    METRIC_NAMES,
    describe_coverage,
    failure_replay_command,
    find_worst_failure,
    group_by_fault_type,
    name_verdicts,
    replay_command,
    stall_replay_command,
    step_rows,
)
from harness.report.rollback_text import OUTCOME_NAMES, describe_lasting_effects
from harness.report.status_text import describe_checks
from harness.report.switch_text import format_switch_facts
from harness.report.wording import format_violation
from harness.util.durations import format_clock_with_hours, format_seconds
from harness.util.files import display_name
from harness.util.phrases import count_noun
from harness.util.quoting import clean

_UNKNOWN = "unknown"

_LONG_STALL_SECONDS = 10
_VERY_LONG_STALL_SECONDS = 60
_MAX_SHOWN_SECONDS = 999
"""The longest stall whose digits fit in a cell. A longer stall is shown in minutes."""

_DONE = GridCell("done", "2", "done, with the longest write stall in seconds")
_LONG_STALL = GridCell("long-stall", "25", f"done, stall of {_LONG_STALL_SECONDS} s or more")
_VERY_LONG_STALL = GridCell("very-long-stall", "90", f"done, stall of {_VERY_LONG_STALL_SECONDS} s or more")
_OTHER_OUTCOMES = {
    Verdict.UNSAFE: GridCell("unsafe", "✕", "failed: unsafe"),
    Verdict.STUCK: GridCell("stuck", "S", "failed: stuck"),
    Verdict.RISK: GridCell("added-risk", "!", "added risk: needs a repair only because of the change"),
    Verdict.LAID: GridCell("exempt", "E", "exempt: the fault alone breaks the cluster"),
    Verdict.REFUSED: GridCell("refused", "R", "refused: stopped safely"),
    Verdict.VOID: GridCell("no-effect", "–", "the fault had no effect"),
}
_NOT_TRIED = GridCell("not-tried", "?", "not tried")
_NOT_APPLICABLE = GridCell("not-applicable", "", "does not apply to the step")

_OUTCOME_MEANINGS = {
    Verdict.DONE: "The change finished, and the cluster is healthy.",
    Verdict.REFUSED: "The procedure stopped safely and gave a reason. The change did not finish.",
    Verdict.VOID: "The fault changed nothing, so the run provides no evidence.",
    Verdict.RISK: "The fault did more damage than without the change, and the procedure cannot avoid that.",
    Verdict.LAID: "The fault broke the cluster, as it does without the procedure. The run neither passed nor failed.",
    Verdict.STUCK: "The run failed, because it left an unhealthy cluster or unfinished work, or stalled too long.",
    Verdict.UNSAFE: "The run failed, because it violated a safety property, for example by losing data or quorum.",
}
_ROLE_NAMES = {
    "leaver": "the old node",
    "newcomer": "the new node",
    "first": "the first node in NODE_IPS",
    "nb-leader": "the nb leader",
    "sb-leader": "the sb leader",
    "nb-follower": "an nb follower",
    "sb-follower": "an sb follower",
}

_HEADINGS = ("step", "title", "lab time", "fault tolerance", "fault types tried")
_LEGEND = (
    '"Lab time" is minutes and seconds in the simulated run without faults. "Fault tolerance" is the forecast number '
    "of server failures that nb/sb can survive (worst case > at the end of the step). The forecast is cautious, "
    "so it can be lower than in the simulated run, which determines the exposure below."
)

_LATER_CHANGES = "This report does not cover later changes to the cluster. Run ovnswap check just before the change."
_EXPOSURE_LABELS = {"cost": "cost of a failure", "members": "how to avoid the exposure"}


def rehearsal_page(
    rehearsal: Rehearsal, baseline: Baseline, recordings: Sequence[Recording], origin: LabOrigin = UNKNOWN_ORIGIN
) -> Page:
    """Return the HTML report of the rehearsal result ``rehearsal``.

    Args:
        recordings: The timelines of the first failures.
        origin: The collection time and the assumptions of the input files.
    """
    plan, view, fault_free = baseline.plan, baseline.view, baseline.run
    decision = build_decision(rehearsal, baseline)
    # The timeline of a successful recovery also shows an outage, so only the verdict decides whether it failed.
    heading = fault_free.outcome, "wrong" if fault_free.has_failed else "good"
    replay = replay_command(rehearsal.case, rehearsal.options)
    shown = DisplayedRecording(baseline.recording, "simulated", replay, heading)
    runs = [*_failure_runs(rehearsal, recordings), ReportRun("Baseline run without faults", (shown,))]
    other_failures = _other_failures_table(rehearsal, len(recordings))
    worst = find_worst_failure(rehearsal)
    return Page(
        title=f"Rehearsal: {rehearsal.case.request.subject}, {rehearsal.case.request.procedure} procedure",
        verdict=rehearsal.verdict,
        summary=decision.summary,
        decision=decision,
        replay=() if worst is None else (failure_replay_command(rehearsal, worst.shortest_run),),
        facts=(*_cluster_facts(rehearsal, view, origin), *_release_facts(rehearsal, origin)),
        tables=(other_failures,) if other_failures.rows else (),
        runs=tuple(runs),
        backend=rehearsal.backend,
        grid=build_grid(rehearsal, plan.steps, fails_without_faults=fault_free.has_failed),
        highlights=tuple(_build_summary_sections(rehearsal)),
        sections=(
            _build_results_section(rehearsal, fault_free),
            _build_plan_section(rehearsal, baseline),
            _build_rollback_section(rehearsal, baseline),
            _build_risks_section(rehearsal, plan),
            _build_faults_section(rehearsal),
        ),
    )


def _cluster_facts(rehearsal: Rehearsal, view: ClusterView, origin: LabOrigin) -> Iterator[tuple[str, str]]:
    """Yield the facts that identify the rehearsed cluster and plan. ``view`` shows the lab."""
    spec, files = rehearsal.case.spec, rehearsal.options.cluster_files
    if files:
        yield "cluster", clean(f"a copy of the cluster in {', '.join(map(display_name, files))}")
        yield "collected", _UNKNOWN if origin.collected_at is None else _format_date(origin.collected_at)
    else:
        cluster = "an example cluster with the settings in ovnswap.toml" if origin.is_stated else "an example cluster"
        yield "cluster", f"{cluster} (pass a cluster file to rehearse on a copy of your cluster)"
    yield "rehearsed", _format_date(datetime.now(UTC))
    yield "plan digest", rehearsal.digest
    # A lab invents the IDs that its input lacks. They must not be presented as those of the real cluster.
    cluster_ids = ClusterFingerprint.from_view(view).clusters if spec.files else dict(spec.clusters)
    for database in DATABASES if files else ():
        yield f"{database} cluster ID", cluster_ids.get(database.value, _UNKNOWN)
    members = list(zip(spec.node_names(), spec.addresses(), strict=True))[: spec.members]
    yield "members before the change", clean(", ".join(f"{name} ({address})" for name, address in members))
    problems = [f"{node} is down" for node in spec.down] + [f"{fault} on {node}" for fault, node in spec.begin]
    if problems:
        yield "problems before the change", clean(", ".join(problems))
    if uncopied := describe_uncopied(spec):
        yield UNCOPIED_LABEL, "; ".join(uncopied)


def _release_facts(rehearsal: Rehearsal, origin: LabOrigin) -> Iterator[tuple[str, str]]:
    """Yield the tested releases, and the values that had to be assumed, which may include some of them."""
    versions = rehearsal.case.spec.versions
    yield "Kubernetes", ".".join(map(str, versions.kubernetes))
    yield "Kube-OVN", clean(describe_modeled_release(versions.kube_ovn))
    yield "OVS", clean(versions.ovs) if rehearsal.backend == "sim" else "as installed on the test machine"
    yield "ovnswap", __version__
    if origin.assumptions:
        yield "assumed (not in the input)", clean("; ".join(origin.assumptions))


def _format_date(moment: datetime) -> str:
    return f"{moment.astimezone(UTC):%Y-%m-%d %H:%M} UTC"


def _failure_runs(rehearsal: Rehearsal, recordings: Sequence[Recording]) -> Iterator[ReportRun]:
    for group, recording in zip(rehearsal.tally.failures, recordings, strict=False):
        fault_counts = ", ".join(f"{name} {count}" for name, count in group.fault_counts.most_common())
        times = "once" if group.count == 1 else f"{group.count} times"
        replay = failure_replay_command(rehearsal, group.shortest_run)
        yield ReportRun(
            f"{group.shortest_run.outcome}: {format_violation(group.shortest_run.reasons[0])}",
            (DisplayedRecording(recording, rehearsal.where, replay),),
            f"{times} ({fault_counts})" + (f"; OVS bug: {group.ovs_bug}" if group.ovs_bug else ""),
        )


def _other_failures_table(rehearsal: Rehearsal, recorded_count: int) -> Table:
    """Return a table of the failures after the first ``recorded_count``, which are the ones with a timeline."""
    rows = tuple(
        (failure.shortest_run.outcome, str(failure.count), clean(failure.example))
        for failure in rehearsal.tally.failures[recorded_count:]
    )
    return Table("Failures without a timeline", ("outcome", "runs", "description"), rows, frozenset(range(len(rows))))


def _build_summary_sections(rehearsal: Rehearsal) -> Iterator[PageSection]:
    """Yield the section with the worst stalls, and the one with the exempt runs if there are any."""
    yield _build_stalls_section(rehearsal)
    if rehearsal.tally.exempt_runs:
        yield _build_exempt_section(rehearsal)


def _build_stalls_section(rehearsal: Rehearsal) -> PageSection:
    rows = list_stall_rows(rehearsal)
    note = f"{STALL_EFFECT.capitalize()}. These times are from the lab, and real pods can take longer to restart."
    if rehearsal.tally.exempt_runs:
        note += " They do not count the exempt runs below."
    if rehearsal.backend != "sim":
        note += " The times without a fault and without a change in progress are simulated."
    headings = ("case", "longest wait", "same fault without the change", "fault", "injected at")
    table = Table("", headings, tuple(_format_cells(rehearsal, row) for row in rows), note=note)
    commands = tuple(
        (f"Replay command for {name_faults(row.stall)}", stall_replay_command(rehearsal, row.stall.case))
        for row in rows
        if row.stall.case.planned_faults
    )
    return PageSection("How long new pods may wait for a network", tables=(table,), commands=commands)


def _format_cells(rehearsal: Rehearsal, row: StallRow) -> tuple[str, ...]:
    wait = format_stall(row.stall)
    if row.stall.needs_repair:
        wait += f" (the lab ended it after {row.stall.seconds:,.0f} s)"
    elif row.stall.needs_rerun:
        wait += f" ({ENDED_BY_RERUN})"
    idle = "-" if row.idle is None else format_stall(row.idle)
    planned_faults = row.stall.case.planned_faults
    faults = "; ".join(map(_describe_planned_fault, planned_faults))
    steps = "; ".join(describe_step(rehearsal, fault) for fault in planned_faults)
    return row.condition, wait, idle, faults or "-", steps or "-"


def _build_exempt_section(rehearsal: Rehearsal) -> PageSection:
    rows, commands = [], []
    for number, failure in enumerate(rehearsal.tally.attributed_failures, start=1):
        names = dict.fromkeys(name for key in failure.fault_counts for name in key.split(", "))
        faults = "; ".join(f"{name} ({_describe_fault(name)})" for name in names)
        damage = format_violation(failure.shortest_run.reasons[1])  # The first reason is the exemption.
        rows.append((str(failure.count), faults, damage, clean(failure.attribution_reason)))
        command = replay_command(failure.shortest_run.case, rehearsal.options, rehearsal.backend)
        commands.append((f"Replay the example in row {number}", command))
    note = "The plan does not protect against these faults. The waits above leave out these runs."
    table = Table("", ("runs", "faults", "example of the damage", "why they are exempt"), tuple(rows), note=note)
    return PageSection("Exempt runs", tables=(table,), commands=tuple(commands), folds_commands=True)


def build_grid(rehearsal: Rehearsal, steps: Sequence[Step], *, fails_without_faults: bool = False) -> Grid:
    """Return the grid for the plan ``steps``. Default fault types that were not selected appear as not tried."""
    faults = [fault for name, fault in SELECTABLE_FAULTS.items() if name in FAULTS or name in rehearsal.fault_names]
    on_nodes = [fault for fault in faults if fault.faults]
    others = [fault for fault in faults if not fault.faults]
    rows = tuple(_build_row(rehearsal, number, step, on_nodes + others) for number, step in enumerate(steps, start=1))
    groups = (
        ("faults on a node", tuple(fault.name for fault in on_nodes)),
        ("operator faults and interference", tuple(fault.name for fault in others)),
    )
    legend = [_OTHER_OUTCOMES[verdict] for verdict in WORST_FIRST if verdict not in (Verdict.DONE, Verdict.VOID)]
    legend += [_DONE, _LONG_STALL, _VERY_LONG_STALL, _OTHER_OUTCOMES[Verdict.VOID], _NOT_TRIED]
    if any(_NOT_APPLICABLE in row.cells for row in rows):
        legend.append(_NOT_APPLICABLE)
    note = _describe_grid(rehearsal)
    if fails_without_faults:
        note += " The plan fails even without faults, so a failure in a cell may not be due to its fault."
    return Grid(groups, rows, tuple(legend), note)


def _describe_grid(rehearsal: Rehearsal) -> str:
    note = "Each cell shows the worst of its runs."
    if rehearsal.tally.runs < rehearsal.total:
        note += f" The grid covers {rehearsal.tally.runs:,} of {rehearsal.total:,} runs, and the others can be worse."
    if rehearsal.pairs:
        note += " Each run has two faults and counts in the cells of both, even if only one caused its result."
    if rehearsal.backend != "sim":
        note += " The timing of real servers varies, so a replay can have a different result."
    return note


def _build_row(rehearsal: Rehearsal, number: int, step: Step, faults: Sequence[NamedFault]) -> GridRow:
    cells, ranked = [], []
    for fault in faults:
        results = rehearsal.tally.by_cell.get((number, fault.name))
        if results is not None:
            cells.append(_build_cell(rehearsal, results))
            ranked.append((results.worst.rank, cells[-1]))
        elif (fault in COMMAND_FAULTS and not isinstance(step, RunCommand)) or (
            fault in MISCONFIGURATIONS and number > 1
        ):
            cells.append(_NOT_APPLICABLE)
        else:
            cells.append(_NOT_TRIED)
    worst = min(ranked, key=lambda entry: entry[0])[1] if ranked else None
    return GridRow(number, clean(step.title), tuple(cells), worst)


def _build_cell(rehearsal: Rehearsal, results: CellResults) -> GridCell:
    worst = results.worst
    result = worst.verdict.label
    details = [f"Fault: {_describe_planned_fault(fault)}" for fault in worst.case.planned_faults]
    if worst.verdict is not Verdict.VOID:
        result += f", write stall {format_seconds(worst.stall)}"
        if worst.reason:
            details.append(f"Reason: {format_violation(str(worst.reason))}")
    if results.verdicts.total() > 1:
        details.append(_describe_runs(results))
    symbol = _mark_stall(worst.stall) if worst.verdict is Verdict.DONE else _OTHER_OUTCOMES[worst.verdict]
    if worst.verdict in FAILING_VERDICTS:
        replay = failure_replay_command(rehearsal, worst, rehearsal.backend)
    else:
        replay = replay_command(worst.case, rehearsal.options, rehearsal.backend)
    return replace(symbol, result=result, details=tuple(details), replay=replay)


def _describe_runs(results: CellResults) -> str:
    verdicts = results.verdicts
    counts = ", ".join(f"{verdicts[verdict]:,} {verdict.label}" for verdict in WORST_FIRST if verdicts[verdict])
    text = f"Worst of {count_noun(verdicts.total(), 'run')}: {counts}."
    if results.longest_stall > results.worst.stall:
        text += f" The longest write stall among them is {format_seconds(results.longest_stall)}."
    return text


def _mark_stall(stall: float) -> GridCell:
    """Return the style and the mark of a run that finished the change with a write stall of ``stall`` seconds."""
    seconds = round(stall)
    if seconds > _MAX_SHOWN_SECONDS:
        return replace(_VERY_LONG_STALL, mark=f"{seconds / 60:.0f}m")
    if seconds >= _VERY_LONG_STALL_SECONDS:
        return replace(_VERY_LONG_STALL, mark=str(seconds))
    return replace(_LONG_STALL if seconds >= _LONG_STALL_SECONDS else _DONE, mark=str(seconds))


def _build_results_section(rehearsal: Rehearsal, fault_free: RunSummary) -> PageSection:
    """Return the section that compares the fault-free run with the worst cases, and counts the runs by outcome."""
    tally = rehearsal.tally
    baseline = {"stall": max(fault_free.stalls), "tolerance 0": fault_free.at_zero, "no quorum": fault_free.without}
    rows = tuple(
        (METRIC_NAMES[metric], format_seconds(seconds), *_worst_case_cells(tally.worst.get(metric)))
        for metric, seconds in baseline.items()
    )
    worst_heading = "worst case with two faults" if rehearsal.pairs else "worst case with one fault"
    headings = ("measurement", "without faults", worst_heading, "fault in the worst case")
    source = "All times are simulated."
    if rehearsal.backend != "sim":
        source = "The times without faults are simulated. The worst cases were measured on real database servers."
    note = (
        f"{source} Each worst case is the longest time in the runs below. It depends on how long the fault lasts, "
        f"and on the simulated operator, who waits {RETRY_DELAY:.0f} s before each retry."
    )
    if "node-loss" in rehearsal.fault_names:
        note += " The lab restores a lost node before the second attempt, so a real outage can last longer."
    if rehearsal.exposure is not None and rehearsal.exposure.is_permanent:
        note += " Fault tolerance does not return after this change, so that time is counted until each run ends."
    if tally.exempt_runs:
        note += f" The worst cases leave out {count_noun(tally.exempt_runs, 'exempt run')}."
    tables = Table("Effect on the databases", headings, rows, note=note), _runs_table(rehearsal)
    return PageSection("Results", points=(_describe_fault_free_run(fault_free),), tables=tables)


def _describe_fault_free_run(run: RunSummary) -> str:
    if run.verdict is Verdict.DONE:
        return "Without faults, the change finished and left a healthy cluster."
    reason = f": {format_violation(run.reasons[0])}" if run.reasons else "."
    return f"Even without faults, the outcome was {run.outcome}{reason}"


def _worst_case_cells(worst: WorstValue | None) -> tuple[str, str]:
    """Return the worst value of a metric, and the faults of the run that had it."""
    if worst is None:
        return "not measured", "-"
    faults = "; ".join(map(_describe_planned_fault, worst.case.planned_faults))
    return format_seconds(worst.seconds), faults if faults and worst.seconds else "-"


def _describe_planned_fault(fault: PlannedFault) -> str:
    target = f" on {_ROLE_NAMES.get(fault.node, fault.node)}" if fault.node else ""
    return clean(f"{fault.fault_name}{target} at step {fault.step} ({_describe_fault(fault.fault_name)})")


def _describe_fault(name: str) -> str:
    return SELECTABLE_FAULTS[name].description if name in SELECTABLE_FAULTS else "no fault"


def _runs_table(rehearsal: Rehearsal) -> Table:
    tally = rehearsal.tally
    outcomes = [verdict for verdict in Verdict if tally.verdicts[verdict]]
    names = name_verdicts(tally)
    rows = [(names[outcome], f"{tally.verdicts[outcome]:,}", _OUTCOME_MEANINGS[outcome]) for outcome in outcomes]
    total = f"The full rehearsal of the selected fault types has {count_noun(rehearsal.total, 'run')}."
    if rehearsal.stopped:
        total += f" This one stopped early ({clean(rehearsal.stopped)})."
    rows.append(("total", f"{tally.runs:,}", total))
    failed = frozenset(index for index, outcome in enumerate(outcomes) if outcome in (Verdict.STUCK, Verdict.UNSAFE))
    return Table("Runs with faults", ("outcome", "runs", "meaning"), tuple(rows), failed)


def _build_faults_section(rehearsal: Rehearsal) -> PageSection:
    """Return the section that explains each fault type, gives its outcomes, and shows how to repeat the rehearsal."""
    case = rehearsal.case
    facts = (
        ("environment", clean(rehearsal.where)),
        ("coverage", describe_coverage(rehearsal.tally, rehearsal.cells)),
        ("seed", "none (default schedule)" if case.seed is None else str(case.seed)),
    )
    table = _faults_table(rehearsal)
    command = rehearsal.options.command_line or replay_command(case, rehearsal.options)
    return PageSection("Test details", facts=facts, tables=(table,) if table.rows else (), replay=command)


def _faults_table(rehearsal: Rehearsal) -> Table:
    counts_by_fault, stalls = group_by_fault_type(rehearsal.tally)
    outcomes = [verdict for verdict in Verdict if rehearsal.tally.verdicts[verdict]]
    rows, bad = list[tuple[str, ...]](), set[int]()
    for name in sorted(counts_by_fault):
        counts = counts_by_fault[name]
        if counts[Verdict.UNSAFE] or counts[Verdict.STUCK]:
            bad.add(len(rows))
        cells = (str(counts[outcome] or "-") for outcome in outcomes)
        rows.append((name, _describe_fault(name), *cells, *map(format_seconds, stalls[name])))
    names = (name_verdicts(rehearsal.tally)[outcome] for outcome in outcomes)
    headings = ("fault", "what happens", *names, "longest nb stall", "longest sb stall")
    notes = ["Each run is counted in the rows of both its faults."] if rehearsal.pairs else []
    if rehearsal.tally.exempt_runs:
        notes.append("The stalls in this table include the exempt runs.")
    return Table("Outcomes by fault type", headings, tuple(rows), frozenset(bad), " ".join(notes))


def _build_plan_section(rehearsal: Rehearsal, baseline: Baseline) -> PageSection:
    """Return the section that lists the steps."""
    plan, view, seconds = baseline.plan, baseline.view, baseline.step_seconds
    rows = list[tuple[str, ...]]()
    for index, (forecast, cells) in enumerate(zip(plan.forecast(view), step_rows(rehearsal, plan.steps), strict=True)):
        number, tried, title = cells
        takes = format_clock_with_hours(seconds[index + 1]) if index + 1 in seconds else "-"
        if forecast.step.manual:
            takes = MANUAL_DURATION
        rows.append((number, title, takes, format_tolerance(forecast), tried))
    table = Table("Steps of the plan", _HEADINGS, tuple(rows), note=_LEGEND)
    points = [f"The plan has {count_noun(len(plan.steps), 'step')}."]
    # Other procedures may restart the clients in ways whose impact has not been measured.
    if plan.author == ProcedureName.GUARDED:
        # The lab may have fewer nodes than the real cluster, so do not give their number.
        points += format_workload_impact(plan, view, counts_nodes=False)
    commands = _build_commands_table(plan)
    return PageSection(
        "Plan", points=tuple(map(clean, points)), tables=(table, commands) if commands.rows else (table,)
    )


def _build_commands_table(plan: Plan) -> Table:
    """Return the team's own commands with their arguments, which a reviewer must check because no lab runs them."""
    rows = tuple(
        (str(number), clean(step.title), clean(step.command_line), _describe_command_options(step))
        for number, step in enumerate(plan.steps, 1)
        if isinstance(step, RunCommand)
    )
    note = "The rehearsal did not execute these programs. They run on the operator's machine, without a shell."
    return Table("Commands of the procedure", ("step", "title", "command", "options"), rows, note=note)


def _describe_command_options(step: RunCommand) -> str:
    options = [f"timeout {step.timeout:g} s"]
    if step.until_success:
        options.append("repeated until it succeeds")
    if step.cleanup:
        options.append("also runs after an abort")
    if not step.use_run_cluster:
        options.append("uses the operator's current context")
    return ", ".join(options)


def _build_rollback_section(rehearsal: Rehearsal, baseline: Baseline) -> PageSection:
    """Return the section that explains how to stop or undo the change."""
    plan, trials = baseline.plan, baseline.rollback.trials
    rows = enumerate(plan.forecast(baseline.view), start=1)
    unsafe = [number for number, row in rows if not row.is_safe_point or min(row.after.values()) < 0]
    exceptions = f" except {format_ranges(unsafe)}" if unsafe else ""
    stop = f"The change can be stopped after any step{exceptions}."
    if baseline.run.has_failed:
        stop = "The plan fails even without faults, so stopping it may not be safe. A rollback requires quorum."
    points = [
        stop,
        " ".join(describe_rollback(rehearsal, baseline)),
        *describe_lasting_effects(plan, baseline.rollback),
    ]
    if not any(isinstance(step, Backup) for step in plan.steps):
        points.append("The plan has no backup step. Run `ovnswap backup` before the change.")
    points += [
        "`ovnswap abort` and `ovnswap resume` require an unfinished run that was started with `ovnswap apply`.",
        "An exported script or runbook states its own rollback for each step.",
    ]
    tables = (_build_trials_table(plan, trials),) if trials else ()
    return PageSection("Rollback", points=tuple(map(clean, points)), tables=tables)


def _build_trials_table(plan: Plan, trials: Sequence[RollbackTrial]) -> Table:
    rows = []
    for trial in trials:
        result, times = OUTCOME_NAMES[trial.outcome], ("-", "-")
        if trial.outcome is RollbackOutcome.RESTORED:
            times = format_clock_with_hours(trial.seconds), format_seconds(trial.longest_stall)
        if trial.has_continued:
            result = f"continued the change first, then {result}"
        if trial.reason:
            result += f": {trial.reason}"
        title = plan.steps[trial.number - 1].title
        rows.append((str(trial.number), clean(title), trial.phase.title, clean(result), *times))
    headings = ("after step", "title", "phase", "the rollback", "lab time", "longest write stall")
    bad = frozenset(index for index, trial in enumerate(trials) if not trial.has_passed)
    note = (
        "Each row is a simulated run that was killed after that step, and then rolled back without a fault. "
        "A rollback from the other steps, or with a fault, was not simulated."
    )
    return Table("Simulated rollbacks", headings, tuple(rows), bad, note)


def _build_risks_section(rehearsal: Rehearsal, plan: Plan) -> PageSection:
    """Return the section with the details of the exposure, and the plan's own warnings and notes."""
    risks = (*_measured_risks(rehearsal), *_plan_risks(plan), ("later changes", _LATER_CHANGES))
    table = Table("", ("subject", "description"), tuple((label, clean(text)) for label, text in risks))
    return PageSection("Exposure and notes", tables=(table,))


def _measured_risks(rehearsal: Rehearsal) -> Iterator[tuple[str, str]]:
    tally = rehearsal.tally
    for label, text in exposure_facts(rehearsal.exposure, tally.exposure_cost):
        yield _EXPOSURE_LABELS.get(label, label), f"{text[0].upper()}{text[1:]}."
    for label, text in format_switch_facts(rehearsal.switch_restarts, tally.skipped_handovers):
        yield label, f"{text}."


def _plan_risks(plan: Plan) -> Iterator[tuple[str, str]]:
    for verdict, message, _ in describe_checks(plan.checks):
        if verdict == WARN:
            yield "preflight warning", message
    for note in plan.notes:
        yield "note on the plan", note
