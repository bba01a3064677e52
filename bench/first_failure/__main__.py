"""Measure the CPU time from the start of ``ovnswap gate`` to its first failed run, for each procedure in ``bugs.py``.

Run ``python -m bench.first_failure [--half tuning|unseen] [--checkout DIR] [--budget SECONDS] [NAME...]``. The gate has
its default options and one process. The budget is its timeout in CPU seconds.
"""

import argparse
import json
import math
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from bench.first_failure.bugs import BUGS, ROOT, Bug

THRESHOLDS = (10, 60, 120, 300)


def measure(bug: Bug, checkout: Path, budget: int) -> float:
    """Print the first failure of ``bug``, and return its CPU seconds, or infinity if the gate found none."""
    with tempfile.TemporaryDirectory() as directory:
        command = [sys.executable, str(Path(__file__).with_name("timed_gate.py")), bug.write(Path(directory))]
        # The sandbox waits in real time, so it would hang on the CPU clock. Without PATH, the gate does not find it.
        environment = {**os.environ, "PYTHONPATH": str(checkout), "OVNSWAP_COMPILED": "0", "PATH": ""}
        output = subprocess.check_output(
            [*command, "--time-budget", f"{budget}s"], cwd=directory, env=environment, stderr=subprocess.DEVNULL
        )
    result = json.loads(output.splitlines()[-1])
    outcome = (
        f"failed in stage {result['stage']} with {result['faults'] or 'no fault'}" if result["stage"] else "passed"
    )
    print(f"{bug.name}: {outcome} after {result['seconds']} s and {result['runs']} runs", flush=True)
    return float(result["seconds"]) if result["stage"] else math.inf


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*")
    parser.add_argument("--half", choices=("tuning", "unseen"), default="unseen")
    parser.add_argument("--checkout", type=Path, default=ROOT)
    parser.add_argument("--budget", type=int, default=120)
    options = parser.parse_args()
    bugs = [bug for bug in BUGS if (bug.name in options.names if options.names else bug.half == options.half)]
    times = [measure(bug, options.checkout.resolve(), options.budget) for bug in bugs]
    for limit in (limit for limit in THRESHOLDS if limit <= options.budget):
        print(f"within {limit} s: {sum(seconds <= limit for seconds in times)} of {len(times)}")
    print(f"median: {statistics.median(times):.1f} s")


if __name__ == "__main__":
    main()
