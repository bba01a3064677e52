"""Builds test clusters from one-line descriptions, such as ``3, dead c, leads nb b``.

A description has the member count, followed by events. Each event calls the cluster builder's method of that name. If
the method takes a database, ``both`` applies it to nb and sb.

Nodes are named a, b, c and so on, and the last two are spares. Node a is the initial leader. In expected messages,
``@c`` stands for the address of c.
"""

import re
from dataclasses import replace
from functools import cache, cached_property
from inspect import signature

from harness.cluster import (
    CENTRAL,
    DATABASES,
    Database,
    DatabaseCopy,
    Fact,
    NodeFiles,
    PendingServer,
    Pod,
    ServerEntry,
    Workload,
)
from harness.cluster.addresses import host_of, raft_address
from harness.cluster.rollout_order import DELETION_COST
from tests.support.views import CLUSTER_IDS, LABEL, Server, central_pod, healthy, server_id

NAMES = "abcdefg"
AT = {name: f"10.0.0.{number}" for number, name in enumerate(NAMES, 1)}
CLIENTS = {"agents": "ovs-ovn", "controller": "kube-ovn-controller", "monitor": "kube-ovn-monitor"}
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"


def abbreviate_addresses(text):
    """Replace each node address in ``text`` with ``@`` and the node's name."""
    return re.sub(r"10\.0\.0\.([1-7])\b", lambda match: f"@{NAMES[int(match[1]) - 1]}", text)


def address_list(names):
    return ",".join(AT[name] for name in names)


@cache
def build_cluster(description):
    members, *events = description.split(", ")
    builder = DescribedCluster(int(members))
    for name, *rest in map(str.split, events):
        event_method = getattr(builder, name.replace("-", "_"))
        if "db" in signature(event_method).parameters:
            for db in DATABASES if rest[0] == "both" else (Database(rest[0]),):
                event_method(db, *rest[1:])
        else:
            event_method(*rest)
    return builder


class DescribedCluster:
    """A cluster with one method per event. Code under test reads it through ``view`` and :meth:`files`."""

    def __init__(self, members):
        self.cluster = healthy(members, 2, node_names=tuple(NAMES[: members + 2]), address=lambda at: AT[NAMES[at]])
        self.cluster.kubernetes(1, 30)
        self.cluster.pods = [replace(pod, name=f"{pod.app}-{pod.node}", template="") for pod in self.cluster.pods]
        self.disks = {node.name: {} for node in self.cluster.nodes}
        self.unseen, self.not_asked, self.fields, self.answer, self.is_lab = "", [], {}, "", False
        for db, raft in self.cluster.raft.items():
            for server in raft.servers:
                self._write(db, server)

    @cached_property
    def view(self):
        view = self.cluster.view()
        reports = tuple(report for report in view.reports if (report.database, report.node) not in self.not_asked)
        return replace(view, reports=reports, **self.fields)

    def files(self, name):
        """Return a node's files. Like the Kubernetes executor, skip reading files of servers that have a leader."""
        node, _, file_name = name.partition("/")
        if node in self.unseen or (kube_node := self.view.node(node)) is None or not kube_node.ready:
            return NodeFiles(node, None)
        statuses = [dict(self.view.statuses(db)).get(node) for db in DATABASES]
        led = all(status is not None and status.has_leader for status in statuses)
        read = [
            copy for file, copy in self.disks[node].items() if copy and (not led or "last" in file or file == file_name)
        ]
        return NodeFiles(node, tuple(sorted(self.disks[node])), tuple(read))

    def _write(self, db, server):
        members = tuple((member.sid4, host_of(member.address)) for member in self.cluster.raft[db].servers)
        self.disks[server.node][db.file] = DatabaseCopy(db, db.file, CLUSTER_IDS[db], server.sid4, 7, 499, 499, members)

    def _file(self, db, node, **changes):
        self.disks[node][db.file] = replace(self.disks[node][db.file], **changes)

    def _pod(self, node, app=CENTRAL, **changes):
        (pod,) = [pod for pod in self.cluster.pods if (pod.app, pod.node) == (app, node)]
        self.cluster.put_pod(pod.name, **changes)

    def _says(self, db, node, edit):
        before = self.cluster.overrides.get((db, node), lambda status: status)
        self.cluster.overrides[db, node] = lambda status: replace(now := before(status), **edit(now))

    def _server(self, db, node):
        return next(server for server in self.cluster.raft[db].servers if server.node == node)

    # -- nodes ----------------------------------------------------------------------------------------------------

    def dead(self, nodes):
        for node in nodes:
            self.down(DATABASES[0], node)
            self.down(DATABASES[1], node)
            self.kubelet_down(node)

    def kubelet_down(self, node):
        self.cluster.put_node(node, ready=False)
        self.cluster.pods = [replace(pod, ready=False) if pod.node == node else pod for pod in self.cluster.pods]

    def node_deleted(self, node):
        self.dead(node)
        self.cluster.nodes = [other for other in self.cluster.nodes if other.name != node]
        self.cluster.pods = [pod for pod in self.cluster.pods if pod.node != node]

    def node_unlisted(self, node):
        """Omit a running node from the node list."""
        self.fields["nodes"] = tuple(other for other in self.cluster.nodes if other.name != node)

    def new_address(self, nodes):
        for node in nodes:
            self.crashing(node)
            self._pod(node, address=f"{AT[node]}0")
            self.cluster.put_node(node, address=f"{AT[node]}0")

    def labelled(self, node):
        self.cluster.label(node)

    def unlabelled(self, nodes):
        for node in nodes:
            self.cluster.label(node, None)

    def cordoned(self, node):
        self.cluster.put_node(node, unschedulable=True)
        self.cluster.put_workload(CENTRAL, placing={"tolerations": ({"key": "other", "operator": "Exists"},)})

    def control_plane(self, node):
        self.cluster.put_node(node, labels={**self.cluster.node(node).labels, CONTROL_PLANE: ""})

    def placed_by_platform(self):
        """Make ovn-central select nodes by the control plane label."""
        for node in self.cluster.nodes:
            self.cluster.put_node(node.name, labels={CONTROL_PLANE: ""} if LABEL[0] in node.labels else {})
        self.fields["label"] = CONTROL_PLANE, ""

    # -- ovn-central's pods and Deployment ------------------------------------------------------------------------

    def crashing(self, nodes):
        for node in nodes:
            self.down(DATABASES[0], node)
            self.down(DATABASES[1], node)
            self._pod(node, ready=False, restarts=7, reason="CrashLoopBackOff")

    def unready(self, node):
        self._pod(node, ready=False, ready_since=None)

    def terminating(self, node):
        self._pod(node, terminating=True)

    def evicted(self, node):
        self.crashing(node)
        self._pod(node, phase="Failed", reason="Evicted")

    def no_pod(self, nodes):
        for node in nodes:
            self.down(DATABASES[0], node)
            self.down(DATABASES[1], node)
        self.cluster.pods = [pod for pod in self.cluster.pods if pod.app != CENTRAL or pod.node not in [*nodes]]

    def pending_pod(self):
        self.cluster.pods.append(central_pod("pending", None, None, self.cluster.workloads[CENTRAL].env, None))

    def new_pod(self, node):
        """Give the node a new pod that has the Deployment's NODE_IPS and is not Ready."""
        self.cluster.pods = [pod for pod in self.cluster.pods if (pod.app, pod.node) != (CENTRAL, node)]
        new_pod = central_pod(f"new-{node}", node, AT[node], self.cluster.workloads[CENTRAL].env, None)
        self.cluster.pods.append(replace(new_pod, template=""))

    def rolled(self, nodes):
        """Give the nodes new pods that became Ready ten seconds ago."""
        for node in nodes:
            self.new_pod(node)
            self._pod(node, ready=True, ready_since=self.cluster.at - 10.0)

    def ready_since(self, node, seconds):
        self._pod(node, ready_since=None if seconds == "unknown" else float(seconds))

    def deletion_cost(self, node, cost):
        self._pod(node, annotations={DELETION_COST: cost})

    def node_ips(self, nodes):
        self.cluster.set_env(CENTRAL, "NODE_IPS", address_list(nodes))

    def held(self, nodes=""):
        """Pause the rollout and set minReadySeconds, as a plan does. Set NODE_IPS to ``nodes`` if given."""
        self.cluster.put_workload(CENTRAL, paused=True, min_ready_seconds=30)
        if nodes:
            self.node_ips(nodes)

    def paused(self):
        self.cluster.put_workload(CENTRAL, paused=True)

    def resumed(self):
        self.cluster.put_workload(CENTRAL, paused=False)

    def replicas(self, count):
        self.cluster.put_workload(CENTRAL, replicas=int(count))

    def stopped(self):
        self.no_pod([pod.node for pod in self.cluster.central() if pod.node and self.cluster.node(pod.node).ready])
        self.replicas(0)

    def variable(self, name, value):
        self.cluster.set_env(CENTRAL, name, value)

    def no_deployment(self):
        del self.cluster.workloads[CENTRAL]

    # -- raft -----------------------------------------------------------------------------------------------------

    def down(self, db, nodes):
        for server in self.cluster.raft[db].servers:
            server.running &= server.node not in [*nodes]
        self.cluster.raft[db].elect()

    def leads(self, db, node):
        assert self._server(db, node).running
        self.cluster.lead(db, node)

    def no_leader(self, db):
        self.cluster.leaderless(db)

    def just_elected(self, db):
        self.cluster.uncommitted(db, 1)

    def log_ends(self, db, last):
        self.cluster.raft[db].log_end = int(last) + 1

    def leads_too(self, db, node):
        self._says(db, node, lambda _: {"role": "leader", "leader": "self", "uncommitted": 1})

    def kicked(self, db, node):
        self.cluster.raft[db].servers.remove(self._server(db, node))
        self.cluster.raft[db].elect()
        for other, disk in self.disks.items():
            if other != node and disk.get(db.file):
                self._file(
                    db, other, members=tuple(member for member in disk[db.file].members if member[1] != AT[node])
                )

    def joined(self, db, node):
        """Add a new server on the node as a member."""
        sid = server_id(db, 16 + NAMES.index(node))
        self.cluster.raft[db].servers.append(server := Server(sid, raft_address(AT[node], db.raft_port), node))
        self._write(db, server)

    def ghost(self, db, node):
        self.cluster.ghost(db, node)

    def lagging(self, db, node):
        self.cluster.lagging(db, node, 400)

    def damaged(self, db, node):
        self._says(db, node, lambda _: {"storage": "ovsdb error: inconsistent data"})

    def cut_off(self, db, node, last):
        """Disconnect the server from its cluster, with ``last`` as its last log index."""
        alone = {"status": "disconnected from the cluster (election timeout)", "role": "candidate", "leader": "unknown"}
        self._says(db, node, lambda _: {**alone, "log_end": int(last) + 1})
        self._file(db, node, index=int(last), commit=int(last))

    def founded(self, db, node, last):
        """Make the server the leader of its own single-member cluster, with ``last`` as its last log index."""
        sid, cluster = server_id(db, 9), f"0c1d0c1d-{node}"
        me = ServerEntry(sid[:4], sid[:4], raft_address(AT[node], db.raft_port), True, None, None, 2, 4)
        own = {"cluster_id": cluster, "server_id": sid, "nickname": sid[:4], "servers": (me,), "term": 1}
        self._says(db, node, lambda _: {**own, "role": "leader", "leader": "self", "log_end": int(last) + 1})
        members = ((sid[:4], AT[node]),)
        self.disks[node][db.file] = DatabaseCopy(db, db.file, cluster, sid[:4], 1, int(last), int(last), members)

    def recovered(self, db, node, last):
        """Simulate a recovery that bootstrapped a new cluster from the node's file and kept a copy of the file."""
        self.kept(db, node, "last-copy-" + CLUSTER_IDS[db][:9] + "1")
        self.founded(db, node, last)

    def joining(self, db, node):
        new = {"cluster_id": None, "server_id": server_id(db, 8), "status": "joining cluster", "servers": ()}
        self._says(db, node, lambda _: {**new, "role": "follower", "leader": "unknown"})
        self.disks[node][db.file] = None

    def leaving(self, db, node):
        self._says(db, node, lambda _: {"status": "leaving cluster"})

    def adding(self, db, node):
        sid = server_id(db, 8)[:4]
        self.cluster.raft[db].adding = (PendingServer(sid, sid, raft_address(AT[node], db.raft_port), "catchup"),)

    def removing(self, db, node):
        self.cluster.change_pending(db, node)

    def last_heard(self, nodes, seconds):
        def edit(status):
            quiet = {AT[node]: round(float(seconds) * 1000) for node in nodes}
            return {"servers": tuple(s._replace(last_msg_ms=quiet.get(host_of(s.address))) for s in status.servers)}

        for db in DATABASES:
            for node in self.disks:
                self._says(db, node, edit)

    # -- files ----------------------------------------------------------------------------------------------------

    def copy(self, db, node, term, last, committed):
        self._file(db, node, term=int(term), index=int(last), commit=int(committed))

    def wiped(self, db, nodes):
        self.down(db, nodes)
        for node in nodes:
            del self.disks[node][db.file]

    def unreadable(self, db, nodes):
        self.down(db, nodes)
        for node in nodes:
            self.disks[node][db.file] = None

    def kept(self, db, node, ending):
        """Copy the node's database file to a name with the suffix ``ending``."""
        name = f"{db.file}.{ending}"
        self.disks[node][name] = replace(self.disks[node][db.file], name=name)

    def old_file(self, db, node):
        """Give the node a database file from an earlier membership."""
        old = self.disks["a"][db.file]
        self.disks[node][db.file] = replace(old, server_id="01d0", members=(*old.members, ("01d0", AT[node])))

    # -- clients --------------------------------------------------------------------------------------------------

    def told(self, client, nodes):
        """Set OVN_DB_IPS in the client's workload without restarting its pods."""
        self.cluster.set_env(CLIENTS[client], "OVN_DB_IPS", address_list(nodes))

    def restarted(self, client, nodes):
        workload = self.cluster.workloads[CLIENTS[client]]
        for at, pod in enumerate(self.cluster.pods):
            if pod.app == workload.app and pod.node in nodes:
                self.cluster.pods[at] = replace(pod, name=f"{pod.name}2", env=workload.env)

    def client_unready(self, client, node):
        self._pod(node, self.cluster.workloads[CLIENTS[client]].app, ready=False)

    def client_terminating(self, client, node):
        self._pod(node, self.cluster.workloads[CLIENTS[client]].app, terminating=True)

    def client_without_pods(self, client):
        self.cluster.pods = [pod for pod in self.cluster.pods if pod.app != self.cluster.workloads[CLIENTS[client]].app]

    def agents(self, count, strategy, unavailable):
        counts = dict.fromkeys(("replicas", "current", "updated"), int(count))
        self.cluster.put_workload("ovs-ovn", **counts, strategy=strategy, max_unavailable=int(unavailable))

    def no_clients(self):
        self.cluster.workloads = {CENTRAL: self.cluster.workloads[CENTRAL]}
        self.cluster.pods = self.cluster.central()

    def monitor(self, node, replicas):
        name = "kube-ovn-monitor"
        self.cluster.workloads[name] = Workload("Deployment", name, name, int(replicas), {}, 1, 1, 1, 1)
        self.cluster.pods += [Pod("monitor", name, node, AT[node], "Running", True)] * bool(int(replicas))

    # -- the installation and missing input ---------------------------------------------------------------------------

    def kubernetes(self, release):
        self.cluster.kubernetes(*map(int, release.split(".")))

    def kube_ovn(self, release):
        self.cluster.kube_ovn(release)

    def namespace(self, name):
        self.fields["namespace"] = name

    def untold(self, fact):
        self.fields["unknown"] = self.fields.get("unknown", frozenset()) | {Fact[fact]}

    def unasked(self, db, nodes):
        self.not_asked += [(db, node) for node in nodes]

    def files_unseen(self, nodes=NAMES):
        self.unseen += nodes

    def lab(self):
        self.is_lab = True

    def answers(self, *description):
        """Make commands on servers and nodes fail with this message. ``nothing`` simulates a lost response."""
        self.answer = " ".join(description)
