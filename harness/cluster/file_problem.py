"""Reasons why the content of a database file is not known."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum


class FileState(Enum):
    """The outcome of reading a file that was not read completely.

    ``DAMAGED``: ovsdb-tool rejected the content, so a server can use at most the records before the damage.
    ``UNREAD``: the attempt failed for another reason, and the file may hold any data.
    ``DEFERRED``: reading needs a helper pod, which a read-only command does not create.
    """

    DAMAGED = "damaged"
    UNREAD = "unread"
    DEFERRED = "deferred"


@dataclass(frozen=True, slots=True)
class FileProblem:
    """A file that was not read completely, with the underlying ``error``. An empty ``name`` means the directory."""

    name: str
    state: FileState
    error: str

    def __str__(self) -> str:
        return f"{self.name or 'the database directory'}: {self.error}"
