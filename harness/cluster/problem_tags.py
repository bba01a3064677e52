"""Tags that classify health problems and invariant violations (see :mod:`harness.util.tagged_text`)."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from harness.cluster import Database


class ProblemKind(Enum):
    """Kinds of problems that need no further data."""

    CHANGE_PENDING = auto()
    """The leader has not committed a membership change yet."""
    INCOMPLETE_RUN = auto()
    """The procedure neither finished nor was refused."""
    LAST_COPY_DESTROYED = auto()
    """An action of the procedure destroyed the last copy of some rows."""
    KICK_BY_AUTOMATION = auto()
    """Automation kicked a member while another kick was still uncommitted."""
    LEFT_PAUSED = auto()
    """A rollout is still paused at the end of the run."""
    CAUSE_IN_LOG = auto()
    """A pod is not Ready, and ``Pod.reason`` includes the cause that was found in the pod's log."""
    NOT_QUERIED = auto()
    """Servers were not queried, and are assumed to be up because other servers have heard from them."""
    QUORUM_LOST = auto()
    """A database lost quorum while a script ran."""
    DATABASE_DELETED = auto()
    """Kube-OVN's leader checker deleted a database file, because NODE_IPS lists more servers than the cluster has."""
    SCRIPT_FAILED = auto()
    """A script failed or did not terminate. This alone does not mean that the cluster is unhealthy."""


@dataclass(frozen=True)
class NoLeader:
    """The database has no leader."""

    database: Database


@dataclass(frozen=True)
class Unresponsive:
    """A configured server on this host does not respond."""

    host: str


@dataclass(frozen=True)
class StaleMembers:
    """Several servers are configured on this host, so all except one are stale."""

    host: str


@dataclass(frozen=True)
class ForeignServer:
    """The server with this four-digit ID belongs to another Raft cluster."""

    sid4: str


@dataclass(frozen=True)
class ValueMismatch:
    """An observed value differs from the expected one.

    ``hosts`` are the addresses that appear in only one of the two. It is empty if the values are not address lists.
    """

    hosts: frozenset[str] = frozenset()


@dataclass(frozen=True)
class SetBy:
    """The wrong part of the cluster state is set by the executor method ``method``, with ``target`` as an argument."""

    method: str
    target: object
