"""Which cluster a plan was made for: its UID, the ids that raft gave it, and those of its servers."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from harness.cluster import DATABASES, ClusterView, health


@dataclass(frozen=True, slots=True)
class Binding:
    """For each database the ids of its cluster and, by address, the first four digits of its servers' ids; ``uid`` is
    that of the namespace kube-system, "" where only text told of the cluster."""

    clusters: Mapping[str, str]
    servers: Mapping[str, Mapping[str, str]]
    uid: str = ""

    @classmethod
    def of(cls, view: ClusterView, uid: str = "") -> Binding:
        """Of a cluster as it was looked at; what nobody told is left out."""
        clusters: dict[str, str] = {}
        servers: dict[str, dict[str, str]] = {}
        for database in DATABASES:
            ids = {status.cluster_id for _, status in view.statuses(database) if status.cluster_id}
            clusters |= {database.value: ids.pop()} if len(ids) == 1 else {}
            servers[database.value] = {one.address: one.sid4 for one in health.members(view, database)}
        return cls(clusters, servers, uid)

    def is_other(self, view: ClusterView) -> str:
        """What shows that ``view`` is of another cluster, whatever its servers; "" if nothing does."""
        now = Binding.of(view).clusters
        changed = [name for name, known in self.clusters.items() if now.get(name, known) != known]
        return f"{changed[0]} has the cluster id {now[changed[0]]}, not {self.clusters[changed[0]]}" if changed else ""

    def differs(self, view: ClusterView, uid: str = "") -> str:
        """What shows that ``view`` is of another cluster, or of this one with other servers; "" if nothing does."""
        now = Binding.of(view)
        if self.uid and uid and self.uid != uid:
            return f"the plan is for cluster {self.uid}, and this is {uid}"
        if other := self.is_other(view):
            return other
        for name, known_servers in self.servers.items():
            for address, sid in known_servers.items():
                if (server := now.servers.get(name, {}).get(address, sid)) != sid:
                    return f"the {name} server at {address} was {sid}, and is {server} here"
        return ""

    def as_dict(self) -> dict[str, Any]:
        """As plain data."""
        ids = {"clusters": dict(self.clusters), "servers": {name: dict(ids) for name, ids in self.servers.items()}}
        return {**ids, **({"uid": self.uid} if self.uid else {})}

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> Binding:
        """The reverse. Raises TypeError, KeyError or AttributeError for other data."""
        servers = {name: dict(ids) for name, ids in data["servers"].items()}
        return cls(dict(data["clusters"]), servers, str(data.get("uid", "")))
