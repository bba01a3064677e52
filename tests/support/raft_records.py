"""Build the records of a clustered database file, in the format of ovsdb(5)."""

import hashlib
import json


def record(**fields: object) -> bytes:
    body = json.dumps(fields).encode() + b"\n"
    return f"OVSDB CLUSTER {len(body)} {hashlib.sha1(body, usedforsecurity=False).hexdigest()}\n".encode() + body


LEFT_NOTE = record(note="left", comment="this server left the cluster")
"""The record that a server writes when its removal is committed (raft_finished_leaving_cluster in ovsdb/raft.c)."""
