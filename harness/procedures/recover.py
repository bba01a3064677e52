"""Recover databases that have permanently lost quorum: find the best remaining copy, protect it, and rebuild from it.

The total failure procedure in Kube-OVN's "OVN DB backup and recovery" does the same without checks, and has two
defects. It leaves the saved Raft headers (``.hdr`` files) in place, which restore the old cluster ID. It also leaves
the other nodes labeled, so their servers can start before the recovered one. Either defect leaves the other servers
stuck in ``joining``.
"""

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database
from harness.cluster.backups.restore_records import find_unfinished_restore
from harness.cluster.database_copy import FileInspector
from harness.cluster.procedure_names import PlanVerb
from harness.errors import NothingToDo
from harness.procedures.notes import add_stop_notes
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.recovery.copy_check import assert_no_newer_copy_is_discarded
from harness.procedures.recovery.decide import decide
from harness.procedures.recovery.decisions import CleanUp, Reconcile, Refuse, Rejoin
from harness.procedures.recovery.facts import CopyChoice, RecoveryFacts, gather_facts
from harness.procedures.recovery.final_steps import add_compaction, add_final_steps, is_compaction_unfinished
from harness.procedures.recovery.missing_copies import (
    advise_restore,
    describe_standalone_copies,
    find_standalone_copies,
)
from harness.procedures.recovery.plan_parts import create_plan
from harness.procedures.recovery.plans import build_recovery_plan
from harness.procedures.steps import Scale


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
    earlier = find_unfinished_restore(view) or view.unfinished_run
    replaced = {Database(name) for name in earlier.replaced_databases} if earlier is not None else set()
    try:
        decision = decide(facts)
    except NothingToDo as nothing:
        is_resumed = earlier is not None and earlier.verb == PlanVerb.RECOVER
        if replaced and earlier is not None and is_resumed:
            plan = add_compaction(view, _plan_after_start(view, earlier.node), replaced)
            return add_final_steps(view, plan, replaced)
        if all(map(view.leader, DATABASES)) and is_compaction_unfinished(facts, is_resumed=is_resumed):
            return add_compaction(view, _plan_compaction(view), ())
        raise _add_standalone_copies(nothing, facts, look) from None
    assert_no_newer_copy_is_discarded(facts, decision)
    plan = build_recovery_plan(facts, decision)
    if isinstance(decision, Refuse):
        return plan
    replaced |= {selection.database for selection in decision.selections if selection.is_rebuilt}
    if not isinstance(decision, CleanUp):  # A cleanup changes no member.
        plan = add_compaction(view, plan, replaced)
    if isinstance(decision, Rejoin | Reconcile):  # Clients may have written to a copy that the plan discards.
        replaced |= {selection.database for selection in decision.selections if selection.discarded}
    return add_stop_notes(view, add_final_steps(view, plan, replaced))


def _add_standalone_copies(nothing: NothingToDo, facts: RecoveryFacts, inspect_files: FileInspector) -> NothingToDo:
    """Return ``nothing`` with the advice to restore a standalone copy, if a node has one. Prefer the chosen node."""
    nodes = sorted(facts.files, key=lambda node: node != facts.choice.node)
    running = [database for database in DATABASES if facts.view.leader(database) is not None]
    # Reuse the listings, because another one can need a helper pod.
    copies = find_standalone_copies(nodes, lambda name: facts.files.get(name) or inspect_files(name), running)
    if not copies:
        return nothing
    seen = f"{nothing.seen}; {describe_standalone_copies(copies)}"
    return NothingToDo(seen, why=nothing.why, todo=f"{nothing.todo}; or, {advise_restore(facts.view, copies[0])}")


def _plan_after_start(view: ClusterView, copy: str) -> Plan:
    """Return the plan for a recovery from ``copy`` that was interrupted after it had started the servers."""
    node = view.node(CopyChoice(copy).node) or view.nodes[0]
    # If a node failed before its pod was added, a later restart could place a member's pod on that node instead.
    labeled = len(view.labelled())
    scale = [Scale(CENTRAL, labeled)] if lookup.require_central(view).replicas < labeled <= len(view.node_ips) else []
    return create_plan(node, scale, "the databases are already recovered, so only the final steps remain")


def _plan_compaction(view: ClusterView) -> Plan:
    """Return the plan, still without steps, for a recovery that was interrupted before it compacted the logs."""
    node = view.node_at(view.node_ips[0]) if view.node_ips else None
    order = "the databases are already recovered, but members still keep the bootstrap snapshot"
    return create_plan(node or view.nodes[0], (), order)
