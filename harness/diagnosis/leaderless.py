"""Why no leader of a database is known. Several conditions use this, one for each answer."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum

from harness.cluster import CENTRAL, ClusterView, Database, Fact
from harness.diagnosis.servers import Server, configured, needed, pods_are_listed


class Reason(Enum):
    """NOT_ASKED: servers that were not asked may lead. ELECTION: enough servers run. AWAY: too few, and some may come
    back. LOST: too few, for good."""

    NOT_ASKED = "not asked"
    ELECTION = "election"
    AWAY = "away"
    LOST = "lost"


@dataclass(frozen=True, slots=True)
class Leaderless:
    """``servers``: the servers to ask, or the missing ones, depending on the reason."""

    reason: Reason
    servers: tuple[Server, ...]
    leader: Server | None = None
    """The server that a follower names as its leader."""


def why(view: ClusterView, database: Database) -> Leaderless | None:
    """The reason, or None if the leader was asked, or if no server answers. If all that were asked are still joining,
    the others may know."""
    pair = view.leader(database)
    servers = configured(view, database)
    if pair is not None:
        if not view.leader_is_derived(database):
            return None
        leader = next(server for server in servers if server.entry.is_self)
        return Leaderless(Reason.NOT_ASKED, (leader,), leader)
    if not servers:
        joining = {node for node, _ in view.statuses(database)}
        pods = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.node]
        others = not pods or any(view.report(database, str(pod.node)) is None for pod in pods)
        return Leaderless(Reason.NOT_ASKED, ()) if joining and others else None
    up = sum(server.takes_part for server in servers)
    if up >= needed(servers):
        return Leaderless(Reason.ELECTION, ())
    missing = tuple(server for server in servers if not server.takes_part)
    doubtful = tuple(server for server in missing if not server.is_down(view) or _may_run(view, server))
    if up + len(doubtful) >= needed(servers):
        there = (server for server in doubtful if server.node is not None or not view.knows(Fact.NODES))
        asked = tuple(server for server in there if server.report is None)
        return Leaderless(Reason.NOT_ASKED, asked) if asked else Leaderless(Reason.ELECTION, ())
    lost = sum(server.is_lost(view) for server in missing)
    silent = tuple(server for server in missing if not server.connected)
    return Leaderless(Reason.LOST if len(servers) - lost < needed(servers) else Reason.AWAY, silent)


def is_untold(view: ClusterView, database: Database) -> bool:
    """Whether a text tells of the other database or of the pods alone. Where there are no pods, nobody can be asked."""
    told = bool(view.reports) or (bool(view.unknown) and pods_are_listed(view))
    return told and not any(report.database is database for report in view.reports)


def _may_run(view: ClusterView, server: Server) -> bool:
    """Whether a server may be well though the servers that were asked hear nothing from it: they may be cut off
    themselves. Nobody asked it, and its pod is Ready, or not known. On a node that is not Ready, nobody can be
    asked."""
    if server.report is not None or server.is_lost(view) or (server.node is not None and not server.node.ready):
        return False
    return not pods_are_listed(view) or (server.pod is not None and server.pod.ready)
