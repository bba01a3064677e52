"""Checks that a status was copied completely: its parts refer to each other, so a lost or cut line is noticed.

The rules are those by which ovsdb-server prints it (ovsdb/raft.c, functions in brackets).
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from harness.cluster import MemberStatus

STATES = (
    *("cluster member", "joining cluster", "leaving cluster", "left cluster", "failed"),
    "disconnected from the cluster (election timeout)",
)
_NICKNAME = re.compile(r"[0-9a-f]{4}|self|unknown")


def what_is_lost(status: MemberStatus) -> str:
    """What the text of ``status`` lacks; "" if nothing."""
    return next(_losses(status), "")


def _losses(status: MemberStatus) -> Iterator[str]:
    if cut := next((state for state in STATES if state.startswith(status.status) and state != status.status), ""):
        yield f"Status: {status.status!r} is the beginning of {cut!r}"
    if not status.address.startswith("unix:"):
        for name, value in (("Leader", status.leader), ("Vote", status.vote)):
            if _NICKNAME.fullmatch(value) is None:
                yield f"{name}: {value!r} is no server's short name"
    if status.is_leader and status.leader != "self":
        yield f"Role: is leader, and Leader: {status.leader}"
    if missing := _unlisted(status):
        yield f"Servers: lacks {', '.join(missing)}"
    # Configured servers without a connection, not even a broken one: a server has one to each address
    # (raft_open_conn()). Servers through which it has joined may still be called 0000.
    out = [item.nickname for item in status.connections if item.outgoing]
    reached = {status.address, *(entry.address for entry in status.servers if entry.nickname in out)}
    addresses = {entry.nickname: entry.address for entry in status.servers if entry.address not in reached}
    if len(set(addresses.values())) > out.count("0000"):
        yield f"Connections: lacks {', '.join(addresses)}"
    if own := next((entry for entry in status.servers if entry.is_self and entry.address != status.address), None):
        yield f"Address: is {status.address}, and {own.address} below Servers:"
    # A leader that knows a server's log position also knows the time of its message (raft_handle_append_reply()).
    unheard = [
        one.nickname for one in status.servers if not one.is_self and one.match_index and one.last_msg_ms is None
    ]
    if status.is_leader and status.disconnections is not None and unheard:
        yield f"the line of {', '.join(unheard)} ends too early"
    if status.storage == "o":
        yield "status: is 'o'"


def _unlisted(status: MemberStatus) -> tuple[str, ...]:
    """Servers that are under ``Connections:`` but not under ``Servers:``, though they are configured; "self" if a
    leader lacks itself.

    A server only connects to configured ones, except while one joins or is removed; but any server may connect to it
    (raft_conn_should_stay_open()).
    """
    known = {entry.nickname for entry in status.servers}
    known |= {server.nickname for server in (*status.adding, *status.removing)}
    if not any(entry.is_self for entry in status.servers):
        return ("self",) if status.is_leader else ()
    named = (item.nickname for item in status.connections if item.outgoing and item.nickname != "0000")
    return tuple(dict.fromkeys(name for name in named if name not in known))
