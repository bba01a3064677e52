"""A network with one namespace per node, connected by a bridge in a separate hub namespace. It requires root.

The namespaces are anonymous, so the kernel deletes them and their links once no process or descriptor refers to them.
Nothing is created in the host's own namespace.

Packets are delayed with a netfilter queue, which also works on kernels without netem. ``NFQUEUE`` passes each matching
packet to this process and waits for a verdict. The protocol is that of libnetfilter_queue over netlink
(linux/netfilter/nfnetlink_queue.h). Every packet is accepted after its delay, so none is lost, and the packets of one
connection stay in order.
"""

import contextlib
import heapq
import itertools
import os
import selectors
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property

from harness.cluster import DATABASES
from harness.executors.base_runtime import CLIENT, HostPair
from harness.executors.ovsdb import processes as ovsdb_processes
from harness.executors.ovsdb.network import HostNetwork
from harness.executors.ovsdb.processes import Spawner

SUBNET = "10.88.0"
"""The subnet for the address of the bridge, and for the IPv4 addresses that stand in for IPv6 node addresses."""

_RAFT_PORTS_MATCH = "-p tcp -m multiport --ports " + ",".join(str(database.raft_port) for database in DATABASES)
_DROP_MATCH = f"{_RAFT_PORTS_MATCH} -m statistic --mode nth --every 3 --packet 0 -j DROP"
_LOSS_RULE = f"-A INPUT {_DROP_MATCH}"

NFQUEUE_NUMBER = 1
"""The netfilter queue number. Each network namespace has its own set of queues."""

_NETLINK_NETFILTER = 12
_NFQUEUE_SUBSYSTEM = 3 << 8
_PACKET, _VERDICT, _CONFIG = (_NFQUEUE_SUBSYSTEM | number for number in range(3))
_REQUEST, _ACKNOWLEDGE = 1, 4
_BIND, _COPY_PACKET, _ACCEPT = 1, 2, 1
_PACKET_HEADER_BYTES = 60 + 20
"""The number of bytes to read from each packet, enough for the longest IP header and the TCP ports."""

type DelayFunction = Callable[[tuple[int, int]], float]
"""A function that returns the delay for packets between two TCP ports, in real seconds."""

_DELAY_RULE = f"-A INPUT {_RAFT_PORTS_MATCH} -j NFQUEUE --queue-num {NFQUEUE_NUMBER} --queue-bypass"


class NamespaceNetwork(HostNetwork):
    """A network of isolated namespaces, in which nodes can safely use the requested ``addresses``.

    Clients run in the hub namespace.
    """

    def __init__(self, spawner: Spawner, addresses: Sequence[str]) -> None:
        """Create the hub namespace, which holds the bridge. Raises OSError if namespaces or bridges are unavailable.

        If packet filters are unavailable, the network works but does not support partitions.
        """
        super().__init__()
        candidates = (f"{SUBNET}.{number}" for number in range(1, 255))
        free = (address for address in candidates if address not in addresses)
        hub = next(free)
        # Give each IPv6 node an IPv4 address instead, because the packet filters support only IPv4.
        self._substitutes = {address: next(free) for address in addresses if ":" in address}
        self._free = iter(addresses)
        self._spawner = spawner
        self._home = ovsdb_processes.open_current_netns()
        self._namespaces: dict[str, int] = {}
        self._leftover_processes: dict[int, int | None] = {}
        self._addresses: dict[str, str] = {CLIENT: hub}
        self._cut: dict[tuple[HostPair, int | None], None] = {}
        self._lossy: dict[str, None] = {}
        self._delay_queues: dict[str, DelayQueue] = {}
        self._dropped_total = self._delayed_total = 0
        try:
            self._namespaces[CLIENT] = ovsdb_processes.create_netns()
            self._run_ip_command(CLIENT, "link set lo up", "link add hub type bridge", *_setup_commands(hub, "hub"))
            with contextlib.suppress(OSError):
                self._rebuild_rules({CLIENT})
                self.supports_partitions = True
        except BaseException:
            self.close()
            raise

    def add(self, host: str) -> str:
        index = len(self._namespaces) - 1
        address = next(self._free)
        namespace = self._namespaces[host] = ovsdb_processes.create_netns()
        self._addresses[host] = self.to_real_addresses(address)
        peer = f"/proc/{os.getpid()}/fd/{namespace}"
        port = f"port{index}"
        self._run_ip_command(
            CLIENT, f"link add {port} type veth peer name eth0 netns {peer}", f"link set {port} master hub up"
        )
        self._run_ip_command(host, "link set lo up", *_setup_commands(self.to_real_addresses(address), "eth0"))
        return address

    def readdress(self, host: str, address: str) -> None:
        self._run_ip_command(host, "address flush dev eth0", *_setup_commands(address, "eth0"))
        self._addresses[host] = address
        self._rebuild_rules(set(self._namespaces))

    def namespace(self, host: str) -> int | None:
        return self._namespaces[host]

    def socket(self, host: str) -> socket.socket:
        with ovsdb_processes.enter_netns(self._namespaces[host], self._home):
            return socket.socket(socket.AF_INET, socket.SOCK_STREAM)

    def link(self, host: str, up: bool) -> None:
        index = list(self._namespaces).index(host) - 1
        self._run_ip_command(CLIENT, f"link set port{index} {'up' if up else 'down'}")

    @cached_property
    def supports_delay(self) -> bool:
        """Whether the kernel supports packet delay and loss.

        This is tested once, by loading both iptables rules and starting a :class:`DelayQueue`.
        """
        try:
            self._load_rules(CLIENT, [_LOSS_RULE, _DELAY_RULE])
            with ovsdb_processes.enter_netns(self._namespaces[CLIENT], self._home):
                DelayQueue(lambda ports: 0.0).stop()
            self._rebuild_rules({CLIENT})
        except OSError:
            return False
        return True

    def cut(self, pairs: Iterable[HostPair], port: int | None = None) -> bool:
        new = [(pair, port) for pair in pairs if (pair, port) not in self._cut]
        self._cut.update(dict.fromkeys(new))
        self._rebuild_rules({receiver for (_, receiver), _ in new})
        return bool(new)

    def rejoin(self, pairs: Iterable[HostPair]) -> None:
        ended = [pair for pair in pairs if self._cut.pop((pair, None), self) is None]
        self._rebuild_rules({receiver for _, receiver in ended})

    def add_packet_loss(self, host: str) -> bool:
        if host in self._lossy:
            return False
        self._lossy[host] = None
        self._rebuild_rules(set(self._namespaces))
        return True

    def delay(self, host: str, delays: tuple[float, ...]) -> bool:
        if host in self._delay_queues:
            return False
        connections: dict[tuple[int, ...], float] = {}

        def delay_of(ports: tuple[int, int]) -> float:
            return connections.setdefault(tuple(sorted(ports)), delays[len(connections) % len(delays)])

        with ovsdb_processes.enter_netns(self._namespaces[host], self._home):
            self._delay_queues[host] = DelayQueue(delay_of)
        self._rebuild_rules({host})
        return True

    def count_affected_packets(self) -> int:
        delayed = sum(queue.delayed_count for queue in self._delay_queues.values())
        return (
            self._dropped_total
            + self._delayed_total
            + delayed
            + sum(self._count_dropped(host) for host in self._namespaces if self._lossy)
        )

    def heal(self) -> bool:
        hosts = {receiver for (_, receiver), _ in self._cut} | set(self._delay_queues)
        if self._lossy:
            hosts |= set(self._namespaces)
            self._dropped_total += sum(self._count_dropped(host) for host in self._namespaces)
        self._cut.clear()
        self._lossy.clear()
        self._rebuild_rules(hosts)
        self._stop_delay_queues()
        return bool(hosts)

    def _stop_delay_queues(self) -> None:
        for queue in self._delay_queues.values():
            queue.stop()
            self._delayed_total += queue.delayed_count
        self._delay_queues.clear()

    def _count_dropped(self, host: str) -> int:
        """Return the number of incoming packets that the rules of :meth:`add_packet_loss` dropped on ``host``."""
        command = ["iptables", "-w", "-L", "INPUT", "-v", "-x", "-n"]
        lines = self._spawner.run(command, network=self._namespaces[host]).splitlines()
        return sum(int(line.split()[0]) for line in lines if "statistic" in line)

    def set_mangle_rules(self, host: str, rules: Iterable[str]) -> None:
        """Replace the mangle table's rules for incoming packets on ``host``."""
        table = "\n".join(["*mangle", ":INPUT ACCEPT [0:0]", *rules, "COMMIT", ""])
        self._spawner.run(["iptables-restore", "-w"], table, network=self._namespaces[host])

    def processes(self) -> list[int]:
        if self._namespaces:
            return ovsdb_processes.processes_in_namespaces(
                {ovsdb_processes.network_inode(namespace) for namespace in self._namespaces.values()}
            )
        return [
            pid
            for pid, started in self._leftover_processes.items()
            if started and ovsdb_processes.start_ticks(pid) == started
        ]

    def close(self) -> None:
        self._stop_delay_queues()
        # List the processes before closing the descriptors, because the kernel may then reuse a namespace's inode.
        self._leftover_processes |= {pid: ovsdb_processes.start_ticks(pid) for pid in self.processes()}
        for descriptor in (*self._namespaces.values(), self._home):
            with contextlib.suppress(OSError):
                os.close(descriptor)
        self._namespaces.clear()
        self._home = -1

    def _rebuild_rules(self, hosts: set[str]) -> None:
        """Rebuild the filter rules of ``hosts``.

        Packets are dropped at the receiver, so that the sender gets no error, as with a real network failure.
        """
        for host in sorted(hosts):
            rules: list[str] = []
            for (sender, to), port in self._cut:
                if to == host:
                    port_matches = [""] if port is None else [f" -p tcp --dport {port}", f" -p tcp --sport {port}"]
                    rules += [
                        f"-A INPUT -s {self._addresses[sender]}{port_match} -j DROP" for port_match in port_matches
                    ]
            if host in self._lossy:
                rules.append(_LOSS_RULE)
            rules += [f"-A INPUT -s {self._addresses[lossy]} {_DROP_MATCH}" for lossy in self._lossy if lossy != host]
            if host in self._delay_queues:
                rules += [_DELAY_RULE, _DELAY_RULE.replace("INPUT", "OUTPUT")]
            self._load_rules(host, rules)

    def _load_rules(self, host: str, rules: list[str]) -> None:
        table = "\n".join(["*filter", ":INPUT ACCEPT [0:0]", ":OUTPUT ACCEPT [0:0]", *rules, "COMMIT", ""])
        self._spawner.run(["iptables-restore", "-w"], table, network=self._namespaces[host])

    def _run_ip_command(self, host: str, *commands: str) -> None:
        self._spawner.run(["ip", "-batch", "-"], "\n".join(commands) + "\n", network=self._namespaces[host])


def _setup_commands(address: str, device: str) -> tuple[str, ...]:
    """Return the ``ip`` commands that configure ``device`` to reach all addresses directly, in any subnet."""
    return f"link set {device} up", f"address add {address}/32 dev {device}", f"route replace default dev {device}"


def parse_ports(packet: bytes) -> tuple[int, int]:
    """Return the source and destination ports of an IPv4 TCP packet."""
    length = (packet[0] & 15) * 4
    source, target = struct.unpack_from("!HH", packet, length)
    return source, target


class DelayQueue:
    """A thread that delays the packets sent to :data:`NFQUEUE_NUMBER` by the time that ``delay_of`` returns.

    Create it inside the target network namespace, because its socket belongs to that namespace. It runs until
    :meth:`stop`. The constructor raises OSError if the kernel lacks NFQUEUE support. ``delayed_count`` is the number of
    delayed packets.
    """

    def __init__(self, delay_of: DelayFunction) -> None:
        self.delayed_count = 0
        self._delay_of = delay_of
        self._pending: list[tuple[float, int, int]] = []
        self._serial = itertools.count()
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)
        try:
            self._socket.bind((0, 0))
            self._configure(1, struct.pack("!BBH", _BIND, 0, 0))
            self._configure(2, struct.pack("!IB", _PACKET_HEADER_BYTES, _COPY_PACKET))
        except BaseException:
            self._socket.close()
            raise
        self._wake, self._woken = socket.socketpair()
        self._thread = threading.Thread(target=self._work, name="packets", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Release all queued packets and stop the thread. It is safe to call this twice."""
        with contextlib.suppress(OSError):
            self._wake.send(b"x")
        self._thread.join()

    def _configure(self, kind: int, value: bytes) -> None:
        self._send(_CONFIG, _REQUEST | _ACKNOWLEDGE, kind, value)
        self._socket.settimeout(2.0)
        for kind_, payload in _parse_netlink_messages(self._socket.recv(65536)):
            error = struct.unpack_from("=i", payload)[0] if kind_ == 2 else 0
            if error:
                raise OSError(-error, "netfilter queue")
        self._socket.settimeout(None)

    def _send(self, message: int, flags: int, kind: int, value: bytes) -> None:
        attribute = struct.pack("=HH", 4 + len(value), kind) + value
        attribute += b"\0" * (-len(attribute) % 4)
        body = struct.pack("!BBH", 0, 0, NFQUEUE_NUMBER) + attribute
        self._socket.send(struct.pack("=IHHII", 16 + len(body), message, flags, 0, 0) + body)

    def _work(self) -> None:
        with selectors.DefaultSelector() as ready:
            ready.register(self._socket, selectors.EVENT_READ)
            ready.register(self._woken, selectors.EVENT_READ)
            stopped = False
            while not stopped:
                pause = max(0.0, self._pending[0][0] - time.monotonic()) if self._pending else None
                for key, _ in ready.select(pause):
                    if key.fileobj is self._woken:
                        stopped = True
                    else:
                        self._receive()
                while self._pending and (stopped or self._pending[0][0] <= time.monotonic()):
                    _, _, number = heapq.heappop(self._pending)
                    with contextlib.suppress(OSError):
                        self._send(_VERDICT, _REQUEST, 2, struct.pack("!II", _ACCEPT, number))
        for part in (self._socket, self._wake, self._woken):
            part.close()

    def _receive(self) -> None:
        with contextlib.suppress(OSError):  # ENOBUFS means that the kernel dropped packets, which TCP retransmits.
            for kind, payload in _parse_netlink_messages(self._socket.recv(1 << 20)):
                if kind == _PACKET:
                    self._queue_packet(dict(_parse_netlink_attributes(payload[4:])))

    def _queue_packet(self, attributes: dict[int, bytes]) -> None:
        number = struct.unpack_from("!I", attributes[1])[0]
        try:
            delay = self._delay_of(parse_ports(attributes[10]))
        except KeyError, struct.error, IndexError:
            delay = 0.0
        self.delayed_count += 1
        heapq.heappush(self._pending, (time.monotonic() + delay, next(self._serial), number))


def _parse_netlink_messages(data: bytes) -> Iterator[tuple[int, bytes]]:
    while len(data) >= 16:
        length, kind = struct.unpack_from("=IH", data)
        yield kind, data[16:length]
        data = data[(length + 3) & ~3 :]


def _parse_netlink_attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    while len(data) >= 4:
        length, kind = struct.unpack_from("=HH", data)
        yield kind & 0x7FFF, data[4:length]
        data = data[(length + 3) & ~3 :]
