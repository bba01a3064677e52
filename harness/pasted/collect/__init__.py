"""The read-only script that saves a cluster's state to one file (``ovnswap collect``).

The script runs wherever kubectl is available, so ovnswap itself needs no access to the cluster. Start with
``collect.sh``. This module fills in the script's defaults and recognizes its output.
``docs/reference/cluster-file.md`` describes the format.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
from datetime import datetime
from importlib import resources

from harness.errors import BadInput
from harness.pasted.node_output import update_checksums
from harness.pasted.unwrap import HEADER_START, unwrap
from harness.util.decoding import preview_text

VERSION = 1
"""The file format version. Every version must stay readable, because users keep these files."""


def script(*, namespace: str = "", context: str = "") -> str:
    """Return the collection script, with ``namespace`` and ``context`` as its defaults."""
    text = _read_collect_script()
    for name, value in (("namespace", namespace), ("context", context)):
        text = text.replace(f"\n{name}=\n", f"\n{name}={shlex.quote(value) if value else ''}\n", 1)
    return text


def node_script() -> str:
    """Return the script that describes the database files on a node, for use when no pod can read them."""
    return resources.files(__name__).joinpath("node-files.sh").read_text(encoding="utf-8")


def is_cluster_file(content: bytes | str) -> bool:
    """Return whether ``content`` was written by any version of the collection script, in any wrapping.

    A runbook that quotes the script's output is not a cluster file.
    """
    found = unwrap(preview_text(content) if isinstance(content, bytes) else content)
    return found is not None and found.is_cluster_file


def redact(text: str, name: str) -> str:
    """Return a cluster file with its names and addresses replaced.

    Raise :class:`BadInput` for any other input, because names cannot be identified reliably in it.
    """
    found = unwrap(text)
    if found is None or any(collection.version > VERSION for collection in found.collections):
        seen = f"cannot redact {name}, because it is not a cluster file from `ovnswap collect`"
        raise BadInput(
            seen,
            why="names cannot be identified reliably in other formats",
            todo="create a cluster file: sh collect.sh >cluster.txt",
        )
    if not text.startswith(HEADER_START):
        if (line := found.find_surrounding_line()) is not None:
            raise BadInput(
                f"cannot redact {name}, because line {line} is not output of collect.sh",
                why="names cannot be identified reliably in other text",
                todo="delete the text around the cluster file",
            )
        text = found.content
        # The redaction finds names only in objects that start at the beginning of a line.
        if re.search(r'(?m)^(?!\{"kind":).+\{"kind":"(?:Node|Pod)"', text):
            raise BadInput(
                f"cannot redact {name}, because its lines have an unknown prefix",
                why="names cannot be identified reliably in other formats",
                todo="pass the unchanged output of collect.sh",
            )
    known, program = (
        re.search(rf"^{part}='(.*?)'$", _read_collect_script(), re.M | re.S) for part in ("known", "redaction")
    )
    assert known is not None, "collect.sh defines both variables"
    assert program is not None
    awk = shutil.which("awk")
    if awk is None:
        raise BadInput(
            "awk not found",
            why="redaction needs it",
            todo="install awk, or redact while collecting: sh collect.sh --redact",
        )
    env = {**os.environ, "known": known[1], "LC_ALL": "C"}
    given = text.replace("\r\n", "\n").encode()
    done = subprocess.run([awk, program[1]], input=given, env=env, stdout=subprocess.PIPE, check=True)
    return update_checksums(text, done.stdout.decode(errors="surrogateescape"))


def collection_time(text: str) -> datetime | None:
    """Return the time of the first collection in ``text``, in any wrapping. Return None for other input."""
    found = unwrap(text)
    return next(iter(found.times), None) if found is not None else None


def _read_collect_script() -> str:
    return resources.files(__name__).joinpath("collect.sh").read_text(encoding="utf-8")
