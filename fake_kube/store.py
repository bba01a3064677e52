"""The objects of the modelled API server: Kubernetes' own JSON, each with its version.

An object is a value: nobody changes it. A change puts another object in its place, which shares all parts that stay as
they are. So whatever is made of an object (a view, a line of a table) holds as long as the object is the same one.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable
from typing import NamedTuple, TypeAlias

from fake_kube import answers, ownership, patches, resources, selectors
from fake_kube.objects import Object, stamp, uid
from fake_kube.resources import RESOURCES, Resource

Objects: TypeAlias = list[Object]

REMEMBERED = 5000
"""So many changes can be watched from before; a client that comes later lists anew (410 Gone)."""

GRACE = 30
"""Seconds that a pod has to end, if nobody says."""

OWN = ("creationTimestamp", "deletionGracePeriodSeconds", "deletionTimestamp", "generation", "managedFields")
"""Fields of the metadata that only the API server writes, besides the name, the namespace and the ids."""

OWN_NOTHING = ("Endpoints", "EndpointSlice", "Event", "Lease", "Pod")
"""Kinds for which nobody has to look for what their objects own."""

_NAME = re.compile(r"[a-z0-9:]([-a-z0-9.:]{0,251}[a-z0-9:])?")

Check = Callable[[Object | None, Object], Object]
"""What the API server checks and fills in when a client writes an object of some kind: (the object as it was, None for
a new one; the object as the client wants it) -> the object that is kept. Raises :class:`fake_kube.answers.Refusal`, or
what Python raises for a field that is missing or of another type."""


class Change(NamedTuple):
    """``kind`` is ADDED, MODIFIED or DELETED; ``before`` the object as it was until then."""

    version: int
    kind: str
    item: Object
    before: Object | None


Changes: TypeAlias = list[Change]


class Store:
    """``version`` grows with each change. ``log`` has the last changes, and ``watchers`` are called with each at once.

    ``checks`` are by kind. Objects of other kinds are kept as they are written, and nothing acts on them. Methods raise
    :class:`fake_kube.answers.Refusal`. ``namespace`` is "" for objects that are in none.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self.version = 1000
        self.log: deque[Change] = deque(maxlen=REMEMBERED)
        self.watchers: list[Callable[[Change], None]] = []
        self.checks: dict[str, Check] = {resources.DEFINITIONS.kind: self._defined}
        self._now = now
        self.resources = {one.kind: one for one in RESOURCES}
        self._kept: dict[str, dict[tuple[str, str], Object]] = {kind: {} for kind in self.resources}

    def add(self, resource: Resource) -> None:
        """Keep objects of that kind, too."""
        self.resources[resource.kind] = resource
        self._kept.setdefault(resource.kind, {})

    # -- reading --------------------------------------------------------------------------------------------------

    def find(self, kind: str, namespace: str, name: str) -> Object | None:
        return self._kept[kind].get((namespace, name))

    def get(self, kind: str, namespace: str, name: str) -> Object:
        found = self.find(kind, namespace, name)
        if found is None:
            raise answers.not_found(self.resources[kind], name)
        return found

    def list(self, kind: str, namespace: str = "", labels: str = "", fields: str = "") -> Objects:
        """In order of creation; of all namespaces if none is named. ``labels``, ``fields``: kubectl's selectors."""
        kept = self._kept[kind]
        found = [one for key, one in kept.items() if key[0] == namespace] if namespace else [*kept.values()]
        for text, read in ((labels, selectors.by_labels), (fields, selectors.by_fields)):
            if text:
                found = [*filter(read(text), found)]
        return found

    def since(self, version: int) -> Changes:
        """The changes after ``version``, as far as they are remembered."""
        found = []
        for change in reversed(self.log):
            if change.version <= version:
                break
            found.append(change)
        return found[::-1]

    # -- what controllers write -----------------------------------------------------------------------------------

    def put(self, item: Object) -> Object:
        """Keep a new object, or another form of one; with its version."""
        meta = item["metadata"]
        kept, key = self._kept[item["kind"]], (meta.get("namespace", ""), meta["name"])
        before = kept.get(key)
        self.version += 1
        item = {**item, "metadata": {**meta, "resourceVersion": str(self.version)}}
        kept[key] = item
        self._tell(Change(self.version, "MODIFIED" if before is not None else "ADDED", item, before))
        return item

    def remove(self, item: Object) -> None:
        """The object is gone, and what it alone has owned goes, too. With a definition go all objects of its kind."""
        if item["kind"] == resources.DEFINITIONS.kind:
            made = resources.defined(item).kind
            for one in [*self._kept[made].values()]:
                self.remove(one)
            del self.resources[made], self._kept[made]
        meta = item["metadata"]
        before = self._kept[item["kind"]].pop((meta.get("namespace", ""), meta["name"]))
        self.version += 1
        gone = {**before, "metadata": {**before["metadata"], "resourceVersion": str(self.version)}}
        self._tell(Change(self.version, "DELETED", gone, before))
        for left in self._owned(meta["uid"]) if item["kind"] not in OWN_NOTHING else ():
            self.delete(left["kind"], left["metadata"].get("namespace", ""), left["metadata"]["name"])
        for inside in self._inside(meta["name"]) if item["kind"] == "Namespace" else ():
            self.remove(inside)

    def _inside(self, namespace: str) -> Objects:
        return [one for kept in self._kept.values() for key, one in [*kept.items()] if key[0] == namespace]

    def release(self, owner: Object) -> None:
        """What ``owner`` has owned belongs to nobody, and stays when it goes."""
        for one in self._owned(owner["metadata"]["uid"]):
            meta = {key: part for key, part in one["metadata"].items() if key != "ownerReferences"}
            self.put({**one, "metadata": meta})

    def _owned(self, owner: str) -> Objects:
        every = [one for kept in self._kept.values() for one in kept.values() if "ownerReferences" in one["metadata"]]
        return [
            one for one in every if {reference["uid"] for reference in one["metadata"]["ownerReferences"]} == {owner}
        ]

    def _tell(self, change: Change) -> None:
        self.log.append(change)
        for watcher in self.watchers:
            watcher(change)

    # -- what clients write ---------------------------------------------------------------------------------------

    def create(
        self, kind: str, namespace: str, item: Object, *, manager: str = "", dry: bool = False, applies: bool = False
    ) -> Object:
        """``applies``: by a server-side apply, as in :meth:`replace`."""
        resource, meta = self.resources[kind], dict(item.get("metadata") or {})
        if not meta.get("name") and meta.get("generateName"):
            meta["name"] = meta["generateName"] + uid(self.version, meta["generateName"])[:5]
        name = meta.get("name")
        if not isinstance(name, str) or not name:
            raise answers.invalid(resource, "", "metadata.name: Required value: name or generateName is required")
        if not _NAME.fullmatch(name):
            why = f'metadata.name: Invalid value: "{name}": a lowercase RFC 1123 subdomain'
            raise answers.invalid(resource, name, why)
        if resource.namespaced:
            self.get("Namespace", "", namespace)
            meta["namespace"] = namespace
        if self.find(kind, namespace, name) is not None:
            raise answers.exists(resource, name)
        meta |= {"uid": uid(kind, namespace, name, self.version), "creationTimestamp": stamp(self._now())}
        new = {**item, "apiVersion": resource.api, "kind": kind, "metadata": meta}
        if "status" in resource.parts and kind not in self.checks:
            new["metadata"] = {**meta, "generation": 1}
        new = self._checked(resource, None, new)
        if dry:
            return new
        if resource is resources.DEFINITIONS:
            self.add(resources.defined(new))
        return self.put(self._managed(new, manager, {}, item if applies else None))

    def _defined(self, old: Object | None, new: Object) -> Object:
        """A CustomResourceDefinition as a client has written it. It is in force at once."""
        if old is not None:
            return new
        resource = resources.defined(new)
        if resource.kind in self.resources:
            raise ValueError(f'spec.names.kind: Invalid value: "{resource.kind}": this lab has such objects already')
        now = stamp(self._now())
        conditions = [
            {"type": kind, "status": "True", "lastTransitionTime": now, "reason": reason}
            for kind, reason in (("NamesAccepted", "NoConflicts"), ("Established", "InitialNamesAccepted"))
        ]
        status = {"acceptedNames": new["spec"]["names"], "conditions": conditions, "storedVersions": [resource.version]}
        return {**new, "status": status}

    def patch(
        self,
        kind: str,
        namespace: str,
        name: str,
        patch: Object,
        *,
        how: str = patches.STRATEGIC,
        manager: str = "",
        dry: bool = False,
    ) -> Object:
        """``how`` is the patch's content type: :data:`fake_kube.patches.STRATEGIC` or ``MERGE``."""
        old = self.get(kind, namespace, name)
        try:
            new = patches.KINDS[how](old, patch)
        except patches.BadPatch as error:
            raise answers.misfit(self.resources[kind], name, error) from None
        return self.replace(kind, namespace, name, new, manager=manager, dry=dry)

    def replace(
        self,
        kind: str,
        namespace: str,
        name: str,
        item: Object,
        *,
        manager: str = "",
        status: bool = False,
        dry: bool = False,
        applied: Object | None = None,
    ) -> Object:
        """Put ``item``, or only its ``status``, in the object's place. If it has a version, that must be the
        object's. ``applied`` is what a server-side apply has asked for."""
        resource, old = self.resources[kind], self.get(kind, namespace, name)
        meta, kept = item.get("metadata"), old["metadata"]
        if not isinstance(meta, dict):
            raise answers.invalid(resource, name, "metadata: Required value")
        if meta.get("resourceVersion") not in (None, "", kept["resourceVersion"]):
            raise answers.conflict(resource, name)
        written = {key: value for key, value in meta.items() if key not in OWN}
        own = {key: kept[key] for key in (*OWN, "name", "namespace", "resourceVersion", "uid") if key in kept}
        new = {**item, "apiVersion": resource.api, "kind": kind, "metadata": {**written, **own}}
        if status:
            new = {**old, "status": item.get("status")}
        elif "status" in resource.parts and "status" in old:
            new["status"] = old["status"]
        new = self._checked(resource, old, new)
        if "deletionTimestamp" in kept and {*(written.get("finalizers") or ())} - {*(kept.get("finalizers") or ())}:
            why = "metadata.finalizers: Forbidden: no new finalizers can be added if the object is being deleted"
            raise answers.invalid(resource, name, why)
        if dry or new == old:
            return old if new == old else new
        if "generation" in kept:
            if new.get("spec") == old.get("spec"):
                new |= {"spec": old["spec"]} if "spec" in old else {}  # still the same one for all that have read it
            else:
                new["metadata"]["generation"] += 1
        if kept.get("deletionTimestamp") and not kept["deletionGracePeriodSeconds"] and not written.get("finalizers"):
            self.remove(old)
            return new
        return self.put(self._managed(new, manager, old, applied))

    def _checked(self, resource: Resource, old: Object | None, new: Object) -> Object:
        check = self.checks.get(resource.kind)
        if check is None:
            return new
        name = new["metadata"]["name"]
        try:
            return check(old, new if old is None else {**new, "status": old["status"]})
        except KeyError as missing:
            raise answers.invalid(resource, name, f"{missing.args[0]}: Required value") from None
        except (IndexError, TypeError, ValueError, AttributeError) as error:
            said = str(error)
            why = said if said.startswith("spec.") else f"spec: Invalid value: {said}"
            raise answers.invalid(resource, name, why) from None

    def _managed(self, item: Object, manager: str, old: Object, applied: Object | None) -> Object:
        """The object says who has changed it, when last, and who owns which fields."""
        operation, name = "Update" if applied is None else "Apply", manager or "unknown"
        new = ownership.changed(old, item)
        own, kept = new if applied is None else frozenset(ownership.fields(applied)), []
        for entry in item["metadata"].get("managedFields", ()):
            theirs = ownership.read(entry)
            if (entry["manager"], entry["operation"]) == (name, operation):
                own |= theirs if applied is None else frozenset()
            elif left := theirs - new:
                kept.append({**entry, "fieldsV1": ownership.written(left)})
        entry = {"manager": name, "operation": operation, "apiVersion": item["apiVersion"]}
        entry |= {"time": stamp(self._now()), "fieldsType": "FieldsV1", "fieldsV1": ownership.written(own)}
        return {**item, "metadata": {**item["metadata"], "managedFields": [*kept, entry]}}

    def delete(
        self, kind: str, namespace: str, name: str, *, uid: str = "", grace: int | None = None, dry: bool = False
    ) -> Object:
        """The object as it was, or as it is while it goes: a pod until its kubelet has stopped it, and each object
        until it has no finalizers. ``uid``: of the object that is meant."""
        old = self.get(kind, namespace, name)
        meta = old["metadata"]
        if uid and uid != meta["uid"]:
            raise answers.conflict(self.resources[kind], name)
        if dry:
            return old
        left = 0 if kind != "Pod" else GRACE if grace is None else grace
        if not left and not meta.get("finalizers"):
            self.remove(old)
            return old
        if "deletionTimestamp" in meta and meta["deletionGracePeriodSeconds"] <= left:
            return old
        going = {"deletionTimestamp": stamp(self._now() + left), "deletionGracePeriodSeconds": left}
        return self.put({**old, "metadata": {**meta, **going}})
