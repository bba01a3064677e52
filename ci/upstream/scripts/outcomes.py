"""The outcome of a run of the start script, in terms that depend on neither random IDs nor log messages."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Self

from ci.upstream.scripts.states import NODES_BY_ADDRESS

SERVING = "serving"
"""The ending of a script that has started the leader checker. Any other ending is ``exit CODE``."""

MISSING = "missing"
KEPT = "kept"
SHORTENED = "shortened"
BOOTSTRAPPED = "bootstrapped"
CONVERTED = "converted"
"""The first file of a new cluster, with the rows of the standalone database."""
STANDALONE = "standalone"


def describe_joining(*, has_old_id: bool, cluster: str, remotes: Iterable[str]) -> str:
    """Describe a new file that joins ``cluster``, which is ``own``, ``foreign`` or ``any``, through the given IPs."""
    nodes = ",".join(sorted(NODES_BY_ADDRESS[address] for address in remotes))
    return f"joining {cluster} cluster with {'old' if has_old_id else 'new'} ID through {nodes}"


@dataclass(frozen=True, slots=True)
class DatabaseOutcome:
    """The files of one database after the script.

    Attributes:
        file: The file at the database's path: one of this module's constants, or a result of :func:`describe_joining`.
        is_archived: Whether the original file exists under another name.
        has_header: Whether the header file (``.hdr``) is still at its path.
    """

    file: str
    is_archived: bool
    has_header: bool

    def __str__(self) -> str:
        parts = [self.file]
        if self.is_archived:
            parts.append("archive")
        if self.has_header:
            parts.append("header")
        return " + ".join(parts)

    @classmethod
    def parse(cls, text: str) -> Self:
        file, *flags = text.split(" + ")
        return cls(file, is_archived="archive" in flags, has_header="header" in flags)


@dataclass(frozen=True, slots=True)
class StartOutcome:
    """The ending of the script, and the outcomes of nb and sb."""

    ending: str
    databases: tuple[DatabaseOutcome, ...]

    def __str__(self) -> str:
        return "; ".join([self.ending, *map(str, self.databases)])

    @classmethod
    def parse(cls, text: str) -> Self:
        ending, *databases = text.split("; ")
        return cls(ending, tuple(map(DatabaseOutcome.parse, databases)))
