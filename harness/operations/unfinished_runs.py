"""Decide whether a recorded run is open, update it for the current nodes, and name the commands that end it.

:func:`classify_run` is the rule for every command. A run that changed nothing does not get that far, because
:func:`harness.cluster.run_record.close_unchanged_runs` closes it whenever the records are read.

A run can continue after one of its Node objects was deleted, as cloud controllers do with dead machines. The recorded
``--gone`` of a node that has returned is withdrawn, because its files may have newer rows since then.
"""

from collections.abc import Iterable
from dataclasses import replace
from enum import Enum

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health, rollout_order
from harness.cluster.database_copy import FileInspector, with_backups
from harness.cluster.preflight import OK
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, PlanVerb
from harness.cluster.run_record import KICKED, PREPARED, RunRecord
from harness.cluster.saved_fields import has_temporary_min_ready
from harness.errors import NothingToDo, OvnswapError
from harness.operations.custom.own_steps import find_author
from harness.procedures.custom.own_steps import PendingSteps
from harness.procedures.diagnosis.plan_checks import check_drift
from harness.procedures.planning import lookup
from harness.procedures.recovery.facts import CopyChoice
from harness.procedures.request import PlanRequest, build_reference_plan
from harness.runner.rollback import can_offer_rollback
from harness.runner.runner import procedure_option


class RunState(Enum):
    """The state of a run that did not finish. The value completes the sentence "the run did not finish, but"."""

    OPEN = "it can be resumed"
    ONLY_PREPARED = "it has only prepared the new node"
    REVERSED = "none of its changes is in effect"
    COMPLETED = "it has no steps left"


def classify_run(record: RunRecord, view: ClusterView, inspect_files: FileInspector) -> RunState:
    """Return the state of the unfinished run ``record``.

    A run is open from its first change. Runbooks and printed commands record no run, so only the cluster can show that
    they have reversed or completed it. In doubt, the run is open.
    """
    if (state := classify_without_plan(record, view)) is not None:
        return state
    try:
        request = PlanRequest.from_record(update_record(record, view))
        build_reference_plan(request, with_backups(view, view.runs or [record]), inspect_files)
    except NothingToDo:
        return RunState.COMPLETED
    except OvnswapError:
        return RunState.OPEN
    return RunState.OPEN


def classify_without_plan(record: RunRecord, view: ClusterView) -> RunState | None:
    """Return the state of ``record``, or None if it is open or completed. Only a plan can tell those apart."""
    # Only the run itself knows whether the restored data is complete, and whether a user's own steps have run.
    if record.verb == PlanVerb.RESTORE or record.replaced_databases or PendingSteps.from_record(record).has_work(view):
        return RunState.OPEN
    if record.effect == PREPARED:
        return RunState.ONLY_PREPARED
    return RunState.REVERSED if _is_reversed(record, view) else None


def update_record(record: RunRecord, view: ClusterView) -> RunRecord:
    """Return ``record`` with the arguments that continue it, now that nodes may have been deleted or have returned."""
    if record.is_address_only and view.node(record.node) is not None:
        record = replace(record, is_named_by_address=True)  # A Node has that name, so it is not deleted.
    record = without_outdated_copy(with_inferred_address(record, view), view)
    return without_returned_nodes(record, view)


def resume_advice(record: RunRecord, view: ClusterView) -> str:
    """Return the commands that resume or roll back an incomplete run."""
    option = procedure_option(find_author(record))
    rollback = f"; to roll back: ovnswap abort --rollback{option}" if can_offer_rollback(record, view) else ""
    return f"to resume: ovnswap resume{option}{rollback}"


def find_changed_nodes(record: RunRecord) -> tuple[str, str]:
    """Return the names of the node that a membership change removes and of the node that it adds. Either may be ""."""
    return ("", record.node) if record.verb == PlanVerb.ADD else (record.node, record.spare)


def list_member_names(view: ClusterView, database: Database) -> set[str]:
    """Return the node names of the members. A member without a Node is named by its address."""
    return {view.name_at(host) for host in health.member_hosts(view, database)}


def _is_reversed(record: RunRecord, view: ClusterView) -> bool:
    """Check whether nothing of the membership change ``record`` is in effect.

    Resuming that run would make the whole change again. Health is not required, so that a later failure does not bring
    the run back.
    """
    if record.verb not in MEMBERSHIP_VERBS:
        return False
    old, new = find_changed_nodes(record)
    # Only a later change can have added a kicked node again. That change has also decided whether the new node stays.
    if record.effect == KICKED:
        new = ""
    for database in DATABASES:
        members = list_member_names(view, database)
        if not members or new in members or (old and old not in members):
            return False
    central = view.workload(CENTRAL)
    if central is None or central.paused or has_temporary_min_ready(central):
        return False
    if rollout_order.outdated_pods(view, central):
        return False
    return [check.verdict for check in check_drift(view)] == [OK]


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


def find_deleted_new_node(record: RunRecord, view: ClusterView) -> str:
    """Return the node that the run adds if its Node object no longer exists, or else ""."""
    name = record.node if record.verb == PlanVerb.ADD else record.spare if record.verb == PlanVerb.REPLACE else ""
    return name if view.node(name) is None else ""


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
