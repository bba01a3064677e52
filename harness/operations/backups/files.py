"""Verify and convert backup files on this machine. Neither needs a cluster, and neither changes its input."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Sequence
from pathlib import Path

from harness.cluster import DATABASES, backup_file
from harness.cluster.backups.compression import decompress
from harness.cluster.backups.copy_scripts import CONVERTED_RECORD
from harness.cluster.backups.loading import list_stored_rows, read_records, require_ovsdb_tool
from harness.cluster.backups.repair import diagnose_loading
from harness.cluster.preflight import OK, REFUSED, WARN, Check
from harness.errors import BadInput
from harness.operations.backups.search import find_backups, reject_archive
from harness.util.phrases import count_noun
from harness.util.quoting import clean, quote_path

_CHECK_ID = "BACKUP"
_SKIPPED_ID = "SKIPPED"


def verify_backups(path: Path) -> list[Check]:
    """Load the file ``path``, or each backup below the directory ``path``, and return one check for each file.

    Each skipped path gets a warning. Raises :class:`BadInput` if there is no backup, or if ovsdb-tool is not
    installed.
    """
    if not path.exists():
        raise BadInput(f"{path} not found", todo="pass a backup file, or a directory with backups")
    files, reasons = find_backups(path) if path.is_dir() else ([path], {})
    skipped = [Check(_SKIPPED_ID, WARN, clean(str(file)), reason) for file, reason in reasons.items()]
    if not files and skipped:
        why = f"skipped {count_noun(len(skipped), 'path')}, such as {skipped[0].seen}: {skipped[0].why}"
        raise BadInput(f"no backups found in {path}", why=why, todo="pass another path")
    if not files:
        raise BadInput(f"no backups found in {path}", why="it contains no files", todo="pass the path of a backup")
    require_ovsdb_tool()
    return [*map(_verify_backup, files), *skipped]


def describe_partial_result(checks: Sequence[Check]) -> str:
    """Return the verdict line if every backup passed but files were skipped. Otherwise return ""."""
    skipped = sum(check.id == _SKIPPED_ID for check in checks)
    if not skipped or any(check.verdict == REFUSED for check in checks):
        return ""
    verified = count_noun(len(checks) - skipped, "backup")
    return f"healthy as far as checked: {verified} verified, {count_noun(skipped, 'path')} skipped"


def _verify_backup(path: Path) -> Check:
    try:
        reject_archive(path)
        with decompress(path, backup_file.MAX_BACKUP_BYTES) as plain:
            return _check_content(path, plain)
    except BadInput as error:
        return Check(_CHECK_ID, REFUSED, error.seen, error.why, error.todo)
    except OSError as error:
        return Check(_CHECK_ID, REFUSED, f"cannot verify {path}: {error}", todo="check the free space in TMPDIR")


def _check_content(path: Path, plain: Path) -> Check:
    """Load ``plain``, which has the decompressed content of the backup ``path``."""
    backup_file.check_readable(plain)
    if backup_file.is_clustered(plain):
        with tempfile.TemporaryDirectory() as directory:
            rows = _convert_member_file(plain, Path(directory) / "db")
        seen = f"{path} is a clustered file, and its {count_noun(rows, 'row')} can be converted"
        return Check(_CHECK_ID, WARN, seen, todo=f"before a restore: ovnswap convert {quote_path(path)} NEW_FILE")
    database = backup_file.read_backup(plain).database
    records = read_records(plain)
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
    with decompress(path, backup_file.MAX_BACKUP_BYTES) as plain:
        return _convert(plain, target, drop_overwritten=drop_overwritten)


def _convert(path: Path, target: Path, *, drop_overwritten: bool) -> tuple[int, list[str]]:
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
