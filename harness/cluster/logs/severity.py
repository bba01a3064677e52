"""Rate a log line by the module that wrote it, which shows whom the line is about.

OVS logs a failing disk and a client's disconnect at the same level. A line about the server's own storage or Raft is
therefore a fault even as a warning, and a line about a connection is not. The level decides only for unknown modules.
"""

from __future__ import annotations

import re
from enum import IntEnum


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
    r"from ephemeral to persistent|database needs upgrade|previous terminated container"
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
