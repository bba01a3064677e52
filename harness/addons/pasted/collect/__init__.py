"""The read-only script that saves a cluster's state to one file (``ovnswap collect``).

The script runs wherever kubectl is available, so ovnswap itself needs no access to the cluster. Start with
``collect.sh``. This module fills in the script's defaults and recognizes its output. ``docs/cluster-file.md`` describes
the format.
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
from harness.util.terminal_text import plain

VERSION = 1
"""Of the file's format. Each version must be readable for ever: people keep such files."""

_FIRST = re.compile(r"# ovnswap cluster file, version (\d+)")


def script(*, namespace: str = "", context: str = "") -> str:
    """The script, which looks into ``namespace`` and asks ``context`` if it is not told otherwise."""
    text = _script()
    for name, value in (("namespace", namespace), ("context", context)):
        text = text.replace(f"\n{name}=\n", f"\n{name}={shlex.quote(value) if value else ''}\n", 1)
    return text


def is_cluster_file(content: bytes | str) -> bool:
    """Whether the script has written it, in this version or a later one."""
    begin = content[:200]
    if isinstance(begin, bytes):  # Windows PowerShell saves UTF-16
        begin = begin.replace(b"\0", b"").decode("ascii", errors="ignore")
    return _FIRST.match(begin) is not None


def redact(text: str, name: str) -> str:
    """A cluster's file with other names and addresses. Raises :class:`BadInput` for another text: what is a name there
    can't be told for sure."""
    first = _FIRST.match(text)
    if first is None or int(first[1]) > VERSION:
        seen = f"{name} is no file that the script of `ovnswap collect` has written"
        raise BadInput(seen, why="elsewhere names can't be told from other words", todo="sh collect.sh >cluster.txt")
    known, program = (re.search(rf"^{part}='(.*?)'$", _script(), re.M | re.S) for part in ("known", "redaction"))
    assert known is not None, "the script has both"
    assert program is not None
    awk = shutil.which("awk")
    if awk is None:
        raise BadInput("there is no awk here, which puts other names into the file", todo="sh collect.sh --redact")
    env = {**os.environ, "known": known[1], "LC_ALL": "C"}
    given = text.replace("\r\n", "\n").encode(errors="surrogateescape")
    done = subprocess.run([awk, program[1]], input=given, env=env, stdout=subprocess.PIPE, check=True)
    return done.stdout.decode(errors="surrogateescape")


def made_at(text: str) -> datetime | None:
    """When the script has written ``text``, however it was saved since; None for another one."""
    begin = plain(text[:1000])
    found = re.search(r"^\$ date .*\n(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ)", begin, re.M)
    return datetime.fromisoformat(found[1]) if found is not None and is_cluster_file(begin) else None


def _script() -> str:
    return resources.files(__name__).joinpath("collect.sh").read_text(encoding="utf-8")
