"""Steps that run the commands of the Kube-OVN documentation exactly as written.

They have no safety checks, and they wait only where the documentation does, such as for the status after a kick or for
``rollout status``.
"""

from dataclasses import dataclass, replace
from typing import ClassVar, override

from harness.cluster import CENTRAL, ClusterView, Database, Fact, Pod, Workload, rollout_order, workload_fields
from harness.cluster.addresses import join_list
from harness.cluster.client_lists import is_unused
from harness.cluster.forecast import Forecast, Impact
from harness.errors import StepFailed, WaitTimeout
from harness.executor import Executor, Reply
from harness.procedures.rules.base import Problem
from harness.procedures.steps import kubectl_ko, rollout_forecast
from harness.procedures.steps.base import (
    PlanPhase,
    Removal,
    ResourceAccess,
    Step,
    optional_field,
    require_node_arguments,
)
from harness.procedures.steps.command_lines import placeholder, run_via_plugin, set_env_command
from harness.procedures.steps.projection import with_central_pods, with_label, with_scheduled_pods, with_workload
from harness.util.quoting import format_assignment, word

_CENTRAL_LABEL_KEYS = ("kube-ovn/role", "node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")


@dataclass(frozen=True)
class ListPods(Step):
    """List the ovn-central pods with their nodes and addresses. This is the first documented step."""

    stored_as = ("ListPods",)
    read_only: ClassVar[bool] = True
    heading = "list the pods"
    line = "kubectl -n {1.namespace} get pod -o wide | grep central"
    done = "you have noted the node's address"
    reads = ("pods ovn-central",)


@dataclass(frozen=True)
class _StatusStep(Step):
    """A step that runs ``kubectl ko nb|sb status``."""

    database: Database
    read_only: ClassVar[bool] = True

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return (run_via_plugin(view, self.database, "status"),)


@dataclass(frozen=True)
class ShowStatus(_StatusStep):
    """Run ``kubectl ko nb|sb status`` to find the server ID of the node to remove."""

    stored_as = ("ShowStatus", "database")
    heading = "show {0.database} status"
    done = "you have noted the {0.database} server ID for the node's address"
    reads = ("raft {0.database}",)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        return kubectl_ko.status(executor, self.database)


@dataclass(frozen=True)
class Kick(Removal):
    """Run ``kubectl ko nb|sb kick ID`` with the ID that the status shows for the node's address.

    The plugin runs the command in the pod that is labeled as the database's leader, and does not wait for the result.
    It finds no leader while that pod is not Ready, for example if the kicked node still leads the other database. The
    step then retries, as an operator would.
    """

    database: Database
    address: str
    stored_as = ("Kick", "database", "address")
    safe_point: ClassVar[bool] = False
    heading = "kick {0.address} from {0.database}"
    undone = "a removed server cannot rejoin with its old ID; clear its database directory and add it as a new server"
    done = "the command prints `started removal` or `sent removal request to leader`; the removal may still be pending"

    def server(self, view: ClusterView) -> str | None:
        """Return the four-digit server ID that the status shows for the node's address, or None if it is not listed.

        If two servers share these digits, return the address instead, because OVSDB rejects an ambiguous ID.
        """
        leader = view.leader(self.database)
        status = kubectl_ko.find_leader_status(view, self.database) or (leader[1] if leader is not None else None)
        entries = status.entry_at(self.address) if status is not None else ()
        if status is None or not entries:
            return None
        same_prefix = [entry for entry in status.servers if entry.sid4 == entries[0].sid4]
        return entries[0].sid4 if len(same_prefix) == 1 else entries[0].address

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        server = word(self.server(view) or placeholder("ID"))
        return (run_via_plugin(view, self.database, f"kick {server}"),)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        last = Reply(1, "")

        def try_kick() -> Reply | None:
            nonlocal last
            if (server := self.server(executor.view())) is None:
                last = Reply(1, f"no server at {self.address} in the {self.database} status")
            else:
                reply = kubectl_ko.kick(executor, self.database, server)
                last = reply if reply.ok else Reply(reply.code, f"{reply.text} (kick {server})")
            return last if last.ok else None

        try:
            return executor.wait(try_kick, self.deadline, self.title)
        except WaitTimeout:
            todo = run_via_plugin(executor.view(), self.database, "status")
            raise StepFailed(f"{self.title}: {last.text}", todo=todo) from None


@dataclass(frozen=True)
class ConfirmKicked(_StatusStep):
    """Repeat ``kubectl ko nb|sb status`` until the kicked server is no longer listed.

    That does not prove that the removal is committed, so prefer :class:`Remove`.
    """

    address: str
    stored_as = ("ConfirmKicked", "database", "address")
    safe_point: ClassVar[bool] = False
    heading = "confirm the {0.database} kick"
    done = "the status no longer lists {0.address}"
    phase = PlanPhase.KICK

    @override
    def pending(self, view: ClusterView) -> str | None:
        if (pod := kubectl_ko.find_leader_pod(view, self.database)) is None or pod.node is None:
            return f"no pod is labeled as the {self.database} leader"
        if (report := view.report(self.database, pod.node)) is None or report.status is None:
            return f"{self.database} status: {report.error if report else 'no response'}"
        listed = report.status.entry_at(self.address)
        return f"{self.address} is still in the {self.database} status" if listed else None


@dataclass(frozen=True)
class ConfirmJoined(_StatusStep):
    """Wait until the new node is listed, as ``until kubectl ko nb|sb status | grep -q ADDRESS`` does in a script.

    The server may not have caught up yet.
    """

    address: str
    stored_as = ("ConfirmJoined", "database", "address")
    heading = "wait for {0.address} in {0.database}"
    done = "the status lists {0.address}"

    @override
    def pending(self, view: ClusterView) -> str | None:
        if (status := kubectl_ko.find_leader_status(view, self.database)) is None:
            return f"{self.database} status: no response"
        return None if status.entry_at(self.address) else f"{self.address} is not in the {self.database} status"


@dataclass(frozen=True)
class CheckStatus(_StatusStep):
    """Check that the database has a leader, as the documentation does before adding a node."""

    stored_as = ("CheckStatus", "database")
    heading = "check {0.database} status"
    done = "{0.database} has a leader, and every server responds"
    reads = ("raft {0.database}",)

    @override
    def pending(self, view: ClusterView) -> str | None:
        return f"{self.database} has no leader" if view.leader(self.database) is None else None


def _format_label_title(step: Label | Unlabel) -> str:
    """Return the step's title, and add the label's key unless ovn-central usually selects its nodes by that key."""
    title = step.heading.format(step)
    return title if step.key in _CENTRAL_LABEL_KEYS else f"{title} ({step.key})"


@dataclass(frozen=True)
class Label(Step):
    """Set the ovn-central label with ``kubectl label node``."""

    node: str
    key: str
    value: str
    stored_as = ("Label", "node", "key", "value")
    heading = "label {0.node}"
    done = "{0.node} has the label {0.key}={0.value}"
    reads = ("files {0.node}", "paused")
    writes = ("label {0.node}",)
    changed = "NEWCOMER-LATE"

    @property
    @override
    def title(self) -> str:
        return _format_label_title(self)

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        command = f"kubectl label node {word(self.node)} {word(f'{self.key}={self.value}')}"
        node = view.node(self.node)
        has_other_value = node is not None and node.labels.get(self.key, self.value) != self.value
        return (f"{command} --overwrite" if has_other_value else command,)

    @override
    def undo(self, view: ClusterView) -> str:
        return Unlabel(self.node, self.key).commands(view)[0]

    @override
    def satisfied(self, view: ClusterView) -> bool:
        node = view.node(self.node)
        return node is not None and node.labels.get(self.key) == self.value

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.label_node(self.node, self.key, self.value)

    @override
    def done_when(self, view: ClusterView) -> str:
        return super().done_when(view) if view.knows(Fact.LABEL) else f"{self.node} has the {CENTRAL} node label"

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        if self.key != now.label[0]:  # The script's function sets only ovn-central's label.
            return f"{self.commands(now)[0].removesuffix(' --overwrite')} --overwrite"
        nodes = dict.fromkeys((*(word(node.name) for node in now.labelled()), word(self.node)))
        return f"set_label {word(self.node)} {' '.join(nodes)}"

    @override
    def after(self, view: ClusterView) -> ClusterView:
        return with_scheduled_pods(with_label(view, self.node, self.key, self.value))

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return rollout_forecast.forecast_label_change(forecast, self.node, self.key, is_set=True)


@dataclass(frozen=True)
class Unlabel(Step):
    """Remove a label with ``kubectl label node NODE KEY-``. This does not evict any pod."""

    node: str
    key: str
    stored_as = ("Unlabel", "node", "key")
    heading = "unlabel {0.node}"
    line = "kubectl label node {0.node} {0.key}-"
    done = "{0.node} no longer has the label {0.key}"
    reads = ("paused",)
    writes = ("label {0.node}",)
    changed = "LEAVER-EARLY"

    @property
    @override
    def title(self) -> str:
        return _format_label_title(self)

    @override
    def undo(self, view: ClusterView) -> str:
        return Label(self.node, self.key, view.label[1]).commands(view)[0]

    @override
    def satisfied(self, view: ClusterView) -> bool:
        node = view.node(self.node)
        if node is None:  # A cloud controller deleted the Node. In a user's code, the name is more likely a mistake.
            return self.origin is None
        return self.key not in node.labels

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        try:
            executor.label_node(self.node, self.key, None)
        except StepFailed:
            if not self.satisfied(executor.view()):  # The Node may have been deleted since the last poll.
                raise

    @override
    def done_when(self, view: ClusterView) -> str:
        return (
            super().done_when(view) if view.knows(Fact.LABEL) else f"{self.node} no longer has the {CENTRAL} node label"
        )

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        if self.key != now.label[0]:
            return self.commands(now)[0]
        remaining = [word(node.name) for node in now.labelled() if node.name != self.node]
        return " ".join(("take_label", word(self.node), *remaining))

    @override
    def after(self, view: ClusterView) -> ClusterView:
        return with_label(view, self.node, self.key, None)

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return rollout_forecast.forecast_label_change(forecast, self.node, self.key, is_set=False)


@dataclass(frozen=True)
class Scale(Step):
    """Run ``kubectl scale deployment``. When scaling down, the ReplicaSet chooses which pod to delete."""

    workload: str
    replicas: int
    stored_as: ClassVar[tuple[str, ...]] = ("Scale", "workload", "replicas")
    heading = "scale {0.workload} to {0.replicas}"
    done = "{0.workload} is scaled to {0.replicas}"
    reads = ("labels", "raft nb", "raft sb", "paused")
    writes = ("pods ovn-central",)
    ends_itself = True
    changed = "NEWCOMER-LATE"

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return (self._build_command(view, str(self.replicas)),)

    @override
    def undo(self, view: ClusterView) -> str:
        current = view.workload(self.workload)
        return self._build_command(view, str(current.replicas) if current is not None else "<BEFORE>")

    def _build_command(self, view: ClusterView, count: str) -> str:
        return f"kubectl scale deployment -n {word(view.namespace)} {word(self.workload)} --replicas={count}"

    @override
    def satisfied(self, view: ClusterView) -> bool:
        workload = view.workload(self.workload)
        return workload is not None and workload.replicas == self.replicas

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        executor.scale(self.workload, self.replicas)

    @override
    def after(self, view: ClusterView) -> ClusterView:
        if (central := view.workload(CENTRAL)) is None or self.workload != CENTRAL:
            return view
        pods = list(view.pods_of(CENTRAL))
        active = [pod for pod in pods if pod.active]
        for _ in range(len(active) - self.replicas):
            victims = rollout_order.scale_in_victims(with_central_pods(view, pods), central)
            pods = [pod for pod in pods if pod is not next(iter(victims), None)]
        for _ in range(self.replicas - len(active)):
            # During a rollout, Kubernetes adds the pod to the largest ReplicaSet.
            source: Pod | Workload = max(
                active, key=lambda pod: sum(pod.env == other.env for other in active), default=central
            )
            pending = Pod(placeholder("NEW POD"), CENTRAL, None, None, "Pending", ready=False, env=source.env)
            pods.append(replace(pending, other_addresses=source.other_addresses))
        return with_scheduled_pods(
            with_central_pods(with_workload(view, replace(central, replicas=self.replicas)), pods)
        )

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return rollout_forecast.forecast_scale(forecast, self.workload, self.replicas)


@dataclass(frozen=True)
class SetEnv(Step):
    """Run ``kubectl set env``, which starts a rollout unless the workload is paused or uses the OnDelete strategy.

    With ``all_containers``, the command names no container, as in the Kube-OVN documentation. It then also changes the
    init containers, so setting the old value again does not restore the old pod template.

    ``restarts_members`` has no effect. It is stored only because it is part of the digest of saved plans.
    """

    kind: str
    workload: str
    variable: str
    addresses: tuple[str, ...]
    restarts_members: bool = False
    all_containers: bool = optional_field(False)
    stored_as = ("SetEnv", "kind", "workload", "variable", "addresses", "restarts_members", "all_containers")
    heading = "set {0.variable} of {0.workload}"
    done = '{0.variable} of {0.workload} is "{0.value}"'
    ends_itself = True
    changed = "WRITERS-LATE"

    @property
    def value(self) -> str:
        return join_list(self.addresses)

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return (self._build_command(view, self.value),)

    @override
    def undo(self, view: ClusterView) -> str:
        current = view.workload(self.workload)
        return self._build_command(view, current.env.get(self.variable, "") if current is not None else "<BEFORE>")

    def _build_command(self, view: ClusterView, value: str) -> str:
        assignment = format_assignment(self.variable, value)
        return set_env_command(view, self.kind, self.workload, assignment, all_containers=self.all_containers)

    @override
    def satisfied(self, view: ClusterView) -> bool:
        # A saved plan may update ovs-ovn-dpdk, which would restart its switches for nothing.
        if self.origin is None and is_unused(self.workload, self.variable):
            return True
        workload = view.workload(self.workload)
        return workload is not None and not self.changes_template(workload)

    def changes_template(self, workload: Workload) -> bool:
        """Return whether the command changes the pod template of ``workload``."""
        changed = self.apply_to(workload)
        return (changed.env, changed.other_addresses) != (workload.env, workload.other_addresses)

    def apply_to(self, workload: Workload) -> Workload:
        """Return ``workload`` after the command."""
        others = workload.other_addresses
        if self.all_containers:
            others = workload_fields.with_variable(others, self.variable, self.value)
        return replace(workload, env={**workload.env, self.variable: self.value}, other_addresses=others)

    @override
    def blocked(self, view: ClusterView) -> Problem | None:
        if view.workload(self.workload) is None:
            return Problem(f"{self.kind.lower()}/{self.workload} not found", fatal=True)
        return None

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        if self.all_containers:
            executor.set_env_in_all_containers(self.kind, self.workload, self.variable, self.value)
        else:
            executor.set_env(self.kind, self.workload, self.variable, self.value)

    @override
    def after(self, view: ClusterView) -> ClusterView:
        if (before := view.workload(self.workload)) is None or is_unused(self.workload, self.variable):
            return view
        return with_workload(view, self.apply_to(before))

    @override
    def touches(self) -> ResourceAccess:
        """Return the resources that the step reads and writes.

        A change to ovn-central also affects Raft, because it restarts the members unless the rollout is paused.
        """
        written = frozenset({f"env {self.workload}", f"pods {self.workload}"})
        if self.workload != CENTRAL:
            return frozenset(), written
        return frozenset({"paused", "minReadySeconds", "labels"}), written | {"raft nb", "raft sb"}

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return rollout_forecast.forecast_set_env(
            forecast, self.workload, self.variable, self.value, all_containers=self.all_containers
        )


@dataclass(frozen=True)
class RolloutStatus(Step):
    """Run ``kubectl rollout status``, which waits for the pods but does not check Raft.

    ``restarts_members`` has no effect. It is stored only because it is part of the digest of saved plans.
    """

    kind: str
    workload: str
    restarts_members: bool = False
    stored_as = ("RolloutStatus", "kind", "workload", "restarts_members")
    deadline: ClassVar[float] = 600.0
    read_only: ClassVar[bool] = True
    heading = "wait for the rollout of {0.workload}"
    done = "kubectl reports that {0.workload} is successfully rolled out"
    ends_itself = True
    reads = ("pods {0.workload}", "paused", "minReadySeconds")
    writes = ("rollout over",)
    changed = "CLIENTS-UNAWAITED"

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        ref = word(f"{self.kind.lower()}/{self.workload}")
        return (f"kubectl rollout status {ref} -n {word(view.namespace)}",)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        def poll_rollout() -> str | None:
            status = executor.rollout_status(self.kind, self.workload)
            return status.message if status.done else None

        # A Ready pod counts as available only after minReadySeconds, which can be longer than the deadline.
        workload = view.workload(self.workload)
        timeout = self.deadline + (workload.min_ready_seconds if workload is not None else 0)
        return Reply(0, executor.wait(poll_rollout, timeout, f"the rollout of {self.workload}"))

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return rollout_forecast.forecast_rollout_wait(forecast, self.workload)


@dataclass(frozen=True)
class DeletePods(Step):
    """Delete all matching pods concurrently with ``kubectl delete pod -l app=...``, and wait as kubectl does."""

    app: str
    stored_as = ("DeletePods", "app")
    heading = "delete pods app={0.app}"
    line = "kubectl delete pod -n {1.namespace} -lapp={0.app}"
    done = "the pods with app={0.app} are Ready again"
    reads = ()
    writes = ("pods {0.workload}",)

    @property
    def workload(self) -> str:
        return "ovs-ovn" if self.app == "ovs" else self.app

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        return Reply(0, "\n".join(f'pod "{name}" deleted' for name in executor.delete_pods(self.app)))

    @override
    def impact(self, forecast: Forecast) -> Impact:
        return rollout_forecast.forecast_pod_deletion(forecast, self.app)


@dataclass(frozen=True)
class RemoveDirectory(Step):
    """Run ``rm -rf`` on the database directory, on the node itself."""

    node: str
    directory: str
    stored_as = ("RemoveDirectory", "node", "directory")
    heading = "remove the files on {0.node}"
    undone = "not possible: the files are deleted (Raft cannot reuse a removed server's files)"
    line = "rm -rf {0.directory}"
    done = "{0.directory} no longer exists on {0.node}"
    on_node = True
    reads = ("raft nb", "raft sb")
    writes = ("files {0.node}",)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_arguments(self, view)
        return executor.remove_directory(self.node)


@dataclass(frozen=True)
class CheckDirectory(Step):
    """Remove the new node's database directory if it contains a database file.

    Like the documentation, this checks only for the two ``*_db.db`` files and not for saved Raft headers.
    """

    node: str
    directory: str
    stored_as = ("CheckDirectory", "node", "directory")
    heading = "check the files on {0.node}"
    line = "rm -rf {0.directory}"
    done = "{0.directory} on {0.node} contains no database file"
    on_node = True
    only_if = "ovnnb_db.db or ovnsb_db.db exists"
    reads = ()
    writes = ("files {0.node}",)

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_arguments(self, view)
        names = executor.files(self.node).names or ()
        if any(database.file in names for database in Database):
            return executor.remove_directory(self.node)
        return Reply(0, "no database file found")
