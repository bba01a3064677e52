"""A short record of a run: its request, its user and its progress.

Records are stored on the cluster's lock and in the journal, so that another operator can resume from any machine.
"""

import getpass
import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, fields, replace
from datetime import UTC, datetime
from typing import Any

from harness.cluster.procedure_names import MEMBERSHIP_VERBS, PlanVerb, ProcedureName
from harness.migrations import upgrade_run_record

RUNNING, DONE, STOPPED, CONTINUED = "running", "done", "stopped", "continued"
"""The states of a run. A ``stopped`` run ended early. A ``continued`` run was taken over by a later run."""
ABORTED = "aborted"
"""The state of a run that did not succeed, and has nothing left to resume."""

NO_EFFECT, PREPARED, STARTED, KICKED = "none", "prepared", "started", "kicked"
"""The effects of a run, in order.

``prepared`` means that it has only renamed leftover files on the new node. ``started`` is stored before any other
change, and ``kicked`` after the first kick of the old node.
"""

ONLINE, OFFLINE = "online", "offline"
"""The methods of a restore."""

EXPIRY_ANNOTATION = "ovnswap/expires"
"""The Lease's annotation with the Unix time at which its holder expires. A shell cannot easily parse renewTime."""
LEASE, ANNOTATION = "ovnswap", "ovnswap/runs"
"""The Lease and the annotation that store the records."""

MAX_RECORDS = 10
"""The number of runs stored in the cluster. An object's annotations are limited to 256 KiB in total."""

_KEY = "key"


def _stored(key: str, *, default: Any) -> Any:
    """Declare a field that is stored as ``key``. Never change a key: ``plan.sh`` and other versions share the Lease."""
    return field(default=default, metadata={_KEY: key})


@dataclass(frozen=True, slots=True)
class RunRecord:
    """The record of one run. Times are in UTC.

    ``node`` and ``spare`` are the command's arguments, and ``at_once`` is the value of ``--ovs-batch-size``. ``who``
    is the user who started the run, on the machine ``host``. ``step`` has the form ``14/35 roll pod 2 of 4``. ``safe``
    is True if the run is at a safe point, and ``stop_reason`` is the reason why it ended. ``members`` lists the
    ovn-central nodes before the run. ``backups`` lists the backup files that the run created on ``host``.
    """

    run_id: str = field(metadata={_KEY: "run_id"})
    verb: str = field(metadata={_KEY: "verb"})
    node: str = field(metadata={_KEY: "node"})
    spare: str = _stored("spare", default="")
    procedure: str = _stored("procedure", default="guarded")
    accept_stall: bool = _stored("accept_stall", default=False)
    at_once: int = _stored("at_once", default=0)
    command: str = _stored("command", default="")
    digest: str = _stored("digest", default="")
    who: str = _stored("who", default="")
    host: str = _stored("host", default="")
    journal: str = _stored("journal", default="")
    members: tuple[str, ...] = _stored("members", default=())
    began: str = _stored("began", default="")
    ended: str = _stored("ended", default="")
    state: str = _stored("state", default=RUNNING)
    step: str = _stored("step", default="")
    safe: bool = _stored("safe", default=False)
    stop_reason: str = _stored("said", default="")
    backups: tuple[str, ...] = _stored("backups", default=())
    gone: tuple[str, ...] = _stored("gone", default=())
    """The members that a recovery treats as permanently lost."""
    from_kubernetes: bool = _stored("from_kubernetes", default=False)
    """Whether the removal also removes the node from Kubernetes."""
    reconcile: bool = _stored("mend", default=False)
    """Whether the run also fixes inconsistencies left by an incomplete change."""
    back: bool = _stored("back", default=False)
    """Whether the run rolls back an earlier run. This includes resuming an interrupted rollback."""
    node_address: str = _stored("node_address", default="")
    """The address of ``node``, by which the run can continue if the Node object is deleted. It may be unknown."""
    spare_address: str = _stored("spare_address", default="")
    """The address of the new node of a replacement, by which a rollback can remove it if its Node object is deleted."""
    defer_ovs_restart: bool = _stored("defer_ovs_restart", default=False)
    """Whether the run was started with ``--defer-ovs-restart``."""
    fewest_restarts: bool = _stored("fewest_restarts", default=False)
    """Whether the run uses the order with the fewest restarts."""
    backup_digest: str = _stored("backup_digest", default="")
    """The SHA-256 checksum of the backup that a restore uses."""
    method: str = _stored("method", default="")
    """The method of a restore. It is empty if the run does not record its progress, like an exported script."""
    old_cluster_id: str = _stored("old_cluster_id", default="")
    """The cluster ID of the restored database before the restore."""
    old_log_index: int = _stored("old_log_index", default=0)
    """The last log index of that cluster before the restore."""
    has_changed_files: bool = _stored("has_changed_files", default=False)
    """Whether a restore has started to set the old files aside."""
    unconfirmed: tuple[str, ...] = _stored("unconfirmed", default=())
    """The databases whose data the run has started to replace, with an unknown outcome."""
    installed: tuple[str, ...] = _stored("installed", default=())
    """The databases whose data the run has replaced, each in the form ``DATABASE=CLUSTER_ID``."""
    has_restarted: bool = _stored("has_restarted", default=False)
    """Whether servers may have run, and accepted writes, since the files were replaced."""
    steps_from: str = _stored("steps_from", default="")
    """The user's procedure to which ``pending_steps`` belong. It is empty if the run does not record them."""
    pending_steps: tuple[str, ...] = _stored("pending_steps", default=())
    """The procedure's own steps that have not finished, each as JSON. A command has only its title."""
    is_cleaned_up: bool = _stored("is_cleaned_up", default=False)
    """Whether an abort has started the procedure's cleanup steps."""
    effect: str = _stored("effect", default="")
    """How far the run, or a run that it continues, has changed the cluster. ``plan.sh`` does not record it."""
    gone_but_ready: tuple[str, ...] = _stored("gone_but_ready", default=())
    """The entries of ``gone`` whose nodes were Ready when the run started, so that only their files were given up."""
    is_named_by_address: bool = _stored("is_named_by_address", default=False)
    """Whether ``node`` is the name of a Node object although it equals ``node_address``."""
    checkpoint: str = _stored("checkpoint", default="")
    """How far the run has got in the reviewed plan of a user's procedure, as JSON. It contains no steps."""
    first_run_id: str = _stored("first_run_id", default="")
    """The run that started the change, if this run resumes it."""
    cluster_ids: tuple[str, ...] = _stored("cluster_ids", default=())
    """The Raft cluster IDs of nb and sb before the change."""
    unknown_fields: Mapping[str, Any] = field(default_factory=dict, compare=False, repr=False)
    """The keys that another operator's newer ovnswap has stored. They must survive when this one rewrites the Lease."""

    @property
    def is_address_only(self) -> bool:
        """Whether ``node`` is only the address of a member whose Node object was deleted."""
        return bool(self.node) and self.node == self.node_address and not self.is_named_by_address

    @property
    def progress(self) -> dict[str, Any]:
        """The fields that a resumed restore or recovery inherits, by their stored keys."""
        return {key: getattr(self, _FIELD_NAMES[key]) for key in _PROGRESS_KEYS}

    def with_progress_of(self, earlier: RunRecord) -> RunRecord:
        """Return a copy with the :attr:`progress` of the run ``earlier``."""
        return replace(self, **{_FIELD_NAMES[key]: value for key, value in earlier.progress.items()})

    @property
    def replaced_databases(self) -> tuple[str, ...]:
        """The databases whose data the run has replaced, or may have replaced."""
        return tuple(name for name in ("nb", "sb") if name in self.unconfirmed or self.find_installed_cluster(name))

    def find_installed_cluster(self, database: str) -> str:
        """Return the ID of the cluster into which the run has put the data of ``database``, or ""."""
        entries = (str(entry).partition("=") for entry in self.installed)
        return next((cluster_id for name, _, cluster_id in entries if name == database), "")

    def with_installed_cluster(self, database: str, cluster_id: str) -> RunRecord:
        """Return a copy which confirms that the cluster ``cluster_id`` has the new data of ``database``."""
        others = (entry for entry in self.installed if not str(entry).startswith(f"{database}="))
        unconfirmed = tuple(name for name in self.unconfirmed if name != database)
        return replace(self, installed=(*others, f"{database}={cluster_id}"), unconfirmed=unconfirmed)

    @property
    def subject(self) -> str:
        """The request in command-line form, such as ``replace a --with b``."""
        if self.verb == PlanVerb.RESTORE:
            return f"{self.verb} {self.node}" + (f" --database {self.spare}" if self.spare else "")
        return f"{self.verb} {self.node}" + (f" --with {self.spare}" if self.spare else "")

    @property
    def description(self) -> str:
        """The request in human-readable form, such as ``replace a with b``."""
        if self.verb == PlanVerb.RESTORE and self.spare:
            return f"{self.verb} {self.spare} from {self.node}"
        return self.subject.replace(" --with ", " with ")

    @property
    def is_open(self) -> bool:
        """Whether the run may have unfinished work."""
        return self.state in (RUNNING, STOPPED)

    def as_dict(self) -> dict[str, Any]:
        """Return the non-empty fields, in the form that :func:`from_dict` accepts."""
        values = {key: getattr(self, name) for key, name in _FIELD_NAMES.items()}
        stored = {key: value for key, value in values.items() if value not in ("", (), 0)}
        if self.verb in MEMBERSHIP_VERBS:  # A record without this key is from a release that had only that order.
            stored["fewest_restarts"] = self.fewest_restarts
        return {**stored, **self.unknown_fields}


_FIELD_NAMES = {item.metadata[_KEY]: item.name for item in fields(RunRecord) if item.metadata}
"""The Python name of each field, by its stored key."""
_LIST_KEYS = (
    "members",
    "backups",
    "gone",
    "unconfirmed",
    "installed",
    "pending_steps",
    "gone_but_ready",
    "cluster_ids",
)
_PREPARATION_STEP = re.compile(r"[1-4]/\d+ (check nb and sb|back up|check that the copy|clear the files) ")
"""Matches the first steps of a guarded plan, which change no member, as ``plan.sh`` stores them."""
_PROGRESS_KEYS = (
    "backup_digest",
    "method",
    "old_cluster_id",
    "old_log_index",
    "has_changed_files",
    "unconfirmed",
    "installed",
    "has_restarted",
)


def from_dict(data: Mapping[str, Any]) -> RunRecord:
    """Load a record, including its unknown keys. Raise ValueError or TypeError if it is invalid."""
    known: dict[str, Any] = {}
    unknown = {}
    for key, value in upgrade_run_record(data).items():
        if key in _FIELD_NAMES:
            known[_FIELD_NAMES[key]] = tuple(value) if key in _LIST_KEYS else value
        else:
            unknown[key] = value
    return RunRecord(**known, unknown_fields=unknown)


def dump(records: Iterable[RunRecord]) -> str:
    """Serialize up to :data:`MAX_RECORDS` records as JSON: the unfinished runs, and the newest of the others."""
    ordered = [*records]
    # Without its record, an unfinished run could be neither resumed nor rolled back.
    needed = [*_list_unfinished(ordered)]
    by_priority = sorted(range(len(ordered)), key=lambda index: ordered[index] in needed)
    stored = [ordered[index].as_dict() for index in sorted(by_priority[-MAX_RECORDS:])]
    return json.dumps(stored, ensure_ascii=False, separators=(",", ":"))


def load(text: str) -> tuple[RunRecord, ...]:
    """Parse the output of :func:`dump`. Skip invalid records, because the text may have been edited manually."""
    try:
        items = json.loads(text or "[]")
    except ValueError:
        return ()
    records = []
    for item in items if isinstance(items, list) else ():
        with suppress(TypeError, ValueError, AttributeError):
            records.append(from_dict(item))
    return tuple(records)


def close_unchanged_runs(records: Sequence[RunRecord], active_run_id: str = "") -> tuple[RunRecord, ...]:
    """Return ``records`` with the state ``aborted`` for each run that ended or was killed before its first change.

    The run ``active_run_id`` still holds the lock, so it stays open.
    """
    result = []
    for index, record in enumerate(records):
        is_closed = record.is_open and record.run_id != active_run_id and _has_no_effect(record, records[:index])
        result.append(replace(record, state=ABORTED, effect=NO_EFFECT, pending_steps=()) if is_closed else record)
    return tuple(result)


def _has_no_effect(record: RunRecord, earlier: Sequence[RunRecord]) -> bool:
    """Check whether the run changed nothing. For a record without ``effect``, only its step can show that."""
    if record.effect:
        return record.effect == NO_EFFECT
    # A user's procedure can run commands before these steps. A restore records its progress in other fields.
    if record.procedure != ProcedureName.GUARDED or record.steps_from or record.verb == PlanVerb.RESTORE:
        return False
    # A run that continues another one starts with the same steps, but is responsible for the earlier changes.
    if record.back or record.replaced_databases or "resume" in str(record.command).split():
        return False
    if any(run.state == CONTINUED and _takes_over(record, run) for run in earlier):
        return False
    return _PREPARATION_STEP.match(str(record.step)) is not None


def unfinished(records: Iterable[RunRecord]) -> RunRecord | None:
    """Return the latest run that can be resumed or rolled back, or None.

    An unfinished run is ignored if a later run completed a membership change. The earlier run can still be recorded as
    unfinished then, because plan.sh does not mark it as ``continued``. A run that has
    replaced a database is never ignored, because a membership change does not delete the outdated ports.
    """
    return next(_list_unfinished([*records]), None)


def _list_unfinished(records: Sequence[RunRecord]) -> Iterator[RunRecord]:
    """Yield the runs that :func:`unfinished` does not ignore, starting with the latest."""
    is_superseded = False
    for record in reversed(records):
        if record.is_open and (record.replaced_databases or not is_superseded):
            yield record
        is_superseded |= _supersedes_earlier_runs(record)


def _supersedes_earlier_runs(record: RunRecord) -> bool:
    """Check whether the run completed a membership change, which leaves nothing of earlier runs to finish or undo.

    A removal with ``--reconcile`` does not count, because it may only kick one of several failed members.
    """
    is_change = record.verb in (PlanVerb.ADD, PlanVerb.REPLACE, PlanVerb.READDRESS) or (
        record.verb == PlanVerb.REMOVE and not record.reconcile
    )
    return is_change and record.state == DONE


def upsert_record(records: Iterable[RunRecord], new: RunRecord) -> tuple[RunRecord, ...]:
    """Return ``records`` with ``new`` at the end, replacing the earlier state of the same run.

    An unfinished run is marked as ``continued`` if ``new`` completed a membership change, or if both runs concern the
    same node. Nodes that a recovery treats as permanently lost also count as its nodes. A recovery also takes over any
    restore or recovery, and a restore takes over any restore. No other run takes over one that has replaced data.

    There are two exceptions, in which an unfinished membership change must still be resumed. One is a recovery that
    only uses the copy on one of the change's nodes. The other is a repair of the change's new node.
    """
    kept = []
    for record in records:
        if record.run_id == new.run_id:
            new = _inherit_effect(new, record)
        elif record.is_open and _takes_over(new, record):
            new = _inherit_effect(new, record)
            kept.append(replace(record, state=CONTINUED, pending_steps=(), checkpoint=""))
        else:
            kept.append(record)
    return (*kept, new)


def link_to_change(record: RunRecord, earlier: RunRecord | None) -> RunRecord:
    """Return ``record`` as a part of the same change as the unfinished run ``earlier``, if it resumes that run."""
    if earlier is None or earlier.description != record.description:
        return record
    return replace(record, first_run_id=earlier.first_run_id or earlier.run_id, cluster_ids=earlier.cluster_ids)


def group_changes(records: Iterable[RunRecord]) -> list[list[RunRecord]]:
    """Return the runs of each change: the run that started it, and those that resumed it."""
    changes: list[list[RunRecord]] = []
    for record in records:
        change = next((runs for runs in reversed(changes) if _is_resumed_by(runs[-1], record)), None)
        if change is None:
            changes.append([record])
        else:
            change.append(record)
    return changes


def _is_resumed_by(earlier: RunRecord, record: RunRecord) -> bool:
    if earlier.description != record.description:
        return False
    if record.first_run_id:
        return record.first_run_id == (earlier.first_run_id or earlier.run_id)
    # plan.sh and older releases do not record the first run.
    return earlier.state == CONTINUED and not record.cluster_ids


def _takes_over(new: RunRecord, record: RunRecord) -> bool:
    """Check whether the run ``new`` continues the earlier run ``record``. See :func:`upsert_record`."""
    if record.verb in (PlanVerb.RESTORE, PlanVerb.RECOVER) and new.verb in (PlanVerb.RECOVER, record.verb):
        return True
    nodes = {new.node, new.spare} - {""}
    is_membership_change = record.verb in (PlanVerb.REMOVE, PlanVerb.ADD, PlanVerb.REPLACE)
    if new.verb in (PlanVerb.REPAIR, PlanVerb.RECOVER) and is_membership_change:
        nodes &= {record.node} if new.verb == PlanVerb.REPAIR and record.verb != PlanVerb.ADD else set()
    nodes.update(new.gone)
    is_related = not nodes.isdisjoint({record.node, record.spare})
    return (is_related or _supersedes_earlier_runs(new)) and not record.replaced_databases


def _inherit_effect(new: RunRecord, earlier: RunRecord) -> RunRecord:
    """Return ``new`` with at least the effect of ``earlier``, which it replaces or continues."""
    if earlier.effect == KICKED and earlier.description == new.description:
        return replace(new, effect=KICKED)
    if new.effect not in (NO_EFFECT, PREPARED) or earlier.effect == NO_EFFECT:
        return new
    return replace(new, effect=PREPARED if earlier.effect == PREPARED else STARTED)


def current_user() -> str:
    """Return the current user's name, or the UID if the name is unknown."""
    with suppress(KeyError, OSError):
        return getpass.getuser()
    return str(os.getuid())


def utc_now() -> str:
    """Return the current UTC time in RFC 3339 format, with a resolution of one second."""
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
