"""Lint a program by running it, because its source may not show which changes it makes."""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from math import inf
from pathlib import Path

from harness.cluster import CENTRAL
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.runs.lab_state import StopReason
from harness.cluster.spec import ClusterSpec
from harness.emulator.kube.requests import RecordedRequest
from harness.errors import BadInput
from harness.gate.branches import check_branches
from harness.gate.lint_findings import (
    PREDICTING_RULES,
    can_lint_in_sandbox,
    downgrade_predictions,
    drop_harmless_lines,
    report_unrun_lines,
)
from harness.gate.script_evaluation import (
    check_backups,
    has_only_skipped_changes,
    lint_recovery_commands,
)
from harness.gate.scripts import (
    SCRIPT_REQUEST,
    RerunCallback,
    Script,
    find_causing_change,
    infer_program_lab,
    require_changes,
    require_lab_dependencies,
)
from harness.gate.subject import KUBECTL_SECONDS, Subject
from harness.procedures import steps
from harness.rehearsal.case import Case
from harness.rehearsal.worker_pool import never
from harness.runbooks import reader
from harness.runbooks.execution.result import INTERPRETED, ScriptRun
from harness.runbooks.execution.supervisor import SERVER_STOP_SECONDS
from harness.runbooks.formats.source_file import is_program
from harness.runbooks.lint import ERROR, LINE_RULES, NO_TIMEOUT, ROOT_CAUSE_RULES, RULES, WARNING, LintFinding, lint
from harness.runbooks.lint.rules import NOT_TRIED, WILL_FAIL, build_line_finding
from harness.runbooks.runbook import Runbook, RunbookStep
from harness.runbooks.stub_rules import suggest_stubs
from harness.runner.explain.remedies import CHECK_BEFORE_STOP
from harness.util.decoding import decode_text
from harness.util.progress import Notify, discard

LATENT_RULES = ("FILES-EARLY", "FIRST-MOVED", "LABEL-RETURNS", "NEW-FIRST")
"""The lint rules for mistakes that do harm only if a fault also occurs.

A fault-free run cannot expose such a mistake, so these rules apply even if the run passed.
"""
HEALTH_CHECK_RULES = {"KICK-HEALTH": steps.Kick, "ADD-HEALTH": steps.Label}
"""The lint rules that require a check of the members' health, each with the type of step that must wait for it."""


def lint_by_running(
    subject: Subject, book: Runbook | None = None, notify: Notify = discard
) -> tuple[Runbook, list[LintFinding]]:
    """Lint a program by running it without faults, and return the observed procedure and the findings.

    ``book`` is the parsed runbook, if it has already been linted. In that case, only problems from the run are
    reported. Raise :class:`BadInput` if the program cannot run here or changes nothing.
    """
    case = Case(SCRIPT_REQUEST, infer_program_lab(subject, notify), max_stall=subject.max_stall)
    execution_method = INTERPRETED if book and not can_lint_in_sandbox(book) else ""
    script = Script(Path(subject.file), subject.arguments, subject.data)
    case, baseline = _run_for_lint(replace(script, execution_method=execution_method), case, book)
    if book is None and not baseline.changes and (idle := lint_idle_program(subject, case.spec, baseline)):
        return idle
    if not has_only_skipped_changes(baseline):
        require_changes(script.path, baseline)
    require_lab_dependencies(subject, baseline)
    if book and baseline.code and not (baseline.made or baseline.has_harmed_cluster or baseline.skipped_commands):
        raise BadInput(
            f"{subject.file}:{baseline.line}: the file stops before its first change",
            why="it may expect a broken cluster, but the lab's cluster is healthy",
        )
    results = [] if book else [*lint_script_run(subject, case.spec, baseline, script.make_rerun_callback(case))]
    for command in baseline.skipped_commands:
        fix = suggest_stubs(baseline.missing_programs) or "test this command on a disposable cluster"
        results.append(build_line_finding(NOT_TRIED, command.file or subject.file, command.line, command.what, fix))
    if (failures := baseline.verdict[1]) and not any(
        finding.rule in ROOT_CAUSE_RULES and finding.level == ERROR for finding in results
    ):
        change = find_causing_change(case.spec, baseline, script.make_rerun_callback(case)) or RecordedRequest(
            0.0, "", ""
        )
        problem, release = f"{change.typed}: {failures[0]}", case.spec.versions.kube_ovn
        fix = f"for details, run ovnswap rehearse {subject.file} --as-is --no-faults --kube-ovn {release}"
        fix += f" --pace {case.pace:g}" if case.pace else ""
        run_finding = build_line_finding(
            WILL_FAIL,
            change.file or subject.file,
            change.line,
            problem,
            fix,
            "the run failed although no fault was injected",
        )
        # If a parsed runbook only stalls writes, just warn. The stall depends on which member is the leader.
        only_stalls = book and not baseline.failures
        results.append(replace(run_finding, level=WARNING) if only_stalls else run_finding)
    if not baseline.failures and baseline.misled == inf:
        results = results if baseline.outage else list(downgrade_predictions(results))
        results += check_branches(script.path, subject.data, subject.arguments, [baseline], case.spec).findings
    if book is None:
        book = runbook_from_run(subject, baseline) or Runbook(subject.file, "run", 1, baseline.first.nodes[0], (), ())
        book = replace(book, changes=len(baseline.changes))
    book = _correct_operation(book, baseline)
    return replace(book, execution_method=baseline.execution_method, untried=()), sorted(
        results, key=lambda finding: (finding.file, finding.line)
    )


def _run_for_lint(script: Script, case: Case, book: Runbook | None) -> tuple[Case, ScriptRun]:
    """Run ``case``, and return the case and the result that lint should evaluate.

    An operator's pauses can hide a missing wait. If lint predicts damage for a document but the run passes, the
    document is therefore run again without pauses.
    """
    run = script.run(case, never)
    if book is None or is_program(book.name) or run.failures or run.outage:
        return case, run
    if not any(finding.rule in PREDICTING_RULES for finding in lint(book, run.first)):
        return case, run
    without_pauses = replace(case, pace=KUBECTL_SECONDS)
    return without_pauses, script.run(without_pauses, never)


def lint_idle_program(
    subject: Subject,
    spec: ClusterSpec,
    fault_free: ScriptRun,
    stopped: Callable[[], bool] = never,
    *,
    execution_method: str = "",
) -> tuple[Runbook, list[LintFinding]] | None:
    """Lint a program that changes nothing on a healthy cluster, such as a watchdog, by running it on broken clusters.

    ``fault_free`` is its fault-free run on the healthy cluster ``spec``. Return an empty runbook and the findings.
    Return None if the program has no commands that change a cluster, or if it fails before reaching any of them.
    """
    report = check_branches(
        Path(subject.file),
        subject.data,
        subject.arguments,
        [fault_free],
        spec,
        stopped,
        execution_method=execution_method,
    )
    if not report.reached_on and (fault_free.code or not report.findings):
        return None
    conditions = f"; it changes the cluster if {' or if '.join(report.reached_on)}" if report.reached_on else ""
    book = Runbook(
        subject.file,
        "run",
        1,
        fault_free.first.nodes[0],
        (),
        (),
        execution_method=fault_free.execution_method + conditions,
    )
    return book, [*report.findings]


def lint_script_run(
    subject: Subject, spec: ClusterSpec, fault_free: ScriptRun, again: RerunCallback
) -> tuple[LintFinding, ...]:
    """Return the lint findings for a script's source and for the changes that it made in the run ``fault_free``.

    To test whether the script checks member health before a kick, the callback ``again`` reruns it on the cluster
    ``spec`` with one member down.
    """
    source_findings = {(item.rule, item.line): item for item in _lint_source(subject, fault_free)}
    procedure = runbook_from_run(subject, fault_free)
    change_findings = [
        item
        for item in _lint_changes(procedure, fault_free)
        if item.rule in LATENT_RULES or fault_free.has_harmed_cluster
    ]
    if procedure is None:
        change_findings += lint_recovery_commands(subject.file, fault_free)
    else:
        change_findings += check_backups(subject.file, fault_free)
    reported = {rule for rule, _ in source_findings}
    result = [
        *source_findings.values(),
        *(
            _locate_finding(item, fault_free.changes[item.line - 1])
            for item in change_findings
            if item.rule not in reported
        ),
    ]
    kick = next((number for number, step in fault_free.made if isinstance(step, steps.Kick)), 0)
    remaining = _list_other_members(spec, procedure, fault_free)
    if (kick or reported & {*HEALTH_CHECK_RULES}) and len(remaining) > 1 and not spec.down and not spec.begin:
        rerun = again(replace(spec, down=(remaining[-1],)), len(fault_free.changes))
        unchecked = {
            rule for rule, kind in HEALTH_CHECK_RULES.items() if any(isinstance(step, kind) for _, step in rerun.made)
        }
        result = [item for item in result if item.rule not in HEALTH_CHECK_RULES or item.rule in unchecked]
        if kick and "KICK-HEALTH" in unchecked - reported:
            rule = next(candidate for candidate in RULES if candidate.id == "KICK-HEALTH")
            finding = rule.finding(
                subject.file, 0, f"the program kicks a member even when another member ({remaining[-1]}) is down"
            )
            result.append(_locate_finding(finding, fault_free.changes[kick - 1]))
    if procedure is None and not kick:
        result += _lint_unchecked_stop(subject, spec, fault_free, again)
    # A Deployment has its own progress deadline, but a DaemonSet does not.
    unbounded_wait = r"rollout status (?!.*--timeout)(?:.* )?(?:ds|daemonsets?)\b"
    waits = (check_missing_timeout(subject, call) for call in fault_free.calls if re.search(unbounded_wait, call.typed))
    return tuple(dict.fromkeys([*result, *(item for item in waits if item is not None)]))


def _list_other_members(spec: ClusterSpec, procedure: Runbook | None, run: ScriptRun) -> list[str]:
    """Return the members other than the target of ``procedure``, or else those that ``run`` did not kick."""
    members = spec.node_names()[: spec.members]
    if procedure is not None:
        return [name for name in members if name != procedure.node.name]
    kicked = {step.address for _, step in run.made if isinstance(step, steps.Kick)}
    return [name for name in members if spec.address(name) not in kicked] if kicked else []


def _lint_unchecked_stop(
    subject: Subject, spec: ClusterSpec, fault_free: ScriptRun, again: RerunCallback
) -> list[LintFinding]:
    """Warn if a maintenance program stops a member although another member is down."""
    members = spec.node_names()[: spec.members]
    stopped = fault_free.stopped_nodes[:1]
    if not stopped or len(members) != 3 or fault_free.failures or spec.down or spec.begin:
        return []
    down = [name for name in members if name not in stopped][-1]
    rerun = again(replace(spec, down=(down,)), len(fault_free.changes))
    if not rerun.has_lost_quorum or (change := rerun.suspect_change) is None:
        return []
    why = f"it stops a member even when another member ({down}) is down, which loses quorum"
    finding = build_line_finding(
        WILL_FAIL, change.file or subject.file, change.line, change.typed, CHECK_BEFORE_STOP.text, why
    )
    return [replace(finding, level=WARNING)]


def _lint_source(subject: Subject, baseline: ScriptRun) -> Iterator[LintFinding]:
    """Lint the script's source code against the cluster on which the run ``baseline`` started.

    Lines that lint cannot parse are not reported, because the run has executed them.
    """
    with suppress(BadInput):
        written = reader.infer_clusters(subject.data, subject.file)
        observed = runbook_from_run(subject, baseline)
        for inferred in written:
            if observed is not None and len(written) > 1 and inferred.verb != observed.verb:
                continue  # The file has several procedures, and the run executed a different one.
            node = observed.node.name if observed is not None and observed.verb == inferred.verb else ""
            procedures = reader.read_runbook(subject.data, subject.file, baseline.first, node, lab=True)
            read = next(other for other in procedures if other.line == inferred.line)
            read = _correct_operation(read, baseline)
            is_document = not is_program(subject.file)
            if is_document:
                yield from report_unrun_lines(read, baseline)
                read = drop_harmless_lines(read, baseline)
            guessed = any(not line.fails for line in read.unclear) and observed is not None and not is_document
            yield from (
                finding for finding in lint(read, baseline.first) if finding.rule not in LINE_RULES and not guessed
            )


def _correct_operation(procedure: Runbook, run: ScriptRun) -> Runbook:
    """Return ``procedure`` as a repair if ``run`` shows that it kicks a member only to let it rejoin."""
    made = [step for _, step in run.made]
    if procedure.verb not in (PlanVerb.REMOVE, PlanVerb.ADD) or any(isinstance(step, steps.SetEnv) for step in made):
        return procedure
    unlabeled = {step.node for step in made if isinstance(step, steps.Unlabel)}
    labeled = {step.node for step in made if isinstance(step, steps.Label)}
    if unlabeled != labeled or not any(isinstance(step, steps.Kick | steps.Leave) for step in made):
        return procedure
    has_rejoined = not run.failures and run.misled == inf
    has_deleted_pod = any(stop.reason is StopReason.REQUEST for stop in run.pod_stops)
    return replace(procedure, verb=PlanVerb.REPAIR.value) if has_rejoined or has_deleted_pod else procedure


def runbook_from_run(subject: Subject, ran: ScriptRun) -> Runbook | None:
    """Convert the cluster changes of the run ``ran`` to a runbook that lint can check.

    The line number of each step is the 1-based position of its change in the run. Return None unless the run removes,
    adds or replaces exactly one node.
    """
    observed, view = [step for _, step in ran.made], ran.first
    old = {step.node for step in observed if isinstance(step, steps.Unlabel)}
    new = {step.node for step in observed if isinstance(step, steps.Label)}
    if not old and any(isinstance(step, steps.SetEnv) for step in observed):
        kicked = {step.address for step in observed if isinstance(step, steps.Kick)}
        old = {node.name for node in view.nodes if node.address in kicked}
    old_node, new_node = view.node(min(old, default="")), view.node(min(new, default=""))
    node = old_node or new_node
    if node is None or len(old) > 1 or len(new) > 1 or old == new:
        return None
    verb = "add" if old_node is None else "remove" if new_node is None else "replace"
    written = tuple(RunbookStep(step, number, step.title) for number, step in ran.made)
    return Runbook(subject.file, verb, 1, node, written, (), newcomer=new_node if old_node else None)


def _lint_changes(procedure: Runbook | None, result: ScriptRun) -> list[LintFinding]:
    """Lint the changes of a run. If the program failed partway, do not report the remaining steps as missing."""
    if procedure is None:
        return []
    procedure = _add_observed_rollout(procedure, result)
    relevant = [
        finding for finding in lint(procedure, result.first) if finding.rule in (*LATENT_RULES, *ROOT_CAUSE_RULES)
    ]
    if result.code == 0:
        return relevant
    return [finding for finding in relevant if finding.line < procedure.steps[-1].line or not finding.is_omission]


def _add_observed_rollout(procedure: Runbook, run: ScriptRun) -> Runbook:
    """Insert a wait for the rollout at the point at which the old node's pod was deleted. A run records no waits."""
    deletions = (StopReason.ROLLOUT, StopReason.REQUEST)
    times = [stop.at for stop in run.pod_stops if stop.node == procedure.node.name and stop.reason in deletions]
    stopped_at = max(times, default=inf) + SERVER_STOP_SECONDS
    for index, written in enumerate(procedure.steps):
        if run.changes[written.line - 1].at > stopped_at:
            wait = replace(written, step=steps.RolloutStatus("Deployment", CENTRAL))
            return replace(procedure, steps=(*procedure.steps[:index], wait, *procedure.steps[index:]))
    return procedure


def _locate_finding(finding: LintFinding, request: RecordedRequest) -> LintFinding:
    return replace(finding, file=request.file or finding.file, line=request.line or 1)


def check_missing_timeout(subject: Subject, asked: RecordedRequest) -> LintFinding | None:
    """Return a finding for the command ``asked``, which waited forever for a lost node.

    Return None if the command runs under ``timeout``. Such a wait does not harm the cluster, but the operator has to
    interrupt it.
    """
    lines = [] if asked.file else decode_text(subject.data, subject.file).splitlines()
    text = lines[asked.line - 1].strip() if 0 < asked.line <= len(lines) else asked.typed
    fix = (
        "add --timeout=600s"
        if "rollout status" in asked.typed
        else "add --timeout=600s, or limit the number of retries"
    )
    finding = build_line_finding(NO_TIMEOUT, asked.file or subject.file, asked.line, text, fix)
    return None if re.search(r"(?<!-)\btimeout ", text) else finding
