"""The evidence that a machine with unknown or renamed database files may be deleted."""

from __future__ import annotations

from dataclasses import dataclass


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
