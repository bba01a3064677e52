"""A simulated ovn-central container, which executes the start script's requests on a simulated machine."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

from fake_kube import start_script as script
from fake_kube.leader_checker import Peers
from fake_kube.profile import KubeOvnProfile
from fake_kube.runtime import Clock
from fake_kube.start_script import HealthFacts, central_healthy
from harness.cluster import DATABASES, Database
from harness.cluster.addresses import split_list
from harness.executors.base_runtime import Answer, BaseContainer
from harness.executors.sim.machine import MICRO, Machine

if TYPE_CHECKING:
    from fake_kube.objects import Pod

LOOK_AGAIN = 0.25
"""The poll interval while waiting for a server, in seconds."""


class MachineNetwork(Protocol):
    """The other machines of the cluster, as a container sees them."""

    def at(self, address: str) -> Machine | None:
        """Return the machine that has ``address``, if there is one."""

    def reachable(self, source: Machine, target: Machine) -> bool:
        """Return whether ``source`` can send a request to ``target`` and receive the response."""


class Container(BaseContainer[Machine]):
    """A simulated ovn-central container.

    A graceful stop is modeled as a kill, because measurements show that a leader does not transfer leadership on
    SIGTERM.
    """

    def __init__(
        self,
        machines: MachineNetwork,
        machine: Machine,
        pod: Pod,
        profile: KubeOvnProfile,
        clock: Clock,
        exited: Callable[[int], None],
    ) -> None:
        super().__init__(machine, pod, profile, clock, exited)
        self.northd = False
        self._machines = machines

    def _kill_processes(self) -> None:
        self.northd = False
        self.machine.kill_all()

    def pause(self, stop: bool) -> bool:
        servers = [server for server in map(self.machine.server, DATABASES) if server and server.paused != stop]
        for server in servers:
            (server.pause if stop else server.unpause)()
        return bool(servers)

    @property
    def stopped(self) -> bool:
        """Whether a server is unresponsive because its process was paused with SIGSTOP."""
        return any(server.alive and server.paused for server in self.machine.servers.values())

    def healthy(self) -> bool:
        """Return whether ovn-healthcheck.sh would succeed."""
        return central_healthy({"nb": self._facts(Database.NB), "sb": self._facts(Database.SB)}, self._profile)

    def _facts(self, database: Database) -> HealthFacts | None:
        server = self.machine.server(database)
        health = server.health if server is not None else None
        return HealthFacts(*health) if health is not None else None

    # -- the leader checker -------------------------------------------------------------------------------------

    def peers(self, database: Database) -> Peers:
        """Query the servers at the other addresses in NODE_IPS, omitting those that are unreachable."""
        leaders = []
        for address in split_list(self.pod.env.get("NODE_IPS", "")):
            other = self._machines.at(address)
            if other is None or other is self.machine or not self._machines.reachable(self.machine, other):
                continue
            server = other.server(database)
            if server is not None and not server.paused and server.is_leader:
                leaders.append(address)
        own = self.machine.server(database)
        state = own.state if own is not None and not own.paused else None
        return Peers(database.value, tuple(leaders), len(state.peers) if state is not None else None)

    def save_headers(self) -> None:
        for database in DATABASES:
            server = self.machine.server(database)
            state = server.state if server is not None and not server.paused else None
            if state is not None and state.cid is not None and database in self.machine.disks:
                self.machine.headers[database] = (state.cid, state.sid)

    # -- requests of the start script ---------------------------------------------------------------------------

    def _perform(self, request: script.Request, answer: Answer) -> None:
        if isinstance(request, script.Leader):
            self._ask_leader(request, answer)
        elif isinstance(request, script.AwaitConnected):
            self._await_connected(request, answer)
        elif isinstance(request, script.WriteGlobal):
            self._write_global(answer)
        elif isinstance(request, script.SetVersionCompatibility):
            self._connect_to_nb_leader(request.addresses, answer)
        elif isinstance(request, script.Serve):
            return
        else:
            answer(self._at_once(request))

    def _at_once(self, request: script.Request) -> object:
        """Execute a request that completes immediately, and return its result."""
        match request:
            case script.FileState(db=db):
                return self._file_state(Database(db))
            case script.CreateCluster(db=db):
                return self.machine.create(Database(db))
            case script.ConvertStandalone(db=db):
                return self.machine.create_from_converted(Database(db))
            case script.JoinCluster(db=db, remotes=remotes, cid=cid, sid=sid):
                return self.machine.join(Database(db), remotes, cid, sid)
            case script.Rejoin(db=db, remotes=remotes):
                return self._rejoin(Database(db), remotes)
            case script.StartServer(db=db):
                return self.machine.start(Database(db))
            case script.LiveClusterId(db=db, addresses=addresses):
                return self._live_ids(Database(db), addresses)
            case script.RemoveFile(db=db, header=header) | script.ArchiveFile(db=db, header=header):
                if header:
                    self.machine.headers.pop(Database(db), None)
                else:
                    self.machine.drop(Database(db))
            case script.StartNorthd():
                self.northd = True
            case script.StopAll():
                self._kill_processes()
            case script.Print(text=text):
                self.printed.append(text)
            case script.FixCluster():
                return False  # The upstream ovsdb-tool has no fix-cluster command.
            case _:
                return f"{type(request).__name__} needs a standalone database, which is not simulated"
        return None

    def _file_state(self, database: Database) -> script.DatabaseFile:
        saved = self.machine.headers.get(database)
        header = script.Header(*saved) if saved is not None else None
        disk = self.machine.disks.get(database)
        if database in self.machine.damaged:
            return script.DatabaseFile(script.FileKind.GARBAGE, header=header)
        if database in self.machine.converted:
            return script.DatabaseFile(script.FileKind.STANDALONE, header=header)
        if disk is None:
            return script.DatabaseFile(script.FileKind.MISSING, header=header)
        age = (self.machine.world.clock.now - disk.birth_us) / MICRO
        return script.DatabaseFile(
            script.FileKind.CLUSTERED,
            joined=not disk.joining,
            age=age,
            healthy=disk.joining or disk.left or self.machine.healthy(database),
            left=disk.left,
            sid=disk.sid,
            header=header,
        )

    def _rejoin(self, database: Database, remotes: tuple[str, ...]) -> str:
        cid, sid = self.machine.headers[database]
        return self.machine.join(database, remotes, cid, sid)

    def _live_ids(self, database: Database, addresses: tuple[str, ...]) -> tuple[str, ...]:
        found: list[str] = []
        for address in addresses:
            machine = self._machines.at(address)
            status = None
            if machine is not None and self._machines.reachable(self.machine, machine):
                server = machine.server(database)
                status = server.status() if server is not None else None
            if status is not None and status.cid is not None and status.cid not in found:
                found.append(status.cid)
        return tuple(found)

    def _ask_leader(self, request: script.Leader, answer: Answer) -> None:
        machine = self._machines.at(request.address)
        if machine is None or not machine.powered or not self._machines.reachable(self.machine, machine):
            self._clock.call_later(request.timeout, lambda: answer(script.LeaderAnswer.TIMEOUT))
            return
        server = machine.server(Database(request.db))
        if server is None:
            answer(script.LeaderAnswer.REFUSED)
        elif server.paused:
            self._clock.call_later(request.timeout, lambda: answer(script.LeaderAnswer.TIMEOUT))
        else:
            answer(script.LeaderAnswer.LEADER if server.is_leader else script.LeaderAnswer.NOT_LEADER)

    def _connect_to_nb_leader(self, addresses: tuple[str, ...], answer: Answer) -> None:
        """Try each address twice, once for the read and once for the write. Answer with ovn-nbctl's error, or ""."""
        remaining = iter(addresses * 2)

        def try_next(previous: object = None) -> None:
            if self.over:
                return
            if previous is script.LeaderAnswer.LEADER:
                answer("")
            elif (address := next(remaining, None)) is not None:
                self._ask_leader(script.Leader(address, Database.NB.value), try_next)
            else:
                remotes = ",".join(f"tcp:[{host}]:{Database.NB.client_port}" for host in addresses)
                answer(f"ovn-nbctl: {remotes}: database connection failed ()")

        try_next()

    def _await_connected(self, request: script.AwaitConnected, answer: Answer) -> None:
        database = Database(request.db)

        def connected() -> bool:
            server = self.machine.server(database)
            return server is not None and server.connected

        self._poll(connected, request.timeout, answer)

    def _write_global(self, answer: Answer) -> None:
        """Simulate ``ovn-nbctl set NB_Global`` and its sb equivalent, which wait for a leader without a timeout."""

        def led() -> bool:
            states = [server.state if server else None for server in map(self.machine.server, DATABASES)]
            return all(state is not None and state.leader is not None for state in states)

        self._poll(led, None, answer)

    def _poll(self, condition: Callable[[], bool], timeout: float | None, answer: Answer) -> None:
        deadline = None if timeout is None else self._clock.now() + timeout

        def look() -> None:
            if self.over:
                return
            if condition():
                answer(True)
            elif deadline is not None and self._clock.now() >= deadline:
                answer(False)
            else:
                self._clock.call_later(LOOK_AGAIN, look)

        look()
