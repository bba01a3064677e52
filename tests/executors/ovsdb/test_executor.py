"""Tests for the ``ovsdb`` backend on real servers: cluster creation, operations, faults and cleanup."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import psutil
import pytest

from ci.pinned import V1_13_OVS_3_1, V1_16_2
from harness.cluster import CENTRAL, DATABASES, Database, health
from harness.cluster.addresses import raft_address
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput, StepFailed, WaitTimeout
from harness.executor import Capability
from harness.executors.ovsdb import processes, run_directories
from harness.executors.ovsdb.executor import OvsdbExecutor
from harness.executors.ovsdb.requirements import LOOPBACK_VARIABLE, search_path
from tests.support.messages import addresses_in
from tests.support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.real_ovsdb]

TIMEOUT = 300.0
"""Timeout in cluster seconds for expected events, which normally take less than a tenth of it."""

ExecutorFactory = Callable[..., OvsdbExecutor]


@pytest.fixture
def create_executor() -> Iterator[ExecutorFactory]:
    executors: list[OvsdbExecutor] = []

    def create(members: int = 3, spares: int = 0, *, loopback: bool = False, **options: object) -> OvsdbExecutor:
        options.setdefault("versions", V1_13_OVS_3_1)
        executors.append(OvsdbExecutor(ClusterSpec(members=members, spares=spares, **options), loopback=loopback))  # type: ignore[arg-type]
        return executors[-1]

    yield create
    for executor in executors:
        executor.close()
        assert executor.leftovers() == []


def node_names(executor: OvsdbExecutor) -> list[str]:
    return [node.name for node in executor.view().nodes]


def wait_until_healthy(executor: OvsdbExecutor) -> None:
    executor.wait(lambda: not health.all_problems(executor.view()), TIMEOUT, "both databases to be healthy")


def wait_for_leader(executor: OvsdbExecutor, database: Database) -> str:
    def find_leader() -> str | None:
        pair = executor.view().leader(database)
        return pair[0] if pair is not None else None

    return executor.wait(find_leader, TIMEOUT, f"a {database} leader")


def running_pids(pids: list[int]) -> list[int]:
    """Return the PIDs that are still running, excluding zombies."""
    return [pid for pid in pids if processes.start_ticks(pid) is not None]


# -- cluster creation -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("loopback", [False, True], ids=["namespaces", "loopback"])
def test_three_member_cluster_forms_and_replicates_rows(create_executor: ExecutorFactory, loopback: bool) -> None:
    executor = create_executor(3, 1, loopback=loopback)
    view = executor.view()
    addresses = {node.address for node in view.nodes[:3]}
    for database in DATABASES:
        statuses = dict(view.statuses(database))
        assert len(statuses) == 3
        assert {status.status for status in statuses.values()} == {"cluster member"}
        assert len({status.cluster_id for status in statuses.values()}) == 1
        for node in statuses:
            configuration = executor.configuration(database, node)
            assert set(configuration.values()) == {raft_address(address, database.raft_port) for address in addresses}
            assert set(configuration) == {status.server_id for status in statuses.values()}
    assert [node.labels.get("kube-ovn/role") for node in view.nodes] == ["master"] * 3 + [None]
    assert all(pod.ready for pod in view.pods)
    assert executor.files(view.nodes[0].name).databases == ("ovnnb_db.db", "ovnsb_db.db")
    assert executor.files(view.nodes[3].name).names == ()

    client = executor.client()
    client.start()
    executor.wait(lambda: len(client.history().acknowledged(Database.SB)) > 5, TIMEOUT, "northd to copy rows")
    history = client.stop()
    executor.wait(
        lambda: (
            set(history.acknowledged(Database.NB)) <= (executor.rows(Database.SB, view.nodes[2].name) or frozenset())
        ),
        TIMEOUT,
        "the last row in sb",
    )
    for node in view.nodes[:3]:
        for database in DATABASES:
            assert set(history.acknowledged(database)) <= (executor.rows(database, node.name) or frozenset())
    assert executor.rows(Database.NB, view.nodes[3].name) is None


def test_one_and_five_member_clusters_form(create_executor: ExecutorFactory) -> None:
    for members in (1, 5):
        executor = create_executor(members)
        assert [len(health.members(executor.view(), database)) for database in DATABASES] == [members] * 2
        assert not health.all_problems(executor.view())


def test_view_reports_version_of_installed_ovsdb_server(create_executor: ExecutorFactory) -> None:
    program = shutil.which("ovsdb-server", path=search_path())
    assert program is not None
    release = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
    assert f"(Open vSwitch) {create_executor(1, versions=V1_16_2).view().versions.ovs}" in release


def test_executor_rejects_invalid_time_scale_and_unknown_version() -> None:
    from harness.cluster import Versions

    for spec in (ClusterSpec(time_scale=0, versions=V1_13_OVS_3_1), ClusterSpec(versions=Versions(kube_ovn="v0.1.0"))):
        with pytest.raises(BadInput):
            OvsdbExecutor(spec)


# -- operations -------------------------------------------------------------------------------------------------------


def test_kicked_server_drops_database_and_pod_becomes_not_ready(create_executor: ExecutorFactory) -> None:
    executor = create_executor()
    via = wait_for_leader(executor, Database.NB)
    target = next(name for name in node_names(executor) if name != via)
    node = executor.view().node(target)
    assert node is not None
    assert executor.kick(Database.NB, via, "zzzz").text == "unknown server"
    reply = executor.kick(Database.NB, via, raft_address(node.address, 6643))
    assert (reply.code, reply.text) == (0, "started removal")
    executor.wait(lambda: executor.status_text(Database.NB, target).text == "unknown cluster", TIMEOUT, "the removal")
    assert executor.status(Database.NB, target).status is None
    assert "unknown cluster" in executor.status(Database.NB, target).error
    assert set(executor.configuration(Database.NB, via).values()) == {
        raft_address(other.address, 6643) for other in executor.view().nodes if other.name != target
    }

    def not_ready() -> bool:
        pod = executor.view().central_pod(target)
        return pod is not None and not pod.ready

    executor.wait(not_ready, TIMEOUT, "its pod to be NotReady")
    deleted = executor.delete_pods("ovn-central-of-nobody")
    assert deleted == ()


def test_leadership_transfers_and_backup_is_standalone_database(create_executor: ExecutorFactory) -> None:
    executor = create_executor()
    before = wait_for_leader(executor, Database.NB)
    assert executor.move_leadership(Database.NB, before).ok
    executor.wait(lambda: wait_for_leader(executor, Database.NB) != before, TIMEOUT, "leadership to move")
    reply = executor.backup(Database.SB, before)
    assert reply.ok
    assert Path(reply.text).read_bytes().startswith(b"OVSDB JSON")


def test_invalid_requests_raise_step_failed_or_bad_input(create_executor: ExecutorFactory) -> None:
    executor = create_executor(1)
    with pytest.raises(StepFailed, match="not found"):
        executor.scale("no-such-thing", 2)
    with pytest.raises(StepFailed, match=r"spec\.replicas: Invalid value: -1"):
        executor.scale("ovn-central", -1)
    with pytest.raises(BadInput, match="nowhere"):
        executor.files("nowhere")


def test_deleted_leader_pod_returns_with_same_server_id(create_executor: ExecutorFactory) -> None:
    executor = create_executor()
    client = executor.client()
    client.start()
    node = wait_for_leader(executor, Database.NB)
    before = executor.status(Database.NB, node).status
    pod = executor.view().central_pod(node)
    assert before is not None
    assert pod is not None
    executor.delete_pod(pod.name)
    executor.wait(lambda: wait_for_leader(executor, Database.NB) != node, TIMEOUT, "another leader")

    def is_replaced() -> bool:
        current = executor.view().central_pod(node)
        return current is not None and current.name != pod.name and current.ready

    executor.wait(is_replaced, TIMEOUT, "the replacement to be Ready")
    wait_until_healthy(executor)
    after = executor.status(Database.NB, node).status
    assert after is not None
    assert after.server_id == before.server_id
    executor.sleep(5)
    history = client.stop()
    assert len(history.acknowledged(Database.NB)) > 3
    for name in node_names(executor):
        assert set(history.acknowledged(Database.NB)) <= (executor.rows(Database.NB, name) or frozenset())


def test_starting_pod_is_not_killed_if_time_runs_fifty_times_faster(create_executor: ExecutorFactory) -> None:
    executor = create_executor(time_scale=0.02)
    wait_until_healthy(executor)
    pod = executor.view().pods_of(CENTRAL)[0].name
    executor.delete_pod(pod)
    executor.wait(
        lambda: all(current.ready and current.name != pod for current in executor.view().pods_of(CENTRAL)),
        1500,
        "Ready pods",
    )
    assert [current.restarts for current in executor.view().pods_of(CENTRAL)] == [0, 0, 0]


def test_new_node_joins_through_start_script(create_executor: ExecutorFactory) -> None:
    """After labelling, scaling and updating NODE_IPS, the fourth node finds the leaders and joins both databases."""
    executor = create_executor(3, 1)
    spare = executor.view().nodes[3]
    executor.label_node(spare.name, *executor.label)
    executor.scale("ovn-central", 4)
    central = executor.view().workload("ovn-central")
    assert central is not None
    executor.set_env("Deployment", "ovn-central", "NODE_IPS", central.env["NODE_IPS"] + "," + spare.address)

    def is_voter() -> bool:
        view = executor.view()
        return all(health.is_voter(view, database, spare.address) for database in DATABASES)

    executor.wait(is_voter, TIMEOUT, "the new node to become a voter")
    executor.wait(lambda: executor.rollout_status("Deployment", "ovn-central").done, TIMEOUT, "the rollout")
    wait_until_healthy(executor)
    assert {pod.env["NODE_IPS"].count(",") for pod in executor.view().pods_of("ovn-central")} == {3}


@pytest.mark.parametrize("release", ["v1.14.41", "v1.16.2"])
def test_saved_header_restores_server_id_after_file_loss(create_executor: ExecutorFactory, release: str) -> None:
    from harness.cluster import Versions

    executor = create_executor(versions=Versions(kube_ovn=release))
    node = node_names(executor)[1]
    executor.wait(
        lambda: {"ovnnb_db.hdr", "ovnsb_db.hdr"} <= set(executor.files(node).names or ()), TIMEOUT, "saved headers"
    )
    before = executor.status(Database.SB, node).status
    assert before is not None
    (executor.machines.hosts[node].database_path(Database.SB)).unlink()
    assert executor.inject(Fault(FaultKind.CRASH, (node,)))

    def has_rejoined() -> bool:
        status = executor.status(Database.SB, node).status
        return status is not None and status.is_member and status.has_leader and status.log_end >= before.log_end

    executor.wait(has_rejoined, TIMEOUT, "the server to be a member again")
    after = executor.status(Database.SB, node).status
    assert after is not None
    assert (after.server_id, after.cluster_id) == (before.server_id, before.cluster_id)


# -- faults -----------------------------------------------------------------------------------------------------------


def test_loopback_cluster_detects_node_power_loss_and_recovers(create_executor: ExecutorFactory) -> None:
    executor = create_executor(loopback=True)
    node = node_names(executor)[1]
    assert executor.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    assert not executor.inject(Fault(FaultKind.NODE_DOWN, (node,)))
    assert executor.files(node).names is None
    assert not executor.remove_directory(node).ok
    assert "cannot connect" in executor.status(Database.NB, node).error
    executor.wait(lambda: not executor.view().node(node).ready, TIMEOUT, "the node to be NotReady")  # type: ignore[union-attr]
    wait_for_leader(executor, Database.NB)
    assert executor.inject(Fault(FaultKind.NODE_UP, (node,)))
    executor.wait(lambda: executor.view().node(node).ready, TIMEOUT, "the node to be Ready")  # type: ignore[union-attr]
    wait_until_healthy(executor)


def test_health_reports_followers_that_cannot_reach_each_other(create_executor: ExecutorFactory) -> None:
    """The statuses show the partition once the inactivity probe has closed both connections."""
    executor = create_executor()
    if Capability.PARTITIONS not in executor.capabilities:
        pytest.skip("network namespaces are unavailable: run as root")
    leader_node = wait_for_leader(executor, Database.NB)
    followers = tuple(name for name in node_names(executor) if name != leader_node)
    assert executor.inject(Fault(FaultKind.BRIDGE, followers))
    executor.wait(lambda: health.unconnected_followers(executor.view(), Database.NB), TIMEOUT, "the probes to fail")
    hosts = {executor.view().node(name).address for name in followers}
    assert set(addresses_in(health.problems(executor.view(), Database.NB)[0])) == hosts
    executor.inject(Fault(FaultKind.HEAL))
    wait_until_healthy(executor)


def test_loopback_rejects_partitions_and_uses_separate_addresses_per_run(
    create_executor: ExecutorFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(LOOPBACK_VARIABLE, "1")
    first, second = create_executor(1), create_executor(1)
    assert Capability.PARTITIONS not in first.capabilities
    assert FaultKind.PARTITION not in first.faults
    with pytest.raises(BadInput, match="partition"):
        first.inject(Fault(FaultKind.PARTITION, (node_names(first)[0],)))
    address, other = (
        lab.machines.environment.network.to_real_addresses(lab.view().nodes[0].address) for lab in (first, second)
    )
    assert address.startswith("127.")
    assert address != other, "concurrent runs must use different addresses"


# -- waiting ----------------------------------------------------------------------------------------------------------


def test_wait_timeout_names_awaited_condition(create_executor: ExecutorFactory) -> None:
    executor = create_executor(1)
    with pytest.raises(WaitTimeout, match="pigs to fly"):
        executor.wait(lambda: None, 1.0, "pigs to fly")


def test_wait_propagates_error_from_background_callback(create_executor: ExecutorFactory) -> None:
    executor = create_executor(1)

    def fail() -> None:
        raise LookupError("broken")

    executor._clock.call_later(0, fail)
    with pytest.raises(LookupError, match="broken"):
        executor.wait(lambda: None, TIMEOUT, "nothing")


# -- cleanup ----------------------------------------------------------------------------------------------------------


def test_close_removes_all_processes_and_files(create_executor: ExecutorFactory) -> None:
    executor = create_executor()
    pids = list(executor.machines.pids())
    assert len(pids) == 9, "three nodes with two servers and one northd each"
    assert len(executor.leftovers()) > 9
    executor.client().start()
    executor.inject(Fault(FaultKind.PAUSE, (node_names(executor)[0],)))
    executor.close()
    executor.close()
    assert running_pids(pids) == []
    assert executor.leftovers() == []


def test_remove_rejects_paths_that_are_not_run_directories(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "mine").touch()
    monkeypatch.chdir(tmp_path)
    for path in (Path(), tmp_path, Path("ovnswap-mine")):
        with pytest.raises(ValueError, match=re.escape(repr(str(path)))):
            run_directories.remove(path)
    assert (tmp_path / "mine").exists()


def test_kept_cluster_survives_close_and_sweep() -> None:
    executor = OvsdbExecutor(ClusterSpec(members=1, versions=V1_13_OVS_3_1), keep=True)
    pids = list(executor.machines.pids())
    executor.close()
    try:
        assert executor.where().is_dir()
        assert running_pids(pids) == pids
        assert run_directories.remove_abandoned_directories() == ()
    finally:
        run_directories.remove(executor.where())
    assert executor.leftovers() == []


CHILD_SCRIPT = """
import sys
from harness.executors.ovsdb.executor import OvsdbExecutor
from harness.executors.ovsdb import run_directories
from harness.cluster.spec import ClusterSpec

create = run_directories.make_run_directory
def create_and_print():
    directory = create()
    print(directory, flush=True)
    return directory
run_directories.make_run_directory = create_and_print
executor = OvsdbExecutor(ClusterSpec(members=3))
print("formed", *executor.machines.pids(), flush=True)
executor.client().start()
executor.wait(lambda: None, 36000, "the end")
"""


class ChildRun:
    """A child process that runs an executor."""

    def __init__(self, temporary: Path) -> None:
        """Start the process. ``temporary`` must be private, so that other runs do not sweep its leftovers."""
        self.process = subprocess.Popen(
            ["env", "--default-signal=INT", sys.executable, "-c", CHILD_SCRIPT],  # Background jobs would ignore SIGINT.
            env={**os.environ, "PYTHONPATH": str(ROOT), "TMPDIR": str(temporary)},
            cwd=ROOT,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        line = self._line().strip()
        assert line, self.process.communicate()[1]
        self.directory = Path(line)

    def _line(self) -> str:
        assert self.process.stdout is not None
        return self.process.stdout.readline()

    def read_server_pids(self) -> list[int]:
        word, *pids = self._line().split()
        assert word == "formed"
        return [int(pid) for pid in pids]

    def stop_with_signal(self, number: int) -> str:
        self.process.send_signal(number)
        _, stderr = self.process.communicate(timeout=20)
        return stderr


@pytest.fixture
def run(monkeypatch: pytest.MonkeyPatch) -> Iterator[ChildRun]:
    with tempfile.TemporaryDirectory(prefix="own-") as temporary:  # Socket paths have a length limit.
        monkeypatch.setattr(run_directories, "base_directory", lambda: Path(temporary))
        run = ChildRun(Path(temporary))
        yield run
        if run.process.poll() is None:
            run.process.kill()
        run.process.communicate()
        run_directories.remove(run.directory)


def test_sigint_cleans_up_running_cluster(run: ChildRun) -> None:
    pids = run.read_server_pids()
    assert len(pids) == 9
    assert "KeyboardInterrupt" in run.stop_with_signal(signal.SIGINT)
    assert running_pids(pids) == []
    assert not run.directory.exists()


def test_sigint_cleans_up_during_cluster_creation(run: ChildRun) -> None:
    while not processes.processes_with_variable("OVNSWAP_RUN", str(run.directory)):
        assert run.process.poll() is None
    assert "KeyboardInterrupt" in run.stop_with_signal(signal.SIGINT)
    assert processes.processes_with_variable("OVNSWAP_RUN", str(run.directory)) == []
    assert not run.directory.exists()


def test_sigkill_stops_servers_and_sweep_removes_directory(run: ChildRun) -> None:
    pids = run.read_server_pids()
    run.stop_with_signal(signal.SIGKILL)
    psutil.wait_procs([psutil.Process(pid) for pid in pids if psutil.pid_exists(pid)], timeout=10)
    assert running_pids(pids) == [], "the kernel kills children when their parent dies"
    assert run.directory.exists()
    assert run.directory in run_directories.remove_abandoned_directories()
    assert not run.directory.exists()
