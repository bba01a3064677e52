"""Find the cause of a total outage in the logs, the files or the addresses, and suggest the matching fix."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.database_copy import all_copies
from harness.cluster.evidence import FailureCause, StartFailure
from harness.cluster.file_states import FileState
from harness.cluster.preflight import Cause, Check
from harness.cluster.rejected_files import is_file_rejected
from harness.procedures.advice.remedy import Remedy, request_output
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.diagnosis.standalone_mode import CONVERSION, find_standalone_host, format_conversion
from harness.util.phrases import join_names

_OUTAGE_FINDING_IDS = ("no-answer", "majority-away", "LEADER", "ALIVE", "PODS", "HALFWAY", "DRIFT", "ROLLOUT", "label")


class OutageCause(NamedTuple):
    """The cause of an outage, with the suggested fix and the evidence.

    ``description`` is a clause that states the cause, or "" if it is unknown. If ``remedy`` has no text,
    :mod:`harness.procedures.advice.search` later searches for a plan that fixes the outage.
    """

    description: str = ""
    remedy: Remedy = Remedy("")
    evidence: tuple[str, ...] = ()


def describe_outage(databases: Sequence[Database]) -> str:
    """Return a clause such as ``nb and sb are down``."""
    return f"{' and '.join(map(str, databases))} {'are' if len(databases) > 1 else 'is'} down"


def _find_failures(view: ClusterView, cause: FailureCause) -> list[tuple[str, StartFailure]]:
    """Return the logged failures that have the cause ``cause``, each with its node.

    The logs of Ready pods are skipped, because these pods have recovered.
    """
    ready = {pod.node for pod in view.pods_of(CENTRAL) if pod.ready}
    logs = (log for log in view.logs if log.node not in ready)
    return [(log.node, failure) for log in logs for failure in log.failures if failure.cause is cause]


def _name_nodes(nodes: Sequence[str]) -> str:
    return join_names(sorted({node for node in nodes if node})) or "at least one node"


def _quote_logs(failures: Sequence[tuple[str, StartFailure]]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(f"log of {node or 'a pod'}: {failure.line}" for node, failure in failures))


def find_outage_cause(view: ClusterView, files: Files, databases: Sequence[Database]) -> OutageCause:
    """Return the reason why no server of ``databases`` responds, or a request for the logs that may show it."""
    if full := _find_failures(view, FailureCause.DISK_FULL):
        nodes = _name_nodes([node for node, _ in full])
        todo = (
            f"free up space in the file system of the database directory on {nodes}, but do not delete any file in "
            "that directory; the pods restart by themselves within five minutes"
        )
        return OutageCause(f"the disk is full on {nodes}", Remedy(todo), evidence=_quote_logs(full))
    if unlisted := _find_failures(view, FailureCause.ADDRESS_NOT_LISTED):
        nodes = _name_nodes([node for node, _ in unlisted])
        description = f"NODE_IPS lacks the address of {nodes}; either the addresses or NODE_IPS have changed"
        return OutageCause(description, evidence=_quote_logs(unlisted))
    if (mixed := _find_failures(view, FailureCause.MIXED_STORAGE)) and (host := find_standalone_host(view)):
        remedy = Remedy(CONVERSION, format_conversion(view, host))
        return OutageCause(f"{view.name_at(host)} has both standalone and Raft files", remedy, _quote_logs(mixed))
    if (damage := _find_damage(view, files)).description:
        return damage
    unread = _find_nodes_with_unread_logs(view)
    if view.from_input and unread and len(databases) == len(DATABASES):
        commands = tuple(advice_commands.log(view, node) for node in unread)
        return OutageCause(remedy=request_output(commands, ", to find the cause", several=len(unread) > 1))
    return OutageCause()


def _find_nodes_with_unread_logs(view: ClusterView) -> list[str]:
    """Return the Ready nodes whose pod is failing and whose log has not been read."""
    read = {log.node for log in view.logs}
    failing = [
        str(pod.node)
        for pod in view.pods_of(CENTRAL)
        if pod.active and not pod.ready and (pod.restarts or pod.reason)
        if (node := view.node(pod.node or "")) is not None and node.ready
    ]
    return [node for node in failing if node not in read and "" not in read]


def _find_damage(view: ClusterView, files: Files) -> OutageCause:
    """Describe the damaged database files. The result is empty if neither a log nor a read of a file shows any."""
    logged = _find_failures(view, FailureCause.DAMAGED_FILE)
    damaged = [(node, failure.database) for node, failure in logged]
    evidence = list(_quote_logs(logged))
    for node, node_files in files.items():
        for problem in (problem for problem in node_files.problems if problem.state is FileState.DAMAGED):
            for database in (database for database in DATABASES if database.file == problem.name):
                if problem.is_zero_tail and not is_file_rejected(view, node_files, database, node):
                    continue
                damaged.append((node, database.value))
                evidence.append(f"{node}: {problem}")
    nodes = {db: [node for node, name in damaged if name == db.value] for db in DATABASES}
    clauses = [f"the {db} file is damaged on {_name_nodes(names)}" for db, names in nodes.items() if names]
    description = ", and ".join(clauses)
    if logged and len(clauses) == 1:
        description += f"; no log reports a problem with {next(db for db, names in nodes.items() if not names)}"
    return OutageCause(description, evidence=tuple(evidence))


@condition("tls-missing", suppressed_ids=_OUTAGE_FINDING_IDS, has_plan_check=True)
def detect_missing_tls(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report that the databases are down because the servers cannot load their certificates."""
    failures = _find_failures(view, FailureCause.TLS_MISSING)
    if failures and all(view.leader(database) is None for database in DATABASES):
        nodes = _name_nodes([node for node, _ in failures])
        cause = Cause(describe_outage(DATABASES), f"the TLS certificates are missing on {nodes}")
        yield Observation(
            cause.format(),
            "the Secret kube-ovn-tls does not exist or is not mounted",
            f"restore the Secret kube-ovn-tls in the namespace {view.namespace}, and check that {CENTRAL} mounts it at "
            "/var/run/tls. Do not change the database files; the pods restart by themselves within five minutes",
            (f"kubectl get secret {advice_commands.kubectl_with_namespace(view)} kube-ovn-tls",),
            _quote_logs(failures),
            cause=cause,
        )


@condition(
    "all-addresses-changed",
    suppressed_ids=(
        *_OUTAGE_FINDING_IDS,
        "majority-lost",
        "second-cluster",
        "address-changed",
        "node-object-gone",
        "not-in-node-ips",
    ),
    has_plan_check=True,
)
def detect_all_addresses_changed(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report that the nodes still have their data, but no node has the address of any Raft member."""
    statuses = [status for database in DATABASES for _, status in view.statuses(database)]
    if any(status.has_leader or any(link.connected for link in status.connections) for status in statuses):
        return  # The servers can reach each other. If no node has their addresses, Raft uses a second network.
    copies = [copy for copy in all_copies(view, files) if copy.members and not copy.is_kept]
    hosts = {host for copy in copies for _, host in copy.members} | health.all_member_hosts(view)
    previous = {copy.node: host for copy in copies if (host := dict(copy.members).get(copy.server_id))}
    if not previous or any(view.node_at(host) is not None for host in hosts):
        return
    pairs = ", ".join(f"{node}: {host}" for node, host in previous.items())
    cause = Cause(describe_outage(DATABASES), "every member's node has a new address")
    yield Observation(
        cause.format(),
        "a Raft server cannot change its address, so the members cannot reach each other",
        f"restore the previous addresses ({pairs}); if that is not possible, rebuild the databases at the new "
        "addresses: ovnswap plan recover",
        evidence=tuple(
            f"{node.name} has the address {node.address}, but its server has {previous[node.name]}"
            for node in view.nodes
            if node.name in previous
        ),
        cause=cause,
    )
