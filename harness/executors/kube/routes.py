"""Derive the HTTP request for a method of the package ``kubernetes``, such as ``read_namespaced_pod``, from its name.

Importing that package's generated API classes takes longer than everything else in a short command, because they load
and validate a model for every Kubernetes type. ovnswap uses only plain JSON, so it needs only the generic ApiClient.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple
from urllib.parse import quote

_GROUP_PATHS = {
    "core": "/api/v1",
    "apps": "/apis/apps/v1",
    "leases": "/apis/coordination.k8s.io/v1",
    "access": "/apis/authorization.k8s.io/v1",
    "identity": "/apis/authentication.k8s.io/v1",
}

_VERBS = {
    "list": ("GET", ("namespace",)),
    "read": ("GET", ("name", "namespace")),
    "create": ("POST", ("namespace", "body")),
    "replace": ("PUT", ("name", "namespace", "body")),
    "patch": ("PATCH", ("name", "namespace", "body")),
    "delete": ("DELETE", ("name", "namespace")),
}
"""The HTTP method and the positional parameters of each verb. Only namespaced methods have a namespace."""


class Route(NamedTuple):
    http_method: str
    path: str
    query: list[tuple[str, object]]
    body: object = None


def build_route(api: str, method: str, args: Sequence[Any], options: Mapping[str, Any]) -> Route:
    """Return the request for ``method`` of the group ``api``. ``options`` has the query parameters, and ``body``."""
    query = [(_to_camel_case(name), value) for name, value in options.items() if name != "body" and value is not None]
    if (api, method) == ("version", "get_code"):
        return Route("GET", "/version/", query)
    if (api, method) == ("custom", "list_cluster_custom_object"):
        return Route("GET", _join("/apis", args), query)
    verb, _, noun = method.removesuffix("_for_all_namespaces").partition("_")
    http_method, parameters = _VERBS[verb]
    is_namespaced = noun.startswith("namespaced_")
    values = dict(zip([name for name in parameters if is_namespaced or name != "namespace"], args, strict=True))
    parts = ["namespaces", values["namespace"]] if is_namespaced else []
    parts.append(noun.removeprefix("namespaced_").removesuffix("_log").replace("_", "") + "s")
    if "name" in values:
        parts.append(values["name"])
    if noun.endswith("_log"):
        parts.append("log")
    return Route(http_method, _join(_GROUP_PATHS[api], parts), query, values.get("body", options.get("body")))


def _join(prefix: str, parts: Sequence[str]) -> str:
    return "/".join([prefix, *(quote(part, safe="") for part in parts)])


def _to_camel_case(name: str) -> str:
    first, *others = name.removeprefix("_").split("_")
    return first + "".join(word.capitalize() for word in others)
