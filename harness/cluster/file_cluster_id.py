"""Detect a database file whose cluster ID differs from that of its running server.

A server keeps using the file that it has opened, so it does not notice that another file has taken its name. At its
next start, it would lead or join the other cluster.
"""

from __future__ import annotations

from harness.cluster.view import MemberStatus

OTHER_CLUSTER = "belongs to another cluster"
"""The end of the storage status that the status query and the collect script report for such a file."""

COMPARE_CLUSTER_IDS = r"""file_cid() {
  key="\"cluster_id\":\"[0-9a-f-]{36}";
  head -c 4096 "$1" | grep -aoE "$key" && return;
  length=$(head -c 80 "$1" | sed -n "1s/^OVSDB CLUSTER \([0-9]*\) .*/\1/p");
  [ "${length:-0}" -gt 4000 ] && tail -c "+$((length - 4000))" "$1" | head -c 4096 | grep -aoE "$key";
} 2>/dev/null;
has_other_cid() {
  stored=$(file_cid "$1") || return;
  case $2 in *"${stored##*[!0-9a-f-]}"*) return 1 ;; esac;
  served=$("$3" -T 5 -t "$4" cluster/cid "$5" 2>/dev/null) || return;
  case $stored in *"$served") return 1 ;; esac;
  [ "$(file_cid "$1")" = "$stored" ];
};
"""
"""Defines ``has_other_cid FILE STATUS APPCTL SOCKET SCHEMA``, which succeeds if the two cluster IDs differ.

The ID is in the file's first record, either before or after the snapshot. ``ovsdb-tool db-cid`` would parse the whole
snapshot, so the function reads only both ends of the record. A joining server and its file may have no ID yet.

STATUS is earlier output of ``cluster/status``, which saves a query if it contains the file's ID. Otherwise, the file is
read before and after the query, because the server may have restarted with a new file. collect.sh has the same text.
"""


def has_other_cluster_id(status: MemberStatus | None) -> bool:
    """Check whether the storage status says that the server's file belongs to another cluster."""
    return status is not None and (status.storage or "").strip().endswith(OTHER_CLUSTER)
