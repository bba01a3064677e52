"""What the API server of a lab has: its groups, resources and verbs."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

ALL_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch")
READ = ("get", "list", "watch")
CREATE = ("create",)


@dataclass(frozen=True, slots=True, eq=False)
class Resource:
    """One kind of objects. ``name`` is the plural, as in URLs; ``parts`` are subresources, each with its kind and
    verbs."""

    name: str
    kind: str
    group: str = ""
    version: str = "v1"
    short: tuple[str, ...] = ()
    namespaced: bool = True
    verbs: tuple[str, ...] = ALL_VERBS
    parts: dict[str, tuple[str, tuple[str, ...]]] = field(default_factory=dict)
    everywhere: bool = False
    """Part of what ``kubectl get all`` shows."""
    renamed: dict[str, str] = field(default_factory=dict)
    """Fields that have another name here than in the version in which the objects are stored: that one -> this one."""

    @property
    def api(self) -> str:
        """``apiVersion`` of its objects."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def root(self) -> str:
        """Where its URLs begin."""
        return f"/apis/{self.api}" if self.group else f"/api/{self.version}"

    def shown(self, item: dict[str, Any]) -> dict[str, Any]:
        """A stored object in this version."""
        if item.get("apiVersion") == self.api:
            return item
        return {self.renamed.get(key, key): part for key, part in item.items()} | {"apiVersion": self.api}

    def stored(self, item: dict[str, Any]) -> dict[str, Any]:
        """The reverse, but for the version: the store writes it."""
        names = {name: key for key, name in self.renamed.items()}
        return {names.get(key, key): part for key, part in item.items()}

    @property
    def full_name(self) -> str:
        """As in messages: ``deployments.apps``."""
        return f"{self.name}.{self.group}" if self.group else self.name


SCALE = ("Scale", ("get", "patch", "update"))
STATUS = ("", ("get", "patch", "update"))

NODES = Resource("nodes", "Node", short=("no",), namespaced=False, parts={"status": STATUS})
PODS = Resource(
    "pods",
    "Pod",
    short=("po",),
    everywhere=True,
    parts={
        "eviction": ("Eviction", CREATE),
        "exec": ("PodExecOptions", ("create", "get")),
        "log": ("", ("get",)),
        "status": STATUS,
    },
)
DEPLOYMENTS = Resource(
    "deployments", "Deployment", "apps", short=("deploy",), everywhere=True, parts={"scale": SCALE, "status": STATUS}
)
DAEMONSETS = Resource("daemonsets", "DaemonSet", "apps", short=("ds",), everywhere=True, parts={"status": STATUS})
REPLICASETS = Resource("replicasets", "ReplicaSet", "apps", short=("rs",), everywhere=True, verbs=("delete", *READ))
REVISIONS = Resource("controllerrevisions", "ControllerRevision", "apps", verbs=READ)
EVENTS = Resource("events", "Event", short=("ev",))
NEWER_EVENTS = Resource(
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
"""The same objects (k8s.io/kubernetes, pkg/apis/events/v1/conversion.go)."""
SLICES = Resource("endpointslices", "EndpointSlice", "discovery.k8s.io")
ENDPOINTS = Resource("endpoints", "Endpoints", short=("ep",))
LEASES = Resource("leases", "Lease", "coordination.k8s.io")
SERVICES = Resource("services", "Service", short=("svc",), everywhere=True, parts={"status": STATUS})
DEFINITIONS = Resource(
    "customresourcedefinitions",
    "CustomResourceDefinition",
    "apiextensions.k8s.io",
    short=("crd", "crds"),
    namespaced=False,
    parts={"status": STATUS},
)
NAMESPACES = Resource("namespaces", "Namespace", short=("ns",), namespaced=False, parts={"status": STATUS})
BUDGETS = Resource("poddisruptionbudgets", "PodDisruptionBudget", "policy", short=("pdb",), parts={"status": STATUS})

RESOURCES = (
    NODES,
    PODS,
    DEPLOYMENTS,
    DAEMONSETS,
    REPLICASETS,
    REVISIONS,
    EVENTS,
    SLICES,
    ENDPOINTS,
    NAMESPACES,
    SERVICES,
    LEASES,
    DEFINITIONS,
    Resource("configmaps", "ConfigMap", short=("cm",)),
    Resource("secrets", "Secret"),
    Resource("jobs", "Job", "batch", everywhere=True, parts={"status": STATUS}),
    BUDGETS,
)
"""Those that the simulated cluster uses. A lab adds all others of a real server (:meth:`fake_kube.store.Store.add`)."""


def defined(definition: dict[str, Any], version: dict[str, Any] | None = None) -> Resource:
    """What a CustomResourceDefinition defines, in one of its versions, or that in which it is stored. Raises KeyError,
    TypeError or ValueError for one that can't be read."""
    spec = definition["spec"]
    names, version = spec["names"], version or max(spec["versions"], key=lambda one: one["storage"])
    parts = (("scale", SCALE), ("status", STATUS))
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


def found(known: Iterable[Resource], group: str, version: str, name: str) -> Resource | None:
    """The resource of a URL."""
    return next((one for one in known if (one.group, one.version, one.name) == (group, version, name)), None)
