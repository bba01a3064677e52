"""Preflight checks for plans, each with an ID, a verdict and a reason.

A check includes a suggested fix only if the fix is manual. For the other checks, :mod:`harness.procedures.advice`
searches for a plan that fixes the problem.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Database,
    Fact,
    MemberStatus,
    Node,
    Pod,
    client_ports,
    health,
    nb_leader,
    placement,
)
from harness.cluster.addresses import host_of, split_list
from harness.cluster.client_lists import can_defer, find_deferred
from harness.cluster.failed_queries import find_unqueried_voters
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES, OK, REFUSED, WARN, Check, UnresponsivePod
from harness.cluster.problems import CHANGE_PENDING, HealthProblem
from harness.cluster.running_releases import find_central_releases, find_deleting_release
from harness.procedures.advice.remedy import Remedy
from harness.procedures.diagnosis import node_lists
from harness.procedures.diagnosis.conditions.access import advise_kubelet_restart
from harness.procedures.diagnosis.releases import advise_upgrade, detect_unknown_scripts, find_release_warnings
from harness.procedures.diagnosis.stray_servers import find_joining_servers, is_stuck, request_joiner_status
from harness.util.phrases import count_noun, join_names


def check_quorum(view: ClusterView, departing_hosts: Iterable[str]) -> list[Check]:
    """Check that each database keeps quorum after removing each host in ``departing_hosts`` (Q-STRICT).

    OVSDB does not check this itself.
    """
    checks = []
    for database in DATABASES:
        for host in departing_hosts:
            safe, members, live, needed = health.removal_keeps_quorum(view, database, host)
            seen = f"{database}: after removing {host}: {members} members, {live} live, {needed} needed"
            if safe:
                checks.append(Check("Q-STRICT", OK, seen))
                continue
            why = "the database would lose quorum, and ovsdb-server does not reject such a kick"
            if unqueried := sorted(find_unqueried_voters(view, database) - {host}):
                why = (
                    f"a voter that cannot be queried does not count as live: {join_names(map(view.name_at, unqueried))}"
                )
            todo = ""
            if health.all_member_hosts(view) == {host} and all(view.leader(db) is not None for db in DATABASES):
                seen, why = f"{view.name_at(host)} is the only member of {database}", "its removal would lose all data"
                todo = "add another member first: ovnswap plan add NODE --accept-stall"
            checks.append(Check("Q-STRICT", REFUSED, seen, why, todo, databases=(database.value,)))
    return checks


def check_raft_health(view: ClusterView, ignore: Iterable[str] = ()) -> list[Check]:
    """Check that both databases are healthy on every member that is not in ``ignore`` (LEADER, GHOST, ALIVE)."""
    skipped = frozenset(ignore)
    checks = []
    for database in DATABASES:
        name = database.value
        leader = [
            _leader_refusal(view, database, problem) for problem in health.leader_problems(view, database, skipped)
        ]
        checks += leader or [
            Check("LEADER", OK, f"{name} has one leader, which has committed an entry in its current term")
        ]
        if view.leader(database) is None:
            continue  # The other checks need the leader's status.
        ghosts = zip(health.duplicate_problems(view, database), health.duplicate_hosts(view, database), strict=True)
        checks += [_unhealthy_refusal("GHOST", problem, (host,), name) for problem, host in ghosts] or [
            Check("GHOST", OK, f"{name} has one server at each address")
        ]
        others = list(_check_members_alive(view, database, skipped))
        checks += others or [Check("ALIVE", OK, f"{name}: every member responds and is caught up")]
    return checks


def _unhealthy_refusal(
    name: str, problem: HealthProblem, hosts: tuple[str, ...], database: str, remediation: str = ""
) -> Check:
    why = "a membership change is only safe on a healthy cluster"
    return Check(name, REFUSED, problem.text, why, remediation, hosts=hosts, databases=(database,))


def _leader_refusal(view: ClusterView, database: Database, problem: HealthProblem) -> Check:
    """Return the LEADER refusal for ``problem``. Do not advise waiting for a server that may be unable to join."""
    refusal = _unhealthy_refusal("LEADER", problem, (), database.value, _leader_remediation(view, database))
    if problem.symptom.name == CHANGE_PENDING:
        for joiner in find_joining_servers(view, database):
            if (request := request_joiner_status(view, database, joiner)) is not None:
                return request.apply_to(refusal)
            if joiner.phase and is_stuck(view, database, joiner):
                return replace(refusal, todo="")  # Without advice, the remedy search looks for a plan.
    return refusal


def _leader_remediation(view: ClusterView, database: Database) -> str:
    """Return advice for a leader that is not ready for a membership change, or "" if there is no leader."""
    pair = view.leader(database)
    if pair is None:
        return ""
    if view.leader_is_derived(database):
        return f"add the status of {pair[0]} to the input; ovnswap status shows the command"
    if pair[1].change_pending:
        return (
            "wait for the pending change to finish, then try again; ovnswap status shows which server it is waiting for"
        )
    reach = f"check that the members can reach each other on {client_ports.ALL_PORTS}"
    return f"wait ten seconds, then check the status again; if the problem persists, {reach}"


def _check_members_alive(view: ClusterView, database: Database, ignore: frozenset[str]) -> Iterator[Check]:
    """Yield an ALIVE refusal for each member that is not a caught-up voter, and each server of another cluster."""
    leader = view.leader(database)
    assert leader is not None, "the caller checks that there is a leader"
    for problem in health.foreign_problems(view, database, ignore):
        foreign = (s for _, s in view.statuses(database) if s.server_id[:4] == problem.foreign_sid4)
        hosts = tuple(host_of(status.address) for status in foreign)
        yield _unhealthy_refusal("ALIVE", problem, hosts, database.value)
    for entry in leader[1].servers:
        host = host_of(entry.address)
        for problem in health.server_problems(view, database, entry, leader[1]) if host not in ignore else ():
            yield manual_advice(view, database, host).apply_to(
                _unhealthy_refusal("ALIVE", problem, (host,), database.value)
            )


MAX_TERM_GAP = 10
"""The number of terms by which a starting server may be ahead of the leader.

A leader steps down as soon as it learns of a higher term. If a server is further ahead than this, its messages do not
reach the leader, which indicates a partition.
"""


RESTART_GRACE_MS = 90_000
"""The time, in milliseconds, for which an unresponsive member is assumed to be restarting.

It also covers the 40 to 50 seconds that Kubernetes needs to notice that a node is down (kube-controller-manager's
node-monitor-grace-period).
"""


def manual_advice(view: ClusterView, database: Database, host: str) -> Remedy:
    """Return manual advice for the lagging or unresponsive member at ``host``. Its text is empty if there is none.

    The advice is to wait, to fix the member's connection or disk, or to restart its pod. Without manual advice, the
    caller searches for a plan that repairs or replaces the member, which is too drastic for a server that is only
    lagging.
    """
    own = (s for _, s in view.statuses(database) if not health.is_foreign(view, database, s))
    answer = next((status for status in own if host_of(status.address) == host), None)
    if answer is not None:
        return Remedy(_advise_on_lagging_member(view, database, host, answer))
    node = view.node_at(host)
    if node is not None and not node.ready and host in find_unqueried_voters(view, database):
        return Remedy(advise_kubelet_restart(view, node)[0])
    if node is None or not node.ready or node_lists.reconcile_commands(view, (host,)):
        return Remedy("")
    if any(hosts and host not in hosts for hosts in (health.member_hosts(view, db) for db in DATABASES)):
        return Remedy("")  # A pod that is missing from one database keeps failing its health check.
    if _is_fresh(view, node):
        ready = f"wait until it is Ready (kubectl get pod -n {view.namespace} -w), then check the status again"
        return Remedy(f"its pod has just been replaced: {ready}")
    return _advise_on_unresponsive_member(view, database, host, view.central_pod(node.name))


def _advise_on_unresponsive_member(view: ClusterView, database: Database, host: str, pod: Pod | None) -> Remedy:
    """Return advice for a member that does not respond although its node is Ready. Its text may be empty."""
    leader = view.leader(database)
    entries = leader[1].entry_at(host) if leader is not None else ()
    heard = min((entry.last_msg_ms for entry in entries if entry.last_msg_ms is not None), default=RESTART_GRACE_MS)
    if heard < RESTART_GRACE_MS and pod is not None and not pod.ready and pod.restarts > 2:
        return Remedy("")  # The pod is crash-looping.
    if heard < RESTART_GRACE_MS:
        return Remedy(
            "wait a minute, then check the status again; "
            "the server stopped responding only recently and may be restarting"
        )
    runs = pod is not None and pod.phase == "Running" and not pod.reason
    reach = f"check that {view.name_at(host)} and the other members can reach each other on {client_ports.ALL_PORTS}"
    preamble = f"its pod is running, so {reach}; if they can and the server is still unresponsive,"
    return Remedy(f"{preamble} restart that pod", kind=UnresponsivePod(preamble)) if runs else Remedy("")


def _advise_on_lagging_member(view: ClusterView, database: Database, host: str, answer: MemberStatus) -> str:
    """Return advice for a member that responds with ``answer`` but is not caught up, or "" if there is none."""
    leader = view.leader(database)
    if leader is not None and answer.server_id[:4] not in [entry.sid4 for entry in leader[1].servers]:
        return ""  # Another server has replaced this one.
    elections = answer.term - leader[1].term if leader is not None and not answer.has_leader else 0
    reach = f"check that {host} and the other members can reach each other on {client_ports.ALL_PORTS}"
    if elections > MAX_TERM_GAP:
        return f"{reach}; the server appears to be partitioned, because its term is {elections} ahead of the leader's"
    is_alone = answer.role == "candidate" or "disconnected" in answer.status
    late = f"the problem persists, {reach}" if is_alone else "the lag grows, free up its disk and restart its pod"
    return f"wait a minute for the server to catch up, then check the status again; if {late}"


def check_drift(view: ClusterView) -> list[Check]:
    """Check that NODE_IPS, OVN_DB_IPS, the labels, the replica count and the Raft members agree (DRIFT)."""
    central = view.workload(CENTRAL)
    if central is None:
        return [
            Check(
                "DRIFT",
                REFUSED,
                f"deployment/{CENTRAL} not found in namespace {view.namespace}",
                todo="pass the correct namespace with -n",
            )
        ]
    if not view.knows(Fact.NODE_IPS):
        return []
    listed = set(view.node_ips)
    differences = []
    for database in DATABASES:
        if (hosts := set(health.member_hosts(view, database))) and hosts != listed:
            differences.append(
                (
                    f"{database} has members {_format_hosts(hosts)}, but NODE_IPS lists {_format_hosts(listed)}",
                    hosts ^ listed,
                )
            )
    labelled = {node.address for node in view.labelled()}
    if labelled != listed and view.knows(Fact.LABELLED):
        differences.append(
            (
                f"the label is on {_format_hosts(labelled)}, but NODE_IPS lists {_format_hosts(listed)}",
                labelled ^ listed,
            )
        )
    if central.replicas != len(listed):
        differences.append(
            (
                (
                    f"{CENTRAL} has {count_noun(central.replicas, 'replica')}, "
                    f"but NODE_IPS lists {count_noun(len(listed), 'address', 'addresses')}"
                ),
                set(),
            )
        )
    for workload in view.workloads if view.knows(Fact.CLIENTS) else ():
        clients = set(split_list(workload.env.get("OVN_DB_IPS", "")))
        if clients and clients != listed and not can_defer(view, workload, listed):
            seen = f"{workload.ref} has OVN_DB_IPS {_format_hosts(clients)}, but NODE_IPS lists {_format_hosts(listed)}"
            differences.append((seen, clients ^ listed))
    if not differences:
        exception = ", except for a deferred DaemonSet update" if find_deferred(view) else ""
        return [Check("DRIFT", OK, f"NODE_IPS, OVN_DB_IPS, labels, replicas and members agree{exception}")]
    seen, about = (
        "; ".join(description for description, _ in differences),
        tuple(sorted({host for _, differing in differences for host in differing})),
    )
    return [Check("DRIFT", WARN, seen, "Kube-OVN does not keep these settings in sync", hosts=about)]


def check_incomplete_changes(view: ClusterView, own_hosts: Iterable[str]) -> list[Check]:
    """Check that no earlier membership change is incomplete (HALFWAY).

    Each host must be either both a Raft member and in NODE_IPS, or neither. The hosts in ``own_hosts`` are exempt,
    because the plan adds or removes them.
    """
    listed = set(view.node_ips)
    configured = health.all_member_hosts(view)
    checks = []
    for host in sorted((listed ^ configured) - set(own_hosts)) if listed and configured else ():
        mismatch = "is in NODE_IPS but is not a member" if host in listed else "is a member but is not in NODE_IPS"
        why = "an earlier change is incomplete, and two changes cannot safely overlap"
        checks.append(Check("HALFWAY", REFUSED, f"{view.name_at(host)} {mismatch}", why, hosts=(host,)))
    return checks or [Check("HALFWAY", OK, "no other node is partially added or removed")]


def _format_hosts(hosts: set[str]) -> str:
    return ",".join(sorted(hosts)) or "nothing"


def check_pods(view: ClusterView, ignore: Iterable[str] = (), old_node: str = "") -> list[Check]:
    """Check that every ovn-central pod is Ready, so that a rollout can be controlled (PODS).

    Pods on the nodes in ``ignore`` are exempt. ``old_node`` is the name of the node to remove if that node is down, or
    else "". If it was drained or its Node was deleted, the pod that replaces its pod is also exempt. That pod cannot
    be scheduled until the plan has run.
    """
    skipped = frozenset(ignore)
    here = [p for p in view.pods_of(CENTRAL) if p.active and p.node not in skipped]
    unschedulable = _find_unschedulable_pods(view, here, old_node)
    unready = [pod for pod in here if not pod.ready and pod.name not in unschedulable]
    if not unready:
        return [Check("PODS", OK, "every ovn-central pod is Ready")]
    why = "a plan could not control the restart order, because a rollout replaces unready pods first"
    if not any(pod.ready for pod in view.pods_of(CENTRAL)):
        why = "no ovn-central pod is Ready, so both databases may be down"
    return [_unready_pod_refusal(view, pod, why) for pod in unready]


def _find_unschedulable_pods(view: ClusterView, pods: list[Pod], old_node: str) -> list[str]:
    """Return the names of the Pending ``pods`` that are expected to have no node until a plan has run."""
    central = view.workload(CENTRAL)
    # An interrupted run can leave an extra replica.
    has_extra_replica = central is not None and central.replicas > len(view.labelled())
    has_extra_replica |= bool(old_node) and not any(p.active and p.node == old_node for p in view.pods_of(CENTRAL))
    waiting = [pod.name for pod in pods if pod.node is None and pod.phase == "Pending"]
    # Each member that has lost its node and its pod leaves one pod Pending until the member is replaced.
    gone = {host for host in health.all_member_hosts(view) if (node := view.node_at(host)) is None or not node.ready}
    gone -= {pod.address for pod in view.pods_of(CENTRAL) if pod.active}
    return waiting if has_extra_replica else waiting[: len(gone)]


def _unready_pod_refusal(view: ClusterView, pod: Pod, why: str) -> Check:
    node = view.node(pod.node or "")
    seen = f"pod {pod.name} on {pod.node} is not Ready" if pod.node else f"pod {pod.name} is not scheduled"
    if pod.reason:
        seen += f": {pod.reason}"
    advice = f"wait until the pod is Ready, or find the cause: kubectl describe pod -n {view.namespace} {pod.name}"
    host = node.address if node is not None else pod.address
    todo = advice if node is None or node.ready else ""
    return Check("PODS", REFUSED, seen, why, todo, hosts=(host,) if host else ())


def check_rollout(view: ClusterView, after: tuple[str, ...]) -> list[Check]:
    """Check that no other rollout is in progress, because the old node's pod must be replaced last (ROLLOUT).

    During another rollout, there would be several old ReplicaSets, and the oldest shrinks first regardless of pod
    deletion costs (Kubernetes: ``scaleDownOldReplicaSetsForRollingUpdate``).

    ``after`` is the value of NODE_IPS at the end of the plan. If the Deployment already has it, the rollout belongs to
    this procedure and is accepted.
    """
    central = view.workload(CENTRAL)
    pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node]
    if central is None or view.node_ips == after or len({pod.template for pod in pods}) < 2:
        return []
    if central.paused and len({pod.env.get("NODE_IPS") for pod in pods}) > 1:
        return []  # An interrupted run left this state, and the plan continues it one pod at a time.
    at = f"deployment/{CENTRAL} -n {view.namespace}"
    resume = f"kubectl rollout resume {at}; " if central.paused else ""
    seen, why = (
        f"another rollout of {CENTRAL} is in progress",
        "the plan could not ensure that the old node's pod is replaced last",
    )
    return [Check("ROLLOUT", REFUSED, seen, why, f"wait for it to finish: {resume}kubectl rollout status {at}")]


def check_old_node_starting(view: ClusterView, after: tuple[str, ...], old_node: Node) -> list[Check]:
    """Refuse to kick an old node that appears dead only because its pod was just replaced and is starting (ROLLOUT).

    The check is skipped once the node has been kicked from a database. For ``after``, see :func:`check_rollout`.
    """
    if any(old_node.address not in health.member_hosts(view, database) for database in DATABASES):
        return []
    if view.node_ips == after or not old_node.ready or old_node not in view.labelled() or not _is_fresh(view, old_node):
        return []
    fallback = (
        "if it never becomes Ready, remove the node's label and try again: "
        f"kubectl label node {old_node.name} {view.label[0]}-"
    )
    seen, why = (
        f"the pod on {old_node.name} is still starting",
        "its servers are not necessarily dead, and may be back shortly",
    )
    return [Check("ROLLOUT", REFUSED, seen, why, f"wait until it is Ready; {fallback}")]


START_TIME = 600.0
"""The seconds that a pod may take to become Ready. This is a Deployment's default progressDeadlineSeconds."""


def _is_fresh(view: ClusterView, node: Node) -> bool:
    """Return whether the pod on ``node`` is being replaced, or was created recently and has not become Ready yet."""
    pod = view.central_pod(node.name)
    waiting = [other for other in view.pods_of(CENTRAL) if other.active and other.node is None]
    if pod is None or pod.terminating:  # On a dead node, the pod stays Terminating while its replacement is Pending.
        return any(_is_young(view, other) for other in waiting) or (pod is not None and not waiting)
    return not (pod.ready or pod.restarts) and _is_young(view, pod)


def _is_young(view: ClusterView, pod: Pod) -> bool:
    return pod.created is None or view.at - pod.created < START_TIME


def _is_stopped_by_removal(view: ClusterView, node: Node) -> bool:
    """Return whether an incomplete removal has deleted the pod of ``node``, but neither database has kicked it."""
    pod = view.central_pod(node.name)
    if not node.ready or (pod is not None and pod.active) or not node_lists.is_rollout_controlled(view):
        return False
    return all(node.address in health.member_hosts(view, database) for database in DATABASES)


def check_new_node(view: ClusterView, node: Node, directory_files: tuple[str, ...] | None) -> list[Check]:
    """Check that ``node`` can join (NODE, MEMBER, LEFT, FILES).

    ``directory_files`` is None if its database directory was not inspected.
    """
    checks = []
    if not node.ready:
        seen, why = f"node {node.name} is not Ready", "its server could not join"
        todo = f"start {node.name} again; otherwise choose another node"
        checks.append(Check("NODE", REFUSED, seen, why, todo, hosts=(node.address,)))
    elif (closed := placement.scheduling_obstacle(view, node)) is not None:
        seen, todo = f"{CENTRAL} cannot be scheduled on {node.name}: {closed[0]}", closed[1]
        checks.append(Check("NODE", REFUSED, seen, "its server could not join", todo))
    elif node.unschedulable:
        why = "ovn-central tolerates the cordon, but the node may be about to reboot"
        checks.append(Check("NODE", WARN, f"node {node.name} is cordoned", why, f"kubectl uncordon {node.name}"))
    pod = view.central_pod(node.name)
    # A pod cannot start if its NODE_IPS lacks its address. Its member is not dead, because the plan restarts the pod.
    barred = pod is not None and node.address not in split_list(pod.env.get("NODE_IPS", ""))
    will_return = barred or _is_stopped_by_removal(view, node) or node.address in nb_leader.blocked_hosts(view)
    for database in DATABASES:
        pair = view.leader(database)
        dead = node.address not in health.live_hosts(view, database) and not will_return
        if pair is not None and pair[1].entry_at(node.address) and dead:
            seen = f"{database} already has a member at {node.address}, and that member is down"
            why = "the node would join with a second server ID at the same address"
            if is_joining_member_restarting(view, node):
                why = "an unfinished run added this member, and its pod is restarting"
            checks.append(Check("MEMBER", REFUSED, seen, why, hosts=(node.address,)))
    if (refusal := _check_not_kicked(view, node)) is not None:
        checks.append(refusal)
    if directory_files:
        seen = f"{', '.join(directory_files)} on {node.name} will be removed"
        checks.append(
            Check("FILES", WARN, seen, "with old files, the server would crash-loop or join with a stale server ID")
        )
    return checks or [Check("NODE", OK, f"node {node.name} can join")]


def is_joining_member_restarting(view: ClusterView, node: Node) -> bool:
    """Return whether an unfinished run added ``node`` and the kubelet is still trying to start its pod."""
    pods = (pod for pod in nb_leader.starting_pods(view) if pod.node == node.name)
    return node_lists.is_rollout_controlled(view) and any(nb_leader.node_ips_of(pod) == view.node_ips for pod in pods)


def _check_not_kicked(view: ClusterView, node: Node) -> Check | None:
    """Return a LEFT refusal if the new node is a former member whose files record that it was kicked.

    Its servers then report that they have left the cluster, or keep failing to start.
    """
    pod = view.central_pod(node.name)
    if pod is None or not pod.active or not view.knows(Fact.NODE_IPS):
        return None  # Without NODE_IPS, it is unknown whether the node was a member, because its address may be new.
    if node.address not in split_list(pod.env.get("NODE_IPS", "")) or pod in nb_leader.blocked_pods(view):
        return None
    missing_from = [db for db in DATABASES if node.address not in health.member_hosts(view, db)]
    reports = {db: view.report(db, node.name) for db in missing_from}
    left = any(report is not None and report.error == "unknown cluster" for report in reports.values())
    if not left and (pod.ready or not pod.restarts):
        return None
    statuses = {db: report.status if report is not None else None for db, report in reports.items()}
    out = [str(db) for db, status in statuses.items() if status is None or health.is_disconnected(status)]
    if not out:
        return None
    seen = (
        f"{node.name} is not a member of {' and '.join(out)} and fails to join ({count_noun(pod.restarts, 'restart')})"
    )
    why = "an operator or automation has kicked it, and a kicked server cannot rejoin with its old files"
    return Check(
        "LEFT", REFUSED, seen, why, f"stop any automation that kicks members, then run: ovnswap plan repair {node.name}"
    )


def check_first_address(view: ClusterView, desired_node_ips: tuple[str, ...]) -> list[Check]:
    """Check that the first address in ``desired_node_ips`` is a member of both databases (FIRST).

    If the first node in NODE_IPS has no database file and finds no leader, it bootstraps a new cluster. That node must
    therefore have the data, and its Raft membership is the only evidence that it does.
    """
    members = [health.member_hosts(view, database) for database in DATABASES]
    if desired_node_ips and any(hosts and desired_node_ips[0] not in hosts for hosts in members):
        seen = f"{desired_node_ips[0]} would be first in NODE_IPS, but is not a member of both databases"
        why = "if the first node has an empty disk and cannot reach a leader, it bootstraps a second cluster"
        return [Check("FIRST", REFUSED, seen, why, "list an existing member first")]
    return [
        Check(
            "FIRST",
            OK,
            f"{desired_node_ips[0]} is first in NODE_IPS and has the data"
            if desired_node_ips
            else "NODE_IPS would be empty",
        )
    ]


def check_version(view: ClusterView, kick_first: bool) -> list[Check]:
    """Check for releases that are unknown, were not examined, or have a bug that affects a change (VERSION).

    ``kick_first`` means that the plan kicks a member before it updates NODE_IPS.
    """
    warnings = [*find_release_warnings(view), *detect_unknown_scripts.detect(view)]
    if kick_first and (release := find_deleting_release(view)):
        seen = f"in Kube-OVN {release}, the leader deletes its database if there are fewer members than NODE_IPS lists"
        why = "a kick before NODE_IPS is updated triggers this"
        return [Check("VERSION", REFUSED, seen, why, *advise_upgrade(view, release)), *warnings]
    if not view.versions.kube_ovn:
        why = (
            f"in {join_names(INTEGRITY_CHECK_RELEASES)}, "
            "the leader deletes its database if a member is kicked before NODE_IPS is updated"
        )
        return [Check("VERSION", WARN, "unknown Kube-OVN version", why), *warnings]
    return warnings or [Check("VERSION", OK, f"Kube-OVN {join_names(find_central_releases(view))}")]


def check_restart_quorum(view: ClusterView, members_after: int, accept_stall: bool) -> list[Check]:
    """Check that a rolling restart keeps quorum (Q-ROLL). With fewer than three members, each restart stalls writes."""
    if members_after >= 3:
        return [Check("Q-ROLL", OK, f"each restart leaves {members_after - 1} of {members_after} members running")]
    seen = f"changing NODE_IPS restarts every pod, and leaves a {members_after}-member cluster"
    why = "each restart loses quorum, so writes stop for about a minute in total"
    if accept_stall:
        return [Check("Q-ROLL", WARN, seen, why)]
    todo = "accept the interruption with --accept-stall"
    if members_after <= len(view.node_ips):  # A replacement does not help a user who needs more members.
        todo = f"replace the node instead (ovnswap plan replace NODE --with SPARE), or {todo}"
    return [Check("Q-ROLL", REFUSED, seen, why, todo)]
