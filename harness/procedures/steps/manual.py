"""Steps that occur mainly in runbooks and in Kube-OVN's "OVN DB backup and recovery".

They drain or delete nodes, delete individual pods and files, make a server leave, upgrade the chart, convert a file, or
sleep. Each step only runs its command and adds no safety checks. Those that set ``manual`` run only in labs.
"""

from dataclasses import dataclass, replace
from typing import ClassVar, cast, override

from harness.cluster import CENTRAL, ClusterView, Database, Fact, Pod, ServerEntry
from harness.cluster.addresses import join_list
from harness.cluster.forecast import Forecast, Impact
from harness.cluster.health import majority
from harness.cluster.installers import CHART_V1, find_installed_chart, format_upgrade
from harness.errors import StepFailed, WaitTimeout
from harness.executor import Capability, Executor, LabExecutor, Reply
from harness.procedures.steps import command_lines, rollout_forecast
from harness.procedures.steps.base import ManualAction, Removal, Step, require_node_arguments
from harness.procedures.steps.command_lines import CONDITION_PREFIX, CommentedCommand, CommentKind, StepCommand
from harness.procedures.steps.projection import with_central_pods
from harness.util.quoting import clean, word

POD_DELETION_TIMEOUT = 120.0
"""The timeout, in seconds on the executor's clock, for a deleted pod to disappear. kubectl also waits for this."""


def require_node_commands(executor: Executor) -> LabExecutor:
    """Return ``executor`` as a lab. Raise :class:`StepFailed` if its backend leaves node commands to the operator."""
    if Capability.NODE_COMMANDS not in executor.capabilities:
        seen = f"the {executor.name} backend does not support this step"
        raise StepFailed(seen, todo="run the step's command manually, or rehearse the runbook with --backend sim")
    return cast(LabExecutor, executor)


def wait_for_pod_deletion(executor: Executor, names: tuple[str, ...], deadline: float = POD_DELETION_TIMEOUT) -> Reply:
    """Wait until the pods in ``names`` no longer exist, and return the output that kubectl would print."""
    condition = f"{', '.join(names)} to be deleted"
    executor.wait(lambda: all(pod.name not in names for pod in executor.view().pods), deadline, condition)
    return Reply(0, "\n".join(f'pod "{name}" deleted' for name in names))


@dataclass(frozen=True)
class Cordon(Step):
    """Run ``kubectl cordon NODE`` or ``uncordon``. The ovn-central pods tolerate the resulting taint."""

    node: str
    unschedulable: bool = True
    stored_as = ("Cordon", "node", "unschedulable")
    done = "{0.node} has spec.unschedulable={0.unschedulable}"

    @property
    @override
    def title(self) -> str:
        return f"{'' if self.unschedulable else 'un'}cordon {self.node}"

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return (f"kubectl {'' if self.unschedulable else 'un'}cordon {word(self.node)}",)

    @override
    def satisfied(self, view: ClusterView) -> bool:
        node = view.node(self.node)
        return node is not None and node.unschedulable == self.unschedulable

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.cordon(self.node, self.unschedulable)


def _unschedule(pod: Pod) -> Pod:
    """Return the Pending pod that replaces ``pod`` if no node is free."""
    return replace(pod, node=None, address=None, phase="Pending", ready=False, restarts=0, reason="")


@dataclass(frozen=True)
class DeletePod(Step):
    """Delete the ovn-central pod on a node with ``kubectl delete pod``, and wait until it is gone."""

    node: str
    address: str
    stored_as = ("DeletePod", "node", "address")
    heading = "delete the pod on {0.node}"
    done = "the ovn-central pod on {0.node} is deleted"

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        delete = f"kubectl delete pod -n {word(view.namespace)} {word(command_lines.find_pod_name(view, self.node))}"
        return (delete + f"  # {CONDITION_PREFIX}the node has no ovn-central pod" * (self.after(view) is not view),)

    @override
    def after(self, view: ClusterView) -> ClusterView:
        if view.node(self.node) in view.labelled() or not view.knows(Fact.LABELLED):
            return view
        pods = view.pods_of(CENTRAL)
        return with_central_pods(view, (_unschedule(pod) if pod.node == self.node else pod for pod in pods))

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        if (pod := view.central_pod(self.node)) is None:
            return Reply(1, f"no {CENTRAL} pod found on {self.node}")
        executor.delete_pod(pod.name)
        return wait_for_pod_deletion(executor, (pod.name,))

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast.with_host_down(self.address), forecast)


@dataclass(frozen=True)
class Drain(Step):
    """Evict a node's pods with ``kubectl drain NODE --ignore-daemonsets``.

    The ovn-central pod tolerates a cordoned node, so it returns to the same node while that node has the label.
    """

    node: str
    address: str
    stored_as = ("Drain", "node", "address")
    heading = "drain {0.node}"
    line = "kubectl drain {0.node} --ignore-daemonsets"
    done = "only DaemonSet pods remain on {0.node}"
    manual = ManualAction()

    @override
    def undo(self, view: ClusterView) -> str:
        return f"kubectl uncordon {word(self.node)}"

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_commands(executor).cordon(self.node, True)
        daemons = {workload.app for workload in view.workloads if workload.kind == "DaemonSet"}
        evicted = [pod for pod in view.pods if pod.node == self.node and pod.app not in daemons and not pod.terminating]
        for pod in evicted:
            executor.delete_pod(pod.name)
        return wait_for_pod_deletion(executor, tuple(pod.name for pod in evicted))

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast.with_host_down(self.address), forecast)


@dataclass(frozen=True)
class DeleteNode(Step):
    """Run ``kubectl delete node``. The node's pods are removed, but its servers remain Raft members."""

    node: str
    address: str
    stored_as = ("DeleteNode", "node", "address")
    heading = "delete node {0.node}"
    undone = "restart the kubelet on {0.node}, which registers the node again without its labels"
    line = "kubectl delete node {0.node}"
    done = "node {0.node} no longer exists"
    manual = ManualAction()

    @override
    def satisfied(self, view: ClusterView) -> bool:
        return view.node(self.node) is None

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        require_node_commands(executor).delete_node(self.node)

    @override
    def impact(self, forecast: Forecast) -> Impact:
        after = forecast.with_host_down(self.address)
        return Impact(after, after)


@dataclass(frozen=True)
class Leave(Removal):
    """Run ``ovn-appctl cluster/leave`` on the server at ``address``, which then requests its own removal."""

    database: Database
    node: str
    address: str
    stored_as = ("Leave", "database", "node", "address")
    safe_point: ClassVar[bool] = False
    heading = "make {0.address} leave {0.database}"
    undone = (
        "a server that has left cannot rejoin with its old ID; clear its database directory and add it as a new server"
    )
    done = "the {0.database} status no longer lists {0.address}"

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        leave = f"ovn-appctl -t {self.database.control} cluster/leave {self.database.schema}"
        return (command_lines.in_pod(view, command_lines.find_pod_name(view, self.node), leave),)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        report = executor.status(self.database, self.node)
        if report.status is None:
            kick = f"ovn-appctl -t {self.database.control} cluster/kick {self.database.schema} <ID>"
            raise StepFailed(
                f"{self.title}: {report.error}", todo=command_lines.run_on_leader(view, self.database, kick)
            )
        return executor.kick(self.database, self.node, report.status.server_id)


@dataclass(frozen=True)
class RemoveFile(Step):
    """Move or delete one file in a node's database directory. Any saved Raft header remains."""

    node: str
    directory: str
    file: str
    stored_as = ("RemoveFile", "node", "directory", "file")
    heading = "remove {0.file} on {0.node}"
    line = "mv {0.directory}/{0.file} /tmp"
    done = "{0.directory} on {0.node} no longer contains {0.file}"
    on_node = True

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_arguments(self, view)
        return executor.remove_directory(self.node, (self.file,))


@dataclass(frozen=True)
class RestartRollout(Step):
    """Run ``kubectl rollout restart``, which replaces every pod, as many at a time as the strategy allows.

    ``restarts_members`` has no effect. It is stored only because it is part of the digest of saved plans.
    """

    kind: str
    workload: str
    restarts_members: bool = False
    stored_as = ("RestartRollout", "kind", "workload", "restarts_members")
    heading = "restart {0.workload}"
    done = "every pod of {0.workload} is new and Ready"
    manual = ManualAction()

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return (f"kubectl rollout restart {word(f'{self.kind.lower()}/{self.workload}')} -n {word(view.namespace)}",)

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        require_node_commands(executor).restart_rollout(self.kind, self.workload)

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return rollout_forecast.forecast_new_template(forecast, self.workload)


@dataclass(frozen=True)
class UpgradeChart(Step):
    """Run ``helm upgrade`` for Kube-OVN, which rewrites NODE_IPS, OVN_DB_IPS and the replica count.

    The chart uses MASTER_NODES (``addresses``) if it is set. Otherwise it uses the labeled nodes, sorted by name
    (charts/kube-ovn/templates).
    """

    addresses: tuple[str, ...] = ()
    stored_as = ("UpgradeChart", "addresses")
    heading = "upgrade the chart"
    done = "you have checked the new NODE_IPS, OVN_DB_IPS and replica count"

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        found = find_installed_chart(view)
        # An export runs this command in the middle of a plan, so it uses the defaults instead of unset variables.
        installed = replace(
            found,
            release_name=found.release_name or "kube-ovn",
            release_namespace=found.release_namespace or view.namespace,
            chart=found.chart or CHART_V1,
        )
        # The charts that need a replica count do not look up the labeled nodes either.
        addresses = self.find_addresses(view) if installed.may_need_replica_count else self.addresses
        return (format_upgrade(installed, addresses),)

    def find_addresses(self, view: ClusterView) -> tuple[str, ...]:
        """Return the member list that the chart renders for the cluster ``view``."""
        return self.addresses or tuple(node.address for node in sorted(view.labelled(), key=lambda node: node.name))

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        listed = join_list(self.find_addresses(view))
        for workload in view.workloads:
            for variable in ("NODE_IPS", "OVN_DB_IPS"):
                if workload.env.get(variable) not in (None, listed):
                    executor.set_env(workload.kind, workload.name, variable, listed)
            if workload.name == CENTRAL and workload.replicas != listed.count(",") + 1:
                executor.scale(CENTRAL, listed.count(",") + 1)

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return Impact(forecast.worst_restart(), forecast)


@dataclass(frozen=True)
class ConvertFile(Step):
    """Create a standalone copy next to a member's file with ``ovsdb-tool cluster-to-standalone``."""

    database: Database
    node: str
    directory: str
    stored_as = ("ConvertFile", "database", "node", "directory")
    heading = "convert {0.database.file} on {0.node}"
    done = "{0.database.standalone} exists in the same directory"
    manual = ManualAction()
    on_node = True

    @override
    def build_commands(self, view: ClusterView) -> tuple[StepCommand, ...]:
        convert = f"ovsdb-tool cluster-to-standalone {self.database.standalone} {self.database.file}"
        return (
            CommentedCommand(
                f"cd {word(self.directory)} && {convert}",
                f"on {clean(self.node)}, in a container of the Kube-OVN image",
                CommentKind.LOCATION,
            ),
        )

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_arguments(self, view)
        return require_node_commands(executor).convert_file(self.database, self.node)


@dataclass(frozen=True)
class UseConverted(ConvertFile):
    """Replace the member's file with the standalone copy, from which the start script bootstraps a new cluster."""

    stored_as = ("UseConverted", "database", "node", "directory")
    heading = "install the converted {0.database} file on {0.node}"
    done = "{0.database.file} is the converted copy"

    @override
    def build_commands(self, view: ClusterView) -> tuple[StepCommand, ...]:
        names = (f"{self.directory}/{name}" for name in (self.database.standalone, self.database.file))
        return (f"mv {' '.join(str(word(name)) for name in names)}  # on {clean(self.node)}",)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_arguments(self, view)
        return require_node_commands(executor).use_converted(self.database, self.node)


@dataclass(frozen=True)
class Sleep(Step):
    """Sleep for ``seconds`` on the executor's clock, regardless of the cluster's state."""

    seconds: float
    stored_as = ("Sleep", "seconds")
    read_only: ClassVar[bool] = True
    heading = "wait {0.seconds:g} s"
    done = "{0.seconds:g} s have passed"

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return (f"sleep {self.seconds:g}",)

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.sleep(self.seconds)


UNRESPONSIVE_AFTER_TIMEOUTS = 1.5
"""The number of election timeouts without a message after which a server is considered dead."""
WATCH_SECONDS = 30.0
"""The time, in seconds on the executor's clock, to watch for an unresponsive server. It covers several elections."""


@dataclass(frozen=True)
class KickSilent(Step):
    """Kick each member that the leader has not heard from recently, as a careless script would.

    The limit is :data:`UNRESPONSIVE_AFTER_TIMEOUTS` election timeouts. Do nothing if no member reaches it within
    :data:`WATCH_SECONDS` seconds.
    """

    database: Database
    stored_as = ("KickSilent", "database")
    safe_point: ClassVar[bool] = False
    heading = "kick unresponsive members from {0.database}"

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        kick = f"ovn-appctl -t {self.database.control} cluster/kick {self.database.schema}"
        placeholder = "<ID of a server whose last msg is older than 1.5 election timers>"
        return (command_lines.in_pod(view, command_lines.placeholder("LEADER POD"), f"{kick} {placeholder}"),)

    def silent(self, view: ClusterView) -> tuple[str, tuple[ServerEntry, ...]] | None:
        """Return the leader's node and the members that it has not heard from.

        Return None if there is no leader or no unresponsive member. Also return None if the responsive members are not
        a quorum, because even a careless script would notice that in the status.
        """
        if (leader := view.leader(self.database)) is None:
            return None
        node, status = leader
        limit = UNRESPONSIVE_AFTER_TIMEOUTS * status.election_timer
        unresponsive = tuple(
            entry for entry in status.servers if not entry.is_self and (entry.last_msg_ms or 0) >= limit
        )
        has_quorum = len(status.servers) - len(unresponsive) >= majority(len(status.servers))
        return (node, unresponsive) if unresponsive and has_quorum else None

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        try:
            node, unresponsive = executor.wait(lambda: self.silent(executor.view()), WATCH_SECONDS, self.title)
        except WaitTimeout:
            return Reply(0, "no unresponsive members found")
        return Reply(0, "; ".join(executor.kick(self.database, node, entry.sid4).text for entry in unresponsive))
