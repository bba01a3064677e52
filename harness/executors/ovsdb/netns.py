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
from harness.executors.base_runtime import CLIENT, HostPair
from harness.executors.ovsdb import linux
from harness.executors.ovsdb.network import HostNetwork
from harness.executors.ovsdb.packet_delay import NFQUEUE_NUMBER, DelayQueue
from harness.executors.ovsdb.spawner import Spawner

SUBNET = "10.88.0"
"""The subnet for the address of the bridge, and for the IPv4 addresses that stand in for IPv6 node addresses."""

_RAFT_PORTS_MATCH = "-p tcp -m multiport --ports " + ",".join(str(database.raft_port) for database in DATABASES)
_DROP_MATCH = f"{_RAFT_PORTS_MATCH} -m statistic --mode nth --every 3 --packet 0 -j DROP"
_LOSS_RULE = f"-A INPUT {_DROP_MATCH}"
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
        self._home = linux.open_current_netns()
        self._namespaces: dict[str, int] = {}
        self._leftover_processes: dict[int, int | None] = {}
        self._addresses: dict[str, str] = {CLIENT: hub}
        self._cut: dict[tuple[HostPair, int | None], None] = {}
        self._lossy: dict[str, None] = {}
        self._delay_queues: dict[str, DelayQueue] = {}
        self._dropped_total = self._delayed_total = 0
        try:
            self._namespaces[CLIENT] = linux.create_netns()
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
        namespace = self._namespaces[host] = linux.create_netns()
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
        with linux.enter_netns(self._namespaces[host], self._home):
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
            with linux.enter_netns(self._namespaces[CLIENT], self._home):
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

        with linux.enter_netns(self._namespaces[host], self._home):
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
            return linux.processes_in_namespaces(
                {linux.network_inode(namespace) for namespace in self._namespaces.values()}
            )
        return [
            pid for pid, started in self._leftover_processes.items() if started and linux.start_ticks(pid) == started
        ]

    def close(self) -> None:
        self._stop_delay_queues()
        # List the processes before closing the descriptors, because the kernel may then reuse a namespace's inode.
        self._leftover_processes |= {pid: linux.start_ticks(pid) for pid in self.processes()}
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
