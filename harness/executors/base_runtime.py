"""Base classes for the machines, ovn-central containers and network that run under the simulated Kubernetes.

The ``sim`` backend adds simulated files, servers and links, and the ``ovsdb`` backend adds real ones. In a backend that
uses threads, callers must hold the clock's lock.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Any

from fake_kube import script_requests
from fake_kube.cluster import Cluster
from fake_kube.duplicate_members import MemberLine
from fake_kube.leader_checker import LeaderCheckerHooks, PeerObservation
from fake_kube.objects import Pod, container_env
from fake_kube.profile import KubeOvnProfile
from fake_kube.runtime import Clock, ProbeKind, Timer
from fake_kube.script_runner import ScriptRunner
from fake_kube.start_script import start_script
from harness.cluster import CENTRAL, DATABASES, Database, MemberStatus
from harness.cluster.addresses import raft_address
from harness.cluster.faults import FAULT_PROPERTIES, LATENT_FAULTS, NETWORK_FAULTS, STARTS_LATE, Fault, FaultKind
from harness.cluster.runs.lab_state import CheckerAction, CheckerActionKind
from harness.errors import BadInput

SIGKILL_EXIT_CODE = 137
"""The exit code of a container that was killed by SIGKILL."""

SIGTERM_EXIT_CODE = 143
"""The exit code of a start script that was stopped by SIGTERM, if its release reports that."""

GO_FATAL_EXIT_CODE = 255
"""The exit code of the leader checker after a fatal error."""

CLIENT = "client"
"""The name of the host that runs the clients. It is not a node."""

type ResultCallback = Callable[[object], None]

type HostPair = tuple[str, str]
"""A (sender, receiver) pair. Each element is a node name or :data:`CLIENT`."""


class BaseMachine(ABC):
    """A node and its database directory.

    Attributes:
        was_shut_down: Whether the last power-off was a clean shutdown, which closes the machine's connections.
        start_delay: The injected delay of container starts, in simulated seconds.
        delayed_starts: The number of container starts that were delayed.
        forced_readiness: The result that a fault forces the readiness probe to return, or None.
        false_probe_results: The number of forced probe results that differed from the real result.
        has_run_central: Whether an ovn-central container has ever started here. Its logs outlive its database files.
        first_ids: The prefixes of the first server and cluster IDs that this node generates. They make a lab show the
            same short IDs as the user's cluster. See :meth:`harness.cluster.spec.ClusterSpec.first_ids`.
    """

    def __init__(self, name: str, address: str) -> None:
        self.name = name
        self.address = address
        self.powered = True
        self.was_shut_down = False
        self.start_delay = 0.0
        self.forced_readiness: bool | None = None
        self.delayed_starts = self.false_probe_results = 0
        self.has_run_central = False
        self.first_ids: dict[str, str] = {}

    def raft_address(self, database: Database) -> str:
        return raft_address(self.address, database.raft_port)

    def apply_id_prefix(self, what: str, fresh: str) -> str:
        """Return the newly generated ID ``fresh``, with its start replaced by a configured prefix if there is one.

        ``what`` names the kind of ID, for example ``nb server``. Each prefix is used only for the first ID of its kind.
        """
        prefix = self.first_ids.pop(what, "")
        return prefix + fresh[len(prefix) :]

    @abstractmethod
    def file_names(self) -> tuple[str, ...]:
        """Return the names of the files in the database directory."""

    @abstractmethod
    def wipe(self, names: tuple[str, ...] = ()) -> bool:
        """Delete the files ``names``, or all files by default, and return whether any existed.

        A running server keeps writing to its unlinked file, so those writes are lost when it exits.
        """

    @abstractmethod
    def set_aside(self, names: tuple[str, ...]) -> list[str]:
        """Rename the given files, even if a server has them open, and return their new names."""

    @abstractmethod
    def damage(self, database: Database) -> bool:
        """Overwrite the database file with garbage, and return whether the file existed."""

    @abstractmethod
    def truncate(self, database: Database) -> bool:
        """Truncate the file in its last record, and return whether the file had a record after its header."""

    @abstractmethod
    def append_zeros(self, database: Database) -> None:
        """Append zeros to the database file, if it exists. Its server must not be running."""

    @abstractmethod
    def write_empty_header(self, database: Database) -> None:
        """Create a header file (``.hdr``) without IDs."""

    @abstractmethod
    def save_copy(self) -> bool:
        """Save a copy of the database directory, and return whether it contained any files."""

    @abstractmethod
    def differs_from_copy(self) -> bool:
        """Return whether a saved copy exists and differs from the directory."""

    @abstractmethod
    def restore_copy(self) -> None:
        """Replace the directory's contents with the saved copy."""

    @abstractmethod
    def add_disk_fault(self, kind: FaultKind) -> bool:
        """Add a disk fault (full, slow, or ignoring syncs), and return whether it was not already active."""

    @abstractmethod
    def lose_power(self) -> None:
        """Discard unsynced writes after a power failure. All servers must already have exited."""

    def clear_faults(self) -> bool:
        """Clear all disk, startup and probe faults, and return whether any were active."""
        had_faults = self.start_delay > 0 or self.forced_readiness is not None
        self.start_delay, self.forced_readiness = 0.0, None
        return had_faults

    def count_fault_effects(self, kind: FaultKind) -> int:
        """Return how many times a fault with a delayed effect, such as a full disk, has affected this machine."""
        return self.delayed_starts if kind is FaultKind.SLOW_START else self.false_probe_results


class BaseContainer[M: BaseMachine](ABC):
    """One run of an ovn-central container, consisting of its start script and the processes that the script starts."""

    def __init__(
        self, machine: M, pod: Pod, profile: KubeOvnProfile, clock: Clock, exited: Callable[[int], None]
    ) -> None:
        self.machine = machine
        self.pod = pod
        self.has_exited = False
        """Whether the container has exited or was killed."""
        self.serving = False
        """Whether the start script has finished starting the servers and now runs Kube-OVN's leader checker."""
        self.log_lines: list[str] = []
        """The output lines of the start script and of the leader checker."""
        self._profile = profile
        self._clock = clock
        self._on_exit = exited
        self._runner = ScriptRunner(clock, start_script(container_env(pod), profile), self._handle_request, self.crash)

    def kill(self) -> None:
        """Kill PID 1 and all processes that the start script started, without notifying the kubelet."""
        self.has_exited = True
        self._runner.stop()
        self._kill_processes()

    def crash(self, code: int = SIGKILL_EXIT_CODE) -> None:
        """Kill the container, and report its exit with ``code`` to the kubelet."""
        self.kill()
        self._on_exit(code)

    def stop(self) -> None:
        """Simulate a graceful stop of PID 1."""
        self.crash(SIGTERM_EXIT_CODE if self._profile.keeps_exit_code else 0)

    @abstractmethod
    def stop_northd(self) -> None:
        """End ovn-northd, which closes its connections."""

    @abstractmethod
    def pause(self, stop: bool) -> bool:
        """Send SIGSTOP (if ``stop`` is true) or SIGCONT to the servers, and return whether their state changed."""

    @abstractmethod
    def query_peers(self, database: Database) -> PeerObservation:
        """Query the servers at the other addresses in NODE_IPS from this node."""

    @abstractmethod
    def kick(self, database: Database, sid: str) -> None:
        """Run ``cluster/kick`` on the local server, and ignore the reply."""

    @abstractmethod
    def save_headers(self) -> None:
        """Save each database's Raft header (its server and cluster IDs) to a separate file.

        The start script can use that file to rejoin with the same server ID if the database file is lost. This models
        ``ovsdb-tool db-raft-header`` in Kube-OVN's patched OVS. The header of a joining server may lack the cluster ID,
        and is skipped unless :attr:`KubeOvnProfile.saves_joining_header` is set.
        """

    @abstractmethod
    def compact(self) -> None:
        """Run ``ovsdb-server/compact`` on both servers.

        A server with new entries writes its snapshot to the database path, even if its file was deleted or renamed. A
        joining server crashes, and its monitor process restarts it.
        """

    @abstractmethod
    def _handle_request(self, request: script_requests.Request, answer: ResultCallback) -> None:
        """Execute a request from the start script, and pass the result to ``answer``, possibly asynchronously."""

    @abstractmethod
    def _kill_processes(self) -> None: ...


def list_stable_members(status: MemberStatus, time_scale: float = 1.0) -> tuple[MemberLine, ...]:
    """Return the members in ``status`` for :attr:`PeerObservation.members`, with their times on the lab's clock."""
    is_changing = bool(status.adding or status.removing) or any(entry.phase for entry in status.servers)
    if not status.is_leader or status.status != "cluster member" or is_changing:
        return ()
    return tuple(
        MemberLine(
            entry.sid4,
            entry.address,
            is_self=entry.is_self,
            match_index=entry.match_index or 0,
            last_message_ms=None if entry.last_msg_ms is None else entry.last_msg_ms / time_scale,
        )
        for entry in status.servers
    )


class BaseRuntime[M: BaseMachine, C: BaseContainer[Any]](ABC):
    """The container runtime for all nodes (:class:`fake_kube.runtime.Runtime`), and the network between them.

    Attributes:
        hosts: The machines, by node name.
        containers: The ovn-central containers, by pod name.
        events: The time and description of each action that a cluster view does not show, for example when Kube-OVN's
            leader checker deletes a database file.
    """

    def __init__(self, profile: KubeOvnProfile, clock: Clock) -> None:
        self.hosts: dict[str, M] = {}
        self.containers: dict[str, C] = {}
        self.events: list[CheckerAction] = []
        self._profile = profile
        self._clock = clock
        self._by_address: dict[str, M] = {}
        self._delayed_starts: dict[str, Timer] = {}
        self._exit_logs: dict[str, list[str]] = {}

    def __iter__(self) -> Iterator[M]:
        return iter(self.hosts.values())

    def find_by_name(self, name: str) -> M | None:
        return self.hosts.get(name)

    def require_machine(self, name: str) -> M:
        """Return the machine called ``name``. Raises :class:`BadInput` if there is no such node."""
        machine = self.hosts.get(name)
        if machine is None:
            raise BadInput(f"node {name} not found", todo=f"choose from: {', '.join(self.hosts)}")
        return machine

    def find_by_address(self, address: str) -> M | None:
        return self._by_address.get(address)

    def _add(self, machine: M) -> M:
        self.hosts[machine.name] = self._by_address[machine.address] = machine
        return machine

    def readdress(self, machine: M, address: str) -> None:
        """Change the address of a powered-off machine. Its database files still contain the old address."""
        del self._by_address[machine.address]
        machine.address = address
        self._by_address[address] = machine

    # -- Interface for the kubelet -------------------------------------------------------------------------------------

    def start(self, pod: Pod, exited: Callable[[int], None]) -> None:
        if pod.app != CENTRAL:
            return
        assert pod.node is not None, "a kubelet starts only pods that are bound to its node"
        machine = self.hosts[pod.node]
        if machine.start_delay:
            machine.delayed_starts += 1
            begin = partial(self._start_container, machine, pod, exited)
            self._delayed_starts[pod.name] = self._clock.call_later(machine.start_delay, begin)
        else:
            self._start_container(machine, pod, exited)

    def _start_container(self, machine: M, pod: Pod, exited: Callable[[int], None]) -> None:
        self._delayed_starts.pop(pod.name, None)
        if machine.powered:
            machine.has_run_central = True
            self.containers[pod.name] = self._create_container(machine, pod, partial(self._on_exit, pod.name, exited))

    def _on_exit(self, pod: str, exited: Callable[[int], None], code: int) -> None:
        if (container := self.containers.get(pod)) is not None:
            self._exit_logs[pod] = container.log_lines
        exited(code)

    def previous_log(self, pod: str) -> list[str] | None:
        """Return the output of the pod's last container that exited, or None if none has exited."""
        return self._exit_logs.get(pod)

    @abstractmethod
    def _create_container(self, machine: M, pod: Pod, exited: Callable[[int], None]) -> C:
        """Create a container and run its start script."""

    def kill(self, pod: Pod) -> None:
        timer = self._delayed_starts.pop(pod.name, None)
        if timer is not None:
            timer.cancel()
        container = self.containers.pop(pod.name, None)
        if container is not None and not container.has_exited:
            container.kill()

    def probe(self, pod: Pod, kind: ProbeKind, done: Callable[[bool], None]) -> bool:
        if pod.app != CENTRAL:
            done(True)
            return True
        container = self._running_container(pod)
        probe = pod.template.readiness if kind is ProbeKind.READINESS else pod.template.liveness
        if pod.name in self._delayed_starts or container is None or probe is None:
            # A container with a delayed start passes liveness probes, so that the kubelet does not kill it.
            done(pod.name in self._delayed_starts and kind is ProbeKind.LIVENESS)
            return False
        machine = container.machine

        def on_result(is_healthy: bool) -> None:
            forced = machine.forced_readiness
            if kind is ProbeKind.READINESS and forced is not None:
                machine.false_probe_results += is_healthy is not forced
                is_healthy = forced
            done(is_healthy)

        self._run_health_check(container, kind, probe.timeout, on_result)
        return False

    @abstractmethod
    def _run_health_check(self, container: C, kind: ProbeKind, patience: float, done: Callable[[bool], None]) -> None:
        """Run ovn-healthcheck.sh with a timeout of ``patience`` simulated seconds, and pass the result to ``done``."""

    # -- leader checker -------------------------------------------------------------------------------------------

    def leader_checker_hooks(self) -> LeaderCheckerHooks:
        """Return the callbacks through which Kube-OVN's simulated leader checker acts on the database servers.

        Besides labeling pods, the leader checker of some releases queries peers, deletes a database, exits fatally,
        saves the Raft headers, kicks a stale member or compacts the databases.
        """
        return LeaderCheckerHooks(
            ask_peers=self._query_peers,
            destroy=self._delete_database,
            fatal=self._exit_fatally,
            write_header=self._write_headers if self._profile.writes_header else None,
            compact=self._compact,
            log=self._append_to_log,
            kick=self._kick_member,
        )

    def _running_container(self, pod: Pod) -> C | None:
        container = self.containers.get(pod.name)
        return None if container is None or container.has_exited else container

    @abstractmethod
    def _run_query(self, question: Callable[[], Any], done: Callable[[Any], None]) -> None:
        """Run the server query ``question``, and pass its result to ``done``, possibly asynchronously."""

    def _query_peers(self, pod: Pod, db: str, on_result: Callable[[PeerObservation], None]) -> None:
        container = self._running_container(pod)
        if container is not None:
            self._run_query(partial(container.query_peers, Database(db)), on_result)

    def _delete_database(self, pod: Pod, db: str) -> None:
        container = self._running_container(pod)
        if container is not None:
            file = Database(db).file
            container.machine.wipe((file,))
            description = f"{container.machine.name}: the leader checker deletes {file}"
            self._log_action(CheckerActionKind.DELETE_DATABASE, container.machine.address, description)

    def _append_to_log(self, pod: Pod, line: str) -> None:
        container = self._running_container(pod)
        if container is not None:
            container.log_lines.append(line)

    def _exit_fatally(self, pod: Pod, reason: str) -> None:
        container = self._running_container(pod)
        if container is not None:
            description = f"{container.machine.name}: the leader checker ends its pod: {reason}"
            self._log_action(CheckerActionKind.EXIT, container.machine.address, description)
            container.crash(GO_FATAL_EXIT_CODE if self._profile.keeps_exit_code else 0)

    def _kick_member(self, pod: Pod, db: str, member: MemberLine) -> None:
        container = self._running_container(pod)
        if container is not None:
            description = f"{container.machine.name}: the leader checker kicks the stale {db} member {member.sid}"
            self._log_action(CheckerActionKind.KICK, container.machine.address, description)
            self._run_query(partial(container.kick, Database(db), member.sid), lambda _result: None)

    def _write_headers(self, pod: Pod) -> None:
        container = self._running_container(pod)
        if container is not None:
            self._run_query(container.save_headers, lambda _saved: None)

    def _compact(self, pod: Pod) -> None:
        container = self._running_container(pod)
        if container is not None:
            self._run_query(container.compact, lambda _result: None)

    def _log_action(self, kind: CheckerActionKind, host: str, description: str) -> None:
        self.events.append(CheckerAction(self._clock.now(), kind, host, description))

    # -- Container and node faults -------------------------------------------------------------------------------------

    def container_on(self, machine: M) -> C | None:
        """Return the running ovn-central container on ``machine``, or None."""
        return next(
            (
                container
                for container in self.containers.values()
                if container.machine is machine and not container.has_exited
            ),
            None,
        )

    def restore_copy(self, machine: M) -> bool:
        """Kill the servers on ``machine``, and replace their files with the copy from :meth:`BaseMachine.save_copy`.

        The kubelet then restarts the servers on the outdated files. Return False if the machine is off, or if it has no
        copy that differs from its files.
        """
        if not machine.powered or not machine.differs_from_copy():
            return False
        self._crash_and_change_files(machine, machine.restore_copy)
        return True

    def append_zeros(self, machine: M) -> bool:
        """Kill the servers on ``machine``, and append zeros to its database files. Return whether it has any."""
        names = machine.file_names()
        if not any(database.file in names for database in DATABASES):
            return False
        self._crash_and_change_files(machine, lambda: [machine.append_zeros(database) for database in DATABASES])
        return True

    def _crash_and_change_files(self, machine: M, change: Callable[[], object]) -> None:
        """Call ``change`` after the servers have stopped, and before the kubelet can restart them."""
        container = self.container_on(machine)
        if container is not None:
            container.kill()
        change()
        if container is not None:
            container.crash()

    def power_off(self, machine: M) -> bool:
        """Power off a node. Disconnect it first, so that its peers do not see the connections close."""
        if not machine.powered:
            return False
        machine.powered = False
        self.set_link(machine, False)
        for name in [name for name, container in self.containers.items() if container.machine is machine]:
            self.containers.pop(name).kill()
        machine.lose_power()
        return True

    def power_on(self, machine: M) -> bool:
        if machine.powered:
            return False
        machine.powered = True
        self.set_link(machine, True)
        return True

    # -- links ----------------------------------------------------------------------------------------------------

    @abstractmethod
    def set_link(self, machine: M, up: bool) -> None:
        """Connect a node to the network, or disconnect it without notifying its peers."""

    @abstractmethod
    def cut(self, pairs: Iterable[HostPair], port: int | None = None) -> bool:
        """Drop traffic from each sender to its receiver, and return whether anything changed.

        If ``port`` is given, only connections that use this port are affected.
        """

    @abstractmethod
    def rejoin(self, pairs: Iterable[HostPair]) -> None:
        """End the partitions between the given pairs of nodes, except those that block only one port."""

    @abstractmethod
    def degrade_links(self, machine: M, kind: FaultKind) -> bool:
        """Add delay, loss or reordering to a machine's Raft connections, and return whether anything changed."""

    @abstractmethod
    def heal(self) -> bool:
        """Clear all network faults, and return whether any were active."""

    @abstractmethod
    def count_affected_messages(self) -> int:
        """Return the number of messages that :meth:`degrade_links` has delayed or dropped so far."""


class MachineFaults:
    """A fault injector that supports every :class:`harness.cluster.faults.FaultKind`."""

    def __init__(self, machines: BaseRuntime[Any, Any], kube: Cluster) -> None:
        self._machines = machines
        self._kube = kube

    def inject(self, fault: Fault, machines: Sequence[BaseMachine]) -> bool:
        """Inject ``fault`` on ``machines``, which are the nodes that it names. Return whether it changed anything.

        Raises :class:`BadInput` if a bridge fault, which cuts the link between two nodes, names any other number of
        nodes.
        """
        if fault.kind in NETWORK_FAULTS - LATENT_FAULTS:
            return self._change_links(fault)
        for machine in machines:
            if fault.kind is FaultKind.NODE_DOWN and machine.powered:
                machine.was_shut_down = fault.is_clean
        if fault.kind is FaultKind.NODE_DOWN and fault.is_clean:
            for container in filter(None, map(self._machines.container_on, machines)):
                container.stop_northd()
        return sum([self._inject_on_machine(fault.kind, machine) for machine in machines]) > 0

    def _change_links(self, fault: Fault) -> bool:
        nodes, runtime = fault.nodes, self._machines
        others = [machine.name for machine in runtime if machine.name not in nodes]
        match fault.kind:
            case FaultKind.HEAL:
                return runtime.heal()
            case FaultKind.PARTITION | FaultKind.ONE_WAY:
                pairs = [(a, b) for a in nodes for b in (*others, CLIENT)]
                if fault.kind is FaultKind.PARTITION:
                    pairs += [(b, a) for a, b in pairs]
                changed = runtime.cut(pairs)
                # Reconnect the named nodes to each other, in case an earlier partition separated them.
                runtime.rejoin([(a, b) for a in nodes for b in nodes])
                return changed
            case FaultKind.NB_CUT | FaultKind.SB_CUT:
                (database,) = FAULT_PROPERTIES[fault.kind].partitioned_databases
                return runtime.cut(_list_both_directions(nodes, others), database.raft_port)
            case FaultKind.CLIENT_CUT:
                pairs = _list_both_directions(nodes, [*others, CLIENT])
                changes = [runtime.cut(pairs, database.client_port) for database in DATABASES]
                return any(changes)
            case FaultKind.BRIDGE:
                if len(nodes) != 2:
                    raise BadInput(
                        f"the bridge fault requires exactly 2 nodes, got {len(nodes)}", todo="specify 2 nodes"
                    )
                return runtime.cut([nodes, nodes[::-1]])
        raise NotImplementedError(f"fault {fault.kind.value} cannot be injected on links")

    def _inject_on_machine(self, kind: FaultKind, machine: BaseMachine) -> bool:
        runtime = self._machines
        match kind:
            case FaultKind.DELAY | FaultKind.LOSS | FaultKind.REORDER:
                return runtime.degrade_links(machine, kind)
            case FaultKind.CRASH | FaultKind.STOP | FaultKind.PAUSE | FaultKind.RESUME:
                container = runtime.container_on(machine)
                return container is not None and _inject_container_fault(kind, container)
            case FaultKind.NODE_DOWN:
                return runtime.power_off(machine) and self._kube.node_down(machine.name)
            case FaultKind.NODE_UP:
                return runtime.power_on(machine) and self._kube.node_up(machine.name)
            case FaultKind.KUBELET_STOP:
                return self._kube.stop_kubelet(machine.name)
            case FaultKind.KUBELET_START:
                return self._kube.start_kubelet(machine.name)
            case FaultKind.SLOW_START:
                before, machine.start_delay = machine.start_delay, STARTS_LATE
                return before != machine.start_delay
            case FaultKind.SAYS_READY | FaultKind.SAYS_UNREADY:
                previous, machine.forced_readiness = machine.forced_readiness, kind is FaultKind.SAYS_READY
                return previous is not machine.forced_readiness
            case FaultKind.MEND:
                return machine.clear_faults()
        return self._inject_on_disk(kind, machine)

    def _inject_on_disk(self, kind: FaultKind, machine: BaseMachine) -> bool:
        match kind:
            case FaultKind.WIPE:
                return machine.wipe()
            case FaultKind.NB_DAMAGED | FaultKind.SB_DAMAGED:
                return machine.damage(Database.NB if kind is FaultKind.NB_DAMAGED else Database.SB)
            case FaultKind.NB_TRUNCATED | FaultKind.SB_TRUNCATED:
                return machine.truncate(Database.NB if kind is FaultKind.NB_TRUNCATED else Database.SB)
            case FaultKind.ZERO_TAIL:
                return self._machines.append_zeros(machine)
            case FaultKind.KEEP_COPY:
                return machine.save_copy()
            case FaultKind.STALE_DISK:
                return self._machines.restore_copy(machine)
            case FaultKind.FORGET | FaultKind.DISK_FULL | FaultKind.SLOW_DISK:
                return machine.add_disk_fault(kind)
        raise NotImplementedError(f"fault {kind.value} cannot be injected on a machine")

    def count_fault_effects(self, kind: FaultKind, machine: BaseMachine) -> int:
        """Return how many operations a fault has affected, such as the writes that failed on a full disk.

        ``kind`` must be a fault that only takes effect when a later operation runs into it. Those faults are listed in
        :data:`harness.cluster.faults.LATENT_FAULTS`.
        """
        assert kind in LATENT_FAULTS, "only latent faults have an effect count"
        return self._machines.count_affected_messages() if kind in NETWORK_FAULTS else machine.count_fault_effects(kind)


def _list_both_directions(hosts: Sequence[str], others: Sequence[str]) -> list[HostPair]:
    return [pair for host in hosts for other in others for pair in ((host, other), (other, host))]


def _inject_container_fault(kind: FaultKind, container: BaseContainer[Any]) -> bool:
    """Pause, resume, kill or gracefully stop a container, and return whether anything changed.

    A kill resembles the kernel's OOM killer. The kubelet restarts a container that was killed or stopped.
    """
    if kind in (FaultKind.PAUSE, FaultKind.RESUME):
        return container.pause(kind is FaultKind.PAUSE)
    (container.crash if kind is FaultKind.CRASH else container.stop)()
    return True
