"""The identity of the Raft cluster that a step has bootstrapped."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster.view import ClusterView, Database


@dataclass(frozen=True, slots=True)
class InstalledCluster:
    """A newly bootstrapped Raft cluster, which has the new data of ``database``."""

    database: Database
    cluster_id: str

    def describe_mismatch(self, view: ClusterView) -> str:
        """Return a message if the leader belongs to another cluster, or else ""."""
        leader = view.leader(self.database)
        if leader is None or leader[1].cluster_id in (None, self.cluster_id):
            return ""
        served = leader[1].cluster_id or ""
        return f"{leader[0]} serves {self.database} cluster {served[:4]}, but the run installed {self.cluster_id[:4]}"
