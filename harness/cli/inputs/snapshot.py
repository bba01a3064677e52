"""Read the state of a command's cluster once, from files, through a kubeconfig or from a lab."""

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from harness.errors import BadInput, NeedsOutput, Refused, parsing_file
from harness.util.decoding import UndecodableFile
from harness.util.files import TextFiles, display_name, reject_saved_plan
lazy from harness.cli.inputs import kubeconfig, new_cluster
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.options.values import selected_versions
lazy from harness.cli.output import print_message
lazy from harness.cluster import DATABASES, ClusterView, Fact, NodeFiles, Remark
lazy from harness.cluster.addresses import is_ip
lazy from harness.cluster.client_ports import list_serving_members
lazy from harness.cluster.procedure_names import PlanVerb
lazy from harness.operations import connection
lazy from harness.operations.incomplete_change import unfinished_change
lazy from harness.operations.inspection import find_unread_logs, inspect_cluster
lazy from harness.pasted.caveats import Unread
lazy from harness.pasted.collect import collection_time
lazy from harness.pasted.facts import gather_facts
lazy from harness.pasted.reader import read_cluster
lazy from harness.pasted.transcript import InputProblem, Text
lazy from harness.pasted.truncation import trim_truncated
lazy from harness.procedures.recovery.missing_copies import CopyProblem
lazy from harness.procedures.request import PlanRequest
lazy from harness.procedures.rules.client_ports import add_port_probes
lazy from harness.report.status import IncompleteChange

STALE_AFTER_HOURS = 2
"""The age in hours at which a cluster file is old enough for verdicts to be prefixed with its age."""
FILES_NOT_VERIFIED = "the members' database files are intact (not verified; ovnswap check and apply verify them)"
"""The assumption that ``ovnswap status`` prints for a real cluster, because it does not verify the database files.

A server keeps running from memory after its file is damaged, so a healthy server does not prove an intact file.
"""
LOGS_NOT_READ = (
    "failed to read the logs of {}, which may show the cause (this needs the role ovnswap-logs in ci/rbac.yaml)"
)

_KUBERNETES_NAME = re.compile(r"[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?")


@dataclass(frozen=True, slots=True)
class ClusterSnapshot:
    """The state of a cluster at one point in time, as read-only commands use it.

    Attributes:
        source_description: A description of the source, such as the names of the input files.
        files: The database files on each node, or None if they are unknown.
        assumptions: The facts that had to be assumed, because the input does not show them.
        unread: The input lines that could not be parsed.
    """

    view: ClusterView
    source_description: str
    files: Mapping[str, NodeFiles] | None = None
    assumptions: tuple[str, ...] = ()
    unread: tuple[Unread, ...] = ()
    notes: tuple[str, ...] = ()
    change: IncompleteChange | None = None
    """The run that is in progress on the cluster or was interrupted, if any."""
    read_at: datetime | None = field(default_factory=lambda: datetime.now(UTC))
    """The time at which the cluster was read. For files, this is the newest timestamp, or None if they have none."""
    example: bool = False
    """Whether this is the example lab that is shown if the user specifies no cluster."""
    has_file_checks: bool = False
    """Whether the input is a cluster file whose script has verified the database files."""
    checked_nodes: frozenset[str] = field(default=frozenset(), kw_only=True)
    """The nodes for which the input has the result of a check of both database files."""

    @property
    def age(self) -> str:
        """Format the age of the data. Return "" if it is unknown or less than :data:`STALE_AFTER_HOURS` hours."""
        hours = (datetime.now(UTC) - self.read_at).total_seconds() / 3600 if self.read_at else 0
        return "" if hours < STALE_AFTER_HOURS else f"{hours:.0f} hours" if hours < 48 else f"{hours / 24:.0f} days"


def take_snapshot(source: ClusterSource, *, partly: bool = False, whole: bool = True) -> ClusterSnapshot:
    """Read the cluster once, creating a temporary lab if needed. See :func:`read` for ``partly`` and ``whole``."""
    if source.backend is None:
        return read(source, partly=partly, whole=whole)
    if source.is_cluster:
        with kubeconfig.open_cluster(source.options) as executor:
            view, files = inspect_cluster(executor, source.options.accepted)
            # `partly` is set for a status report. It may be polled, so reading every database file would cost too much.
            if not partly:
                view = executor.verify_files(view)
            is_running = all(view.leader(database) is not None for database in DATABASES)
            assumptions = (FILES_NOT_VERIFIED,) if partly and is_running else ()
            _check_names(view)
            change = unfinished_change(executor, view)
            notes = (LOGS_NOT_READ.format(", ".join(pods)),) if (pods := find_unread_logs(view)) else ()
            description = connection.describe_cluster(executor)
            return ClusterSnapshot(view, description, files, assumptions, notes=notes, change=change)

    with new_cluster.open_lab(source) as lab:
        view = replace(add_port_probes(lab, lab.view()), accepted=source.options.accepted)
        files = {node.name: lab.files(node.name) for node in view.nodes}
        return ClusterSnapshot(view, source.describe(), files, example=source.unnamed)


def read(source: ClusterSource, *, partly: bool = False, whole: bool = True) -> ClusterSnapshot:
    """Read the cluster from the files of ``--from``, ``--pods``, ``--status`` and ``--nodes``.

    Each file's type is detected from its content. If ``partly`` is true, the status of one server is sufficient. If
    ``whole`` is false, damaged files are skipped.
    """
    options, names = source.options, ", ".join(map(display_name, source.files))
    texts, unreadable = _read_files(source)
    listed = [part.strip() for part in options.node_ips.split(",")] if options.node_ips else None
    if invalid := [part for part in listed or () if not is_ip(part)]:
        raise BadInput(
            f"--node-ips: {invalid[0]!r} is not an IP address", todo="for example: --node-ips 172.18.0.3,172.18.0.4"
        )
    combine = partial(read_cluster, namespace=options.namespace, node_ips=listed, partly=partly)
    with parsing_file(names or "the pasted output"):
        try:
            parsed = combine(texts)
        except BadInput as error:
            failures = {} if whole else {text: failure for text in texts if (failure := _parse_error(text))}
            # A log has no state of its own, but is not damaged.
            damage = {text: item for text, item in failures.items() if item.kind is not InputProblem.NO_INFORMATION}
            # Skipping damaged files cannot help if none or all are damaged. If a file was unreadable, report that error
            # instead, because the file probably held the missing data.
            if not damage or len(failures) == len(texts):
                raise (unreadable[0][1] if unreadable else error) from None
            parsed = combine([text for text in texts if text not in damage])
            unreadable += [(text.name, failure) for text, failure in damage.items()]
    for _, failure in unreadable:
        print_message(f"skipped: {failure.seen}")
    remarks = (Remark(name, failure.seen.removeprefix(name).lstrip(",: ")) for name, failure in unreadable)
    releases = {Fact.KUBERNETES: options.kubernetes, Fact.KUBE_OVN: options.kube_ovn}
    view = replace(
        parsed.view,
        versions=selected_versions(options, parsed.view.versions, known_ovs=parsed.view.versions.ovs),
        unknown=parsed.view.unknown - {fact for fact, release in releases.items() if release is not None},
        remarks=(*parsed.view.remarks, *remarks),
        accepted=options.accepted,
    )
    _check_names(view)
    texts = trim_truncated(texts).texts  # A collection that was skipped must not determine the age.
    collected_at, name = max(
        ((at, item.name) for item in texts if (at := collection_time(item.content))), default=(None, "")
    )
    assumptions = parsed.assumptions
    if view.versions.ovs != parsed.view.versions.ovs and not options.ovs:
        assumptions += (f"OVS is {view.versions.ovs}, the version in Kube-OVN {view.versions.kube_ovn}",)
    if collected_at is not None and not view.port_probes and len(list_serving_members(view)) > 1:
        assumptions += ("clients can connect to every member (not in the input; the current collect.sh checks this)",)
    unread = (*parsed.unread, *map(_describe_attachment, source.attachments))
    snapshot = ClusterSnapshot(view, names or "pasted output", parsed.files, assumptions, unread, read_at=collected_at)
    has_file_checks = collected_at is not None and bool(parsed.checked_nodes)
    snapshot = replace(snapshot, has_file_checks=has_file_checks, checked_nodes=parsed.checked_nodes)
    note = f"{name} is {snapshot.age} old; run collect.sh again just before you change the cluster"
    return replace(snapshot, notes=(note,)) if snapshot.age else snapshot


def _read_files(source: ClusterSource) -> tuple[list[Text], list[tuple[str, BadInput]]]:
    """Return the text of each input file, and the names and errors of the files that may be skipped."""
    options, files = source.options, TextFiles()
    inputs = [("", path) for path in source.files]
    inputs += [("--pods", options.pods)] if options.pods else []
    inputs += [("--status", path) for path in options.status_files]
    inputs += [("--nodes", options.nodes)] if options.nodes else []
    texts: list[Text] = []
    unreadable: list[tuple[str, BadInput]] = []
    for option, path in inputs:
        try:
            texts.append(Text(f"{option} {display_name(path)}".strip(), files.read(path, option)))
        except UndecodableFile:
            raise  # The file may be the newest one, or show a change.
        except BadInput as error:
            if option or not Path(path).exists():
                if option or "." in path or not _KUBERNETES_NAME.fullmatch(path):
                    raise
                todo = f"If {path} is a node, put it directly after the verb; the status command takes no node"
                raise BadInput(f"file {path} not found", todo=f"check the path. {todo}") from None
            unreadable.append((display_name(path), error))
    for text in texts:
        reject_saved_plan(text.content, text.name)
    return texts, unreadable


def _describe_attachment(path: str) -> Unread:
    return Unread(display_name(path), 1, "if it has cluster output, extract that as text", "not a text file")


def _parse_error(text: Text) -> BadInput | None:
    """Return the error from parsing ``text`` on its own, or None."""
    try:
        gather_facts([text])
    except BadInput as error:
        return error
    return None


def source_lines(found: ClusterSnapshot) -> list[str]:
    """Format the cluster's source, the input that could not be read, and the assumptions made."""
    unread = [
        f"skipped: {skipped.name}, line {skipped.line}: {skipped.cause}: {skipped.text}" for skipped in found.unread
    ]
    assumed = [f"assumed: {assumption}" for assumption in found.assumptions]
    return [f"input:   {found.source_description}", *(f"note:    {note}" for note in found.notes), *unread, *assumed]


def print_assumptions(found: ClusterSnapshot) -> None:
    """Print the lines of :func:`source_lines` to stderr, for output formats that cannot include them."""
    for line in source_lines(found):
        print_message(line)


def _check_names(view: ClusterView) -> None:
    """Raise :class:`BadInput` for names that Kubernetes does not allow, because names are inserted into commands."""
    for kind, names in (("node", [n.name for n in view.nodes]), ("pod", [p.name for p in view.pods])):
        for name in names:
            if not _KUBERNETES_NAME.fullmatch(name):
                raise BadInput(
                    f"invalid {kind} name {name!r}",
                    why="only lowercase letters, digits, '-' and '.' are allowed",
                    todo="paste the output exactly as kubectl printed it",
                )


@contextmanager
def refusing_collected_state(snapshot: ClusterSnapshot, request: PlanRequest) -> Iterator[None]:
    """Raise :class:`Refused` if a recovery cannot be planned from a cluster file, unless an option is at fault."""
    try:
        yield
    except BadInput as error:
        is_collected = snapshot.view.from_input and snapshot.read_at is not None
        lacks_files = isinstance(error.needs, NeedsOutput) or error.kind is CopyProblem.NONE_LEFT
        if is_collected and request.verb == PlanVerb.RECOVER and (lacks_files or not (request.gone or request.node)):
            raise Refused(error.seen, why=error.why, todo=error.todo) from None
        raise
