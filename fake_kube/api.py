"""The controllers' interface to the API server: readable objects and change notifications.

Notifications are synchronous, but controllers act later. A watcher only sets timers and never modifies an object during
the notification.
"""

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from enum import Enum

from fake_kube import api_errors, resources, selectors, templates
from fake_kube._pod_stops import PodStop, StopReason
from fake_kube.objects import (
    HASH_LABEL,
    NEW_POD_STATUS,
    REVISION_LABEL,
    DaemonSet,
    Deployment,
    Node,
    Object,
    Phase,
    Pod,
    ReplicaSet,
    Workload,
    format_timestamp,
    owner_reference,
    pin_to_node,
    pod_status,
    stable_name,
    uid,
)
from fake_kube.profile import KubernetesProfile
from fake_kube.runtime import Choices, Clock, Timer
from fake_kube.store import Store, WatchEvent
from fake_kube.timers import Timers, choose_delay


@dataclass(frozen=True, slots=True)
class Event:
    """One line of the event log. ``at`` is in seconds on the cluster's clock."""

    at: float
    kind: str
    text: str

    def __str__(self) -> str:
        return f"{self.at:9.2f} {self.kind}: {self.text}"


class ChangeType(Enum):
    ADDED = "added"
    BOUND = "bound"
    UPDATED = "updated"
    RELEASED = "released by its owner"
    DELETING = "deleting"
    REMOVED = "removed"


class Watcher:
    """The base class for components that are notified of changes to pods, nodes and workload specs."""

    def pod_changed(self, pod: Pod, change: ChangeType) -> None:
        pass

    def node_changed(self, node: Node, change: ChangeType) -> None:
        pass

    def workload_changed(self, workload: Workload, change: ChangeType) -> None:
        pass


class Api:
    """The state shared by all controllers: the objects, the clock and the source of nondeterministic decisions.

    Controllers write objects to ``store``. The typed objects here are refreshed whenever the store changes.
    """

    def __init__(self, clock: Clock, choices: Choices, kubernetes: KubernetesProfile) -> None:
        self.clock = clock
        self.now = clock.now
        self.choices = choices
        self.kubernetes = kubernetes
        self.namespace = "kube-system"
        self.timers = Timers(clock)
        self.nodes: dict[str, Node] = {}
        self.pods: dict[str, Pod] = {}
        self.deployments: dict[str, Deployment] = {}
        self.replicasets: dict[str, ReplicaSet] = {}
        self.daemonsets: dict[str, DaemonSet] = {}
        self.store = Store(clock.now)
        self.store.watchers.append(self._on_stored)
        self.events: list[Event] = []
        self.pod_stops: list[PodStop] = []
        self._deletion_reasons: dict[str, StopReason] = {}
        self.watchers: list[Watcher] = []
        self._serial = 0
        self._owned: dict[str, dict[str, Pod]] = {}

    # -- time and choices ---------------------------------------------------------------------------------------

    def call_later(self, delay: float, callback: Callable[[], None]) -> Timer:
        return self.timers.later(delay, callback)

    def choose_delay(self, name: str) -> float:
        return choose_delay(self.choices, name)

    def choose_index(self, name: str, n: int) -> int:
        """Return a number in ``range(n)`` for the nondeterministic decision ``name``, such as which node to pick.

        If ``n`` is 1, there is nothing to decide, so return 0 without querying ``choices``.
        """
        return self.choices.choose(f"kube: {name}", n) if n > 1 else 0

    def record_event(self, kind: str, text: str) -> None:
        self.events.append(Event(self.now(), kind, text))

    def record_stop(self, pod: Pod, reason: StopReason) -> None:
        """Record why the pod is deleted or its container restarts. Only scheduled pods of Deployments are recorded."""
        if pod.node is not None and pod.controller in self.deployments:
            self.pod_stops.append(PodStop(self.now(), pod.app, pod.node, reason))

    def next_serial(self) -> int:
        self._serial += 1
        return self._serial

    # -- reading ------------------------------------------------------------------------------------------------

    def object_key(self, item: Object) -> str:
        """Return the key under which a pod, workload or ReplicaSet is indexed here.

        The key is the object's name in Kube-OVN's namespace, and ``NAMESPACE/NAME`` in any other namespace.
        """
        meta = item["metadata"]
        return str(meta["name"]) if meta["namespace"] == self.namespace else f"{meta['namespace']}/{meta['name']}"

    def split_key(self, name: str) -> tuple[str, str]:
        """Split a key from :meth:`object_key` into its namespace and name."""
        namespace, _, name = name.rpartition("/")
        return namespace or self.namespace, name

    def pods_on(self, node: str) -> list[Pod]:
        return [pod for pod in self.pods.values() if pod.node == node]

    def owned_pods(self, owner: str) -> Collection[Pod]:
        """Return the pods owned by the ReplicaSet or DaemonSet ``owner``."""
        return self._owned.get(owner, {}).values()

    def next_availability_time(self, pods: Iterable[Pod], min_ready_seconds: float) -> float | None:
        """Return the seconds until the next of ``pods`` becomes available, which is ``min_ready_seconds`` after Ready.

        Return None if no Ready pod is still waiting to become available.
        """
        since = [pod.ready_since for pod in pods if pod.active and pod.ready and pod.ready_since is not None]
        waits = [ready + min_ready_seconds - self.now() for ready in since]
        return min((wait for wait in waits if wait > 0), default=None)

    # -- pods ---------------------------------------------------------------------------------------------------

    def create_pod(self, owner: ReplicaSet | DaemonSet, target: str | None = None) -> None:
        """Create a pod from the owner's template. For a DaemonSet, ``target`` is the node to run it on."""
        (namespace, prefix), now, template = self.split_key(owner.name), self.now(), owner.template
        name = f"{prefix}-{stable_name(f'{owner.name}/{self.next_serial()}', 5)}"
        label = HASH_LABEL if target is None else REVISION_LABEL
        template_meta, spec = template.item["metadata"], template.item["spec"]
        meta = {
            **template_meta,
            "name": name,
            "generateName": f"{prefix}-",
            "namespace": namespace,
            "uid": uid("Pod", name, now),
            "creationTimestamp": format_timestamp(now),
            "labels": {**(template_meta.get("labels") or {}), label: template.digest},
            "ownerReferences": [owner_reference(owner)],
        }
        spec = spec if target is None else pin_to_node(spec, target)
        self.store.put({"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec, "status": NEW_POD_STATUS})

    def validate_pod(self, old: Object | None, new: Object) -> Object:
        """Validate a Pod written by a client, and return the object to store."""
        if old is None:
            return {**new, "status": NEW_POD_STATUS}
        if _immutable_fields(new["spec"]) != _immutable_fields(old["spec"]):
            cause = "spec: Forbidden: pod updates may not change fields other than `spec.containers[*].image`"
            raise api_errors.invalid(resources.PODS, new["metadata"]["name"], cause)
        if self._is_disowned(self.pods[self.object_key(old)], new):
            return {**new, "metadata": {key: part for key, part in new["metadata"].items() if key != "ownerReferences"}}
        return new

    def _is_disowned(self, pod: Pod, item: Object) -> bool:
        """Return whether the updated pod object ``item`` no longer matches the label selector of the pod's workload."""
        workload = self.deployments.get(pod.controller) or self.daemonsets.get(pod.controller)
        return workload is not None and not selectors.selector_matches(workload.item["spec"]["selector"], item)

    def _on_pod_stored(self, stored: WatchEvent) -> None:
        item, before, name = stored.item, stored.before, self.object_key(stored.item)
        if before is None:
            pod = self.pods[name] = self._read_pod(item, name)
            self._owned.setdefault(pod.owner, {})[name] = pod
            self.record_event("Created", name)
            self.notify_pod_watchers(pod, ChangeType.ADDED)
            if pod.node is not None:
                self.notify_pod_watchers(pod, ChangeType.BOUND)
            return
        pod = self.pods[name]
        if stored.kind == "DELETED":
            del self.pods[name], self._owned[pod.owner][name]
            self.record_event("Gone", name)
            self.notify_pod_watchers(pod, ChangeType.REMOVED)
            return
        pod.read(item)
        if "ownerReferences" not in item["metadata"] and self._is_disowned(pod, item):
            self.notify_pod_watchers(pod, ChangeType.RELEASED)
            self._owned.setdefault("", {})[name] = self._owned[pod.owner].pop(name)
            pod.owner = pod.controller = ""
        if "nodeName" in item["spec"] and "nodeName" not in before["spec"]:
            self.record_event("Scheduled", f"{name} on {pod.node}")
            self.notify_pod_watchers(pod, ChangeType.BOUND)
        if pod.terminating and "deletionTimestamp" not in before["metadata"]:
            self.record_event("Deleting", name)
            self.record_stop(pod, self._deletion_reasons.pop(name, StopReason.REQUEST))
            self.notify_pod_watchers(pod, ChangeType.DELETING)
            if pod.node is None:
                self.remove_pod(pod)

    def _read_pod(self, item: Object, name: str) -> Pod:
        owner = (item["metadata"].get("ownerReferences") or ({"kind": "", "name": ""},))[0]
        owner_key = name[: name.find("/") + 1] + owner["name"]
        if owner["kind"] == "ReplicaSet" and owner_key in self.replicasets:
            return Pod(item, name, self.replicasets[owner_key].template, self.replicasets[owner_key].deployment)
        if owner["kind"] == "DaemonSet" and owner_key in self.daemonsets:
            return Pod(item, name, self.daemonsets[owner_key].template, owner_key)
        return Pod(item, name, templates.parse_template(item), "")

    def write_pod_status(self, pod: Pod) -> None:
        """Write the pod's current status to the store, if the pod still exists."""
        if self.pods.get(pod.name) is pod:
            self.store.put({**pod.item, "status": pod_status(pod)})

    def bind(self, pod: Pod, node: Node) -> None:
        pod.node, pod.address, pod.reason = node.name, node.address, "ContainerCreating"
        spec = {**pod.item["spec"], "nodeName": node.name}
        self.store.put({**pod.item, "spec": spec, "status": pod_status(pod)})

    def set_ready(self, pod: Pod, ready: bool, since: float | None = None) -> None:
        """Set the pod's Ready condition. Pass ``since`` to restore an earlier transition time."""
        if pod.ready == ready:
            return
        pod.ready = ready
        pod.ready_since = self.now() if since is None else since
        self.write_pod_status(pod)
        self.record_event("Ready" if ready else "NotReady", pod.name)
        self.notify_pod_watchers(pod, ChangeType.UPDATED)

    def delete_pod(self, pod: Pod, reason: StopReason = StopReason.REQUEST) -> None:
        """Mark the pod for deletion. It is removed when its kubelet has stopped it, or immediately if unbound."""
        if not pod.terminating:
            self._deletion_reasons[pod.name] = reason
            self.store.delete("Pod", pod.item["metadata"]["namespace"], pod.item["metadata"]["name"])

    def remove_pod(self, pod: Pod) -> None:
        if self.pods.get(pod.name) is pod:
            self.store.delete("Pod", pod.item["metadata"]["namespace"], pod.item["metadata"]["name"], grace=0)

    def fail_pod(self, pod: Pod, reason: str) -> None:
        pod.phase = Phase.FAILED
        pod.pod_reason = reason
        # A Failed pod is never restarted, so it must not keep showing CrashLoopBackOff.
        if pod.reason == "CrashLoopBackOff":
            pod.reason = reason
        self.write_pod_status(pod)
        self.record_event("Failed", f"{pod.name}: {reason or 'deleted'}")
        self.notify_pod_watchers(pod, ChangeType.UPDATED)

    def notify_pod_watchers(self, pod: Pod, change: ChangeType) -> None:
        for watcher in self.watchers:
            watcher.pod_changed(pod, change)

    # -- nodes --------------------------------------------------------------------------------------------------

    def _on_stored(self, stored: WatchEvent) -> None:
        kind = stored.item["kind"]
        if kind == "Pod":
            self._on_pod_stored(stored)
        elif kind == "Node":
            self._on_node_stored(stored)
        elif kind == "Deployment":
            self._on_workload_stored(stored, self.deployments, Deployment)
        elif kind == "DaemonSet":
            self._on_workload_stored(stored, self.daemonsets, DaemonSet)
        elif kind == "ReplicaSet" and stored.kind == "DELETED":
            removed = self.replicasets.pop(self.object_key(stored.item), None)
            if removed is not None and removed.deployment in self.deployments:
                for watcher in self.watchers:
                    watcher.workload_changed(self.deployments[removed.deployment], ChangeType.UPDATED)

    def _on_node_stored(self, stored: WatchEvent) -> None:
        item, before = stored.item, stored.before
        name: str = item["metadata"]["name"]
        # Ignore a Node that a client created, because it has no simulated machine.
        if name not in self.nodes and not item["status"].get("addresses"):
            return
        if before is None:
            node = self.nodes[name] = Node(item)
            self.notify_node_watchers(node, ChangeType.ADDED)
        elif stored.kind == "DELETED":
            node = self.nodes.pop(name)
            self.record_event("NodeDeleted", name)
            self.notify_node_watchers(node, ChangeType.REMOVED)
        else:
            node = self.nodes[name]
            previous = node.labels, node.unschedulable, node.tainted, node.evicting, node.ready
            node.read(item)
            self._record_node_events(node, previous[0], previous[1])
            if previous != (node.labels, node.unschedulable, node.tainted, node.evicting, node.ready):
                self.notify_node_watchers(node, ChangeType.UPDATED)

    def _record_node_events(self, node: Node, labels: dict[str, str], unschedulable: bool) -> None:
        for key in {**labels, **node.labels}:
            value = node.labels.get(key)
            if value != labels.get(key):
                self.record_event(
                    "NodeLabel", f"{node.name} {key}={value}" if value is not None else f"{node.name} {key}-"
                )
        if node.unschedulable != unschedulable:
            self.record_event("Cordon" if node.unschedulable else "Uncordon", node.name)

    def notify_node_watchers(self, node: Node, change: ChangeType) -> None:
        for watcher in self.watchers:
            watcher.node_changed(node, change)

    # -- workloads ----------------------------------------------------------------------------------------------

    def validate_workload_metadata(self, new: Object, others: Iterable[str]) -> Object:
        """Return the metadata of the workload ``new``, with its generation set to 1 if it is being created.

        ``others`` holds the names of the workloads of the other kind. A Deployment and a DaemonSet cannot share a name,
        because this model identifies a pod's controller by name only. Raise :class:`Refusal` in that case.
        """
        meta: Object = new["metadata"]
        if "generation" in meta:
            return meta
        if self.object_key(new) in others:
            raise api_errors.not_allowed(f"using the name {meta['name']} for both a Deployment and a DaemonSet")
        return {**meta, "generation": 1}

    def _on_workload_stored[W: Workload](self, stored: WatchEvent, workloads: dict[str, W], reader: type[W]) -> None:
        item, before, name = stored.item, stored.before, self.object_key(stored.item)
        change = ChangeType.UPDATED
        if before is None:
            workload = workloads[name] = reader(item, name, templates.parse_template(item["spec"]["template"]))
            change = ChangeType.ADDED
        elif stored.kind == "DELETED":
            workload = workloads.pop(name)
            change = ChangeType.REMOVED
        elif item["spec"] is before["spec"]:
            workloads[name].item = item
            return
        else:
            workload, template = workloads[name], item["spec"]["template"]
            parsed = workload.template
            if template is not before["spec"]["template"]:
                parsed = workload.resolve_collision(templates.parse_template(template, workload.first_template))
            workload.read(item, parsed)
            self.record_event("Updated", f"{name} to generation {workload.generation}")
        for watcher in self.watchers:
            watcher.workload_changed(workload, change)


def _immutable_fields(spec: Object) -> Object:
    """Return the immutable part of a pod's spec."""
    mutable = ("activeDeadlineSeconds", "terminationGracePeriodSeconds", "tolerations")
    kept = {key: part for key, part in spec.items() if key not in mutable}
    return kept | {
        key: [{**container, "image": ""} for container in spec.get(key, ())] for key in ("containers", "initContainers")
    }
