"""What a client asks before it does anything: which resources there are."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from fake_kube import resources
from fake_kube.resources import Resource

Object = dict[str, Any]
Known = Iterable[Resource]
"""The resources that the server has now."""


GROUPS_OF_PARTS = {"Eviction": "policy", "Scale": "autoscaling", "TokenRequest": "authentication.k8s.io"}


def core_versions() -> Object:
    return {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []}


def groups(known: Known) -> Object:
    found: dict[str, Object] = {}
    for name, version in resources.groups(known):
        told = {"groupVersion": f"{name}/{version}", "version": version}
        found.setdefault(name, {"name": name, "versions": [], "preferredVersion": told})["versions"].append(told)
    return {"kind": "APIGroupList", "apiVersion": "v1", "groups": [*found.values()]}


def listed(known: Known, name: str, version: str) -> Object | None:
    """The resources of a group; None if there is no such group."""
    found = resources.of(known, name, version)
    if not found:
        return None
    lines = sorted((line for one in found for line in _lines(one)), key=lambda line: line["name"])
    api = f"{name}/{version}" if name else version
    return {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": api, "resources": lines}


def _lines(one: Resource) -> list[Object]:
    line: Object = {
        "name": one.name,
        "singularName": one.kind.lower(),
        "namespaced": one.namespaced,
        "kind": one.kind,
        "verbs": list(one.verbs),
    }
    line |= {"shortNames": list(one.short)} if one.short else {}
    line |= {"categories": ["all"]} if one.everywhere else {}
    lines = [line]
    for part, (kind, verbs) in one.parts.items():
        sub: Object = {"name": f"{one.name}/{part}", "singularName": "", "namespaced": one.namespaced}
        sub |= {"kind": kind or one.kind, "verbs": list(verbs)}
        sub |= {"group": GROUPS_OF_PARTS[kind], "version": "v1"} if kind in GROUPS_OF_PARTS else {}
        lines.append(sub)
    return lines
