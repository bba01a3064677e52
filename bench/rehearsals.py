"""CPU seconds of a rehearsal's runs, beside those of the last release or of another checkout:
``python bench/rehearsals.py [CHECKOUT] [--members 3] [--verbs remove,add] [--faults A,B|all] [--every] [--sample N]``.

Measured is the first round, or with ``--every`` all single faults; with ``--sample`` only so many runs, spread evenly,
which stand for the others (with fewer than a hundred, quotients err by a third). The two checkouts take turns, so that
other work on the machine slows both alike.
"""

from __future__ import annotations

import argparse
import os
import select
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from last_release import checkout

ROOT = Path(__file__).parents[1]
FAULTS = "crash,partition,lost-answer,operator-dies"
"""A sample: harmless ones, of machines, networks and operators."""
TURN = 0.5
MEASURED = """
import dataclasses, itertools, os, sys
from harness.__main__ import main
try:
    from harness.rehearsal import campaign as rehearse, worker_pool
except ImportError:  # The release that is measured for comparison has the old layout.
    from harness.search import rehearse, worker_pool

every, sample, once = sys.argv.pop(1) == "True", int(sys.argv.pop(1)), []
tries, compared, cpu = rehearse._try, rehearse._compared, lambda: sum(os.times()[:4])
if sample:
    worker_pool.count = lambda: itertools.count(9)  # groups of full size, as nearly all runs have

def controlled(*arguments):
    before, judged = cpu(), compared(*arguments)
    once.append(cpu() - before)
    return judged

def measured(asked, cases, tally, *rest):
    runs = cases.total if every else cases.cells
    each, made = list(cases.each), min(sample or runs, runs)
    some = [each[(2 * n + 1) * runs // (2 * made)] for n in range(made)]
    once.append(cpu())
    tries(asked, dataclasses.replace(cases, each=some, total=made), tally, *rest)
    harmful = [one.shortest.case.hits[0] for one in tally.failing]
    print(sum(once) + (cpu() - sum(once)) * runs / made, runs, *harmful, flush=True)
    os._exit(0)

rehearse._try, rehearse._compared = measured, controlled
main()
"""
"""The command ``rehearse`` until its runs are made. Prints CPU seconds, runs, and faults that do harm. The start and
the control runs, which are remembered, count once for a sample, too."""


def in_turns(roots: tuple[Path, Path], words: list[str]) -> Iterator[tuple[float, int, list[str]]]:
    """What :data:`MEASURED` prints in each checkout."""
    command = [sys.executable, "-c", MEASURED, *words, "--jobs", "1"]
    env = {**os.environ, "OVNSWAP_COMPILED": "0"}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
    runs = [subprocess.Popen(command, cwd=root, env=env, text=True, process_group=0, **pipes) for root in roots]
    try:
        while going := [run for run in runs if run.poll() is None]:
            for run in going:
                os.killpg(run.pid, signal.SIGCONT)
                select.select([run.stdout], [], [], TURN)
                os.killpg(run.pid, signal.SIGSTOP)
    finally:
        for run in runs:
            if run.poll() is None:
                os.killpg(run.pid, signal.SIGKILL)
    for root, run in zip(roots, runs, strict=True):
        seconds, made, *bad = run.stdout.read().split() or sys.exit(f"no answer from {root}")
        yield float(seconds), int(made), bad


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checkout", type=Path, nargs="?")
    parser.add_argument("--members", type=int, default=3)
    parser.add_argument("--verbs", default="remove,add,replace")
    parser.add_argument("--faults", default=FAULTS)
    parser.add_argument("--every", action="store_true")
    parser.add_argument("--sample", type=int, default=0)
    given = parser.parse_args()
    last, spare = (f"kube-ovn-control-plane{given.members + more}" for more in (0, 1))
    subjects = {"remove": [last], "add": [spare], "replace": [last, "--with", spare]}
    options = ["--members", str(given.members), *([] if given.faults == "all" else ["--faults", given.faults])]
    with checkout(given.checkout) as other:
        for verb in given.verbs.split(","):
            words = [str(given.every), str(given.sample), "rehearse", verb, *subjects[verb], *options]
            (here, runs, bad), (there, theirs, _) = in_turns((ROOT, other), words)
            print(
                f"{verb}, {given.members} members: {runs} runs in {here:.1f} s, there {theirs} in {there:.1f} s:",
                f"{here / there:.2f} of the time, {runs / here / (theirs / there):.2f} times the runs for a second;",
                f"harm here: {' '.join(bad) or 'none'}",
                flush=True,
            )


if __name__ == "__main__":
    main()
