"""Measure the cases, and print the worst CPU ratio first. Exit with code 1 if a command fails."""

import argparse
import json
import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import chdir
from functools import cache
from pathlib import Path
from typing import NamedTuple

from bench.commands import measure
from bench.commands.cases import GROWTH, LARGE_INPUTS, VARIANTS, Comparison, Run
from bench.commands.inputs import OVNSWAP
from harness.util.compiled import COMPILED_VARIABLE, ROOT

PROGRAMS = {"ovnswap": OVNSWAP, "python": (sys.executable,), "pytest": (sys.executable, "-m", "pytest")}
SHORT_RUN_SECONDS, MAX_ATTEMPTS = 1.0, 5
"""A command is repeated until it has used this much CPU time, and its best run counts, to reduce noise."""


class Cost(NamedTuple):
    cpu_seconds: float
    peak_mib: float


class CommandFailed(Exception):
    """A command had an unexpected exit code, so its cost means nothing."""


def _measure_once(run: Run) -> Cost:
    with tempfile.TemporaryDirectory() as directory, chdir(directory):
        os.environ["XDG_STATE_HOME"] = str(Path(directory, "state"))
        if run.write_input is not None:
            run.write_input(run.size)
        program, *arguments = shlex.split(run.command)
        command = [sys.executable, "-S", measure.__file__, "cost.json", *PROGRAMS[program], *arguments]
        if run.is_in_lab:
            command = [*OVNSWAP, "lab", "cluster.txt", "--", *command]
        done = subprocess.run(command, input="q\n", capture_output=True, text=True, check=False)  # q quits the guide.
        if done.returncode:
            raise CommandFailed(f"{run.command}: failed to start:\n{done.stderr[-1000:]}")
        exit_code, cpu_seconds, peak_kib = json.loads(Path("cost.json").read_text(encoding="utf-8"))
    if exit_code != run.exit_code:
        raise CommandFailed(f"{run.command}: exited with code {exit_code}:\n{(done.stdout + done.stderr)[-1000:]}")
    return Cost(cpu_seconds, peak_kib / 1024)


@cache
def measure_run(run: Run) -> Cost:
    costs = [_measure_once(run)]
    attempts = 1 if run.is_in_lab else MAX_ATTEMPTS  # A lab waits in real time.
    while len(costs) < attempts and sum(cost.cpu_seconds for cost in costs) < SHORT_RUN_SECONDS:
        costs.append(_measure_once(run))
    return min(costs)


def format_table(results: Sequence[tuple[Comparison, Cost, Cost]], *, has_memory_aim: bool) -> list[str]:
    """Return the lines of a table of (comparison, baseline, subject) results, with the worst CPU ratio first."""
    lines = [f"{'':<48}{'CPU ratio':>10}{'aim':>5}{'CPU seconds':>16}{'memory ratio':>14}{'peak MiB':>13}"]
    for case, baseline, subject in sorted(results, key=lambda row: row[1].cpu_seconds / row[2].cpu_seconds):
        cpu_ratio, memory_ratio = subject.cpu_seconds / baseline.cpu_seconds, subject.peak_mib / baseline.peak_mib
        seconds = f"{subject.cpu_seconds:.2f} / {baseline.cpu_seconds:.2f}"
        memory = f"{subject.peak_mib:.0f} / {baseline.peak_mib:.0f}"
        line = f"{case.name:<48}{cpu_ratio:>10.1f}{case.aim or '':>5}{seconds:>16}{memory_ratio:>14.1f}{memory:>13}"
        if case.aim is not None and cpu_ratio > case.aim:
            line += "  CPU above the aim"
        if has_memory_aim and memory_ratio > GROWTH:
            line += "  memory grows faster than the input"
        lines.append(line)
    return lines


def _prepare_environment(directory: Path) -> None:
    """Keep the user's cluster and settings out of the runs, and use plain Python with cached bytecode."""
    for name in [name for name in os.environ if name.startswith(("OVNSWAP_", "GITHUB_", "PYTHONDONTWRITE"))]:
        del os.environ[name]
    os.environ |= {"KUBECONFIG": str(directory / "absent"), "PYTHONPATH": str(ROOT), COMPILED_VARIABLE: "0"}
    os.environ.setdefault("PYTHONPYCACHEPREFIX", str(ROOT / ".make" / "bytecode"))
    subprocess.run([sys.executable, "-m", "compileall", "-q", str(ROOT / "harness")], check=True)
    # A command in a lab is measured only once, so the bytecode of its libraries must be cached already.
    subprocess.run([sys.executable, "-c", "import harness.executors.kube.executor"], check=True)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.commands", description=__doc__)
    parser.add_argument(
        "prefixes", nargs="*", metavar="NAME", help="measure only the cases whose names start like this"
    )
    prefixes = tuple(parser.parse_args().prefixes) or ("",)
    if not any(case.name.startswith(prefixes) for case in (*VARIANTS, *LARGE_INPUTS)):
        parser.error(f"no case starts with {' or '.join(prefixes)} -> see bench/commands/cases.py")
    has_failed = False
    with tempfile.TemporaryDirectory() as directory:
        _prepare_environment(Path(directory))
        for cases in (VARIANTS, LARGE_INPUTS):
            results = []
            for case in (case for case in cases if case.name.startswith(prefixes)):
                try:
                    results.append((case, measure_run(case.baseline), measure_run(case.subject)))
                except CommandFailed as error:
                    print(error, file=sys.stderr)
                    has_failed = True
            if results:
                print(*format_table(results, has_memory_aim=cases is LARGE_INPUTS), "", sep="\n", flush=True)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
