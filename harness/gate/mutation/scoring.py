"""Compute the gate's mutation score, which is the percentage of injected bugs that the gate detects.

A mutant is a procedure with one injected bug. It is killed only if ``ovnswap gate`` exits with code 1 on it, so
:func:`score_plan_mutants` passes each mutant to the function that the command uses. If the original procedure fails
too, the mutant must fail for an additional reason. Mutants that behave like the original procedure (equivalent mutants)
are left out of the score.

:func:`evaluate_mutants` serves another purpose. It compares the runs of a mutant with those of the original, which also
detects bugs in the code of a step. The gate does not make that comparison, so its results are not a score of the gate.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.procedure_names import PlanVerb
from harness.emulator.stubs import Stub, get_stubs, use_stubs
from harness.errors import BadInput, ExitCode, OvnswapError
from harness.gate.baselines.step_changes import compare_steps
from harness.gate.engine import run_gate
from harness.gate.lint_findings import demote_guesses
from harness.gate.mutation.mutants import (
    MutantCluster,
    build_mutant_subject,
    build_original_subject,
    describe_mutant_form,
    is_step_code_mutation,
    mutant_clusters,
)
from harness.gate.mutation.runs import (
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
from harness.gate.result import FAILED, GateResult
from harness.gate.settings import GateSettings
from harness.gate.stages import partition_clusters
from harness.gate.subject import Subject, plan_to_runbook
from harness.procedures import mutations
from harness.procedures.plan import Plan
from harness.procedures.steps import CheckDirectory, CheckStatus, ClearFiles, ConfirmEnd, Label, Remove, SetEnv, Step
from harness.procedures.steps.projection import explain_swappable
from harness.rehearsal import worker_pool
from harness.rehearsal.depth import Depth
from harness.rehearsal.worker_pool import StopPredicate
from harness.runbooks import lint
from harness.runbooks.lint import ERROR, WARNING, LintFinding

type Reasons = Counter[tuple[str, str]]
"""The reasons for a failed verdict. Each is a pair of ``LINT`` and a rule ID, or of ``RUN`` and a kind of failure."""


def explain_equivalence(plan: Plan, mutation: str, members: int) -> str:
    """Return why ``mutation`` does not change the behavior of ``plan``, or "" if no such reason is known.

    ``members`` is the initial cluster size. For example, adjacent steps can be swapped if neither writes state that the
    other reads or writes. A step can be repeated if it first checks for the state that it has just established. An
    existence check can be dropped because the API server rejects the same request.

    These arguments are not proofs, so :func:`harness.gate.mutation.runs.confirm_equivalence` also runs each such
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
"""The minimum mutation score: the percentage of behavior-changing mutants that the gate must detect."""
_RUN_LIMIT = 20
"""The default number of runs that the gate gets for each mutant of a plan, as with ``--runs``."""


@dataclass(frozen=True, slots=True)
class MutationScore:
    """The mutation score of a subject.

    Attributes:
        total_mutants: The total number of mutants.
        results: The results of the mutants that were tested.
        is_incomplete: Whether the time ran out or testing was stopped.
        has_too_few_mutants: Whether some of the requested mutants were not tested, so that the score is inconclusive.
        gated_as: The kind of input that each mutant was passed to the gate as, such as "a Python procedure".
        run_limit: The gate's ``--runs`` for each mutant.
        baseline_name: The gate's ``--against``, or "" if there was no baseline.
    """

    label: str
    total_mutants: int
    results: tuple[MutantResult, ...]
    is_incomplete: bool = False
    has_too_few_mutants: bool = False
    gated_as: str = ""
    run_limit: int = 0
    baseline_name: str = ""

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
    *,
    is_selected: Callable[[str], bool] = lambda _mutation: True,
) -> Iterator[MutantResult]:
    """Compare the selected mutants, or ``sample_size`` evenly spaced ones, with the original on ``clusters``.

    The slowest work comes last, so that ``should_stop`` can skip it. A mutant can be yielded twice. If it survives its
    first few test cases, it is yielded again after the remaining ones. If it is presumed equivalent to the original
    procedure, it is yielded immediately, and again after test runs have checked that.
    """
    default = clusters[0]
    pending: list[tuple[tuple[MutantCluster, ...], str]] = []
    claims: list[tuple[tuple[MutantCluster, ...], MutantResult]] = []
    selected = [*filter(is_selected, mutations.list_mutations(default.plan, default.view))]
    for mutation in sample_mutants(selected, sample_size):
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
    """Return the mutant's result if it has a new lint error, or is known to behave like the original procedure.

    Return None if only running the mutant can decide.
    """
    plan, view = default_cluster.plan, default_cluster.view
    mutant = mutations.unwrap_steps(mutations.apply_mutation(plan, mutation, view))
    before, after = (_count_errors(variant, view) for variant in (plan, mutant))
    new_rules = [rule for rule in after if after[rule] > before[rule]]
    mutant_case = replace(default_cluster.case, mutation=mutation)
    if new_rules:
        return MutantResult(mutation, LINT, ", ".join(sorted(new_rules)), 0, mutant_case)
    reason = explain_equivalence(plan, mutation, len(view.labelled()))
    return MutantResult(mutation, EQUIVALENT, reason, 0, mutant_case) if reason else None


def _count_errors(plan: Plan, view: ClusterView) -> Counter[str]:
    parts = [replace(plan, exported_steps=plan.steps)]  # This disables the rules for edited exports.
    if (plan.procedure, plan.verb) == ("documented", "replace"):  # Lint the removal and the addition separately.
        entries = (at for at, step in enumerate(plan.steps) if isinstance(step, CheckDirectory | CheckStatus | Label))
        middle = next(entries, len(plan.steps))
        removal, addition = plan.steps[:middle], plan.steps[middle:]
        parts = [
            replace(plan, verb=PlanVerb.REMOVE, new=None, steps=removal),
            replace(plan, verb=PlanVerb.ADD, old=None, steps=addition),
        ]
    procedures = [plan_to_runbook(part, view, "plan") for part in parts if part.steps]
    findings = (finding for procedure in procedures for finding in lint.lint(procedure, view))
    return Counter(finding.rule for finding in findings if finding.level == lint.ERROR)


type MutantProgressCallback = Callable[[tuple[MutantResult, ...], int], None]
"""A progress callback, called after each result with the results so far and the total number of mutants."""


def score_plan_mutants(
    subject: Subject,
    settings: GateSettings,
    stopped: StopPredicate = worker_pool.never,
    on_progress: MutantProgressCallback = lambda _found, _of: None,
    *,
    baseline: Subject | None = None,
    run_limit: int = _RUN_LIMIT,
) -> MutationScore:
    """Gate the mutants of the plan ``subject``, and return the mutation score.

    Each mutant is gated as with ``--depth full --runs RUN_LIMIT``, and with ``--against`` if ``baseline`` is given.
    ``settings.runs`` limits the number of mutants.
    """
    is_expired = replace(settings, should_stop=stopped).is_expired
    subject, baseline = subject.without_export(), baseline and baseline.without_export()  # Mutants are made of steps.
    mutant_gate = _MutantGate.prepare(subject, replace(settings, should_stop=is_expired), baseline, run_limit)
    names = mutant_gate.list_mutations()
    results = worker_pool.ordered_map(
        mutant_gate.evaluate, sample_mutants(names, settings.runs), settings.jobs, is_expired, max_pending=2
    )
    score = collect_score(subject.label, filter(None, results), len(names), settings, is_expired, on_progress)
    return replace(
        score,
        gated_as=describe_mutant_form(subject),
        run_limit=run_limit,
        baseline_name=baseline.label if baseline is not None else "",
    )


@dataclass(frozen=True, slots=True)
class _MutantGate:
    """The gate's options for the mutants of ``subject``, and its verdict on the unmutated procedure (``original``)."""

    subject: Subject
    clusters: tuple[MutantCluster, ...]
    settings: GateSettings
    baseline: Subject | None
    original: GateVerdict
    stubs: tuple[Stub, ...] = field(default_factory=get_stubs)

    @classmethod
    def prepare(cls, subject: Subject, settings: GateSettings, baseline: Subject | None, run_limit: int) -> _MutantGate:
        clusters, limited = mutant_clusters(subject), limit_settings(settings, run_limit)
        unmutated = build_original_subject(subject, clusters[0])
        result = run_gate(unmutated, replace(limited, jobs=settings.jobs), baseline=baseline)
        if settings.jobs > 1:  # The caller's stop condition cannot be sent to a worker process.
            limited = replace(limited, should_stop=worker_pool.is_cancelled)
        return cls(subject, clusters, limited, baseline, GateVerdict.from_result(result))

    def list_mutations(self) -> list[str]:
        """Return the mutations that the author of a procedure could make."""
        names = mutations.list_mutations(self.clusters[0].plan, self.clusters[0].view)
        return [name for name in names if not is_step_code_mutation(name)]

    def evaluate(self, mutation: str) -> MutantResult | None:
        """Return the result for ``mutation``, or None if testing was stopped before it was known.

        Equivalence is decided first, so that the gate gets no credit for rejecting a harmless edit.
        """
        default = self.clusters[0]
        case = replace(default.case, mutation=mutation)
        if reason := explain_equivalence(default.plan, mutation, len(default.view.labelled())):
            result = confirm_equivalence((self.clusters, MutantResult(mutation, EQUIVALENT, reason, 0, case)))
            if result.outcome == EQUIVALENT:
                return result
        mutant = build_mutant_subject(self.subject, default, mutation)
        with use_stubs(self.stubs):  # A worker process may have to parse the baseline.
            verdict = gate_mutant(mutant, self.settings, self.baseline, self.original)
        if self.settings.should_stop():
            return None
        return MutantResult(mutation, *verdict.classify(self.original), verdict.runs, case)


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
        stopped_early and len(latest) < requested,
    )


def sample_mutants[T](mutants: Sequence[T], sample_size: int | None) -> Sequence[T]:
    """Return up to ``sample_size`` evenly spaced mutants, or all of them if ``sample_size`` is None."""
    return mutants[:: max(1, len(mutants) // sample_size)][:sample_size] if sample_size else mutants


@dataclass(frozen=True, slots=True)
class GateVerdict:
    """The reasons why the gate failed, which are empty if it did not fail, and the number of runs that it took."""

    reasons: Reasons
    runs: int = 0

    @classmethod
    def from_result(cls, result: GateResult) -> GateVerdict:
        runs = sum(stage.total_runs for stage in result.stages)
        if result.verdict != FAILED:
            return cls(Counter(), runs)
        reasons = Counter((LINT, finding.rule) for finding in result.errors)
        reasons.update({(RUN, f"{failure.verdict.value}: {failure.description}"): 1 for failure in result.failures})
        reasons.update((RUN, f"regression: {regression}") for regression in result.regressions)
        return cls(reasons, runs)

    def classify(self, original: GateVerdict) -> tuple[str, str]:
        """Return the outcome and its reason for a mutant with this verdict, given the ``original`` procedure's."""
        added = self.reasons - original.reasons
        if rules := sorted(reason for kind, reason in added if kind == LINT):
            return LINT, ", ".join(rules)
        return next(iter(added), (SURVIVED, ""))


def limit_settings(settings: GateSettings, run_limit: int) -> GateSettings:
    """Return the settings of ``ovnswap gate --depth full --runs RUN_LIMIT --jobs 1 --replays 0``."""
    # Only the full list has pairs of faults. The runs on other releases cannot change the verdict.
    settings = replace(settings, depth=Depth.FULL, budget=None, runs=run_limit, jobs=1, max_real_replays=0)
    return replace(settings, other_profiles=(), measures_longest_stall=False)


def gate_mutant(
    mutant: Subject, settings: GateSettings, baseline: Subject | None, original: GateVerdict
) -> GateVerdict:
    """Return the gate's verdict on a mutated plan. Skip the runs if lint already fails the mutant."""
    try:
        linted = GateVerdict(_count_failing_findings(_lint(mutant, settings, baseline), settings))
        if linted.reasons - original.reasons:
            return linted
        return GateVerdict.from_result(run_gate(mutant, settings, baseline=baseline))
    except OvnswapError as error:
        return GateVerdict(Counter([(RUN, f"error: {error.seen}")] if error.exit_code is ExitCode.FAILED else []))


def _lint(mutant: Subject, settings: GateSettings, baseline: Subject | None) -> list[LintFinding]:
    """Return the findings that the gate reports for its first cluster even if all of its runs pass."""
    variants = mutant.select_clusters(settings.profiles)
    first = next((variant for variant in variants if partition_clusters(mutant, [variant])[0]), None)
    if first is None:
        return []
    findings = list(demote_guesses(mutant.findings(first)))
    if baseline is not None:
        with suppress(BadInput):  # The baseline may apply only to other clusters.
            findings += compare_steps(mutant, baseline, first).findings
    return findings


def _count_failing_findings(findings: Iterable[LintFinding], settings: GateSettings) -> Reasons:
    failing_levels = (ERROR, WARNING) if settings.strict else (ERROR,)
    return Counter((LINT, finding.rule) for finding in findings if finding.level in failing_levels)
