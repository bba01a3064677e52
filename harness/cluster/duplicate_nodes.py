"""Detect the specification of a lab that cannot exist, because it lists a node twice."""

from __future__ import annotations

from collections import Counter

from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput


def find_duplicate_node(spec: ClusterSpec) -> str:
    """Return the name of a node that ``spec`` lists more than once, or "" if there is none."""
    return next((name for name, count in Counter(spec.node_names()).items() if count > 1), "")


def check_distinct_nodes(spec: ClusterSpec) -> None:
    """Raise :class:`BadInput` if ``spec`` lists a node twice. This can happen if it was inferred from a runbook."""
    if name := find_duplicate_node(spec):
        raise BadInput(
            f"the cluster to test on is inconsistent: it lists the node {name} twice",
            why="a runbook or script may not show which address belongs to which node",
            todo="pass a cluster file with --from (see ovnswap collect -h)",
        )
