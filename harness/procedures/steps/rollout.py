"""Steps that replace or delete one ovn-central pod at a time, so that Raft keeps quorum.

The steps in :mod:`.rollout_control` prepare the rollout for them.
"""

from collections.abc import Callable, Iterable
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from enum import Enum
from functools import partial
from typing import ClassVar, override

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Node,
    Pod,
    Workload,
    health,
    installers,
    rollout_order,
    rollouts,
    saved_fields,
)
from harness.cluster.addresses import split_list
from harness.cluster.forecast import Forecast, Impact
from harness.cluster.problems import HealthProblem
from harness.errors import StepFailed, WaitTimeout
from harness.executor import Executor
from harness.procedures.rules import (
    address_listed,
    disk_space,
    new_node_first,
    node_labeled,
    old_pod_last,
    others_healthy,
    scale_in_surplus,
)
from harness.procedures.rules.base import Guard, Problem, for_each, only_if
from harness.procedures.rules.files_intact import require_intact_files
from harness.procedures.rules.remaining_files import require_remaining_files
from harness.procedures.rules.scale_in_surplus import build_surplus_test
from harness.procedures.steps import command_lines, rollout_forecast
from harness.procedures.steps.base import PlanPhase, Step
from harness.procedures.steps.command_lines import StepCommand
from harness.procedures.steps.documented import Scale
from harness.procedures.steps.leadership import SETTLE_TIMEOUT, KeepTogether, recheck_leaders, transfer_leadership_away
from harness.procedures.steps.projection import make_pod_placeholder, predict_replacement, with_central_pods
from harness.procedures.steps.rollout_control import pause_rollout
from harness.procedures.steps.transfer import postpone_slow_transfers
from harness.util.phrases import count_noun
from harness.util.quoting import word


class RolloutStage(Enum):
    """The progress of a rollout through the pods that the current step allows it to replace."""

    OUTDATED = "an outdated pod must still be deleted"
    DELETED = "a deleted pod has no replacement yet, and a pause would prevent its creation"
    GOES_ON = "all are replaced, but the rollout can still delete another pod"
    HELD = "all are replaced, and the rollout will delete no more pods"


RECREATION_TIMEOUT = 5.0
"""The seconds within which a ReplicaSet creates a pod that it lacks."""

REPLACED_STAGES = (RolloutStage.GOES_ON, RolloutStage.HELD)


def _find_next_victim(view: ClusterView) -> Pod | None:
    return rollout_order.next_victim(view, central) if (central := view.workload(CENTRAL)) is not None else None


def _find_tied_nodes(view: ClusterView, victim: Pod) -> list[str]:
    """Return the nodes whose pods the rollout may delete instead of ``victim``."""
    if rollout_order.is_deletion_order_certain(view, victim):
        return []
    return [pod.node for pod in rollout_order.tied_pods(view, victim) if pod.node is not None]


def _list_rolled_pods(step: RollNextPod, view: ClusterView) -> Iterable[Pod]:
    """Return the pods that the rollout may delete next."""
    central = view.workload(CENTRAL)
    return rollout_order.next_victims(view, central) if central is not None else ()


def _list_nodes_without_ready_pod(step: RollNextPod, view: ClusterView) -> list[Node]:
    """Return the nodes on which a new pod could be scheduled, except the old node."""
    taken = {pod.node for pod in view.pods_of(CENTRAL) if pod.active and pod.ready}
    others = [node for node in view.nodes if node.address != step.leaver and node.name != step.last]
    return [node for node in others if node.name not in taken]


def _check_replica_count(step: RollNextPod, view: ClusterView, node: Node) -> Problem | None:
    """Return a problem if the active pods use all replicas and none of them can run on the member ``node``."""
    if node.address not in view.node_ips or not node.ready or node.address not in health.all_member_hosts(view):
        return None
    central = view.workload(CENTRAL)
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active]
    if central is None or len(pods) < central.replicas or any(pod.node in (None, node.name) for pod in pods):
        return None
    seen = f"{CENTRAL} has too few replicas to run a pod on {node.name}: {installers.describe_external_change(central)}"
    todo = f"{Scale(CENTRAL, len(pods) + 1).commands(view)[0]}, then rerun this command"
    return Problem(seen, "that member cannot run without a pod", todo, fatal=True)


def _is_rolled_member_returning(step: RollNextPod, view: ClusterView, pod: Pod) -> bool:
    """Return whether ``pod`` runs a member whose next pod must start. A restarting server still counts as a member."""
    if pod.address not in health.all_member_hosts(view) or pod.address == step.leaver:
        return False
    is_unlabeled_by_plan = pod.node == step.last and pod.address in view.node_ips
    return not is_unlabeled_by_plan


_PLACEMENT = for_each(_list_nodes_without_ready_pod, node_labeled.of_node, Guard(_check_replica_count))
"""The check that a member's new pod would be created, and could be scheduled and started."""
_CAN_RETURN = (address_listed.of_deleted_pod, node_labeled.of_deleted_pod)
_ROLLED_MEMBER_CAN_RETURN = only_if(_is_rolled_member_returning, *_CAN_RETURN)


@dataclass(frozen=True)
class RollNextPod(Step):
    """Resume the paused rollout until it has replaced one pod, then pause it and wait until Raft is healthy.

    A procedure usually passes only ``number`` and ``total``. Its plan derives ``last`` and ``leaver`` unless a step has
    a ``leaver``, and ``newcomer`` unless a step has one.

    Attributes:
        number: The number of pods that use the new template after this step.
        total: The total number of ovn-central pods.
        last: The name of the old node, if its pod must be deleted after all others.
        newcomer: The address that joins Raft in this step, if any.
        leaver: The address of the old node, if this step replaces its pod.
        apart: The addresses of the old and the new node, which must not lead one database each.
        accept_stall: Whether a member may restart even if that loses quorum temporarily.
    """

    number: int
    total: int
    last: str = ""
    newcomer: str = ""
    leaver: str = ""
    apart: tuple[str, ...] = ()
    accept_stall: bool = False
    stored_as = ("RollNextPod", "number", "total", "last", "newcomer", "leaver", "apart", "accept_stall")
    deadline: ClassVar[float] = 600.0
    loads = True
    heading = "roll pod {0.number} of {0.total}"
    undone = "no single command is safe, because the old NODE_IPS may lack a member"
    phase = PlanPhase.ROLL
    reads = ("env ovn-central", "labels")
    writes = ("raft nb", "raft sb", "pods ovn-central", "NODE_IPS confirmed", "paused")
    changed = "POD-SKIPPED"
    guards = (
        _PLACEMENT,
        others_healthy.before_roll,
        for_each(
            _list_rolled_pods,
            old_pod_last.of_deleted_pod,
            new_node_first.of_deleted_pod,
            others_healthy.quorum_without_rolled_pod,
            _ROLLED_MEMBER_CAN_RETURN,
        ),
        disk_space.before_roll,
    )

    @override
    def done_when(self, view: ClusterView) -> str:
        condition = (
            f"{self.number} of {self.total} pods {'uses' if self.number == 1 else 'use'} the new template, and the "
            "rollout is paused again"
        )
        if self.newcomer:
            return f"{condition}; {self.newcomer} is a caught-up voter in nb and sb"
        if self.leaver and self.number == self.total:
            return f"{condition}; the last pod's replacement is Pending"
        return f"{condition}; the new pod is Ready, and every server is a caught-up voter"

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        remaining = self.total - self.number
        if self.newcomer:
            return f"roll_new {remaining} {word(self.newcomer)}"
        if self.leaver:
            return f"roll_last {remaining} {word(self.leaver)}"
        return f"roll_next {remaining}" + (f" {word(self.last)}" if self.last else "")

    @override
    def after(self, view: ClusterView) -> ClusterView:
        central, victim = view.workload(CENTRAL), _find_next_victim(view)
        if central is None or victim is None:
            return view
        new = predict_replacement(view, central, victim)
        new_node = view.node_at(self.newcomer) if self.newcomer else None
        if new_node is not None:
            new = replace(new, name=make_pod_placeholder(new_node.name), node=new_node.name, address=new_node.address)
        elif self.takes_away(victim):
            new = replace(
                new, name=command_lines.placeholder("NEW POD"), node=None, address=None, phase="Pending", ready=False
            )
        # If several pods rank equally for deletion, it is unknown which of them remain, so forget their Ready times.
        tied = () if rollout_order.is_deletion_order_certain(view, victim) else rollout_order.tied_pods(view, victim)
        pods = (replace(pod, ready_since=None) if pod in tied else pod for pod in view.pods_of(CENTRAL))
        return with_central_pods(view, (new if pod is victim else pod for pod in pods))

    @override
    def build_commands(self, view: ClusterView) -> tuple[StepCommand, ...]:
        victim = _find_next_victim(view)
        awaited_node = (
            view.node_at(self.newcomer) if self.newcomer else view.node(victim.node or "") if victim else None
        )
        removes_old_pod = self.takes_away(victim)
        commands = command_lines.roll_one_pod_commands(
            view, victim, None if removes_old_pod else awaited_node, self.newcomer, holds=self._holds_rollout
        )
        if removes_old_pod:
            return commands
        # Wait for minReadySeconds before checking the status. Otherwise, the next resume would delete its pod only
        # after that delay, even if another member has failed in the meantime.
        delay = (f"sleep {rollout_order.BRAKE}",) if self.number < self.total else ()
        return (
            *commands,
            *delay,
            command_lines.poll_status_until(
                view, f"{self.newcomer or 'every server'} is a caught-up voter in nb and sb"
            ),
        )

    def takes_away(self, victim: Pod | None) -> bool:
        """Return whether this step deletes the old node's pod, whose replacement cannot be scheduled."""
        is_its = victim is not None and victim.address == self.leaver
        return bool(self.leaver) and (is_its or self.number == self.total)

    def stage(self, view: ClusterView) -> RolloutStage:
        """Return how far the rollout has come towards replacing ``number`` pods, including the new node's pod."""
        if (workload := view.workload(CENTRAL)) is None:
            return RolloutStage.OUTDATED
        remaining = outdated = rollout_order.outdated_pods(view, workload)
        has_all_pods = sum(pod.active for pod in view.pods_of(CENTRAL)) >= workload.replicas
        # If a kubelet has rejected a pod, its ReplicaSet is about to re-create it from the old template. Such a pod
        # therefore counts as outdated.
        if not has_all_pods:
            remaining += rollout_order.rejected_pods(view, workload)
        if len(remaining) > self.total - self.number or (
            self.newcomer and self.newcomer in [pod.address for pod in remaining]
        ):
            return RolloutStage.OUTDATED
        if not has_all_pods:
            return RolloutStage.DELETED
        return RolloutStage.HELD if not (workload.is_resumed and outdated) else RolloutStage.GOES_ON

    @override
    def satisfied(self, view: ClusterView) -> bool:
        return self.stage(view) is RolloutStage.HELD and self.pending(view) is None

    @override
    def blocked(self, view: ClusterView) -> Problem | None:
        if view.workload(CENTRAL) is None:
            return Problem(f"deployment/{CENTRAL} not found", fatal=True)
        if self.stage(view) is not RolloutStage.OUTDATED:
            return None  # The pod is already deleted, so the step only has to pause the rollout.
        return super().blocked(view)

    def _is_kept_pod_lost(self, view: ClusterView) -> bool:
        """Return whether the old node's pod was deleted too early, so that the new pod has no node to run on.

        That pod stays Pending, or crash-loops on the old node if that still has the label.
        """
        if not self.last or self.leaver:
            return False
        if (pod := view.central_pod(self.last)) is not None and pod.active:
            listed = split_list(pod.env.get("NODE_IPS", ""))
            return bool(pod.address and listed) and pod.address not in listed
        occupied = {pod.node for pod in view.pods_of(CENTRAL) if pod.active}
        return None in occupied and all(node.name in occupied for node in view.labelled())

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        view = self._await_recreated_pod(executor, view)
        min_ready = (
            central.min_ready_seconds if (central := view.workload(CENTRAL)) is not None and central.paused else 0
        )
        new = (pod for pod in view.pods_of(CENTRAL) if central is not None and rollout_order.is_updated(pod, central))
        ready_for = min((view.at - pod.ready_since for pod in new if pod.ready_since), default=min_ready)
        # Clamp at 0 in case the node's clock is wrong.
        if self.stage(view) is RolloutStage.OUTDATED and (remaining := min_ready - max(0.0, ready_for)) > 0:
            # Wait out minReadySeconds while the rollout is still paused. Once resumed, it would delete its next pod
            # after that delay, even if another member has failed in the meantime.
            with suppress(WaitTimeout):
                executor.wait(
                    lambda: self.while_waiting(executor, executor.view()), remaining, "minReadySeconds to pass"
                )
            executor.wait(
                lambda: self.blocked(executor.view()) is None, SETTLE_TIMEOUT, "all other servers to be healthy"
            )
            view = executor.view()
        if (stage := self.stage(view)) in REPLACED_STAGES:
            executor.pause(CENTRAL)  # Pause unconditionally, because the view may be stale.
            return
        workload, victim = view.workload(CENTRAL), _find_next_victim(view)
        if stage is RolloutStage.OUTDATED:
            if (
                workload is not None
                and victim is not None
                and rollout_order.needs_deletion_cost(view, workload, victim)
            ):
                # Otherwise the rollout may pick a different pod, which may run a leader by then.
                executor.annotate_pod(victim.name, rollout_order.DELETION_COST, str(rollout_order.DELETE_FIRST_COST))
            if victim is not None and victim.ready:
                transfer_leadership_away(executor, victim.node, self.apart, tied_nodes=_find_tied_nodes(view, victim))
            # Check again, because another member may have failed during the leadership transfer.
            await_restart = partial(_await_health, executor, lambda: _can_restart_next(self, executor))
            await_restart()
            recheck_leaders(executor, self._find_outdated_victim, await_restart, self.apart)
            if self.stage(executor.view()) is RolloutStage.HELD:
                return  # NODE_IPS was reverted. A later step reports that.

        with postpone_slow_transfers():
            try:
                self._replace_pod(executor)
            finally:
                # Also pause after a timeout or Ctrl-C, or the rollout could continue with the next member.
                pause_rollout(executor, view)

    def _await_recreated_pod(self, executor: Executor, view: ClusterView) -> ClusterView:
        """Return the view once a ReplicaSet has had time to re-create a pod that the rollout did not delete.

        Until then, a pod that was lost with its node looks like this step's own, which needs no health check.
        """
        if self.stage(view) is not RolloutStage.DELETED:
            return view
        with suppress(WaitTimeout):
            executor.wait(
                lambda: self.stage(executor.view()) is not RolloutStage.DELETED, RECREATION_TIMEOUT, "the missing pod"
            )
        return executor.view()

    def _replace_pod(self, executor: Executor) -> None:
        """Resume the rollout, and wait until it has replaced this step's pod."""

        def is_replaced() -> bool:
            now = executor.view()
            if not (done := self.stage(now) in REPLACED_STAGES):
                self.while_waiting(executor, now)
            return done

        central = executor.view().workload(CENTRAL)
        if central is not None and not central.is_resumed:  # Another client may have resumed the rollout already.
            # Without a temporary minReadySeconds, no annotation has the original value.
            can_hold = self._holds_rollout and saved_fields.has_temporary_min_ready(central)
            with rollouts.request_hold() if can_hold else nullcontext():
                executor.resume(CENTRAL)
        executor.wait(is_replaced, SETTLE_TIMEOUT, "the rollout to replace one pod")

    @property
    def _holds_rollout(self) -> bool:
        return self.number == 1 and self.total > 1

    def _find_outdated_victim(self, view: ClusterView) -> Pod | None:
        """Return the pod that this step has yet to replace, or None if another client's rollout has done so."""
        return _find_next_victim(view) if self.stage(view) is RolloutStage.OUTDATED else None

    @override
    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        if (workload := view.workload(CENTRAL)) is None:
            return f"deployment/{CENTRAL} not found"
        pods = [pod for pod in view.pods_of(CENTRAL) if pod.active]
        if len(pods) < workload.replicas:
            return "a deleted pod has not been replaced yet"
        unready, has_departed = self._find_unready_pods(workload, pods)
        if unready:
            restarts = unready[0].restarts
            detail = f" ({count_noun(restarts, 'restart')})" if restarts else ""
            return f"pod {unready[0].name} is not Ready{detail}"
        if missing := [str(db) for db in DATABASES if self.newcomer and not health.is_voter(view, db, self.newcomer)]:
            return f"{self.newcomer} is not a caught-up voter in {' and '.join(missing)}"
        if problems := health.all_problems(view, ignore=(self.leaver,) if has_departed else ()):
            return problems[0]
        return KeepTogether(*self.apart).pending(view) if self.apart else None

    def _find_unready_pods(self, workload: Workload, pods: list[Pod]) -> tuple[list[Pod], bool]:
        """Return the updated ``pods`` that still have to become Ready, and whether the old node's pod has departed."""
        updated = [pod for pod in pods if rollout_order.is_updated(pod, workload)]
        unready = [pod for pod in updated if not pod.ready]
        # The replacement for the old node's pod is expected to stay unready. It remains Pending, or fails to start on a
        # node that still has the label.
        old_node_pods = [pod for pod in pods if pod.address == self.leaver]
        excluded = [pod for pod in old_node_pods if self.leaver not in split_list(pod.env.get("NODE_IPS", ""))]
        has_departed = bool(self.leaver) and excluded == old_node_pods
        if (
            has_departed
            and (unplaced := next((pod for pod in unready if pod.node is None or pod in excluded), None)) is not None
        ):
            unready.remove(unplaced)
        return unready, has_departed

    @override
    def while_waiting(self, executor: Executor, view: ClusterView) -> None:
        """Fail if a member's pod cannot be placed, and keep both leaders reachable from one pod.

        Restarting a leader causes an election, after which the hosts in ``apart`` may lead one database each.
        """
        if problem := _PLACEMENT.check(self, view):
            raise problem.to_error(StepFailed)
        if self._is_kept_pod_lost(view):
            raise StepFailed(
                f"the pod on {self.last} was deleted before the others",
                why="its replacement cannot run on any node, so this step cannot finish",
                todo="rerun this command to plan the remaining steps from the current state",
            )
        if (pod := self._find_excluded_member_pod(view)) is not None:
            raise StepFailed(
                f"the pod of member {pod.node} was replaced, and its new NODE_IPS does not list that member",
                why="the new pod cannot start, so this step cannot finish",
                todo="rerun this command to plan the remaining steps from the current state",
            )
        if self.apart:
            KeepTogether(*self.apart).while_waiting(executor, view)

    def _find_excluded_member_pod(self, view: ClusterView) -> Pod | None:
        """Return an updated pod that cannot start on its member's node, unless this step expects that."""
        central, members = view.workload(CENTRAL), health.all_member_hosts(view)
        if central is None or not view.node_ips:
            return None
        for pod in view.pods_of(CENTRAL):
            is_excluded = pod.address in members and pod.address not in (*view.node_ips, self.leaver)
            if is_excluded and pod.active and not pod.ready and rollout_order.is_updated(pod, central):
                return pod
        return None

    @override
    def impact(self, forecast: Forecast) -> Impact:
        impact = self._forecast_replacement(forecast)
        after = rollout_forecast.update_rollout(impact.after, CENTRAL, paused=True)
        return Impact(impact.during, rollout_forecast.finish_rollout(after) if self.number == self.total else after)

    def _forecast_replacement(self, forecast: Forecast) -> Impact:
        """Forecast the replacement of one pod. The new node can join only if NODE_IPS lists it."""
        if self.newcomer and (forecast.rollout is None or self.newcomer in forecast.rollout.node_ips):
            # A joining server counts toward the cluster size before it contributes to quorum.
            joined = forecast.with_member_added(self.newcomer)
            return Impact(joined.with_host_down(self.newcomer), joined)
        if self.leaver and self.number == self.total:
            gone = forecast.with_host_down(self.leaver)
            return Impact(gone, gone)
        kept = tuple(host for host in forecast.nb.members if host != self.leaver)
        return Impact(forecast.worst_restart(kept), forecast)


def _can_restart_next(step: RollNextPod, executor: Executor) -> bool:
    """Return whether the next pod can be replaced now. Raise :class:`StepFailed` if a required file is damaged.

    This is not a method, so that it calls the ``blocked`` of a mutated step (:mod:`harness.procedures.mutations`).
    """
    if step.blocked(view := executor.view()) is not None:
        return False
    victim = _find_next_victim(view)
    if victim is None or step.stage(view) is not RolloutStage.OUTDATED:
        return True
    _require_files_for_deletion(executor, view, victim, step.leaver)
    return step.blocked(executor.view()) is None  # Checking a large file can take a minute.


def _require_files_for_deletion(executor: Executor, view: ClusterView, pod: Pod, old_address: str) -> None:
    """Check the files that the cluster depends on once ``pod`` is deleted: its own, or those of the other members."""
    if pod.address in view.node_ips:
        require_intact_files(executor, view, pod)
    if pod.address == old_address:
        require_remaining_files(executor, view, old_address)


def _await_health(executor: Executor, can_delete: Callable[[], bool]) -> None:
    executor.wait(can_delete, SETTLE_TIMEOUT, "all other servers to be healthy")


def _check_workload_exists(step: Scale, view: ClusterView) -> Problem | None:
    if view.workload(step.workload) is None:
        return Problem(f"deployment/{step.workload} not found", fatal=True)
    return None


@dataclass(frozen=True)
class ScaleIn(Scale):
    """Scale down after verifying that the deleted pod would not be that of a live member.

    During a rollout, Kubernetes shrinks the larger ReplicaSet. If that ReplicaSet has only healthy pods, the step is
    blocked, because it would stop the wrong server. The step also waits while a remaining member's pod is NotReady,
    because Kubernetes could delete that pod instead of the old node's.
    """

    stored_as = ("ScaleIn", "workload", "replicas")
    done = "{0.workload} is scaled to {0.replicas}, and every member still has its pod"
    ends_itself = False
    call = "scale_in {0.replicas}"
    changed = "REMOVE-ORDER"
    guards = (Guard(_check_workload_exists), scale_in_surplus.before_scaling)

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        """Return a command that first waits until a scale-down would delete only surplus pods."""
        (scale,) = super().commands(view)
        return (f"until {build_surplus_test(view.namespace, self.workload, self.replicas)}; do sleep 5; done; {scale}",)

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        # A member can fail just before Kubernetes selects a pod. Among NotReady pods, the lowest cost is deleted first.
        workload = view.workload(self.workload)
        if workload is not None and self.replicas < workload.replicas and rollout_order.has_deletion_cost(view):
            for pod in rollout_order.scale_in_victims(view, workload):
                if pod.node is not None and pod.address not in view.node_ips:
                    executor.annotate_pod(pod.name, rollout_order.DELETION_COST, str(rollout_order.DELETE_FIRST_COST))
        Scale.act(self, executor, view)  # super() would reject the wrapper that a mutant passes as self.

    @override
    def pending(self, view: ClusterView) -> str | None:
        """Return None once the extra pod is deleted, or else a description of the wait.

        The rollout must not resume before then, because it would treat the extra pod as the next one to replace.
        """
        count = sum(pod.active for pod in view.pods_of(self.workload))
        return (
            f"{self.workload} still has {count} pod{'s' * (count != 1)} instead of {self.replicas}"
            if count > self.replicas
            else None
        )

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast, forecast)  # The precondition ensures that no live member loses its pod.


def _list_scaled_pods(step: MakeRoom, view: ClusterView) -> Iterable[Pod]:
    """Return the pods that the scale-down may delete."""
    workload = view.workload(step.workload)
    return rollout_order.scale_in_victims(view, workload) if workload is not None else ()


def _is_scaled_member_returning(step: MakeRoom, view: ClusterView, pod: Pod) -> bool:
    return step.workload == CENTRAL and bool(pod.address) and pod.address != step.leaver


_SCALED_MEMBER_CAN_RETURN = only_if(_is_scaled_member_returning, *_CAN_RETURN)


@dataclass(frozen=True)
class MakeRoom(Scale):
    """Scale down by one to unblock a rollout that replaced the pod of ``leaver`` too early.

    In that state, an updated pod cannot be scheduled. Scaling down during a rollout makes Kubernetes delete an outdated
    pod, and the pending pod then takes its node. The net effect is that one pod is updated.

    The step runs only if all other members are healthy and quorum survives the restart.
    """

    leaver: str
    stored_as = ("MakeRoom", "workload", "replicas", "leaver")
    deadline: ClassVar[float] = 600.0
    loads = True
    heading = "scale {0.workload} to {0.replicas} to unblock the rollout"
    done = "{0.workload} is scaled to {0.replicas}, all pods are Ready, and every server is a caught-up voter"
    ends_itself = False
    call = "make_room {0.replicas} {0.leaver}"
    phase = PlanPhase.ROLL
    guards = (
        Guard(_check_workload_exists),
        others_healthy.before_scaling,
        for_each(_list_scaled_pods, others_healthy.quorum_without_scaled_pod, _SCALED_MEMBER_CAN_RETURN),
        disk_space.before_scaling,
    )

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        if (victim := self._find_scheduled_victim(view)) is not None:
            transfer_leadership_away(executor, victim.node)
            # Check again, because another member may have failed during the leadership transfer.
            await_restart = partial(_await_health, executor, lambda: self._can_scale(executor))
            await_restart()
            recheck_leaders(executor, self._find_scheduled_victim, await_restart)
        executor.scale(self.workload, self.replicas)

    def _find_scheduled_victim(self, view: ClusterView) -> Pod | None:
        workload = view.workload(self.workload)
        victims = rollout_order.scale_in_victims(view, workload) if workload is not None else ()
        return next((pod for pod in victims if pod.node), None)

    def _can_scale(self, executor: Executor) -> bool:
        """Return whether a pod can be deleted now. Raise :class:`StepFailed` if its files are damaged."""
        if self.blocked(view := executor.view()) is not None or (workload := view.workload(self.workload)) is None:
            return False
        for pod in rollout_order.scale_in_victims(view, workload):
            _require_files_for_deletion(executor, view, pod, self.leaver)
        return self.blocked(executor.view()) is None  # Checking a large file can take a minute.

    @override
    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        if (workload := view.workload(self.workload)) is None or not self.satisfied(view):
            return f"{self.workload} is not scaled yet"
        pods = [pod for pod in view.pods_of(workload.app) if pod.active]
        if len(pods) != self.replicas:
            return f"{self.workload} has {len(pods)} pod{'s' * (len(pods) != 1)} instead of {self.replicas}"
        if unready := next((pod for pod in pods if not pod.ready), None):
            return f"pod {unready.name} is not Ready"
        return next(iter(health.all_problems(view, ignore=(self.leaver,))), None)

    @override
    def impact(self, forecast: Forecast) -> Impact:
        kept = tuple(host for host in forecast.nb.members if host != self.leaver)
        return Impact(forecast.worst_restart(kept), forecast)
