"""Sample kubectl and ovs-appctl output for a three-member cluster, which tests then reformat or corrupt."""

import json
from dataclasses import replace
from typing import Any

from harness.cluster import DATABASES, Database, MemberStatus, PeerConnection, ServerEntry
from harness.cluster.raft_status import render

ADDRESSES = {"ctl-a": "10.44.0.21", "ctl-b": "10.44.0.22", "ctl-c": "10.44.0.23"}
WORKER = ("work-d", "10.44.0.31")
PODS = dict(
    zip(ADDRESSES, ("ovn-central-5c9d7-aaaaa", "ovn-central-5c9d7-bbbbb", "ovn-central-5c9d7-ccccc"), strict=True)
)
SIDS = {
    Database.NB: dict(zip(ADDRESSES, ("a1a1", "b1b1", "c1c1"), strict=True)),
    Database.SB: dict(zip(ADDRESSES, ("a2a2", "b2b2", "c2c2"), strict=True)),
}
UUID_SUFFIX = "0000-1111-4222-8333-444455556666"


def server(database: Database, node: str, leader: str = "ctl-a", **changes: Any) -> MemberStatus:
    """Return the status of the healthy ``database`` server on ``node``, with ``changes`` applied."""
    sids = SIDS[database]
    is_leader, log_end = node == leader, changes.get("log_end", 41)

    def entry(other: str) -> ServerEntry:
        server_entry = ServerEntry(sids[other], sids[other], _raft_address(database, other), is_self=other == node)
        if is_leader:
            # The leader's own entry keeps the index at which its term started.
            next_index = 41 if other == node else log_end
            server_entry = server_entry._replace(next_index=next_index, match_index=next_index - 1)
        return (
            server_entry
            if other == node
            else server_entry._replace(last_msg_ms=700 if is_leader or other == leader else 99_000)
        )

    others = [other for other in ADDRESSES if other != node]
    status = MemberStatus(
        nickname=sids[node],
        database=database.schema,
        cluster_id=f"{'d' if database is Database.NB else 'e'}0d0{UUID_SUFFIX}",
        server_id=f"{sids[node]}{UUID_SUFFIX}",
        address=_raft_address(database, node),
        status="cluster member",
        role="leader" if is_leader else "follower",
        term=3,
        leader="self" if is_leader else sids[leader],
        vote="self" if is_leader else sids[leader],
        election_timer=5000,
        log_start=2,
        log_end=log_end,
        election_started_ms=88_000 if is_leader else None,
        election_reason="timeout" if is_leader else None,
        election_won_ms=87_990 if is_leader else None,
        connections=tuple(PeerConnection(sids[other], outgoing) for other in others for outgoing in (False, True)),
        servers=tuple(entry(other) for other in ADDRESSES),
        storage="ok",
    )
    return replace(status, **changes)


def _raft_address(database: Database, node: str) -> str:
    return f"tcp:[{ADDRESSES[node]}]:{database.raft_port}"


def status(database: Database, node: str = "ctl-a", **changes: Any) -> str:
    return render(server(database, node, **changes))


NB, SB = (status(database) for database in DATABASES)


def table(*rows: tuple[str, ...]) -> str:
    """Format ``rows`` with kubectl's column padding."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    lines = ["   ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip() for row in rows]
    return "\n".join(lines) + "\n"


POD_HEAD = ("NAME", "READY", "STATUS", "RESTARTS", "AGE", "IP", "NODE", "NOMINATED NODE", "READINESS GATES")


def pod_row(name: str, node: str, address: str, state: str = "Running", age: str = "12d") -> tuple[str, ...]:
    ready = "1/1" if state in ("Running", "Terminating") else "0/1"
    return (name, ready, state, "0", age, address, node, "<none>", "<none>")


POD_ROWS = tuple(pod_row(PODS[node], node, address) for node, address in ADDRESSES.items())
POD_TABLE = table(POD_HEAD, *POD_ROWS)


def node_row(name: str, address: str, labels: str, state: str = "Ready", release: str = "v1.29.4") -> tuple[str, ...]:
    system = ("<none>", "Debian GNU/Linux 12 (bookworm)", "6.1.0-18-amd64", "containerd://1.7.13")
    return (name, state, "control-plane", "90d", release, address, *system, labels)


NODE_HEAD = (
    *("NAME", "STATUS", "ROLES", "AGE", "VERSION", "INTERNAL-IP", "EXTERNAL-IP", "OS-IMAGE", "KERNEL-VERSION"),
    *("CONTAINER-RUNTIME", "LABELS"),
)
NODE_ROWS = (
    *(node_row(n, a, f"kube-ovn/role=master,kubernetes.io/hostname={n}") for n, a in ADDRESSES.items()),
    node_row(*WORKER, f"kubernetes.io/hostname={WORKER[0]},kubernetes.io/os=linux"),
)
NODE_TABLE = table(NODE_HEAD, *NODE_ROWS)


# -- The same cluster as Kubernetes objects ---------------------------------------------------------------------------


def node_object(name: str, address: str, **labels: str) -> dict[str, Any]:
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": "2031-03-01T08:00:00Z"}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, **labels}},
        "spec": {},
        "status": {
            "addresses": [{"type": "Hostname", "address": name}, {"type": "InternalIP", "address": address}],
            "conditions": [ready],
            "nodeInfo": {"kubeletVersion": "v1.29.4"},
            "images": [{"names": ["docker.io/kubeovn/kube-ovn:v1.9.0"], "sizeBytes": 1}],
        },
    }


def pod_object(node: str) -> dict[str, Any]:
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": "2031-03-01T09:00:00Z"}
    state = {"running": {"startedAt": "2031-03-01T08:59:00Z"}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": PODS[node],
            "namespace": "net-system",
            "labels": {"app": "ovn-central", "pod-template-hash": "5c9d7"},
        },
        "spec": {"nodeName": node, "containers": [_container()]},
        "status": {
            "phase": "Running",
            "podIP": ADDRESSES[node],
            "conditions": [ready],
            "containerStatuses": [{"name": "ovn-central", "ready": True, "restartCount": 2, "state": state}],
        },
    }


def _container(variable: str = "NODE_IPS") -> dict[str, Any]:
    mount = {"name": "host-config-ovn", "mountPath": "/etc/ovn"}
    return {
        "name": "ovn-central",
        "image": "docker.io/kubeovn/kube-ovn:v1.13.2",
        "env": [{"name": variable, "value": ",".join(reversed(ADDRESSES.values()))}],
        "volumeMounts": [mount],
    }


def deployment() -> dict[str, Any]:
    template = {
        "hostNetwork": True,
        "nodeSelector": {"kubernetes.io/os": "linux", "example.com/ovn": "yes"},
        "containers": [_container()],
        "volumes": [{"name": "host-config-ovn", "hostPath": {"path": "/srv/ovn"}}],
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "ovn-central", "namespace": "net-system"},
        "spec": {
            "replicas": 3,
            "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}},
            "template": {"metadata": {"labels": {"app": "ovn-central"}}, "spec": template},
        },
        "status": {"replicas": 3, "updatedReplicas": 3, "readyReplicas": 3, "availableReplicas": 3},
    }


def ovs_daemonset() -> dict[str, Any]:
    return {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": "ovs-ovn", "namespace": "net-system", "labels": {"app.kubernetes.io/managed-by": "Helm"}},
        "spec": {
            "updateStrategy": {"type": "OnDelete"},
            "template": {"metadata": {"labels": {"app": "ovs"}}, "spec": {"containers": [_container("OVN_DB_IPS")]}},
        },
        "status": {"desiredNumberScheduled": 4, "numberReady": 4, "updatedNumberScheduled": 4, "numberAvailable": 4},
    }


def objects() -> list[dict[str, Any]]:
    """Return all objects of the cluster, which uses a non-default namespace, node label and database directory."""
    nodes = [node_object(node, address, **{"example.com/ovn": "yes"}) for node, address in ADDRESSES.items()]
    return [*nodes, node_object(*WORKER), *map(pod_object, ADDRESSES), deployment(), ovs_daemonset()]


def as_json_list(items: list[dict[str, Any]]) -> str:
    return json.dumps(
        {"apiVersion": "v1", "items": items, "kind": "List", "metadata": {"resourceVersion": ""}}, indent=4
    )
