"""Find the problems of clients, ovn-northd and leader labels in logs and command output."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from harness.cluster import Database
from harness.cluster.symptoms import Symptom, SymptomKind
from harness.pasted.raft_status import StatusResponse
from harness.pasted.server_reports import NodeResolver
from harness.pasted.transcript import CommandSection, InputLocation, ParsedCommand

MAX_EXCERPT_LENGTH = 200
"""The maximum number of characters to show from a line."""

_STALE_DATA = "clustered database server has stale data"
_NO_LABEL = re.compile(r"\W*([ns]b) leader not exists")
_CRASH = re.compile(
    r"\|EMER\||\bpid \d+ died\b|\bassertion .* failed|segfault at|Segmentation fault|core dumped|Killed process \d+"
)
_NORTHD_DOWN = re.compile(r"probe failed:.*ovn-northd is not running|\bnorthd leader not exists")
"""Matches messages, other than crashes, which show that ovn-northd is down.

"ovn-northd is not running" counts only in a failed probe, because ovn-ctl also prints it on every normal start.
"""


class SymptomLine(NamedTuple):
    """A line that shows a symptom. ``pod`` and ``host`` show where its command ran."""

    source: InputLocation
    kind: SymptomKind
    line: str
    database: str
    pod: str
    host: str


def find_symptom_lines(section: CommandSection, command: ParsedCommand) -> Iterator[SymptomLine]:
    """Yield every line of ``section`` that shows a symptom."""
    is_northd_log = "northd" in section.command + section.name
    if not is_northd_log and not any(phrase in section.text for phrase in (_STALE_DATA, "northd", "leader not exists")):
        return
    for number, line in section.lines():
        if _STALE_DATA in line:
            is_nb = f":{Database.NB.client_port}:" in line or "ovnnb_db" in line
            kind, database = SymptomKind.STALE_DATA, "nb" if is_nb else "sb"
        elif (match := _NO_LABEL.fullmatch(line.strip())) is not None:
            kind, database = SymptomKind.NO_LEADER_LABEL, match[1]
        elif _NORTHD_DOWN.search(line) or ((is_northd_log or "northd" in line) and _CRASH.search(line)):
            kind, database = SymptomKind.NORTHD_FAILURE, ""
        else:
            continue
        excerpt = line.strip()[:MAX_EXCERPT_LENGTH]
        yield SymptomLine(section.source(number), kind, excerpt, database, command.pod, command.host)


def resolve_symptoms(
    lines: Sequence[SymptomLine], answers: Sequence[StatusResponse], place: NodeResolver
) -> list[Symptom]:
    """Return the last symptom in ``lines`` for each combination of kind, node and database.

    A missing leader label is omitted if ``answers`` has a newer status of that database.
    """
    latest: dict[tuple[SymptomKind, str, str, bool], Symptom] = {}
    for item in lines:
        if item.kind is SymptomKind.NO_LEADER_LABEL and not _outdates_statuses(item, answers):
            continue
        node = place.by_pod.get(item.pod) or place.by_address.get(item.host, item.host)
        is_northd = "northd" in item.source.command + item.source.name + item.line.partition("|")[0]
        symptom = Symptom(item.kind, str(item.source), item.line, node, item.database, is_northd)
        latest[item.kind, node, item.database, is_northd] = symptom
    return list(latest.values())


def _outdates_statuses(item: SymptomLine, answers: Sequence[StatusResponse]) -> bool:
    """Return whether ``item``, a "leader not exists" reply of ``kubectl ko``, may be newer than all statuses.

    If the order is unknown and there are statuses from several servers, the statuses count as newer. That is because
    ovnswap reacts to this reply by asking the user to query every server.
    """
    statuses = [answer for answer in answers if answer.database.value == item.database and answer.status is not None]
    orders = [item.source.moment.order(answer.source.moment) for answer in statuses]
    unordered = {
        answer.status.server_id for answer, order in zip(statuses, orders, strict=True) if answer.status and not order
    }
    return bool(statuses) and max(orders) <= 0 and len(unordered) < 2
