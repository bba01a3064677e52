"""How ovn-central is installed, where that is not a cluster of servers on nodes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, Report
from harness.cluster.preflight import Check
from harness.cluster.raft_status import has_no_cluster
from harness.diagnosis import kubectl
from harness.diagnosis.base import Files, Seen, condition
from harness.diagnosis.servers import pods_are_listed
from harness.util.shell import word


@condition("unsupported-mode", explains=("DRIFT", "HALFWAY", "LEADER", "ALIVE", "no-leader", "no-answer", "label"))
def unsupported_mode(view: ClusterView, files: Files) -> Iterator[Check]:
    """At most one finding: what the object of ovn-central shows."""
    found = view.workload(CENTRAL)
    if found is not None and found.unsupported:
        seen, why, todo, *other = found.unsupported
        yield replace(Seen(seen, why, todo, evidence=(found.ref,), forbids_all=True), id="".join(other))


def has_no_raft(view: ClusterView) -> bool:
    """Whether it is installed with a single replica (``OVN_CENTRAL_MODE=single`` of the chart's values), whose pod is
    made anew and never beside the old one."""
    found = view.workload(CENTRAL)
    return found is not None and found.strategy == "Recreate"


@condition("standalone-database", explains=("LEADER", "ALIVE", "HALFWAY", "DRIFT", "PODS", "unsupported-mode"))
def standalone_database(view: ClusterView, files: Files) -> Iterator[Check]:
    """A finding for each database in which every server that answers knows of no cluster."""
    if has_no_raft(view):
        return
    for database in DATABASES:
        asked = [report for report in view.reports if report.database is database]
        alone = [report for report in asked if report.status is None and has_no_cluster(report.error)]
        if not alone or any(report.status is not None for report in asked):
            continue
        if not view.node_ips and pods_are_listed(view):
            yield _without_addresses(view, database, alone)
            continue
        names = ", ".join(report.node for report in alone)
        if not view.knows(Fact.LABEL) and [pod.ready for pod in view.pods_of(CENTRAL) if pod.active] == [True]:
            # The only server is well, and no text has its Deployment: it may be installed with one replica.
            yield Seen(
                f"{database} is no clustered database, and its only server, on {names}, is Ready",
                "that is as it should be with one replica (OVN_CENTRAL_MODE=single), and else half a recovery",
                "add its Deployment, which tells it",
                (f"kubectl get deployment {CENTRAL} {kubectl.namespaced(view)} -o yaml",),
                databases=(database.value,),
                forbids_all=True,
            )
            continue
        file = f"{kubectl.DIRECTORY_IN_POD}/{database.file}"
        yield Seen(
            f"{database} is no clustered database on {names}: the server there knows of no cluster",
            "a standalone database has no members to change and no copy anywhere else",
            "back it up, and see what the file is; a copy for a recovery becomes a cluster when the node that is first "
            "in NODE_IPS starts",
            tuple(
                kubectl.in_pod(view, report.node, f"sh -c 'ovsdb-tool db-is-standalone {file} && echo standalone'")
                for report in alone
            ),
            tuple(f"{database} server on {report.node}: {report.error}" for report in alone),
            databases=(database.value,),
            forbids_all=True,
        )


def _without_addresses(view: ClusterView, database: Database, alone: Sequence[Report]) -> Check:
    """NODE_IPS is empty, for which the start script runs standalone databases."""
    addresses = [pod.address for pod in view.pods_of(CENTRAL) if pod.active and pod.address]
    others = ". Each of them has data of its own, and only that of the first one stays: see which is right"
    value = word(f"NODE_IPS={','.join(addresses)}")
    central = view.workload(CENTRAL)
    by = central.managed_by if central is not None else ""
    values = f". {by} takes it from MASTER_NODES in the chart's values (masterNodes in chart v2): set it there, too"
    return Seen(
        f"NODE_IPS of deployment/{CENTRAL} is empty, so that {database} is a standalone database",
        "the start script makes a cluster only of the addresses there, and the pods' health check fails without one",
        "set it: the start script then makes a cluster of the data" + others * (len(addresses) > 1) + values * bool(by),
        (f"kubectl set env deployment/{CENTRAL} {kubectl.namespaced(view)} {value}",),
        tuple(f"{database} server on {report.node}: {report.error}" for report in alone),
        databases=(database.value,),
        forbids_all=True,
    )
