"""Build a lab that mirrors a real cluster, from kubectl output or from the servers' database files.

Files are recognized by content. The lab has the same nodes, addresses, server IDs, NODE_IPS order, election timer,
versions, namespace, label and directory. Database files also provide the terms, votes, logs, snapshots and
configurations.

The lab starts healthy, except for conditions that :mod:`harness.rehearsal.faults.initial` can reproduce: members that
are powered off, were kicked, or had to re-create their databases. The specification lists the other problems,
so that reports can name them.

To find those problems, the same diagnosis runs on the cluster and on the lab. A new kind of finding therefore needs no
change here.
"""

import ipaddress
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path
from typing import Protocol

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, Node, NodeFiles, Versions, health
from harness.cluster.addresses import host_of, is_ip
from harness.cluster.kube_ovn_releases import ignores_version_compatibility, ovs_patch_release
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.procedure_names import ProcedureName
from harness.cluster.running_releases import select_simulated_release
from harness.cluster.sizes import DatabaseSizes, database_sizes, significant_sizes
from harness.cluster.spec import (
    CHART_V2_VERSION_COMPATIBILITY,
    TODAY,
    ClusterSpec,
    ServerId,
    override_versions,
    with_installation,
)
from harness.cluster.view import UNKNOWN_VERSIONS
from harness.errors import BadInput, Refused, WaitTimeout
from harness.executors.sim import database_files
from harness.executors.sim.database_files import FileSummary
from harness.pasted.caveats import describe_inferred_servers
from harness.pasted.collect import collection_time
from harness.pasted.facts import PastedFacts, gather_facts
from harness.pasted.listings import merge_rows
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.pasted.truncation import trim_truncated
from harness.procedures.diagnosis import stray_servers
from harness.procedures.diagnosis.conditions.new_pods import CHANGE_ALLOWED_IDS
from harness.procedures.diagnosis.conditions.pasted_input import describe_truncation
from harness.procedures.diagnosis.conditions.quorum import detect_unqueried_leader
from harness.procedures.plan import ClusterFingerprint
from harness.procedures.request import PlanRequest
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab
from harness.report.status import StatusReport, build_status_report
from harness.util.files import TextFiles, display_name, reject_saved_plan

SUPPORTED_INPUTS = "a cluster file, the output of cluster/status for nb and sb, or a member's database files"

INCOMPLETE_CHANGE = "incomplete-change"
"""The ID under which an incomplete change is listed among the findings."""


class LabOverrides(Protocol):
    """Settings that take precedence over the files. None means that the value comes from the files."""

    @property
    def namespace(self) -> str | None: ...

    @property
    def node_ips(self) -> str | None: ...

    @property
    def kubernetes(self) -> str | None: ...

    @property
    def kube_ovn(self) -> str | None: ...

    @property
    def ovs(self) -> str | None: ...

    @property
    def time_scale(self) -> float: ...


@dataclass(frozen=True, slots=True)
class LabFromFiles:
    """A lab specification, with one sentence for each value that was assumed because the files lack it."""

    spec: ClusterSpec
    input_assumptions: tuple[str, ...]
    """The assumptions about the cluster's state, which the description of the input also reports."""
    lab_assumptions: tuple[str, ...]
    """The assumptions about the lab's settings."""
    collected_at: datetime | None = None
    """The time at which the newest cluster file was collected, or None if no file records it."""
    sizes: DatabaseSizes | None = None
    """The database sizes. They are not in ``spec``, because the gate's time limits assume small databases."""
    leaders: tuple[str, ...] = ()
    """The leaders of nb and sb, if both are known. They are not in ``spec``, because the gate varies the leaders."""
    view: ClusterView | None = None
    """The cluster in the files. Unlike the lab, it has the real number of DaemonSet pods."""

    @property
    def assumptions(self) -> tuple[str, ...]:
        return (*self.input_assumptions, *self.lab_assumptions)


@dataclass(frozen=True, slots=True)
class ParsedCluster:
    """The cluster information found in the text inputs.

    Attributes:
        view: The cluster view, or None if there are only listings. The members then come from database files.
        node_addresses: The (name, address) of each node, starting with the nodes that run pods.
        assumptions: The assumptions that were made.
        files: The inspected database directories, by node.
    """

    view: ClusterView | None
    node_addresses: tuple[tuple[str, str], ...]
    assumptions: tuple[str, ...] = ()
    files: Mapping[str, NodeFiles] = field(default_factory=dict)

    def has_fact(self, fact: Fact) -> bool:
        return self.view is not None and self.view.knows(fact)


def spec_from_files(
    paths: Sequence[str], options: LabOverrides, read_defaults: Callable[[], Versions] = lambda: TODAY
) -> LabFromFiles:
    """Return a lab that mirrors the cluster described by the files in ``paths``.

    ``read_defaults`` supplies each release that neither the options nor the files give. It is called only if needed.

    Raise :class:`BadInput` if a file is invalid, or if a lab cannot reproduce the cluster. Raise :class:`Refused` if
    a cluster file is valid, but no server responded while it was collected, or a lab cannot have its members.
    """
    databases, texts, files = [], [], TextFiles()
    for path in paths:
        is_database = False
        if path != "-" and os.path.isfile(path):  # A pipe can be read only once.
            # Ignore read errors here. The file is then read as text below, which reports the error.
            with suppress(OSError), Path(path).open("rb") as file:
                is_database = database_files.is_database(file.read(16))
        if is_database:
            ovs = override_versions(read_defaults(), None, options.kube_ovn, options.ovs).ovs
            databases.append(database_files.summarize_file(Path(path).absolute(), ovs))
        else:
            texts.append(Text(display_name(path), files.read(path, "")))
            reject_saved_plan(texts[-1].content, path)
    _check_database_files(databases)
    texts, _, _, truncated_at = trim_truncated(texts)
    if truncated_at is not None:
        raise describe_truncation(str(truncated_at))
    cluster = _parse_texts(texts, bool(databases), options)
    view, assumptions = cluster.view, list[str]()
    releases = _resolve_versions(cluster, options, assumptions, read_defaults)
    # Faults to reproduce on nodes that are up, each under the name that --initial-fault uses.
    initial_faults: list[tuple[str, Node]] = []
    if view is not None and not databases:
        initial_faults += [("kicked", node) for node, _ in stray_servers.find_failed_joins(view) if node.ready]
        # Two members at one address mean that the server lost its file and rejoined with a new ID.
        for node in (candidate for candidate in view.nodes if candidate.ready):
            if recreated := [db for db in DATABASES if health.member_hosts(view, db).count(node.address) > 1]:
                initial_faults += [("wipe" if len(recreated) == len(DATABASES) else f"{recreated[0]}-deleted", node)]
    collected_at = max(filter(None, (collection_time(text.content) for text in texts)), default=None)
    try:
        members = _member_addresses(databases, view, tuple(node.address for _, node in initial_faults))
    except BadInput as error:
        if collected_at is None or databases:
            raise
        raise Refused(error.seen, why=error.why, todo=error.todo) from None  # The file is valid, but not the cluster.
    names = {address: name for name, address in reversed(cluster.node_addresses)}
    nodes = tuple(
        (names.get(address, _node_name_from_address(address)), address)
        for address in _node_ips_order(members, cluster, options, assumptions)
    )
    spares = tuple(pair for pair in cluster.node_addresses if pair[1] not in members)
    timers = {summary.timer_ms for summary in databases}
    if view is not None:
        timers |= {status.election_timer for db in DATABASES for _, status in view.statuses(db)}
    if len(timers) > 1:
        assumptions.append(
            f"the election timer is the longest of the servers' values ({', '.join(f'{t} ms' for t in sorted(timers))})"
        )
    central = view.workload(CENTRAL) if view is not None else None
    is_compatibility_unknown = central is None or central.sets_version_compatibility is None
    if is_compatibility_unknown and not ignores_version_compatibility(releases.kube_ovn):
        assumptions.append("OVN_VERSION_COMPATIBILITY is set")
    faulty_nodes = {node.name for _, node in initial_faults}
    down = tuple(
        name for name, at in nodes if view is not None and name not in faulty_nodes and health.is_down(view, at)
    )
    spec = ClusterSpec(
        members=len(nodes),
        spares=len(spares),
        versions=releases,
        election_timer_ms=max(timers),
        time_scale=options.time_scale,
        nodes=(*nodes, *spares),
        down=down,
        deleted=tuple(
            name for name in down if cluster.has_fact(Fact.NODES) and view is not None and view.node(name) is None
        ),
        files=tuple(summary.file for summary in databases),
        ids=tuple(_server_ids(view, members)) if view is not None and not databases else (),
        clusters=tuple(ClusterFingerprint.from_view(view).clusters.items())
        if view is not None and not databases
        else (),
        # This is only a default. with_installation() overrides it if the input shows the variable.
        version_compatibility=CHART_V2_VERSION_COMPATIBILITY,
        begin=tuple((fault, node.name) for fault, node in initial_faults),
    )
    if view is not None:
        spec = with_installation(spec, view)
        spec = replace(spec, uncopied_problems=_find_uncopied_problems(view, cluster.files, spec))
    return LabFromFiles(
        spec,
        cluster.assumptions,
        tuple(assumptions),
        collected_at,
        _database_sizes(databases, view),
        _find_leaders(view, spec),
        view,
    )


# Reading the input files.


def _check_database_files(files: Sequence[FileSummary]) -> None:
    """Raise :class:`BadInput` unless each database's files come from distinct servers of one cluster.

    If there are any files, both databases must have at least one.
    """
    for database in {summary.file.database for summary in files}:
        same_database = [summary for summary in files if summary.file.database is database]
        if len({summary.cluster for summary in same_database}) > 1:
            seen = " and ".join(f"{summary.file.path} ({summary.cluster[:4]})" for summary in same_database)
            raise BadInput(f"{seen} belong to different {database} clusters", todo="pass files from a single cluster")
        hosts = [summary.host for summary in same_database]
        if len(set(hosts)) < len(hosts):
            duplicate = next(host for host in hosts if hosts.count(host) > 1)
            raise BadInput(
                f"two {database} files belong to the same server at {duplicate}", todo="pass only the newer file"
            )
    if files and len({summary.file.database for summary in files}) < len(DATABASES):
        missing = next(db for db in DATABASES if all(summary.file.database is not db for summary in files))
        raise BadInput(
            f"the {missing} database file is missing",
            why="a lab needs both databases",
            todo=f"also pass {missing.file}",
        )


def _parse_texts(texts: Sequence[Text], databases: bool, options: LabOverrides) -> ParsedCluster:
    """Parse the text inputs.

    They must normally include a Raft status. If ``databases`` is true, the user also passed database files, and a pod
    or node listing is sufficient.
    """
    facts = gather_facts(texts) if texts else PastedFacts()
    statuses = [answer.status for answer in facts.answers if answer.status is not None]
    if not statuses and not databases:
        if any(collection_time(text.content) is not None for text in texts):
            raise Refused(
                "cannot copy the cluster into a lab",
                why="no server reported its Raft status when the cluster file was collected",
                todo="pass a member's database files as well, or find the cause with ovnswap status",
            )
        raise BadInput("no Raft status or database file found in the input", todo=f"pass {SUPPORTED_INPUTS}")
    if not statuses:
        pods = [(row.pod.node, row.pod.address) for row in merge_rows(facts.pods)]
        nodes = [(row.node.name, row.node.address) for row in merge_rows(facts.nodes)]
        return ParsedCluster(None, tuple((name, address) for name, address in (*pods, *nodes) if name and address))
    if not facts.pods:  # Synthesize a pod listing, with node names derived from the addresses.
        hosts = sorted(
            {host_of(entry.address) for status in statuses for entry in status.servers}, key=_address_sort_key
        )
        lines = (
            f"ovn-central-{n} 1/1 Running 0 1d {host} {_node_name_from_address(host)}" for n, host in enumerate(hosts)
        )
        texts = [*texts, Text("the statuses", "\n".join(lines))]
    known = read_cluster(texts, namespace=options.namespace)
    assumptions = tuple(describe_inferred_servers(known.view))
    addresses = tuple((node.name, node.address) for node in known.view.nodes)
    return ParsedCluster(known.view, addresses, assumptions, known.files or {})


# Deriving the lab's settings.


def _database_sizes(databases: Sequence[FileSummary], view: ClusterView | None) -> DatabaseSizes | None:
    """Return the sizes of the largest database files that were passed, or else of those in ``view``."""
    if not databases:
        return database_sizes(view) if view is not None else None
    files = [summary.file for summary in databases]
    nb, sb = (max(file.path.stat().st_size for file in files if file.database is db) for db in DATABASES)
    return significant_sizes(nb, sb)


def _find_leaders(view: ClusterView | None, spec: ClusterSpec) -> tuple[str, ...]:
    """Return the lab's members that lead nb and sb in ``view``, or nothing unless both databases have such a leader."""
    if view is None:
        return ()
    members = {address: name for name, address in spec.nodes[: spec.members] if name not in spec.down}
    leaders = []
    for database in DATABASES:
        leader = view.leader(database)
        if leader is None or host_of(leader[1].address) not in members:
            return ()
        leaders.append(members[host_of(leader[1].address)])
    return tuple(leaders)


def _member_addresses(
    databases: Sequence[FileSummary], view: ClusterView | None, faulty_hosts: tuple[str, ...] = ()
) -> tuple[str, ...]:
    """Return the addresses of the lab's members. Raise :class:`BadInput` unless nb and sb have the same members.

    ``faulty_hosts`` lists members that were kicked or lost their files. Each counts as one member, because the lab
    starts healthy and their fault is injected afterwards.
    """
    by_database: dict[Database, tuple[str, ...]] = {}
    for database in DATABASES:
        summaries = [summary for summary in databases if summary.file.database is database]
        if summaries:
            by_database[database] = max(summaries, key=lambda summary: summary.term).members
        elif view is not None:
            hosts = [host_of(entry.address) for entry in health.members(view, database)]
            by_database[database] = (*(host for host in hosts if host not in faulty_hosts), *faulty_hosts)
    nb, sb = (by_database[database] for database in DATABASES)
    if sorted(nb) != sorted(sb) or len(set(nb)) < len(nb):
        seen = f"the membership is inconsistent: nb has {', '.join(sorted(nb))}, and sb has {', '.join(sorted(sb))}"
        why = "a lab needs the same members in both databases, and one server at each address"
        partial_members = (
            [node.name for node in view.labelled() if node.address in {*nb} ^ {*sb}] if view is not None else []
        )
        alternative = (
            f", or rehearse without the input file and pass --initial-fault kicked@{partial_members[0]}"
            if partial_members
            else ""
        )
        raise BadInput(seen, why=why, todo=f"fix the problems that ovnswap status reports{alternative}")
    non_ip_hosts = [host for host in nb if not is_ip(host)]
    if non_ip_hosts:
        raise BadInput(
            f"the member address {non_ip_hosts[0]} is not an IP address",
            why="a lab only supports IP addresses",
            todo="rehearse without --from",
        )
    return nb


def _node_ips_order(
    members: tuple[str, ...], cluster: ParsedCluster, options: LabOverrides, assumptions: list[str]
) -> tuple[str, ...]:
    """Return the members in NODE_IPS order."""
    if options.node_ips:
        listed = tuple(part.strip() for part in options.node_ips.split(","))
        if sorted(listed) != sorted(members):
            seen = f"NODE_IPS is {', '.join(listed)}, but the members are {', '.join(sorted(members))}"
            raise BadInput(
                seen,
                why="in a lab, NODE_IPS must match the members",
                todo="fix the problems that ovnswap status reports",
            )
        return listed
    first = cluster.view.node_ips if cluster.view is not None and cluster.has_fact(Fact.NODE_IPS) else ()
    named = (*first, *(address for _, address in cluster.node_addresses))
    listed = tuple(
        dict.fromkeys((*(host for host in named if host in members), *sorted(members, key=_address_sort_key)))
    )
    if sorted(first) != sorted(members):
        assumptions.append(f"NODE_IPS is {','.join(listed)} (--node-ips)")
    return listed


def _resolve_versions(
    cluster: ParsedCluster, options: LabOverrides, assumptions: list[str], read_defaults: Callable[[], Versions]
) -> Versions:
    """Return each version from the options, or else from the files, or else the default one."""
    seen = UNKNOWN_VERSIONS
    if cluster.view is not None:
        seen = replace(cluster.view.versions, kube_ovn=select_simulated_release(cluster.view))
    known = {"kubernetes": cluster.has_fact(Fact.KUBERNETES), "kube_ovn": bool(seen.kube_ovn), "ovs": bool(seen.ovs)}
    is_complete = all(known[name] or getattr(options, name) for name in ("kubernetes", "kube_ovn"))
    defaults = TODAY if is_complete else read_defaults()
    if known["kubernetes"]:
        defaults = replace(defaults, kubernetes=seen.kubernetes)
    release = options.kube_ovn or seen.kube_ovn or None
    versions = override_versions(defaults, options.kubernetes, release, options.ovs, known_ovs=seen.ovs)
    origin = f", the version in Kube-OVN {release}" if ovs_patch_release(release or "") else ""
    shown = ".".join(map(str, versions.kubernetes))
    guesses = {
        "kubernetes": f"Kubernetes is {shown} (--kubernetes)",
        "kube_ovn": f"Kube-OVN is {versions.kube_ovn} (--kube-ovn)",
        "ovs": f"OVS is {versions.ovs}{origin} (--ovs)",
    }
    assumptions += [
        assumption for name, assumption in guesses.items() if not getattr(options, name) and not known[name]
    ]
    return versions


def _server_ids(view: ClusterView, members: Sequence[str]) -> Iterator[ServerId]:
    """Yield the members' server IDs. Use the four-digit prefix if the full ID is unknown.

    If two members share an address, use the one that no longer runs. An initial fault in the lab creates the other.
    """
    for database in DATABASES:
        full_ids = {host_of(status.address): status.server_id for _, status in view.statuses(database)}
        entries = health.members(view, database)
        hosts = [host_of(entry.address) for entry in entries]
        for entry, host in zip(entries, hosts, strict=True):
            is_running = full_ids.get(host, "").startswith(entry.sid4)
            if host in members and (hosts.count(host) == 1 or not is_running):
                yield ServerId(database, host, full_ids[host] if is_running else entry.sid4)


def _address_sort_key(address: str) -> tuple[int, int]:
    parsed = ipaddress.ip_address(address)
    return parsed.version, int(parsed)


def _node_name_from_address(address: str) -> str:
    """Derive a node name from an address."""
    return address.replace(":", "-").strip("-")


def _find_uncopied_problems(
    view: ClusterView, files: Mapping[str, NodeFiles], spec: ClusterSpec
) -> tuple[tuple[str, str], ...]:
    """Return the ID and the description of each blocking problem that ``view`` has, but the lab ``spec`` does not.

    ``files`` has the cluster's inspected database directories, by node.
    """
    problems = _list_problems(build_status_report(view, files))
    if not problems:
        return ()
    in_lab = _diagnose_lab(spec, files)
    uncopied = (problem for problem in problems if not any(_is_same_problem(problem, other) for other in in_lab))
    return tuple(dict.fromkeys((problem.id, problem.seen) for problem in uncopied))


def _list_problems(report: StatusReport) -> list[Check]:
    problems = [finding for finding in report.findings if finding.verdict == REFUSED]
    # The output of a healthy follower has this finding, which concerns the input and not the cluster.
    problems = [problem for problem in problems if problem.id != detect_unqueried_leader.id]
    # A plan repeats these findings as warnings, and does not depend on them.
    problems = [problem for problem in problems if problem.id not in CHANGE_ALLOWED_IDS]
    if report.change is not None:
        problems.append(Check(INCOMPLETE_CHANGE, REFUSED, report.change.seen))
    return problems


def _diagnose_lab(spec: ClusterSpec, files: Mapping[str, NodeFiles]) -> list[Check]:
    """Return the problems of the lab ``spec``. Inspect only the nodes in ``files``, because files refine a finding."""
    try:
        lab = open_lab(Case(PlanRequest(ProcedureName.SCRIPT, "run", ""), spec))
    except WaitTimeout:
        return []  # The command that starts this lab reports the error.
    with closing(lab):
        view = lab.view()
        inspected = {node.name: lab.files(node.name) for node in view.nodes if node.name in files}
        return _list_problems(build_status_report(view, inspected))


def _is_same_problem(problem: Check, other: Check) -> bool:
    return problem.id == other.id and set(problem.hosts) <= set(other.hosts)
