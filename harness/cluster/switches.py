"""The switch on each node: the count of its restarts, its connection to sb, and its Chassis row.

Restarts are counted from the changes of the ovs-ovn pods. A new pod that starts beside the old one saves and restores
the running switch's flows (``ovs-ctl restart`` in Kube-OVN's start-ovs.sh). This is a flow handover. If the old pod is
deleted first, there are no flows to save.

start-ovs.sh turns OVN_DB_IPS into ``external_ids:ovn-remote`` at each container start. ovn-controller follows changes
of that key without a restart (``update_sb_db`` in controller/ovn-controller.c).

A node's Chassis row remains in sb after the machine is removed, so a separate command deletes it.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from harness.cluster.addresses import is_ip
from harness.cluster.view import Node, OmittedWorkers, Pod, Workload

SWITCH_APPS = ("ovs", "ovs-dpdk")
"""The ``app`` labels of the pods that run a node's switch."""

OVS_APP = "ovs"
"""The ``app`` label of the ovs-ovn pods."""

# The protocol and the port come from the current value, so the script needs no knowledge of the installation.
# export/functions/recovery.sh has a copy.
_SCRIPT = (
    'old=$(ovs-vsctl --timeout=5 get Open_vSwitch . external_ids:ovn-remote | tr -d \\"); new=; '
    "case $old in tcp:* | ssl:*) ;; *) exit 1 ;; esac; "
    'for ip in "$@"; do case $old in *"[$ip]"*) exit 0 ;; esac; new="$new,${old%%:*}:[$ip]:${old##*:}"; done; '
    'ovs-vsctl --timeout=5 --no-wait set Open_vSwitch . "external_ids:ovn-remote=${new#,}"'
)

_REMOVE_CHASSIS_SCRIPT = """names=$(ovn-sbctl --no-leader-only --bare --columns="$1" find "$2" "$3") || exit
for name in $names; do
  ovn-sbctl --no-leader-only chassis-del "$name" && echo "$name" || exit
done
"""


@dataclass(frozen=True, slots=True)
class SwitchRestarts:
    """The restarts of working switches in one run. A switch that restarts twice is counted twice.

    Attributes:
        with_handover: The restarts in which the new pod was Ready before the old pod was deleted.
        without_handover: The restarts that left a node without a Ready pod.
        max_concurrent: The largest number of switches that were restarting at the same time.
        skipped_handovers: The part of ``without_handover`` that was avoidable, because the DaemonSet surges.
        omitted_workers: The number of workers whose restarts were derived, because the lab did not simulate them.
    """

    with_handover: int = 0
    without_handover: int = 0
    max_concurrent: int = 0
    skipped_handovers: int = 0
    omitted_workers: int = field(default=0, repr=False, compare=False)


type SwitchReader = Callable[[], SwitchRestarts | None]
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
    In the totals, each restart on the stand-in of ``omitted`` also counts for each omitted worker. ``expected`` is
    the forecast for the whole cluster, which supplies the facts that one stand-in cannot show.
    """

    def __init__(self, omitted: OmittedWorkers | None = None, expected: SwitchRestarts | None = None) -> None:
        self._expected = expected or SwitchRestarts()
        self._omitted = omitted or OmittedWorkers((), stand_in="")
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
        if concurrent > 1:  # The run has deleted a batch of pods, which can be larger than the lab.
            concurrent = max(concurrent, self._expected.max_concurrent)
        return SwitchRestarts(
            self._with_handover,
            self._without_handover,
            concurrent,
            skipped_handovers=self._skipped_handovers,
            omitted_workers=len(self._omitted.nodes),
        )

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
            weight = 1 + len(self._omitted.nodes) if switch.node == self._omitted.stand_in else 1
            if ready and self._has_surged(switch, serving, ready[0], pods):
                # If the plan deletes the pods, it ends the rollout before that reaches most workers.
                self._with_handover += 1 if self._expected.skipped_handovers else weight
            elif ready:
                self.has_gap = True
            elif serving in active:  # The pod has failed, but was not deleted.
                self._restarting.discard(switch)
            else:
                self._without_handover += weight
                self._skipped_handovers += weight if surges else 0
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


def build_reconnect_command(addresses: Sequence[str]) -> tuple[str, ...]:
    """Return the command for an ovs-ovn pod. It changes nothing if ovn-controller already uses one of ``addresses``."""
    return ("sh", "-c", _SCRIPT, "sh", *addresses)


def chassis_lookup_arguments(node: str, *, has_node_object: bool = False) -> tuple[str, str, str]:
    """Return the column, table and condition that look up the chassis name of ``node``.

    A node name is matched against the hostname, and an IP address against the tunnel endpoint. If ``node`` has a Node
    object, it is a name, even if it looks like an address.
    """
    if not has_node_object and is_ip(node):
        return "chassis_name", "Encap", f'ip="{node}"'
    return "name", "Chassis", f'hostname="{node}"'


def chassis_delete_command(node: str, *, has_node_object: bool = False) -> list[str]:
    """Return the command that deletes the chassis of ``node`` and prints its name. It needs a local sb server."""
    arguments = chassis_lookup_arguments(node, has_node_object=has_node_object)
    return ["sh", "-c", _REMOVE_CHASSIS_SCRIPT, "chassis-del", *arguments]
