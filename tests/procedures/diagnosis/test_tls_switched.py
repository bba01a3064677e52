"""Tests for detecting that ENABLE_SSL no longer matches the members' addresses, before a plan changes anything."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from harness.cli.app import cli
from harness.cluster import DATABASES
from harness.cluster.raft_status import render
from harness.procedures import guarded
from harness.procedures.advice.search import diagnose
from harness.procedures.plan import Plan
from harness.procedures.recover import recover
from harness.procedures.repair import repair
from tests.support.diagnosis_cases import NB, B, C, D, kicked, situation, with_tls
from tests.support.messages import mentions
from tests.support.views import Cluster, healthy


def set_enable_ssl(cluster: Cluster, to: str = "true") -> Cluster:
    return cluster.set_env("ovn-central", "ENABLE_SSL", to)


def is_refused(plan: Plan) -> bool:
    return "tls-switched" in {check.id for check in plan.refusals}


def test_plans_that_join_server_are_refused_after_tls_is_enabled() -> None:
    all_up, dead = set_enable_ssl(healthy(3, 1)).view(), set_enable_ssl(healthy(3, 1).kill(C)).view()
    assert is_refused(guarded.add(all_up, D))
    assert is_refused(guarded.replace(all_up, C, D))
    assert is_refused(guarded.replace(dead, C, D))
    assert is_refused(repair(set_enable_ssl(kicked(healthy(3), C)).view(), C))
    lost = set_enable_ssl(healthy(3).crash(B).crash(C)).view()
    assert is_refused(recover(lost, (B, C), "", lambda _node: None))


def test_removal_and_stale_member_kick_are_allowed_after_tls_is_enabled() -> None:
    assert not guarded.remove(set_enable_ssl(healthy(4)).view(), D).refusals
    assert not is_refused(repair(set_enable_ssl(healthy(3).ghost(NB, C)).view(), C))


@pytest.mark.parametrize(
    ("cluster", "finding", "databases"),
    [
        (lambda: set_enable_ssl(with_tls(healthy(3)), "false"), "tls-off", ("nb", "sb")),
        (lambda: set_enable_ssl(with_tls(healthy(3)), ""), "tls-off", ("nb", "sb")),
        (lambda: set_enable_ssl(with_tls(healthy(3), NB)), "tls-switched", ("sb",)),
        (lambda: enable_ssl_in_pods_only(healthy(3)), "tls-switched", ("nb", "sb")),
    ],
    ids=["disabled", "empty value", "only nb uses TLS", "enabled only in pods"],
)
def test_tls_mismatch_finding_names_affected_databases(cluster, finding: str, databases: tuple[str, ...]) -> None:
    (check,) = diagnose(*situation(cluster()))
    assert (check.id, check.databases) == (finding, databases)
    assert mentions(check.seen, " and ".join(databases))


def test_plans_that_restart_member_are_refused_after_tls_is_disabled() -> None:
    view = set_enable_ssl(with_tls(healthy(3, 1)), "false").view()
    for plan in (guarded.remove(view, C), guarded.add(view, D), guarded.replace(view, C, D)):
        assert [check.id for check in plan.refusals] == ["tls-off"]
    without_quorum = set_enable_ssl(with_tls(healthy(3)).crash(B).crash(C), "false").view()
    assert "tls-off" in {check.id for check in recover(without_quorum, (B, C), "", lambda _node: None).refusals}


def enable_ssl_in_pods_only(cluster: Cluster) -> Cluster:
    for pod in cluster.central():
        cluster.put_pod(pod.name, env={**pod.env, "ENABLE_SSL": "true"})
    return cluster


def test_matching_tls_setting_causes_no_finding() -> None:
    assert diagnose(set_enable_ssl(with_tls(healthy(3))).view()) == ()


def test_cli_detects_tls_mismatch_in_pasted_input(tmp_path: Path) -> None:
    """The input is the status of a single member and the Deployment as JSON."""
    view = healthy(1, 1).view()
    (pod,), (node, spare) = view.pods_of("ovn-central"), view.nodes
    statuses = [status for database in DATABASES for _, status in view.statuses(database)]
    text = f"NAME READY STATUS RESTARTS AGE IP NODE\n{pod.name} 1/1 Running 0 9d {node.address} {node.name}\n\n"
    text += "NAME STATUS ROLES AGE VERSION INTERNAL-IP\n"
    text += "".join(
        f"{listed_node.name} Ready <none> 9d v1.30.2 {listed_node.address}\n" for listed_node in (node, spare)
    )
    text += "\n" + "\n".join(map(render, statuses))
    env = [{"name": "ENABLE_SSL", "value": "true"}, {"name": "NODE_IPS", "value": node.address}]
    mounts = [{"name": "host-config-ovn", "mountPath": "/etc/ovn"}]
    container = {"name": "ovn-central", "image": "kubeovn/kube-ovn:v1.13.15", "env": env, "volumeMounts": mounts}
    template = {
        "metadata": {"labels": {"app": "ovn-central"}},
        "spec": {
            "hostNetwork": True,
            "containers": [container],
            "nodeSelector": {"kube-ovn/role": "master"},
            "volumes": [{"name": "host-config-ovn", "hostPath": {"path": "/etc/origin/ovn"}}],
        },
    }
    central = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "ovn-central"}}
    central["spec"] = {"replicas": 1, "template": template}
    files = [tmp_path / "cluster.txt", tmp_path / "central.json"]
    files[0].write_text(text, encoding="utf-8")
    files[1].write_text(json.dumps(central), encoding="utf-8")
    status_result = CliRunner().invoke(cli, ["status", "--exit-code", *map(str, files)])
    assert status_result.exit_code == 3, status_result.output
    assert mentions(status_result.output, "tls-switched", "TLS", "nb and sb", "TCP")
    plan_result = CliRunner().invoke(cli, ["plan", "add", spare.name, "--accept-stall", *map(str, files)])
    assert plan_result.exit_code == 3, plan_result.output
    assert "tls-switched" in plan_result.output
