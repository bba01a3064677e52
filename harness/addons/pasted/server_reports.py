"""One report for each server: its own answer, or what other servers' answers say about it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from harness.addons.pasted.raft_status import Answer, StorageWords
from harness.cluster import DATABASES, Database, Report
from harness.cluster.addresses import host_of
from harness.cluster.status_precedence import Statement, settled


@dataclass(frozen=True, slots=True)
class Place:
    """Finds the node of a server. ``by_pod`` and ``by_address`` have the names of nodes."""

    by_pod: Mapping[str, str]
    by_address: Mapping[str, str]

    def of(self, answer: Answer | StorageWords) -> str:
        """The node's name; the server's address if no node is known; "" if neither is known."""
        status = answer.status if isinstance(answer, Answer) else None
        address = host_of(status.address) if status is not None else ""
        known = self.by_pod.get(answer.pod) or self.by_address.get(address)
        return known or address or self.by_address.get(answer.host, "")


def reports(answers: Sequence[Answer], place: Place) -> tuple[Report, ...]:
    """One report for each server, as :func:`settled` has it: also for servers that were not asked, if others hear from
    them. An error of an unknown server gets no report.

    Raises :class:`harness.errors.BadInput` if two answers contradict each other and it is unknown which is newer.
    """
    told = [
        Statement(Report(node, answer.database, answer.status, answer.error), answer.source.moment)
        for answer in answers
        if (node := place.of(answer))
    ]
    return settled(told, lambda host: place.by_address.get(host, host))


def overruled(answers: Sequence[Answer], held: Sequence[Report], place: Place) -> list[Answer]:
    """Errors of servers that their leader has heard since."""
    heard = {(one.database, one.node) for one in held if one.derived}
    return [one for one in answers if one.status is None and (one.database, place.of(one)) in heard]


def with_storage(
    reports: Sequence[Report], storage: Sequence[StorageWords], answers: Sequence[Answer], place: Place
) -> tuple[Report, ...]:
    """``reports`` with the storage status of servers that were asked for it separately, unless one of their ``answers``
    has a newer one. A server of which only damaged storage is known gets a report of its own.

    A storage status that names no server is the leader's, as ``kubectl ko`` asks the pod with the leader's label. The
    leader may have changed since, so only a later check of the same kind clears a damage.
    """
    leaders = {one.database: one.node for one in reports if one.status is not None and one.status.is_leader}
    words: dict[tuple[Database, str], StorageWords] = {}
    for one in storage:
        key = one.database, "" if one.of_anybody else place.of(one) or leaders.get(one.database, "")
        before = words.get(key)
        if before is None or (order := before.source.moment.order(one.source.moment)) > 0 or (not order and one.is_bad):
            words[key] = one
    for answer in answers:
        said = words.get((answer.database, place.of(answer)))
        told = answer.status is not None and answer.status.storage is not None
        if said is not None and told and (not said.is_bad or (place.of(said) and _is_later(answer, said))):
            del words[answer.database, place.of(answer)]
    for database in DATABASES:
        if (said := words.get((database, ""))) is not None:
            later = {place.of(one) for one in storage if one.database is database and _is_later(one, said)}
            if later.issuperset(one.node for one in reports if one.database is database) and later:
                del words[database, ""]  # each server was asked since
    found = []
    for report in reports:
        said = words.pop((report.database, report.node), None) if report.status is not None else None
        status = replace(report.status, storage=said.words) if said is not None and report.status is not None else None
        found.append(replace(report, status=status) if status is not None else report)
    alone = ((node or "an unnamed node", db, said.words) for (db, node), said in words.items() if said.is_bad)
    return (*found, *(Report(node, db, None, f"status: {said}") for node, db, said in alone))


def _is_later(one: Answer | StorageWords, other: StorageWords) -> bool:
    return other.source.moment.order(one.source.moment) > 0
