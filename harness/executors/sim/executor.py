"""The ``sim`` executor, which runs fake_raft and fake_kube in virtual time. The same schedule gives the same run."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from fake_kube.cluster import Cluster
from fake_kube.leader_checker import LeaderChecker, LeaderFlags
from fake_kube.objects import Pod
from fake_kube.profile import KubeOvnProfile, kube_ovn_profile, kubernetes_profile
from fake_raft import Network, ServerStatus, VirtualClock, by_version, check_file
from fake_raft.disk import Tail
from harness.cluster import DATABASES, ClusterView, Database, MemberStatus, Report, raft_status
from harness.cluster.client_port_probes import REFUSED, TIMED_OUT
from harness.cluster.costs import cost_profile
from harness.cluster.faults import EVERY_FAULT, Fault, FaultKind
from harness.cluster.file_checks import FileReading
from harness.cluster.kube_ovn_releases import get_controller_hang_seconds
from harness.cluster.raft_events import RaftEvent
from harness.cluster.runs.quorum import QuorumLog, QuorumReader
from harness.cluster.runs.recording import RecordedMessage
from harness.cluster.sizes import MIB
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.executor import Capability, Reply, Timing
from harness.executors.fake_kubernetes import FakeKubeExecutor
from harness.executors.setup_transfers import is_setup_transfer
from harness.executors.sim import database_files, message_trace
from harness.executors.sim.client import SimulatedClient
from harness.executors.sim.container_runtime import SimulatedRuntime
from harness.executors.sim.elections import choose_leader, run_retried_write
from harness.executors.sim.machine import MICROSECONDS_PER_SECOND, SecondsClock, SharedSimState, SimulatedMachine
from harness.executors.sim.northd import Northd
from harness.executors.sim.pod_network_watch import PodNetworkWatch
from harness.executors.sim.raft_events import JournalReader
from harness.executors.sim.restored_rows import apply_restores
from harness.executors.sim.size_model import SizeModel
from harness.tape import Tape

POLL_INTERVAL = 2.0
FORMATION_TIMEOUT = 300.0

RESTORE_TIMEOUT = 10.0
"""The restore timeout in seconds. It models ``ovsdb-client --timeout`` in the executor for real servers."""

RESPONSE_POLL_INTERVAL = 0.1

UNREACHABLE_MESSAGE = "ovs-appctl: cannot connect to the server's control socket"
STANDALONE_MESSAGE = '"cluster/status" is not a valid command (use "list-commands" to see a list of valid commands)'


class SimulatedExecutor(FakeKubeExecutor[SimulatedRuntime]):
    """An executor for an in-memory cluster. Its clock starts when the cluster has formed."""

    name = "sim"

    def __init__(self, spec: ClusterSpec, tape: Tape | None = None) -> None:
        """Create the cluster and wait until it forms. Raises :class:`BadInput` if its versions cannot be simulated."""
        tape = tape or Tape()
        self.tape = tape
        self.spec = spec
        self._raft_clock = VirtualClock()
        self._clock = SecondsClock(self._raft_clock)
        try:
            raft, kubernetes = by_version(spec.versions.ovs), kubernetes_profile(spec.versions.kubernetes)
            kube_ovn = kube_ovn_profile(spec.versions.kube_ovn)
        except ValueError as error:
            raise BadInput(str(error)) from None
        network = Network(self._raft_clock, tape)
        world = SharedSimState(self._raft_clock, network, tape, raft, spec.election_timer_ms)
        machines = SimulatedRuntime(world, kube_ovn, self._clock)
        super().__init__(spec, Cluster(self._clock, machines, tape, kubernetes), machines)
        self._northd = Northd(self.machines, self._clock, kube_ovn.server_probe_interval)
        event_count = self.kube.events.__len__  # Every pod creation, deletion and readiness change adds an event.
        watch = PodNetworkWatch(self.machines, self.kube, get_controller_hang_seconds(spec.versions.kube_ovn))
        self._client = SimulatedClient(
            self.machines,
            self._clock,
            self.now,
            self._client_addresses,
            event_count,
            self._is_northd_connected,
            watch=watch,
        )
        self._journal: JournalReader | None = None
        self._quorum_log = QuorumLog()
        self._cached_view: tuple[tuple[int, int, int], ClusterView] | None = None
        self._checker = LeaderChecker(
            self.kube, self._query_leader_flags, kube_ovn, self.machines.leader_checker_hooks()
        )
        world.on_transfer = self._notify_checker
        self._form_cluster(kube_ovn)
        if spec.sizes is not None:  # A real cluster also grows only after it has formed.
            world.size_model = SizeModel(spec.sizes, cost_profile(spec.versions.ovs))
            for database in DATABASES:
                for _, server in self.machines.servers(database):
                    world.size_model.attach(server, database)
            self._cached_view = None

    def _form_cluster(self, kube_ovn: KubeOvnProfile) -> None:
        addresses = self.spec.addresses()
        for name, address in zip(self.spec.node_names(), addresses, strict=True):
            self.machines.add(name, address).first_ids = self.spec.first_ids(address)
        self._install_database_files()
        self._install(kube_ovn, addresses)
        self._northd.run()
        self.wait(self._has_formed, FORMATION_TIMEOUT, "the cluster to form")
        self._set_time_origin(self._clock.now())
        self._cached_view = None  # The cached view uses the previous time origin.

    def _install_database_files(self) -> None:
        """Copy the spec's database files to the members' disks."""
        disks = database_files.build_disks(self.spec)
        for (host, database), disk in disks.items():
            machine = self.machines.find_by_address(host)
            if machine is None:
                raise BadInput(f"the {database} files list a member at {host}, but no node has that address")
            machine.disks[database] = disk
        self._northd.mark_copied(
            database_files.rows([disk for (_, database), disk in disks.items() if database is Database.NB])
        )

    # -- time ---------------------------------------------------------------------------------------------------

    def reset_time_origin(self) -> None:
        """Reset :meth:`now` to 0. Call this before anything observes the cluster."""
        self._set_time_origin(self._clock.now())
        self._cached_view = self._journal = None

    def sleep(self, seconds: float) -> None:
        self._cached_view = None
        self._raft_clock.run_until(self._raft_clock.now + round(seconds * MICROSECONDS_PER_SECOND))

    def close(self) -> None:
        self.kube.close()

    @property
    def timing(self) -> Timing:
        return Timing(election=self.spec.election_timer_ms / 1000 * 2 + 2.0, restart=25.0, poll=POLL_INTERVAL)

    @property
    def capabilities(self) -> frozenset[Capability]:
        return frozenset(Capability) - {Capability.REAL_ROWS, Capability.PORTS}

    # -- observe ------------------------------------------------------------------------------------------------

    def view(self) -> ClusterView:
        """Return the current view.

        The view is cached until something can have changed, because steps, checkers and waits often poll at the same
        simulated time.
        """
        moment = self._raft_clock.event_count, self._raft_clock.posted, self.kube.store.version
        if self._cached_view is None or self._cached_view[0] != moment:
            self._cached_view = moment, super().view()
        return self._cached_view[1]

    def ask(self, pods: Mapping[str, object]) -> tuple[Report, ...]:
        """Return the Raft status of nb and then of sb on each node. Only the keys of ``pods`` (node names) are used."""
        return tuple([self.status(database, node) for database in DATABASES for node in pods])

    def query_server(self, database: Database, node: str) -> Report:
        machine = self.machines.find_by_name(node) or self._machine(node)
        server = machine.server(database)
        if server is None and database in machine.standalone_servers:
            return Report(node, database, None, STANDALONE_MESSAGE)
        if server is None or server.paused or not machine.powered:
            return Report(node, database, None, UNREACHABLE_MESSAGE)
        status = server.status()
        if status is None:
            return Report(node, database, None, server.error)
        file_bytes = None if self.spec.sizes is None else self.spec.sizes.of(database) * MIB
        free_bytes = 0 if machine.full else None  # The model has no capacity, so only a full disk has a known size.
        return Report(node, database, member_status(status), file_bytes=file_bytes, free_bytes=free_bytes)

    def connect_as_client(self, database: Database, node: str, address: str) -> str:
        source, target = self.machines.require_machine(node), self.machines.find_by_address(address)
        if target is None or not self.machines.is_reachable(source, target):
            return TIMED_OUT
        server = target.listening_server(database)
        if server is None:
            return REFUSED
        return TIMED_OUT if server.paused else ""

    def status_text(self, database: Database, node: str) -> Reply:
        report = self.status(database, node)
        if report.status is not None:
            return Reply(0, raft_status.render(report.status))
        if report.error != UNREACHABLE_MESSAGE:
            return Reply(2, report.error)
        # This text can be read as pasted output, in which only the real wording shows a stopped server.
        return Reply(1, f'ovs-appctl: cannot connect to "{database.control}" (Connection refused)')

    def configuration(self, database: Database, node: str) -> Mapping[str, str]:
        if self.kube.is_kubelet_stopped(node):
            return {}
        disk = self._machine(node).disks.get(database)
        return disk.configuration() if disk is not None else {}

    def _read_database_files(self, machine: SimulatedMachine) -> Iterator[FileReading]:
        return machine.read_files()

    def rows(self, database: Database, node: str) -> frozenset[str] | None:
        server = self._machine(node).server(database)
        rows = server.rows() if server is not None and not server.paused else None
        return frozenset(apply_restores(rows)) if rows is not None else None

    def copies(self, database: Database) -> Iterator[frozenset[str]]:
        """Yield the rows of every file of ``database`` on every machine, including renamed files."""
        for machine in self.machines:
            for disk in (machine.disks.get(database), machine.converted.get(database), *machine.renamed_files.values()):
                if disk is not None and disk.header.name == database.schema:
                    yield frozenset(database_files.rows([disk]))

    def rows_aside(self, database: Database, clusters: frozenset[str]) -> dict[str, frozenset[str]]:
        """Return the test client's rows in each database file that was renamed instead of deleted.

        Only files whose cluster ID is in ``clusters`` are read. The keys have the form ``NODE: FILE``.
        """
        return {
            f"{machine.name}: {name}": frozenset(database_files.rows([disk]))
            for machine in self.machines
            for name, disk in machine.renamed_files.items()
            if disk is not None and disk.header.name == database.schema and disk.cid in clusters
        }

    def raft_events(self) -> Sequence[RaftEvent]:
        if self._journal is None:
            self._journal = JournalReader(self.machines.source)
            self.machines.attach_journal(self._journal.journal)
        return self._journal.events(self._origin)

    def watch_quorum(self) -> QuorumReader:
        """Return a reader for the changes of quorum from now on, with their exact times."""
        self.machines.world.network.on_server_change = self._on_server_change
        for database in DATABASES:
            self._record_quorum(database)
        return self._quorum_log.open_reader(self.now())

    def _on_server_change(self, address: str) -> None:
        for database in DATABASES:
            if address.endswith(f":{database.raft_port}"):
                self._record_quorum(database)

    def _record_quorum(self, database: Database) -> None:
        reports = [self.query_server(database, machine.name) for machine, _ in self.machines.servers(database)]
        self._quorum_log.record(self.now(), database, reports)

    def _machine(self, node: str) -> SimulatedMachine:
        self._cached_view = None  # The caller may be about to change the machine.
        return self.machines.require_machine(node)

    def _is_northd_connected(self) -> bool:
        return self._northd.is_connected

    def _query_leader_flags(self, pod: Pod, on_result: Callable[[LeaderFlags | None], None]) -> None:
        container = self.machines.containers.get(pod.name)
        if container is None or container.has_exited or not container.serving or container.is_paused:
            on_result(None)
            return
        if container.machine.standalone_servers:
            on_result(LeaderFlags(nb=True, sb=True, northd=True))
            return
        leads = [db for db, server in container.machine.servers.items() if server.is_leader]
        on_result(LeaderFlags(Database.NB in leads, Database.SB in leads, self._northd.is_active(container)))

    def _notify_checker(self, node: str, database: Database) -> None:
        container = self.machines.container_on(self.machines.require_machine(node))
        if container is not None and container.serving and not is_setup_transfer():
            self._checker.notice_transfer(container.pod, database.value)

    # -- act ----------------------------------------------------------------------------------------------------

    def send_command(self, database: Database, node: str, *command: str) -> Reply:
        if error := self.kube.find_kubelet_error(node):
            return Reply(1, error)
        process = self._machine(node).server(database)
        if process is None or process.paused:
            return Reply(1, UNREACHABLE_MESSAGE)
        if command[0] == "ovsdb-server/reconnect":
            self._northd.drop_clients(process)
            return Reply(0, "")
        if command[0] == "cluster/kick":
            reply = process.kick(command[2])
        elif command[0] == "cluster/change-election-timer":
            reply = process.change_election_timer(int(command[2]))
        elif command[0] == "ovsdb-server/compact":
            reply = self._machine(node).compact(database)
        else:
            reply = process.transfer_leadership()
        return Reply(reply.code, reply.text)

    def read_northd_probe(self, via: str) -> Reply:
        if error := self._find_nb_error(via):
            return Reply(1, error)
        milliseconds = self._northd.probe_interval_ms
        return Reply(0, "" if milliseconds is None else f'"{milliseconds}"')

    def set_northd_probe(self, via: str, milliseconds: int | None) -> Reply:
        """Change the interval immediately. The transaction is not simulated, but it needs a leader."""
        if error := self._find_nb_error(via):
            return Reply(1, error)
        if self.machines.find_leader(Database.NB) is None:
            return Reply(1, "nb has no leader")
        self._northd.set_probe_interval(milliseconds)
        return Reply(0, "")

    def _find_nb_error(self, node: str) -> str:
        """Return why a command in the pod on ``node`` cannot reach its nb server, or "" if it can."""
        if error := self.kube.find_kubelet_error(node):
            return error
        server = self._machine(node).server(Database.NB)
        return UNREACHABLE_MESSAGE if server is None or server.paused else ""

    def control_northd(self, node: str, *commands: str) -> Reply:
        if error := self.kube.find_kubelet_error(node):
            return Reply(1, error)
        replies = [self._northd.control(self._machine(node), command) for command in commands]
        return Reply(replies[-1].code, "\n".join(reply.text for reply in replies if reply.text))

    def backup(self, database: Database, via: str) -> Reply:
        if error := self.kube.find_kubelet_error(via):
            return Reply(1, error)
        server = self._machine(via).server(database)
        if server is None:
            return Reply(1, UNREACHABLE_MESSAGE)
        if server.disk.joining:
            return Reply(1, f"cannot read the Raft log in {database.file}")
        return Reply(0, f"simulated/{via}/{database.file}.backup")

    def check_conversion(self, database: Database, node: str, source: str = "") -> Reply:
        """Check that :meth:`found_cluster` can convert the same file without losing rows. Change nothing."""
        machine = self._machine(node)
        return self._run_on_machine(node, lambda _: machine.check_conversion(database, source or database.file))

    def _bootstrap_cluster(self, database: Database, source: str, machine: SimulatedMachine) -> Reply:
        return machine.bootstrap_cluster(database, source)

    def restore(self, database: Database, via: str, path: Path) -> Reply:
        """Simulate a restore as one transaction on the server of ``via``.

        The transaction adds one row and deletes none, because the contents of a backup are not simulated.
        """
        if error := self.kube.find_kubelet_error(via):
            return Reply(1, error)
        server = self._machine(via).server(database)
        if server is None or server.paused:
            return Reply(1, UNREACHABLE_MESSAGE)
        results: list[bool | None] = []
        done = results.append
        server.execute(f"restored-{path.name}", done)
        deadline = self.now() + RESTORE_TIMEOUT
        while not results and server.alive and self.now() < deadline:
            self.sleep(RESPONSE_POLL_INTERVAL)
        if results and results[0]:
            return Reply(0, "")
        server.disconnect_client(done)
        return Reply(1, "the server did not respond" if server.alive else "the server has exited")

    def stage_backup(self, database: Database, node: str, path: Path, name: str) -> Reply:
        """Store a copy of the member's file as ``name``, because the contents of a backup are not simulated."""
        machine = self._machine(node)

        def copy_file(_: object) -> Reply:
            if (disk := machine.disks.get(database)) is not None:
                machine.renamed_files[name] = disk.clone()
            return Reply(0, "") if name in machine.renamed_files else Reply(1, f"{database.file} not found")

        return self._run_on_machine(node, copy_file)

    def convert_file(self, database: Database, node: str) -> Reply:
        return self._machine(node).convert(database)

    def use_converted(self, database: Database, node: str) -> Reply:
        return self._machine(node).use_converted(database)

    def remove_chassis(self, node: str) -> Reply:
        return Reply(0, "")  # The simulator runs no ovn-controller, so there is no chassis record.

    # -- faults and client --------------------------------------------------------------------------------------

    @property
    def faults(self) -> frozenset[FaultKind]:
        return EVERY_FAULT

    def inject(self, fault: Fault) -> bool:
        self._cached_view = None
        return super().inject(fault)

    def retry_write(self, node: str) -> None:
        """Leave an overwritten insert and its retry in the nb file of ``node``. See :func:`run_retried_write`."""
        assert isinstance(self._client, SimulatedClient), "the simulator must use the simulated client"
        run_retried_write(self, self.machines, self._client, node)

    def choose_leader(self, node: str, databases: tuple[Database, ...] = DATABASES) -> None:
        """Make the member ``node`` the leader of ``databases``, or let a spare win its first nb election."""
        choose_leader(self, self.machines, node, databases)

    def subscribe_to_messages(self, listen: Callable[[RecordedMessage], None]) -> bool:
        message_trace.trace_messages(self.machines.world.network, self.now, listen)
        return True

    def at_next_election(
        self, databases: tuple[Database, ...], nodes: tuple[str, ...], act: Callable[[], None]
    ) -> bool:
        terms = {str(database.raft_port): self._highest_term(database) for database in databases}
        message_trace.at_next_election(self.machines.world.network, self._raft_clock, terms, act)
        return True

    def file_damage(self, database: Database, node: str) -> str | None:
        if self.kube.is_kubelet_stopped(node):
            return None
        disk = self._machine(node).disks.get(database)
        if disk is None:
            return f"{database.file} is missing or unreadable"
        is_accepted = disk.tail is Tail.ZEROS and kube_ovn_profile(self.spec.versions.kube_ovn).accepts_zero_tail
        if disk.tail is not Tail.NONE and not is_accepted:
            return f"{database.file}: parse error after the last complete record"
        return check_file(disk, self.machines.world.profile)

    def check_files(self, database: Database) -> Reply | None:
        return None

    def _highest_term(self, database: Database) -> int:
        statuses = (server.status() for _, server in self.machines.servers(database))
        return max((status.term for status in statuses if status is not None), default=0)


def member_status(status: ServerStatus) -> MemberStatus:
    """Convert a fake_raft status to a MemberStatus. Both types, and their server entries, have identical fields."""
    return MemberStatus(*status)  # type: ignore[arg-type]
