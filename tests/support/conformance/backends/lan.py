"""Networks for real servers: one namespace per server with packet filters (requires root), or loopback."""

from pathlib import Path
from typing import Protocol

from harness.executors.ovsdb import requirements
from harness.executors.ovsdb.netns import NamespaceNetwork
from harness.executors.ovsdb.network import LoopbackNetwork
from harness.executors.ovsdb.processes import Spawner


class Lan(Protocol):
    partitions: bool

    def host(self, number: int) -> str:
        """Return the address of a server's host, creating the host if necessary."""

    def namespace(self, number: int) -> int | None: ...

    def cut(self, source: int, target: int, word: str = "") -> None: ...

    def heal(self, *between: int) -> None: ...

    def close(self) -> None: ...


class LoopbackLan:
    """A network of 127.x.y.N addresses. It needs no privileges and does not support partitions."""

    partitions = False

    def __init__(self) -> None:
        self._loopback = LoopbackNetwork(("10.0.0.1",))
        self._subnet = self._loopback.to_real_addresses(self._loopback.add("first")).rpartition(".")[0]

    def host(self, number: int) -> str:
        return f"{self._subnet}.{number}"

    def namespace(self, _number: int) -> int | None:
        return None

    def cut(self, source: int, target: int, word: str = "") -> None:
        raise AssertionError("the loopback network does not support partitions")

    def heal(self, *between: int) -> None:
        pass

    def close(self) -> None:
        self._loopback.close()


class NamespaceLan:
    """A network with one namespace per server. The receiver drops a sender's packets, optionally by keyword."""

    def __init__(self, spawner: Spawner) -> None:
        self._spawner = spawner
        self._namespaces = NamespaceNetwork(spawner, [f"10.0.0.{number}" for number in range(1, 255)])
        self.partitions = self._namespaces.supports_partitions
        self._hosts: dict[int, str] = {}
        self._cuts: dict[tuple[int, int, str], None] = {}

    def host(self, number: int) -> str:
        if number not in self._hosts:
            self._hosts[number] = self._namespaces.add(str(number))
        return self._hosts[number]

    def namespace(self, number: int) -> int | None:
        self.host(number)
        return self._namespaces.namespace(str(number))

    def cut(self, source: int, target: int, word: str = "") -> None:
        self._cuts[source, target, word] = None
        self._filter(target)

    def heal(self, *between: int) -> None:
        ended = [cut for cut in self._cuts if not between or (cut[0] in between and cut[1] in between)]
        for cut in ended:
            del self._cuts[cut]
        for target in sorted({target for _, target, _ in ended}):
            self._filter(target)

    def _filter(self, number: int) -> None:
        rules = []
        for source, target, word in self._cuts:
            if target == number:
                match = f"-p tcp -m string --algo bm --hex-string |{word.encode().hex()}| " if word else ""
                rules.append(f"-A INPUT -s {self.host(source)} {match}-j DROP")
        table = "\n".join(["*filter", ":INPUT ACCEPT [0:0]", *rules, "COMMIT", ""])
        self._spawner.run(["iptables-restore", "-w"], table, network=self.namespace(number))

    def close(self) -> None:
        self._namespaces.close()


def create_lan(spawner: Spawner, *, filters: bool) -> Lan:
    """Return a namespace network if filters are requested and namespaces are available, otherwise loopback."""
    if filters and requirements.may_use_namespaces() and Path("/proc/self/ns/net").exists():
        return NamespaceLan(spawner)
    return LoopbackLan()
