"""Advice must pass the quorum forecast, and must say so if it knows no safe action."""

from __future__ import annotations

import pytest

from harness.procedures._remedy import NO_SAFE_ACTION
from harness.procedures.diagnosis.node_lists import advise_reconciliation
from harness.procedures.remedies import diagnose
from tests.support.cluster_descriptions import build_cluster
from tests.support.messages import mentions


@pytest.mark.parametrize(
    ("description", "restarts_pods", "announces_stall"),
    [
        ("3, node-ips abcd, rolled abc", True, False),
        ("3, node-ips abcd, rolled abc, crashing c", False, False),
        ("3, node-ips abcd, rolled abc, ghost nb c", False, False),
        ("3, node-ips abcd, rolled abc, unready b, unready c", False, False),
        ("3, node-ips ab, crashing c", True, False),
        ("3, node-ips abcd, dead c", True, False),
        ("2, node-ips abc, rolled ab", True, True),
    ],
)
def test_reconciliation_restarts_pods_only_if_forecast_allows_it(description, restarts_pods, announces_stall):
    commands, stall = advise_reconciliation(build_cluster(description).view, ())
    assert (any("NODE_IPS=" in command for command in commands), bool(stall)) == (restarts_pods, announces_stall)


@pytest.mark.parametrize(("outage", "expected"), [("", True), (", down nb bc, no-leader nb", False)])
def test_clients_are_updated_only_while_both_databases_have_leader(outage, expected):
    commands, _ = advise_reconciliation(build_cluster(f"3, told agents a{outage}").view, ())
    assert any("OVN_DB_IPS=" in command for command in commands) is expected


def test_partial_reconciliation_starts_no_pod_on_node_that_cannot_join():
    view = build_cluster("3, paused, unlabelled c, labelled d, node-ips abd, dead b").view
    (command,), _ = advise_reconciliation(view, ())
    assert command.startswith("kubectl label node c ")


def test_finding_without_remedy_names_copies_to_protect():
    cluster = build_cluster("3, node-deleted a, down sb c")
    todo = diagnose(cluster.view, {name: cluster.files(name) for name in "bc"})[0].todo
    assert mentions(todo.partition(NO_SAFE_ACTION)[2], "b", "c")
    assert NO_SAFE_ACTION not in diagnose(build_cluster("3, dead c").view)[0].todo
