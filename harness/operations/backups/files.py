"""Find, verify and convert backup files on this machine. This needs no cluster, and does not change the input.

The search of a directory accounts for every entry that is not a backup. It also lists the files of archives, so that
``verify --backup`` does not skip an archived backup.
"""

import hashlib
import json
import os
import re
import shutil
import tarfile
import tempfile
import zipfile
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from harness.cluster import DATABASES
from harness.cluster.backups import backup_file
from harness.cluster.backups.backup_file import OVSDB_MAGIC, decompress, read_beginning
from harness.cluster.backups.loading import diagnose_loading, list_stored_rows, read_records, require_ovsdb_tool
from harness.cluster.backups.scripts import CONVERTED_RECORD
from harness.cluster.preflight import OK, REFUSED, WARN, Check
from harness.errors import BadInput
from harness.operations.backups.sidecars import is_sidecar
from harness.operations.backups.store import LOCK_FILE, list_missing_files
from harness.util.phrases import count_noun
from harness.util.quoting import clean, quote_path

_CHECK_ID = "BACKUP"
_SKIPPED_ID = "SKIPPED"

_BACKUP_NAME = re.compile(r"(?:ovn[ns]b_db\.db|.*ovn[ns]b_db.*\.backup)(?:\.(?:tar|tgz|gz|xz|zst|bz2|lz4|zip))*", re.S)
"""The names that ovnswap and ``kubectl ko`` give to backups. Such a file is never skipped."""

EXTRACT_ADVICE = "extract it, verify the extracted files, and keep the archive outside the verified directory"

_ZIP_MAGIC = b"PK\3\4"
_MAGICS = (
    *(_ZIP_MAGIC, b"7z\xbc\xaf\x27\x1c", b"Rar!\x1a\x07"),
    *(b"\x1f\x8b", b"\xfd7zXZ", b"BZh", b"\x28\xb5\x2f\xfd", b"\x04\x22\x4d\x18"),  # gzip, xz, bzip2, zstd and lz4
    *(b"age-encryption.org/", b"-----BEGIN AGE ENCRYPTED", b"-----BEGIN PGP MESSAGE", b"Salted__"),
)
"""The first bytes of archives, compressed files and encrypted files."""
_TAR_MAGIC, _TAR_MAGIC_OFFSET = b"ustar", 257
_NAME = re.compile(r".*\.(?:(?:tar|tgz|txz|tbz2?|zip|7z|rar|cpio)(?:\.(?:gz|xz|bz2|zst|lz4))?|gpg|age)", re.S | re.I)
"""The names of archives. An empty or damaged archive can only be recognized by its name."""
_BEGINNING_BYTES = 1 << 20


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
    return [*map(_verify_found_file if path.is_dir() else _verify_backup, files), *skipped]


def describe_partial_result(checks: Sequence[Check]) -> str:
    """Return the verdict line if every backup passed but files were skipped. Otherwise return ""."""
    skipped = sum(check.id == _SKIPPED_ID for check in checks)
    if not skipped or any(check.verdict == REFUSED for check in checks):
        return ""
    verified = count_noun(len(checks) - skipped, "backup")
    return f"healthy as far as checked: {verified} verified, {count_noun(skipped, 'path')} skipped"


def _verify_found_file(path: Path) -> Check:
    """Verify a file that the search of a directory has selected. Without OVSDB content, it may have another purpose."""
    with suppress(BadInput):  # The verification reports this error.
        beginning = read_beginning(path) if path.is_file() else None
        if beginning is not None and not beginning.startswith(OVSDB_MAGIC) and not is_archive(path.name, beginning):
            seen = f"{path} is not an OVSDB file" if beginning else f"{path} is empty"
            todo = "create a new backup, and delete this file. If it is not a backup, move it out of this directory"
            return Check(_CHECK_ID, REFUSED, seen, "a failed backup job leaves such a file", todo)
    return _verify_backup(path)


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
        reasons |= dict.fromkeys(list_missing_files(Path(parent), names), "")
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
        if not path.exists():  # The target of this link is lost.
            return "a broken link" if is_sidecar(path.name, b"") else ""
        if not path.is_file():
            return "not a regular file"
        beginning = read_beginning(path)
        if is_archive(path.name, beginning):
            # A zeroed tar file is a valid, empty archive. So is the output of tar if its input was missing.
            is_empty = next(read_members(path), None) is None
            return "" if is_empty or _find_archived_backup(path) else "an archive without a backup"
    except BadInput, OSError:
        return ""  # The verification reports this error.
    return _find_content_skip_reason(path.name, beginning)


def _find_archived_backup(path: Path) -> str:
    """Return the name of the first file in the archive ``path`` that may be or contain a backup, or ""."""
    for name, beginning in read_members(path):
        file_name = name.rpartition("/")[2]
        is_named_like_backup = _BACKUP_NAME.fullmatch(file_name) is not None
        if is_named_like_backup or is_archive(name, beginning) or not _find_content_skip_reason(file_name, beginning):
            return name
    return ""


def _find_content_skip_reason(file_name: str, beginning: bytes) -> str:
    if not beginning.startswith(OVSDB_MAGIC):
        if not is_sidecar(file_name, beginning):
            return ""
        return "not an OVSDB file" if beginning else "empty file"
    try:
        record_header, first_record, rest = beginning.split(b"\n", 2)
        header = json.loads(first_record)
        name = header["name"]
    except ValueError, LookupError, TypeError, RecursionError:
        return ""  # The file is damaged, or it is a clustered file that starts with a large snapshot.
    checksum = hashlib.sha1(first_record + b"\n", usedforsecurity=False).hexdigest()
    if not record_header.endswith(checksum.encode()):
        return ""  # The damage may have changed the name of the database.
    if name not in [database.schema for database in DATABASES]:
        return "a database other than nb and sb"
    if "remote_addresses" in header and not rest and is_sidecar(file_name, beginning):
        return "Raft header without data"
    return ""


def is_archive(name: str, beginning: bytes) -> bool:
    """Check whether the file ``name``, whose content starts with ``beginning``, may hide a backup."""
    if beginning.startswith(OVSDB_MAGIC):
        return False
    is_tar = beginning.startswith(_TAR_MAGIC, _TAR_MAGIC_OFFSET)
    return is_tar or beginning.startswith(_MAGICS) or _NAME.fullmatch(name) is not None


def read_members(path: Path) -> Iterator[tuple[str, bytes]]:
    """Yield the name and the first MiB of each file in a tar or zip archive. Nothing is extracted.

    Raise :class:`BadInput` if the archive has another format, or cannot be read to its end.
    """
    try:
        with path.open("rb") as file:
            is_zip = file.read(len(_ZIP_MAGIC)) == _ZIP_MAGIC
        yield from _read_zip(path) if is_zip else _read_tar(path)
    except Exception as error:  # Each decoder has its own exceptions, and Python can be built without some of them.
        why = "it may contain a backup, and is damaged, encrypted or in an unsupported format"
        raise BadInput(f"cannot read the archive {path}", why=why, todo=EXTRACT_ADVICE) from error


def _read_zip(path: Path) -> Iterator[tuple[str, bytes]]:
    with zipfile.ZipFile(path) as archive:
        for member in archive.infolist():
            if not member.is_dir():
                with archive.open(member) as file:
                    yield member.filename, file.read(_BEGINNING_BYTES)


def _read_tar(path: Path) -> Iterator[tuple[str, bytes]]:
    with tarfile.open(path) as archive:
        for member in archive:
            if member.isfile() and (file := archive.extractfile(member)) is not None:
                yield member.name, file.read(_BEGINNING_BYTES)
        # tarfile stops silently at a missing or damaged header. A complete archive ends with a block of zeros.
        archive.fileobj.seek(archive.offset)
        if archive.fileobj.read(tarfile.BLOCKSIZE) != bytes(tarfile.BLOCKSIZE):
            raise tarfile.ReadError("the end of the archive is missing")
