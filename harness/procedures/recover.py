"""Recover databases that have permanently lost quorum: find the best remaining copy, protect it, and rebuild from it.

The total failure procedure in Kube-OVN's "OVN DB backup and recovery" does the same without checks, and has two
defects. It leaves the saved Raft headers (``.hdr`` files) in place, which restore the old cluster ID. It also leaves
the other nodes labeled, so their servers can start before the recovered one. Either defect leaves the other servers
stuck in ``joining``.
"""

from __future__ import annotations

from harness.cluster import ClusterView
from harness.cluster.database_copy import FileInspector
from harness.procedures._recovery.copy_check import assert_no_newer_copy_is_discarded
from harness.procedures._recovery.decide import decide
from harness.procedures._recovery.facts import CopiesAhead, gather_facts
from harness.procedures._recovery.losses import DatabaseLoss
from harness.procedures._recovery.plans import build_recovery_plan
from harness.procedures.plan import Plan

__all__ = ["CopiesAhead", "DatabaseLoss", "recover"]


def recover(view: ClusterView, gone: tuple[str, ...], copy: str, look: FileInspector) -> Plan:
    """Return a plan that recovers the databases that have lost quorum.

    Args:
        gone: The nodes or addresses that the operator declares permanently lost.
        copy: The node whose copy to use, or "" for the best copy. ``NODE/FILE`` selects one file, either a renamed one
          or the regular file of one database. Only that file's database is then rebuilt.
        look: A function that returns the database files of a node.

    Raise :class:`NothingToDo` if both databases have a leader and all their members. Raise :class:`BadInput` if no copy
    exists or a name is invalid.
    """
    facts = gather_facts(view, gone, copy, look)
    decision = decide(facts)
    assert_no_newer_copy_is_discarded(facts, decision)
    return build_recovery_plan(facts, decision)
