"""The state of ovn-central's rollout, the pods that it replaces, and the patches that hold it after its first pod.

The state of the Deployment determines whether a kubectl command restarts or stops members.

A rollout can also replace pods that have the addresses of the current template. Kubernetes compares the Deployment's
template with that of each ReplicaSet. ovnswap reads only the pods, in which admission webhooks can change any field. It
therefore relies on the Deployment's count of updated pods.

A held rollout replaces its first pod and then waits, even if ovnswap never pauses it again.

The patch that resumes the rollout also sets ``minReadySeconds`` to a year. No new pod then counts as available, so
``maxUnavailable`` keeps Kubernetes from deleting another one. The patch that pauses the rollout restores the value.

Only the first pod can be held. The new value also applies to the pods that were replaced earlier, so Kubernetes would
count them as unavailable and delete no pod. A higher ``maxUnavailable`` would make up for them, but another client's
change of the template could then stop several members together. The first pod matters most, because a replacement
kicks the old member only after it.

A held rollout must not be left unattended. Its new pod is unavailable, so a change of the template lets Kubernetes
delete that pod at once, in addition to the pod that a scale-down deletes. A paused rollout ignores the template.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from typing import Any

from harness.cluster import CENTRAL, ClusterView, Pod, Workload, rollout_order, saved_fields, workload_fields
from harness.cluster.addresses import split_list
from harness.cluster.rollout_order import BRAKE, HOLD_SECONDS, is_updated

DEFAULT_PROGRESS_DEADLINE = 600

_is_requested: ContextVar[bool] = ContextVar("is_hold_requested", default=False)


@dataclass(frozen=True, slots=True)
class RolloutState:
    """The predicted state of ovn-central's Deployment at one point in a plan. Hosts are IP addresses.

    Attributes:
        app: The value of the ``app`` label that selects the pods.
        label_key: The key of the label by which the Deployment selects nodes.
        env: The environment of the pod template, as (variable, value) pairs.
        max_unavailable: The number of pods that a rollout replaces concurrently.
        hosts: The (name, address) of each node.
        has_deletion_cost: Whether Kubernetes is known to honor pod deletion costs.
        outdated: The hosts whose pods do not use the current template.
        unlabeled: The hosts whose label the plan has removed.
        scaled_down: The hosts whose pods the plan has deleted by scaling down.
        other_addresses: The address variables in the template's other containers, or None if they are unknown.
    """

    app: str
    label_key: str
    env: frozenset[tuple[str, str]]
    paused: bool
    max_unavailable: int
    hosts: tuple[tuple[str, str], ...]
    has_deletion_cost: bool
    outdated: frozenset[str]
    unlabeled: frozenset[str] = frozenset()
    scaled_down: tuple[str, ...] = ()
    other_addresses: workload_fields.OtherAddresses | None = field(default=None, hash=False)

    @classmethod
    def from_view(cls, view: ClusterView) -> RolloutState | None:
        """Return the current state, or None if ``view`` has no ovn-central Deployment."""
        if (central := view.workload(CENTRAL)) is None:
            return None
        return cls(
            app=central.app,
            label_key=view.label[0],
            env=frozenset(central.env.items()),
            paused=central.paused,
            max_unavailable=max(1, central.max_unavailable),
            hosts=tuple((node.name, node.address) for node in view.nodes),
            has_deletion_cost=rollout_order.has_deletion_cost(view),
            outdated=frozenset(pod.address for pod in rollout_order.outdated_pods(view, central) if pod.address),
            other_addresses=central.other_addresses,
        )

    @property
    def node_ips(self) -> tuple[str, ...]:
        return split_list(dict(self.env).get("NODE_IPS", ""))

    def find_host(self, node: str) -> str | None:
        """Return the address of the node named ``node``, or None if there is no such node."""
        return dict(self.hosts).get(node)

    def with_variable(self, variable: str, value: str, *, all_containers: bool = False) -> RolloutState:
        """Return the state with one variable of the pod template set to ``value``."""
        others = self.other_addresses
        if all_containers:
            others = workload_fields.with_variable(others, variable, value)
        return replace(self, env=frozenset({**dict(self.env), variable: value}.items()), other_addresses=others)


@contextmanager
def request_hold() -> Iterator[None]:
    """Make ``Executor.resume`` hold the rollout in this block.

    This is not an argument of that method, because the executors and wrappers of users do not accept one.
    """
    token = _is_requested.set(True)
    try:
        yield
    finally:
        _is_requested.reset(token)


def is_hold_requested() -> bool:
    """Check whether the caller is in a block of :func:`request_hold`."""
    return _is_requested.get()


def is_delayed(spec: Mapping[str, Any]) -> bool:
    """Check whether a Deployment with ``spec`` is resumed, and only ``minReadySeconds`` delays its rollout."""
    return spec.get(saved_fields.MIN_READY_SECONDS) == HOLD_SECONDS and not spec.get("paused")


def needs_release(workload: Workload | None) -> bool:
    """Check whether ``workload`` still has the fields of a hold, even if an operator has paused it since."""
    return workload is not None and (workload.is_held or workload.min_ready_seconds == HOLD_SECONDS)


def read_progress_deadline(workload: Workload | None) -> int:
    """Return the progress deadline that ``workload`` has without a hold."""
    if workload is None:
        return DEFAULT_PROGRESS_DEADLINE
    current = workload.settings.progress_deadline if workload.settings is not None else None
    return workload.saved.get(saved_fields.PROGRESS_DEADLINE) or current or DEFAULT_PROGRESS_DEADLINE


def build_hold_patch(progress_deadline: int) -> dict[str, Any]:
    """Return the patch that resumes and holds the rollout of a Deployment that has ``progress_deadline``."""
    spec: dict[str, Any] = {"paused": False, saved_fields.MIN_READY_SECONDS: HOLD_SECONDS}
    if progress_deadline > HOLD_SECONDS:
        return {"spec": spec}
    spec[saved_fields.PROGRESS_DEADLINE] = saved_fields.HOLD_PROGRESS_DEADLINE
    annotation = saved_fields.ANNOTATIONS_BY_FIELD[saved_fields.PROGRESS_DEADLINE]
    return {"metadata": {"annotations": {annotation: str(progress_deadline)}}, "spec": spec}


def build_pause_patch(saved: Mapping[str, int]) -> dict[str, Any]:
    """Return the patch that pauses a delayed rollout. ``saved`` has the Deployment's saved values."""
    seconds = saved.get(saved_fields.TEMPORARY_MIN_READY_SECONDS, BRAKE)
    patch = saved_fields.build_patch(saved_fields.MIN_READY_SECONDS, seconds, HOLD_SECONDS, saved)
    return {**patch, "spec": {"paused": True, **patch["spec"]}}


def mark_pods_behind(
    pods: Sequence[Pod], central: Workload, find_differences: Callable[[Pod], Collection[str]] = lambda _pod: ()
) -> Sequence[Pod]:
    """Return ``pods``, with :attr:`Pod.behind` set for the outdated pods of ``central``.

    ``find_differences`` returns the fields of the template that differ in a pod, if the input has both in full.
    """
    active = [pod for pod in pods if pod.app == central.app and pod.active]
    if central.updated >= len(active):
        return pods
    behind = _find_changed(active, central, find_differences)
    behind |= _find_uncounted([pod for pod in active if pod.name not in behind], central)
    return [replace(pod, behind=True) if pod.name in behind else pod for pod in pods]


def _find_changed(pods: list[Pod], central: Workload, find_differences: Callable[[Pod], Collection[str]]) -> set[str]:
    """Return the names of the pods that differ from the template in more fields than an updated pod does."""
    differences = {pod.name: set(find_differences(pod)) for pod in pods}
    changed_by_webhooks: set[str] = set()
    if central.updated:
        candidates = (differences[pod.name] for pod in pods if is_updated(pod, central))
        changed_by_webhooks = min(candidates, key=len, default=set())
    return {name for name, fields in differences.items() if fields - changed_by_webhooks}


def _find_uncounted(pods: list[Pod], central: Workload) -> set[str]:
    """Return the names of the pods that appear to be updated, but that the Deployment does not count as updated.

    This finds a field that was removed from the template, or that a cluster file does not contain.
    """
    candidates = [pod for pod in pods if pod.other_addresses is not None and is_updated(pod, central)]
    # The status may not include a new pod yet, but it includes every pod that is old enough to be Ready.
    if not central.is_status_current or sum(pod.ready for pod in candidates) <= central.updated:
        return set()
    if not central.updated:
        return {pod.name for pod in candidates}
    hashes = [pod.template for pod in candidates]
    # The current ReplicaSet has the counted number of pods. Among several such sets, it has the youngest pod.
    current = max(candidates, key=lambda pod: (hashes.count(pod.template) == central.updated, _find_start(pod)))
    return {pod.name for pod in candidates if pod.template != current.template}


def _find_start(pod: Pod) -> float:
    """Return the creation time of ``pod``. A cluster file only shows when it became Ready."""
    return next((time for time in (pod.created, pod.ready_since) if time is not None), float("inf"))
