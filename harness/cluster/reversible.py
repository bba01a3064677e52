"""Decide which operations can be rolled back."""

from __future__ import annotations

from harness.cluster.addresses import is_ip

MEMBERSHIP_VERBS = ("remove", "add", "replace")
"""The operations that change the membership."""


def can_roll_back(verb: str, node: str) -> bool:
    """Check whether ``abort --rollback`` can undo the operation ``verb`` on ``node``.

    A member that was specified by its IP address cannot be added back, because its node name is unknown.
    """
    return verb in MEMBERSHIP_VERBS and not is_ip(node)
