"""All machines of a simulated cluster, their containers, and the links between them."""

from collections.abc import Callable, Iterable
from functools import lru_cache, partial
from typing import Any

from fake_kube.objects import Pod
from fake_kube.profile import KubeOvnProfile
from fake_kube.runtime import Clock, ProbeKind
from fake_raft import Process
from fake_raft.process import Journal, ProcessStarted
from harness.cluster import DATABASES, Database
from harness.cluster.faults import FaultKind
from harness.cluster.raft_events import EventSource
from harness.executors.base_runtime import CLIENT, BaseRuntime, HostPair
from harness.executors.sim.machine import SharedSimState, SimulatedMachine
from harness.executors.sim.ovn_central import SimulatedContainer

_CLIENT_PORT = str(Database.NB.client_port)
"""The port that stands for both client ports, because no fault blocks only one of them."""


class SimulatedRuntime(BaseRuntime[SimulatedMachine, SimulatedContainer]):
    """The container runtime for the simulated machines that share one ``world``."""

    def __init__(self, world: SharedSimState, profile: KubeOvnProfile, clock: Clock) -> None:
        super().__init__(profile, clock)
        self.world = world
        self._cut: dict[tuple[str, str, str], None] = {}
        """The blocked links as (source address, target address, port). The client appears by name, and the port ""
        means all ports.
        """
        self.on_northd_exit: Callable[[SimulatedContainer], None] = lambda _container: None

    def add(self, name: str, address: str) -> SimulatedMachine:
        return self._add(SimulatedMachine(self.world, name, address))

    def servers(self, database: Database) -> list[tuple[SimulatedMachine, Process]]:
        """Return the running servers of ``database`` with their machines, in node order."""
        hosts = self.hosts.values()
        return [
            (machine, server)
            for machine in hosts
            if (server := machine.servers.get(database)) is not None and server.alive
        ]

    def find_leader(self, database: Database) -> tuple[SimulatedMachine, Process] | None:
        """Return the responsive leader of ``database`` with the highest term, and its machine."""
        leader = None
        for machine in self.hosts.values():
            server = machine.servers.get(database)
            if server is not None and server.is_leader and not server.paused:
                leader = (machine, server) if leader is None or server.term > leader[1].term else leader
        return leader

    def _create_container(
        self, machine: SimulatedMachine, pod: Pod, exited: Callable[[int], None]
    ) -> SimulatedContainer:
        return SimulatedContainer(self, machine, pod, self._profile, self._clock, exited)

    def _run_health_check(
        self, container: SimulatedContainer, kind: ProbeKind, timeout: float, on_result: Callable[[bool], None]
    ) -> None:
        """Run the health check. If a server is paused, wait until it resumes or the probe times out."""
        stopped = container.is_paused and not container.has_exited
        if stopped and timeout > 0:
            self._clock.call_later(1.0, partial(self._run_health_check, container, kind, timeout - 1.0, on_result))
        else:
            on_result(not stopped and not container.has_exited and container.is_healthy())

    def _run_query(self, query: Callable[[], Any], on_result: Callable[[Any], None]) -> None:
        on_result(query())

    # -- network -------------------------------------------------------------------------------------------------------

    def is_reachable(self, source: SimulatedMachine, target: SimulatedMachine) -> bool:
        """Return whether a client request from ``source`` reaches ``target`` and the response gets back."""
        if not (source.powered and target.powered):
            return False
        sender, receiver = source.address, target.address
        return not self._cut or not (self._blocks_clients(sender, receiver) or self._blocks_clients(receiver, sender))

    def is_isolated(self, machine: SimulatedMachine) -> bool:
        """Return whether a partition separates ``machine`` from the client."""
        return bool(self._cut) and self._blocks_clients(machine.address, CLIENT)

    def _blocks_clients(self, sender: str, receiver: str) -> bool:
        return (sender, receiver, "") in self._cut or (sender, receiver, _CLIENT_PORT) in self._cut

    def set_link(self, machine: SimulatedMachine, up: bool) -> None:
        (self.world.network.host_up if up else self.world.network.host_down)(machine.address)

    def _link(self, pair: HostPair, port: int | None = None) -> tuple[str, str, str]:
        source, target = (name if name == CLIENT else self.hosts[name].address for name in pair)
        return source, target, str(port or "")

    def cut(self, pairs: Iterable[HostPair], port: int | None = None) -> bool:
        new = [link for pair in pairs if (link := self._link(pair, port)) not in self._cut]
        for link in new:
            if CLIENT not in link:
                self.world.network.cut(*link)
        self._cut.update(dict.fromkeys(new))
        return bool(new)

    def rejoin(self, pairs: Iterable[HostPair]) -> None:
        for source, target, port in map(self._link, pairs):
            if (source, target, port) in self._cut:
                del self._cut[source, target, port]
                self.world.network.heal(source, target)

    def degrade_links(self, machine: SimulatedMachine, kind: FaultKind) -> bool:
        network, mode = self.world.network, kind.value  # fake_raft.link_delays uses the same names.
        if network.link_faults.hosts.get(machine.address) == mode:
            return False
        network.add_link_fault(machine.address, mode)
        return True

    def heal(self) -> bool:
        had_faults = bool(self._cut or self.world.network.link_faults.hosts)
        self._cut.clear()
        self.world.network.heal()
        return had_faults

    def count_affected_messages(self) -> int:
        return self.world.network.link_faults.delayed_count

    # -- journal of disk writes ----------------------------------------------------------------------------------------

    def attach_journal(self, journal: Journal) -> None:
        """Record all servers' disk writes in ``journal``, starting with the current contents of their files."""
        self.world.journal = journal
        for database in DATABASES:
            for _, server in self.servers(database):
                server.journal = journal
                journal.append(
                    (self.world.clock.now, server, ProcessStarted(server.disk.header, tuple(server.disk.records)))
                )

    def source(self, process: Process) -> EventSource:
        """Return the node, database and server ID of a process."""
        return _event_source(process.name, process.disk.header.sid)


@lru_cache(maxsize=256)
def _event_source(name: str, sid: str) -> EventSource:
    node, _, database = name.rpartition("/")
    return EventSource(Database(database), node, sid)
