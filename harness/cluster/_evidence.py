"""Decide which abnormal messages describe the present state of a cluster. Live and pasted input share these rules."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import NamedTuple

from harness.cluster._log_lines import Message, Severity

RECENT_SECONDS = 300.0
"""The age up to which a message counts as recent."""
FAILING_POD_SECONDS = 3 * RECENT_SECONDS
"""The age up to which a server log may explain why its pod is not Ready. It exceeds the longest restart backoff."""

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


def drop_repetitions(evidence: Iterable[Evidence]) -> tuple[Evidence, ...]:
    """Return the abnormal items of ``evidence``. Of a message that a pod repeats, keep the most recent occurrence."""
    latest: dict[tuple[str, Severity, str], Evidence] = {}
    for item in evidence:
        key = item.pod, item.message.severity, re.sub(r"\d+", "", item.message.text)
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
