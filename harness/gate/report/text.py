"""Format the gate's results as human-readable text."""

import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import Any

from harness.cluster.problems import FAILED_SCRIPT
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.switches import find_worst_restarts
from harness.emulator.stubs import describe_stubs
from harness.gate.baselines.approvals import ComparisonFinding
from harness.gate.baselines.read_files import APPROVALS_FILE
from harness.gate.bash_check import describe_bash_check, is_sandbox_required, list_bash_caveats
from harness.gate.exposure import format_exposures
from harness.gate.gaps import advise_without_stub, describe_unsupported
from harness.gate.releases import describe_tested_releases, describe_versions
from harness.gate.report.verdict import (
    STORED_VALUES_ASSUMPTION,
    count_failed_runs,
    count_fault_free_failures,
    describe_accepted_failures,
    describe_outcome,
    describe_takeovers,
    describe_tested,
    list_accepted_failures,
    list_accepted_gaps,
    list_pass_remarks,
    list_run_warnings,
    relies_on_stored_values,
)
from harness.gate.result import (
    FAILED,
    INCONCLUSIVE,
    MAX_DETAILED_FAILURES,
    PASSED,
    FailureMode,
    GateMetrics,
    GateResult,
)
from harness.gate.settings import ALL_CASES
from harness.project.find import CONFIG_FILE
from harness.rehearsal.campaign import ReplayArguments
from harness.rehearsal.case import Case
from harness.rehearsal.depth import Depth
from harness.rehearsal.replay import format_replay
from harness.rehearsal.verdict import Verdict
from harness.report.rehearsal.brief import WIDTH, describe_cause, describe_command_steps, format_remarks
from harness.report.rehearsal.text import event_log_lines, explanation_lines, replay_command
from harness.report.switch_text import format_switch_facts
from harness.report.wording import format_violation
from harness.runbooks.lint import LintFinding
from harness.runbooks.lint.rules import NOT_REACHED
from harness.runbooks.runbook import format_execution_method
from harness.util.phrases import count_noun
from harness.util.quoting import clean, escape_log_line

MAX_SHOWN_FAILURES = MAX_DETAILED_FAILURES
"""The number of failures shown in full. The others are only counted."""
_MAX_BRIEF_FINDINGS = 3
_EXPIRY_REASON = "it matches no gated procedure with its current files, base and settings"


def format_gate_report(results: Sequence[GateResult], *, details: bool = True) -> list[str]:
    """Return the lines of the text report: the verdict, suggested next command and failures of each procedure.

    If ``details`` is false, explain only the worst failure, and end with the verdict, its cause and the next command.
    """
    if details:
        reports = map(_format_subject, results)
    else:  # The end of the output is read first, so a later pass must not hide a failure.
        reports = map(_format_briefly, sorted(results, key=lambda result: result.verdict != PASSED))
    return [escape_log_line(line) for report in reports for line in [*report, ""]][:-1]


def _format_briefly(result: GateResult) -> Iterator[str]:
    label, outcome = result.subject.label, describe_outcome(result)
    if accepted := list(format_accepted_failures(result, limit=1)):
        yield from (*accepted, "")
    if result.verdict == PASSED:
        available = WIDTH - len(f"verdict: passed: : {outcome}")
        if len(label) > available and not accepted:
            label = f"...{label[3 - available :]}"
    else:
        if evidence := list(_evidence_lines(result)):
            yield from (*evidence, "")
        yield from format_remarks([*filter(None, [describe_tested(result)]), *list_run_warnings(result)])
    yield f"verdict: {format_verdict(result.verdict)}: {label}: {outcome}"
    yield from conclusion_lines(result)
    if result.verdict == PASSED and is_sandbox_required(result.bash_check):
        yield from _bash_caveat_lines(result)
    yield suggest_next_command(result)


def _evidence_lines(result: GateResult) -> Iterator[str]:
    """Yield the worst failed run and the first lint errors of a result that did not pass."""
    for failure in result.failures[:1]:
        yield from _failure_lines(result, failure, details=False)
    errors = result.errors
    unreached = [finding for finding in result.findings if finding.rule == NOT_REACHED and finding not in errors]
    findings = [*errors, *unreached]
    yield from (_finding_line(result, finding, details=False) for finding in findings[:_MAX_BRIEF_FINDINGS])
    if hidden := len(result.failures[1:]) + len(findings[_MAX_BRIEF_FINDINGS:]):
        yield f"more: use -v to show {count_noun(hidden, 'more problem')}"
    yield from _unsupported_lines(result)
    yield from (f"worse: {clean(regression)}" for regression in result.regressions)
    if result.baseline_metrics is not None:
        yield from format_step_changes(result)
    else:
        yield from format_approval(result)
    if result.not_run_reason:
        yield format_not_run(result)
    yield from _bash_caveat_lines(result)


def format_accepted_failures(result: GateResult, limit: int = MAX_SHOWN_FAILURES) -> Iterator[str]:
    """Yield a warning for the inherited failures and the approved ones, each with the ``limit`` worst, and for gaps."""
    for label, failures in list_accepted_failures(result):
        yield f"WARNING: {count_failed_runs(failures)} {label}"
        for failure in failures[:limit]:
            yield f"  {locate_failure(result, failure)}: {describe_problem(result, failure)}"
            yield f"  replay: {format_replay(failure.shortest_run)}"
            if base := describe_base_failure(failure):
                yield f"  base: {base}"
        if hidden := failures[limit:]:
            yield f"  more: use -o json to list {count_noun(len(hidden), 'more failure mode')}"
    for heading, gaps in list_accepted_gaps(result):
        yield f"WARNING: {heading}"
        yield from (f"  {clean(gap.description)}" for gap in gaps)


def describe_base_failure(failure: FailureMode) -> str:
    """Describe the base's own failing case and problem, or return "" if ``failure`` is not inherited.

    The case is given by the options in which its replay command differs from that of ``failure``.
    """
    if failure.base_failure is None:
        return ""
    case, base = failure.shortest_run.case, failure.base_failure.case
    releases = case.spec.versions.options()
    options = [f"{name} {value}" for name, value in base.spec.versions.options().items() if value != releases[name]]
    if base.seed != case.seed:
        has_schedule = base.depth or base.edits or base.turns
        options.append(f"--replay-schedule {base.source}" if has_schedule else f"--seed {base.seed}")
    if base.planned_faults != case.planned_faults:
        for fault in base.planned_faults:
            options.append(f"--at {fault} (delayed by {fault.delay:.0f} s)" if fault.delay else f"--at {fault}")
    condition = f"with {' '.join(options)} instead" if options else "in the same case"
    return clean(f"fails {condition}: {format_violation(failure.base_failure.problem)}")


def locate_failure(result: GateResult, failure: FailureMode) -> str:
    """Return ``FILE:LINE`` of a failure, also in a Python module, or else the name of the procedure."""
    return f"{failure.file}:{failure.line}" if failure.file else format_location(result, failure.line)


def describe_problem(result: GateResult, failure: FailureMode) -> str:
    """Describe the worst problem of a failure in one line, with the time without quorum if there was any."""
    run = failure.shortest_run
    if result.subject.file:
        problem = format_violation(_describe_with_script_error(failure))
    else:
        problem = _describe_stuck_step(failure) or describe_cause(run)
    outage = f". This run had no quorum for {run.without:.0f} s in total" if round(run.without) else ""
    return clean(problem + outage)


def _describe_with_script_error(failure: FailureMode) -> str:
    # The script's own error may be the real cause, even if the cluster's problems are listed first.
    errors = [problem.text for problem in failure.shortest_run.problems[1:] if problem.symptom == FAILED_SCRIPT]
    return "; ".join([_describe_reason(failure), *errors])


def _bash_caveat_lines(result: GateResult) -> list[str]:
    return [f"bash: {text}" for text in list_bash_caveats(result.bash_check)]


def conclusion_lines(result: GateResult) -> list[str]:
    """Return the lines below the verdict: the cause of a failure, or the remarks on a pass."""
    if result.verdict == FAILED:
        return [f"cause: {clean(_describe_main_cause(result))}"]
    return format_remarks(list_pass_remarks(result)) if result.verdict == PASSED else []


def _describe_main_cause(result: GateResult) -> str:
    """Describe the failure that the report explains first, and that the next command replays."""
    if result.failures:
        failure = result.failures[0]
        if result.subject.file:  # A script's explanation covers only the quorum loss, which may not be the worst part.
            return f"{format_location(result, failure.line, failure.file)}: {_describe_with_script_error(failure)}"
        cause = _describe_stuck_step(failure) or describe_cause(failure.shortest_run)
        # The cause names the line of the step that failed, which is often not the line that was edited.
        return cause if result.edit is None else f"{locate_failure(result, failure)}: {cause}"
    if result.errors:
        return f"{locate_finding(result, result.errors[0])}: {result.errors[0].rule}: {result.errors[0].seen}"
    return result.reasons[0]


def _describe_stuck_step(failure: FailureMode) -> str:
    """Name the change after which a step did not finish, or return "". That step is often only a wait."""
    explanation = failure.shortest_run.explanation
    if failure.verdict is not Verdict.STUCK or explanation is None or explanation.stopped_step is None:
        return ""
    if explanation.causing_step is None and not explanation.fix:
        return ""  # The explanation found no cause, so its events are only the most recent changes.
    changes = (event.step for event in reversed(explanation.events))
    change = next(filter(None, (explanation.causing_step, *changes)), None)
    if change is None or change.number == explanation.stopped_step.number:
        return ""
    return f"{change}: after it, step {explanation.stopped_step.number} did not finish: {explanation.stop_reason}"


def suggest_next_command(result: GateResult) -> str:
    if result.failures:
        return f"next: {format_replay(result.failures[0].shortest_run)}"
    if result.verdict == PASSED:
        if any(run.problem for run in result.other_releases):
            return f"next: state your releases in {CONFIG_FILE}, or with --kube-ovn and --kubernetes; -v for details"
        if not result.has_first_round and (result.has_run_limit or result.depth is Depth.QUICK):
            options = "--depth standard without --runs" if result.has_run_limit else "--depth standard"
            return f"next: for every fault at every step, use {options}; -v for details"
    elif commands := [*_next_command_lines(result), *_advise_on_unsupported(result)]:
        return commands[0]
    elif result.errors:
        return f"next: ovnswap explain {result.errors[0].rule}"
    elif result.has_lost_worker:
        return "next: run the gate again; if the machine ran out of memory, lower --jobs"
    elif result.has_missing_runs:
        return "next: run the gate again with a higher --time-budget, or with more shards"
    return "next: use -v for details, or --report DIR for an HTML report"


def _next_command_lines(result: GateResult) -> Iterator[str]:
    """Yield the command that shows the cause of a failed gate, if there is one."""
    has_lint_error = any(not isinstance(finding, ComparisonFinding) for finding in result.errors)
    if result.failures:
        yield f"next: {format_replay(result.failures[0].shortest_run)}"
    elif has_lint_error and result.subject.file and result.subject.saved_plan is None:  # lint rejects saved plans.
        arguments = ["--", *result.subject.arguments] if result.subject.arguments else []
        stubs = [word for stub in result.subject.stubs for word in ("--stub", str(stub))]
        yield f"next: {shlex.join(['ovnswap', 'lint', result.subject.file, *stubs, *arguments])}"
    elif result.has_unaccepted_waiver:
        yield "next: create the plan without --accept-stall, or add that option to this command to accept the outage"


def _format_subject(result: GateResult) -> Iterator[str]:
    yield verdict_line(result)
    yield from _next_command_lines(result)
    yield ""
    for failure in result.failures[:MAX_SHOWN_FAILURES]:
        yield from _failure_lines(result, failure, details=True)
    if len(result.failures) > MAX_SHOWN_FAILURES:
        yield (
            f"{count_noun(len(result.failures) - MAX_SHOWN_FAILURES, 'more failure mode')} not shown. "
            "Use -o json to list all of them"
        )
    yield from format_accepted_failures(result)
    yield from (_finding_line(result, finding, details=True) for finding in result.findings)
    yield from _unsupported_lines(result)
    yield from _advise_on_unsupported(result)
    if result.runs:
        yield f"metrics: {format_metrics_line(result.metrics)}"
    yield from (f"{label}: {text}" for label, text in format_exposures(result.exposures))
    yield from (f"{label}: {text}" for label, text in format_switch_metrics(result))
    if result.baseline_metrics is not None:
        compared = f"{result.baseline_name}, in {count_noun(result.compared_runs, 'compared case')}"
        yield f"baseline: {format_metrics_line(result.baseline_metrics)} ({compared})"
        yield from format_step_changes(result)
    else:
        yield from format_approval(result)
    if result.not_run_reason:
        yield format_not_run(result)
    if result.execution_method:
        yield f"method: {clean(format_execution_method(result.execution_method))}"
    if result.bash_check is not None:
        yield f"bash: {describe_bash_check(result.bash_check)}"
    if not result.stages:
        return
    stop_reason = f"; {result.incomplete_reason}" if result.incomplete_reason else ""
    tested = f"{count_noun(result.runs, 'run')} on {count_noun(result.tested_variant_count, 'cluster')}"
    if ineffective := sum(stage.ineffective_runs for stage in result.stages):
        tested += f", and {ineffective} more in which the fault had no effect"
    yield f"tested: {tested}{stop_reason}"
    if result.verdict == PASSED:
        yield f"releases: {describe_tested_releases(result.tested_releases)}"
    is_plan = result.subject.runs_export or not result.execution_method
    yield f"plan: {result.digest}" if is_plan else "the file was run without conversion to a plan"
    yield from (
        f"skipped {shape.description}: {clean(reason)}"
        for shape, reason in result.skipped_variants[:MAX_SHOWN_FAILURES]
    )
    if result.untested_hazards_reason:
        yield f"no hazard runs: {result.untested_hazards_reason}"
    for stage in result.stages:
        more = "" if stage.is_complete else " (a sample)"
        void = f", {stage.ineffective_runs} in which the fault had no effect" if stage.ineffective_runs else ""
        exempt = f", {stage.exempt_runs} exempt" if stage.exempt_runs else ""
        runs = count_noun(stage.total_runs, "run")
        yield f"{stage.name}: {runs} {stage.description}{more}: {stage.failed_runs} failed{exempt}{void}"
    yield from format_other_releases(result)
    yield from format_exemptions(result)


def format_other_releases(result: GateResult) -> Iterator[str]:
    """Yield the result of the run on each release that does not decide the verdict."""
    for run in result.other_releases:
        yield f"other release: {describe_versions(run.versions)}: {clean(run.problem) or 'passed'}"
        if run.problem:
            yield f"  replay: {format_replay(run.summary)}"


def _unsupported_lines(result: GateResult) -> Iterator[str]:
    for refused in result.refused:
        yield f"{format_location(result, refused.line, refused.file)}: {clean(describe_unsupported(refused))}"


def _advise_on_unsupported(result: GateResult) -> Iterator[str]:
    if result.refused and result.stub_advice:
        yield f"next: {result.stub_advice}"
    elif result.refused and result.verdict == INCONCLUSIVE:
        yield f"next: {advise_without_stub(result.refused)}"


def format_step_changes(result: GateResult) -> list[str]:
    """Return the difference between the steps of the baseline and those of the procedure, with a heading."""
    if not result.step_changes:
        return ["steps: same as in the baseline", *format_approval(result)]
    changes = [f"  {clean(line)}" for line in result.step_changes]
    return ["steps: changed from the baseline", *changes, *format_approval(result)]


def format_approval(result: GateResult) -> list[str]:
    """Return the regressions that an approval has accepted, or else the instructions for an approval, if any."""
    pull_request = result.pull_request
    if pull_request is not None and pull_request.has_lost_writes:
        return ["approve: not possible, because a run loses writes"]
    if pull_request is not None and result.has_missing_runs and result.verdict == FAILED:
        return [f"approve: not possible, because {clean(result.incomplete_reason)} and other failures may be missing"]
    if result.approval or not result.approval_digest:
        return [f"approved: {clean(regression)}" for regression in result.approved_regressions]
    lines, condition = list[str](), "if the change is intended"
    if pull_request is not None:
        lines += [f"expired: {clean(approval)}: {_EXPIRY_REASON}" for approval in result.expired_approvals]
        lines += ["an approval would accept:", *(f"  {clean(problem)}" for problem in _list_approvable(result))]
        is_sharded = result.selection.shard.count > 1
        condition = "if you accept the lists of all shards" if is_sharded else "if you accept this list"
    return [
        *lines,
        f"approve: {condition}, commit this line to {APPROVALS_FILE}, followed by the reason:",
        f"  {result.approval_digest}",
    ]


def _list_approvable(result: GateResult) -> Iterator[str]:
    """Yield one line for each problem that the offered digest accepts. The list is never shortened."""
    for failure in result.failures:
        problem = format_violation(_describe_with_script_error(failure))
        faults = ", ".join(fault.fault_name for fault in failure.shortest_run.case.planned_faults)
        facts = [count_noun(failure.count, "run"), f"such as with {faults}" if faults else "even without a fault"]
        if round(failure.max_seconds_without_quorum):
            facts.append(f"up to {failure.max_seconds_without_quorum:.0f} s without quorum")
        yield f"{locate_failure(result, failure)}: {problem} ({', '.join(facts)})"
    yield from (f"{locate_finding(result, finding)}: {finding.rule}: {finding.seen}" for finding in result.errors)
    yield from result.regressions
    yield from (f"untested: {gap.description}" for gap in result.gaps)
    if any(not gap.unreached_command for gap in result.gaps):
        yield "untested: everything that follows, including a quorum loss and the final state"


def list_verdict_limits(result: GateResult) -> list[str]:
    """Return the stubs, waiver, takeovers and approval on which the verdict relies, its cluster, and its warnings."""
    limits = [describe_stubs(result.subject.stubs)] if result.subject.stubs else []
    if result.subject.substitution:
        limits.append(f"run with nodes that the gate filled in, because {result.subject.substitution}")
    if relies_on_stored_values(result.subject.data):
        limits.append(STORED_VALUES_ASSUMPTION)
    limits += [assumption.text for assumption in result.helm_assumptions]
    if result.command_step_count:
        limits.append(describe_command_steps(result.command_step_count))
    if result.waived_steps and not result.has_unaccepted_waiver:
        limits.append(result.waiver_description)
    if result.takeover_runs:
        skipped = f", and skipped: {', '.join(result.skipped_steps)}" if result.skipped_steps else ""
        limits.append(describe_takeovers(result) + skipped)
    if result.approval:
        approved = "change" if result.approved_failures or result.approved_gaps else "difference from the baseline"
        limits.append(f"the {approved} is approved in {result.approval}")
    if tested := describe_tested(result):
        limits.append(f"tested with {tested.text}")
    limits += list_bash_caveats(result.bash_check)
    return [*limits, *(f"warning: {remark.text}" for remark in list_run_warnings(result))]


def format_exemptions(result: GateResult) -> Iterator[str]:
    for failure in result.tolerated_failures[:MAX_SHOWN_FAILURES]:
        quorum = ", without quorum" if failure.shortest_run.ends_without_quorum else ""
        yield (
            f"exempt: {count_noun(failure.count, 'run')} ({failure.shortest_run.outcome}{quorum}): "
            f"{clean(failure.description)} ({clean(failure.exemption_reason)})"
        )
        if failure in result.unresumable_failures:
            yield f"  replay: {format_replay(failure.shortest_run)}"
    if hidden := sum(failure.count for failure in result.tolerated_failures[MAX_SHOWN_FAILURES:]):
        yield f"exempt: {count_noun(hidden, 'more run')} not shown. Use -o json to list all of them"


def describe_exempt_runs(result: GateResult) -> str:
    without_quorum = result.exempt_runs_without_quorum
    note = f" ({without_quorum} ended without quorum, as did the control run)" if without_quorum else ""
    return f"{count_noun(result.exempt_runs, 'exempt run')} not counted{note}"


def _failure_lines(result: GateResult, failure: FailureMode, *, details: bool) -> Iterator[str]:
    yield f"{format_location(result, failure.line, failure.file)}: {format_failure_headline(failure)}"
    if not details:
        yield f"  on {failure.variant.description}"
    yield from (f"  {line}" for line in explain_failure(result, failure))
    if failure.base_difference:
        yield f"  not inherited: {clean(failure.base_difference)}"
    if details:
        example, node = result.subject.example_cluster, failure.shortest_run.case.request.node
        other = example.node if example is not None and example.has_named_target and example.node != node else ""
        substitution = other and f", with {node} instead of {other}"
        yield f"  shortest failing run, on {failure.variant.description}{substitution}:"
        yield from (f"    {line}" for line in event_log_lines(failure.shortest_run))
        yield f"  replay: {format_replay(failure.shortest_run)}"
        if failure.lab_nodes:
            yield f"  note: {failure.lab_nodes}"
    yield from islice(format_real_replay(failure), None if details else 1)


def locate_finding(result: GateResult, finding: LintFinding) -> str:
    """Return ``FILE:LINE`` of a finding, or else the number of its step."""
    if result.subject.file:
        return f"{finding.file}:{finding.line}"
    if isinstance(finding, ComparisonFinding) and finding.source is not None:
        file, line = finding.source
        return f"{file}:{line}"
    return f"step {finding.line}"  # Lint's own message names the source line.


def suggest_revert(result: GateResult, failure: FailureMode) -> str:
    """Return the fix for a new failure that has no standard fix, or "" if no step differs from the baseline's."""
    explanation = failure.shortest_run.explanation
    if failure not in result.failures or (explanation is not None and explanation.fix):
        return ""
    for finding in result.errors:
        if isinstance(finding, ComparisonFinding):
            return clean(f"revert the change at {locate_finding(result, finding)} ({finding.seen})")
    return ""


def explain_failure(result: GateResult, failure: FailureMode) -> list[str]:
    """Return the lines that explain the shortest run of ``failure``, including its fix if one is known."""
    lines = explanation_lines(failure.shortest_run)
    if revert := suggest_revert(result, failure):
        lines.append(f"fix: {revert}")
    return lines


def _finding_line(result: GateResult, finding: LintFinding, *, details: bool) -> str:
    why = f" ({clean(finding.why)})" if details else ""
    problem = f"{finding.level}: {finding.rule}: {clean(finding.seen)}"
    return f"{locate_finding(result, finding)}: {problem}{why} -> {clean(finding.fix)}"


def format_not_run(result: GateResult) -> str:
    """Return the line that explains why a program was linted but not run."""
    name = clean(result.subject.file)
    return f"only analyzed, not run: {name}: {clean(result.not_run_reason).removeprefix(f'{name} ')}"


def verdict_line(result: GateResult) -> str:
    return f"verdict: {format_verdict(result.verdict)}: {result.subject.label}: {summarize_verdict(result)}"


def format_verdict(verdict: str) -> str:
    """Return the human-readable name of a verdict."""
    return "inconclusive" if verdict == INCONCLUSIVE else verdict


def summarize_verdict(result: GateResult) -> str:
    """Summarize the reasons for the verdict in one line, including the number of failed runs."""
    failed = sum(failure.count for failure in result.failures)
    failed_without_fault = count_fault_free_failures(result)
    counted = count_noun(result.runs - result.exempt_runs, "run")
    parts = [f"{failed or 'none'} of {counted} failed" if result.runs else "not run"]
    parts[0] = "no changes on a healthy cluster" if result.is_idle else parts[0]
    parts[0] += f", {failed_without_fault} of them without an injected fault" if failed_without_fault else ""
    if accepted := describe_accepted_failures(result):
        parts[0] += f", apart from {accepted}"
    parts += [describe_exempt_runs(result)] if result.exempt_runs else []
    parts += [result.inconclusive_reason] if result.verdict == INCONCLUSIVE else []
    if result.verdict == PASSED:
        parts.append(_describe_coverage(result))
    if result.selection.shard.count > 1:
        parts.append(f"this verdict covers only shard {result.selection.shard}")
    rules = list(dict.fromkeys(finding.rule for finding in result.errors))
    parts += [*result.regressions, *([f"lint reported {', '.join(rules)}"] if rules else [])]
    parts += [result.waiver_description] if result.has_unaccepted_waiver else []
    if result.verdict == FAILED and not failed:  # Start with the reason for the failure.
        parts.append(parts.pop(0))
    parts += list_verdict_limits(result)
    return "; ".join(map(clean, filter(None, parts)))


def _describe_coverage(result: GateResult) -> str:
    tested, combinations = result.coverage
    if not result.has_first_round:
        counts = f" ({tested:,} of {combinations:,} combinations)" if combinations else ""
        text = f"this is a sample: not every fault type was tested at every step{counts}"
    elif result.selection == ALL_CASES:
        text = "every fault type was tested at every step"
    else:
        text = "every selected combination of fault type and step was tested"
    if result.selection.faults:
        text += f"; this is a sample, because --faults selected only: {', '.join(result.selection.faults)}"
    return text


def format_metrics_line(metrics: GateMetrics) -> str:
    """Return the metrics as one sentence."""
    pass_rate, *durations = format_metrics(metrics)
    return f"{pass_rate}; without faults or random delays: {', '.join(durations)}"


def format_metrics(metrics: GateMetrics) -> list[str]:
    """Return the pass rate, the longest stall, the time without fault tolerance and the time without quorum."""
    return [
        f"{metrics.pass_percent:.1f} % of runs passed",
        f"longest write stall {format_stall(metrics)}",
        f"longest exposure {max_over_clusters(metrics.zero_tolerance_seconds):.0f} s (including an operator's pauses)",
        f"no quorum for {max_over_clusters(metrics.quorum_loss_seconds):.0f} s",
    ]


def format_switch_metrics(result: GateResult) -> Iterator[tuple[str, str]]:
    """Yield (label, text) for the restarts of ovs-ovn on the cluster where they are most disruptive."""
    if result.runs:
        worst = find_worst_restarts(result.metrics.switch_restarts.values())
        yield from format_switch_facts(worst, result.metrics.skipped_handovers)


def format_stall(metrics: GateMetrics) -> str:
    """Return the longest write stall, and the part to which the limit applies if that is shorter."""
    whole, limited = max_over_clusters(metrics.stall_seconds), max_over_clusters(metrics.limited_stall_seconds)
    if round(limited) == round(whole):
        return f"{whole:.0f} s"
    return f"{whole:.0f} s (the limit applies to {limited:.0f} s, which excludes ovn-northd's back-off)"


def max_over_clusters(values_by_variant: Any) -> float:
    """Return the largest value of a metric that is keyed by test cluster, or 0 if there are no clusters."""
    return max(values_by_variant.values(), default=0.0)


def format_location(result: GateResult, line: int, file: str = "") -> str:
    """Return ``FILE:LINE`` for a line of the tested runbook, or of another ``file`` that the runbook calls.

    For a procedure that has no file, return its display name.
    """
    return (
        f"{file or result.subject.file}:{line or result.subject.line}" if result.subject.file else result.subject.label
    )


def _describe_reason(failure: FailureMode) -> str:
    reason = re.sub(r"^(\w+: )\d+ s: ", r"\1", clean(failure.shortest_run.reasons[0]))
    explanation = failure.shortest_run.explanation
    if failure.verdict is Verdict.STUCK and explanation is not None and explanation.stopped_step is not None:
        # The first reason is only something that the unfinished plan left behind.
        reason = f"step {explanation.stopped_step.number} ({clean(explanation.stopped_step.title)}) did not finish"
    return reason


def format_failure_headline(failure: FailureMode) -> str:
    """Describe a group of failed runs in one line, including how often and where the failure occurs."""
    ovs_bug = f"; OVS bug: {failure.ovs_bug}" if failure.ovs_bug else ""
    return f"{failure.shortest_run.outcome}: {_describe_reason(failure)}; {format_frequency(failure)}{ovs_bug}"


def format_frequency(failure: FailureMode) -> str:
    """Format the number of runs and clusters with this failure, and the stages in which it occurred."""
    runs = count_noun(failure.count, "run")
    where = f" on {failure.variant_count} clusters" if failure.variant_count > 1 else ""
    return f"{runs}{where} (stage{'s' * (len(failure.stages) > 1)}: {', '.join(failure.stages)})"


def replay_result(failure: FailureMode) -> str:
    """Describe whether the replay on real servers confirms the simulated failure ``failure``."""
    return (
        "confirmed: the same check failed"
        if failure.is_confirmed
        else f"inconclusive: {clean(failure.replay_mismatch)}"
    )


def format_real_replay(failure: FailureMode) -> Iterator[str]:
    """Yield the result of the replay on real servers, followed by its event log."""
    if failure.real_server_run is not None:
        yield f"  on real servers: {replay_result(failure)}"
        yield from (f"    {line}" for line in event_log_lines(failure.real_server_run))
    elif failure.replay_skip_reason:
        yield f"  {failure.replay_skip_reason}"


def format_replay_command(result: GateResult, case: Case) -> str:
    """Return the command that replays ``case``."""
    return replay_command(case, build_replay_arguments(result, case))


def build_replay_arguments(result: GateResult, case: Case) -> ReplayArguments:
    tested = result.subject
    if (given := tested.replay_arguments) is not None:
        return replace(given, uses_sandbox=given.uses_sandbox or is_sandbox_required(result.bash_check))
    is_script, verb, node = (
        case.request.procedure == ProcedureName.SCRIPT,
        tested.verb if tested.shares_file else "",
        case.request.node,
    )
    # A plan's replay takes its releases from the plan, or is a built-in procedure, which has another table.
    stated_options = () if tested.is_plan and tested.function is None else tested.stated_options
    if not is_script and case.export is None and (not tested.file or case.request.given is None):
        cluster_files = tested.cluster_files if case.spec.nodes else ()
        return ReplayArguments(case.request.subject, cluster_files, stated_options=stated_options)
    uses_own_cluster = bool(case.spec.nodes) or (False if node else None)
    return ReplayArguments(
        tested.file,
        tested.cluster_files,
        node=node,
        verb=verb,
        uses_original_cluster=uses_own_cluster,
        arguments=tested.arguments,
        stubs=tuple(map(str, tested.stubs)),
        members=tested.stated_members if case.spec.nodes else 0,
        new_nodes=tested.new_nodes,
        stated_options=stated_options,
        uses_sandbox=is_sandbox_required(result.bash_check),
    )
