"""Withdraw the recorded ``--gone`` of a node that has returned, because its files may have newer rows since then."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import RunRecord
from harness.procedures.recovery.facts import CopyChoice


def select_ready_nodes(names: Iterable[str], view: ClusterView) -> tuple[str, ...]:
    """Return the entries of ``names`` that are the name or the address of a Ready node."""
    return tuple(name for name in names if (node := view.node(name) or view.node_at(name)) and node.ready)


def without_returned_nodes(record: RunRecord, view: ClusterView) -> RunRecord:
    """Return ``record`` without the entries of ``gone`` whose nodes have returned, or may have.

    If the recovery still depends on such an entry, the planner refuses it and asks for ``--gone`` again.
    """
    return replace(record, gone=tuple(name for name in record.gone if not _may_have_returned(name, record, view)))


def without_outdated_copy(record: RunRecord, view: ClusterView) -> RunRecord:
    """Return ``record`` without its source node if a node that was declared lost has become Ready.

    A resumed recovery passes that node as ``--copy``, which permits the planner to discard newer copies. The node was
    selected without the files of the returned node, so the planner must compare the copies again. The choice of a
    specific file stays, because it is an explicit request for that data.
    """
    has_returned = any(name not in record.gone_but_ready for name in select_ready_nodes(record.gone, view))
    if record.verb != PlanVerb.RECOVER or not has_returned or CopyChoice(record.node).file:
        return record
    return replace(record, node="", node_address="")


def _may_have_returned(name: str, record: RunRecord, view: ClusterView) -> bool:
    node = view.node(name) or view.node_at(name)
    if node is not None and node.ready:
        if name in record.gone_but_ready:
            return False
        # Once the data is replaced, the node's files belong to the old cluster. Starting it would cause a split brain.
        if not record.replaced_databases:
            return True
    # The node may have been up at any time since. Its server could then run and accept writes, unless the recovery has
    # stopped ovn-central, or has removed the node from NODE_IPS.
    central = view.workload(CENTRAL)
    if central is not None and central.replicas == 0:
        return False
    return (node.address if node is not None else name) in view.node_ips
