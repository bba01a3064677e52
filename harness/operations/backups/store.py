"""The directory in which ``ovnswap backup`` keeps the backups of one cluster.

A backup is a subdirectory ``backup-NUMBER-TIME`` that contains exactly the files of nb and sb. Backups are created and
deleted in a staging directory, and moved by an atomic rename. A directory with that name is therefore always complete.
Backups are ordered by NUMBER, because clocks can go backwards.
"""

import fcntl
import os
import re
import shutil
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path

from harness.cluster import DATABASES, Database
from harness.cluster.backups.backup_file import FORMAT_SUFFIXES
from harness.errors import BadInput, Locked

LOCK_FILE = ".lock"
STAGING_DIRECTORY = ".incomplete"

_BACKUP_NAME = re.compile(r"backup-([0-9]{6,})-[0-9]{8}T[0-9]{6}Z")


class BackupStore:
    """The backups of one cluster. Use :func:`open_store`, which takes the lock that these methods require."""

    def __init__(self, directory: Path, staging: Path) -> None:
        self.directory = directory
        self.staging = staging
        """The directory for files that are being downloaded or deleted."""

    def list_backups(self) -> list[Path]:
        """Return the backups from oldest to newest. Skip directories that do not hold exactly the nb and sb files."""
        return [path for _, path in self._list_numbered() if _has_only_database_files(path)]

    def publish(self, files: Mapping[Database, Path], time: datetime) -> Path:
        """Move the verified ``files`` into a new backup, flush it to disk, and return its path."""
        number = max((number for number, _ in self._list_numbered()), default=0) + 1
        backup = self.directory / f"backup-{number:06}-{time:%Y%m%dT%H%M%SZ}"
        staged = self.staging / backup.name
        staged.mkdir(mode=0o700)
        for database, path in files.items():
            _sync(path.rename(staged / database.file))
        _sync(staged)
        staged.rename(backup)
        _sync(self.directory)
        return backup

    def delete(self, backup: Path) -> None:
        """Delete a backup. Move it to the staging directory first, so that an interruption leaves no partial backup."""
        shutil.rmtree(backup.rename(self.staging / backup.name))

    def _list_numbered(self) -> list[tuple[int, Path]]:
        matches = (_BACKUP_NAME.fullmatch(path.name) for path in self.directory.iterdir())
        return sorted((int(match[1]), self.directory / match[0]) for match in matches if match is not None)


@contextmanager
def open_store(directory: Path) -> Iterator[BackupStore]:
    """Create and lock ``directory`` for a ``with`` block, and remove incomplete files before and after the block.

    Raises :class:`Locked` if another process uses the directory, :class:`BadInput` if it is a symbolic link, and
    OSError if it is not writable.
    """
    incomplete = directory / STAGING_DIRECTORY
    for path in (directory, directory / LOCK_FILE, incomplete):
        if path.is_symlink():
            why = "files elsewhere, such as another cluster's backups, could be deleted through it"
            raise BadInput(f"{path} is a symbolic link", why=why, todo="remove the link, then rerun this command")
    for path in (directory.parent, directory):
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
    # The kernel releases this lock when the process dies. Never delete the lock file, because two processes could then
    # lock different files with the same name.
    with open(os.open(directory / LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600), "rb", buffering=0) as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Locked(f"another backup is writing to {directory}", todo="wait for it to finish") from None
        # Leftovers that cannot be removed must not block later backups, so each run has its own subdirectory.
        shutil.rmtree(incomplete, ignore_errors=True)
        incomplete.mkdir(mode=0o700, exist_ok=True)
        try:
            yield BackupStore(directory, Path(tempfile.mkdtemp(dir=incomplete)))
        finally:
            shutil.rmtree(incomplete, ignore_errors=True)


def list_missing_files(directory: Path, names: Sequence[str]) -> list[Path]:
    """Return the files that ``directory``, which contains ``names``, has lost if it is a backup of a store."""
    if not _BACKUP_NAME.fullmatch(directory.name):
        return []
    # The user may have compressed the files.
    present = {Path(name).stem if name.endswith(tuple(FORMAT_SUFFIXES)) else name for name in names}
    return [directory / database.file for database in DATABASES if database.file not in present]


def _has_only_database_files(path: Path) -> bool:
    if path.is_symlink():
        return False
    try:
        with os.scandir(path) as entries:
            is_regular = {entry.name: entry.is_file(follow_symlinks=False) for entry in entries}
    except OSError:
        return False
    return is_regular == {database.file: True for database in DATABASES}


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
