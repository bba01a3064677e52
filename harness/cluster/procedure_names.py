"""The names of operations (verbs, such as ``remove``) and built-in procedures in requests, plans and run records.

Fields such as ``Plan.verb`` and ``Plan.procedure`` have the type ``str``, because their values are also read from files
and because users name their own procedures. Compare them with ``==`` or ``in``, never with ``is``.
"""

from __future__ import annotations

from enum import StrEnum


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
