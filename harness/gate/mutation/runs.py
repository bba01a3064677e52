"""Run mutants (procedures with one injected bug) and compare them with the original procedure.

A mutant is killed, which means detected, if its outcome or metrics are worse than the original's in the same test case.
It is also killed if a step acts while its precondition is false, or is reported as done too early
(:mod:`harness.rehearsal.step_contracts`). The failure must recur with other random seeds.

The gate does not make this comparison. It is used to confirm equivalent mutants, and to test the code of the steps.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cache
from itertools import islice

from harness.gate.mutation.mutants import (
    DEFAULT_CLUSTER,
    MutantCluster,
    apply_mutation,
    generate_mutant_cases,
    translate_mutation,
)
from harness.rehearsal import single_run
from harness.rehearsal.case import Case
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.verdict import Verdict
from harness.util.phrases import count_noun

LINT, RUN, MONITOR, EQUIVALENT, SURVIVED = "lint", "run", "monitor", "equivalent", "lives"


@dataclass(frozen=True, slots=True)
class MutantResult:
    """The result of testing one mutant.

    Attributes:
        outcome: How the mutant was killed, or that it survived or is equivalent.
        reason: The rule or failure that killed it, or the reason why it is equivalent.
        case: The case that killed it, or else the default case. Faults use the original procedure's step numbers.
        cluster_name: The name of that case's cluster.
    """

    mutation: str
    outcome: str
    reason: str
    runs: int
    case: Case
    cluster_name: str = DEFAULT_CLUSTER

    @property
    def killed(self) -> bool:
        return self.outcome in (LINT, RUN, MONITOR)


CONFIRMATION_RUNS = 6
"""The number of runs that test whether a mutant presumed to be harmless really behaves like the original.

Most of these runs have a fault at the mutated step or the next one.
"""
MIN_RECURRENCES, RECURRENCE_SEEDS = 2, (11, 12, 13)
"""A failure kills a mutant only if it recurs with at least ``MIN_RECURRENCES`` of the seeds in ``RECURRENCE_SEEDS``.

A mutation also shifts random delays, so a single failure may be a coincidence.
"""
FIRST_PASS_DEFAULT_RUNS, FIRST_PASS_OTHER_RUNS = 14, 4
"""The number of runs that a mutant gets at first, on the default cluster and on each other cluster.

These runs detect most mutants. Only the undetected mutants get the remaining runs.
"""
MAX_STALL_GROWTH = 18.0
"""A mutant is detected if its longest write stall exceeds the original's by more than this many simulated seconds.

The value equals the longest election (ovsdb/raft.c).
"""

type MutantClusters = tuple[MutantCluster, ...]
"""The clusters on which a mutant is tested, with the default cluster first."""
type ClusterCase = tuple[MutantCluster, Case]
"""A cluster and a test case for it. The mutation is not yet applied to the case."""


def run_first_pass(item: tuple[MutantClusters, str]) -> MutantResult:
    """Run a mutant on only the first few test cases of each cluster, which detect most mutants.

    ``item`` holds the test clusters and the mutation.
    """
    clusters, mutation = item
    return _evaluate_mutant(
        clusters,
        mutation,
        islice(_generate_cases(clusters, mutation), FIRST_PASS_DEFAULT_RUNS + 2 * FIRST_PASS_OTHER_RUNS),
    )


def run_remaining_cases(item: tuple[MutantClusters, MutantResult]) -> MutantResult:
    """Run the remaining test cases for a mutant that :func:`run_first_pass` did not detect.

    ``item`` holds the test clusters and the result of that first pass.
    """
    clusters, before = item
    return _evaluate_mutant(
        clusters, before.mutation, islice(_generate_cases(clusters, before.mutation), before.runs, None), before
    )


def confirm_equivalence(item: tuple[MutantClusters, MutantResult]) -> MutantResult:
    """Test the claim that a mutant behaves like the original procedure, on an evenly spaced sample of test cases.

    A result that is worse than the original's refutes the claim.
    """
    clusters, claimed = item
    runs = sample_runs(list(_generate_cases(clusters, claimed.mutation)), CONFIRMATION_RUNS)
    result = _evaluate_mutant(clusters, claimed.mutation, runs, claimed, compares=False)
    return (
        replace(result, outcome=EQUIVALENT, reason=claimed.reason)
        if result.outcome in (SURVIVED, EQUIVALENT)
        else result
    )


def _evaluate_mutant(
    clusters: MutantClusters,
    mutation: str,
    runs: Iterable[ClusterCase],
    before: MutantResult | None = None,
    *,
    compares: bool = True,
) -> MutantResult:
    """Run a mutant on the test cases ``runs`` until one detects it. ``before`` is the result of its earlier runs.

    If ``compares`` is true, a mutant that repeats a step is also compared with the original procedure command by
    command. It counts as equivalent if both send the same commands in every run.
    """
    default, count = clusters[0], before.runs if before is not None else 0
    is_equivalent = compares and mutation.startswith("twice ") and (before is None or before.outcome == EQUIVALENT)
    for cluster, base in runs:
        translated = translate_mutation(mutation, default.plan, cluster.plan)
        summary = single_run.run(apply_mutation(cluster, base, translated))
        count += 1
        method, reason = evaluate_mutant_run(summary, base)
        if method and is_reproducible(cluster, base, translated):
            return MutantResult(mutation, method, reason, count, replace(base, mutation=translated), cluster.name)
        is_equivalent = is_equivalent and summary.sent == _run_baseline(base).sent
    method, reason = SURVIVED, ""
    if is_equivalent:
        method, reason = (
            EQUIVALENT,
            f"the repeated step checks the state first, and all {count} runs sent the same commands as the original",
        )
    return MutantResult(mutation, method, reason, count, replace(default.case, mutation=mutation))


def _generate_cases(clusters: MutantClusters, mutation: str) -> Iterator[ClusterCase]:
    """Yield the first few test cases of every cluster, followed by the remaining cases."""
    translations = [(cluster, translate_mutation(mutation, clusters[0].plan, cluster.plan)) for cluster in clusters]
    remaining = [
        (cluster, generate_mutant_cases(cluster, translated)) for cluster, translated in translations if translated
    ]
    for cluster, cluster_cases in remaining:
        yield from (
            (cluster, case)
            for case in islice(
                cluster_cases, FIRST_PASS_DEFAULT_RUNS if cluster is clusters[0] else FIRST_PASS_OTHER_RUNS
            )
        )
    yield from ((cluster, case) for cluster, cluster_cases in remaining for case in cluster_cases)


def sample_runs(runs: list[ClusterCase], sample_size: int) -> list[ClusterCase]:
    """Return up to ``sample_size`` evenly spaced runs, including the first one, which is fault-free."""
    return [runs[at * len(runs) // sample_size] for at in range(sample_size)] if sample_size < len(runs) else runs


def run_mutant_case(cluster: MutantCluster, base: Case, mutation: str) -> tuple[str, str]:
    """Run the test case ``base`` with ``mutation`` applied. Return how and why it detects the mutant, or ("", "")."""
    return evaluate_mutant_run(single_run.run(apply_mutation(cluster, base, mutation)), base)


def is_reproducible(cluster: MutantCluster, base: Case, mutation: str) -> bool:
    """Return whether the mutant also fails the case ``base`` with other random seeds (:data:`MIN_RECURRENCES`)."""
    recurrences = 0
    for remaining, seed in zip(range(len(RECURRENCE_SEEDS), 0, -1), RECURRENCE_SEEDS, strict=True):
        if recurrences + remaining < MIN_RECURRENCES:
            return False
        recurrences += bool(run_mutant_case(cluster, replace(base, seed=seed), mutation)[0])
        if recurrences == MIN_RECURRENCES:
            return True
    return False


def evaluate_mutant_run(summary: RunSummary, base: Case) -> tuple[str, str]:
    """Return how and why the mutant's run ``summary`` detects the injected bug, or ("", "") if it does not.

    The run is compared with the original procedure's run of the test case ``base``. A problem that occurs in both runs
    does not count.
    """
    if base.planned_faults and not (summary.has_failed or summary.broken or summary.lowest < 0):
        # The mutant passed, so there is no need to run the original procedure for comparison.
        return "", ""
    baseline = _run_baseline(base)
    outcome = describe_regression(summary, baseline)
    if outcome:
        return RUN, outcome
    broken = [message for message in summary.broken if not any(message[:3] == other[:3] for other in baseline.broken)]
    return (MONITOR, broken[0]) if broken else ("", "")


def describe_regression(run: RunSummary, base: RunSummary) -> str:
    """Return the reason why ``run`` is worse than the unmutated run ``base``, or "" if it is not."""
    if run.has_failed and not base.has_failed:
        return f"{run.verdict.value}: {run.reasons[0]}"
    if not run.case.planned_faults and run.verdict is not Verdict.DONE and base.verdict is Verdict.DONE:
        return f"{run.verdict.value}: {run.reasons[0] if run.reasons else 'no reason given'}"
    if run.lowest < min(base.lowest, 0):
        return f"P2: the cluster is {count_noun(-run.lowest, 'server')} short of quorum"
    if run.lowest < base.lowest and not run.case.planned_faults:
        return f"P1: fault tolerance drops to {run.lowest}, compared with {base.lowest} without the mutation"
    stall, usual = run.stall_without_backoff, base.stall_without_backoff
    if not run.case.planned_faults and stall > usual + MAX_STALL_GROWTH:
        return f"L2: writes stop for {stall:.0f} s, compared with {usual:.0f} s without the mutation"
    return ""


@cache
def _run_baseline(case: Case) -> RunSummary:
    """Run the unmutated procedure. The result is cached per process."""
    return single_run.run(case)
