"""Recognize two copies that have the same cluster ID, but whose logs may differ at the same index.

The bootstrap snapshot lists only the first server. If that server loses its log and receives the snapshot again, it can
elect itself. Its log then grows without the earlier entries, so comparing terms and indexes would prefer it.
"""

from __future__ import annotations

from collections.abc import Sequence

from harness.cluster.view import ClusterView, DatabaseCopy


def may_have_diverged(view: ClusterView, copy: DatabaseCopy, server_ids: Sequence[str]) -> bool:
    """Check whether a log of the same cluster, whose configuration is ``server_ids``, may lack the entries of ``copy``.

    A removal can also leave a single member. In that case, the removed server has recorded that it left the cluster, or
    its address is no longer in NODE_IPS.
    """
    hosts = dict(copy.members)
    if len(server_ids) != 1 or server_ids[0] == copy.server_id or server_ids[0] not in hosts:
        return False
    return not copy.has_left and hosts.get(copy.server_id) in view.node_ips


def may_lack_entries(view: ClusterView, candidate: DatabaseCopy, copy: DatabaseCopy) -> bool:
    """Check whether ``candidate`` may be the log of a first server that has elected itself, and lacks ``copy``."""
    server_ids = [server_id for server_id, _ in candidate.members]
    return candidate.cluster_id == copy.cluster_id and may_have_diverged(view, copy, server_ids)
