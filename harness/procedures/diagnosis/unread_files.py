"""Keep a plan from discarding a database file whose content is unknown, because it may be the only copy of the data.

Members that lose their disks can bootstrap an empty cluster without the node that has such a file. That cluster looks
the same as one from which the node was kicked, whatever its size. Only evidence or the operator can therefore rule the
node out.
"""

from collections.abc import Iterable

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Node, health
from harness.cluster.addresses import split_list
from harness.cluster.database_copy import unread_files
from harness.cluster.preflight import FILE_NOT_VERIFIED, REFUSED, Acceptance, Check
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import DONE, NO_EFFECT, PREPARED, RunRecord, unfinished
from harness.cluster.saved_fields import has_temporary_min_ready
from harness.procedures.diagnosis.base import Files
from harness.util.quoting import word

UNREAD_FILE = "unread-file"
UNREAD_FILE_CONSEQUENCE = "the content is unknown, and may be the only copy of acknowledged writes"

MAX_DETECTION_SECONDS = 120.0
"""The time for which a pod may still appear Ready after its node has failed. Kubernetes normally needs 40 to 50 s."""


def check_readable(
    view: ClusterView, files: Files, node: Node, databases: Iterable[Database] = DATABASES, command: str = ""
) -> list[Check]:
    """Return a refusal if the files of ``databases`` on ``node`` could not be read.

    The suggested fix includes ``ovnswap apply COMMAND --gone NODE``, which gives up the data in these files.
    ``command`` supplies COMMAND. By default, it is a ``recover`` that keeps the data of the running cluster.
    """
    problems = unread_files(view, files.get(node.name), databases)
    if not problems:
        return []
    if not command:
        others = (name for db in DATABASES for name, status in view.statuses(db) if status.has_leader)
        command = f"recover --copy {word(next((name for name in others if name != node.name), 'NODE'))}"
    # A node that has just gone down still appears Ready, so only the failed read reveals the outage.
    todo = f"fix this error, then rerun the command; if the node is down, start {node.name} again; "
    todo += f"to give up the data in these files instead: ovnswap apply {command} --gone {word(node.name)}"
    seen = f"failed to read the database files on {node.name}: {'; '.join(map(str, problems))}"
    return [
        Check(
            UNREAD_FILE,
            REFUSED,
            seen,
            UNREAD_FILE_CONSEQUENCE,
            todo,
            evidence=tuple(map(str, problems)),
            hosts=(node.address,),
        )
    ]


def give_up_copy(node: str) -> Acceptance:
    """Return the value of ``--accept-finding`` by which the operator gives up the unread files on ``node``."""
    return Acceptance(FILE_NOT_VERIFIED, node)


def is_ruled_out(view: ClusterView, database: Database, node: Node) -> bool:
    """Return whether ``database`` can do without the files on ``node``, which is not a member."""
    if give_up_copy(node.name) in view.accepted:
        return True
    if _is_changed_by_unrecorded_plan(view) and not _should_have_joined(view, node):
        return True
    return _is_explained_by_run(view, node) or _was_outlived(view, database, node)


def _is_explained_by_run(view: ClusterView, node: Node) -> bool:
    """Check whether the last recorded run that concerns ``node`` has left it outside the cluster."""
    for run in reversed(view.runs):
        if run.effect in (NO_EFFECT, PREPARED):
            continue
        if run.is_open and run.replaced_databases:
            return True  # The run has chosen the data, and the other nodes have yet to join.
        if node.name in run.gone or node.address in run.gone:
            return True
        if _is_first_operand(view, run, node) or node.name == run.spare or node.address == run.spare_address:
            has_removed = run.verb in (PlanVerb.REMOVE, PlanVerb.REPLACE) and _is_first_operand(view, run, node)
            return run.is_open or (run.state == DONE and has_removed)
    return False


def _is_first_operand(view: ClusterView, run: RunRecord, node: Node) -> bool:
    if run.node in (node.name, node.address) or run.node_address == node.address:
        return True
    # A record may lack the address. After the Node is deleted, it is the only one in use without a Node.
    has_lost_address = run.is_open and bool(run.node) and not run.node_address and view.node(run.node) is None
    return has_lost_address and [host for host in view.node_ips if view.node_at(host) is None] == [node.address]


def _is_changed_by_unrecorded_plan(view: ClusterView) -> bool:
    """Check whether a plan without a run record has begun. Pasted output and a lab have no records.

    The plan has passed this check, and sets minReadySeconds before it kicks the old node or lists the new one.
    """
    central = view.workload(CENTRAL)
    return central is not None and has_temporary_min_ready(central) and unfinished(view.runs) is None


def _should_have_joined(view: ClusterView, node: Node) -> bool:
    """Check whether ``node`` is configured as a member and has run its servers. No step of a plan explains that."""
    pod = view.central_pod(node.name)
    if pod is None or not node.ready or node not in view.labelled() or node.address not in view.node_ips:
        return False
    if "NODE_IPS" in pod.env and node.address not in split_list(pod.env["NODE_IPS"]):
        return False  # The first pod of a new node has the old list, and exits before it starts any server.
    members = health.all_member_hosts(view)
    lists = [other.env.get("NODE_IPS") for other in view.pods_of(CENTRAL) if other.active and other.address in members]
    if any(listed is not None and node.address not in split_list(listed) for listed in lists):
        return False  # A member's pod is older than the node's entry, so this is the new node of the plan.
    return pod.ready or pod.restarts > 0


def _was_outlived(view: ClusterView, database: Database, node: Node) -> bool:
    """Check whether a majority of NODE_IPS has served ``database`` since a time at which ``node`` also served it.

    A pod is Ready only while its servers have quorum, and two quorums overlap. The members were therefore in the same
    cluster as ``node``. None of them has started on an empty disk since, because a restart makes a pod NotReady.
    """
    pod = view.central_pod(node.name)
    if pod is None or pod.unready_since is None:
        return False
    last_ready = pod.unready_since - MAX_DETECTION_SECONDS
    if pod.created is None or pod.created > last_ready:
        return False  # This pod may never have been Ready.
    members = health.member_hosts(view, database)
    witnesses = {
        other.address
        for other in view.pods_of(CENTRAL)
        if other.ready and other.address in members and other.ready_since is not None and other.ready_since < last_ready
    }
    return len(witnesses) >= health.majority(len(view.node_ips))
