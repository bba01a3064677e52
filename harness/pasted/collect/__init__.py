"""The read-only script that saves a cluster's state to one file (``ovnswap collect``).

The script runs wherever kubectl is available, so ovnswap itself needs no access to the cluster. Start with
``collect.sh``. This module fills in the script's defaults and recognizes its output, and ``redaction`` anonymizes it.
``docs/reference/cluster-file.md`` describes the format.
"""

import shlex
from datetime import datetime
from importlib import resources

from harness.pasted.unwrap import unwrap
from harness.util.decoding import preview_text

VERSION = 1
"""The file format version. Every version must stay readable, because users keep these files."""


def script(*, namespace: str = "", context: str = "") -> str:
    """Return the collection script, with ``namespace`` and ``context`` as its defaults."""
    text = resources.files(__name__).joinpath("collect.sh").read_text(encoding="utf-8")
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


def collection_time(text: str) -> datetime | None:
    """Return the time of the first collection in ``text``, in any wrapping. Return None for other input."""
    found = unwrap(text)
    return next(iter(found.times), None) if found is not None else None
