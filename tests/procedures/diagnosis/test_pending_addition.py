"""The leader reports "catchup" even for a server of another cluster, so only that server's status shows the problem."""

from contextlib import closing
from dataclasses import replace

import pytest

from ci.pinned import V1_17_6
from harness import ClusterSpec, create_cluster, diagnose
from harness.cluster import Database, PendingServer, Report
from harness.cluster.preflight import OutputRequest
from harness.procedures.diagnosis.advice_commands import query_status

NB = Database.NB


@pytest.mark.parametrize(
    ("from_input", "was_queried", "is_requested"), [(True, False, True), (True, True, False), (False, False, False)]
)
def test_pending_addition_requests_status_of_joining_server_only_if_input_lacks_it(
    from_input: bool, was_queried: bool, is_requested: bool
) -> None:
    with closing(create_cluster("sim", ClusterSpec(members=3, versions=V1_17_6))) as cluster:
        view = cluster.view()
    name, leader = view.leader(NB)
    joining = next(node for node in view.nodes if node.name != name)
    (entry,) = [server for server in leader.servers if joining.address in server.address]
    leader = replace(
        leader,
        servers=tuple(server for server in leader.servers if server is not entry),
        adding=(PendingServer(entry.sid4, entry.sid4, entry.address, "adding: catchup"),),
    )
    reports = [Report(name, NB, leader), *(report for report in view.reports if report.database is not NB)]
    if was_queried:
        reports.append(Report(joining.name, NB, None, error="connection refused"))
    view = replace(view, reports=tuple(reports), from_input=from_input)

    (finding,) = [check for check in diagnose(view) if check.id == "pending-addition"]

    assert isinstance(finding.advice, OutputRequest) is is_requested
    assert query_status(view, NB, joining.name) in finding.commands
