"""The API groups, resources and verbs that the lab's API server supports."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

ALL_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch")
READ_VERBS = ("get", "list", "watch")
CREATE_VERBS = ("create",)


@dataclass(frozen=True, slots=True, eq=False)
class Resource:
    """An API resource. ``name`` is the plural used in URLs. ``parts`` maps subresources to their kind and verbs."""

    name: str
    kind: str
    group: str = ""
    version: str = "v1"
    short: tuple[str, ...] = ()
    namespaced: bool = True
    verbs: tuple[str, ...] = ALL_VERBS
    parts: dict[str, tuple[str, tuple[str, ...]]] = field(default_factory=dict)
    everywhere: bool = False
    """Whether ``kubectl get all`` includes this resource."""
    renamed: dict[str, str] = field(default_factory=dict)
    """The fields that this API version renames, as a map from the name in the storage version to the name here."""

    @property
    def api_version(self) -> str:
        """The ``apiVersion`` of this resource's objects."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def url_prefix(self) -> str:
        """The URL prefix of this resource's API group and version."""
        return f"/apis/{self.api_version}" if self.group else f"/api/{self.version}"

    def from_storage_version(self, item: dict[str, Any]) -> dict[str, Any]:
        """Convert a stored object to this version."""
        if item.get("apiVersion") == self.api_version:
            return item
        return {self.renamed.get(key, key): part for key, part in item.items()} | {"apiVersion": self.api_version}

    def to_storage_version(self, item: dict[str, Any]) -> dict[str, Any]:
        """Convert an object's field names to the storage version. The store sets ``apiVersion``."""
        names = {name: key for key, name in self.renamed.items()}
        return {names.get(key, key): part for key, part in item.items()}

    @property
    def full_name(self) -> str:
        """The name used in messages, such as ``deployments.apps``."""
        return f"{self.name}.{self.group}" if self.group else self.name


SCALE_SUBRESOURCE = ("Scale", ("get", "patch", "update"))
STATUS_SUBRESOURCE = ("", ("get", "patch", "update"))

NODES = Resource("nodes", "Node", short=("no",), namespaced=False, parts={"status": STATUS_SUBRESOURCE})
PODS = Resource(
    "pods",
    "Pod",
    short=("po",),
    everywhere=True,
    parts={
        "eviction": ("Eviction", CREATE_VERBS),
        "exec": ("PodExecOptions", ("create", "get")),
        "log": ("", ("get",)),
        "status": STATUS_SUBRESOURCE,
    },
)
DEPLOYMENTS = Resource(
    "deployments",
    "Deployment",
    "apps",
    short=("deploy",),
    everywhere=True,
    parts={"scale": SCALE_SUBRESOURCE, "status": STATUS_SUBRESOURCE},
)
DAEMONSETS = Resource(
    "daemonsets", "DaemonSet", "apps", short=("ds",), everywhere=True, parts={"status": STATUS_SUBRESOURCE}
)
REPLICASETS = Resource(
    "replicasets", "ReplicaSet", "apps", short=("rs",), everywhere=True, verbs=("delete", *READ_VERBS)
)
CONTROLLER_REVISIONS = Resource("controllerrevisions", "ControllerRevision", "apps", verbs=READ_VERBS)
EVENTS = Resource("events", "Event", short=("ev",))
EVENTS_V1 = Resource(
    "events",
    "Event",
    "events.k8s.io",
    short=("ev",),
    renamed={
        "count": "deprecatedCount",
        "firstTimestamp": "deprecatedFirstTimestamp",
        "involvedObject": "regarding",
        "lastTimestamp": "deprecatedLastTimestamp",
        "message": "note",
        "reportingComponent": "reportingController",
        "source": "deprecatedSource",
    },
)
"""The same objects as ``EVENTS``, in a newer API (k8s.io/kubernetes, pkg/apis/events/v1/conversion.go)."""
ENDPOINT_SLICES = Resource("endpointslices", "EndpointSlice", "discovery.k8s.io")
ENDPOINTS = Resource("endpoints", "Endpoints", short=("ep",))
LEASES = Resource("leases", "Lease", "coordination.k8s.io")
SERVICES = Resource("services", "Service", short=("svc",), everywhere=True, parts={"status": STATUS_SUBRESOURCE})
CUSTOM_RESOURCE_DEFINITIONS = Resource(
    "customresourcedefinitions",
    "CustomResourceDefinition",
    "apiextensions.k8s.io",
    short=("crd", "crds"),
    namespaced=False,
    parts={"status": STATUS_SUBRESOURCE},
)
NAMESPACES = Resource("namespaces", "Namespace", short=("ns",), namespaced=False, parts={"status": STATUS_SUBRESOURCE})
POD_DISRUPTION_BUDGETS = Resource(
    "poddisruptionbudgets", "PodDisruptionBudget", "policy", short=("pdb",), parts={"status": STATUS_SUBRESOURCE}
)

RESOURCES = (
    NODES,
    PODS,
    DEPLOYMENTS,
    DAEMONSETS,
    REPLICASETS,
    CONTROLLER_REVISIONS,
    EVENTS,
    ENDPOINT_SLICES,
    ENDPOINTS,
    NAMESPACES,
    SERVICES,
    LEASES,
    CUSTOM_RESOURCE_DEFINITIONS,
    Resource("configmaps", "ConfigMap", short=("cm",)),
    Resource("secrets", "Secret"),
    Resource("jobs", "Job", "batch", everywhere=True, parts={"status": STATUS_SUBRESOURCE}),
    POD_DISRUPTION_BUDGETS,
)
"""The resources that the simulation uses.

A lab registers the other resources of a real API server with :meth:`fake_kube.store.Store.add`.
"""


def resource_from_crd(definition: dict[str, Any], version: dict[str, Any] | None = None) -> Resource:
    """Return the resource that a CustomResourceDefinition defines, in ``version`` or else its storage version.

    Raise KeyError, TypeError or ValueError if the definition is malformed.
    """
    spec = definition["spec"]
    names, version = spec["names"], version or max(spec["versions"], key=lambda candidate: candidate["storage"])
    parts = (("scale", SCALE_SUBRESOURCE), ("status", STATUS_SUBRESOURCE))
    return Resource(
        name=names["plural"],
        kind=names["kind"],
        group=spec["group"],
        version=version["name"],
        short=tuple(names.get("shortNames") or ()),
        namespaced=spec["scope"] == "Namespaced",
        parts={name: part for name, part in parts if name in (version.get("subresources") or {})},
        everywhere="all" in (names.get("categories") or ()),
    )


def find_resource(known: Iterable[Resource], group: str, version: str, name: str) -> Resource | None:
    """Return the resource with the group, version and name from a URL, or None."""
    return next(
        (resource for resource in known if (resource.group, resource.version, resource.name) == (group, version, name)),
        None,
    )
