"""Compare the CPU time of rehearsal runs with that of the last release or another checkout.

Usage:
``python bench/rehearsals.py [CHECKOUT] [--members 3] [--verbs remove,add] [--faults A,B|all] [--every] [--sample N]``

The benchmark measures the first round, or all single faults with ``--every``. With ``--sample``, it extrapolates from N
evenly spaced runs. With fewer than 100 runs, the ratios can be off by a third. The two checkouts alternate, so that
other load on the machine affects both equally.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from last_release import checkout
from time_slices import run_alternately

ROOT = Path(__file__).parents[1]
FAULTS = "crash,partition,lost-answer,operator-dies"
"""A sample of faults that covers harmless, machine, network and operator faults."""
MEASUREMENT_SCRIPT = """
import dataclasses, itertools, os, sys
from harness.__main__ import main
from harness.rehearsal import campaign as rehearse, worker_pool

every, sample, once = sys.argv.pop(1) == "True", int(sys.argv.pop(1)), []
# The last release classifies a failed run in a function instead of a method.
owner = getattr(rehearse, "_Classifier", rehearse)
hook = "_compare_with_controls" if owner is rehearse else "classify"
tries, compared = rehearse._run_cases, getattr(owner, hook)
cpu = lambda: sum(os.times()[:4])
if sample:
    worker_pool.count = lambda: itertools.count(9)  # Use full-size groups, as nearly all runs of a whole rehearsal do.

def controlled(*arguments):
    before, result = cpu(), compared(*arguments)
    once.append(cpu() - before)
    return result

def measured(request, cases, tally, *rest):
    runs = cases.total if every else cases.cells
    each, count = list(cases.each), min(sample or runs, runs)
    some = [each[(2 * n + 1) * runs // (2 * count)] for n in range(count)]
    once.append(cpu())
    tries(request, dataclasses.replace(cases, each=some, total=count), tally, *rest)
    field = "planned_faults" if hasattr(request.case, "planned_faults") else "hits"  # Its name in earlier releases.
    harmful = [getattr(group.shortest_run.case, field)[0] for group in tally.failures]
    print(sum(once) + (cpu() - sum(once)) * runs / count, runs, *harmful, flush=True)
    os._exit(0)

rehearse._run_cases = measured
setattr(owner, hook, controlled)
main()
"""
"""A script that runs ``rehearse`` and prints the CPU seconds, the run count and the faults that caused failures.

Startup and the cached control runs are counted once, and are not extrapolated from a sample.
"""


def run_interleaved(roots: tuple[Path, Path], arguments: list[str]) -> Iterator[tuple[float, int, list[str]]]:
    """Run :data:`MEASUREMENT_SCRIPT` in both checkouts in alternating time slices, and yield the result of each."""
    command = [sys.executable, "-c", MEASUREMENT_SCRIPT, *arguments, "--jobs", "1"]
    env = {**os.environ, "OVNSWAP_COMPILED": "0"}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
    runs = [subprocess.Popen(command, cwd=root, env=env, text=True, process_group=0, **pipes) for root in roots]
    run_alternately(runs)
    for root, run in zip(roots, runs, strict=True):
        seconds, run_count, *failing_faults = run.stdout.read().split() or sys.exit(
            f"the benchmark in {root} printed no result"
        )
        yield float(seconds), int(run_count), failing_faults


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checkout", type=Path, nargs="?")
    parser.add_argument("--members", type=int, default=3)
    parser.add_argument("--verbs", default="remove,add,replace")
    parser.add_argument("--faults", default=FAULTS)
    parser.add_argument("--every", action="store_true")
    parser.add_argument("--sample", type=int, default=0)
    settings = parser.parse_args()
    last, spare = (f"kube-ovn-control-plane{settings.members + more}" for more in (0, 1))
    subjects = {"remove": [last], "add": [spare], "replace": [last, "--with", spare]}
    options = ["--members", str(settings.members), *([] if settings.faults == "all" else ["--faults", settings.faults])]
    with checkout(settings.checkout) as other:
        for verb in settings.verbs.split(","):
            arguments = [str(settings.every), str(settings.sample), "rehearse", verb, *subjects[verb], *options]
            (seconds, runs, failing_faults), (baseline_seconds, baseline_runs, _) = run_interleaved(
                (ROOT, other), arguments
            )
            print(
                f"{verb}, {settings.members} members: {runs} runs in {seconds:.1f} s (baseline: "
                f"{baseline_runs} in {baseline_seconds:.1f} s);",
                f"time ratio {seconds / baseline_seconds:.2f}, "
                f"throughput ratio {runs / seconds / (baseline_runs / baseline_seconds):.2f};",
                f"faults that caused failures: {' '.join(failing_faults) or 'none'}",
                flush=True,
            )


if __name__ == "__main__":
    main()
