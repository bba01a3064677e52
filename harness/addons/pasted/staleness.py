"""Determine which changes and faults in the input make earlier output stale."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from harness.addons.pasted.command_effects import NODES, NOTHING, PODS
from harness.addons.pasted.facts import Gathered
from harness.addons.pasted.interleaved_commands import Between
from harness.addons.pasted.raft_status import Answer
from harness.addons.pasted.transcript import Source
from harness.cluster import CENTRAL, DATABASES, Node, Pod, Remark
from harness.cluster.raft_status import has_no_cluster
from harness.cluster.status_precedence import Moment

LONGEST = 160
"""The maximum number of characters to show from a line."""


class Worth(NamedTuple):
    """The changes and faults that are still relevant (``remarks``) or superseded by later output (``earlier``)."""

    remarks: tuple[Remark, ...]
    earlier: tuple[Between, ...]


def worth(found: Gathered, nodes: Sequence[Node], pods: Sequence[Pod], overruled: Iterable[Answer]) -> Worth:
    """Classify the changes and faults that concern the databases, ``nodes`` or ``pods`` as relevant or superseded.

    Errors from pods that are not Ready are skipped, because findings cover them. ``overruled`` lists the errors of
    servers that the leader has heard from since.
    """
    looks = {db.value: [one.source for one in found.answers if one.database is db and one.status] for db in DATABASES}
    looks |= {PODS: [one.source for one in found.pods], NODES: [one.source for one in found.nodes]}
    silent = {pod.name for pod in pods if not pod.ready}
    names = {name for node in nodes for name in (node.name, node.address)}.union(pod.name for pod in pods)
    named = re.compile(rf"(?<![\w.-])(?:{'|'.join(map(re.escape, sorted(names))) or '(?!)'})(?![\w-]|\.\w)", re.ASCII)
    troubles = [one for one in found.troubles if one.pod not in silent and (not one.about or named.search(one.about))]
    for row in found.workloads if not silent and looks[PODS] else ():
        # This contradicts the pod listing, in which all pods are Ready.
        if row.name == CENTRAL and row.ready < row.replicas:
            troubles.append(Between(row.source, f"{CENTRAL} {row.ready}/{row.replicas}", frozenset({PODS})))
        elif row.replicas and not row.ready:
            troubles.append(Between(row.source, f"{row.name} 0/{row.replicas}", NOTHING, lasts=True))
    for answer in overruled:
        parts = frozenset({answer.database.value})
        troubles.append(Between(answer.source, answer.error, parts, lasts=has_no_cluster(answer.error)))
    ready = {node.name for node in nodes if node.ready}
    rows = (row for listing in found.nodes for row in listing.rows if not row.node.ready and row.node.name in ready)
    remarks, earlier = [], [Between(row.source, f"{row.node.name} NotReady", NOTHING) for row in rows]
    sound = [one.source for one in found.storage if not one.is_bad]
    mended = (one for one in found.storage if one.of_anybody and one.is_bad and _is_followed(one.source, sound))
    earlier += (Between(one.source, f"status: {one.words}", NOTHING) for one in mended)
    for number, one in enumerate((*found.changes, *troubles)):
        old = [part for part, seen in looks.items() if part in one.parts and not _is_followed(one.source, seen)]
        old = [part for part in old if looks[part] or one.parts == {part}]
        if old or one.lasts:
            outdated = tuple(old) if number < len(found.changes) else ()
            remarks.append(Remark(str(one.source), one.line[:LONGEST], outdated))
        else:
            earlier.append(one)
    return Worth(tuple(remarks), tuple(earlier))


def _is_followed(change: Source, looks: Iterable[Source]) -> bool:
    """Return whether any of ``looks`` is known to be later than ``change``."""
    at = Moment(change.at, change.name, change.line)
    return any(at.order(Moment(look.at, look.name, look.line)) > 0 for look in looks)
