"""Find the backups below a directory, and account for every other entry."""

from __future__ import annotations

import json
import os
import re
from pathlib import Path

from harness.cluster import DATABASES
from harness.cluster.backups.compression import OVSDB_MAGIC, detect_compression, read_beginning
from harness.errors import BadInput
from harness.operations.backup_store import LOCK_FILE
from harness.operations.backups.archives import EXTRACT_ADVICE, is_archive, read_members

_BACKUP_NAME = re.compile(r"(?:ovn[ns]b_db\.db|.*ovn[ns]b_db.*\.backup)(?:\.(?:tar|tgz|gz|xz|zst|bz2|lz4|zip))*", re.S)
"""The names that ovnswap and ``kubectl ko`` give to backups. Such a file must not be skipped if it is empty."""


def find_backups(directory: Path) -> tuple[list[Path], dict[Path, str]]:
    """Return the files that must be verified, and the reason why each other entry is skipped."""
    reasons: dict[Path, str] = {}
    for parent, subdirectories, names in os.walk(directory, onerror=_reject_directory):
        for name in subdirectories:
            # A backup that is in progress keeps its incomplete files in a hidden directory.
            if name.startswith("."):
                reasons[Path(parent, name)] = "hidden directory"
            elif Path(parent, name).is_symlink():
                reasons[Path(parent, name)] = "symbolic link to a directory"
        subdirectories[:] = [name for name in subdirectories if Path(parent, name) not in reasons]
        for name in names:
            # ovnswap and ovsdb-tool leave empty lock files next to the backups.
            if name != LOCK_FILE and not name.endswith(".~lock~"):
                reasons[Path(parent, name)] = _find_skip_reason(Path(parent, name))
    backups = sorted(path for path, reason in reasons.items() if not reason)
    return backups, {path: reason for path, reason in sorted(reasons.items()) if reason}


def reject_archive(path: Path) -> None:
    """Raise :class:`BadInput` if ``path`` is an archive, because the backups in it are not verified."""
    if not path.is_file() or not is_archive(path.name, read_beginning(path)):
        return
    name = _find_archived_backup(path)
    why = f"it contains {name!r}" if name else "it contains no backup"
    raise BadInput(f"{path} is an archive, and was not verified", why=why, todo=EXTRACT_ADVICE)


def _reject_directory(error: OSError) -> None:
    raise BadInput(f"cannot list {error.filename}: {error.strerror}", todo="rerun this command as its owner")


def _find_skip_reason(path: Path) -> str:
    """Return why ``path`` is not a backup, or "" if it may be one."""
    if _BACKUP_NAME.fullmatch(path.name):
        return ""
    try:
        if not path.is_file():
            return "not a regular file"
        beginning = read_beginning(path)
        if is_archive(path.name, beginning):
            return "" if _find_archived_backup(path) else "an archive without a backup"
    except (BadInput, OSError):
        return ""  # The verification reports this error.
    if not beginning and detect_compression(path):
        return ""  # A failed backup that was piped to gzip leaves such a file.
    return _find_content_skip_reason(beginning)


def _find_archived_backup(path: Path) -> str:
    """Return the name of the first file in the archive ``path`` that may be or contain a backup, or ""."""
    for name, beginning in read_members(path):
        is_named_like_backup = _BACKUP_NAME.fullmatch(name.rpartition("/")[2]) is not None
        if is_named_like_backup or is_archive(name, beginning) or not _find_content_skip_reason(beginning):
            return name
    return ""


def _find_content_skip_reason(beginning: bytes) -> str:
    if not beginning.startswith(OVSDB_MAGIC):
        return "not an OVSDB file" if beginning else "empty file"
    try:
        _, first_record, rest = beginning.split(b"\n", 2)
        header = json.loads(first_record)
        name = header["name"]
    except (ValueError, LookupError, TypeError, RecursionError):
        return ""  # The file is damaged, or it is a clustered file that starts with a large snapshot.
    if name not in [database.schema for database in DATABASES]:
        return "a database other than nb and sb"
    if "remote_addresses" in header and not rest:
        return "Raft header without data"
    return ""
