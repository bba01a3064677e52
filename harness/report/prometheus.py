"""Format a cluster's status in the Prometheus text exposition format.

docs/how-to/monitor.md defines the metrics. Their names and labels are a public interface, like the JSON keys.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime

from prometheus_client import generate_latest
from prometheus_client.core import GaugeMetricFamily, Metric

from harness.cluster import DATABASES, ClusterView
from harness.procedures.diagnosis.database_health import DatabaseHealth, measure_database, query_results
from harness.report.status import StatusReport

METRICS = {
    "ovnswap_collection_success": "Whether the state of every member of both databases was determined.",
    "ovnswap_collection_timestamp_seconds": "Unix time of the collection, whether or not it succeeded.",
    "ovnswap_server_query_success": "Whether the collection includes the server's own, current Raft status.",
    "ovnswap_raft_members": "Number of servers in the Raft configuration.",
    "ovnswap_raft_stale_members": "Number of members that are not expected to return.",
    "ovnswap_raft_live_voters": "Number of members that follow the leader, or that are running if there is no leader.",
    "ovnswap_raft_tolerated_failures": "Number of further server failures that the database survives.",
    "ovnswap_raft_has_quorum": "Whether the database has a leader and a majority of its members is live.",
    "ovnswap_raft_has_leader": "Whether a server reports that it is the leader.",
    "ovnswap_raft_leader_info": "Node and server ID of the leader.",
    "ovnswap_raft_log_lag_entries": "Number of log entries by which the slowest member is behind the leader.",
    "ovnswap_findings": "Number of findings with this ID and verdict.",
    "ovnswap_safe_to_work": "Whether a membership change may start.",
}
"""The help text of each metric, in output order. All metrics are gauges."""

type _Sample = tuple[str, Mapping[str, str], float | None]
"""A metric name, its labels and its value. A sample whose value is None is unknown, and is not printed."""


def format_metrics(view: ClusterView, report: StatusReport, collected_at: datetime | None) -> str:
    """Format the metrics of a cluster. ``collected_at`` is None for pasted input that has no timestamp."""
    databases = [measure_database(view, database) for database in DATABASES]
    is_complete = all(health.is_complete for health in databases)
    samples = _collection_samples(is_complete, collected_at)
    for health in databases:
        samples += _database_samples(health)
        for node, has_status in sorted(query_results(view, health.database).items()):
            labels = {"database": health.database.value, "node": node}
            samples.append(("ovnswap_server_query_success", labels, has_status))
    findings = Counter((check.id, check.verdict) for check in report.findings)
    for (finding_id, verdict), count in sorted(findings.items()):
        samples.append(("ovnswap_findings", {"id": finding_id, "verdict": verdict}, count))
    samples.append(("ovnswap_safe_to_work", {}, report.is_safe_to_change if is_complete else None))
    return _format(samples)


def format_failed_collection(attempted_at: datetime) -> str:
    """Format the metrics for a cluster that could not be read. They include no values about the cluster."""
    return _format(_collection_samples(False, attempted_at))


def _collection_samples(is_success: bool, at: datetime | None) -> list[_Sample]:
    return [
        ("ovnswap_collection_success", {}, is_success),
        ("ovnswap_collection_timestamp_seconds", {}, round(at.timestamp(), 3) if at is not None else None),
    ]


def _database_samples(health: DatabaseHealth) -> Iterator[_Sample]:
    labels = {"database": health.database.value}
    yield "ovnswap_raft_members", labels, health.members
    yield "ovnswap_raft_stale_members", labels, health.stale_members
    yield "ovnswap_raft_live_voters", labels, health.live_voters
    yield "ovnswap_raft_tolerated_failures", labels, health.tolerated_failures
    yield "ovnswap_raft_has_quorum", labels, health.has_quorum
    yield "ovnswap_raft_has_leader", labels, health.has_leader
    yield "ovnswap_raft_log_lag_entries", labels, health.log_lag
    if health.leader is not None:
        node, server_id = health.leader
        yield "ovnswap_raft_leader_info", {**labels, "node": node, "server_id": server_id}, 1


@dataclass(frozen=True)
class _Collector:
    """A prometheus_client collector for fixed values. The global registry would add metrics about this process."""

    families: Iterable[Metric]

    def collect(self) -> Iterable[Metric]:
        return self.families


def _format(samples: Iterable[_Sample]) -> str:
    families = {name: GaugeMetricFamily(name, help_text) for name, help_text in METRICS.items()}
    for name, labels, value in samples:
        if value is not None:
            families[name].add_sample(name, dict(labels), float(value))
    return generate_latest(_Collector([family for family in families.values() if family.samples])).decode()
