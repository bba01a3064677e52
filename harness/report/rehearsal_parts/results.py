"""Build the sections of a rehearsal's HTML report that show its measurements and the outcomes of its runs."""

from __future__ import annotations

from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.case import PlannedFault
from harness.rehearsal.faults.catalogue import SELECTABLE_FAULTS
from harness.rehearsal.single_run import RETRY_DELAY, RunSummary
from harness.rehearsal.statistics import WorstValue
from harness.rehearsal.verdict import Verdict
from harness.report.page import Table
from harness.report.page.document import PageSection
from harness.report.rehearsal_text import (
    METRIC_NAMES,
    VERDICT_NAMES,
    describe_coverage,
    group_by_fault_type,
    replay_command,
)
from harness.report.wording import format_violation
from harness.util.durations import format_seconds
from harness.util.phrases import count_noun
from harness.util.quoting import clean

OUTCOME_NAMES = VERDICT_NAMES | {Verdict.LAID: "exempt"}
_OUTCOME_MEANINGS = {
    Verdict.DONE: "The change finished, and the cluster is healthy.",
    Verdict.REFUSED: "The procedure stopped safely and gave a reason. The change did not finish.",
    Verdict.VOID: "The fault changed nothing, so the run provides no evidence.",
    Verdict.LAID: "The fault broke the cluster, as it does without the procedure. The run neither passed nor failed.",
    Verdict.STUCK: "The run failed, because the cluster is not healthy at the end or work was left undone.",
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


def build_results_section(rehearsal: Rehearsal, fault_free: RunSummary) -> PageSection:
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
    return f"Even without faults, the run ended {OUTCOME_NAMES[run.verdict]}{reason}"


def _worst_case_cells(worst: WorstValue | None) -> tuple[str, str]:
    """Return the worst value of a metric, and the faults of the run that had it."""
    if worst is None:
        return "not measured", "-"
    faults = "; ".join(map(describe_planned_fault, worst.case.planned_faults))
    return format_seconds(worst.seconds), faults if faults and worst.seconds else "-"


def describe_planned_fault(fault: PlannedFault) -> str:
    target = f" on {_ROLE_NAMES.get(fault.node, fault.node)}" if fault.node else ""
    return clean(f"{fault.fault_name}{target} at step {fault.step} ({describe_fault(fault.fault_name)})")


def describe_fault(name: str) -> str:
    return SELECTABLE_FAULTS[name].description if name in SELECTABLE_FAULTS else "no fault"


def _runs_table(rehearsal: Rehearsal) -> Table:
    tally = rehearsal.tally
    outcomes = [verdict for verdict in Verdict if tally.verdicts[verdict]]
    rows = [
        (OUTCOME_NAMES[outcome], f"{tally.verdicts[outcome]:,}", _OUTCOME_MEANINGS[outcome]) for outcome in outcomes
    ]
    total = f"The full rehearsal of the selected fault types has {count_noun(rehearsal.total, 'run')}."
    if rehearsal.stopped:
        total += f" This one stopped early ({clean(rehearsal.stopped)})."
    rows.append(("total", f"{tally.runs:,}", total))
    failed = frozenset(index for index, outcome in enumerate(outcomes) if outcome in (Verdict.STUCK, Verdict.UNSAFE))
    return Table("Runs with faults", ("outcome", "runs", "meaning"), tuple(rows), failed)


def build_faults_section(rehearsal: Rehearsal) -> PageSection:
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
        rows.append((name, describe_fault(name), *cells, *map(format_seconds, stalls[name])))
    names = (OUTCOME_NAMES[outcome] for outcome in outcomes)
    headings = ("fault", "what happens", *names, "longest nb stall", "longest sb stall")
    notes = ["Each run is counted in the rows of both its faults."] if rehearsal.pairs else []
    if rehearsal.tally.exempt_runs:
        notes.append("The stalls in this table include the exempt runs.")
    return Table("Outcomes by fault type", headings, tuple(rows), frozenset(bad), " ".join(notes))
