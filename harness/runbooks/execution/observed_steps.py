"""Convert a program's observed cluster changes to runbook steps, so that lint rules apply to any language."""

from __future__ import annotations

import re
from collections.abc import Iterator

from harness.cluster import CENTRAL, DATABASES, ClusterView
from harness.cluster.addresses import host_of, split_list
from harness.emulator.kube.requests import RecordedRequest
from harness.executors.sim.executor import SimulatedExecutor
from harness.procedures import steps
from harness.procedures.steps import Step

_KICK_COMMAND_PATTERN = re.compile(r"cluster/kick\W+(OVN_\w+)\W+([^\s'\"]+)")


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
