"""Serialization for ``-o json``. Keys are stable, and ``apiVersion`` and ``kind`` come first."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from harness.cluster import DatabaseCopy
from harness.procedures.plan import API_VERSION
from harness.report.status import DatabaseRow, NodeStatusRow, StatusReport


def dump(data: Mapping[str, Any]) -> str:
    """Serialize ``data`` as indented JSON with a trailing newline."""
    return json.dumps(data, indent=2, ensure_ascii=False) + "\n"


def status_data(report: StatusReport, source: str, assumptions: Sequence[str]) -> dict[str, Any]:
    """Serialize the result of ``ovnswap status``. A negative ``tolerates`` means that quorum is lost.

    An unknown name, ID or address is None.
    """
    return {
        "apiVersion": API_VERSION,
        "kind": "Status",
        "source": source,
        "inOrder": report.is_safe_to_change,
        "change": report.change and report.change.as_dict(),
        "databases": [_serialize_database(row) for row in report.databases],
        "nodes": [_serialize_node(row) for row in report.nodes],
        "copies": [_serialize_copy(copy) for copy in report.copies],
        "findings": [check.as_dict() for check in report.findings],
        "deferredDaemonSets": list(report.deferred),
        "assumptions": list(assumptions),
    }


def _serialize_database(row: DatabaseRow) -> dict[str, Any]:
    return {
        "name": row.name,
        "clusterId": row.cluster_id or None,
        "term": row.term,
        "leader": row.leader or None,
        "leaderServer": row.leader_server or None,
        "voters": row.voters,
        "alive": row.alive,
        "quorum": row.quorum,
        "tolerates": row.tolerates,
        "lag": row.lag,
    }


def _serialize_node(row: NodeStatusRow) -> dict[str, Any]:
    return {
        "name": row.name or None,
        "address": row.address or None,
        "ready": row.ready,
        "labelled": row.labelled,
        "pod": row.pod or None,
        "inNodeIps": row.in_node_ips,
        "inOvnDbIps": dict(row.in_ovn_db_ips),
        "servers": dict(row.servers),
        "states": dict(row.states),
        "files": row.files,
    }


def _serialize_copy(copy: DatabaseCopy) -> dict[str, Any]:
    return {
        "database": copy.database.value,
        "name": copy.name or None,
        "clusterId": copy.cluster_id or None,
        "serverId": copy.server_id or None,
        "term": copy.term,
        "index": copy.index,
        "commit": copy.commit,
        "members": copy.members,
        "written": copy.written or None,
        "node": copy.node or None,
        "hasLeft": copy.has_left,
    }
