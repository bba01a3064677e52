"""Require a test for each command with which ``ovnswap explain`` tells an operator to change a cluster.

A command counts as a change unless ``READ_ONLY`` matches it. If you add one to a remediation or a code block, add a
test that takes it from the output with ``read_explained_command`` and runs it. Then list it in ``EXECUTED``.
"""

import re
from pathlib import Path

import pytest

from harness.cli.commands.explain import list_entries
from harness.cluster import DATABASES, Database, health
from harness.cluster.addresses import join_list
from harness.cluster.faults import Fault, FaultKind
from tests.support.paths import ROOT
from tests.support.truth.console import run_command
from tests.support.truth.environment import CliEnvironment
from tests.support.truth.explained_commands import find_commands, read_explained_command
from tests.support.truth.printed_commands import C, assert_no_harm, create_environment, run_printed, select_checks

pytestmark = pytest.mark.slow

READ_ONLY = re.compile(
    r"kubectl (?:get|describe|logs|wait|rollout status|ko [ns]b status)\b"
    r"|ovsdb-tool (?:check-cluster|db-is-clustered)\b|ovsdb-client backup "
)
COMPACTION = (
    "kubectl exec -n kube-system POD -c ovn-central -- "
    "ovn-appctl -t /var/run/ovn/ovnsb_db.ctl ovsdb-server/compact OVN_Southbound"
)
NB_LEADER = "kubectl exec -n kube-system <LEADER-POD> -- ovn-appctl -t /var/run/ovn/ovnnb_db.ctl"
HEALTH_CHECK = f"{NB_LEADER} cluster/status OVN_Northbound | grep -cE 'last msg [0-9]{{1,4}} ms' | grep -qx 2 || exit 1"
EXECUTED = {
    ("FILES-INTACT", COMPACTION): "test_compaction_rewrites_deleted_file",
    ("REMAINING-FILES", COMPACTION): "test_compaction_rewrites_deleted_file",
    ("empty-nb", "kubectl rollout restart deployment/kube-ovn-controller -n kube-system"): (
        "test_restart_replaces_only_controller_pods"
    ),
    ("DRIFT", "kubectl set env ds/ovs-ovn -n kube-system -c openvswitch OVN_DB_IPS=LIST"): (
        "test_set_env_updates_every_ovs_pod"
    ),
    ("NO-KICK", f"{NB_LEADER} cluster/kick OVN_Northbound <ID>"): "test_kicks_remove_dead_member",
    ("KICK-HEALTH", HEALTH_CHECK): "test_health_check_fails_only_if_member_is_down",
    ("stale-client", "ovn-appctl -t ovn-controller sb-cluster-state-reset"): "test_reset_is_accepted_in_ovs_pod",
    ("write-stalls", "ovn-nbctl remove NB_Global . external_ids ovnswap -- remove NB_Global . options ovnswap"): (
        "test_explained_command_removes_only_keys_of_write_probe"
    ),
}
"""The test that runs each command, by the ID that explains it."""
INCOMPLETE = {
    ("exec-failed", "kubectl works"),
    ("STRATEGY", "kubectl patch"),
    ("northd-probe-too-short", "ovn-nbctl set"),
    ("SCALE-EARLY", "kubectl scale"),
    ("NO-SCALE", "kubectl scale deployment ovn-central"),
    ("REPLICAS", "kubectl scale deployment ovn-central"),
    ("CLIENTS-FORGOTTEN", "kubectl set env"),
    ("FILES-LEFT", "rm -rf"),
}
"""Mentions of programs that lack the arguments to change anything. Most refer to a finding's or a runbook's command."""


@pytest.fixture
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> CliEnvironment:
    return create_environment(tmp_path, monkeypatch)


@pytest.mark.essential
def test_every_explained_change_is_executed_by_test() -> None:
    # That topic lists the forms that lint recognizes in a user's runbook. It does not advise running them.
    entries = [entry for entry in list_entries() if entry.id != "supported-commands"]
    found = {(entry.id, command) for entry in entries for command in find_commands(entry.remediation, entry.details)}
    assert {pair for pair in found if not READ_ONLY.match(pair[1])} == {*EXECUTED, *INCOMPLETE}
    sources = "".join(path.read_text() for path in (ROOT / "tests").rglob("test_*_commands.py"))
    assert [name for name in EXECUTED.values() if f"\ndef {name}(" not in sources] == []


def test_compaction_rewrites_deleted_file(environment: CliEnvironment) -> None:
    lab = environment.lab
    pod = lab.view().pods_of("ovn-central")[0]
    assert lab.remove_directory(pod.node, ("ovnsb_db.db",)).ok
    assert "ovnsb_db.db" not in lab.files(pod.node).names
    assert run_command(lab, COMPACTION.replace("POD", pod.name)).code == 0
    assert "ovnsb_db.db" in lab.files(pod.node).names


def test_restart_replaces_only_controller_pods(environment: CliEnvironment) -> None:
    lab = environment.lab
    lab.sleep(120.0)  # Kubernetes deletes the pods of the reserve machines.
    before = lab.view()
    with assert_no_harm(lab):
        run_printed(lab, read_explained_command("empty-nb", "kubectl rollout restart"), "sleep 120")
    after = lab.view()
    replaced = {pod.name for pod in before.pods} - {pod.name for pod in after.pods}
    assert replaced == {pod.name for pod in before.pods_of("kube-ovn-controller")} != set()
    assert all(pod.ready for pod in after.pods_of("kube-ovn-controller"))


def test_set_env_updates_every_ovs_pod(environment: CliEnvironment) -> None:
    lab = environment.lab
    addresses = join_list(lab.view().node_ips)
    run_printed(lab, f"kubectl set env daemonset/ovs-ovn -n kube-system OVN_DB_IPS={lab.spec.address(C)}", "sleep 300")
    assert select_checks(environment, "DRIFT", "status")
    with assert_no_harm(lab):
        run_printed(lab, read_explained_command("DRIFT", "kubectl").replace("LIST", addresses), "sleep 300")
    assert {pod.env["OVN_DB_IPS"] for pod in lab.view().pods_of("ovs")} == {addresses}
    assert select_checks(environment, "DRIFT", "status") == []


def read_for_leader(lab, name: str, database: Database) -> str:
    """Return the explained command for nb, adapted to the leader of ``database`` as the text advises."""
    view = lab.view()
    command = read_explained_command(name, "kubectl exec").replace("ovnnb_db", f"ovn{database}_db")
    pod = view.central_pod(view.leader(database)[0])
    return command.replace(Database.NB.schema, database.schema).replace("<LEADER-POD>", pod.name)


@pytest.mark.parametrize("database", DATABASES)
def test_health_check_fails_only_if_member_is_down(environment: CliEnvironment, database: Database) -> None:
    lab = environment.lab
    assert run_command(lab, read_for_leader(lab, "KICK-HEALTH", database)).code == 0
    lab.inject(Fault(FaultKind.NODE_DOWN, (C,)))
    lab.sleep(60.0)
    assert run_command(lab, read_for_leader(lab, "KICK-HEALTH", database)).code == 1


def test_kicks_remove_dead_member(environment: CliEnvironment) -> None:
    lab, address = environment.lab, environment.lab.spec.address(C)
    lab.inject(Fault(FaultKind.NODE_DOWN, (C,)))
    lab.sleep(60.0)
    with assert_no_harm(lab):
        for database in DATABASES:
            (entry,) = (entry for entry in health.members(lab.view(), database) if address in entry.address)
            run_printed(lab, read_for_leader(lab, "NO-KICK", database).replace("<ID>", entry.sid4))
    assert [len(health.member_hosts(lab.view(), database)) for database in DATABASES] == [2, 2]
    assert address not in health.all_member_hosts(lab.view())


def test_reset_is_accepted_in_ovs_pod(environment: CliEnvironment) -> None:
    """The lab runs no ovn-controller, so it only checks the arguments against those that a recovery sends."""
    lab, command = environment.lab, read_explained_command("stale-client", "ovn-appctl")
    exec_in_pod = f"kubectl exec -n kube-system {lab.view().pods_of('ovs')[0].name} --"
    assert run_command(lab, f"{exec_in_pod} {command}").code == 0


@pytest.mark.parametrize("is_member_down", [False, True])
def test_check_before_kick_fails_only_if_member_is_down(environment: CliEnvironment, is_member_down: bool) -> None:
    """The command changes nothing, but a runbook relies on it to prevent a kick that would lose quorum."""
    lab, command = environment.lab, read_explained_command("KICK-HEALTH", "kubectl")
    if is_member_down:
        lab.inject(Fault(FaultKind.NODE_DOWN, (C,)))
        lab.sleep(60.0)
    assert run_command(lab, f"({command})").code == int(is_member_down)
