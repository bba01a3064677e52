"""Create the control runs that must bring the cluster into a certain state before they inject their fault."""

from contextlib import closing, suppress
from dataclasses import dataclass, replace
from typing import cast

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.spec import ClusterSpec
from harness.errors import WaitTimeout
from harness.executor import Executor, LabExecutor
from harness.executors.setup_transfers import transfer_for_setup
from harness.procedures.mutations import apply_mutation
from harness.procedures.plan import Plan
from harness.procedures.request import PlanRequest, build_plan
from harness.procedures.steps import ListPods, Sleep, Step
from harness.rehearsal.case import Case, PlannedFault, Position
from harness.rehearsal.lab_setup import open_lab, place_leaders

READ_ONLY_PLAN = Plan("control", PlanVerb.LOOK, None, None, (ListPods(),), order="nothing is changed")

_SETTLE_SECONDS = 10.0
"""The simulated seconds within which the client writes a row, a member joins, or a kick is committed."""
_RESTART_SECONDS = 60.0
"""The simulated seconds within which a single member restarts and accepts writes again."""


@dataclass(frozen=True)
class _TransferNbLeader(Step):
    """Transfer the leadership of nb, and leave that of sb where it is.

    If ``only_from`` names a node, do nothing unless that node is the leader.
    """

    only_from: str = ""
    heading = "transfer the leadership of nb"

    def act(self, executor: Executor, view: ClusterView) -> None:
        leader = view.leader(Database.NB)
        if leader is not None and self.only_from in ("", leader[0]):
            transfer_for_setup(executor, Database.NB, leader[0])
        executor.sleep(executor.timing.election)


@dataclass(frozen=True)
class _PlainTransfer(Step):
    """Transfer the leadership of one database, as its leader does by itself before it writes a snapshot."""

    database: Database
    heading = "transfer the leadership of {0.database}"

    def act(self, executor: Executor, view: ClusterView) -> None:
        if (leader := view.leader(self.database)) is not None:
            transfer_for_setup(executor, self.database, leader[0])


@dataclass(frozen=True)
class _RecreatePod(Step):
    """Re-create the pod on ``node``, and then make ``leader`` the leader of both databases."""

    node: str
    leader: str
    heading = "re-create the pod on {0.node}"

    def act(self, executor: Executor, view: ClusterView) -> None:
        if (pod := view.central_pod(self.node)) is not None:
            executor.delete_pod(pod.name)
        executor.sleep(_RESTART_SECONDS)
        place_leaders(cast(LabExecutor, executor), dict.fromkeys(DATABASES, self.leader), only_transfers=True)
        executor.sleep(_SETTLE_SECONDS)


@dataclass(frozen=True)
class _PlainKick(Step):
    """Kick a follower other than ``new_node`` from nb, without any check."""

    new_node: str
    heading = "kick a follower from nb"

    def act(self, executor: Executor, view: ClusterView) -> None:
        if (leader := view.leader(Database.NB)) is None:
            return
        leader_node, status = leader
        follower = next((node for node in view.labelled() if node.name not in (leader_node, self.new_node)), None)
        if follower is None:
            return
        for server in status.entry_at(follower.address):
            executor.kick(Database.NB, leader_node, server.address)
        # Automation acts only while a step waits. The kick may never be committed, because the other kick can block it.
        with suppress(WaitTimeout):
            executor.wait(lambda: self._is_removed(executor.view(), follower.address), _SETTLE_SECONDS, "the kick")

    @staticmethod
    def _is_removed(view: ClusterView, address: str) -> bool:
        return not any(status.entry_at(address) for _, status in view.statuses(Database.NB))


@dataclass(frozen=True)
class _ListAllNodes(Step):
    """Put every node in NODE_IPS, so that the spare nodes can join without restarting the member again."""

    heading = "list every node in NODE_IPS"

    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.set_env("Deployment", CENTRAL, "NODE_IPS", ",".join(node.address for node in view.nodes))
        executor.sleep(_RESTART_SECONDS)


@dataclass(frozen=True)
class _PlainJoin(Step):
    """Start ovn-central on ``node`` as member number ``replicas``, without any check."""

    node: str
    replicas: int
    heading = "start another member"

    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.label_node(self.node, *view.label)
        executor.scale(CENTRAL, self.replicas)
        executor.sleep(_SETTLE_SECONDS)


def list_steps(case: Case) -> tuple[Step, ...]:
    """Return the steps that ``case`` runs in its first attempt."""
    with closing(open_lab(replace(case, planned_faults=()))) as lab:
        view = lab.view()
        plan = build_plan(case.request, view, lab.files)
    return (apply_mutation(plan, case.mutation, view) if case.mutation else plan).steps


def move_fault_after_last_step(case: Case) -> Case:
    """Return ``case`` with its only fault injected after the procedure has finished."""
    planned = case.planned_faults[0]
    return replace(
        case, planned_faults=(PlannedFault(len(list_steps(case)), Position.AFTER, planned.fault_name, planned.node),)
    )


def create_case_with_split_leaders(spec: ClusterSpec, fault: str, node: str) -> Case:
    """Return a control run in which different members lead nb and sb.

    Any election can produce this state. If OVN_VERSION_COMPATIBILITY is set, the procedure itself may produce it by
    transferring the leadership of nb.
    """
    return _create_case_after(_TransferNbLeader(), spec, fault, node)


def create_case_with_newer_first_pod(spec: ClusterSpec, fault: str, leader: str) -> Case:
    """Return a control run with a fault on the first member in NODE_IPS, whose pod is newer than the others.

    If that member bootstraps a second cluster, the leader checker that polls first ends its own container. In a new
    lab, that is always the second cluster's. Here it is the original cluster's, which then loses quorum.
    """
    first = spec.node_names()[0]
    return _create_case_after(_RecreatePod(first, leader), spec, fault, first)


def move_fault_into_transfer(idle: Case, database: Database) -> Case:
    """Return the control run ``idle`` with its fault just after the leader of ``database`` has stepped down."""
    fault = replace(idle.planned_faults[0], position=Position.DURING)
    setup = (idle.request.given or READ_ONLY_PLAN).steps[: fault.step - 1]
    plan = replace(READ_ONLY_PLAN, steps=(*setup, _PlainTransfer(database), *READ_ONLY_PLAN.steps))
    return replace(idle, request=replace(idle.request, given=plan), planned_faults=(fault,))


def create_case_with_rows(spec: ClusterSpec, fault: str) -> Case:
    """Return a control run whose first member has stored some of the client's rows, which the fault can destroy."""
    return _create_case_after(Sleep(_SETTLE_SECONDS), spec, fault, spec.node_names()[0])


def create_case_with_plain_joins(spec: ClusterSpec, fault: str) -> Case:
    """Return a control run that injects ``fault`` on a single member, which the other members of ``spec`` then join.

    Every recovery grows from one member. A disk that loses its latest writes can make that member forget the joins.
    """
    first, *others = spec.node_names()[: spec.members]
    joins = [_PlainJoin(node, replicas) for replicas, node in enumerate(others, 2)]
    case = _create_case_after(_ListAllNodes(), replace(spec, members=1, spares=len(others)), fault, first, *joins)
    # The setup restarts the only member. That quorum loss is not damage from the fault, so it must not explain any.
    return replace(case, request=replace(case.request, accept_stall=True))


def _create_case_after(setup: Step, spec: ClusterSpec, fault: str, node: str, *later_steps: Step) -> Case:
    plan = replace(READ_ONLY_PLAN, steps=(setup, *later_steps, *READ_ONLY_PLAN.steps))
    return Case(
        PlanRequest("control", PlanVerb.LOOK, "", given=plan), spec, (PlannedFault(2, Position.BEFORE, fault, node),)
    )


def create_case_with_plain_kick(replacement: Case) -> Case:
    """Return a control run that injects the fault of ``replacement`` while a plain kick of a member is pending.

    A replacement that keeps its fault tolerance cannot avoid this state, in which the new member has already joined.
    An addition creates that state, and has finished before the fault. Raises :class:`BadInput` if it cannot be planned.
    """
    addition = Case(PlanRequest(ProcedureName.GUARDED, PlanVerb.ADD, replacement.new_node), replacement.spec)
    # A leader that is kicked leaves immediately, so the kicks overlap only if both targets are followers.
    setup = (*list_steps(addition), _TransferNbLeader(only_from=replacement.new_node))
    plan = replace(READ_ONLY_PLAN, steps=(*setup, _PlainKick(replacement.new_node), Sleep(_SETTLE_SECONDS)))
    fault = PlannedFault(len(setup) + 1, Position.DURING, replacement.planned_faults[0].fault_name)
    return Case(PlanRequest("control", PlanVerb.LOOK, "", given=plan), replacement.spec, (fault,))
