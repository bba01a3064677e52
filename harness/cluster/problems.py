"""Health problems, and the symptoms and templates that identify a failure regardless of its wording.

No verdict depends on the wording of a message. A rehearsal groups failed runs by their message, without the details
that differ between runs, such as row counts. Each template both formats a message and recognizes it, so a change of
wording does not affect the grouping.

A symptom cannot replace a template, because it is lost when the message is embedded in another one, such as a step's
timeout error.
"""

import re
from dataclasses import dataclass
from string import Formatter

from harness.cluster.view import Database

_FIELD_PATTERNS = {"count": r"\d+", "seconds": r"\d+", "row": r"\w+", "details": ".*"}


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
AVOIDABLE_DAMAGE = Symptom("avoidable damage")
"""The symptom of lasting damage that the guarded procedure avoids."""
WRITE_STALL = Symptom("write stall")
"""The symptom of a write stall above the limit."""
QUORUM_LOST = Symptom("quorum lost")
"""The symptom of a database that had no quorum for some time."""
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


@dataclass(frozen=True, slots=True)
class FailureTemplate:
    """A failure message with placeholders, and the fixed ``summary`` that replaces it when runs are grouped.

    ``template`` is a format string. Its placeholders must be keys of ``_FIELD_PATTERNS``.
    """

    template: str
    summary: str

    def format(self, **fields: object) -> str:
        return self.template.format(**fields)

    def summarize(self, message: str) -> str:
        """Return ``message`` with each occurrence of this phrase replaced by the summary."""
        parts = Formatter().parse(self.template)
        pattern = "".join(re.escape(text) + (_FIELD_PATTERNS[field] if field else "") for text, field, _, _ in parts)
        return re.sub(pattern, lambda _: self.summary, message)


LOST_ROWS = FailureTemplate(
    "is missing acknowledged writes ({count} in total, starting with the test client's row {row})",
    "is missing acknowledged writes",
)
READ_REGRESSION = FailureTemplate(
    "no longer sees rows that it read earlier: {count} in total, {details}", "no longer sees rows that it read earlier"
)
LOG_LAG = FailureTemplate("is {count} entries behind", "is behind")
NO_WRITES_PERIOD = FailureTemplate("in the {seconds:.0f} s after", "long after")
NEW_POD_WAIT = FailureTemplate("got no network for {seconds:.0f} s without a fault", "got no network without a fault")

TEMPLATES = (LOST_ROWS, READ_REGRESSION, LOG_LAG, NO_WRITES_PERIOD, NEW_POD_WAIT)
