"""The identity of the Raft cluster that a step has bootstrapped."""

from __future__ import annotations

from dataclasses import dataclass

from harness.cluster import ClusterView, Database
from harness.errors import StepFailed
from harness.executor import Executor


@dataclass(frozen=True, slots=True)
class InstalledCluster:
    """The tag of a step's reply, which states that the cluster ``cluster_id`` has the new data of ``database``."""

    database: Database
    cluster_id: str

    def describe_mismatch(self, view: ClusterView) -> str:
        """Return a message if the leader belongs to another cluster, or else ""."""
        leader = view.leader(self.database)
        if leader is None or leader[1].cluster_id in (None, self.cluster_id):
            return ""
        served = leader[1].cluster_id or ""
        return f"{leader[0]} serves {self.database} cluster {served[:4]}, but the run installed {self.cluster_id[:4]}"


def read_installed_cluster(executor: Executor, database: Database, node: str) -> InstalledCluster:
    """Read the cluster ID of the file that was just created on ``node``. Raise :class:`StepFailed` on a failure."""
    files = executor.files(f"{node}/{database.file}")
    for copy in files.copies:
        if copy.name == database.file:
            return InstalledCluster(database, copy.cluster_id)
    cause = "; ".join(map(str, files.problems)) or "the node does not respond, or a server has started"
    raise StepFailed(f"failed to read the new {database.file} on {node}", why=cause, todo="ovnswap resume")
