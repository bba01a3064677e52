"""API discovery responses, which kubectl requests before it lists any resource."""

from typing import Any

from tests.support.api_server import ApiServer

CORE = {"nodes": "Node", "pods": "Pod"}
APPS = {"deployments": "Deployment", "daemonsets": "DaemonSet", "statefulsets": "StatefulSet"}


def serve_discovery_and_objects(server: ApiServer, objects: list[dict[str, Any]]) -> None:
    """Make ``server`` respond to discovery requests and list ``objects``, without filtering them."""
    version = {"groupVersion": "apps/v1", "version": "v1"}
    group = {"name": "apps", "versions": [version], "preferredVersion": version}
    responses: dict[str, Any] = {
        "/api": {"kind": "APIVersions", "versions": ["v1"]},
        "/apis": {"kind": "APIGroupList", "apiVersion": "v1", "groups": [group]},
        "/api/v1": _resources("v1", CORE),
        "/apis/apps/v1": _resources("apps/v1", APPS),
    }
    for prefix, api_version, kinds in (("/api/v1/", "v1", CORE), ("/apis/apps/v1/", "apps/v1", APPS)):
        for name, kind in kinds.items():
            items = [
                {k: v for k, v in item.items() if k not in ("kind", "apiVersion")}
                for item in objects
                if item["kind"] == kind
            ]
            listing = {"kind": f"{kind}List", "apiVersion": api_version, "metadata": {}, "items": items}
            responses |= {f"{prefix}{name}": listing, f"{prefix}namespaces/kube-system/{name}": listing}
    pods = (item for item in objects if item["kind"] == "Pod")
    responses |= {f"/api/v1/namespaces/kube-system/pods/{item['metadata']['name']}": item for item in pods}
    for path, response in responses.items():
        server.answers["GET", path] = 200, response


def _resources(version: str, kinds: dict[str, str]) -> dict[str, Any]:
    resources = [
        {"name": name, "singularName": "", "namespaced": kind != "Node", "kind": kind, "verbs": ["get", "list"]}
        for name, kind in kinds.items()
    ]
    return {"kind": "APIResourceList", "groupVersion": version, "resources": resources}
