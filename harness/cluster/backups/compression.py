"""Read backups that are compressed with gzip or xz. The first bytes of a file determine its format."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from io import BufferedIOBase
from pathlib import Path

from harness.errors import BadInput
from harness.util.quoting import quote_path

OVSDB_MAGIC = b"OVSDB "
FORMAT_SUFFIXES = {".gz": "gzip", ".xz": "xz"}
"""The usual file name suffix of each format. A format has the name of the program that reads it."""

_FORMAT_MAGICS = {b"\x1f\x8b": "gzip", b"\xfd7zXZ": "xz"}
_CHUNK_BYTES = 1 << 20


def detect_compression(path: Path) -> str:
    """Return "gzip" or "xz", or "" if ``path`` has neither format or is not a readable, regular file."""
    try:
        if not path.is_file():
            return ""
        with path.open("rb") as file:
            beginning = file.read(8)
    except OSError:
        return ""
    return next((name for magic, name in _FORMAT_MAGICS.items() if beginning.startswith(magic)), "")


def read_beginning(path: Path) -> bytes:
    """Return the first MiB of the decompressed content. Raise :class:`BadInput` if it cannot be read."""
    return next(_read_chunks(path), b"")


@contextmanager
def decompress(path: Path, max_bytes: int) -> Iterator[Path]:
    """Yield a temporary, decompressed copy of the backup ``path``, or ``path`` itself if it is not compressed.

    A :class:`BadInput` from the ``with`` block names ``path`` instead of the copy. A file that already exceeds
    ``max_bytes`` is yielded unopened, so that the caller's size check refuses it.
    """
    is_oversized = os.path.isfile(path) and os.path.getsize(path) > max_bytes
    if is_oversized or not detect_compression(path):
        yield path
        return
    with ExitStack() as cleanup:
        try:
            directory = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="ovnswap-backup-"))
            copy = Path(directory, "backup").absolute()
            _write_decompressed(path, copy, max_bytes)
        except OSError as error:
            seen = f"cannot decompress {path}: {error.strerror or error}"
            raise BadInput(seen, todo="set TMPDIR to a writable directory with enough free space") from None
        try:
            yield copy
        except BadInput as error:
            raise BadInput(
                error.seen.replace(str(copy), str(path)),
                why=error.why.replace(str(copy), str(path)),
                todo=error.todo.replace(quote_path(copy), quote_path(path)),
            ) from None


def _write_decompressed(path: Path, target: Path, max_bytes: int) -> None:
    with target.open("wb") as file:
        for chunk in _read_chunks(path):
            if file.tell() == 0 and not chunk.startswith(OVSDB_MAGIC):
                todo = "if it is an archive, extract it and pass the backup inside; otherwise use another backup"
                raise BadInput(f"{path} is not a compressed OVSDB database", todo=todo)
            if file.tell() + len(chunk) > max_bytes:
                why = f"its decompressed content exceeds the limit of {max_bytes >> 30} GiB"
                raise BadInput(f"{path} is too large for a backup", why=why, todo="check that this is the right file")
            file.write(chunk)


def _read_chunks(path: Path) -> Iterator[bytes]:
    compression = detect_compression(path)
    try:
        file, format_error = _open(path, compression)
    except ImportError:
        todo = f"{compression} -dc {quote_path(path)} >NEW_FILE, then pass NEW_FILE"
        raise BadInput(f"cannot read {path}", why=f"this Python does not support {compression}", todo=todo) from None
    except OSError as error:
        raise BadInput(f"{path}: {error.strerror or error}", todo="pass a readable file") from None
    try:
        with file:
            while chunk := file.read(_CHUNK_BYTES):
                yield chunk
    except EOFError:
        why = f"its {compression} data ends unexpectedly"
        raise BadInput(f"{path} is truncated", why=why, todo="use another backup") from None
    except (OSError, format_error) as error:
        raise BadInput(f"{path} is damaged", why=str(error), todo="use another backup") from None


def _open(path: Path, compression: str) -> tuple[BufferedIOBase, type[Exception]]:
    """Return the opened file, and the exception that its decoder raises for invalid data."""
    # These modules are imported lazily, because Python can be built without them.
    if compression == "xz":
        import lzma

        return lzma.LZMAFile(path), lzma.LZMAError
    if compression == "gzip":
        import gzip
        import zlib

        return gzip.GzipFile(path), zlib.error
    return path.open("rb"), OSError
