"""The nodes of a membership change, and their state before it."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import CENTRAL, DATABASES, ClusterView, Node, health, nb_leader
from harness.procedures.planning import lookup


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """A change that removes ``old``, adds ``new``, or both. ``after`` is the final value of NODE_IPS."""

    old: Node | None
    new: Node | None
    after: tuple[str, ...]

    @property
    def verb(self) -> str:
        if self.old is None:
            return "add"
        if self.new is None:
            return "remove"
        return "replace"

    def is_old_node_down(self, view: ClusterView) -> bool:
        return self.old is not None and not is_alive(view, self.old)

    def list_exempt_nodes(self, view: ClusterView) -> list[Node]:
        """Return the nodes that need not be healthy: an old node that is down, the new node and lost ones."""
        exempt = []
        if self.old is not None and not is_alive(view, self.old):
            exempt.append(self.old)
        if self.new is not None:
            exempt.append(self.new)
        return [*exempt, *(node for node in _find_lost_nodes(view) if node not in exempt)]

    def find_blocked_members(self, view: ClusterView) -> list[Node]:
        """Return the remaining members whose pod cannot start until the run has moved the leadership of nb."""
        nodes = map(view.node_at, nb_leader.blocked_hosts(view))
        return [node for node in nodes if node is not None and node != self.old]


def _find_lost_nodes(view: ClusterView) -> list[Node]:
    """Return the dead nodes that an earlier change has removed, and of which only a pod remains."""
    if not (members := health.all_member_hosts(view)):
        return []
    used = {*view.node_ips, *members, *(node.address for node in view.labelled())}
    with_pod = {pod.node for pod in view.pods_of(CENTRAL) if pod.phase == "Running"}
    return [node for node in view.nodes if node.name in with_pod and not node.ready and node.address not in used]


def is_alive(view: ClusterView, node: Node) -> bool:
    """Return whether ``node`` is Ready and a live member of both databases."""
    return node.ready and all(node.address in health.live_hosts(view, database) for database in DATABASES)


def find_spare_name(view: ClusterView) -> str:
    """Return the name of a Ready node that ovn-central does not use, or a placeholder."""
    used = {*lookup.read_node_ips(view), *health.all_member_hosts(view), *(node.address for node in view.labelled())}
    return next((node.name for node in view.nodes if node.ready and node.address not in used), "SPARE")
