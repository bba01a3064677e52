"""Name a failed run for ``ovnswap replay``, and run one case for a user who reads its event log.

The write stalls and the pod restarts are added to that log after the run, so they change neither its digest nor which
failure a rehearsal selects.
"""

import hashlib
import time
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from typing import Protocol

from harness.cluster import DATABASES
from harness.cluster.client_history import History
from harness.cluster.runs.events import Event, EventKind
from harness.cluster.runs.lab_state import PodStop, StopReason
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.rehearsal.single_run import RehearsalRun, RunSummary
from harness.runner.recorder import RunRecorder
from harness.runner.unlisted_leader import UnlistedLeaderLog, UnlistedPeriod

MIN_LOGGED_STALL_SECONDS = 3.0
"""The length above which a stall is logged. The client writes once per second, so a shorter gap is normal."""
MAX_POLL_DELAY = 5.0
"""The seconds after the end of a stall in which a poll may still be the first to find the leader that ended it."""
_POD_STOP_MESSAGES = {
    StopReason.ROLLOUT: "Kubernetes replaces the ovn-central pod on {node} (rollout)",
    StopReason.SCALE_DOWN: "Kubernetes deletes the ovn-central pod on {node} (scale-down)",
    StopReason.REQUEST: "Kubernetes deletes the ovn-central pod on {node} (delete or eviction request)",
    StopReason.NODE_LOST: "Kubernetes deletes the ovn-central pod on {node} (node lost)",
    StopReason.NODE_AFFINITY: "Kubernetes stops the ovn-central pod on {node} (node affinity)",
    StopReason.LIVENESS: "Kubernetes restarts ovn-central on {node} (liveness probe failed)",
    StopReason.EXITED: "Kubernetes restarts ovn-central on {node} (container exited)",
}


class FinishedRun(Protocol):
    """A case, and the digest of the trace that it produced."""

    @property
    def case(self) -> Case: ...

    @property
    def digest(self) -> str: ...


def compute_run_id(run: FinishedRun) -> str:
    """Return the short ID of ``run``. The same case with the same trace has the same ID on every machine."""
    return hashlib.sha256(f"{run.case.identity} {run.digest}".encode()).hexdigest()[:8]


def format_replay(run: FinishedRun) -> str:
    """Return the command that replays the failed ``run``, once the rehearsal or the gate has stored it."""
    return f"ovnswap replay {compute_run_id(run)}"


def replay_case(case: Case, backend: str = "sim", recorder: RunRecorder | None = None) -> RunSummary:
    """Run ``case`` like :func:`harness.rehearsal.single_run.run`, and return its summary with the full event log."""
    cpu_start, tape = time.process_time(), case.tape()
    with closing(open_lab(case, backend, tape)) as lab:
        if recorder is not None:
            lab.subscribe_to_messages(recorder.record_message)
        run = RehearsalRun(case, lab, tape, recorder)
        unlisted_log = UnlistedLeaderLog()
        run.send_views_to(unlisted_log.observe)
        run.execute()
        summary = run.summary(cpu_start, tell=True)
        assert run.history is not None, "a finished run has a write history"
        return add_impact_events(summary, run.history, lab.pod_stops() or (), unlisted_periods=unlisted_log.periods)


def add_impact_events(
    summary: RunSummary,
    history: History,
    pod_stops: Sequence[PodStop],
    *,
    unlisted_periods: Sequence[UnlistedPeriod] = (),
) -> RunSummary:
    """Return ``summary`` with the stalls in ``history``, the ``pod_stops`` and the lab's repair in its event log.

    ``unlisted_periods`` adds the cause of the stalls in which the clients did not list a leader.
    """
    events = [_mark_late_poll(event, history) for event in summary.story]
    events += [*_list_pod_events(pod_stops, since=history.started), *_list_stall_events(history)]
    events += [Event(period.start, period.problem, EventKind.LEADER_UNLISTED) for period in unlisted_periods]
    if summary.repaired_at is not None:
        message = "the lab undoes the fault, which would need a repair in a real cluster"
        events.append(Event(summary.repaired_at, message, EventKind.FAULT_REPAIRED))
    return replace(summary, story=tuple(sorted(events, key=lambda event: event.at)))


def _mark_late_poll(event: Event, history: History) -> Event:
    """Explain why a new leader appears after the writes have resumed. Return any other ``event`` unchanged."""
    if event.kind is not EventKind.NEW_LEADER or event.database is None:
        return event
    stalls = history.stalls(event.database, MIN_LOGGED_STALL_SECONDS)
    if any(end < event.at <= end + MAX_POLL_DELAY for _, end in stalls):
        return replace(event, text=f"{event.text} (elected since the previous poll)")
    return event


def _list_pod_events(pod_stops: Sequence[PodStop], since: float) -> Iterator[Event]:
    for stop in pod_stops:
        if stop.at >= since:  # Earlier stops belong to the setup of the lab.
            yield Event(stop.at, _POD_STOP_MESSAGES[stop.reason].format(node=stop.node), EventKind.POD_STOPPED)


def _drop_overlaps(stalls: Sequence[tuple[float, float]]) -> list[tuple[float, float]]:
    """Keep only the longest of overlapping stalls.

    Two stalls of sb overlap if ovn-northd delivers an old row during an outage. New writes have not resumed then.
    """
    kept: list[tuple[float, float]] = []
    for start, end in sorted(stalls, key=lambda stall: stall[1] - stall[0], reverse=True):
        if all(end <= other_start or other_end <= start for other_start, other_end in kept):
            kept.append((start, end))
    return sorted(kept)


def _list_stall_events(history: History) -> Iterator[Event]:
    for database in DATABASES:
        last_write = history.last_acknowledgement(database)
        for start, end in _drop_overlaps(history.stalls(database, MIN_LOGGED_STALL_SECONDS)):
            yield Event(start, f"{database}: last write before a stall", EventKind.WRITES_STOPPED)
            if end <= last_write:
                yield Event(end, f"{database}: writes resume after {end - start:,.0f} s", EventKind.WRITES_RESUMED)
            else:
                message = f"{database}: writes have not resumed after {end - start:,.0f} s, when the run ends"
                yield Event(end, message, EventKind.WRITES_STILL_STOPPED)
