"""Roll back an unfinished change of the members.

``ovnswap abort --rollback`` runs this code on a real cluster, and :mod:`harness.rehearsal.rollback` runs it in a lab.
"""

from collections.abc import Callable
from typing import Protocol

from harness.cluster import ClusterView
from harness.cluster.database_copy import FileInspector
from harness.cluster.procedure_names import MEMBERSHIP_VERBS, PlanVerb, ProcedureName, can_roll_back
from harness.cluster.run_record import RunRecord
from harness.errors import BadInput, NothingToDo, OvnswapError, Refused, StoppedSafe
from harness.executor import Executor
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.runner.runner import procedure_option
from harness.runner.transient_checks import SETTLE_TIMEOUT


class NodeCannotRejoin(Refused):
    """A rollback of ``change`` is refused, because ``obstacle`` keeps the old node from becoming a member again."""

    def __init__(self, change: str, obstacle: str, todo: str) -> None:
        why = "the node would have to rejoin as a member"
        super().__init__(f"cannot roll back {change}: {obstacle}", why=why, todo=todo)
        self.obstacle = obstacle


class PlanOutcome(Protocol):
    """The result of running one plan."""

    @property
    def error(self) -> OvnswapError | None: ...


class RollbackTarget[Outcome](Protocol):
    """A cluster on which plans can be built and run. See :class:`harness.operations.apply.LockedCluster`."""

    @property
    def executor(self) -> Executor: ...

    @property
    def was_stopped_on_request(self) -> bool: ...

    def run_plan(
        self,
        request: PlanRequest,
        *,
        should_stop: Callable[[ClusterView, Plan], bool] | None = None,
        until: str = "",
        timeout: float = 0.0,
        back: bool = False,
    ) -> Outcome: ...


def rollback_request(record: RunRecord, accept_stall: bool = False) -> PlanRequest:
    """Return the request that restores the previous membership. Raise :class:`BadInput` if there is no rollback."""
    if not can_roll_back(record.verb, record):
        why = "it repairs a database, and does not add or remove a node"
        if record.verb in MEMBERSHIP_VERBS:
            why = f"no node has the address {record.node} anymore"
        raise BadInput(f"cannot roll back {record.description}", why=why, todo="finish the run: ovnswap resume")
    verb = {"remove": "add", "add": "remove"}.get(record.verb, record.verb)
    node, spare = (record.spare, record.node) if record.spare else (record.node, "")
    return PlanRequest(
        ProcedureName.GUARDED,
        verb,
        node,
        spare,
        accept_stall or record.accept_stall,
        at_once=record.at_once,
        defer_ovs_restart=record.defer_ovs_restart,
        fewest_restarts=record.fewest_restarts,
        node_address=record.spare_address if record.spare else record.node_address,
    )


def find_deleted_old_node(record: RunRecord, view: ClusterView) -> str:
    """Return the node that the run removes if its Node object no longer exists, or else ""."""
    is_removal = record.verb in (PlanVerb.REMOVE, PlanVerb.REPLACE)
    return record.node if is_removal and view.node(record.node) is None else ""


def require_old_node(record: RunRecord, view: ClusterView) -> None:
    """Raise :class:`Refused` if the run cannot be rolled back because the node that it removes was deleted."""
    if (name := find_deleted_old_node(record, view)) and not record.is_address_only:
        todo = f"finish the run: ovnswap resume{procedure_option(record.procedure)}"
        raise NodeCannotRejoin(record.description, f"node {name} was deleted", todo)


def can_offer_rollback(record: RunRecord, view: ClusterView) -> bool:
    """Check whether to suggest a rollback of ``record`` now. An old node that is down or deleted cannot rejoin."""
    old = view.node(record.node) if record.verb != PlanVerb.ADD and not record.back else None
    if old is not None and not old.ready:
        return False
    return can_roll_back(record.verb, record) and not find_deleted_old_node(record, view)


def is_rollback_allowed(rollback: PlanRequest, view: ClusterView, read_files: FileInspector) -> bool:
    """Check whether the plan for ``rollback`` passes its preflight checks, or has nothing to do."""
    try:
        return not build_plan(rollback, view, read_files).refusals
    except OvnswapError as error:
        return isinstance(error, NothingToDo)


def roll_back[Outcome: PlanOutcome](
    cluster: RollbackTarget[Outcome], forward: PlanRequest, rollback: PlanRequest, notify: Callable[[str], None]
) -> Outcome:
    """Roll back a run. If the current state allows no rollback, first continue the run until it does.

    Raises :class:`Refused` if the node that would have to rejoin is not Ready.
    """

    def is_allowed(view: ClusterView, _plan: Plan | None = None) -> bool:
        return is_rollback_allowed(rollback, view, cluster.executor.files)

    if not is_allowed(view := cluster.executor.view()):
        rejoining = view.node(rollback.spare or rollback.node) if rollback.verb != PlanVerb.REMOVE else None
        if rejoining is not None and not rejoining.ready:
            option = procedure_option(forward.procedure)
            start = f"start {rejoining.name}, then: ovnswap abort --rollback{option}"
            todo = f"{start}; or finish the run: ovnswap resume{option}"
            raise NodeCannotRejoin(forward.description, f"{rejoining.name} is not Ready", todo)
        if rollback.verb != PlanVerb.ADD and view.node(rollback.node) is None:
            # The run cannot continue without its new node, so only wait for the rollback's preflight checks.
            return cluster.run_plan(rollback, timeout=SETTLE_TIMEOUT, back=True)
        notify("a rollback is not possible from the current state, so the run first continues until it is")
        until = "a rollback is possible"
        outcome = cluster.run_plan(forward, should_stop=is_allowed, until=until, timeout=SETTLE_TIMEOUT)
        if not isinstance(outcome.error, StoppedSafe) or cluster.was_stopped_on_request:
            return outcome
    return cluster.run_plan(rollback, back=True)
