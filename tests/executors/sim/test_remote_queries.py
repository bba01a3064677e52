"""Check the durations and timeouts of the start script's requests to other servers in the simulator."""

from collections.abc import Callable

import pytest

from ci.pinned import V1_16_2
from fake_kube import script_requests
from fake_kube.profile import kube_ovn_profile
from harness.cluster import Database
from harness.cluster.faults import Fault, FaultKind
from harness.cluster.spec import ClusterSpec
from harness.executors.base_runtime import ResultCallback
from harness.executors.sim.machine import SimulatedMachine
from harness.executors.sim.ovn_central import TOOL_START_SECONDS, RemoteQueries
from harness.scenario import leader
from harness.tape import Edit, Tape
from tests.support.truth.lab import Lab

NB = Database.NB
SPEC = ClusterSpec(members=5, spares=0, versions=V1_16_2)
A, B, C, D, E = SPEC.node_names()
SLOWEST = len(TOOL_START_SECONDS) - 1


def addresses(*nodes: str) -> tuple[str, ...]:
    return tuple(map(SPEC.address, nodes))


class Client:
    """The tools of a container on the node B, in a lab whose nb leader is A."""

    def __init__(self, release: str = "v1.16.2", *edits: Edit) -> None:
        self.lab = Lab(SPEC, Tape(edits=edits))
        assert leader(self.lab, NB) == A
        self._machine = self.lab.machines.require_machine(B)
        self.queries = RemoteQueries(self._machine, kube_ovn_profile(release), self._find_reachable, self.call_later)

    def _find_reachable(self, address: str) -> SimulatedMachine | None:
        machine = self.lab.machines.find_by_address(address)
        return machine if self.lab.machines.is_reachable(self._machine, machine) else None

    def call_later(self, seconds: float, callback: Callable[[], object]) -> None:
        self.lab.kube.clock.call_later(seconds, callback)

    def inject(self, kind: FaultKind, *nodes: str) -> None:
        assert self.lab.inject(Fault(kind, nodes))

    def time(self, request: Callable[[ResultCallback], None]) -> tuple[object, float]:
        """Return the result of ``request`` and the seconds that it took."""
        started, results = self.lab.now(), []
        request(lambda result: results.append((result, round(self.lab.now() - started, 3))))
        return self.lab.wait(lambda: results, 1000, "the request to finish")[0]

    def set_option(self, *nodes: str) -> tuple[object, float]:
        return self.time(lambda on_result: self.queries.set_version_compatibility(addresses(*nodes), on_result))


@pytest.mark.parametrize(("release", "calls"), [("v1.12.30", 1), ("v1.13.0", 3), ("v1.16.2", 3)])
def test_each_nbctl_call_waits_one_second_per_powered_off_node(release: str, calls: int) -> None:
    client = Client(release)
    client.inject(FaultKind.NODE_DOWN, D, E)
    assert client.set_option(D, E, A) == ("", 2.0 * calls)


def test_nbctl_fails_after_two_calls_if_leader_is_not_listed() -> None:
    client = Client()
    client.inject(FaultKind.NODE_DOWN, E)
    error, seconds = client.set_option(E, B, C)
    assert SPEC.address(E) in error
    assert seconds == 2.0


def test_schedule_chooses_order_of_nbctl_remotes() -> None:
    client = Client("v1.12.30", Edit(f"nbctl remote: {B}", 1, 1))
    client.inject(FaultKind.NODE_DOWN, E)
    assert client.set_option(E, A) == ("", 0.0)


@pytest.mark.parametrize(("release", "seconds"), [("v1.12.19", 10.0), ("v1.12.20", 120.0), ("v1.16.2", 3 * 240.0)])
def test_nbctl_waits_two_probe_intervals_for_frozen_server(release: str, seconds: float) -> None:
    client = Client(release)
    client.lab.kube.node_down(E, frozen=True)  # Otherwise, the liveness probe would restart the frozen server.
    client.inject(FaultKind.PAUSE, E)
    assert client.set_option(E, A) == ("", seconds)


def test_nbctl_continues_when_frozen_server_resumes() -> None:
    client = Client()
    client.inject(FaultKind.PAUSE, E)
    client.call_later(19.5, lambda: client.inject(FaultKind.RESUME, E))
    assert client.set_option(E, A) == ("", 20.0)


@pytest.mark.parametrize(("slow_call", "fails"), [(None, False), (1, True), (2, True), (3, True)])
def test_option_write_fails_if_leader_is_lost_before_last_call(slow_call: int | None, fails: bool) -> None:
    edits = [Edit(f"tool starts: {B}", slow_call, SLOWEST)] if slow_call else []
    client = Client("v1.16.2", *edits)
    client.call_later(0.05, lambda: client.inject(FaultKind.CRASH, A))
    error, _ = client.set_option(A, B, C)
    assert bool(error) == fails


@pytest.mark.parametrize("fault", [FaultKind.NODE_DOWN, FaultKind.PAUSE])
def test_cluster_id_lookup_waits_for_each_unresponsive_server(fault: FaultKind) -> None:
    client = Client()
    request = script_requests.QueryClusterIds("nb", addresses(D, A, E, C))
    cluster_id = client.lab.view().leader(NB)[1].cluster_id
    assert client.time(lambda on_result: client.queries.query_cluster_ids(request, on_result)) == (
        (cluster_id,) * 4,
        0.0,
    )
    client.inject(fault, D, E)
    assert client.time(lambda on_result: client.queries.query_cluster_ids(request, on_result)) == (
        (cluster_id,) * 2,
        20.0,
    )


@pytest.mark.parametrize("does_leader_move", [False, True])
def test_first_node_without_files_bootstraps_if_leader_moves_during_lookup(does_leader_move: bool) -> None:
    """The leader moves from the last address to one that the lookup has already queried."""
    spec = ClusterSpec(members=3, spares=0, versions=V1_16_2)
    choice = f"tool starts: {A}"
    schedule = Tape(edits=[Edit(choice, 2, SLOWEST)])
    lab = Lab(spec, schedule)
    original = lab.view().leader(NB)[1].cluster_id
    lab.inject(Fault(FaultKind.NODE_DOWN, (A,)))
    lab.inject(Fault(FaultKind.WIPE, (A,)))
    lab.wait(lambda: leader(lab, NB) in (B, C), 60, "a new leader")
    if leader(lab, NB) == B:
        assert lab.move_leadership(NB, B).ok
    lab.wait(lambda: leader(lab, NB) == C, 60, "the last node to become the leader")
    lab.inject(Fault(FaultKind.NODE_UP, (A,)))
    for _ in range(6000):
        if schedule.names.count(choice) >= 2:
            break
        lab.sleep(0.01)
    assert not schedule.unused
    if does_leader_move:
        assert lab.move_leadership(NB, C).ok
    lab.sleep(30)
    cluster_id = lab.machines.require_machine(A).disks[NB].header.cid
    assert (cluster_id not in (None, original)) == does_leader_move
