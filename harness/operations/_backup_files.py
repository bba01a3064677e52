"""Verify and convert backup files on this machine. Neither needs a cluster, and neither changes its input."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

from harness.cluster import DATABASES, backup_file
from harness.cluster._backup_loading import list_stored_rows, read_records, require_ovsdb_tool
from harness.cluster._backup_repair import diagnose_loading
from harness.cluster._copy_scripts import CONVERTED_RECORD
from harness.cluster.preflight import OK, REFUSED, WARN, Check
from harness.errors import BadInput
from harness.util.phrases import count_noun
from harness.util.quoting import quote_path

_CHECK_ID = "BACKUP"
_BACKUP_PATTERNS = ("ovn[ns]b_db.db", "*ovn[ns]b_db*.backup")
"""The file names that ``ovnswap backup``, ``apply``, exported plans and ``kubectl ko`` give to backups."""


def verify_backups(path: Path) -> list[Check]:
    """Load the file ``path``, or each backup below the directory ``path``, and return one check for each file.

    Raises :class:`BadInput` if there is no such file, or if ovsdb-tool is not installed.
    """
    if not path.exists():
        raise BadInput(f"{path} not found", todo="pass a backup file, or a directory with backups")
    files = sorted(_find_backups(path)) if path.is_dir() else [path]
    if not files:
        why = f"no file below it is named {' or '.join(_BACKUP_PATTERNS)}"
        raise BadInput(f"no backups found in {path}", why=why, todo="pass the path of a backup file")
    require_ovsdb_tool()
    return [_verify_backup(file) for file in files]


def _find_backups(directory: Path) -> Iterator[Path]:
    def reject(error: OSError) -> None:
        raise BadInput(f"cannot list {error.filename}: {error.strerror}", todo="rerun this command as its owner")

    for parent, subdirectories, names in os.walk(directory, onerror=reject):
        # A backup that is in progress keeps its incomplete files in a hidden directory.
        subdirectories[:] = [name for name in subdirectories if not name.startswith(".")]
        paths = (Path(parent, name) for name in names)
        yield from (path for path in paths if any(map(path.match, _BACKUP_PATTERNS)))


def _verify_backup(path: Path) -> Check:
    try:
        backup_file.check_readable(path)
        if backup_file.is_clustered(path):
            with tempfile.TemporaryDirectory() as directory:
                rows = _convert_member_file(path, Path(directory) / "db")
            seen = f"{path} is a clustered file, and its {count_noun(rows, 'row')} can be converted"
            return Check(_CHECK_ID, WARN, seen, todo=f"before a restore: ovnswap convert {quote_path(path)} NEW_FILE")
        database = backup_file.read_backup(path).database
        records = read_records(path)
    except BadInput as error:
        return Check(_CHECK_ID, REFUSED, error.seen, error.why, error.todo)
    except OSError as error:
        return Check(_CHECK_ID, REFUSED, f"cannot verify {path}: {error}", todo="check the free space in TMPDIR")
    seen = f"{path} loads completely: {count_noun(len(list_stored_rows(records)), 'row')} of {database}"
    is_snapshot = len(records) <= 2  # The first record is the schema.
    if is_snapshot or records[-1] == CONVERTED_RECORD:
        return Check(_CHECK_ID, OK, seen)
    why = "if cluster-to-standalone created it from a member's file, an overwritten update may have changed a value"
    return Check(_CHECK_ID, WARN, f"{seen}, replayed from a log", why, "prefer a new backup from ovnswap backup")


def convert_backup(path: Path, target: Path, *, drop_overwritten: bool) -> tuple[int, list[str]]:
    """Write a standalone file that loads completely. Return its row count, and describe the dropped transactions.

    ``path`` is a member's clustered file or a standalone backup. Raises :class:`BadInput` if ``target`` exists, or if
    the result would lack rows. ``target`` is not created in that case.
    """
    backup_file.check_readable(path)
    require_ovsdb_tool()
    if os.path.lexists(target):
        raise BadInput(f"{target} already exists", todo="choose a new file name")
    try:
        with tempfile.TemporaryDirectory(dir=target.parent) as directory:
            result, dropped = Path(directory) / "db", list[str]()
            if backup_file.is_clustered(path):
                rows = _convert_member_file(path, result)
            else:
                rows, dropped = _repair_backup(path, result, drop_overwritten=drop_overwritten)
            result.chmod(0o600)
            result.rename(target)
    except OSError as error:
        raise BadInput(f"cannot write {target}: {error.strerror or error}", todo="choose another directory") from None
    return rows, dropped


def _convert_member_file(path: Path, target: Path) -> int:
    shutil.copyfile(path, target)
    if error := backup_file.convert_to_standalone(target):
        why = error.replace(str(target.absolute()), str(path))
        raise BadInput(f"cannot convert {path}", why=why, todo="use the file of another member, or a backup")
    return len(list_stored_rows(read_records(target)))


def _repair_backup(path: Path, target: Path, *, drop_overwritten: bool) -> tuple[int, list[str]]:
    damage = [backup_file.find_damage(path, database) for database in DATABASES]
    if all(damage):
        reason = max(damage, key=lambda text: text.startswith("record"))
        raise BadInput(f"{path} is not a valid backup of nb or sb: {reason}", todo="use another backup")
    records, dropped = read_records(path), []
    if (partial := diagnose_loading(records)) is not None:
        if not (drop_overwritten and partial.overwritten):
            raise partial.to_error(path)
        records, dropped = partial.repair(), partial.describe_overwritten()
    with target.open("wb") as file:
        file.writelines(records)
    return len(list_stored_rows(records)), dropped
