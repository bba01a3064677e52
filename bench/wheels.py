"""Time the first round of ``ovnswap rehearse replace`` with the pure wheel and with the compiled wheel.

Usage: ``python bench/wheels.py PURE_WHEEL COMPILED_WHEEL [--runs N]``

Run this with the Python version of the compiled wheel. Each wheel is installed in its own virtual environment. The two
rehearsals alternate in short time slices, so that other load on the machine affects both equally. The CPU time includes
startup and forked processes. It excludes the final determinism check, whose length depends on the elapsed time.

The benchmark fails unless both wheels give the same plan digest, and the same verdict and digest for every run.
"""

import argparse
import json
import os
import platform
import subprocess
import sys
import tempfile
import venv
from dataclasses import dataclass
from itertools import zip_longest
from pathlib import Path

from time_slices import run_alternately

ROOT = Path(__file__).resolve().parents[1]
REHEARSE = ["rehearse", "replace", "kube-ovn-control-plane3", "--with", "kube-ovn-control-plane4", "--jobs", "1"]
MEASUREMENT_SCRIPT = """
import json, os, sys
from harness.__main__ import main
from harness.util import compiled

compiled.enable_for_command(sys.argv[1:])  # main() does this too, but only after the imports below.
from harness.rehearsal import campaign, determinism, statistics

runs, add = [], statistics.RehearsalTally.add

def record_run(tally, summary):
    runs.append([" ".join(map(str, summary.case.planned_faults)), summary.verdict.value, summary.digest])
    add(tally, summary)

def record_result(*_):
    result = [sum(os.times()[:4]), compiled.is_loaded("fake_raft.server"), runs]
    with open("measurement.json", "w") as file:
        json.dump(result, file)
    return determinism.DeterminismCheck()

statistics.RehearsalTally.add, campaign._check_determinism = record_run, record_result
main()
"""


@dataclass(frozen=True)
class Measurement:
    """The result of one rehearsal. Each of the ``runs`` is a list of its fault, its verdict and its digest."""

    plan_digest: str
    seconds: float
    is_compiled: bool
    runs: list[list[str]]


def find_problem(pure: Measurement, compiled: Measurement, expected_runs: int) -> str:
    """Return why the two measurements are not a valid pair, or "" if they are."""
    if pure.is_compiled or not compiled.is_compiled:
        return "exactly the second wheel must use the C extensions -> pass the pure wheel, then the compiled wheel"
    if pure.plan_digest != compiled.plan_digest:
        return f"the plan digests differ: {pure.plan_digest} (pure), {compiled.plan_digest} (compiled)"
    for number, (first, second) in enumerate(zip_longest(pure.runs, compiled.runs), 1):
        if first != second:
            return f"run {number} differs: {first} (pure), {second} (compiled)"
    return "" if len(pure.runs) == expected_runs else f"only {len(pure.runs)} of {expected_runs} runs were completed"


def install(wheel: Path, directory: Path) -> None:
    """Install ``wheel`` and the locked versions of its dependencies in a new virtual environment in ``directory``."""
    venv.create(directory, with_pip=True, symlinks=True)
    options = ["-q", "--disable-pip-version-check", "-c", ROOT / "ci" / "constraints.txt"]
    subprocess.run([directory / "bin" / "pip", "install", *options, wheel], check=True)


def count_first_round(directory: Path) -> int:
    """Return the number of runs in the first round, which has one run for each fault type at each step."""
    command = [directory / "bin" / "ovnswap", *REHEARSE, "--runs", "1", "-o", "json"]
    return json.loads(subprocess.run(command, cwd=directory, capture_output=True, check=True).stdout)["coverage"][
        "cells"
    ]


def measure(directories: list[Path], options: list[str]) -> list[Measurement]:
    """Run the rehearsal in each virtual environment. Exit if one of them fails."""
    arguments = ["-I", "-c", MEASUREMENT_SCRIPT, *REHEARSE, *options, "-o", "json", "-f", "report.json"]
    processes = [
        subprocess.Popen([path / "bin" / "python", *arguments], cwd=path, stdout=subprocess.PIPE, process_group=0)
        for path in directories
    ]
    run_alternately(processes)
    measurements = []
    for path, process in zip(directories, processes, strict=True):
        if process.returncode:
            sys.exit(f"the rehearsal with the {path.name} wheel exited with code {process.returncode}")
        report, result = (json.loads((path / name).read_bytes()) for name in ("report.json", "measurement.json"))
        measurements.append(Measurement(report["planDigest"], *result))
    return measurements


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pure", type=Path)
    parser.add_argument("compiled", type=Path)
    parser.add_argument("--runs", type=int, help="measure this many runs instead of the first round")
    settings = parser.parse_args()
    for wheel in (settings.pure, settings.compiled):
        if not wheel.is_file():
            parser.error(f"{wheel} not found -> build the wheels with ci/release/pure.sh and ci/release/compiled.sh")
    for name in [name for name in os.environ if name.startswith("OVNSWAP_") or name == "PYTHONPATH"]:
        del os.environ[name]
    with tempfile.TemporaryDirectory() as work:
        directories = [Path(work, "pure"), Path(work, "compiled")]
        install(settings.pure, directories[0])
        install(settings.compiled, directories[1])
        runs = settings.runs or count_first_round(directories[0])
        pure, compiled = measure(directories, ["--runs", str(runs)])
    if problem := find_problem(pure, compiled, runs):
        sys.exit(problem)
    print(f"{runs:,} runs with identical verdicts and digests (Python {platform.python_version()})")
    print(f"pure: {pure.seconds:.1f} CPU seconds; compiled: {compiled.seconds:.1f} CPU seconds")
    print(f"the compiled wheel is {pure.seconds / compiled.seconds:.2f} times as fast")


if __name__ == "__main__":
    main()
