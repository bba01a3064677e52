"""The ``kube`` executor, which works on any cluster in a kubeconfig, including production.

``connect`` identifies the cluster by both context and UID, discovers Kube-OVN, and refuses installations that the
procedures do not support. See :mod:`harness.executors.kube` for an overview of the modules.
"""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import cached_property
from itertools import product
from pathlib import Path

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Database,
    Node,
    NodeFiles,
    Report,
    Versions,
    kube_objects,
    rollouts,
)
from harness.cluster.addresses import host_of
from harness.cluster.backups.sources import can_block_server
from harness.cluster.client_port_probes import PortProbe
from harness.cluster.database_copy import LAST_COPY
from harness.cluster.file_states import FileProblem, FileState
from harness.cluster.installation import Installation
from harness.cluster.kube_ovn_releases import release_of_image
from harness.cluster.names import COPY_DIRECTORY, UNLOCKED_COPY
from harness.cluster.nb_ports import OwnerResource
from harness.cluster.northd import (
    PROBE_INTERVAL_QUERY,
    STATUS_COMMANDS,
    build_northd_script,
    build_probe_change,
    parse_probe_interval,
)
from harness.cluster.preflight import Acceptance
from harness.cluster.running_releases import add_scripts
from harness.cluster.runs.quorum import QuorumReader
from harness.cluster.script_recognition import recognize_scripts
from harness.cluster.sizes import database_sizes
from harness.cluster.status_precedence import resolve_poll
from harness.cluster.switches import OVS_APP, RestartCounter, SwitchReader, chassis_delete_command
from harness.cluster.view import OVS_POD_SELECTOR
from harness.errors import BadInput, StepFailed
from harness.executor import Capability, Reply, Timing
from harness.executors.backend import RETRY_DELAY, Object
from harness.executors.base import ROLLOUT_STATUS_TIMEOUT, ClusterExecutor, ObjectSnapshot, is_rolling
from harness.executors.kube import discovery, lease, list_cache, logs, ovsdb_commands, permissions, port_access
from harness.executors.kube.api import ApiServerClient, RemoteObjects, connect
from harness.executors.kube.file_checks import FileVerifier
from harness.executors.kube.node_directory import NodeDirectories
from harness.executors.kube.pod_exec import ContainerRef, ExecJob
from harness.executors.kube.status_watch import Server, StatusWatch

POLL_INTERVAL = 2.0
"""The poll interval while waiting for a condition, in seconds."""

UNRESPONSIVE_TIMEOUT = 2.0
"""The base timeout for querying a server that did not respond to the previous status query, in seconds.

Twice the response time of the other servers is added. The timeout is short because the server's node may be dropping
all packets, which would delay every status check. A second query with the full timeout detects a slower response.
"""

LOOKUP_RETRY_INTERVAL = 60.0
"""The time after which a failed query of a setting that is read only once is repeated, in seconds."""

FILE_SIZE_INTERVAL = 60.0
"""The interval at which the status queries also read the sizes of the database files, in seconds."""


def open_api(kubeconfig: Path | None, context: str | None, allowed: str | None) -> tuple[ApiServerClient, str]:
    """Connect to the cluster of ``context``, verify its UID, and return the API client and the UID.

    Raises :class:`BadInput` if the context is not found or the UID differs from ``allowed``. Raises Refused or
    OvnswapError if the cluster cannot be queried.
    """
    api = ApiServerClient(connect(kubeconfig, context), patience=0.0)  # Do not retry the first request.
    return api, discovery.identify(api, allowed)


def _read_tag(pod: Object) -> str:
    """Return the release in the image tag of an ovn-central pod, or "" if the tag has none."""
    return release_of_image(str(kube_objects.container_named(pod["spec"], CENTRAL).get("image", "")))


OVS_CONTAINER = "openvswitch"
"""The container of ovs-ovn in which ovn-controller runs (charts/kube-ovn/templates/ovsovn-ds.yaml)."""

MAX_RESET_ATTEMPTS = 3
"""The maximum number of attempts to send a command to an ovn-controller."""


class KubernetesExecutor(ClusterExecutor):
    """An executor for a real cluster. Its clock counts real seconds since the executor was created."""

    name = "kube"

    def __init__(
        self, api: ApiServerClient, found: Installation, *, backups: Path | None = None, may_create_pods: bool = False
    ) -> None:
        """Read the Kubernetes version. Raises Refused or OvnswapError if the cluster cannot be queried."""
        self.api = api
        self.installation = found
        self.objects = RemoteObjects(api)
        super().__init__()
        self.lock: lease.LeaseLock | None = None
        self.backup_directory = backups or Path.cwd()
        self._start = time.monotonic()
        self.start_time = api.server_now().timestamp()
        self._election_timer = 5.0
        self._nodes_with_leader: frozenset[str] = frozenset()
        self._rolling = False
        self._addresses_by_node: dict[str, str] = {}
        self._status_watch = StatusWatch(api, self.now)
        self._unresponsive: set[tuple[str, Database]] = set()
        self._background_queries: dict[tuple[str, Database], ExecJob] = {}
        """A query with the full timeout for each unresponsive server. It keeps running between polls."""
        self._response_time = 0.0
        self._responded_at = 0.0
        self._last_reports: dict[tuple[str, Database], Report] = {}
        self._file_sizes: dict[tuple[str, Database], tuple[float, int]] = {}
        """The time and the result of the latest size query, by pod UID and database."""
        self._northd_probe_reply: Reply | None = None
        self._northd_probe_queried_at = self._version_queried_at = 0.0
        self._list_cache: list_cache.LargeClusterCache | None = None
        self._restart_counters: list[RestartCounter] = []
        self._tracked_nodes: set[str] = set()
        """The nodes involved in the change. In a large cluster, only the other nodes are read from a cache."""
        self.directories = NodeDirectories(api, found, self._about_to_change, may_create=may_create_pods)
        self._file_verifier = FileVerifier(self._check_file)
        self._file_check_errors: dict[tuple[str, Database], str] = {}
        self.accepted: tuple[Acceptance, ...] = ()
        """The risks that the operator has accepted for this run. Steps read them from each view."""
        code = api.read("version", "get_code")
        major, minor = (int("".join(filter(str.isdigit, str(code[part]))) or 0) for part in ("major", "minor"))
        self._kubernetes = major, minor
        api.base_retry_timeout = max(api.base_retry_timeout, 60.0)

    @cached_property
    def versions(self) -> Versions:  # type: ignore[override]
        """The cluster's versions. They are read on first use, because OVS and the scripts each require an exec."""
        versions = Versions(self._kubernetes, self.installation.release)
        pods = list(self._central_pods_by_node(self._list_pods(f"app={CENTRAL}")).values())
        current = [pod for pod in pods if _read_tag(pod) == self.installation.release]
        return self._complete_versions(versions, next(iter(current or pods), None))

    def _complete_versions(self, versions: Versions, pod: Object | None) -> Versions:
        """Return ``versions``, with the OVS version and the scripts that it lacks read from ``pod``."""
        if pod is not None and not versions.ovs:
            versions = replace(versions, ovs=ovsdb_commands.read_ovs_version(self.api, self._container(pod)))
        if pod is not None and self._lacks_scripts(versions):
            checksums = ovsdb_commands.read_script_checksums(self.api, self._container(pod))
            if checksums is not None:
                versions = add_scripts(versions, recognize_scripts(checksums, _read_tag(pod)))
        self._version_queried_at = self.now()
        return versions

    def _lacks_scripts(self, versions: Versions) -> bool:
        """Check whether the checksums of the scripts still have to be read."""
        return versions.scripts is None

    def _retry_versions(self) -> None:
        """Repeat each failed query of the versions, on a node that has responded to the previous poll."""
        is_complete = bool(self.versions.ovs) and not self._lacks_scripts(self.versions)
        if is_complete or self.now() - self._version_queried_at < LOOKUP_RETRY_INTERVAL:
            return
        node = next((report.node for report in self._last_reports.values() if report.status is not None), None)
        if node is not None:
            pod = self._central_pods_by_node(self._list_pods(f"app={CENTRAL}")).get(node)
            self.versions = self._complete_versions(self.versions, pod)

    # -- permissions and locking ---------------------------------------------------------------------------------------

    def require(self, *roles: str) -> None:
        """Check that the user has the RBAC permissions in the named groups ``roles`` (see :mod:`.permissions`).

        Raises :class:`harness.errors.Refused`, which lists all missing permissions.
        """
        permissions.require(self.api, self.installation.namespace, roles)

    def acquire(self, run_id: str, *, outwait_holder: bool = False) -> lease.LeaseHolder | None:
        """Acquire the cluster lock, which every change requires. Return the previous holder if its lock was stale.

        Raises :class:`harness.errors.Locked` if another run holds the lock. With ``outwait_holder``, first wait for one
        lease duration, and take the lock over if its holder does not renew it.
        """
        lock = lease.LeaseLock(self.api, self.installation.namespace, run_id)
        stale_holder = lock.acquire(outwait_holder=outwait_holder)
        self.lock = lock
        return stale_holder

    def pause_delayed_rollout(self) -> bool:
        """Pause the rollout if an earlier run left it delayed by ``minReadySeconds``. Return whether it was.

        No server is queried, because that can take long during an outage.
        """
        central = self.objects.find("Deployment", self.installation.namespace, CENTRAL)
        if central is None or not rollouts.is_delayed(central["spec"]):
            return False
        self._patcher.set_baseline("Deployment", central)
        self.pause(CENTRAL)
        # The pause belongs to the earlier run. If this run is refused, it must not replace that run's record.
        self.api.has_sent_change = False
        return True

    @contextmanager
    def dry_run(self) -> Iterator[None]:
        """Send all object changes in this block as server-side dry runs."""
        self._patcher.dry_run = True
        try:
            yield
        finally:
            self._patcher.dry_run = False

    def check_can_change(self) -> None:
        if self.lock is None:
            raise StepFailed("this run does not hold the cluster lock", why="concurrent runs can cause quorum loss")
        deadline = self.now() + self.objects.retry_timeout
        while True:
            try:
                return self.lock.check()
            except lease.NotRenewed:
                if self.now() >= deadline:
                    raise
            self.sleep(RETRY_DELAY)

    # -- time -----------------------------------------------------------------------------------------------------

    def now(self) -> float:
        return time.monotonic() - self._start

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    @property
    def timing(self) -> Timing:
        return Timing(election=self._election_timer + 1.0 + 3.0, restart=60.0, poll=POLL_INTERVAL)

    @property
    def capabilities(self) -> frozenset[Capability]:
        return frozenset({Capability.REAL_ROWS, Capability.PORTS})

    # -- observe --------------------------------------------------------------------------------------------------

    def identity(self) -> str:
        """Return the authenticated user name, or "" if the cluster does not support SelfSubjectReview.

        That API is available to every authenticated user since Kubernetes 1.28.
        """
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
        response = self.api.find("identity", "create_self_subject_review", review)
        return str(response["status"]["userInfo"]["username"]) if response is not None else ""

    def view(self) -> ClusterView:
        self._retry_versions()  # Query the versions first, so that the exec does not make the view outdated.
        view = super().view()  # The servers respond at different times, so their reports must be reconciled.
        # A frozen server responds only when it continues. Dating that response back would hide the outage.
        view = replace(view, at=max(view.at, self._responded_at), reports=resolve_poll(view.reports, view.nodes))
        if self.lock is not None:  # A step that deletes files must know which cluster a restore has replaced.
            view = replace(view, runs=self.lock.runs, accepted=self.accepted)
        with_leader = [
            {node for node, status in view.statuses(db) if status.has_leader and view.leader(db)} for db in DATABASES
        ]
        self._nodes_with_leader = frozenset(set.intersection(*with_leader))
        return self._add_northd_probe(self._file_verifier.add_results(view))

    def _add_northd_probe(self, view: ClusterView) -> ClusterView:
        """Add ovn-northd's probe interval to ``view``. It is read only once, and only if the databases are large."""
        leader, reply = view.leader(Database.NB), self._northd_probe_reply
        is_due = reply is None or (not reply.ok and self.now() - self._northd_probe_queried_at >= LOOKUP_RETRY_INTERVAL)
        if is_due and leader is not None and database_sizes(view) is not None:
            self._northd_probe_reply = self.read_northd_probe(leader[0])
            self._northd_probe_queried_at = self.now()
        reply = self._northd_probe_reply
        return view if reply is None else replace(view, northd_probe_ms=parse_probe_interval(reply.text))

    def read_northd_probe(self, via: str) -> Reply:
        return self._run_in_container(
            via, lambda container: ovsdb_commands.run(self.api, container, *PROBE_INTERVAL_QUERY.split())
        )

    def verify_files(self, view: ClusterView, *, retry_unread: bool = False) -> ClusterView:
        """Run ``ovsdb-tool check-cluster`` once per running member, and return ``view`` with any problems added.

        Later calls of :meth:`view` include these problems too, without checking the files again. ``retry_unread``
        repeats the earlier checks that did not finish.
        """
        return self._file_verifier.verify(view, retry_unread=retry_unread)

    def file_damage(self, database: Database, node: str) -> str | None:
        """Check one file again, ignoring earlier results."""
        problem = self._check_file(node, database)
        if problem is not None and problem.state is not FileState.DAMAGED:
            self._file_check_errors[node, database] = problem.error
            return None
        self._file_check_errors.pop((node, database), None)
        return "" if problem is None else problem.error

    def last_file_check_error(self, database: Database, node: str) -> str:
        return self._file_check_errors.get((node, database), "")

    def probe_client_ports(self, nodes: Sequence[Node]) -> tuple[PortProbe, ...]:
        pods = self._central_pods_by_node(self._list_pods(f"app={CENTRAL}"))
        containers = {node.address: self._container(pods[node.name]) if node.name in pods else None for node in nodes}
        return ovsdb_commands.probe_from_containers(self.api, containers)

    def _check_file(self, node: str, database: Database) -> FileProblem | None:
        return self.directories.check_file(node, list(self._list_pods(fields=f"spec.nodeName={node}")), database.file)

    def _poll_objects(self) -> ObjectSnapshot:
        objects = None
        if self._list_cache is not None:
            statuses = (report.status for report in self._last_reports.values() if report.status is not None)
            hosts = {host_of(server.address) for status in statuses for server in status.servers}
            objects = self._list_cache.merge_into(
                self._read_objects(include_all=False), self._tracked_nodes, hosts, self.now()
            )
        if objects is None:
            objects = self._read_objects(include_all=True)
            self._tracked_nodes.update(node.name for node in objects.nodes if self.installation.label[0] in node.labels)
            if len(objects.nodes) > list_cache.MAX_UNCACHED_NODES:
                self._list_cache = list_cache.LargeClusterCache(
                    self.objects, self.installation.namespace, self.start_time, objects
                )
        self._rolling = is_rolling(objects.workloads, objects.pods)
        self._addresses_by_node = {node.name: node.address for node in objects.nodes if node.name in objects.central}
        for counter in self._restart_counters:
            if self._list_cache is None:
                counter.record_poll(objects.nodes, objects.pods, objects.workloads)
            else:  # The ovs-ovn pods of a large cluster are not polled.
                counter.has_gap = True
        return objects

    def watch_switches(self) -> SwitchReader:
        """Return a reader for the restarts of ovs-ovn pods that the polls show from now on."""
        counter = RestartCounter()
        self._restart_counters.append(counter)
        return counter.read

    def watch_quorum(self) -> QuorumReader:
        """Return a reader for the changes of quorum that the polls show from now on."""
        return self._status_watch.quorum.open_reader()

    def ask(self, pods: Mapping[str, Object]) -> tuple[Report, ...]:
        """Query ``cluster/status`` of all servers concurrently.

        A server that did not respond to the previous call gets a short timeout, until it responds to any query. During
        a rollout, all timeouts are short. If a server then does not respond in time, its status from the previous call
        is returned. :class:`StatusWatch` ends the wait for a frozen node early.
        """
        started, unresponsive = self.now(), self._recheck_unresponsive(pods)
        full_timeout = ROLLOUT_STATUS_TIMEOUT if self._rolling else ovsdb_commands.STATUS_TIMEOUT
        short_timeout = min(full_timeout, UNRESPONSIVE_TIMEOUT + 2 * self._response_time)
        jobs = {}
        sizes = {key: entry for key, entry in self._file_sizes.items() if started - entry[0] < FILE_SIZE_INTERVAL}
        for database in DATABASES:
            for node in sorted(pods):
                key = pods[node]["metadata"]["uid"], database
                timeout = short_timeout if key in unresponsive else full_timeout
                jobs[key] = (
                    Server(node, self._addresses_by_node.get(node, ""), self._container(pods[node]), database),
                    ovsdb_commands.start_status_query(
                        self.api, self._container(pods[node]), database, timeout, with_size=key not in sizes
                    ),
                )
        latest, timed_out = {}, set()
        responses = self._status_watch.wait(dict(jobs.values()), {jobs[key][0] for key in unresponsive & jobs.keys()})
        for key, (server, _) in jobs.items():
            node, (result, received_at) = server.node, responses[server]
            if result.is_outcome_unknown:
                timed_out.add(key)
            else:
                self._responded_at = max(self._responded_at, received_at)
                self._response_time = self._responded_at - started
            reuse_report = result.is_outcome_unknown and self._rolling and key in self._last_reports
            latest[key] = self._last_reports[key] if reuse_report else ovsdb_commands.to_report(node, key[1], result)
            if key in sizes:
                latest[key] = replace(latest[key], file_bytes=sizes[key][1])
            elif (size := latest[key].file_bytes) is not None:
                sizes[key] = started, size
        self._file_sizes = sizes
        self._last_reports, self._unresponsive = latest, timed_out & unresponsive if self._rolling else timed_out
        reports = tuple([latest[key] for key in jobs])
        timers = [r.status.election_timer for r in reports if r.status is not None]
        self._election_timer = max(timers, default=5000) / 1000
        return reports

    def _recheck_unresponsive(self, pods: Mapping[str, Object]) -> set[tuple[str, Database]]:
        """Return the servers that are still unresponsive, and keep a query with the full timeout running for each.

        Without that query, a node that needs more than the short timeout could never respond again. Its status is
        discarded, because it may be older than a change that the caller has made since.
        """
        queries = {}
        for pod, database in product(pods.values(), DATABASES):
            key = pod["metadata"]["uid"], database
            if key not in self._unresponsive:
                continue
            query = self._background_queries.get(key)
            if query is not None and not query.wait(0.0):
                queries[key] = query
            elif query is None or query.result().is_outcome_unknown:
                queries[key] = ovsdb_commands.start_status_query(self.api, self._container(pod), database)
        self._background_queries = queries
        return set(queries)

    def status(self, database: Database, node: str) -> Report:
        if (container := self._find_container(node)) is None:
            return Report(node, database, None, f"no ovn-central container is running on {node}")
        return ovsdb_commands.to_report(
            node, database, ovsdb_commands.start_status_query(self.api, container, database).result()
        )

    def status_text(self, database: Database, node: str) -> Reply:
        return self._run_in_container(
            node,
            lambda container: ovsdb_commands.to_reply(
                ovsdb_commands.start_status_query(self.api, container, database).result()
            ),
        )

    def previous_log(self, pod: str, lines: int) -> Reply:
        """Return the last ``lines`` lines that the pod's previous container logged, like ``kubectl logs -p``."""
        container = ContainerRef(self.installation.namespace, pod, self.installation.container)
        return logs.read_previous(self.api, container, lines)

    def configuration(self, database: Database, node: str) -> Mapping[str, str]:
        container = self._find_container(node)
        return ovsdb_commands.read_configuration(self.api, container, database) if container is not None else {}

    def files(self, node: str) -> NodeFiles:
        node, _, requested_file = node.partition("/")
        if not self._get_node(node).ready:
            return NodeFiles(node, None)
        pods = list(self._list_pods(fields=f"spec.nodeName={node}"))
        # Reading a file is expensive. If the node's servers have a leader, their status already describes their files,
        # so read only the requested file and the files that an earlier recovery preserved.
        return self.directories.inspect(
            node, pods, lambda name: node not in self._nodes_with_leader or LAST_COPY in name or name == requested_file
        )

    def list_logs(self, node: str) -> tuple[str, ...] | None:
        """Return the names in ovn-central's log directory on ``node``, or None if no running pod there can list it."""
        central = self.objects.find("Deployment", self.installation.namespace, CENTRAL)
        if central is None:
            return None
        return logs.list_logs(self.api, central, self._list_pods(fields=f"spec.nodeName={node}"))

    def rows(self, _database: Database, _node: str) -> frozenset[str] | None:
        """Return None, because no test client writes rows to a user's cluster."""
        return None

    def _find_container(self, node: str) -> ContainerRef | None:
        """Return the running ovn-central container on ``node``, or None.

        This queries the API server again, because a pod in the latest cluster view may have been deleted since.
        """
        self._get_node(node)
        pod = self._central_pods_by_node(self._list_pods(fields=f"spec.nodeName={node}")).get(node)
        return self._container(pod) if pod is not None else None

    def _run_in_container(
        self, node: str, command: Callable[[ContainerRef], Reply], *, modifies_cluster: bool = False
    ) -> Reply:
        if (container := self._find_container(node)) is None:
            return Reply(1, f"no ovn-central container is running on {node}")
        if modifies_cluster:
            self._about_to_change()
        return command(container)

    def _container(self, pod: Object) -> ContainerRef:
        return ContainerRef(self.installation.namespace, pod["metadata"]["name"], self.installation.container)

    def _list_pods(self, labels: str = "", fields: str = "") -> Sequence[Object]:
        """Return the pods in Kube-OVN's namespace that match the selectors."""
        return self.objects.list("Pod", self.installation.namespace, labels, fields)

    def _get_node(self, node: str) -> Node:
        self._tracked_nodes.add(node)
        if (item := self.objects.find("Node", "", node)) is None:
            raise BadInput(f"node {node} not found")
        return kube_objects.parse_node(item, ())

    # -- act: raft ------------------------------------------------------------------------------------------------

    def send_command(self, database: Database, node: str, *command: str) -> Reply:
        description = f"{command[0]} for {database}"
        return self._run_in_container(
            node,
            lambda container: ovsdb_commands.send_command(self.api, container, database, description, *command),
            modifies_cluster=True,
        )

    def set_northd_probe(self, via: str, milliseconds: int | None) -> Reply:
        self._northd_probe_reply = None
        command = build_probe_change(milliseconds)
        return self._run_in_container(
            via, lambda container: ovsdb_commands.run(self.api, container, *command), modifies_cluster=True
        )

    def control_northd(self, node: str, *commands: str) -> Reply:
        # Use a single exec, so that a run that is killed cannot leave ovn-northd paused.
        script = build_northd_script(*commands)
        return self._run_in_container(
            node,
            lambda container: ovsdb_commands.run(self.api, container, "sh", "-c", script),
            modifies_cluster=any(command not in STATUS_COMMANDS for command in commands),
        )

    def delete_pod(self, pod: str) -> None:
        if self._list_cache is None or self._list_cache.track_restart(pod):
            super().delete_pod(pod)

    def _about_to_change(self) -> None:
        self.check_can_change()
        self.api.has_sent_change = True

    def backup(self, database: Database, via: str) -> Reply:
        path = self.backup_directory / f"{via}-{database.file}.{self.api.server_now():%Y%m%dT%H%M%SZ}.backup"
        scratch = COPY_DIRECTORY if self.lock is not None else UNLOCKED_COPY

        def copy(container: ContainerRef) -> Reply:
            sizes = (report.file_bytes or 0 for report in self._last_reports.values() if report.database is database)
            return ovsdb_commands.backup(
                self.api,
                container,
                database,
                path,
                scratch,
                file_bytes=max(sizes, default=None),
                can_block_server=lambda: can_block_server(self.view(), database, via),
            )

        return self._run_in_container(via, copy)

    def remove_directory(self, node: str, names: tuple[str, ...] = ()) -> Reply:
        """Rename the database and header files on ``node``. This backend deletes none, so that they can be restored."""
        if names:
            raise StepFailed(
                f"the kube backend cannot remove individual files on {node}",
                todo=f"move {' '.join(names)} away manually",
            )
        return self.set_aside(node, tuple(name for database in DATABASES for name in (database.file, database.header)))

    def found_cluster(self, database: Database, node: str, source: str = "") -> Reply:
        if not (target := self._get_node(node)).ready:
            return Reply(255, f"cannot access the files on {node} because the node is not Ready")
        return self.directories.bootstrap_cluster(node, database, source or database.file, target.address)

    def check_conversion(self, database: Database, node: str, source: str = "") -> Reply:
        if not self._get_node(node).ready:
            return Reply(255, f"cannot access the files on {node} because the node is not Ready")
        return self.directories.check_conversion(node, source or database.file)

    def restore(self, database: Database, via: str, path: Path) -> Reply:
        return self._run_in_container(
            via, lambda container: ovsdb_commands.restore(self.api, container, database, path), modifies_cluster=True
        )

    def restore_rows(self, database: Database, via: str, transaction: bytes) -> Reply:
        return self._run_in_container(
            via,
            lambda container: ovsdb_commands.restore_rows(self.api, container, database, transaction),
            modifies_cluster=True,
        )

    def stage_backup(self, database: Database, node: str, path: Path, name: str) -> Reply:
        if not self._get_node(node).ready:
            return Reply(255, f"cannot access the files on {node} because the node is not Ready")
        return self.directories.stage_backup(node, database, path.read_bytes(), name)

    def query_ports(self, via: str, transaction: bytes) -> Reply:
        return self._run_in_container(via, lambda container: port_access.transact(self.api, container, transaction))

    def delete_ports(self, via: str, transaction: bytes) -> Reply:
        return self._run_in_container(
            via, lambda container: port_access.transact(self.api, container, transaction), modifies_cluster=True
        )

    def list_port_owners(self, resource: OwnerResource) -> Iterator[Object] | None:
        return port_access.list_owners(self.api, resource)

    def _list_ovs_containers(self, selector: str) -> list[ContainerRef]:
        """Return the running containers of ovn-controller in the selected pods on Ready nodes."""
        ready = {
            item["metadata"]["name"]
            for item in self.objects.list("Node", "")
            if kube_objects.parse_node(item, ()).ready
        }
        pods = [pod for pod in self._list_pods(selector) if pod["spec"].get("nodeName") in ready]
        namespace = self.installation.namespace
        return [
            ContainerRef(namespace, pod["metadata"]["name"], OVS_CONTAINER)
            for pod in pods
            if kube_objects.is_container_running(pod, OVS_CONTAINER)
        ]

    def reconnect_agents(self, addresses: tuple[str, ...]) -> Reply:
        self._about_to_change()
        containers = self._list_ovs_containers(f"app={OVS_APP}")
        return ovsdb_commands.reconnect(self.api, containers, addresses, self.check_can_change)

    def reset_agents(self) -> Reply:
        """Make each ovn-controller forget the sb log index that it last saw, so that it accepts a rebuilt sb.

        Nodes that are not Ready are skipped, because a restarted ovn-controller does not remember the old log index.
        Raises :class:`StepFailed`, which lists the pods in which the reset failed.
        """
        self._about_to_change()
        namespace, containers = self.installation.namespace, self._list_ovs_containers(OVS_POD_SELECTOR)
        pending, reset = containers, ("ovn-appctl", "-t", "ovn-controller", "sb-cluster-state-reset")
        for _ in range(MAX_RESET_ATTEMPTS):
            pending = [container for container in pending if not ovsdb_commands.run(self.api, container, *reset).ok]
        if pending:
            raise StepFailed(
                f"failed to reset {len(pending)} of {len(containers)} ovn-controller instances: "
                f"{', '.join(container.pod for container in pending)}",
                why="without a reset, ovn-controller rejects the new sb as stale, and its node keeps the old flows",
                todo=f"restart each listed pod, starting with: kubectl delete pod -n {namespace} {pending[0].pod}",
            )
        return Reply(0, f"{len(containers)} of {len(containers)} reset")

    def remove_chassis(self, node: str) -> Reply:
        namespace, container = self.installation.namespace, self.installation.container
        pods = (kube_objects.parse_pod(item, container, self.start_time) for item in self._list_pods(f"app={CENTRAL}"))
        # Exclude the pods of failed nodes, which are not Ready or are terminating.
        pod = next((pod.name for pod in pods if pod.ready and not pod.terminating), None)
        if pod is None:
            return Reply(1, "no ovn-central pod is Ready")
        command = chassis_delete_command(node, has_node_object=self.objects.find("Node", "", node) is not None)
        self._about_to_change()
        return ovsdb_commands.run(self.api, ContainerRef(namespace, pod, container), *command)

    def set_aside(self, node: str, names: tuple[str, ...]) -> Reply:
        if not self._get_node(node).ready:
            return Reply(255, f"cannot access the files on {node} because the node is not Ready")
        return self.directories.set_aside(node, names)

    # -- cleanup -------------------------------------------------------------------------------------------------------

    def close(self) -> None:
        """Release the lock, which is the only resource that needs cleanup."""
        lock, self.lock = self.lock, None
        if lock is not None:
            lock.release()
