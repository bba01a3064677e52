"""Steps that take a node out of Kubernetes once it has left both databases (Kube-OVN's page "Delete Work Node").

On a user's cluster a person evicts the pods, stops the machine and deletes the Node: which data may be lost with them
is for nobody else to say, and ovnswap's role has no right to it. Each step tells what to type, and goes on when it sees
that it is done. A lab does all of it by itself.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import ClassVar

from harness.cluster import CENTRAL, ClusterView, NodeFiles
from harness.cluster.chassis import found_by
from harness.executor import Capability, Executor, NodeCommands, Reply
from harness.procedures.steps import command_lines as lines
from harness.procedures.steps.base import Goal, Problem, Step
from harness.procedures.steps.manual import DeleteNode, Drain, node_commands
from harness.procedures.steps.nodes import is_up, member_in
from harness.util.quoting import clean, word

BY_A_PERSON = 3600.0
"""Cluster seconds that a person gets for what he has to do."""

LEFT_BEHIND = (
    *("/var/run/openvswitch", "/var/run/ovn", "/etc/origin/openvswitch", "/var/log/openvswitch", "/var/log/ovn"),
    *("/etc/cni/net.d/00-kube-ovn.conflist", "/etc/cni/net.d/01-kube-ovn.conflist"),
)
"""What Kube-OVN leaves on a node beside the databases, by its page."""


def _is_member(view: ClusterView, address: str) -> Problem | None:
    """Why the node may not go yet."""
    if not (still := member_in(view, address)):
        return None
    seen = f"{address} may still be a member of {' and '.join(still)}"
    why = "its servers would stay members that never answer, and the next loss would take the majority"
    return Problem(seen, why=why, todo=f"remove it from both databases first: ovnswap plan remove {address}")


def _by_lab(executor: Executor) -> NodeCommands | None:
    """What does it in a lab, where no person is asked; None on a user's cluster."""
    return node_commands(executor) if Capability.NODE_COMMANDS in executor.capabilities else None


@dataclass(frozen=True)
class DrainNode(Drain, Goal):
    """Evict the pods of a node that has left both databases, and keep new ones away."""

    deadline: ClassVar[float] = BY_A_PERSON
    line = "kubectl drain {0.node} --ignore-daemonsets --delete-emptydir-data"
    done = "{0.node} is cordoned, and the command has ended"
    impact = Step.impact  # no member is left there

    def blocked(self, view: ClusterView) -> Problem | None:
        return _is_member(view, self.address)

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        return super().act(executor, view) if _by_lab(executor) is not None else None

    def pending(self, view: ClusterView) -> str | None:
        if (node := view.node(self.node)) is None or not node.ready or node.unschedulable:
            return None  # nobody is there to end a pod; or Kube-OVN's own pods, which tolerate a cordon, may come back
        return f"{self.node} still takes pods; please type: {self.commands(view)[0]}"


@dataclass(frozen=True)
class StopMachine(Goal):
    """Stop the kubelet and ovn-controller on a node, and remove what Kube-OVN has left there: an ovn-controller that
    runs registers its chassis again."""

    node: str
    address: str
    directory: str
    deadline: ClassVar[float] = BY_A_PERSON
    heading = "stop and clean {0.node}"
    done = "{0.node} is NotReady, and nothing of Kube-OVN is left on it but the renamed databases"
    on_node = True

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        crictl = lines.on_node(self.node, self.address, "crictl rm -f $(crictl ps -q --name openvswitch)")
        return (
            lines.on_node(self.node, self.address, "systemctl stop kubelet"),
            f"{crictl}; with Docker: systemctl stop docker",
            lines.on_node(self.node, self.address, f"rm -rf {' '.join(LEFT_BEHIND)}"),
        )

    def undo(self, view: ClusterView) -> str:
        return f"systemctl start kubelet  # on {clean(self.node)}: Kube-OVN's pods make their files anew"

    def blocked(self, view: ClusterView) -> Problem | None:
        return _is_member(view, self.address)

    def act(self, executor: Executor, view: ClusterView) -> None:
        if (lab := _by_lab(executor)) is not None:
            lab.stop_machine(self.node)

    def pending(self, view: ClusterView) -> str | None:
        if not is_up(view, self.node):
            return None
        drained = f"once kubectl drain {word(self.node)} has ended"
        typed = "; ".join(line.partition("  # ")[0] for line in self.commands(view))
        return f"the kubelet on {self.node} still runs; {drained}, please type there: {typed}"


@dataclass(frozen=True)
class RemoveChassis(Step):
    """Delete the node's chassis from sb, if it is still there: others would go on building tunnels to it."""

    node: str
    deadline: ClassVar[float] = 120.0
    repeatable: ClassVar[bool] = True
    heading = "take {0.node}'s chassis out of sb"
    undone = "none is needed: an ovn-controller that starts there registers it again"
    done = "sb has no chassis of {0.node}"
    unseen = True

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        pod = next((pod.name for pod in view.pods_of(CENTRAL) if pod.ready and pod.node != self.node), None)
        column, table, match = found_by(self.node)
        where = pod or lines.placeholder("A POD")
        sbctl = lines.in_pod(view, where, "ovn-sbctl --no-leader-only")
        find = f"{sbctl} --bare --columns={column} find {table} {word(match)}"
        return (f"for c in $({find}); do {sbctl} chassis-del $c; done",)

    def idle(self, view: ClusterView, files: Callable[[str], NodeFiles]) -> bool:
        return True  # it looks first, and no view tells what it will find

    def blocked(self, view: ClusterView) -> Problem | None:
        why = "its ovn-controller would register the chassis again"
        return Problem(f"{self.node} still runs", why=why) if is_up(view, self.node) else None

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        reply = self.accepted(executor.remove_chassis(self.node), self.commands(view)[0])
        return Reply(0, reply.text or "it was gone")


@dataclass(frozen=True)
class ForgetNode(DeleteNode):
    """Delete the Node object of a machine that has left both databases and is stopped."""

    deadline: ClassVar[float] = BY_A_PERSON
    impact = Step.impact

    def blocked(self, view: ClusterView) -> Problem | None:
        if is_up(view, self.node):
            return Problem(f"the kubelet on {self.node} still runs", why="it would register the node again")
        return _is_member(view, self.address)

    def act(self, executor: Executor, view: ClusterView) -> None:
        if (lab := _by_lab(executor)) is not None:
            lab.delete_node(self.node)

    def pending(self, view: ClusterView) -> str | None:
        return None if self.satisfied(view) else f"please type: {self.commands(view)[0]}"
