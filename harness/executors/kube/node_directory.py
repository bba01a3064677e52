"""Read and clear a node's database directory, through an existing pod that mounts it or a temporary helper pod.

The Kube-OVN documentation deletes the files with ``rm -rf``. This module renames them, so that they can be restored.
"""

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager

from harness.cluster import CENTRAL, Database, DatabaseCopy, NodeFiles
from harness.cluster.backups.restore_records import InstalledCluster
from harness.cluster.backups.scripts import CHECK_CONVERSION, STAGE, TIMER_OPTION
from harness.cluster.database_copy import LAST_COPY
from harness.cluster.file_checks import FileReading, database_for_file
from harness.cluster.file_states import FileProblem, FileState
from harness.cluster.installation import Installation
from harness.cluster.kube_objects import is_container_running
from harness.errors import Inconclusive, StepFailed
from harness.executor import Reply
from harness.executors.backend import FIELD_MANAGER, RETRY_DELAY, ApiRequestError, Object
from harness.executors.kube import pod_exec
from harness.executors.kube.api import ApiServerClient
from harness.executors.kube.file_checks import CHECK_FILE_SCRIPT, READ_FILES_SCRIPT, check_file, parse_readings
from harness.executors.kube.pod_exec import (
    FREE_MEMORY_SCRIPT,
    LIMIT_MEMORY_SCRIPT,
    ContainerRef,
    ExecOutcome,
    ExecResult,
)

POD_START_TIMEOUT = 90.0
COMMAND_TIMEOUT = 30.0
"""The timeout for listing or renaming files, in seconds. The scripts sync only the file system of the database
directory, because syncing a whole node can take minutes.
"""
DATABASE_TIMEOUT = 1500.0
"""The timeout for a command that processes whole databases, in seconds. A 50 MB database has taken 70 s on a busy
machine.
"""

POD_LIFETIME = 1700
"""The time after which a helper pod exits if it was not deleted, in seconds. It exceeds the startup timeout plus the
longest command timeout.
"""

RESERVED_LIFETIME = 4 * 3600
"""The lifetime of a helper pod that is reserved for a whole recovery, which converts and reads several databases."""

_LOCK_LABEL = "ovnswap/holds-lock"
"""The label of the helper pods that a run created while it held the cluster's lock."""

DATA_PLANE_APPS = ("ovs", "ovs-dpdk")
"""The ``app`` labels of the ovs-ovn pods, in which ovnswap never runs ovsdb-tool.

ovsdb-tool can need a lot of memory, and an OOM kill in these pods interrupts the node's traffic. It cannot be limited
reliably either, because a privileged container may not see its own memory limit.
"""

LIST_SCRIPT = """if [ -d "$1" ]; then ls -1A "$1" || exit; fi
cd "${1%/*}/" || exit
for file in "${1##*/}".removed-*/ovn?b_db.db; do [ ! -e "$file" ] || echo "$file"; done
"""
"""A script that lists the database directory ``$1``.

Earlier ovnswap releases moved database files to sibling directories named ``*.removed-*``. The script also lists those
files, each with its directory.
"""
SET_ASIDE_SCRIPT = """set -e
cd "$1"
stamp=$2
shift 2
for name in "$@"; do
  [ -e "$name" ] || continue
  mv "$name" "$name.aside-$stamp"
  echo "$name.aside-$stamp"
done
sync -f . 2>/dev/null || sync
"""
# This script creates a new single-server cluster from the data in an old database file. It keeps the old file under a
# second name, and only then moves the new file into place. The name must exist throughout, because a pod that
# starts on the first node without a file bootstraps an empty cluster.
# The script briefly runs a server on the new file to write a first log entry. Without an entry, check-cluster
# fails, and Kube-OVN's start script (start-db.sh, ovn_db_pre_start) would replace the file with one that tries to join
# the lost members. The script prints the new cluster ID and the second name.
BOOTSTRAP_SCRIPT = f"""set -- "$1" "$6" "$2" "$3" "$4" "$5" "$7"
{TIMER_OPTION}{CHECK_CONVERSION}set -e
old=$2 file=$3 header=$4 kept=$5 stamp=$6 new=$d/new
cluster=$(ovsdb-tool db-cid "$old")
kept="$kept${{cluster%%-*}}-"
local=$(ovsdb-tool db-local-address "$old")
ovsdb-tool $(timer_option "$old") create-cluster "$new" "$d/db" "${{local%%:*}}:[$7]:${{local##*:}}"
at=$(mktemp -d)
ovsdb-server --detach --no-chdir -vconsole:off -vsyslog:off --pidfile="$at/pid" --unixctl="$at/ctl" "$new"
for _ in 1 2 3 4 5 6 7 8 9 10; do ovsdb-tool check-cluster "$new" 2>/dev/null && break || sleep 1; done
ovs-appctl -T 10 -t "$at/ctl" exit
ovsdb-tool check-cluster "$new"
ovsdb-tool db-cid "$new"
chown "$(stat -c %u:%g "$old")" "$new"
ln "$old" "$file$kept$stamp"
[ "$old" = "$file" ] || [ ! -e "$file" ] || ln "$file" "$file.aside-$stamp"
mv -f "$new" "$file"
[ ! -e "$header" ] || mv "$header" "$header.aside-$stamp"
sync -f . 2>/dev/null || sync
echo "$file$kept$stamp"
"""
# The node's servers may still be running, so the check must not exhaust its memory.
_CHECK_CONVERSION_SCRIPT = FREE_MEMORY_SCRIPT + LIMIT_MEMORY_SCRIPT + CHECK_CONVERSION


class NodeDirectories:
    """Access to the nodes' database directories, for listing, reading and renaming files."""

    def __init__(
        self, api: ApiServerClient, installation: Installation, guard: Callable[[], None], *, may_create: bool
    ) -> None:
        self._api = api
        self._installation = installation
        self._guard = guard
        self._may_create = may_create
        self._checksums: dict[tuple[str, str], str] = {}
        """The checksum with which each file last passed its check, by node and file name."""
        self._reserved: dict[str, ContainerRef] = {}
        self._shared: dict[str, ExitStack] | None = None
        """The cleanup of each pod that :meth:`share_pods` keeps running, by node. It is None outside that block."""
        self._holds_lock = False

    def list_files(self, node: str, pods: list[Object]) -> tuple[str, ...] | None:
        """Return the sorted file names, or None if listing failed. ``pods`` are the pods of Kube-OVN's namespace."""
        return self.inspect(node, pods, lambda _name: False).names

    def inspect(self, node: str, pods: list[Object], should_read: Callable[[str], bool]) -> NodeFiles:
        """List the directory and read the database files that ``should_read`` selects by name.

        Failures are returned in ``NodeFiles.problems``, so an unreadable file or directory never looks empty.
        """
        failed = FileState.UNREAD if self._may_create else FileState.DEFERRED
        result = self._run_in_existing_pod(node, pods, LIST_SCRIPT, (), COMMAND_TIMEOUT)
        if not result.ok and self._may_create:
            result = self._read_in_new_pod(node, LIST_SCRIPT, (), COMMAND_TIMEOUT)
        if not result.ok:
            return NodeFiles(node, None, problems=(FileProblem("", failed, result.text),))
        names = tuple(sorted(result.stdout_text.splitlines()))
        readings = self._read_files(
            node, pods, [name for name in names if database_for_file(name) and should_read(name)]
        )
        copies = tuple(reading for reading in readings if isinstance(reading, DatabaseCopy))
        return NodeFiles(node, names, copies, tuple(item for item in readings if isinstance(item, FileProblem)))

    def check_file(self, node: str, pods: list[Object], name: str) -> FileProblem | None:
        """Run ``ovsdb-tool check-cluster`` on the file ``name``, and return None if it passes.

        If the check does not finish in a running pod, it is retried in a helper pod, which has more memory.
        """
        pods = [pod for pod in pods if (pod["metadata"].get("labels") or {}).get("app") not in DATA_PLANE_APPS]
        arguments = CHECK_FILE_SCRIPT, (name, self._checksums.get((node, name), "")), DATABASE_TIMEOUT

        def record_checksum(result: ExecResult) -> ExecResult:
            self._checksums[node, name] = result.stdout_text.strip() if result.ok else ""
            return result

        problem = check_file(name, lambda: record_checksum(self._run_in_existing_pod(node, pods, *arguments)))
        if problem is not None and problem.state is not FileState.DAMAGED and self._may_create:
            return check_file(name, lambda: record_checksum(self._read_in_new_pod(node, *arguments)))
        return problem

    def set_aside(self, node: str, names: tuple[str, ...]) -> Reply:
        """Rename the given files in the directory. The reply's text lists their new names.

        Raises :class:`StepFailed` if no pod starts on the node, and :class:`Inconclusive` if the response was lost.
        """
        operation = f"renaming {', '.join(names)} on {node}"
        why = "the files may or may not have been renamed"
        result = self._modify_files(node, operation, why, SET_ASIDE_SCRIPT, self._timestamp(), *names)
        if not result.ok:
            return Reply(result.code or 1, result.text)
        renamed = ", ".join(sorted(result.stdout_text.splitlines()))
        return Reply(0, f"{self._installation.directory}/: {renamed}" if renamed else "no files found")

    def bootstrap_cluster(self, node: str, database: Database, source: str, address: str) -> Reply:
        """Bootstrap a new cluster from the data in the file ``source``, with one server at the node's ``address``.

        The reply's text is the name under which the old file was kept. Raises the same errors as :meth:`set_aside`.
        """
        operation = f"bootstrapping a new cluster from {database.file} on {node}"
        why = "the new cluster may or may not have been created; the old file is preserved"
        arguments = database.file, database.header, LAST_COPY, self._timestamp(), source, address
        result = self._modify_files(node, operation, why, BOOTSTRAP_SCRIPT, *arguments, timeout=DATABASE_TIMEOUT)
        if result.ok and len(words := result.stdout_text.split()) >= 2:
            *_, cluster_id, kept_name = words
            return Reply(0, kept_name, installed=InstalledCluster(database, cluster_id))
        return Reply(0 if result.ok else result.code or 1, result.text)

    def stage_backup(self, node: str, database: Database, content: bytes, name: str) -> Reply:
        """Store the backup ``content`` as the clustered file ``name``. Raises the same errors as :meth:`set_aside`."""
        operation, why = f"copying the backup to {node}", "no database file was changed"
        arguments = database.file, name, str(len(content))
        result = self._modify_files(node, operation, why, STAGE, *arguments, timeout=DATABASE_TIMEOUT, stdin=content)
        return Reply(0 if result.ok else result.code or 1, result.text)

    def check_conversion(self, node: str, source: str) -> Reply:
        """Convert the file ``source`` as :meth:`bootstrap_cluster` would, in a helper pod, and discard the result."""
        result = self._read_in_new_pod(node, _CHECK_CONVERSION_SCRIPT, (source,), DATABASE_TIMEOUT)
        return Reply(0 if result.ok else result.code or 1, result.text)

    def _timestamp(self) -> str:
        return f"{self._api.server_now():%Y%m%dT%H%M%SZ}"

    def _modify_files(
        self,
        node: str,
        operation: str,
        reason: str,
        script: str,
        *arguments: str,
        timeout: float = COMMAND_TIMEOUT,
        stdin: bytes = b"",
    ) -> ExecResult:
        """Run a script that changes the node's database directory, in a helper pod.

        Raises :class:`Inconclusive` if the response is lost. ``operation`` and ``reason`` are the subject and the
        explanation in that error.
        """
        self._guard()
        result = self._run_in_new_pod(node, script, arguments, timeout, stdin)
        if result.is_outcome_unknown:
            raise Inconclusive(
                f"{operation}: {result.error}", why=reason, todo="rerun the command, which checks the files first"
            )
        return result

    def _read_files(self, node: str, pods: list[Object], names: Sequence[str]) -> list[FileReading]:
        """Read the files in a running pod, and retry those that failed in a helper pod, which has more memory."""
        if not names:
            return []
        pods = [pod for pod in pods if (pod["metadata"].get("labels") or {}).get("app") not in DATA_PLANE_APPS]
        result = self._run_in_existing_pod(node, pods, READ_FILES_SCRIPT, names, DATABASE_TIMEOUT)
        readings = parse_readings(names, result, FileState.DEFERRED)
        retry = [
            name
            for name, items in readings.items()
            if any(isinstance(item, FileProblem) and item.state is not FileState.DAMAGED for item in items)
        ]
        if retry and self._may_create:
            result = self._read_in_new_pod(node, READ_FILES_SCRIPT, retry, DATABASE_TIMEOUT)
            readings |= parse_readings(retry, result, FileState.UNREAD)
        return [item for items in readings.values() for item in items]

    def _run_in_existing_pod(
        self, node: str, pods: list[Object], script: str, arguments: Sequence[str], timeout: float
    ) -> ExecResult:
        if (mounted := self._find_mount(node, pods)) is None:
            return ExecResult(ExecOutcome.NOT_STARTED, None, b"", b"", "no suitable pod mounts the directory")
        container, path = mounted
        return pod_exec.run(self._api, container, ["sh", "-c", script, "sh", path, *arguments], timeout)

    def _read_in_new_pod(self, node: str, script: str, arguments: Sequence[str], timeout: float) -> ExecResult:
        try:
            return self._run_in_new_pod(node, script, arguments, timeout)
        except StepFailed as error:
            return ExecResult(ExecOutcome.NOT_STARTED, None, b"", b"", error.seen)

    # -- existing pods that mount the directory ------------------------------------------------------------------------

    def _find_mount(self, node: str, pods: list[Object]) -> tuple[ContainerRef, str] | None:
        return find_mount((pod for pod in pods if pod["spec"].get("nodeName") == node), self._installation.directory)

    # -- helper pods ----------------------------------------------------------------------------------------------

    def dry_run_pod(self, node: str) -> None:
        """Submit the helper pod for ``node`` with ``dryRun=All``. Raise :class:`StepFailed` if it is rejected."""
        self._create_helper_pod(node, POD_LIFETIME, dry_run="All")

    def delete_abandoned_pods(self) -> None:
        """Delete the helper pods of the lock's earlier holders, because they block ``kubectl drain``.

        Call this right after acquiring the lock. Later pods get a label by which the next holder recognizes them. The
        pods of a command without the lock are kept. Release 0.4.0 set no label, but reserved pods only under the lock.
        """
        namespace = self._installation.namespace
        pods = self._api.read("core", "list_namespaced_pod", namespace, label_selector="app=ovnswap-files")["items"]
        for pod in pods:
            name = pod["metadata"]["name"]
            if (
                _LOCK_LABEL in pod["metadata"]["labels"]
                or pod["spec"].get("activeDeadlineSeconds") == RESERVED_LIFETIME
            ):
                self._api.notify(f"deleting the helper pod {name} of an earlier run")
                self._delete_helper_pod(name)
        self._holds_lock = True

    @contextmanager
    def share_pods(self) -> Iterator[None]:
        """Keep each helper pod that starts in the block until the block ends, or :meth:`reserve_pod` takes it over.

        While ovn-central is stopped, planning reads every node several times. Each new pod would prolong the outage.
        """
        shared: dict[str, ExitStack] = {}
        self._shared = shared
        try:
            yield
        finally:
            self._shared = None
            for cleanup in shared.values():
                cleanup.close()

    @contextmanager
    def reserve_pod(self, node: str) -> Iterator[ExecResult]:
        """Keep a helper pod running on ``node`` for all commands in the block, and yield the result of a trial exec.

        Raises :class:`StepFailed` if the pod does not start.
        """
        with (self._shared or {}).pop(node, ExitStack()) as cleanup:
            if self._find_reserved_pod(node) is None:
                cleanup.enter_context(self._start_reserved_pod(node))
            yield self._exec(self._reserved[node], ["true"], COMMAND_TIMEOUT)

    def _start_reserved_pod(self, node: str) -> ExitStack:
        """Start the pod for all further commands on ``node``, and return the stack that deletes it."""
        self._api.notify(f"starting a helper pod on {node} to access its database files")
        cleanup = ExitStack()
        self._reserved[node] = cleanup.enter_context(self._helper_pod(node, RESERVED_LIFETIME))
        cleanup.callback(self._reserved.pop, node, None)
        return cleanup

    def _find_reserved_pod(self, node: str) -> ContainerRef | None:
        """Return the node's reserved pod if it is still running."""
        if (reserved := self._reserved.get(node)) is None:
            return None
        item = self._api.find("core", "read_namespaced_pod", reserved.pod, reserved.namespace)
        if item is None or not is_container_running(item, "files") or item["metadata"].get("deletionTimestamp"):
            return None
        return reserved

    def _run_in_new_pod(
        self, node: str, script: str, arguments: Sequence[str], timeout: float, stdin: bytes = b""
    ) -> ExecResult:
        """Run ``script`` in the helper pod that :meth:`reserve_pod` keeps on the node, or else in a temporary one."""
        directory = self._installation.directory.rpartition("/")[2]
        command = ["sh", "-c", script, "sh", f"/node/{directory}", *arguments]
        if self._shared is not None and node not in self._reserved:
            self._shared[node] = self._start_reserved_pod(node)
        if (reserved := self._find_reserved_pod(node)) is not None:
            return self._exec(reserved, command, timeout, stdin)
        with self._helper_pod(node, POD_LIFETIME) as container:
            return self._exec(container, command, timeout, stdin)

    def _exec(self, container: ContainerRef, command: Sequence[str], timeout: float, stdin: bytes = b"") -> ExecResult:
        result = pod_exec.run(self._api, container, command, timeout, stdin)
        # Retry once, because the kubelet reports Running shortly before exec works.
        if result.verdict is ExecOutcome.NOT_STARTED:
            time.sleep(2 * RETRY_DELAY)
            result = pod_exec.run(self._api, container, command, timeout, stdin)
        return result

    @contextmanager
    def _helper_pod(self, node: str, lifetime: int) -> Iterator[ContainerRef]:
        name, namespace = self._create_helper_pod(node, lifetime), self._installation.namespace
        try:
            self._wait_until_running(name, node)
            yield ContainerRef(namespace, name, "files")
        finally:
            self._delete_helper_pod(name)

    def _delete_helper_pod(self, name: str) -> None:
        namespace = self._installation.namespace
        for _ in range(3):  # A failure is ignored, because the pod ends by itself.
            try:
                self._api.request("core", "delete_namespaced_pod", name, namespace, grace_period_seconds=0)
                break
            except ApiRequestError as failure:
                if not failure.is_transient:
                    break
                time.sleep(RETRY_DELAY)

    def _create_helper_pod(self, node: str, lifetime: int, **options: str) -> str:
        """Create a helper pod, retrying transient errors, and return its name."""
        name, namespace = f"ovnswap-files-{time.time_ns() % 10**12:012d}", self._installation.namespace
        # Add a suffix, because a reserved pod would have the same name if the clock has not advanced since.
        name += f"-{len(self._reserved)}" if self._reserved else ""
        central = self._api.find("apps", "read_namespaced_deployment", CENTRAL, namespace)
        template = central["spec"]["template"]["spec"] if central is not None else {}
        parent = self._installation.directory.rpartition("/")[0] or "/"
        body = pod_body(name, self._installation, template, node, parent, lifetime)
        if self._holds_lock:
            body["metadata"]["labels"][_LOCK_LABEL] = "true"
        options["field_manager"] = FIELD_MANAGER
        deadline, may_exist = time.monotonic() + self._api.retry_timeout, False
        while True:
            try:
                self._api.request("core", "create_namespaced_pod", namespace, body, **options)
                return name
            except ApiRequestError as failure:
                if failure.status == 409 and may_exist:  # An earlier attempt succeeded, but its response was lost.
                    return name
                if not failure.is_transient or time.monotonic() >= deadline:
                    raise _creation_error(node, namespace, failure) from None
                may_exist = may_exist or failure.sent
            time.sleep(RETRY_DELAY)

    def _wait_until_running(self, name: str, node: str) -> None:
        deadline = time.monotonic() + POD_START_TIMEOUT
        reason = "Pending"
        while time.monotonic() < deadline:
            if (item := self._api.find("core", "read_namespaced_pod", name, self._installation.namespace)) is None:
                break
            if is_container_running(item, "files"):
                return
            status = item.get("status", {})
            states = [
                state
                for container in status.get("containerStatuses") or []
                for state in (container.get("state") or {}).values()
            ]
            reasons = (f"{state.get('reason', '')} {state.get('message', '')}".strip() or "unknown" for state in states)
            reason = next(reasons, status.get("reason") or status.get("phase", reason))
            if status.get("phase") in ("Failed", "Succeeded"):
                break
            time.sleep(RETRY_DELAY / 2)
        raise StepFailed(
            f"helper pod {name} on {node} did not start within {POD_START_TIMEOUT:g} s: {reason}",
            why="the plan needs it to reach the database files",
            todo=f"check the kubelet and the image on {node}, then rerun the command; keep the database files there",
        )


def _creation_error(node: str, namespace: str, failure: ApiRequestError) -> StepFailed:
    allow = f"allow pods labeled app=ovnswap-files in {namespace} (Pod Security, admission policies, quotas)"
    return StepFailed(
        f"failed to create the helper pod on {node}: {failure.reason}",
        why="the plan needs a pod with a hostPath volume to reach the database files",
        todo=f"{'wait until the API server responds' if failure.is_transient else allow}, then rerun the command",
    )


def pod_body(
    name: str, installation: Installation, template: Object, node: str, parent: str, lifetime: int = POD_LIFETIME
) -> Object:
    """Return the manifest of an idle pod on ``node`` that mounts ``parent`` at /node and exits after ``lifetime``.

    The pod sets ``nodeName``, so labels, taints and the scheduler do not affect it. It uses the host network, so it
    does not depend on the pod network, and ovn-central's image, which the node already has. Since Kubernetes 1.35, the
    kubelet may require the image's pull secret even for a cached image. The pod therefore copies the pull secrets and
    service account from ovn-central's ``template``.
    """
    account = {key: template[key] for key in ("serviceAccountName", "imagePullSecrets") if template.get(key)}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": "ovnswap-files", "app.kubernetes.io/managed-by": "ovnswap"}},
        "spec": {
            "nodeName": node,
            "hostNetwork": True,
            "restartPolicy": "Never",
            "activeDeadlineSeconds": lifetime,
            "terminationGracePeriodSeconds": 0,
            **account,
            "automountServiceAccountToken": False,
            "enableServiceLinks": False,
            "tolerations": [{"operator": "Exists"}],
            "containers": [
                {
                    "name": "files",
                    "image": installation.image,
                    "imagePullPolicy": "IfNotPresent",
                    "command": ["sleep", str(lifetime)],
                    "securityContext": {"runAsUser": 0},
                    "volumeMounts": [{"name": "node", "mountPath": "/node"}],
                }
            ],
            "volumes": [{"name": "node", "hostPath": {"path": parent}}],
        },
    }


def list_host_mounts(spec: Object) -> Iterator[tuple[str, str, str]]:
    """Yield (container, path in the container, path on the node) for each hostPath mount in a pod's ``spec``."""
    volumes = {volume["name"]: (volume.get("hostPath") or {}).get("path") for volume in spec.get("volumes") or []}
    for container in spec["containers"]:
        for mount in container.get("volumeMounts") or []:
            if (host_path := volumes.get(mount["name"])) and not mount.get("subPath"):
                yield container["name"], mount["mountPath"], host_path.rstrip("/")


def find_mount(pods: Iterable[Object], host_path: str) -> tuple[ContainerRef, str] | None:
    """Return a running container that mounts ``host_path``, and the path in that container."""
    for pod in pods:
        metadata = pod["metadata"]
        for container, path, mounted in list_host_mounts(pod["spec"]):
            if mounted == host_path and is_container_running(pod, container) and not metadata.get("deletionTimestamp"):
                return ContainerRef(metadata["namespace"], metadata["name"], container), path
    return None
