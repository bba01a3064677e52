"""Interpret the changes that a program makes to the cluster, whatever its language or client.

The changes become runbook steps for the lint rules. They are reported to the properties as the actions that a plan
would have sent, which are derived from the effect of each request. The requests of a fault-free run are also grouped by
the command that sent them.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, health
from harness.cluster.addresses import host_of, split_list
from harness.cluster.raft_status import KICK_ACCEPTED_PREFIXES
from harness.cluster.runs.lab_state import with_lab_reports
from harness.emulator.kube.requests import RecordedRequest
from harness.emulator.nodes.containers import CallSite
from harness.emulator.nodes.power import NodePower, PendingShutdown
from harness.executors.sim.executor import SimulatedExecutor
from harness.invariants.actions import OPERATOR, STOP_SERVERS, OperatorAction
from harness.invariants.procedure.kicks import KickConfirmed
from harness.procedures import steps
from harness.procedures.steps import Step
from harness.runbooks.execution.program import PreparedProgram
from harness.runner.explain.trace import RunTrace
from harness.runner.session import Observer

_KICK_COMMAND_PATTERN = re.compile(r"cluster/kick\W+(OVN_\w+)\W+([^\s'\"]+)")

type Change = tuple[str, tuple[object, ...]]
"""The name of an action and its arguments."""

_CLUSTER_COMMAND = re.compile(r"(?:kubectl|ssh|helm|talosctl|ovnswap) ")


class StepObserver:
    """Derives steps by comparing the cluster before and after each request that changes it.

    ``observed_steps`` holds (change number, step) pairs. The changes of a run are numbered from 1.
    ``min_ready_seconds`` holds the new ``minReadySeconds`` of each workload that a change has set, by change number.
    """

    def __init__(self, cluster: SimulatedExecutor) -> None:
        self.observed_steps: list[tuple[int, Step]] = []
        self.min_ready_seconds: dict[int, dict[str, int]] = {}
        self._cluster = cluster
        self._before: dict[int, tuple[ClusterView, set[tuple[str, str]]]] = {}
        self.initial_view = cluster.view()

    def _list_node_files(self) -> set[tuple[str, str]]:
        names = {machine.name: machine.file_names() for machine in self._cluster.machines if machine.powered}
        return {(node, database.file) for node in names for database in DATABASES if database.file in names[node]}

    def before(self, request: RecordedRequest) -> None:
        self._before[request.number] = self._cluster.view(), self._list_node_files()

    def after(self, request: RecordedRequest) -> None:
        view, files = self._before.pop(request.number)
        waited = [steps.AwaitNotReady(pod.node or "") for pod in view.pods_of(CENTRAL) if not pod.ready]
        gone = [steps.RemoveFile(node, view.directory, file) for node, file in sorted(files - self._list_node_files())]
        after = self._cluster.view()
        new_steps = (*waited, *find_kicks(request, view), *_diff_views(view, after), *gone)
        self.min_ready_seconds[request.number] = {
            new.name: new.min_ready_seconds
            for new in after.workloads
            if new.min_ready_seconds != (view.workload(new.name) or new).min_ready_seconds
        }
        self.observed_steps += [(request.number, step) for step in new_steps]


def find_kicks(request: RecordedRequest, view: ClusterView) -> Iterator[steps.Kick]:
    """Yield a step for each server in ``view`` that the request kicks."""
    for schema, server_argument in _KICK_COMMAND_PATTERN.findall(request.what):
        for database in (candidate for candidate in DATABASES if candidate.schema == schema):
            servers = (server for _, status in view.statuses(database) for server in status.servers)
            if kicked := next(
                (
                    server
                    for server in servers
                    if server_argument in (server.address,) or server_argument[:4] == server.sid4
                ),
                None,
            ):
                yield steps.Kick(database, host_of(kicked.address))


def _diff_views(before: ClusterView, after: ClusterView) -> Iterator[Step]:
    key, value = before.label
    labelled = {node.name for node in after.labelled()}
    for node in before.nodes:
        if node in before.labelled() and node.name not in labelled:
            yield steps.Unlabel(node.name, key)
        elif node not in before.labelled() and node.name in labelled:
            yield steps.Label(node.name, key, value)
        if after.node(node.name) is None:
            yield steps.DeleteNode(node.name, node.address)
    for old in before.workloads:
        new = after.workload(old.name) or old
        if old.name == CENTRAL and new.is_resumed != old.is_resumed:
            yield (steps.ResumeRollout if new.is_resumed else steps.PauseRollout)(CENTRAL)
        if old.name == CENTRAL and new.replicas != old.replicas:
            yield steps.Scale(CENTRAL, new.replicas)
        for name in ("NODE_IPS", "OVN_DB_IPS"):
            if new.env.get(name) != old.env.get(name):
                addresses = split_list(new.env.get(name, ""))
                yield steps.SetEnv(old.kind, old.name, name, addresses, restarts_members=old.name == CENTRAL)


@dataclass(frozen=True, slots=True)
class _State:
    """The cluster at one moment. ``running`` and ``files`` describe the node on which a command runs, if any."""

    at: float
    view: ClusterView
    running: frozenset[Database]
    files: frozenset[str]
    template: object
    """The pod template of ovn-central. A view does not show all of it."""
    is_powered: bool


class ActionReporter:
    """Compares the cluster before and after each change, and passes the difference to ``observer``."""

    def __init__(self, cluster: SimulatedExecutor, observer: Observer, power: NodePower) -> None:
        self._cluster, self._observer, self._power = cluster, observer, power
        self._trace = observer.trace = RunTrace(started=0.0)  # Include the faults before the program's start.
        self.request_numbers: dict[int, int] = {}
        """The number of the request that made each action, by the action's index in the observer's trace."""
        self.delayed_actions: set[int] = set()
        """The indexes of the actions that a pending shutdown made after its command had returned."""
        self._shutdown_requests: dict[PendingShutdown, RecordedRequest] = {}
        self.stopped_nodes: list[str] = []
        self.has_stopped_machine = False
        self._open: dict[int, tuple[RecordedRequest, str, _State]] = {}
        """The requests in progress by change number, each with the node on which it runs and the last known state."""

    def start(self, request: RecordedRequest) -> None:
        node = _find_node(request, self._cluster.view())
        self._open[request.number] = request, node, self._read_state(node)

    def poll(self) -> None:
        """Report the effects of the commands that are still running, such as ``ssh NODE 'sleep 60; reboot'``."""
        # The program may see a kick commit just before a fault hides that, so P4 must see every state that it sees.
        if self._observer.monitor.get_property(KickConfirmed).has_pending_kick:
            self._observer.look(self._cluster.view())
        for number, (request, node, before) in [*self._open.items()]:
            if node:
                self._open[number] = request, node, self._report(request, node, before)

    def finish(self, request: RecordedRequest) -> None:
        if request.number in self._open:
            self._report(*self._open.pop(request.number))
        self._assign_actions(request)  # A plan reports its own actions.

    @contextmanager
    def watch_shutdown(self, shutdown: PendingShutdown) -> Iterator[None]:
        """Report the stop in the ``with`` block as an action of the request that scheduled ``shutdown``."""
        self.poll()
        self._observer.look(self._cluster.view())
        before = self._read_state(shutdown.node)
        yield
        request = self._shutdown_requests.get(shutdown)
        if request is None:  # A background job scheduled it after its request had ended.
            return
        if before.running:
            index = len(self._trace.changes)
            self._report_action(STOP_SERVERS, (shutdown.node,), before)
            self.request_numbers[index] = request.number
            self.delayed_actions.add(index)
        # A command that is still running on the node must not be blamed for the same stop.
        for number, (running, node, _) in [*self._open.items()]:
            if node == shutdown.node:
                self._open[number] = running, node, self._read_state(node)

    def _assign_actions(self, request: RecordedRequest) -> None:
        """Record that ``request`` made the traced actions that have no request yet."""
        for index in range(len(self._trace.changes)):
            self.request_numbers.setdefault(index, request.number)

    def _read_state(self, node: str) -> _State:
        machine = self._cluster.machines.find_by_name(node)
        running, files = frozenset[Database](), frozenset[str]()
        if machine is not None:
            running = frozenset(db for db in DATABASES if machine.powered and machine.server(db) is not None)
            files = frozenset(db.file for db in DATABASES if db in machine.disks)
        central = self._cluster.kube.store.find("Deployment", self._cluster.spec.namespace, CENTRAL)
        template = central["spec"]["template"] if central is not None else None
        is_powered = machine is not None and machine.powered
        return _State(self._cluster.now(), with_lab_reports(self._cluster.view()), running, files, template, is_powered)

    def _report(self, request: RecordedRequest, node: str, before: _State) -> _State:
        """Report what ``request`` has changed since the state ``before``, and return the current state."""
        after = self._read_state(node)
        self.has_stopped_machine |= before.is_powered and not after.is_powered
        if (shutdown := self._power.find_pending(node)) is not None:
            self._shutdown_requests.setdefault(shutdown, request)
            self.has_stopped_machine = True  # The command has run, even if the script cancels the shutdown later.
        if node:
            changes = [*_diff_node(request, node, before, after, is_last=request.number not in self._open)]
        else:
            changes = [*_diff_nodes(before.view, after.view), *_diff_workloads(before, after)]
        for name, arguments in changes:
            self._report_action(name, arguments, before)
            self._assign_actions(request)
        # The lab runs helm like a command on a node. The properties only check its result, but it can be the cause.
        if request.what.startswith(f"exec in {request.exec_target}: helm "):
            for name, arguments in _diff_specs(before.view, after.view):
                self._trace.record_change(OperatorAction(before.at, OPERATOR, name, arguments, before.view), ())
            self._assign_actions(request)
        return after

    def _report_action(self, name: str, arguments: tuple[object, ...], before: _State) -> None:
        action = OperatorAction(before.at, OPERATOR, name, arguments, before.view)
        earlier_violations = len(self._observer.monitor.violations)
        self._observer.monitor.act(action)
        self._trace.record_change(action, self._observer.monitor.violations[earlier_violations:])
        if name == STOP_SERVERS:
            self.stopped_nodes.append(str(arguments[0]))
        elif name == "delete_pod":
            self.stopped_nodes += [pod.node for pod in before.view.pods if pod.name == arguments[0] and pod.node]
        elif name == "kick":
            self._observer.monitor.record_response(action, KICK_ACCEPTED_PREFIXES[0])


def _find_node(request: RecordedRequest, view: ClusterView) -> str:
    """Return the node on which ``request`` runs a command, or "" if it is a request for an API object."""
    if not request.exec_target:
        return ""
    pod = next((pod for pod in view.pods if pod.name == request.exec_target), None)
    if pod is not None:
        return pod.node or ""
    node = view.node_at(request.exec_target)
    return node.name if node is not None else request.exec_target


def _diff_node(
    request: RecordedRequest, node: str, before: _State, after: _State, *, is_last: bool
) -> Iterator[Change]:
    """Yield the changes that a command made on ``node``. ``is_last`` is true if the command has finished."""
    has_kicked = False
    for kick in find_kicks(request, before.view):
        remaining = _list_staying_servers(after.view, kick.database)
        # A follower forwards the kick, so the leader starts the removal only after the command has returned.
        receiver = dict(before.view.statuses(kick.database)).get(node)
        is_forwarded = is_last and receiver is not None and receiver.has_leader and not receiver.is_leader
        # If no server responds, the members are unknown. That does not show that the kick has removed one.
        is_known = health.authoritative_status(after.view, kick.database) is not None
        for server, host in _list_staying_servers(before.view, kick.database).items():
            is_removed = is_known and server not in remaining
            if host == kick.address and (is_forwarded or is_removed):
                has_kicked = True
                yield "kick", (kick.database, node, server)
    # A leader that kicks itself exits, but it is no longer a member by then.
    if before.running - after.running and not has_kicked:
        yield STOP_SERVERS, (node,)
    if removed := before.files - after.files:
        yield "remove_directory", (node, tuple(sorted(removed)))


def _list_staying_servers(view: ClusterView, database: Database) -> dict[str, str]:
    """Return the host of each configured server whose removal has not started, by server ID."""
    authority = health.authoritative_status(view, database)
    if authority is None:
        return {}
    status = authority[1]
    leaving = {server.sid4 for _, other in view.statuses(database) for server in other.removing}
    leaving |= {other.server_id[:4] for _, other in view.statuses(database) if other.status == "leaving cluster"}
    return {server.sid4: host_of(server.address) for server in status.servers if server.sid4 not in leaving}


def _diff_nodes(before: ClusterView, after: ClusterView) -> Iterator[Change]:
    key = before.label[0]
    for old in before.nodes:
        new = after.node(old.name)
        if new is None:
            yield "delete_node", (old.name,)
        elif new.labels.get(key) != old.labels.get(key):
            yield "label_node", (old.name, key, new.labels.get(key))


def _diff_workloads(before: _State, after: _State) -> list[Change]:
    changes = [*_diff_specs(before.view, after.view)]
    if after.template not in (None, before.template) and all(name != "set_env" for name, _ in changes):
        changes.append(("restart_rollout", ("Deployment", CENTRAL)))
    # A controller may delete a pod as soon as its workload or node changes. That is not an action of the program.
    if changes or len(before.view.nodes) != len(after.view.nodes):
        return changes
    remaining = {pod.name for pod in after.view.pods_of(CENTRAL) if pod.active}
    deleted = [pod.name for pod in before.view.pods_of(CENTRAL) if pod.active and pod.name not in remaining]
    if len(deleted) > 1:
        return [("delete_pods", (CENTRAL,))]
    return [("delete_pod", (name,)) for name in deleted]


def _diff_specs(before: ClusterView, after: ClusterView) -> Iterator[Change]:
    for old in before.workloads:
        new = after.workload(old.name) or old
        if new.is_resumed != old.is_resumed:
            yield "resume" if new.is_resumed else "pause", (old.name,)
        if new.replicas != old.replicas and old.kind != "DaemonSet":
            yield "scale", (old.name, new.replicas)
        variables = [name for name, value in new.env.items() if value != old.env.get(name)]
        if variables:
            yield "set_env", (old.kind, old.name, variables[0], new.env[variables[0]])


@dataclass(slots=True)
class ExecutedCommand:
    """One execution of a cluster command or a sleep, or one request that a client library sent.

    Attributes:
        source: The command's start time, text (``typed``) and source line.
        site: The command's text and call stack, which are the same for each poll of a loop.
        requests: The requests that the command sent, as far as the lab records them.
        steps: The effects of these requests on the cluster.
        min_ready_seconds: The new ``minReadySeconds`` of each workload for which the command changed it.
    """

    source: RecordedRequest
    site: CallSite
    requests: list[RecordedRequest] = field(default_factory=list)
    steps: list[Step] = field(default_factory=list)
    min_ready_seconds: dict[str, int] = field(default_factory=dict)


def list_stub_calls(calls: Sequence[RecordedRequest], program: PreparedProgram) -> tuple[ExecutedCommand, ...]:
    """Return ``calls``, which is :attr:`ChangeLog.stub_calls`, with the source line of each."""
    return tuple(
        ExecutedCommand(program.to_display_location(program.locate_request(call)), (call.typed, call.lines, call.files))
        for call in calls
    )


def list_executed_commands(
    history: Sequence[RecordedRequest], program: PreparedProgram, observer: StepObserver
) -> tuple[ExecutedCommand, ...]:
    """Return the commands in ``history``, which is :attr:`ChangeLog.history`."""
    commands: list[ExecutedCommand] = []
    latest: dict[CallSite, ExecutedCommand] = {}
    for entry in history:
        is_cluster_command = _CLUSTER_COMMAND.match(entry.typed) is not None
        is_sleep = entry.typed.startswith("sleep ")
        if not (entry.what or is_cluster_command or is_sleep):
            continue  # The entry only announces a source line, such as the start of an Ansible task.
        site = (entry.typed if is_cluster_command or is_sleep else entry.what), entry.lines, entry.files
        command = latest.get(site)
        if command is None or not (entry.what and is_cluster_command):
            source = command.source if command else program.to_display_location(program.locate_request(entry))
            command = latest[site] = ExecutedCommand(replace(source, at=entry.at, typed=site[0]), site)
            commands.append(command)
        if entry.what:
            command.requests.append(entry)
        if entry.number:
            observed = (step for number, step in observer.observed_steps if number == entry.number)
            command.steps += [step for step in observed if not step.read_only]
            command.min_ready_seconds |= observer.min_ready_seconds.get(entry.number, {})
    return tuple(commands)
