"""The fake_kube backend for the Kubernetes conformance cases. It runs in virtual time."""

from collections.abc import Callable
from typing import Any

from fake_kube.cluster import Cluster
from fake_kube.objects import ContainerState, KubeError, Phase, ProbeSpec, Selector
from fake_kube.profile import kubernetes_profile
from tests.support.conformance.kube.protocol import DEFAULT_TIMEOUT, NODES, Deletions, ObservedPod, WorkloadSpec
from tests.support.fake_kube.cluster import FakeRuntime, SeededChoices, VirtualClock
from tests.support.fake_kube.commands import Kubectl, daemonset, deployment

NAME = "d"
KEY, VALUE = "conformance", "yes"
TICK = 0.1


class FakeKubeBackend:
    """A simulated cluster. ``seed`` determines its random delays and orderings."""

    def __init__(self, version: tuple[int, int], seed: int) -> None:
        self.version = version
        self._clock = VirtualClock()
        self._runtime = FakeRuntime(self._clock)
        self._cluster = Kubectl(Cluster(self._clock, self._runtime, SeededChoices(seed), kubernetes_profile(version)))
        for number, name in enumerate(NODES, 3):
            self._cluster.add_node(name, f"10.0.0.{number}")
        self._deletions = Deletions()
        self._kind = "Deployment"

    def now(self) -> float:
        return self._clock.now()

    def pods(self) -> tuple[ObservedPod, ...]:
        observed = tuple(
            ObservedPod(
                name=pod.name,
                node=pod.node or "",
                ready=pod.ready,
                terminating=pod.terminating,
                value=pod.env["VALUE"],
                restarts=pod.restarts,
                failed=pod.phase is Phase.FAILED,
                exit=pod.last_exit,
                running=pod.state is ContainerState.RUNNING,
            )
            for pod in self._cluster.pods.values()
        )
        self._deletions.update(observed)
        return observed

    def deletions(self) -> str:
        self.pods()
        return self._deletions.nodes

    def clear_deletions(self) -> None:
        self.pods()
        self._deletions.clear_deletions()

    def wait(self, condition: Callable[[], Any], description: str, within: float = DEFAULT_TIMEOUT) -> Any:
        deadline = self.now() + within
        while True:
            self.pods()
            result = condition()
            if result:
                return result
            assert self.now() < deadline, f"fake: waited {within:g} s for {description}"
            self._clock.run(TICK)

    def sleep(self, seconds: float) -> None:
        until = self.now() + seconds
        while self.now() < until:
            self._clock.run(TICK)
            self.pods()

    def create(self, shape: WorkloadSpec) -> None:
        self._kind = shape.kind
        for node in shape.labelled:
            self.label(node, True)
        ends = shape.ends
        if ends is not None:
            self._runtime.ends = lambda pod: (ends, 0)
        readiness = ProbeSpec(shape.period, 3, 0.0, 30.0)
        liveness = ProbeSpec(shape.period, 5, 0.0, 30.0) if shape.liveness else None
        common: dict[str, Any] = {
            "name": NAME,
            "app": NAME,
            "env": {"VALUE": "old"},
            "selector": Selector(((KEY, (VALUE,)),)),
            "readiness": readiness,
            "liveness": liveness,
        }
        if shape.kind == "DaemonSet":
            strategy = "OnDelete" if shape.on_delete else "RollingUpdate"
            self._cluster.create(daemonset(**common, strategy=strategy))
        else:
            self._cluster.create(
                deployment(
                    **common,
                    replicas=shape.replicas,
                    spread_hosts=True,
                    max_surge=0,
                    max_unavailable=shape.unavailable,
                )
            )

    def label(self, node: str, on: bool) -> None:
        self._cluster.label_node(node, KEY, VALUE if on else None)

    def cordon(self, node: str, on: bool) -> None:
        if on:
            self._cluster.cordon(node)
        else:
            self._cluster.uncordon(node)

    def fail_probes(self, node: str, on: bool) -> None:
        if on:
            self._runtime.unhealthy.add(node)
        else:
            self._runtime.unhealthy.discard(node)

    def delete(self, name: str) -> None:
        self._cluster.delete_pod(name)

    def scale(self, replicas: int) -> None:
        self._cluster.scale(NAME, replicas)

    def set_value(self, value: str) -> None:
        self._cluster.set_env(self._kind, NAME, "VALUE", value)

    def set_min_ready_seconds(self, seconds: int) -> None:
        self._cluster.patch_deployment(NAME, min_ready_seconds=seconds)

    def pause(self, on: bool) -> None:
        if on:
            self._cluster.pause(NAME)
        else:
            self._cluster.resume(NAME)

    def surge(self, surge: int, unavailable: int) -> None:
        self._cluster.patch_deployment(NAME, max_surge=surge, max_unavailable=unavailable)

    def undo(self) -> str:
        try:
            self._cluster.undo(NAME)
        except KubeError as error:
            return str(error)
        return ""

    def replicasets(self) -> tuple[tuple[str, int], ...]:
        replicasets = sorted(self._cluster.replicasets.values(), key=lambda rs: (rs.created, rs.serial))
        return tuple((dict(rs.template.env)["VALUE"], rs.replicas) for rs in replicasets)

    def rollout(self) -> tuple[bool, str]:
        try:
            return self._cluster.rollout_status(self._kind, NAME)
        except KubeError as error:
            return True, str(error)

    def restart_kubelet(self, node: str) -> None:
        self._cluster.restart_kubelet(node)

    def power(self, node: str, on: bool) -> None:
        if on:
            self._cluster.node_up(node)
        else:
            self._cluster.node_down(node)

    def node_ready(self, node: str) -> bool:
        return self._cluster.nodes[node].ready

    def close(self) -> None:
        self._cluster.close()
