"""Represent a request for a procedure, and build the plan for it."""

from collections.abc import Callable
from dataclasses import dataclass, field, fields, replace
from functools import cache
from typing import Any

from harness.cluster import CENTRAL, ClusterView, Database, NodeFiles
from harness.cluster.backups.restore_records import find_unfinished_restore, has_changed_cluster
from harness.cluster.client_lists import DEFER_OPTION
from harness.cluster.database_copy import FileInspector, inspect_nodes
from harness.cluster.omitted_workers import count_omitted_pods, list_omitted_objects
from harness.cluster.preflight import WARN
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.run_record import RunRecord
from harness.errors import BadInput, NothingToDo, Refused
from harness.procedures import careless, documented
from harness.procedures.custom.continuation import CannotContinue, continue_reviewed_plan, label_replacement
from harness.procedures.custom.delayed_stops import add_delayed_stop_notes
from harness.procedures.custom.own_steps import PendingSteps
from harness.procedures.custom.preflight import generate_plan, recheck_stored_plan
from harness.procedures.custom.python_procedure import ProcedureNotNamed, PythonProcedure
from harness.procedures.custom.takeover import drop_finished_steps, plan_final_steps, take_over
from harness.procedures.membership import (
    PlanOptions,
    plan_addition,
    plan_readdress,
    plan_removal,
    plan_replacement,
    plan_retirement,
)
from harness.procedures.notes import add_installer_notes
from harness.procedures.plan import Plan, Target, is_python_procedure
from harness.procedures.planning.saved_plans import reuse_saved_plan
from harness.procedures.planning.validation import MENDED, STALL, find_permanent_refusals
from harness.procedures.recover import recover
from harness.procedures.recovery.resume_restore import RESUMED
from harness.procedures.repair import plan_kick_only, repair
from harness.procedures.restore import BackupComparer, restore
from harness.procedures.steps import (
    RemoveChassis,
    RestartOutdated,
    RestoreBackup,
    RollNextPod,
    SetAside,
    StageBackup,
    StopCentral,
)
from harness.util.quoting import word


@dataclass(frozen=True, slots=True)
class PlanRequest:
    """A request for a plan: the procedure, the operation (``verb``, such as remove) and the nodes.

    Attributes:
        spare: The new node for ``replace``, or the database for ``restore``.
        at_once: The number of nodes whose DaemonSet pods restart concurrently, or 0 for the default.
        gone: For ``recover``, the nodes or addresses that the operator declares permanently lost.
        given: A fixed plan, such as a runbook or a third-party plan, that replaces the procedure. Its steps are used
            unchanged, regardless of the cluster's state.
        saved: A plan that ovnswap saved earlier. Its steps are reused unless the cluster has changed since then.
    """

    procedure: str
    verb: str
    node: str
    spare: str = ""
    accept_stall: bool = False
    given: Plan | None = None
    at_once: int = 0
    gone: tuple[str, ...] = ()
    from_kubernetes: bool = False
    """Whether ``remove`` also removes the node from Kubernetes."""
    reconcile: bool = False
    """Whether the plan also reconciles an earlier, incomplete change."""
    saved: Plan | None = None
    function: PythonProcedure | None = None
    """The code of a Python procedure. It is set only from the command line, and is never stored."""
    node_address: str = field(default="", repr=False)
    """The address that ``node`` had when the change started. It identifies an old node whose Node object is deleted."""
    is_resumed: bool = field(default=False, repr=False, compare=False)
    """Whether the request continues a recorded run. It is never stored."""
    offline: bool = field(default=False, repr=False)
    """Whether ``restore`` bootstraps from the backup even if the difference is small. It is never stored."""
    compare_backup: BackupComparer | None = field(default=None, repr=False, compare=False)
    """For ``restore``, the function that reads the difference from the running database. It is never stored."""
    defer_ovs_restart: bool = field(default=False, repr=False)
    """Whether a DaemonSet keeps its OVN_DB_IPS if that lists a member of every quorum."""
    pending: PendingSteps | None = field(default=None, repr=False, compare=False)
    """The own steps of a user's procedure that an unfinished run of this change has left."""
    fewest_restarts: bool = field(default=False, repr=False)
    """Whether to use the order with the fewest restarts, instead of listing every voter in every running pod."""

    @property
    def resumes_stored_plan(self) -> bool:
        """Whether the pending steps must be taken from a saved plan, because the procedure's code is not available."""
        has_steps_left = self.pending is not None and bool(self.pending.steps or self.pending.checkpoint)
        return has_steps_left and self.function is None and bool(self.given or self.saved)

    @property
    def accepts_outage(self) -> bool:
        """Whether the operator has agreed that the plan may leave a database without quorum."""
        return self.accept_stall or self.offline

    @property
    def description(self) -> str:
        """A human-readable description, such as ``replace a with b``."""
        if self.verb == PlanVerb.RESTORE and self.spare:
            return f"{self.verb} {self.spare} from {self.node}"
        return f"{self.verb} {self.node}" + (f" with {self.spare}" if self.spare else "")

    @property
    def subject_arguments(self) -> tuple[str, ...]:
        """The operation and its nodes as command-line arguments, such as ``("replace", OLD, "--with", NEW)``."""
        if self.verb == PlanVerb.RECOVER:
            gone = (argument for node in self.gone for argument in ("--gone", node))
            return ("recover", *gone, *(("--copy", self.node) if self.node else ()))
        if self.from_kubernetes:
            return (self.verb, self.node, "--from-kubernetes")
        option = "--database" if self.verb == PlanVerb.RESTORE else "--with"
        return (self.verb, self.node, *((option, self.spare) if self.spare else ()), *("--offline",) * self.offline)

    @property
    def arguments(self) -> tuple[str, ...]:
        """The arguments of ``ovnswap apply`` for this request."""
        options = ["--procedure", self.procedure] if self.procedure != ProcedureName.GUARDED else []
        options += ["--accept-stall"] * self.accept_stall + ["--reconcile"] * self.reconcile
        options += ["--ovs-batch-size", str(self.at_once)] if self.at_once else []
        options += [DEFER_OPTION] * self.defer_ovs_restart
        options += ["--fewest-restarts"] * self.fewest_restarts
        return (*self.subject_arguments, *options)

    @property
    def subject(self) -> str:
        """The operation and its nodes for display, such as ``replace OLD --with NEW``."""
        return " ".join(self.subject_arguments)

    @property
    def quoted_arguments(self) -> str:
        """The :attr:`arguments`, quoted for a shell."""
        return " ".join(word(argument) for argument in self.arguments if argument)

    @classmethod
    def from_record(cls, record: RunRecord) -> PlanRequest:
        """Return the request that is stored in a run record."""
        return cls(**{name: getattr(record, name) for name in _RECORDED_FIELDS}, is_resumed=True)

    def to_record_fields(self) -> dict[str, Any]:
        """Return the request as fields of a :class:`RunRecord`."""
        return {name: getattr(self, name) for name in _RECORDED_FIELDS}

    @classmethod
    def from_fixed_plan(cls, plan: Plan) -> PlanRequest:
        """Return a request that uses ``plan`` as it is, without regenerating it."""
        return replace(cls.from_plan(plan), given=plan)

    @classmethod
    def from_plan(cls, plan: Plan) -> PlanRequest:
        """Reconstruct the request that produced ``plan``."""
        backup = next((step for step in plan.steps if isinstance(step, RestoreBackup | StageBackup)), None)
        if backup is not None:
            return cls(
                plan.procedure, plan.verb, backup.file, backup.database.value, offline=isinstance(backup, StageBackup)
            )
        for check in plan.checks:
            if check.id == RESUMED and len(check.evidence) == 2:
                file, database = check.evidence
                return cls(plan.procedure, plan.verb, file, database, offline=StopCentral((), ()) in plan.steps)
        return cls._from_membership_plan(plan)

    @classmethod
    def _from_membership_plan(cls, plan: Plan) -> PlanRequest:
        spare = plan.new.node if plan.verb == PlanVerb.REPLACE and plan.new is not None else ""
        stall, gone = _accepts_stall(plan), _find_gone_nodes(plan)
        batch_sizes = (step.at_once for step in plan.steps if isinstance(step, RestartOutdated))
        from_kubernetes = any(isinstance(step, RemoveChassis) for step in plan.steps)
        files = (
            name
            for warning in plan.checks
            if (warning.id, warning.verdict) == ("LAST-COPY", WARN)
            for name in warning.evidence
        )
        node, batch_size = next(files, plan.target.node), next(batch_sizes, 0)
        reconcile = any(check.id == MENDED for check in plan.checks)
        request = cls(plan.author, plan.verb, node, spare, stall, None, batch_size, gone, from_kubernetes, reconcile)
        return replace(request, defer_ovs_restart=plan.defers_ovs_restart, fewest_restarts=_has_fewest_restarts(plan))


def _has_fewest_restarts(plan: Plan) -> bool:
    """Return whether a rollout of ``plan`` starts the new node or stops the old one, although it could be avoided.

    With three pods, both orders need such a rollout, because the two other members cannot restart on their own.
    """
    rolls = [step for step in plan.steps if isinstance(step, RollNextPod)]
    return any(roll.total > 3 and (roll.newcomer or roll.last or roll.leaver) for roll in rolls)


def _accepts_stall(plan: Plan) -> bool:
    """Return whether the steps or checks of ``plan`` show that it was requested with ``--accept-stall``."""
    if any(isinstance(step, RollNextPod) and step.accept_stall for step in plan.steps):
        return True
    if plan.verb == PlanVerb.REPAIR and any(check.id == "Q-ROLL" for check in plan.checks):
        return True
    return any(check.id == STALL for check in plan.checks)


def _find_gone_nodes(plan: Plan) -> tuple[str, ...]:
    """Return the nodes that the operator declared permanently lost when requesting ``plan``."""
    if plan.verb == PlanVerb.RECOVER and all(isinstance(step, SetAside) for step in plan.steps):
        return tuple(dict.fromkeys(step.node for step in plan.steps if isinstance(step, SetAside)))
    return next((step.gone for step in plan.steps if isinstance(step, StopCentral)), ())


_RECORDED_FIELDS = tuple(
    entry.name
    for entry in fields(PlanRequest)
    if entry.name not in ("given", "saved", "function", "is_resumed", "offline", "compare_backup", "pending")
)


def record_fields_for_plan(plan: Plan) -> dict[str, Any]:
    """Return the fields of a :class:`RunRecord` that describe the request for ``plan`` and its nodes' addresses."""
    request = PlanRequest.from_plan(plan.reviewed or plan)
    targets = [target for target in (plan.old, plan.new) if target is not None]
    addresses = {target.node: target.address for target in targets}
    return request.to_record_fields() | {
        "node_address": addresses.get(request.node, ""),
        "spare_address": addresses.get(request.spare, ""),
        "is_named_by_address": any(target.is_named_by_address for target in targets if target.node == request.node),
    }


def build_plan(request: PlanRequest, view: ClusterView, look: FileInspector) -> Plan:
    """Return the plan for a request on the cluster in ``view``.

    Raise :class:`BadInput` for an invalid node or an operation that the procedure does not support, :class:`Refused`
    for an unsupported installation, and ``ProcedureError`` for a broken Python procedure.
    """
    # The built-in procedures only count the workers, but a user's function may also iterate over them.
    view = count_omitted_pods(view) if request.function is None else list_omitted_objects(view)
    plan = _select_plan(request, view, look)
    if plan is request.given:  # A fixed plan is only simulated, and is returned unchanged.
        return plan
    return add_installer_notes(view, add_delayed_stop_notes(plan, view))


def _select_plan(request: PlanRequest, view: ClusterView, read_files: FileInspector) -> Plan:
    if request.given is None:
        _require_no_restore_outage(request, view)
    if request.pending is not None and (request.function is not None or request.resumes_stored_plan):
        return _plan_remaining_steps(request, request.pending, view, cache(read_files))
    if request.given is None and _has_lost_old_node(request, view):
        return _plan_by_address(request, view, read_files)
    if is_python_procedure(request.procedure):
        return _build_python_plan(request, view, read_files)
    if request.given is not None:
        return request.given
    plan = _run_built_in_procedure(request, view, read_files)
    return plan if request.saved is None else reuse_saved_plan(request.saved, plan, view)


def build_reference_plan(request: PlanRequest, view: ClusterView, inspect_files: FileInspector) -> Plan:
    """Return the plan of ovnswap's own (guarded) procedure for the same operation and nodes as ``request``."""
    reference = replace(request, procedure=ProcedureName.GUARDED, given=None, saved=None, function=None)
    return build_plan(reference, view, inspect_files)


def _plan_remaining_steps(
    request: PlanRequest, pending: PendingSteps, view: ClusterView, read_files: FileInspector
) -> Plan:
    """Return the plan that continues a run of a user's procedure, also if the members are already final."""

    def build_guarded_plan(current: ClusterView) -> Plan:
        return replace(build_reference_plan(request, current, read_files), procedure=request.procedure)

    def build_own_plan(current: ClusterView, inspect: FileInspector = read_files) -> Plan:
        if request.function is None:
            stored = request.given or request.saved
            assert stored is not None
            return replace(stored, checks=find_permanent_refusals(stored))
        node = request.node_address if _has_lost_old_node(request, view) else request.node
        nodes = (node, request.spare) if request.verb == PlanVerb.REPLACE else (node,)
        return request.function.call(request.verb, current, nodes, _build_guarded_options(request, current, inspect))

    def rebuild_reviewed_plan(initial: ClusterView) -> Plan:
        # The files that the new node has now belong to the member that this change has started.
        return build_own_plan(initial, lambda node: NodeFiles(node, ()))

    try:
        return continue_reviewed_plan(view, pending, build_guarded_plan, rebuild_reviewed_plan)
    except CannotContinue as obstacle:
        reason = obstacle.reason
    try:
        if request.function is not None:
            plan = build_plan(replace(request, pending=None), view, read_files)
        else:
            plan = take_over(build_guarded_plan(view), lambda: build_own_plan(view), view, "a saved plan cannot adapt")
    except NothingToDo:
        if (final := plan_final_steps(view, pending, build_guarded_plan, build_own_plan, read_files)) is None:
            raise
        return label_replacement(final, reason)
    return label_replacement(drop_finished_steps(plan, view, pending), reason)


def _require_no_restore_outage(request: PlanRequest, view: ClusterView) -> None:
    """Refuse a membership change while an unfinished restore keeps a database down. Its advice could start the pods."""
    record = find_unfinished_restore(view)
    if record is None or request.verb in (PlanVerb.RESTORE, PlanVerb.RECOVER):
        return
    if has_changed_cluster(record, view) and view.leader(Database(record.spare)) is None:
        why = f"{record.spare} has no leader"
        raise Refused(f"a restore is unfinished: {record.description}", why=why, todo="finish it: ovnswap resume")


def _has_lost_old_node(request: PlanRequest, view: ClusterView) -> bool:
    """Check whether the old node's Node object was deleted, or was replaced by one with another address."""
    if request.verb not in (PlanVerb.REMOVE, PlanVerb.REPLACE) or request.node_address in ("", request.node):
        return False
    node = view.node(request.node)
    return node is None or node.address != request.node_address


def _plan_by_address(request: PlanRequest, view: ClusterView, read_files: FileInspector) -> Plan:
    """Plan the removal of the member at the recorded address. The plan and its run record keep the node's name.

    Raise :class:`Refused` if another Node has that address now, because the plan would then change that node.
    """
    by_address = replace(request, node=request.node_address, node_address="")
    if (successor := view.node_at(request.node_address)) is not None:
        command = replace(by_address, node=successor.name, from_kubernetes=False).quoted_arguments
        raise Refused(
            f"the address {request.node_address} of {request.node} now belongs to node {successor.name}",
            why=f"continuing would remove the ovn-central label from {successor.name} and rename its database files",
            todo=f"if that is acceptable, run: ovnswap apply {command}",
        )
    if view.node(request.node_address) is not None:
        raise Refused(
            f"the address {request.node_address} of {request.node} is now the name of another node",
            why="continuing would remove that node instead",
            todo="run ovnswap status, and follow its advice",
        )
    return replace(build_plan(by_address, view, read_files), old=Target(request.node, request.node_address))


def _build_python_plan(request: PlanRequest, view: ClusterView, read_files: FileInspector) -> Plan:
    """Build the plan of a user's Python procedure by calling its function, or else from its stored steps.

    In both cases, the plan gets the preflight checks of ovnswap's own procedure.
    """
    if request.function is not None:
        nodes = (request.node, request.spare) if request.verb == PlanVerb.REPLACE else (request.node,)
        read_files = cache(read_files)  # Reading a node's files is slow on a real cluster.
        reference, options = (
            build_reference_plan(request, view, read_files),
            _build_guarded_options(request, view, read_files),
        )
        return label_replacement(generate_plan(request.function, reference, view, nodes, options))
    if (stored := request.given or request.saved) is not None:
        return recheck_stored_plan(stored, build_reference_plan(request, view, read_files), view)
    why = "ovnswap imports only code that you name on the command line"
    raise ProcedureNotNamed(
        f"cannot plan with {request.procedure}", why=why, todo=f"add --procedure {request.procedure}"
    )


def _build_guarded_options(request: PlanRequest, view: ClusterView, read_files: FileInspector) -> PlanOptions:
    new_node = {"add": request.node, "readdress": request.node, "replace": request.spare}.get(request.verb, "")
    inspected = inspect_nodes(view, read_files, new_node)
    files = inspected[new_node].databases if new_node in inspected else None
    return PlanOptions(
        request.accept_stall,
        files,
        request.at_once,
        inspected,
        reconcile=request.reconcile,
        advised=False,
        defer_ovs_restart=request.defer_ovs_restart,
        fewest_restarts=request.fewest_restarts,
    )


def _run_built_in_procedure(request: PlanRequest, view: ClusterView, read_files: FileInspector) -> Plan:
    central = view.workload(CENTRAL)
    if central is not None and central.unsupported:
        seen, why, todo = central.unsupported[:3]
        raise Refused(seen, why=why, todo=todo)
    if request.procedure == ProcedureName.DOCUMENTED:
        plans: dict[str, Callable[[], Plan]] = {
            "remove": lambda: documented.remove(view, request.node),
            "add": lambda: documented.add(view, request.node),
            "replace": lambda: documented.replace(view, request.node, request.spare),
            "repair": lambda: documented.repair(view, request.node),
            "recover": lambda: documented.recover(view),
        }
        if request.verb not in plans:
            todo = "omit --procedure documented"
            raise BadInput(f"the documented procedure does not support {request.verb}", todo=todo)
        return plans[request.verb]()
    if request.procedure == ProcedureName.CARELESS and request.verb == PlanVerb.KICK:
        return careless.kick(view, request.node)
    if request.procedure != ProcedureName.GUARDED:
        raise BadInput(
            f"unknown procedure {request.procedure!r}", todo="use --procedure guarded or --procedure documented"
        )
    if request.verb == PlanVerb.RECOVER:
        return recover(view, request.gone, request.node, read_files)
    if request.verb == PlanVerb.RESTORE:
        return restore(
            view,
            request.node,
            request.spare,
            offline=request.offline,
            compare=request.compare_backup,
            inspect_files=read_files,
            is_resumed=request.is_resumed,
            reconcile=request.reconcile,
        )
    if request.verb == PlanVerb.REPAIR:
        return repair(
            view,
            request.node,
            read_files,
            reconcile=request.reconcile,
            accept_stall=request.accept_stall,
            is_resumed=request.is_resumed,
        )
    if (
        request.verb == PlanVerb.REMOVE
        and request.reconcile
        and (kick := plan_kick_only(view, request.node, read_files))
    ):
        return kick
    options = _build_guarded_options(request, view, read_files)
    if request.verb == PlanVerb.READDRESS:
        return plan_readdress(view, request.node, options)
    if request.verb == PlanVerb.ADD:
        return plan_addition(view, request.node, options)
    if request.verb == PlanVerb.REMOVE:
        return (plan_retirement if request.from_kubernetes else plan_removal)(view, request.node, options)
    return plan_replacement(view, request.node, request.spare, options)
