"""Parse the output of ``node-files.sh``, which describes the database files on one node."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from harness.cluster import DATABASES, ClusterView, DatabaseCopy, Fact, NodeFiles, health
from harness.cluster.file_checks import FileReading, database_for_file, parse_reading
from harness.cluster.file_states import FileProblem, FileSource, FileState
from harness.pasted.node_output import END, classify_lines, find_inconsistent_line, has_checksum
from harness.pasted.transcript import CommandSection, InputLocation

HEADING = "ovnswap-node-files"
"""The command that the script prints above its output."""
_REPEAT_ADVICE = (
    "replace it with the complete, unedited output, from the line '$ ovnswap-node-files' to 'end of node files'"
)
_FILE_HEADING = re.compile(r"^[ \t]*== ovn[ns]b_db\S*\s*\n\s*[0-9a-f-]{36}\s*$", re.MULTILINE)
_INVOCATION = re.compile(
    r"(?:ssh [\w@.:-]+ )?(?:sudo )?(?:ba)?sh (?:-s(?: [\w./-]+)? < ?node-files\.sh|node-files\.sh(?: [\w./-]+)?)"
    r"(?: >> ?[\w./-]+)?"
    r"|for n in [\w. -]+; do ovnswap collect --node-files \| ssh \$n sudo sh -s [\w./-]+; done(?: >> ?[\w./-]+)?"
)
_SSH_ERROR = re.compile(
    r"ssh: (?:connect to host|Could not resolve hostname) (\S+?):? .*|[\w.-]+@(\S+): Permission denied \(.*"
)


@dataclass(frozen=True, slots=True)
class NodeReport:
    """The result of running node-files.sh on one node.

    ``files.node`` is empty, because the node's Kubernetes name is only determined later, from ``hostname`` and
    ``addresses``. ``directory`` is "" if ssh failed, so that the script did not run.
    """

    source: InputLocation
    hostname: str
    addresses: tuple[str, ...]
    directory: str
    files: NodeFiles


def is_script_invocation(command: str) -> bool:
    """Return whether ``command`` only runs the script, which does not change the cluster."""
    return _INVOCATION.fullmatch(command) is not None


def parse_node_report(section: CommandSection) -> tuple[NodeReport, CommandSection]:
    """Return the script's output and the rest of ``section``. Raise :class:`BadInput` if the output is incomplete."""
    end = END.search(section.text)
    text = section.text[: end.start()] if end is not None else ""
    lines, last_line = classify_lines(text, section.line), section.line + text.count("\n")
    head, *parts = re.split(r"^== (\S+)$", "\n".join(line.text for line in lines), flags=re.MULTILINE)
    values = dict(re.findall(r"^(hostname|directory|error): ?(.*)$", head, re.MULTILINE))
    if end is None or "directory" not in values:
        raise section.source().input_error("the output of node-files.sh is truncated", todo=_REPEAT_ADVICE)
    is_verified = end["suffix"].startswith(",")
    damaged = find_inconsistent_line(lines)
    if is_verified and not has_checksum(lines, end["suffix"]):
        raise section.source(damaged.number if damaged else 0).input_error(
            "the output of node-files.sh does not match its checksum",
            why=f"a line was lost, added or changed between lines {section.line} and {last_line}",
            todo=_REPEAT_ADVICE,
        )
    if "error" in values:
        files = _unread_directory(values["error"])
    elif damaged is not None and not is_verified:
        location = section.source(damaged.number)
        files = _unread_directory(f"{location}: incomplete or damaged output of node-files.sh: {damaged.text[:80]}")
    else:
        source = FileSource.VERIFIED if is_verified else FileSource.UNCHECKED
        files = _parse_files(dict(zip(parts[::2], parts[1::2], strict=True)), source)
    addresses = tuple(re.findall(r"^inet6? (\S+)$", head, re.MULTILINE))
    report = NodeReport(section.source(), values.get("hostname", ""), addresses, values["directory"], files)
    return report, replace(section, command="", line=last_line, text=section.text[end.end() :])


def reject_partial_report(section: CommandSection) -> None:
    """Raise :class:`BadInput` if ``section`` has output of the script that has lost its first line."""
    if "end of node files" not in section.text and "== ovn" not in section.text:
        return
    if match := _FILE_HEADING.search(section.text) or END.search(section.text):
        source = section.source(section.line + section.text.count("\n", 0, match.start()))
        raise source.input_error("the start of this output of node-files.sh is missing", todo=_REPEAT_ADVICE)


def _parse_files(outputs: Mapping[str, str], source: FileSource) -> NodeFiles:
    """Parse the script's ``outputs``, which are the descriptions of the files by name."""
    readings: list[FileReading] = []
    for name, output in outputs.items():
        if database_for_file(name) is not None:
            metadata, _, errors = output.replace("\nlog: ", "\0", 1).partition("\0")
            errors = errors.replace("\nlog: ", "\n")
            fallback = "the output has no exit status"
            readings += parse_reading(name, metadata, errors, FileState.UNREAD, fallback, is_summary=True)
    copies = tuple(reading for reading in readings if isinstance(reading, DatabaseCopy))
    problems = tuple(reading for reading in readings if isinstance(reading, FileProblem))
    return NodeFiles("", tuple(sorted(outputs)), copies, problems, source=source)


def find_failed_logins(section: CommandSection) -> Iterator[NodeReport]:
    """Yield a report for each node that ssh could not reach, so that ovnswap does not ask for its files again."""
    for number, line in section.lines():
        if (match := _SSH_ERROR.search(line)) is not None:
            host = match[1] or match[2]
            yield NodeReport(section.source(number), host, (host,), "", _unread_directory(match[0].strip()))


def _unread_directory(error: str) -> NodeFiles:
    return NodeFiles("", None, problems=(FileProblem("", FileState.UNREAD, error),))


def combine_files(
    view: ClusterView, listings: Mapping[str, NodeFiles], reports: Iterable[NodeReport], *, listed_directory: str = ""
) -> dict[str, NodeFiles]:
    """Return the files of each node. The script's output takes precedence over a directory listing.

    ``listed_directory`` is the directory in which ``ls`` found a database, or "". If the input lacks the Deployment,
    the script's output for any other directory does not prove that a node has no data.
    """
    expected = view.directory if view.knows(Fact.DIRECTORY) else listed_directory
    files = {
        node: replace(listed, problems=tuple(_find_unread(view, listed)), source=FileSource.LISTING)
        for node, listed in listings.items()
    }
    for report in reports:
        if not report.directory:
            for name in (item.name for item in view.nodes if report.hostname in (item.name, item.address)):
                known = files.setdefault(name, replace(report.files, node=name))
                if known.source is FileSource.LISTING:
                    files[name] = replace(known, problems=(*known.problems, *report.files.problems))
            continue
        node, described = _identify_node(view, report), report.files
        if expected and report.directory.rstrip("/") != expected.rstrip("/"):
            described = _unread_directory(f"node-files.sh read {report.directory} instead of {expected}")
        files[node] = replace(described, node=node)
    return files


def _find_unread(view: ClusterView, listing: NodeFiles) -> Iterator[FileProblem]:
    """Yield a problem for each file in the directory ``listing`` that may be needed, but whose content is unknown.

    This applies to the files of a database without a leader, and to those of a former member. Without these problems,
    the files would seem to have no data.
    """
    node = view.node(listing.node)
    is_former_member = node is not None and node.address not in {*view.node_ips, *health.all_member_hosts(view)}
    for database in DATABASES:
        is_running = listing.node in dict(view.statuses(database))
        for name in (listing.names or ()) if is_former_member or view.leader(database) is None else ():
            if name.startswith(database.file) and not (is_running and name == database.file):
                yield FileProblem(name, FileState.DEFERRED, "a directory listing does not show the content")


def _is_same_host(node: str, hostname: str) -> bool:
    """Check whether a node name and a host name match. Either may omit the domain, but two domains must be equal."""
    node_name, _, node_domain = node.partition(".")
    host_name, _, host_domain = hostname.lower().partition(".")
    return node_name == host_name and (not node_domain or not host_domain or node_domain == host_domain)


def _identify_node(view: ClusterView, report: NodeReport) -> str:
    """Return the node on which the script ran, by address or by host name."""
    by_address = [node.name for node in view.nodes if node.address in report.addresses]
    by_name = [node.name for node in view.nodes if _is_same_host(node.name, report.hostname)]
    # Prefer a match of both address and name. A node can also carry another node's address, for example on the dummy
    # interface of kube-proxy.
    matches = [name for name in by_address if name in by_name] or by_address or by_name
    if len(matches) != 1:
        raise report.source.input_error(
            f"cannot identify the node on which node-files.sh ran (host name {report.hostname!r})",
            why="its addresses and host name do not match exactly one node in the input",
            todo="run it on an ovn-central node, and add the output of: kubectl get node -o wide",
        )
    return matches[0]
