"""Run the gate's test cases for one procedure, and produce a verdict."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from harness.cluster.procedure_names import PlanVerb
from harness.cluster.runs.explanation import Explanation
from harness.errors import BadInput
from harness.gate.baselines.compare import compare_steps_by_cluster, merge_step_changes
from harness.gate.baselines.inheritance import BaseRuns
from harness.gate.baselines.runner import make_baseline_runner
from harness.gate.cluster_matrix import ClusterVariant
from harness.gate.exemptions import PlanExemptions
from harness.gate.exports import list_candidate_profiles, select_export_profiles
from harness.gate.exposure import find_exposures
from harness.gate.locations import RunbookNames, add_first_failure, add_step_locations, describe_for_python
from harness.gate.real_replay import replay_failure
from harness.gate.result import MAX_DETAILED_FAILURES, FailureMode, GateResult
from harness.gate.settings import GateSettings
from harness.gate.stage_runner import GateProgressCallback, StageRunner
from harness.gate.stages import build_plan_stages, partition_clusters, select_applicable_clusters
from harness.gate.subject import Subject
from harness.invariants.base import find_violation_time
from harness.rehearsal import single_run, worker_pool
from harness.rehearsal.case import Case
from harness.rehearsal.ovs_bugs import explain_ovs_bug
from harness.rehearsal.single_run import RunSummary
from harness.rehearsal.waiver import find_waived_steps
from harness.runbooks import reader
from harness.runbooks.execution.exports.operators import UnsupportedExport
from harness.runbooks.runbook import INTERPRETER_METHOD
from harness.util.signals import Halted, allow_interruption

_DEFAULT_SETTINGS = GateSettings()


def gate_plan(
    subject: Subject,
    settings: GateSettings = _DEFAULT_SETTINGS,
    on_progress: GateProgressCallback = lambda stage, runs, bad: None,
    baseline: Subject | None = None,
) -> GateResult:
    """Lint the plan ``subject``, run it on simulated clusters with and without faults, and return the result.

    ``baseline`` is a plan or a parsed runbook to compare with. Raise :class:`OvnswapError` if the plan applies to none
    of the test clusters, or if the baseline applies to none of the plan's.

    The text of an export is executed. If the lab cannot do that, only its steps are tested, and it cannot pass.
    """
    if subject.verb == PlanVerb.RESTORE:
        raise BadInput("the gate cannot evaluate a restore", todo=f"run ovnswap rehearse {subject.file} instead")
    try:
        result = _gate_plan(subject, settings, on_progress, baseline)
    except UnsupportedExport as error:
        result = _gate_plan(subject.without_export(), settings, on_progress, baseline and baseline.without_export())
        return replace(result, unexecuted_export=f"{error.seen}: {error.why}")
    return replace(result, execution_method=INTERPRETER_METHOD) if subject.runs_export and result.runs else result


def _gate_plan(
    subject: Subject, settings: GateSettings, on_progress: GateProgressCallback, baseline: Subject | None
) -> GateResult:
    started_at = settings.clock()
    if baseline is not None:
        settings = settings.for_comparison()
    candidates = list_candidate_profiles(settings.all_profiles)
    deciding = select_export_profiles(subject, settings.profiles, candidates)
    others = select_export_profiles(subject, settings.other_profiles, candidates)
    others = tuple(profile for profile in others if profile not in deciding)
    settings = replace(settings, profiles=deciding, other_profiles=others)
    applicable, skipped = select_applicable_clusters(subject, settings.profiles)
    changes = compare_steps_by_cluster(subject, baseline, applicable) if baseline is not None else {}
    base = None if baseline is None else BaseRuns(subject, baseline, make_baseline_runner(baseline), settings)
    stages = build_plan_stages(subject, applicable, settings.corpus, settings.profiles, settings.selection)
    runs = StageRunner(stages, settings, on_progress, started_at, PlanExemptions(subject.verb), base=base)
    if subject.verb != PlanVerb.RECOVER:
        should_stop, pool = settings.is_expired, settings.pool
        on_others = [replace(applicable[0], versions=versions) for versions in others]
        on_others, skipped_releases = partition_clusters(subject, on_others)
        skipped = [*skipped_releases, *skipped]  # The text report shows only the first few.
        other_cases = [subject.case(variant) for variant in on_others]
        runs.run_cases(
            partial(worker_pool.run, jobs=settings.jobs, should_stop=should_stop, executor=pool), other_cases
        )
        runs.confirm_failures(single_run.run)
    result = runs.result(subject, subject.plan(applicable[0])[0].digest)
    counted = []
    for failure in name_ovs_bugs(result.failures, single_run.run, settings.should_stop):
        explained = failure if settings.should_stop() else add_first_failure(failure)
        counted.append(_locate_failure(subject, explained))
    counted[: settings.max_real_replays] = [
        replay_on_real_servers(worst, settings, worst.shortest_run.case)
        for worst in counted[: settings.max_real_replays]
    ]
    failures = tuple(
        _rename_nodes(subject, failure, record=at < MAX_DETAILED_FAILURES and not settings.should_stop())
        for at, failure in enumerate(counted)
    )
    names, difference = _runbook_names(subject, applicable[0]), merge_step_changes(changes.values())
    own, compared = subject.findings(applicable[0]), list(difference.findings)
    if subject.function is not None:
        steps = subject.plan(applicable[0])[0].steps
        own = [describe_for_python(finding, steps) for finding in own]
        compared = [describe_for_python(finding, ()) for finding in compared]  # They may be from another cluster.
    findings = dict.fromkeys([*result.rate_findings(own), *compared])
    return replace(
        result,
        findings=tuple(map(names.rename_in_finding, findings)),
        step_changes=tuple(map(names.rename_in_text, difference.lines)),
        variants=tuple(applicable),
        skipped_variants=tuple(skipped),
        failures=failures,
        exposures=find_exposures(runs.all_runs),
        waived_steps=_find_waived_steps(subject, applicable),
        inherited_failures=tuple(_describe_in_user_terms(subject, failure) for failure in result.inherited_failures),
    )


def _find_waived_steps(subject: Subject, variants: Sequence[ClusterVariant]) -> tuple[int, ...]:
    """Return the steps in which the runs may lose quorum, on the first cluster that has such steps."""
    for variant in variants:
        if subject.case(variant).request.accept_stall and (
            numbers := find_waived_steps(subject.plan(variant)[0].steps)
        ):
            return numbers
    return ()


def _locate_failure(subject: Subject, failure: FailureMode) -> FailureMode:
    return add_step_locations(subject, replace(failure, line=_find_cause_line(subject, failure)))


def _describe_in_user_terms(subject: Subject, failure: FailureMode) -> FailureMode:
    """Return ``failure`` with the lines and node names of the user's file."""
    return _rename_nodes(subject, _locate_failure(subject, failure), record=False)


def name_ovs_bugs(
    failures: Sequence[FailureMode], run: Callable[[Case], RunSummary], should_stop: Callable[[], bool]
) -> list[FailureMode]:
    """Return ``failures``, and add the known OVS bug that causes it to each failure that reports show in full."""
    named = list(failures)
    with suppress(Halted), allow_interruption():
        for index, failure in enumerate(failures[:MAX_DETAILED_FAILURES]):
            if not should_stop():
                named[index] = replace(failure, ovs_bug=explain_ovs_bug(failure.shortest_run, run))
    return named


def _runbook_names(subject: Subject, variant: ClusterVariant) -> RunbookNames:
    saved = subject.saved_plan or (reader.read_saved_plan(subject.data, subject.file) if subject.file else None)
    return RunbookNames.from_plans(saved[0], *subject.plan(variant)) if saved else RunbookNames({})


def _rename_nodes(subject: Subject, failure: FailureMode, *, record: bool) -> FailureMode:
    """Return ``failure`` with the simulated node names replaced by the names in the user's plan file.

    If ``record`` is set and the failure has no timeline yet, rerun it to record one, and rename the nodes there too. A
    timeline that a report recorded later would show the simulated names.
    """
    names = _runbook_names(subject, failure.variant)
    if not names.names:
        return failure
    return names.rename_in_failure(
        failure,
        failure.simulated_recording or (single_run.run_recorded(failure.shortest_run.case)[1] if record else None),
    )


def _find_cause_line(subject: Subject, failure: FailureMode) -> int:
    """Return the line of the plan file to which ``failure`` is attributed, or 0 if the plan has no file.

    This is the step that the explanation names as the cause, or else the last change among its events. The default is
    the last change before the failure. A wait is blamed only if the plan had changed nothing.
    """
    if not subject.file:
        return 0
    run, written_steps = failure.shortest_run, subject.to_runbook(failure.variant)[0].steps
    explanation = run.explanation or Explanation()
    changes = (event.step for event in reversed(explanation.events))
    for step in filter(None, (explanation.causing_step, *changes)):
        # A rerun may use the steps of the built-in procedure, which the file does not have.
        if step.number <= len(written_steps) and written_steps[step.number - 1].step.title == step.title:
            return written_steps[step.number - 1].line
    when = round(find_violation_time(run.problems[0]), 0)  # Reports show the time in whole seconds.
    logged = (event.step for event in run.story if event.at <= when)
    started = [written_steps[step.number - 1] for step in logged if step and step.number <= len(written_steps)]
    candidates = [written for written in started if not written.step.read_only] or started
    return candidates[-1].line if candidates else subject.line


def replay_on_real_servers(failure: FailureMode, settings: GateSettings, case: Case) -> FailureMode:
    """Replay ``case`` on real servers. See :func:`harness.gate.real_replay.replay_failure`."""
    if settings.is_expired() and not settings.should_stop():
        return replace(failure, replay_skip_reason="not run on real servers: the time budget ran out")
    return replay_failure(failure, case, settings.time_scale, settings.should_stop)
