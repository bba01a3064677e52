"""The executor code that all backends share. It reads and changes Kubernetes objects through a :class:`Backend`."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from operator import is_
from pathlib import Path
from typing import Any, NamedTuple

from harness.cluster import (
    CENTRAL,
    DATABASES,
    ClusterView,
    Database,
    Node,
    Pod,
    Report,
    RolloutStatus,
    Versions,
    Workload,
    installers,
    kube_objects,
    rollouts,
    saved_fields,
)
from harness.cluster.addresses import split_list
from harness.cluster.installation import Installation
from harness.cluster.names import MONITOR
from harness.cluster.rollout_order import HOLD_SECONDS, is_updated
from harness.cluster.rollouts import mark_pods_behind
from harness.cluster.runs.commands import CommandRunner
from harness.cluster.runs.lab_state import CheckerAction, PodStop
from harness.cluster.view import OmittedWorkers
from harness.errors import Inconclusive, StepFailed, WaitTimeout
from harness.executor import Reply, Timing
from harness.executors.backend import FIELD_MANAGER, RETRY_DELAY, ApiRequestError, Backend, Object, ObjectApi


class ObjectPatcher:
    """A client that patches and deletes Kubernetes objects, detects concurrent changes and handles lost responses.

    A Deployment's resourceVersion changes whenever its pods do, so a patch based on an earlier read would often
    conflict needlessly. This class compares ``generation`` instead, which counts only changes to the spec. It reads the
    object again, checks that the generation is the expected one, and uses that read's resourceVersion in the patch.

    The expected generation is the result of this run's last change. Before any change, it comes from the first read
    after acquiring the cluster lock, or from the latest read if there is no lock. ``door`` is the backend that sends
    the requests.
    """

    def __init__(self, door: Backend, namespace: str) -> None:
        self._backend = door
        self._namespace = namespace
        self._baselines: dict[tuple[str, str], Object] = {}
        self.resumed_rollouts: set[str] = set()
        """The names of the Deployments whose rollout this run has resumed."""
        self.dry_run = False
        """Whether changes are sent as server-side dry runs."""

    def set_baseline(self, kind: str, item: Object) -> None:
        """Remember this version of a workload. A later version with another spec indicates a concurrent change."""
        self._baselines[kind, item["metadata"]["name"]] = item

    def newest_version(self, kind: str, item: Object) -> Object:
        """Return ``item``, a workload from a list response, or a newer version of it that this run has written.

        A list response can be older than this run's last patch. In that case, the response to the patch is returned. If
        the run has no lock or has not seen the workload before, ``item`` is also saved with :meth:`set_baseline`.
        """
        baseline = self._baselines.get((kind, item["metadata"]["name"]))
        if self._backend.lock is None or baseline is None:
            self.set_baseline(kind, item)
        elif _generation(item) < _generation(baseline) and item["metadata"].get("uid") == baseline["metadata"].get(
            "uid"
        ):
            return baseline
        return item

    def patch_workload_spec(self, kind: str, name: str, spec: Callable[[Object], Object | None]) -> None:
        """Patch a workload's spec. ``spec`` builds the patch from the current object, or returns None to skip it.

        Raises :class:`StepFailed` if another client changed the workload or the API server rejects the patch. Raises
        :class:`Inconclusive` if it is unknown whether the patch was applied.
        """
        self.patch_workload(kind, name, lambda item: None if (fields := spec(item)) is None else {"spec": fields})

    def patch_workload(self, kind: str, name: str, build_patch: Callable[[Object], Object | None]) -> None:
        """Patch a workload like :meth:`patch_workload_spec`, but with a patch that can also contain metadata."""
        label, sent = f"{kind.lower()}/{name}", False
        deadline = self._deadline()
        while True:
            item = self._backend.objects.find(kind, self._namespace, name)
            if item is None:
                raise StepFailed(f'{kind.lower()}s.apps "{name}" not found in {self._namespace}')
            changes = build_patch(item)
            if changes is None:
                if sent:  # An earlier attempt succeeded, but its response was lost.
                    self._remember_version(kind, item)
                return
            self._check_unchanged(kind, item, label)
            # Retrying after a lost response is safe. If the first patch was applied, the resourceVersion has changed.
            metadata = {**changes.get("metadata", {}), "resourceVersion": item["metadata"]["resourceVersion"]}
            patch = {**changes, "metadata": metadata}
            changed = self._patch(label, deadline, kind, self._namespace, name, patch)
            sent = True
            if changed is not None:
                if not self.dry_run:
                    self.set_baseline(kind, changed)
                return

    def _remember_version(self, kind: str, item: Object) -> None:
        """Save ``item`` as the expected version of the workload after a patch, unless another client also changed it.

        An increase of one generation is assumed to be this run's own patch. A larger increase means that another client
        changed the spec too. The old version is then kept, so that the next patch detects the concurrent change.
        """
        before = self._baselines.get((kind, item["metadata"]["name"]))
        if not self.dry_run and (before is None or _generation(item) <= _generation(before) + 1):
            self.set_baseline(kind, item)

    def pause_rollout(self, name: str) -> None:
        """Pause a Deployment's rollout. Raises :class:`StepFailed` if the API server rejects the patch.

        A rollout that this run resumed must not continue unattended, so it is paused even if this run has lost the
        cluster lock. The exception is when another run has taken over the lock, because that run now controls the
        rollout.

        The patch also ends a hold of the rollout. It has no resourceVersion precondition. Transient errors are retried
        until the retry timeout expires.
        """
        patch: Object = {"spec": {"paused": True}}
        known = self._baselines.get(("Deployment", name))
        if known is not None and known["spec"].get(saved_fields.MIN_READY_SECONDS) == HOLD_SECONDS:
            patch = rollouts.build_pause_patch(saved_fields.read_trusted(known))
        deadline, was_resumed = self._deadline(), name in self.resumed_rollouts
        request = f"deployment/{name}", deadline, "Deployment", self._namespace, name
        item = None
        while item is None:
            if was_resumed and self._is_taken_over(f"deployment/{name}", deadline):
                return
            item = self._patch(*request, patch, skip_lock_check=was_resumed)
        self.resumed_rollouts.discard(name)
        self._remember_version("Deployment", item)

    def _is_taken_over(self, label: str, deadline: float) -> bool:
        """Check whether another run has taken over the lock. Retry until the deadline if there is no response."""
        while self._backend.lock is not None:
            try:
                return bool(self._backend.lock.is_taken_over())
            except ApiRequestError as failure:
                self._back_off_or_raise(label, failure, deadline)
        return False

    def _check_unchanged(self, kind: str, item: Object, label: str) -> None:
        before = self._baselines.get((kind, item["metadata"]["name"]))
        if before is None or _generation(before) == _generation(item):
            return
        old, new, changed_by = (
            before["spec"],
            item["spec"],
            kube_objects.describe_last_manager(item, FIELD_MANAGER, before),
        )
        fields = {*kube_objects.differing_fields(new, old), *kube_objects.differing_fields(old, new)} - {"paused"} or {
            "paused"
        }
        raise StepFailed(
            f"{label} was modified{changed_by} during this run (generation "
            f"{_generation(before)} to {_generation(item)}): "
            f"{', '.join(sorted(fields))}",
            why="the plan is based on the previous spec",
            todo=installers.conflict_remediation(item["metadata"])
            + "; this also rolls out that change unless you revert it first" * (item["spec"].get("paused") is True),
        )

    def patch_node(self, name: str, patch: Object) -> None:
        self._patch_with_retry("Node", "", name, patch)

    def patch_pod(self, name: str, patch: Object) -> None:
        self._patch_with_retry("Pod", self._namespace, name, patch)

    def _patch_with_retry(self, kind: str, namespace: str, name: str, patch: Object) -> None:
        """Send an idempotent patch, and retry transient errors until the deadline."""
        deadline = self._deadline()
        while self._patch(f"{kind.lower()} {name}", deadline, kind, namespace, name, patch) is None:
            continue

    def delete(self, kind: str, name: str, *, missing_ok: bool = False) -> None:
        """Delete a pod or node. A UID precondition protects a newer object with the same name."""
        deadline = self._deadline()
        namespace = self._namespace if kind == "Pod" else ""
        item = self._backend.objects.find(kind, namespace, name)
        if item is None and not missing_ok:
            raise StepFailed(f'{kind.lower()}s "{name}" not found')
        while item is not None and item["metadata"].get("deletionTimestamp") is None:
            uid = item["metadata"]["uid"]
            self._backend.check_can_change()
            try:
                self._backend.objects.delete(kind, namespace, name, uid, dry=self.dry_run)
                return
            except ApiRequestError as failure:
                if failure.status == 404:
                    return
                self._back_off_or_raise(f"{kind.lower()} {name}", failure, deadline)
            item = self._backend.objects.find(kind, namespace, name)
            if item is not None and item["metadata"]["uid"] != uid:
                return

    def _deadline(self) -> float:
        return self._backend.now() + self._backend.objects.retry_timeout

    def _patch(
        self,
        label: str,
        deadline: float,
        kind: str,
        namespace: str,
        name: str,
        patch: Object,
        *,
        skip_lock_check: bool = False,
    ) -> Object | None:
        """Send a patch once. Return the updated object, or None if the caller should read it again and retry.

        ``skip_lock_check`` skips the check that this run may change the cluster.
        """
        if not skip_lock_check:
            self._backend.check_can_change()
        try:
            return self._backend.objects.patch(kind, namespace, name, patch, dry=self.dry_run)
        except ApiRequestError as failure:
            self._back_off_or_raise(label, failure, deadline)
            return None

    def _back_off_or_raise(self, label: str, failure: ApiRequestError, deadline: float) -> None:
        """Sleep briefly if the request can be retried. Otherwise, raise a user-facing error."""
        if (failure.is_transient or failure.status == 409) and self._backend.now() < deadline:
            self._backend.sleep(RETRY_DELAY)
            return
        if not failure.is_transient and failure.status != 401:
            raise StepFailed(
                f"{label}: {failure.reason}",
                why=_describe_rejection(failure),
                todo="fix the cause, then rerun the command",
            ) from None
        if failure.sent:
            raise Inconclusive(
                f"{label}: {failure.reason}",
                why="the change may or may not have been applied",
                todo="when the API server responds again, check the object and rerun the command",
            ) from None
        raise self._backend.objects.to_user_error(failure, f"change {label}") from None


def _generation(item: Object) -> int:
    generation: int = item["metadata"].get("generation", 0)
    return generation


def _describe_rejection(failure: ApiRequestError) -> str:
    return {
        403: "permission denied",
        404: "object not found",
        409: "every attempt conflicted with another client's update",
        422: "the API server rejected the change as invalid",
    }.get(failure.status, "the API server rejected the request")


def environment_patch(kind_of_template: Object, variable: str, value: str) -> Object | None:
    """Return the spec patch equivalent to ``kubectl set env -c``, or None if the variable already has this value.

    ``kind_of_template`` is the Deployment or DaemonSet to patch.
    """
    template = kind_of_template["spec"]["template"]["spec"]
    name = kube_objects.container_with_variable(template, variable)
    if kube_objects.container_environment(template, name).get(variable) == value:
        return None
    entry = {"name": variable, "value": value, "valueFrom": None}
    return {"template": {"spec": {"containers": [{"name": name, "env": [entry]}]}}}


def build_unrestricted_env_patch(workload: Object, variable: str, value: str) -> Object | None:
    """Return the spec patch equivalent to ``kubectl set env`` without ``-c``, or None if it would change nothing."""
    template, entry = workload["spec"]["template"]["spec"], {"name": variable, "value": value}
    patch = {}
    for key in ("containers", "initContainers"):
        names = [container["name"] for container in template.get(key) or () if entry not in container.get("env", ())]
        if names:
            patch[key] = [{"name": name, "env": [{**entry, "valueFrom": None}]} for name in names]
    return {"template": {"spec": patch}} if patch else None


ROLLOUT_STATUS_TIMEOUT = 5.0
"""The timeout for querying a server's status while ovn-central is being rolled out, in seconds.

Kubernetes deletes the next pod once the new pod has been Ready for ``minReadySeconds``. ovnswap must pause the rollout
before then, so it cannot wait long for a slow server.
"""


def is_rolling(workloads: Iterable[Workload], pods: Iterable[Pod]) -> bool:
    """Return whether ovn-central has an unpaused rollout with pods left to replace."""
    central = next((workload for workload in workloads if workload.name == CENTRAL and workload.is_resumed), None)
    return central is not None and any(
        pod.app == CENTRAL and pod.active and not is_updated(pod, central) for pod in pods
    )


class ObjectSnapshot(NamedTuple):
    """The nodes, pods and workloads that were read from the API server to build one cluster view.

    ``central`` maps node names to their running ovn-central pods.
    """

    nodes: tuple[Node, ...]
    pods: tuple[Pod, ...]
    workloads: tuple[Workload, ...]
    central: Mapping[str, Object]


class ClusterExecutor(Backend, ABC):
    """The base class of all executors. Subclasses provide the objects, servers, node files and clock."""

    objects: ObjectApi
    lock: Any = None
    start_time: float
    installation: Installation
    versions: Versions

    def __init__(self) -> None:
        self.command_runner: CommandRunner | None = None
        self._patcher = ObjectPatcher(self, self.installation.namespace)
        self._parse_cache: dict[str, tuple[tuple[object, ...], list[tuple[Object, Any]]]] = {}

    # -- time -----------------------------------------------------------------------------------------------------

    @property
    @abstractmethod
    def timing(self) -> Timing: ...

    def wait[T](self, condition: Callable[[], T | None], timeout: float, reason: str) -> T:
        deadline = self.now() + timeout
        while True:
            result = condition()
            if result:
                return result
            remaining = deadline - self.now()
            if remaining < 1e-6:  # This is below the resolution of the lab clocks.
                raise WaitTimeout(reason, timeout)
            self.sleep(min(self.timing.poll, remaining))

    # -- observe --------------------------------------------------------------------------------------------------

    def identity(self) -> str:
        return ""

    def last_file_check_error(self, database: Database, node: str) -> str:
        return ""

    def view(self) -> ClusterView:
        objects = self._poll_objects()
        return ClusterView(
            at=self.now(),
            namespace=self.installation.namespace,
            label=self.installation.label,
            directory=self.installation.directory,
            nodes=objects.nodes,
            pods=objects.pods,
            workloads=objects.workloads,
            reports=self.ask(objects.central),
            versions=self.versions,
            lab_reports=self._query_without_kubelet(),
            omitted_workers=self._find_omitted_workers(),
        )

    def _find_omitted_workers(self) -> OmittedWorkers | None:
        return None

    def _query_without_kubelet(self) -> tuple[Report, ...]:
        """Query the servers on the nodes whose kubelet a fault has stopped. Only a lab can do this."""
        return ()

    def _poll_objects(self) -> ObjectSnapshot:
        return self._read_objects(include_all=True)

    def _read_objects(self, *, include_all: bool) -> ObjectSnapshot:
        """Read the current nodes, pods and workloads.

        If ``include_all`` is false, omit the DaemonSet pods and the nodes without ovn-central's node label.
        """
        workloads, central = self._read_workloads()
        addresses = next((w.env.get("NODE_IPS", "") for w, _ in workloads if w.name == CENTRAL), "")
        nodes = self._list_parsed(
            "Node",
            kube_objects.parse_node,
            split_list(addresses),
            labels="" if include_all else self.installation.label[0],
        )
        containers = {
            w.app: container for w, container in workloads if w.app and (include_all or w.kind != "DaemonSet")
        }
        selector = f"app in ({','.join(sorted(containers))})"
        pods = self._list_parsed("Pod", _parse_pod, containers, self.start_time, labels=selector)
        central_pods = [item for item, pod in pods if pod.app == CENTRAL]
        unsupported = (
            kube_objects.pending_template_change(central, central_pods, FIELD_MANAGER) if central is not None else ()
        )
        if central is not None:
            pods = _mark_pods_behind(pods, central, next(w for w, _ in workloads if w.name == CENTRAL))
        return ObjectSnapshot(
            nodes=tuple([node for _, node in nodes]),
            pods=tuple([pod for _, pod in pods]),
            workloads=tuple(
                [replace(w, unsupported=unsupported) if unsupported and w.name == CENTRAL else w for w, _ in workloads]
            ),
            central=self._central_pods_by_node([item for item, _ in pods]),
        )

    def _read_workloads(self) -> tuple[list[tuple[Workload, str]], Object | None]:
        """Return each workload with the name of its container, and the object of ovn-central."""
        workloads: list[tuple[Workload, str]] = []
        central: Object | None = None
        for kind in ("Deployment", "DaemonSet"):
            for item, parsed in self._list_parsed(kind, _parse_workload, kind, self.installation.container):
                if parsed is not None:
                    newest = self._patcher.newest_version(kind, item)
                    workloads.append(
                        parsed if newest is item else (kube_objects.parse_workload(kind, newest, parsed[1]), parsed[1])
                    )
                    central = newest if parsed[0].name == CENTRAL else central
        return workloads, central

    def _list_parsed[V](
        self, kind: str, parse: Callable[..., V], *args: object, labels: str = ""
    ) -> list[tuple[Object, V]]:
        """List the objects of a kind, each paired with the result of ``parse(item, *args)``.

        An item is not parsed again if the previous call listed the same Python object and had the same ``args``.
        """
        items = self.objects.list(kind, "" if kind == "Node" else self.installation.namespace, labels)
        cached_args, pairs = self._parse_cache.get(kind, ((), []))
        if cached_args != args:
            pairs = []
        if len(pairs) != len(items) or not all(map(is_, items, [item for item, _ in pairs], strict=False)):
            cached = {id(pair[0]): pair for pair in pairs}
            pairs = [cached.get(id(item)) or (item, parse(item, *args)) for item in items]
            self._parse_cache[kind] = args, pairs
        return pairs

    def _central_pods_by_node(self, pods: Iterable[Object]) -> dict[str, Object]:
        """Return each node's running ovn-central pod. If a node has two, prefer the pod that is not terminating."""
        by_node: dict[str, Object] = {}
        for item in pods:
            meta, node = item["metadata"], item["spec"].get("nodeName")
            if (meta.get("labels") or {}).get("app") != CENTRAL or not node:
                continue
            if kube_objects.is_container_running(item, self.installation.container) and (
                node not in by_node or not meta.get("deletionTimestamp")
            ):
                by_node[node] = item
        return by_node

    def rollout_status(self, kind: str, workload: str) -> RolloutStatus:
        kind = _manifest_kind(kind)
        item = self.objects.find(kind, self.installation.namespace, workload)
        if item is None:
            raise StepFailed(f'{kind.lower()}s.apps "{workload}" not found')
        try:
            return kube_objects.rollout_status(kind, item)
        except ValueError as error:
            raise StepFailed(f"error: {error}") from None

    # -- act ------------------------------------------------------------------------------------------------------

    def kick(self, database: Database, via: str, server: str) -> Reply:
        return self.send_command(database, via, "cluster/kick", database.schema, server)

    def move_leadership(self, database: Database, via: str) -> Reply:
        return self.send_command(database, via, "cluster/failure-test", "transfer-leadership")

    def compact_log(self, database: Database, via: str) -> Reply:
        return self.send_command(database, via, "ovsdb-server/compact", database.schema)

    def reconnect_sb_clients(self, node: str) -> Reply:
        return self.send_command(Database.SB, node, "ovsdb-server/reconnect")

    def set_election_timer(self, database: Database, via: str, milliseconds: int) -> Reply:
        return self.send_command(database, via, "cluster/change-election-timer", database.schema, str(milliseconds))

    def save_election_timer(self, database: Database, milliseconds: int | None) -> None:
        self._save_timer(saved_fields.ELECTION_TIMERS[database], milliseconds)

    def save_northd_probe(self, milliseconds: int | None) -> None:
        self._save_timer(saved_fields.NORTHD_PROBE, milliseconds)

    def _save_timer(self, name: str, milliseconds: int | None) -> None:
        annotations = {saved_fields.ANNOTATIONS_BY_FIELD[name]: None if milliseconds is None else str(milliseconds)}
        self._patcher.patch_workload("Deployment", CENTRAL, lambda _item: {"metadata": {"annotations": annotations}})

    def label_node(self, node: str, key: str, value: str | None) -> None:
        self._patcher.patch_node(node, {"metadata": {"labels": {key: value}}})

    def annotate_pod(self, pod: str, key: str, value: str | None) -> None:
        self._patcher.patch_pod(pod, {"metadata": {"annotations": {key: value}}})

    def scale(self, workload: str, replicas: int) -> None:
        # kube-ovn-monitor is only scaled down temporarily, so its original replica count is saved in an annotation.
        # ovn-central does not need that, because its replica count equals the number of members.
        if workload == MONITOR:
            self._set_restorable(workload, saved_fields.REPLICAS, replicas)
        else:
            self._set_spec_fields(workload, replicas=replicas)

    def patch_rollout(self, workload: str, *, min_ready_seconds: int | None = None) -> None:
        if min_ready_seconds is not None:
            self._set_restorable(workload, saved_fields.MIN_READY_SECONDS, min_ready_seconds)

    def _set_restorable(self, workload: str, field: str, value: int) -> None:
        """Set a field of a Deployment, and update the annotation that stores its original value in the same patch."""

        def build_patch(item: Object) -> Object | None:
            current = item["spec"].get(field) or 0
            patch = saved_fields.build_patch(field, value, current, saved_fields.read_trusted(item))
            return None if current == value and "metadata" not in patch else patch

        self._patcher.patch_workload("Deployment", workload, build_patch)

    def pause(self, workload: str) -> None:
        self._patcher.pause_rollout(workload)

    def resume(self, workload: str) -> None:
        self._patcher.resumed_rollouts.add(workload)
        if rollouts.is_hold_requested():
            self._patcher.patch_workload("Deployment", workload, _build_hold_patch)
        else:
            self._set_spec_fields(workload, paused=False)

    def _set_spec_fields(self, workload: str, **fields: Any) -> None:
        """Set fields of a Deployment's spec. A missing field equals 0 or false, because the API server omits those."""

        def patch(item: Object) -> Object | None:
            same = all((item["spec"].get(key) or 0) == value for key, value in fields.items())
            return None if same else fields

        self._patcher.patch_workload_spec("Deployment", workload, patch)

    def set_env(self, kind: str, workload: str, name: str, value: str) -> None:
        self._patcher.patch_workload_spec(
            _manifest_kind(kind), workload, lambda item: environment_patch(item, name, value)
        )

    def set_env_in_all_containers(self, kind: str, workload: str, name: str, value: str) -> None:
        self._patcher.patch_workload_spec(
            _manifest_kind(kind), workload, lambda item: build_unrestricted_env_patch(item, name, value)
        )

    def cordon(self, node: str, unschedulable: bool) -> None:
        self._patcher.patch_node(node, {"spec": {"unschedulable": unschedulable or None}})

    def delete_node(self, node: str) -> None:
        self._patcher.delete("Node", node)

    def restart_rollout(self, kind: str, workload: str) -> None:
        now = datetime.fromtimestamp(self.start_time + self.now(), UTC).isoformat(timespec="seconds")
        annotations = {"kubectl.kubernetes.io/restartedAt": now}
        self._patcher.patch_workload_spec(
            _manifest_kind(kind), workload, lambda _: {"template": {"metadata": {"annotations": annotations}}}
        )

    def delete_pod(self, pod: str) -> None:
        self._patcher.delete("Pod", pod)

    def delete_pods(self, app: str) -> tuple[str, ...]:
        pods = self.objects.list("Pod", self.installation.namespace, f"app={app}")
        names = tuple(item["metadata"]["name"] for item in pods)
        for name in names:
            # A rollout may have replaced the pod since it was listed.
            self._patcher.delete("Pod", name, missing_ok=True)
        return names

    # -- lab evidence that only some backends have ----------------------------------------------------------------
    # A monitored session also reads these on a real cluster.

    def rows_aside(self, database: Database, clusters: frozenset[str]) -> Mapping[str, frozenset[str]]:
        return {}

    def list_events(self) -> Sequence[CheckerAction]:
        return ()

    def pod_stops(self) -> Sequence[PodStop] | None:
        return None

    def where(self) -> Path | None:
        return None

    def leftovers(self) -> Sequence[str]:
        return ()

    # -- lab operations whose callers must check a capability first -----------------------------------------------

    def stop_machine(self, node: str) -> None:
        raise NotImplementedError

    def readdress(self, node: str, address: str) -> None:
        raise NotImplementedError

    def convert_file(self, database: Database, node: str) -> Reply:
        raise NotImplementedError

    def use_converted(self, database: Database, node: str) -> Reply:
        raise NotImplementedError

    def choose_leader(self, node: str, databases: tuple[Database, ...] = DATABASES) -> None:
        raise NotImplementedError

    def retry_write(self, node: str) -> None:
        raise NotImplementedError

    def copies(self, database: Database) -> Iterable[frozenset[str]]:
        raise NotImplementedError


def _build_hold_patch(item: Object) -> Object | None:
    """Return the patch that resumes and holds the rollout of the Deployment ``item``, or None if it is not paused."""
    if not item["spec"].get("paused"):
        return None
    field = saved_fields.PROGRESS_DEADLINE
    deadline = saved_fields.read_trusted(item).get(field) or item["spec"].get(field)
    return rollouts.build_hold_patch(deadline or rollouts.DEFAULT_PROGRESS_DEADLINE)


def _manifest_kind(kind: str) -> str:
    """Convert a kubectl resource name, such as ``deployment`` or ``ds``, to the kind used in manifests."""
    return "DaemonSet" if kind.lower() in ("daemonset", "daemonsets", "ds") else "Deployment"


def _mark_pods_behind(pods: list[tuple[Object, Pod]], central: Object, workload: Workload) -> list[tuple[Object, Pod]]:
    items = {pod.name: item for item, pod in pods if pod.app == CENTRAL}
    marked = mark_pods_behind(
        [pod for _, pod in pods], workload, lambda pod: kube_objects.missing_template_fields(items[pod.name], central)
    )
    return [(item, pod) for (item, _), pod in zip(pods, marked, strict=True)]


def _parse_workload(item: Object, kind: str, central: str) -> tuple[Workload, str] | None:
    """Return the parsed workload and the name of its relevant container, or None for an unrelated workload.

    The relevant workloads are ovn-central, kube-ovn-monitor, and any workload that sets OVN_DB_IPS. ``central`` is the
    name of ovn-central's container.
    """
    name, template = item["metadata"]["name"], item["spec"]["template"]["spec"]
    if kind == "Deployment" and name == CENTRAL:
        return kube_objects.parse_workload(kind, item, central), central
    container = kube_objects.container_with_variable(template, "OVN_DB_IPS")
    if name != MONITOR and not any(
        variable["name"] == "OVN_DB_IPS" for entry in template["containers"] for variable in entry.get("env") or []
    ):
        return None
    return kube_objects.parse_workload(kind, item, container), container


def _parse_pod(item: Object, containers: Mapping[str, str], origin: float) -> Pod:
    return kube_objects.parse_pod(item, containers[item["metadata"]["labels"]["app"]], origin)
