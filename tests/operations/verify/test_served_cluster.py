"""Tests for the evidence that nb serves the cluster and that pods work, with ``--backend kube`` on the simulator."""

import json
import re
import shlex
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

from dataclasses import replace

from harness.cluster import CENTRAL, Database, NodeFiles, Versions
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.nb_ports import OwnerResource
from harness.cluster.spec import ClusterSpec
from harness.executor import Reply
from harness.executors.kube import pod_exec
from harness.executors.kube.executor import KubernetesExecutor
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures.steps.ports import read_owners
from tests.support.operations.operators import Operators
from tests.support.operations.pod_ports import SimulatedPodPorts, build_pod
from tests.support.truth.faults import left_files
from tests.support.views import names_of

pytestmark = pytest.mark.slow

A, B, C, D = names_of(4)
VERSIONS = Versions((1, 30), "v1.14.41", "3.5.4")
"""A release in which ovs-ovn does not mount the database directory."""


@pytest.fixture
def start(tmp_path, monkeypatch):
    with ExitStack() as labs:

        def start(pods=2, **spec):
            lab = labs.enter_context(closing(SimulatedExecutor(ClusterSpec(versions=VERSIONS, **spec))))
            operators = Operators(lab, tmp_path, monkeypatch)
            ports = SimulatedPodPorts(operators)
            for number in range(pods):
                assert ports.create_pod(f"app{number}", f"10.16.0.{number + 2}")
            lab.sleep(10)  # An empty sb cannot be backed up, so wait for ovn-northd.
            return operators, ports

        yield start


def run(operators, *arguments):
    """Return the exit code and the checks that did not pass, by ID."""
    result = operators.type(*arguments, "-o", "json")
    checks = json.loads(result.stdout)["checks"]
    return result.exit_code, {check["id"]: check for check in checks if check["verdict"] != "ok"}


def back_up(operators, tmp_path):
    assert operators.type("backup", "--backups", str(tmp_path / "saved")).exit_code == 0
    return str(next(tmp_path.glob("saved/*/*/ovnnb_db.db")))


def add_pod_without_port(lab, name="lost"):
    lab.kube.store.create("Pod", "default", build_pod(name, "10.16.1.1"))


def lose_all_files(lab, *members):
    lab.scale(CENTRAL, 0)
    lab.sleep(60)
    lab.inject(Fault(FaultKind.WIPE, members))
    lab.scale(CENTRAL, len(members))
    lab.sleep(400)


def move_pods_to_other_cluster(ports):
    for name in ports.pods:
        ports.lab.kube.store.delete("Pod", "default", name)


@pytest.mark.usefixtures("real_ovsdb")
@pytest.mark.parametrize("clients", [False, True], ids=["hosted", "backup of other cluster"])
def test_restore_keeps_ports_that_match_nothing_in_cluster(start, tmp_path, clients):
    operators, ports = start(clients=clients)
    move_pods_to_other_cluster(ports)
    result = operators.type("apply", "restore", back_up(operators, tmp_path), "--yes")
    assert (result.exit_code, len(ports.read_ports())) == (0, 2), result.output
    assert "ports:   NOT CHECKED" in result.stdout
    assert "to delete" not in result.output.lower()
    assert ("restart kube-ovn-controller in the cluster" in " ".join(result.stdout.split())) is not clients


def test_recovery_keeps_ports_of_hosted_cluster(start):
    operators, ports = start(clients=False)
    move_pods_to_other_cluster(ports)
    ports.lab.inject(Fault(FaultKind.NODE_DOWN, (B, C)))
    ports.lab.sleep(120)
    result = operators.type("apply", "recover", "--gone", B, "--gone", C, "--yes", "--no-write-probe")
    assert (result.exit_code, len(ports.read_ports())) == (0, 2), result.output
    assert "ports:   NOT CHECKED" in result.stdout
    assert "OvnSnatRule" in result.stdout


def test_verify_neither_fails_nor_advises_deletion_if_host_has_its_own_pods(start):
    operators, ports = start(clients=False)
    move_pods_to_other_cluster(ports)
    add_pod_without_port(ports.lab, "app0")
    code, checks = run(operators, "verify")
    assert (code, checks["PORTS"]["commands"]) == (0, [])
    assert "NOT CHECKED" in checks["PORTS"]["seen"]


@pytest.mark.parametrize("pods", [0, 2])
def test_verify_and_status_pass_with_and_without_pods(start, pods):
    operators, _ = start(pods)
    code, checks = run(operators, "verify")
    assert (code, {"PORTS", "NORTHD"} & set(checks)) == (0, set())
    assert operators.type("verify").stdout.startswith("healthy\n")
    assert operators.type("status", "--exit-code").exit_code == 0


def test_verify_fails_if_allocated_pod_has_no_port(start):
    operators, ports = start()
    add_pod_without_port(ports.lab)
    code, checks = run(operators, "verify")
    assert code == 1
    assert checks["PORTS"]["seen"].endswith(": pod default/lost")


@pytest.mark.parametrize("outcome", ["port appears", "pod is deleted"])
def test_verify_passes_if_port_is_missing_only_briefly(start, outcome):
    operators, ports = start()
    add_pod_without_port(ports.lab)
    waits = []

    def resolve():
        waits.append(outcome)
        ports.lab.kube.store.delete("Pod", "default", "lost")
        if outcome == "port appears":
            assert ports.create_pod("lost", "10.16.1.1")

    operators.before("sleep", resolve)
    assert (run(operators, "verify")[0], len(waits)) == (0, 1)


def test_verify_does_not_wait_for_pods_that_start_during_check(start):
    operators, ports = start()
    operators.before(
        "list_port_owners", lambda: ports.create_pod(f"new{len(ports.pods)}", f"10.16.2.{len(ports.pods)}")
    )
    operators.before("sleep", lambda: pytest.fail("verify has waited"))
    assert run(operators, "verify")[0] == 0
    assert len(ports.pods) > 2


@pytest.mark.parametrize(
    ("kind", "has_port", "is_named"),
    [("switch_lb_vip", False, True), ("switch_lb_vip", True, False), ("", False, False)],
)
def test_verify_names_vip_without_port(start, kind, has_port, is_named):
    operators, ports = start()
    store, versions = ports.lab.kube.store, [{"name": "v1", "served": True, "storage": True}]
    spec = {"group": "kubeovn.io", "scope": "Cluster", "names": {"plural": "vips", "kind": "Vip"}, "versions": versions}
    store.create("CustomResourceDefinition", "", {"metadata": {"name": "vips.kubeovn.io"}, "spec": spec})
    status = {"v4ip": "10.16.0.40", "mac": "02:00:00:00:00:40"}
    store.create(
        "Vip", "", {"metadata": {"name": "lb"}, "spec": {"namespace": "default", "type": kind}, "status": status}
    )
    if has_port:
        assert ports.create_pod("lb", "10.16.0.40")
        store.delete("Pod", "default", "lb")
    code, checks = run(operators, "verify")
    assert (code, checks.get("PORTS", {}).get("seen")) == (0, "VIP default/lb has no port" if is_named else None)


@pytest.mark.usefixtures("real_ovsdb")
def test_empty_nb_blocks_changes_until_advised_restore(start, tmp_path):
    operators, ports = start(spares=1)
    backup = back_up(operators, tmp_path)
    lose_all_files(ports.lab, A, B, C)
    status = operators.type("status", "--exit-code")
    assert (status.exit_code, "empty-nb" in status.stdout) == (3, True)
    assert run(operators, "verify")[0] == 1
    assert operators.type("apply", "add", D, "--yes").exit_code == 3
    result = operators.type("apply", "restore", backup, "--yes")
    assert (result.exit_code, len(ports.read_ports())) == (0, 2), result.output
    assert operators.type("status", "--exit-code").exit_code == 0


def test_empty_nb_is_fixed_by_advised_recovery_from_former_member(start):
    operators, ports = start(members=4)
    assert left_files(SimpleNamespace(lab=ports.lab, removable_members=set()), B, None)
    lose_all_files(ports.lab, A, C, D)
    assert "recover --copy NODE" in " ".join(operators.type("status").stdout.split())
    result = operators.type("apply", "recover", "--copy", B, "--yes", "--no-write-probe")
    assert (result.exit_code, len(ports.read_ports())) == (0, 2), result.output


def test_status_warns_if_ports_cannot_be_read(start):
    operators, _ = start()
    operators.answer_ports = lambda *_: Reply(1, "connection refused")
    assert "ports NOT CHECKED" in operators.type("status").stdout


def pause_northd(lab, *nodes):
    for node in nodes:
        assert lab.control_northd(node, "pause").ok


def test_verify_fails_until_advised_command_resumes_northd(start):
    operators, ports = start()
    pause_northd(ports.lab, A, B, C)
    code, checks = run(operators, "verify")
    assert (code, len(checks["NORTHD"]["commands"])) == (1, 3)
    words = shlex.split(checks["NORTHD"]["commands"][0])
    (pod,) = set(words) & set(ports.lab.kube.pods)
    container = pod_exec.ContainerRef("kube-system", pod, CENTRAL)
    assert pod_exec.run(operators.opened[-1], container, words[words.index("--") + 1 :], 10).ok
    assert run(operators, "verify")[0] == 0


def test_verify_passes_if_one_northd_is_left(start):
    operators, ports = start()
    pause_northd(ports.lab, A, B)
    assert run(operators, "verify")[0] == 0


def test_verify_waits_for_northd_after_election(start):
    operators, ports = start()
    lab, states = ports.lab, []

    def stop_leader_once():
        if not states:
            lab.inject(Fault(FaultKind.NODE_DOWN, (lab.view().leader(Database.SB)[0],)))
            lab.sleep(1)
        states.append(any("active" in lab.control_northd(node, "status").text for node in (A, B, C)))

    operators.before("control_northd", stop_leader_once)
    code, checks = run(operators, "verify")
    assert "NORTHD" not in checks
    assert (code, "MEMBER-FILES" in checks) == (7, True), "the files on the stopped node cannot be checked"
    assert (states[0], states[-1]) == (False, True)


def check_deletion(operators, node):
    code, checks = run(operators, "check", "stop", node, "--permanent")
    return code, checks.get("LAST-COPY", {}).get("verdict", "ok")


def stop_node(lab, node):
    lab.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    lab.sleep(120)


@pytest.mark.parametrize(("members", "pods"), [(3, 0), (3, 2), (1, 2)])
def test_worker_may_be_deleted(start, members, pods):
    operators, ports = start(pods, members=members, spares=1)
    assert check_deletion(operators, ports.lab.spec.node_names()[-1]) == (0, "ok")


@pytest.mark.parametrize(("pods", "result"), [(2, (0, "warn")), (0, (3, "refused"))])
def test_dead_worker_may_be_deleted_only_if_nb_serves_cluster(start, pods, result):
    operators, ports = start(pods, spares=1)
    stop_node(ports.lab, D)
    assert check_deletion(operators, D) == result


def test_dead_worker_may_not_be_deleted_if_pods_cannot_be_listed(start, monkeypatch):
    operators, ports = start(spares=1)
    stop_node(ports.lab, D)

    def deny_pods(access, resources):
        return replace(read_owners(access, set(resources) - {OwnerResource.PODS}), denied=[OwnerResource.PODS])

    monkeypatch.setattr("harness.operations.node_stop.read_owners", deny_pods)
    assert check_deletion(operators, D) == (3, "refused")


def test_dead_worker_may_not_be_deleted_while_ports_are_missing(start):
    operators, ports = start(spares=1)
    stop_node(ports.lab, D)
    add_pod_without_port(ports.lab)
    assert check_deletion(operators, D) == (3, "refused")


@pytest.mark.parametrize("state", ["has logs", "lost its logs", "is down", "nb was rebuilt"])
def test_former_member_with_only_copy_may_not_be_deleted(start, state, monkeypatch):
    operators, ports = start(members=4)
    assert left_files(SimpleNamespace(lab=ports.lab, removable_members=set()), B, None)
    lose_all_files(ports.lab, A, C, D)
    if state == "lost its logs":
        monkeypatch.setattr(KubernetesExecutor, "list_logs", lambda *_: ("ovn-controller.log",))
    elif state == "is down":
        stop_node(ports.lab, B)
    elif state == "nb was rebuilt":
        assert all(ports._synchronize(name) for name in ports.pods)
    assert check_deletion(operators, B) == (3, "refused")


def replace_member(operators):
    result = operators.type("apply", "replace", B, "--with", D, "--yes", "--no-write-probe")
    assert result.exit_code == 0, result.output
    operators.lab.view()  # Without a new poll, the lab's own changes would conflict with those of the run.


def deny_pod_list(monkeypatch):
    original = KubernetesExecutor.list_port_owners

    def list_owners(executor, resource):
        return None if resource is OwnerResource.PODS else original(executor, resource)

    monkeypatch.setattr(KubernetesExecutor, "list_port_owners", list_owners)


@pytest.mark.parametrize("state", ["is up", "is down", "lists renamed files"])
def test_replaced_member_may_be_deleted_only_while_nb_has_ports(start, state, monkeypatch):
    operators, ports = start(spares=1)
    replace_member(operators)
    if state == "is down":
        stop_node(ports.lab, B)
    elif state == "lists renamed files":
        renamed, original = NodeFiles(B, ("ovnnb_db.db.aside-1",)), KubernetesExecutor.files
        monkeypatch.setattr(
            KubernetesExecutor, "files", lambda kube, node: renamed if node == B else original(kube, node)
        )
    assert check_deletion(operators, B) == (0, "warn")

    lose_all_files(ports.lab, A, C, D)
    code, checks = run(operators, "check", "stop", B, "--permanent")
    assert (code, run(operators, "verify")[0]) == (3, 1)
    option = re.search(r"--accept-finding [^\s;]+", checks["LAST-COPY"]["todo"])[0].split()
    assert run(operators, "check", "stop", B, "--permanent", *option)[0] == 0
    assert ports.create_pod("newer", "10.16.0.99")
    assert check_deletion(operators, B) == (3, "refused"), "one new port does not show that nb has its data"

    assert all(ports._synchronize(name) for name in ports.pods)
    # The cluster IDs have changed since the replacement, so the run's record says nothing about unlisted files.
    assert check_deletion(operators, B) == ((0, "warn") if state == "lists renamed files" else (3, "refused"))


def test_replaced_member_may_not_be_deleted_if_nb_does_not_respond(start):
    operators, _ = start(spares=1)
    replace_member(operators)
    operators.answer_ports = lambda *_: Reply(142, "Alarm clock")
    assert check_deletion(operators, B) == (3, "refused")


@pytest.mark.parametrize("is_nb_empty", [False, True])
def test_deletion_check_reports_that_pods_were_not_listed(start, monkeypatch, is_nb_empty):
    operators, ports = start(spares=2)
    replace_member(operators)
    if is_nb_empty:
        lose_all_files(ports.lab, A, C, D)
    deny_pod_list(monkeypatch)
    code, checks = run(operators, "check", "stop", B, "--permanent")
    assert code == (3 if is_nb_empty else 0)
    # New cluster IDs are reason enough to refuse the deletion of a former member.
    assert ("has run ovn-central" if is_nb_empty else "ovnswap-ports") in checks["LAST-COPY"]["seen"]
    assert check_deletion(operators, ports.lab.spec.node_names()[-1])[0] == code


def test_reboot_check_of_worker_needs_no_exec(start, monkeypatch):
    operators, _ = start(spares=1)
    monkeypatch.setattr(pod_exec, "ExecJob", lambda *_: pytest.fail("exec"))
    monkeypatch.setattr(KubernetesExecutor, "view", lambda *_: pytest.fail("view"))
    assert operators.type("check", "stop", D).exit_code == 0
