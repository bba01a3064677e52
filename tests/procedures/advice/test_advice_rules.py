"""Advice must pass the quorum forecast, and must say so if it knows no safe action."""

from dataclasses import replace

import pytest

from harness.cluster import Database
from harness.procedures.advice.remedy import NO_SAFE_ACTION
from harness.procedures.advice.search import diagnose
from harness.procedures.diagnosis.node_lists import advise_reconciliation, find_stalled_pods
from tests.support.cluster_descriptions import build_cluster
from tests.support.messages import mentions
from tests.support.views import A, healthy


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


@pytest.mark.parametrize(
    ("events", "is_named"),
    [("told controller abcd, files-unseen d", True), ("told controller abcd", False), ("told controller ab", False)],
)
def test_client_update_names_former_member_only_if_its_files_are_unread(events, is_named):
    cluster = build_cluster(f"3, {events}")
    files = {name: found for name in "abcd" if (found := cluster.files(name))}
    finding = next(check for check in diagnose(cluster.view, files) if check.id == "DRIFT")
    assert ("recover --copy d" in finding.todo) is is_named


@pytest.mark.parametrize(
    ("reason", "age_ms", "is_derived", "expected"),
    [
        ("leadership_transfer", 4_000, True, True),
        ("leadership_transfer", 4_000, False, False),
        ("leadership_transfer", 60_000, True, False),
        ("timeout", 4_000, True, False),
    ],
)
def test_followers_are_requested_only_just_after_leadership_transfer(reason, age_ms, is_derived, expected):
    view = healthy(3).tell(Database.NB, A, election_reason=reason, election_won_ms=age_ms).view()
    reports = tuple(replace(report, derived=is_derived and report.node != A) for report in view.reports)
    assert ("partly-told" in [check.id for check in diagnose(replace(view, reports=reports))]) is expected


@pytest.mark.parametrize(
    ("description", "expected"),
    [
        ("5, node-ips abcd, rolled be, node-ips abcde, crashing e, dead a", ["e"]),
        ("5, node-ips abcd, rolled be, node-ips abcde, crashing e, dead a, unready b", []),
        ("5, node-ips abcd, rolled be, node-ips abcde, crashing e, dead a, ghost nb c", []),
    ],
)
def test_stalled_rollout_is_unblocked_only_if_ready_pods_keep_quorum(description, expected):
    view = build_cluster(description).view
    view = replace(view, workloads=(replace(view.workload("ovn-central"), updated=3),))
    assert [pod.node for pod in find_stalled_pods(view)] == expected


@pytest.mark.parametrize(
    ("events", "count"), [("founded nb b 90000", 0), ("founded nb b 90000, founded nb c 95000", 2)]
)
def test_last_copy_finding_names_copies_of_further_clusters(events, count):
    findings = [check for check in diagnose(build_cluster(f"5, {events}").view) if check.id == "LAST-COPY"]
    assert findings
    assert sum(mentions(check.why, "b", "c") for check in findings) == count


@pytest.mark.parametrize(("fault", "waits"), [("crashing", True), ("dead", False)])
def test_deletion_of_stray_pod_waits_only_if_its_node_is_ready(fault, waits):
    view = build_cluster(f"4, kicked both d, node-ips abc, rolled abc, unlabelled d, {fault} d").view
    (command,) = [line for line in advise_reconciliation(view, ())[0] if "delete pod" in line]
    assert ("--wait=false" not in command) is waits
