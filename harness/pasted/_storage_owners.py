"""Identify the server of each storage status, and keep the errors of servers that cannot be identified."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from harness.cluster import Report
from harness.cluster.symptoms import Symptom, SymptomKind
from harness.pasted.raft_status import StatusResponse, StorageStatus
from harness.pasted.server_reports import NodeResolver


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
