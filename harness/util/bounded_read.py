"""Read files with a size limit, so that a wrong path causes a clear error instead of exhausting memory."""

from __future__ import annotations

import os
from pathlib import Path

from harness.errors import BadInput

MIB = 1024 * 1024


def read_bounded(path: Path, limit: int, kind: str) -> bytes:
    """Return the content of a file of at most ``limit`` bytes.

    ``kind`` names the expected type of file for the error message, for example "a journal". Raises :class:`BadInput` if
    the file is larger, and OSError if it cannot be read.
    """
    with path.open("rb") as file:
        # Pipes and devices report a size of 0, so the read itself is limited too.
        if os.fstat(file.fileno()).st_size <= limit and len(content := file.read(limit + 1)) <= limit:
            return content
    raise BadInput(f"{path} is too large", why=f"the limit for {kind} is {limit // MIB} MiB", todo="check the path")


def read_tail(path: Path, limit: int) -> str:
    """Return the last ``limit`` bytes of a regular file as text."""
    with path.open("rb") as file:
        file.seek(max(0, os.fstat(file.fileno()).st_size - limit))
        return file.read(limit).decode(errors="replace")
