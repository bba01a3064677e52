"""Tests for the changes that the Kubernetes executor makes, and for its lock, against a fake API server."""

import os
import socket
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.importorskip("kubernetes", reason="the package kubernetes is missing: pip install 'ovnswap[kube]'")

import re

from harness import executor as harness_executor
from harness.cluster import Database
from harness.errors import Inconclusive, Refused, StepFailed
from harness.executor import MUTATING_METHODS
from harness.executors import kube
from harness.executors.kube import node_directory, pod_exec
from harness.executors.kube.executor import KubernetesExecutor
from tests.support.api_server import (
    DEPLOYMENT,
    LEASE,
    UID,
    ApiServer,
    Socket,
    api_server,
    fill,
    kubeconfig,
    pod,
    status,
)
from tests.support.messages import mentions, numbers_in

NODE = "/api/v1/nodes/n1"
POD = "/api/v1/namespaces/kube-system/pods/ovn-central-1"


@pytest.fixture
def server() -> Iterator[ApiServer]:
    with api_server() as running:
        fill(running)
        yield running


@pytest.fixture
def config(server: ApiServer, tmp_path: Path) -> Path:
    return kubeconfig(tmp_path / "config", server.url)


@pytest.fixture
def executor(config: Path) -> Iterator[KubernetesExecutor]:
    connected = kube.connect(config, "lab", UID)
    connected.api.base_retry_timeout = 2.0
    connected.acquire("run-1")
    connected.view()
    yield connected
    connected.close()


METHOD_ARGUMENTS: dict[str, tuple[object, ...]] = {
    "kick": (Database.NB, "n1", "abcd"),
    "move_leadership": (Database.NB, "n1"),
    "control_northd": ("n1", "pause", "resume"),
    "reconnect_sb_clients": ("n1",),
    "compact_log": (Database.NB, "n1"),
    "set_election_timer": (Database.NB, "n1", 10_000),
    "save_election_timer": (Database.NB, 5000),
    "set_northd_probe": ("n1", 30_000),
    "save_northd_probe": (5000,),
    "label_node": ("n1", "kube-ovn/role", None),
    "annotate_pod": ("ovn-central-1", "x", "y"),
    "scale": ("ovn-central", 2),
    "set_env": ("Deployment", "ovn-central", "NODE_IPS", "10.0.0.1"),
    "set_env_in_all_containers": ("Deployment", "ovn-central", "NODE_IPS", "10.0.0.1"),
    "patch_rollout": ("ovn-central",),
    "pause": ("ovn-central",),
    "resume": ("ovn-central",),
    "delete_pod": ("ovn-central-1",),
    "delete_pods": ("ovn-central",),
    "remove_directory": ("n1",),
    "set_aside": ("n1", ("ovnnb_db.db",)),
    "found_cluster": (Database.NB, "n1"),
    "restore": (Database.NB, "n1", Path(__file__)),
    "restore_rows": (Database.NB, "n1", b"[]"),
    "delete_ports": ("n1", b"[]"),
    "stage_backup": (Database.NB, "n1", Path(__file__), "staged"),
    "reset_agents": (),
    "reconnect_agents": (("10.0.0.1",),),
    "remove_chassis": ("n1",),
    "cordon": ("n1", True),
    "delete_node": ("n1",),
    "restart_rollout": ("Deployment", "ovn-central"),
}
LAB_ONLY_METHODS = {"stop_machine", "convert_file", "use_converted"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", sorted({*MUTATING_METHODS, "control_northd", "reconnect_sb_clients"} - LAB_ONLY_METHODS)
)
def test_every_mutating_method_fails_without_lock(server: ApiServer, config: Path, name: str) -> None:
    sent = []

    def command(socket: Socket, arguments: list[str]) -> None:
        if node_directory.LIST_SCRIPT not in arguments:  # Listing files is read-only.
            sent.append(arguments)
        socket.end()

    server.exec = command
    server.answers["POST", POD.rpartition("/")[0]] = status(403, "forbidden")
    connected = kube.connect(config, "lab", UID, may_create_pods=True)
    server.objects[DEPLOYMENT]["spec"]["paused"] = name == "resume"
    sent.clear()  # Ignore the query for the OVS version that connect() sends.
    with pytest.raises(StepFailed, match=r"does not hold .*\block\b"):
        getattr(connected, name)(
            *METHOD_ARGUMENTS[name], **({"min_ready_seconds": 5} if name == "patch_rollout" else {})
        )
    assert server.changes() == []
    assert sent == []


def test_reconnection_retries_and_reports_failing_pod_without_stopping(
    server: ApiServer, executor: KubernetesExecutor
) -> None:
    """The pods on n1 succeed on the second attempt, pod 2 always fails, and n3 is NotReady."""
    nodes = {"ovs-ovn-2": 2, "ovs-ovn-3": 3, **{f"ovs-ovn-{number}": 1 for number in range(10, 35)}}
    for name, number in {**nodes, "ovs-ovn-dpdk-1": 1}.items():
        item = pod(number)
        item["metadata"] |= {"name": name, "labels": {"app": "ovs" if name in nodes else "ovs-dpdk"}}
        item["status"]["containerStatuses"][0]["name"] = "openvswitch"
        server.put(f"/api/v1/namespaces/kube-system/pods/{name}", item)
    server.objects["/api/v1/nodes/n3"]["status"]["conditions"][0]["status"] = "False"
    exec_targets: list[str] = []

    def command(socket: Socket, arguments: list[str]) -> None:
        name = socket.path.partition("/exec")[0].rpartition("/")[2]
        exec_targets.append(name)
        socket.end(0 if nodes[name] == 1 and exec_targets.count(name) == 2 and arguments[-1] == "fd00::4" else 1)

    server.exec = command
    reply = executor.reconnect_agents(("fd00::4",))
    assert reply.ok
    assert reply.text.startswith("25 of 26 ")
    assert re.findall(r"ovs-ovn-\d+", reply.text) == ["ovs-ovn-2"]
    assert set(exec_targets) == set(nodes) - {"ovs-ovn-3"}


def test_ovs_agent_reset_error_names_only_pods_that_keep_failing(
    server: ApiServer, executor: KubernetesExecutor
) -> None:
    """Pod 1 succeeds on the second attempt, pod 2 (DPDK) always fails, and pod 3 is on a NotReady node."""
    for number in (1, 2, 3):
        item = pod(number)
        item["metadata"] |= {"name": f"ovs-ovn-{number}", "labels": {"app": "ovs-dpdk" if number == 2 else "ovs"}}
        item["status"]["containerStatuses"][0]["name"] = "openvswitch"
        server.put(f"/api/v1/namespaces/kube-system/pods/ovs-ovn-{number}", item)
    server.objects["/api/v1/nodes/n3"]["status"]["conditions"][0]["status"] = "False"
    exec_targets: list[str] = []

    def command(socket: Socket, _arguments: list[str]) -> None:
        name = socket.path.partition("/exec")[0].rpartition("/")[2]
        exec_targets.append(name)
        socket.end(0 if name == "ovs-ovn-1" and exec_targets.count(name) == 2 else 1)

    server.exec = command
    with pytest.raises(StepFailed) as caught:
        executor.reset_agents()
    assert numbers_in(caught.value.seen) == [1, 2]
    assert re.findall(r"ovs-ovn-\d", caught.value.seen) == ["ovs-ovn-2"]
    assert "ovs-ovn-3" not in exec_targets


def test_patch_uses_resource_version_as_precondition(server: ApiServer, executor: KubernetesExecutor) -> None:
    version = server.objects[DEPLOYMENT]["metadata"]["resourceVersion"]
    executor.scale("ovn-central", 2)
    assert server.objects[DEPLOYMENT]["spec"]["replicas"] == 2
    assert {"metadata": {"resourceVersion": version}, "spec": {"replicas": 2}} in server.bodies


def test_scale_fails_if_another_client_changed_deployment_since_last_poll(
    server: ApiServer, executor: KubernetesExecutor
) -> None:
    item = server.objects[DEPLOYMENT]
    item["metadata"]["generation"] += 1
    item["metadata"]["managedFields"] = [{"manager": "helm", "time": "2026-11-24T00:00:00Z"}]
    with pytest.raises(StepFailed) as caught:
        executor.scale("ovn-central", 2)
    assert mentions(caught.value.seen, "helm", "generation", 4, 5)
    assert item["spec"]["replicas"] == 3


@pytest.mark.slow
def test_patch_is_not_resent_if_lost_request_was_applied(server: ApiServer, executor: KubernetesExecutor) -> None:
    def apply_and_time_out() -> tuple[int, dict[str, object]]:
        del server.answers["PATCH", DEPLOYMENT]
        item = server.objects[DEPLOYMENT]
        item["spec"]["replicas"] = 2
        item["metadata"]["generation"] += 1
        server.put(DEPLOYMENT, item)
        return status(504, "timeout")

    server.answers["PATCH", DEPLOYMENT] = apply_and_time_out
    executor.scale("ovn-central", 2)
    assert [c for c in server.changes() if "deployments" in c] == [f"PATCH {DEPLOYMENT}"]


def test_patch_is_inconclusive_if_responses_keep_timing_out(server: ApiServer, executor: KubernetesExecutor) -> None:
    executor.api.base_retry_timeout = 0.0
    server.answers["PATCH", NODE] = status(504, "timeout")
    with pytest.raises(Inconclusive, match="node n1: timeout"):
        executor.label_node("n1", "kube-ovn/role", None)


def test_forbidden_patch_reports_missing_permission(server: ApiServer, executor: KubernetesExecutor) -> None:
    server.answers["PATCH", NODE] = status(403, 'nodes "n1" is forbidden')
    with pytest.raises(StepFailed, match=r'nodes "n1" is forbidden.*\bpermission'):
        executor.label_node("n1", "kube-ovn/role", None)


def test_delete_pod_uses_uid_as_precondition(server: ApiServer, executor: KubernetesExecutor) -> None:
    executor.delete_pod("ovn-central-1")
    assert POD not in server.objects
    assert {"preconditions": {"uid": "uid-1"}} in server.bodies
    with pytest.raises(StepFailed, match="not found"):
        executor.delete_pod("ovn-central-1")


def test_kick_without_response_is_inconclusive_and_not_retried(server: ApiServer, executor: KubernetesExecutor) -> None:
    received = []

    def command(socket: Socket, arguments: list[str]) -> None:
        received.append(arguments[-3:])
        socket.close()

    server.exec = command
    with pytest.raises(Inconclusive, match=r"cluster/kick.*ovn-central-1"):
        executor.kick(Database.NB, "n1", "abcd")
    assert received == [["cluster/kick", "OVN_Northbound", "abcd"]]


def test_kick_returns_server_error_as_reply(server: ApiServer, executor: KubernetesExecutor) -> None:
    def command(socket: Socket, _arguments: list[str]) -> None:
        socket.send(2, b"unknown server abcd\novs-appctl: nb: server returned an error\n")
        socket.end(2)

    server.exec = command
    assert executor.kick(Database.SB, "n2", "abcd") == harness_executor.Reply(2, "unknown server abcd")


def test_remove_chassis_skips_terminating_and_unready_pods(server: ApiServer, executor: KubernetesExecutor) -> None:
    """A pod on a node that is down stays Terminating for a long time, and its container still appears to be running."""
    server.objects[POD]["metadata"]["deletionTimestamp"] = "2026-11-24T00:00:00Z"
    server.objects[POD.replace("-1", "-2")]["status"]["conditions"][0]["status"] = "False"
    exec_targets = []

    def command(socket: Socket, _arguments: list[str]) -> None:
        exec_targets.append(socket.path.partition("/exec")[0])
        socket.end()

    server.exec = command
    assert executor.remove_chassis("n1").ok
    assert exec_targets == [POD.replace("-1", "-3")]


@pytest.mark.parametrize("code", [0, 137])
def test_database_file_is_unknown_if_its_check_prints_no_exit_status(
    server: ApiServer, executor: KubernetesExecutor, code: int
) -> None:
    def command(socket: Socket, arguments: list[str]) -> None:
        socket.send(1, b"ovnnb_db.db\n" if arguments[2] == node_directory.LIST_SCRIPT else b"== ovnnb_db.db\n")
        socket.end(0 if arguments[2] == node_directory.LIST_SCRIPT else code)

    server.exec = command
    server.answers["POST", POD.rpartition("/")[0]] = status(403, "forbidden")
    files = executor.files("n1")
    assert files.names == ("ovnnb_db.db",)
    assert not files.is_known(Database.NB)


def test_bootstrap_pod_uses_pull_credentials_and_database_timeout(
    server: ApiServer, executor: KubernetesExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    pods = POD.rpartition("/")[0]

    def started() -> tuple[int, dict[str, object]]:
        item = {**server.bodies[-1], "status": {"containerStatuses": [{"name": "files", "state": {"running": {}}}]}}
        server.put(f"{pods}/{item['metadata']['name']}", item)
        return 201, item

    server.answers["POST", pods] = started
    server.exec = lambda socket, _arguments: socket.end()
    central = next(item for path, item in server.objects.items() if path.endswith("/deployments/ovn-central"))
    account = {"serviceAccountName": "ovn-ovs", "imagePullSecrets": [{"name": "registry"}]}
    central["spec"]["template"]["spec"].update(account)
    assert executor.found_cluster(Database.NB, "n1").ok
    (pod,) = [body for body in server.bodies if isinstance(body, dict) and body.get("kind") == "Pod"]
    assert {key: pod["spec"][key] for key in account} == account, "the pod needs these to pull its image"
    monkeypatch.setattr(node_directory, "DATABASE_TIMEOUT", 0.0)
    with pytest.raises(Inconclusive, match="within 0 s"):
        executor.found_cluster(Database.NB, "n1")
    assert not [path for path in server.objects if "ovnswap-files" in path]


def _annotate_lease(server: ApiServer, **annotations: str) -> None:
    item = server.objects[LEASE]
    item["metadata"]["annotations"].update({f"ovnswap/{k}": v for k, v in annotations.items()})
    server.put(LEASE, item)


def test_acquire_takes_over_lock_of_exited_local_process_immediately(
    server: ApiServer, config: Path, executor: KubernetesExecutor
) -> None:
    exited_pid = os.fork()
    if exited_pid == 0:
        os._exit(0)
    os.waitpid(exited_pid, 0)
    _annotate_lease(server, host=socket.gethostname(), pid=str(exited_pid))
    other = kube.connect(config, "lab", UID)
    left = other.acquire("run-2")
    assert left is not None
    assert left.pid == exited_pid
    other.close()


def test_permission_check_lists_all_missing_permissions_and_changes_nothing(server: ApiServer, config: Path) -> None:
    connected = kube.connect(config, "lab", UID)
    connected.require("observe", "operate", "clean")
    server.lacking = {("patch", "nodes"), ("create", "pods/exec"), ("update", "leases")}
    with pytest.raises(Refused) as refused:
        connected.require("observe", "operate")
    assert refused.value.seen.endswith(
        " create pods/exec -n kube-system; patch nodes; update leases.coordination.k8s.io -n kube-system"
    )
    assert server.changes() == []


def test_read_error_after_change_raises_step_failed(server: ApiServer, executor: KubernetesExecutor) -> None:
    executor.scale("ovn-central", 2)
    executor.api.base_retry_timeout = 0.0
    server.answers["GET", DEPLOYMENT] = status(503, "busy")
    with pytest.raises(StepFailed, match="busy"):
        executor.scale("ovn-central", 3)


def test_delete_pods_deletes_all_pods_of_app(server: ApiServer, executor: KubernetesExecutor) -> None:
    names = {f"ovn-central-{number}" for number in (1, 2, 3)}
    assert set(executor.delete_pods("ovn-central")) == names
    assert not [path for path in server.objects if "/pods/" in path]


def test_file_listing_works_in_pod_with_volumes_other_than_host_path(
    server: ApiServer, executor: KubernetesExecutor
) -> None:
    """Real pods also have a projected volume for the service account token."""

    def command(socket: Socket, arguments: list[str]) -> None:
        socket.send(1, b"ovnnb_db.hdr\n" if arguments[2] == node_directory.LIST_SCRIPT else b"")
        socket.end()

    server.exec = command
    server.objects[POD]["spec"]["volumes"] = [
        {"name": "token", "projected": {}},
        *server.objects[POD]["spec"]["volumes"],
    ]
    assert executor.files("n1").names == ("ovnnb_db.hdr",)


def test_exec_uses_daemon_thread_so_hung_command_cannot_block_exit(
    server: ApiServer, executor: KubernetesExecutor
) -> None:
    over = threading.Event()
    server.exec = lambda socket, _arguments: (over.wait(), socket.end())
    job = pod_exec.ExecJob(
        executor.api, pod_exec.ContainerRef("kube-system", "ovn-central-1", "ovn-central"), ["true"], 30.0
    )
    daemons = {thread.daemon for thread in threading.enumerate() if thread.name.startswith("exec ")}
    over.set()
    assert job.result().ok
    assert daemons == {True}
