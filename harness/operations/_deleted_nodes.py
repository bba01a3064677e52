"""Continue a recorded run after one of its Node objects was deleted, as cloud controllers do with dead machines."""

from __future__ import annotations

from dataclasses import replace

from harness.cluster import ClusterView
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import RunRecord
from harness.procedures.planning import lookup


def with_inferred_address(record: RunRecord, view: ClusterView) -> RunRecord:
    """Return ``record`` with the address of its deleted old node, if the record lacks it.

    The address is inferred only if exactly one address in use has no Node, and no other recorded member lost its Node.
    A run with ``--reconcile`` is excluded, because it may have started with other addresses that had no Node.
    """
    if record.node_address or record.reconcile or record.verb not in (PlanVerb.REMOVE, PlanVerb.REPLACE):
        return record
    deleted = {name for name in (record.node, record.spare, *record.members) if name and view.node(name) is None}
    addresses = lookup.find_addresses_without_node(view)
    if record.members and deleted == {record.node} and len(addresses) == 1:
        return replace(record, node_address=addresses[0])
    return record


def find_deleted_old_node(record: RunRecord, view: ClusterView) -> str:
    """Return the node that the run removes if its Node object no longer exists, or else ""."""
    is_removal = record.verb in (PlanVerb.REMOVE, PlanVerb.REPLACE)
    return record.node if is_removal and view.node(record.node) is None else ""


def find_deleted_new_node(record: RunRecord, view: ClusterView) -> str:
    """Return the node that the run adds if its Node object no longer exists, or else ""."""
    name = record.node if record.verb == PlanVerb.ADD else record.spare if record.verb == PlanVerb.REPLACE else ""
    return name if view.node(name) is None else ""
