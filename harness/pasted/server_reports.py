"""Determine each database server's state, from its own response or from what its peers report about it.

Each storage status is assigned to its server, and the errors of servers that cannot be identified are kept. A server
may use a second network for Raft, so its address can differ from that of its pod.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from harness.cluster import Database, Node, Report
from harness.cluster.addresses import host_of, is_ip
from harness.cluster.evidence import Symptom, SymptomKind
from harness.cluster.failed_queries import report_error
from harness.cluster.installation import SUPPORTED_MODE
from harness.cluster.status_precedence import Statement, resolve_reports
from harness.pasted.kubectl_tables import PodRow
from harness.pasted.raft_status import StatusResponse, StorageStatus


@dataclass(frozen=True, slots=True)
class NodeResolver:
    """Resolves a server to its node. ``by_pod`` and ``by_address`` map to node names."""

    by_pod: Mapping[str, str]
    by_address: Mapping[str, str]

    def resolve(self, answer: StatusResponse | StorageStatus) -> str:
        """Return the server's node name, falling back to its address, or "" if both are unknown."""
        status = answer.status if isinstance(answer, StatusResponse) else None
        address = host_of(status.address) if status is not None else ""
        known = self.by_pod.get(answer.pod) or self.by_address.get(address)
        # Trust the host name in the shell prompt only for a direct ovn-appctl call, which always queries a local
        # server.
        is_local = re.match(r"(?:sudo )?ov[ns]-appctl ", answer.source.command) is not None
        on_host = self.by_address.get(answer.host, "")
        return known or (on_host if is_local else "") or address or on_host


def reports(answers: Sequence[StatusResponse], place: NodeResolver) -> tuple[Report, ...]:
    """Return one :class:`Report` per server, which holds its Raft status or error, from the responses ``answers``.

    :func:`resolve_reports` chooses between conflicting responses. A server that was not queried is included if its
    peers have heard from it recently. Errors from unknown servers are skipped. Raise :class:`harness.errors.BadInput`
    if two responses conflict and their order is unknown.
    """
    statements = [
        Statement(_to_report(node, answer), answer.source.moment)
        for answer in answers
        if (node := place.resolve(answer))
    ]
    return resolve_reports(statements, lambda host: place.by_address.get(host, host))


def _to_report(node: str, response: StatusResponse) -> Report:
    if response.status is None:
        return report_error(node, response.database, response.error)
    return Report(node, response.database, response.status, response.error)


def superseded_errors(
    answers: Sequence[StatusResponse], held: Sequence[Report], place: NodeResolver
) -> list[StatusResponse]:
    """Return the errors in ``answers`` that are outdated, because the leader has heard from that server since.

    ``held`` is the result of :func:`reports`, which marks the status of such a server as derived from its peers.
    """
    heard = {(item.database, item.node) for item in held if item.derived}
    return [item for item in answers if item.status is None and (item.database, place.resolve(item)) in heard]


def with_storage(
    reports: Sequence[Report], storage: Sequence[StorageStatus], answers: Sequence[StatusResponse], place: NodeResolver
) -> tuple[Report, ...]:
    """Return ``reports`` with the storage statuses that were queried separately from ``cluster/status``.

    A storage status is skipped if a response in ``answers`` includes a newer one. If the only information about a
    server is that its storage is damaged, a report is added for it.

    A storage status of an unknown server is skipped, and :func:`find_unidentified_damage` reports its error. It
    cannot be attributed to the leader, even if ``kubectl ko`` printed it, because another pod may have had the leader
    label.
    """
    latest: dict[tuple[Database, str], StorageStatus] = {}
    for item in storage:
        node = place.resolve(item)
        if item.of_anybody or not node:
            continue
        key = item.database, node
        before = latest.get(key)
        if (
            before is None
            or (order := before.source.moment.order(item.source.moment)) > 0
            or (not order and item.is_bad)
        ):
            latest[key] = item
    for answer in answers:
        storage_status = latest.get((answer.database, place.resolve(answer)))
        has_storage = answer.status is not None and answer.status.storage is not None
        if (
            storage_status is not None
            and has_storage
            and (not storage_status.is_bad or _is_later(answer, storage_status))
        ):
            del latest[answer.database, place.resolve(answer)]
    merged = []
    for report in reports:
        storage_status = latest.pop((report.database, report.node), None) if report.status is not None else None
        status = (
            replace(report.status, storage=storage_status.message)
            if storage_status is not None and report.status is not None
            else None
        )
        merged.append(replace(report, status=status) if status is not None else report)
    damaged_only = (
        (node, db, storage_status.message) for (db, node), storage_status in latest.items() if storage_status.is_bad
    )
    return (
        *merged,
        *(Report(node, db, None, f"status: {storage_status}") for node, db, storage_status in damaged_only),
    )


def _is_later(response: StatusResponse, other: StorageStatus) -> bool:
    return other.source.moment.order(response.source.moment) > 0


def add_queried_pods(place: NodeResolver, answers: Sequence[StatusResponse]) -> NodeResolver:
    """Return a resolver that identifies each pod by its own Raft status, if the input has no pod listing.

    A pod that a listing lacks stays unknown, because its member may have been rebuilt since.
    """
    if place.by_pod:
        return place
    return replace(place, by_pod={item.pod: place.resolve(item) for item in answers if item.pod and item.status})


def mark_unidentified(storage: Sequence[StorageStatus], place: NodeResolver) -> list[StorageStatus]:
    """Return ``storage`` with ``of_anybody`` set for each status whose node is unknown."""
    return [item if place.resolve(item) else replace(item, of_anybody=True) for item in storage]


def find_unidentified_damage(
    storage: Sequence[StorageStatus], reports: Sequence[Report], place: NodeResolver
) -> Iterator[Symptom]:
    """Yield a symptom for each storage error of an unknown server, unless every server was queried afterwards.

    ``storage`` is the result of :func:`mark_unidentified`. A later healthy status of an unknown server clears nothing,
    because it may come from another server.
    """
    identified = [item for item in storage if not item.of_anybody]
    for error in (item for item in storage if item.of_anybody and item.is_bad):
        nodes = {report.node for report in reports if report.database is error.database}
        queried_later = {
            place.resolve(item)
            for item in identified
            if item.database is error.database and error.source.moment.order(item.source.moment) > 0
        }
        if not nodes or not nodes <= queried_later:
            line = f"{error.message} (reported by {error.pod})" if error.pod else error.message
            yield Symptom(SymptomKind.DAMAGED_STORAGE, str(error.source), line, database=error.database.value)


def find_second_network(responses: Sequence[StatusResponse], pods: Sequence[PodRow]) -> list[Symptom]:
    """Return a symptom for each node whose server uses a second network for Raft, instead of its pod's address.

    The symptom's ``line`` is the server's Raft address. No pod may have any of the cluster's Raft addresses, and the
    server must have a leader. The leader shows that these addresses work. This distinguishes a second network from
    nodes whose addresses have changed, where the servers also report other addresses but cannot elect a leader.
    """
    ready = {row.pod.name: row.pod for row in pods if row.pod.ready and row.pod.node and row.pod.address}
    addresses = {row.pod.address for row in pods}
    symptoms: dict[str, Symptom] = {}
    for answer in responses:
        status = answer.status
        if status is None:
            continue
        hosts = {host_of(status.address), *(host_of(entry.address) for entry in status.servers)}
        if not addresses.isdisjoint(hosts):
            return []
        pod = ready.get(answer.pod) or next((pod for pod in ready.values() if pod.node == answer.host), None)
        if pod is not None and status.has_leader and len(hosts) > 1 and all(map(is_ip, hosts)):
            node = str(pod.node)
            symptoms[node] = Symptom(SymptomKind.SECOND_NETWORK, str(answer.source), host_of(status.address), node)
    return list(symptoms.values())


def describe_second_network(symptom: Symptom, nodes: Sequence[Node]) -> tuple[str, str, str]:
    """Return the problem, cause and fix for the error that refuses a plan because Raft uses a second network."""
    address = next(node.address for node in nodes if node.name == symptom.node)
    seen = f"Raft uses a second network: the server on {symptom.node} has {symptom.line}, and its pod has {address}"
    return seen, SUPPORTED_MODE, "change the membership manually, using the addresses that cluster/status shows"
