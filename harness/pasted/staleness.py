"""Determine which changes and faults in the input make earlier output stale."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from harness.cluster import CENTRAL, DATABASES, Node, Pod, Remark
from harness.cluster.raft_status import has_no_cluster
from harness.cluster.status_precedence import Moment
from harness.pasted.command_effects import NODES, NOTHING, PODS
from harness.pasted.facts import PastedFacts
from harness.pasted.interleaved_commands import InterleavedLine
from harness.pasted.raft_status import StatusResponse
from harness.pasted.transcript import InputLocation

MAX_EXCERPT_LENGTH = 160
"""The maximum number of characters to show from a line."""


class ClassifiedRemarks(NamedTuple):
    """The lines of the input that show a change or a fault, split by whether they still matter.

    ``remarks`` holds those that are still relevant. ``earlier`` holds those that later output has superseded.
    """

    remarks: tuple[Remark, ...]
    earlier: tuple[InterleavedLine, ...]


def classify_remarks(
    facts: PastedFacts, nodes: Sequence[Node], pods: Sequence[Pod], overruled: Iterable[StatusResponse]
) -> ClassifiedRemarks:
    """Decide which changes and faults in the input are still relevant, and which later output has superseded.

    Only lines that concern the databases, ``nodes`` or ``pods`` are considered. Errors from pods that are not Ready are
    skipped, because those pods get their own findings. ``overruled`` lists the errors of servers that the leader has
    heard from since, and of servers that cannot be identified.
    """
    outputs = {
        db.value: [item.source for item in facts.answers if item.database is db and item.status] for db in DATABASES
    }
    outputs |= {PODS: [item.source for item in facts.pods], NODES: [item.source for item in facts.nodes]}
    unready = {pod.name for pod in pods if not pod.ready}
    names = {name for node in nodes for name in (node.name, node.address)}.union(pod.name for pod in pods)
    named = re.compile(rf"(?<![\w.-])(?:{'|'.join(map(re.escape, sorted(names))) or '(?!)'})(?![\w-]|\.\w)", re.ASCII)
    fault_lines = [
        item for item in facts.problem_lines if item.pod not in unready and (not item.about or named.search(item.about))
    ]
    for row in facts.workloads if not unready and outputs[PODS] else ():
        # The pod listing shows only Ready pods. Report a workload table that contradicts it with missing replicas.
        if row.name == CENTRAL and row.ready < row.replicas:
            fault_lines.append(InterleavedLine(row.source, f"{CENTRAL} {row.ready}/{row.replicas}", frozenset({PODS})))
        elif row.replicas and not row.ready:
            fault_lines.append(InterleavedLine(row.source, f"{row.name} 0/{row.replicas}", NOTHING, lasts=True))
    for answer in overruled:
        parts = frozenset({answer.database.value})
        fault_lines.append(InterleavedLine(answer.source, answer.error, parts, lasts=has_no_cluster(answer.error)))
    ready = {node.name for node in nodes if node.ready}
    rows = (row for listing in facts.nodes for row in listing.rows if not row.node.ready and row.node.name in ready)
    remarks, earlier = [], [InterleavedLine(row.source, f"{row.node.name} NotReady", NOTHING) for row in rows]
    healthy_storage = [item.source for item in facts.storage if not item.is_bad]
    resolved = (
        item for item in facts.storage if item.of_anybody and item.is_bad and _is_followed(item.source, healthy_storage)
    )
    earlier += (InterleavedLine(item.source, f"status: {item.message}", NOTHING) for item in resolved)
    for number, item in enumerate((*facts.changes, *fault_lines)):
        old = [part for part, seen in outputs.items() if part in item.parts and not _is_followed(item.source, seen)]
        old = [part for part in old if outputs[part] or item.parts == {part}]
        if old or item.lasts:
            outdated = tuple(old) if number < len(facts.changes) else ()
            remarks.append(Remark(str(item.source), item.line[:MAX_EXCERPT_LENGTH], outdated))
        else:
            earlier.append(item)
    return ClassifiedRemarks(tuple(remarks), tuple(earlier))


def _is_followed(change: InputLocation, outputs: Iterable[InputLocation]) -> bool:
    """Return whether any of ``outputs`` is known to be later than ``change``."""
    at = Moment(change.at, change.name, change.line)
    return any(at.order(Moment(output.at, output.name, output.line)) > 0 for output in outputs)
