"""A short record of a run: what it was asked for, by whom, how far it came. It is kept on the cluster's lock and in the
journal, so that the next operator, on any machine, can go on."""

from __future__ import annotations

import getpass
import json
import os
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, fields, replace
from datetime import UTC, datetime
from typing import Any

RUNNING, DONE, STOPPED, CONTINUED = "running", "done", "stopped", "continued"
"""What became of a run. ``stopped``: before its end. ``continued``: a later run has taken over what it left."""

LEASE, ANNOTATION = "ovnswap", "ovnswap/runs"
"""Where a cluster keeps the records."""

KEPT = 10
"""Runs that a cluster remembers: an object's annotations may have 256 KiB in all."""


@dataclass(frozen=True, slots=True)
class RunRecord:
    """One run. ``node`` and ``spare`` as they are typed, ``step`` like ``14/35 roll pod 2 of 4``; times are UTC.

    ``safe`` says whether the cluster may be left as it is; ``said`` why the run ended; ``members`` are the nodes that
    had ovn-central before it; ``backups`` the copies of the databases that it made, on ``host``.
    """

    run_id: str
    verb: str
    node: str
    spare: str = ""
    procedure: str = "guarded"
    accept_stall: bool = False
    at_once: int = 0
    command: str = ""
    digest: str = ""
    who: str = ""
    host: str = ""
    journal: str = ""
    members: tuple[str, ...] = ()
    began: str = ""
    ended: str = ""
    state: str = RUNNING
    step: str = ""
    safe: bool = False
    said: str = ""
    backups: tuple[str, ...] = ()
    gone: tuple[str, ...] = ()
    """Members that a recovery counts as lost for good."""
    from_kubernetes: bool = False
    """A removal that goes on until Kubernetes has forgotten the node."""
    mend: bool = False
    """What others had left half done is put right, too."""
    back: bool = False
    """It is the way back of an earlier run, also where that way was cut off and taken up again."""

    @property
    def subject(self) -> str:
        """As it is typed: ``replace a --with b``."""
        return f"{self.verb} {self.node}" + (f" --with {self.spare}" if self.spare else "")

    @property
    def words(self) -> str:
        """For people: ``replace a with b``."""
        return self.subject.replace(" --with ", " with ")

    @property
    def is_open(self) -> bool:
        """Whether something may be left to do."""
        return self.state in (RUNNING, STOPPED)

    def as_dict(self) -> dict[str, Any]:
        """The fields that are not empty; :func:`from_dict` reads them back."""
        return {key: value for key, value in asdict(self).items() if value not in ("", (), 0, False)}


_NAMES = frozenset(field.name for field in fields(RunRecord))
_LISTS = ("members", "backups", "gone")


def from_dict(data: Mapping[str, Any]) -> RunRecord:
    """Read a record back; what a later release has added is left out. Raises ValueError or TypeError for no record."""
    given: dict[str, Any] = {
        key: tuple(value) if key in _LISTS else value for key, value in data.items() if key in _NAMES
    }
    return RunRecord(**given)


def dump(records: Iterable[RunRecord]) -> str:
    """The newest :data:`KEPT` as one text."""
    return json.dumps([record.as_dict() for record in [*records][-KEPT:]], ensure_ascii=False, separators=(",", ":"))


def load(text: str) -> tuple[RunRecord, ...]:
    """The reverse of :func:`dump`. Somebody may have edited it: what is no record is left out."""
    try:
        items = json.loads(text or "[]")
    except ValueError:
        return ()
    found = []
    for item in items if isinstance(items, list) else ():
        with suppress(TypeError, ValueError, AttributeError):
            found.append(from_dict(item))
    return tuple(found)


def unfinished(records: Iterable[RunRecord]) -> RunRecord | None:
    """Return the latest run that can be resumed or rolled back, or None.

    A run can stay open although a later run supersedes it, because plan.sh and earlier releases do not close it.
    """
    for record in reversed([*records]):
        if record.is_open:
            return record
        if _supersedes_earlier_runs(record):
            break
    return None


def _supersedes_earlier_runs(record: RunRecord) -> bool:
    """Check whether the run completed a membership change, which leaves nothing of earlier runs to finish or undo.

    A removal with ``--mend`` does not count, because it may only kick one of several failed members.
    """
    is_change = record.verb in ("add", "replace", "readdress") or (record.verb == "remove" and not record.mend)
    return is_change and record.state == DONE


def put(records: Iterable[RunRecord], new: RunRecord) -> tuple[RunRecord, ...]:
    """Return ``records`` with ``new`` at the end, replacing the earlier state of the same run.

    Open runs become ``continued`` if ``new`` completed a membership change, or if it concerns the same nodes, including
    nodes that a recovery treats as gone. A membership change stays open after a recovery from the copy on one of its
    nodes, and after a repair of its new node.
    """
    kept = []
    for record in records:
        if record.run_id == new.run_id:
            continue
        nodes = {new.node, new.spare} - {""}
        if new.verb in ("repair", "recover") and record.verb in ("remove", "add", "replace"):
            nodes &= {record.node} if new.verb == "repair" and record.verb != "add" else set()
        nodes.update(new.gone)
        is_related = not nodes.isdisjoint({record.node, record.spare})
        taken = record.is_open and (is_related or _supersedes_earlier_runs(new))
        kept.append(replace(record, state=CONTINUED) if taken else record)
    return (*kept, new)


def user() -> str:
    """The name of the user who runs this."""
    with suppress(KeyError, OSError):
        return getpass.getuser()
    return str(os.getuid())


def utc_now() -> str:
    """The time as RFC 3339 has it, in UTC, to the second."""
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
