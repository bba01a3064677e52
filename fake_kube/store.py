"""The object store of the simulated API server, which holds Kubernetes JSON objects with resource versions.

Objects are immutable. An update stores a new object that shares its unchanged subtrees with the old one. Anything
derived from an object, such as a view or table row, can therefore be cached by object identity.
"""

import json
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from fake_kube import api_errors, ownership, patches, resources, selectors
from fake_kube.objects import Object, format_timestamp, uid
from fake_kube.resources import RESOURCES, Resource

type Objects = list[Object]

MAX_RETAINED_EVENTS = 5000
"""The number of changes retained for watches. A client that is further behind gets 410 Gone and must relist."""

DEFAULT_GRACE_SECONDS = 30
"""The default termination grace period of a pod, in seconds."""

SERVER_OWNED_METADATA = (
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "generation",
    "managedFields",
)
"""The metadata fields that only the API server writes, apart from name, namespace, UID and resource version."""

KINDS_WITHOUT_DEPENDENTS = ("Endpoints", "EndpointSlice", "Event", "Lease", "Pod")
"""The kinds that are assumed to own nothing, so deletion skips the search for dependents."""

KINDS_WITHOUT_GENERATION = (
    "Lease",
    "Namespace",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "ResourceQuota",
    "Service",
)

MANAGED_CONDITION_TYPES = (
    *("Available", "Complete", "ContainersReady", "DiskPressure", "Established", "Initialized", "MemoryPressure"),
    *("NamesAccepted", "PIDPressure", "PodScheduled", "Progressing", "Ready"),
)
"""The condition types that the model's own controllers write."""

FINALIZERS_BY_DELETION_POLICY = {"Background": "", "Foreground": "foregroundDeletion", "Orphan": "orphan"}
"""The finalizer used by each deletion propagation policy (Kubernetes documentation, "Garbage Collection")."""

type ObjectKey = tuple[str, str, str]
"""An object's kind, namespace and name."""

type AdmissionCheck = Callable[[Object | None, Object], Object]
"""A function that validates a client's write and applies defaults.

It takes the old object (None on creation) and the requested object, and returns the object to store. It raises
:class:`fake_kube.api_errors.Refusal`, or a built-in exception if a field is missing or has the wrong type.
"""


class WatchEvent(NamedTuple):
    """A watch event. ``kind`` is ADDED, MODIFIED or DELETED, and ``before`` is the previous object."""

    version: int
    kind: str
    item: Object
    before: Object | None


type WatchEvents = list[WatchEvent]


def key_of(item: Object) -> ObjectKey:
    meta = item["metadata"]
    return item["kind"], meta.get("namespace", ""), meta["name"]


class Store:
    """All API objects and their recent changes.

    Each change increments ``version``, is appended to ``log`` and is passed synchronously to ``watchers``. ``checks``
    holds the validation function for each kind. Objects of other kinds are stored as written, and no controller acts on
    them.

    Methods raise :class:`fake_kube.api_errors.Refusal`. ``namespace`` is empty for cluster-scoped objects.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self.version = 1000
        self.log: deque[WatchEvent] = deque(maxlen=MAX_RETAINED_EVENTS)
        self.watchers: list[Callable[[WatchEvent], None]] = []
        self.checks: dict[str, AdmissionCheck] = {resources.CUSTOM_RESOURCE_DEFINITIONS.kind: self._validate_crd}
        self._now = now
        self.resources = {resource.kind: resource for resource in RESOURCES}
        self._objects: dict[str, dict[tuple[str, str], Object]] = {kind: {} for kind in self.resources}
        self._waiting: dict[ObjectKey, Objects] = {}
        """The terminating objects, each with the objects that must be deleted before it."""

    def add(self, resource: Resource) -> None:
        """Register a resource so that its objects can be stored."""
        self.resources[resource.kind] = resource
        self._objects.setdefault(resource.kind, {})

    # -- reading --------------------------------------------------------------------------------------------------

    def find(self, kind: str, namespace: str, name: str) -> Object | None:
        return self._objects[kind].get((namespace, name))

    def get(self, kind: str, namespace: str, name: str) -> Object:
        item = self.find(kind, namespace, name)
        if item is None:
            raise api_errors.not_found(self.resources[kind], name)
        return item

    def list(self, kind: str, namespace: str = "", labels: str = "", fields: str = "") -> Objects:
        """Return the objects that match the label and field selectors, in creation order.

        An empty ``namespace`` means all namespaces.
        """
        stored = self._objects[kind]
        items = [item for key, item in stored.items() if key[0] == namespace] if namespace else [*stored.values()]
        for text, compile_selector in (
            (labels, selectors.compile_label_selector),
            (fields, selectors.compile_field_selector),
        ):
            if text:
                items = [*filter(compile_selector(text), items)]
        return items

    def events_since(self, version: int) -> WatchEvents:
        """Return the changes after ``version`` that are still in the log."""
        changes = []
        for change in reversed(self.log):
            if change.version <= version:
                break
            changes.append(change)
        return changes[::-1]

    # -- controller writes ----------------------------------------------------------------------------------------

    def put(self, item: Object) -> Object:
        """Store a new or updated object without validation, and return it with its new resource version."""
        meta = item["metadata"]
        stored, key = self._objects[item["kind"]], (meta.get("namespace", ""), meta["name"])
        before = stored.get(key)
        self.version += 1
        item = {**item, "metadata": {**meta, "resourceVersion": str(self.version)}}
        stored[key] = item
        if item["kind"] == resources.CUSTOM_RESOURCE_DEFINITIONS.kind:
            self.add(resources.resource_from_crd(item))
        self._notify(WatchEvent(self.version, "MODIFIED" if before is not None else "ADDED", item, before))
        return item

    def remove(self, item: Object) -> None:
        """Remove an object and delete the dependents that have no other owner.

        Removing a CustomResourceDefinition also removes all objects of its kind.
        """
        if item["kind"] == resources.CUSTOM_RESOURCE_DEFINITIONS.kind:
            custom_kind = resources.resource_from_crd(item).kind
            for instance in [*self._objects[custom_kind].values()]:
                self.remove(instance)
            del self.resources[custom_kind], self._objects[custom_kind]
        meta = item["metadata"]
        before = self._objects[item["kind"]].pop((meta.get("namespace", ""), meta["name"]))
        self._waiting.pop(key_of(before), None)
        self.version += 1
        deleted = {**before, "metadata": {**before["metadata"], "resourceVersion": str(self.version)}}
        self._notify(WatchEvent(self.version, "DELETED", deleted, before))
        for dependent in self._dependents(meta["uid"]) if item["kind"] not in KINDS_WITHOUT_DEPENDENTS else ():
            if len(dependent["metadata"]["ownerReferences"]) > 1:
                self._remove_owner_reference(dependent, meta["uid"])
            elif self.find(*key_of(dependent)) is not None:
                self.delete(*key_of(dependent))
        self._finish_deletions()

    def _finish_deletions(self) -> None:
        """Finish deleting the objects whose dependents are all gone."""
        for key, others in [*self._waiting.items()]:
            if key in self._waiting and not any(
                self.find(*key_of(entry)) for entry in others if entry["kind"] in self._objects
            ):
                del self._waiting[key]
                item = self.get(*key)
                finalizers = [
                    entry
                    for entry in item["metadata"].get("finalizers", ())
                    if entry not in FINALIZERS_BY_DELETION_POLICY.values()
                ]
                if finalizers:
                    self.put({**item, "metadata": {**item["metadata"], "finalizers": finalizers}})
                else:
                    self.remove(item)

    def _remove_owner_reference(self, item: Object, owner: str) -> None:
        meta = dict(item["metadata"])
        others = [reference for reference in meta.pop("ownerReferences") if reference["uid"] != owner]
        self.put({**item, "metadata": meta | ({"ownerReferences": others} if others else {})})

    def _dependents(self, owner: str) -> Objects:
        with_owners = [
            item
            for stored in self._objects.values()
            for item in stored.values()
            if "ownerReferences" in item["metadata"]
        ]
        return [
            item
            for item in with_owners
            if any(reference["uid"] == owner for reference in item["metadata"]["ownerReferences"])
        ]

    def collect_if_orphaned(self, item: Object) -> None:
        """Garbage-collect ``item`` if it has owner references and none of its owners exists."""
        kind, namespace, name = key_of(item)
        owners = item["metadata"].get("ownerReferences")
        for reference in owners or ():
            resource = self.resources.get(reference["kind"])
            owner = resource and self.find(
                reference["kind"], namespace if resource.namespaced else "", reference["name"]
            )
            if resource is None or (owner and owner["metadata"]["uid"] == reference["uid"]):
                return
        if owners and self.find(kind, namespace, name) is not None:
            self.delete(kind, namespace, name)

    def _notify(self, change: WatchEvent) -> None:
        self.log.append(change)
        for watcher in self.watchers:
            watcher(change)

    # -- client writes --------------------------------------------------------------------------------------------

    def create(
        self,
        kind: str,
        namespace: str,
        item: Object,
        *,
        manager: str = "",
        dry: bool = False,
        applied: Object | None = None,
    ) -> Object:
        """Validate and create an object. For a server-side apply, ``applied`` is the apply configuration."""
        resource = self.resources[kind]
        meta = {key: value for key, value in (item.get("metadata") or {}).items() if key not in SERVER_OWNED_METADATA}
        if not meta.get("name") and meta.get("generateName"):
            meta["name"] = meta["generateName"] + uid(self.version, meta["generateName"])[:5]
        name = meta.get("name")
        if not isinstance(name, str) or not name:
            raise api_errors.invalid(resource, "", "metadata.name: Required value: name or generateName is required")
        if resource.namespaced:
            if "deletionTimestamp" in self.get("Namespace", "", namespace)["metadata"]:
                message = f"unable to create new content in namespace {namespace} because it is being terminated"
                raise api_errors.forbidden(resource, name, message)
            meta["namespace"] = namespace
        if self.find(kind, namespace, name) is not None:
            raise api_errors.already_exists(resource, name)
        meta |= {"uid": uid(kind, namespace, name, self.version), "creationTimestamp": format_timestamp(self._now())}
        new = {**item, "apiVersion": resource.api_version, "kind": kind, "metadata": meta}
        if (
            kind not in self.checks
            and ("spec" in new or "status" in resource.parts)
            and kind not in KINDS_WITHOUT_GENERATION
        ):
            new["metadata"] = {**meta, "generation": 1}
        new = self._validate(resource, None, new)
        if dry:
            return new
        return self.put(self._with_managed_fields(new, manager, {}, applied))

    def _validate_crd(self, old: Object | None, new: Object) -> Object:
        """Validate a CustomResourceDefinition written by a client. A new one is established immediately."""
        resource = resources.resource_from_crd(new)
        if old is not None:
            if resource.kind != resources.resource_from_crd(old).kind:
                raise ValueError(f'spec.names.kind: Invalid value: "{resource.kind}": field is immutable')
            return new
        if resource.kind in self.resources:
            raise ValueError(f'spec.names.kind: Invalid value: "{resource.kind}": kind already exists in this lab')
        now = format_timestamp(self._now())
        conditions = [
            {"type": kind, "status": "True", "lastTransitionTime": now, "reason": reason, "message": message}
            for kind, reason, message in (
                ("NamesAccepted", "NoConflicts", "no conflicts found"),
                ("Established", "InitialNamesAccepted", "the initial names have been accepted"),
            )
        ]
        status = {"acceptedNames": new["spec"]["names"], "conditions": conditions, "storedVersions": [resource.version]}
        return {**new, "metadata": {**new["metadata"], "generation": 1}, "status": status}

    def patch(
        self,
        kind: str,
        namespace: str,
        name: str,
        patch: Object,
        *,
        how: str = patches.STRATEGIC_MERGE_PATCH_TYPE,
        manager: str = "",
        dry: bool = False,
    ) -> Object:
        """Patch an object.

        ``how`` is the patch's content type: ``STRATEGIC_MERGE_PATCH_TYPE`` or ``MERGE_PATCH_TYPE`` from
        :mod:`fake_kube.patches`.
        """
        old = self.get(kind, namespace, name)
        try:
            new = patches.PATCH_FUNCTIONS[how](old, patch)
        except patches.BadPatch as error:
            raise api_errors.patch_not_applicable(self.resources[kind], name, error) from None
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
        """Replace an object with ``item``, or replace only its status if ``status`` is set.

        If ``item`` has a resource version, it must match the stored one. For a server-side apply, ``applied`` is the
        apply configuration.
        """
        resource, old = self.resources[kind], self.get(kind, namespace, name)
        meta, old_meta = item.get("metadata"), old["metadata"]
        if not isinstance(meta, dict):
            raise api_errors.invalid(resource, name, "metadata: Required value")
        if meta.get("resourceVersion") not in (None, "", old_meta["resourceVersion"]):
            raise api_errors.conflict(resource, name)
        client_meta = {key: value for key, value in meta.items() if key not in SERVER_OWNED_METADATA}
        server_meta = {
            key: old_meta[key]
            for key in (*SERVER_OWNED_METADATA, "name", "namespace", "resourceVersion", "uid")
            if key in old_meta
        }
        new = {**item, "apiVersion": resource.api_version, "kind": kind, "metadata": {**client_meta, **server_meta}}
        if status:
            new = {**old, "status": self._merge_status(old, item.get("status") or {})}
        elif "status" in resource.parts:
            new.pop("status", None)
            new = self._validate(resource, old, new | ({"status": old["status"]} if "status" in old else {}))
        else:
            new = self._validate(resource, old, new)
        added = [
            finalizer
            for finalizer in client_meta.get("finalizers") or ()
            if finalizer not in (old_meta.get("finalizers") or ())
        ]
        if "deletionTimestamp" in old_meta and added:
            message = "no new finalizers can be added if the object is being deleted, found new finalizers []string"
            raise api_errors.invalid(
                resource, name, f"metadata.finalizers: Forbidden: {message}{{{json.dumps(added)[1:-1]}}}"
            )
        if dry or new == old:
            return old if new == old else new
        if "generation" in old_meta:
            if new.get("spec") == old.get("spec"):
                # Reuse the old spec object, because readers cache derived data by object identity.
                new |= {"spec": old["spec"]} if "spec" in old else {}
            else:
                new["metadata"]["generation"] += 1
        is_due = old_meta.get("deletionGracePeriodSeconds") == 0 and key_of(old) not in self._waiting
        if is_due and not new["metadata"].get("finalizers"):
            self.remove(old)
            return new
        return self.put(self._with_managed_fields(new, manager, old, applied))

    def _merge_status(self, old: Object, status: Object) -> Object:
        """Return the status of the object ``old`` after a client has written ``status``.

        A client can add fields and conditions. It cannot overwrite those that the model's kubelets and controllers
        maintain, because real ones would immediately restore them.
        """
        if old["kind"] not in self.checks:
            return status
        before = old["status"].get("conditions", ())
        own = [condition for condition in before if condition["type"] in MANAGED_CONDITION_TYPES]
        conditions = [
            *(
                condition
                for condition in status.get("conditions", ())
                if condition["type"] not in MANAGED_CONDITION_TYPES
            ),
            *own,
        ]
        return {**status, **old["status"], **({"conditions": conditions} if conditions or before else {})}

    def _validate(self, resource: Resource, old: Object | None, new: Object) -> Object:
        check = self.checks.get(resource.kind)
        if check is None:
            return new
        name = new["metadata"]["name"]
        try:
            return check(old, new)
        except KeyError as missing:
            raise api_errors.invalid(resource, name, f"{missing.args[0]}: Required value") from None
        except (IndexError, TypeError, ValueError, AttributeError) as error:
            message = str(error)
            cause = message if message.startswith("spec.") else f"spec: Invalid value: {message}"
            raise api_errors.invalid(resource, name, cause) from None

    def _with_managed_fields(self, item: Object, manager: str, old: Object, applied: Object | None) -> Object:
        """Return ``item`` with ``managedFields`` updated for this write: its manager, time and owned fields."""
        operation, name = "Update" if applied is None else "Apply", manager or "unknown"
        new = ownership.changed_fields(old, item)
        owned, kept = new if applied is None else frozenset(ownership.leaf_fields(applied)), []
        for entry in item["metadata"].get("managedFields", ()):
            if (entry["manager"], entry["operation"]) == (name, operation):
                owned |= ownership.parse_fields(entry) if applied is None else frozenset()
            elif entry.get("fieldsV1") and not any(ownership.owns_field(entry, path) for path in new):
                kept.append(entry)
            elif remaining := ownership.parse_fields(entry) - new:
                kept.append({**entry, "fieldsV1": ownership.serialize_fields(remaining)})
        entry = {"manager": name, "operation": operation, "apiVersion": item["apiVersion"]}
        entry |= {
            "time": format_timestamp(self._now()),
            "fieldsType": "FieldsV1",
            "fieldsV1": ownership.serialize_fields(owned),
        }
        return {**item, "metadata": {**item["metadata"], "managedFields": [*kept, entry]}}

    def delete(
        self,
        kind: str,
        namespace: str,
        name: str,
        *,
        uid: str = "",
        grace: int | None = None,
        dry: bool = False,
        policy: str = "Background",
    ) -> Object:
        """Delete an object, and return its last state or its terminating state.

        A pod remains until its kubelet has stopped it, a namespace until it is empty, and any object until it has no
        finalizers. ``uid`` is an optional precondition, and ``policy`` is a key of
        :data:`FINALIZERS_BY_DELETION_POLICY`.
        """
        old = self.get(kind, namespace, name)
        meta = old["metadata"]
        if uid and uid != meta["uid"]:
            raise api_errors.conflict(self.resources[kind], name)
        if dry or key_of(old) in self._waiting:
            return old
        grace_seconds = 0 if kind != "Pod" else DEFAULT_GRACE_SECONDS if grace is None else grace
        deletion_fields = {
            "deletionTimestamp": format_timestamp(self._now() + grace_seconds),
            "deletionGracePeriodSeconds": grace_seconds,
        }
        if kind == "Namespace":
            inside = [
                dependent for stored in self._objects.values() for key, dependent in stored.items() if key[0] == name
            ]
            return self._delete_after(
                {**old, "metadata": meta | deletion_fields, "status": {"phase": "Terminating"}}, inside
            )
        if FINALIZERS_BY_DELETION_POLICY[policy] and kind not in KINDS_WITHOUT_DEPENDENTS:
            owned = self._dependents(meta["uid"])
            for dependent in owned if policy == "Orphan" else ():
                self._remove_owner_reference(dependent, meta["uid"])
            finalizing_meta = (
                meta
                | deletion_fields
                | {"finalizers": [*meta.get("finalizers", ()), FINALIZERS_BY_DELETION_POLICY[policy]]}
            )
            return self._delete_after({**old, "metadata": finalizing_meta}, [] if policy == "Orphan" else owned)
        if not grace_seconds and not meta.get("finalizers"):
            self.remove(old)
            return old
        if "deletionTimestamp" in meta and meta["deletionGracePeriodSeconds"] <= grace_seconds:
            return old
        return self.put({**old, "metadata": meta | deletion_fields})

    def _delete_after(self, item: Object, others: Objects) -> Object:
        """Store the terminating object ``item`` and delete the objects in ``others``.

        ``item`` itself is removed once those objects and their dependents are gone.
        """
        item = self.put(item)
        owners = [
            dependent["metadata"]["uid"] for dependent in others if dependent["kind"] not in KINDS_WITHOUT_DEPENDENTS
        ]
        self._waiting[key_of(item)] = [
            *others,
            *(dependent for owner in owners for dependent in self._dependents(owner)),
        ]
        for dependent in others:
            if self.find(*key_of(dependent)) is not None:
                self.delete(*key_of(dependent))
        self._finish_deletions()
        return item
