"""The paths of a script and its files inside the interpreter and the sandbox.

The files are named relative to the script's directory, such as ``lib/common.sh`` or ``../lib/common.sh``.
"""

import posixpath
from collections.abc import Iterable

SCRIPT_ROOT = "/script"
"""The directory that contains a script and all of its files."""


def choose_script_directory(names: Iterable[str]) -> str:
    """Return the directory for a script that uses the files ``names``.

    It is deep enough to keep every file below :data:`SCRIPT_ROOT`. Otherwise, ``../lib`` would be the system's /lib.
    """
    return SCRIPT_ROOT + "/_" * max(map(count_parents, names), default=0)


def count_parents(name: str) -> int:
    """Return how many directories the normalized relative path ``name`` goes up."""
    return name.split("/").count("..")


def join_path(directory: str, name: str) -> str:
    """Return the normalized path of the file ``name``, as seen from ``directory``."""
    return posixpath.normpath(posixpath.join(directory, name))
