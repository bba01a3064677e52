"""Merge the gathered facts into one cluster view."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, Node, NodeFiles, Remark, Report, Versions
from harness.cluster.addresses import host_of, join_list
from harness.cluster.evidence import PodLog, Symptom, SymptomKind
from harness.cluster.file_checks import find_members_without_file, with_missing_files
from harness.cluster.file_states import FileSource
from harness.cluster.raft_status import has_no_cluster
from harness.cluster.rollout_order import COST_SINCE
from harness.cluster.rollouts import mark_pods_behind
from harness.cluster.view import UNKNOWN_VERSIONS
from harness.errors import BadInput
from harness.pasted import server_reports
from harness.pasted.caveats import (
    ClassifiedRemarks,
    Unread,
    classify_remarks,
    describe_old_lines,
    describe_unused_listings,
    list_assumptions,
    list_unused_input,
)
from harness.pasted.collected_results import report_failed_queries, resolve_probes
from harness.pasted.command_effects import NODES
from harness.pasted.evidence import ResolvedEvidence
from harness.pasted.facts import PastedFacts
from harness.pasted.file_checks import apply_file_checks, find_checked_nodes
from harness.pasted.installation import (
    check_databases_are_local,
    check_not_scaled_to_zero,
    find_central_object,
    infer_installation,
    infer_pod_releases,
    infer_workloads,
    node_ips,
    shows_all_deployments,
)
from harness.pasted.kubectl_tables import NODES_COMMAND, NodeRow, PodRow, pods_command
from harness.pasted.listings import (
    fill_missing_columns,
    mark_filtered_pod_listings,
    merge_leader_labels,
    merge_node_listings,
    merge_rows,
    select_listings,
)
from harness.pasted.logs import report_stopped_containers, resolve_pod_logs, resolve_symptoms
from harness.pasted.node_files import combine_files
from harness.pasted.raft_status import StatusResponse
from harness.pasted.script_checksums import apply_script_checksums
from harness.pasted.server_reports import (
    NodeResolver,
    add_queried_pods,
    describe_second_network,
    find_second_network,
    find_unidentified_damage,
    mark_unidentified,
)
from harness.procedures.steps.command_lines import query_all_statuses
from harness.util.phrases import join_names

DEFAULT_NAMESPACE = "kube-system"


@dataclass(frozen=True, slots=True)
class KnownCluster:
    """The cluster as described by the input.

    ``view.unknown`` lists the facts that no input provides, and ``assumptions`` describes what was assumed. ``files``
    maps nodes to the contents of their database directories, if the input lists them.
    """

    view: ClusterView
    assumptions: tuple[str, ...] = ()
    files: Mapping[str, NodeFiles] | None = None
    unread: tuple[Unread, ...] = ()
    checked_nodes: frozenset[str] = field(default=frozenset(), kw_only=True)
    """The nodes for which the input has the result of a check of both database files."""


def merge_facts(
    found: PastedFacts, namespace: str | None, given: Sequence[str] | None, *, partly: bool = False
) -> KnownCluster:
    """Merge the facts ``found`` in all inputs into one cluster.

    ``namespace`` overrides the namespace in the input, and ``given`` overrides NODE_IPS. Raise :class:`BadInput` if the
    inputs conflict or are insufficient for a plan. If ``partly`` is set, they only have to be sufficient for a status
    report.
    """
    named = namespace or _find_namespace(found)
    where = named or DEFAULT_NAMESPACE
    check_not_scaled_to_zero(found, where)
    if partly and not found.pods and all(answer.status is None for answer in found.answers):
        _raise_first_server_error(found, where)
    listed = _pods(found, where, partly and bool(found.answers))
    rows = merge_node_listings(found.nodes, [change.source for change in found.changes if NODES in change.parts])
    addresses = node_ips(found, where, given)
    hosts, ended = _hosts(listed, rows)
    all_nodes = _merge_nodes((*hosts, *ended), rows, addresses)
    place = _build_resolver(found, listed, all_nodes, hosts)
    found = replace(found, storage=mark_unidentified(found.storage, place))
    second_network = find_second_network(found.answers, listed)
    # If Raft uses a second network, servers cannot be matched to pods by address, so pass no pods.
    reports = _reports(found, place, () if second_network else listed, all_nodes, None if partly else len(hosts), where)
    reports, symptoms = apply_file_checks(reports, found.file_checks, found.answers, place)
    symptoms += [
        *find_unidentified_damage(found.storage, reports, place),
        *second_network,
        *resolve_symptoms(found.symptoms, found.answers, place),
    ]
    logs = list(resolve_pod_logs(found.pod_logs, place))
    evidence = _resolve_evidence(found, listed)
    explained = {(source.name, source.line) for log, _ in logs for source in log.sources}
    is_outage = reports and all(report.status is None for report in reports)
    found = _without_lines(found, evidence.rated | explained if is_outage else evidence.rated)
    order = addresses
    # Infer NODE_IPS if it is unknown, but not if the input shows that it is empty.
    if not order and () not in [item for _, item in found.node_ips[-1:]]:
        order = _infer_node_ips(() if second_network else reports, listed, hosts)
    names = {host.name for host in hosts}
    inferred = infer_installation(found, all_nodes, [node for node in all_nodes if node.name in names], where)
    if second_network:
        inferred = replace(inferred, unsupported=describe_second_network(second_network[0], all_nodes))
    default_env = {"NODE_IPS": join_list(order), **({"ENABLE_SSL": found.enable_ssl[-1]} if found.enable_ssl else {})}
    pods = tuple(
        row.pod if row.pod.env or row.pod.app != CENTRAL else replace(row.pod, env=default_env) for row in listed
    )
    pods = infer_pod_releases(found, pods)
    objects, clients_seen = infer_workloads(
        found, inferred, pods, (len(hosts), len(all_nodes)), default_env["NODE_IPS"], where
    )
    pods = tuple(mark_pods_behind(pods, objects[0]))
    without_address = [row for row in rows if not row.node.address and row.node.name not in names]
    # If the input does not show the Kubernetes version, use that of the oldest kubelet. This is only a lower bound,
    # because the control plane may be newer (Kubernetes version skew policy). The version therefore counts as known
    # only if it already supports pod-deletion-cost.
    release = min((row.kubernetes for row in rows), default=UNKNOWN_VERSIONS.kubernetes)
    known = {
        Fact.NODE_IPS: bool(addresses),
        Fact.CLIENTS: clients_seen,
        Fact.KUBE_OVN: bool(inferred.release),
        Fact.KUBERNETES: found.releases.kubernetes is not None or release >= COST_SINCE,
        Fact.READY_SINCE: all(row.since_1970 for row in listed),
        Fact.NODES: any(listing.is_all for listing in found.nodes) and not without_address,
        Fact.STORAGE: all(item.status.storage is not None for item in reports if item.status is not None),
        **dict.fromkeys(inferred.known, True),
    }
    known[Fact.LABELLED] = all(row.labels_known for row in rows) and all(map(known.get, (Fact.LABEL, Fact.NODES)))
    errors = [
        *server_reports.superseded_errors(found.answers, reports, place),
        *_find_unidentified_errors(found, place),
    ]
    remarks = _without_reported_damage(classify_remarks(found, all_nodes, pods, errors), symptoms)
    # If the selector label or a node's labels are unknown, assume that the nodes that run ovn-central have the label.
    labelled = names | {node.name for node in ended if node.address in order}
    labelled -= {row.node.name for row in rows if row.labels_known and Fact.LABEL in inferred.known}
    label = dict([inferred.label])
    view = ClusterView(
        at=0.0,
        namespace=where,
        label=inferred.label,
        directory=inferred.directory,
        nodes=tuple(
            replace(item, labels={**item.labels, **label}) if item.name in labelled else item for item in all_nodes
        ),
        pods=pods,
        workloads=objects,
        reports=_add_file_sizes(reports, found, place),
        versions=Versions(found.releases.kubernetes or release, inferred.release, found.releases.ovs),
        unknown=frozenset(fact for fact in Fact if not known.get(fact)),
        northd_probe_ms=next(reversed(found.northd_probe_intervals), None),
        remarks=(
            *remarks.remarks,
            *(Remark(str(item.source), item.error) for item in found.failed_requests if not item.pod),
        ),
        logs=tuple(PodLog(node, log.failures) for log, node in logs),
        from_input=True,
        has_all_deployments=shows_all_deployments(found, where),
        symptoms=tuple(symptoms),
        evidence=evidence.current,
        certificates=evidence.certificates,
        chains=evidence.chains,
    )
    view = apply_script_checksums(
        replace(view, port_probes=resolve_probes(found.port_probes, view)), found.script_checksums
    )
    files = _merge_files(view, found, place)
    unread = (
        *list_unused_input(view, found, inferred, without_address, remarks.earlier),
        *describe_old_lines(evidence),
        *describe_unused_listings(found, place),
    )
    assumptions = list_assumptions(view, found, files, is_namespace_known=bool(named))
    checked_nodes = find_checked_nodes(found.file_checks, place)
    view = _add_missing_files(view, files, checked_nodes)
    return KnownCluster(view, assumptions, files or None, unread, checked_nodes=checked_nodes)


def _build_resolver(
    facts: PastedFacts, listed: Sequence[PodRow], nodes: Sequence[Node], hosts: Sequence[Node]
) -> NodeResolver:
    # A pod keeps its address if that of its node changes, so both addresses identify the node.
    by_name = {node.address: node.name for node in (*nodes, *hosts)} | {node.name: node.name for node in nodes}
    place = NodeResolver({row.pod.name: row.pod.node or "" for row in listed}, by_name)
    return add_queried_pods(place, facts.answers)


def _without_reported_damage(remarks: ClassifiedRemarks, symptoms: Sequence[Symptom]) -> ClassifiedRemarks:
    """Remove the storage errors that still have a finding from the superseded lines of ``remarks``."""
    reported = {symptom.place for symptom in symptoms if symptom.kind is SymptomKind.DAMAGED_STORAGE}
    return remarks._replace(earlier=tuple(item for item in remarks.earlier if str(item.source) not in reported))


def _merge_files(view: ClusterView, facts: PastedFacts, place: NodeResolver) -> dict[str, NodeFiles]:
    """Return the files of each node, from directory listings and from the output of node-files.sh."""
    listed = ((place.by_pod.get(item.pod) or place.by_address.get(item.host), item.names) for item in facts.files)
    listings = {node: NodeFiles(node, names) for node, names in listed if node}
    directories = {item.directory for item in facts.files if not item.pod and Database.NB.file in item.names}
    listed_directory = directories.pop() if len(directories) == 1 else ""
    return combine_files(view, listings, facts.node_reports, listed_directory=listed_directory)


def _add_missing_files(view: ClusterView, files: Mapping[str, NodeFiles], checked_nodes: frozenset[str]) -> ClusterView:
    """Return ``view`` with the members' files that are missing from the output of node-files.sh.

    The output must have a checksum and describe the right directory. It has no time, so the checks of the files on
    ``checked_nodes`` take precedence.
    """
    if not view.knows(Fact.DIRECTORY):
        return view
    verified = {node: item for node, item in files.items() if item.source is FileSource.VERIFIED}
    unchecked = {node: item for node, item in verified.items() if node not in checked_nodes}
    return with_missing_files(view, find_members_without_file(view, unchecked))


def _find_unidentified_errors(facts: PastedFacts, place: NodeResolver) -> list[StatusResponse]:
    """Return the failed status queries that name an unknown pod or host. Those without a name are fault lines."""
    return [item for item in facts.answers if (item.pod or item.host) and not place.resolve(item)]


def _add_file_sizes(reports: Sequence[Report], facts: PastedFacts, place: NodeResolver) -> tuple[Report, ...]:
    """Return ``reports`` with the file sizes from the last directory listing of each node."""
    sizes = {place.by_pod.get(item.pod) or place.by_address.get(item.host): item.sizes for item in facts.files}
    return tuple(replace(item, file_bytes=sizes.get(item.node, {}).get(item.database.file)) for item in reports)


def _resolve_evidence(facts: PastedFacts, listed: Sequence[PodRow]) -> ResolvedEvidence:
    """Date the abnormal messages in the input."""
    # The times in ``listed`` are already relative, but log lines have absolute times.
    since = {row.pod.name: row.pod.ready_since for listing in facts.pods for row in listing.rows if row.since_1970}
    central = [row for row in listed if row.pod.app == CENTRAL]
    rows = [replace(row, pod=replace(row.pod, ready_since=since.get(row.pod.name))) for row in central]
    sources = [*(item.source for item in facts.symptoms), *(item.source for item in facts.file_checks)]
    return facts.evidence.resolve(rows, frozenset((source.name, source.line) for source in sources))


def _without_lines(facts: PastedFacts, locations: Collection[tuple[str, int]]) -> PastedFacts:
    """Return ``facts`` without the fault lines and log lines at ``locations``, which are (input, line) pairs.

    These lines are already evidence or the cause of an outage, so they must not be reported twice.
    """
    names = {name for name, _ in locations}
    return replace(
        facts,
        problem_lines=[item for item in facts.problem_lines if (item.source.name, item.source.line) not in locations],
        logs=[item for item in facts.logs if (item.source.name, item.source.line) not in locations],
        strangers=[item for item in facts.strangers if item[0] not in names],
    )


# -- namespace and pods ----------------------------------------------------------------------------------------------


def _find_namespace(facts: PastedFacts) -> str:
    """Return the namespace of ovn-central, or "" if the input does not show it."""
    rows = [row for listing in facts.pods for row in listing.rows if row.pod.app == CENTRAL]
    objects = (parsed.item["metadata"] for parsed in facts.objects if isinstance(parsed.item.get("metadata"), dict))
    named = (
        dict.fromkeys(row.namespace for row in rows if row.namespace)
        or dict.fromkeys(facts.namespaces)
        or dict.fromkeys(str(m["namespace"]) for m in objects if m.get("name") == CENTRAL and m.get("namespace"))
    )
    if len(named) > 1:
        seen = f"ovn-central found in several namespaces: {', '.join(named)}"
        raise BadInput(seen, todo="select one with -n NAMESPACE")
    return next(iter(named), "")


def _pods(facts: PastedFacts, namespace: str, partly: bool) -> tuple[PodRow, ...]:
    """Return the current pods in ``namespace``, merged from all pod listings.

    Raise :class:`BadInput` if the input has no ovn-central pod, unless ``partly`` is set.
    """
    todo = f"paste the output of: {pods_command(namespace)}"
    in_namespace = []
    for listing in facts.pods:
        own = tuple(row for row in listing.rows if row.namespace in ("", namespace))
        if any(row.pod.app == CENTRAL for row in own):
            in_namespace.append(replace(listing, rows=own))
    wide = {row.pod.name: row for listing in in_namespace for row in listing.rows if row.whole}
    rows = tuple(
        fill_missing_columns(row, wide.get(row.pod.name, row))
        for row in merge_rows(select_listings(mark_filtered_pod_listings(in_namespace), "pod listing", todo))
    )
    # Take leader labels from other listings only if no command changed the cluster, which can move the labels.
    if not facts.changes:
        rows = merge_leader_labels(rows, in_namespace)
    incomplete = next((row for row in rows if not row.whole and row.pod.active), None)
    if incomplete is not None and (wide or not partly):
        raise incomplete.source.input_error(
            f"the row for {incomplete.pod.name} lacks the IP and NODE columns", why="a plan needs both", todo=todo
        )
    rows = tuple(row for row in rows if row.whole)
    if not rows and not partly:
        check_databases_are_local(facts)
        central = find_central_object(facts, namespace)
        if central is not None and central.item.get("spec", {}).get("replicas") == 0:
            raise BadInput(
                f"{CENTRAL} is scaled to 0; before you scale it up, check the files of the first node in NODE_IPS",
                why="without its files, that node bootstraps empty databases",
                todo="input files without pods are not enough for a plan, so run ovnswap plan recover --backend kube",
            )
        raise BadInput("no ovn-central pod found in the input", todo=todo)
    # Pod objects have absolute timestamps, but the view needs times relative to now. Take "now" to be the time of the
    # newest listing, or of the latest Ready transition if that is later.
    clocks = [listing.source.at for listing in facts.pods if listing.source.at is not None]
    now = max([*clocks, *(row.pod.ready_since or 0.0 for row in rows if row.since_1970)], default=0.0)
    causes = {log.pod: log for log in reversed(facts.logs) if log.pod and log.id != "LEADER"}
    adjusted = []
    for row in rows:
        pod, log = row.pod, causes.get(row.pod.name)
        if row.since_1970:
            since, created = (moment - now if moment is not None else None for moment in (pod.ready_since, pod.created))
            pod = replace(pod, ready_since=since, created=created)
        if log is not None and not pod.ready:
            cause = f"{pod.reason or 'not Ready'}; its log shows that {log.meaning}; see ovnswap explain {log.id}"
            pod = replace(pod, reason=cause, has_cause_in_log=True)
        adjusted.append(replace(row, pod=pod))
    return tuple(adjusted)


# -- nodes -----------------------------------------------------------------------------------------------------------


def _hosts(listed: Sequence[PodRow], rows: Sequence[NodeRow]) -> tuple[tuple[Node, ...], tuple[Node, ...]]:
    """Return the nodes that run ovn-central, and the nodes whose ovn-central pod has terminated permanently.

    The nodes are in the order of the pod listing. Each gets its pod's address, because the pods use the host network.
    Raise :class:`BadInput` if the rows of two live pods conflict.
    """
    central = [row for row in listed if row.pod.app == CENTRAL and row.pod.node and row.pod.address]
    live = [row for row in central if row.pod.active] or central
    first: dict[str, PodRow] = {}
    at: dict[str, PodRow] = {}
    for row in [*live, *(row for row in central if row not in live and row.pod.terminating)]:
        node, address = str(row.pod.node), str(row.pod.address)
        other = first.setdefault(node, row)
        same = at.setdefault(address, row) if row.pod.active else row
        why = ""
        if other.pod.address != address and row.pod.active and other.pod.active:
            seen = f"node {node} appears twice, with the addresses {other.pod.address} and {address}"
            todo = f"save the complete output to a file: {pods_command(row.namespace or 'kube-system')} >FILE"
            raise row.source.input_error(
                seen, why="the lines were probably truncated in the middle of the node names", todo=todo
            )
        if other is not row and row.pod.active and other.pod.active:
            why = f"node {node} has two ovn-central pods, {other.pod.name} and {row.pod.name}"
        elif same.pod.node != node:
            why = f"{row.pod.name} on {node} and {same.pod.name} on {same.pod.node} both have the address {address}"
        if why:
            todo = "paste a single, current pod listing"
            raise row.source.conflict(
                why, why="each node runs at most one ovn-central pod, which uses the node's address", todo=todo
            )
    if listed and not (first or rows):
        raise BadInput(
            "no ovn-central pod has an IP address", todo="wait until the pods are running, then list them again"
        )
    ready = {row.node.name: row.node.ready for row in rows}
    terminated = {str(row.pod.node): row for row in central if row.pod.node not in first and row.pod.address not in at}

    def nodes(pods_by_node: Mapping[str, PodRow]) -> tuple[Node, ...]:
        return tuple(
            Node(name, str(row.pod.address), ready=ready.get(name, True)) for name, row in pods_by_node.items()
        )

    return nodes(first), nodes(terminated)


def _merge_nodes(hosts: Sequence[Node], rows: Sequence[NodeRow], listed: tuple[str, ...]) -> tuple[Node, ...]:
    """Merge ``hosts``, the nodes known from the pod listing, with the ``rows`` of the node listing.

    Nodes that appear only in the pod listing come first. The others keep the order of the node listing, as in the real
    cluster, and are dropped if they have no address. ``listed`` is NODE_IPS, which selects the address of a dual-stack
    node. Raise :class:`BadInput` if the address of a member belongs to two nodes.
    """
    by_name = {row.node.name: row for row in rows}
    merged = []
    for host in hosts:
        row = by_name.pop(host.name, None)
        if row is None:
            same_address = next((name for name, other in by_name.items() if other.node.address == host.address), None)
            if same_address is not None:
                seen = (
                    f"{host.address} belongs to {same_address} in the node listing, "
                    f"but to {host.name} in the pod listing"
                )
                raise by_name[same_address].source.conflict(
                    seen, why=_HOST_NETWORK_REASON, todo="list the nodes and pods again, from the same cluster"
                )
            merged.append(host)
            continue
        own = row.addresses or (row.node.address or host.address,)
        merged.append(replace(row.node, address=host.address if host.address in own else own[0]))
    for row in by_name.values():
        address = next((candidate for candidate in row.addresses if candidate in listed), row.node.address)
        family = [
            candidate for candidate in row.addresses if not hosts or (":" in candidate) == (":" in hosts[0].address)
        ]
        if address not in listed and family:
            address = family[0]
        if address:
            merged.append(replace(row.node, address=address))
    position = {row.node.name: number for number, row in enumerate(rows)}
    merged.sort(key=lambda node: position.get(node.name, -1))
    member_addresses = {*listed, *(host.address for host in hosts)}
    at: dict[str, Node] = {}
    for node in merged:
        if (other := at.setdefault(node.address, node)) is not node and node.address in member_addresses:
            row = next(row for row in rows if row.node.name in (node.name, other.name))
            seen = f"{other.name} and {node.name} both have the address {node.address}"
            raise row.source.conflict(seen, todo=f"paste a single, current output of: {NODES_COMMAND}")
    return tuple(merged)


_HOST_NETWORK_REASON = "an ovn-central pod always has the address of its node"

# -- servers ---------------------------------------------------------------------------------------------------------


def _raise_first_server_error(facts: PastedFacts, namespace: str) -> None:
    """Raise :class:`BadInput` with the first error that a server returned instead of a status, if there is one."""
    errors = [(answer.source, answer.error, answer.database) for answer in facts.answers]
    errors += [(source, message, Database.NB) for source, message in facts.errors]
    for source, message, database in errors[:1]:
        why = "the server is running without the clustered database" if has_no_cluster(message) else ""
        todo = f"query every server: {query_all_statuses(database, namespace)}"
        raise source.input_error(f"a server returned an error instead of its status: {message}", why=why, todo=todo)


def _reports(
    facts: PastedFacts,
    place: NodeResolver,
    listed: Sequence[PodRow],
    nodes: Sequence[Node],
    hosts: int | None,
    namespace: str,
) -> tuple[Report, ...]:
    """Return one :class:`Report` per database server, which holds its current Raft status or the error it returned.

    If ``hosts`` is set, also check that the input is sufficient for a plan. Each database then needs either a status,
    or an error from each of the ``hosts`` nodes that run ovn-central. Pass None to skip this check.
    """
    # Use each pod's original status, such as CrashLoopBackOff. In `listed`, a cause from the log may be appended to it.
    reasons = {row.pod.name: row.pod.reason for listing in facts.pods for row in listing.rows}
    pods = (replace(row.pod, reason=reasons[row.pod.name]) for row in listed)
    reports = report_stopped_containers(server_reports.reports(facts.answers, place), pods, facts.without_container)
    reports = report_failed_queries(reports, (row.pod for row in listed), facts.failed_requests)
    if hosts is not None:
        if not reports:
            _check_any_node_is_ready(listed, nodes)
        _check_both_databases(facts, reports, hosts, namespace)
    reports = server_reports.with_storage(reports, facts.storage, facts.answers, place)
    # A server that was not queried is assumed to be up if its peers heard from it recently. That is wrong if its pod
    # was just deleted. So drop such servers if their nodes have no pod and there are enough unscheduled replacement
    # pods to account for them.
    central = [row.pod for row in listed if row.pod.app == CENTRAL and row.pod.active]
    at = {node.address for node in nodes if any(pod.node == node.name for pod in central)}
    at |= {str(pod.address) for pod in central}
    gone = {host_of(report.status.address) for report in reports if report.derived and report.status is not None} - at
    if len(gone) <= sum(pod.node is None for pod in central):
        reports = tuple(
            report
            for report in reports
            if not (report.derived and report.status and host_of(report.status.address) in gone)
        )
    if listed:
        _check_servers_have_pods(reports, listed, nodes, namespace)
    return reports


def _check_any_node_is_ready(listed: Sequence[PodRow], nodes: Sequence[Node]) -> None:
    """Raise :class:`BadInput` if every ovn-central pod is on a NotReady node, where no status can be queried."""
    names = {row.pod.node for row in listed if row.pod.app == CENTRAL}
    hosts = [node for node in nodes if node.name in names]
    if hosts and not any(node.ready for node in hosts):
        todo = f"start {join_names(node.name for node in hosts)} again, then collect the input again"
        raise BadInput(f"all nodes of {CENTRAL} are NotReady", why="their servers cannot be queried", todo=todo)


def _check_both_databases(facts: PastedFacts, reports: Sequence[Report], hosts: int, namespace: str) -> None:
    """Raise :class:`BadInput` if the input has no status of a database, unless all of its servers returned errors.

    ``hosts`` is the number of servers. If fewer were queried, the missing status may only mean that the input is
    incomplete, and not that the database is down.
    """
    by_database = {database: [report for report in reports if report.database is database] for database in DATABASES}
    missing = [
        db for db, own in by_database.items() if len(own) < hosts and all(report.status is None for report in own)
    ]
    for database in missing:
        commands = (query_all_statuses(db, namespace) for db in missing)
        todo = f"add the output of: {'; '.join(commands)}"
        error = next((answer for answer in facts.answers if answer.database is database), None)
        if error is not None or facts.errors:
            todo = f"query the other servers too: {query_all_statuses(database, namespace)}"
        if error is not None:
            raise error.source.input_error(
                f"the {database} server returned an error instead of its status: {error.error}", todo=todo
            )
        for source, message in facts.errors:
            raise source.input_error(f"a server returned an error instead of its status: {message}", todo=todo)
        if facts.others:
            raise facts.others[0].as_error()
        raise BadInput(
            f"no {database} status found in the input", why="a plan must check the health of both databases", todo=todo
        )


def _check_servers_have_pods(
    reports: Sequence[Report], listed: Sequence[PodRow], nodes: Sequence[Node], namespace: str
) -> None:
    """Raise :class:`BadInput` if a running server has no listed pod, because a plan would undercount the replicas."""
    central = [row.pod for row in listed if row.pod.app == CENTRAL]
    at = {pod.address for pod in central} | {pod.node for pod in central}
    at |= {node.address for node in nodes if node.name in at}
    for report in reports:
        status = report.status
        if status is None or report.node in at or host_of(status.address) in at:
            continue
        for pod in central:
            if not pod.active and pod.node and not pod.address:
                seen = f"{pod.name} on {pod.node} is {pod.reason}, and the member {host_of(status.address)} has no pod"
                why = f"the input does not include the address of {pod.node}"
                raise BadInput(seen, why=why, todo=f"add the output of: {NODES_COMMAND}")
        evidence = "the leader is in contact with it" if not status.is_leader else "other servers follow it as leader"
        raise BadInput(
            f"no ovn-central pod in the input has the address {host_of(status.address)}, "
            f"but an {report.database} server runs there: "
            + (evidence if report.derived else "its status is in the input"),
            why="the pod listing is incomplete or outdated, or Raft uses different addresses than the pods",
            todo=f"paste the complete, current output of: {pods_command(namespace)}",
        )


def _infer_node_ips(reports: Sequence[Report], listed: Sequence[PodRow], hosts: Sequence[Node]) -> tuple[str, ...]:
    """Guess NODE_IPS for an input that does not show it.

    The result lists the nodes that run ovn-central, followed by the Raft members that have no pod, whose nodes are
    probably gone. The members come from servers that have a leader, if any, because other servers may have an outdated
    list.

    If a member has no pod, its node may instead have changed its address. A node that is not a member and whose pod is
    not Ready is then left out, because its new address is probably not in NODE_IPS.
    """
    statuses = [report.status for report in reports if report.status is not None]
    statuses = [status for status in statuses if status.has_leader] or statuses
    member_hosts = dict.fromkeys(host_of(entry.address) for status in statuses for entry in status.servers)
    known = {node.address for node in hosts}
    lost = [address for address in member_hosts if address not in known]
    ready = {row.pod.node for row in listed if row.pod.ready}
    moved = {node.address for node in hosts if lost and node.address not in member_hosts and node.name not in ready}
    return (*(node.address for node in hosts if node.address not in moved), *lost)
