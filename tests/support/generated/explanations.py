"""Measure how often the explanation of a failure names the right step, on guarded plans with one random edit.

The right step is the edited one, or the step at which the edit takes effect. That step is found by experiment, without
the explanation's code. It is the last step of the shortest prefix of the plan that, followed by a long pause, already
fails in the same way: the run is unsafe, or it stops. If the plan finishes safely and only its end state is wrong, the
edit does not take effect at any step, so only the edited step is right.

Run ``python -m tests.support.generated.explanations --count 30``.
"""

import argparse
import random
from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from itertools import count, islice

from harness.procedures import steps
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RunSummary, Verdict
from tests.support.generated import procedures
from tests.support.generated.checks import build_case

FINAL_PAUSE = steps.Sleep(300)


@dataclass(frozen=True)
class EditedRun:
    """A failed run. ``edited`` and ``effective`` are step numbers, or None if there is no such step."""

    seed: int
    edit: str
    summary: RunSummary
    edited: int | None
    effective: int | None

    @property
    def is_right(self) -> bool:
        """Whether the one step that the explanation puts first is the edited or the effective step."""
        step = self.summary.explanation.step
        return step is not None and step.number in (self.edited, self.effective)

    @property
    def kind(self) -> str:
        if self.summary.verdict is Verdict.UNSAFE:
            return "unsafe"
        return "stopped" if _has_stopped(self.summary) else "wrong end state"


def _has_stopped(summary: RunSummary) -> bool:
    return summary.ends[0] != "done"


def _run(case: Case, plan: Plan, plan_steps: list[steps.Step]) -> RunSummary:
    edited = replace(plan, procedure=case.request.procedure, steps=tuple(plan_steps))
    return single_run.run(replace(case, request=PlanRequest.from_fixed_plan(edited)))


def _find_effective_step(case: Case, plan: Plan, edited: list[steps.Step], whole: RunSummary) -> int | None:
    def fails_like_whole(length: int) -> bool:
        prefix = _run(case, plan, [*edited[:length], FINAL_PAUSE])
        return prefix.verdict is Verdict.UNSAFE if whole.verdict is Verdict.UNSAFE else _has_stopped(prefix)

    if whole.verdict is not Verdict.UNSAFE and not _has_stopped(whole):
        return None
    return 1 + bisect_left(range(1, len(edited)), True, key=fails_like_whole)


def run_edited(seed: int) -> EditedRun | None:
    """Delete, move or insert one step of a guarded plan, and run it. Return None if the run does not fail."""
    case, choices = build_case(seed), random.Random(f"one edit {seed}")
    with closing(open_lab(case)) as lab:
        view = lab.view()
        plan = build_plan(replace(case.request, procedure="guarded", function=None), view, lab.files)
    edited, kind, number = list(plan.steps), choices.choice(("delete", "move", "insert")), None
    step = procedures.choose_step(choices, view) if kind == "insert" else edited.pop(choices.randrange(len(edited)))
    if kind != "delete":
        number = choices.randrange(len(edited) + 1) + 1
        edited.insert(number - 1, step)
    summary = _run(case, plan, edited)
    if not summary.has_failed:
        return None
    return EditedRun(seed, f"{kind} '{step.title}'", summary, number, _find_effective_step(case, plan, edited, summary))


def generate_failures(first_seed: int) -> Iterator[EditedRun]:
    return filter(None, map(run_edited, count(first_seed)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=30, help="the number of failing procedures")
    options = parser.parse_args()
    right, total = Counter[str](), Counter[str]()
    for run in islice(generate_failures(options.first), options.count):
        right[run.kind] += run.is_right
        total[run.kind] += 1
        steps_found = f"edited step {run.edited}, takes effect at {run.effective}"
        print(f"{'right' if run.is_right else 'WRONG'}: seed {run.seed}, {run.edit}, {run.kind}, {steps_found}")
        print(*(f"    {line}" for line in run.summary.explanation.lines()), sep="\n", flush=True)
    by_kind = ", ".join(f"{kind} {right[kind]} of {total[kind]}" for kind in total)
    print(f"{right.total()} of {total.total()} explanations name the right step ({by_kind})")


if __name__ == "__main__":
    main()
