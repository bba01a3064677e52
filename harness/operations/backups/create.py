"""Back up nb and sb without changing the cluster or taking its lock, and delete the oldest backups."""

import hashlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import quote

from harness.cluster import DATABASES, ClusterView, Database, MemberStatus
from harness.cluster.backups import backup_file
from harness.cluster.backups.loading import has_ovsdb_tool, load, read_records
from harness.cluster.backups.sources import select_sources
from harness.errors import BadInput, ExitCode, OvnswapError, Refused, StepFailed
from harness.operations.backups.store import BackupStore, open_store
from harness.operations.callbacks import ignore
from harness.operations.connection import ClusterRef, describe_cluster
from harness.procedures.steps import Backup
from harness.util.quoting import quote_path

if TYPE_CHECKING:
    from harness.executors.kube.executor import KubernetesExecutor

LEADER_TIMEOUT = 30.0
"""The time to wait for a leader with quorum, in seconds. An election must not fail a scheduled backup."""

MAX_SHRINK_FACTOR = 2
"""The factor by which a database must have shrunk for ovnswap to suspect data loss.

An old backup is not deleted if its nb or sb has more than this many times as many rows as in the new backup.
"""


@dataclass(frozen=True, slots=True)
class SavedDatabase:
    """One verified standalone database file. ``node`` is the member that it was copied from. ``size`` is in bytes."""

    database: Database
    path: Path
    node: str
    rows: int
    size: int
    sha256: str


class RetainReason(StrEnum):
    """The reason why retention did not delete an old backup."""

    MORE_ROWS = "more-rows"
    UNREADABLE = "unreadable"
    DELETE_FAILED = "delete-failed"


@dataclass(frozen=True, slots=True)
class RetainedBackup:
    """An old backup that ``--keep`` would delete, but that was kept. ``message`` states the problem and the fix."""

    path: Path
    reason: RetainReason
    message: str


@dataclass(frozen=True, slots=True)
class BackupResult:
    """A new, verified backup in ``directory``, and the old backups that were deleted or kept despite ``--keep``.

    ``created`` is the time on the API server's clock.
    """

    directory: Path
    created: datetime
    files: tuple[SavedDatabase, ...]
    deleted: tuple[Path, ...] = ()
    retained: tuple[RetainedBackup, ...] = ()

    @property
    def exit_code(self) -> ExitCode:
        """The exit code of ``ovnswap backup``. It is ``FAILED`` if a retained backup needs the operator's attention."""
        return ExitCode.FAILED if self.retained else ExitCode.OK


def back_up_cluster(
    cluster: ClusterRef, directory: Path, *, keep: int | None = None, on_message: Callable[[str], None] = ignore
) -> BackupResult:
    """Save and verify a backup of nb and sb in this cluster's subdirectory of ``directory``.

    If ``keep`` is set, then delete the oldest backups in that subdirectory until ``keep`` remain, including the new
    one. ``on_message`` receives progress messages.

    If this raises an error, no backup was deleted. Raises :class:`BadInput` if an argument is invalid, :class:`Refused`
    if a database is empty, split or without quorum, :class:`Locked` if another backup is using the subdirectory, and
    :class:`OvnswapError` if a file cannot be copied, verified or written.
    """
    if keep is not None and keep < 1:
        why = "the new backup is always kept"
        raise BadInput(f"invalid --keep {keep}", why=why, todo="use 1 or more, or omit --keep to keep all backups")
    with cluster.connect() as executor:
        executor.api.notify = on_message
        on_message(f"on: {describe_cluster(executor)}")
        name = quote(f"{executor.installation.namespace}-{executor.installation.uid}", safe="")
        try:
            with open_store(directory.absolute() / name) as store:
                executor.backup_directory = store.staging
                # List the backups first, so that the new backup can never be selected for deletion.
                older = store.list_backups()
                expired = older[: max(0, len(older) + 1 - keep)] if keep is not None else []
                return _delete_expired(store, expired, _create_backup(executor, store, on_message))
        except OSError as error:
            seen = f"cannot write the backup to {directory}"
            todo = "check the permissions and the free space, or choose another directory with --backups"
            raise OvnswapError(seen, why=str(error), todo=todo) from error


def _create_backup(executor: KubernetesExecutor, store: BackupStore, notify: Callable[[str], None]) -> BackupResult:
    created = executor.api.server_now()
    files = [_save_database(executor, database, notify) for database in DATABASES]
    backup = store.publish({file.database: file.path for file in files}, created)
    return BackupResult(backup, created, tuple(replace(file, path=backup / file.database.file) for file in files))


def _wait_for_sources(executor: KubernetesExecutor, database: Database) -> tuple[ClusterView, dict[str, MemberStatus]]:
    """Wait until ``database`` has members that can be backed up. Return the view and their statuses by node.

    Raises the error of :func:`select_sources` after :data:`LEADER_TIMEOUT`.
    """
    deadline = executor.now() + LEADER_TIMEOUT
    while True:
        view = executor.view()
        try:
            return view, select_sources(view, database)
        except OvnswapError:
            if executor.now() >= deadline:
                raise
        executor.sleep(executor.timing.poll)


def _save_database(executor: KubernetesExecutor, database: Database, notify: Callable[[str], None]) -> SavedDatabase:
    """Copy ``database`` from each caught-up member in turn, until a copy is valid and its member is still caught up."""
    view, sources = _wait_for_sources(executor, database)
    failures = []
    for node, before in sources.items():
        notify(f"copying {database} from {node}")
        try:
            reply = Backup(database, node).act(executor, view)
            if reply is None:
                raise StepFailed(f"the {database} server on {node} stopped during the copy")
            saved = _verify(Path(reply.text), database, node)
            # Without the cluster lock, a change or a failure can remove or rebuild the member during the copy.
            after = _wait_for_sources(executor, database)[1].get(node)
            if after is None or (after.cluster_id, after.server_id) != (before.cluster_id, before.server_id):
                raise StepFailed(f"the {database} server on {node} stopped being a caught-up member during the copy")
        except (StepFailed, BadInput) as error:  # BadInput means that the Node object was deleted.
            failures.append(error.seen)
            notify(f"warning: {error.seen}")
        else:
            if saved.rows == 0:
                todo = "if data was lost, restore an earlier backup: ovnswap plan restore FILE"
                raise Refused(f"{database} has no rows", why="an empty backup cannot be restored", todo=todo)
            return saved
    todo = "check the ovn-central pods and the free space on their nodes, then rerun this command"
    raise OvnswapError(f"failed to copy {database} from any member", why="; ".join(failures), todo=todo)


def _verify(path: Path, database: Database, node: str) -> SavedDatabase:
    """Check every record of a copy, and summarize it. Raises :class:`StepFailed` if it cannot be restored.

    The executor has loaded each standalone copy up to its last record, so the stored rows are the loaded rows.
    """
    copy = f"the copy of {database} from {node}"
    if damage := backup_file.find_damage(path, database):
        raise StepFailed(f"{copy} is invalid: {damage}")
    if backup_file.is_clustered(path):
        raise StepFailed(f"{copy} could not be converted: give ovn-central more memory, or install ovsdb-tool here")
    if (rows := backup_file.count_rows(path)) is None:
        raise StepFailed(f"{copy} is invalid: a record is not a transaction")
    with path.open("rb") as file:
        digest = hashlib.file_digest(file, "sha256").hexdigest()
    return SavedDatabase(database, path, node, rows, path.stat().st_size, digest)


def _delete_expired(store: BackupStore, expired: Sequence[Path], result: BackupResult) -> BackupResult:
    """Delete each of the ``expired`` backups that the new backup can replace, and add the outcomes to ``result``."""
    deleted, retained = [], []
    for backup in expired:
        if (protected := _check_replaceable(backup, result.files)) is not None:
            retained.append(protected)
            continue
        try:
            store.delete(backup)
        except OSError as error:
            message = f"failed to delete {backup} ({error.strerror}) -> check its permissions, or delete it manually"
            retained.append(RetainedBackup(backup, RetainReason.DELETE_FAILED, message))
        else:
            deleted.append(backup)
    return replace(result, deleted=tuple(deleted), retained=tuple(retained))


def _check_replaceable(backup: Path, new_files: Sequence[SavedDatabase]) -> RetainedBackup | None:
    """Return the reason to retain ``backup``, or None if the new files can replace it.

    Each old backup is compared separately. A comparison with only the previous one would pass on the second run after
    a data loss, and the good backups would be deleted.
    """
    for new in new_files:
        path = backup / new.database.file
        if (rows := _count_loaded_rows(path, new.database)) is None:
            message = (
                f"kept {backup} (its {new.database} file is damaged, unreadable or does not load completely) -> "
                f"run ovnswap verify --backup {quote_path(backup)}, check the volume, then delete the backup"
            )
            return RetainedBackup(backup, RetainReason.UNREADABLE, message)
        if rows > MAX_SHRINK_FACTOR * new.rows:
            message = (
                f"kept {backup} ({new.database} has shrunk from {rows} to {new.rows} rows since then) -> "
                "restore it if data was lost; otherwise delete it"
            )
            return RetainedBackup(backup, RetainReason.MORE_ROWS, message)
    return None


def _count_loaded_rows(path: Path, database: Database) -> int | None:
    """Return the number of rows that OVSDB loads from an old backup, or None if it does not load the whole file.

    Without ovsdb-tool on this machine, return the number of stored rows. No restore of the file can have more rows
    unless it is incomplete, so a backup that is worth keeping is not deleted because of this difference.
    """
    if backup_file.find_damage(path, database):
        return None
    try:
        if has_ovsdb_tool() and not load(read_records(path)).is_complete:
            return None
    except BadInput, OSError:
        return None
    return backup_file.count_rows(path)
