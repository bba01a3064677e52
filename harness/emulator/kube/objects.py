"""The client view of the API server's objects, including wall-clock timestamps and objects derived on demand."""

import asyncio
from collections.abc import Callable, Collection, Iterable
from functools import partial
from typing import Any

from fake_kube import api_errors, budgets, resources, templates
from fake_kube.api_errors import Refusal
from fake_kube.objects import Object, format_timestamp, parse_timestamp, uid
from fake_kube.resources import Resource
from fake_kube.store import ObjectKey, WatchEvent, key_of
from harness.emulator.clock import LabClock
from harness.emulator.kube import schemas, services
from harness.emulator.kube.derived_objects import DerivedObjects, Events
from harness.emulator.protocols import LabCluster
from harness.emulator.workloads import describe_unknown_command
from harness.shell.errors import SkippedWorkload, UnsupportedRequest

_TIMESTAMP_FIELDS = (
    *("creationTimestamp", "deletionTimestamp", "finishedAt", "firstTimestamp", "lastHeartbeatTime", "lastTimestamp"),
    *("completionTime", "lastTransitionTime", "lastUpdateTime", "startTime", "startedAt", "time"),
)
_KINDS_WITH_HISTORY = (resources.REPLICASETS, resources.CONTROLLER_REVISIONS)
"""Resources that store earlier pod templates. They are regenerated after every change, so no revision is missed."""
_MICROSECOND_TIMESTAMP_LENGTH = len("2026-01-01T00:00:00.000000Z")
"""The length of a timestamp in simulated time, which has microseconds.

Clients write timestamps in whole seconds. Those are already in wall-clock time and must not be converted.
"""


class LabObjects:
    """The object store as clients see it, with change notification for watches.

    The ``changed`` event is set and replaced whenever the store changes. ``watched`` holds the resource of each open
    watch, and ``watched_changes`` counts the changes to those resources. Watches receive no events while
    ``watches_delayed`` is set.
    """

    def __init__(self, cluster: LabCluster, times: LabClock, authority: str = "") -> None:
        """Populate the store. ``authority`` is the CA certificate with which pods verify the API server."""
        self.clock = times
        self.release = cluster.spec.versions.kubernetes
        self.watched: list[Resource] = []
        self.changed = asyncio.Event()
        self.watches_delayed = False
        self.watched_changes = 0
        self.report_unsupported: Callable[[UnsupportedRequest], None] = lambda _request: None
        """The callback for a workload that a client has written, but whose effect the lab does not simulate."""
        self._store = cluster.kube.store
        self._kube = cluster.kube
        self._not_found: dict[ObjectKey, str] = {}
        """The error message for each object that was not found, or "" if the object existed earlier."""
        for resource in schemas.served_resources(self.release):
            if resource.kind not in self._store.resources:
                self._store.add(resource)
        healthy = {"conditions": [{"type": "Healthy", "status": "True", "message": "ok"}]}
        components: list[Object] = [
            {"apiVersion": "v1", "kind": "ComponentStatus", "metadata": {"name": name}, **healthy}
            for name in ("controller-manager", "etcd-0", "scheduler")
        ]
        roles = schemas.load_schemas(self.release)["objects"].values()
        for item in (*roles, *components, *services.initial_services(cluster.kube)):
            meta = {"uid": uid(*key_of(item)), "creationTimestamp": format_timestamp(0.0)}
            self._store.put({**item, "metadata": item["metadata"] | meta})
        self._notified_version = self._store.version
        self._client_view_cache: dict[ObjectKey, tuple[Object, Object]] = {}
        derived = DerivedObjects(cluster.kube, times)
        self._generators: dict[Resource, Callable[[], Iterable[Object]]] = {
            resources.REPLICASETS: derived.replicasets,
            resources.CONTROLLER_REVISIONS: derived.controller_revisions,
            resources.ENDPOINT_SLICES: partial(services.endpoint_slices, cluster.kube),
            resources.ENDPOINTS: partial(services.endpoints, cluster.kube),
            self._store.resources["ServiceAccount"]: partial(derived.per_namespace, "ServiceAccount", "default"),
            self._store.resources["ConfigMap"]: partial(
                derived.per_namespace, "ConfigMap", "kube-root-ca.crt", data={"ca.crt": authority}
            ),
            resources.LEASES: derived.leases,
            resources.EVENTS: Events(cluster.kube).objects,
        }
        self._generated: dict[Resource, dict[ObjectKey, Object]] = {resource: {} for resource in self._generators}
        self._protected_namespaces = [key_of(item) for item in self._store.list(resources.NAMESPACES.kind)]
        """The initial namespaces, which cannot be deleted."""
        times.tick_callbacks.append(lambda: self.refresh(self.watched) if self.watched else None)
        self.refresh(_KINDS_WITH_HISTORY)

    @property
    def version(self) -> int:
        return self._store.version

    @property
    def resources(self) -> Collection[Resource]:
        """All resources that are currently served, including custom resources."""
        definitions = self._store.list(resources.CUSTOM_RESOURCE_DEFINITIONS.kind)
        versions = [(definition, version) for definition in definitions for version in definition["spec"]["versions"]]
        others = [
            resources.resource_from_crd(definition, version)
            for definition, version in versions
            if version["served"] > version["storage"]
        ]
        return [*self._store.resources.values(), resources.EVENTS_V1, *others]

    # -- reads --------------------------------------------------------------------------------------------------------

    def refresh(self, only: Collection[Resource] = ()) -> None:
        """Regenerate the derived objects, such as ReplicaSets and Events, and notify watches of changes.

        If ``only`` is not empty, regenerate only the objects of those resources.
        """
        for resource, make in self._generators.items():
            if only and all(selected.kind != resource.kind for selected in only):
                continue
            # Store only the generated objects that changed since the last refresh. Storing all of them would overwrite
            # what clients have written to these objects.
            previous, current = self._generated[resource], {key_of(item): item for item in make()}
            self._generated[resource] = current
            for key, item in current.items():
                if previous.get(key) != item and self._store.find("Namespace", "", key[1]) is not None:
                    self._store.put(item)
            for key in previous:
                if key not in current and (gone := self._store.find(*key)) is not None:
                    self._store.remove(gone)
        for budget in self._store.list(resources.POD_DISRUPTION_BUDGETS.kind):
            seen = {"observedGeneration": budget["metadata"]["generation"]}
            before, status = budget.get("status", {}), budgets.budget_status(self._kube, budget) | seen
            if not status.items() <= before.items():
                is_free = status["disruptionsAllowed"] > 0
                fields = (
                    str(is_free),
                    format_timestamp(self._kube.now()),
                    "SufficientPods" if is_free else "InsufficientPods",
                    "",
                )
                conditions = [templates.build_condition(before, "DisruptionAllowed", *fields) | seen]
                self._store.put({**budget, "status": {**status, "conditions": conditions}})
        if self.version != self._notified_version:
            kinds = [resource.kind for resource in self.watched]
            self.watched_changes += sum(
                change.item["kind"] in kinds for change in self.changes_since(self._notified_version)
            )
            self._notified_version = self.version
            self._notify_watches()

    def _notify_watches(self) -> None:
        """Wake all tasks that are waiting for changes."""
        self.changed.set()
        # Replace the event instead of clearing it, so that a task that is about to wait on the old one still wakes up.
        self.changed = asyncio.Event()

    def delay_watches(self, seconds: float) -> None:
        """Delay all watch events for ``seconds``, like an API server whose watch cache lags behind etcd."""
        self.watches_delayed = True
        self._kube.clock.call_later(seconds, self._catch_up)

    def _catch_up(self) -> None:
        self.watches_delayed = False
        self.watched_changes += 1
        self._notify_watches()

    def to_client_view(self, item: Object) -> Object:
        """Return a stored object with its timestamps converted to wall-clock time."""
        key = key_of(item)
        cached = self._client_view_cache.get(key)
        if cached is None or cached[0] is not item:
            cached = self._client_view_cache[key] = item, self._convert_timestamps("", item)
        return cached[1]

    def _convert_timestamps(self, name: str, part: Any) -> Any:
        if isinstance(part, dict):
            return {
                name: self._convert_timestamps(name, value)
                if name in _TIMESTAMP_FIELDS or isinstance(value, (dict, list))
                else value
                for name, value in part.items()
            }
        if isinstance(part, list):
            return [self._convert_timestamps("", element) for element in part]
        if name in _TIMESTAMP_FIELDS and isinstance(part, str) and len(part) == _MICROSECOND_TIMESTAMP_LENGTH:
            return self.clock.stamp(parse_timestamp(part))
        return part

    def list_objects(self, resource: Resource, namespace: str, version: int = 0) -> list[Object]:
        """List objects, sorted by namespace and name.

        An empty ``namespace`` selects all namespaces. A nonzero ``version`` selects the state at that resource version.
        """
        if 0 < version < self.version:
            return [
                self.to_client_view(item)
                for key, item in sorted(self.objects_at(resource, version).items())
                if namespace in ("", key[1])
            ]
        return [*map(self.to_client_view, sorted(self._store.list(resource.kind, namespace), key=key_of))]

    def changes_since(self, version: int) -> list[WatchEvent]:
        """Return the changes after ``version``. Raise :class:`Refusal` (410) if that version has expired."""
        log = self._store.log
        if len(log) == log.maxlen and version < log[0].version - 1:
            raise Refusal(410, "Expired", f"too old resource version: {version} ({log[0].version})")
        return self._store.events_since(version)

    def objects_at(self, resource: Resource, version: int) -> dict[ObjectKey, Object]:
        """Return the objects as of a resource version that has not expired."""
        items = {key_of(item): item for item in self._store.list(resource.kind)}
        for change in reversed([entry for entry in self.changes_since(version) if entry.item["kind"] == resource.kind]):
            if change.before is None:
                items.pop(key_of(change.item), None)
            else:
                items[key_of(change.item)] = change.before
        return items

    def get(self, resource: Resource, namespace: str, name: str) -> Object:
        """Return an object. Raise :class:`Refusal` (404) if it is not found."""
        try:
            return self.to_client_view(self._store.get(resource.kind, namespace, name))
        except Refusal as refusal:
            key = resource.kind, namespace, name
            if key not in self._not_found:
                self._not_found[key] = "" if self._has_existed(key) else refusal.status["message"]
            raise

    def list_unknown_objects(self) -> tuple[str, ...]:
        """Return the error message for each object that a client has requested, but that the lab has never had."""
        return tuple(message for key, message in self._not_found.items() if message and not self._has_existed(key))

    def _has_existed(self, key: ObjectKey) -> bool:
        return any(key_of(change.item) == key for change in self._store.log)

    def find_crd_version(self, resource: Resource) -> Object | None:
        """Return the CustomResourceDefinition's version entry for ``resource``, or None for a built-in resource."""
        definition = self._store.find(resources.CUSTOM_RESOURCE_DEFINITIONS.kind, "", resource.full_name)
        return definition and next(
            version for version in definition["spec"]["versions"] if version["name"] == resource.version
        )

    # -- writes -------------------------------------------------------------------------------------------------------
    # Each method notifies watches, and raises Refusal on failure. ``namespace`` is "" for cluster-scoped objects.
    # ``how`` holds the options of :class:`fake_kube.store.Store`.

    def create(self, resource: Resource, namespace: str, item: Object, manager: str = "", **how: Any) -> Object:
        item = services.allocate_addresses(self._kube, item, {}) if resource is resources.SERVICES else item
        stored = self._store.create(resource.kind, namespace, item, manager=manager, **how)
        self._check_commands(stored, None, **how)
        return self._after_change(stored, **how)

    def change(
        self, resource: Resource, namespace: str, name: str, new: Object, manager: str = "", **how: Any
    ) -> Object:
        """Replace an object, or only its status, with ``new``. A resourceVersion in ``new`` must be the current one."""
        if resource is resources.SERVICES:
            new = services.allocate_addresses(self._kube, new, self._store.get(resource.kind, namespace, name))
        previous = self._store.find(resource.kind, namespace, name)
        stored = self._store.replace(resource.kind, namespace, name, new, manager=manager, **how)
        self._check_commands(stored, previous, **how)
        return self._after_change(stored, **how)

    def _check_commands(self, item: Object, previous: Object | None, *, dry: bool = False, **_how: Any) -> None:
        """Report a workload with an unknown command. The write succeeds, so the client continues as in production."""
        if not dry and (description := describe_unknown_command(item, previous)):
            self.report_unsupported(SkippedWorkload(description))

    def delete(self, resource: Resource, namespace: str, name: str, *, evicts: bool = False, **how: Any) -> Object:
        """Delete an object and return its last state, or its current state if it is still terminating.

        If ``evicts`` is set, evict the pod instead, subject to its PodDisruptionBudget.
        """
        if (resource.kind, namespace, name) in self._protected_namespaces:
            raise api_errors.forbidden(resource, name, "this namespace may not be deleted")
        if resource is not resources.PODS:
            self.refresh()  # Garbage collection needs the current dependents.
        delete = self._kube.evict if evicts else partial(self._store.delete, resource.kind)
        return self._after_change(delete(namespace, name, **how), dry=True)

    def _after_change(self, item: Object, *, dry: bool = False, **_how: Any) -> Object:
        if not dry and "ownerReferences" in item["metadata"] and item["kind"] != "Pod":
            self.refresh()  # Garbage collection needs the current owners.
            self._store.collect_if_orphaned(item)
        self.refresh([*_KINDS_WITH_HISTORY, *self.watched])
        return self.to_client_view(item)
