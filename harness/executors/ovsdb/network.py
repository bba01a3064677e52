"""The nodes' network, whichever way their addresses are made."""

from __future__ import annotations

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
from harness.executors.base_runtime import Pair


class Network:
    """Hosts are the nodes and the client, by name. As it is here, all are in our own network namespace, where no link
    can be cut.

    Nodes have the addresses that somebody wants; where servers can't have these, they get others, and nobody sees that:
    :meth:`real` and :meth:`shown` translate what goes to programs and what they say.
    """

    partitions = False
    """Whether :meth:`cut`, and silence of a node without power, are possible."""

    def __init__(self) -> None:
        self._others: dict[str, str] = {}
        """Address that somebody sees -> the one that a server has in its place."""

    def real(self, text: str) -> str:
        """``text`` with the addresses that servers really have."""
        return _replaced(text, self._others)

    def shown(self, text: str) -> str:
        """The reverse."""
        return _replaced(text, {real: shown for shown, real in self._others.items()})

    @property
    def waits(self) -> bool:
        """Whether :meth:`delay` and :meth:`lose` are possible."""
        return False

    def add(self, host: str) -> str:
        """Connect a new node; returns its address."""
        raise NotImplementedError

    def readdress(self, host: str, address: str) -> None:
        """Give a node, which has no power now, another address of the same subnet."""

    def namespace(self, host: str) -> int | None:
        """The descriptor of the network namespace that the host's processes run in; None: ours."""
        return None

    def socket(self, host: str) -> socket.socket:
        """A new TCP socket that sends from ``host``."""
        return socket.socket(socket.AF_INET, socket.SOCK_STREAM)

    def link(self, host: str, up: bool) -> None:
        """Plug or unplug a node's cable. Without partitions a node that has no power refuses connections instead."""

    def cut(self, pairs: Iterable[Pair], port: int | None = None) -> bool:
        """Silently drop what each sender sends to its receiver, or only what belongs to TCP connections with ``port``,
        besides what is cut already; whether that is new."""
        raise BadInput("partitions need a network namespace for each node", todo="run as root")

    def lose(self, host: str) -> bool:
        """Lose every third packet of raft that ``host`` sends or gets; whether that is new."""
        raise BadInput("loss needs a network namespace for each node", todo="run as root")

    def delay(self, host: str, late: tuple[float, ...]) -> bool:
        """Hold packets of raft that ``host`` sends or gets for so many real seconds; a connection takes one of these
        times, in turn. Whether that is new."""
        raise BadInput("delay needs a network namespace for each node", todo="run as root")

    def felt(self) -> int:
        """How many packets were lost by :meth:`lose` or held by :meth:`delay` so far."""
        return 0

    def rejoin(self, pairs: Iterable[Pair]) -> None:
        """End the cuts of these pairs, where there are any."""

    def heal(self) -> bool:
        """End every cut, loss and delay; whether there was one."""
        return False

    def mangle(self, host: str, rules: Iterable[str]) -> None:
        """Rules (iptables-restore's, table mangle) for packets that arrive at ``host``, in place of the last ones."""

    def processes(self) -> list[int]:
        """Processes in the network namespaces that were made; after :meth:`close`, the processes that were left
        there."""
        return []

    def close(self) -> None:
        """Give everything back. Safe to call twice."""


def _replaced(text: str, names: Mapping[str, str]) -> str:
    """``text`` with each address that is a key of ``names`` replaced by its value."""
    if not names:
        return text
    whole = [r"(?<![\w:])%s(?![\w:])" if ":" in one else r"(?<![\d.])%s(?!\.?\d)" for one in names]
    pattern = "|".join(form % re.escape(one) for form, one in zip(whole, names, strict=True))
    return re.sub(pattern, lambda found: names[found[0]], text)


_SECOND = range(80, 90)
_THIRD = range(256)


class Loopback(Network):
    """One /24 of 127.80.0.0 to 127.89.255.0 that no other run of this user has; a lock file holds it while we live."""

    def __init__(self, addresses: Sequence[str]) -> None:
        """Raises :class:`BadInput` when every subnet is taken."""
        super().__init__()
        self._lock, self._subnet = _reserve()
        self._free = iter(addresses)

    def add(self, host: str) -> str:
        address = next(self._free)
        self.readdress(host, address)
        return address

    def readdress(self, host: str, address: str) -> None:
        self._others[address] = f"{self._subnet}.{FIRST_ADDRESS_OCTET + len(self._others)}"

    def close(self) -> None:
        self._lock.release()


def _reserve() -> tuple[FileLock, str]:
    """Lock the first free subnet, beginning at one that depends on our pid, so that parallel runs seldom collide."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # it falls back to a directory of ours below /tmp
        directory = Path(user_runtime_path("ovnswap", ensure_exists=True))
    subnets = [f"127.{second}.{third}" for second in _SECOND for third in _THIRD]
    first = os.getpid() % len(subnets)
    for subnet in (*subnets[first:], *subnets[:first]):
        lock = FileLock(directory / f"{subnet}.lock", thread_local=False)
        try:
            lock.acquire(timeout=0)
        except Timeout:
            continue
        # No server may listen there: other users' runs keep their locks elsewhere.
        with socket.socket() as probe, suppress(OSError):
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((f"{subnet}.{FIRST_ADDRESS_OCTET}", 6641))
            return lock, subnet
        lock.release()
    raise BadInput("no free addresses below 127.80.0.0/12", todo=f"look at {directory}: are that many runs alive?")
