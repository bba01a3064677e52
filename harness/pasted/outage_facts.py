"""Facts that remain available when no ovn-central container runs: container logs and pod states."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from harness.cluster import CENTRAL, DATABASES, Pod, Report
from harness.cluster.exec_errors import is_container_stopped
from harness.cluster.start_failure import StartFailure, find_start_failures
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
