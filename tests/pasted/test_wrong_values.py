"""Tests for input with well-formed but wrong values, and for advice that needs evidence."""

import pytest

from harness.errors import Refused
from harness.pasted.merge import KnownCluster
from harness.pasted.reader import read_cluster
from harness.pasted.transcript import Text
from harness.procedures.advice.search import build_plan_with_remedies, diagnose
from harness.procedures.request import PlanRequest
from tests.support.pasted.outputs import (
    ADDRESSES,
    NB,
    NODE_TABLE,
    POD_HEAD,
    POD_TABLE,
    PODS,
    SB,
    as_json_list,
    deployment,
    table,
)
from tests.support.views import healthy, names_of

REMOVAL = PlanRequest("guarded", "remove", "ctl-b", accept_stall=True)


def read(*texts: str, partly: bool = True, namespace: str | None = None) -> KnownCluster:
    inputs = [Text(f"file {number}", text) for number, text in enumerate(texts, 1)]
    return read_cluster(inputs, partly=partly, namespace=namespace)


def deployment_with(node_ips: str) -> str:
    item = deployment()
    item["spec"]["template"]["spec"]["containers"][0]["env"][0].update(value=node_ips)
    return as_json_list([item])


@pytest.mark.parametrize("text", [deployment_with("ctl-c,ctl-a,ctl-b"), "NODE_IPS=ctl-c,ctl-a,ctl-b\n"])
def test_node_names_in_node_ips_block_plans_and_are_resolved_in_fix(text: str) -> None:
    view = read(POD_TABLE.replace("1/1", "0/1"), NODE_TABLE, text).view
    (finding,) = diagnose(view)
    assert finding.id == "invalid-node-ips"
    assert finding.commands[0].endswith("NODE_IPS=10.44.0.23,10.44.0.21,10.44.0.22")
    with pytest.raises(Refused):
        build_plan_with_remedies(REMOVAL, view, {}.get)


def test_assumed_node_ips_is_not_reported_as_invalid() -> None:
    status = NB
    for name, address in ADDRESSES.items():
        status = status.replace(f"[{address}]", f"{name}.internal").replace(address, f"{name}.internal")
    view = read(status).view
    assert "ctl-a.internal" in view.node_ips
    assert "invalid-node-ips" not in {check.id for check in diagnose(view)}


def test_fix_for_unresolvable_node_ips_asks_for_members_first() -> None:
    texts = POD_TABLE, deployment_with("10.44.0.21,10.44.0.22/24,10.44.0.23")
    assert "cluster/status" in diagnose(read(*texts).view)[0].commands[0]
    assert diagnose(read(*texts, NB).view)[0].commands[0].endswith("NODE_IPS=10.44.0.21,10.44.0.22,10.44.0.23")


def test_fix_for_invalid_node_ips_keeps_value_of_running_pods() -> None:
    first, second, third = names_of(3)
    view = healthy(3).set_env("ovn-central", "NODE_IPS", f"{third},{second},{first}").view()
    assert diagnose(view)[0].commands[0].endswith("NODE_IPS=172.18.0.3,172.18.0.4,172.18.0.5")


def test_node_with_other_address_than_its_running_pod_blocks_its_own_removal() -> None:
    view = read(POD_TABLE, NODE_TABLE.replace(ADDRESSES["ctl-b"], "10.99.7.22"), NB, SB, partly=False).view
    finding = next(check for check in diagnose(view) if check.id == "node-address-differs")
    assert ADDRESSES["ctl-b"] in finding.todo
    request = PlanRequest("guarded", "remove", ADDRESSES["ctl-b"], accept_stall=True)
    assert finding.id in {check.id for check in build_plan_with_remedies(request, view, {}.get).refusals}


def test_status_reports_conflict_and_still_shows_raft_state() -> None:
    view = read(POD_TABLE, NODE_TABLE.replace("10.44.0.31", ADDRESSES["ctl-a"]), NB, SB).view
    (finding,) = diagnose(view)
    assert (finding.id, finding.verdict) == ("unexplained-state", "refused")
    assert "work-d" in finding.seen
    assert len([report for report in view.reports if report.status.is_leader]) == 2


def test_mention_of_other_system_refuses_only_plans() -> None:
    texts = NB, SB, "$ docker ps --format '{{.Names}}'\novn_northd\n"
    known = read(*texts)
    assert {check.id for check in diagnose(known.view)} == {check.id for check in diagnose(read(NB, SB).view)}
    assert any("OpenStack" in assumption for assumption in known.assumptions)
    with pytest.raises(Refused, match="OpenStack"):
        read(*texts, partly=False)


def test_module_name_in_log_of_northd_is_not_container_of_other_system() -> None:
    log = "2026-03-09T11:42:17.204Z|00031|ovn_northd|INFO|OVN SB IDL reconnected, force recompute.\n"
    assert read(NB, SB, log).assumptions == read(NB, SB).assumptions


@pytest.mark.parametrize(
    ("command", "option", "is_assumed"),
    [("", None, True), ("$ kubectl -n kube-system get pod -o wide\n", None, False), ("", "kube-system", False)],
)
def test_default_namespace_is_listed_as_assumption(command: str, option: str | None, is_assumed: bool) -> None:
    assumptions = read(command + POD_TABLE, NB, SB, namespace=option).assumptions
    assert any("kube-system" in assumption for assumption in assumptions) == is_assumed


def test_unscheduled_pods_lead_to_requests_for_evidence_instead_of_restore() -> None:
    rows = ((name, "0/1", "Pending", "0", "9m", *["<none>"] * 4) for name in PODS.values())
    texts = table(POD_HEAD, *rows), NODE_TABLE.replace("kube-ovn/role=master", "zone=b")
    first, second = (diagnose(read(*texts, *more).view)[0] for more in ((), (as_json_list([deployment()]),)))
    assert any("get deployment" in command for command in first.commands)
    assert first.commands != second.commands
    assert not any("plan restore" in finding.todo for finding in (first, second))


def test_damaged_storage_in_output_of_new_plugin_blocks_changes() -> None:
    health = "Database storage on kubectl-ko-node-agent-x7\nstatus: ok\nstatus: ovsdb error: inconsistent data\n"
    session = f"$ kubectl ko db nb status\n{NB}$ kubectl ko db sb status\n{SB}$ kubectl ko db health\n{health}"
    assert "inconsistent-data" in {check.id for check in diagnose(read(POD_TABLE, session).view)}
