"""A simulated ovn-central container, which executes the start script's requests on a simulated machine.

The requests to other servers are simulated with their durations and timeouts.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Protocol

from fake_kube import script_requests
from fake_kube.duplicate_members import MemberLine
from fake_kube.health_check import HealthFacts, is_central_healthy
from fake_kube.leader_checker import PeerObservation
from fake_kube.profile import KubeOvnProfile
from fake_kube.runtime import Clock
from fake_kube.script_requests import LeaderQueryResult
from fake_raft.disk import Tail
from harness.cluster import DATABASES, Database, MemberStatus
from harness.cluster.addresses import split_list
from harness.executors.base_runtime import BaseContainer, ResultCallback, list_stable_members
from harness.executors.sim.machine import MICROSECONDS_PER_SECOND, SimulatedMachine

if TYPE_CHECKING:
    from fake_kube.objects import Pod

TOOL_START_SECONDS = (0.0, 0.04, 0.1)
"""The times from which the schedule chooses how long ``ovn-nbctl`` or ``ovsdb-client`` takes to reach a server.

A call took 37-75 ms on a busy machine with two cores, and up to 110 ms in addition to its timeouts. The first value is
0, because the default choice of a schedule always means no delay.
"""

FROZEN_POLL_INTERVAL = 1.0
"""The seconds between two checks of whether a frozen server has resumed."""

POLL_INTERVAL = 0.25
"""The poll interval while waiting for a server, in seconds."""

NORTHD_GRACE_PERIOD = 5.0
"""The time after a container's start during which the health check does not require northd, in seconds.

The real check always requires northd. Without this exception, a restarted pod would fail its first probe, and saved
schedules would no longer reproduce their runs. The exception can only make a pod Ready too early. That makes a rollout
more dangerous, so it does not hide failures.
"""


class RemoteQueries:
    """The client tools of the container on ``machine``.

    ``find_reachable`` returns the machine at an address, or None if packets to it are lost. ``call_later`` schedules a
    callback, and drops it if the container exits first.
    """

    def __init__(
        self,
        machine: SimulatedMachine,
        profile: KubeOvnProfile,
        find_reachable: Callable[[str], SimulatedMachine | None],
        call_later: Callable[[float, Callable[[], None]], None],
    ) -> None:
        self._machine = machine
        self._profile = profile
        self._find_reachable = find_reachable
        self._call_later = call_later

    def _start_tool(self, connect: Callable[[], None]) -> None:
        """Call ``connect`` after the time that the schedule chooses for the start of a client program."""
        choice = self._machine.world.tape.choose(f"tool starts: {self._machine.name}", len(TOOL_START_SECONDS))
        if choice:
            self._call_later(TOOL_START_SECONDS[choice], connect)
        else:
            connect()

    def _read_role(self, address: str, database: Database) -> LeaderQueryResult:
        """Return the result that a query of the server at ``address`` would have now."""
        machine = self._find_reachable(address)
        if machine is None:
            return LeaderQueryResult.TIMEOUT
        server = machine.listening_server(database)
        if server is None:
            return LeaderQueryResult.REFUSED
        if server.paused:
            return LeaderQueryResult.TIMEOUT
        return LeaderQueryResult.LEADER if server.is_leader else LeaderQueryResult.NOT_LEADER

    # -- ovsdb-client -------------------------------------------------------------------------------------------

    def query_leader(
        self, request: script_requests.QueryLeader, on_result: ResultCallback, *, takes_time: bool
    ) -> None:
        """Query one server. If ``takes_time`` is set, the schedule chooses how long the query of a member takes."""
        database = Database(request.db)

        def connect() -> None:
            result = self._read_role(request.address, database)
            if result is LeaderQueryResult.TIMEOUT:
                self._call_later(request.timeout, partial(on_result, result))
            else:
                on_result(result)

        machine = self._find_reachable(request.address)
        server = machine.server(database) if machine is not None else None
        # While a cluster is bootstrapped, no server is connected, and there is no leader that the lookup could miss.
        if takes_time and server is not None and server.connected:
            self._start_tool(connect)
        else:
            connect()

    def query_cluster_ids(self, request: script_requests.QueryClusterIds, on_result: ResultCallback) -> None:
        """Query each address in turn, and pass the cluster IDs to ``on_result``."""
        database = Database(request.db)
        remaining = iter(request.addresses)
        cluster_ids: list[str] = []

        def query_remaining() -> None:
            for address in remaining:
                if self._read_role(address, database) is LeaderQueryResult.TIMEOUT:
                    self._call_later(script_requests.QUERY_TIMEOUT, query_remaining)
                    return
                if (cluster_id := self._read_cluster_id(address, database)) is not None:
                    cluster_ids.append(cluster_id)
            on_result(tuple(cluster_ids))

        query_remaining()

    def _read_cluster_id(self, address: str, database: Database) -> str | None:
        machine = self._find_reachable(address)
        server = machine.server(database) if machine is not None else None
        status = server.status() if server is not None else None
        return status.cid if status is not None else None

    # -- ovn-nbctl ----------------------------------------------------------------------------------------------

    def set_version_compatibility(self, addresses: tuple[str, ...], on_result: ResultCallback) -> None:
        """Run the calls of :class:`script.SetVersionCompatibility`, and pass their error, or "", to ``on_result``.

        The simulator does not store the option. It assumes that an earlier container has set it.
        """

        def require_calls(count: int, has_succeeded: bool) -> None:
            if not has_succeeded:
                remotes = ",".join(f"tcp:[{host}]:{Database.NB.client_port}" for host in addresses)
                on_result(f"ovn-nbctl: {remotes}: database connection failed ()")
            elif count:
                self._run_nbctl(addresses, partial(require_calls, count - 1))
            else:
                on_result("")

        def after_first_read(has_succeeded: bool) -> None:
            if not has_succeeded:
                further_calls = 1  # The script takes the option to be missing, and writes it.
            elif self._profile.rewrites_version_compatibility:
                further_calls = 2
            else:
                further_calls = 0
            require_calls(further_calls, has_succeeded=True)

        self._run_nbctl(addresses, after_first_read)

    def _run_nbctl(self, addresses: tuple[str, ...], on_exit: Callable[[bool], None]) -> None:
        """Run one leader-only call, and pass to ``on_exit`` whether it found the leader of nb."""
        self._start_tool(partial(self._try_remotes, addresses, on_exit))

    def _try_remotes(self, remaining: Sequence[str], on_exit: Callable[[bool], None]) -> None:
        """Connect to one of the ``remaining`` addresses, in the random order that ``ovn-nbctl`` uses by default."""
        if not remaining:
            on_exit(False)
            return
        index = 0
        if len(remaining) > 1:
            index = self._machine.world.tape.choose(f"nbctl remote: {self._machine.name}", len(remaining))
        address = remaining[index]
        try_next = partial(self._try_remotes, (*remaining[:index], *remaining[index + 1 :]), on_exit)
        if self._find_reachable(address) is None:
            self._call_later(script_requests.NBCTL_CONNECT_TIMEOUT, try_next)
            return

        # The kernel accepts connections for a frozen server, so only the inactivity probe detects it. The probe is sent
        # after one interval, and times out after another.
        def await_response(seconds_left: float) -> None:
            result = self._read_role(address, Database.NB)
            if result is LeaderQueryResult.LEADER:
                on_exit(True)
            elif result is LeaderQueryResult.TIMEOUT and seconds_left > 0:
                self._call_later(FROZEN_POLL_INTERVAL, partial(await_response, seconds_left - FROZEN_POLL_INTERVAL))
            else:
                try_next()

        await_response(2 * self._profile.nbctl_probe_interval)


class MachineNetwork(Protocol):
    """The other machines of the cluster, as a container sees them."""

    def find_by_address(self, address: str) -> SimulatedMachine | None:
        """Return the machine that has ``address``, if there is one."""

    def is_reachable(self, source: SimulatedMachine, target: SimulatedMachine) -> bool:
        """Return whether ``source`` can send a request to ``target`` and receive the response."""

    on_northd_exit: Callable[[SimulatedContainer], None]
    """The callback for a container whose ovn-northd has exited, and so has closed its connections."""


class SimulatedContainer(BaseContainer[SimulatedMachine]):
    """A simulated ovn-central container.

    A graceful stop is modeled as a kill, because measurements show that a leader does not transfer leadership on
    SIGTERM.
    """

    def __init__(
        self,
        machines: MachineNetwork,
        machine: SimulatedMachine,
        pod: Pod,
        profile: KubeOvnProfile,
        clock: Clock,
        exited: Callable[[int], None],
    ) -> None:
        super().__init__(machine, pod, profile, clock, exited)
        self.northd = False
        self.is_northd_paused = False
        self._machines = machines
        self._start_time = clock.now()
        self._queries = RemoteQueries(machine, profile, self._find_reachable, self._call_later)

    def stop_northd(self) -> None:
        self.northd = False
        self._machines.on_northd_exit(self)

    def _kill_processes(self) -> None:
        self.stop_northd()
        self.machine.kill_all()

    def pause(self, stop: bool) -> bool:
        servers = [server for server in map(self.machine.server, DATABASES) if server and server.paused != stop]
        for server in servers:
            (server.pause if stop else server.unpause)()
        return bool(servers)

    @property
    def is_paused(self) -> bool:
        """Whether a server is unresponsive because its process was paused with SIGSTOP."""
        for server in self.machine.servers.values():  # noqa: SIM110 (a generator takes three times as long)
            if server.paused and server.alive:
                return True
        return False

    def is_healthy(self) -> bool:
        """Return whether ovn-healthcheck.sh would succeed."""
        statuses = {"nb": self._health_facts(Database.NB), "sb": self._health_facts(Database.SB)}
        has_northd = self.northd or self._clock.now() - self._start_time < NORTHD_GRACE_PERIOD
        processes_run = has_northd and all(map(self.machine.listening_server, DATABASES))
        return is_central_healthy(
            statuses,
            self._profile,
            inspect_file=self._inspect_file,
            processes_run=processes_run,
            has_node_ips=bool(self.pod.env.get("NODE_IPS")),
        )

    def _health_facts(self, database: Database) -> HealthFacts | None:
        server = self.machine.server(database)
        health = server.health if server is not None else None
        return HealthFacts(*health) if health is not None else None

    # -- the leader checker -------------------------------------------------------------------------------------

    def query_peers(self, database: Database) -> PeerObservation:
        """Query the servers at the other addresses in NODE_IPS."""
        leaders, has_failed_query = [], False
        for address in split_list(self.pod.env.get("NODE_IPS", "")):
            other = self._machines.find_by_address(address)
            if other is self.machine:
                continue
            is_reachable = other is not None and self._machines.is_reachable(self.machine, other)
            server = other.listening_server(database) if other is not None and is_reachable else None
            if server is None or server.paused:
                has_failed_query = True
            elif server.is_leader:
                leaders.append(address)
        local = self.machine.server(database)
        state = local.state if local is not None and not local.paused else None
        servers = len(state.peers) if state is not None else None
        return PeerObservation(database.value, tuple(leaders), servers, has_failed_query, self._list_members(database))

    def _list_members(self, database: Database) -> tuple[MemberLine, ...]:
        server = self.machine.server(database)
        if server is None or server.paused:
            return ()
        addresses = server.configuration().values()
        # A status is expensive, and the checker acts only on members that share an address.
        status = server.status() if len(set(addresses)) < len(addresses) else None
        return list_stable_members(MemberStatus(*status)) if status is not None else ()  # type: ignore[arg-type]

    def kick(self, database: Database, sid: str) -> None:
        if (server := self.machine.server(database)) is not None:
            server.kick(sid)

    def save_headers(self) -> None:
        for database in DATABASES:
            server = self.machine.server(database)
            state = server.state if server is not None and not server.paused else None
            if state is None or database not in self.machine.disks:
                continue
            if state.cid is not None or self._profile.saves_joining_header:
                self.machine.headers[database] = (state.cid or "", state.sid)

    def compact(self) -> None:
        for database in DATABASES:
            self.machine.compact(database)

    # -- requests of the start script ---------------------------------------------------------------------------

    def _handle_request(self, request: script_requests.Request, on_result: ResultCallback) -> None:
        if isinstance(request, script_requests.QueryLeader):
            self._query_leader(request, on_result)
        elif isinstance(request, script_requests.AwaitConnected):
            self._await_connected(request, on_result)
        elif isinstance(request, script_requests.WriteGlobal):
            on_result(self._write_global(request.databases))
        elif isinstance(request, script_requests.SetVersionCompatibility):
            self._queries.set_version_compatibility(request.addresses, on_result)
        elif isinstance(request, script_requests.QueryClusterIds):
            self._queries.query_cluster_ids(request, on_result)
        elif isinstance(request, script_requests.Serve):
            self.serving = True
        elif isinstance(request, script_requests.StartServer) and (
            seconds := self.machine.load_seconds(Database(request.db))
        ):
            self._clock.call_later(seconds, lambda: self._finish_loading(request, on_result))
        else:
            on_result(self._execute_immediately(request))

    def _finish_loading(self, request: script_requests.StartServer, on_result: ResultCallback) -> None:
        if not self.has_exited:
            on_result(self._execute_immediately(request))

    def _execute_immediately(self, request: script_requests.Request) -> object:
        """Execute a request that completes immediately, and return its result."""
        match request:
            case script_requests.InspectFile(db=db):
                return self._inspect_file(db)
            case script_requests.CreateStandalone(db=db):
                return self.machine.create_standalone(Database(db))
            case script_requests.CreateCluster(db=db):
                return self.machine.create(Database(db))
            case script_requests.ConvertStandalone(db=db):
                return self.machine.create_from_converted(Database(db))
            case script_requests.JoinCluster(db=db, remotes=remotes, cid=cid, sid=sid):
                return self.machine.join(Database(db), remotes, cid, sid)
            case script_requests.Rejoin(db=db, remotes=remotes):
                return self._rejoin(Database(db), remotes)
            case script_requests.StartServer(db=db):
                return self.machine.start(Database(db))
            case script_requests.DeleteFile(db=db, header=header) | script_requests.ArchiveFile(db=db, header=header):
                if header:
                    self.machine.headers.pop(Database(db), None)
                else:
                    self.machine.drop(Database(db))
            case script_requests.StartNorthd():
                self.northd = True
            case script_requests.StopAll():
                self._kill_processes()
            case script_requests.Print(text=text):
                self.log_lines.append(text)
            case script_requests.FixCluster(db=db):
                return self.machine.fix_cluster(Database(db))
            case _:
                raise NotImplementedError(f"unsupported start script request: {request}")
        return None

    def _inspect_file(self, db: str) -> script_requests.FileInspection:
        database = Database(db)
        saved = self.machine.headers.get(database)
        header = script_requests.RaftHeaderFile(*saved) if saved is not None else None
        disk = self.machine.disks.get(database)
        if database in self.machine.damaged:
            return script_requests.FileInspection(script_requests.FileKind.GARBAGE, header=header)
        if database in self.machine.converted:
            return script_requests.FileInspection(script_requests.FileKind.STANDALONE, header=header)
        if disk is None:
            return script_requests.FileInspection(script_requests.FileKind.MISSING, header=header)
        age = (self.machine.world.clock.now - disk.birth_us) / MICROSECONDS_PER_SECOND
        is_consistent = self.machine.has_consistent_records(database)
        return script_requests.FileInspection(
            script_requests.FileKind.CLUSTERED,
            joined=not disk.joining,
            age=age,
            healthy=is_consistent and disk.tail is Tail.NONE,
            has_zero_tail=is_consistent and disk.tail is Tail.ZEROS,
            sid=disk.sid,
            header=header,
        )

    def _rejoin(self, database: Database, remotes: tuple[str, ...]) -> str:
        cid, sid = self.machine.headers[database]
        return self.machine.join(database, remotes, cid, sid)

    def _find_reachable(self, address: str) -> SimulatedMachine | None:
        """Return the machine at ``address``, or None if packets to that address are lost."""
        machine = self._machines.find_by_address(address)
        return machine if machine is not None and self._machines.is_reachable(self.machine, machine) else None

    def _query_leader(self, request: script_requests.QueryLeader, on_result: ResultCallback) -> None:
        # A lookup can miss a leader that moves between two queries. The first node of NODE_IPS then bootstraps a second
        # cluster if it lacks a file. Other nodes only join through another address, so their lookup takes no time.
        is_first = split_list(self.pod.env.get("NODE_IPS", ""))[:1] == (self.machine.address,)
        lacks_file = any(database not in self.machine.disks for database in DATABASES)
        self._queries.query_leader(request, on_result, takes_time=is_first and lacks_file)

    def _call_later(self, seconds: float, callback: Callable[[], None]) -> None:
        """Run ``callback`` after ``seconds``, unless the container has exited by then."""

        def fire() -> None:
            if not self.has_exited:
                callback()

        self._clock.call_later(seconds, fire)

    def _await_connected(self, request: script_requests.AwaitConnected, on_result: ResultCallback) -> None:
        database = Database(request.db)

        def is_connected() -> bool:
            server = self.machine.server(database)
            return server is not None and server.connected

        self._poll(is_connected, request.timeout, on_result)

    def _write_global(self, databases: tuple[str, ...]) -> str:
        """Simulate a write through each local server. Return the error of the first that is disconnected, or ""."""
        for name in databases:
            server = self.machine.server(Database(name))
            if server is None or not server.connected:
                return f"ovn-{name}ctl: unix:/var/run/ovn/ovn{name}_db.sock: database connection failed ()"
        return ""

    def _poll(self, condition: Callable[[], bool], timeout: float, on_result: ResultCallback) -> None:
        deadline = self._clock.now() + timeout

        def check() -> None:
            if self.has_exited:
                return
            if condition():
                on_result(True)
            elif self._clock.now() >= deadline:
                on_result(False)
            else:
                self._clock.call_later(POLL_INTERVAL, check)

        check()
