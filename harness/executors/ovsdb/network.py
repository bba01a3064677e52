"""The base class for the nodes' network, and its loopback implementation."""

import os
import re
import socket
import warnings
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from filelock import FileLock, Timeout
from platformdirs import user_runtime_path

from harness.cluster.spec import FIRST_ADDRESS_OCTET
from harness.errors import BadInput
from harness.executors.base_runtime import HostPair


class HostNetwork:
    """The network that connects the nodes and the client, which are identified by name.

    In this base class, all hosts share the current network namespace, so partitions are not supported.

    Users always see the node addresses that they requested. If the servers cannot use those addresses, they get
    substitutes. :meth:`to_real_addresses` translates the input of programs, and :meth:`to_displayed_addresses`
    translates their output.
    """

    supports_partitions = False
    """Whether this network can drop packets silently.

    :meth:`cut` requires that. Without it, a powered-off node refuses connections instead of appearing unreachable.
    """

    def __init__(self) -> None:
        self._substitutes: dict[str, str] = {}
        """The substitute addresses, as displayed address -> address that the server uses."""

    def to_real_addresses(self, text: str) -> str:
        """Return ``text`` with the displayed addresses replaced by those that the servers use."""
        return _replace_addresses(text, self._substitutes)

    def to_displayed_addresses(self, text: str) -> str:
        """Return ``text`` with the servers' actual addresses replaced by the displayed addresses."""
        return _replace_addresses(text, {real: displayed for displayed, real in self._substitutes.items()})

    @property
    def supports_delay(self) -> bool:
        """Whether :meth:`delay` and :meth:`add_packet_loss` are supported."""
        return False

    def add(self, host: str) -> str:
        """Connect a new node and return its address."""
        raise NotImplementedError

    def readdress(self, host: str, address: str) -> None:
        """Assign another address in the same subnet to a powered-off node."""

    def namespace(self, host: str) -> int | None:
        """Return the file descriptor of the host's network namespace, or None for the current namespace."""
        return None

    def socket(self, host: str) -> socket.socket:
        """Create a TCP socket that sends from ``host``."""
        return socket.socket(socket.AF_INET, socket.SOCK_STREAM)

    def link(self, host: str, up: bool) -> None:
        """Set a node's link up or down. Without partition support, a powered-off node refuses connections instead."""

    def cut(self, pairs: Iterable[HostPair], port: int | None = None) -> bool:
        """Silently drop traffic from each sender to its receiver, and return whether anything changed.

        If ``port`` is given, only TCP connections that use this port are affected. Existing partitions remain.
        """
        raise BadInput("partitions require a network namespace for each node", todo="run as root")

    def add_packet_loss(self, host: str) -> bool:
        """Drop every third Raft packet to or from ``host``, and return whether anything changed."""
        raise BadInput("packet loss requires a network namespace for each node", todo="run as root")

    def delay(self, host: str, delays: tuple[float, ...]) -> bool:
        """Delay Raft packets to and from ``host``, and return whether anything changed.

        ``delays`` lists delays in real seconds, which are assigned to connections in round-robin order.
        """
        raise BadInput("packet delay requires a network namespace for each node", todo="run as root")

    def count_affected_packets(self) -> int:
        """Return the number of packets that :meth:`add_packet_loss` has dropped or :meth:`delay` has delayed so far."""
        return 0

    def rejoin(self, pairs: Iterable[HostPair]) -> None:
        """End the partitions between the given pairs of hosts, except those that block only one port."""

    def heal(self) -> bool:
        """Clear all partitions, packet loss and delays, and return whether any were active."""
        return False

    def set_mangle_rules(self, host: str, rules: Iterable[str]) -> None:
        """Replace the mangle table's rules for incoming packets on ``host``. Rules use iptables-restore syntax."""

    def processes(self) -> list[int]:
        """Return the processes in this network's namespaces. After :meth:`close`, return those that were left there."""
        return []

    def close(self) -> None:
        """Release all resources. It is safe to call this twice."""


def _replace_addresses(text: str, names: Mapping[str, str]) -> str:
    """Return ``text`` with each address that is a key of ``names`` replaced by its value."""
    if not names:
        return text
    templates = [r"(?<![\w:])%s(?![\w:])" if ":" in address else r"(?<![\d.])%s(?!\.?\d)" for address in names]
    pattern = "|".join(template % re.escape(address) for template, address in zip(templates, names, strict=True))
    return re.sub(pattern, lambda match: names[match[0]], text)


_SECOND_OCTETS = range(80, 90)
_THIRD_OCTETS = range(256)


class LoopbackNetwork(HostNetwork):
    """A network that uses one /24 between 127.80.0.0 and 127.89.255.0.

    A lock file reserves the subnet against this user's other runs until the network is closed.
    """

    def __init__(self, addresses: Sequence[str]) -> None:
        """Reserve a subnet. Raises :class:`BadInput` if all subnets are in use."""
        super().__init__()
        self._lock, self._subnet = _reserve_subnet()
        self._free = iter(addresses)

    def add(self, host: str) -> str:
        address = next(self._free)
        self.readdress(host, address)
        return address

    def readdress(self, host: str, address: str) -> None:
        self._substitutes[address] = f"{self._subnet}.{FIRST_ADDRESS_OCTET + len(self._substitutes)}"

    def close(self) -> None:
        self._lock.release()


def _reserve_subnet() -> tuple[FileLock, str]:
    """Lock and return a free subnet. The search starts at an offset based on the PID, to avoid collisions."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # platformdirs warns when it falls back to a per-user directory under /tmp.
        directory = Path(user_runtime_path("ovnswap", ensure_exists=True))
    subnets = [f"127.{second}.{third}" for second in _SECOND_OCTETS for third in _THIRD_OCTETS]
    first = os.getpid() % len(subnets)
    for subnet in (*subnets[first:], *subnets[:first]):
        lock = FileLock(directory / f"{subnet}.lock", thread_local=False)
        try:
            lock.acquire(timeout=0)
        except Timeout:
            continue
        # Check that no server is listening in the subnet, because other users keep their lock files elsewhere.
        with socket.socket() as probe, suppress(OSError):
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((f"{subnet}.{FIRST_ADDRESS_OCTET}", 6641))
            return lock, subnet
        lock.release()
    raise BadInput(
        "no free loopback subnet in 127.80.0.0/12", todo=f"stop some of the runs that hold lock files in {directory}"
    )
