"""Determine which rows ovnswap's printed advice would discard. This checker imports nothing from ovnswap."""

import json
import re
from collections.abc import Mapping

Disks = Mapping[tuple[str, str], frozenset[str]]
"""The rows that are really in each database file, by node and database."""
Rows = set[tuple[str, str]]

_IF_LOST = re.compile(r"start ([^;]+) again; if (?:it is|they are) permanently lost.*")
_RENAME = re.compile(r"\bon ([\w.-]+)(?::| to move)(?:(?!\bon [\w.-]+:).)*?for f in ([^;]+);", re.DOTALL)


def find_discarded_rows(disks: Disks, code: int, stdout: str, stderr: str) -> Rows:
    """Return the (database, row) pairs that no file in use has after following a command's JSON output or error."""
    result = json.loads(stdout) if stdout.startswith("{") else {}
    discarded: set[tuple[str, str]] = set()
    if result.get("mayStop"):
        discarded |= {key for key in disks if key[0] in result["nodes"]}
    for step in result.get("steps", ()) if code == 0 else ():
        if step["step"] == "FoundCluster":
            discarded |= {(node, db) for node, db in disks if db == step["database"] and node != step["node"]}
        elif step["step"] == "AwaitBootstrap":
            discarded |= {(node, db) for node, db in disks if db == step["database"]}
        elif step["step"] in ("SetAside", "SetOldAside", "ClearFiles", "RemoveDirectory"):
            discarded |= {(node, db) for node, db in disks if node == step["node"] and db == step.get("database", db)}
    if "steps" in result:  # A refused plan lists its commands too, but they are not advice.
        stdout = json.dumps(result["checks"], indent=1)
    for condition in _IF_LOST.finditer(stdout):
        # The operator knows that a node's disk still exists, but only if the advice names that node.
        if any(rows and node in re.split(r",? ", condition[1]) for (node, _), rows in disks.items()):
            stdout = stdout.replace(condition[0], "")
    for node, names in _RENAME.findall(stdout + stderr):
        databases = re.findall(r"ovn(..)_db\.db", names)
        # Advice that also stops ovn-central starts a new cluster, which no other node's file can join.
        is_bootstrap = "--replicas=0" in stdout + stderr
        discarded |= {(other, db) for other, db in disks if db in databases and (is_bootstrap or other == node)}
    kept = {(key[1], row) for key, rows in disks.items() if key not in discarded for row in rows}
    return {(key[1], row) for key in discarded for row in disks[key]} - kept
