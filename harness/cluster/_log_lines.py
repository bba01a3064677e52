"""Rate the lines that ovn-central and its servers log.

The patterns describe what a healthy pod prints. Every other line is abnormal by default, so a fault does not need its
own pattern to be reported. :data:`MEANINGS` only adds an explanation to well-known lines.
"""

from __future__ import annotations

import re
from datetime import datetime
from enum import IntEnum
from typing import NamedTuple

MAX_LINE_LENGTH = 2000
"""The maximum number of characters of a line that are inspected."""
MAX_QUOTE_LENGTH = 400
"""The maximum number of characters of a line that are shown."""

CERTIFICATE_EXPIRED = "certificate-expired"


class Severity(IntEnum):
    """The degree to which a message indicates a fault."""

    NORMAL = 0
    """A normal start or normal operation produces the message."""
    TRANSIENT = 1
    """Elections, restarts and membership changes produce the message. The Raft status shows whether it matters."""
    WARNING = 2
    """The message is abnormal, but does not state that something has failed."""
    ERROR = 3
    """The message is a known fault, or the program reports it as an error."""


class Message(NamedTuple):
    """A log line, or a reason that Kubernetes gives for the state of a pod.

    ``at`` is its time in seconds, or None if unknown. If the message is well known, ``meaning`` explains it and
    ``finding_id`` is the ID for ``ovnswap explain``.
    """

    text: str
    severity: Severity
    at: float | None = None
    meaning: str = ""
    finding_id: str = ""


MEANINGS = (
    (
        (
            "attempts to truncate log",
            "advances commit index to",
            "detected database corruption",
            "error reading record",
            "Parsing raft header failed",
            "is corrupted, ",
            "failed to get live cluster ID for ",
        ),
        "a database file is damaged",
        "damaged-file",
    ),
    (("No space left on device",), "a disk was full", "disk-full"),
    (
        ("server left the cluster", "server has left the cluster", "not found in server list"),
        "a kicked server tried to start with its old files",
        "kicked-server",
    ),
    (
        ("not in env NODE_IPS",),
        "an ovn-central pod cannot start, because its node's address is not in NODE_IPS",
        "not-in-node-ips",
    ),
    (
        ("removing db file ", "cluster may have incomplete membership"),
        "a leader deleted its database, because there were fewer members than NODE_IPS lists",
        "VERSION",
    ),
    (("failed: wrong cluster ",), "servers with different cluster IDs tried to connect", "second-cluster"),
    (
        ("found another ovn-nb leader at ", "found another ovn-sb leader at ", "conflicting live cluster IDs "),
        "a database was split into two clusters, each with its own leader",
        "second-cluster",
    ),
    (("certificate expired",), "a TLS certificate has expired, so new connections fail", CERTIFICATE_EXPIRED),
    (("certificate verify failed",), "servers rejected each other's certificates", "tls-rotation"),
    (
        ("failed to load client certificates", "must be configured to use SSL"),
        "a server cannot load its certificates, because the Secret kube-ovn-tls is missing or not mounted",
        "tls-missing",
    ),
    (
        ("misrouted message (addressed to ",),
        "a server has lost its files, and its peers still use its old server ID",
        "GHOST",
    ),
    (("ovsdb-client: failed to connect to ",), "a database server is down or unresponsive", "ALIVE"),
    (
        (
            "timeout expired, starting election",
            "disconnected from cluster; trying another server",
            "ignoring vote request received after only ",
        ),
        "a server lost contact with the leader",
        "LEADER",
    ),
    (
        ("Unreasonably long ",),
        "a process was blocked by a slow disk or a lack of CPU, which can cause elections if it is a database server",
        "LEADER",
    ),
    (("clustered database server has stale data",), "a client rejected a server's data as stale", "stale-client"),
)
"""Log phrases with their meaning and finding ID, with the most informative first."""
_MAX_SEVERITY = {
    **dict.fromkeys(("LEADER", "ALIVE", "stale-client"), Severity.TRANSIENT),
    # A server also logs these while a member is repaired or kicked.
    **dict.fromkeys(("GHOST", "kicked-server"), Severity.WARNING),
}
"""The severity of the well-known lines that are not errors, by finding ID."""

_TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)"
_RUNTIME_PREFIX = re.compile(rf"({_TIME})(?: std(?:out|err) [FP])?(?: |$)")
"""The prefix that ``kubectl logs --timestamps`` or the container runtime's log file adds to a line."""
_OVS_TIME = re.compile(rf"({_TIME})\|")
_LEVEL = re.compile(
    r"\|\d+\|[^|\s]+\|(?P<ovs>EMER|ERR|WARN|INFO|DBG)\||^(?P<klog>[IWEF])\d{4} [\d:.]+ +\d+ \S+\.go:\d+\]"
)
"""The level of a line in the log format of OVS, or in that of Kube-OVN's Go programs."""
_LEVEL_SEVERITY = {
    **dict.fromkeys(("DBG", "INFO", "I"), Severity.NORMAL),
    **dict.fromkeys(("WARN", "W"), Severity.WARNING),
    **dict.fromkeys(("ERR", "EMER", "E", "F"), Severity.ERROR),
}

_NORMAL_START = re.compile(
    r"""
    (?:\*\ )?(?:
        (?:ovn[\w-]+|OVN\ \w+\ DB)\ is\ (?:not\ |already\ )?running(?:\ with\ pid\ \d+)?
        | (?:Starting|Exiting|Killing)\ ov[\w-]+(?:\ \(\d+\))?
        | Waiting\ for\ OVN_\w+\ to\ come\ up
        | (?:Creating\ (?:empty|cluster)\ database|Backing\ up\ database\ to|Compacting\ database)\ ?\S*
        | Joining\ \S+\ to\ cluster
        | (?:Upgrading\ database|Converting\ database\ schema).*
    )\.?
    | [A-Z_]+\ is\ set\ to.*
    | (?:local\ address|remote\ addresses):.*
    | (?:setting\ )?ovn\ \w+\ (?:global\ )?option\ version_compatibility\ .*
    | \[\{"uuid":.* | [\[\]{},]+ | "\w+":\ .*  # The result of ovsdb-tool transact, and the saved Raft header.
    | [\da-fA-F]*[.:][\da-fA-F.:]+  # start-db.sh prints the pod's address when it finds it in NODE_IPS.
    | \++\ .*  # A command that a shell traces.
    | Defaulted\ container\ .* | Found\ \d+\ pods,\ using\ .* | ==>\ .*\ <== | -+ | \.{3}
    """,
    re.VERBOSE,
)
"""The lines without a level that start-db.sh, ovn-ctl, kubectl and tail print when nothing is wrong."""

# collect.sh keeps these phrases when it redacts a log. If you change them, update its list too.
_TRANSIENT = re.compile(
    r"Connection (refused|reset by peer|timed out)|Broken pipe|No route to host|Network is unreachable|i.o timeout|"
    r"connection (dropped|attempt failed|refused|close)|database connection failed|failed to connect to|"
    r"no response to inactivity probe|unexpected eof while reading|system error [(]Success[)]|ERROR_ZERO_RETURN|"
    r"(send|receive) error: Protocol|terminating with signal (2|14|15) [(]|Dropped [0-9]+ log messages|"
    r"ignoring (pre-)?vote|completed but not ready to send|not (cluster )?leader|lost leadership|"
    r"no available northd leader|already part of the cluster|cluster ID not yet known|has not joined the cluster|"
    r"from ephemeral to persistent|database needs upgrade|previous terminated container"
)
"""Phrases that show a closed connection, an election, a stopping process, or a server that is starting or joining."""
_STATISTICS = re.compile(r"\|(?:timeval|coverage|memory)\|WARN\|")
"""The warnings that follow a slow poll interval."""
_STALE_DESCRIPTOR = re.compile(r"\(log_fsync\d+\)\|WARN\|fsync failed \((?:Bad file descriptor|Invalid argument)\)")
"""A harmless race in a compaction, which closes the old file before it stops the thread that syncs it.

See ``ovsdb_log_replace_commit`` in ovsdb/log.c. A failing disk causes other errors.
"""
_FAILURE = re.compile(
    r"\b(?:error|fail(?:ed|ure)|fatal|panic|denied|cannot|killed|aborted|core dumped|segmentation fault)\b",
    re.IGNORECASE,
)
"""Words with which a line that has no level reports an error."""


def has_log_level(line: str) -> bool:
    """Return whether ``line`` has the log format of OVS or of Kube-OVN's Go programs."""
    return _LEVEL.search(_RUNTIME_PREFIX.sub("", line[:MAX_LINE_LENGTH].strip(), count=1)) is not None


def parse_log_line(line: str) -> Message:
    """Return the severity, the Unix time and any known meaning of a log line.

    The time of a Go program's line is only known from a prefix, because its own timestamp has no year or time zone.
    """
    text, timestamp = line[:MAX_LINE_LENGTH].strip(), ""
    if (prefix := _RUNTIME_PREFIX.match(text)) is not None:
        text, timestamp = text[prefix.end() :].strip(), prefix[1]
    if (own := _OVS_TIME.search(text)) is not None:
        timestamp = timestamp or own[1]
    at = _parse_time(timestamp)
    for phrases, meaning, finding_id in MEANINGS:
        if any(phrase in text for phrase in phrases):
            return Message(shorten(text), _MAX_SEVERITY.get(finding_id, Severity.ERROR), at, meaning, finding_id)
    return Message(shorten(text), _rate(text), at)


def _rate(text: str) -> Severity:
    if (level := _LEVEL.search(text)) is not None:
        severity = _LEVEL_SEVERITY[level["ovs"] or level["klog"]]
    elif not text or _NORMAL_START.fullmatch(text):
        severity = Severity.NORMAL
    else:
        severity = Severity.ERROR if _FAILURE.search(text) else Severity.WARNING
    is_fatal = level is not None and (level["ovs"] == "EMER" or level["klog"] == "F")
    if not is_fatal and any(pattern.search(text) for pattern in (_TRANSIENT, _STATISTICS, _STALE_DESCRIPTOR)):
        return min(severity, Severity.TRANSIENT)
    return severity


def _parse_time(timestamp: str) -> float | None:
    try:
        return datetime.fromisoformat(timestamp).timestamp()
    except ValueError:
        return None


def shorten(text: str) -> str:
    """Return ``text`` on one line. Cut a long text in the middle, because an error usually ends with its cause."""
    text, half = " ".join(text.split()), MAX_QUOTE_LENGTH // 2
    return text if len(text) <= MAX_QUOTE_LENGTH else f"{text[:half]} ... {text[-half:]}"


def without_header(text: str) -> str:
    """Return a log line without its timestamp and sequence number, so that lines of different pods can be compared."""
    level = _LEVEL.search(text)
    return text if level is None else text[level.end() :]
