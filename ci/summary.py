"""Summarize the pytest reports in a directory: tests per backend, sample size and the failures of the searches.

Run it as ``python -m ci.summary DIRECTORY``.
"""

import json
import sys
from pathlib import Path
from typing import Any

from ci.sampling import FILE, Counts, describe
from ci.searches import summary
from harness.report.pytest_summary import BackendCount, merge_counts, summary_line


def read(reports: Path, name: str) -> list[Any]:
    return [json.loads(path.read_text(encoding="utf-8")) for path in sorted(reports.glob(f"*/{name}"))]


def sum_counts(runs: list[Counts]) -> dict[str, tuple[int, int]]:
    """Add up the counts of several runs."""
    total: dict[str, tuple[int, int]] = {}
    for run in runs:
        for family, (selected, available) in run.items():
            before = total.get(family, (0, 0))
            total[family] = (before[0] + selected, before[1] + available)
    return total


def main(reports: Path) -> None:
    totals = [summary.Total(**total) for run in read(reports, summary.FILE) for total in run]
    for line in summary.describe(totals):
        print(line)
    runs = read(reports, "ran-on.json")
    print(summary_line(merge_counts({name: BackendCount(**count) for name, count in run.items()} for run in runs)))
    sampled = describe(sum_counts(read(reports, FILE)))
    if sampled:
        print(sampled)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
