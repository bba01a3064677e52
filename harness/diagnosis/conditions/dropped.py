"""dropped-database: a member's own server knows nothing of the cluster that lists it."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import DATABASES, ClusterView
from harness.cluster.preflight import Check
from harness.cluster.raft_status import has_no_cluster
from harness.diagnosis.base import Files, Seen, condition
from harness.diagnosis.servers import configured


@condition("dropped-database", explains=("ALIVE", "PODS"))
def dropped_database(view: ClusterView, files: Files) -> Iterator[Check]:
    """A finding for each such server, while another one leads its database."""
    for database in DATABASES:
        for server in configured(view, database) if view.leader(database) is not None else ():
            report = server.report
            if report is None or report.status is not None or not has_no_cluster(report.error):
                continue
            yield Seen(
                f"{server.name} is a member of {database}, and its server there knows of no cluster",
                "it was kicked, or has dropped its database: waiting does not bring it back",
                evidence=(f"{database} server on {server.name}: {report.error}",),
                hosts=(server.host,),
                databases=(database.value,),
            )
