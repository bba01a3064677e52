"""Evidence of problems that a Raft status does not show: logs, pod messages and the output of read-only commands.

This module finds out why a container has terminated or fails to start, and decides which abnormal messages describe the
present state of a cluster. Live and pasted input share these rules.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum, auto
from typing import Any, NamedTuple

from harness.cluster.log_lines import Message, Severity, Subject, shorten

RECENT_SECONDS = 300.0
"""The age up to which a message counts as recent."""
FAILING_POD_SECONDS = 3 * RECENT_SECONDS
"""The age up to which a server log may explain why its pod is not Ready. It exceeds the longest restart backoff."""

START_SECONDS = 120.0
"""The time that a running container may take to become Ready before its output counts as the cause of a failure."""
PROBE_SECONDS = 60.0
"""The time from a fault until failed readiness probes mark the pod as not Ready."""
MIN_LOOP_RESTARTS = 3
"""The number of restarts after which a pod is not expected to start at its next attempt."""

CERTIFICATE_FILES = ("/var/run/tls/cert", "/var/run/tls/cacert")
"""The certificates of the server and of its CA in an ovn-central container. The private key is a separate file."""

_NORMAL_WAITING_REASONS = ("", "ContainerCreating", "PodInitializing", "CrashLoopBackOff")
"""The waiting reasons that do not indicate a cause. The last termination explains a CrashLoopBackOff."""
_GENERIC_TERMINATION_REASONS = ("", "Completed", "Error", "Unknown")
"""The termination reasons that say no more than the exit code."""
_RESTART_EXIT_CODES = ("", "0", "1", "137", "143", "255")
"""The exit codes of ordinary restarts: the start script tries again, the kubelet stops it, or the node reboots."""

MAX_LINE_LENGTH = 400
"""The maximum number of characters of a log line that are inspected and kept."""


class Evidence(NamedTuple):
    """An abnormal message, with its origin.

    Attributes:
        pod: The ovn-central pod that the message is about, or "" if unknown.
        place: The location of the message in the input, or the name of its log.
        age: The age of the message in seconds, or None if unknown.
    """

    message: Message
    pod: str
    place: str
    age: float | None = None

    @property
    def is_recent(self) -> bool:
        return self.age is not None and self.age <= RECENT_SECONDS


class Certificate(NamedTuple):
    """The expiry date of a TLS certificate, as openssl printed it at ``place``, and the seconds until that date."""

    place: str
    not_after: str
    seconds_left: float


class ChainCheck(NamedTuple):
    """The result of ``openssl verify`` for the certificate of one pod, with its whole CA bundle.

    Attributes:
        pod: The name of the pod, or "" if unknown.
        place: The location of the result in the input, or the pod's node.
        error: The reason why the chain is invalid, or "" if it is valid.
        is_future: Whether the chain was verified for a later time instead of the present.
        bundle: The SHA-256 digest of the CA bundle, or "" if unknown.
    """

    pod: str
    place: str
    error: str
    is_future: bool = False
    bundle: str = ""


def is_old(age: float | None, ready_for: float | None = None, limit: float = RECENT_SECONDS) -> bool:
    """Return whether a log line is known to be old.

    ``ready_for`` is the number of seconds since its pod became Ready, if known. A line from before that time is old,
    because the pod has passed its health check since.
    """
    return age is not None and (age > limit or (ready_for is not None and age > ready_for))


def is_before_failure(age: float | None, unready_for: float | None) -> bool:
    """Return whether a line in the server log of a pod that is not Ready is too old to explain that state."""
    limit = FAILING_POD_SECONDS if unready_for is None else min(unready_for + PROBE_SECONDS, FAILING_POD_SECONDS)
    return is_old(age, limit=limit)


def is_unrelated_to_start(message: Message, unready_for: float | None, restarts: int, *, is_running: bool) -> bool:
    """Return whether a line of a container's output cannot explain why its pod is not Ready.

    The output has no times, and includes that of the previous container, which may have been Ready for weeks.
    """
    if not is_running or (message.finding_id and message.severity >= Severity.WARNING):
        return False
    if unready_for is not None and unready_for < START_SECONDS and restarts < MIN_LOOP_RESTARTS:
        return True
    return message.subject is Subject.LEADER_CHECKER and restarts < MIN_LOOP_RESTARTS


def drop_repetitions(evidence: Iterable[Evidence]) -> tuple[Evidence, ...]:
    """Return the abnormal items of ``evidence``. Of a message that a pod repeats, keep the most recent occurrence."""
    latest: dict[tuple[object, ...], Evidence] = {}
    for item in evidence:
        message = item.message
        key = item.pod, message.severity, message.peer, message.pause_ms, re.sub(r"\d+", "", message.text)
        is_superseded = key in latest and latest[key].is_recent and not item.is_recent
        if item.message.severity > Severity.NORMAL and not is_superseded:
            latest.pop(key, None)
            latest[key] = item
    return tuple(latest.values())


def parse_certificate(output: str, place: str, now: float) -> Certificate | None:
    """Parse the expiry date in the output of ``openssl x509``. ``now`` is the Unix time. Return None if it has none."""
    match = re.search(r"(?:notAfter=|Not After ?: )(\w{3} +\d+ [\d:]{8} \d{4}) GMT", output)
    if match is None:
        return None
    try:
        end = datetime.strptime(match[1], "%b %d %H:%M:%S %Y").replace(tzinfo=UTC)
    except ValueError:
        return None
    return Certificate(place, f"{end:%Y-%m-%d %H:%M} UTC", end.timestamp() - now)


def describe_termination(
    reason: str, exit_code: str, detail: str = "", at: float | None = None, *, is_init: bool = False
) -> Message:
    """Return the message for a container that has terminated. ``exit_code`` is "" if it is unknown."""
    if is_init and exit_code == "0":  # Unlike the main container, an init container is meant to finish.
        severity = Severity.NORMAL
    elif reason not in _GENERIC_TERMINATION_REASONS:
        severity = Severity.ERROR
    elif detail or exit_code not in _RESTART_EXIT_CODES:
        severity = Severity.WARNING
    else:
        severity = Severity.TRANSIENT
    parts = (reason, f"exit code {exit_code}" if exit_code else "", detail)
    return Message(shorten(f"container terminated: {', '.join(filter(None, parts))}"), severity, at)


def describe_waiting(reason: str, detail: str = "") -> Message:
    """Return the message for a container that has not started."""
    severity = Severity.NORMAL if reason in _NORMAL_WAITING_REASONS else Severity.ERROR
    return Message(shorten(f"container waiting: {', '.join(filter(None, (reason, detail)))}"), severity)


def find_pod_messages(status: Mapping[str, Any], origin: float) -> tuple[Message, ...]:
    """Return the abnormal messages in a pod's ``status``. Times are relative to the Unix time ``origin``."""
    return tuple(message for message in _read_status(status, origin) if message.severity > Severity.NORMAL)


def _read_status(status: Mapping[str, Any], origin: float) -> Iterator[Message]:
    if status.get("message"):
        yield Message(shorten(f"{status.get('reason') or 'pod status'}: {status['message']}"), Severity.ERROR)
    for condition in status.get("conditions") or ():
        if condition.get("type") == "PodScheduled" and condition.get("message"):
            yield Message(shorten(f"not scheduled: {condition['message']}"), Severity.ERROR)
    for container in status.get("initContainerStatuses") or ():
        yield from _read_container(container, origin, is_init=True)
    for container in status.get("containerStatuses") or ():
        yield from _read_container(container, origin, is_init=False)


def _read_container(container: Mapping[str, Any], origin: float, *, is_init: bool) -> Iterator[Message]:
    for state in (container.get("lastState") or {}, container.get("state") or {}):
        if waiting := state.get("waiting"):
            yield describe_waiting(str(waiting.get("reason") or ""), str(waiting.get("message") or ""))
        if ended := state.get("terminated"):
            reason, code = str(ended.get("reason") or ""), str(ended.get("exitCode", ""))
            finished = ended.get("finishedAt")
            at = datetime.fromisoformat(str(finished)).timestamp() - origin if finished else None
            yield describe_termination(reason, code, str(ended.get("message") or ""), at, is_init=is_init)


class FailureCause(Enum):
    """A reason why ovn-central fails to start. If there are several, they must be fixed in the order listed here."""

    DISK_FULL = auto()
    TLS_MISSING = auto()
    ADDRESS_NOT_LISTED = auto()
    MIXED_STORAGE = auto()
    DAMAGED_FILE = auto()


@dataclass(frozen=True, slots=True)
class StartFailure:
    """A log line that shows a cause. ``database`` is ``nb`` or ``sb``, or "" if the line names neither."""

    cause: FailureCause
    database: str
    line: str


@dataclass(frozen=True, slots=True)
class PodLog:
    """The failures in a log of the ovn-central container on ``node``, which is "" if the input does not name it."""

    node: str
    failures: tuple[StartFailure, ...]


# collect.sh redacts logs but keeps these phrases. If you change them, update its list too.
_PHRASES = {
    FailureCause.DISK_FULL: re.compile(r"No space left on device|Disk quota exceeded"),
    FailureCause.TLS_MISSING: re.compile(
        r"failed to load client certificates|must be configured to use SSL|SSL_use_\w+_file: .*No such file"
    ),
    FailureCause.ADDRESS_NOT_LISTED: re.compile(r"not in env NODE_IPS|existing Raft data requires its Raft addresses"),
    FailureCause.MIXED_STORAGE: re.compile(r"mixed storage models"),
    FailureCause.DAMAGED_FILE: re.compile(
        r"syntax error|is corrupted|database corruption|unexpected file format|cannot identify file type|End of file|"
        r"Parsing raft header failed|failed to get sid|failed to get live cluster ID for |"
        r"cannot read database identity from|cannot determine the storage model|refusing to replace the database|"
        r"no consistent live |from missing raft header or peer addresses|has an invalid cluster or server ID"
    ),
}
_DATABASE = re.compile(r"ovn(nb|sb)_db\.(?:db|hdr)|cluster ID for (?:ovn)?(nb|sb)|(?:cluster ID for|rebuild) OVN_(N|S)")


def find_start_failures(log: str) -> tuple[StartFailure, ...]:
    """Return the last line in ``log`` for each cause and database."""
    failures: dict[tuple[FailureCause, str], StartFailure] = {}
    for line in (line.strip()[:MAX_LINE_LENGTH] for line in log.splitlines()):
        cause = next((cause for cause, phrases in _PHRASES.items() if phrases.search(line)), None)
        if cause is None:
            continue
        match = _DATABASE.search(line)
        database = "" if match is None else match[1] or match[2] or f"{match[3].lower()}b"
        # Errors about connections and requests also contain "syntax error" and "End of file". Such a line shows a
        # damaged file only if it names a database.
        if database or cause is not FailureCause.DAMAGED_FILE:
            failures[cause, database] = StartFailure(cause, database, line)
    return tuple(failures.values())


class SymptomKind(Enum):
    """The problem that a :class:`Symptom` indicates."""

    DAMAGED_FILE = auto()
    """ovsdb-tool rejected a database file, and the input does not show on which node."""
    UNVERIFIED_FILE = auto()
    """The check of a database file did not finish, for example because it reached the memory limit."""
    STALE_DATA = auto()
    """A client rejected a server because the server's log index is lower than one that the client has seen."""
    NORTHD_FAILURE = auto()
    """ovn-northd crashed or is not running."""
    NO_LEADER_LABEL = auto()
    """``kubectl ko`` found no pod with the leader label, and no later status shows a leader."""
    SECOND_NETWORK = auto()
    """The servers use addresses other than those of their pods."""
    EMPTY_NB = auto()
    """nb has no ports, although nodes or pods have allocated interfaces."""
    UNREAD_PORTS = auto()
    """The query for the ports in nb failed."""
    DAMAGED_STORAGE = auto()
    """A server reported a storage error, and the input does not show which server."""


class Symptom(NamedTuple):
    """One reported problem.

    ``place`` is the location of ``line`` in the input, or the pod that printed it. ``node`` and ``database`` are "" if
    they are unknown. ``is_northd`` is true if the line comes from the log of ovn-northd.
    """

    kind: SymptomKind
    place: str
    line: str
    node: str = ""
    database: str = ""
    is_northd: bool = False
