"""Code shared by the ``sim`` and ``ovsdb`` executors, which both run their servers under a simulated Kubernetes."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from functools import partial
from itertools import product
from typing import Any, Generic, Protocol, TypeVar  # noqa: TID251

from fake_kube.api_errors import Refusal
from fake_kube.cluster import Cluster
from fake_kube.kube_ovn import OVS_DAEMONSET, install
from fake_kube.objects import EPOCH
from fake_kube.ovn_remote import format_ovn_remote, read_ovn_remote
from fake_kube.profile import KubeOvnProfile
from fake_kube.store import Store
from harness.cluster import CENTRAL, DATABASES, Database, DatabaseCopy, Node, NodeFiles, Report, health
from harness.cluster.addresses import split_list
from harness.cluster.client_history import Client
from harness.cluster.client_port_probes import PortProbe, PortState, add_missing_probes
from harness.cluster.faults import Fault, FaultKind, FaultPlan
from harness.cluster.file_checks import FileReading
from harness.cluster.file_states import FileProblem
from harness.cluster.installation import Installation
from harness.cluster.names import CONTROLLER
from harness.cluster.runs.commands import CommandLog
from harness.cluster.runs.lab_state import CheckerAction, PodStop, StopReason
from harness.cluster.spec import ClusterSpec
from harness.cluster.switches import OVS_APP, SwitchReader
from harness.cluster.view import OmittedWorkers
from harness.errors import OvnswapError, StepFailed
from harness.executor import Reply
from harness.executors.backend import FIELD_MANAGER, ApiRequestError, Object
from harness.executors.base import ClusterExecutor, ObjectSnapshot
from harness.executors.base_runtime import BaseMachine, BaseRuntime, MachineFaults
from harness.executors.call_reports import enable_call_reports
from harness.executors.switch_watch import SwitchWatch


class LabClient(Client, Protocol):
    """A lab's test client, which reads sb in place of ovn-controller."""

    def reset_cluster_state(self) -> None:
        """Accept sb's servers again, although the log of a new cluster is shorter than the previous one."""


class LocalObjects:
    """An in-process implementation of :class:`harness.executors.backend.ObjectApi` for the simulated API server.

    ``guard`` returns a context manager, such as a lock, that is entered around every access to ``store``.
    """

    retry_timeout = 0.0

    def __init__(self, store: Store, guard: Callable[[], AbstractContextManager[object]]) -> None:
        self._store = store
        self._guard = guard

    def find(self, kind: str, namespace: str, name: str) -> Object | None:
        with self._guard():
            return self._store.find(kind, namespace, name)

    def list(self, kind: str, namespace: str, labels: str = "", fields: str = "") -> Sequence[Object]:
        with self._guard():
            return self._store.list(kind, namespace, labels, fields)

    def patch(self, kind: str, namespace: str, name: str, patch: Object, *, dry: bool = False) -> Object:
        return self._change(self._store.patch, kind, namespace, name, patch, manager=FIELD_MANAGER, dry=dry)

    def delete(self, kind: str, namespace: str, name: str, uid: str, *, dry: bool = False) -> None:
        self._change(self._store.delete, kind, namespace, name, uid=uid, dry=dry)

    def _change(self, operation: Callable[..., Object], *arguments: object, **options: Any) -> Object:
        try:
            with self._guard():
                return operation(*arguments, **options)
        except Refusal as refusal:
            raise ApiRequestError(refusal.code, str(refusal), sent=False) from None

    def to_user_error(self, failure: ApiRequestError, what: str) -> OvnswapError:
        return StepFailed(f"{what}: {failure.reason}")


R = TypeVar("R", bound=BaseRuntime[Any, Any])


# With a type parameter list, mypyc 2.5 puts Generic before the generic base class, and the import fails.
class FakeKubeExecutor(ClusterExecutor, Generic[R]):  # noqa: UP046
    """The base class for executors that use a ``fake_kube`` cluster. Subclasses add the database servers."""

    _client: LabClient

    def __init__(self, spec: ClusterSpec, kube: Cluster, machines: R) -> None:
        enable_call_reports(type(self))
        self.spec = spec
        self.kube = kube
        self.machines = machines
        self.label = spec.label
        self.versions = spec.versions
        self.objects = LocalObjects(kube.store, self.guard)
        release = spec.versions.kube_ovn
        self.installation = Installation(spec.namespace, spec.label, spec.directory, CENTRAL, "", release, "")
        super().__init__()
        self.command_runner = CommandLog(self.now)
        self._cached_objects: tuple[tuple[int, float], ObjectSnapshot] | None = None
        self._clock_now = kube.clock.now
        self._set_time_origin(0.0)
        self._faults = MachineFaults(machines, kube)
        self._fired: list[tuple[float, Fault, bool]] = []

    def guard(self) -> AbstractContextManager[object]:
        """Return the context manager that protects object access. A backend with threads returns its lock."""
        return nullcontext()

    def check_can_change(self) -> None:
        """Allow all changes. No other run can use this simulated cluster, so no lock is needed."""

    # -- cluster creation ----------------------------------------------------------------------------------------------

    def _install(self, profile: KubeOvnProfile, addresses: Sequence[str]) -> None:
        """Add the nodes with the given addresses, and install Kube-OVN's workloads."""
        self.kube.use_namespace(self.spec.namespace)
        names, members = self.spec.node_names(), self.spec.members
        key, value = self.label
        for index, (name, address) in enumerate(zip(names, addresses, strict=True)):
            self.kube.add_node(name, address, {key: value} if index < members else {})
        if members == 1 and profile.selects_mode_by_files:
            # A new installation with one address would be standalone. A header makes the script bootstrap a Raft
            # cluster instead, as a user has after an upgrade or a removal.
            for database in DATABASES:
                self.machines.require_machine(names[0]).write_empty_header(database)
        install(
            self.kube,
            profile,
            names[:members],
            label=self.label,
            placement=self.spec.placement,
            extra_workloads=self.spec.extra_workloads,
            clients=self.spec.clients,
            directory=self.spec.directory,
            chart_v2=self.spec.chart_v2,
            version_compatibility=self.spec.version_compatibility,
        )

    def _has_formed(self) -> bool:
        view = self.view()
        if any(len(health.members(view, database)) != self.spec.members for database in DATABASES):
            return False
        return all(pod.ready for pod in view.pods) and not health.all_problems(view)

    # -- time ---------------------------------------------------------------------------------------------------

    def now(self) -> float:
        return self._clock_now() - self._origin

    def _set_time_origin(self, at: float) -> None:
        """Make :meth:`now` count from the time ``at`` on the simulated cluster's clock."""
        self._origin = at
        self.start_time = EPOCH.timestamp() + at

    # -- observe ------------------------------------------------------------------------------------------------

    def status(self, database: Database, node: str) -> Report:
        if error := self.kube.find_kubelet_error(node):
            return Report(node, database, None, error, query_failed=True)
        return self.query_server(database, node)

    def query_server(self, database: Database, node: str) -> Report:
        """Query a server on its node. Unlike :meth:`status`, this does not need the kubelet."""
        raise NotImplementedError

    def _query_without_kubelet(self) -> tuple[Report, ...]:
        nodes = [node for node in self.machines.hosts if self.kube.is_kubelet_stopped(node)]
        return tuple([self.query_server(database, node) for node in nodes for database in DATABASES])

    def _find_omitted_workers(self) -> OmittedWorkers | None:
        return self.spec.omitted_workers

    def probe_client_ports(self, nodes: Sequence[Node]) -> tuple[PortProbe, ...]:
        errors = {node.address: self.kube.find_kubelet_error(node.name) for node in nodes}
        probes = []
        for source, target in product(nodes, nodes):
            if errors[source.address]:
                continue
            for database in DATABASES:
                error = self.connect_as_client(database, source.name, target.address)
                state = PortState.BLOCKED if error else PortState.OPEN
                probes.append(PortProbe(source.address, target.address, database.client_port, state, error))
        return add_missing_probes(probes, errors)

    def connect_as_client(self, database: Database, node: str, address: str) -> str:
        """Connect from ``node`` to the client port of ``database`` at ``address``. Return the error, or ""."""
        raise NotImplementedError

    def previous_log(self, pod: str, lines: int) -> Reply:
        """Return the last ``lines`` lines that the pod's previous container logged, like ``kubectl logs -p``."""
        with self.guard():
            log = self.machines.previous_log(pod)
        return Reply(0, "\n".join(log[-lines:])) if log is not None else Reply(1, "previous container not found")

    # -- act ----------------------------------------------------------------------------------------------------

    def reset_agents(self) -> Reply:
        self._client.reset_cluster_state()
        return Reply(0, "")

    def reconnect_agents(self, addresses: tuple[str, ...]) -> Reply:
        with self.guard():
            pods = [pod for pod in self.kube.pods.values() if pod.app == OVS_APP and pod.running and pod.node]
            for pod in pods:
                is_listed = any(f"[{address}]" in read_ovn_remote(pod) for address in addresses)
                can_exec = self._machine(str(pod.node)).powered and not self.kube.is_kubelet_stopped(str(pod.node))
                if not is_listed and can_exec:
                    pod.ovn_remote = format_ovn_remote(addresses)
        return Reply(0, "")

    def remove_directory(self, node: str, names: tuple[str, ...] = ()) -> Reply:
        def wipe(machine: BaseMachine) -> Reply:
            machine.wipe(names)
            return Reply(0, "")

        return self._run_on_machine(node, wipe)

    def set_aside(self, node: str, names: tuple[str, ...]) -> Reply:
        return self._run_on_machine(
            node, lambda machine: Reply(0, ", ".join(machine.set_aside(names)) or "no files found")
        )

    def found_cluster(self, database: Database, node: str, source: str = "") -> Reply:
        return self._run_on_machine(node, partial(self._bootstrap_cluster, database, source or database.file))

    def _bootstrap_cluster(self, database: Database, source: str, machine: Any) -> Reply:
        raise NotImplementedError

    def _run_on_machine(self, node: str, action: Callable[[BaseMachine], Reply]) -> Reply:
        machine = self._machine(node)
        if not machine.powered:
            return Reply(255, f"ssh: connect to host {machine.address}: No route to host")
        # On a real cluster, ovnswap reaches a node's files through a pod.
        if error := self.kube.find_kubelet_error(node):
            return Reply(255, error)
        return action(machine)

    def readdress(self, node: str, address: str) -> None:
        """Restart a node with a different address."""
        self.inject(Fault(FaultKind.NODE_DOWN, (node,), is_clean=True))
        with self.guard():
            self.machines.readdress(self._machine(node), address)
            self.kube.readdress(node, address)
        self.inject(Fault(FaultKind.NODE_UP, (node,)))

    # -- faults and client --------------------------------------------------------------------------------------

    def inject(self, fault: Fault) -> bool:
        with self.guard():
            changed = self._faults.inject(fault, [self._machine(node) for node in fault.nodes])
            self._fired.append((self.now(), fault, changed))
        return changed

    def stop_machine(self, node: str) -> None:
        with self.guard():
            self._faults.inject(Fault(FaultKind.NODE_DOWN, (node,), is_clean=True), [self._machine(node)])

    def arm(self, plan: FaultPlan) -> None:
        for timed in plan.faults:
            self.kube.clock.call_later(timed.after, partial(self.inject, timed.fault))

    def fired(self) -> tuple[tuple[float, Fault, bool], ...]:
        with self.guard():
            return tuple(self._fired)

    def count_fault_effects(self, fault: Fault) -> int:
        with self.guard():
            return sum(self._faults.count_fault_effects(fault.kind, self._machine(node)) for node in fault.nodes)

    def list_events(self) -> tuple[CheckerAction, ...]:
        """Return (time, description) for each action of a container that a cluster view does not show."""
        return tuple(replace(action, at=action.at - self._origin) for action in self.machines.events)

    def pod_stops(self) -> tuple[PodStop, ...]:
        """Return each deletion and restart of an ovn-central pod, with Kubernetes' reason for it."""
        with self.guard():
            stops = [stop for stop in self.kube.pod_stops if stop.app == CENTRAL]
        return tuple(PodStop(stop.at - self._origin, stop.node, StopReason(stop.reason.value)) for stop in stops)

    def watch_switches(self) -> SwitchReader:
        """Return a reader for the restarts of ovs-ovn pods from now on."""
        with self.guard():
            return SwitchWatch(self.kube, self.spec.omitted_workers, self.spec.expected_restarts).counter.read

    def client(self) -> Client:
        return self._client

    def _client_addresses(self, database: Database) -> tuple[str, ...]:
        """Return the addresses that clients of ``database`` currently use.

        If the clients run in another cluster, they are assumed to follow every change of NODE_IPS.
        """
        kind, name = ("Deployment", CONTROLLER) if database is Database.NB else ("DaemonSet", OVS_DAEMONSET)
        with self.guard():
            if not self.spec.clients:
                return split_list(self.kube.workload("Deployment", CENTRAL).env["NODE_IPS"])
            return split_list(running_env(self.kube, kind, name).get("OVN_DB_IPS", ""))

    # -- observe ------------------------------------------------------------------------------------------------

    def _machine(self, node: str) -> BaseMachine:
        machine: BaseMachine = self.machines.require_machine(node)
        return machine

    def files(self, node: str) -> NodeFiles:
        node = node.partition("/")[0]
        machine = self._machine(node)
        if not machine.powered or self.kube.is_kubelet_stopped(node):
            return NodeFiles(node, None)
        readings = list(self._read_database_files(machine))
        copies = tuple(reading for reading in readings if isinstance(reading, DatabaseCopy))
        problems = tuple(reading for reading in readings if isinstance(reading, FileProblem))
        return NodeFiles(node, machine.file_names(), copies, problems)

    def _read_database_files(self, machine: Any) -> Iterator[FileReading]:
        """Yield the Raft metadata and the damage of the machine's files whose server has no leader or is stopped."""
        raise NotImplementedError

    def _poll_objects(self) -> ObjectSnapshot:
        with self.guard():
            moment = self.kube.store.version, self._origin
            if self._cached_objects is None or self._cached_objects[0] != moment:
                self._cached_objects = moment, super()._poll_objects()
            return self._cached_objects[1]


def running_env(kube: Cluster, kind: str, name: str) -> dict[str, str]:
    """Return the environment of a workload's first Ready pod, or that of its template if no pod is Ready.

    The result is empty if the workload was deleted.
    """
    workload = (kube.deployments if kind == "Deployment" else kube.daemonsets).get(name)
    ready = (pod for pod in kube.pods.values() if pod.controller == name and pod.ready and not pod.terminating)
    return dict(next(ready, workload).env) if workload is not None else {}
