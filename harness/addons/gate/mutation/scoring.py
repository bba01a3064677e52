"""Compute the gate's mutation score, which is the percentage of injected bugs that the gate detects.

A mutant is a procedure with one injected bug, and it is killed if the gate detects the bug. Each mutant is linted
first, and a new finding kills it. Otherwise, it runs on the clusters of :mod:`harness.addons.gate.mutation.clusters`
and is evaluated by :mod:`harness.addons.gate.mutation.runs`. A mutant that survives either behaves like the original
procedure (it is equivalent), or reveals a gap in the gate.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import TypeVar

from harness.addons.gate.engine import GateSettings
from harness.addons.gate.mutation.clusters import MutantCluster, mutant_clusters
from harness.addons.gate.mutation.runs import (
    EQUIVALENT,
    LINT,
    MONITOR,
    RUN,
    SURVIVED,
    MutantResult,
    confirm_equivalence,
    run_first_pass,
    run_remaining_cases,
)
from harness.addons.gate.subject import Subject, plan_to_runbook
from harness.addons.runbooks import lint
from harness.cluster import CENTRAL, ClusterView
from harness.cluster.procedure_names import PlanVerb
from harness.procedures import mutations
from harness.procedures.plan import Plan
from harness.procedures.steps import CheckDirectory, CheckStatus, ClearFiles, ConfirmEnd, Label, Remove, SetEnv, Step
from harness.procedures.steps.projection import explain_swappable
from harness.rehearsal import worker_pool
from harness.rehearsal.worker_pool import StopPredicate

T = TypeVar("T")


def explain_equivalence(plan: Plan, mutation: str, members: int) -> str:
    """Return why ``mutation`` does not change the behavior of ``plan``, or "" if no such reason is known.

    ``members`` is the initial cluster size. For example, adjacent steps can be swapped if neither writes state that the
    other reads or writes. A step can be repeated if it first checks for the state that it has just established. An
    existence check can be dropped because the API server rejects the same request.

    These arguments are not proofs, so :func:`harness.addons.gate.mutation.runs.confirm_equivalence` also runs each such
    mutant. A worse result than the original's refutes the argument.
    """
    kind, _, key = mutation.partition(" ")
    at = mutations.make_step_keys(plan).index(key)
    step = plan.steps[at]
    if kind == mutations.SWAP_WITH_NEXT:
        return explain_swappable(step, plan.steps[at + 1])
    if kind == "twice" and type(step).satisfied is not Step.satisfied:
        return "the repeated step is skipped, because its first execution has already reached the desired state"
    if kind == "unchecked" and isinstance(step, SetEnv):
        return "the skipped check only tests that the workload exists, which the API server also enforces"
    if kind == "twice" and isinstance(step, ClearFiles):
        return "the step lists the files first, so repeating it removes only files that should already be gone"
    if kind == "leader-only" and isinstance(step, Remove) and plan.verb == PlanVerb.REMOVE and members == 3:
        return (
            "with three members, both remaining servers must store the removal to commit it, so checking the "
            "leader is enough"
        )
    if kind == "reversed" and isinstance(step, SetEnv) and step.workload != CENTRAL:
        # The reversed order does not matter to clients, but a ConfirmEnd step checks it. The mutant is therefore not
        # equivalent if such a step follows before the workload's variables are set again.
        env_steps = [other for other in plan.steps if isinstance(other, SetEnv) and other.workload == step.workload]
        ends = (other for other in plan.steps[at + 1 :] if isinstance(other, ConfirmEnd) or other in env_steps)
        if not isinstance(next(ends, None), ConfirmEnd):
            return "clients try the addresses in random order (ovsdb-client(1), ovn-nbctl(8))"
    if kind == "drop" and isinstance(step, SetEnv):
        before = {
            (other.workload, other.variable): other.addresses for other in plan.steps[:at] if isinstance(other, SetEnv)
        }
        if before.get((step.workload, step.variable)) == step.addresses:
            return "an earlier step sets the same value, and no step changes it in between"
    return ""


MIN_SCORE_PERCENT = 95.0
"""The minimum mutation score: the percentage of behavior-changing mutants that the gate must detect.

If testing stops early, the score is also inconclusive unless this percentage of the requested mutants was tested.
"""


@dataclass(frozen=True, slots=True)
class MutationScore:
    """The mutation score of a subject.

    Attributes:
        total_mutants: The total number of mutants.
        results: The results of the mutants that were tested.
        is_incomplete: Whether the time ran out or testing was stopped.
        has_too_few_mutants: Whether too few mutants were tested for the score to be meaningful.
    """

    label: str
    total_mutants: int
    results: tuple[MutantResult, ...]
    is_incomplete: bool = False
    has_too_few_mutants: bool = False

    def count(self, *hows: str) -> int:
        return sum(result.outcome in hows for result in self.results)

    @property
    def percent(self) -> float:
        """The percentage of non-equivalent mutants that were killed."""
        real = len(self.results) - self.count(EQUIVALENT)
        return 100.0 * self.count(LINT, RUN, MONITOR) / real if real else 100.0


def evaluate_mutants(
    clusters: tuple[MutantCluster, ...],
    jobs: int = 1,
    sample_size: int | None = None,
    should_stop: StopPredicate = worker_pool.never,
) -> Iterator[MutantResult]:
    """Yield results for all mutants on the clusters ``clusters``, or for ``sample_size`` evenly spaced mutants.

    The slowest work comes last, so that ``should_stop`` can skip it. A mutant can be yielded twice. If it survives its
    first few test cases, it is yielded again after the remaining ones. If it is presumed equivalent to the original
    procedure, it is yielded immediately, and again after test runs have checked that.
    """
    default = clusters[0]
    pending: list[tuple[tuple[MutantCluster, ...], str]] = []
    claims: list[tuple[tuple[MutantCluster, ...], MutantResult]] = []
    for mutation in sample_mutants([*mutations.list_mutations(default.plan, default.view)], sample_size):
        result = evaluate_without_running(default, mutation)
        if result is None:
            pending.append((clusters, mutation))
            continue
        claims += [(clusters, result)] if result.outcome == EQUIVALENT else []
        yield result
    survivors = []
    for result in worker_pool.ordered_map(run_first_pass, pending, jobs, should_stop=should_stop):
        survivors += [(clusters, result)] if result.outcome in (SURVIVED, EQUIVALENT) else []
        yield result
    yield from worker_pool.ordered_map(confirm_equivalence, claims, jobs, should_stop=should_stop)
    yield from worker_pool.ordered_map(run_remaining_cases, survivors, jobs, should_stop=should_stop)


def evaluate_without_running(default_cluster: MutantCluster, mutation: str) -> MutantResult | None:
    """Return the mutant's result if lint detects it, or if it is known to behave like the original procedure.

    Return None if only running the mutant can decide.
    """
    view = default_cluster.view
    plan = replace(default_cluster.plan, exported_steps=default_cluster.plan.steps)
    mutant = mutations.unwrap_steps(mutations.apply_mutation(plan, mutation, view))
    before, after = (_count_findings(variant, view) for variant in (plan, mutant))
    new_rules = [rule for rule in after if after[rule] > before[rule]]
    mutant_case = replace(default_cluster.case, mutation=mutation)
    if new_rules:
        return MutantResult(mutation, LINT, ", ".join(sorted(new_rules)), 0, mutant_case)
    reason = explain_equivalence(plan, mutation, len(view.labelled()))
    return MutantResult(mutation, EQUIVALENT, reason, 0, mutant_case) if reason else None


def _count_findings(plan: Plan, view: ClusterView) -> Counter[str]:
    parts = [plan]
    if (plan.procedure, plan.verb) == ("documented", "replace"):  # Lint the removal and the addition separately.
        entries = (at for at, step in enumerate(plan.steps) if isinstance(step, CheckDirectory | CheckStatus | Label))
        middle = next(entries, len(plan.steps))
        removal, addition = plan.steps[:middle], plan.steps[middle:]
        parts = [
            replace(plan, verb=PlanVerb.REMOVE, new=None, steps=removal),
            replace(plan, verb=PlanVerb.ADD, old=None, steps=addition),
        ]
    procedures = [plan_to_runbook(part, view, "plan") for part in parts if part.steps]
    return Counter(finding.rule for procedure in procedures for finding in lint.lint(procedure, view))


MutantProgressCallback = Callable[[tuple[MutantResult, ...], int], None]
"""A progress callback, called after each result with the results so far and the total number of mutants."""


def score_plan_mutants(
    subject: Subject,
    settings: GateSettings,
    stopped: StopPredicate = worker_pool.never,
    on_progress: MutantProgressCallback = lambda _found, _of: None,
) -> MutationScore:
    """Test the mutants of the plan ``subject`` within the time budget, and return the mutation score."""
    clusters = mutant_clusters(subject)
    total = sum(1 for _ in mutations.list_mutations(clusters[0].plan, clusters[0].view))
    is_expired = partial(replace(settings, should_stop=stopped).is_expired, settings.clock())
    return collect_score(
        subject.label,
        evaluate_mutants(clusters, settings.jobs, settings.runs, is_expired),
        total,
        settings,
        is_expired,
        on_progress,
    )


def collect_score(
    label: str,
    results: Iterable[MutantResult],
    total_mutants: int,
    settings: GateSettings,
    should_stop: StopPredicate,
    on_progress: MutantProgressCallback,
) -> MutationScore:
    """Compute a mutation score from the mutant results ``results``, stopping early if ``should_stop`` returns true.

    If a mutant has several results, the last one is used. ``total_mutants`` is the total number of mutants.
    """
    latest = dict[str, MutantResult]()
    for result in results:
        latest[result.mutation] = result
        on_progress(tuple(latest.values()), total_mutants)
        if should_stop():
            break
    stopped_early, requested = should_stop(), min(settings.runs or total_mutants, total_mutants)
    return MutationScore(
        label,
        total_mutants,
        tuple(latest.values()),
        stopped_early,
        stopped_early and 100 * len(latest) < MIN_SCORE_PERCENT * requested,
    )


def sample_mutants(mutants: Sequence[T], sample_size: int | None) -> Sequence[T]:
    """Return up to ``sample_size`` evenly spaced mutants, or all of them if ``sample_size`` is None."""
    return mutants[:: max(1, len(mutants) // sample_size)][:sample_size] if sample_size else mutants
