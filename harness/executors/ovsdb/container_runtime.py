"""The nodes, containers and network of a lab that runs real servers."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any

from fake_kube.leader_checker import LeaderFlags
from fake_kube.objects import Pod
from fake_kube.runtime import ProbeKind
from harness.cluster import CENTRAL
from harness.cluster.faults import LINKS_LATE, OVERTAKES, FaultKind
from harness.executors.base_runtime import BaseRuntime, Pair
from harness.executors.ovsdb.machine import Host
from harness.executors.ovsdb.ovn_central import Container, Environment


class ContainerRuntime(BaseRuntime[Host, Container]):
    """The container runtime for real server processes.

    While ``gate`` is set to a node name, ovn-central containers start only on that node. The others wait for
    :meth:`open_gate`.
    """

    def __init__(self, site: Environment) -> None:
        super().__init__(site.profile, site.clock)
        self.site = site
        self.gate: str | None = None
        self._waiting: dict[str, Callable[[], None]] = {}

    def add(self, name: str) -> Host:
        site = self.site
        root = site.directory / f"n{len(self.hosts) + 1}"
        return self._add(Host(name, root, site.network, site.spawner, site.clock.scale))

    def readdress(self, machine: Host, address: str) -> None:
        self.site.network.readdress(machine.name, address)
        super().readdress(machine, address)

    def start(self, pod: Pod, exited: Callable[[int], None]) -> None:
        if pod.app == CENTRAL and self.gate not in (None, pod.node):
            self._waiting[pod.name] = partial(super().start, pod, exited)
        else:
            super().start(pod, exited)

    def open_gate(self) -> None:
        self.gate = None
        waiting, self._waiting = self._waiting, {}
        for start in waiting.values():
            start()

    def kill(self, pod: Pod) -> None:
        self._waiting.pop(pod.name, None)
        super().kill(pod)

    def kill_all(self) -> None:
        """Kill every container, regardless of its state in fake_kube."""
        for container in self.containers.values():
            container.kill()

    def pids(self) -> Iterator[int]:
        for container in self.containers.values():
            yield from container.processes.pids()

    def _container(self, machine: Host, pod: Pod, exited: Callable[[int], None]) -> Container:
        return Container(machine, pod, exited, self.site)

    def _examine(self, container: Container, kind: ProbeKind, patience: float, done: Callable[[bool], None]) -> None:
        if kind is ProbeKind.LIVENESS and container.starting:
            done(True)
        else:
            self._ask(partial(container.healthy, patience * self.site.clock.scale), done)

    def _ask(self, question: Callable[[], Any], done: Callable[[Any], None]) -> None:
        """Run ``question`` on a worker thread, and call ``done`` with the result on the clock's thread."""

        def ask() -> None:
            answer = question()
            self.site.clock.call_later(0, lambda: done(answer))

        self.site.workers.run(ask)

    def flags(self, pod: Pod, done: Callable[[LeaderFlags | None], None]) -> None:
        """Query the pod's leadership flags for the leader checker, and pass them to ``done``."""
        container = self.containers.get(pod.name)
        if container is None:
            done(None)
        else:
            self._ask(container.flags, done)

    # -- links --------------------------------------------------------------------------------------------------

    def plug(self, machine: Host, up: bool) -> None:
        self.site.network.link(machine.name, up)

    def cut(self, pairs: Iterable[Pair], port: int | None = None) -> bool:
        return self.site.network.cut(pairs, port)

    def rejoin(self, pairs: Iterable[Pair]) -> None:
        self.site.network.rejoin(pairs)

    def worsen(self, machine: Host, kind: FaultKind) -> bool:
        if kind is FaultKind.LOSS:
            return self.site.network.lose(machine.name)
        late = (LINKS_LATE,) if kind is FaultKind.DELAY else OVERTAKES
        return self.site.network.delay(machine.name, tuple(part * self.site.clock.scale for part in late))

    def heal(self) -> bool:
        return self.site.network.heal()

    def late_messages(self) -> int:
        return self.site.network.felt()
