"""Steps that control which ovn-central pod restarts and when, so that Raft keeps quorum.

They use three mechanisms (see fake_kube/README.md):

* ``rollout pause`` stops further pod deletions.
* ``minReadySeconds`` delays the next deletion in case the pause is late. After the first pod, it prevents that
  deletion (:mod:`harness.cluster.rollouts`).
* The ReplicaSet's deletion order is arranged so that the old node's pod is deleted last.
"""

from dataclasses import dataclass, replace
from functools import partial
from typing import ClassVar, override

from harness.cluster import CENTRAL, ClusterView, Fact, Pod, health, rollout_order, rollouts, saved_fields
from harness.cluster.forecast import Forecast, Impact
from harness.errors import OvnswapError, StepFailed
from harness.executor import Executor
from harness.procedures.rules import disk_space, node_labeled, others_healthy, resume_updated
from harness.procedures.rules.files_intact import require_intact_files
from harness.procedures.steps import command_lines, rollout_forecast
from harness.procedures.steps.base import ResourceAccess, Step, optional_field
from harness.procedures.steps.command_lines import StepCommand
from harness.procedures.steps.leadership import KeepTogether, recheck_leaders, transfer_leadership_away
from harness.procedures.steps.projection import projected_time, with_central_pods
from harness.util.quoting import word


@dataclass(frozen=True)
class SetMinReadySeconds(Step):
    """Set ``minReadySeconds``, which delays the rollout's next pod deletion and restarts no pod.

    The guarded procedure uses 30, also after a takeover. With ``seconds`` 0, the step restores the value from before
    the run, which an annotation on the Deployment holds.
    """

    workload: str
    seconds: int
    stored_as = ("SetMinReadySeconds", "workload", "seconds")
    changed = "BRAKES"

    @property
    @override
    def title(self) -> str:
        return f"set minReadySeconds to {self.seconds}" if self.seconds else "restore minReadySeconds"

    def _target(self, view: ClusterView) -> int:
        workload = view.workload(self.workload)
        return self.seconds or (saved_fields.original_min_ready_seconds(workload) if workload is not None else 0)

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        workload, target = view.workload(self.workload), self._target(view)
        current, saved = (workload.min_ready_seconds, dict(workload.saved)) if workload is not None else (0, {})
        # The step that saves the annotation may not have run yet in this view, but the patch must still remove it.
        if target and not self.seconds:
            saved[saved_fields.MIN_READY_SECONDS] = target
        patch = saved_fields.build_patch(saved_fields.MIN_READY_SECONDS, target, current, saved)
        if self.seconds and rollouts.needs_release(workload):  # A shorter delay would let the rollout continue.
            patch["spec"] = {"paused": True, **patch["spec"]}
        return (command_lines.patch_command(view, self.workload, patch),)

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        """Return the shell command that runs this step in an exported plan script.

        The script reads the previous minReadySeconds at run time, because the plan's input may not contain it.
        """
        if self.workload != CENTRAL or self.seconds not in (0, rollout_order.BRAKE):
            return self.commands(now)[0]
        return "override_min_ready" if self.seconds else "restore_min_ready"

    @override
    def done_when(self, view: ClusterView) -> str:
        return f"minReadySeconds of {self.workload} is {self._target(view)}"

    @override
    def touches(self) -> ResourceAccess:
        """Return the resources that the step reads and writes.

        A nonzero value marks the start of the controlled rollout. The step then also declares that it uses the labels
        and the pods, so that it cannot be swapped with the steps that prepare the rollout.
        """
        if not self.seconds:
            return frozenset(), frozenset({"minReadySeconds"})
        return frozenset({"labels"}), frozenset({"minReadySeconds", f"pods {self.workload}"})

    @override
    def undo(self, view: ClusterView) -> str:
        return SetMinReadySeconds(self.workload, 0).commands(view)[0]

    @override
    def satisfied(self, view: ClusterView) -> bool:
        workload = view.workload(self.workload)
        return workload is not None and workload.min_ready_seconds == self._target(view)

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        deadline = rollouts.read_progress_deadline(view.workload(self.workload))
        if self.seconds >= deadline:
            seen = f"minReadySeconds {self.seconds} is not below progressDeadlineSeconds {deadline}"
            raise StepFailed(seen, why="Kubernetes rejects such a value", todo="use a lower value, such as 30")
        executor.patch_rollout(self.workload, min_ready_seconds=self._target(view))


@dataclass(frozen=True)
class PauseRollout(Step):
    """Run ``kubectl rollout pause``, so that template changes create no pods until the rollout is resumed."""

    workload: str
    stored_as = ("PauseRollout", "workload")
    heading = "pause {0.workload}"
    line = "kubectl rollout pause deployment/{0.workload} -n {1.namespace}"
    done = "{0.workload} is paused"
    reads = ("minReadySeconds",)
    writes = ("paused",)
    changed = "BRAKES"

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        return "hold" if self.workload == CENTRAL else ""

    @override
    def done_when(self, view: ClusterView) -> str:
        # A plan that continues or reverses another one starts with a paused rollout.
        if (workload := view.workload(self.workload)) is not None and workload.paused:
            return f"{super().done_when(view)}. If it is already paused, kubectl prints an error that you can ignore"
        return super().done_when(view)

    @override
    def undo(self, view: ClusterView) -> str:
        return command_lines.rollout_command(view, "resume", self.workload)

    @override
    def satisfied(self, view: ClusterView) -> bool:
        workload = view.workload(self.workload)
        return workload is not None and not workload.is_resumed

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.pause(self.workload)

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast, rollout_forecast.update_rollout(forecast, self.workload, paused=True))


def pause_rollout(executor: Executor, view: ClusterView, workload: str = CENTRAL) -> None:
    """Pause a running rollout. If that fails or is interrupted, raise :class:`StepFailed` with the manual command."""
    try:
        executor.pause(workload)
    except (OvnswapError, KeyboardInterrupt) as error:
        seen = error.seen if isinstance(error, OvnswapError) else "interrupted before the API server responded"
        raise StepFailed(
            f"failed to pause the rollout of {workload}: {seen}",
            why="the members will keep restarting without Raft health checks",
            todo=f"pause it immediately: {command_lines.rollout_command(view, 'pause', workload)}",
        ) from None


@dataclass(frozen=True)
class ResumeRollout(Step):
    """Run ``kubectl rollout resume`` once every scheduled pod uses the new template."""

    workload: str
    stored_as = ("ResumeRollout", "workload")
    heading = "resume {0.workload}"
    line = "kubectl rollout resume deployment/{0.workload} -n {1.namespace}"
    done = "{0.workload} is not paused, and no pod restarts"
    reads = ("pods ovn-central",)
    writes = ("paused",)
    changed = "BRAKES-LEFT"
    guards = (resume_updated.before_resuming,)

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        return "resume" if self.workload == CENTRAL else ""

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        workload = view.workload(self.workload)
        if workload is None or not workload.is_held:
            return super().commands(view)
        # kubectl refuses to resume a rollout that is only delayed, and an earlier step may or may not have paused it.
        pause = rollouts.build_pause_patch(workload.saved)
        return (command_lines.patch_command(view, self.workload, pause), *super().commands(view))

    @override
    def satisfied(self, view: ClusterView) -> bool:
        workload = view.workload(self.workload)
        return workload is not None and not workload.paused

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.resume(self.workload)

    @override
    def impact(self, forecast: Forecast) -> Impact:
        # The precondition ensures that no outdated pod is left to restart.
        after = rollout_forecast.update_rollout(forecast, self.workload, paused=False, outdated=frozenset())
        return Impact(forecast, after)


@dataclass(frozen=True)
class KeepPodForLast(Step):
    """Make the rollout delete the pod on ``node`` last.

    On Kubernetes 1.22 and later, set a deletion cost on the pod. On earlier versions, restart the pods that have been
    Ready for longer until this pod has been Ready the longest. They restart one at a time, and all servers must be
    healthy in between. If the version is unknown, do both.

    ``apart`` holds the addresses of the old and the new node if they must not lead one database each (see
    :class:`KeepTogether`). ``restarts`` has no effect. It is stored only because it is part of the digest of saved
    plans.
    """

    node: str
    restarts: bool = True
    apart: tuple[str, ...] = optional_field(())
    stored_as = ("KeepPodForLast", "node", "restarts", "apart")
    deadline: ClassVar[float] = 600.0
    loads = True
    heading = "mark the pod on {0.node} to be deleted last"
    done = "all pods are Ready, and a rollout would delete the ovn-central pod on {0.node} last"
    call = "keep_for_last {0.node}"
    reads = ("labels",)
    writes = ("raft nb", "raft sb", "pods ovn-central")
    changed = "LEAVER-EARLY"
    guards = (others_healthy.before_restarts, disk_space.before_restarts)

    def older(self, view: ClusterView) -> tuple[Pod, ...]:
        """Return the pods that the rollout would delete after the pod on ``node`` without deletion costs.

        The pod that has been Ready the longest comes first. If the times are unknown, return all other Ready pods.
        """
        if (kept_pod := view.central_pod(self.node)) is None or not kept_pod.ready:
            return ()
        since = (
            kept_pod.ready_since if kept_pod.ready_since is not None and view.knows(Fact.READY_SINCE) else float("inf")
        )
        others = [
            other
            for other in view.pods_of(CENTRAL)
            if other.node != self.node and other.ready and not other.terminating
        ]
        # Kubernetes compares whole seconds, but the simulator reports fractions. Also include the pods that became
        # Ready less than a second later, because they may tie with the kept pod.
        older = [other for other in others if other.ready_since is None or round(other.ready_since - since, 3) < 1.0]
        return tuple(sorted(older, key=lambda pod: pod.ready_since or 0.0))

    @override
    def after(self, view: ClusterView) -> ClusterView:
        """Return the view with the deletion cost set, and with the restarted pods Ready in restart order."""
        kept_pod = view.central_pod(self.node)
        cost = rollout_order.DELETE_LAST_COST if kept_pod is None else rollout_order.cost_to_keep(view, kept_pod)
        restarted = [] if rollout_order.has_deletion_cost(view) else [pod.name for pod in self.older(view)]
        pods = list(view.pods_of(CENTRAL))
        for index, pod in enumerate(pods):
            if pod.node == self.node:
                pods[index] = replace(pod, annotations={**pod.annotations, rollout_order.DELETION_COST: str(cost)})
            elif pod.name in restarted:
                pods[index] = replace(pod, ready_since=projected_time(view) + 1.0 + restarted.index(pod.name))
        return with_central_pods(view, pods)

    @override
    def build_commands(self, view: ClusterView) -> tuple[StepCommand, ...]:
        kept_pod = view.central_pod(self.node)
        return command_lines.delete_last_commands(view, kept_pod, self.older(view)) if kept_pod is not None else ()

    @override
    def undo(self, view: ClusterView) -> str:
        if (kept_pod := view.central_pod(self.node)) is None or not rollout_order.may_have_deletion_cost(view):
            return "nothing to undo"
        return f"kubectl annotate pod -n {word(view.namespace)} {word(kept_pod.name)} {rollout_order.DELETION_COST}-"

    @override
    def satisfied(self, view: ClusterView) -> bool:
        if (kept_pod := view.central_pod(self.node)) is None or kept_pod.terminating:
            return True
        has_cost = rollout_order.deletion_cost(kept_pod) >= rollout_order.cost_to_keep(view, kept_pod)
        if rollout_order.has_deletion_cost(view):
            return has_cost
        return kept_pod.ready and (has_cost or not rollout_order.may_have_deletion_cost(view)) and not self.older(view)

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        if (kept_pod := view.central_pod(self.node)) is None:
            return
        if rollout_order.may_have_deletion_cost(view):
            executor.annotate_pod(
                kept_pod.name, rollout_order.DELETION_COST, str(rollout_order.cost_to_keep(view, kept_pod))
            )
        while not rollout_order.has_deletion_cost(view) and (older := self.older(executor.view())):
            restart_member_pod(executor, older[0], self.deadline, self.apart)

    @override
    def impact(self, forecast: Forecast) -> Impact:
        restarts_pods = forecast.rollout is not None and not forecast.rollout.has_deletion_cost
        return Impact(forecast.worst_restart() if restarts_pods else forecast, forecast)


def restart_member_pod(executor: Executor, pod: Pod, deadline: float, isolated_hosts: tuple[str, ...] = ()) -> None:
    """Transfer leadership away from ``pod``, delete it, and wait until all servers are healthy again."""
    transfer_leadership_away(executor, pod.node, isolated_hosts)

    def can_restart() -> bool:
        if health.all_problems(view := executor.view()):
            return False
        require_intact_files(executor, view, pod)
        view = executor.view()  # Checking a large file can take a minute.
        if problem := node_labeled.of_deleted_pod.check(None, view, pod):
            raise problem.to_error(StepFailed)
        return not health.all_problems(view)

    # Check again, because another member may have failed during the leadership transfer.
    await_restart = partial(executor.wait, can_restart, deadline, "all servers to be healthy again")
    await_restart()
    recheck_leaders(executor, lambda _view: pod, await_restart, isolated_hosts)
    executor.delete_pod(pod.name)

    def has_recovered() -> bool:
        view = executor.view()
        if isolated_hosts:
            KeepTogether(*isolated_hosts).while_waiting(executor, view)
        replaced = all(other.name != pod.name for other in view.pods_of(CENTRAL))
        replacement = view.central_pod(pod.node or "")
        return replaced and replacement is not None and replacement.ready and not health.all_problems(view)

    executor.wait(has_recovered, deadline, f"the servers on {pod.node} to be caught-up voters again")
