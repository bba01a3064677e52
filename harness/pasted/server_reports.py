"""Determine each database server's state, from its own response or from what its peers report about it."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from harness.cluster import Database, Report
from harness.cluster.addresses import host_of
from harness.cluster.exec_errors import is_failed_query
from harness.cluster.status_precedence import Statement, resolve_reports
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
        Statement(
            Report(node, answer.database, answer.status, answer.error, query_failed=is_failed_query(answer.error)),
            answer.source.moment,
        )
        for answer in answers
        if (node := place.resolve(answer))
    ]
    return resolve_reports(statements, lambda host: place.by_address.get(host, host))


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

    A storage status of an unknown server is skipped, and :mod:`._storage_owners` reports its error. It cannot be
    attributed to the leader, even if ``kubectl ko`` printed it, because another pod may have had the leader label.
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
