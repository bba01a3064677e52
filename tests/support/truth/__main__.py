"""Compare ovnswap's findings and plans for pasted output with the true state of random clusters.

Pass COUNT to run that many situations and print a summary table, or ``show NUMBER`` to print one situation in full.
"""

from __future__ import annotations

import argparse
import sys
import time
from contextlib import suppress
from pathlib import Path

from tests.support.truth.answers import evaluate_situation
from tests.support.truth.console import Unknown
from tests.support.truth.table import Table, describe_mistakes, results


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.support.truth", description=__doc__)
    parser.add_argument("what", metavar="COUNT|show", help="the number of situations to run, or the word show")
    parser.add_argument("number", nargs="?", type=int, default=1, help="the first situation, or the situation to show")
    parser.add_argument("--kind", default="", help="inject this condition in every situation")
    parser.add_argument("--plain", action="store_true", help="do not alter the formatting of the pasted output")
    parser.add_argument("--no-plans", action="store_true", help="do not run the plans")
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--into", type=Path, help="with show, write the pasted output to files in this directory")
    parser.add_argument("--write", type=Path, help="write a Markdown summary to this file")
    options = parser.parse_args()
    if options.what == "show":
        return show_situation(options.number, options.kind, options.plain, options.into)
    return run_situations(options)


def run_situations(options: argparse.Namespace) -> int:
    """Run the situations and print the table. After Ctrl-C, the table covers the situations completed so far."""
    table, started = Table(), time.monotonic()
    numbers = range(options.number, options.number + int(options.what))
    with suppress(KeyboardInterrupt):
        for result in results(
            numbers, options.jobs, kind=options.kind, plain=options.plain, run_plan=not options.no_plans
        ):
            table.add(result)
            if mistakes := describe_mistakes(result):
                print(mistakes, file=sys.stderr, flush=True)
    lines, total = "\n".join(table.lines()), table.count()
    print(lines)
    print(f"{total} situations in {time.monotonic() - started:.0f} s", file=sys.stderr)
    if options.write is not None:
        command = f"python -m tests.support.truth {total} {options.number} --write {options.write}"
        rows = "\n".join(
            f"| {description} | {table.count(column)} |" for column, description in COLUMN_DESCRIPTIONS.items()
        )
        options.write.write_text(README_TEMPLATE.format(command=command, count=total, rows=rows))
    return 0


README_TEMPLATE = """\
# Accuracy of findings and plans for pasted output

The tests in this directory cover `harness/pasted`. Most of them check one kind of input.

`test_true_state.py` compares ovnswap's conclusions from pasted output with the true state of a simulated cluster. Each
situation has these stages:

1. Generate a cluster with 1 to 5 members and Kubernetes 1.20 to 1.36. Labels, directories and namespaces vary.
2. In most situations, inject a fault or interrupt a change.
3. Capture the output of a random set of kubectl commands, as separate files or as one terminal log. The text may be
   quoted, wrapped, colored or prefixed with timestamps.
4. Check the findings of `ovnswap status` against the simulator's state.
5. Request a plan. If it is allowed, run its commands one at a time on the cluster.

About a third of the situations also include an earlier capture, taken before the fault or during an outage that has
since ended. Captures with timestamps are pasted in random order.

A warning about an error message that was pasted without its command does not count as a false finding, because the
input does not show which server failed.

The table summarizes {count} situations. To regenerate it and print a breakdown by fault, run:

    {command}

To inspect one situation, run `python -m tests.support.truth show NUMBER`.

| Result | Situations |
|---|---:|
{rows}
"""
COLUMN_DESCRIPTIONS = {
    "reported": "`status` reports the problem",
    "missed": "`status` misses a problem that the input shows",
    "false": "`status` reports a problem that does not exist",
    "incomplete": "The input is incomplete, and ovnswap asks for the missing output",
    "rejected": "The input is complete, but ovnswap rejects it",
    "refused": "The plan is refused for a valid reason",
    "refused without cause": "The plan is refused without a valid reason",
    "none": "The request is invalid or needs no change",
    "allowed": "The plan is allowed and completes",
    "allowed and stopped": "The plan is allowed, but stops without damage at a failed check or command",
    "allowed and stuck": "The plan is allowed, but stops although the cluster was healthy",
    "allowed wrongly": "The plan is allowed, and loses quorum, an acknowledged write or a healthy member",
}
"""The description of each table column in the Markdown summary."""


def show_situation(number: int, kind: str, plain: bool, into: Path | None) -> int:
    try:
        evaluation = evaluate_situation(number, kind, plain=plain)
    except Unknown as error:
        print(f"unsupported command: {error}")
        evaluation = evaluate_situation(number, kind, plain=plain, run_plan=False)
    print(f"situation {number}: {evaluation.situation.kind}, {evaluation.pasted.form}")
    lab = evaluation.situation.lab
    print(f"cluster: {lab.spec}")
    for problem in evaluation.situation.wrong:
        print(f"problem: {problem.condition} {problem.keywords}")
    for text in evaluation.pasted.texts:
        if into is None:
            print(f"----- {text.name}\n{text.content}")
        else:
            into.mkdir(parents=True, exist_ok=True)
            (into / text.name).write_text(text.content)
    print("-----")
    if evaluation.input_error:
        print(f"input rejected: {evaluation.input_error}")
    for check in evaluation.findings:
        print(f"finding: {check.verdict} {check.id}: {check.seen} ({check.why}) -> {check.todo}")
    for name, problems in (("reported", evaluation.reported), ("missed", evaluation.missed)):
        print(f"{name}: {', '.join(problem.condition for problem in problems)}")
    print(f"false: {', '.join(check.seen for check in evaluation.false)}")
    print(f"plan: {evaluation.request} {evaluation.verdict}: {evaluation.why}\n{evaluation.plan_result or ''}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
