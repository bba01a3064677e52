"""All machines of a simulated cluster, their containers, and the links between them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import lru_cache, partial
from typing import Any

from fake_kube.objects import Pod
from fake_kube.profile import KubeOvnProfile
from fake_kube.runtime import Clock, ProbeKind
from fake_raft import Process
from fake_raft.process import Begun, Journal
from harness.cluster import DATABASES, Database
from harness.cluster.faults import FaultKind
from harness.cluster.raft_events import Source
from harness.executors.base_runtime import CLIENT, BaseRuntime, Pair
from harness.executors.sim.machine import Machine, World
from harness.executors.sim.ovn_central import Container


class ContainerRuntime(BaseRuntime[Machine, Container]):
    """The container runtime for the simulated machines that share one ``world``."""

    def __init__(self, world: World, profile: KubeOvnProfile, clock: Clock) -> None:
        super().__init__(profile, clock)
        self.world = world
        self._cut: dict[tuple[str, str, str], None] = {}
        """The blocked links as (source address, target address, port). The client appears by name, and the port ""
        means all ports.
        """

    def add(self, name: str, address: str) -> Machine:
        return self._add(Machine(self.world, name, address))

    def servers(self, database: Database) -> list[tuple[Machine, Process]]:
        """Return the running servers of ``database`` with their machines, in node order."""
        hosts = self.hosts.values()
        return [(one, server) for one in hosts if (server := one.servers.get(database)) is not None and server.alive]

    def _container(self, machine: Machine, pod: Pod, exited: Callable[[int], None]) -> Container:
        return Container(self, machine, pod, self._profile, self._clock, exited)

    def _examine(self, container: Container, kind: ProbeKind, patience: float, done: Callable[[bool], None]) -> None:
        """Run the health check. If a server is paused, wait until it resumes or the probe times out."""
        stopped = container.stopped and not container.over
        if stopped and patience > 0:
            self._clock.call_later(1.0, partial(self._examine, container, kind, patience - 1.0, done))
        else:
            done(not stopped and not container.over and container.healthy())

    def _ask(self, question: Callable[[], Any], done: Callable[[Any], None]) -> None:
        done(question())

    # -- network -------------------------------------------------------------------------------------------------------

    def reachable(self, source: Machine, target: Machine) -> bool:
        """Return whether a request from ``source`` reaches ``target`` and the response gets back."""
        if not (source.powered and target.powered):
            return False
        one, other = source.address, target.address
        return not self._cut or ((one, other, "") not in self._cut and (other, one, "") not in self._cut)

    def isolated(self, machine: Machine) -> bool:
        """Return whether a partition separates ``machine`` from the client."""
        return (machine.address, CLIENT, "") in self._cut

    def plug(self, machine: Machine, up: bool) -> None:
        (self.world.network.host_up if up else self.world.network.host_down)(machine.address)

    def _link(self, pair: Pair, port: int | None = None) -> tuple[str, str, str]:
        source, target = (name if name == CLIENT else self.hosts[name].address for name in pair)
        return source, target, str(port or "")

    def cut(self, pairs: Iterable[Pair], port: int | None = None) -> bool:
        new = [link for pair in pairs if (link := self._link(pair, port)) not in self._cut]
        for link in new:
            if CLIENT not in link:
                self.world.network.cut(*link)
        self._cut.update(dict.fromkeys(new))
        return bool(new)

    def rejoin(self, pairs: Iterable[Pair]) -> None:
        for source, target, port in map(self._link, pairs):
            if (source, target, port) in self._cut:
                del self._cut[source, target, port]
                self.world.network.heal(source, target)

    def worsen(self, machine: Machine, kind: FaultKind) -> bool:
        network, how = self.world.network, kind.value  # fake_raft.link_delays uses the same names.
        if network.weather.hosts.get(machine.address) == how:
            return False
        network.worsen(machine.address, how)
        return True

    def heal(self) -> bool:
        had = bool(self._cut or self.world.network.weather.hosts)
        self._cut.clear()
        self.world.network.heal()
        return had

    def late_messages(self) -> int:
        return self.world.network.weather.felt

    # -- journal of disk writes ----------------------------------------------------------------------------------------

    def note_in(self, journal: Journal) -> None:
        """Record all servers' disk writes in ``journal``, starting with the current contents of their files."""
        self.world.journal = journal
        for database in DATABASES:
            for _, server in self.servers(database):
                server.journal = journal
                journal.append((self.world.clock.now, server, Begun(server.disk.header, tuple(server.disk.records))))

    def source(self, process: Process) -> Source:
        """Return the node, database and server ID of a process."""
        return _source(process.name, process.disk.header.sid)


@lru_cache(maxsize=256)
def _source(name: str, sid: str) -> Source:
    node, _, database = name.rpartition("/")
    return Source(Database(database), node, sid)
