"""The nodes of a lab below a modelled Kubernetes: machines, ovn-central's containers on them, and which node reaches
which.

``sim`` and ``ovsdb`` add files, servers and links, which one of them simulates. Where there are threads, all of this is
called with the clock's lock held.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Any, Generic, TypeVar

from fake_kube import start_script as script
from fake_kube.cluster import Cluster
from fake_kube.leader_checker import Hooks, Peers
from fake_kube.objects import Pod, container_env
from fake_kube.profile import KubeOvnProfile
from fake_kube.runtime import Clock, ProbeKind, Timer
from fake_kube.start_script import ScriptRunner, start_script
from harness.cluster import CENTRAL, Database
from harness.cluster.addresses import raft_address
from harness.cluster.faults import LATENT, NETWORK, PROPERTIES, STARTS_LATE, Fault, FaultKind
from harness.errors import BadInput

KILLED = 137
"""Exit code of a container that died of SIGKILL."""

CLIENT = "client"
"""The name of the host outside of all nodes, where clients run."""

Answer = Callable[[object], None]

Pair = tuple[str, str]
"""(sender, receiver): names of nodes, or :data:`CLIENT`."""


class BaseMachine(ABC):
    """A node named ``name`` at ``address``, and its database directory.

    Faults of the node, besides faults of its disk: its containers start ``late`` cluster seconds later; its readiness
    probe always gives the answer ``says``. Late starts and false answers are counted. ``first_ids``: how the first ids
    begin that it makes, as in :meth:`harness.cluster.spec.ClusterSpec.first_ids`.
    """

    def __init__(self, name: str, address: str) -> None:
        self.name = name
        self.address = address
        self.powered = True
        self.late = 0.0
        self.says: bool | None = None
        self.late_starts = self.lies = 0
        self.first_ids: dict[str, str] = {}

    def raft_address(self, database: Database) -> str:
        return raft_address(self.address, database.raft_port)

    def made_id(self, what: str, fresh: str) -> str:
        """``fresh``, a new id of what is ``nb server``, or so; the first one begins as somebody wants."""
        begins = self.first_ids.pop(what, "")
        return begins + fresh[len(begins) :]

    @abstractmethod
    def file_names(self) -> tuple[str, ...]:
        """What ``ls`` shows of the directory."""

    @abstractmethod
    def wipe(self, names: tuple[str, ...] = ()) -> bool:
        """``rm -rf`` of the directory's content, or of the files ``names`` in it; returns whether there was anything. A
        running server keeps its open file, and nothing it writes is found again."""

    @abstractmethod
    def set_aside(self, names: tuple[str, ...]) -> list[str]:
        """Rename these files, even while a server uses them; returns their new names."""

    @abstractmethod
    def damage(self, database: Database) -> bool:
        """Overwrite the file with garbage; returns whether there was one."""

    @abstractmethod
    def keep_copy(self) -> bool:
        """``cp -a`` of the directory; returns whether there was anything in it."""

    @abstractmethod
    def differs_from_copy(self) -> bool:
        """Whether there is a copy that differs from the directory."""

    @abstractmethod
    def put_back(self) -> None:
        """Replace the directory's content by the copy."""

    @abstractmethod
    def hamper(self, kind: FaultKind) -> bool:
        """Make the disk full, slow or forgetful, in addition to what it is; returns whether that is new."""

    @abstractmethod
    def lose_power(self) -> None:
        """All servers have ended, and what was not synced is lost."""

    def mend(self) -> bool:
        """End all faults of disk, starts and probes; returns whether there were any."""
        was = self.late > 0 or self.says is not None
        self.late, self.says = 0.0, None
        return was

    def felt(self, kind: FaultKind) -> int:
        """How often a latent fault of this machine has had an effect."""
        return self.late_starts if kind is FaultKind.SLOW_START else self.lies


M = TypeVar("M", bound=BaseMachine)


class BaseContainer(ABC, Generic[M]):
    """One run of an ovn-central container: its start script, and the processes that this starts."""

    def __init__(
        self, machine: M, pod: Pod, profile: KubeOvnProfile, clock: Clock, exited: Callable[[int], None]
    ) -> None:
        self.machine = machine
        self.pod = pod
        self.over = False
        """Whether it was killed or has ended."""
        self.printed: list[str] = []
        """What its start script has said."""
        self._profile = profile
        self._clock = clock
        self._exited = exited
        self._runner = ScriptRunner(clock, start_script(container_env(pod), profile), self._perform, self.crash)

    def kill(self) -> None:
        """Kill PID 1 and everything that the script had started."""
        self.over = True
        self._runner.stop()
        self._kill_processes()

    def crash(self, code: int = KILLED) -> None:
        """PID 1 is killed from outside, or ends with ``code``: the kubelet sees the container end."""
        self.kill()
        self._exited(code)

    def stop(self) -> None:
        """Ask PID 1 to end. The start script's trap turns the exit code into 0."""
        self.crash(0)

    @abstractmethod
    def pause(self, stop: bool) -> bool:
        """SIGSTOP or SIGCONT to its servers; returns whether anything was changed."""

    @abstractmethod
    def peers(self, database: Database) -> Peers:
        """The servers at the other addresses of NODE_IPS, as this node sees them."""

    @abstractmethod
    def save_headers(self) -> None:
        """Save the raft header of each server that has joined, so that its id outlives its file, as ``ovsdb-tool
        db-raft-header`` of Kube-OVN's patched OVS does."""

    @abstractmethod
    def _perform(self, request: script.Request, answer: Answer) -> None:
        """Do what the start script asks for, and ``answer`` now or later."""

    @abstractmethod
    def _kill_processes(self) -> None: ...


C = TypeVar("C", bound=BaseContainer[Any])


class BaseRuntime(ABC, Generic[M, C]):
    """The container runtime of all nodes (:class:`fake_kube.runtime.Runtime`), and the links between them.

    ``hosts`` are the nodes by name, ``containers`` ovn-central's containers by pod. ``told``: when containers did
    something by themselves that a view does not explain, and what.
    """

    def __init__(self, profile: KubeOvnProfile, clock: Clock) -> None:
        self.hosts: dict[str, M] = {}
        self.containers: dict[str, C] = {}
        self.told: list[tuple[float, str]] = []
        self._profile = profile
        self._clock = clock
        self._by_address: dict[str, M] = {}
        self._late: dict[str, Timer] = {}
        self._exit_logs: dict[str, list[str]] = {}

    def __iter__(self) -> Iterator[M]:
        return iter(self.hosts.values())

    def named(self, name: str) -> M | None:
        return self.hosts.get(name)

    def need(self, name: str) -> M:
        """Raises :class:`BadInput` if there is no such node."""
        machine = self.hosts.get(name)
        if machine is None:
            raise BadInput(f"there is no node {name}", todo=f"one of: {', '.join(self.hosts)}")
        return machine

    def at(self, address: str) -> M | None:
        return self._by_address.get(address)

    def _add(self, machine: M) -> M:
        self.hosts[machine.name] = self._by_address[machine.address] = machine
        return machine

    def readdress(self, machine: M, address: str) -> None:
        """The machine, which has no power now, will be at another address; its files know nothing of that."""
        del self._by_address[machine.address]
        machine.address = address
        self._by_address[address] = machine

    # -- as the kubelet uses it -----------------------------------------------------------------------------------

    def start(self, pod: Pod, exited: Callable[[int], None]) -> None:
        if pod.app != CENTRAL:
            return
        assert pod.node is not None, "a kubelet starts only what is bound to its node"
        machine = self.hosts[pod.node]
        if machine.late:
            machine.late_starts += 1
            begin = partial(self._begin, machine, pod, exited)
            self._late[pod.name] = self._clock.call_later(machine.late, begin)
        else:
            self._begin(machine, pod, exited)

    def _begin(self, machine: M, pod: Pod, exited: Callable[[int], None]) -> None:
        self._late.pop(pod.name, None)
        if machine.powered:
            self.containers[pod.name] = self._container(machine, pod, partial(self._on_exit, pod.name, exited))

    def _on_exit(self, pod: str, exited: Callable[[int], None], code: int) -> None:
        if (container := self.containers.get(pod)) is not None:
            self._exit_logs[pod] = container.printed
        exited(code)

    def previous_log(self, pod: str) -> list[str] | None:
        """Return the output of the pod's last container that exited, or None if none has exited."""
        return self._exit_logs.get(pod)

    @abstractmethod
    def _container(self, machine: M, pod: Pod, exited: Callable[[int], None]) -> C:
        """A new one, whose start script begins to run."""

    def kill(self, pod: Pod) -> None:
        late = self._late.pop(pod.name, None)
        if late is not None:
            late.cancel()
        container = self.containers.pop(pod.name, None)
        if container is not None and not container.over:
            container.kill()

    def probe(self, pod: Pod, kind: ProbeKind, done: Callable[[bool], None]) -> bool:
        if pod.app != CENTRAL:
            done(True)
            return True
        container = self._alive(pod)
        probe = pod.template.readiness if kind is ProbeKind.READINESS else pod.template.liveness
        if pod.name in self._late or container is None or probe is None:
            done(pod.name in self._late and kind is ProbeKind.LIVENESS)  # what has not begun is not killed
            return False
        machine = container.machine

        def answered(truth: bool) -> None:
            told = machine.says
            if kind is ProbeKind.READINESS and told is not None:
                machine.lies += truth is not told
                truth = told
            done(truth)

        self._examine(container, kind, probe.timeout, answered)
        return False

    @abstractmethod
    def _examine(self, container: C, kind: ProbeKind, patience: float, done: Callable[[bool], None]) -> None:
        """Run ovn-healthcheck.sh, which may take ``patience`` cluster seconds."""

    # -- leader checker -------------------------------------------------------------------------------------------

    def hooks(self) -> Hooks:
        """What the leader checkers of some releases do besides setting labels."""
        return Hooks(
            ask_peers=self._ask_peers,
            destroy=self._destroy,
            fatal=self._fatal,
            write_header=self._write_headers if self._profile.writes_header else None,
        )

    def _alive(self, pod: Pod) -> C | None:
        container = self.containers.get(pod.name)
        return None if container is None or container.over else container

    @abstractmethod
    def _ask(self, question: Callable[[], Any], done: Callable[[Any], None]) -> None:
        """Ask servers, and call ``done`` with the answer, now or later."""

    def _ask_peers(self, pod: Pod, db: str, done: Callable[[Peers], None]) -> None:
        container = self._alive(pod)
        if container is not None:
            self._ask(partial(container.peers, Database(db)), done)

    def _destroy(self, pod: Pod, db: str) -> None:
        container = self._alive(pod)
        if container is not None:
            file = Database(db).file
            container.machine.wipe((file,))
            self._tell(f"{container.machine.name}: the leader checker deletes {file}")

    def _fatal(self, pod: Pod, reason: str) -> None:
        container = self._alive(pod)
        if container is not None:
            self._tell(f"{container.machine.name}: the leader checker ends its pod: {reason}")
            container.crash(0)  # the start script's trap turns every exit code into 0

    def _write_headers(self, pod: Pod) -> None:
        container = self._alive(pod)
        if container is not None:
            self._ask(container.save_headers, lambda _saved: None)

    def _tell(self, words: str) -> None:
        self.told.append((self._clock.now(), words))

    # -- what goes wrong with containers --------------------------------------------------------------------------

    def container_on(self, machine: M) -> C | None:
        """The living ovn-central container of a machine."""
        return next((one for one in self.containers.values() if one.machine is machine and not one.over), None)

    def put_back(self, machine: M) -> bool:
        """Kill the servers, and put back the copy of their files before the kubelet restarts them."""
        if not machine.powered or not machine.differs_from_copy():
            return False
        container = self.container_on(machine)
        if container is not None:
            container.kill()
        machine.put_back()
        if container is not None:
            container.crash()
        return True

    def power_off(self, machine: M) -> bool:
        """The node loses power. Its link goes first, so that no peer notices its processes end."""
        if not machine.powered:
            return False
        machine.powered = False
        self.plug(machine, False)
        for name in [name for name, one in self.containers.items() if one.machine is machine]:
            self.containers.pop(name).kill()
        machine.lose_power()
        return True

    def power_on(self, machine: M) -> bool:
        if machine.powered:
            return False
        machine.powered = True
        self.plug(machine, True)
        return True

    # -- links ----------------------------------------------------------------------------------------------------

    @abstractmethod
    def plug(self, machine: M, up: bool) -> None:
        """Connect a node to the network, or silently cut it off."""

    @abstractmethod
    def cut(self, pairs: Iterable[Pair], port: int | None = None) -> bool:
        """Drop what each sender sends to its receiver, or only what connections with ``port`` carry; returns whether
        that is new."""

    @abstractmethod
    def rejoin(self, pairs: Iterable[Pair]) -> None:
        """End the cuts of these pairs, where there are any."""

    @abstractmethod
    def worsen(self, machine: M, kind: FaultKind) -> bool:
        """Make the raft connections of a machine slow, lossy or uneven; returns whether that is new."""

    @abstractmethod
    def heal(self) -> bool:
        """End all cuts, delays and losses; returns whether there were any."""

    @abstractmethod
    def late_messages(self) -> int:
        """How many were so far, or lost, by :meth:`worsen`."""


class MachineFaults:
    """Can inject every kind of :class:`harness.cluster.faults.FaultKind`."""

    def __init__(self, machines: BaseRuntime[Any, Any], kube: Cluster) -> None:
        self._machines = machines
        self._kube = kube

    def do(self, fault: Fault, machines: Sequence[BaseMachine]) -> bool:
        """Inject ``fault``; returns whether it changed anything. Raises :class:`BadInput` for a bridge that does not
        have two ends."""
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
                runtime.rejoin([(a, b) for a in nodes for b in nodes])  # they are on one side of the cut
                return changed
            case FaultKind.NB_CUT | FaultKind.SB_CUT:
                (database,) = PROPERTIES[fault.kind].cuts
                pairs = [pair for a in nodes for b in others for pair in ((a, b), (b, a))]
                return runtime.cut(pairs, database.raft_port)
            case FaultKind.BRIDGE:
                if len(nodes) != 2:
                    raise BadInput(f"a bridge has two ends, not {len(nodes)}", todo="name two nodes")
                return runtime.cut([nodes, nodes[::-1]])
        return sum([self._hurt(fault.kind, machine) for machine in machines]) > 0

    def _hurt(self, kind: FaultKind, machine: BaseMachine) -> bool:
        runtime = self._machines
        match kind:
            case FaultKind.DELAY | FaultKind.LOSS | FaultKind.REORDER:
                return runtime.worsen(machine, kind)
            case FaultKind.CRASH | FaultKind.STOP | FaultKind.PAUSE | FaultKind.RESUME:
                container = runtime.container_on(machine)
                return container is not None and _hurt_container(kind, container)
            case FaultKind.NODE_DOWN:
                return runtime.power_off(machine) and self._kube.node_down(machine.name)
            case FaultKind.NODE_UP:
                return runtime.power_on(machine) and self._kube.node_up(machine.name)
            case FaultKind.WIPE:
                return machine.wipe()
            case FaultKind.NB_DAMAGED | FaultKind.SB_DAMAGED:
                return machine.damage(Database.NB if kind is FaultKind.NB_DAMAGED else Database.SB)
            case FaultKind.KEEP_COPY:
                return machine.keep_copy()
            case FaultKind.STALE_DISK:
                return runtime.put_back(machine)
            case FaultKind.FORGET | FaultKind.DISK_FULL | FaultKind.SLOW_DISK:
                return machine.hamper(kind)
            case FaultKind.SLOW_START:
                before, machine.late = machine.late, STARTS_LATE
                return before != machine.late
            case FaultKind.SAYS_READY | FaultKind.SAYS_UNREADY:
                said, machine.says = machine.says, kind is FaultKind.SAYS_READY
                return said is not machine.says
            case FaultKind.MEND:
                return machine.mend()
        raise NotImplementedError(f"{kind.value} on a machine")

    def felt(self, kind: FaultKind, machine: BaseMachine) -> int:
        """How often a fault of :data:`harness.cluster.faults.LATENT` has had an effect."""
        assert kind in LATENT, "others say at once whether they changed anything"
        return self._machines.late_messages() if kind in NETWORK else machine.felt(kind)


def _hurt_container(kind: FaultKind, container: BaseContainer[Any]) -> bool:
    """Kill the container, as the kernel does when a node runs out of memory, or ask it to end, and the kubelet restarts
    it; or stop its servers, or let them go on."""
    if kind in (FaultKind.PAUSE, FaultKind.RESUME):
        return container.pause(kind is FaultKind.PAUSE)
    (container.crash if kind is FaultKind.CRASH else container.stop)()
    return True
