"""Requests for objects: reading, writing, watching, in the forms that clients ask for."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

import jsonpatch
import jsonpointer
import yaml

from fake_kube import answers, ownership, patches, resources, selectors
from fake_kube.answers import Refusal
from fake_kube.resources import Resource
from fake_kube.store import Change
from harness.console import schemas, tables
from harness.console.objects import Key, Objects, key_of

Object = dict[str, Any]

APPLY, POINTERS = "application/apply-patch+yaml", "application/json-patch+json"
TABLE = "as=Table"
BOOKMARK = "k8s.io/initial-events-end"
WATCH_LASTS = 3600.0
"""Seconds for which a watch stays open if the client does not say."""


class Target(NamedTuple):
    """What a URL names. ``namespace`` "" is all of them, ``name`` "" the whole list, ``part`` a subresource."""

    resource: Resource
    namespace: str
    name: str
    part: str


def target(path: str, known: Collection[Resource] = resources.RESOURCES) -> Target:
    """Read a URL below /api and /apis. Raises :class:`Refusal`: 404, as for a resource that no server has."""
    words = [word for word in path.split("/") if word]
    group, version, rest = ("", words[1], words[2:]) if words[0] == "api" else (words[1], words[2], words[3:])
    namespace = ""
    if len(rest) > 2 and rest[0] == "namespaces":
        namespace, rest = rest[1], rest[2:]
    found = resources.found(known, group, version, rest[0]) if rest else None
    if found is None or len(rest) > 3:
        raise Refusal(404, "NotFound", "the server could not find the requested resource")
    name, part = [*rest[1:], "", ""][:2]
    if part and part not in found.parts:
        raise Refusal(404, "NotFound", "the server could not find the requested resource")
    return Target(found, namespace if found.namespaced else "", name, part)


@dataclass(frozen=True, slots=True)
class Wanted:
    """How a client wants its answer, and of which objects."""

    query: Mapping[str, str]
    accept: str
    agent: str
    chosen: Callable[[Object], bool]
    admit: Callable[[Object], None] = lambda _item: None
    """Raises :class:`Refusal` if this client may not write that object."""

    @staticmethod
    def of(query: Mapping[str, str], accept: str, agent: str) -> Wanted:
        """Raises :class:`Refusal` for a selector that can't be read."""
        try:
            labels = selectors.by_labels(query.get("labelSelector", ""))
            fields = selectors.by_fields(query.get("fieldSelector", ""))
        except ValueError as error:
            raise answers.bad(str(error)) from None
        return Wanted(query, accept, agent, lambda one: labels(one) and fields(one))

    @property
    def manager(self) -> str:
        """Who changes something, as the object will say."""
        return self.query.get("fieldManager") or self.agent

    @property
    def dry(self) -> bool:
        return self.query.get("dryRun") == "All"

    def is_true(self, name: str) -> bool:
        return self.query.get(name) in ("true", "1")


@dataclass(frozen=True, slots=True)
class Asked:
    """A request that changed something, or ran a command. ``at``: cluster seconds; ``by``: kubectl's own word for the
    command, or the client's name; ``typed``: what a script called for it, and ``lines`` where, the innermost first."""

    at: float
    what: str
    by: str
    number: int = 0
    """Which change it is, from 1; 0 for a command that only looks."""
    typed: str = ""
    lines: tuple[int, ...] = ()


class Requests:
    """Carries out requests on ``objects``."""

    def __init__(self, objects: Objects) -> None:
        self._objects = objects

    # -- answers in the form that is asked for ----------------------------------------------------------------------

    def one(self, resource: Resource, item: Object, wanted: Wanted) -> Object:
        return self._table(resource, [item], wanted) if TABLE in wanted.accept else resource.shown(item)

    def _table(self, resource: Resource, items: list[Object], wanted: Wanted) -> Object:
        version = str(self._objects.version)
        if len(items) == 1:
            version = items[0]["metadata"]["resourceVersion"]
        whole = wanted.query.get("includeObject") == "Object"
        now = self._objects.times.now()
        return tables.table(resource.kind, items, now, version=version, whole=whole)

    def listed(self, about: Target, wanted: Wanted) -> Object:
        if not (wanted.query.get("resourceVersion") or "0").isdigit():
            raise answers.bad(f"resourceVersion: Invalid value: {wanted.query['resourceVersion']!r}")
        items = [one for one in self._objects.listed(about.resource, about.namespace) if wanted.chosen(one)]
        if TABLE in wanted.accept:
            return self._table(about.resource, items, wanted)
        shown = map(about.resource.shown, items)
        bare = [{key: value for key, value in one.items() if key not in ("apiVersion", "kind")} for one in shown]
        meta = {"resourceVersion": str(self._objects.version)}
        return {"kind": f"{about.resource.kind}List", "apiVersion": about.resource.api, "metadata": meta, "items": bare}

    # -- changes ----------------------------------------------------------------------------------------------------

    def create(self, about: Target, body: Any, wanted: Wanted, *, applies: bool = False) -> Object:
        if not isinstance(body, dict):
            raise answers.bad("the body of the request is no object")
        if body.get("kind") not in (None, about.resource.kind):
            raise answers.bad(
                f"{body['kind']} in version {body.get('apiVersion')!r} cannot be handled as a {about.resource.kind}"
            )
        namespace = about.namespace or "default" if about.resource.namespaced else ""
        if (body.get("metadata") or {}).get("namespace") not in (None, "", namespace):
            raise answers.bad("the namespace of the provided object does not match the namespace sent on the request")
        where = about.resource, namespace, about.resource.stored(self._read(about, body, wanted))
        return about.resource.shown(self._objects.create(*where, wanted.manager, dry=wanted.dry, applies=applies))

    def replace(self, about: Target, body: Any, wanted: Wanted) -> Object:
        if not isinstance(body, dict):
            raise answers.bad("the body of the request is no object")
        meta = body.get("metadata") or {}
        if not meta.get("name"):
            why = f"the name of the object ({about.name} based on URL) was undeterminable: name must be provided"
            raise answers.bad(why)
        if meta["name"] != about.name:
            why = f"the name of the object ({meta['name']}) does not match the name on the URL ({about.name})"
            raise answers.bad(why)
        self._check(about, about.namespace, about.name, {"uid": meta.get("uid")})
        if self._objects.definition(about.resource) is not None and not meta.get("resourceVersion"):
            why = "metadata.resourceVersion: Invalid value: 0: must be specified for an update"
            raise answers.invalid(about.resource, about.name, why)
        return self._change(about, body, wanted)

    def patch(self, about: Target, kind: str, text: bytes, wanted: Wanted) -> Object:
        kinds = [POINTERS, *patches.KINDS, APPLY]
        if self._objects.definition(about.resource) is not None:
            kinds.remove(patches.STRATEGIC)  # it needs types that only Kubernetes' own objects have
        if kind not in kinds:
            known = ", ".join(kinds)
            raise Refusal(
                415,
                "UnsupportedMediaType",
                f"the body of the request was in an unknown format - accepted media types include: {known}",
            )
        try:
            patch = yaml.safe_load(text) if kind == APPLY else json.loads(text)
        except (yaml.YAMLError, ValueError) as error:
            raise answers.bad(f"error decoding patch: {error}") from None
        if about.part == "scale":
            return self.scale(about, lambda old: _patched(about, kind, old, patch), wanted)
        if kind == APPLY and isinstance(patch, dict):
            patch = about.resource.stored(patch)
            try:
                old = self._objects.get(about.resource, about.namespace, about.name)
            except Refusal:
                return self.create(about, patch, wanted, applies=True)
            new = ownership.applied(old, patch, wanted.manager, force=wanted.is_true("force"))
            return self._change(about, new, wanted, patch)
        old = about.resource.shown(self._objects.get(about.resource, about.namespace, about.name))
        return self._change(about, _patched(about, kind, old, patch), wanted, patched=True)

    def _change(
        self, about: Target, new: Object, wanted: Wanted, applied: Object | None = None, *, patched: bool = False
    ) -> Object:
        new = self._read(about, about.resource.shown(new), wanted, patched=patched)
        where = about.resource, about.namespace, about.name, about.resource.stored(new)
        status = about.part == "status"
        found = self._objects.change(*where, wanted.manager, status=status, dry=wanted.dry, applied=applied)
        return about.resource.shown(found)

    def _read(self, about: Target, item: Object, wanted: Wanted, *, patched: bool = False) -> Object:
        """As the server keeps it. Raises :class:`Refusal`."""
        strict, definition = wanted.query.get("fieldValidation") == "Strict", self._objects.definition(about.resource)
        found = schemas.read(about.resource, item, strict=strict, patched=patched, definition=definition)
        wanted.admit(found)
        return found

    def delete(self, about: Target, body: Any, wanted: Wanted) -> Object:
        options = body if isinstance(body, dict) else {}
        orphans = "Orphan" in (options.get("propagationPolicy"), wanted.query.get("propagationPolicy"))
        grace = options.get("gracePeriodSeconds", wanted.query.get("gracePeriodSeconds"))
        dry = wanted.dry or options.get("dryRun") == ["All"]
        if about.name:
            names = [(about.namespace, about.name)]
        else:
            items = [one for one in self._objects.listed(about.resource, about.namespace) if wanted.chosen(one)]
            names = [(one["metadata"].get("namespace", ""), one["metadata"]["name"]) for one in items]
        was: Object = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success"}
        for namespace, name in names:
            self._check(about, namespace, name, options.get("preconditions") or {})
            if orphans and not dry:
                self._objects.release(about.resource, namespace, name)
            gone = self._objects.delete(about.resource, namespace, name, at_once=str(grace) == "0", dry=dry)
            was = about.resource.shown(gone)
        return was

    def _check(self, about: Target, namespace: str, name: str, wanted: Object) -> None:
        """Raises :class:`Refusal` if the object is not the one that is meant."""
        meta = self._objects.get(about.resource, namespace, name)["metadata"]
        for field in ("uid", "resourceVersion"):
            if wanted.get(field) not in (None, meta[field]):
                raise answers.conflict(about.resource, name)

    def scale(self, about: Target, change: Callable[[Object], Object] | None, wanted: Wanted) -> Object:
        """The subresource of that name; ``change`` makes the new one of the old one."""
        item = self._objects.get(about.resource, about.namespace, about.name)
        found = _scale(item)
        if change is not None:
            new = change(found)
            replicas = (new.get("spec") or {}).get("replicas", 0)
            if not isinstance(replicas, int):
                raise answers.invalid(about.resource, about.name, "spec.replicas: Invalid value: must be an integer")
            spec = {**item["spec"], "replicas": replicas}
            version = (new.get("metadata") or {}).get("resourceVersion")
            meta = {**item["metadata"], "resourceVersion": version or item["metadata"]["resourceVersion"]}
            changed = {**item, "metadata": meta, "spec": spec}
            found = _scale(self._objects.change(about.resource, about.namespace, about.name, changed, wanted.manager))
        return found

    # -- watching ---------------------------------------------------------------------------------------------------

    async def watch(self, about: Target, wanted: Wanted) -> AsyncIterator[Object]:
        """Events from a version on; without one, or if it is asked for, all that is there first."""
        try:
            async for event in self._watched(about, wanted):
                yield event
        except Refusal as refusal:
            yield {"type": "ERROR", "object": refusal.status}

    async def _watched(self, about: Target, wanted: Wanted) -> AsyncIterator[Object]:
        since = wanted.query.get("resourceVersion", "0")
        at = int(since) if since.isdigit() else 0
        first = wanted.is_true("sendInitialEvents")
        seen: set[Key] = set()
        if at == 0 or first:
            at = self._objects.version
            for item in self._objects.listed(about.resource, about.namespace):
                if self._meant(about, wanted, item):
                    seen.add(key_of(item))
                    yield self._event("ADDED", about, item, wanted)
            if first:
                meta = {"resourceVersion": str(at), "annotations": {BOOKMARK: "true"}}
                yield {
                    "type": "BOOKMARK",
                    "object": {"kind": about.resource.kind, "apiVersion": about.resource.api, "metadata": meta},
                }
        else:
            there = self._objects.at(about.resource, at).items()
            seen = {key for key, item in there if _covers(about, key) and self._meant(about, wanted, item)}
        ends = asyncio.get_running_loop().time() + float(wanted.query.get("timeoutSeconds") or WATCH_LASTS)
        while (left := ends - asyncio.get_running_loop().time()) > 0:
            while not self._objects.silent and (new := self._objects.since(at)):  # more may come while these are sent
                for change in new:
                    at = change.version
                    event = self._seen(change, about, wanted, seen)
                    if event is not None:
                        yield event
            try:
                await asyncio.wait_for(self._objects.changed.wait(), left)
            except TimeoutError:
                return

    def _meant(self, about: Target, wanted: Wanted, item: Object) -> bool:
        return about.name in ("", item["metadata"]["name"]) and wanted.chosen(item)

    def _seen(self, change: Change, about: Target, wanted: Wanted, seen: set[Key]) -> Object | None:
        """A change as whoever chooses objects sees it: what is not chosen any more is gone."""
        key = key_of(change.item)
        if not _covers(about, key):
            return None
        if change.kind != "DELETED" and self._meant(about, wanted, change.item):
            kind = "MODIFIED" if key in seen else "ADDED"
            seen.add(key)
            return self._event(kind, about, change.item, wanted)
        if key in seen:
            seen.discard(key)
            return self._event("DELETED", about, change.item, wanted)
        return None

    def _event(self, kind: str, about: Target, item: Object, wanted: Wanted) -> Object:
        return {"type": kind, "object": self.one(about.resource, self._objects.shown(item), wanted)}


def _covers(about: Target, key: Key) -> bool:
    kind, namespace, _ = key
    return kind == about.resource.kind and about.namespace in ("", namespace)


def _patched(about: Target, kind: str, old: Object, patch: Any) -> Object:
    """Raises :class:`Refusal` for a patch that does not fit."""
    try:
        new = by_pointers(old, patch) if kind == POINTERS else patches.KINDS.get(kind, patches.strategic)(old, patch)
    except patches.BadPatch as error:
        raise answers.misfit(about.resource, about.name, error) from None
    if not isinstance(new, dict) or not isinstance(new.get("metadata"), dict):
        raise answers.invalid(about.resource, about.name, "metadata: Required value")
    return new


def by_pointers(item: Object, patch: Any) -> Object:
    """A JSON patch (RFC 6902). Raises :class:`BadPatch`."""
    try:
        changed: Object = jsonpatch.apply_patch(item, patch)
    except (jsonpatch.JsonPatchException, jsonpointer.JsonPointerException, TypeError, ValueError) as error:
        raise patches.BadPatch(str(error) or type(error).__name__) from None
    return changed


def _scale(item: Object) -> Object:
    names = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")
    labels = item["spec"]["selector"]["matchLabels"]
    return {
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": {name: item["metadata"][name] for name in names},
        "spec": {"replicas": item["spec"].get("replicas", 1)},
        "status": {
            "replicas": item.get("status", {}).get("replicas", 0),
            "selector": ",".join(f"{key}={value}" for key, value in labels.items()),
        },
    }
