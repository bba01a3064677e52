"""The gate's result for one procedure, runbook, script or controller, and the rules that determine its verdict."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.cluster.runs.recording import Recording
from harness.cluster.script_caveats import describe_unaccepted, find_unaccepted_scripts
from harness.cluster.switches import SwitchRestarts, find_worst_restarts
from harness.emulator.helm.upgrade import Assumption
from harness.emulator.sandbox.unsupported import UnsupportedCommand
from harness.errors import ExitCode
from harness.gate.bash_check import BashCheck
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.exemptions import CANNOT_RESUME
from harness.gate.exposure import ClusterExposure
from harness.gate.gaps import Gap, explain_gaps, list_command_gaps, list_procedure_gaps
from harness.gate.lint_findings import demote_guesses, select_errors
from harness.gate.releases import OtherReleaseRun
from harness.gate.settings import ALL_CASES, CaseSelection
from harness.gate.subject import Subject
from harness.rehearsal.case import Case
from harness.rehearsal.depth import Depth
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.statistics import SkippedHandovers, describe_failure, failure_key
from harness.rehearsal.verdict import Verdict
from harness.runbooks.lint import LintFinding
from harness.runbooks.lint.base import SourceLine
from harness.util.phrases import count_noun

PASSED, FAILED, INCONCLUSIVE = "passed", "failed", "nothing"
"""The verdicts. ``INCONCLUSIVE`` means that too little was tested, and is displayed as "inconclusive"."""
EXIT_CODES = {PASSED: ExitCode.OK, FAILED: ExitCode.FAILED, INCONCLUSIVE: ExitCode.INCONCLUSIVE}
FAULT_FREE_STAGES = ("calm", "schedules")
FAULT_STAGES = ("faults", "pairs")
"""The names of the groups of test cases (stages) that inject one fault and two faults per run."""
MAX_DETAILED_FAILURES = 5
"""The number of failures that reports show in full."""

VERDICTS_BY_EXIT_CODE = {
    ExitCode.OK: "passed",
    ExitCode.INCONCLUSIVE: "inconclusive",
    ExitCode.FAILED: "failed",
    ExitCode.INTERRUPTED: "interrupted",
}
"""The verdict for each exit code, in order of increasing precedence."""


@dataclass(frozen=True, slots=True)
class BaseFailure:
    """The case in which the base fails, and its counterpart of the procedure's worst problem."""

    case: Case
    problem: str


@dataclass(frozen=True, slots=True)
class FailureMode:
    """A group of runs that fail in the same way, represented by the shortest run.

    Attributes:
        count: The number of runs in the group.
        stages: The gate stages in which the failure occurred.
        variant_count: The number of cluster variants on which it occurred.
        line: The runbook line to which the failure is attributed.
        real_server_run: The result of replaying the shortest run on real ovsdb-server processes, if it was replayed.
        recording: The timeline of that replay.
    """

    verdict: Verdict
    description: str
    count: int
    stages: tuple[str, ...]
    variant_count: int
    variant: ClusterVariant
    shortest_run: RunSummary
    line: int = 0
    real_server_run: RunSummary | None = None
    recording: Recording | None = None
    exemption_reason: str = ""
    """The reason why the runs of this group are exempt, or "" if they count against the procedure."""
    replay_skip_reason: str = ""
    """The reason why a requested replay on real servers has no result."""
    file: str = ""
    """The file that ``line`` refers to, such as a called script or a Python module, or "" for the runbook itself."""
    simulated_recording: Recording | None = None
    """The timeline of the shortest simulated run, or None if it has not been recorded.

    For a plan, a report can record it later by repeating the run. For a script, it must be stored here.
    """
    replay_mismatch: str = ""
    """The reason why the replay on real servers does not confirm this failure, or "" if it failed the same check."""
    lab_nodes: str = ""
    """A note for the replay command that says which simulated node stands for which node of the user's plan.

    The messages show the user's node names, but a replay shows the simulated ones. The note is "" if they are the same.
    """
    ovs_bug: str = ""
    """A description of the known OVS bug that causes the shortest run to fail, or ""."""
    base_difference: str = ""
    """The reason why a pull request does not inherit the shortest run from its base, or ""."""
    base_failure: BaseFailure | None = None
    """The base's own failure, if the shortest run is inherited."""
    max_seconds_without_quorum: float = 0.0
    """The longest time without quorum of any run in the group."""

    @property
    def is_confirmed(self) -> bool:
        """Whether the replay on real servers failed the same check as the simulated run."""
        return self.real_server_run is not None and not self.replay_mismatch


@dataclass(frozen=True, slots=True)
class StageResult:
    """The statistics of one gate stage, which is a group of test cases such as all runs with one fault.

    ``description`` appears in reports. ``total_runs`` counts all runs, ``failed_runs`` the failed runs, and
    ``ineffective_runs`` the runs whose fault had no effect. ``exempt_runs`` are not included in ``failed_runs``.
    ``is_complete`` is true if every case of the stage ran.
    """

    name: str
    description: str
    total_runs: int
    failed_runs: int
    ineffective_runs: int
    is_complete: bool
    cpu_seconds: float
    exempt_runs: int = 0
    inherited_runs: int = 0
    """The number of ``failed_runs`` that a pull request inherits from its base."""


@dataclass(frozen=True, slots=True)
class PullRequestResult:
    """The facts that only the gate of a changed or new procedure needs.

    Attributes:
        cases_digest: A fingerprint of the cases that ran.
        has_lost_writes: Whether a run that is not exempt lost writes.
    """

    cases_digest: str
    has_lost_writes: bool


@dataclass(frozen=True, slots=True)
class GateMetrics:
    """The metrics used to compare two procedures.

    Durations are the maximum over the fault-free runs on each cluster, in simulated seconds. ``pass_percent`` is the
    percentage of runs that passed, excluding exempt runs and runs whose fault had no effect. ``stall_seconds`` is the
    whole write stall, and ``limited_stall_seconds`` is the part to which the limit applies.

    ``switch_restarts`` has the most disruptive fault-free run on each cluster. ``skipped_handovers`` covers all runs.
    ``omitted_workers`` is the largest number of workers that the lab of a run did not simulate.
    """

    stall_seconds: Mapping[str, float]
    zero_tolerance_seconds: Mapping[str, float]
    quorum_loss_seconds: Mapping[str, float]
    pass_percent: float
    lowest_tolerance: int
    limited_stall_seconds: Mapping[str, float] = field(default_factory=dict)
    switch_restarts: Mapping[str, SwitchRestarts | None] = field(default_factory=dict)
    skipped_handovers: SkippedHandovers = field(default_factory=SkippedHandovers)
    omitted_workers: int = 0


@dataclass(slots=True)
class GateResult:
    """The gate's result for one procedure, runbook or script.

    ``variants`` lists the tested clusters, and ``skipped_variants`` lists the skipped clusters with the reason.
    ``failures`` lists the failures that count against the procedure, and ``tolerated_failures`` lists the exempt
    runs.
    """

    subject: Subject
    digest: str
    findings: tuple[LintFinding, ...]
    variants: tuple[ClusterVariant, ...]
    skipped_variants: tuple[tuple[ClusterVariant, str], ...]
    stages: tuple[StageResult, ...]
    failures: tuple[FailureMode, ...]
    tolerated_failures: tuple[FailureMode, ...]
    metrics: GateMetrics
    seconds: float
    added_risks: tuple[RunSummary, ...] = field(default=(), kw_only=True)
    """The runs that pass, although their fault does more damage than without the change."""
    incomplete_reason: str = ""
    is_interrupted: bool = False
    """Whether the user stopped the gate."""
    regressions: tuple[str, ...] = ()
    """The metrics in which this procedure is worse than the baseline procedure that it was compared with."""
    strict: bool = False
    baseline_name: str = ""
    edit: SourceLine | None = None
    """The changed line at which a regression is reported, or None if no line differs from the baseline."""
    baseline_metrics: GateMetrics | None = None
    not_run_reason: str = ""
    """The reason why the file was neither interpreted nor run, or "" if it was."""
    refused: tuple[UnsupportedCommand, ...] = ()
    """The program's commands that the lab could not execute."""
    helm_assumptions: tuple[Assumption, ...] = field(default=(), kw_only=True)
    """The assumptions under which the lab simulated the program's Helm upgrades."""
    depth: Depth = Depth.STANDARD
    has_run_limit: bool = field(default=False, kw_only=True)
    """Whether ``--runs`` shortened the list of cases."""
    has_missing_runs: bool = False
    """Whether a selected case or its run on the base has no result, for example after a timeout."""
    has_lost_worker: bool = field(default=False, kw_only=True)
    """Whether those results are missing because a worker process was killed."""
    coverage: tuple[int, int] = (0, 0)
    """The numbers of tested and of possible (fault kind, step) combinations. A fault without effect does not count."""
    execution_method: str = ""
    """The execution method of a script or runbook (built-in interpreter or sandbox), or "" for a plan."""
    is_idle: bool = False
    """Whether the program changes nothing on a healthy cluster. Faults are injected at changes, so none was tested."""
    step_changes: tuple[str, ...] = ()
    """The difference between the steps of the baseline and those of this procedure, with one line per step."""
    compared_runs: int = 0
    """The number of cases that both this procedure and the baseline ran. ``baseline_metrics`` covers only these."""
    unrepeatable_runs: int = 0
    """The number of failed runs that had a different verdict when they were repeated in a new lab."""
    exposures: tuple[ClusterExposure, ...] = ()
    """The steps of a plan during which a single failure costs quorum, for each cluster size that has such steps."""
    tested_variant_count: int = 0
    """The number of clusters that had at least one run. A short list may not reach all ``variants``."""
    unexecuted_export: str = ""
    """The reason why only the steps of an export were tested instead of its text, or ""."""
    tested_releases: tuple[str, ...] = ()
    """The Kube-OVN releases that had at least one run."""
    waived_steps: tuple[int, ...] = ()
    """The numbers of the steps that may lose quorum, on the first cluster that has such steps."""
    approval_digest: str = ""
    """The digest that approves the difference from the baseline, or "" if an approval cannot change the verdict."""
    approval: str = ""
    """The location and the reason of the approval that was applied, or ""."""
    approved_regressions: tuple[str, ...] = ()
    selection: CaseSelection = ALL_CASES
    """The fault types and the shard to which the runs were limited."""
    takeover_runs: int = 0
    """The number of runs in which the guarded procedure took over from a resumable procedure."""
    skipped_steps: tuple[str, ...] = ()
    """The procedure's own steps that any of those runs skipped."""
    stub_advice: str = ""
    """The advice on the programs that the lab could not run, such as a stub, if any."""
    command_step_count: int = 0
    """The number of ``RunCommand`` steps in the plan. A lab does not execute their programs."""
    tested_variants: tuple[ClusterVariant, ...] = ()
    """The clusters that had a run, except those that reproduce a known failure."""
    other_releases: tuple[OtherReleaseRun, ...] = ()
    """The fault-free runs on the releases that do not decide the verdict."""
    untested_hazards_reason: str = ""
    """The reason why a program had no run with a known hazard, or ""."""
    bash_check: BashCheck | None = None
    """The check of the interpreter against real bash, or None if the interpreter did not run a shell script."""
    has_changed_addresses: bool = False
    """Whether the member addresses differ from the baseline's. Both labs take them from the files, so a typo passes."""
    pull_request: PullRequestResult | None = None
    inherited_failures: tuple[FailureMode, ...] = ()
    """The failures that the base of a pull request has too. They are not included in ``failures``."""
    approved_failures: tuple[FailureMode, ...] = ()
    """The new failures that ``approval`` accepts. They are not included in ``failures``."""
    expired_approvals: tuple[str, ...] = ()
    """The location and the reason of each approval that the pull request added for another version of the procedure."""
    base_unreached_commands: tuple[str, ...] = ()
    """The commands that the base of a pull request does not reach. They are listed only if the procedure has any."""
    inherited_gaps: tuple[Gap, ...] = ()
    approved_gaps: tuple[Gap, ...] = ()
    overlapping_shutdowns: tuple[str, ...] = field(default=(), kw_only=True)
    """The members that had pending shutdowns at the same time in the fault-free run."""
    unmatched_hosts: tuple[str, ...] = ()
    """The host patterns of the Ansible plays that were skipped because they match no host."""

    @property
    def is_sample(self) -> bool:
        """Whether the gate passed without testing every fault type at every step."""
        return self.verdict == PASSED and (not self.has_first_round or self.selection != ALL_CASES)

    @property
    def has_unaccepted_waiver(self) -> bool:
        """Whether the file allows a quorum loss that the gate's command line does not allow."""
        return bool(self.waived_steps) and not self.subject.accept_stall

    @property
    def waiver_description(self) -> str:
        """The steps that may lose quorum and whether that was accepted, or "" if there are no such steps."""
        if not self.waived_steps:
            return ""
        steps = f"step{'s' * (len(self.waived_steps) > 1)} {', '.join(map(str, self.waived_steps))}"
        if self.has_unaccepted_waiver:
            return f"the file allows quorum loss in {steps}, but the gate was run without --accept-stall"
        return f"--accept-stall waives quorum loss and write stalls (P1, P2, L2) in {steps}"

    @property
    def has_first_round(self) -> bool:
        """Whether each selected fault type was tested at each step."""
        tested, combinations = self.coverage
        return 0 < combinations <= tested

    @property
    def errors(self) -> tuple[LintFinding, ...]:
        return select_errors(self.findings, strict=self.strict)

    def rate_findings(self, findings: Iterable[LintFinding]) -> tuple[LintFinding, ...]:
        """Return ``findings`` at the levels that they have in this result. If the file ran, its runs decide."""
        return demote_guesses(findings) if self.runs and not self.strict else tuple(findings)

    @property
    def unresumable_failures(self) -> tuple[FailureMode, ...]:
        """The exempt runs in which a script stopped safely after a fault, but left its change incomplete."""
        return tuple(failure for failure in self.tolerated_failures if failure.exemption_reason == CANNOT_RESUME)

    @property
    def worst_added_risks(self) -> list[RunSummary]:
        """The worst of the ``added_risks`` for each fault type, with the worst damage first."""
        worst: dict[tuple[str, ...], RunSummary] = {}
        for run in sorted(self.added_risks, key=lambda run: run.damage, reverse=True):
            worst.setdefault(tuple(fault.fault_name for fault in run.case.planned_faults), run)
        return list(worst.values())

    @property
    def runs(self) -> int:
        return sum(stage.total_runs - stage.ineffective_runs for stage in self.stages)

    @property
    def exempt_runs(self) -> int:
        """The number of failed runs that do not count against the procedure. They are included in ``runs``."""
        return sum(stage.exempt_runs for stage in self.stages)

    @property
    def exempt_runs_without_quorum(self) -> int:
        """The number of exempt runs that ended without quorum, as their control runs did."""
        return sum(failure.count for failure in self.tolerated_failures if failure.shortest_run.ends_without_quorum)

    @property
    def verdict(self) -> str:
        if self.errors or self.failures or self.regressions or self.has_unaccepted_waiver:
            return FAILED
        return INCONCLUSIVE if self.inconclusive_reason else PASSED

    @property
    def gaps(self) -> tuple[Gap, ...]:
        """The untested parts of the procedure, except those that a pull request has inherited or approved."""
        whole = list_procedure_gaps(
            self.subject,
            unexecuted_export=self.unexecuted_export,
            is_idle=self.is_idle,
            not_run_reason=self.not_run_reason,
        )
        gaps = dict.fromkeys([*list_command_gaps(self.findings, self.refused, self.subject.file), *whole])
        accepted = {*self.inherited_gaps, *self.approved_gaps}
        return tuple(gap for gap in gaps if gap not in accepted)

    @property
    def inconclusive_reason(self) -> str:
        """The reason why testing is insufficient to pass, or "" if it is sufficient."""
        if reason := explain_gaps(self.gaps):
            return reason
        if self.is_interrupted:
            return "the gate was interrupted"
        if self.has_missing_runs:
            return f"the gate stopped after {count_noun(self.runs, 'run')}, because {self.incomplete_reason}"
        if not self.runs and (self.inherited_gaps or self.approved_gaps):
            return ""  # The accepted gap is the reason why nothing ran.
        scripts = find_unaccepted_scripts(variant.versions for variant in self.tested_variants)
        return self._describe_insufficient_runs() or ("" if scripts is None else describe_unaccepted(scripts))

    def _describe_insufficient_runs(self) -> str:
        """Return why the completed runs are not enough to pass, or "" if they are."""
        if self.unrepeatable_runs:
            return (
                f"{count_noun(self.unrepeatable_runs, 'failed run')} had a different verdict when repeated; "
                "check that the procedure is deterministic"
            )
        effective = {stage.name: stage.total_runs - stage.ineffective_runs for stage in self.stages}
        advice = f" ({self.incomplete_reason}; raise the limit)" if self.incomplete_reason else ""
        if not effective.get("calm"):
            return f"no fault-free run was completed{advice}"
        if not any(stage.total_runs for stage in self.stages if stage.name in FAULT_STAGES):
            if self.selection.faults and not advice:
                return "none of the fault types in --faults applies, because a script gets node faults and failed-call"
            return f"no run with a fault was completed{advice}"
        if not any(effective.get(name) for name in FAULT_STAGES):
            return f"no injected fault had any effect{advice}"
        # A run in which a script stopped safely has still tested the safety properties.
        untested = self.exempt_runs - sum(failure.count for failure in self.unresumable_failures)
        if untested >= sum(count for name, count in effective.items() if name not in FAULT_FREE_STAGES):
            return f"every run with a fault is exempt{advice}"
        if self.baseline_name and not self.compared_runs:
            return f"the baseline ran none of the same cases{advice}"
        return ""

    @property
    def reasons(self) -> tuple[str, ...]:
        """The reasons for a failed verdict, with the most severe first."""
        messages = [
            f"{count_noun(failure.count, 'run')} failed ({failure.shortest_run.outcome}): {failure.description}"
            for failure in self.failures
        ]
        messages += self.regressions
        if self.has_unaccepted_waiver:
            messages.append(self.waiver_description)
        rules = list(dict.fromkeys(finding.rule for finding in self.errors))
        if rules:
            messages.append(f"lint: {', '.join(rules)}")
        return tuple(messages)


def is_failed_run(summary: RunSummary, variant: ClusterVariant) -> bool:
    """Return whether a run counts as a failure of the procedure.

    A run whose preflight checks refuse the plan also counts, because the cluster was healthy. A refusal is acceptable
    only if a fault was injected, or if the cluster reproduces a known failure.
    """
    return summary.has_failed or (
        summary.verdict is Verdict.REFUSED and not summary.case.planned_faults and not variant.known_failure
    )


def group_failures(runs: Sequence[tuple[str, ClusterVariant, RunSummary]]) -> list[FailureMode]:
    """Group the failed runs by kind of failure, and select the shortest run of each group.

    Unsafe groups come first, then those that need the fewest faults, then the most frequent.
    """
    grouped: dict[tuple[Verdict, str], list[tuple[str, ClusterVariant, RunSummary]]] = {}
    for stage, shape, summary in runs:
        if is_failed_run(summary, shape):
            grouped.setdefault(failure_key(summary), []).append((stage, shape, summary))
    failures = []
    for group in grouped.values():
        _, shape, shortest = min(group, key=lambda run: (len(run[2].case.planned_faults), len(run[2].story)))
        stage_names = tuple(dict.fromkeys(stage for stage, _, _ in group))
        shapes = {variant for _, variant, _ in group}
        failure = FailureMode(
            shortest.verdict, describe_failure(shortest), len(group), stage_names, len(shapes), shape, shortest
        )
        failures.append(replace(failure, max_seconds_without_quorum=max(run.without for _, _, run in group)))
    return sorted(
        failures,
        key=lambda failure: (
            failure.verdict is not Verdict.UNSAFE,
            len(failure.shortest_run.case.planned_faults),
            -failure.count,
            failure.description,
        ),
    )


def _measure_limited_stall(summary: RunSummary) -> float:
    return summary.stall_without_backoff if summary.case.max_stall is None else max(summary.stalls)


def compute_metrics(runs: Sequence[tuple[str, ClusterVariant, RunSummary]]) -> GateMetrics:
    """Compute the pass rate of ``runs``, and the write stalls and fault tolerance of the fault-free runs among them."""
    fault_free = [(shape, summary) for stage, shape, summary in runs if stage == "calm"]
    effective = [(summary, shape) for _, shape, summary in runs if summary.verdict is not Verdict.VOID]
    passed = sum(not is_failed_run(*pair) for pair in effective)
    stall: dict[str, float] = {}
    limited_stall: dict[str, float] = {}
    at_zero: dict[str, float] = {}
    without_quorum: dict[str, float] = {}
    restarts: dict[str, SwitchRestarts | None] = {}
    for shape, summary in fault_free:
        key = str(shape)
        stall[key] = max(stall.get(key, 0.0), *summary.stalls)
        limited_stall[key] = max(limited_stall.get(key, 0.0), _measure_limited_stall(summary))
        at_zero[key] = max(at_zero.get(key, 0.0), summary.at_zero)
        without_quorum[key] = max(without_quorum.get(key, 0.0), summary.without)
        restarts[key] = find_worst_restarts((restarts.get(key), summary.switch_restarts))
    skipped = SkippedHandovers()
    for summary, _ in effective:
        skipped.add(summary.switch_restarts, summary.case.planned_faults)
    lowest = min((summary.lowest for _, summary in fault_free), default=0)
    pass_percent = 100.0 * passed / len(effective) if effective else 100.0
    measured = (summary.switch_restarts for _, _, summary in runs)
    omitted = max((counts.omitted_workers for counts in measured if counts is not None), default=0)
    return GateMetrics(stall, at_zero, without_quorum, pass_percent, lowest, limited_stall, restarts, skipped, omitted)


@dataclass(frozen=True, slots=True)
class ControllerReport:
    """The result of testing a controller: its exit code, and the report as text ``lines`` and as JSON ``data``."""

    name: str
    code: ExitCode
    lines: tuple[str, ...]
    data: Mapping[str, object]
    logs: Mapping[Path, str] = field(default_factory=dict)
    """The controller's output in each failed run, by the path that the report names. The caller writes these files."""


def overall_exit_code(codes: Iterable[ExitCode]) -> ExitCode:
    """Return the exit code that takes precedence among ``codes``."""
    return max(codes, key=list(VERDICTS_BY_EXIT_CODE).index)
