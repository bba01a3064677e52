"""Read files and stdin with a size limit, and create files that only their owner can read.

With the limit, a wrong path causes a clear error instead of exhausting memory. Journals, database backups and collected
cluster data are private files.
"""

import io
import os
import re
import sys
from contextlib import nullcontext, suppress
from pathlib import Path
from typing import BinaryIO

from harness.errors import BadInput
from harness.migrations import upgrade_plan_source
from harness.util.decoding import decode_text, sanitize_quoted_output
from harness.util.limits import CLUSTER_FILE, SizeLimit
from harness.util.terminal_text import printable

STDIN = "-"


class TextFiles:
    """Reads input files, and ensures that stdin is used for at most one of them."""

    def __init__(self) -> None:
        self._stdin_for: str | None = None

    def read(self, path: str, option: str, limit: SizeLimit = CLUSTER_FILE) -> str:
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
                data = _read_stream(file, limit, f"{option}{name}")
        except OSError as error:
            raise BadInput(f"{option}{name}: {error.strerror or error}", todo="pass a readable file") from None
        if not data.strip():
            raise BadInput(f"{option}{name} is empty", todo="check the command that created it")
        data = upgrade_plan_source(data)
        return decode_text(sanitize_quoted_output(data), f"{option}{name}")


def display_name(path: str) -> str:
    """Return the name of ``path`` for use in messages."""
    return "stdin" if path == STDIN else printable(path)


def reject_saved_plan(content: str, name: str) -> None:
    """Raise :class:`BadInput` if the cluster input is actually a saved plan."""
    if re.match(r'\{\s*"apiVersion": "ovnswap/[^"]*",\s*"kind": "Plan"', content):
        raise BadInput(
            f"{name} is a saved plan, not a cluster file", todo=f"pass it instead of the verb: ovnswap apply {name}"
        )


def read_bounded(path: Path, limit: SizeLimit) -> bytes:
    """Return the content of a file. Raise :class:`BadInput` if it exceeds ``limit``, or OSError if it is unreadable."""
    with path.open("rb") as file:
        return _read_stream(file, limit, str(path))


def _read_stream(file: BinaryIO, limit: SizeLimit, name: str) -> bytes:
    with suppress(io.UnsupportedOperation):  # A stream in memory has no descriptor.
        limit.check(name, os.fstat(file.fileno()).st_size)
    # Pipes and devices report a size of 0, so the read itself is limited too.
    content = file.read(limit.size + 1)
    limit.check(name, len(content))
    return content


def open_private(path: Path, flags: int) -> int:
    """Open ``path`` and return its descriptor, creating the file and its directory if needed. May raise OSError."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    return os.open(path, flags | os.O_CREAT, 0o600)
