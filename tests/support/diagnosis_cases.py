"""Test clusters for each diagnosis condition: one that has the condition, and a similar one that does not."""

from collections.abc import Callable
from dataclasses import replace

from harness.cluster import (
    DATABASES,
    ClusterView,
    Database,
    Fact,
    MemberStatus,
    NodeFiles,
    PeerConnection,
    PendingServer,
    Remark,
    Report,
    ServerEntry,
)
from harness.cluster.addresses import raft_address
from harness.cluster.client_port_probes import PortProbe, PortState
from harness.cluster.evidence import (
    Certificate,
    ChainCheck,
    Evidence,
    PodLog,
    Symptom,
    SymptomKind,
    find_start_failures,
)
from harness.cluster.file_checks import with_file_damage
from harness.cluster.file_states import FileProblem, FileState
from harness.cluster.kube_ovn_scripts import find_checksums
from harness.cluster.log_lines import Message, Severity, Subject, parse_log_line
from harness.cluster.run_record import DONE, RunRecord
from harness.cluster.script_recognition import recognize_scripts
from harness.cluster.status_precedence import RESTARTED_EMPTY
from harness.cluster.workload_fields import read_workload_settings
from harness.procedures.diagnosis.northd_query import parse_responses
from harness.procedures.diagnosis.unread_files import give_up_copy
from tests.support.views import Cluster, central_pod, healthy, names_of, server_id

A, B, C, D, E = names_of(5)
NB, SB = Database.NB, Database.SB
DAY = 86_400_000
Situation = tuple[ClusterView, dict[str, NodeFiles]]


def situation(cluster: Cluster, **files: NodeFiles) -> Situation:
    return cluster.view(), files


def change(cluster: Cluster, database: Database, name: str, edit: Callable[[MemberStatus], MemberStatus]) -> Cluster:
    """Apply ``edit`` to the status that the server on ``name`` reports, after any earlier edits."""
    before = cluster.overrides.get((database, name), lambda status: status)
    cluster.overrides[database, name] = lambda status: edit(before(status))
    return cluster


def with_last_contact(cluster: Cluster, reporter: str, **ago: int) -> Cluster:
    """Set how many milliseconds ago a node last heard from other servers. Each keyword is ``s`` and a short ID."""

    def edit(status: MemberStatus) -> MemberStatus:
        entries = (s._replace(last_msg_ms=ago.get(f"s{s.sid4}", s.last_msg_ms)) for s in status.servers)
        return replace(status, servers=tuple(entries))

    for database in DATABASES:
        change(cluster, database, reporter, edit)
    return cluster


def with_log_line(line: str, age: float | None) -> Situation:
    view = healthy(3).view()
    pod = view.central_pod(C)
    assert pod is not None
    return replace(view, evidence=(Evidence(parse_log_line(line), pod.name, "log.txt, line 2", age),)), {}


def with_exec_error(subject: Subject) -> Situation:
    cluster = healthy(3)
    message = Message("timed out after 20 s", Severity.WARNING, subject=subject)
    return replace(cluster.view(), evidence=(Evidence(message, cluster.pod_on(C).name, "exec"),)), {}


def with_chain(error: str) -> Situation:
    return replace(healthy(3).view(), chains=(ChainCheck("", "a node", error),)), {}


def with_certificate(seconds_left: float) -> Situation:
    return replace(healthy(3).view(), certificates=(Certificate("cert on a node", "a date", seconds_left),)), {}


def with_symptom(kind: SymptomKind, cluster: Cluster | None = None) -> Situation:
    return replace((cluster or healthy(3)).view(), symptoms=(Symptom(kind, "log.txt, line 2", "a line", C, "sb"),)), {}


def with_northd(*states: str) -> Situation:
    responses = {node: f"Status: {state}" for node, state in zip((A, B, C), states, strict=True)}
    return replace(healthy(3).view(), northd=parse_responses(responses)), {}


def with_lost_leader(*, seconds_ago: int) -> Situation:
    """Return a cluster in which A was elected after the leader C had lost power."""
    cluster = healthy(3).kube_ovn("v1.17.6").kill(C)
    cluster.tell(NB, A, election_started_ms=(seconds_ago - 6) * 1000, election_reason="timeout")
    return situation(with_last_contact(cluster, A, sd64b=seconds_ago * 1000))


def with_disk(*, free_mib: int | None) -> Situation:
    """Return a cluster whose files have 20 MiB each. ``free_mib`` is None if df has failed."""
    view = healthy(3).view()
    free_bytes = None if free_mib is None else free_mib << 20
    reports = (
        replace(report, file_bytes=20 << 20, free_bytes=free_bytes, has_df_failed=free_mib is None)
        for report in view.reports
    )
    return replace(view, reports=tuple(reports)), {}


def with_port_probe(state: PortState) -> Situation:
    view = healthy(3).view()
    source, target, *_ = (node.address for node in view.nodes)
    return replace(view, port_probes=(PortProbe(source, target, 6642, state, "timed out"),)), {}


def with_rejected_file(*nodes: str) -> Situation:
    view = healthy(3).view()
    reports = (with_file_damage(r, "syntax error") if r.node in nodes and r.database is SB else r for r in view.reports)
    return replace(view, reports=tuple(reports)), {}


def with_sb_leader_label(node: str) -> Situation:
    cluster = healthy(3).lead(SB, A)
    for pod in cluster.central():
        cluster.put_pod(pod.name, labels={**pod.labels, "ovn-sb-leader": str(pod.node == node).lower()})
    return situation(cluster)


def unsupported_cluster() -> Cluster:
    return healthy(3).put_workload("ovn-central", unsupported=("problem", "cause", "fix"))


def without_node(cluster: Cluster, name: str) -> Cluster:
    """Kill the node, and delete its Node object and pods."""
    cluster.kill(name)
    cluster.nodes = [node for node in cluster.nodes if node.name != name]
    cluster.pods = [pod for pod in cluster.pods if pod.node != name]
    return cluster


def pending(cluster: Cluster) -> Cluster:
    cluster.pods.append(central_pod("ovn-central-6bf58cbc97-new", None, None, cluster.central()[0].env, None))
    return cluster


def with_stray_pod(cluster: Cluster) -> Cluster:
    """Add a crash-looping pod on a node that is labeled but not in NODE_IPS."""
    cluster.label(D)
    env = cluster.central()[0].env
    pod = central_pod("ovn-central-6bf58cbc97-d", D, cluster.address(D), env, None)
    cluster.pods.append(replace(pod, ready=False, restarts=7, reason="CrashLoopBackOff"))
    return cluster


def drained(cluster: Cluster, name: str) -> Cluster:
    """Kill and drain the node, so that its pod is stuck in Terminating and the replacement pod is Pending."""
    cluster.kill(name)
    return pending(cluster.put_pod(cluster.pod_on(name).name, terminating=True))


def with_second_cluster(cluster: Cluster, name: str) -> Cluster:
    """Make the node's servers lead new single-member clusters, as after the loss of their files."""
    for database in DATABASES:
        sid = server_id(database, 9)
        address = raft_address(cluster.address(name), database.raft_port)
        me = ServerEntry(sid[:4], sid[:4], address, True, None, None, 2, 4)
        own = {"cluster_id": f"0c1d-{database}", "server_id": sid, "nickname": sid[:4], "servers": (me,)}
        cluster.tell(database, name, **own, role="leader", leader="self", term=1, log_end=5)
    return cluster


def joining(cluster: Cluster, name: str, **overrides: object) -> Cluster:
    """Make the nb server on ``name`` a joining server that is not a member yet."""
    cluster.half_removed(name)
    sid = server_id(NB, 8)
    status = {
        "database": NB.schema,
        "nickname": sid[:4],
        "server_id": sid,
        "address": raft_address(cluster.address(name), 6643),
        "cluster_id": None,
        "status": "joining cluster",
        "role": "follower",
        "leader": "unknown",
        "servers": (),
        "remotes": (raft_address("172.18.0.3", 6643),),
    }
    cluster.raft[NB].servers.append(replace(cluster.raft[SB].at(cluster.address(name))[0], sid=sid, behind=0))
    whole = cluster.raft[NB]
    whole.status_of(whole.servers[-1])
    cluster.overrides[NB, name] = lambda before: replace(before, **{**status, **overrides})  # type: ignore[arg-type]
    for other in (A, B):
        change(cluster, NB, other, lambda s: replace(s, servers=tuple(e for e in s.servers if e.sid4 != sid[:4])))
    return cluster


def adding(cluster: Cluster, address: str, phase: str = "adding: catchup") -> Cluster:
    cluster.raft[NB].adding = (PendingServer("ad90", "ad90", raft_address(address, 6643), phase),)
    return cluster


def kicked(cluster: Cluster, name: str) -> Cluster:
    """Remove the node from both databases, but keep its label, address and crash-looping pod."""
    for raft in cluster.raft.values():
        raft.remove(cluster.address(name))
        raft.elect()
    return cluster.put_pod(cluster.pod_on(name).name, ready=False, ready_since=None, restarts=7, reason="Error")


def give_up_files(view: ClusterView, name: str) -> ClusterView:
    """Return ``view`` for an operator who has given up the unread files on the node ``name``."""
    return replace(view, accepted=(give_up_copy(name),))


def moved(cluster: Cluster, name: str, address: str) -> Cluster:
    """Give the node a new address, which makes its pod crash-loop."""
    cluster.crash(name)
    cluster.put_node(name, address=address)
    return cluster.put_pod(cluster.pod_on(name).name, address=address, restarts=9, reason="CrashLoopBackOff")


def with_nb_down(cluster: Cluster, name: str) -> Cluster:
    """Stop the node's nb server and make its pod crash-loop. The sb server keeps running."""
    cluster.raft[NB].at(cluster.address(name))[0].running = False
    cluster.raft[NB].elect()
    return cluster.put_pod(cluster.pod_on(name).name, ready=False, ready_since=None, reason="CrashLoopBackOff")


def with_nb_starting(cluster: Cluster, name: str) -> Cluster:
    """Simulate a pod that has just started, in which sb is running but nb is not yet."""
    with_nb_down(cluster, name)
    return cluster.put_pod(cluster.pod_on(name).name, reason="", restarts=0)


def with_tls(cluster: Cluster, *databases: Database) -> Cluster:
    """Give the servers of ``databases`` TLS addresses. The default is both databases."""
    for database in databases or DATABASES:
        for server in cluster.raft[database].servers:
            server.address = server.address.replace("tcp:", "ssl:")
    return cluster


def secure(cluster: Cluster, *connected: str) -> Cluster:
    """Enable TLS, and connect the nb leader only to the servers with these short IDs."""
    with_tls(cluster)
    links = tuple(PeerConnection(sid, True) for sid in connected)
    links += tuple(
        PeerConnection(s.sid4, True, connected=False) for s in cluster.raft[NB].servers if s.sid4 not in connected
    )
    return change(cluster, NB, A, lambda status: replace(status, connections=links))


def unlinked(cluster: Cluster, *names: str) -> Cluster:
    """Make the sb servers on ``names`` report a closed connection between B and C."""
    ids = {name: cluster.raft[SB].at(cluster.address(name))[0].sid4 for name in (B, C)}
    for name in names:
        lost = tuple(PeerConnection(sid, True, connected=False) for other, sid in ids.items() if other != name)
        change(cluster, SB, name, lambda status, lost=lost: replace(status, connections=lost))
    return cluster


def with_one_way_link(cluster: Cluster) -> Cluster:
    """Simulate a restart of C: it has connected to B, but B has not reconnected to it yet."""
    peer_id = cluster.raft[SB].at(cluster.address(B))[0].sid4
    link = (PeerConnection(peer_id, True),)
    return change(unlinked(cluster, B), SB, C, lambda status: replace(status, connections=link))


def without_reports(view: ClusterView, database: Database, *names: str) -> ClusterView:
    """Remove the reports for ``database`` on these nodes, as if they had not been queried."""
    reports = tuple(r for r in view.reports if not (r.database is database and r.node in names))
    return replace(view, reports=reports)


def derived(view: ClusterView, database: Database, name: str) -> ClusterView:
    """Mark the server's status as inferred from the other servers."""
    reports = [replace(r, derived=r.derived or (r.database is database and r.node == name)) for r in view.reports]
    return replace(view, reports=tuple(reports))


def without_storage_status(cluster: Cluster) -> ClusterView:
    """Return a view from input that does not include the storage status."""
    return replace(cluster.view(), unknown=frozenset({Fact.STORAGE}))


def with_healthy_storage(cluster: Cluster) -> Cluster:
    for database in DATABASES:
        for name in (A, B, C):
            cluster.tell(database, name, storage="ok")
    return cluster


def errors(view: ClusterView, database: Database, message: str, *names: str) -> ClusterView:
    """Replace the reports for ``database`` on ``names`` with an error. The default is A, B and C."""
    failing = [r for r in view.reports if r.database is database and r.node in (names or (A, B, C))]
    reports = [Report(r.node, database, None, message) if r in failing else r for r in view.reports]
    return replace(view, reports=tuple(reports))


def exec_denied(view: ClusterView) -> ClusterView:
    """Return ``view`` as if exec had failed in every pod."""
    reports = (
        Report(report.node, report.database, None, "exec: forbidden", query_failed=True) for report in view.reports
    )
    return replace(view, reports=tuple(reports))


def crashing(cluster: Cluster) -> ClusterView:
    """Return a view in which every ovn-central pod is crash-looping."""
    for pod in cluster.central():
        cluster.put_pod(pod.name, ready=False, ready_since=None, restarts=9, reason="CrashLoopBackOff")
    return cluster.view()


def crashed_with_log(line: str) -> Situation:
    """Return a cluster in which every ovn-central pod crashes after it has logged ``line``."""
    view = errors(errors(crashing(healthy(3)), NB, DOWN), SB, DOWN)
    return replace(view, logs=tuple(PodLog(node, find_start_failures(line)) for node in (A, B, C))), {}


def all_readdressed() -> Situation:
    """Return a cluster in which every node has a new address, so that no server reaches another."""
    view = healthy(3).leaderless(NB).leaderless(SB).view()
    nodes = tuple(replace(node, address=f"198.51.100.{number}") for number, node in enumerate(view.nodes, 1))
    reports = (
        replace(report, status=report.status and replace(report.status, connections=())) for report in view.reports
    )
    return replace(view, nodes=nodes, reports=tuple(reports)), {}


def only(view: ClusterView, database: Database) -> ClusterView:
    """Return a view without pods that only has the reports for ``database``."""
    return replace(view, pods=(), reports=tuple(report for report in view.reports if report.database is database))


def with_leftover_files(names: tuple[str, ...]) -> Situation:
    return healthy(3, 1).view(), {D: NodeFiles(D, names)}


def with_size(sb_mib: int, memory_limit_mib: int = 0, northd_probe_ms: int | None = 180_000) -> Situation:
    view = healthy(3).view()
    sizes = {Database.NB: 1 << 20, Database.SB: sb_mib << 20}
    reports = tuple(replace(report, file_bytes=sizes[report.database]) for report in view.reports)
    pods = tuple(replace(pod, memory_limit=memory_limit_mib << 20 or None) for pod in view.pods)
    return replace(view, reports=reports, pods=pods, northd_probe_ms=northd_probe_ms), {}


def with_liveness_probe(*, failure_threshold: int) -> Situation:
    view, files = with_size(40)
    probe = {"periodSeconds": 1, "failureThreshold": failure_threshold}
    item = {"metadata": {}, "spec": {}}
    settings = read_workload_settings(item, {"readinessProbe": probe, "livenessProbe": probe})
    central, *clients = view.workloads
    return replace(view, workloads=(replace(central, settings=settings), *clients)), files


def release(ovs: str = "", kube_ovn: str = "v1.13.15") -> Situation:
    cluster = healthy(3).kube_ovn(kube_ovn)
    cluster.versions = replace(cluster.versions, ovs=ovs)
    return situation(cluster)


def with_scripts(checksums: dict[str, str] | None) -> Situation:
    """Return a healthy cluster whose scripts have ``checksums``, or else those of its release."""
    view = healthy(3).view()
    tag = view.versions.kube_ovn
    scripts = recognize_scripts(checksums or find_checksums(tag), tag)
    return replace(view, versions=replace(view.versions, scripts=scripts)), {}


def upgraded(release_on_last_node: str) -> Situation:
    cluster = healthy(3).put_workload("ovn-central", release="v1.13.15")
    return situation(cluster.put_pod(cluster.pod_on(C).name, release=release_on_last_node))


TWO_DOWN = {"sd64b": 113 * DAY, "se9f7": 113 * DAY, "s4984": 113 * DAY, "s6e84": 113 * DAY}
ALONE, DOWN = "unknown cluster", 'container not found ("ovn-central")'
RECENTLY_PARTITIONED = {"sd64b": 9000, "s4984": 9000}
OTHER_CLUSTER = "/etc/ovn/ovnnb_db.db belongs to another cluster"
REPLACED = "/etc/ovn/ovnnb_db.db is standalone"
FULL = "ovsdb error: /etc/ovn/ovnnb_db.db: write failed (No space left on device)"
THREE = "172.18.0.3,172.18.0.4,172.18.0.5"


def rolling(cluster: Cluster) -> Cluster:
    return cluster.put_pod(cluster.pod_on(A).name, template="new")


def with_pod_node_ips(cluster: Cluster, *lists: str) -> Cluster:
    """Let A lead nb and C lead sb, and set each pod's NODE_IPS to the matching entry of ``lists``."""
    cluster.lead(NB, A).lead(SB, C)
    for pod, listed in zip(cluster.central(), lists, strict=True):
        labels = {**pod.labels, "ovn-sb-leader": str(pod.node == C).lower()}
        cluster.put_pod(pod.name, env={**pod.env, "NODE_IPS": listed}, labels=labels)
    return cluster


def without_nb_leader(cluster: Cluster, *, variable_is_set: bool) -> Cluster:
    """Let A lead nb, and let the pod on C crash-loop with a NODE_IPS that lacks A."""
    cluster.lead(NB, A).kill(C)
    cluster.nodes = [replace(node, ready=True) for node in cluster.nodes]
    pod = cluster.pod_on(C)
    env = {**pod.env, "NODE_IPS": THREE.partition(",")[2]}
    cluster.put_pod(pod.name, env=env, ready=False, restarts=5, reason="CrashLoopBackOff")
    return cluster.put_workload("ovn-central", sets_version_compatibility=variable_is_set)


def cordoned(cluster: Cluster, name: str, *tolerations: dict[str, str]) -> Cluster:
    """Cordon the node, and give ovn-central a default toleration plus ``tolerations``."""
    cluster.nodes = [replace(node, unschedulable=node.name == name) for node in cluster.nodes]
    few = ({"key": "CriticalAddonsOnly", "operator": "Exists"}, *tolerations)
    return cluster.put_workload("ovn-central", placing={"tolerations": few})


def with_disconnected_server(log_end: int) -> Situation:
    """Disconnect C's nb server and set the end of its log. The last index on the other servers is 499."""
    alone = {"status": "disconnected from the cluster (election timeout)", "role": "candidate", "leader": "unknown"}
    return situation(healthy(3).tell(NB, C, log_end=log_end, **alone))


def evicted(cluster: Cluster, name: str) -> Cluster:
    """Mark the node's pod as evicted, before the leader notices that its servers are gone."""
    return cluster.put_pod(cluster.pod_on(name).name, phase="Failed", ready=False, reason="Evicted")


def with_stopped_kubelet() -> Situation:
    """Return a cluster in which C is NotReady although its servers still run."""
    view = healthy(3).view()
    return replace(view, nodes=tuple(replace(node, ready=node.name != C) for node in view.nodes)), {}


def with_trailing_command(*outdated: str) -> Situation:
    """Return a cluster whose input has an extra command after the status output."""
    return replace(healthy(3).view(), remarks=(Remark("now.txt, line 80", "kubectl ko nb kick d64b", outdated),)), {}


def unreadable(state: FileState) -> Situation:
    """Return a cluster in which listing the spare node's directory did not succeed."""
    view, files = with_leftover_files(())
    return view, {node: NodeFiles(node, None, problems=(FileProblem("", state, "exit code 137"),)) for node in files}


def after_addition(listed: int) -> Situation:
    """Return a cluster to which a finished run added D, with the first ``listed`` members in NODE_IPS."""
    cluster = healthy(4)
    cluster.set_env("ovn-central", "NODE_IPS", ",".join(cluster.view().node_ips[:listed]))
    return replace(cluster.view(), runs=(RunRecord("1", "add", D, state=DONE),)), {}


POSITIVE_CASES: dict[str, Callable[[], Situation]] = {
    "old-configuration": lambda: after_addition(3),
    "LAST-COPY": lambda: with_disconnected_server(650),
    "truncated-input": lambda: (replace(healthy(3).view(), truncated_at="cluster.txt, line 9"), {}),
    "changed-since": lambda: with_trailing_command("nb", "the pods"),
    "majority-lost": lambda: situation(with_last_contact(healthy(3).kill(B).kill(C), A, **TWO_DOWN)),
    "second-cluster": lambda: situation(with_second_cluster(healthy(3), C)),
    "majority-away": lambda: situation(healthy(3).kill(B).kill(C)),
    "exec-failed": lambda: (exec_denied(healthy(3).view()), {}),
    "tls-missing": lambda: crashed_with_log("failed to load client certificates from /var/run/tls/cacert"),
    "all-addresses-changed": all_readdressed,
    "no-answer": lambda: (errors(errors(crashing(healthy(3)), NB, DOWN), SB, DOWN), {}),
    "leader-not-asked": lambda: (derived(healthy(3).view(), NB, A), {}),
    "leader-alone": lambda: (
        without_reports(with_last_contact(healthy(3), A, **RECENTLY_PARTITIONED).view(), NB, B, C),
        {},
    ),
    "two-leaders": lambda: situation(healthy(3).tell(NB, B, role="leader", leader="self", uncommitted=1)),
    "standalone-database": lambda: (errors(healthy(3).view(), NB, "unknown cluster"), {}),
    "unsupported-mode": lambda: situation(
        healthy(3).put_workload("ovn-central", unsupported=("one replica", "no raft", "-"))
    ),
    "inconsistent-data": lambda: situation(healthy(3).tell(SB, C, storage="ovsdb error: inconsistent data")),
    "replaced-file": lambda: situation(healthy(3).tell(NB, C, storage=REPLACED)),
    "cluster-id-mismatch": lambda: situation(healthy(3).tell(NB, C, storage=OTHER_CLUSTER)),
    "disk-full": lambda: situation(healthy(3).tell(NB, C, storage=FULL)),
    "damaged-file": lambda: situation(with_nb_down(healthy(3), C)),
    "dropped-database": lambda: (errors(healthy(3).view(), NB, "unknown cluster", C), {}),
    "one-database-only": lambda: (give_up_files(healthy(3).half_removed(C).view(), C), {}),
    "closed-node": lambda: situation(cordoned(healthy(3), C)),
    "pending-addition": lambda: situation(adding(healthy(3, 1), "172.18.0.6")),
    "tls-rotation": lambda: situation(secure(healthy(3), "4984")),
    "tls-off": lambda: situation(with_tls(healthy(3)).set_env("ovn-central", "ENABLE_SSL", "false")),
    "tls-switched": lambda: situation(healthy(3).set_env("ovn-central", "ENABLE_SSL", "true")),
    "LEADER": lambda: situation(healthy(3).leaderless(NB)),
    "GHOST": lambda: situation(healthy(3).ghost(NB, C)),
    "address-changed": lambda: situation(moved(healthy(3), C, "172.18.0.23")),
    "node-object-gone": lambda: situation(without_node(healthy(3), C)),
    "dead-and-drained": lambda: situation(drained(healthy(3), C)),
    "node-silent": with_stopped_kubelet,
    "no-pod": lambda: situation(evicted(healthy(3), C)),
    "kicked-server": lambda: (give_up_files(kicked(healthy(3), C).view(), C), {}),
    "starts-anew": lambda: (errors(healthy(3).view(), NB, f"{RESTARTED_EMPTY} (term 1)", C), {}),
    "ALIVE": lambda: situation(healthy(3).kill(C)),
    "nb-leader-not-listed": lambda: situation(without_nb_leader(healthy(3).kube_ovn("v1.16.2"), variable_is_set=True)),
    "not-in-node-ips": lambda: situation(with_stray_pod(healthy(3, 1))),
    "no-connection": lambda: situation(unlinked(healthy(3), B, C)),
    "no-northd": lambda: situation(with_pod_node_ips(healthy(3), THREE[:21], THREE[:21], THREE[11:])),
    "controller-may-hang": lambda: with_lost_leader(seconds_ago=100),
    "NORTHD": lambda: with_northd("paused", "paused", "paused"),
    "file-check-failed": lambda: with_rejected_file(C),
    "second-network": lambda: with_symptom(SymptomKind.SECOND_NETWORK, unsupported_cluster()),
    "certificate-expired": lambda: with_certificate(-5),
    "certificate-invalid": lambda: with_chain("unable to get local issuer certificate"),
    "logs-not-read": lambda: with_exec_error(Subject.OVNSWAP),
    "recent-error": lambda: with_log_line("ovsdb-server: fsync failed", 20),
    "possible-error": lambda: with_log_line("ovsdb-server: fsync failed", None),
    "empty-nb": lambda: with_symptom(SymptomKind.EMPTY_NB),
    "client-port-blocked": lambda: with_port_probe(PortState.BLOCKED),
    "client-ports-not-checked": lambda: with_port_probe(PortState.UNKNOWN),
    "low-disk-space": lambda: with_disk(free_mib=103),
    "disk-space-not-checked": lambda: with_disk(free_mib=None),
    "ports-not-checked": lambda: with_symptom(SymptomKind.UNREAD_PORTS),
    "northd-failure": lambda: with_symptom(SymptomKind.NORTHD_FAILURE),
    "stale-client": lambda: with_symptom(SymptomKind.STALE_DATA),
    "leader-label": lambda: with_sb_leader_label(C),
    "file-not-verified": lambda: with_symptom(SymptomKind.UNVERIFIED_FILE),
    "HALFWAY": lambda: situation(healthy(3, 1).set_env("ovn-central", "NODE_IPS", f"{THREE},172.18.0.6")),
    "label": lambda: situation(healthy(3, 1).label(D)),
    "PODS": lambda: situation(healthy(3).put_pod("ovn-central-6bf58cbc97-1", ready=False, ready_since=None)),
    "ROLLOUT": lambda: situation(rolling(healthy(3))),
    "partly-told": lambda: (only(healthy(3).view(), NB), {}),
    "not-understood": with_trailing_command,
    "storage-not-asked": lambda: (without_storage_status(healthy(3)), {}),
    "client-cannot-connect": lambda: situation(healthy(3).set_env("kube-ovn-controller", "OVN_DB_IPS", THREE[11:])),
    "DRIFT": lambda: situation(healthy(3).set_env("ovs-ovn", "OVN_DB_IPS", "172.18.0.3")),
    "ovs-stopped": lambda: situation(healthy(3).put_workload("ovs-ovn", ready=0)),
    "controller-stopped": lambda: situation(healthy(3).put_workload("kube-ovn-controller", replicas=0)),
    "unread-file": lambda: unreadable(FileState.UNREAD),
    "FILES": lambda: with_leftover_files(("ovnnb_db.hdr",)),
    "unexplained-state": lambda: situation(
        healthy(3).put_workload("ovn-central", unsupported=("a conflict", "a cause", "a fix", "unexplained-state"))
    ),
    "invalid-node-ips": lambda: situation(healthy(3).set_env("ovn-central", "NODE_IPS", f"{A},{B},{C}")),
    "node-address-differs": lambda: situation(healthy(3).put_node(B, address="100.64.0.7")),
    "VERSION": lambda: release(kube_ovn="v1.16.1"),
    "northd-probe-too-short": lambda: with_size(40, northd_probe_ms=1000),
    "memory-limit-too-low": lambda: with_size(40, memory_limit_mib=500),
    "liveness-probe-too-short": lambda: with_liveness_probe(failure_threshold=3),
    "election-timer-too-short": lambda: with_size(400),
    "election-timer-overridden": lambda: (
        healthy(3).put_workload("ovn-central", saved={"election-timer-sb": 2000}).view(),
        {},
    ),
    "unfinished-upgrade": lambda: upgraded("v1.13.14"),
    "unknown-scripts": lambda: with_scripts({"start-db.sh": "0" * 64}),
    "ovs-release": lambda: release("3.1.4"),
}
"""For each condition ID, a function that builds a cluster with only that condition."""


def restarted() -> Situation:
    """Query only one nb server, which knows no leader. One of the other servers could still be the leader."""
    cluster = healthy(3).leaderless(NB)
    return without_reports(cluster.view(), NB, B, C), {}


def unlisted() -> Situation:
    """Return a cluster without a node list, in which a member without a pod may still have its Node object."""
    view = without_node(healthy(3), C).view()
    return replace(view, unknown=frozenset({Fact.NODES, Fact.NODE_IPS})), {}


SIMILAR_CASES: dict[str, tuple[Callable[[], Situation], str]] = {
    "old-configuration": (lambda: after_addition(4), ""),
    "LAST-COPY": (lambda: with_disconnected_server(480), "ALIVE"),
    "truncated-input": (lambda: with_trailing_command("sb"), "changed-since"),
    "changed-since": (with_trailing_command, "not-understood"),
    "majority-lost": (
        lambda: situation(with_last_contact(healthy(3).kill(B).kill(C), A, sd64b=90_000, s4984=90_000)),
        "majority-away",
    ),
    "second-cluster": (lambda: situation(healthy(3).two_leaders(NB, B)), "LEADER"),
    "majority-away": (restarted, "leader-not-asked"),
    "exec-failed": (lambda: (errors(errors(crashing(healthy(3)), NB, DOWN), SB, DOWN), {}), "no-answer"),
    "tls-missing": (lambda: crashed_with_log("write failed (No space left on device)"), "no-answer"),
    "all-addresses-changed": (lambda: crashed_with_log("host ip 172.18.0.3 not in env NODE_IPS 10.0.0.1"), "no-answer"),
    "no-answer": (lambda: (errors(errors(healthy(3).view(), NB, ALONE), SB, ALONE), {}), "standalone-database"),
    "leader-not-asked": (lambda: (derived(healthy(3).view(), NB, C), {}), ""),
    "leader-alone": (
        lambda: (without_reports(with_last_contact(healthy(5), A, **RECENTLY_PARTITIONED).view(), NB, B, C), {}),
        "ALIVE",
    ),
    "two-leaders": (lambda: situation(healthy(3).two_leaders(NB, B)), "LEADER"),
    "standalone-database": (lambda: situation(healthy(3).crash(C)), "ALIVE"),
    "unsupported-mode": (lambda: situation(healthy(3).set_env("ovn-central", "DB_CLUSTER_ADDR", "")), ""),
    "inconsistent-data": (lambda: situation(healthy(3).tell(SB, C, storage="ok")), ""),
    "cluster-id-mismatch": (lambda: situation(healthy(3).tell(NB, C, storage=REPLACED)), "replaced-file"),
    "replaced-file": (lambda: situation(healthy(3).tell(NB, C, storage="ovsdb error: x")), "inconsistent-data"),
    "disk-full": (
        lambda: situation(healthy(3).tell(SB, C, storage="ovsdb error: inconsistent data")),
        "inconsistent-data",
    ),
    "damaged-file": (lambda: situation(with_nb_starting(healthy(3), C)), "ALIVE"),
    "dropped-database": (lambda: (errors(healthy(3).view(), NB, "connection refused", C), {}), "ALIVE"),
    "one-database-only": (lambda: situation(healthy(5)), ""),
    "closed-node": (lambda: situation(cordoned(healthy(3), C, {"operator": "Exists"})), ""),
    "pending-addition": (lambda: situation(healthy(3).change_pending(NB, C)), "LEADER"),
    "tls-rotation": (lambda: situation(secure(healthy(3), "4984", "d64b")), ""),
    "tls-off": (lambda: situation(with_tls(healthy(3)).set_env("ovn-central", "ENABLE_SSL", "true")), ""),
    "tls-switched": (lambda: situation(healthy(3).set_env("ovn-central", "ENABLE_SSL", "false")), ""),
    "LEADER": (lambda: situation(healthy(3).busy(NB, 5)), ""),
    "GHOST": (lambda: situation(healthy(5)), ""),
    "address-changed": (lambda: situation(without_node(healthy(3), C)), "node-object-gone"),
    "node-object-gone": (unlisted, "ALIVE"),
    "dead-and-drained": (lambda: situation(healthy(3).kill(C)), "ALIVE"),
    "node-silent": (lambda: situation(healthy(3, 1).put_node(D, ready=False)), ""),
    "no-pod": (
        lambda: situation(
            healthy(3).put_pod("ovn-central-6bf58cbc97-2", phase="Failed", ready=False, terminating=True)
        ),
        "ALIVE",
    ),
    "kicked-server": (lambda: situation(healthy(3).crash(C)), "ALIVE"),
    "starts-anew": (lambda: (errors(healthy(3).view(), NB, "connection refused", C), {}), "ALIVE"),
    "ALIVE": (lambda: situation(healthy(3).lagging(NB, C, 10)), ""),
    "nb-leader-not-listed": (lambda: situation(without_nb_leader(healthy(3), variable_is_set=False)), "ALIVE"),
    "not-in-node-ips": (
        lambda: situation(with_stray_pod(healthy(3, 1)).set_env("ovn-central", "NODE_IPS", f"{THREE},172.18.0.6")),
        "second-cluster",
    ),
    "no-connection": (lambda: situation(with_one_way_link(healthy(3))), ""),
    "no-northd": (lambda: situation(with_pod_node_ips(healthy(3), THREE[:21], THREE, THREE[11:])), ""),
    "file-check-failed": (lambda: with_symptom(SymptomKind.UNVERIFIED_FILE), "file-not-verified"),
    "second-network": (lambda: situation(unsupported_cluster()), "unsupported-mode"),
    "certificate-expired": (lambda: with_certificate(86_400), ""),
    "certificate-invalid": (lambda: with_chain("certificate has expired"), "certificate-expired"),
    "logs-not-read": (lambda: with_exec_error(Subject.SERVER), "possible-error"),
    "unfinished-upgrade": (lambda: upgraded("v1.13.15"), ""),
    "unknown-scripts": (lambda: with_scripts(None), ""),
    "recent-error": (lambda: with_log_line("ovsdb-server: fsync failed", None), "possible-error"),
    "possible-error": (lambda: with_log_line("ovsdb-client: receive failed (Connection reset by peer)", 20), ""),
    "empty-nb": (lambda: with_symptom(SymptomKind.UNREAD_PORTS), "ports-not-checked"),
    "client-port-blocked": (lambda: with_port_probe(PortState.UNKNOWN), "client-ports-not-checked"),
    "client-ports-not-checked": (lambda: with_port_probe(PortState.OPEN), ""),
    "low-disk-space": (lambda: with_disk(free_mib=104), ""),
    "disk-space-not-checked": (lambda: with_disk(free_mib=104), ""),
    "ports-not-checked": (lambda: with_symptom(SymptomKind.EMPTY_NB), "empty-nb"),
    "northd-failure": (lambda: with_symptom(SymptomKind.STALE_DATA), "stale-client"),
    "stale-client": (lambda: with_symptom(SymptomKind.NORTHD_FAILURE), "northd-failure"),
    "leader-label": (lambda: with_sb_leader_label(A), ""),
    "file-not-verified": (lambda: with_symptom(SymptomKind.DAMAGED_FILE), "file-check-failed"),
    "HALFWAY": (lambda: situation(healthy(3, 1).label(D)), "label"),
    "label": (lambda: (replace(healthy(3, 1).label(D).view(), unknown=frozenset({Fact.LABELLED})), {}), ""),
    "PODS": (lambda: situation(healthy(3).put_pod("ovn-central-6bf58cbc97-1", restarts=4)), ""),
    "ROLLOUT": (lambda: situation(healthy(3).put_workload("ovn-central", min_ready_seconds=10)), ""),
    "partly-told": (lambda: (errors(healthy(3).view(), NB, "unknown cluster"), {}), "standalone-database"),
    "not-understood": (lambda: with_trailing_command("nb"), "changed-since"),
    "storage-not-asked": (lambda: (without_storage_status(with_healthy_storage(healthy(3))), {}), ""),
    "client-cannot-connect": (
        lambda: situation(healthy(3).set_env("kube-ovn-controller", "OVN_DB_IPS", THREE[:21])),
        "DRIFT",
    ),
    "DRIFT": (lambda: situation(healthy(3).set_env("ovs-ovn", "OVN_DB_IPS", "172.18.0.5, 172.18.0.4,172.18.0.3")), ""),
    "controller-may-hang": (lambda: with_lost_leader(seconds_ago=1000), "ALIVE"),
    "NORTHD": (lambda: with_northd("paused", "standby", "active"), ""),
    "ovs-stopped": (lambda: situation(healthy(3).put_workload("ovs-ovn", ready=1)), ""),
    "controller-stopped": (lambda: situation(healthy(3).put_workload("kube-ovn-controller", replicas=1)), ""),
    "unread-file": (lambda: unreadable(FileState.DEFERRED), ""),
    "FILES": (lambda: with_leftover_files(("ovnnb_local_config.db",)), ""),
    "unexplained-state": (
        lambda: situation(healthy(3).put_workload("ovn-central", unsupported=("a mode", "a cause", "a fix"))),
        "unsupported-mode",
    ),
    "invalid-node-ips": (lambda: situation(healthy(3).set_env("ovs-ovn", "OVN_DB_IPS", A)), "DRIFT"),
    "node-address-differs": (lambda: situation(healthy(3, 1).put_node(D, address="100.64.0.7")), ""),
    "VERSION": (lambda: release(kube_ovn=""), ""),
    "northd-probe-too-short": (lambda: with_size(40, northd_probe_ms=0), ""),
    "memory-limit-too-low": (lambda: with_size(40, memory_limit_mib=4096), ""),
    "liveness-probe-too-short": (lambda: with_liveness_probe(failure_threshold=30), ""),
    "election-timer-too-short": (lambda: with_size(40), ""),
    "election-timer-overridden": (
        lambda: (healthy(3).put_workload("ovn-central", saved={"minReadySeconds": 5}).view(), {}),
        "",
    ),
    "ovs-release": (lambda: release("3.1"), ""),
}
"""For each condition ID, a similar cluster without that condition, and the expected finding ("" for none)."""
