"""Recognize archives and list their files, so that ``verify --backup`` does not skip an archived backup."""

from __future__ import annotations

import re
import tarfile
import zipfile
from collections.abc import Iterator
from pathlib import Path

from harness.cluster.backups.compression import OVSDB_MAGIC
from harness.errors import BadInput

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
