"""CPU seconds until a rehearsal answers, beside those of the last release or of another checkout, in turn:
``python bench/rehearsals.py [CHECKOUT] [--members 3] [--verbs remove,add] [--faults A,B|all] [--every] [--pairs 1]``.

The answer is that of the first round, or with ``--every`` that of all single faults. Other work on the machine hardly
changes the quotients.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
from pathlib import Path

import psutil
from last_release import checkout

ROOT = Path(__file__).parents[1]
FAULTS = "crash,partition,lost-answer,operator-dies"
"""A sample: harmless ones, of machines, networks and operators."""


def answered(root: Path, words: list[str], *, every: bool) -> tuple[float, int]:
    """CPU seconds until the answer, of the command and all its processes, and how many runs the answer is about."""
    command = [sys.executable, "-m", "harness", "rehearse", *words, "--jobs", "2"]
    env = {**os.environ, "PYTHONPATH": str(root), "PYTHONUNBUFFERED": "1"}
    asked = subprocess.run([*command, "--runs", "1", "-o", "json"], cwd=root, env=env, capture_output=True, check=False)
    sizes = json.loads(asked.stdout)
    runs = sizes["runsThereAre"] if every else sizes["coverage"]["cells"]
    answers = ("verdict: ",) if every else ("verdict: ", "first round: ")  # the last release has only the verdict
    with subprocess.Popen(
        [*command, "--runs", str(runs)], cwd=root, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as run:
        assert run.stdout is not None
        for line in run.stdout:
            if line.startswith(answers):
                process = psutil.Process(run.pid)
                spent = sum(sum(one.cpu_times()[:4]) for one in (process, *process.children(recursive=True)))
                run.stdout.read()
                return spent, runs
    sys.exit(f"no answer from {root}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checkout", type=Path, nargs="?")
    parser.add_argument("--members", type=int, default=3)
    parser.add_argument("--verbs", default="remove,add,replace")
    parser.add_argument("--faults", default=FAULTS)
    parser.add_argument("--every", action="store_true")
    parser.add_argument("--pairs", type=int, default=1)
    given = parser.parse_args()
    last, spare = (f"kube-ovn-control-plane{given.members + more}" for more in (0, 1))
    subjects = {"remove": [last], "add": [spare], "replace": [last, "--with", spare]}
    options = ["--members", str(given.members), *([] if given.faults == "all" else ["--faults", given.faults])]
    with checkout(given.checkout) as other:
        for verb in given.verbs.split(",") * given.pairs:
            words = [verb, *subjects[verb], *options]
            (here, runs), (there, theirs) = (answered(root, words, every=given.every) for root in (ROOT, other))
            print(
                f"{verb}, {given.members} members: {runs} runs in {here:.1f} s, there {theirs} in {there:.1f} s:",
                f"{here / there:.2f} of the time, {runs / here / (theirs / there):.2f} times the runs for a second",
                flush=True,
            )


if __name__ == "__main__":
    main()
