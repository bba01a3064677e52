"""The ``kind`` executor, which runs real ovn-central pods in a dedicated kind cluster and can inject faults.

``ci/lab.sh`` creates the cluster, and each new executor reinstalls ovn-central. The cluster outlives the executors. It
is deleted by the ``ovn_kind_cluster`` fixture, or by ``ci/lab.sh down``.
"""

import functools
import os
import re
import shutil
import socket
import ssl
import time
from collections.abc import Callable
from contextlib import ExitStack, chdir, suppress
from pathlib import Path
from typing import Any

from harness.cluster import Database, Report, Versions, kube_objects
from harness.cluster.addresses import split_list
from harness.cluster.client_history import Client
from harness.cluster.faults import Fault, FaultKind, FaultPlan
from harness.cluster.names import CONTROLLER
from harness.cluster.raft_events import RaftEvent
from harness.cluster.runs.commands import CommandLog
from harness.cluster.runs.recording import RecordedMessage
from harness.cluster.spec import ClusterSpec
from harness.cluster.switches import OVS_APP
from harness.errors import BadInput, OvnswapError
from harness.executor import Capability, Reply, Timing
from harness.executors.call_reports import enable_call_reports
from harness.executors.kind import lab_script
from harness.executors.kind.faults import SUPPORTED_FAULTS, KindFaults
from harness.executors.kind.lab_script import MAX_NODES, cluster_name, lab_directory
from harness.executors.kube import discovery, pod_exec
from harness.executors.kube.api import ApiServerClient, connect
from harness.executors.kube.executor import POLL_INTERVAL, KubernetesExecutor
from harness.executors.ovsdb import jsonrpc, run_directories
from harness.executors.ovsdb.client import ProcessClient
from harness.executors.ovsdb.clock import RealClock
from harness.executors.ovsdb.jsonrpc import read_all_markers

REQUEST_TIMEOUT = 2.0
"""The timeout for a network request to a server, in seconds."""

ADDRESS_CACHE_TTL = 1.0
"""The cache lifetime of a client pod's OVN_DB_IPS, in seconds."""

LATENCY_SAMPLE_INTERVAL = 1.0
"""The interval between measurements of this machine's timer latency, in seconds."""


def run_lab_script(command: str, spec: ClusterSpec | None = None) -> str:
    """Run ``ci/lab.sh COMMAND`` for ``spec`` and return its output. Raises OvnswapError if it fails or times out."""
    variables = {}
    if spec is not None:
        variables = {"LAB_MEMBERS": str(spec.members), "LAB_SPARES": str(MAX_NODES - spec.members)}
        # With the Helm chart, the chart itself determines the Kube-OVN release and how pods are placed on nodes.
        if not lab_script.uses_chart():
            variables |= {"LAB_RELEASE": spec.versions.kube_ovn, "LAB_PLACEMENT": spec.placement}
            if spec.version_compatibility:
                variables["LAB_VERSION_COMPATIBILITY"] = spec.version_compatibility
    return lab_script.run(command, variables)


def make_kind_cluster(kubeconfig: Path, image: str | None, kind_path: Path, kubectl_path: Path) -> Any:
    """Return pytest-kind's object for the lab cluster, without creating the cluster.

    Raises ImportError if pytest-kind is not installed.
    """
    from pytest_kind import KindCluster

    lab_directory().mkdir(parents=True, exist_ok=True)
    with chdir(lab_directory()):  # The constructor creates .pytest-kind in the working directory.
        return KindCluster(cluster_name(), kubeconfig, image=image, kind_path=kind_path, kubectl_path=kubectl_path)


def unsupported_reason(spec: ClusterSpec) -> str | None:
    """Return the reason why the kind cluster cannot provide ``spec``, or None if it can."""
    if spec.members + spec.spares > MAX_NODES:
        return f"the kind cluster has only {MAX_NODES} nodes, but {spec.members + spec.spares} are required"
    if lab_script.uses_chart() and spec.placement == "affinity":
        return "affinity placement cannot be selected when ovn-central is installed from the Kube-OVN chart"
    if spec.extra_workloads:
        return "the kind cluster does not run ovn-ic-controller or ovs-ovn-dpdk"
    return None


def client_tls_context() -> ssl.SSLContext | None:
    """Return the client TLS context if the lab was created with ``LAB_SSL=1``, or None otherwise.

    Host name checks are disabled, because OVSDB verifies only the certificate's issuer.
    """
    keys = lab_directory() / "tls"
    if not (keys / "cert").exists():
        return None
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_verify_locations(keys / "cacert")
    context.load_cert_chain(keys / "cert", keys / "key")
    return context


class KindExecutor(KubernetesExecutor):
    """An executor for a kind cluster with a freshly installed ovn-central.

    Faults are injected with Docker and nft. Its clock runs in real time.
    """

    name = "kind"

    def __init__(self, spec: ClusterSpec, *, keep: bool = False, anew: bool = True) -> None:
        """Install ovn-central, connect to the cluster, and acquire the lock.

        ``keep`` has no effect, because the cluster remains until ``ci/lab.sh down``. With ``anew=False``, an existing
        healthy ovn-central is reused, which suits tests that leave the cluster unchanged.

        Raises :class:`BadInput` if the spec is unsupported, and OvnswapError if the cluster does not form.
        """
        reason = unsupported_reason(spec)
        if reason is not None:
            raise BadInput(reason)
        enable_call_reports(type(self))
        self.spec = spec
        self._cleanup = ExitStack()
        run_lab_script("reset" if anew else "ensure", spec)
        api = ApiServerClient(connect(lab_directory() / "kubeconfig", f"kind-{cluster_name()}"))
        uid = str(api.read("core", "read_namespace", "kube-system")["metadata"]["uid"])
        installation = discovery.find(api, uid, os.environ.get("LAB_NAMESPACE") or "kube-system")
        run_directories.remove_abandoned_directories()
        backups = run_directories.make_run_directory()
        self._cleanup.callback(shutil.rmtree, backups, ignore_errors=True)
        super().__init__(api, installation, backups=backups, may_create_pods=True)
        self.command_runner = CommandLog(self.now)
        self._clock = RealClock(1.0)
        self._cleanup.callback(self._clock.stop)
        self._sample_latency()
        self._injector = KindFaults(installation.directory, self._address, self._run_in_pod)
        self._addresses = {node.name: node.address for node in self.view().nodes}
        family = socket.AF_INET6 if any(":" in address for address in self._addresses.values()) else socket.AF_INET
        self._family, self._tls = family, client_tls_context()
        highest_row = 0 if anew else self._highest_row_number()
        self._client = ProcessClient(self._new_socket, self._client_addresses, self.now, self._clock, highest_row)
        self._cleanup.callback(self._client.stop)
        self._cleanup.callback(self._injector.clear_faults, tuple(self._addresses))
        self._check_fault: Callable[[Fault], None] = lambda fault: None
        """A hook that can reject a fault by raising an exception, before the fault is injected or scheduled."""
        self._fired: list[tuple[float, Fault, bool]] = []
        self._address_cache: dict[Database, tuple[float, tuple[str, ...]]] = {}
        self.acquire(f"lab-{os.getpid()}-{time.time_ns() % 10**9}")

    # -- support for external commands that use this cluster -----------------------------------------------------------

    def release_lock(self) -> None:
        """Release the lock so that another run can change the cluster. Afterwards, use this object only for faults."""
        super().close()

    # -- remaining executor methods ------------------------------------------------------------------------------------

    def _lacks_scripts(self, versions: Versions) -> bool:
        # This executor has installed the offline image itself. Its scripts emulate the release in the tag, and reports
        # call it "emulated Kube-OVN". Any other executor finds unknown scripts in that image.
        has_upstream_scripts = lab_script.uses_chart() or bool(os.environ.get("LAB_SCRIPTS"))
        return has_upstream_scripts and super()._lacks_scripts(versions)

    @property
    def capabilities(self) -> frozenset[Capability]:
        return frozenset(Capability) - {
            Capability.RAFT_EVENTS,
            Capability.ORDERED_EVENTS,
            Capability.NODE_COMMANDS,
            Capability.SIMULATED_SERVERS,
        }

    @property
    def faults(self) -> frozenset[FaultKind]:
        return SUPPORTED_FAULTS

    @property
    def timing(self) -> Timing:
        # The servers run on this machine. If load delays this process's timers, it also delays their votes and
        # responses, so allow more time for an election.
        base = super().timing
        return Timing(election=base.election + 2 * self._clock.max_lag, restart=base.restart, poll=1.0)

    def _sample_latency(self) -> None:
        self._clock.call_later(LATENCY_SAMPLE_INTERVAL, self._sample_latency)

    def sleep(self, seconds: float) -> None:
        """Sleep, and keep polling, so that the quorum is also observed during the pauses of a rehearsal."""
        until = self.now() + seconds
        while until - self.now() > POLL_INTERVAL:
            super().sleep(POLL_INTERVAL)
            with suppress(OvnswapError):  # The period is reported as not observed.
                self.view()
        super().sleep(max(0.0, until - self.now()))

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        def check_condition() -> T | None:
            self._clock.check()
            return condition()

        return super().wait(check_condition, timeout, reason)

    def raft_events(self) -> tuple[RaftEvent, ...]:
        """Return no events, because the database files are on other machines and in use by ovsdb-server."""
        return ()

    def rows(self, database: Database, node: str) -> frozenset[str] | None:
        def connect() -> jsonrpc.JsonRpcConnection:
            return jsonrpc.connect_tcp(self._new_socket(), self._address(node), database.client_port, REQUEST_TIMEOUT)

        return read_all_markers(connect, database, REQUEST_TIMEOUT)

    def _highest_row_number(self) -> int:
        """Return the highest number among the rows that an earlier test client wrote to nb."""
        rows_by_node = [self.rows(Database.NB, node.name) or frozenset() for node in self.view().labelled()]
        # Count only the test client's rows (m1, m2, ...), because Kube-OVN writes to the same table.
        return max((int(row[1:]) for rows in rows_by_node for row in rows if re.fullmatch(r"m\d+", row)), default=0)

    def at_next_election(
        self, databases: tuple[Database, ...], nodes: tuple[str, ...], act: Callable[[], None]
    ) -> bool:
        return False

    def check_files(self, database: Database) -> Reply | None:
        return None

    def subscribe_to_messages(self, listen: Callable[[RecordedMessage], None]) -> bool:
        return False

    def client(self) -> Client:
        return self._client

    def _new_socket(self) -> socket.socket:
        """Create a socket that reaches the servers over Docker's bridge network, with TLS if the lab uses it."""
        plain = socket.socket(self._family, socket.SOCK_STREAM)
        return plain if self._tls is None else self._tls.wrap_socket(plain)

    def _client_addresses(self, database: Database) -> tuple[str, ...]:
        """Return the addresses that a running client of ``database`` uses: kube-ovn-controller or ovs-ovn."""
        cached_at, addresses = self._address_cache.get(database, (-ADDRESS_CACHE_TTL, ()))
        if self.now() - cached_at < ADDRESS_CACHE_TTL:
            return addresses
        app = CONTROLLER if database is Database.NB else OVS_APP
        try:
            pods = self._list_pods(f"app={app}")
        except OvnswapError:
            return addresses  # Use the cached addresses, because a running pod's environment cannot change.
        for item in pods:
            container = item["spec"]["containers"][0]
            if kube_objects.is_container_running(item, container["name"]) and not item["metadata"].get(
                "deletionTimestamp"
            ):
                addresses = split_list(
                    kube_objects.container_environment(item["spec"], container["name"]).get("OVN_DB_IPS", "")
                )
                break
        self._address_cache[database] = (self.now(), addresses)
        return addresses

    def _address(self, node: str) -> str:
        if node not in self._addresses:
            raise BadInput(f"node {node} not found")
        return self._addresses[node]

    # -- faults -----------------------------------------------------------------------------------------------------

    def _query_without_kubelet(self) -> tuple[Report, ...]:
        return self._injector.query_without_kubelet()

    def count_fault_effects(self, fault: Fault) -> int:
        return self._injector.count_fault_effects(fault)

    def inject(self, fault: Fault) -> bool:
        if fault.kind not in SUPPORTED_FAULTS:
            raise BadInput(
                f"the {self.name} backend does not support the fault {fault.kind.value}",
                todo="use --backend sim or ovsdb",
            )
        for node in fault.nodes:
            self._address(node)
        self._check_fault(fault)
        changed = self._injector.inject(fault)
        self._fired.append((self.now(), fault, changed))
        return changed

    def arm(self, plan: FaultPlan) -> None:
        for timed in plan.faults:
            self._check_fault(timed.fault)
        for timed in plan.faults:
            self._clock.call_later(timed.after, functools.partial(self.inject, timed.fault))

    def fired(self) -> tuple[tuple[float, Fault, bool], ...]:
        return tuple(self._fired)

    def _run_in_pod(self, node: str, script: str) -> bool:
        container = self._find_container(node)
        return container is not None and pod_exec.run(self.api, container, ["sh", "-c", script], 10.0).ok

    # -- cleanup -------------------------------------------------------------------------------------------------------

    def where(self) -> Path:
        """Return the directory that contains the cluster's kubeconfig."""
        return lab_directory()

    def close(self) -> None:
        try:
            super().close()
        finally:
            self._cleanup.close()
