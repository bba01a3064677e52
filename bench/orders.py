"""Compare the two orders of a change with a rehearsal of each, on three members of the default release.

The counts cover the runs in which the fault had an effect, including the exempt ones. A stall is lasting if writes
resume only after a repair or a rerun. The worst stall with a fault is the longest one that ends by itself.
"""

import argparse
from collections import Counter
from contextlib import closing
from unittest.mock import patch

from harness import ClusterSpec, create_cluster, rehearse
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal.single_run import RunSummary, Verdict
from harness.rehearsal.statistics import RehearsalTally, Stall


def collect_runs(request: PlanRequest, spec: ClusterSpec, runs: int | None, jobs: int | None) -> list[RunSummary]:
    with closing(create_cluster("sim", spec)) as lab:
        plan = build_plan(request, lab.view(), lab.files)
    summaries, add = [], RehearsalTally.add

    def record(tally: RehearsalTally, summary: RunSummary) -> None:
        summaries.append(summary)
        add(tally, summary)

    with patch.object(RehearsalTally, "add", record):
        rehearsal = rehearse(plan, cluster=spec, runs=runs, jobs=jobs)
    print(f"{request.quoted_arguments}: {rehearsal.tally.runs} runs, {rehearsal.fault_free_stall:g} s without a fault")
    return [summary for summary in summaries if summary.case.planned_faults and summary.verdict is not Verdict.VOID]


def is_lasting(summary: RunSummary) -> bool:
    stall = Stall.from_summary(summary)
    return stall.needs_repair or stall.needs_rerun


def print_counts(summaries: list[RunSummary]) -> None:
    groups = {
        "failed": [run for run in summaries if run.has_failed],
        "exempt": [run for run in summaries if run.verdict is Verdict.LAID],
        "added risk": [run for run in summaries if run.verdict is Verdict.RISK],
        "lasting stall": [run for run in summaries if is_lasting(run)],
        "quorum loss": [run for run in summaries if run.without],
        "lost rows": [run for run in summaries if any(found.invariant == "S17" for found in run.violations)],
    }
    for name, runs in groups.items():
        faults = Counter(run.case.planned_faults[0].fault_name for run in runs).most_common()
        print(f"  {name}: {len(runs)} of {len(summaries)}", *(f"{fault}={count}" for fault, count in faults))
    for run in groups["failed"]:
        print(f"  failure: {run.case.planned_faults[0]}: {run.reasons[0]}")
    healed = (run for run in summaries if run.verdict not in (Verdict.LAID, Verdict.RISK) and not is_lasting(run))
    worst = max(healed, key=lambda run: max(run.stalls))
    print(f"  worst stall with a fault: {max(worst.stalls):g} s ({worst.case.planned_faults[0]})", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("verb", choices=("add", "replace"))
    parser.add_argument("--old-node", type=int, choices=(1, 2, 3), default=1, help="its position in NODE_IPS")
    parser.add_argument("--runs", type=int, help="stop each rehearsal after this number of runs")
    parser.add_argument("--jobs", type=int)
    options = parser.parse_args()
    spec = ClusterSpec(members=3, spares=1)
    names = spec.node_names()
    nodes = (names[-1],) if options.verb == "add" else (names[options.old_node - 1], names[-1])
    for fewest_restarts in (False, True):
        request = PlanRequest("guarded", options.verb, *nodes, fewest_restarts=fewest_restarts)
        print_counts(collect_runs(request, spec, options.runs, options.jobs))


if __name__ == "__main__":
    main()
