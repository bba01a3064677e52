"""Which evidence shows that a node that is down does not have the only copy."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.cluster import DATABASES, ClusterView
from harness.cluster.run_record import DONE, KICKED, NO_EFFECT, STARTED, RunRecord
from harness.procedures import diagnosis
from tests.support.views import Cluster, healthy, names_of

A, B, C, D = names_of(4)


def without_down_node(members: int = 3) -> Cluster:
    cluster = healthy(members).kill(C)
    for database in DATABASES:
        cluster.raft[database].remove(cluster.address(C))
    return cluster


def is_suspected(view: ClusterView) -> bool:
    return "second-cluster" in {check.id for check in diagnosis.findings(view)}


@pytest.mark.parametrize("members", [3, 4, 5])
def test_single_unread_node_may_have_only_copy_in_cluster_of_any_size(members: int) -> None:
    assert is_suspected(without_down_node(members).view())
    assert not is_suspected(healthy(members).kill(C).view())


@pytest.mark.parametrize(
    ("runs", "expected"),
    [
        ([RunRecord("1", "remove", C, effect=KICKED)], False),
        ([RunRecord("1", "replace", D, C, effect=STARTED)], False),
        ([RunRecord("1", "remove", C, effect=KICKED, state=DONE)], False),
        ([RunRecord("1", "remove", C, effect=NO_EFFECT)], True),
        ([RunRecord("1", "remove", B, effect=STARTED)], True),
        ([RunRecord("1", "remove", C, state=DONE), RunRecord("2", "add", C, state=DONE)], True),
    ],
)
def test_only_run_that_left_node_outside_cluster_explains_it(runs: list[RunRecord], expected: bool) -> None:
    assert is_suspected(replace(without_down_node().view(), runs=tuple(runs))) == expected


@pytest.mark.parametrize(("ready_since", "expected"), [((100, 100), False), ((100, 1100), True), ((970, 970), True)])
def test_only_majority_that_stayed_ready_rules_out_node(ready_since: tuple[int, int], expected: bool) -> None:
    cluster = without_down_node()
    cluster.put_pod(cluster.pod_on(C).name, created=0.0, unready_since=1000.0)
    for node, since in zip((A, B), ready_since, strict=True):
        cluster.put_pod(cluster.pod_on(node).name, ready_since=since)
    assert is_suspected(cluster.view()) == expected
