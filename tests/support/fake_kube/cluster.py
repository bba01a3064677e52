"""A virtual clock, choice sources and a scriptable container runtime for the fake_kube tests."""

import heapq
import random
from collections.abc import Callable
from dataclasses import dataclass, field

from fake_kube.cluster import Cluster
from fake_kube.objects import Pod, ProbeSpec, Selector
from fake_kube.profile import kubernetes_profile
from fake_kube.runtime import ProbeKind
from tests.support.fake_kube.commands import Kubectl, daemonset, deployment

LABEL = ("kube-ovn/role", "master")
MASTERS = Selector(((LABEL[0], (LABEL[1],)),))


class _Timer:
    def __init__(self, callback: Callable[[], None]) -> None:
        self.callback: Callable[[], None] | None = callback

    def cancel(self) -> None:
        self.callback = None


class VirtualClock:
    def __init__(self) -> None:
        self.time = 0.0
        self._queue: list[tuple[float, int, _Timer]] = []
        self._serial = 0

    def now(self) -> float:
        return self.time

    def call_later(self, delay: float, callback: Callable[[], None]) -> _Timer:
        timer = _Timer(callback)
        self._serial += 1
        heapq.heappush(self._queue, (self.time + delay, self._serial, timer))
        return timer

    def run_until(self, end: float) -> None:
        while self._queue and self._queue[0][0] <= end:
            self.step()
        self.time = end

    def run(self, seconds: float) -> None:
        self.run_until(self.time + seconds)

    def step(self) -> None:
        self.time, _, timer = heapq.heappop(self._queue)
        callback, timer.callback = timer.callback, None
        if callback is not None:
            callback()

    def wait(self, condition: Callable[[], object], timeout: float = 600.0) -> float:
        """Run until the condition is true and return the elapsed seconds. Fail after ``timeout`` seconds."""
        start = self.time
        while not condition():
            assert self._queue, "the condition is false and no timers are pending"
            assert self._queue[0][0] <= start + timeout, f"timed out after {timeout:g} s"
            self.step()
        return self.time - start

    @property
    def pending(self) -> int:
        return sum(timer.callback is not None for _, _, timer in self._queue)


class DefaultChoices:
    """A choice source that picks 0, except for the choices set by keyword arguments."""

    def __init__(self, **given: int) -> None:
        self.given = {name.replace("_", " "): value for name, value in given.items()}
        self.requested: list[str] = []

    def choose(self, name: str, n: int) -> int:
        self.requested.append(name)
        return self.given.get(name.removeprefix("kube: "), 0) % n


class SeededChoices:
    def __init__(self, seed: int) -> None:
        self._random = random.Random(seed)

    def choose(self, name: str, n: int) -> int:
        return int(self._random.random() * n)


@dataclass(eq=False)
class Container:
    pod: Pod
    exited: Callable[[int], None]
    node: str
    at: float


@dataclass
class FakeRuntime:
    """A container runtime whose containers run until they are killed or ended by the test.

    Probes fail for the nodes and pods in ``unhealthy``, and never return if ``probes_hang`` is set. ``ends`` returns
    the lifetime in seconds and the exit code of a pod's container, or None if the container keeps running.
    """

    clock: VirtualClock
    running: dict[str, Container] = field(default_factory=dict)
    unhealthy: set[str] = field(default_factory=set)
    ends: Callable[[Pod], tuple[float, int] | None] = lambda pod: None
    log: list[tuple[float, str, str]] = field(default_factory=list)
    probes_hang: bool = False

    def start(self, pod: Pod, exited: Callable[[int], None]) -> None:
        assert pod.node is not None
        assert pod.name not in self.running, "the pod already has a running container"
        container = Container(pod, exited, pod.node, self.clock.now())
        self.running[pod.name] = container
        self.log.append((self.clock.now(), "start", pod.name))
        ends = self.ends(pod)
        if ends is not None:
            self.clock.call_later(ends[0], lambda: self.end(container, ends[1]))

    def end(self, container: Container, code: int) -> None:
        if self.running.get(container.pod.name) is container:
            del self.running[container.pod.name]
            self.log.append((self.clock.now(), "exit", container.pod.name))
            container.exited(code)

    def kill(self, pod: Pod) -> None:
        del self.running[pod.name]
        self.log.append((self.clock.now(), "kill", pod.name))

    def probe(self, pod: Pod, kind: ProbeKind, done: Callable[[bool], None]) -> None:
        assert pod.name in self.running, "probed a container that is not running"
        if not self.probes_hang:
            done(not {pod.name, pod.node} & self.unhealthy)

    def times(self, event_kind: str, pod: str) -> list[float]:
        return [at for at, kind, name in self.log if kind == event_kind and name == pod]


class Lab:
    """A simulated cluster with labelled nodes (A, B and C by default) and helpers to create and inspect workloads."""

    def __init__(
        self,
        version: tuple[int, int] = (1, 20),
        choices: DefaultChoices | SeededChoices | None = None,
        nodes: str = "ABC",
    ) -> None:
        self.clock = VirtualClock()
        self.runtime = FakeRuntime(self.clock)
        self.choices = choices or DefaultChoices()
        self.cluster = Kubectl(Cluster(self.clock, self.runtime, self.choices, kubernetes_profile(version)))
        for number, name in enumerate(nodes, 3):
            self.cluster.add_node(name, f"10.0.0.{number}", dict([LABEL]))

    def central(self, replicas: int = 3, **fields: object) -> None:
        """Create ovn-central with Kube-OVN's default settings and wait until it is stable."""
        spec: dict[str, object] = {
            "name": "ovn-central",
            "app": "ovn-central",
            "replicas": replicas,
            "env": {"NODE_IPS": "old"},
            "selector": MASTERS,
            "spread_hosts": True,
            "max_surge": 0,
            "max_unavailable": 1,
            "readiness": ProbeSpec(15, 3),
            "liveness": ProbeSpec(15, 5, 30),
        }
        self.cluster.create(deployment(**{**spec, **fields}))  # type: ignore[arg-type]
        self.settle()

    def ovs(self, **fields: object) -> None:
        spec: dict[str, object] = {
            "name": "ovs-ovn",
            "app": "ovs",
            "env": {"OVN_DB_IPS": "old"},
            "readiness": ProbeSpec(5, 3),
        }
        self.cluster.create(daemonset(**{**spec, **fields}))  # type: ignore[arg-type]
        self.wait_rolled("ds", "ovs-ovn")

    def settle(self) -> None:
        """Wait until all replicas have been Ready for 20 seconds.

        The first second lets the controller update the status.
        """
        self.clock.run(1)
        self.wait_rolled("deploy", "ovn-central")
        self.clock.run(20)

    def wait_rolled(self, kind: str = "deploy", name: str = "ovn-central") -> float:
        return self.clock.wait(lambda: self.cluster.rollout_status(kind, name)[0])

    def set_ips(self, value: str) -> None:
        self.cluster.set_env("deploy", "ovn-central", "NODE_IPS", value)

    def pods(self, app: str = "ovn-central") -> list[Pod]:
        return [pod for pod in self.cluster.pods.values() if pod.app == app]

    def active(self, app: str = "ovn-central") -> list[Pod]:
        return [pod for pod in self.pods(app) if pod.active]

    def pod_on(self, node: str, app: str = "ovn-central") -> Pod:
        """Return the only active pod on a node."""
        (pod,) = [pod for pod in self.active(app) if pod.node == node]
        return pod

    def nodes_of(self, template_value: str) -> str:
        """Return the sorted nodes of the active ovn-central pods with this NODE_IPS, with ``-`` if unscheduled."""
        nodes = [pod.node or "-" for pod in self.active() if pod.env["NODE_IPS"] == template_value]
        return "".join(sorted(nodes))

    def order_ready(self, order: str) -> None:
        """Make the pods NotReady and then Ready again, in this order of nodes."""
        for node in order:
            self.runtime.unhealthy.add(node)
            self.clock.wait(lambda node=node: not self.pod_on(node).ready)
            self.runtime.unhealthy.discard(node)
            self.clock.wait(lambda node=node: self.pod_on(node).ready)
        self.clock.run(5)

    def deleted_nodes(self) -> str:
        """Return the nodes of the deleted ovn-central pods in deletion order, with ``-`` if unscheduled."""
        nodes = {}
        order = []
        for event in self.cluster.events:
            if event.kind == "Scheduled":
                name, node = event.text.split(" on ")
                nodes[name] = node
            elif event.kind == "Deleting" and event.text.startswith("ovn-central"):
                order.append(nodes.get(event.text, "-"))
        return "".join(order)
