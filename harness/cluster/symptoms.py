"""Problems that logs and read-only commands report, but that neither a Raft status nor a Kubernetes object shows."""

from __future__ import annotations

from enum import Enum, auto
from typing import NamedTuple


class SymptomKind(Enum):
    """The problem that a :class:`Symptom` indicates."""

    DAMAGED_FILE = auto()
    """ovsdb-tool rejected a database file, and the input does not show on which node."""
    UNVERIFIED_FILE = auto()
    """The check of a database file did not finish, for example because it reached the memory limit."""
    STALE_DATA = auto()
    """A client rejected a server because the server's log index is lower than one that the client has seen."""
    NORTHD_FAILURE = auto()
    """ovn-northd crashed or is not running."""
    NO_LEADER_LABEL = auto()
    """``kubectl ko`` found no pod with the leader label, and no later status shows a leader."""
    SECOND_NETWORK = auto()
    """The servers use addresses other than those of their pods."""
    EMPTY_NB = auto()
    """nb has no ports, although nodes or pods have allocated interfaces."""
    UNREAD_PORTS = auto()
    """The query for the ports in nb failed."""
    DAMAGED_STORAGE = auto()
    """A server reported a storage error, and the input does not show which server."""


class Symptom(NamedTuple):
    """One reported problem.

    ``place`` is the location of ``line`` in the input, or the pod that printed it. ``node`` and ``database`` are "" if
    they are unknown. ``is_northd`` is true if the line comes from the log of ovn-northd.
    """

    kind: SymptomKind
    place: str
    line: str
    node: str = ""
    database: str = ""
    is_northd: bool = False
