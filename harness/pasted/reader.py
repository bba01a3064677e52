"""Build a cluster view from pasted listings, statuses, objects and terminal logs, in any number of files.

The input passes through these stages:

1. :mod:`harness.util.terminal_text` removes escape sequences, and :mod:`.transcript` separates commands from output.
2. :mod:`.raft_status`, :mod:`.kubectl_tables`, :mod:`.kube_objects` and :mod:`.line_facts` extract facts.
3. :mod:`.facts` collects them with their sources, and :mod:`.listings` chooses between conflicting listings.
4. :mod:`.server_reports` and :mod:`.installation` infer the state of the servers and of Kube-OVN's objects.
5. :mod:`.merge` combines the results into one view.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, Workload
from harness.errors import BadInput, OvnswapError, Refused
from harness.pasted.caveats import Unread
from harness.pasted.collect import collection_time
from harness.pasted.facts import PastedFacts, check_one_cluster, gather_facts
from harness.pasted.installation import DEFAULT_DATABASE_DIRECTORY, DEFAULT_NODE_LABEL, check_overrides
from harness.pasted.merge import KnownCluster, merge_facts
from harness.pasted.transcript import InputProblem, Text
from harness.pasted.truncation import TrimmedInput, trim_truncated
from harness.pasted.unwrap import unwrap
from harness.procedures.diagnosis.conditions.pasted_input import describe_truncation
from harness.procedures.diagnosis.conditions.wrong_values import UNEXPLAINED_STATE

_ADVICE = (
    "if the cluster was changing, or the input is from different times, capture it again. "
    "Otherwise, find the cause in the output of these commands"
)


def read_cluster(
    texts: Sequence[Text],
    *,
    namespace: str | None = None,
    node_ips: Sequence[str] | None = None,
    partly: bool = False,
) -> KnownCluster:
    """Build a cluster view from ``texts``, which are recognized by content and may be in any order.

    The view's time is 0, and earlier events have negative times. Conflicting or insufficient input raises
    :class:`harness.errors.BadInput`, with the input's name and line where applicable. There are two exceptions. With
    ``partly``, conflicting values become a finding. And files from ``ovnswap collect`` are never bad input if they can
    be parsed: their problems become a finding with ``partly``, and raise :class:`harness.errors.Refused` without it.
    The same applies to such a file if it is truncated, except that it is also refused if too little of it remains.

    Args:
        namespace: Overrides the namespace in the input.
        node_ips: The ordered NODE_IPS list, which overrides the input.
        partly: Accept a single server's status, as for a status report. A plan needs both databases and the pods.
    """
    check_overrides(namespace, node_ips)
    trimmed = trim_truncated(texts)
    truncated_at = str(trimmed.truncated_at or "")
    if truncated_at and not partly:
        raise describe_truncation(truncated_at)
    try:
        cluster = _read_newest(trimmed, namespace, node_ips, partly=partly)
    except BadInput, Refused:
        if truncated_at:
            raise describe_truncation(truncated_at) from None
        raise
    view = replace(cluster.view, truncated_at=truncated_at)
    if truncated_at and not view.reports and any(pod.ready for pod in view.pods_of(CENTRAL)):
        raise describe_truncation(truncated_at)  # The diagnosis would report the servers as down.
    return replace(cluster, view=view, unread=(*trimmed.unread, *cluster.unread))


def _read_newest(
    trimmed: TrimmedInput, namespace: str | None, node_ips: Sequence[str] | None, *, partly: bool
) -> KnownCluster:
    texts = trimmed.texts
    # Use only the newest file from ovnswap collect, because each one describes the whole cluster. Otherwise, the old
    # status of a server that is now unresponsive would appear current.
    collected_at = {text: at for text in texts if (at := collection_time(text.content)) is not None}
    last = max(collected_at, key=lambda text: collected_at[text], default=None)
    old = {text: at for text, at in collected_at.items() if last is not None and at < collected_at[last]}
    current = [text for text in texts if text not in old]
    gathered = _gather_facts(current, partly=partly)
    older, outdated = [], []
    for text, at in old.items():
        cause = f"superseded by the newer cluster file {last and last.name}"
        outdated.append(Unread(text.name, 1, f"{at:%Y-%m-%d %H:%M:%S} UTC", cause))
    for text in (*old, *trimmed.superseded):
        with suppress(BadInput):  # An outdated file is used only to check that it is from the same cluster.
            older.append(gather_facts([text]))
    is_collected = len(current) == 1 and current[0] in collected_at
    if older or not is_collected:
        check_one_cluster([gathered, *older])
    try:
        if is_collected:
            check_one_cluster([gathered])
        cluster = merge_facts(gathered, namespace, node_ips, partly=partly)
    except BadInput as error:
        if trimmed.truncated_at is not None and not gathered.answers:
            raise
        cluster = _handle_merge_error(error, gathered, namespace, is_collected=is_collected, partly=partly)
    if collected_at:
        cluster = replace(cluster, checked_nodes=_select_checked_nodes(cluster, gathered, current))
    return replace(cluster, view=_add_free_space(cluster.view, gathered), unread=(*outdated, *cluster.unread))


def _add_free_space(view: ClusterView, facts: PastedFacts) -> ClusterView:
    """Return ``view`` with the last measurement of the free disk space in each ovn-central pod."""
    pod_nodes = {pod.name: pod.node for pod in view.pods}
    sizes = {pod_nodes.get(item.pod): item.size for item in facts.free_space}
    reports = []
    for report in view.reports:
        size = sizes.get(report.node)
        reports.append(replace(report, free_bytes=size, has_df_failed=report.node in sizes and size is None))
    return replace(view, reports=tuple(reports))


def _select_checked_nodes(cluster: KnownCluster, facts: PastedFacts, texts: Sequence[Text]) -> frozenset[str]:
    """Return the nodes whose two file checks are in the newest collection, or were appended to it.

    A check in another input or in an earlier collection may be older than the damage.
    """
    collections = [(text.name, item) for text in texts if (found := unwrap(text.content)) for item in found.collections]
    newest = max(item.time for _, item in collections)
    # A check that passed has no output, so its 1-based location is the line after its command.
    lines = {name: range(item.start + 2, item.end + 2) for name, item in collections if item.time == newest}
    pod_nodes = {pod.name: pod.node for pod in cluster.view.pods}
    host_nodes = {host: node.name for node in cluster.view.nodes for host in (node.name, node.address) if host}
    checked = {
        (pod_nodes.get(check.pod) or host_nodes.get(check.host), check.database)
        for check in facts.file_checks
        if check.source.line in lines.get(check.source.name, ())
    }
    return frozenset(node for node in cluster.checked_nodes if all((node, db) in checked for db in DATABASES))


def _gather_facts(texts: Sequence[Text], *, partly: bool) -> PastedFacts:
    """Return the facts in ``texts``. Raise :class:`Refused` if the collection failed or plans are unsupported."""
    try:
        facts = gather_facts(texts)
    except BadInput as error:
        if error.kind is InputProblem.COLLECTION_FAILED:
            raise Refused(error.seen, why=error.why, todo=error.todo) from None
        raise
    if facts.other_system is not None and not partly:
        raise facts.other_system.as_error()
    return facts


def _handle_merge_error(
    error: BadInput, facts: PastedFacts, namespace: str | None, *, is_collected: bool, partly: bool
) -> KnownCluster:
    """Return a cluster that reports ``error`` as a finding, or raise the error that the user should see."""
    if facts.strangers:  # The unrecognized input was probably meant to provide the missing data.
        raise facts.strangers[0][1] from None
    if partly and (is_collected or error.kind is InputProblem.CONFLICT):
        return _describe_unexplained(facts, namespace, error)
    if is_collected:
        raise Refused(error.seen, why=_explain_error(facts, error), todo=error.todo) from None
    raise error


def _describe_unexplained(facts: PastedFacts, namespace: str | None, error: BadInput) -> KnownCluster:
    """Return a cluster that has only the Raft statuses in ``facts``, and a blocking finding that reports ``error``."""
    namespace = namespace or next(iter(facts.namespaces), None)
    empty = ClusterView(0.0, namespace or "kube-system", DEFAULT_NODE_LABEL, DEFAULT_DATABASE_DIRECTORY, (), (), (), ())
    cluster = KnownCluster(replace(empty, unknown=frozenset(Fact), from_input=True))
    with suppress(OvnswapError):
        cluster = merge_facts(PastedFacts(answers=facts.answers, storage=facts.storage), namespace, None, partly=True)
    unsupported = (error.seen, _explain_error(facts, error), _ADVICE, UNEXPLAINED_STATE)
    central = cluster.view.workload(CENTRAL) or Workload("Deployment", CENTRAL, CENTRAL, 0, {}, 0, 0, 0, 0)
    return replace(cluster, view=replace(cluster.view, workloads=(replace(central, unsupported=unsupported),)))


def _explain_error(facts: PastedFacts, error: BadInput) -> str:
    """Return the cause of ``error``, followed by the first request that failed during the collection."""
    causes = [error.why] if error.why else []
    causes += [f"{failure.source} reports: {failure.error}" for failure in facts.failed_requests[:1]]
    return "; ".join(causes) or "cause unknown"
