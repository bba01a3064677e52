"""Health problems, and the symptoms that identify them, so that no verdict depends on the wording of a message."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster.view import Database


@dataclass(frozen=True)
class Symptom:
    """The kind of a problem, and the nodes that it concerns.

    Two problems with the same ``name`` are the same failure, even in different runs and databases. ``nodes`` holds node
    names or addresses.
    """

    name: str
    nodes: frozenset[str] = frozenset()

    @classmethod
    def on(cls, name: str, *nodes: str) -> Symptom:
        """Return the symptom ``name`` on ``nodes``."""
        return cls(name, frozenset(nodes))


NO_LEADER = Symptom("no leader")
QUOTED_ERROR = Symptom("quoted error")
"""The symptom of a violation that quotes the error of a procedure, which can be a user's program."""
WRITE_STALL = Symptom("write stall")
"""The symptom of a write stall above the limit."""
FAILED_SCRIPT = Symptom("failed script")
"""The symptom of a script that exits with an error although no fault was injected."""
ENDLESS_SCRIPT = Symptom("endless script")
"""The symptom of a script that does not terminate."""

# The names of the symptoms on a node that callers handle specially.
CHANGE_PENDING = "change pending"
LOST_LABEL = "lost label"
STALE_MEMBER = "stale member"
UNRESPONSIVE = "unresponsive"


@dataclass(frozen=True)
class HealthProblem:
    """A problem in the state of the cluster. ``text`` describes it to the user."""

    text: str
    symptom: Symptom
    database: Database | None = None
    """The database that has no leader, if the symptom is :data:`NO_LEADER`."""
    foreign_sid4: str = ""
    """The four-digit ID of the server, if the problem is a non-member that belongs to another Raft cluster."""

    def __str__(self) -> str:
        return self.text


def find_unlabeled_member(symptom: Symptom | None) -> str:
    """Return the member that has lost its label according to ``symptom``, or ""."""
    return min(symptom.nodes) if symptom is not None and symptom.name == LOST_LABEL else ""
