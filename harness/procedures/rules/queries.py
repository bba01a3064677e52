"""Questions about a cluster view that several rules and steps ask."""

from collections.abc import Mapping

from harness.cluster import (
    DATABASES,
    ClusterView,
    Database,
    ServerEntry,
    health,
)
from harness.cluster.addresses import host_of
from harness.cluster.view import MemberStatus


def is_node_ready(view: ClusterView, name: str) -> bool:
    """Return whether the node exists and is Ready."""
    return any(node.name == name and node.ready for node in view.nodes)


def find_possible_memberships(view: ClusterView, host: str) -> list[str]:
    """Return the databases that may have ``host`` as a member, because the leader lists it or there is no leader."""
    return [str(db) for db in DATABASES if (leader := view.leader(db)) is None or leader[1].entry_at(host)]


def is_running_member(view: ClusterView, address: str) -> bool:
    """Return whether both databases have a live member at ``address``. This is never true between its two kicks."""
    return all(address in health.live_hosts(view, database) for database in DATABASES)


def find_healthy_server(view: ClusterView, database: Database, host: str) -> MemberStatus | None:
    """Return the status of the server at ``host`` if it needs no repair, or else None.

    A server needs no repair if its storage is healthy, and it is either a member of the authoritative cluster that
    knows its leader or is being added to that cluster.
    """
    if (leader := view.leader(database)) is None:
        return None
    status = next((candidate for _, candidate in view.statuses(database) if host_of(candidate.address) == host), None)
    if status is None or health.is_foreign(view, database, status) or status.storage not in (None, "ok"):
        return None
    if status.is_leader and any(status == rival for _, rival in health.rival_leaders(view, database)):
        return None
    adding = {joining.sid4 for joining in leader[1].adding} | {entry.sid4 for entry in leader[1].servers if entry.phase}
    if status.server_id[:4] in adding:
        return status
    is_configured = any(entry.sid4 == status.server_id[:4] for entry in leader[1].entry_at(host))
    return status if is_configured and status.is_member and status.has_leader else None


def find_stale_entries(view: ClusterView, database: Database, host: str) -> tuple[ServerEntry, ...]:
    """Return the configured servers at ``host``, except for the healthy server that runs there."""
    leader, healthy = view.leader(database), find_healthy_server(view, database, host)
    entries = leader[1].entry_at(host) if leader is not None else ()
    return tuple(entry for entry in entries if healthy is None or entry.sid4 != healthy.server_id[:4])


def find_full_id(entry: ServerEntry, addresses: Mapping[str, str]) -> str | None:
    """Return the only server ID in ``addresses`` that matches ``entry``, or None.

    The host must match too, because another member's ID may start with the same four digits.
    """
    host = host_of(entry.address)
    matching = [sid for sid, address in addresses.items() if sid.startswith(entry.sid4) and host_of(address) == host]
    return matching[0] if len(matching) == 1 else None
