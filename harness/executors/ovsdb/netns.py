"""A network with one namespace per node, connected by a bridge in a separate hub namespace. It requires root.

The namespaces are anonymous, so the kernel deletes them and their links once no process or descriptor refers to them.
Nothing is created in the host's own namespace.
"""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Iterable, Sequence
from functools import cached_property

from harness.cluster import DATABASES
from harness.executors.base_runtime import CLIENT, Pair
from harness.executors.ovsdb import linux
from harness.executors.ovsdb.network import Network
from harness.executors.ovsdb.packet_delay import QUEUE, DelayQueue
from harness.executors.ovsdb.spawner import Spawner

SUBNET = "10.88.0"
"""The subnet for the hub, and for the IPv4 substitutes of IPv6 node addresses."""

_RAFT = "-p tcp -m multiport --ports " + ",".join(str(database.raft_port) for database in DATABASES)
_LOST = f"{_RAFT} -m statistic --mode nth --every 3 --packet 0 -j DROP"
_LOSE = f"-A INPUT {_LOST}"
_WAIT = f"-A INPUT {_RAFT} -j NFQUEUE --queue-num {QUEUE} --queue-bypass"


class Namespaces(Network):
    """A network of isolated namespaces, in which nodes can safely use the requested ``addresses``.

    Clients run in the hub namespace.
    """

    def __init__(self, spawner: Spawner, addresses: Sequence[str]) -> None:
        """Create the hub. Raises OSError if namespaces or bridges cannot be created.

        If packet filters are unavailable, the network works but does not support partitions.
        """
        super().__init__()
        ours = (f"{SUBNET}.{number}" for number in range(1, 255))
        free = (address for address in ours if address not in addresses)
        hub = next(free)
        # The packet filters support only IPv4.
        self._others = {address: next(free) for address in addresses if ":" in address}
        self._free = iter(addresses)
        self._spawner = spawner
        self._home = linux.own_network()
        self._inside: dict[str, int] = {}
        self._left: dict[int, int | None] = {}
        self._addresses: dict[str, str] = {CLIENT: hub}
        self._cut: dict[tuple[Pair, int | None], None] = {}
        self._lossy: dict[str, None] = {}
        self._waiting: dict[str, DelayQueue] = {}
        self._lost = self._held = 0
        try:
            self._inside[CLIENT] = linux.new_network()
            self._ip(CLIENT, "link set lo up", "link add hub type bridge", *_up(hub, "hub"))
            with contextlib.suppress(OSError):
                self._filter({CLIENT})
                self.partitions = True
        except BaseException:
            self.close()
            raise

    def add(self, host: str) -> str:
        index = len(self._inside) - 1
        address = next(self._free)
        namespace = self._inside[host] = linux.new_network()
        self._addresses[host] = self.real(address)
        peer = f"/proc/{os.getpid()}/fd/{namespace}"
        port = f"port{index}"
        self._ip(CLIENT, f"link add {port} type veth peer name eth0 netns {peer}", f"link set {port} master hub up")
        self._ip(host, "link set lo up", *_up(self.real(address), "eth0"))
        return address

    def readdress(self, host: str, address: str) -> None:
        self._ip(host, "address flush dev eth0", *_up(address, "eth0"))
        self._addresses[host] = address
        self._filter(set(self._inside))

    def namespace(self, host: str) -> int | None:
        return self._inside[host]

    def socket(self, host: str) -> socket.socket:
        with linux.inside(self._inside[host], self._home):
            return socket.socket(socket.AF_INET, socket.SOCK_STREAM)

    def link(self, host: str, up: bool) -> None:
        index = list(self._inside).index(host) - 1
        self._ip(CLIENT, f"link set port{index} {'up' if up else 'down'}")

    @cached_property
    def waits(self) -> bool:
        """Whether packet delay and loss are supported. This is tested once in the hub, with both rules and a queue."""
        try:
            self._table(CLIENT, [_LOSE, _WAIT])
            with linux.inside(self._inside[CLIENT], self._home):
                DelayQueue(lambda ports: 0.0).stop()
            self._filter({CLIENT})
        except OSError:
            return False
        return True

    def cut(self, pairs: Iterable[Pair], port: int | None = None) -> bool:
        new = [(pair, port) for pair in pairs if (pair, port) not in self._cut]
        self._cut.update(dict.fromkeys(new))
        self._filter({receiver for (_, receiver), _ in new})
        return bool(new)

    def rejoin(self, pairs: Iterable[Pair]) -> None:
        ended = [pair for pair in pairs if self._cut.pop((pair, None), self) is None]
        self._filter({receiver for _, receiver in ended})

    def lose(self, host: str) -> bool:
        if host in self._lossy:
            return False
        self._lossy[host] = None
        self._filter(set(self._inside))
        return True

    def delay(self, host: str, late: tuple[float, ...]) -> bool:
        if host in self._waiting:
            return False
        connections: dict[tuple[int, ...], float] = {}

        def delay_of(ports: tuple[int, int]) -> float:
            return connections.setdefault(tuple(sorted(ports)), late[len(connections) % len(late)])

        with linux.inside(self._inside[host], self._home):
            self._waiting[host] = DelayQueue(delay_of)
        self._filter({host})
        return True

    def felt(self) -> int:
        held = sum(waiting.counted for waiting in self._waiting.values())
        return self._lost + self._held + held + sum(self._dropped(host) for host in self._inside if self._lossy)

    def heal(self) -> bool:
        hosts = {receiver for (_, receiver), _ in self._cut} | set(self._waiting)
        if self._lossy:
            hosts |= set(self._inside)
            self._lost += sum(self._dropped(host) for host in self._inside)
        self._cut.clear()
        self._lossy.clear()
        self._filter(hosts)
        self._stop_waiting()
        return bool(hosts)

    def _stop_waiting(self) -> None:
        for waiting in self._waiting.values():
            waiting.stop()
            self._held += waiting.counted
        self._waiting.clear()

    def _dropped(self, host: str) -> int:
        """Return the number of incoming packets that the rules of :meth:`lose` dropped on ``host``."""
        command = ["iptables", "-w", "-L", "INPUT", "-v", "-x", "-n"]
        words = self._spawner.run(command, network=self._inside[host]).splitlines()
        return sum(int(line.split()[0]) for line in words if "statistic" in line)

    def mangle(self, host: str, rules: Iterable[str]) -> None:
        """Replace the mangle table's rules for incoming packets on ``host``."""
        table = "\n".join(["*mangle", ":INPUT ACCEPT [0:0]", *rules, "COMMIT", ""])
        self._spawner.run(["iptables-restore", "-w"], table, network=self._inside[host])

    def processes(self) -> list[int]:
        if self._inside:
            return linux.processes_in({linux.network_inode(namespace) for namespace in self._inside.values()})
        return [pid for pid, started in self._left.items() if started and linux.start_ticks(pid) == started]

    def close(self) -> None:
        self._stop_waiting()
        # List the processes before closing the descriptors, because the kernel may then reuse a namespace's inode.
        self._left |= {pid: linux.start_ticks(pid) for pid in self.processes()}
        for descriptor in (*self._inside.values(), self._home):
            with contextlib.suppress(OSError):
                os.close(descriptor)
        self._inside.clear()
        self._home = -1

    def _filter(self, hosts: set[str]) -> None:
        """Rebuild the filter rules of ``hosts``.

        Packets are dropped at the receiver, so that the sender gets no error, as with a real network failure.
        """
        for host in sorted(hosts):
            rules: list[str] = []
            for (sender, to), port in self._cut:
                if to == host:
                    ends = [""] if port is None else [f" -p tcp --dport {port}", f" -p tcp --sport {port}"]
                    rules += [f"-A INPUT -s {self._addresses[sender]}{end} -j DROP" for end in ends]
            if host in self._lossy:
                rules.append(_LOSE)
            rules += [f"-A INPUT -s {self._addresses[lossy]} {_LOST}" for lossy in self._lossy if lossy != host]
            if host in self._waiting:
                rules += [_WAIT, _WAIT.replace("INPUT", "OUTPUT")]
            self._table(host, rules)

    def _table(self, host: str, rules: list[str]) -> None:
        table = "\n".join(["*filter", ":INPUT ACCEPT [0:0]", ":OUTPUT ACCEPT [0:0]", *rules, "COMMIT", ""])
        self._spawner.run(["iptables-restore", "-w"], table, network=self._inside[host])

    def _ip(self, host: str, *commands: str) -> None:
        self._spawner.run(["ip", "-batch", "-"], "\n".join(commands) + "\n", network=self._inside[host])


def _up(address: str, device: str) -> tuple[str, ...]:
    """Return the ``ip`` commands that configure ``device`` to reach all addresses directly, in any subnet."""
    return f"link set {device} up", f"address add {address}/32 dev {device}", f"route replace default dev {device}"
