"""Find container logs and pod states in the input, and interpret well-known log lines.

These facts remain available when no ovn-central container runs. Logs and command output also show the problems of
clients, ovn-northd and leader labels. :mod:`harness.cluster.log_lines` rates the other lines of ovsdb-server
and ovn-central.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from harness.cluster import CENTRAL, DATABASES, Database, Pod, Report
from harness.cluster.evidence import StartFailure, Symptom, SymptomKind, find_start_failures
from harness.cluster.failed_queries import is_container_stopped
from harness.cluster.log_lines import MEANINGS
from harness.pasted.raft_status import StatusResponse
from harness.pasted.server_reports import NodeResolver
from harness.pasted.transcript import CommandSection, InputLocation, ParsedCommand, is_loop

_COLLECTED_LINES = re.compile(r"(?:log: ?.*(?:\n|\Z))+")
_COLLECTED_COMMAND = re.compile(r" logs | tail |go-template=")
_NO_CONTAINER = ("CrashLoopBackOff", "Error", "Completed", "OOMKilled", "RunContainerError", "CreateContainerError")
"""The pod statuses that show that the container has exited or could not be started."""
_LOG_COMMAND = re.compile(r"\b(?:logs|stern)\b")
_LOG_FILE = re.compile(r"ovsdb-server-[^\s/]*\.log|/var/log/(?:pods|containers)/\S*ovn-central")
_RUNTIME_LOG_COMMAND = re.compile(r"\b(?:crictl|docker|nerdctl) .*?\blogs\b")
_POD_PREFIX = re.compile(r"(?:\[pod/|(?:[\w-]+ )?)(ovn-central-[a-z0-9-]+)[/ ]ovn-central\]? ")
"""The start of a line from ``kubectl logs --prefix`` or from stern."""
_POD_HEADING = re.compile(r"(?:Found \d+ pods, using |[ =#*>-]*)(?:pod/)?(ovn-central-[a-z0-9-]*[a-z0-9])[ =#*<:-]*")
"""A line that names the pod whose log follows."""

_STALE_DATA = "clustered database server has stale data"
_NO_LABEL = re.compile(r"\W*([ns]b) leader not exists")
_CRASH = re.compile(
    r"\|EMER\||\bpid \d+ died\b|\bassertion .* failed|segfault at|Segmentation fault|core dumped|Killed process \d+"
)
_NORTHD_DOWN = re.compile(r"probe failed:.*ovn-northd is not running|\bnorthd leader not exists")
"""Matches messages, other than crashes, which show that ovn-northd is down.

"ovn-northd is not running" counts only in a failed probe, because ovn-ctl also prints it on every normal start.
"""


@dataclass(frozen=True, slots=True)
class LogLine:
    """A recognized log line.

    ``text`` is the line or an excerpt, and ``meaning`` explains it. ``id`` is the finding ID for ``ovnswap explain``.
    ``pod`` is the pod that logged it, or "" if the command does not name one.
    """

    source: InputLocation
    text: str
    meaning: str
    id: str
    pod: str = ""


_LOGGED = re.compile(
    r"\|(?:EMER|ERR|WARN|INFO|DBG)\||\bovsdb-\w+: |\.go:[0-9]+\]|^detected |ERROR! |: Parsing raft |"
    r"^(?:ovn db file|conflicting live|failed to get live) |^Unreasonably long \d+ms |SSL routines:|"
    r"^(?:no consistent live|only \d+ of|cannot rebuild|raft header|rebuilt OVN_|failed to \w+) |validation failed"
)

_PHRASES = (re.escape(phrase) for phrases, _, _ in MEANINGS for phrase in phrases)
_STARTS = r"^ *\* (?:ovn\S+ is not running|Starting ov|Waiting for OVN_)"
"""Lines that ovn-ctl prints on every pod start."""
_NOTES = r"^Preserving existing Raft data|: validated Raft prefix through byte "
"""Lines with which the start script accepts the files that it has found."""
_NO_SOCKET = r"\|unixctl\|WARN\|failed to connect to "
"""Matches the warning that ovn-appctl logs when it cannot connect to a server.

The warning can be ignored, because ovn-appctl then prints an error that is recorded as that server's response.
"""
_KNOWN_LINE = re.compile(
    rf"{_STARTS}|{_NOTES}|{_NO_SOCKET}|"
    rf"\|(?:INFO|DBG)\|(?!.*(?:leaving|removing) )|^I\d{{4}} .*\.go:\d+\]|{'|'.join(_PHRASES)}"
)

MAX_EXCERPT_LENGTH = 200
"""The maximum number of characters to show. A longer line is trimmed to the part that states the cause."""


def is_known_log_line(line: str) -> bool:
    """Return whether ``line`` is a log line that is either recognized or purely informational."""
    return _KNOWN_LINE.search(line) is not None


def is_ovs_log_line(line: str) -> bool:
    """Return whether ``line`` has the log format of OVS and OVN."""
    return re.search(r"\|\d+\|[\w()]+\|(?:EMER|ERR|WARN|INFO|DBG)\|", line) is not None


def log_lines(section: CommandSection, pod: str) -> Iterator[LogLine]:
    """Yield the log lines in ``section`` that indicate a known problem, with the most informative first.

    Only one line is yielded for each kind of problem. ``pod`` is the pod whose log this is.
    """
    text = section.text
    for phrases, meaning, name in MEANINGS:
        for at in (text.find(phrase) for phrase in phrases):
            start = text.rfind("\n", 0, max(at, 0)) + 1
            line = text[start:].partition("\n")[0].strip() if at >= 0 else ""
            if _LOGGED.search(line) is not None:
                excerpt = (
                    line
                    if len(line) <= MAX_EXCERPT_LENGTH
                    else f"... {text[at : at + MAX_EXCERPT_LENGTH].splitlines()[0]}"
                )
                yield LogLine(section.source(section.line + text.count("\n", 0, start)), excerpt, meaning, name, pod)
                break


class PastedLog(NamedTuple):
    """The startup failures found in the log of one ovn-central pod.

    ``pod`` is "" if the input does not name the pod. ``host`` is the machine on which the log was read, and ``sources``
    has the locations of the lines that show the failures.
    """

    pod: str
    failures: tuple[StartFailure, ...]
    host: str = ""
    sources: tuple[InputLocation, ...] = ()


def split_collected_log(section: CommandSection) -> tuple[CommandSection, CommandSection] | None:
    """Split ``section`` into the pod log that ``collect.sh`` saved, without its line prefixes, and the remaining text.

    Return None if the section is not such a log. The log is separated because it can quote commands of the start
    script, which must not be mistaken for commands that an operator ran.
    """
    if not _COLLECTED_COMMAND.search(section.command) or (match := _COLLECTED_LINES.match(section.text)) is None:
        return None
    rest = replace(section, command="", line=section.line + match[0].count("\n"), text=section.text[match.end() :])
    return replace(section, text=re.sub(r"(?m)^log: ?", "", match[0])), rest


def is_runtime_log_command(command: str) -> bool:
    """Return whether ``command`` prints a container's log on its node. The container may be any container."""
    return _RUNTIME_LOG_COMMAND.search(command) is not None


def is_log_command(command: str) -> bool:
    """Return whether ``command`` prints the log of an ovn-central container or of a database server."""
    return _is_container_log(command) or _LOG_FILE.search(command) is not None


def _is_container_log(command: str) -> bool:
    return _LOG_COMMAND.search(command) is not None and CENTRAL in command


def split_by_pod(section: CommandSection, command: ParsedCommand) -> dict[str, list[tuple[int, str]]]:
    """Return the numbered lines of ``section`` by the name of the pod that logged them, or by "" if it is unknown."""
    current = "" if is_loop(section.command) else command.pod
    lines: dict[str, list[tuple[int, str]]] = {}
    for number, line in section.lines():
        if (heading := _POD_HEADING.fullmatch(line)) is not None:
            current = heading[1]
            lines.setdefault(current, [])
        elif (prefix := _POD_PREFIX.match(line)) is not None:
            lines.setdefault(prefix[1], []).append((number, line[prefix.end() :]))
        elif line.strip():
            lines.setdefault(current, []).append((number, line))
    return lines or {current: []}


def find_pod_logs(section: CommandSection, command: ParsedCommand) -> Iterator[PastedLog]:
    """Yield the startup failures in ``section``, as one log for each ovn-central pod.

    A container log without failures is also yielded, so that ovnswap does not ask the user for that log again.
    """
    is_container_log = _is_container_log(section.command)
    is_other_log = _LOG_FILE.search(section.command) or _RUNTIME_LOG_COMMAND.search(section.command)
    if section.command and not (is_container_log or is_other_log):
        return
    lines = split_by_pod(section, command)
    for pod, own in lines.items():
        failed = [(number, line) for number, line in own if find_start_failures(line)]
        # A log without a pod name is later taken to apply to every pod. If other logs here have names, unnamed lines
        # without a failure are only stray text, so do not yield them.
        if failed or (is_container_log and (pod or len(lines) < 2)):
            failures = find_start_failures("\n".join(line for _, line in failed))
            host = command.host if is_other_log and not is_loop(section.command) else ""
            yield PastedLog(pod, failures, host, tuple(section.source(number) for number, _ in failed))


def resolve_pod_logs(logs: Iterable[PastedLog], place: NodeResolver) -> Iterator[tuple[PastedLog, str]]:
    """Yield each log with the name of its node, or with "" if the node is unknown.

    Skip the logs of pods that are not in the pod listing, and of nodes that do not run ovn-central.
    """
    for log in logs:
        node = place.by_pod.get(log.pod) if log.pod else place.by_address.get(log.host, "")
        if node is not None and (not node or node in place.by_pod.values()):
            yield log, node


def has_no_container(section: CommandSection, command: ParsedCommand) -> bool:
    """Return whether an exec into an ovn-central pod failed because its container was not running."""
    return bool(command.pod) and " exec " in section.command and is_container_stopped(section.text[:500])


def report_stopped_containers(
    reports: Sequence[Report], pods: Iterable[Pod], without_container: Sequence[str]
) -> tuple[Report, ...]:
    """Return ``reports`` with an error added for each server whose container is not running.

    A status query to such a server could only fail, so the user does not need to provide one. A container is known to
    be stopped from its pod's status, or from a failed ``kubectl exec`` into one of the pods ``without_container``.
    Nothing is added if any ovn-central pod is Ready or any server returned a status.
    """
    central = [pod for pod in pods if pod.app == CENTRAL and pod.active and pod.node]
    if any(pod.ready for pod in central) or any(report.status is not None for report in reports):
        return tuple(reports)
    queried = {(report.node, report.database) for report in reports}
    stopped = [pod for pod in central if pod.reason in _NO_CONTAINER or pod.name in without_container]
    return (
        *reports,
        *(
            Report(str(pod.node), database, None, f"the container is not running ({pod.reason or 'restarting'})")
            for database in DATABASES
            for pod in stopped
            if (pod.node, database) not in queried
        ),
    )


class SymptomLine(NamedTuple):
    """A line that shows a symptom. ``pod`` and ``host`` show where its command ran."""

    source: InputLocation
    kind: SymptomKind
    line: str
    database: str
    pod: str
    host: str


def find_symptom_lines(section: CommandSection, command: ParsedCommand) -> Iterator[SymptomLine]:
    """Yield every line of ``section`` that shows a symptom."""
    is_northd_log = "northd" in section.command + section.name
    if not is_northd_log and not any(phrase in section.text for phrase in (_STALE_DATA, "northd", "leader not exists")):
        return
    for number, line in section.lines():
        if _STALE_DATA in line:
            is_nb = f":{Database.NB.client_port}:" in line or "ovnnb_db" in line
            kind, database = SymptomKind.STALE_DATA, "nb" if is_nb else "sb"
        elif (match := _NO_LABEL.fullmatch(line.strip())) is not None:
            kind, database = SymptomKind.NO_LEADER_LABEL, match[1]
        elif _NORTHD_DOWN.search(line) or ((is_northd_log or "northd" in line) and _CRASH.search(line)):
            kind, database = SymptomKind.NORTHD_FAILURE, ""
        else:
            continue
        excerpt = line.strip()[:MAX_EXCERPT_LENGTH]
        yield SymptomLine(section.source(number), kind, excerpt, database, command.pod, command.host)


def resolve_symptoms(
    lines: Sequence[SymptomLine], answers: Sequence[StatusResponse], place: NodeResolver
) -> list[Symptom]:
    """Return the last symptom in ``lines`` for each combination of kind, node and database.

    A missing leader label is omitted if ``answers`` has a newer status of that database.
    """
    latest: dict[tuple[SymptomKind, str, str, bool], Symptom] = {}
    for item in lines:
        if item.kind is SymptomKind.NO_LEADER_LABEL and not _outdates_statuses(item, answers):
            continue
        node = place.by_pod.get(item.pod) or place.by_address.get(item.host, item.host)
        is_northd = "northd" in item.source.command + item.source.name + item.line.partition("|")[0]
        symptom = Symptom(item.kind, str(item.source), item.line, node, item.database, is_northd)
        latest[item.kind, node, item.database, is_northd] = symptom
    return list(latest.values())


def _outdates_statuses(item: SymptomLine, answers: Sequence[StatusResponse]) -> bool:
    """Return whether ``item``, a "leader not exists" reply of ``kubectl ko``, may be newer than all statuses.

    If the order is unknown and there are statuses from several servers, the statuses count as newer. That is because
    ovnswap reacts to this reply by asking the user to query every server.
    """
    statuses = [answer for answer in answers if answer.database.value == item.database and answer.status is not None]
    orders = [item.source.moment.order(answer.source.moment) for answer in statuses]
    unordered = {
        answer.status.server_id for answer, order in zip(statuses, orders, strict=True) if answer.status and not order
    }
    return bool(statuses) and max(orders) <= 0 and len(unordered) < 2
