"""Run the gate on a mutant, and decide from its verdict whether the mutant is killed.

A mutant is killed only if ``ovnswap gate`` exits with code 1 on it. If the original procedure fails too, the mutant
must fail for an additional reason.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, replace

from harness.errors import BadInput, ExitCode, OvnswapError
from harness.gate._lint_levels import demote_guesses
from harness.gate.baselines.step_changes import compare_steps
from harness.gate.engine import gate_plan
from harness.gate.mutation.runs import LINT, RUN, SURVIVED
from harness.gate.result import FAILED, GateResult
from harness.gate.settings import GateSettings
from harness.gate.stages import partition_clusters
from harness.gate.subject import Subject
from harness.runbooks.lint import ERROR, WARNING, LintFinding

FAULT_FREE_STAGES = ("calm", "schedules")
"""The stages without faults. A failure there cannot be attributed to a fault, so it decides the verdict."""

Reasons = Counter[tuple[str, str]]
"""The reasons for a failed verdict. Each is a pair of ``LINT`` and a rule ID, or of ``RUN`` and a kind of failure."""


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
    """Return the settings of ``ovnswap gate --runs RUN_LIMIT --jobs 1 --replays 0``."""
    # The runs on other releases cannot change the verdict.
    return replace(settings, budget=None, runs=run_limit, jobs=1, max_real_replays=0, other_profiles=())


def gate_mutant(
    mutant: Subject, settings: GateSettings, baseline: Subject | None, original: GateVerdict
) -> GateVerdict:
    """Return the gate's verdict on a mutated plan. Skip the remaining runs as soon as the mutant is certain to fail."""
    try:
        linted = GateVerdict(_count_errors(_lint(mutant, settings, baseline), settings))
        if linted.reasons - original.reasons:
            return linted
        if not original.reasons:
            verdict = _gate_until_failure(mutant, settings, baseline)
            if verdict is not None:
                return verdict
        return GateVerdict.from_result(gate_plan(mutant, settings, baseline=baseline))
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


def _count_errors(findings: Iterable[LintFinding], settings: GateSettings) -> Reasons:
    failing_levels = (ERROR, WARNING) if settings.strict else (ERROR,)
    return Counter((LINT, finding.rule) for finding in findings if finding.level in failing_levels)


def _gate_until_failure(mutant: Subject, settings: GateSettings, baseline: Subject | None) -> GateVerdict | None:
    """Run the gate until a fault-free run fails. Return None if it was stopped for a failure that it did not report."""
    has_failed, failures_before = False, 0

    def note_failure(stage: str, _runs: int, failures: int) -> None:
        nonlocal has_failed, failures_before
        has_failed |= stage in FAULT_FREE_STAGES and failures > failures_before
        failures_before = failures

    stopping = replace(settings, should_stop=lambda: has_failed or settings.should_stop())
    verdict = GateVerdict.from_result(gate_plan(mutant, stopping, note_failure, baseline=baseline))
    return None if has_failed and not verdict.reasons else verdict
