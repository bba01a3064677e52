"""Read files and stdin with a size limit, and create files that only their owner can read.

With the limit, a wrong path causes a clear error instead of exhausting memory. Journals, database backups and collected
cluster data are private files.
"""

from __future__ import annotations

import os
import re
import sys
from contextlib import nullcontext
from pathlib import Path

from harness.errors import BadInput
from harness.util.decoding import decode_text, sanitize_quoted_output

MAX_INPUT_BYTES = 256 * 1024 * 1024
"""The maximum input size in bytes, about the JSON of 30,000 pods. A larger file is most likely the wrong one."""

STDIN = "-"

MIB = 1024 * 1024


class TextFiles:
    """Reads input files, and ensures that stdin is used for at most one of them."""

    def __init__(self) -> None:
        self._stdin_for: str | None = None

    def read(self, path: str, option: str) -> str:
        """Return the text of ``path``, where ``-`` means stdin. ``option`` is the option that named it, or "".

        Raise :class:`BadInput` if the file is unreadable, too large, empty or not valid text.
        """
        name = display_name(path)
        option = f"{option} " if option else ""
        if path == STDIN:
            purpose = option.strip() or "the file"
            if self._stdin_for is not None:
                raise BadInput(
                    f"cannot read both {self._stdin_for} and {purpose} from stdin", todo="save one of them to a file"
                )
            if sys.stdin is None:
                raise BadInput(f"{purpose}: stdin is closed", todo="pass a file instead")
            self._stdin_for = purpose
        try:
            with nullcontext(sys.stdin.buffer) if path == STDIN else Path(path).open("rb") as file:
                data = file.read(MAX_INPUT_BYTES + 1)
        except OSError as error:
            raise BadInput(f"{option}{name}: {error.strerror or error}", todo="pass a readable file") from None
        if len(data) > MAX_INPUT_BYTES:
            raise BadInput(
                f"{option}{name} is larger than {MAX_INPUT_BYTES >> 20} MiB",
                todo="limit the kubectl output to one namespace",
            )
        if not data.strip():
            raise BadInput(f"{option}{name} is empty", todo="check the command that created it")
        return decode_text(sanitize_quoted_output(data), f"{option}{name}")


def display_name(path: str) -> str:
    """Return the name of ``path`` for use in messages."""
    return "stdin" if path == STDIN else path


def reject_saved_plan(content: str, name: str) -> None:
    """Raise :class:`BadInput` if the cluster input is actually a saved plan."""
    if re.match(r'\{\s*"apiVersion": "ovnswap/[^"]*",\s*"kind": "Plan"', content):
        raise BadInput(
            f"{name} is a saved plan, not a cluster file", todo=f"pass it instead of the verb: ovnswap apply {name}"
        )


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


def open_private(path: Path, flags: int) -> int:
    """Open ``path`` and return its descriptor, creating the file and its directory if needed. May raise OSError."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    return os.open(path, flags | os.O_CREAT, 0o600)


def write_private(path: Path, content: bytes) -> None:
    """Write ``content`` to ``path``. Raises OSError."""
    with open(open_private(path, os.O_WRONLY | os.O_TRUNC), "wb") as file:
        file.write(content)
