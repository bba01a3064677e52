"""Clusters with many workers, for the tests that compare a lab that omits most of them with the whole cluster."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

from harness.cluster.spec import ClusterSpec
from harness.rehearsal import workers

FIRST, SECOND, THIRD, SPARE = "master-a", "master-b", "master-c", "master-d"


def build_cluster(worker_count: int, **settings: Any) -> ClusterSpec:
    """Return a cluster with three members, a spare node, and the workers ``worker-000`` and so on."""
    names = [FIRST, SECOND, THIRD, SPARE, *(f"worker-{number:03}" for number in range(worker_count))]
    nodes = tuple((name, f"10.7.{index // 200}.{index % 200 + 1}") for index, name in enumerate(names))
    return ClusterSpec(members=3, spares=len(nodes) - 3, nodes=nodes, **settings)


@contextmanager
def simulate_all_workers() -> Iterator[None]:
    with patch.object(workers, "MAX_COPIED_WORKERS", 10**6):
        yield
