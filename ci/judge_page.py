"""Rehearse the documented and guarded procedures with every single fault (``make judge-page``).

The script stores the metrics and failure modes in scenarios/judged.json. It then updates the table in
docs/explanation/evidence.md.

The arguments are RUNS, the maximum number of faults per procedure (0 for all); JOBS (0 for one per CPU); and the
cluster sizes (3 or 5, both by default). Without arguments, it only regenerates the table from the stored results.
"""

import json
import os
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from itertools import chain, islice
from pathlib import Path
from typing import Any

from ci.pinned import parse_versions
from harness.cluster import Versions
from harness.cluster.spec import TODAY, ClusterSpec
from harness.procedures.request import PlanRequest
from harness.rehearsal import single_run, worker_pool
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case, PlannedFault
from harness.rehearsal.control_run import Controls
from harness.rehearsal.faults.catalogue import FAULTS
from harness.rehearsal.search import shrink
from harness.rehearsal.search.single_faults import find_injection_points, pseudorandom_order, single_faults
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import FailureGroup, RehearsalTally, fault_step_combinations
from harness.rehearsal.verdict import VERDICTS_OF_FAULT
from harness.report.rehearsal.text import replay_command
from harness.util.quoting import clean

ROOT = Path(__file__).parents[1]
RESULTS_FILE = ROOT / "scenarios" / "judged.json"
EVIDENCE_PAGE = ROOT / "docs" / "explanation" / "evidence.md"
PACE = 15.0
SIZES = 3, 5
NAME = "kube-ovn-control-plane"
MAX_MINIMIZED_FAILURES, SHRINK_RUNS = 6, 12
STORED_RUNS = 3
"""The number of runs per procedure whose results are stored individually, so that a test can repeat them."""

README_HEAD = "| Procedure | Nodes | Write stall without faults (s) |"
STALL_HEAD = "Longest stall in a survived run (s)"
"""The heading of the last column. The column is added once a stored row has a value for it."""


def build_cases(versions: Versions = TODAY) -> list[Case]:
    """Return a case for each procedure on 3 and 5 nodes. The size includes the node that is added or removed."""
    cases = []
    for nodes in SIZES:
        full_size = ClusterSpec(members=nodes, spares=1, versions=versions)
        smaller = ClusterSpec(members=nodes - 1, spares=1, versions=versions)
        last, spare = f"{NAME}{nodes}", f"{NAME}{nodes + 1}"
        cases += [Case(PlanRequest(name, "remove", last), full_size, pace=PACE) for name in ("documented", "guarded")]
        cases += [Case(PlanRequest(name, "add", last), smaller, pace=PACE) for name in ("documented", "guarded")]
        cases += [
            Case(PlanRequest(name, "replace", last, spare), full_size, pace=PACE) for name in ("documented", "guarded")
        ]
    return cases


@dataclass(slots=True)
class ProcedureMeasurement:
    """A procedure with all its single-fault cases (``plans``), the subset that is run (``tried``), and the results."""

    case: Case
    plans: list[Case]
    tried: list[Case]
    tally: RehearsalTally = field(default_factory=RehearsalTally)
    longest_stall: RunSummary | None = None
    """The run with the longest write stall, among those that count as survived."""

    def add(self, summary: RunSummary) -> None:
        self.tally.add(summary)
        if summary.has_failed or summary.verdict in (Verdict.VOID, *VERDICTS_OF_FAULT):
            return
        if self.longest_stall is None or max(summary.stalls) > max(self.longest_stall.stalls):
            self.longest_stall = summary


def measure_procedures(size: int, max_runs: int, jobs: int) -> None:
    """Rehearse all procedures on clusters of ``size`` nodes, and store the results."""
    procedures = []
    for case in (candidate for candidate in build_cases() if identify_case(candidate)["nodes"] == size):
        plans = pseudorandom_order(list(single_faults(case, find_injection_points(case), tuple(FAULTS.values()))))
        procedures.append(ProcedureMeasurement(case, plans, plans[: max_runs or None]))
    run_cases(procedures, jobs)
    minimize_failures(procedures, jobs)
    for measurement in procedures:
        sample = f"a sample of {measurement.tally.runs}" if measurement.tally.runs < len(measurement.plans) else ""
        row = build_row(single_run.run(measurement.case, tell=True), measurement.tally, len(measurement.plans), sample)
        row["longestSurvivedStall"] = serialize_stall(measurement.longest_stall)
        row["sample"] = {
            str(case.planned_faults[0]): summarize(single_run.run(case)) for case in measurement.tried[:STORED_RUNS]
        }
        row["defaultFaults"] = list(FAULTS)
        save_row(row)


def run_cases(procedures: Sequence[ProcedureMeasurement], jobs: int) -> None:
    """Run the cases of all procedures as one batch, so that no worker is idle between procedures."""
    started_at = last = time.monotonic()
    summaries, controls = (
        worker_pool.run(chain.from_iterable(measurement.tried for measurement in procedures), jobs),
        Controls(),
    )
    for measurement in procedures:
        for summary in islice(summaries, len(measurement.tried)):
            measurement.add(controls.judge(summary))
        request, now = measurement.case.request, time.monotonic()
        print_progress(
            f"{request.procedure} {request.verb}, {identify_case(measurement.case)['nodes']} nodes",
            [measurement],
            now - last,
        )
        last = now
    print_progress("total", procedures, last - started_at)


def print_progress(label: str, procedures: Sequence[ProcedureMeasurement], seconds: float) -> None:
    runs = sum(measurement.tally.runs for measurement in procedures)
    tried = sum(len(measurement.tally.tried) for measurement in procedures)
    possible = sum(len(fault_step_combinations(measurement.plans)) for measurement in procedures)
    covered = f"covered {tried} of {possible} combinations of step and fault"
    print(f"{label}: {runs} runs in {seconds:.0f} s ({runs / seconds:.1f} per second); {covered}", flush=True)


def minimize_failures(procedures: Sequence[ProcedureMeasurement], jobs: int) -> None:
    """Minimize the failing case for each of the most frequent failure modes."""
    started_at = time.monotonic()
    failures = [
        failure for measurement in procedures for failure in measurement.tally.failures[:MAX_MINIMIZED_FAILURES]
    ]
    minimize = partial(shrink.shrink, runs=SHRINK_RUNS)
    for failure, shrunk in zip(
        failures, worker_pool.ordered_map(minimize, [failure.shortest_run for failure in failures], jobs), strict=True
    ):
        failure.shortest_run = shrunk.summary
    print(f"minimized {len(failures)} failing cases in {time.monotonic() - started_at:.0f} s", flush=True)


def save_row(new_row: dict[str, object]) -> None:
    """Replace one procedure's row in the results file. Keep the others, because sizes may run concurrently."""
    from filelock import FileLock  # Import lazily: filelock adds work to every fork, and workers import this module.

    with FileLock(RESULTS_FILE.with_suffix(".lock")):
        data = json.loads(RESULTS_FILE.read_text(encoding="utf-8")) if RESULTS_FILE.exists() else {"rows": []}
        rows = {row_key(stored): stored for stored in data["rows"]} | {row_key(new_row): new_row}
        order = [row_key(identify_case(case)) for case in build_cases()]
        when = f"last measured on {datetime.now(UTC).date().isoformat()}, with {len(FAULTS)} fault types."
        content = {"when": when, "pace": PACE, "rows": [rows[identity] for identity in order if identity in rows]}
        RESULTS_FILE.write_text(json.dumps(content, indent=1) + "\n", encoding="utf-8")
    RESULTS_FILE.with_suffix(".lock").unlink(missing_ok=True)


def row_key(stored: Mapping[str, object]) -> tuple[object, ...]:
    return stored["procedure"], stored["verb"], stored["nodes"]


def identify_case(case: Case) -> dict[str, object]:
    request = case.request
    return {"procedure": request.procedure, "verb": request.verb, "nodes": case.spec.members + (request.verb == "add")}


def build_row(baseline: RunSummary, tally: RehearsalTally, total_cases: int, partial: str) -> dict[str, Any]:
    """Return the stored data of a procedure: its metrics, and its failure modes with their replay commands."""
    counted = tally.runs - tally.verdicts[Verdict.VOID]
    case = baseline.case
    return {
        "procedure": case.request.procedure,
        "subject": case.request.subject,
        "verb": case.request.verb,
        "nodes": case.spec.members + (case.request.verb == "add"),
        "versions": case.spec.versions.options(),
        "survived": counted - tally.failed_runs - sum(tally.verdicts[verdict] for verdict in VERDICTS_OF_FAULT),
        "addedRisk": tally.verdicts[Verdict.RISK],
        "laid": tally.verdicts[Verdict.LAID],
        "counted": counted,
        "runs": tally.runs,
        "thereAre": total_cases,
        "partial": partial,
        "undisturbed": summarize(baseline),
        "worst": {name: round(worst.seconds) for name, worst in tally.worst.items()},
        "atZeroTolerance": {"runs": tally.exposure_cost.runs, "withoutQuorum": tally.exposure_cost.quorum_losses},
        "failing": [_serialize_failure(failure) for failure in tally.failures],
        "laidWays": [
            {
                "what": clean(failure.words),
                "excuse": failure.attribution_reason,
                "runs": failure.count,
                "faults": dict(failure.fault_counts.most_common()),
            }
            for failure in tally.attributed_failures
        ],
    }


def summarize(run: RunSummary) -> dict[str, object]:
    """Return the stored form of one run: its verdict, and its durations in simulated seconds."""
    return {
        "end": run.verdict.value,
        "stall": round(max(run.stalls), 1),
        "zero": round(run.at_zero),
        "without": round(run.without),
    }


def serialize_stall(run: RunSummary | None) -> dict[str, object] | None:
    """Return the stored form of the longest stall of ``run``, with its fault and its replay command."""
    if run is None:
        return None
    return {
        "seconds": round(max(run.stalls)),
        "fault": run.case.planned_faults[0].fault_name,
        "replay": replay_command(run.case, ReplayArguments(run.case.request.subject)),
    }


def repeat_stored_runs(row: Mapping[str, Any]) -> tuple[dict[str, object], dict[str, object]]:
    """Repeat the stored runs of ``row`` on its own releases. Return its new ``undisturbed`` and ``sample`` values."""
    cases = build_cases(parse_versions(row["versions"]))
    (case,) = (case for case in cases if row_key(identify_case(case)) == row_key(row))
    sample: dict[str, object] = {
        fault: summarize(single_run.run(replace(case, planned_faults=(PlannedFault.parse(fault),))))
        for fault in row["sample"]
    }
    return summarize(single_run.run(case, tell=True)), sample


def _serialize_failure(failing: FailureGroup) -> dict[str, Any]:
    case = failing.shortest_run.case
    arguments = ReplayArguments(case.request.subject)
    return {
        "end": failing.verdict.value,
        "what": clean(failing.words),
        "runs": failing.count,
        "faults": dict(failing.fault_counts.most_common()),
        "replay": replay_command(case, arguments),
        "ovsdb": replay_command(case, arguments, "ovsdb"),
    }


def update_readme_table(text: str, data: Mapping[str, Any]) -> str:
    """Return the page ``text`` with its three-node table updated. Raise ValueError if the table is not found."""
    lines = text.splitlines(keepends=True)
    head = next((number for number, line in enumerate(lines) if line.startswith(README_HEAD)), None)
    if head is None:
        raise ValueError(f"results table not found (no line begins with {README_HEAD!r})")
    end = next(number for number in range(head, len(lines)) if not lines[number].startswith("|"))
    stored_rows = [stored for stored in data["rows"] if stored["nodes"] == 3]
    titles, rule = (line.rstrip() for line in lines[head : head + 2])
    if STALL_HEAD not in titles and any("longestSurvivedStall" in stored for stored in stored_rows):
        titles, rule = f"{titles} {STALL_HEAD} |", f"{rule}---:|"
    rows = [format_table_row(stored) for stored in stored_rows]
    if STALL_HEAD in titles:
        rows = [f"{row} {_format_stall(stored)} |" for row, stored in zip(rows, stored_rows, strict=True)]
    return "".join([*lines[:head], *(f"{line}\n" for line in (titles, rule, *rows)), *lines[end:]])


def _format_stall(stored: Mapping[str, Any]) -> str:
    if "longestSurvivedStall" not in stored:
        return "not measured"
    stall = stored["longestSurvivedStall"]
    return f"{stall['seconds']} (`{stall['fault']}`)" if stall is not None else "-"


def format_table_row(stored: Mapping[str, Any]) -> str:
    """Format a procedure as a row of the table on the evidence page."""
    baseline = stored["undisturbed"]
    stall = f"{baseline['stall']:g}" + ("" if baseline["end"] == "done" else f" ({baseline['end']})")
    survived = f"{stored['survived']} of {stored['counted']}" + (f" ({stored['partial']})" if stored["partial"] else "")
    cells = (
        f"{stored['procedure']} {stored['verb']}",
        stored["nodes"],
        stall,
        baseline["without"],
        stored["laid"] or "-",
        survived,
    )
    return f"| {' | '.join(map(str, cells))} |"


def main(arguments: list[str]) -> int:
    if arguments:
        max_runs, jobs, *sizes = map(int, arguments)
        for size in sizes or SIZES:
            measure_procedures(size, max_runs, jobs or os.cpu_count() or 1)
    data = json.loads(RESULTS_FILE.read_text(encoding="utf-8"))
    print(f"the failure modes and their replay commands are in {RESULTS_FILE}")
    EVIDENCE_PAGE.write_text(update_readme_table(EVIDENCE_PAGE.read_text(encoding="utf-8"), data), encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
