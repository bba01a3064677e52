"""Steps of ovnswap's own procedure that clear a node's files and verify the results.

Damaged database files are only reported here. The rules FILES-INTACT and REMAINING-FILES have the checks that block a
step.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import ClassVar, override

from harness.cluster import CENTRAL, DATABASES, ClusterView, Fact, NodeFiles, health, installers
from harness.cluster.addresses import join_list, split_list
from harness.cluster.client_lists import DPDK_DAEMONSET, can_defer, count_required_members
from harness.cluster.file_checks import with_file_damage
from harness.cluster.file_states import FileState
from harness.cluster.nb_leader import node_ips_of
from harness.cluster.problems import HealthProblem
from harness.errors import BadInput, StepFailed, WaitTimeout
from harness.executor import Executor, Reply
from harness.procedures.rules import addresses_kept, member_files_kept, node_labeled
from harness.procedures.rules.base import Guard, Problem
from harness.procedures.rules.files_intact import is_member_report, require_intact_files
from harness.procedures.rules.last_copy_kept import refuse_last_copy
from harness.procedures.rules.queries import is_node_ready
from harness.procedures.steps import command_lines
from harness.procedures.steps.base import Goal, PlanPhase, Step, optional_field, require_node_arguments
from harness.procedures.steps.command_lines import (
    CONDITION_PREFIX,
    CommentedCommand,
    CommentKind,
    DaemonSetCommands,
    StepCommand,
)
from harness.procedures.steps.waits import sleep_for
from harness.procedures.steps.warnings import report_warning
from harness.util.quoting import clean, word

BOOT_TIMEOUT = 120.0
"""The time, in seconds on the executor's clock, to wait for an unresponsive node before leaving its files in place."""

PROPAGATION_DELAY = 10.0
"""The time, in seconds on the executor's clock, to allow for changes by other tools to become visible."""


def _check_pod_is_gone(step: ClearFiles, view: ClusterView) -> Problem | None:
    pod = view.central_pod(step.node)
    if pod is None or not is_node_ready(view, step.node):
        return None
    if step.address not in split_list(pod.env.get("NODE_IPS", "")):  # Such a pod exits before it creates a file.
        return None
    return Problem(f"pod {pod.name} is still on {step.node}", why="its servers would re-create the files")


def _check_node_cannot_bootstrap(step: ClearFiles, view: ClusterView) -> Problem | None:
    """Check that no rollout is about to start a pod on the node that has the node's address first in NODE_IPS.

    This happens if an installer restores the old label and list. The old files keep that pod from starting a cluster.
    """
    central = view.workload(CENTRAL)
    if central is None or not central.is_resumed or view.node_ips[:1] != (step.address,):
        return None
    is_rolling = any(node_ips_of(pod) != view.node_ips for pod in view.pods_of(CENTRAL) if pod.active)
    if not is_rolling or view.node(step.node) not in view.labelled() or not is_node_ready(view, step.node):
        return None
    return Problem(
        f"{step.node} has the {CENTRAL} label and is first in NODE_IPS, and the rollout is running",
        why="without its files, a new pod on that node can bootstrap a second cluster",
        todo="stop the tool that sets NODE_IPS and the label, then run ovnswap status",
    )


@dataclass(frozen=True)
class ClearFiles(Step):
    """Rename the database files and the saved Raft headers on a node that is not a member of either database.

    The files are renamed instead of deleted, so that a mistake can be undone. This matters for an operator who runs
    the commands manually, because only the automated step first checks that the leader has all the data in these
    files.

    The step waits two minutes for an unresponsive node, which may be booting. It then skips the node, and reports that
    the files must be cleared before the node is labeled again. It also skips a node whose Node object was deleted.

    ``is_down`` means that the node was NotReady when the plan was created. The step does not wait for such a node if it
    is still NotReady.
    """

    node: str
    address: str
    directory: str
    is_down: bool = optional_field(False)
    stored_as = ("ClearFiles", "node", "address", "directory", "is_down")
    heading = "clear the files on {0.node}"
    undone = "not needed: Raft cannot reuse a removed server's files, and they are kept as *.aside-TIME"
    done = "the database files on {0.node} are renamed to *.aside-TIME"
    on_node = True
    call = "clear_files {0.node} {0.address}"
    reads = ("raft of {0.address}",)
    writes = ("files {0.node}",)
    changed = "FILES-OTHER"
    guards = (member_files_kept.in_both_databases, Guard(_check_pod_is_gone), Guard(_check_node_cannot_bootstrap))

    @override
    def build_commands(self, view: ClusterView) -> tuple[StepCommand, ...]:
        if view.knows(Fact.DIRECTORY):
            return (
                command_lines.on_node(
                    self.node, self.address, command_lines.set_aside(word(self.directory), *DATABASES)
                ),
            )
        path = '{.spec.template.spec.volumes[?(@.name=="host-config-ovn")].hostPath.path}'
        printed = command_lines.set_aside(path, *DATABASES) + '{"\\n"}'
        print_command = f"kubectl get deployment {CENTRAL} -n {word(view.namespace)} -o jsonpath='{printed}'"
        instruction = f"then run the printed command on {clean(self.node)}"
        return (CommentedCommand(print_command, instruction, CommentKind.INSTRUCTION),)

    @override
    def idle(self, view: ClusterView, files: Callable[[str], NodeFiles]) -> bool:
        node_files = files(self.node)
        return not node_files.databases and all(
            problem.state is not FileState.UNREAD for problem in node_files.problems
        )

    @override
    def act(self, executor: Executor, view: ClusterView) -> Reply | None:
        require_node_arguments(self, view)
        try:
            return self._clear(executor, view)
        except BadInput, StepFailed:
            # In a user's code, an unknown name is more likely a mistake than a deleted Node.
            if self.origin is not None or executor.view().node(self.node) is not None:
                raise
        return Reply(0, f"node {self.node} was deleted: clear {self.directory} on that machine before it reconnects")

    def _clear(self, executor: Executor, view: ClusterView) -> Reply:
        def read_files() -> NodeFiles | None:
            return files if (files := executor.files(self.node)).names is not None else None

        # A node that failed during the run may only be rebooting. A node that was down before is unlikely to return.
        is_still_down = self.is_down and not is_node_ready(view, self.node)
        timeout = 0.0 if is_still_down else BOOT_TIMEOUT
        try:
            if not executor.wait(read_files, timeout, f"{self.node} to respond").databases:
                return Reply(0, "no database files found")
        except WaitTimeout:
            if not is_node_ready(view, self.node):
                advice = f"clear {self.directory} on it before you label it again"
                return Reply(0, f"{self.node} is unreachable: {advice}")
        refuse_last_copy(executor, view, self.node, DATABASES)
        reply = executor.remove_directory(self.node)
        remaining = executor.files(self.node).databases
        if not reply.ok or remaining:
            seen = f"failed to clear the database files on {self.node}: {', '.join(remaining) or reply.text}"
            raise StepFailed(seen, todo=self.commands(view)[0])
        return reply


@dataclass(frozen=True)
class AwaitPodOn(Goal):
    """Wait until the new node has an ovn-central pod. The pod may crash-loop, because its address is not listed yet."""

    node: str
    stored_as = ("AwaitPodOn", "node")
    deadline: ClassVar[float] = 120.0
    read_only: ClassVar[bool] = True
    heading = "wait for a pod on {0.node}"
    done = "{0.node} has an ovn-central pod (it may crash-loop until NODE_IPS lists its address)"
    call = "wait_pod {0.node}"
    reads = ("raft nb", "raft sb", "pods ovn-central")
    changed = "NEWCOMER-LATE"

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        return (command_lines.list_pods_on(view, self.node),)

    @override
    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        if (pod := view.central_pod(self.node)) is None or pod.terminating:
            return f"no ovn-central pod on {self.node} yet"
        return next(iter(health.all_problems(view, ignore=(pod.address or "",))), None)


@dataclass(frozen=True)
class ConfirmAddresses(Step):
    """Check that NODE_IPS still has the value that the procedure set, and that every listed address is a member.

    If automation reverted the value, a later restart would add the old node again or exclude the new node.
    """

    addresses: tuple[str, ...]
    stored_as: ClassVar[tuple[str, ...]] = ("ConfirmAddresses", "addresses")
    deadline: ClassVar[float] = 60.0
    read_only: ClassVar[bool] = True
    heading = "confirm NODE_IPS of ovn-central"
    done = 'NODE_IPS is "{0.value}"'
    phase = PlanPhase.KICK
    call = "confirm {0.value}"
    reads: ClassVar[tuple[str, ...] | None] = ("env ovn-central",)
    writes: ClassVar[tuple[str, ...]] = ("NODE_IPS confirmed",)
    changed = "UNCONFIRMED"

    @property
    def value(self) -> str:
        return join_list(self.addresses)

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        path = '{.spec.template.spec.containers[0].env[?(@.name=="NODE_IPS")].value}'
        return (f"kubectl get deployment/{CENTRAL} -n {word(view.namespace)} -o jsonpath='{path}'",)

    @override
    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        return addresses_kept.describe_difference(view, self.addresses)


@dataclass(frozen=True)
class ConfirmEnd(ConfirmAddresses):
    """Verify the final state: NODE_IPS, OVN_DB_IPS of all workloads, the replica count, the members and the labels.

    A chart upgrade or an install script may have reverted some of them, and automation may have kicked a member
    (ovn-kubernetes #1747). The step waits briefly first, because such changes take time to become visible.

    The DaemonSets named in ``deferred`` may keep an outdated OVN_DB_IPS, if it lists a member of every quorum. Those
    in ``any_order`` must list every member, but may do so in another order than NODE_IPS.
    """

    deferred: tuple[str, ...] = optional_field(())
    any_order: tuple[str, ...] = optional_field(())
    stored_as = ("ConfirmEnd", "addresses", "deferred", "any_order")
    heading = "confirm addresses, replicas and labels"
    done = 'NODE_IPS and every OVN_DB_IPS are "{0.value}", and the replica count and node labels match'
    phase = PlanPhase.CLEAN_UP
    reads = (
        *("raft nb", "raft sb", "env ovn-central", "pods ovn-central", "paused", "minReadySeconds", "labels"),
        *("env ovs-ovn", "pods ovs-ovn", "env kube-ovn-controller", "pods kube-ovn-controller"),
    )
    writes = ()

    @override
    def called(self, now: ClusterView, *, first: bool) -> str:
        function = "confirm_end"
        if self.deferred:
            function = f"confirm_deferred {word(' '.join(self.deferred))} {count_required_members(len(self.addresses))}"
        elif self.any_order:
            function = f"confirm_deferred {word(' '.join(self.any_order))} {len(self.addresses)}"
        return " ".join((function, word(self.value), *(word(node.name) for node in now.labelled())))

    @override
    def done_when(self, view: ClusterView) -> str:
        if not self.deferred:
            return super().done_when(view) + self._describe_order_exception()
        required = count_required_members(len(self.addresses))
        return (
            f'NODE_IPS is "{self.value}", each OVN_DB_IPS of {" and ".join(self.deferred)} has at least {required} of '
            "these addresses, and the replica count and node labels match"
        )

    def _describe_order_exception(self) -> str:
        return f" (the order may differ in {' and '.join(self.any_order)})" if self.any_order else ""

    @override
    def act(self, executor: Executor, view: ClusterView) -> None:
        report_file_problems(executor, view)
        sleep_for(executor, PROPAGATION_DELAY, "changes by other tools to become visible")

    @override
    def commands(self, view: ClusterView) -> tuple[str, ...]:
        commands = [*super().commands(view)]
        # There may be clients that the plan did not update, such as ovn-ic-controller.
        if not view.knows(Fact.CLIENTS):
            item_template = (
                '{.metadata.name}: {.spec.template.spec.containers[*].env[?(@.name=="OVN_DB_IPS")].value}{"\\n"}'
            )
            output_format = f"jsonpath='{{range .items[*]}}{item_template}{{end}}'"
            selection = f"-n {word(view.namespace)} --field-selector 'metadata.name!={DPDK_DAEMONSET}'"
            list_clients = f"kubectl get deployment,daemonset {selection} -o {output_format}"
            condition = clean(f"every non-empty OVN_DB_IPS is {self.value}{self._describe_order_exception()}")
            commands.append(f"{list_clients}  # {CONDITION_PREFIX}{condition}")
        for name in self.deferred:
            commands += DaemonSetCommands(view, name).print_lists()
        where = f"-l {word(view.label[0])} -o wide" if view.knows(Fact.LABEL) else "-o wide --show-labels"
        return (*commands, f"kubectl get node {where}")

    @override
    def pending(self, view: ClusterView) -> HealthProblem | str | None:
        if problem := super().pending(view):
            return problem
        for workload in view.workloads:
            actual = split_list(workload.env.get("OVN_DB_IPS", ""))
            is_only_reordered = workload.name in self.any_order and sorted(actual) == sorted(self.addresses)
            if workload.name in self.deferred:
                if not can_defer(view, workload, self.addresses):
                    return f"OVN_DB_IPS of {workload.name} or of one of its pods lists too few members"
            elif actual and actual != self.addresses and not is_only_reordered:
                cause = installers.describe_external_change(workload)
                return f"OVN_DB_IPS of {workload.name} is {join_list(actual)}: {cause}"
            if workload.name == CENTRAL and workload.replicas not in (None, len(self.addresses)):
                seen = f"the replica count of {CENTRAL} is {workload.replicas} instead of {len(self.addresses)}"
                return f"{seen}: {installers.describe_external_change(workload)}"
        return node_labeled.describe_final_difference(view, self.addresses)


def report_file_problems(executor: Executor, view: ClusterView) -> None:
    """Report a warning for each member's file that is damaged or unverified at the end of a change.

    This covers the time after the old member has stopped, in which no check may delay a kick. The change is complete,
    so failing it would protect nothing.
    """
    for pod in view.pods_of(CENTRAL):
        if pod.active and pod.node is not None:
            try:
                require_intact_files(executor, view, pod)
            except StepFailed as error:
                report_warning(
                    f"{error.seen} ({error.why}) -> restart no pod; run ovnswap verify, which prints the fix"
                )


def add_file_damage(executor: Executor, view: ClusterView) -> ClusterView:
    """Check the file of every running member, and return ``view`` with the damage that was found."""
    reports = []
    for report in view.reports:
        error = executor.file_damage(report.database, report.node) if is_member_report(report) else None
        reports.append(with_file_damage(report, error) if error else report)
    return view if tuple(reports) == view.reports else replace(view, reports=tuple(reports))
