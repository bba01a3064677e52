"""Explain the failure of a script's run, as for a plan. Its commands take the place of steps."""

from __future__ import annotations

from harness.cluster import Database
from harness.cluster.event_tags import Event
from harness.cluster.recording import Recording
from harness.cluster.runs.explanation import Explanation
from harness.cluster.runs.pod_stops import CheckerActionKind, StopReason
from harness.cluster.runs.quorum import QuorumSample
from harness.invariants.liveness import MAX_STALL_SECONDS
from harness.procedures.steps import Kick
from harness.runbooks.execution.evidence import describe_change
from harness.runbooks.execution.script_run import NO_QUORUM_MARGINS, ScriptRun
from harness.runner.explain import remedies
from harness.runner.explain.failure import describe_quorum_loss, select_events
from harness.runner.explain.stalls import find_longest_stall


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
    if run.outage is not None:
        problem, remedy = run.verdict[1][0], remedy or remedies.SHORTEN_STALL
        if election := _find_unlisted_nb_leader(run):
            events, remedy = (*events, election), remedies.MOVE_NB_LEADER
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
