"""Steps that only runbooks and Kube-OVN's page "OVN DB backup and recovery" have: draining or deleting nodes, deleting
single pods and files, a server that leaves by itself, a chart's upgrade, converting a file, waiting by the clock.

Each does what its command does and no more. Most are supported by labs only.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import ClassVar, cast

from harness.cluster import CENTRAL, ClusterView, Database, Fact, ServerEntry
from harness.cluster.addresses import join_list
from harness.cluster.forecast import Forecast, Impact
from harness.cluster.health import majority
from harness.errors import StepFailed
from harness.executor import Capability, Executor, NodeCommands, Reply, WaitTimeout
from harness.procedures.steps import command_lines as lines
from harness.procedures.steps.base import Removal, Step
from harness.procedures.steps.projection import with_central
from harness.util.quoting import clean, word

GONE = 120.0
"""Cluster seconds in which a deleted pod must be gone; kubectl waits for it."""


def node_commands(executor: Executor) -> NodeCommands:
    """Raises :class:`StepFailed` for a backend that has none of them."""
    if Capability.NODE_COMMANDS not in executor.capabilities:
        seen = f"only a lab does this, and {executor.name} is none"
        raise StepFailed(seen, todo="type the step's command yourself, or rehearse the runbook with --backend sim")
    return cast(NodeCommands, executor)


def await_gone(executor: Executor, names: tuple[str, ...], deadline: float = GONE) -> Reply:
    """Wait until no pod has one of ``names`` any more; the answer is kubectl's."""
    what = f"{', '.join(names)} to be gone"
    executor.wait(lambda: all(pod.name not in names for pod in executor.view().pods), deadline, what)
    return Reply(0, "\n".join(f'pod "{name}" deleted' for name in names))


@dataclass(frozen=True)
class Cordon(Step):
    """``kubectl cordon NODE``, or ``uncordon``. ovn-central's pods tolerate the taint and still go there."""

    node: str
    unschedulable: bool = True
    done = "{0.node} is as it was asked to be"

    @property
    def title(self) -> str:
        return f"{'' if self.unschedulable else 'un'}cordon {self.node}"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return (f"kubectl {'' if self.unschedulable else 'un'}cordon {word(self.node)}",)

    def satisfied(self, view: ClusterView) -> bool:
        node = view.node(self.node)
        return node is not None and node.unschedulable == self.unschedulable

    def act(self, executor: Executor, view: ClusterView) -> None:
        node_commands(executor).cordon(self.node, self.unschedulable)


@dataclass(frozen=True)
class DeletePod(Step):
    """``kubectl delete pod``: ovn-central's on the node at ``address``; returns when it is gone."""

    node: str
    address: str
    heading = "delete the pod on {0.node}"
    done = "the ovn-central pod on {0.node} is gone"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        delete = f"kubectl delete pod -n {word(view.namespace)} {word(lines.pod_on(view, self.node))}"
        return (delete + "  # until none is left there" * (self.after(view) is not view),)

    def after(self, view: ClusterView) -> ClusterView:
        if view.node(self.node) in view.labelled() or not view.knows(Fact.LABELLED):
            return view
        pods = view.pods_of(CENTRAL)
        return with_central(view, (replace(p, node=None, ready=False) if p.node == self.node else p for p in pods))

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        if (pod := view.central_pod(self.node)) is None:
            return Reply(1, f"there is no {CENTRAL} pod on {self.node}")
        executor.delete_pod(pod.name)
        return await_gone(executor, (pod.name,))

    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast.down(self.address), forecast)


@dataclass(frozen=True)
class Drain(Step):
    """``kubectl drain NODE --ignore-daemonsets``: pods are evicted. ovn-central's returns to the same node as long as
    that has the label, because it tolerates a cordoned node."""

    node: str
    address: str
    heading = "drain {0.node}"
    line = "kubectl drain {0.node} --ignore-daemonsets"
    done = "no pod is left on {0.node} but those of DaemonSets"

    def undo(self, view: ClusterView) -> str:
        return f"kubectl uncordon {word(self.node)}"

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        node_commands(executor).cordon(self.node, True)
        daemons = {workload.app for workload in view.workloads if workload.kind == "DaemonSet"}
        here = [pod for pod in view.pods if pod.node == self.node and pod.app not in daemons and not pod.terminating]
        for pod in here:
            executor.delete_pod(pod.name)
        return await_gone(executor, tuple(pod.name for pod in here))

    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast.down(self.address), forecast)


@dataclass(frozen=True)
class DeleteNode(Step):
    """``kubectl delete node``: its pods are removed, and its servers stay members."""

    node: str
    address: str
    heading = "delete node {0.node}"
    undone = "restart the kubelet on {0.node}: it registers the node again, without its labels"
    line = "kubectl delete node {0.node}"
    done = "there is no node {0.node} any more"

    def satisfied(self, view: ClusterView) -> bool:
        return view.node(self.node) is None

    def act(self, executor: Executor, view: ClusterView) -> None:
        node_commands(executor).delete_node(self.node)

    def impact(self, forecast: Forecast) -> Impact:
        after = forecast.down(self.address)
        return Impact(after, after)


@dataclass(frozen=True)
class Leave(Removal):
    """``ovn-appctl cluster/leave`` on the server at ``address`` itself: it asks the others to remove it."""

    database: Database
    node: str
    address: str
    safe_point: ClassVar[bool] = False
    heading = "{0.address} leaves {0.database}"
    undone = "a server that has left can't come back with its id: wipe its directory and let it join as a new one"
    done = "{0.address} is in the list of {0.database} no more"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        leave = f"ovn-appctl -t {self.database.control} cluster/leave {self.database.schema}"
        return (lines.in_pod(view, lines.pod_on(view, self.node), leave),)

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        report = executor.status(self.database, self.node)
        if report.status is None:
            raise StepFailed(f"{self.title}: {report.error}", todo=f"kubectl ko {self.database} kick <ID>")
        return executor.kick(self.database, self.node, report.status.server_id)


@dataclass(frozen=True)
class RemoveFile(Step):
    """``mv`` or ``rm`` of one file in the databases' directory of a node; a saved raft header beside it stays."""

    node: str
    directory: str
    file: str
    heading = "remove {0.file} on {0.node}"
    line = "mv {0.directory}/{0.file} /tmp"
    done = "{0.file} is not in {0.directory} on {0.node}"
    on_node = True

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        return executor.remove_directory(self.node, (self.file,))


@dataclass(frozen=True)
class RestartRollout(Step):
    """``kubectl rollout restart``: every pod is replaced, as many at a time as the workload allows."""

    kind: str
    workload: str
    restarts_members: bool = False
    heading = "restart {0.workload}"
    done = "every pod of {0.workload} is new and Ready"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return (f"kubectl rollout restart {word(f'{self.kind.lower()}/{self.workload}')} -n {word(view.namespace)}",)

    def act(self, executor: Executor, view: ClusterView) -> None:
        node_commands(executor).restart_rollout(self.kind, self.workload)

    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast.worst_restart() if self.restarts_members else forecast, forecast)


@dataclass(frozen=True)
class UpgradeChart(Step):
    """``helm upgrade`` of Kube-OVN: NODE_IPS, OVN_DB_IPS and replicas are written anew, from MASTER_NODES if that is
    given (``addresses``), else from the nodes that have the label, by their names (charts/kube-ovn/templates)."""

    addresses: tuple[str, ...] = ()
    heading = "upgrade the chart"
    done = "you know what NODE_IPS, OVN_DB_IPS and the number of replicas are now"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        given = " --set " + word("MASTER_NODES=" + "\\,".join(self.addresses)) if self.addresses else ""
        return (f"helm upgrade kube-ovn kubeovn/kube-ovn -n {word(view.namespace)}{given}",)

    def act(self, executor: Executor, view: ClusterView) -> None:
        labelled = sorted(view.labelled(), key=lambda node: node.name)
        listed = join_list(self.addresses or tuple(node.address for node in labelled))
        for workload in view.workloads:
            for variable in ("NODE_IPS", "OVN_DB_IPS"):
                if workload.env.get(variable) not in (None, listed):
                    executor.set_env(workload.kind, workload.name, variable, listed)
            if workload.name == CENTRAL and workload.replicas != listed.count(",") + 1:
                executor.scale(CENTRAL, listed.count(",") + 1)

    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast.worst_restart(), forecast)


@dataclass(frozen=True)
class ConvertFile(Step):
    """``ovsdb-tool cluster-to-standalone``: a copy without raft beside a member's file."""

    database: Database
    node: str
    directory: str
    heading = "convert {0.database.file} on {0.node}"
    done = "{0.database.standalone} is beside it"
    on_node = True

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        convert = f"ovsdb-tool cluster-to-standalone {self.database.standalone} {self.database.file}"
        return (f"cd {word(self.directory)} && {convert}  # on {clean(self.node)}, in Kube-OVN's image",)

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        return node_commands(executor).convert_file(self.database, self.node)


@dataclass(frozen=True)
class UseConverted(ConvertFile):
    """``mv`` of that copy to the place of the member's file, where the start script makes a new cluster of it."""

    heading = "put the converted {0.database} in place on {0.node}"
    done = "{0.database.file} is the converted copy"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        names = (f"{self.directory}/{name}" for name in (self.database.standalone, self.database.file))
        return (f"mv {' '.join(str(word(name)) for name in names)}  # on {clean(self.node)}",)

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        return node_commands(executor).use_converted(self.database, self.node)


@dataclass(frozen=True)
class Sleep(Step):
    """``sleep``: ``seconds`` of the cluster's time, whatever happens meanwhile."""

    seconds: float
    read_only: ClassVar[bool] = True
    heading = "wait {0.seconds:g} s"
    done = "{0.seconds:g} s have passed"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return (f"sleep {self.seconds:g}",)

    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.sleep(self.seconds)


SILENT = 1.5
"""Election timers without a word after which a server is taken for dead."""
LOOKS_FOR = 30.0
"""Cluster seconds in which a silent server is looked for: several elections."""


@dataclass(frozen=True)
class KickSilent(Step):
    """Ask every server who leads, and let the leader kick a member that it has not heard from for :data:`SILENT`
    election timers. Does nothing if all answer within :data:`LOOKS_FOR` seconds."""

    database: Database
    safe_point: ClassVar[bool] = False
    heading = "kick who is silent from {0.database}"

    def commands(self, view: ClusterView) -> tuple[str, ...]:
        kick = f"ovn-appctl -t {self.database.control} cluster/kick {self.database.schema}"
        who = "<ID of a server whose last msg is older than 1.5 election timers>"
        return (lines.in_pod(view, lines.placeholder("LEADER POD"), f"{kick} {who}"),)

    def silent(self, view: ClusterView) -> tuple[str, tuple[ServerEntry, ...]] | None:
        """The leader's node, and the members that it has not heard from. None if there is no leader or no silent
        member, or if the leader hears too few to stay leader, which even a careless script sees in its status."""
        if (pair := view.leader(self.database)) is None:
            return None
        node, status = pair
        limit = SILENT * status.election_timer
        found = tuple(entry for entry in status.servers if not entry.is_self and (entry.last_msg_ms or 0) >= limit)
        hears = len(status.servers) - len(found) >= majority(len(status.servers))
        return (node, found) if found and hears else None

    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        try:
            node, found = executor.wait(lambda: self.silent(executor.view()), LOOKS_FOR, self.title)
        except WaitTimeout:
            return Reply(0, "nobody is silent")
        return Reply(0, "; ".join(executor.kick(self.database, node, entry.sid4).text for entry in found))
