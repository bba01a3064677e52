"""Handle read, write and watch requests for API objects, in the response format that the client requests."""

import asyncio
import base64
import json
import re
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import jsonpatch
import jsonpointer
lazy import yaml

from fake_kube import api_errors, ownership, patches, resources, selectors
from fake_kube.api_errors import Refusal
from fake_kube.objects import Object
from fake_kube.resources import Resource
from fake_kube.store import FINALIZERS_BY_DELETION_POLICY, ObjectKey, WatchEvent, key_of
from harness.emulator.kube import jsonpath, schemas, tables
from harness.emulator.kube.objects import LabObjects

APPLY, JSON_PATCH = "application/apply-patch+yaml", "application/json-patch+json"
TABLE, METADATA = "as=Table", "as=PartialObjectMetadata"
INITIAL_EVENTS_END_ANNOTATION = "k8s.io/initial-events-end"
WATCH_TIMEOUT = 3600.0
"""The default timeout of a watch, in seconds."""


SELECTABLE_FIELDS = {
    "Event": (
        *(f"involvedObject.{name}" for name in ("apiVersion", "fieldPath", "kind", "name", "namespace", "uid")),
        *("involvedObject.resourceVersion", "reason", "reportingComponent", "source", "type"),
    ),
    "Job": ("status.successful",),
    "Namespace": ("status.phase",),
    "Node": ("spec.unschedulable",),
    "Pod": (
        *(
            f"spec.{name}"
            for name in ("hostNetwork", "nodeName", "restartPolicy", "schedulerName", "serviceAccountName")
        ),
        *("status.nominatedNodeName", "status.phase", "status.podIP", "status.podIPs"),
    ),
    "ReplicaSet": ("status.replicas",),
    "Secret": ("type",),
    "Service": ("spec.clusterIP", "spec.type"),
}
"""The fields that a field selector may use, by kind, in addition to the name and namespace.

See "Field Selectors" in the Kubernetes documentation.
"""
ALLOWED_OPTION_VALUES = {
    "dryRun": ["All"],
    "fieldValidation": ["Ignore", "Strict", "Warn"],
    "propagationPolicy": [*FINALIZERS_BY_DELETION_POLICY],
}
_KINDS_RETURNED_ON_DELETE = (
    "PersistentVolume",
    "PersistentVolumeClaim",
    "Pod",
    "Service",
    "ServiceAccount",
    "StorageClass",
)
"""Kinds for which a delete request returns the object. Other kinds return a Status."""


class RequestTarget(NamedTuple):
    """The target of a request URL.

    An empty ``namespace`` selects all namespaces, and an empty ``name`` selects the collection. ``part`` is the
    subresource.
    """

    resource: Resource
    namespace: str
    name: str = ""
    part: str = ""

    @property
    def path(self) -> str:
        scope = f"namespaces/{self.namespace}" * self.resource.namespaced
        return "/".join(filter(None, (self.resource.url_prefix, scope, self.resource.name, self.name, self.part)))


def parse_target(path: str, served_resources: Collection[Resource] = resources.RESOURCES) -> RequestTarget:
    """Parse a path under /api or /apis. Raise :class:`Refusal` for an unknown resource (404) or subresource."""
    segments = [word for word in path.split("/") if word]
    group, version, rest = (
        ("", segments[1], segments[2:]) if segments[0] == "api" else (segments[1], segments[2], segments[3:])
    )
    namespace = ""
    if len(rest) > 2 and rest[0] == "namespaces" and rest[2] not in ("status", "finalize"):
        namespace, rest = rest[1], rest[2:]
    resource = resources.find_resource(served_resources, group, version, rest[0]) if rest else None
    name, part = [*rest[1:], "", ""][:2]
    if (
        resource is not None
        and part not in resource.parts
        and part in schemas.real_discovery_entry(resource).get("parts", ())
    ):
        raise api_errors.not_allowed(f"{resource.name}/{part}")
    is_placed = resource is not None and (bool(namespace) is resource.namespaced or not (name or namespace))
    if resource is None or not is_placed or len(rest) > 3 or (part and part not in resource.parts):
        raise Refusal(404, "NotFound", "the server could not find the requested resource")
    return RequestTarget(resource, namespace, name, part)


def _invalid_options(kind: str, *reasons: str) -> Refusal:
    return api_errors.invalid(Resource("", f"{kind}Options", "meta.k8s.io"), "", *reasons)


def _check_options(kind: str, options: Mapping[str, Any]) -> None:
    for name, allowed in ALLOWED_OPTION_VALUES.items():
        if options.get(name) and options[name] not in (*allowed, allowed):
            supported = ", ".join(map(json.dumps, allowed))
            raise _invalid_options(
                kind, f"{name}: Unsupported value: {json.dumps(options[name])}: supported values: {supported}"
            )


def decode_body(text: bytes) -> Any:
    """Parse JSON or YAML. Raise ValueError if the text is invalid."""
    try:
        return json.loads(text)
    except ValueError:
        try:
            return json.loads(json.dumps(yaml.safe_load(text), default=lambda time: time.isoformat()))
        except (yaml.YAMLError, AttributeError, TypeError) as error:
            raise ValueError(str(error)) from None


@dataclass(frozen=True, slots=True)
class ResponseOptions:
    """The options of a request, including its response format and selectors."""

    query: Mapping[str, str]
    accept: str
    user_agent: str
    matches_selectors: Callable[[Object], bool]
    admit: Callable[[Object], None] = lambda _item: None
    """An admission check that raises :class:`Refusal` if the client may not write the object."""
    warnings: list[str] = field(default_factory=list)
    """The warnings to include in the response."""

    @staticmethod
    def parse(query: Mapping[str, str], accept: str, agent: str) -> ResponseOptions:
        """Parse the request options. Raise :class:`Refusal` for an invalid selector or parameter."""
        for name in ("gracePeriodSeconds", "limit", "timeoutSeconds"):
            if not re.fullmatch(r"-?\d*", query.get(name, "")):
                raise api_errors.bad_request(f'strconv.ParseInt: parsing "{query[name]}": invalid syntax')
        if not (version := query.get("resourceVersion") or "0").isdigit():
            why = f'resourceVersion: Invalid value: "{version}": strconv.ParseUint: parsing "{version}": invalid syntax'
            raise (
                Refusal(500, "", why)
                if "watch" in query
                else api_errors.bad_request(f"invalid resource version: {why}")
            )
        try:
            labels = selectors.compile_label_selector(query.get("labelSelector", ""))
            fields = selectors.compile_field_selector(query.get("fieldSelector", ""))
        except ValueError as error:
            raise api_errors.bad_request(str(error)) from None
        return ResponseOptions(query, accept, agent, lambda item: labels(item) and fields(item))

    @property
    def field_manager(self) -> str:
        """The field manager that is recorded for a change."""
        return self.query.get("fieldManager") or self.user_agent

    @property
    def is_dry_run(self) -> bool:
        return self.query.get("dryRun") == "All"

    def is_true(self, name: str) -> bool:
        return self.query.get(name) in ("true", "1")


@dataclass(frozen=True, slots=True)
class RecordedRequest:
    """A log entry for a request that changed the cluster or ran a command.

    ``at`` is the time in simulated seconds. ``client_name`` is the kubectl subcommand or the client's name. ``typed``
    is the script command that caused the request. ``lines`` is its call stack, innermost first, and ``files`` holds the
    file of each line. If ``files`` is empty, the lines are in the main script.
    """

    at: float
    what: str
    client_name: str
    number: int = 0
    """The sequence number of the change, starting at 1, or 0 for a read-only command."""
    typed: str = ""
    lines: tuple[int, ...] = ()
    files: tuple[str, ...] = ()

    @property
    def line(self) -> int:
        return self.lines[0] if self.lines else 0

    @property
    def file(self) -> str:
        return self.files[0] if self.files else ""

    @property
    def exec_target(self) -> str:
        """The pod or node in which the request runs a command, or "" if it does not run one."""
        match = re.match(r"exec in (\S+): ", self.what)
        return match[1] if match else ""


class RequestHandlers:
    """The request handlers for ``objects``."""

    def __init__(self, objects: LabObjects) -> None:
        self._objects = objects

    # -- response formats ---------------------------------------------------------------------------------------------

    def format_object(self, resource: Resource, item: Object, options: ResponseOptions) -> Object:
        if TABLE in options.accept:
            return self._build_table(resource, [item], options)
        return tables.metadata(item) if METADATA in options.accept else resource.from_storage_version(item)

    def unknown_field(self, resource: Resource, query: Mapping[str, str]) -> str:
        """Return the first unsupported field in the field selector, or "" if all fields are supported."""
        custom = [
            entry["jsonPath"][1:]
            for entry in (self._objects.find_crd_version(resource) or {}).get("selectableFields", ())
        ]
        supported = ("metadata.name", "metadata.namespace", *SELECTABLE_FIELDS.get(resource.kind, custom))
        requested = re.findall(r"(?:^|,)([^,!=]+)", query.get("fieldSelector", ""))
        return next((name for name in requested if name not in supported and not resource.renamed), "")

    def _build_table(self, resource: Resource, items: list[Object], options: ResponseOptions) -> Object:
        version = str(self._objects.version)
        if len(items) == 1:
            version = items[0]["metadata"]["resourceVersion"]
        include_object = options.query.get("includeObject") == "Object"
        now = self._objects.clock.now()
        columns = tables.columns(resource.kind, self._objects.find_crd_version(resource))
        return tables.build_table(columns, items, now, version=version, whole=include_object)

    def list_objects(self, request_target: RequestTarget, options: ResponseOptions) -> Object:
        """List all objects or one page of them. Every page uses the resource version of the first page."""
        query, version = options.query, self._objects.version
        requested = query.get("resourceVersion") or "0"
        if int(requested) > version:
            cause = {"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}
            raise Refusal(
                504, "Timeout", f"Timeout: {cause['message']}: {requested}, current: {version}", causes=[cause]
            )
        if query.get("resourceVersionMatch") and not query.get("resourceVersion"):
            why = "resourceVersionMatch is forbidden unless resourceVersion is provided"
            raise _invalid_options("List", f"resourceVersionMatch: Forbidden: {why}")
        start, version = 0, int(requested) if query.get("resourceVersionMatch") == "Exact" else version
        if query.get("continue"):
            try:
                version, start = map(int, base64.urlsafe_b64decode(query["continue"]).split())
            except ValueError as error:
                raise api_errors.bad_request(f"invalid continue token: continue key is not valid: {error}") from None
        items = [
            *filter(
                options.matches_selectors,
                self._objects.list_objects(request_target.resource, request_target.namespace, version),
            )
        ][start:]
        meta: Object = {"resourceVersion": str(version)}
        limit = int(query.get("limit") or 0) if query.get("resourceVersion") != "0" else 0
        if 0 < limit < len(items):
            meta["continue"] = base64.urlsafe_b64encode(f"{version} {start + limit}".encode()).decode()
            meta["remainingItemCount"], items = len(items) - limit, items[:limit]
        if TABLE in options.accept:
            return self._build_table(request_target.resource, items, options) | {"metadata": meta}
        return self._build_list(request_target.resource, items, options) | {"metadata": meta}

    def _build_list(self, resource: Resource, items: list[Object], options: ResponseOptions) -> Object:
        formatted = [self.format_object(resource, item, options) for item in items]
        if METADATA in options.accept:
            return {"kind": "PartialObjectMetadataList", "apiVersion": "meta.k8s.io/v1", "items": formatted}
        if self._objects.find_crd_version(resource) is None:
            formatted = [
                {key: value for key, value in item.items() if key not in ("apiVersion", "kind")} for item in formatted
            ]
        return {"kind": f"{resource.kind}List", "apiVersion": resource.api_version, "metadata": {}, "items": formatted}

    # -- changes ----------------------------------------------------------------------------------------------------

    def exists(self, request_target: RequestTarget) -> bool:
        try:
            return bool(self._objects.get(request_target.resource, request_target.namespace, request_target.name))
        except Refusal:
            return False

    def create(
        self, request_target: RequestTarget, body: Any, options: ResponseOptions, applied: Object | None = None
    ) -> Object:
        _check_options("Create", options.query)
        if _object_metadata(request_target, body).get("resourceVersion") and applied is None:
            raise Refusal(500, "", "resourceVersion should not be set on objects to be created")
        if "status" in request_target.resource.parts and request_target.resource is not resources.NODES:
            body = {key: part for key, part in body.items() if key != "status"}
        where = (
            request_target.resource,
            request_target.namespace,
            request_target.resource.to_storage_version(self._validate(request_target, body, None, options)),
        )
        return request_target.resource.from_storage_version(
            self._objects.create(*where, options.field_manager, dry=options.is_dry_run, applied=applied)
        )

    def replace(self, request_target: RequestTarget, body: Any, options: ResponseOptions) -> Object:
        _check_options("Update", options.query)
        meta, resource = _object_metadata(request_target, body), request_target.resource
        old = self._objects.get(resource, request_target.namespace, request_target.name)
        _check_preconditions(resource, old, {"uid": meta.get("uid")})
        is_strict = resource in (
            resources.POD_DISRUPTION_BUDGETS,
            resources.CUSTOM_RESOURCE_DEFINITIONS,
            resources.LEASES,
        )
        if not meta.get("resourceVersion") and (is_strict or self._objects.find_crd_version(resource) is not None):
            why = "metadata.resourceVersion: Invalid value: 0: must be specified for an update"
            raise api_errors.invalid(Resource("", resource.name, resource.group), request_target.name, why)
        return self._change(request_target, old, body, options)

    def patch(self, request_target: RequestTarget, kind: str, text: bytes, options: ResponseOptions) -> Object:
        kinds = [JSON_PATCH, *patches.PATCH_FUNCTIONS, APPLY]
        if self._objects.find_crd_version(request_target.resource) is not None and request_target.part != "scale":
            kinds.remove(patches.STRATEGIC_MERGE_PATCH_TYPE)  # Strategic merge patches need built-in types.
        if kind not in kinds:
            message = (
                f"the body of the request was in an unknown format - accepted media types include: {', '.join(kinds)}"
            )
            raise Refusal(415, "UnsupportedMediaType", message)
        _check_options("Patch", options.query)
        if kind == APPLY and not options.query.get("fieldManager"):
            raise _invalid_options("Patch", "fieldManager: Required value: is required for apply patch")
        if kind != APPLY and "force" in options.query:
            raise _invalid_options("Patch", "force: Forbidden: may not be specified for non-apply patch")
        try:
            patch = decode_body(text) if kind == APPLY else json.loads(text)
        except ValueError as error:
            raise api_errors.bad_request(f"error decoding patch: {error}") from None
        if not isinstance(patch, list if kind == JSON_PATCH else dict):
            raise api_errors.bad_request(
                f"error decoding patch: expected an {'array' if kind == JSON_PATCH else 'object'}"
            )
        if request_target.part == "scale":
            return self.scale(request_target, lambda old: _apply_patch(request_target, kind, old, patch), options)
        if kind == APPLY and isinstance(patch, dict):
            return self._apply(request_target, patch, options)
        old = self._objects.get(request_target.resource, request_target.namespace, request_target.name)
        new = _apply_patch(request_target, kind, request_target.resource.from_storage_version(old), patch)
        if (uid := _object_metadata(request_target, new).get("uid")) not in (None, "", old["metadata"]["uid"]):
            raise api_errors.invalid(
                request_target.resource,
                request_target.name,
                f'metadata.uid: Invalid value: "{uid}": field is immutable',
            )
        return self._change(request_target, old, new, options, patched=True)

    def _apply(self, request_target: RequestTarget, config: Object, options: ResponseOptions) -> Object:
        """Perform a server-side apply."""
        if not config.get("kind") or not config.get("apiVersion"):
            raise api_errors.bad_request(
                f"invalid object type: /{config.get('apiVersion', '')}, Kind={config.get('kind', '')}"
            )
        config = {**config, "metadata": {"name": request_target.name} | _nested_object(config, "metadata")}
        _object_metadata(request_target, config)
        stored = request_target.resource.to_storage_version(config)
        if not request_target.part and not self.exists(request_target):
            return self.create(request_target, config, options, stored)
        old = self._objects.get(request_target.resource, request_target.namespace, request_target.name)
        new = ownership.server_side_apply(old, stored, options.field_manager, force=options.is_true("force"))
        return self._change(request_target, old, request_target.resource.from_storage_version(new), options, stored)

    def _change(
        self,
        request_target: RequestTarget,
        old: Object,
        new: Object,
        options: ResponseOptions,
        applied: Object | None = None,
        **flags: bool,
    ) -> Object:
        new = self._validate(request_target, new, request_target.resource.from_storage_version(old), options, **flags)
        where = (
            request_target.resource,
            request_target.namespace,
            request_target.name,
            request_target.resource.to_storage_version(new),
        )
        status = request_target.part == "status"
        stored = self._objects.change(
            *where, options.field_manager, status=status, dry=options.is_dry_run, applied=applied
        )
        return request_target.resource.from_storage_version(stored)

    def _validate(
        self, request_target: RequestTarget, item: Object, old: Object | None, options: ResponseOptions, **flags: bool
    ) -> Object:
        """Validate, default and admit an object, and return the result. Raise :class:`Refusal` if it is rejected."""
        handlers = {"Warn": options.warnings.append, "Ignore": lambda _message: None, "Strict": None}
        unknown, version = (
            handlers[options.query.get("fieldValidation") or "Warn"],
            self._objects.find_crd_version(request_target.resource),
        )
        validated = schemas.validate_object(
            self._objects.release, request_target.resource, item, old, version=version, unknown=unknown, **flags
        )
        options.admit(validated)
        return validated

    def delete(self, request_target: RequestTarget, body: Any, request_options: ResponseOptions) -> Object:
        """Delete one object or all selected objects. ``body`` is a DeleteOptions object or an Eviction."""
        evicts, resource = request_target.part == "eviction", request_target.resource
        if evicts:
            options = {**request_options.query, **_nested_object(body, "deleteOptions")}
        else:  # The API server ignores the options in the query if the request has a body, even dryRun.
            options = dict(request_options.query if body is None else body)
        _check_options("Delete", options)
        grace, orphans = options.get("gracePeriodSeconds"), options.get("orphanDependents") in (True, "true")
        delete_options: Object = {
            "dry": bool(options.get("dryRun")),
            "grace": None if grace in (None, "") or int(grace) < 0 else int(grace),
        }
        policy = options.get("propagationPolicy") or ("Orphan" if orphans else "Background")
        if request_target.name:
            items = [self._objects.get(resource, request_target.namespace, request_target.name)]
        else:
            items = [
                *filter(
                    request_options.matches_selectors, self._objects.list_objects(resource, request_target.namespace)
                )
            ]
        for number, item in enumerate(items):
            _check_preconditions(resource, item, _nested_object(options, "preconditions"))
            if self.exists(
                RequestTarget(resource, *key_of(item)[1:], "")
            ):  # Deleting an earlier item may have deleted this one through garbage collection.
                items[number] = self._objects.delete(
                    resource, *key_of(item)[1:], evicts=evicts, policy=policy, **delete_options
                )
        if not request_target.name:
            return self._build_list(resource, items, request_options)
        meta, done = items[0]["metadata"], {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success"}
        if evicts:
            return done | {"code": 201}
        if (
            resource.kind in _KINDS_RETURNED_ON_DELETE
            or "deletionTimestamp" in meta
            or resource is resources.CUSTOM_RESOURCE_DEFINITIONS
        ):
            return resource.from_storage_version(items[0])
        return done | {"details": api_errors.object_details(resource, request_target.name) | {"uid": meta["uid"]}}

    def scale(
        self, request_target: RequestTarget, change: Callable[[Object], Object] | None, options: ResponseOptions
    ) -> Object:
        """Read or update the scale subresource. ``change`` computes the new Scale from the current one."""
        item = self._objects.get(request_target.resource, request_target.namespace, request_target.name)
        paths = (self._objects.find_crd_version(request_target.resource) or {}).get("subresources", {}).get("scale", {})
        if change is not None:
            new = change(_to_scale_object(item, paths))
            patch = _nested_object(new, "spec").get("replicas", 0)
            if not isinstance(patch, int) or patch < 0:
                why = f"spec.replicas: Invalid value: {json.dumps(patch)}: must be greater than or equal to 0"
                raise api_errors.invalid(Resource("", "Scale", "autoscaling"), request_target.name, why)
            for word in reversed(paths.get("specReplicasPath", ".spec.replicas").split(".")[1:]):
                patch = {word: patch}
            patch["metadata"] = {"resourceVersion": _nested_object(new, "metadata").get("resourceVersion")}
            where = (
                request_target.resource,
                request_target.namespace,
                request_target.name,
                patches.apply_merge_patch(item, patch),
            )
            item = self._objects.change(*where, options.field_manager, dry=options.is_dry_run)
        return _to_scale_object(item, paths)

    # -- watching ---------------------------------------------------------------------------------------------------

    async def watch(self, request_target: RequestTarget, options: ResponseOptions) -> AsyncIterator[Object]:
        """Yield the watch events after the requested resource version.

        Start with all existing objects if no version is given or ``sendInitialEvents`` is set.
        """
        try:
            async for event in self._stream_events(request_target, options):
                yield event
        except Refusal as refusal:
            yield {"type": "ERROR", "object": refusal.status}

    async def _stream_events(self, request_target: RequestTarget, options: ResponseOptions) -> AsyncIterator[Object]:
        version = int(options.query.get("resourceVersion") or 0)
        first = options.is_true("sendInitialEvents")
        seen: set[ObjectKey] = set()
        if version == 0 or first:
            version = self._objects.version
            for item in self._objects.list_objects(request_target.resource, request_target.namespace):
                if _is_targeted(request_target, key_of(item)) and options.matches_selectors(item):
                    seen.add(key_of(item))
                    yield self._build_watch_event("ADDED", request_target, item, options)
            if first:
                meta = {"resourceVersion": str(version), "annotations": {INITIAL_EVENTS_END_ANNOTATION: "true"}}
                mark = {
                    "kind": request_target.resource.kind,
                    "apiVersion": request_target.resource.api_version,
                    "metadata": meta,
                }
                yield {"type": "BOOKMARK", "object": mark}
        else:
            existing = self._objects.objects_at(request_target.resource, version).items()
            seen = {
                key for key, item in existing if _is_targeted(request_target, key) and options.matches_selectors(item)
            }
        deadline = asyncio.get_running_loop().time() + float(options.query.get("timeoutSeconds") or WATCH_TIMEOUT)
        while (remaining := deadline - asyncio.get_running_loop().time()) > 0:
            # Loop, because more changes may arrive while the events are being sent.
            while not self._objects.watches_delayed and (new := self._objects.changes_since(version)):
                for change in new:
                    version = change.version
                    event = self._to_watch_event(change, request_target, options, seen)
                    if event is not None:
                        yield event
            try:
                await asyncio.wait_for(self._objects.changed.wait(), remaining)
            except TimeoutError:
                return

    def _to_watch_event(
        self, change: WatchEvent, request_target: RequestTarget, options: ResponseOptions, seen: set[ObjectKey]
    ) -> Object | None:
        """Convert a change to a watch event, if any. An object that stops matching the selectors is DELETED."""
        key = key_of(change.item)
        if not _is_targeted(request_target, key):
            return None
        if change.kind != "DELETED" and options.matches_selectors(change.item):
            kind = "MODIFIED" if key in seen else "ADDED"
            seen.add(key)
            return self._build_watch_event(kind, request_target, change.item, options)
        if key in seen:
            seen.discard(key)
            return self._build_watch_event("DELETED", request_target, change.item, options)
        return None

    def _build_watch_event(
        self, kind: str, request_target: RequestTarget, item: Object, options: ResponseOptions
    ) -> Object:
        return {
            "type": kind,
            "object": self.format_object(request_target.resource, self._objects.to_client_view(item), options),
        }


def _is_targeted(request_target: RequestTarget, key: ObjectKey) -> bool:
    kind, namespace, name = key
    return (
        kind == request_target.resource.kind
        and request_target.namespace in ("", namespace)
        and request_target.name in ("", name)
    )


def _nested_object(body: Object, name: str) -> Object:
    """Return the JSON object in the field ``name`` of the request body ``body``, or {} if the field is absent.

    Raise :class:`Refusal` if the value is not an object. This check is for bodies that no schema has validated.
    """
    value = body.get(name) or {}
    if not isinstance(value, dict):
        raise api_errors.bad_request(
            f"json: cannot unmarshal {json.dumps(value)} into Go struct field {name} of type object"
        )
    return value


def _object_metadata(request_target: RequestTarget, body: Any) -> Object:
    """Return the metadata of a request body. Raise :class:`Refusal` if the body does not match the URL."""
    meta, resource = (body.get("metadata") or {}) if isinstance(body, dict) else None, request_target.resource
    if not isinstance(meta, dict):
        raise api_errors.bad_request(f"the object provided is unrecognized (must be of type {resource.kind})")
    kind, api = body.get("kind") or resource.kind, body.get("apiVersion") or resource.api_version
    if (kind, api) != (resource.kind, resource.api_version):
        raise api_errors.bad_request(f'{kind} in version "{api}" cannot be handled as a {resource.kind}')
    if resource.namespaced and meta.get("namespace") not in (None, "", request_target.namespace):
        raise api_errors.bad_request(
            "the namespace of the provided object does not match the namespace sent on the request"
        )
    if request_target.name and not meta.get("name"):
        raise api_errors.bad_request(
            f"the name of the object ({request_target.name} based on URL) was undeterminable: name must be provided"
        )
    if request_target.name and meta["name"] != request_target.name:
        raise api_errors.bad_request(
            f"the name of the object ({meta['name']}) does not match the name on the URL ({request_target.name})"
        )
    return meta


def _check_preconditions(resource: Resource, item: Object, expected: Object) -> None:
    """Raise :class:`Refusal` if ``item`` does not match the UID and resourceVersion preconditions in ``expected``."""
    meta = item["metadata"]
    for key, name in (("uid", "UID"), ("resourceVersion", "ResourceVersion")):
        if expected.get(key) not in (None, "", meta[key]):
            why = f"the {name} in the precondition ({expected[key]}) does not match the {name} in record ({meta[key]})"
            raise api_errors.conflict(resource, meta["name"], why)


def _apply_patch(request_target: RequestTarget, kind: str, old: Object, patch: Any) -> Object:
    """Return the patched object. Raise :class:`Refusal` if the patch cannot be applied."""
    try:
        new = (
            apply_json_patch(old, patch)
            if kind == JSON_PATCH
            else patches.PATCH_FUNCTIONS.get(kind, patches.apply_strategic_merge_patch)(old, patch)
        )
    except patches.BadPatch as error:
        raise api_errors.patch_not_applicable(request_target.resource, request_target.name, error) from None
    if not isinstance(new, dict) or not isinstance(new.get("metadata"), dict):
        raise api_errors.invalid(request_target.resource, request_target.name, "metadata: Required value")
    return new


def apply_json_patch(item: Object, patch: Any) -> Object:
    """Apply a JSON patch (RFC 6902). Raise :class:`BadPatch` on failure."""
    try:
        changed: Object = jsonpatch.apply_patch(item, patch)
    except (jsonpatch.JsonPatchException, jsonpointer.JsonPointerException, TypeError, ValueError) as error:
        raise patches.BadPatch(str(error) or type(error).__name__) from None
    return changed


def _to_scale_object(item: Object, paths: Mapping[str, str]) -> Object:
    """Build the Scale object for ``item``. ``paths`` holds the replica paths of a CustomResourceDefinition."""
    names = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
    spec, status = (
        int(jsonpath.find(f"{{{paths.get(f'{part}ReplicasPath', f'.{part}.replicas')}}}", item) or 0)
        for part in ("spec", "status")
    )
    selector = {} if paths else {"selector": selectors.format_selector(item["spec"].get("selector", {}))}
    return {
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": {name: part for name, part in item["metadata"].items() if name in names},
        "spec": {"replicas": spec} if spec else {},
        "status": {"replicas": status, **selector},
    }
