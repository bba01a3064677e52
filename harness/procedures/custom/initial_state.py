"""Rebuild the view from before a change, so that a user's function returns the reviewed plan again.

The function can put any text of the view into a command. The recorded state therefore has only numbers, and addresses
that select nodes of the current view. The rebuilt view is an approximation, so always check the digest of the plan.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import count
from typing import Any

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Node, Pod, Report, Workload
from harness.cluster.addresses import host_of, join_list, split_list
from harness.cluster.view import ServerEntry
from harness.procedures.planning import lookup


@dataclass(frozen=True, slots=True)
class InitialState:
    """The facts that a membership change overwrites. Nodes are given by their addresses.

    Attributes:
        leaders: The leader of each database.
        addresses: NODE_IPS or OVN_DB_IPS, by workload.
        replicas: The replica count, by Deployment.
    """

    labelled: tuple[str, ...]
    leaders: Mapping[str, str]
    addresses: Mapping[str, tuple[str, ...]]
    replicas: Mapping[str, int]
    min_ready_seconds: int

    @classmethod
    def from_view(cls, view: ClusterView) -> InitialState:
        central = lookup.require_central(view)
        workloads = (central, *lookup.find_clients(view))
        return cls(
            labelled=tuple(node.address for node in view.labelled()),
            leaders={db.value: host_of(leader[1].address) for db in DATABASES if (leader := view.leader(db))},
            addresses={item.name: split_list(item.env.get(_name_list_variable(item), "")) for item in workloads},
            replicas={item.name: item.replicas for item in workloads if item.kind == "Deployment"},
            min_ready_seconds=central.min_ready_seconds,
        )

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> InitialState:
        return cls(
            labelled=tuple(map(str, data["labelled"])),
            leaders={name: str(address) for name, address in data["leaders"].items()},
            addresses={name: tuple(map(str, addresses)) for name, addresses in data["addresses"].items()},
            replicas={name: int(replicas) for name, replicas in data["replicas"].items()},
            min_ready_seconds=int(data["min_ready_seconds"]),
        )

    def rebuild_view(self, view: ClusterView) -> ClusterView | None:
        """Return the healthy ``view`` as it was before the change, or None if a former member has no Node anymore."""
        addresses = self.addresses.get(CENTRAL, ())
        members = [node for address in addresses if (node := view.node_at(address)) is not None]
        pods = [pod for pod in view.pods_of(CENTRAL) if pod.ready]
        if not members or len(members) != len(addresses) or not pods:
            return None
        workloads = tuple(self._rebuild_workload(view, workload) for workload in view.workloads)
        central = next(workload for workload in workloads if workload.name == CENTRAL)
        client_lists = {item.app: item.env["OVN_DB_IPS"] for item in workloads if "OVN_DB_IPS" in item.env}
        other_pods = (
            replace(pod, env={**pod.env, "OVN_DB_IPS": client_lists[pod.app]}) if pod.app in client_lists else pod
            for pod in view.pods
            if pod.app != CENTRAL
        )
        return replace(
            view,
            nodes=tuple(self._rebuild_node(view, node) for node in view.nodes),
            pods=(*(_rebuild_pod(pods, node, central) for node in members), *other_pods),
            workloads=workloads,
            reports=tuple(report for db in DATABASES for report in self._rebuild_reports(view, db, members)),
            unfinished_run=None,
        )

    def _rebuild_node(self, view: ClusterView, node: Node) -> Node:
        key, value = view.label
        if node.address in self.labelled:
            return replace(node, labels={**node.labels, key: value})
        if node.labels.get(key) == value:
            return replace(node, labels={name: text for name, text in node.labels.items() if name != key})
        return node

    def _rebuild_workload(self, view: ClusterView, workload: Workload) -> Workload:
        if workload.name not in self.addresses:
            return workload
        addresses = tuple(address for address in self.addresses[workload.name] if view.node_at(address) is not None)
        env = {**workload.env, _name_list_variable(workload): join_list(addresses)}
        size = self.replicas.get(workload.name, workload.replicas)
        rebuilt = replace(workload, env=env, replicas=size, updated=size, ready=size, available=size, current=size)
        if workload.name != CENTRAL:
            return rebuilt
        return replace(rebuilt, paused=False, is_held=False, min_ready_seconds=self.min_ready_seconds, saved={})

    def _rebuild_reports(self, view: ClusterView, database: Database, members: list[Node]) -> Iterator[Report]:
        """Yield the status of each of ``members`` in a healthy cluster, modeled on the current leader's status."""
        current = view.leader(database)
        assert current is not None, "a healthy database has a leader"
        _, model = current
        known = {host_of(entry.address): entry.sid4 for entry in model.servers}
        unused = (name for name in map("{:04x}".format, count()) if name not in known.values())
        nicknames = {node.address: known.get(node.address) or next(unused) for node in members}
        addresses = {host: model.address.replace(host_of(model.address), host) for host in nicknames}
        leader = self.leaders.get(database.value, "")
        if leader not in nicknames:
            leader = members[0].address
        for node in members:
            is_leader = node.address == leader
            status = replace(
                model,
                nickname=nicknames[node.address],
                server_id=nicknames[node.address] + model.server_id[4:],
                address=addresses[node.address],
                role="leader" if is_leader else "follower",
                leader="self" if is_leader else nicknames[leader],
                vote="self" if is_leader else nicknames[leader],
                connections=(),
                servers=tuple(
                    ServerEntry(name, name, addresses[host], is_self=host == node.address)
                    for host, name in nicknames.items()
                ),
            )
            yield Report(node.name, database, status)


def _name_list_variable(workload: Workload) -> str:
    return "NODE_IPS" if workload.name == CENTRAL else "OVN_DB_IPS"


def _rebuild_pod(pods: list[Pod], node: Node, central: Workload) -> Pod:
    """Return the up-to-date ovn-central pod of ``node``. The node may no longer have one of the ``pods``."""
    copy = replace(pods[0], name=f"{CENTRAL}-{node.name}", node=node.name, address=node.address)
    pod = next((pod for pod in pods if pod.node == node.name), copy)
    return replace(pod, template=central.template, behind=False, env={**pod.env, "NODE_IPS": central.env["NODE_IPS"]})
