"""Find the results of ``ovsdb-tool`` checks of the database files, and add any damage to the servers' statuses."""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from harness.cluster import Database, Report
from harness.cluster.evidence import Symptom, SymptomKind
from harness.cluster.file_checks import NO_RECORDS_MESSAGE, NOT_LISTED, reports_damage, with_file_damage
from harness.pasted.line_facts import parse_directory_listing
from harness.pasted.raft_status import StatusResponse
from harness.pasted.server_reports import NodeResolver
from harness.pasted.transcript import CommandSection, InputLocation, ParsedCommand, is_loop, without_uncertain_origin

_FILE = re.compile(r"(?<![\w./-])(?:/(?:[\w.-]+/)*(?:kube-?)?ovn(?:-db|-data)?/|\./)?ovn([ns]b)_db\.db(?![\w.-])")
"""Matches the path of a database file that a server uses, but not a renamed file or a copy in another directory."""
_LOG = re.compile(r"\|(?:EMER|ERR|WARN|INFO)\||\.go:\d+\]|^ *\* |^detected |^ovn db file ", re.MULTILINE)
"""Matches a line of a pod's log.

ovsdb-tool errors in a log are ignored here. They come from the start script, which then replaces the damaged file.
"""
_LOG_READERS = re.compile(r"\b(?:logs|tail|cat|less|grep|journalctl)\b")
_HARMLESS = re.compile(r"all logs are empty|truncates log from|has not joined the cluster|exit code 1$|^Defaulted ")
_COLLECTED_LISTING = " -- ls -lnA /etc/ovn"
"""The end of the command with which collect.sh lists a pod's database directory."""


class FileCheck(NamedTuple):
    """The result of running ovsdb-tool on one database file. ``error`` is "" if the file passed.

    If there is an ``error`` but ``is_damaged`` is false, the check did not finish. ``pod`` and ``host`` show where the
    command ran.
    """

    source: InputLocation
    database: Database
    error: str
    is_damaged: bool
    pod: str = ""
    host: str = ""


def find_file_checks(section: CommandSection, command: ParsedCommand) -> Iterator[FileCheck]:
    """Yield the results of the ovsdb-tool commands in ``section``.

    There is one result for each error that reports a damaged file. Without such errors, a ``check-cluster`` command on
    a single file yields one result, which says that the file passed or that the check did not finish.
    """
    runs_tool = "ovsdb-tool" in section.command
    if not runs_tool and (
        "ovsdb-tool: " not in section.text or _LOG_READERS.search(section.command) or _LOG.search(section.text)
    ):
        return
    is_single = runs_tool and not is_loop(section.command)
    command = without_uncertain_origin(section, command)
    place = (command.pod, "" if command.pod else command.host) if is_single else ("", "")
    named = list(dict.fromkeys(_FILE.findall(section.command))) if runs_tool else []
    lines = [(section.source(number), line.strip()) for number, line in section.lines() if line.strip()]
    errors = [(source, line) for source, line in lines if "ovsdb-tool: " in line and reports_damage(line)]
    for source, line in errors:
        candidates = _FILE.findall(line)[:1] or (named if "_db.db" not in line else [])
        # If the error may concern either file, it does not identify the server to rebuild.
        origin = place if len(candidates) == 1 else ("", "")
        for name in candidates:
            yield FileCheck(source, Database(name), line.partition("ovsdb-tool: ")[2], True, *origin)
    if not errors and is_single and len(named) == 1 and "check-cluster" in section.command:
        failures = [(source, line) for source, line in lines if not _HARMLESS.search(line)]
        # No error output means success only if no pipe or redirection could have hidden an error.
        if failures or not re.search(r"[|>]", section.command):
            source, error = failures[0] if failures else (section.source(), "")
            yield FileCheck(source, Database(named[0]), error, False, *place)


def find_unlisted_files(section: CommandSection, command: ParsedCommand) -> Iterator[FileCheck]:
    """Yield a failed check for each database file that a listing in a cluster file lacks.

    collect.sh marks a failed listing, and checks each file afterwards. If only the file's line was lost, that later
    check takes precedence.
    """
    if not (command.pod and section.command.endswith(_COLLECTED_LISTING) and section.text.startswith("total ")):
        return
    listing = parse_directory_listing(section, command)
    if listing is None or listing.skipped:
        return
    for database in Database:
        if database.file not in listing.names:
            yield FileCheck(listing.source, database, NOT_LISTED, is_damaged=True, pod=command.pod)


def find_harmless_lines(section: CommandSection) -> set[int]:
    """Return the numbers of the lines in which ovsdb-tool reports the normal state of a server that is joining."""
    return {number for number, line in section.lines() if line.strip() == f"ovsdb-tool: {NO_RECORDS_MESSAGE}"}


def find_checked_nodes(checks: Sequence[FileCheck], place: NodeResolver) -> frozenset[str]:
    """Return the nodes on which both database files were checked, with any result."""
    checked = {(place.by_pod.get(check.pod) or place.by_address.get(check.host), check.database) for check in checks}
    return frozenset(node for node, _ in checked if node and all((node, database) in checked for database in Database))


def apply_file_checks(
    reports: Sequence[Report], checks: Sequence[FileCheck], answers: Sequence[StatusResponse], place: NodeResolver
) -> tuple[tuple[Report, ...], list[Symptom]]:
    """Add the file damage that ``checks`` found to the servers' ``reports``. Return the reports and further symptoms.

    A symptom is returned for a check that did not finish, and for damage on an unknown node.

    A later healthy status does not clear the damage, because a server does not read its file while it runs. Only a
    later successful check or a new server ID does.
    """
    merged, symptoms = {(report.database, report.node): report for report in reports}, []

    def node_of(check: FileCheck) -> str:
        return place.by_pod.get(check.pod) or place.by_address.get(check.host, "")

    for check in (check for check in checks if check.error):
        database, node = check.database, node_of(check)
        later = [other for other in checks if check.source.moment.order(other.source.moment) > 0]
        passed = {node_of(other) for other in later if other.database is database and not other.error}
        running = {report.node for report in reports if report.database is database and report.status is not None}
        rejected = {node_of(other) for other in later if other.database is database and other.is_damaged}
        # Damage on an unknown node is superseded once every server has its own result, even if that shows damage.
        is_superseded = node in passed if node else running <= (passed | rejected)
        if not running or is_superseded:
            continue
        report = merged.get((database, node))
        if not check.is_damaged:
            if node in running:
                kind = SymptomKind.UNVERIFIED_FILE
                symptoms.append(Symptom(kind, str(check.source), check.error, node, database.value))
        elif not node:
            symptoms.append(Symptom(SymptomKind.DAMAGED_FILE, str(check.source), check.error, "", database.value))
        elif report is not None and not _was_rebuilt(report, check, answers):
            merged[database, node] = with_file_damage(report, check.error)
    return tuple(merged.get((report.database, report.node), report) for report in reports), symptoms


def _was_rebuilt(report: Report, check: FileCheck, answers: Sequence[StatusResponse]) -> bool:
    """Return whether the server in ``report`` joined after ``check``, which means that it has a new file."""
    if report.status is None:
        return False
    sid4, before, after = report.status.server_id[:4], list[bool](), list[bool]()
    for answer in answers:
        if answer.database is check.database and answer.status is not None:
            is_later = check.source.moment.order(answer.source.moment) > 0
            (after if is_later else before).append(any(entry.sid4 == sid4 for entry in answer.status.servers))
    return bool(before) and not any(before) and any(after)
