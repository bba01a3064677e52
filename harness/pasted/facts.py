"""Collect the facts from all inputs, each with its source, before they are merged."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from harness.cluster import CENTRAL, Database
from harness.cluster.addresses import host_of, is_ip, join_list
from harness.cluster.evidence import SymptomKind
from harness.cluster.raft_status import classify_error
from harness.errors import BadInput, Refused
from harness.pasted import kubectl_tables, line_facts, node_files
from harness.pasted.collect import is_cluster_file
from harness.pasted.collected_results import FailedRequest, ProbeLine, find_failed_requests, find_probe_lines
from harness.pasted.evidence import EvidenceFinder
from harness.pasted.file_checks import FileCheck, find_file_checks, find_harmless_lines, find_unlisted_files
from harness.pasted.interleaved_commands import InterleavedLine, find_changes, find_fault_lines
from harness.pasted.kube_objects import ParsedObject, as_node, as_pod, check_yaml_size, parse_objects
from harness.pasted.kubectl_tables import NodeRow, PodRow, WorkloadRow
from harness.pasted.line_facts import SkippedLine, find_unused_entries
from harness.pasted.listings import Listing, split_tables
from harness.pasted.logs import (
    LogLine,
    PastedLog,
    SymptomLine,
    find_pod_logs,
    find_symptom_lines,
    has_no_container,
    is_ovs_log_line,
    log_lines,
    split_collected_log,
)
from harness.pasted.raft_status import OtherDatabase, StatusResponse, StorageStatus, parse_responses
from harness.pasted.script_checksums import ScriptChecksums, find_checksum_lines, read_script_checksums
from harness.pasted.transcript import (
    CommandSection,
    InputLocation,
    InputProblem,
    ParsedCommand,
    Text,
    leading_timestamp,
    parse_command,
    parse_timestamp,
    split_sections,
    strip_line_prefixes,
)
from harness.pasted.unwrap import unwrap
from harness.procedures.steps.command_lines import query_all_statuses
from harness.util.terminal_text import plain

MAX_ERROR_SEARCH_LINES = 100
"""The number of lines to search for a server error in an input that has no other content."""

_OTHER_SYSTEMS = (
    (re.compile(r"\b(?:ovnkube-\w+|openshift-ovn-kubernetes)"), "OVN-Kubernetes"),
    (
        # After the sequence number of a log line, as in "|00007|ovn_northd|", the name is that of a module.
        re.compile(
            r"(?<!\d\|)\b(?:ovn-ovsdb-[ns]b|ovn_(?:northd|[ns]b_db)\b|ovn-dbs-bundle|neutron-ovn|ovsdbserver-[ns]b)"
        ),
        "OpenStack",
    ),
    (re.compile(r"\bovn-central/\d+"), "Charmed OVN"),
    (re.compile(r"\bmicroovn\b"), "MicroOVN"),
)
"""Patterns that identify other OVN-based systems, which deploy and change their databases differently."""

PASTE_ADVICE = "create a cluster file, and pass that file: ovnswap collect | sh >cluster.txt"


class _OtherSystem(NamedTuple):
    """A ``word`` in the input that belongs to the OVN-based system ``name``."""

    source: InputLocation
    word: str
    name: str

    def as_error(self) -> Refused:
        seen = f"{self.source}: {self.word} belongs to {self.name}, but ovnswap only plans changes for Kube-OVN"
        why = f"{self.name} deploys and manages its databases differently"
        todo = f"follow the documentation of {self.name}; or, if this is Kube-OVN, {PASTE_ADVICE}"
        return Refused(seen, why=why, todo=todo)


@dataclass(slots=True)
class PastedFacts:
    """The facts found in all inputs. Lists are in input order, unless :func:`gather_facts` sorts them by time.

    ``answers`` holds the servers' responses to status queries, and ``others`` the statuses of databases other than nb
    and sb. ``changes`` holds the lines that show a change to the cluster, and ``problem_lines`` those that suggest a
    fault.
    """

    pods: list[Listing[PodRow]] = field(default_factory=list)
    nodes: list[Listing[NodeRow]] = field(default_factory=list)
    objects: list[ParsedObject] = field(default_factory=list)
    """Deployments, DaemonSets and StatefulSets."""
    answers: list[StatusResponse] = field(default_factory=list)
    storage: list[StorageStatus] = field(default_factory=list)
    others: list[OtherDatabase] = field(default_factory=list)
    workloads: list[WorkloadRow] = field(default_factory=list)
    scaled: list[tuple[InputLocation, int]] = field(default_factory=list)
    """The desired replica counts of ovn-central that ``kubectl scale`` or ``kubectl describe`` shows."""
    files: list[line_facts.DirectoryListing] = field(default_factory=list)
    skipped_entries: list[SkippedLine] = field(default_factory=list, kw_only=True)
    node_ips: list[tuple[InputLocation, tuple[str, ...]]] = field(default_factory=list)
    pods_node_ips: list[tuple[InputLocation, tuple[str, ...]]] = field(default_factory=list)
    """NODE_IPS values from pods, which may be older than the Deployment's value."""
    enable_ssl: list[str] = field(default_factory=list)
    northd_probe_intervals: list[int] = field(default_factory=list, kw_only=True)
    free_space: list[line_facts.FreeSpace] = field(default_factory=list, kw_only=True)
    script_checksums: list[ScriptChecksums] = field(default_factory=list, kw_only=True)
    changes: list[InterleavedLine] = field(default_factory=list)
    problem_lines: list[InterleavedLine] = field(default_factory=list)
    releases: line_facts.Releases = field(default_factory=line_facts.Releases)
    errors: list[tuple[InputLocation, str]] = field(default_factory=list)
    """Server errors from inputs that contain nothing else, so that it is unknown which server reported them."""
    strangers: list[tuple[str, BadInput]] = field(default_factory=list)
    """The names of the inputs that contain no cluster information.

    Each is paired with the error to raise if the other inputs turn out to be insufficient.
    """
    logs: list[LogLine] = field(default_factory=list)
    pod_logs: list[PastedLog] = field(default_factory=list)
    evidence: EvidenceFinder = field(default_factory=EvidenceFinder)
    node_reports: list[node_files.NodeReport] = field(default_factory=list)
    without_container: list[str] = field(default_factory=list)
    """The pods in which an exec failed because the container was not running."""
    file_checks: list[FileCheck] = field(default_factory=list)
    port_probes: list[ProbeLine] = field(default_factory=list)
    symptoms: list[SymptomLine] = field(default_factory=list)
    namespaces: list[str] = field(default_factory=list)
    """The namespaces used in commands that query ovn-central."""
    failed_requests: list[FailedRequest] = field(default_factory=list)
    other_system: _OtherSystem | None = None
    """The first mention of another system, if the input has no Kubernetes objects of Kube-OVN."""

    @property
    def size(self) -> int:
        """The number of facts found."""
        releases = (self.releases.kubernetes, self.releases.ovs, *self.releases.kube_ovn)
        facts: list[object] = [*self.answers, *self.storage, *self.node_ips, *self.files, *filter(None, releases)]
        facts += [*self.pods_node_ips, *self.enable_ssl, *self.node_reports, *self.file_checks]
        facts += [*self.northd_probe_intervals, *self.port_probes, *self.free_space, *self.script_checksums]
        facts += [entry for entry in self.scaled if entry[1] == 0]
        return (
            len(facts) + len(self.others) + len(self.pods) + len(self.nodes) + len(self.objects) + len(self.workloads)
        )

    @property
    def has_state(self) -> bool:
        """Whether any input describes the state of the cluster."""
        return bool(self.answers or self.storage or self.pods or self.nodes or self.objects or self.workloads)


def gather_facts(texts: Sequence[Text]) -> PastedFacts:
    """Collect the facts from ``texts``.

    Raise :class:`BadInput` if no input has cluster information, or if relevant content cannot be parsed.
    """
    for text in texts:
        check_yaml_size(text.name, text.content)
    facts = PastedFacts()
    for given in texts:
        collected = unwrap(given.content)
        text = Text(given.name, collected.content) if collected is not None else given
        before, logged = facts.size, len(facts.logs)
        first = text.content.lstrip().partition("\n")[0]
        at = leading_timestamp(first) or parse_timestamp(first)
        timestamped_lines = plain(text.content).split("\n") if leading_timestamp(first) is not None else []
        for section in map(_without_end_marker, split_sections(text)):
            command = parse_command(section)
            at = next(filter(None, map(leading_timestamp, timestamped_lines[section.line - 1 : section.line])), at)
            if command.program == "date":
                at = parse_timestamp(section.text.strip().partition("\n")[0]) or at
            if collected is not None:
                facts.failed_requests += find_failed_requests(section, command)
                facts.file_checks += find_unlisted_files(replace(section, at=at), command)
            _read_section(facts, *_read_outage_facts(facts, replace(section, at=at), command))
        if facts.size == before and len(facts.logs) == logged:
            try:
                facts.errors.append(_find_server_error(text))
                facts.problem_lines = [item for item in facts.problem_lines if item.source.name != text.name]
                facts.problem_lines.append(InterleavedLine(*facts.errors[-1], frozenset({"nb", "sb"})))
            except BadInput as error:
                facts.strangers.append((text.name, error))
    facts.objects = _sort_by_time(facts.objects, [item.source for item in facts.objects])
    facts.files = _sort_by_time(facts.files, [item.source for item in facts.files])
    facts.free_space = _sort_by_time(facts.free_space, [item.source for item in facts.free_space])
    facts.script_checksums = _sort_by_time(facts.script_checksums, [item.source for item in facts.script_checksums])
    facts.node_ips = _sort_by_time(facts.node_ips, [source for source, _ in facts.node_ips])
    if all(source.at is not None for source, _ in facts.node_ips):
        facts.node_ips = facts.node_ips[-1:]
    if not facts.pods and not facts.objects:
        facts.other_system = next(filter(None, map(_find_other_system, texts)), None)
    if facts.other_system is not None and not facts.answers:
        raise facts.other_system.as_error()
    if facts.strangers and not (facts.size or facts.logs or facts.errors):
        raise facts.strangers[0][1]
    if facts.others and not facts.has_state:
        raise facts.others[0].as_error()
    if facts.logs and not facts.has_state:
        # Logs alone are not enough. Explain the first recognized line, as each log's lines are sorted by importance.
        log, why = facts.logs[0], "a log shows past events, not the current state of the cluster"
        raise log.source.input_error(
            f"{log.meaning}: {log.text}", why=why, todo=f"ovnswap explain {log.id}; {PASTE_ADVICE}"
        )
    return facts


def _without_end_marker(section: CommandSection) -> CommandSection:
    """Clear the command if it is the last line of a cluster file, so that appended text is read like any paste."""
    return replace(section, command="") if section.command == "end of ovnswap cluster file" else section


def _find_other_system(text: Text) -> _OtherSystem | None:
    """Return the first name of a pod or container that belongs to a system other than Kube-OVN, or None."""
    for pattern, name in _OTHER_SYSTEMS if re.search(rf"{CENTRAL}(?!/\d)", text.content) is None else ():
        if (match := pattern.search(text.content)) is not None:
            source = InputLocation(text.name, text.content.count("\n", 0, match.start()) + 1)
            return _OtherSystem(source, match[0], name)
    return None


def _sort_by_time[T](items: list[T], sources: Sequence[InputLocation]) -> list[T]:
    """Sort ``items`` by time if every source has a timestamp, so that the newest item is last."""
    times = [source.at for source in sources if source.at is not None]
    return [items[n] for n in sorted(range(len(items)), key=times.__getitem__)] if len(times) == len(items) else items


def _read_outage_facts(
    facts: PastedFacts, section: CommandSection, command: ParsedCommand
) -> tuple[CommandSection, ParsedCommand]:
    """Add the container logs and node-files.sh output in ``section`` to ``facts``.

    These are the facts that remain available when no server runs. Return the part of ``section`` that still needs to be
    parsed, and its command.
    """
    if section.command == node_files.HEADING:
        report, rest = node_files.parse_node_report(section)
        facts.node_reports += [report, *node_files.find_failed_logins(rest)]
        return rest, ParsedCommand()
    if node_files.is_script_invocation(section.command):
        facts.node_reports += node_files.find_failed_logins(section)
        return replace(section, command=""), ParsedCommand()
    if (collected := split_collected_log(section)) is not None:
        log, rest = collected
        facts.pod_logs += find_pod_logs(log, command)
        facts.logs += log_lines(log, command.pod)
        facts.evidence.read(log, command)
        return rest, ParsedCommand()
    facts.pod_logs += find_pod_logs(section, command)
    facts.evidence.read(section, command)
    if has_no_container(section, command):
        facts.without_container.append(command.pod)
    return section, command


def _read_section(facts: PastedFacts, section: CommandSection, command: ParsedCommand) -> None:
    node_files.reject_partial_report(section)
    facts.logs += log_lines(section, command.pod)
    pods, nodes, object_spans = _read_objects(facts, section)
    is_object = bool(object_spans)
    facts.changes += find_changes(section, object_spans)
    understood = {change.source.line for change in facts.changes if change.source.name == section.name}
    if not is_object:
        pods = kubectl_tables.mark_replaced_pods(list(kubectl_tables.pod_rows(section)))
        nodes = list(kubectl_tables.node_rows(section))
        facts.workloads += kubectl_tables.workload_rows(section)
        understood.update(row.source.line for row in pods)
        understood.update(row.source.line for row in nodes)
        facts.node_ips += line_facts.node_ips(section, command)
        facts.pods_node_ips += line_facts.pods_node_ips(section)
        facts.northd_probe_intervals += line_facts.northd_probe_intervals(section)
        facts.free_space += line_facts.read_free_space(section, command)
        facts.script_checksums += read_script_checksums(section, command)
        understood |= find_checksum_lines(section)
        facts.scaled += line_facts.replicas(section)
        facts.enable_ssl += line_facts.enable_ssl(section)
        # Read versions from plain text only. A Node object lists cached images, which may be years old.
        facts.releases.read(section)
    explained = _read_check_results(facts, section, command)
    lists_all = not command.lists_some
    for part in split_tables(pods):
        facts.pods.append(Listing(part[0].source, part, lists_all, is_object or all(row.whole for row in part)))
        facts.namespaces += [command.namespace] if command.namespace else []
    for node_table in split_tables(nodes):
        is_wide = all(row.labels_known and row.node.address for row in node_table)
        facts.nodes.append(Listing(node_table[0].source, node_table, lists_all, is_wide))
    if described := tuple(kubectl_tables.described_nodes(section)):
        facts.nodes.append(Listing(described[0].source, described, is_all=False, is_wide=False))
        # The NotReady node gets its own finding, so its conditions and taints need not be reported as faults.
        if not all(row.node.ready for row in described):
            understood.update(number for number, line in section.lines() if line.startswith((" ", "Taints:")))
    for answer in parse_responses(section):
        understood |= {*range(answer.source.line, answer.last + 1)}
        if isinstance(answer, StatusResponse) and answer.status is None:
            understood |= {number for number, line in section.lines() if classify_error(line) is not None}
            if not (answer.pod or answer.host):  # The server that reported the error is unknown.
                facts.problem_lines.append(
                    InterleavedLine(answer.source, answer.error, frozenset({answer.database.value}))
                )
        if isinstance(answer, StatusResponse):
            facts.answers.append(answer)
            facts.namespaces += [command.namespace] if command.namespace else []
        elif isinstance(answer, OtherDatabase):
            facts.others.append(answer)
        else:
            facts.storage.append(answer)
    listed = line_facts.parse_directory_listing(section, command)
    facts.skipped_entries += listed.skipped if listed is not None else find_unused_entries(section)
    if listed is not None and not listed.has_failed:
        facts.files.append(listed)
    elif not is_object:
        fault_lines = find_fault_lines(section, command.pod, understood)
        facts.problem_lines += (item for item in fault_lines if item.source.line not in explained)


def _read_check_results(facts: PastedFacts, section: CommandSection, command: ParsedCommand) -> set[int]:
    """Add the section's file checks, symptoms and port probes to ``facts``, and return the numbers of their lines."""
    file_checks, symptoms = list(find_file_checks(section, command)), list(find_symptom_lines(section, command))
    facts.file_checks += file_checks
    facts.symptoms += symptoms
    # These lines are harmless or get their own findings, so do not also report them as unexplained signs of a fault.
    explained = {check.source.line for check in file_checks if check.error} | find_harmless_lines(section)
    explained |= {item.source.line for item in symptoms if item.kind is not SymptomKind.NO_LEADER_LABEL}
    probe_lines = list(find_probe_lines(section))
    facts.port_probes += probe_lines
    return explained | {item.source.line for item in probe_lines}


def _read_objects(
    facts: PastedFacts, section: CommandSection
) -> tuple[list[PodRow], list[NodeRow], list[tuple[int, int]]]:
    """Return the section's pods and nodes, and the span of every object. Add other objects to ``facts``."""
    pods, nodes, spans = [], [], []
    for parsed in parse_objects(section):
        spans.append(parsed.span)
        kind = parsed.item["kind"]
        if kind == "Pod":
            row = as_pod(parsed)
            if row is not None:
                pods.append(row)
                facts.releases.read_pod_image(parsed.item)
        elif kind == "Node":
            nodes.append(as_node(parsed))
        elif kind:
            facts.objects.append(parsed)
        else:
            facts.releases.read_version_object(parsed.item)
    return pods, nodes, spans


def _find_server_error(text: Text) -> tuple[InputLocation, str]:
    """Return the server error in an input that has no other facts. Raise :class:`BadInput` if there is none."""
    lines = plain(text.content).split("\n")
    shown = "\n".join(
        strip_line_prefixes(line, lambda candidate: classify_error(candidate) is not None)
        for line in lines[:MAX_ERROR_SEARCH_LINES]
    )
    if (error := classify_error(shown)) is not None:
        return InputLocation(text.name, error.line_number), error.line
    problem = f"no cluster information found in {text.name}"
    if is_cluster_file(text.content):
        todo = "fix the error that collect.sh printed, then run it again"
        why = "collect.sh exited before it saved any data"
        raise BadInput(problem, why=why, todo=todo, kind=InputProblem.COLLECTION_FAILED)
    if (logged := next((line.strip() for line in lines[:MAX_ERROR_SEARCH_LINES] if is_ovs_log_line(line)), "")) != "":
        why = f"it is a log, which shows past events instead of the current state: {logged[:120]}"
        raise BadInput(problem, why=why, todo=PASTE_ADVICE, kind=InputProblem.NO_INFORMATION)
    first = next((line.strip() for line in shown.split("\n") if line.strip()), "")
    why = f"it starts with {first[:80]!r}" if first else "it is empty"
    raise BadInput(problem, why=why, todo=PASTE_ADVICE, kind=InputProblem.NO_INFORMATION)


# Checking that all inputs describe one cluster.

MAX_SHOWN_ADDRESSES = 3
"""The maximum number of addresses that an error message shows for each cluster."""
_POD_LISTING = "the pod listing"


class _CommandOutput(NamedTuple):
    """The output of one command, reduced to what identifies its cluster.

    ``what`` describes the output in messages. ``marks`` holds the addresses, IDs and names that appear in it.
    """

    source: InputLocation
    what: str
    marks: frozenset[str]

    @property
    def addresses(self) -> tuple[str, ...]:
        return tuple(sorted(filter(is_ip, self.marks)))


def check_one_cluster(texts: Iterable[PastedFacts]) -> None:
    """Raise :class:`BadInput` if the inputs describe more than one cluster.

    Command outputs are put into one group if they share an address, ID or name. Two groups that share nothing may still
    be one dual-stack cluster. They count as different clusters only if both have addresses of the same IP family, or if
    both have a Raft status. A database always uses a single IP family.
    """
    groups: list[list[_CommandOutput]] = []
    for part in (part for facts in texts for part in _outputs(facts)):
        same = [group for group in groups if any(part.marks & other.marks for other in group)]
        groups = [group for group in groups if group not in same]
        groups.append([*(member for group in same for member in group), part])
    groups.sort(key=lambda group: (group[0].source.name, group[0].source.line))
    for number, group in enumerate(groups):
        for other in groups[number + 1 :]:
            if _kinds(group) & _kinds(other):
                raise other[0].source.input_error(
                    f"the input is from two different clusters: {_describe_output(other[0])}, "
                    f"but {_describe_output(group[0])} at {group[0].source}",
                    why="the two parts have no address, ID or name in common",
                    todo="pass input from a single cluster. If it is the same cluster, add the output of: "
                    + _suggest_linking_commands(group, other),
                )


def _suggest_linking_commands(*groups: Sequence[_CommandOutput]) -> str:
    """Return the commands whose output would show that ``groups`` describe the same cluster."""
    with_status = [group for group in groups if any(part.what.endswith("status") for part in group)]
    if len(with_status) == 1 and any(
        part.what == _POD_LISTING for group in groups if group not in with_status for part in group
    ):
        # The status and the pod listing have different addresses. Raft may use a second network, or the addresses may
        # have changed. This command links the two, because it prints each status with its pod's name.
        return query_all_statuses(Database.NB, "kube-system")
    return "kubectl get node -o wide; kubectl -n kube-system get pod -o wide"


def _outputs(facts: PastedFacts) -> Iterator[_CommandOutput]:
    for answer in facts.answers:
        if (status := answer.status) is not None:
            hosts = [host_of(entry.address) for entry in status.servers]
            marks = {host_of(status.address), *hosts, status.cluster_id or status.server_id, answer.pod, answer.host}
            yield _CommandOutput(answer.source, f"the {answer.database} status", frozenset(marks - {""}))
    for pods in facts.pods:
        named = {name for row in pods.rows for name in (row.pod.name, row.pod.node, row.pod.address) if name}
        yield _CommandOutput(pods.source, _POD_LISTING, frozenset(named))
    for nodes in facts.nodes:
        if nodes.is_all and "|" not in nodes.source.command:
            named = {name for row in nodes.rows for name in (row.node.name, row.node.address, *row.addresses) if name}
            yield _CommandOutput(nodes.source, "the node listing", frozenset(named))


def _kinds(group: list[_CommandOutput]) -> set[str]:
    """Return the IP families of the addresses in a group of command outputs, and "status" if it has a Raft status.

    Two unconnected groups describe different clusters if their results overlap.
    """
    families = {"IPv6" if ":" in address else "IPv4" for part in group for address in part.addresses}
    return families | {"status" for part in group if part.what.endswith("status") and part.addresses}


def _describe_output(part: _CommandOutput) -> str:
    addresses = part.addresses
    return (
        f"{part.what} has "
        f"{join_list(addresses[:MAX_SHOWN_ADDRESSES])}{', ...' * (len(addresses) > MAX_SHOWN_ADDRESSES)}"
    )
