"""Decide which abnormal messages describe the present state of a cluster. Live and pasted input share these rules."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import NamedTuple

from harness.cluster.logs.lines import Message, Subject
from harness.cluster.logs.severity import Severity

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
