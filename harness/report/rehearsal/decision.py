"""Derive the answers that a change board needs from a rehearsal. The terminal and the HTML report both show them."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.invariants.liveness import MAX_STALL_SECONDS
from harness.procedures.steps import CONTROLLER, Backup, FoundCluster, RestoreBackup, SetEnv
from harness.rehearsal.campaign import Rehearsal
from harness.rehearsal.damage import DamageLevel
from harness.rehearsal.lab_setup import count_omitted_workers
from harness.rehearsal.receipt import FIRST_ROUND, PASSED
from harness.rehearsal.rollback import is_rollback_in_file
from harness.report.plan_changes import Change, list_changes
from harness.report.plan_impact import describe_manual_steps
from harness.report.plan_text import format_ranges
from harness.report.rehearsal.baseline import Baseline
from harness.report.rehearsal.brief import Remark, describe_cause, list_omissions
from harness.report.rehearsal.cluster_warnings import describe_cluster_warnings
from harness.report.rehearsal.lab import (
    list_omitted_remarks,
    list_release_remarks,
    list_script_remarks,
    list_uncopied_remarks,
)
from harness.report.rehearsal.risks import Risk, list_risks
from harness.report.rehearsal.text import describe_gaps, describe_runs, find_worst_failure
from harness.report.rollback_text import IRREVERSIBLE_STEPS, describe_abort, describe_trials
from harness.util.durations import format_minutes, format_seconds
from harness.util.files import display_name
from harness.util.phrases import count_noun
from harness.util.quoting import clean

_DATABASE_NAMES = {"nb": "the northbound database", "sb": "the southbound database"}
_DATABASE_AS_SUBJECT = re.compile(r"(?:^|(?<=: ))[ns]b(?= )")
"""An abbreviation at the start of a clause. Elsewhere, it can be a part of a command or of a name."""


@dataclass(frozen=True, slots=True)
class Decision:
    """The result of a rehearsal, in the terms of a change request.

    Attributes:
        verdict: The first words of the verdict line, which scripts match.
        summary: The number of runs and their results.
        finding: The worst that a passed rehearsal has found, and whether the procedure itself is harmless, or "".
        cause: The cause of the worst failure, or "".
        answers: The duration, the manual steps, the impact on pods, the rollback, the scope and the limits of the test,
            and the warnings. Each is a (label, text) pair.
    """

    verdict: str
    summary: str
    finding: str
    recommendation: str
    cause: str
    changes: tuple[Change, ...]
    answers: tuple[tuple[str, str], ...]
    risks: tuple[Risk, ...]


def build_decision(rehearsal: Rehearsal, baseline: Baseline) -> Decision:
    failure = find_worst_failure(rehearsal)
    answers = [
        ("takes", _describe_duration(rehearsal, baseline)),
        *(("manual", text) for text in describe_manual_steps(baseline.plan)),
        ("pods", " ".join(_list_pod_impacts(rehearsal, baseline))),
        ("rollback", " ".join(_list_rollback_facts(rehearsal, baseline))),
        *((remark.label, remark.text) for remark in _describe_test(rehearsal)),
        *(("warning", text) for text in describe_cluster_warnings(baseline.original or baseline.view)),
    ]
    risks = list_risks(rehearsal)
    return Decision(
        verdict=_name_verdict(rehearsal),
        summary=describe_runs(rehearsal),
        finding=_describe_finding(rehearsal, risks),
        recommendation=_recommend(rehearsal),
        cause="" if failure is None else _name_databases(describe_cause(failure.shortest_run)),
        changes=list_changes(baseline.plan, baseline.view),
        answers=tuple((label, clean(text)) for label, text in answers),
        risks=risks,
    )


def _name_verdict(rehearsal: Rehearsal) -> str:
    verdict = "NOT DETERMINISTIC" if rehearsal.again.differing else rehearsal.verdict
    return f"interrupted: {verdict}" if rehearsal.is_interrupted else verdict


def _name_databases(text: str) -> str:
    return _DATABASE_AS_SUBJECT.sub(lambda match: _DATABASE_NAMES[match[0]], text)


def _describe_finding(rehearsal: Rehearsal, risks: Sequence[Risk]) -> str:
    tally, restarts = rehearsal.tally, rehearsal.switch_restarts
    if tally.failed_runs or rehearsal.again.differing or not tally.effective_runs:
        return ""
    sentences = []
    if any(result.damage is DamageLevel.LOST_ROWS for result in tally.damage.added.values()):
        sentences.append("The change can lose rows if a fault occurs at the wrong time.")
    elif any(result.damage is DamageLevel.LOST_ROWS for result in tally.damage.other.values()):
        sentences.append("A fault can lose rows, with or without the change.")
    elif any(risk.is_added for risk in risks):
        sentences.append("The change makes some faults more harmful.")
    # These runs pass although the procedure itself disrupts pods.
    has_stall = rehearsal.case.request.accept_stall or rehearsal.fault_free_stall > MAX_STALL_SECONDS
    if not has_stall and not (restarts is not None and restarts.without_handover):
        sentences.append("Without a fault, the procedure caused no harm.")
    return " ".join(sentences)


def _recommend(rehearsal: Rehearsal) -> str:
    if rehearsal.tally.failed_runs:
        if rehearsal.case.request.procedure == ProcedureName.DOCUMENTED:
            return "Do not use the documented procedure. Rehearse ovnswap's guarded procedure instead."
        return "Do not make this change. Fix the cause, and rehearse again."
    if rehearsal.again.differing:
        return "Do not rely on this rehearsal."
    if rehearsal.unaccepted_scripts is not None:
        return "Do not approve yet. The lab does not model your image's scripts, so try the change on a test cluster."
    if rehearsal.verdict != PASSED:
        if rehearsal.coverage_level == FIRST_ROUND and not describe_gaps(rehearsal):
            return "Complete the rehearsal before you approve, unless your policy accepts the first round."
        where = "" if rehearsal.options.cluster_files else " with your cluster file"
        return f"Do not approve yet. First, the full rehearsal must pass{where}."
    if rehearsal.case.spec.uncopied_problems:
        return "Do not approve yet. Fix the cluster's problems that the lab did not copy, and rehearse again."
    if not rehearsal.options.cluster_files:
        return "The procedure passed on an example cluster. Rehearse with your cluster file before you approve."
    if any(_list_limits(rehearsal)) or list_script_remarks([rehearsal.case.spec.versions]):
        return "Go ahead, if you accept the remaining risks and the limits of the test."
    return "Go ahead, if you accept the remaining risks."


def _describe_duration(rehearsal: Rehearsal, baseline: Baseline) -> str:
    if len(baseline.step_seconds) < len(baseline.plan.steps):
        return "Unknown, because the change did not finish even without a fault."
    pauses = rehearsal.case.pace * (len(baseline.plan.steps) - 1)
    if baseline.estimate.is_complete:
        text, caveat = f"About {format_minutes(baseline.estimate.total + pauses)}", "A real cluster can take longer."
    else:
        text = f"About {format_minutes(baseline.automatic_seconds + pauses)} in the lab"
        caveat = "A real cluster can take much longer, especially with many nodes."
    if rehearsal.case.pace:
        text += f", including {format_seconds(rehearsal.case.pace)} between steps"
    if rehearsal.command_step_count:
        text += f", plus {count_noun(rehearsal.command_step_count, 'command step')}"
    if manual_steps := [step for step in baseline.plan.steps if step.manual]:
        text += f", plus your time for {count_noun(len(manual_steps), 'manual step')}"
    return f"{text}. {caveat}"


def _list_pod_impacts(rehearsal: Rehearsal, baseline: Baseline) -> Iterator[str]:
    """Yield the sentences that describe what pods notice if no fault occurs."""
    restarts, stall = rehearsal.switch_restarts, format_seconds(rehearsal.fault_free_stall)
    if restarts is None:
        yield "The effect on running pods was not measured."
    elif restarts.without_handover:
        yield "Running pods can lose traffic, because ovs-ovn stops before its replacement starts."
    elif restarts.with_handover:
        yield "Running pods keep their network, but can lose packets while their node's ovs-ovn restarts."
    else:
        yield "Running pods keep their network."
    if baseline.run.ends_without_quorum or baseline.run.stalls_until_repair:
        yield "New pods get no network until you repair the cluster."
    elif baseline.plan.verb == PlanVerb.RECOVER:
        yield f"New pods get no network until writes resume, which takes {stall} in the lab."
    elif any(isinstance(step, SetEnv) and step.workload == CONTROLLER for step in baseline.plan.steps):
        yield f"New pods wait up to {stall} for the databases, and about 10 to 20 s while {CONTROLLER} restarts."
    else:
        yield f"New pods wait up to {stall} for the databases."


def describe_rollback(rehearsal: Rehearsal, baseline: Baseline) -> list[str]:
    """Return the sentences that state whether the rehearsed change can be rolled back."""
    if is_rollback_in_file(rehearsal.case):
        return [
            "Follow the rollback in the script or runbook, if it has one.",
            *describe_trials(baseline.rollback, "it"),
        ]
    return describe_abort(baseline.plan, baseline.rollback)


def _list_rollback_facts(rehearsal: Rehearsal, baseline: Baseline) -> Iterator[str]:
    plan = baseline.plan
    yield from describe_rollback(rehearsal, baseline)
    if plan.has_rollback:
        yield "To undo a completed change, apply the opposite one."
        yield "If quorum is lost, first bring the failed member back, or use `ovnswap plan recover`."
    data_steps = (type(step) for step in plan.steps if type(step) in (FoundCluster, RestoreBackup))
    yield from dict.fromkeys(IRREVERSIBLE_STEPS[kind] for kind in data_steps)
    backups = [number for number, step in enumerate(plan.steps, 1) if isinstance(step, Backup)]
    if backups[1:]:
        yield f"Steps {format_ranges(backups)} take backups."
    elif backups:
        yield f"Step {backups[0]} takes a backup."
    else:
        yield "The plan has no backup step."


def _describe_test(rehearsal: Rehearsal) -> Iterator[Remark]:
    spec, files = rehearsal.case.spec, rehearsal.options.cluster_files
    releases, *warnings = list_release_remarks([spec.versions])
    cluster = f"copy of {', '.join(map(display_name, files))}" if files else "example cluster"
    lab = f"simulated {cluster}" if rehearsal.backend == "sim" else f"{cluster} with real database servers"
    faults = "two faults" if rehearsal.pairs else "one fault"
    yield releases
    yield Remark("lab", f"{lab}, {faults} per run, no pod traffic")
    yield from list_omitted_remarks(count_omitted_workers(rehearsal.case))
    if gaps := describe_gaps(rehearsal):
        yield Remark("sample", gaps)
    yield from _list_limits(rehearsal)
    yield from warnings
    yield from list_uncopied_remarks(spec)


def _list_limits(rehearsal: Rehearsal) -> Iterator[Remark]:
    if rehearsal.is_cut_short and not rehearsal.is_interrupted:
        yield Remark("limits", rehearsal.stopped)
    stubs = [stub.partition("=")[0] for stub in rehearsal.options.stubs]
    yield from list_omissions(stubs, rehearsal.command_step_count, sorted(rehearsal.tally.skipped_steps))
    if rehearsal.case.request.accept_stall:
        yield Remark("limits", "--accept-stall waives quorum loss and write stalls")
