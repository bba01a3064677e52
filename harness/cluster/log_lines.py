"""Parse the lines that ovn-central and its servers log, and rate their severity.

A line is rated by the module that wrote it, so a fault does not need its own pattern to be reported. :data:`MEANINGS`
only adds an explanation to well-known lines.

OVS logs a failing disk and a client's disconnect at the same level. A line about the server's own storage or Raft is
therefore a fault even as a warning, and a line about a connection is not. The level decides only for unknown modules.
"""

import re
from collections.abc import Sequence
from datetime import datetime
from enum import Enum, IntEnum, auto
from itertools import pairwise
from typing import NamedTuple

MAX_LINE_LENGTH = 2000
"""The maximum number of characters of a line that are inspected."""
MAX_QUOTE_LENGTH = 400
"""The maximum number of characters of a line that are shown."""

CERTIFICATE_EXPIRED = "certificate-expired"
SECOND_LEADER = "the leader checker saw two leaders, because leadership moved during its poll or a database was split"
"""The meaning of the leader checker's last line. Only the servers' statuses can tell the two causes apart."""


class Severity(IntEnum):
    """The degree to which a message indicates a fault."""

    NORMAL = 0
    """A normal start or normal operation produces the message."""
    TRANSIENT = 1
    """Clients, elections, restarts and membership changes produce the message. Raft shows whether it matters."""
    WARNING = 2
    """The message is abnormal, but does not show that a database server has a fault."""
    ERROR = 3
    """The message shows a fault of a database server, or an unknown module reports it as an error."""


LEVEL = re.compile(
    r"\|\d+\|(?P<module>[^|\s(]+)[^|\s]*\|(?P<ovs>EMER|ERR|WARN|INFO|DBG)\|"
    r"|^(?P<klog>[IWEF])\d{4} [\d:.]+ +\d+ \S+\.go:\d+\]"
)
"""The level of a line in the log format of OVS, or in that of Kube-OVN's Go programs."""

_STORAGE_MODULES = re.compile(r"ovsdb_(?:log|file|error)|storage|lockfile")
_SERVER_MODULES = re.compile(r"raft\w*|daemon\w*|fatal_signal")
_CONNECTION_MODULES = re.compile(
    r"(?:ovsdb_)?jsonrpc\w*|reconnect|stream\w*|socket_util\w*|unixctl|dns_resolve|"
    r"timeval|coverage|memory|poll_loop|ovs_rcu|cooperative_multitasking"
)
"""The modules that report on connections, or on the time that the server took to serve them."""
_NORTHD_MODULES = re.compile(r"(?:ovn_)?northd|en_\w+|inc_proc_\w+|ipam|lb")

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
    | Preserving\ existing\ Raft\ data;.*  # NODE_IPS has one address, and the node keeps its Raft cluster.
    | \S+:\ validated\ Raft\ prefix\ through\ byte\ .*  # The file ends in zeros, which the server removes.
    | rebuilding\ OVN_\w+\ from\ raft\ header\ .*  # The next line reports the result.
    | (?:local\ address|remote\ addresses):.*
    | (?:setting\ )?ovn\ \w+\ (?:global\ )?option\ version_compatibility\ .*
    | \[\{"uuid":.* | [\[\]{},]+ | "\w+":\ .*  # The result of ovsdb-tool transact, and the saved Raft header.
    | [\da-fA-F]*[.:][\da-fA-F.:]+  # start-db.sh prints the pod's address when it finds it in NODE_IPS.
    | \++\ .*  # A command that a shell traces.
    | output:  # The empty output of a command that the leader checker ran.
    | Defaulted\ container\ .* | Found\ \d+\ pods,\ using\ .* | ==>\ .*\ <== | -+ | \.{3}
    """,
    re.VERBOSE,
)
"""The lines without a level that start-db.sh, ovn-ctl, kubectl and tail print when nothing is wrong."""

# collect.sh keeps the phrases of the following patterns when it redacts a log. If you change them, update its list too.
_TRANSIENT = re.compile(
    r"Connection (refused|reset by peer|timed out)|Broken pipe|No route to host|Network is unreachable|i.o timeout|"
    r"connection (dropped|attempt failed|refused|close|abort)|database connection failed|failed to connect to|"
    r"no response to inactivity probe|unexpected eof while reading|system error [(]Success[)]|ERROR_ZERO_RETURN|"
    r"(send|receive) error: Protocol|terminating with signal (2|14|15) [(]|failed to query leader info|"
    r"ignoring (pre-)?vote|completed but not ready to send|not (cluster )?leader|lost leadership|"
    r"no available northd leader|already part of the cluster|cluster ID not yet known|has not joined the cluster|"
    r"from ephemeral to persistent|database needs upgrade|previous terminated container|"
    r"stuck in joining state|failed to stop northd during cleanup"
)
"""Phrases that show a closed connection, an election, a stopping process, or a server that is starting or joining."""
_RATE_LIMIT = re.compile(r"Dropped [0-9]+ log messages")
_STALE_DESCRIPTOR = re.compile(r"fsync failed \((?:Bad file descriptor|Invalid argument)\)")
"""A harmless race in a compaction, which closes the old file before it stops the thread that syncs it.

See ``ovsdb_log_replace_commit`` in ovsdb/log.c. A failing disk causes other errors.
"""
_EXHAUSTED = re.compile(r"Too many open files|Cannot allocate memory")
CERTIFICATE_ERROR = re.compile(
    r"certificate verify failed|alert (?:unknown ca|(?:bad|unsupported) certificate|certificate \w+|decrypt error)"
)
"""OpenSSL's reasons for a rejected certificate. An alert comes from the peer, and rejects this server's certificate."""
_PEER_TLS_ERROR = re.compile(r"\|(?:SSL_(?:accept|read|write|shutdown)|ssl:\S+):")
"""The stream_ssl messages about an accepted or established connection. Other errors concern the server's own setup.

``SSL_connect`` is always about a member, because a server opens no other connections.
"""

_FAILURE = re.compile(
    r"\b(?:error|fail(?:ed|ure)|fatal|panic|denied|cannot|killed|aborted|core dumped|segmentation fault)\b",
    re.IGNORECASE,
)
"""Words with which a line that has no level reports an error."""


def is_northd_line(level: re.Match[str] | None) -> bool:
    """Return whether only ovn-northd has the module in ``level``, which is a match of :data:`LEVEL`."""
    return level is not None and _NORTHD_MODULES.fullmatch(level["module"] or "") is not None


def rate_line(text: str, *, is_northd: bool = False) -> Severity:
    """Return the severity of a log line, without regard to the state of the cluster."""
    level = LEVEL.search(text)
    if level is None:
        return _rate_plain_text(text)
    name = level["ovs"] or level["klog"]
    if name in ("DBG", "INFO", "I"):
        return Severity.NORMAL
    if is_northd:  # It reports invalid rows that clients have written, and a membership change does not depend on it.
        return Severity.TRANSIENT if name == "WARN" or _is_routine(text) else Severity.WARNING
    if name in ("EMER", "F"):
        return Severity.ERROR
    if level["klog"]:  # The leader checker reports on the API server and on other members, and tries again.
        return Severity.TRANSIENT if _is_routine(text) else Severity.WARNING
    return _rate_server_line(text, level["module"], is_error=name == "ERR")


def _rate_server_line(text: str, module: str, *, is_error: bool) -> Severity:
    if _STORAGE_MODULES.fullmatch(module):  # A network volume fails with the same errors as a connection.
        return Severity.TRANSIENT if _STALE_DESCRIPTOR.search(text) or _RATE_LIMIT.search(text) else Severity.ERROR
    if _EXHAUSTED.search(text) or CERTIFICATE_ERROR.search(text):
        return Severity.ERROR
    if _is_routine(text):
        return Severity.TRANSIENT
    is_own_tls_error = module == "stream_ssl" and is_error and not _PEER_TLS_ERROR.search(text)
    if _SERVER_MODULES.fullmatch(module) or is_own_tls_error or "|SSL_connect: " in text:
        return Severity.ERROR
    if _CONNECTION_MODULES.fullmatch(module):
        return Severity.WARNING if is_error else Severity.TRANSIENT
    return Severity.ERROR if is_error else Severity.WARNING


def _rate_plain_text(text: str) -> Severity:
    if not text or _NORMAL_START.fullmatch(text):
        return Severity.NORMAL
    if _is_routine(text):
        return Severity.TRANSIENT
    return Severity.ERROR if _FAILURE.search(text) else Severity.WARNING


def _is_routine(text: str) -> bool:
    return _TRANSIENT.search(text) is not None or _RATE_LIMIT.search(text) is not None


class Subject(Enum):
    """The component that a message is about."""

    SERVER = auto()
    """A database server, its container or its pod."""
    INCOMING_HANDSHAKE = auto()
    """A rejected certificate in a connection from a peer, which may be a member or a client."""
    LEADER_CHECKER = auto()
    """The leader checker, which runs only after the servers have started."""
    OVNSWAP = auto()
    """A query by ovnswap that has failed."""


class Message(NamedTuple):
    """A log line, or a reason that Kubernetes gives for the state of a pod.

    ``at`` is its time in seconds, or None if unknown. If the message is well known, ``meaning`` explains it and
    ``finding_id`` is the ID for ``ovnswap explain``. ``peer`` is the other host of a failed TLS handshake, or "" if
    unknown. ``pause_ms`` is the time for which a database server reports that it was blocked.
    """

    text: str
    severity: Severity
    at: float | None = None
    meaning: str = ""
    finding_id: str = ""
    subject: Subject = Subject.SERVER
    peer: str = ""
    pause_ms: int = 0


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
    (
        (
            "cannot read database identity from",
            "cannot determine the storage model",
            "refusing to replace the database",
        ),
        "a database file is unreadable, and the start script never replaces such a file",
        "damaged-file",
    ),
    (
        ("no consistent live ", " peers are reachable"),
        "a database file is damaged, and too few other servers are running for the start script to rebuild it",
        "damaged-file",
    ),
    (
        (
            "from missing raft header or peer addresses",
            "has an invalid cluster or server ID",
            "failed to create a clean",
            "created no database file for",
            "failed to preserve original database",
            "failed to install rebuilt database",
        ),
        "a database file is damaged, and the start script failed to rebuild it",
        "damaged-file",
    ),
    (
        ("does not match live cluster ID",),
        "the saved Raft header of a missing or damaged file belongs to another cluster",
        "file-check-failed",
    ),
    (
        ("waiting for Raft synchronization",),
        "the start script has replaced a damaged file, and the server copies the data from the leader",
        "file-check-failed",
    ),
    (
        ("Raft log validation failed", "Raft validation failed"),
        "the health check rejected a database file that is damaged, missing or still joining",
        "file-check-failed",
    ),
    (
        ("mixed storage models",),
        "an ovn-central pod cannot start, because its node has both standalone and Raft files",
        "standalone-database",
    ),
    (
        ("NODE_IPS contains an empty address",),
        "an ovn-central pod cannot start, because NODE_IPS has an empty entry",
        "invalid-node-ips",
    ),
    (("No space left on device",), "a disk was full", "disk-full"),
    (
        ("server left the cluster", "server has left the cluster", "not found in server list"),
        "a kicked server tried to start with its old files",
        "kicked-server",
    ),
    (
        ("not in env NODE_IPS", "existing Raft data requires its Raft addresses"),
        "an ovn-central pod cannot start, because its node's address is not in NODE_IPS",
        "not-in-node-ips",
    ),
    (
        ("removing db file ", "cluster may have incomplete membership"),
        "a leader deleted its database, because there were fewer members than NODE_IPS lists",
        "VERSION",
    ),
    (("failed: wrong cluster ",), "servers with different cluster IDs tried to connect", "second-cluster"),
    (("found another ovn-nb leader at ", "found another ovn-sb leader at "), SECOND_LEADER, "second-cluster"),
    (
        ("conflicting live cluster IDs ",),
        "a database was split into two clusters, each with its own leader",
        "second-cluster",
    ),
    (("certificate expired",), "a TLS certificate has expired, so new connections fail", CERTIFICATE_EXPIRED),
    (("certificate verify failed",), "a server rejected the certificate of a peer", "tls-rotation"),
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
    (("failed to kick stale duplicate",), "the leader checker failed to kick a node's old server ID", "GHOST"),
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
    **dict.fromkeys(("GHOST", "kicked-server", "file-check-failed"), Severity.WARNING),
}
"""The severity of the well-known lines that are not errors, by finding ID."""

_TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)"
_RUNTIME_PREFIX = re.compile(rf"({_TIME})(?: std(?:out|err) [FP])?(?: |$)")
"""The prefix that ``kubectl logs --timestamps`` or the container runtime's log file adds to a line."""
_OVS_TIME = re.compile(rf"({_TIME})\|")
_PAUSE = re.compile(r"Unreasonably long (\d{1,12})ms poll interval")
_FAILED_CONNECTION = re.compile(r"\|(?:jsonrpc|reconnect)\|WARN\|ssl:\[?([\da-fA-F.:]+?)\]?:\d+: ")
_MAX_PEER_DELAY = 1.0
"""The seconds within which a server logs the peer's address after a failed handshake."""


def has_log_level(line: str) -> bool:
    """Return whether ``line`` has the log format of OVS or of Kube-OVN's Go programs."""
    return LEVEL.search(_RUNTIME_PREFIX.sub("", line[:MAX_LINE_LENGTH].strip(), count=1)) is not None


def parse_log_line(line: str, *, is_northd: bool = False) -> Message:
    """Return the severity, the Unix time and any known meaning of a log line.

    The time of a Go program's line is only known from a prefix, because its own timestamp has no year or time zone.
    ``is_northd`` means that the line is from the log of ovn-northd.
    """
    text, timestamp = line[:MAX_LINE_LENGTH].strip(), ""
    if (prefix := _RUNTIME_PREFIX.match(text)) is not None:
        text, timestamp = text[prefix.end() :].strip(), prefix[1]
    if (own := _OVS_TIME.search(text)) is not None:
        timestamp = timestamp or own[1]
    level = LEVEL.search(text)
    is_northd = is_northd or is_northd_line(level)
    message = Message(shorten(text), rate_line(text, is_northd=is_northd), _parse_time(timestamp))
    if level is not None and level["klog"] in ("W", "E"):
        message = message._replace(subject=Subject.LEADER_CHECKER)
    elif not is_northd and "|SSL_accept: " in text and CERTIFICATE_ERROR.search(text):
        message = message._replace(subject=Subject.INCOMING_HANDSHAKE)
    elif not is_northd and (pause := _PAUSE.search(text)) is not None:
        message = message._replace(pause_ms=int(pause[1]))
    for phrases, meaning, finding_id in MEANINGS:
        if any(phrase in text for phrase in phrases):
            # The leader checker warns about a second leader while it waits to see whether that one stays.
            is_limited = is_northd or (level is not None and level["klog"] == "W")
            severity = _MAX_SEVERITY.get(finding_id, Severity.WARNING if is_limited else Severity.ERROR)
            return message._replace(severity=severity, meaning=meaning, finding_id=finding_id)
    if message.severity is Severity.ERROR and CERTIFICATE_ERROR.search(text):
        return message._replace(meaning="a peer rejected this server's certificate", finding_id="tls-rotation")
    return message


def add_handshake_peers(messages: Sequence[Message]) -> list[Message]:
    """Return the consecutive lines of one log with the peer of each failed handshake, which the next line names."""
    named = list(messages)
    for index, (message, following) in enumerate(pairwise(messages)):
        connection = _FAILED_CONNECTION.search(following.text) if "|stream_ssl|" in message.text else None
        delay = following.at - message.at if message.at is not None and following.at is not None else 0.0
        if connection is not None and 0 <= delay <= _MAX_PEER_DELAY:
            named[index] = message._replace(peer=connection[1])
    return named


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
    level = LEVEL.search(text)
    return text if level is None else text[level.end() :]
