"""Generate rollouts during which nodes fail, return, and are cordoned, unlabeled or deleted."""

import random
from collections.abc import Iterator
from functools import partial
from typing import Any

from fake_kube.objects import Tolerance
from tests.support.conformance.kube.rollouts.history import (
    LONG_MIN_READY_SECONDS,
    SETUP_ACTIONS,
    Action,
    History,
    PodState,
    Script,
    Shape,
)

FAMILIES = ("surge", "unavailable", "central", "client", "surge", "on-delete", "central", "deployment")
INVERSE_ACTIONS = {
    "lose_node": "recover_node",
    "cordon": "uncordon",
    "unlabel": "label",
}


def generate_script(seed: int, length: int, version: tuple[int, int]) -> Script:
    """Return a script of ``length`` actions. They depend on the seed and on the real controllers' own choices."""
    family = FAMILIES[seed % len(FAMILIES)]
    shape = _generate_shape(random.Random(f"shape {seed}"), family)
    return Script(f"{family}-{seed}", shape, partial(_generate_actions, seed, length, version))


def dump_script(history: History) -> dict[str, Any]:
    """Return the workload and the actions of a finished script, as :func:`load_script` reads them from JSON."""
    actions = [action for action, _ in history.steps[len(SETUP_ACTIONS) :]]
    return {"name": history.name, "shape": history.shape._asdict(), "actions": actions}


def load_script(stored: dict[str, Any]) -> Script:
    return Script(stored["name"], Shape(**stored["shape"]), partial(_replay_actions, stored["actions"]))


def _replay_actions(actions: list[list[Any]], history: History) -> Iterator[Action]:
    for name, argument in actions:
        if not isinstance(argument, list):
            yield Action(name, argument)
        # The controllers choose randomly among equal pods and nodes, so this pod may not exist in this run.
        elif (pod := PodState(*argument)) in history.state.pods:
            yield Action(name, pod)


def _generate_shape(rng: random.Random, family: str) -> Shape:
    nodes = rng.choice(("abc", "abcd", "abcde"))
    limits: tuple[int | str, ...] = (1, 1, 2, "30%")
    if family == "surge":
        return Shape("DaemonSet", surge=rng.choice(limits), unavailable=0, nodes=nodes)
    if family == "unavailable":
        return Shape("DaemonSet", unavailable=rng.choice(limits), nodes=nodes)
    if family == "on-delete":
        return Shape("DaemonSet", "OnDelete", nodes=nodes)
    central = Shape("Deployment", nodes=nodes[:4])
    if family == "central":
        return central
    if family == "client":
        return central._replace(unavailable="100%", replicas=rng.choice((1, 3)), tolerance=Tolerance.NO_SCHEDULE.value)
    return central._replace(
        strategy=rng.choice(("RollingUpdate", "RollingUpdate", "Recreate")),
        surge=rng.choice(limits),
        unavailable=rng.choice((0, 1, "25%")),
        tolerance=rng.choice(list(Tolerance)).value,
        spread_hosts=rng.random() < 0.7,
    )


def _generate_actions(seed: int, length: int, version: tuple[int, int], history: History) -> Iterator[Action]:
    generator = _Generator(random.Random(seed), version, history)
    rollout_at = generator.rng.randrange(4)
    for index in range(length):
        yield Action("set_template", 1) if index == rollout_at else generator.choose_action()


class _Generator:
    def __init__(self, rng: random.Random, version: tuple[int, int], history: History) -> None:
        self.rng, self._version, self._history = rng, version, history
        self._faults: list[Action] = []
        self._is_paused = False
        self._min_ready_seconds = 0

    def choose_action(self) -> Action:
        reactions = list(self._list_reactions())
        if reactions and self.rng.random() < 0.55:
            return self.rng.choice(reactions)
        return self._change_node() if self.rng.random() < 0.55 else self._change_workload()

    def _list_reactions(self) -> Iterator[Action]:
        """Yield the actions that the kubelets, the node controller and the garbage collector have yet to take."""
        for pod in self._history.state.pods:
            if not pod.bound:
                continue
            if Action("delete_node", pod.node) in self._faults:
                yield Action("remove_pod", pod)
            elif Action("lose_node", pod.node) in self._faults:
                if pod.ready:
                    yield Action("mark_not_ready", pod)
            elif pod.terminating:
                yield Action("remove_pod", pod)
                if self._version >= (1, 27) and pod.phase != "Failed":
                    yield Action("mark_failed", pod)
            elif not pod.ready:
                yield Action("mark_ready", pod)

    def _change_node(self) -> Action:
        shape = self._history.shape
        names = ["lose_node", "lose_node", "lose_node", "cordon", "unlabel"]
        # Older controllers also surge onto a deleted node, which is a known difference (see fake_kube/README.md).
        if self._version >= (1, 29) or shape.kind == "Deployment" or not shape.surge:
            names += ["delete_node", "delete_node"]
        fault = Action(self.rng.choice(names), self.rng.choice(shape.nodes))
        if self.rng.random() < 0.25 * len(self._faults):
            fault = self.rng.choice(self._faults)
        node = fault.argument
        if Action("delete_node", node) in self._faults:
            self._faults = [other for other in self._faults if other.argument != node]
            return Action("register_node", node)
        if fault in self._faults:
            self._faults.remove(fault)
            return Action(INVERSE_ACTIONS[fault.name], node)
        self._faults.append(fault)
        return fault

    def _change_workload(self) -> Action:
        is_deployment = self._history.shape.kind == "Deployment"
        if self.rng.random() < (0.3 if self._min_ready_seconds else 0.1):
            self._min_ready_seconds = 0 if self._min_ready_seconds else LONG_MIN_READY_SECONDS
            return Action("set_spec", {"minReadySeconds": self._min_ready_seconds})
        if is_deployment and self.rng.random() < (0.4 if self._is_paused else 0.15):
            self._is_paused = not self._is_paused
            return Action("set_spec", {"paused": self._is_paused})
        template = self.rng.randrange(3)
        if is_deployment and self._min_ready_seconds:
            # Use a new template. A reused ReplicaSet would recount its available pods in a race with the rollout.
            template = 3 + len(self._history.steps)
        actions = [Action("set_template", template)]
        if is_deployment:
            actions.append(Action("set_spec", {"replicas": self.rng.choice((0, 2, 2, 3, 3, 4, 4))}))
        if pods := [pod for pod in self._history.state.pods if pod.bound and not pod.terminating]:
            pod = self.rng.choice(pods)
            actions += [Action("delete_pod", pod), Action("mark_not_ready", pod)]
            if is_deployment:
                actions.append(Action("raise_deletion_cost", pod))
        return self.rng.choice(actions)
