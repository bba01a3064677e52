"""Evaluate a script's run for the gate: its summary, the cause of a failure, its exposure and its lint findings.

A failure is explained as for a plan, with commands in the place of steps. The exposure, and the faults at the lowest
fault tolerance, come from the fault-free run. Lint cannot parse the source of every program, so the rules for backups
and recoveries also examine the commands that ran.

A command that the lab skipped can leave the run without a result, and is reported.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from harness.cluster import Database
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.runs.events import Event
from harness.cluster.runs.explanation import Explanation
from harness.cluster.runs.lab_state import CheckerActionKind, StopReason
from harness.cluster.runs.quorum import QuorumSample
from harness.cluster.runs.recording import Recording
from harness.errors import BadInput, ExitCode
from harness.gate.gaps import explain_gaps, list_command_gaps
from harness.invariants.liveness import MAX_STALL_SECONDS
from harness.procedures import steps
from harness.procedures.steps import Kick
from harness.rehearsal.case import PlannedFault, Position
from harness.rehearsal.exposure import Exposure, summarize_periods
from harness.rehearsal.tolerance import CHECK_INTERVAL, find_tolerance_drops
from harness.runbooks.command_table import PLUGIN_RESTORE, UNVERIFIED_FILE, UnsimulatedCommand
from harness.runbooks.execution.attribution import describe_change
from harness.runbooks.execution.plan_executor import PLAN_CLIENT
from harness.runbooks.execution.result import NO_QUORUM_MARGINS, ScriptRun
from harness.runbooks.lint import RULES, LintFinding, lint
from harness.runbooks.lint.checks import describe_missing_backups
from harness.runbooks.lint.rules import NO_BACKUP
from harness.runbooks.runbook import Runbook, RunbookStep
from harness.runbooks.stub_rules import suggest_stubs
from harness.runner.explain import remedies
from harness.runner.explain.failure import describe_quorum_loss, select_events
from harness.runner.explain.trace import find_longest_stall

BACKUP_COMMAND = re.compile(r"\b(?:ovsdb-client (?:-\S+ )*backup|cluster-to-standalone \S+) \S*ovn([ns]b)_db")

_RULES = ("HEADER-LEFT", "PLUGIN-RESTORE", "STANDALONE-COPY")
"""The lint rules to apply. They detect hazards that can remain even if the recovery succeeded in the lab.

Any other mistake makes the run itself fail, so it needs no rule.
"""
_RESTORE = re.compile(r"\bko nb restore\b")


def explain_script_failure(run: ScriptRun) -> Explanation | None:
    """Return the explanation of the failure that ``run`` is blamed for, or None if the script did no harm.

    The events name the script's lines. The explanation has no cause, because the gate reports that line separately.
    """
    if (blame := run.blame) is None:
        return Explanation(run.verdict[1][0], known_issue=run.known_issue) if run.known_issue else None
    problem, events, remedy = str(blame.failure), blame.events, blame.remedy
    if blame.loss is not None:
        problem = _describe_loss(run.judged.recording, blame.loss)
        events += tuple(action.event for action in run.container_actions if action.at <= blame.loss.at)
    if _has_deleted_database_after_kick(run):
        remedy = remedies.UPDATE_LIST_BEFORE_KICK  # Any later violation only follows from the deleted database.
    if (outage := run.outage) is not None:
        problem, remedy = run.verdict[1][0], remedy or remedies.RAISE_STALL_LIMIT
        if election := _find_unlisted_nb_leader(run):
            events = (*events, election)
            during = (change for change in run.changes if election.at <= change.at <= outage.start + outage.seconds)
            has_moved_leader = any("transfer-leadership" in change.what for change in during)
            remedy = remedies.RAISE_STALL_LIMIT if has_moved_leader else remedies.MOVE_NB_LEADER
    selected = select_events(events)
    if blame.request is not None:
        change = Event(blame.request.at, describe_change(blame.request))
        if change not in selected:  # Later events must not displace it.
            selected = tuple(sorted([change, *selected], key=lambda event: event.at))
    fix = remedy.text if remedy is not None else ""
    return Explanation(problem, events=selected, fix=fix, known_issue=run.known_issue)


def _has_deleted_database_after_kick(run: ScriptRun) -> bool:
    """Return whether the leader checker deleted a database after a kick. Without a kick, the cause is another one."""
    deletions = [action.at for action in run.container_actions if action.kind is CheckerActionKind.DELETE_DATABASE]
    kicks = [run.changes[number - 1].at for number, step in run.made if isinstance(step, Kick)]
    return bool(deletions and kicks) and min(kicks) <= min(deletions)


def _describe_loss(recording: Recording, loss: QuorumSample) -> str:
    later = [margin for margin in recording.margins[loss.database] if margin.at > loss.at]
    recovered_at = next((margin.at for margin in later if margin.tolerated_failures not in NO_QUORUM_MARGINS), None)
    return describe_quorum_loss(loss.database, loss.at, recovered_at, recording.ended)


def _find_unlisted_nb_leader(run: ScriptRun) -> Event | None:
    """Return the election that stalled sb, if a new member won it in nb before the old pods were replaced."""
    stall = find_longest_stall(run.judged.history.without_backoff())
    if stall.database is not Database.SB:
        return None
    elections = [
        (state.at, lane.node, lane.host)
        for lane in run.judged.recording.server_timelines
        for state in lane.states
        if lane.database is Database.NB and state.role == "leader" and state.at <= stall.start + MAX_STALL_SECONDS
    ]
    at, node, host = max(elections, default=(0.0, "", ""))
    replaced = {stop.node for stop in run.pod_stops if stop.at <= stall.start}
    has_old_pod = any(stop.reason is StopReason.ROLLOUT and stop.node not in replaced for stop in run.pod_stops)
    if not node or host in run.first.node_ips or not has_old_pod:
        return None
    return Event(at, f"{node} is the leader of nb, but the NODE_IPS of the old pods does not list it")


def find_lowest_tolerance_faults(baseline: ScriptRun, fault_names: Sequence[str]) -> list[PlannedFault]:
    """Return each fault on each running member, for every change after which the fault tolerance falls."""
    planned = []
    for period in find_tolerance_drops(baseline.periods, min_seconds=CHECK_INTERVAL):
        # The initial view does not know the address of a node that the script has created.
        nodes = [node.name for node in baseline.first.nodes if node.address in period.critical_hosts]
        for name in fault_names:
            planned += [PlannedFault(period.step, Position.TOLERANCE, name, node, period.tolerance) for node in nodes]
    return planned


def measure_script_exposure(baseline: ScriptRun) -> Exposure | None:
    """Return the exposure of the fault-free run ``baseline``, or None if it failed or changed nothing."""
    if baseline.failures or baseline.stopped or not baseline.periods:
        return None
    exposure = summarize_periods(baseline.periods, has_finished=True, is_rebuilt=bool(baseline.leaderless_databases))
    steps = tuple(replace(step, title=describe_change(baseline.changes[step.number - 1])) for step in exposure.steps)
    return replace(exposure, steps=steps, step_noun="change")


def check_backups(file: str, run: ScriptRun) -> list[LintFinding]:
    """Return a finding if a database has no backup before the first change. Its line is the number of that change."""
    first_change = min((number for number, step in run.made if not step.read_only), default=0)
    if not first_change or run.changes[first_change - 1].client_name == PLAN_CLIENT:  # A plan makes its own backups.
        return []
    matches = (match for request in run.changes[: first_change - 1] for match in BACKUP_COMMAND.finditer(request.what))
    problem = describe_missing_backups({Database(match[1]) for match in matches})
    rule = next(rule for rule in RULES if rule.id == NO_BACKUP)
    return [rule.finding(file, first_change, problem)] if problem else []


def lint_recovery_commands(file: str, run: ScriptRun) -> Iterator[LintFinding]:
    """Yield the lint findings for the commands that a recovery script executed in ``run``.

    In each finding, ``line`` is not a source line. It is the 1-based position of the command in ``run.changes``.
    """
    restores = [(number, change) for number, change in enumerate(run.changes, 1) if _RESTORE.search(change.typed)]
    untried = tuple(UnsimulatedCommand(number, change.typed, PLUGIN_RESTORE) for number, change in restores[:1])
    untried += tuple(
        UnsimulatedCommand(number, change.typed, UNVERIFIED_FILE)
        for number, change in enumerate(run.changes, 1)
        if "cluster-to-standalone" in change.typed
    )
    # Old Kube-OVN releases save no Raft header files (.hdr), so the lab may have none to delete. Check instead whether
    # any command could have deleted them: by name, by wildcard or recursively.
    handles_headers = any(re.search(r"hdr|\*|\brm -\w*r", request.typed) for request in (*run.calls, *run.changes))
    removals = tuple(
        RunbookStep(step, number, step.title)
        for number, step in (() if handles_headers else run.made)
        if isinstance(step, steps.RemoveFile) and step.file in run.changes[number - 1].typed
    )
    book = Runbook(file, PlanVerb.RECOVER, 1, run.first.nodes[0], removals, (), untried=untried)
    return (finding for finding in lint(book, run.first) if finding.rule in _RULES)


class OnlySkippedChanges(BadInput):
    """A program changed nothing in the lab, but it ran a command that the lab skipped and that may be a change."""

    exit_code = ExitCode.INCONCLUSIVE

    def __init__(self, path: Path, run: ScriptRun) -> None:
        super().__init__(
            f"{path} made no changes to the lab's cluster",
            why=explain_gaps(list_command_gaps((), run.refused, str(path))),
            todo=suggest_stubs(run.missing_programs) or "test this command on a disposable cluster",
        )
        self.run = run


def has_only_skipped_changes(run: ScriptRun) -> bool:
    return not run.changes and any(command.changes for command in run.refused)
