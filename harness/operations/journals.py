"""Reconstruct a run from its journal, and write the audit evidence of a run on a real cluster to that journal.

The evidence consists of the user, each server's status before and after the run, and the checksums of the backups.
"""

import hashlib
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from harness.cluster import ClusterView, run_record
from harness.cluster.run_record import DONE, RUNNING, STOPPED, RunRecord
from harness.errors import BadInput, OvnswapError, PlanStale
from harness.executor import Executor
from harness.procedures.steps import Backup
from harness.report.run_history import find_step_number
from harness.runner import journal
from harness.runner.runner import Progress

type Event = Mapping[str, Any]


def read_run_record(path: Path, uid: str | None = None) -> RunRecord:
    """Return the record of the last run in a journal.

    Raise :class:`BadInput` if the journal is unreadable or does not identify the run's nodes. Raise :class:`PlanStale`
    if the run was on a cluster other than ``uid``.
    """
    events = read_events(path)[0]
    journal_uid = next((event.get("cluster") for event in reversed(events) if event["event"] == "run"), None)
    if uid and journal_uid and journal_uid != uid:
        todo = "select the cluster that the journal belongs to, or omit the journal"
        raise PlanStale(f"{path} belongs to cluster {journal_uid}, but this cluster is {uid}", todo=todo)
    record = last_record(events, path)
    if record is None:
        todo = "to find the command that finishes the change: ovnswap status"
        raise BadInput(f"{path} does not record the target nodes of its run", todo=todo)
    return record


_REQUIRED_KEYS = {
    "server": {"at", "database", "node", "host", "role", "term", "sid", "members"},
    "margin": {"at", "database", "servers"},
}
"""The keys that each type of journal event has. An event without them was truncated or edited."""


def read_events(path: Path) -> tuple[list[dict[str, Any]], int]:
    """Return a journal's events and its number of invalid lines. Raise :class:`BadInput` if it is not a journal."""
    try:
        events, invalid_lines = journal.read(path)
    except OSError as error:
        raise BadInput(
            f"cannot read {path}: {error.strerror or error}", todo="list the runs: ovnswap history"
        ) from None
    complete = [event for event in events if event.keys() >= _REQUIRED_KEYS.get(event["event"], frozenset())]
    events, invalid_lines = complete, invalid_lines + len(events) - len(complete)
    if not events:
        raise BadInput(f"{path} is not a run journal", todo="list the runs: ovnswap history")
    return events, invalid_lines


def last_record(events: Sequence[Event], path: Path, untold: Event = frozendict()) -> RunRecord | None:
    """Return the record of the last run in ``events``, which were read from the journal ``path``.

    ``untold`` supplies default values for the record fields that the journal lacks. Return None if no run started, or
    if required fields, such as the operation and its node, are still missing.
    """
    starts = [index for index, event in enumerate(events) if event["event"] == "run"]
    if not starts:
        return None
    start_event, after = events[starts[-1]], events[starts[-1] + 1 :]
    defaults = {"run_id": path.parent.name, "journal": str(path), "began": start_event.get("time", "")}
    values = {**defaults, **untold, **start_event}
    for event in after:
        if event["event"] == "progress" and isinstance(event.get("progress"), dict):
            values |= event["progress"]
    try:
        record = run_record.from_dict(values | _read_progress(start_event, after))
    except TypeError, ValueError:
        return None
    return replace(record, unknown_fields={})  # The other keys belong to the event, and stay in the journal.


def _read_progress(start_event: Event, after: Sequence[Event]) -> dict[str, str]:
    """Return the record fields that describe how far the run got, from the events ``after`` its start."""
    steps = [event for event in after if str(event["event"]).startswith("step")]
    ends = [event for event in after if event["event"] in ("finished", "stopped", "interrupted")]
    state = DONE if ends and ends[-1]["event"] == "finished" else STOPPED if ends else RUNNING
    message = str(ends[-1].get("seen", "")) if ends else ""
    total = start_event.get("reviewed_steps", start_event.get("steps", "?"))
    last_step = f"{find_step_number(start_event, steps[-1].get('number'))}/{total}" if steps else ""
    last = after[-1] if after else start_event
    return {"state": state, "step": last_step, "ended": str(last.get("time", "")), "said": message}


class AuditTrail:
    """A recorder of audit evidence, which writes each item to the journal with the callback ``note``.

    Information that is unavailable is omitted, and does not fail the run.
    """

    def __init__(self, executor: Executor, note: Callable[..., None]) -> None:
        self._executor = executor
        self._note = note
        self._view: ClusterView | None = None

    def record_progress(self, progress: Progress, view: ClusterView | None) -> None:
        """Record the evidence for a step's progress event. ``view`` is the latest state of the cluster."""
        if progress.kind == "started":
            self._view = view
            if progress.number == 1:
                with suppress(OvnswapError):
                    self._note("identity", user=self._executor.identity())
                self.record_statuses("before", view)
        elif progress.kind == "done" and isinstance(step := progress.step, Backup) and Path(progress.text).is_file():
            # The backup contains at least the entries that every member had committed when it started.
            statuses = [status for _, status in self._view.statuses(step.database)] if self._view is not None else []
            index = min(
                (status.log_end - 1 - status.uncommitted for status in statuses if status.is_member), default=None
            )
            with open(progress.text, "rb") as file:
                digest = hashlib.file_digest(file, "sha256").hexdigest()
            self._note("backup", database=step.database.value, path=progress.text, sha256=digest, index=index)

    def record_statuses(self, when: str, view: ClusterView | None) -> None:
        """Record the raw ``cluster/status`` of each server that responded in ``view``, and the error of the others."""
        for report in view.reports if view is not None else ():
            text = report.error
            if report.status is not None:
                with suppress(OvnswapError):
                    text = self._executor.status_text(report.database, report.node).text
            self._note("status", when=when, database=report.database.value, node=report.node, text=text)
