"""Explain a quorum loss or a stall in a script's run, as for a plan. Its commands take the place of steps."""

from __future__ import annotations

from harness.addons.runbooks.execution.observed_steps import find_kicks
from harness.addons.runbooks.execution.script_run import NO_QUORUM_MARGINS, ScriptRun, describe_change
from harness.cluster import Database
from harness.cluster._explanation import Explanation
from harness.cluster._pod_stops import StopReason
from harness.cluster.recording import MarkKind, Recording
from harness.invariants.base import find_violation_time
from harness.rehearsal.verdict import MAX_STALL_SECONDS, is_safety_violation
from harness.runner._explain import remedies
from harness.runner._explain.causes import REPORTING_DELAY, describe_pod_stop
from harness.runner._explain.failure import RECENT_CHANGES, describe_quorum_loss, select_events
from harness.runner._explain.stalls import find_longest_stall

TRIGGER_SECONDS = 10.0
"""The simulated seconds before a quorum loss within which a stopped pod counts as its trigger."""

_REMEDIES = {
    StopReason.ROLLOUT: remedies.ROLL_ONE_POD,
    StopReason.SCALE_DOWN: remedies.SCALE_IN,
    StopReason.REQUEST: remedies.DELETE_ONE_POD,
}


def explain_script_quorum_loss(run: ScriptRun) -> Explanation | None:
    """Return the explanation of the first quorum loss, or None if the run did not fail for that reason.

    The events name the script's lines. The explanation has no cause, because the gate determines that line separately.
    """
    recording = run.judged.recording
    # Skip an earlier outage that a fault caused on its own.
    since = (
        min((find_violation_time(failure) or 0 for failure in run.failures if is_safety_violation(failure)), default=0)
        - 1
    )
    losses = [
        (margin.at, database)
        for database, margins in recording.margins.items()
        for margin in margins
        if margin.tolerated_failures in NO_QUORUM_MARGINS
        and str(database) not in run.leaderless_databases
        and margin.at >= since
    ]
    if not run.has_lost_quorum or not losses:
        return None
    at, database = min(losses, key=lambda loss: loss[0])
    later = [margin for margin in recording.margins[database] if margin.at > at]
    recovered_at = next((margin.at for margin in later if margin.tolerated_failures not in NO_QUORUM_MARGINS), None)
    problem = describe_quorum_loss(database, at, recovered_at, recording.ended)

    kicks = [change for change in run.changes if change.at <= at and any(find_kicks(change, run.first))]
    changes = [*kicks, *[change for change in run.changes if change.at <= at][-RECENT_CHANGES:]]
    voters = _find_voters(recording, database, at)
    stops = [
        stop
        for stop in run.pod_stops
        if stop.node in voters and at - TRIGGER_SECONDS <= stop.at <= at + REPORTING_DELAY
    ]
    events = [(change.at, describe_change(change)) for change in changes]
    events += [action for action in run.container_actions if action[0] <= at]
    events += [(mark.at, mark.words) for mark in recording.marks if mark.kind is MarkKind.FAULT and mark.at <= at]
    events += [event for stop in stops for event in describe_pod_stop(stop)]

    remedy = _REMEDIES.get(stops[0].reason) if stops else None
    if run.has_injected_fault and remedy in (None, remedies.DELETE_ONE_POD):
        if run.suspect_change in kicks:
            remedy = remedies.KICK_WHILE_DOWN
        elif remedy is not None or set(run.stopped_nodes) & set(voters):
            remedy = remedies.CHECK_BEFORE_STOP
    elif remedy in (remedies.ROLL_ONE_POD, remedies.DELETE_ONE_POD) and len(voters) <= 2:
        remedy = remedies.RESTART_BEFORE_KICK if kicks else remedies.ADD_VOTER_FIRST
    return Explanation(
        problem,
        events=select_events(events),
        fix=remedy.text if remedy is not None else "",
    )


def explain_script_stall(run: ScriptRun) -> Explanation | None:
    """Return the explanation of a stall that started when a new member became the leader of nb, or else None."""
    if run.stall is None:
        return None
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
    event = at, f"{node} is the leader of nb, but the NODE_IPS of the old pods does not list it"
    return Explanation(run.verdict[1][0], events=(event,), fix=remedies.MOVE_NB_LEADER.text)


def _find_voters(recording: Recording, database: Database, at: float) -> list[str]:
    """Return the nodes that the last leader before the time ``at`` listed as members."""
    lanes = [lane for lane in recording.server_timelines if lane.database is database]
    states = [state for lane in lanes for state in lane.states if state.role == "leader" and state.at <= at]
    hosts = max(states, key=lambda state: state.at).members if states else ()
    return [recording.node_names.get(host, host) for host in hosts]
