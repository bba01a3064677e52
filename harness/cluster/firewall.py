"""Describe the firewall rules that an ovn-central node needs.

All advice names all four ports. A firewall that blocks one of them usually blocks the others too, and a member whose
Raft ports alone are open looks healthy although clients cannot reach it.
"""

from __future__ import annotations

from harness.cluster import DATABASES
from harness.util.phrases import join_names

_CLIENT_PORTS = [str(database.client_port) for database in DATABASES]
_RAFT_PORTS = [str(database.raft_port) for database in DATABASES]

ALL_PORTS = f"TCP ports {', '.join(_CLIENT_PORTS)}, {join_names(_RAFT_PORTS)}"
"""The ports on which the members connect to each other."""


def describe_rules(node: str) -> str:
    """Return the connections that the firewall of ``node`` must allow. Only members need the Raft ports."""
    return (
        f"TCP ports {join_names(_CLIENT_PORTS)} between {node} and all cluster nodes, "
        f"and ports {join_names(_RAFT_PORTS)} between it and the other members"
    )
