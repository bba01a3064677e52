"""Decide whether nodes may go down now, for example for a reboot. These are pure functions of a view.

Every blocking finding refuses the stop, unless it concerns only members that stay up. Those members are not counted
toward quorum. A member that lags may not stop either, because the cause can be a full disk. A member that is already
down may stop, because a reboot is the usual cure.
"""

from collections.abc import Iterable, Iterator, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Database,
    Fact,
    MemberStatus,
    Node,
    Workload,
    client_lists,
    health,
    nb_leader,
    placement,
)
from harness.cluster.client_lists import read_lists
from harness.cluster.database_copy import FileInspector
from harness.cluster.evidence import SymptomKind
from harness.cluster.failed_queries import find_unqueried_leader
from harness.cluster.file_checks import get_file_damage
from harness.cluster.preflight import FILE_NOT_VERIFIED, OK, REFUSED, WARN, Acceptance, Check
from harness.cluster.run_record import RunRecord
from harness.errors import BadInput
from harness.procedures import diagnosis
from harness.procedures.advice.search import RemedyFinder
from harness.procedures.diagnosis import plan_checks
from harness.procedures.diagnosis.base import Files
from harness.procedures.diagnosis.conditions.clients import CLIENT_CANNOT_CONNECT
from harness.procedures.diagnosis.conditions.new_pods import CHANGE_ALLOWED_IDS
from harness.procedures.diagnosis.conditions.symptoms import file_check_failed
from harness.procedures.stop.deletion_files import EvidenceReader, check_files_before_deletion
from harness.util.phrases import join_names
from harness.util.quoting import word

QUORUM, RESTART, NO_MEMBER = "Q-STOP", "RESTART", "NO-MEMBER"
"""The IDs of the checks in this module."""

_CHANGE_FINDINGS = ("HALFWAY", "ROLLOUT", "DRIFT")
"""The findings that show a change in progress. They refuse every stop, because the change may restart other members."""
_CORDON = "node.kubernetes.io/unschedulable"
_RESTART_FACTS = (Fact.NODE_IPS, Fact.LABELLED)
COLLECT_ADVICE = "ovnswap collect | sh >cluster.txt, then pass that file"
_STATUS_ADVICE = "wait if another member is only restarting; otherwise, follow the advice of ovnswap status"


def resolve_nodes(view: ClusterView, names: Iterable[str]) -> tuple[Node, ...]:
    """Return the nodes with these names or addresses, sorted and without duplicates.

    Raises :class:`BadInput` for an unknown name, because a misspelled member must not pass as a node without a member.
    """
    nodes = {}
    for name in names:
        node = view.node(name) or next((node for node in view.nodes if node.address == name), None)
        if node is None:
            todo = "use a name from kubectl get node" if view.knows(Fact.NODES) else COLLECT_ADVICE
            raise BadInput(f"node {name} not found", todo=todo)
        nodes[node.name] = node
    return tuple(nodes[name] for name in sorted(nodes))


def select_members(view: ClusterView, nodes: Iterable[Node]) -> tuple[Node, ...]:
    """Return the nodes that run a member or may be about to, according to any server, NODE_IPS or the pods."""
    statuses = [status for database in DATABASES for _, status in view.statuses(database)]
    members = []
    for node in nodes:
        is_configured = any(status.entry_at(node.address) for status in statuses)
        if not statuses:  # No server responds, so the label may be the only sign of a member.
            is_configured = node in view.labelled()
        if is_configured or node.address in view.node_ips or view.central_pod(node.name) is not None:
            members.append(node)
    return tuple(members)


def is_allowed(checks: Iterable[Check]) -> bool:
    return all(check.verdict != REFUSED for check in checks)


def check_deletion(
    view: ClusterView,
    nodes: Sequence[Node],
    inspect_files: FileInspector | None = None,
    runs: Sequence[RunRecord] = (),
    *,
    read_evidence: EvidenceReader | None = None,
) -> list[Check]:
    """Return the checks for stopping ``nodes`` permanently. Only a leader can confirm that they are not members.

    Without ``inspect_files``, the nodes' files are unknown. ``runs`` are the recorded runs, oldest first.
    ``read_evidence`` is called for a node whose files cannot be listed or were set aside.
    """
    for database in DATABASES:
        if problems := health.leader_problems(view, database):
            why = "the membership cannot be verified, and a node may have the last copy of the data"
            return [Check(NO_MEMBER, REFUSED, problems[0].text, why, "ovnswap status")]
    members, checks = select_members(view, nodes), []
    for node in nodes:
        if node in members:
            seen = f"{node.name} is still a member of nb or sb, is in NODE_IPS, or has an {CENTRAL} pod"
            todo = f"ovnswap plan replace {word(node.name)} --with SPARE"
            checks.append(Check(NO_MEMBER, REFUSED, seen, "the cluster would stay less fault tolerant", todo))
        else:
            checks.append(Check(NO_MEMBER, OK, f"neither nb nor sb lists {node.name}"))
            files = inspect_files(node.name) if inspect_files is not None else None
            checks.append(check_files_before_deletion(view, node, files, runs=runs, read_evidence=read_evidence))
    return checks


def report_no_member(name: str) -> Check:
    return Check(NO_MEMBER, OK, f"{name} runs no member of nb or sb")


def check_stop(
    view: ClusterView,
    nodes: Sequence[Node],
    files: Files | None = None,
    slow_hosts: frozenset[str] = frozenset(),
    *,
    accept_stall: bool = False,
) -> list[Check]:
    """Return the checks for stopping ``nodes`` together. ``view`` must include the results of the file checks.

    The members at ``slow_hosts`` were seen to replicate slowly, and do not count toward quorum. ``accept_stall`` allows
    the quorum loss that the stop of one of at most two members causes.
    """
    members = select_members(view, nodes)
    checks = [report_no_member(node.name) for node in nodes if node not in members]
    if not members:
        return checks
    stopping = frozenset(node.address for node in members)
    staying = health.all_member_hosts(view) - stopping
    down = {node.address for node in members if _is_already_down(view, node)}
    unreliable = set(slow_hosts)
    for host in sorted(slow_hosts & staying):
        checks.append(
            _as_warning(Check("ALIVE", WARN, f"{view.name_at(host)} acknowledges writes slowly", hosts=(host,)))
        )
    for finding in _list_findings(view, files):
        if finding.id in _CHANGE_FINDINGS:
            checks.append(_as_refusal(finding))
        elif finding.verdict != REFUSED:
            checks.append(finding)
        elif finding.id in CHANGE_ALLOWED_IDS:
            checks.append(replace(finding, verdict=WARN))
        elif finding.hosts and (staying | down).issuperset(finding.hosts) and not finding.forbids_all:
            unreliable.update(finding.hosts)
            checks.append(_as_warning(finding))
        else:
            checks.append(_as_refusal(finding))
    checks += _check_clients(view, staying, staying - unreliable)
    checks += [_check_quorum(view, database, stopping, staying - unreliable, accept_stall) for database in DATABASES]
    checks += [_warn_down(node) if node.address in down else _check_restart(view, node, slow_hosts) for node in members]
    return checks


def _warn_down(node: Node) -> Check:
    seen = f"the member on {node.name} is already down, so its files were not verified"
    return Check(
        RESTART, WARN, seen, todo="if it does not return after the reboot: ovnswap status", hosts=(node.address,)
    )


def _list_findings(view: ClusterView, files: Files | None) -> list[Check]:
    """Return the findings, without the drift of clients, whose effect depends on the nodes that stop."""
    findings = [item for item in diagnosis.findings(view, files) if item.id not in ("DRIFT", CLIENT_CANNOT_CONNECT)]
    # `ovnswap status` does not verify the files of a live cluster, so it cannot give the advice for a damaged one.
    if any(finding.id == file_check_failed.id for finding in findings):
        finder = RemedyFinder(view, (files or {}).get)
        findings = [finder.add_remedy(item) if item.id == file_check_failed.id else item for item in findings]
    drift = plan_checks.check_drift(replace(view, unknown=view.unknown | {Fact.CLIENTS}))
    return findings + [check for check in drift if check.verdict != OK]


def _check_clients(view: ClusterView, staying: AbstractSet[str], reliable: AbstractSet[str]) -> Iterator[Check]:
    """Yield a check for each OVN_DB_IPS that differs from NODE_IPS, in a workload's template or in its pods."""
    if not (view.knows(Fact.CLIENTS) and view.knows(Fact.NODE_IPS)):
        return
    for workload in view.workloads:
        for hosts in read_lists(view, workload):
            if hosts and hosts != set(view.node_ips):
                yield _check_client(view, workload, hosts, staying, reliable)


def _check_client(
    view: ClusterView,
    workload: Workload,
    hosts: AbstractSet[str],
    staying: AbstractSet[str],
    reliable: AbstractSet[str],
) -> Check:
    """Check that a client which connects to ``hosts`` can still use the databases during the stop."""
    seen = f"{workload.ref} has OVN_DB_IPS {','.join(sorted(hosts))}, which differs from NODE_IPS"
    if client_lists.may_be_service(view, hosts):
        why = "no node has this address; if it belongs to a Service, the client reconnects once that has a leader"
        return Check("DRIFT", WARN, seen, why)
    if client_lists.is_write_client(workload):
        risk = "it needs the leader, and a member that it does not list may become the leader"
    else:
        risk = "it lists no healthy member that stays up"
    sb_members = {host for host in reliable if _is_reliable_voter(view, Database.SB, host)}
    if not staying or client_lists.is_served(workload, hosts, leaders=staying, sb_members=sb_members):
        return Check("DRIFT", WARN, seen, "it lists enough of the members that stay up")
    return _as_refusal(Check("DRIFT", REFUSED, seen, risk))


def _is_already_down(view: ClusterView, node: Node) -> bool:
    """Check that no server on ``node`` responds to a query, and that the leaders have lost contact with them too.

    A server that only ovnswap cannot reach may have a damaged file, so it counts only if the operator accepts that.
    """
    if any(name == node.name for database in DATABASES for name, _ in view.statuses(database)) or view.unknown:
        return False
    if Acceptance(FILE_NOT_VERIFIED, node.name) in view.accepted:
        return True
    leaders = [view.leader(database) for database in DATABASES]
    return all(leader is not None and not _is_in_contact(leader[1], node.address) for leader in leaders)


def _is_in_contact(leader: MemberStatus, host: str) -> bool:
    return any(
        entry.is_self or (entry.last_msg_ms is not None and entry.last_msg_ms < leader.election_timer)
        for entry in leader.entry_at(host)
    )


def _as_refusal(finding: Check) -> Check:
    return replace(finding, verdict=REFUSED, todo=finding.todo or "ovnswap status shows how to fix this")


def _as_warning(finding: Check) -> Check:
    return Check(finding.id, WARN, finding.seen, "this member does not count toward quorum", hosts=finding.hosts)


def _check_quorum(
    view: ClusterView, database: Database, stopping: frozenset[str], candidates: frozenset[str], accept_stall: bool
) -> Check:
    """Check that a majority of ``database`` stays up. Only the hosts in ``candidates`` can count."""
    why = "the database would stop accepting writes, and new pods would get no network"
    problems = health.leader_problems(view, database) or health.connection_problems(view, database, stopping)
    if view.leader(database) is None and find_unqueried_leader(view, database):
        why = "only the leader reports which members are caught up"
        return Check(QUORUM, REFUSED, problems[0].text, why, "ovnswap status", databases=(database.value,))
    if problems:
        return Check(QUORUM, REFUSED, problems[0].text, why, _STATUS_ADVICE, databases=(database.value,))
    members = health.member_hosts(view, database)
    voters = [host for host in members if host in candidates and _is_reliable_voter(view, database, host)]
    quorum = health.majority(len(members))
    seen = f"{database}: {len(voters)} of {len(members)} voters stay up and are caught up, and quorum is {quorum}"
    if len(voters) >= quorum:
        return Check(QUORUM, OK, seen, databases=(database.value,))
    missing = [view.name_at(host) for host in members if host not in voters and host not in stopping]
    if missing:
        seen += f"; not counted: {join_names(missing)}"
    if missing or len(members) - len(stopping.intersection(members)) >= quorum:
        todo = _STATUS_ADVICE
    elif len(stopping) > 1:
        todo = "stop fewer nodes at a time"
    elif accept_stall:
        return Check(QUORUM, WARN, seen, "writes stop until the node is back (--accept-stall)")
    else:
        todo = "add members until there are three (ovnswap plan add NODE), or accept the outage with --accept-stall"
    return Check(QUORUM, REFUSED, seen, why, todo, databases=(database.value,))


def _is_reliable_voter(view: ClusterView, database: Database, host: str) -> bool:
    """Check that the server at ``host`` is a caught-up voter in a Ready pod, and in contact with the leader."""
    node, leader = view.node_at(host), view.leader(database)
    if node is None or leader is None or not node.ready or not health.is_voter(view, database, host):
        return False
    pod = view.central_pod(node.name)
    if pod is None or not pod.active or not pod.ready:
        return False
    # A newly partitioned server still reports its leader, and has no lag if nothing was written since then.
    entry = leader[1].entry_at(host)[0]
    return entry.last_msg_ms is None or entry.is_self or entry.last_msg_ms < leader[1].election_timer


def _check_restart(view: ClusterView, node: Node, slow_hosts: frozenset[str]) -> Check:
    """Check that the member on ``node`` can start again."""
    obstacle = _find_file_obstacle(view, node) or _find_pod_obstacle(view, node)
    if obstacle is None and node.address in slow_hosts:
        obstacle = f"{node.name} acknowledges writes slowly or not at all", "check its disk space and its network"
    if obstacle is None:
        files = "accepted" if Acceptance(FILE_NOT_VERIFIED, node.name) in view.accepted else "intact"
        seen = f"{node.name} can start again: its files are {files}, and NODE_IPS lists {node.address}"
        return Check(RESTART, OK, seen, hosts=(node.address,))
    why = "the member might not start again, and the cluster would stay less fault tolerant"
    return Check(RESTART, REFUSED, obstacle[0], why, obstacle[1], hosts=(node.address,))


def _find_file_obstacle(view: ClusterView, node: Node) -> tuple[str, str] | None:
    """Return (problem, fix) unless both database files on ``node`` are known to be intact."""
    for database in DATABASES:
        report = view.report(database, node.name)
        if report is None or report.derived or report.status is None:
            seen = f"cannot verify the {database} file on {node.name}, because no status of its server is available"
            option = Acceptance(FILE_NOT_VERIFIED, node.name).option
            return seen, COLLECT_ADVICE if view.unknown else f"wait until its pod is Ready, or add {option}"
        if not _is_configured(view, database, report.status):
            return f"the {database} server on {node.name} is not a member of the cluster", "run ovnswap status"
        if report.status.storage is None and not view.knows(Fact.STORAGE):
            return f"the storage status of {database} on {node.name} is unknown", COLLECT_ADVICE
        if (report.status.storage or "ok").strip() != "ok":
            todo = f"fix {file_check_failed.id} first" if get_file_damage(report.status) else "run ovnswap status"
            return f"the {database} file on {node.name} is not intact: {report.status.storage}", todo
    for symptom in view.symptoms:
        is_unverified = symptom.kind is SymptomKind.UNVERIFIED_FILE and symptom.node == node.name
        if is_unverified and (acceptance := Acceptance(FILE_NOT_VERIFIED, node.name)) not in view.accepted:
            todo = (
                "use ovnswap apply stop with the role ovnswap-clean, which retries in a helper pod; or check a copy "
                f"(ovnswap explain {FILE_NOT_VERIFIED}), then add {acceptance.option}"
            )
            return f"failed to verify the {symptom.database} file on {node.name}", todo
    return None


def _is_configured(view: ClusterView, database: Database, status: MemberStatus) -> bool:
    is_listed = any(status.server_id.startswith(entry.sid4) for entry in health.members(view, database))
    # A server that rejoins under its old ID is listed, but its file has no data yet.
    return is_listed and not health.is_joining(status) and not health.is_foreign(view, database, status)


def _find_pod_obstacle(view: ClusterView, node: Node) -> tuple[str, str] | None:
    """Return (problem, fix) if the current pod on ``node``, or a pod that replaces it, could not start."""
    for fact in _RESTART_FACTS:
        if not view.knows(fact):
            return f"the input does not show {fact.value}", COLLECT_ADVICE
    pod = view.central_pod(node.name)
    if node.address not in view.node_ips:
        return f"NODE_IPS of {CENTRAL} does not list {node.address}", "run ovnswap status"
    if pod is not None and "NODE_IPS" in pod.env and node.address not in nb_leader.node_ips_of(pod):
        return f"NODE_IPS of pod {pod.name} does not list {node.address}", "run ovnswap status"
    if node not in view.labelled():
        return f"{node.name} does not have the label {view.label[0]}", "run ovnswap status"
    # A drain cordons the node first. The operator lifts the cordon after the reboot, so it is not an obstacle.
    uncordoned = replace(node, unschedulable=False, taints=tuple(t for t in node.taints if t[0] != _CORDON))
    if (obstacle := placement.scheduling_obstacle(view, uncordoned)) is not None:
        return f"a new pod could not be scheduled on {node.name}: {obstacle[0]}", obstacle[1]
    return None
