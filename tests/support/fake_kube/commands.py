"""Manifest builders and kubectl-like commands for the Kubernetes simulator."""

from typing import Any

from fake_kube.cluster import Cluster
from fake_kube.objects import KubeError, Object, Pod, ProbeSpec, Selector, Tolerance, Workload, WorkloadStatus
from harness.cluster import kube_objects

KINDS = {"deploy": "Deployment", "deployment": "Deployment", "ds": "DaemonSet", "daemonset": "DaemonSet"}


def deployment(name: str, app: str, replicas: int, **fields: Any) -> Object:
    """Return a Deployment manifest. See :func:`_workload` for the other ``fields``."""
    limits = {"maxSurge": fields.pop("max_surge", "25%"), "maxUnavailable": fields.pop("max_unavailable", "25%")}
    workload_spec = {"replicas": replicas, "strategy": {"type": "RollingUpdate", "rollingUpdate": limits}}
    if "progress_deadline" in fields:
        workload_spec["progressDeadlineSeconds"] = fields.pop("progress_deadline")
    return _workload("Deployment", name, app, workload_spec, **fields)


def daemonset(name: str, app: str, env: dict[str, str] | None = None, **fields: Any) -> Object:
    limits = {"maxSurge": fields.pop("max_surge", 0), "maxUnavailable": fields.pop("max_unavailable", 1)}
    strategy = fields.pop("strategy", "RollingUpdate")
    workload_spec = {
        "updateStrategy": {"type": strategy} | ({"rollingUpdate": limits} if strategy == "RollingUpdate" else {})
    }
    return _workload("DaemonSet", name, app, workload_spec, env=env or {}, **fields)


def _workload(
    kind: str,
    name: str,
    app: str,
    workload_spec: Object,
    *,
    env: dict[str, str] | None = None,
    selector: Selector | None = None,
    spread_hosts: bool = False,
    tolerance: Tolerance = Tolerance.EVERYTHING,
    min_ready_seconds: float = 0,
    readiness: ProbeSpec | None = None,
    liveness: ProbeSpec | None = None,
) -> Object:
    container: Object = {"name": app, "env": [{"name": key, "value": value} for key, value in (env or {}).items()]}
    for probe, spec in (("readinessProbe", readiness), ("livenessProbe", liveness)):
        if spec is not None:
            times = {"periodSeconds": spec.period, "timeoutSeconds": spec.timeout}
            container[probe] = times | {"failureThreshold": spec.failures, "initialDelaySeconds": spec.initial_delay}
    effects = {Tolerance.EVERYTHING: ("NoSchedule", "NoExecute"), Tolerance.NO_SCHEDULE: ("NoSchedule",)}
    pod: Object = {
        "containers": [container],
        "tolerations": [{"effect": effect, "operator": "Exists"} for effect in effects.get(tolerance, ())],
    }
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    for key, any_of in selector.terms if selector is not None else ():
        if any_of:
            pod.setdefault("nodeSelector", {})[key] = any_of[0]
        else:
            exists = {"nodeSelectorTerms": [{"matchExpressions": [{"key": key, "operator": "Exists"}]}]}
            pod["affinity"] = {"nodeAffinity": {required: exists}}
    if spread_hosts:
        anti_affinity = [{"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": "kubernetes.io/hostname"}]
        pod["affinity"] = pod.get("affinity", {}) | {"podAntiAffinity": {required: anti_affinity}}
    labels = {"app": app}
    template = {"metadata": {"labels": labels}, "spec": pod}
    spec = {
        "selector": {"matchLabels": labels},
        "minReadySeconds": min_ready_seconds,
        "template": template,
        **workload_spec,
    }
    return {"kind": kind, "metadata": {"name": name}, "spec": spec}


class Kubectl:
    """A wrapper that adds a method for each kubectl command and delegates other attributes to the cluster.

    A rejected command raises :class:`KubeError` with kubectl's error message.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._store = cluster.store

    def __getattr__(self, name: str) -> Any:
        return getattr(self._cluster, name)

    def _patch(self, kind: str, name: str, **patch: Any) -> None:
        self._store.patch(kind, "" if kind == "Node" else self._cluster.namespace, name, patch)

    # -- nodes ----------------------------------------------------------------------------------------------------

    def label_node(self, node: str, key: str, value: str | None) -> None:
        self._patch("Node", node, metadata={"labels": {key: value}})

    def cordon(self, node: str) -> None:
        self._patch("Node", node, spec={"unschedulable": True})

    def uncordon(self, node: str) -> None:
        self._patch("Node", node, spec={"unschedulable": None})

    def drain(self, node: str) -> tuple[str, ...]:
        """Cordon the node, delete its pods except those of DaemonSets, and return their names."""
        self.cordon(node)
        evicted = [pod for pod in self._cluster.pods.values() if pod.node == node and pod.owner_kind != "DaemonSet"]
        return self._delete([pod for pod in evicted if not pod.terminating])

    def delete_node(self, node: str) -> None:
        self._store.delete("Node", "", node)

    # -- workloads ------------------------------------------------------------------------------------------------

    def workload(self, kind: str, name: str) -> Workload:
        if kind.lower() not in KINDS:
            raise KubeError(f'error: the server doesn\'t have a resource type "{kind}"')
        return self._cluster.workload(KINDS[kind.lower()], name)

    def create(self, item: Object) -> None:
        self._store.create(item["kind"], self._cluster.namespace, item)

    def status(self, kind: str, name: str) -> WorkloadStatus:
        return self.workload(kind, name).status

    def scale(self, name: str, replicas: int) -> None:
        self._patch("Deployment", name, spec={"replicas": replicas})

    def set_env(self, kind: str, name: str, variable: str, value: str | None) -> None:
        entry = {"name": variable} | ({"$patch": "delete"} if value is None else {"value": value})
        containers = self.workload(kind, name).template.item["spec"]["containers"]
        changed = [{"name": container["name"], "env": [entry]} for container in containers]
        self._patch(KINDS[kind.lower()], name, spec={"template": {"spec": {"containers": changed}}})

    def patch_daemonset(
        self, name: str, strategy: str, max_unavailable: int | str = 1, max_surge: int | str = 0
    ) -> None:
        rolling = {"maxSurge": max_surge, "maxUnavailable": max_unavailable}
        self._patch("DaemonSet", name, spec={"updateStrategy": {"type": strategy, "rollingUpdate": rolling}})

    def patch_deployment(self, name: str, *, min_ready_seconds: float | None = None, **limits: int | str) -> None:
        names = {"max_surge": "maxSurge", "max_unavailable": "maxUnavailable"}
        rolling = {names[limit]: value for limit, value in limits.items()}
        spec: dict[str, Any] = {"strategy": {"rollingUpdate": rolling}} if rolling else {}
        self._patch(
            "Deployment",
            name,
            spec=spec | ({} if min_ready_seconds is None else {"minReadySeconds": min_ready_seconds}),
        )

    def pause(self, name: str) -> None:
        if self.workload("deploy", name).paused:
            raise KubeError(f'error: deployments.apps "{name}" is already paused')
        self._patch("Deployment", name, spec={"paused": True})

    def resume(self, name: str) -> None:
        if not self.workload("deploy", name).paused:
            raise KubeError(f'error: deployments.apps "{name}" is not paused')
        self._patch("Deployment", name, spec={"paused": None})

    def undo(self, name: str) -> None:
        """Roll back to the template of the previous revision."""
        history = [replicaset for replicaset in self._cluster.replicasets.values() if replicaset.deployment == name]
        if len(history) < 2:
            raise KubeError(f'error: no rollout history found for deployment "{name}"')
        if self.workload("deploy", name).paused:
            raise KubeError(
                "error: you cannot rollback a paused deployment; "
                f"resume it first with 'kubectl rollout resume deployment/{name}' and try again"
            )
        before = sorted(history, key=lambda replicaset: replicaset.revision)[-2]
        self._patch("Deployment", name, spec={"template": {"$patch": "replace", **before.template.item}})

    def rollout_status(self, kind: str, name: str) -> tuple[bool, str]:
        """Return whether the rollout has finished, and the current line of ``kubectl rollout status``."""
        item = self.workload(kind, name).item
        try:
            status = kube_objects.rollout_status(item["kind"], item)
        except ValueError as error:
            raise KubeError(f"error: {error}") from None
        return status.done, status.message

    # -- pods -----------------------------------------------------------------------------------------------------

    def delete_pod(self, name: str) -> None:
        self._store.delete("Pod", self._cluster.namespace, name)

    def delete_pods(self, app: str) -> tuple[str, ...]:
        return self._delete(self._cluster.pods_of(app))

    def _delete(self, pods: list[Pod]) -> tuple[str, ...]:
        for pod in pods:
            self.delete_pod(pod.name)
        return tuple(pod.name for pod in pods)

    def annotate_pod(self, name: str, key: str, value: str | None) -> None:
        self._patch("Pod", name, metadata={"annotations": {key: value}})
