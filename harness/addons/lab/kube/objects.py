"""The client view of the API server's objects, including wall-clock timestamps and objects derived on demand."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable
from functools import partial
from typing import Any

from fake_kube import api_errors as answers
from fake_kube import budgets, resources, templates
from fake_kube.api_errors import Refusal
from fake_kube.objects import Object, moment, stamp, uid
from fake_kube.resources import Resource
from fake_kube.store import Change, Key, key_of
from harness.addons.lab.clock import Times
from harness.addons.lab.kube import schemas
from harness.addons.lab.kube import services as network
from harness.addons.lab.kube.derived_objects import Manifests
from harness.addons.lab.kube.events import Events
from harness.addons.lab.protocols import LabCluster

_TIMES = (
    *("creationTimestamp", "deletionTimestamp", "finishedAt", "firstTimestamp", "lastHeartbeatTime", "lastTimestamp"),
    *("completionTime", "lastTransitionTime", "lastUpdateTime", "startTime", "startedAt", "time"),
)
_WITH_HISTORY = (resources.REPLICASETS, resources.REVISIONS)
"""Resources that store earlier workload templates. They are regenerated after every change, so no revision is missed.
"""
_MICROSECONDS = len("2026-01-01T00:00:00.000000Z")
"""The length of a timestamp from the cluster's clock, which distinguishes it from timestamps that clients write."""


class Objects:
    """The object store as clients see it, with change notification for watches.

    The ``changed`` event is set and replaced whenever the store changes. ``watched`` holds the resource of each open
    watch, and ``news`` counts the changes to those resources. Watches receive no events while ``silent`` is set.
    """

    def __init__(self, cluster: LabCluster, times: Times, authority: str = "") -> None:
        """Populate the store. ``authority`` is the CA certificate with which pods verify the API server."""
        self.times = times
        self.release = cluster.spec.versions.kubernetes
        self.watched: list[Resource] = []
        self.changed = asyncio.Event()
        self.silent = False
        self.news = 0
        self._store = cluster.kube.store
        self._kube = cluster.kube
        for resource in schemas.served(self.release):
            if resource.kind not in self._store.resources:
                self._store.add(resource)
        healthy = {"conditions": [{"type": "Healthy", "status": "True", "message": "ok"}]}
        components: list[Object] = [
            {"apiVersion": "v1", "kind": "ComponentStatus", "metadata": {"name": name}, **healthy}
            for name in ("controller-manager", "etcd-0", "scheduler")
        ]
        roles = schemas.recorded(self.release)["objects"].values()
        for item in (*roles, *components, *network.first_services(cluster.kube)):
            meta = {"uid": uid(*key_of(item)), "creationTimestamp": stamp(0.0)}
            self._store.put({**item, "metadata": item["metadata"] | meta})
        self._told = self._store.version
        self._shown: dict[Key, tuple[Object, Object]] = {}
        made = Manifests(cluster.kube, times)
        self._made: dict[Resource, Callable[[], Iterable[Object]]] = {
            resources.REPLICASETS: made.replicasets,
            resources.REVISIONS: made.revisions,
            resources.SLICES: partial(network.slices, cluster.kube),
            resources.ENDPOINTS: partial(network.endpoints, cluster.kube),
            self._store.resources["ServiceAccount"]: partial(made.everywhere, "ServiceAccount", "default"),
            self._store.resources["ConfigMap"]: partial(
                made.everywhere, "ConfigMap", "kube-root-ca.crt", data={"ca.crt": authority}
            ),
            resources.LEASES: made.leases,
            resources.EVENTS: Events(cluster.kube).objects,
        }
        self._kept: dict[Resource, dict[Key, Object]] = {resource: {} for resource in self._made}
        self._stay = [key_of(item) for item in self._store.list(resources.NAMESPACES.kind)]
        """The initial namespaces, which cannot be deleted."""
        times.passed.append(lambda: self.refresh(self.watched) if self.watched else None)
        self.refresh(_WITH_HISTORY)

    @property
    def version(self) -> int:
        return self._store.version

    @property
    def resources(self) -> Collection[Resource]:
        """All resources that are currently served, including custom resources."""
        definitions = self._store.list(resources.DEFINITIONS.kind)
        versions = [(one, version) for one in definitions for version in one["spec"]["versions"]]
        others = [
            resources.defined(one, version) for one, version in versions if version["served"] > version["storage"]
        ]
        return [*self._store.resources.values(), resources.NEWER_EVENTS, *others]

    # -- reads --------------------------------------------------------------------------------------------------------

    def refresh(self, only: Collection[Resource] = ()) -> None:
        """Update the derived objects and notify watches of changes. ``only`` limits which kinds are regenerated."""
        for resource, make in self._made.items():
            if only and all(one.kind != resource.kind for one in only):
                continue
            # Store only objects that changed since the last refresh, because clients may also write objects of these
            # kinds.
            known, made = self._kept[resource], {key_of(item): item for item in make()}
            self._kept[resource] = made
            for key, item in made.items():
                if known.get(key) != item and self._store.find("Namespace", "", key[1]) is not None:
                    self._store.put(item)
            for key in known:
                if key not in made and (gone := self._store.find(*key)) is not None:
                    self._store.remove(gone)
        for budget in self._store.list(resources.BUDGETS.kind):
            seen = {"observedGeneration": budget["metadata"]["generation"]}
            before, status = budget.get("status", {}), budgets.status(self._kube, budget) | seen
            if not status.items() <= before.items():
                is_free = status["disruptionsAllowed"] > 0
                said = str(is_free), stamp(self._kube.now()), "SufficientPods" if is_free else "InsufficientPods", ""
                conditions = [templates.condition(before, "DisruptionAllowed", *said) | seen]
                self._store.put({**budget, "status": {**status, "conditions": conditions}})
        if self.version != self._told:
            kinds = [resource.kind for resource in self.watched]
            self.news += sum(change.item["kind"] in kinds for change in self.since(self._told))
            self._told = self.version
            self._wake()

    def _wake(self) -> None:
        """Wake all tasks that are waiting for changes."""
        self.changed.set()
        self.changed = asyncio.Event()  # The old event stays set for tasks that are about to wait on it.

    def fall_silent(self, seconds: float) -> None:
        """Delay all watch events for ``seconds``, like an API server whose watch cache lags behind etcd."""
        self.silent = True
        self._kube.clock.call_later(seconds, self._catch_up)

    def _catch_up(self) -> None:
        self.silent = False
        self.news += 1
        self._wake()

    def shown(self, item: Object) -> Object:
        """Return a stored object with its timestamps converted to wall-clock time."""
        key = key_of(item)
        known = self._shown.get(key)
        if known is None or known[0] is not item:
            known = self._shown[key] = item, self._dated("", item)
        return known[1]

    def _dated(self, name: str, part: Any) -> Any:
        if isinstance(part, dict):
            return {
                name: self._dated(name, value) if name in _TIMES or isinstance(value, (dict, list)) else value
                for name, value in part.items()
            }
        if isinstance(part, list):
            return [self._dated("", one) for one in part]
        if name in _TIMES and isinstance(part, str) and len(part) == _MICROSECONDS:
            return self.times.stamp(moment(part))
        return part

    def listed(self, resource: Resource, namespace: str, version: int = 0) -> list[Object]:
        """List objects, sorted by namespace and name.

        An empty ``namespace`` selects all namespaces. A nonzero ``version`` selects the state at that resource version.
        """
        if 0 < version < self.version:
            return [
                self.shown(one) for key, one in sorted(self.at(resource, version).items()) if namespace in ("", key[1])
            ]
        return [*map(self.shown, sorted(self._store.list(resource.kind, namespace), key=key_of))]

    def since(self, version: int) -> list[Change]:
        """Return the changes after ``version``. Raise :class:`Refusal` (410) if that version has expired."""
        log = self._store.log
        if len(log) == log.maxlen and version < log[0].version - 1:
            raise Refusal(410, "Expired", f"too old resource version: {version} ({log[0].version})")
        return self._store.since(version)

    def at(self, resource: Resource, version: int) -> dict[Key, Object]:
        """Return the objects as of a resource version that has not expired."""
        found = {key_of(item): item for item in self._store.list(resource.kind)}
        for change in reversed([one for one in self.since(version) if one.item["kind"] == resource.kind]):
            if change.before is None:
                found.pop(key_of(change.item), None)
            else:
                found[key_of(change.item)] = change.before
        return found

    def get(self, resource: Resource, namespace: str, name: str) -> Object:
        """Return an object. Raise :class:`Refusal` (404) if it is not found."""
        return self.shown(self._store.get(resource.kind, namespace, name))

    def definition(self, resource: Resource) -> Object | None:
        """Return the CustomResourceDefinition's version entry for ``resource``, or None for a built-in resource."""
        found = self._store.find(resources.DEFINITIONS.kind, "", resource.full_name)
        return found and next(one for one in found["spec"]["versions"] if one["name"] == resource.version)

    # -- writes -------------------------------------------------------------------------------------------------------
    # Each method notifies watches, and raises Refusal on failure. ``namespace`` is "" for cluster-scoped objects.
    # ``how`` holds the options of :class:`fake_kube.store.Store`.

    def create(self, resource: Resource, namespace: str, item: Object, manager: str = "", **how: Any) -> Object:
        item = network.allocated(self._kube, item, {}) if resource is resources.SERVICES else item
        return self._changed(self._store.create(resource.kind, namespace, item, manager=manager, **how), **how)

    def change(
        self, resource: Resource, namespace: str, name: str, new: Object, manager: str = "", **how: Any
    ) -> Object:
        """Replace an object, or only its status, with ``new``. A resourceVersion in ``new`` must be the current one."""
        if resource is resources.SERVICES:
            new = network.allocated(self._kube, new, self._store.get(resource.kind, namespace, name))
        return self._changed(self._store.replace(resource.kind, namespace, name, new, manager=manager, **how), **how)

    def delete(self, resource: Resource, namespace: str, name: str, *, evicts: bool = False, **how: Any) -> Object:
        """Delete an object and return its last state, or its current state if it is still terminating.

        If ``evicts`` is set, evict the pod instead, subject to its PodDisruptionBudget.
        """
        if (resource.kind, namespace, name) in self._stay:
            raise answers.forbidden(resource, name, "this namespace may not be deleted")
        if resource is not resources.PODS:
            self.refresh()  # Garbage collection needs the current dependents.
        delete = self._kube.evict if evicts else partial(self._store.delete, resource.kind)
        return self._changed(delete(namespace, name, **how), dry=True)

    def _changed(self, item: Object, *, dry: bool = False, **_how: Any) -> Object:
        if not dry and "ownerReferences" in item["metadata"] and item["kind"] != "Pod":
            self.refresh()  # Garbage collection needs the current owners.
            self._store.collect(item)
        self.refresh([*_WITH_HISTORY, *self.watched])
        return self.shown(item)
