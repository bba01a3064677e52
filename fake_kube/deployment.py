"""The Deployment and ReplicaSet controllers: rolling updates, scaling, pausing and scale-down order.

Sources: pkg/controller/deployment and pkg/controller/replicaset in Kubernetes.
"""

import math
from functools import partial

from fake_kube import templates
from fake_kube._pod_stops import StopReason
from fake_kube.api import Api, ChangeType, Watcher
from fake_kube.objects import (
    DELETION_COST,
    Deployment,
    Object,
    Phase,
    Pod,
    ReplicaSet,
    Workload,
    WorkloadStatus,
    format_timestamp,
)
from fake_kube.runtime import Timer
from fake_kube.timers import WorkQueue


class ReplicaSetController(Watcher):
    """The controller that maintains each ReplicaSet's pod count, even while its Deployment is paused."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self._queue = WorkQueue(api.clock, api.timers, self._sync)

    def enqueue(self, name: str) -> None:
        """Queue a sync for the ReplicaSet ``name``."""
        self._queue.add(name, self._api.choose_delay("replicaset sees change"))

    def pod_changed(self, pod: Pod, change: ChangeType) -> None:
        is_inactive = (
            change in (ChangeType.RELEASED, ChangeType.DELETING, ChangeType.REMOVED) or pod.phase is Phase.FAILED
        )
        if is_inactive and pod.owner in self._api.replicasets:
            self.enqueue(pod.owner)

    def _sync(self, name: str) -> None:
        replicaset = self._api.replicasets.get(name)
        if replicaset is None:
            return
        pods = [pod for pod in self._api.owned_pods(name) if pod.active]
        for _ in range(replicaset.replicas - len(pods)):
            self._api.create_pod(replicaset)
        for _ in range(len(pods) - replicaset.replicas):
            victim = self._choose_pod_to_delete(replicaset, pods)
            pods.remove(victim)
            self._api.delete_pod(victim, StopReason.ROLLOUT if replicaset.is_rolled else StopReason.SCALE_DOWN)

    def _choose_pod_to_delete(self, replicaset: ReplicaSet, pods: list[Pod]) -> Pod:
        """Return the pod that a scale-down deletes first.

        Ties are broken nondeterministically. By default, the pod that became Ready last is chosen.
        """
        if len(pods) == 1:
            return pods[0]
        related = [
            pod.node for pod in self._api.pods.values() if pod.controller == replicaset.deployment and pod.active
        ]
        ranks = [(self._deletion_sort_key(pod, related.count(pod.node)), pod) for pod in pods]
        best = min(rank for rank, _ in ranks)
        tied = [pod for rank, pod in ranks if rank == best]
        tied.sort(key=lambda pod: -(pod.ready_since or 0.0))
        return tied[self._api.choose_index("replicaset breaks tie", len(tied))]

    def _deletion_sort_key(self, pod: Pod, neighbours: int) -> tuple[float, ...]:
        """Return the pod's sort key for scale-down. The pod with the smallest key is deleted first.

        ``neighbours`` is the number of the Deployment's active pods on the same node.
        """
        kubernetes = self._api.kubernetes
        cost = deletion_cost(pod) if kubernetes.pod_deletion_cost else 0
        head = (
            float(pod.node is not None),
            float(pod.phase is not Phase.PENDING),
            float(pod.ready),
            float(cost),
            float(-neighbours if pod.node is not None else 0),
        )
        if kubernetes.logarithmic_rank:
            if pod.ready:
                return (*head, age_bucket(self._api.now(), pod.ready_since), 0.0, 0.0)
            return (*head, 0.0, float(-pod.restarts), age_bucket(self._api.now(), pod.created))
        ready = math.floor(pod.ready_since or 0.0) if pod.ready else 0
        return (*head, float(-ready), float(-pod.restarts), float(-math.floor(pod.created)))


def deletion_cost(pod: Pod) -> int:
    """Return the pod's deletion cost, or 0 if the annotation is missing or is not an integer."""
    try:
        return int(pod.annotations.get(DELETION_COST, "0"))
    except ValueError:
        return 0


def age_bucket(now: float, then: float | None) -> float:
    """Return the age class that Kubernetes uses to order pods for scale-down. Younger classes are deleted first.

    The class is the base-2 logarithm of the time since ``then`` in nanoseconds, rounded down. ``then`` is first
    truncated to whole seconds, like an API timestamp.
    """
    age = round((now - math.floor(then or 0.0)) * 1e9)
    return float(age.bit_length() - 1) if age > 0 else -1.0


RESYNC_DELAY = 0.04
REVISION_ANNOTATION = "deployment.kubernetes.io/revision"


class DeploymentController(Watcher):
    def __init__(self, api: Api, replicasets: ReplicaSetController) -> None:
        self._api = api
        self._replicasets = replicasets
        self._queue = WorkQueue(api.clock, api.timers, self._sync)
        self._wakes: dict[str, Timer] = {}

    def validate(self, old: Object | None, new: Object) -> Object:
        """Validate a Deployment written by a client and apply the API server's defaults."""
        defaults = {"replicas": 1, "progressDeadlineSeconds": 600, "revisionHistoryLimit": 10}
        spec = templates.validate_workload_spec(
            old, defaults | new["spec"], "strategy", {"maxSurge": "25%", "maxUnavailable": "25%"}
        )
        return {
            "status": {},
            **new,
            "metadata": self._api.validate_workload_metadata(new, self._api.daemonsets),
            "spec": spec,
        }

    def workload_changed(self, workload: Workload, change: ChangeType) -> None:
        if isinstance(workload, Deployment) and change is ChangeType.REMOVED:
            is_orphaning = "orphan" in workload.item["metadata"].get("finalizers", ())
            for replicaset in () if is_orphaning else self._owned_replicasets(workload):
                del self._api.replicasets[replicaset.name]
                for pod in [*self._api.owned_pods(replicaset.name)]:
                    self._api.delete_pod(pod)
        elif isinstance(workload, Deployment):
            if change is ChangeType.ADDED:
                workload.last_progress_at = self._api.now()
            self._queue.add(workload.name, self._api.choose_delay("deployment sees spec"))

    def pod_changed(self, pod: Pod, change: ChangeType) -> None:
        if pod.controller in self._api.deployments:
            self._enqueue(pod.controller)

    def _enqueue(self, name: str) -> None:
        self._queue.add(name, self._api.choose_delay("deployment sees pods"))

    # -- reconciliation -----------------------------------------------------------------------------------------

    def _sync(self, name: str) -> None:
        deployment = self._api.deployments.get(name)
        if deployment is None or "deletionTimestamp" in deployment.item["metadata"]:
            return
        if deployment.was_paused and not deployment.paused:
            deployment.last_progress_at = self._api.now()
        deployment.was_paused = deployment.paused
        is_scaling = any(
            rs.desired != deployment.replicas for rs in self._owned_replicasets(deployment) if rs.replicas > 0
        )
        if deployment.paused or is_scaling:
            sizes = [rs.replicas for rs in self._owned_replicasets(deployment)]
            self._scale(deployment)
            if not deployment.paused and sizes == [rs.replicas for rs in self._owned_replicasets(deployment)]:
                self._enqueue(name)  # Updating only the ReplicaSets' annotations also triggers another sync.
        elif deployment.strategy == "Recreate":
            # Create new pods only after all old pods are gone or Failed.
            new = self.new_replicaset(deployment)
            old = [rs for rs in self._owned_replicasets(deployment) if rs is not new]
            for rs in old:
                deployment.complete &= not self._resize(deployment, rs, 0, is_rollout=True)
            if all(pod.phase is Phase.FAILED for rs in old for pod in self._api.owned_pods(rs.name)):
                self._sync_rolling_update(deployment)
        else:
            self._sync_rolling_update(deployment)
        # The ReplicaSet recounts its available pods with a new minReadySeconds, which triggers another sync.
        current = self.new_replicaset(deployment)
        if current is not None and current.min_ready_seconds != deployment.min_ready_seconds:
            current.min_ready_seconds = deployment.min_ready_seconds
            self._enqueue(name)
        deployment.observed_generation = deployment.generation
        self._update_status(deployment)
        self._wake_when_available(deployment)

    def _sync_rolling_update(self, deployment: Deployment) -> None:
        new = self.new_replicaset(deployment) or self._create_replicaset(deployment)
        others = [rs.revision for rs in self._owned_replicasets(deployment) if rs is not new]
        highest = max(others, default=0)
        if new.revision <= highest:
            new.revision = highest + 1
            deployment.complete = False
            deployment.last_progress_at = self._api.now()
        size = (
            deployment.replicas
            if new.replicas > deployment.replicas
            else self._allowed_new_size(deployment, new.replicas)
        )
        if not self._resize(deployment, new, size):
            self._scale_down_old_replicasets(deployment, new)

    def _allowed_new_size(self, deployment: Deployment, size: int) -> int:
        total = sum(rs.replicas for rs in self._owned_replicasets(deployment))
        room = deployment.replicas + deployment.max_surge - total
        return size + max(0, min(room, deployment.replicas - size))

    def _scale_down_old_replicasets(self, deployment: Deployment, new: ReplicaSet) -> None:
        """Scale down old ReplicaSets as far as maxUnavailable allows, starting with unavailable pods."""
        old = [rs for rs in self._owned_replicasets(deployment) if rs is not new and rs.replicas > 0]
        if not old:
            return
        min_available = deployment.replicas - deployment.max_unavailable
        old_surplus = sum(rs.replicas for rs in old) - min_available
        if old_surplus + self._count_available_pods(new) <= 0:
            return  # Not even a stale count allows a deletion.
        new_available = self._read_available_pods(deployment, new)
        max_scale_down = old_surplus + new_available
        if max_scale_down <= 0:
            return
        for rs in old:
            unavailable = rs.replicas - self._count_available_pods(rs)
            scale_down = min(max_scale_down, unavailable)
            if scale_down > 0:
                max_scale_down -= scale_down
                self._resize(deployment, rs, rs.replicas - scale_down, is_rollout=True)
        spare = new_available + sum(self._count_available_pods(rs) for rs in old) - min_available
        for rs in old:
            scale_down = min(rs.replicas, max(0, spare))
            if scale_down > 0:
                spare -= scale_down
                self._resize(deployment, rs, rs.replicas - scale_down, is_rollout=True)

    def _read_available_pods(self, deployment: Deployment, new: ReplicaSet) -> int:
        """Return the number of available pods that this sync reads from the status of the ``new`` ReplicaSet.

        Kubernetes writes a raised minReadySeconds to the ReplicaSet before it scales down. The ReplicaSet's recount
        then races with the sync, and usually wins. The race is a choice only if it changes the number, because every
        choice shifts the later ones of a saved schedule.
        """
        now, stale = self._api.now(), self._count_available_pods(new)
        pods = self._api.owned_pods(new.name)
        recounted = sum(pod.active and pod.is_available(now, deployment.min_ready_seconds) for pod in pods)
        if recounted >= stale:
            return stale  # The next sync uses a lowered value.
        outcomes = (recounted, recounted, stale)
        return outcomes[self._api.choose_index("deployment races with recount", len(outcomes))]

    # -- scaling, also while paused -----------------------------------------------------------------------------

    def _scale(self, deployment: Deployment) -> None:
        new = self.new_replicaset(deployment)
        owned = self._owned_replicasets(deployment)
        active = [rs for rs in owned if rs.replicas > 0]
        if len(active) <= 1:
            only = active[0] if active else new or (owned[-1] if owned else None)
            if only is not None:
                self._resize(deployment, only, deployment.replicas)
                only.desired = deployment.replicas
            return
        if new is not None and new.replicas == new.desired == deployment.replicas == self._count_available_pods(new):
            for rs in active:
                if rs is not new:
                    self._resize(deployment, rs, 0)
            return
        # Distribute the change in replicas proportionally, starting with the largest ReplicaSet. Among those of equal
        # size, a scale-up starts with the newest and a scale-down with the oldest.
        allowed = deployment.replicas + deployment.max_surge if deployment.replicas > 0 else 0
        change = allowed - sum(rs.replicas for rs in active)
        newer_first = -1 if change > 0 else 1
        active.sort(key=lambda rs: (-rs.replicas, newer_first * rs.created, newer_first * rs.serial))
        sizes = [rs.replicas for rs in active]
        given = 0
        for index, rs in enumerate(active):
            share = _proportional_replica_change(deployment, rs, change, given)
            sizes[index] += share
            given += share
        sizes[0] = max(0, sizes[0] + change - given)
        for rs, size in zip(active, sizes, strict=True):
            self._resize(deployment, rs, size)
            rs.desired, rs.maximum = deployment.replicas, deployment.replicas + deployment.max_surge

    # -- ReplicaSets --------------------------------------------------------------------------------------------

    def _owned_replicasets(self, deployment: Deployment) -> list[ReplicaSet]:
        """Return the Deployment's ReplicaSets, oldest first."""
        return [rs for rs in self._api.replicasets.values() if rs.deployment == deployment.name]

    def new_replicaset(self, deployment: Deployment) -> ReplicaSet | None:
        """Return the ReplicaSet that has the Deployment's current pod template, or None if there is none yet.

        After a template change is reverted, this is an older ReplicaSet that is used again.
        """
        return next(
            (rs for rs in self._owned_replicasets(deployment) if rs.template_hash == deployment.template_hash), None
        )

    def _create_replicaset(self, deployment: Deployment) -> ReplicaSet:
        now = self._api.now()
        name = f"{deployment.name}-{deployment.template_hash}"
        new = ReplicaSet(name, deployment.name, deployment.template, 0, now, 0, self._api.next_serial())
        size = self._allowed_new_size(deployment, 0)
        self._api.replicasets[name] = new
        new.min_ready_seconds = deployment.min_ready_seconds
        new.desired, new.maximum = deployment.replicas, deployment.replicas + deployment.max_surge
        self._resize(deployment, new, size)
        return new

    def _resize(self, deployment: Deployment, rs: ReplicaSet, size: int, *, is_rollout: bool = False) -> bool:
        if rs.replicas == size:
            return False
        direction = "up" if size > rs.replicas else "down"
        rs.replicas, rs.is_rolled = size, is_rollout
        rs.desired, rs.maximum = deployment.replicas, deployment.replicas + deployment.max_surge
        self._api.record_event("ScalingReplicaSet", f"Scaled {direction} replica set {rs.name} to {size}")
        self._replicasets.enqueue(rs.name)
        self._enqueue(deployment.name)
        return True

    # -- status -------------------------------------------------------------------------------------------------

    def _count_available_pods(self, rs: ReplicaSet) -> int:
        now = self._api.now()
        pods = self._api.owned_pods(rs.name)
        return sum(pod.active and pod.is_available(now, rs.min_ready_seconds) for pod in pods)

    def _update_status(self, deployment: Deployment) -> None:
        now = self._api.now()
        new = self.new_replicaset(deployment)
        owners = {rs.name: rs for rs in self._owned_replicasets(deployment)}
        pods = [pod for pod in self._api.pods.values() if pod.active and pod.owner in owners]
        status = WorkloadStatus(
            desired=deployment.replicas,
            current=len(pods),
            updated=sum(new is not None and pod.owner == new.name for pod in pods),
            ready=sum(pod.ready for pod in pods),
            available=sum(pod.is_available(now, owners[pod.owner].min_ready_seconds) for pod in pods),
        )
        before, deployment.status = deployment.status, status
        old_before, old_after = before.current - before.updated, status.current - status.updated
        if (
            status.updated > before.updated
            or status.ready > before.ready
            or status.available > before.available
            or old_after < old_before
        ):
            deployment.last_progress_at = now
        if status.updated == status.current == status.available == deployment.replicas:
            deployment.complete = True
        self._write_status(deployment, new)

    def _write_status(self, deployment: Deployment, new: ReplicaSet | None) -> None:
        """Write the status and revision to the Deployment object if they have changed."""
        item, counts = deployment.item, deployment.status
        requested = sum(rs.replicas for rs in self._owned_replicasets(deployment))
        numbers = {
            "replicas": counts.current,
            "updatedReplicas": counts.updated,
            "readyReplicas": counts.ready,
            "availableReplicas": counts.available,
            "unavailableReplicas": max(0, requested - counts.available),
        }
        status: Object = {name: number for name, number in numbers.items() if number}
        status |= {
            "conditions": self._build_conditions(deployment, new),
            "observedGeneration": deployment.observed_generation,
        }
        annotations = item["metadata"].get("annotations") or {}
        revision = {REVISION_ANNOTATION: str(new.revision)} if new is not None else {}
        if status != item["status"] or not revision.items() <= annotations.items():
            meta = {**item["metadata"], "annotations": annotations | revision}
            self._api.store.put({**item, "metadata": meta, "status": status})

    def _build_conditions(self, deployment: Deployment, new: ReplicaSet | None) -> list[Object]:
        before, now = deployment.item["status"], format_timestamp(self._api.now())
        enough = deployment.status.available >= deployment.replicas - deployment.max_unavailable
        reason = "MinimumReplicasAvailable" if enough else "MinimumReplicasUnavailable"
        text = f"Deployment {'has' if enough else 'does not have'} minimum availability."
        available = templates.build_condition(before, "Available", str(enough), now, reason, text)
        subject = f'{type(new or deployment).__name__} "{self._api.split_key((new or deployment).name)[1]}"'
        if deployment.paused:
            progress = "Unknown", "DeploymentPaused", "Deployment is paused"
        elif deployment.complete:
            progress = "True", "NewReplicaSetAvailable", f"{subject} has successfully progressed."
        elif self._seconds_to_deadline(deployment) < 0:
            progress = "False", "ProgressDeadlineExceeded", f"{subject} has timed out progressing."
        else:
            progress = "True", "ReplicaSetUpdated", f"{subject} is progressing."
        progressing = templates.build_condition(before, "Progressing", progress[0], now, *progress[1:])
        available["lastUpdateTime"] = available["lastTransitionTime"]
        return [available, progressing | {"lastUpdateTime": format_timestamp(deployment.last_progress_at)}]

    def _seconds_to_deadline(self, deployment: Deployment) -> float:
        """Return the seconds until the rollout exceeds its progress deadline."""
        return deployment.last_progress_at + deployment.progress_deadline - self._api.now()

    def _wake_when_available(self, deployment: Deployment) -> None:
        """Schedule a sync for when the next Ready pod becomes available, or else for the progress deadline."""
        pending = self._wakes.pop(deployment.name, None)
        if pending is not None:
            pending.cancel()
        waits = [
            self._api.next_availability_time(self._api.owned_pods(rs.name), rs.min_ready_seconds)
            for rs in self._owned_replicasets(deployment)
        ]
        wait = min((seconds for seconds in waits if seconds is not None), default=None)
        if (
            wait is None
            and not deployment.paused
            and not deployment.complete
            and self._seconds_to_deadline(deployment) > 0
        ):
            wait = self._seconds_to_deadline(deployment)
        if wait is not None:
            enqueue = partial(self._enqueue, deployment.name)
            self._wakes[deployment.name] = self._api.call_later(wait + RESYNC_DELAY, enqueue)


def _proportional_replica_change(deployment: Deployment, rs: ReplicaSet, change: int, already_added: int) -> int:
    """Return how many replicas to add to ``rs`` when a Deployment with several ReplicaSets is scaled by ``change``.

    The share is proportional to the size of ``rs``. ``already_added`` is the part of ``change`` that other ReplicaSets
    got.
    """
    if rs.replicas == 0 or change == already_added:
        return 0
    if deployment.replicas == 0:
        share = -rs.replicas
    else:
        before = rs.maximum or deployment.status.current or 1
        size = rs.replicas * (deployment.replicas + deployment.max_surge) / before
        share = int(size + 0.5) - rs.replicas
    remaining = change - already_added
    return min(share, remaining) if change > 0 else max(share, remaining)
