"""Check whether fake_kube can reproduce a real history, by searching the choices that Kubernetes leaves open."""

import operator
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from itertools import chain
from unittest import mock

from fake_kube.api import ChangeType
from fake_kube.cluster import Cluster
from fake_kube.nodes import NodeController
from fake_kube.objects import Object, Phase
from fake_kube.profile import kubernetes_profile
from tests.support.conformance.kube.rollouts.history import (
    NAME,
    SETUP_ACTIONS,
    Action,
    Driver,
    History,
    Script,
    Shape,
    State,
    read_state,
)
from tests.support.fake_kube.cluster import FakeRuntime, VirtualClock

MAX_ATTEMPTS = 2000
"""The number of choice sequences to try for one action. If none matches, the action counts as a difference."""
SETTLE_SECONDS = 10.0
OPEN_CHOICES = (
    "daemonset picks node",
    "scheduler picks node",
    "replicaset breaks tie",
    "deployment races with recount",
)


class _ScriptedChoices:
    """A choice source that returns ``values`` and then zeros. ``sizes`` has the number of options of each choice."""

    def __init__(self) -> None:
        self.values: tuple[int, ...] = ()
        self.sizes: list[int] = []

    def choose(self, name: str, n: int) -> int:
        if name.removeprefix("kube: ") not in OPEN_CHOICES:
            return 0
        index = len(self.sizes)
        self.sizes.append(n)
        return self.values[index] if index < len(self.values) else 0


class _ScriptedCluster(Cluster):
    def choose_delay(self, name: str) -> float:
        """Let pending pods compete for a node in any order, and be bound before or after the controllers react."""
        if name.startswith("scheduler"):
            return (0.1, 0.001)[self.choices.choose("scheduler picks node", 2)]
        return super().choose_delay(name)


class ModelDriver(Driver):
    def __init__(self, shape: Shape, version: tuple[int, int]) -> None:
        super().__init__("kube-system", shape)
        self._clock, self.choices = VirtualClock(), _ScriptedChoices()
        cluster = _ScriptedCluster(self._clock, FakeRuntime(self._clock), self.choices, kubernetes_profile(version))
        # The script replaces the kubelets and the node controller, as it does on the real control plane.
        cluster.watchers = [watcher for watcher in cluster.watchers if not isinstance(watcher, NodeController)]
        self._cluster, self._store = cluster, cluster.store

    def list_pods(self) -> list[Object]:
        return [pod.item for pod in self._cluster.pods.values()]

    def create(self, item: Object) -> None:
        self._store.create(item["kind"], self.namespace, item)

    def patch(self, kind: str, name: str, patch: Object) -> None:
        self._store.patch(kind, "" if kind == "Node" else self.namespace, name, patch)

    def delete(self, kind: str, name: str, *, force: bool = False) -> None:
        self._store.delete(kind, "" if kind == "Node" else self.namespace, name, grace=0 if force else None)

    def create_node(self, name: str, labels: dict[str, str]) -> None:
        self._cluster.add_node(name, f"10.0.0.{ord(name[-1])}", labels)

    def report_node(self, name: str, ready: str) -> None:
        item = self._cluster.nodes[name].item
        self._store.put({**item, "status": {**item["status"], "conditions": [{"type": "Ready", "status": ready}]}})

    def report_pod(self, name: str, phase: str, *, ready: bool) -> None:
        pod = self._cluster.pods[name]
        pod.phase, pod.ready, pod.ready_since = Phase(phase), ready, 0.0
        self._cluster.write_pod_status(pod)
        self._cluster.notify_pod_watchers(pod, ChangeType.UPDATED)

    def step(self, action: Action, choices: tuple[int, ...] = ()) -> State:
        self.choices.values, self.choices.sizes = choices, []
        # Pod ages differ between real and virtual time, so treat them as tied. The cases on kind cover that order.
        with mock.patch("fake_kube.deployment.age_bucket", return_value=0.0):
            self.perform(action)
            self._clock.run(SETTLE_SECONDS)
        return read_state(self._cluster.workload(self.shape.kind, NAME).item, self.list_pods())


def simulate(script: Script, version: tuple[int, int], choices: tuple[int, ...] = ()) -> History:
    """Run a script on the model, with the same ``choices`` in every step."""
    history, driver = History(script.name, script.shape), ModelDriver(script.shape, version)
    for action in chain(SETUP_ACTIONS, script.actions(history)):
        history.steps.append((action, driver.step(action, choices)))
    return history


@dataclass(frozen=True)
class Difference:
    """The first step of a history that the model cannot reproduce, and the model's state with its default choices."""

    history: History
    index: int
    simulated: State

    def __str__(self) -> str:
        steps = self.history.steps[: self.index + 1]
        lines = [f"{self.history.name}: {self.history.shape}"]
        lines += [f"  {action.name} {action.argument}\n    {_format_state(state)}" for action, state in steps]
        return "\n".join([*lines, f"  but the model has\n    {_format_state(self.simulated)}"])


def _format_state(state: State) -> str:
    pods = []
    for pod in state.pods:
        phase = "Ready" if pod.ready else pod.phase
        pods.append(f"{pod.node or '-'}{pod.template}:{phase}{',Terminating' if pod.terminating else ''}")
    return f"{' '.join(pods)} {dict(sorted(state.status.items()))}"


def find_difference(
    history: History, version: tuple[int, int], is_same: Callable[[State, State], bool] = operator.eq
) -> Difference | None:
    """Replay the history on the model, and return the first step whose real state the model cannot reach."""
    accepted: list[tuple[Action, tuple[int, ...]]] = []
    driver = ModelDriver(history.shape, version)
    for index, (action, real) in enumerate(history.steps):
        queue: deque[tuple[int, ...]] = deque()
        choices: tuple[int, ...] = ()
        default = simulated = driver.step(action)
        attempts = 1
        while not is_same(simulated, real):
            queue.extend(_list_variations(choices, driver.choices.sizes))
            if not queue or attempts == MAX_ATTEMPTS:
                return Difference(history, index, default)
            driver = ModelDriver(history.shape, version)
            for earlier in accepted:
                driver.step(*earlier)
            choices = queue.popleft()
            simulated = driver.step(action, choices)
            attempts += 1
        accepted.append((action, choices))
    return None


def _list_variations(prefix: tuple[int, ...], sizes: list[int]) -> list[tuple[int, ...]]:
    """Return the sequences that extend ``prefix`` with zeros and then one other choice."""
    variations = []
    for size in sizes[len(prefix) :]:
        variations += [(*prefix, value) for value in range(1, size)]
        prefix = (*prefix, 0)
    return variations
