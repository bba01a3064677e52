"""Tests for ``apply`` on real pods while other users change the cluster or a node is unresponsive."""

from dataclasses import replace

import pytest

from harness.cluster import CENTRAL, DATABASES, Database
from harness.errors import ExitCode
from harness.executors.kind.executor import KindExecutor
from harness.executors.kind.faults import NFT_TABLE, docker
from harness.executors.kube import ovsdb_commands
from harness.procedures.request import PlanRequest, build_plan
from scenarios import support
from tests.support.kind.operators import Operator
from tests.support.kind.outcomes import Client, assert_ended

pytestmark = [pytest.mark.slow, pytest.mark.ovn(backends=["kind"]), pytest.mark.timeout(3600)]

DROP_ALL = "\n".join(
    [f"add table {NFT_TABLE}"]
    + [
        f"add chain {NFT_TABLE} {hook} {{ type filter hook {hook} priority 0; policy drop; }}"
        for hook in ("input", "output")
    ]
)


def longest_stall(client: Client) -> float:
    return max(client.history().longest_stall(database) for database in DATABASES)


def test_apply_does_not_roll_out_concurrent_image_change(
    fresh_lab: KindExecutor, operator: Operator, client: Client, ovn_record
) -> None:
    """The image changes at the first kick, when all pods are already replaced and only resuming the rollout remains."""
    namespace, changed = fresh_lab.installation.namespace, False
    run = operator.begin("apply", "remove", fresh_lab.view().labelled()[-1].name)
    for event in run.events():
        if event["event"] == "step" and run.steps[-1].title == "Remove" and not changed:
            box = {"name": CENTRAL, "image": "ovnswap.local/ovn-central:somebody-elses"}
            patch = {"spec": {"template": {"spec": {"containers": [box]}}}}
            fresh_lab.api.request("apps", "patch_namespaced_deployment", CENTRAL, namespace, patch)
            changed = True
    result = run.end()
    assert changed
    assert result.code == ExitCode.NEEDS_ATTENTION, result.err
    assert "during this run" in result.complaint
    assert "image" in result.complaint
    assert fresh_lab.view().workload(CENTRAL).paused
    pods = fresh_lab.api.read("core", "list_namespaced_pod", namespace, label_selector=f"app={CENTRAL}")["items"]
    assert not [pod for pod in pods if "somebody-elses" in pod["spec"]["containers"][0]["image"]]
    stalls = {database.value: client.history().longest_stall(database) for database in DATABASES}
    ovn_record(stall=stalls, told=result.complaint)
    assert stalls["nb"] <= fresh_lab.timing.election  # Only check nb, because ovn-northd can delay writes to sb.
    assert "OUTAGE" not in result.out


def test_replace_restarts_one_pod_per_step_if_old_node_drops_all_packets(
    fresh_lab: KindExecutor, operator: Operator, ovn_record
) -> None:
    dead, spare = fresh_lab.view().labelled()[-1].name, fresh_lab.view().nodes[-1].name
    assert docker("exec", "-i", dead, "nft", "-f", "-", stdin=DROP_ALL + "\n").returncode == 0
    try:
        fresh_lab.wait(
            lambda: not next(node for node in fresh_lab.view().nodes if node.name == dead).ready, 300.0, "NotReady"
        )
        client = Client(fresh_lab)
        try:
            run = operator.begin("apply", "replace", dead, "--with", spare)
            result = run.end()
            stall = longest_stall(client)
        finally:
            client.stop()
        assert result.code == ExitCode.OK, result.err
        rolls = [step.outcome for step in run.steps if step.title == "RollNextPod"]
        ovn_record(stall=stall, rolls=rolls)
        assert set(rolls) == {"done"}, "a skipped step means that the previous step replaced two pods"
        assert {node.name for node in fresh_lab.view().labelled()} & {dead, spare} == {spare}
    finally:
        docker("exec", dead, "nft", "delete", "table", *NFT_TABLE.split())
        # The node's API server is in a crash back-off of up to 5 minutes. Restarting the kubelet resets it.
        docker("exec", dead, "systemctl", "restart", "kubelet")


def test_only_one_of_two_concurrent_runs_changes_cluster(
    fresh_lab: KindExecutor, operator: Operator, client: Client, ovn_record
) -> None:
    nodes = [node.name for node in fresh_lab.view().labelled()[-2:]]
    plans = [build_plan(PlanRequest("guarded", "remove", node), fresh_lab.view(), fresh_lab.files) for node in nodes]
    colleague = operator.elsewhere()
    try:
        runs = [user.begin("apply", "remove", node) for user, node in zip((operator, colleague), nodes, strict=True)]
        ends = [run.end() for run in runs]
    finally:
        colleague.close()
    codes = [user.code for user in ends]
    assert sorted(codes) == [ExitCode.OK, ExitCode.LOCKED], "\n".join(user.err for user in ends)
    assert not runs[codes.index(ExitCode.LOCKED)].steps
    assert_ended(fresh_lab, plans[codes.index(ExitCode.OK)], client.history())
    run = runs[codes.index(ExitCode.OK)]
    for database in DATABASES:  # Record both databases, because ovn-northd can cause a stall in sb alone.
        stalls = zip(run.steps, run.stalls(client.history(), database), strict=True)
        ovn_record(**{database.value: [f"{step.number} {step.title}: {s:.0f} s" for step, s in stalls if s > 3]})
    ovn_record(stall=longest_stall(client))


def transfer_leadership_to(lab: KindExecutor, node: str) -> None:
    """Transfer the nb leadership until ``node`` is the leader. Like a manual command, this ignores the lock."""
    command = ("cluster/failure-test", "transfer-leadership")
    for _ in range(20):
        if (leader := support.leader(lab, Database.NB)) == node:
            return
        lab._run_in_container(
            leader, lambda at: ovsdb_commands.send_command(lab.api, at, Database.NB, "hand over", *command)
        )
        lab.wait(lambda: support.leader(lab, Database.NB) != leader, 60.0, "another leader")
    raise AssertionError(f"{node} did not become the leader")


def test_rollback_bootstraps_no_second_cluster_while_new_node_leads(
    fresh_lab: KindExecutor, operator: Operator, client: Client, ovn_record
) -> None:
    """The first node in NODE_IPS bootstraps a new cluster if it restarts with a list that lacks the leader."""
    before = fresh_lab.view()
    first, spare = before.node_at(before.node_ips[0]).name, before.nodes[-1].name
    plan = build_plan(PlanRequest("guarded", "replace", first, spare), before, fresh_lab.files)
    run = operator.begin("apply", "replace", first, "--with", spare)
    for event in run.events():
        if event["event"] == "step" and plan.steps[event["number"] - 1].title == "roll pod 2 of 3":
            run.kill()
            break
    transfer_leadership_to(fresh_lab, spare)
    result = operator.type("abort", "--rollback", "--yes")
    ovn_record(said=result.err, printed=result.out, stall=client.history().longest_stall(Database.NB))
    assert result.code == ExitCode.OK, result.err
    assert_ended(fresh_lab, replace(plan, old=plan.new, new=plan.old), client.history())
    for database in DATABASES:
        statuses = dict(fresh_lab.view().statuses(database))
        assert statuses.keys() == {node.name for node in before.labelled()}
        assert {status.cluster_id for status in statuses.values()} == {before.cluster_id(database)}
