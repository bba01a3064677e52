"""The results of ``gate --mutants`` as text and as data."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

from harness.emulator.stubs import get_stubs
from harness.gate.mutation.runs import EQUIVALENT, LINT, MONITOR, RUN, SURVIVED, MutantResult
from harness.gate.mutation.scoring import MIN_SCORE_PERCENT, MutationScore
from harness.procedures.plan import API_VERSION
from harness.util.phrases import count_noun
from harness.util.quoting import clean


def format_mutation_scores(scores: Sequence[MutationScore]) -> list[str]:
    return [line for score in scores for line in (*_format_score(score), "")][:-1]


def _format_score(score: MutationScore) -> Iterator[str]:
    tested = len(score.results)
    partial = f", {tested} tested" if tested < score.total_mutants else ""
    yield f"mutants:    {score.total_mutants} for {score.label}{partial}"
    if score.gated_as:
        against = f"--against {clean(score.baseline_name)}" if score.baseline_name else "no --against"
        yield f"gated as:   {score.gated_as}, with --depth full --runs {score.run_limit} and {against}"
    if stubs := get_stubs():
        yield f"stubbed:    {', '.join(stub.name for stub in stubs)}"
    by_monitor = f", {score.count(MONITOR)} by the monitor" if score.count(MONITOR) else ""
    yield f"killed:     {score.count(LINT)} by lint, {score.count(RUN)} by runs{by_monitor}"
    killed_by: dict[str, list[MutantResult]] = {}  # Keyed by rule, invariant or outcome.
    for result in (candidate for candidate in score.results if candidate.killed):
        killed_by.setdefault(
            f"{result.outcome}: {result.reason if result.outcome == LINT else result.reason.split(':')[0]}", []
        ).append(result)
    for method, results in sorted(killed_by.items(), key=lambda pair: (-len(pair[1]), pair[0])):
        max_runs = max(result.runs for result in results)
        yield f"  {len(results):>3} {method}, for example {clean(results[0].mutation)}" + (
            f" (killed within {count_noun(max_runs, 'run')})" if max_runs else ""
        )
    claimed = sum(result.outcome == EQUIVALENT and not result.runs for result in score.results)
    yield f"equivalent: {score.count(EQUIVALENT)}" + (f" ({claimed} not confirmed by a run)" if claimed else "")
    for reason, count in Counter(
        result.reason for result in score.results if result.outcome == EQUIVALENT
    ).most_common():
        yield f"  {count:>3} {reason}"
    yield f"survived:   {score.count(SURVIVED)}"
    yield from (
        f"      {clean(result.mutation)} (survived {count_noun(result.runs, 'run')})"
        for result in score.results
        if result.outcome == SURVIVED
    )
    if score.is_incomplete:
        yield "stopped:    some runs were skipped. To complete them, remove --time-budget"
    if score.has_too_few_mutants:
        yield f"score:      inconclusive: only {count_noun(tested, 'mutant')} tested. Raise --time-budget"
        return
    non_equivalent = tested - score.count(EQUIVALENT)
    killed = score.count(LINT, RUN, MONITOR)
    yield (
        f"score:      {score.percent:.1f} %: killed {killed} of {count_noun(non_equivalent, 'non-equivalent mutant')} "
        f"(required: {MIN_SCORE_PERCENT:.0f} %)"
    )


def mutants_data(scores: Sequence[MutationScore]) -> dict[str, Any]:
    return {
        "apiVersion": API_VERSION,
        "kind": "MutationScore",
        "asked": MIN_SCORE_PERCENT,
        "stubs": [stub.as_dict() for stub in get_stubs()],
        "subjects": [
            {
                "subject": score.label,
                "mutants": score.total_mutants,
                "tried": len(score.results),
                "percent": round(score.percent, 2),
                "inconclusive": score.has_too_few_mutants,
                "runLimit": score.run_limit,
                "against": score.baseline_name or None,
                "counts": {method: score.count(method) for method in (LINT, RUN, MONITOR, EQUIVALENT, SURVIVED)},
                "fates": [
                    {"mutation": result.mutation, "how": result.outcome, "by": result.reason, "runs": result.runs}
                    for result in score.results
                ],
            }
            for score in scores
        ],
    }
