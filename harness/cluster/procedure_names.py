"""The names of operations (verbs, such as ``remove``) and built-in procedures, and which ones can be rolled back.

Requests, plans and run records use these names.

Fields such as ``Plan.verb`` and ``Plan.procedure`` have the type ``str``, because their values are also read from files
and because users name their own procedures. Compare them with ``==`` or ``in``, never with ``is``.
"""

from enum import StrEnum
from typing import Protocol

from harness.cluster.addresses import is_ip

MEMBERSHIP_VERBS = ("remove", "add", "replace")
"""The operations that change the membership."""


class _StoredName(StrEnum):
    def __repr__(self) -> str:
        # Digests hash the repr of a request, so an enum member must have the same repr as its plain string.
        return repr(self.value)


class PlanVerb(_StoredName):
    """The operation that a plan performs."""

    REMOVE = "remove"
    ADD = "add"
    REPLACE = "replace"
    REPAIR = "repair"
    READDRESS = "readdress"
    RESTORE = "restore"
    RECOVER = "recover"
    KICK = "kick"
    LOOK = "look"


class ProcedureName(_StoredName):
    """The built-in sources of a plan's steps."""

    GUARDED = "guarded"
    DOCUMENTED = "documented"
    CARELESS = "careless"
    GUIDED = "guided"
    RUNBOOK = "runbook"
    SCRIPT = "script"


class _Subject(Protocol):
    """A plan's target or a run record."""

    @property
    def is_address_only(self) -> bool: ...


def can_roll_back(verb: str, node: _Subject | str) -> bool:
    """Check whether ``abort --rollback`` can undo the operation ``verb`` on ``node``.

    A member that is known only by its address cannot be added back, because it has no Node object. Pass the plan's
    target or the run record, because a string cannot show whether an address is also the name of a Node.
    """
    is_address_only = is_ip(node) if isinstance(node, str) else node.is_address_only
    return verb in MEMBERSHIP_VERBS and not is_address_only
