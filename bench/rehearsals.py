"""Compare the CPU time of rehearsal runs with that of the last release or another checkout.

Usage:
``python bench/rehearsals.py [CHECKOUT] [--members 3] [--verbs remove,add] [--faults A,B|all] [--every] [--sample N]``

The benchmark measures the first round, or all single faults with ``--every``. With ``--sample``, it extrapolates from
about N runs. A sample includes either all or none of the runs with the same fault, node and simulated time, because
those can share their result. A ratio from 400 runs can still be off by a fifth, so use all runs for a figure that you
publish. The two checkouts alternate, so that other load on the machine affects both equally.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from last_release import checkout
from time_slices import run_alternately

ROOT = Path(__file__).parents[1]
FAULTS = "crash,partition,lost-answer,operator-dies"
"""A sample of faults that covers harmless, machine, network and operator faults."""
MEASUREMENT_SCRIPT = """
import dataclasses, hashlib, itertools, json, os, sys
from harness.__main__ import main
from harness.rehearsal import campaign, worker_pool
from harness.rehearsal.search import single_faults

output, every, sample = sys.argv.pop(1), sys.argv.pop(1) == "True", int(sys.argv.pop(1))
run_cases, classify = campaign._run_cases, campaign._Classifier.classify
once, results = [], {}
cpu = lambda: sum(os.times()[:4])
if sample:
    worker_pool.count = lambda: itertools.count(9)  # Use full-size groups, as nearly all runs of a whole rehearsal do.

def select(request, cases):
    times = {(point.step, point.position): point.at for point in single_faults.find_injection_points(request.case)}
    groups = {}
    for case in cases:
        step, position, fault, node, *_ = dataclasses.astuple(case.planned_faults[0])
        groups.setdefault((times[step, position], fault, node), []).append(case)
    # Sorting by size and time gives each kind of group its share. The hash keeps a stride from favoring some faults.
    ordered = sorted(groups, key=lambda key: (len(groups[key]), key[0], hashlib.sha256(repr(key).encode()).digest()))
    stride = max(1, len(cases) // sample)
    chosen = {id(case) for key in ordered[stride // 2 :: stride] for case in groups[key]}
    return [case for case in cases if id(case) in chosen]

def classify_and_record(classifier, summary):
    before, result = cpu(), classify(classifier, summary)
    once.append(cpu() - before)
    results[" ".join(map(str, summary.case.planned_faults))] = (result or summary).verdict.value, summary.digest
    return result

def measure(request, cases, *rest):
    first_round = getattr(cases, "fault_step_combinations", None) or cases.cells  # Its name in earlier releases.
    listed = list(itertools.islice(cases.cases, cases.total if every else first_round))
    once.append(cpu())
    some = select(request, listed) if sample else listed
    started, startup = cpu(), once[0]
    run_cases(request, dataclasses.replace(cases, cases=some, total=len(some)), *rest)
    in_runs = cpu() - started - (sum(once) - startup)
    with open(output, "w") as file:
        json.dump([sum(once) + in_runs * len(listed) / len(some), len(listed), results], file)
    os._exit(0)

campaign._run_cases, campaign._Classifier.classify = measure, classify_and_record
main()
"""
"""A script that runs ``rehearse`` and saves the fields of a :class:`Measurement`.

Startup and the cached control runs are counted once, and are not extrapolated from a sample.
"""


class Measurement(NamedTuple):
    """The CPU time of ``runs`` runs. ``results`` has the verdict and the digest of each measured run, by its fault."""

    seconds: float
    runs: int
    results: dict[str, list[str]]


def run_interleaved(roots: tuple[Path, Path], arguments: list[str]) -> Iterator[Measurement]:
    """Run :data:`MEASUREMENT_SCRIPT` in both checkouts in alternating time slices, and yield the result of each."""
    with tempfile.TemporaryDirectory() as folder:
        outputs = [Path(folder, f"{number}.json") for number in range(len(roots))]
        processes = [
            subprocess.Popen(
                [sys.executable, "-c", MEASUREMENT_SCRIPT, output, *arguments, "--jobs", "1"],
                cwd=root,
                env={**os.environ, "OVNSWAP_COMPILED": "0", "PYTHONPATH": str(root)},
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
                process_group=0,
            )
            for root, output in zip(roots, outputs, strict=True)
        ]
        run_alternately(processes)
        for root, output in zip(roots, outputs, strict=True):
            if not output.exists():
                sys.exit(f"the benchmark in {root} saved no result")
            yield Measurement(*json.loads(output.read_text()))


def describe_differences(ours: Measurement, baseline: Measurement) -> str:
    common = [fault for fault in ours.results if fault in baseline.results]
    verdicts = [fault for fault in common if ours.results[fault][0] != baseline.results[fault][0]]
    traces = [fault for fault in common if ours.results[fault][1] != baseline.results[fault][1]]
    return (
        f"{len(common)} of {len(ours.results)} measured cases are in both checkouts; "
        f"different verdicts: {' '.join(verdicts) or 'none'}; different traces: {' '.join(traces) or 'none'}"
    )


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
            ours, baseline = run_interleaved((ROOT, other), arguments)
            throughput_ratio = (ours.runs / ours.seconds) / (baseline.runs / baseline.seconds)
            print(
                f"{verb}, {settings.members} members: {ours.runs} runs in {ours.seconds:.1f} s (baseline: "
                f"{baseline.runs} in {baseline.seconds:.1f} s);",
                f"time ratio {ours.seconds / baseline.seconds:.2f}, throughput ratio {throughput_ratio:.2f};",
                describe_differences(ours, baseline),
                flush=True,
            )


if __name__ == "__main__":
    main()
