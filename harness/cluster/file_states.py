"""Types that state what is known about a node's database files, and from which source."""

from dataclasses import dataclass, field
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
    is_zero_tail: bool = field(default=False, kw_only=True)
    """Whether only zeros follow the last complete record. ovsdb-tool rejects such a file, but its data is intact."""

    def __str__(self) -> str:
        return f"{self.name or 'the database directory'}: {self.error}"


class FileSource(Enum):
    """The origin of a :class:`harness.cluster.NodeFiles`.

    ``VERIFIED``: an executor, or output of node-files.sh whose checksum matches. The list is complete.
    ``UNCHECKED``: consistent output of node-files.sh that has no checksum.
    ``LISTING``: the output of ``ls``. It shows that a file exists, but a lost line would go unnoticed.
    """

    VERIFIED = "verified"
    UNCHECKED = "unchecked"
    LISTING = "listing"


@dataclass(frozen=True, slots=True)
class DeletionEvidence:
    """The results of the live checks for one machine.

    Attributes:
        has_server_logs: Whether the machine has logs of an nb or sb server, or None if its logs could not be listed.
        nb_problem: The reason why nb is not known to hold this cluster's data, or "" if there is none.
        unchecked: The reason why a part of the comparison with nb was left out, or "". It does not block the deletion.
    """

    has_server_logs: bool | None
    nb_problem: str
    unchecked: str = ""
