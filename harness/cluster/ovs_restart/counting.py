"""Count the restarts of the nodes' switches from the changes of their ovs-ovn pods.

A new pod that starts beside the old one saves and restores the running switch's flows (``ovs-ctl restart`` in
Kube-OVN's start-ovs.sh). This is a flow handover. If the old pod is deleted first, there are no flows to save.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from harness.cluster.view import Node, Pod, Workload

SWITCH_APPS = ("ovs", "ovs-dpdk")
"""The ``app`` labels of the pods that run a node's switch."""


@dataclass(frozen=True, slots=True)
class SwitchRestarts:
    """The restarts of working switches in one run. A switch that restarts twice is counted twice.

    Attributes:
        with_handover: The restarts in which the new pod was Ready before the old pod was deleted.
        without_handover: The restarts that left a node without a Ready pod.
        max_concurrent: The largest number of switches that were restarting at the same time.
        skipped_handovers: The part of ``without_handover`` that was avoidable, because the DaemonSet surges.
    """

    with_handover: int = 0
    without_handover: int = 0
    max_concurrent: int = 0
    skipped_handovers: int = 0


SwitchReader = Callable[[], SwitchRestarts | None]
"""A function that returns the restarts since it was created, or None if they were not measured."""


def find_worst_restarts(runs: Iterable[SwitchRestarts | None]) -> SwitchRestarts | None:
    """Return the most disruptive of the measured ``runs``, or None if none was measured."""
    measured = (run for run in runs if run is not None)
    return max(measured, key=lambda run: (run.without_handover, run.max_concurrent, run.with_handover), default=None)


def is_surging(daemonset: Workload) -> bool:
    """Return whether a rollout of ``daemonset`` starts each new pod beside the old one."""
    return daemonset.strategy == "RollingUpdate" and daemonset.max_surge > 0


class SwitchPod(NamedTuple):
    name: str
    ready: bool
    terminating: bool
    created: float | None = None
    deleted: float | None = None


class Switch(NamedTuple):
    app: str
    node: str


class RestartCounter:
    """A counter of switch restarts. It receives either every pod event or the result of every poll.

    A switch is ignored while its node is down or its pod has failed, because a restart then interrupts nothing.
    """

    def __init__(self) -> None:
        self._serving: dict[Switch, str] = {}
        self._previous: dict[Switch, Sequence[SwitchPod]] = {}
        self._restarting: set[Switch] = set()
        self._with_handover = self._without_handover = self._skipped_handovers = self._max_concurrent = 0
        self._has_observed = False
        self.has_gap = False
        """Whether a restart may have happened unobserved."""

    def read(self) -> SwitchRestarts | None:
        """Return the restarts so far, or None if the observations are incomplete."""
        if self.has_gap or not self._has_observed:
            return None
        # Polls can miss the time during which the new pod was starting.
        concurrent = max(self._max_concurrent, min(self._with_handover, 1))
        return SwitchRestarts(self._with_handover, self._without_handover, concurrent, self._skipped_handovers)

    def record_poll(self, nodes: Iterable[Node], pods: Iterable[Pod], workloads: Iterable[Workload]) -> None:
        """Update all switches from complete lists of the cluster's objects."""
        ready_nodes = {node.name for node in nodes if node.ready}
        surging_apps = {workload.app for workload in workloads if is_surging(workload)}
        switches: dict[Switch, list[SwitchPod]] = {switch: [] for switch in self._previous}
        for pod in pods:
            if pod.app in SWITCH_APPS and pod.node is not None:
                state = SwitchPod(pod.name, pod.ready, pod.terminating, pod.created, pod.deleted)
                switches.setdefault(Switch(pod.app, pod.node), []).append(state)
        for switch, states in switches.items():
            if switch.node in ready_nodes:
                self.update(switch, states, surges=switch.app in surging_apps)
            else:
                self.forget(switch)
        self.finish_observation()

    def update(self, switch: Switch, pods: Sequence[SwitchPod], *, surges: bool) -> None:
        """Record the current ``pods`` of a switch whose node is up. ``surges`` describes its DaemonSet."""
        active = [pod.name for pod in pods if not pod.terminating]
        ready = [pod.name for pod in pods if pod.ready and not pod.terminating]
        serving = self._serving.get(switch)
        if serving is not None and serving not in ready:
            del self._serving[switch]
            if ready and self._has_surged(switch, serving, ready[0], pods):
                self._with_handover += 1
            elif ready:
                self.has_gap = True
            elif serving in active:  # The pod has failed, but was not deleted.
                self._restarting.discard(switch)
            else:
                self._without_handover += 1
                self._skipped_handovers += surges
                self._restarting.add(switch)
        if ready:
            self._serving.setdefault(switch, ready[0])
            if len(active) > len(ready):
                self._restarting.add(switch)
            else:
                self._restarting.discard(switch)
        self._previous[switch] = pods

    def forget(self, switch: Switch) -> None:
        """Ignore a switch until it has a Ready pod again, because its node is down or deleted."""
        self._serving.pop(switch, None)
        self._previous.pop(switch, None)
        self._restarting.discard(switch)

    def finish_observation(self) -> None:
        """Count the concurrent restarts. Call this after all updates from one event or poll."""
        self._has_observed = True
        self._max_concurrent = max(self._max_concurrent, len(self._restarting))

    def _has_surged(self, switch: Switch, old: str, new: str, pods: Sequence[SwitchPod]) -> bool:
        """Return whether the pod ``new`` is known to have existed before the pod ``old`` was deleted.

        A terminating pod beside a Ready one is not enough, because a deleted pod is replaced immediately.
        """
        if any(pod.name == new for pod in self._previous[switch]):
            return True
        created = next(pod.created for pod in pods if pod.name == new)
        deleted = next((pod.deleted for pod in pods if pod.name == old), None)
        return created is not None and deleted is not None and created < deleted
