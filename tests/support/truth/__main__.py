"""Compare ovnswap's findings and plans for pasted output with the true state of random clusters.

Each situation generates a cluster, usually injects a fault or interrupts a change, and captures the output of random
kubectl commands, which may be reformatted or mixed with an earlier capture. It compares the findings of ``status`` with
the simulator's state, and runs the commands of an allowed plan. A warning about an error message that was pasted
without its command is not a false finding, because the input does not show which server failed.

Pass COUNT to run that many situations and print a summary table, or ``show NUMBER`` to print one situation in full.
"""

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
    return 0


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
