"""Steps that remove a node from Kubernetes after it has left both databases (Kube-OVN's "Delete Work Node").

On a real cluster, the operator evicts the pods, stops the machine and deletes the Node. Only the operator can decide
which data may be lost, and ovnswap's RBAC role does not permit these actions. These steps print the command and wait
until its effect is visible. In a lab, they run automatically.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import ClassVar, override

from harness.cluster import CENTRAL, ClusterView, NodeFiles
from harness.cluster.switches import chassis_lookup_arguments
from harness.executor import Capability, Executor, LabExecutor, Reply
from harness.procedures.rules import retire_non_member
from harness.procedures.rules.base import Guard, Problem
from harness.procedures.rules.queries import is_node_ready
from harness.procedures.steps import command_lines
from harness.procedures.steps.base import MANUAL_ACTION_TIMEOUT, Goal, ManualAction, Step, require_node_arguments
from harness.procedures.steps.manual import DeleteNode, Drain, require_node_commands
from harness.util.quoting import clean, word

LEFTOVER_PATHS = (
    *("/var/run/openvswitch", "/var/run/ovn", "/etc/origin/openvswitch", "/var/log/openvswitch", "/var/log/ovn"),
    *("/etc/cni/net.d/00-kube-ovn.conflist", "/etc/cni/net.d/01-kube-ovn.conflist"),
)
"""The paths, other than the databases, that Kube-OVN leaves on a node according to its documentation."""


def _get_lab_commands(executor: Executor) -> LabExecutor | None:
    """Return ``executor`` as a lab, or None on a real cluster, where the operator runs the node commands."""
    return require_node_commands(executor) if Capability.NODE_COMMANDS in executor.capabilities else None


@dataclass(frozen=True)
class DrainNode(Drain, Goal):
    """Cordon and drain a node that has left both databases.

    ovnswap reads only Kube-OVN's pods, so it cannot see whether the drain has finished. It also skips this step if the
    node is already cordoned. If a later step needs an empty node, run ``kubectl drain`` in a ``RunCommand`` instead.
    """

    stored_as = ("DrainNode", "node", "address")
    deadline: ClassVar[float] = MANUAL_ACTION_TIMEOUT
    line = "kubectl drain {0.node} --ignore-daemonsets --delete-emptydir-data"
    done = "{0.node} is cordoned, and kubectl drain has finished"
    manual = ManualAction("the node is cordoned or NotReady", unverified="the pods were evicted")
    impact = Step.impact  # The node no longer has a member, so quorum is not affected.
    guards = (retire_non_member.in_both_databases,)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        return super().act(executor, view) if _get_lab_commands(executor) is not None else None

    @override
    def pending(self, view: ClusterView) -> str | None:
        if (node := view.node(self.node)) is None or not node.ready or node.unschedulable:
            # Do not wait for the pods. A node that is down cannot stop them, and Kube-OVN's pods tolerate a cordon and
            # may return.
            return None
        problem = f"{self.node} is not cordoned yet (the run continues after the cordon, even if pods remain)"
        return f"{problem}; please run: {self.commands(view)[0]}"


@dataclass(frozen=True)
class StopMachine(Goal):
    """Stop the kubelet and ovn-controller on a node, and remove the files that Kube-OVN left there.

    A running ovn-controller would register its chassis again.
    """

    node: str
    address: str
    directory: str
    stored_as = ("StopMachine", "node", "address", "directory")
    deadline: ClassVar[float] = MANUAL_ACTION_TIMEOUT
    heading = "stop and clean {0.node}"
    done = "{0.node} is NotReady, and Kube-OVN's files are removed, except for the renamed databases"
    on_node = True
    manual = ManualAction("the node is NotReady", unverified="the files were removed")
    guards = (retire_non_member.in_both_databases,)

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        crictl = command_lines.on_node(self.node, self.address, "crictl rm -f $(crictl ps -q --name openvswitch)")
        return (
            command_lines.on_node(self.node, self.address, "systemctl stop kubelet"),
            f"{crictl}; with Docker: systemctl stop docker",
            command_lines.on_node(self.node, self.address, f"rm -rf {' '.join(LEFTOVER_PATHS)}"),
        )

    @override
    def undo(self, view: ClusterView) -> str:
        return f"systemctl start kubelet  # on {clean(self.node)}; Kube-OVN's pods re-create their files"

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        require_node_arguments(self, view)
        if (lab := _get_lab_commands(executor)) is not None:
            lab.stop_machine(self.node)

    @override
    def pending(self, view: ClusterView) -> str | None:
        if not is_node_ready(view, self.node):
            return None
        drained = f"after kubectl drain {word(self.node)} has finished"
        commands = "; ".join(line.partition("  # ")[0] for line in self.commands(view))
        return f"the kubelet on {self.node} is still running; {drained}, please run on that node: {commands}"


@dataclass(frozen=True)
class RemoveChassis(Step):
    """Delete the node's chassis from sb if it exists, so that other nodes stop creating tunnels to it."""

    node: str
    stored_as = ("RemoveChassis", "node")
    deadline: ClassVar[float] = 120.0
    repeatable: ClassVar[bool] = True
    heading = "delete the chassis of {0.node} from sb"
    undone = "not needed: ovn-controller registers the chassis again when it starts on the node"
    done = "sb has no chassis for {0.node}"
    unseen = True

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        pod = next((pod.name for pod in view.pods_of(CENTRAL) if pod.ready and pod.node != self.node), None)
        column, table, match = chassis_lookup_arguments(self.node, has_node_object=view.node(self.node) is not None)
        where = pod or command_lines.placeholder("A POD")
        sbctl = command_lines.in_pod(view, where, "ovn-sbctl --no-leader-only")
        find = f"{sbctl} --bare --columns={column} find {table} {word(match)}"
        return (f"for c in $({find}); do {sbctl} chassis-del $c; done",)

    @override
    def idle(self, view: ClusterView, files: Callable[[str], NodeFiles]) -> bool:
        return True  # The action checks for the chassis first, and the view does not show whether it exists.

    @override
    def blocked(self, view: ClusterView) -> Problem | None:
        why = "its ovn-controller would register the chassis again"
        return Problem(f"{self.node} is still running", why=why) if is_node_ready(view, self.node) else None

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        reply = self.accepted(executor.remove_chassis(self.node), self.commands(view)[0])
        return Reply(0, reply.text or "no chassis found")


def _check_kubelet_stopped(step: ForgetNode, view: ClusterView) -> Problem | None:
    if is_node_ready(view, step.node):
        return Problem(f"the kubelet on {step.node} is still running", why="it would register the node again")
    return None


@dataclass(frozen=True)
class ForgetNode(DeleteNode):
    """Delete the Node object of a machine that has left both databases and is stopped."""

    stored_as = ("ForgetNode", "node", "address")
    deadline: ClassVar[float] = MANUAL_ACTION_TIMEOUT
    manual = ManualAction("the Node object is deleted")
    impact = Step.impact
    guards = (Guard(_check_kubelet_stopped), retire_non_member.in_both_databases)

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        if (lab := _get_lab_commands(executor)) is not None:
            lab.delete_node(self.node)

    @override
    def pending(self, view: ClusterView) -> str | None:
        return None if self.satisfied(view) else f"please run: {self.commands(view)[0]}"
