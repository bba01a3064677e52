"""Describe a gate's verdict in a few words, and list the remarks that qualify a pass.

The remarks include the failures and gaps that a pull request has inherited or approved. They also show whether the
verdict depends on the values that Helm has stored, which the gate cannot read.
"""

import re
from collections.abc import Iterator, Sequence
from textwrap import shorten

from harness.cluster.plugin_syntax import describe_plugin_mismatch
from harness.cluster.running_releases import describe_unexamined
from harness.emulator.helm.chart import CHART_V1, CHART_V2
from harness.emulator.helm.command import HelmError, parse_helm_command
from harness.emulator.helm.options import SET_OPTIONS
from harness.emulator.nodes.power import describe_overlapping_shutdowns
from harness.gate.bash_check import BashOutcome
from harness.gate.gaps import Gap
from harness.gate.releases import describe_versions, name_versions
from harness.gate.result import FAULT_FREE_STAGES, INCONCLUSIVE, PASSED, FailureMode, GateResult
from harness.report.rehearsal.brief import WIDTH, Remark, list_disruptions, list_omissions
from harness.report.rehearsal.lab import list_omitted_remarks, list_script_remarks, list_uncopied_remarks
from harness.report.wording import format_violation
from harness.runbooks.lint import WARNING
from harness.runbooks.lint.rules import NOT_REACHED
from harness.runbooks.unreached import advise_matching_hosts
from harness.util.decoding import preview_text
from harness.util.phrases import count_noun, join_names
from harness.util.quoting import clean

STORED_VALUES_ASSUMPTION = "assumes that Helm's stored values have no member list"
_UPGRADE = re.compile(r"\bhelm ([^\n|;&`]*\bupgrade [^\n|;&`]*)")


def describe_outcome(result: GateResult) -> str:
    """Return the text that follows the verdict and the procedure's name."""
    if result.verdict == INCONCLUSIVE:
        return clean(result.inconclusive_reason)
    runs = count_noun(result.runs - result.exempt_runs, "run")
    accepted = describe_accepted_failures(result)
    if result.verdict == PASSED and accepted:
        return f"{runs}, with {accepted}"
    if result.verdict == PASSED:
        exempt = f" ({result.exempt_runs} exempt not counted)" if result.exempt_runs else ""
        return f"none of {runs} failed{exempt}"
    parts = []
    if failed := sum(failure.count for failure in result.failures):
        condition = " without a fault" if count_fault_free_failures(result) == failed else ""
        parts.append(f"{failed} of {runs} failed{condition}")
    if result.errors:
        parts.append(count_noun(len(result.errors), "lint error"))
    if result.regressions:
        parts.append("worse than the baseline")
    if result.has_unaccepted_waiver:
        parts.append("the file allows quorum loss")
    if accepted:
        parts.append(f"also {accepted}")
    return "; ".join(parts)


def describe_tested(result: GateResult) -> Remark | None:
    """Return the sizes and releases that decided the verdict, or None if nothing ran."""
    if not result.tested_variants:
        return None
    sizes = sorted({variant.members for variant in result.tested_variants})
    members = count_noun(sizes[0], "member") if len(sizes) == 1 else f"{join_names(map(str, sizes))} members"
    first, *others = dict.fromkeys(variant.versions for variant in result.tested_variants)
    more = f", and {count_noun(len(others), 'other release')}" if others else ""
    return Remark("tested", f"{members} on {describe_versions(first)}{more}")


def list_run_warnings(result: GateResult) -> list[Remark]:
    """Return the failed runs that do not fail the gate, and warnings about the tested cluster and releases."""
    warnings = list_uncopied_remarks(result.subject.base)
    warnings += [Remark("warning", f"added risk: {run.reasons[0]}", "added risk") for run in result.worst_added_risks]
    if stopped := sum(failure.count for failure in result.unresumable_failures):
        problem = f"cannot resume after a member fails ({count_noun(stopped, 'run')})"
        warnings.append(Remark("warning", problem, "cannot resume"))
    if result.has_changed_addresses:
        problem = "the members' addresses differ from the baseline's; state a cluster file to check them"
        warnings.append(Remark("warning", problem, "changed addresses"))
    if result.unmatched_hosts:
        warnings.append(Remark("warning", advise_matching_hosts(result.unmatched_hosts)))
    release = result.variants[0].versions.kube_ovn if result.variants else ""
    if mismatch := describe_plugin_mismatch(preview_text(result.subject.data), release):
        warnings.append(Remark("warning", mismatch, "ko plugin syntax"))
    if unexamined := describe_unexamined(variant.versions for variant in result.tested_variants):
        warnings.append(Remark("warning", unexamined))
    # The reason for an inconclusive verdict already has the warning about unknown scripts.
    remarks = list_script_remarks([variant.versions for variant in result.tested_variants])
    warnings += [remark for remark in remarks if remark.text != result.inconclusive_reason]
    for run in result.other_releases:
        if run.problem:
            text = f"on {describe_versions(run.versions, has_ovs=False)}, a run fails: {format_violation(run.problem)}"
            brief = shorten(text, WIDTH - len("warning: "), placeholder="...")
            warnings.append(Remark("warning", brief, f"fails on {name_versions(run.versions)}"))
    return warnings


def list_pass_remarks(result: GateResult) -> list[Remark]:
    """Return the cluster and the coverage of a pass, the conditions on which it relies, and its warnings."""
    tested = filter(None, [describe_tested(result)])
    omitted = list_omitted_remarks(result.metrics.omitted_workers)
    return [*tested, *omitted, *_list_coverage(result), *_list_limits(result), *_list_warnings(result)]


def _list_coverage(result: GateResult) -> Iterator[Remark]:
    label = "sample" if result.is_sample else "coverage"
    tested, combinations = result.coverage
    if result.has_first_round:
        yield Remark(label, "every selected combination" if result.is_sample else "every fault type at every step")
    elif combinations:
        counts = f"{tested:,} of {combinations:,}"
        yield Remark(label, f"{counts} fault/step combinations", f"{counts} combinations")
    else:
        yield Remark(label, "not every fault at every step")
    if faults := result.selection.faults:
        yield Remark(label, f"only --faults {','.join(faults)}", count_noun(len(faults), "fault type"))
    if result.selection.shard.count > 1:
        yield Remark(label, f"only shard {result.selection.shard}")
    if result.other_releases:
        count = count_noun(len(result.other_releases), "other release")
        yield Remark(label, f"{count} with one fault-free run each", count)


def describe_takeovers(result: GateResult) -> str:
    return f"the guarded procedure took over in {count_noun(result.takeover_runs, 'run')}"


def _list_limits(result: GateResult) -> Iterator[Remark]:
    stubs = [stub.name for stub in result.subject.stubs]
    yield from list_omissions(stubs, result.command_step_count, result.skipped_steps)
    if result.takeover_runs and not result.skipped_steps:
        yield Remark("limits", describe_takeovers(result), count_noun(result.takeover_runs, "takeover"))
    if result.subject.max_stall is not None:
        yield Remark("limits", f"write stalls of up to {result.subject.max_stall:g} s are accepted", "max-stall")
    if result.subject.substitution:
        yield Remark("limits", "run with nodes that the gate filled in", "filled-in nodes")
    if relies_on_stored_values(result.subject.data):
        yield Remark("limits", STORED_VALUES_ASSUMPTION, "stored Helm values")
    for assumption in result.helm_assumptions:
        yield Remark("limits", assumption.text, assumption.abbreviation)
    if (check := result.bash_check) is not None and check.outcome is BashOutcome.NOT_CHECKED:
        yield Remark("limits", f"not checked against bash: {check.fix or 'see -v'}", "no bash check (see -v)")
    if result.untested_hazards_reason:
        yield Remark("limits", f"no hazard runs: {result.untested_hazards_reason}", "no hazard runs")
    if result.waived_steps:
        yield Remark("limits", result.waiver_description, "--accept-stall")
    if result.approval:
        yield Remark("limits", f"approved in {result.approval}", "approved failures or differences")


def _list_warnings(result: GateResult) -> Iterator[Remark]:
    if result.overlapping_shutdowns:
        yield Remark("warning", describe_overlapping_shutdowns(result.overlapping_shutdowns), "overlapping shutdowns")
    stall = max(result.metrics.stall_seconds.values(), default=0.0)
    yield from list_disruptions(stall, result.metrics.skipped_handovers)
    rules = [finding.rule for finding in result.findings if finding.level == WARNING or finding.rule == NOT_REACHED]
    if rules:
        count = count_noun(len(rules), "lint finding")
        yield Remark("warning", f"lint reported {', '.join(dict.fromkeys(rules))}", count)
    if result.refused:
        yield Remark("warning", count_noun(len(result.refused), "unsupported command"))
    if result.exempt_runs_without_quorum:
        yield Remark("warning", f"{count_noun(result.exempt_runs_without_quorum, 'exempt run')} lost quorum")
    if result.step_changes and not result.approval:
        yield Remark("warning", "the steps differ from the baseline", "changed steps")
    yield from list_run_warnings(
        result
    )  # A warning that followed one about another release would seem to belong to it.


def list_accepted_failures(result: GateResult) -> Iterator[tuple[str, Sequence[FailureMode]]]:
    """Yield the label and the failures of each group that is not empty."""
    for label, failures in (("inherited", result.inherited_failures), ("approved", result.approved_failures)):
        if failures:
            yield label, failures


def list_accepted_gaps(result: GateResult) -> Iterator[tuple[str, Sequence[Gap]]]:
    """Yield a heading, such as "2 untested parts approved", and the gaps of each group that is not empty."""
    for label, gaps in (("inherited", result.inherited_gaps), ("approved", result.approved_gaps)):
        if gaps:
            yield f"{count_noun(len(gaps), 'untested part')} {label}", gaps


def count_failed_runs(failures: Sequence[FailureMode]) -> str:
    return count_noun(sum(failure.count for failure in failures), "failed run")


def describe_accepted_failures(result: GateResult) -> str:
    """Return a phrase such as "3 failed runs inherited", or "" if nothing is inherited or approved."""
    phrases = [f"{count_failed_runs(failures)} {label}" for label, failures in list_accepted_failures(result)]
    return ", ".join([*phrases, *(heading for heading, _ in list_accepted_gaps(result))])


def count_fault_free_failures(result: GateResult) -> int:
    """Return the number of runs without a fault that fail the gate."""
    if not result.failures:
        return 0
    return sum(stage.failed_runs - stage.inherited_runs for stage in result.stages if stage.name in FAULT_FREE_STAGES)


def relies_on_stored_values(source: bytes) -> bool:
    """Return whether a script or runbook has a ``helm upgrade`` that may take the member list from stored values."""
    text = re.sub(r"\\\r?\n", " ", preview_text(source))
    return any(map(_may_reuse_member_list, _UPGRADE.findall(text)))


def _may_reuse_member_list(arguments: str) -> bool:
    if any(f"{keys.members}=" in arguments for keys in (CHART_V1, CHART_V2)):
        return False
    try:
        command = parse_helm_command(arguments.split())
    except HelmError:
        return False
    # A variable may hold the name of the chart, or further options.
    may_be_kube_ovn = command.upgrades_kube_ovn or "$" in arguments
    has_values = any(map(command.get_all, ("values", *SET_OPTIONS)))
    return may_be_kube_ovn and not command.is_read_only and command.reuses_stored_values(has_values=has_values)
