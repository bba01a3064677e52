"""Decide which operations can be rolled back."""

from __future__ import annotations

from typing import Protocol

from harness.cluster.addresses import is_ip

MEMBERSHIP_VERBS = ("remove", "add", "replace")
"""The operations that change the membership."""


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
