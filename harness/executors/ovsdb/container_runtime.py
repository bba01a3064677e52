"""The nodes, containers and network of a lab that runs real servers."""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any

from fake_kube.leader_checker import LeaderFlags
from fake_kube.objects import Pod
from fake_kube.runtime import ProbeKind
from harness.cluster import CENTRAL
from harness.cluster.faults import LINKS_LATE, REORDER_DELAYS, FaultKind
from harness.executors.base_runtime import BaseRuntime, HostPair
from harness.executors.ovsdb.machine import ProcessMachine
from harness.executors.ovsdb.ovn_central import Environment, ProcessContainer


class ProcessRuntime(BaseRuntime[ProcessMachine, ProcessContainer]):
    """The container runtime for real server processes.

    While ``gate`` is set to a node name, ovn-central containers start only on that node. The others wait for
    :meth:`open_gate`.
    """

    def __init__(self, site: Environment) -> None:
        super().__init__(site.profile, site.clock)
        self.environment = site
        self.gate: str | None = None
        self._waiting: dict[str, Callable[[], None]] = {}

    def add(self, name: str) -> ProcessMachine:
        environment = self.environment
        root = environment.directory / f"n{len(self.hosts) + 1}"
        return self._add(ProcessMachine(name, root, environment.network, environment.spawner, environment.clock.scale))

    def readdress(self, machine: ProcessMachine, address: str) -> None:
        self.environment.network.readdress(machine.name, address)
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

    def _create_container(self, machine: ProcessMachine, pod: Pod, exited: Callable[[int], None]) -> ProcessContainer:
        return ProcessContainer(machine, pod, exited, self.environment)

    def _run_health_check(
        self, container: ProcessContainer, kind: ProbeKind, timeout: float, on_result: Callable[[bool], None]
    ) -> None:
        if kind is ProbeKind.LIVENESS and container.is_starting:
            on_result(True)
        else:
            self._run_query(partial(container.is_healthy, timeout * self.environment.clock.scale), on_result)

    def _run_query(self, query: Callable[[], Any], on_result: Callable[[Any], None]) -> None:
        """Run ``query`` on a worker thread, and call ``on_result`` with the result on the clock's thread."""

        def run() -> None:
            result = query()
            self.environment.clock.call_later(0, lambda: on_result(result))

        self.environment.workers.run(run)

    def query_flags(self, pod: Pod, done: Callable[[LeaderFlags | None], None]) -> None:
        """Query whether the pod has the nb leader, the sb leader and the active northd, and pass that to ``done``."""
        container = self.containers.get(pod.name)
        if container is None:
            done(None)
        else:
            self._run_query(container.leader_flags, done)

    # -- links --------------------------------------------------------------------------------------------------

    def set_link(self, machine: ProcessMachine, up: bool) -> None:
        self.environment.network.link(machine.name, up)

    def cut(self, pairs: Iterable[HostPair], port: int | None = None) -> bool:
        return self.environment.network.cut(pairs, port)

    def rejoin(self, pairs: Iterable[HostPair]) -> None:
        self.environment.network.rejoin(pairs)

    def degrade_links(self, machine: ProcessMachine, kind: FaultKind) -> bool:
        if kind is FaultKind.LOSS:
            return self.environment.network.add_packet_loss(machine.name)
        delays = (LINKS_LATE,) if kind is FaultKind.DELAY else REORDER_DELAYS
        return self.environment.network.delay(
            machine.name, tuple(part * self.environment.clock.scale for part in delays)
        )

    def heal(self) -> bool:
        return self.environment.network.heal()

    def count_affected_messages(self) -> int:
        return self.environment.network.count_affected_packets()
