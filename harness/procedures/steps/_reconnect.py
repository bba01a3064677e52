"""The step that reconnects the nodes whose ovs-ovn pod lists no surviving member."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import ClassVar

from harness.cluster import ClusterView, NodeFiles
from harness.cluster.ovs_restart.sb_remote import OVS_APP, build_reconnect_command
from harness.executor import Executor, Reply
from harness.procedures.steps.base import Step
from harness.util.quoting import word


@dataclass(frozen=True)
class ReconnectAgents(Step):
    """Give ``addresses`` to each running ovn-controller that uses none of them, without restarting its ovs-ovn pod.

    The change lasts until the container restarts, so OVN_DB_IPS must be updated too. The reply names the pods in which
    the command failed. They do not stop the run, because the rollout of ovs-ovn reconnects them later.
    """

    addresses: tuple[str, ...]
    stored_as = ("ReconnectAgents", "addresses")
    deadline: ClassVar[float] = 600.0
    heading = "reconnect the nodes that list no surviving member"
    undone = "nothing to undo: ovn-remote is set from OVN_DB_IPS again when the container restarts"
    done = "the command has run in every ovs-ovn pod on a Ready node"
    unseen = True

    def called(self, now: ClusterView, *, first: bool) -> str:
        return " ".join(("reconnect_agents", *map(word, self.addresses)))

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        where = f"-n {word(view.namespace)}"
        command = " ".join(map(word, build_reconnect_command(self.addresses)))
        reconnect = f'kubectl exec {where} $p -c openvswitch -- {command} || echo "NOT RECONNECTED: $p"'
        pods = f"$(kubectl get pod {where} -l app={OVS_APP} -o name)"
        return (f"for p in {pods}; do {reconnect}; done",)

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        return executor.reconnect_agents(self.addresses)

    def idle(self, view: ClusterView, files: Callable[[str], NodeFiles]) -> bool:
        return True
