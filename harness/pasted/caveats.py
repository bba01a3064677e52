"""List the caveats of a merged cluster view: unused input, assumptions for missing input, and stale output.

Output is stale if a later change or fault in the input affects it.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, Node, NodeFiles, Pod, Remark
from harness.cluster.addresses import join_list
from harness.cluster.file_states import FileSource
from harness.cluster.raft_status import has_no_cluster
from harness.cluster.status_precedence import Moment
from harness.pasted.command_effects import NODES, NOTHING, PODS
from harness.pasted.evidence import ResolvedEvidence
from harness.pasted.facts import PastedFacts
from harness.pasted.installation import InferredInstallation, find_central_object
from harness.pasted.interleaved_commands import InterleavedLine
from harness.pasted.kubectl_tables import NODES_COMMAND, NodeRow
from harness.pasted.raft_status import StatusResponse
from harness.pasted.server_reports import NodeResolver
from harness.pasted.transcript import InputLocation
from harness.util.phrases import count_noun, join_names

MAX_EXCERPT_LENGTH = 160
"""The maximum number of characters to show from a line."""


@dataclass(frozen=True, slots=True)
class Unread:
    """A piece of the input that looks relevant but was not used, such as an outdated file or an unparsable object.

    ``name`` and ``line`` give its location, ``text`` is an excerpt, and ``cause`` is the reason why it was not used.
    """

    name: str
    line: int
    text: str
    cause: str


def list_assumptions(
    view: ClusterView, found: PastedFacts, files: Mapping[str, NodeFiles], *, is_namespace_known: bool
) -> tuple[str, ...]:
    assumptions = [*_describe_assumptions(view, found), *_describe_unchecked_output(files)]
    if not is_namespace_known:
        assumptions.append(f"the namespace is {view.namespace} (not in the input; specify another with -n)")
    return tuple(assumptions)


def _describe_unchecked_output(files: Mapping[str, NodeFiles]) -> Iterator[str]:
    if unchecked := [node for node, item in files.items() if item.source is FileSource.UNCHECKED]:
        yield f"the output of node-files.sh for {join_names(unchecked)} is complete (it has no checksum)"


def describe_unused_listings(facts: PastedFacts, place: NodeResolver) -> Iterator[Unread]:
    """Yield the lines of directory listings that were not read, and the listings of unknown nodes."""
    for line in facts.skipped_entries:
        yield Unread(line.source.name, line.source.line, line.text, line.cause)
    for listing in facts.files:
        if not (place.by_pod.get(listing.pod) or place.by_address.get(listing.host)):
            source = listing.source
            yield Unread(source.name, source.line, source.command, "cannot identify the node of this listing")


def describe_old_lines(evidence: ResolvedEvidence) -> Iterator[Unread]:
    """Yield one entry for all abnormal messages that are known to be old."""
    for source, message in evidence.old[-1:]:
        more = f" (and {count_noun(len(evidence.old) - 1, 'other message')})" * (len(evidence.old) > 1)
        yield Unread(source.name, source.line, message.text, f"this message is old{more}")


# Unused input and assumptions.


def list_unused_input(
    view: ClusterView,
    facts: PastedFacts,
    inferred: InferredInstallation,
    without_address: Sequence[NodeRow],
    earlier: Sequence[InterleavedLine],
) -> Iterator[Unread]:
    """Yield the input that was not used.

    ``without_address`` lists the nodes that have no address. ``earlier`` lists the lines that later output superseded.
    """
    for other in facts.others:
        yield Unread(other.source.name, other.source.line, other.name, "not a database of ovn-central")
    for name, error in facts.strangers:
        yield Unread(name, 1, error.why, "no cluster information found")
    failing = {pod.name for pod in view.pods_of(CENTRAL) if not pod.ready}
    checked = (
        {check.source for check in facts.file_checks} if view.leader(Database.NB) or view.leader(Database.SB) else ()
    )
    for log in facts.logs:
        # Skip log lines about elections, which are transient. Also skip those that findings already cover: stale
        # clients, failing pods and file checks.
        if log.id not in ("LEADER", "stale-client") and log.pod not in failing and log.source not in checked:
            cause = f"this log line may be old, but shows that {log.meaning} (ovnswap explain {log.id})"
            yield Unread(log.source.name, log.source.line, log.text, cause)
    if without_address:
        names = ", ".join(row.node.name for row in without_address[:3]) + ", ..." * (len(without_address) > 3)
        yield Unread(
            without_address[0].source.name,
            without_address[0].source.line,
            names,
            f"nodes without an INTERNAL-IP (use {NODES_COMMAND})",
        )
    for last in earlier[-1:]:
        more = f" (and {count_noun(len(earlier) - 1, 'similar line')})" * (len(earlier) > 1)
        yield Unread(last.source.name, last.source.line, last.line, f"superseded by later output{more}")
    if inferred.complaint:
        item = find_central_object(facts, view.namespace)
        source = item.source if item is not None else InputLocation("", 0)
        yield Unread(source.name, source.line, CENTRAL, inferred.complaint)


def _describe_assumptions(view: ClusterView, facts: PastedFacts) -> Iterator[str]:
    """Yield short descriptions of what a plan assumes without evidence from the input.

    Labels, directories and versions are omitted. If they are unknown, the plan's commands look them up or work for any
    value.
    """
    if (other := facts.other_system) is not None:
        yield f"the servers belong to Kube-OVN, although {other.source} mentions {other.name} (plans are refused)"
    listed = join_list(view.node_ips)
    if not listed:
        pass  # There is no address list to make assumptions about, because the input describes only a joining server.
    elif not view.knows(Fact.NODE_IPS):
        source = "pod" if view.pods else "server"
        subject = "NODE_IPS is" if view.knows(Fact.CLIENTS) else "NODE_IPS and every client's OVN_DB_IPS are"
        yield f"{subject} {listed} (in {source} list order)"
    elif not view.knows(Fact.CLIENTS):
        yield f"every client's OVN_DB_IPS is {listed} (not in the input; copied from NODE_IPS)"
    yield from describe_inferred_servers(view)
    central = [pod for pod in view.pods_of(CENTRAL) if pod.active]
    if len({pod.template for pod in central}) > 1 and Fact.NODE_IPS in view.unknown:
        yield f"all pods have the same NODE_IPS, although a rollout of deployment/{CENTRAL} is in progress"
    if any(answer.status is not None and answer.status.disconnections is None for answer in facts.answers):
        yield "connected servers are responsive (OVS before 2.15 does not report the time of the last message)"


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
    # Compiling a pattern with thousands of names is slow, so it has only those that occur in the lines.
    subjects = "\n".join(item.about for item in facts.problem_lines)
    alternatives = "|".join([re.escape(name) for name in sorted(names) if name in subjects] or ["(?!)"])
    named = re.compile(rf"(?<![\w.-])(?:{alternatives})(?![\w-]|\.\w)", re.ASCII)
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


def describe_inferred_servers(view: ClusterView) -> Iterator[str]:
    """Yield the assumption that servers which were not queried are up, because other servers have heard from them."""
    inferred_servers = [
        f"{report.database} {report.status.nickname}"
        for report in view.reports
        if report.derived and report.status is not None
    ]
    if inferred_servers:
        assumption = f"{join_names(inferred_servers)} {'are' if len(inferred_servers) > 1 else 'is'} up"
        yield f"{assumption} (not queried; inferred from the other servers' status)"
