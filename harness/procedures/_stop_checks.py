"""Decide whether nodes may go down now, for example for a reboot. These are pure functions of a view.

Every blocking finding refuses the stop, unless it concerns only members that stay up. Those members are not counted
toward quorum. A member that lags may not stop either, because the cause can be a full disk.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Database,
    Fact,
    MemberStatus,
    Node,
    health,
    nb_leader,
    placement,
)
from harness.cluster._acceptance import FILE_NOT_VERIFIED, Acceptance
from harness.cluster.preflight import OK, REFUSED, WARN, Check
from harness.cluster.symptoms import SymptomKind
from harness.errors import BadInput
from harness.procedures import diagnosis
from harness.procedures.diagnosis import plan_checks
from harness.procedures.diagnosis.base import Files
from harness.util.phrases import join_names

QUORUM, RESTART, NO_MEMBER = "Q-STOP", "RESTART", "NO-MEMBER"
"""The IDs of the checks in this module."""

_CHANGE_FINDINGS = ("HALFWAY", "ROLLOUT", "DRIFT")
"""The findings that show a change in progress. They refuse every stop, because the change may restart other members."""
_CORDON = "node.kubernetes.io/unschedulable"
_RESTART_FACTS = (Fact.NODE_IPS, Fact.LABELLED)
COLLECT_ADVICE = "ovnswap collect | sh >cluster.txt, then pass that file"
_STATUS_ADVICE = "wait for the other members; if they do not recover: ovnswap status"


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


def check_stop(
    view: ClusterView, nodes: Sequence[Node], files: Files | None = None, slow_hosts: frozenset[str] = frozenset()
) -> list[Check]:
    """Return the checks for stopping ``nodes`` together. ``view`` must include the results of the file checks.

    The members at ``slow_hosts`` were seen to replicate slowly, and do not count toward quorum.
    """
    members = select_members(view, nodes)
    checks = [Check(NO_MEMBER, OK, f"{node.name} runs no member of nb or sb") for node in nodes if node not in members]
    if not members:
        return checks
    stopping = frozenset(node.address for node in members)
    staying = health.all_member_hosts(view) - stopping
    unreliable = set(slow_hosts)
    for host in sorted(slow_hosts & staying):
        checks.append(
            _as_warning(Check("ALIVE", WARN, f"{view.name_at(host)} acknowledges writes slowly", hosts=(host,)))
        )
    findings = list(diagnosis.findings(view, files))
    if all(finding.id != "DRIFT" for finding in findings):  # A more specific finding can hide the drift.
        findings += [check for check in plan_checks.check_drift(view) if check.verdict != OK]
    for finding in findings:
        if finding.id in _CHANGE_FINDINGS:
            checks.append(_as_refusal(finding))
        elif finding.verdict != REFUSED:
            checks.append(finding)
        elif finding.hosts and staying.issuperset(finding.hosts) and not finding.forbids_all:
            unreliable.update(finding.hosts)
            checks.append(_as_warning(finding))
        else:
            checks.append(_as_refusal(finding))
    checks += [_check_quorum(view, database, stopping, staying - unreliable) for database in DATABASES]
    checks += [_check_restart(view, node, slow_hosts) for node in members]
    return checks


def _as_refusal(finding: Check) -> Check:
    return replace(finding, verdict=REFUSED, todo=finding.todo or "ovnswap status shows how to fix this")


def _as_warning(finding: Check) -> Check:
    return Check(finding.id, WARN, finding.seen, "this member does not count toward quorum", hosts=finding.hosts)


def _check_quorum(view: ClusterView, database: Database, stopping: frozenset[str], candidates: frozenset[str]) -> Check:
    """Check that a majority of ``database`` stays up. Only the hosts in ``candidates`` can count."""
    why = "the database would stop accepting writes, and new pods would get no network"
    problems = health.leader_problems(view, database) or health.connection_problems(view, database, stopping)
    if problems:
        return Check(QUORUM, REFUSED, problems[0], why, _STATUS_ADVICE, databases=(database.value,))
    members = health.member_hosts(view, database)
    voters = [host for host in members if host in candidates and _is_reliable_voter(view, database, host)]
    quorum = health.majority(len(members))
    seen = f"{database}: {len(voters)} of {len(members)} voters stay up and are caught up, and quorum is {quorum}"
    if len(voters) >= quorum:
        return Check(QUORUM, OK, seen, databases=(database.value,))
    missing = [view.name_at(host) for host in members if host not in voters and host not in stopping]
    if missing:
        seen += f"; not counted: {join_names(missing)}"
    if len(members) - len(stopping.intersection(members)) >= quorum:
        todo = _STATUS_ADVICE
    elif len(stopping) > 1:
        todo = "stop fewer nodes at a time"
    else:
        todo = "add members until there are three: ovnswap plan add NODE"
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
            return seen, COLLECT_ADVICE if view.unknown else "wait until its pod is Ready, or run ovnswap status"
        if not _is_configured(view, database, report.status):
            return f"the {database} server on {node.name} is not a member of the cluster", "run ovnswap status"
        if report.status.storage is None and not view.knows(Fact.STORAGE):
            return f"the storage status of {database} on {node.name} is unknown", COLLECT_ADVICE
        if (report.status.storage or "ok").strip() != "ok":
            return f"the {database} file on {node.name} is not intact: {report.status.storage}", "run ovnswap status"
    for symptom in view.symptoms:
        is_unverified = symptom.kind is SymptomKind.UNVERIFIED_FILE and symptom.node == node.name
        if is_unverified and (acceptance := Acceptance(FILE_NOT_VERIFIED, node.name)) not in view.accepted:
            todo = f"check a copy of the file (ovnswap explain {FILE_NOT_VERIFIED}), then add {acceptance.option}"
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
