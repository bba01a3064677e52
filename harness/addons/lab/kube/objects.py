"""All objects of the API server, as clients see them: with the times of people, and with those objects that follow from
others and are made when somebody looks."""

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
"""These keep earlier templates of workloads, so they are made after each change, whether anybody looks or not."""
_MICROSECONDS = len("2026-01-01T00:00:00.000000Z")
"""So long are times of the cluster's clock. Clients write others into these fields."""


class Objects:
    """``changed`` is set, and replaced, when something is new. ``watched`` has the kind of objects that each watcher
    wants to see, and ``news`` counts the changes of these. While it is ``silent``, watchers are told nothing."""

    def __init__(self, cluster: LabCluster, times: Times, authority: str = "") -> None:
        """``authority``: the certificate by which pods know the API server."""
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
        """What a lab can't be without."""
        times.passed.append(lambda: self.refresh(self.watched) if self.watched else None)
        self.refresh(_WITH_HISTORY)

    @property
    def version(self) -> int:
        return self._store.version

    @property
    def resources(self) -> Collection[Resource]:
        """All that there are now, also those that somebody has defined."""
        definitions = self._store.list(resources.DEFINITIONS.kind)
        versions = [(one, version) for one in definitions for version in one["spec"]["versions"]]
        others = [
            resources.defined(one, version) for one, version in versions if version["served"] > version["storage"]
        ]
        return [*self._store.resources.values(), resources.NEWER_EVENTS, *others]

    # -- looking --------------------------------------------------------------------------------------------------

    def refresh(self, only: Collection[Resource] = ()) -> None:
        """See what has changed since the last look, be it ``only`` in objects of these kinds."""
        for resource, make in self._made.items():
            if only and all(one.kind != resource.kind for one in only):
                continue
            # Only what looks otherwise than at the last look is put there: clients may have such objects, too.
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
        """All who wait for changes."""
        self.changed.set()
        self.changed = asyncio.Event()  # the old one stays set for whoever is just beginning to wait

    def fall_silent(self, seconds: float) -> None:
        """Hold all events back for so long, as an API server does whose watch cache lags behind etcd."""
        self.silent = True
        self._kube.clock.call_later(seconds, self._catch_up)

    def _catch_up(self) -> None:
        self.silent = False
        self.news += 1
        self._wake()

    def shown(self, item: Object) -> Object:
        """An object of the store with the times of people."""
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
        """In the order of namespaces and names; ``namespace`` "": all of them. ``version``: as they were then."""
        if 0 < version < self.version:
            return [
                self.shown(one) for key, one in sorted(self.at(resource, version).items()) if namespace in ("", key[1])
            ]
        return [*map(self.shown, sorted(self._store.list(resource.kind, namespace), key=key_of))]

    def since(self, version: int) -> list[Change]:
        """The changes after ``version``. Raises :class:`Refusal` if they are not remembered."""
        log = self._store.log
        if len(log) == log.maxlen and version < log[0].version - 1:
            raise Refusal(410, "Expired", f"too old resource version: {version} ({log[0].version})")
        return self._store.since(version)

    def at(self, resource: Resource, version: int) -> dict[Key, Object]:
        """The objects as they were at a version that is still remembered."""
        found = {key_of(item): item for item in self._store.list(resource.kind)}
        for change in reversed([one for one in self.since(version) if one.item["kind"] == resource.kind]):
            if change.before is None:
                found.pop(key_of(change.item), None)
            else:
                found[key_of(change.item)] = change.before
        return found

    def get(self, resource: Resource, namespace: str, name: str) -> Object:
        """Raises :class:`Refusal`: 404."""
        return self.shown(self._store.get(resource.kind, namespace, name))

    def definition(self, resource: Resource) -> Object | None:
        """The version of the CustomResourceDefinition that defines ``resource``; None for Kubernetes' own."""
        found = self._store.find(resources.DEFINITIONS.kind, "", resource.full_name)
        return found and next(one for one in found["spec"]["versions"] if one["name"] == resource.version)

    # -- changing -------------------------------------------------------------------------------------------------
    # Each wakes who waits, and raises Refusal. ``namespace`` is "" for objects that are in none; ``how`` is as in
    # :class:`fake_kube.store.Store`.

    def create(self, resource: Resource, namespace: str, item: Object, manager: str = "", **how: Any) -> Object:
        item = network.allocated(self._kube, item, {}) if resource is resources.SERVICES else item
        return self._changed(self._store.create(resource.kind, namespace, item, manager=manager, **how), **how)

    def change(
        self, resource: Resource, namespace: str, name: str, new: Object, manager: str = "", **how: Any
    ) -> Object:
        """Put ``new``, or only its status, in the object's place. With a version it must be that of the object."""
        if resource is resources.SERVICES:
            new = network.allocated(self._kube, new, self._store.get(resource.kind, namespace, name))
        return self._changed(self._store.replace(resource.kind, namespace, name, new, manager=manager, **how), **how)

    def delete(self, resource: Resource, namespace: str, name: str, *, evicts: bool = False, **how: Any) -> Object:
        """The object as it was, or as it is while it goes. ``evicts``: a pod, if its budget allows that."""
        if (resource.kind, namespace, name) in self._stay:
            raise answers.forbidden(resource, name, "this namespace may not be deleted")
        if resource is not resources.PODS:
            self.refresh()  # what it owns
        delete = self._kube.evict if evicts else partial(self._store.delete, resource.kind)
        return self._changed(delete(namespace, name, **how), dry=True)

    def _changed(self, item: Object, *, dry: bool = False, **_how: Any) -> Object:
        if not dry and "ownerReferences" in item["metadata"] and item["kind"] != "Pod":
            self.refresh()  # its owners
            self._store.collect(item)
        self.refresh([*_WITH_HISTORY, *self.watched])
        return self.shown(item)
