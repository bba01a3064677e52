"""The kind backend for the Kubernetes conformance cases. It uses its own namespace, node label and workload."""

import subprocess
import time
import uuid
from collections.abc import Callable
from typing import Any

from harness.cluster import kube_objects
from harness.executors.backend import ApiRequestError
from harness.executors.kind.executor import KindExecutor
from harness.executors.kind.faults import docker
from tests.support.conformance.kube.protocol import DEFAULT_TIMEOUT, NODES, Deletions, ObservedPod, WorkloadSpec

NAMESPACE = "conformance"
NAME = "d"
UNHEALTHY_DIR = "/run/conformance"
"""A directory on the node, so it outlives containers. A marker file in it makes the probes fail."""

POLL_INTERVAL = 0.1
Object = dict[str, Any]
_KINDS = {"Deployment": "deployment", "DaemonSet": "daemon_set"}


class KindBackend:
    """A workload on kind.

    Its labels and marker files have a unique name. Pods of the previous case may still exist, and a killed run can
    leave node labels and marker files in a cluster that is reused.
    """

    def __init__(self, lab: KindExecutor) -> None:
        view = lab.view()
        self.version = view.versions.kubernetes
        self._api = lab.api
        self._image = lab.installation.image
        self._at = lab.where()
        self._down: dict[str, None] = {}
        self._start = time.monotonic()
        names = [node.name for node in view.nodes]
        names.sort(key=lambda name: ("worker" in name, len(name), name))
        self._nodes = dict(zip(NODES, names, strict=True))
        self._letters = {name: letter for letter, name in self._nodes.items()}
        self._app = f"case-{uuid.uuid4().hex[:8]}"
        self._key = f"conformance/{self._app}"
        self._deletions = Deletions()
        self._kind = "Deployment"

    # -- queries ------------------------------------------------------------------------------------------------------

    def now(self) -> float:
        return time.monotonic() - self._start

    def pods(self) -> tuple[ObservedPod, ...]:
        items = self._api.read("core", "list_namespaced_pod", NAMESPACE, label_selector=f"app={self._app}")["items"]
        items.sort(key=lambda item: (item["metadata"].get("deletionTimestamp") or "~", item["metadata"]["name"]))
        observed = tuple(self._pod(item) for item in items)
        self._deletions.update(observed)
        return observed

    def _pod(self, item: Object) -> ObservedPod:
        status = item.get("status", {})
        container: Object = next(iter(status.get("containerStatuses") or []), {})
        ended = (container.get("state") or {}).get("terminated") or (container.get("lastState") or {}).get("terminated")
        condition = kube_objects.find_condition(item, "Ready")
        return ObservedPod(
            name=item["metadata"]["name"],
            node=self._letters.get(item["spec"].get("nodeName") or "", ""),
            ready=condition is not None and condition["status"] == "True",
            terminating=item["metadata"].get("deletionTimestamp") is not None,
            value=kube_objects.container_environment(item["spec"], "c")["VALUE"],
            restarts=container.get("restartCount", 0),
            failed=status.get("phase") == "Failed",
            exit=ended["exitCode"] if ended else None,
            running="running" in (container.get("state") or {}),
        )

    def deletions(self) -> str:
        self.pods()
        return self._deletions.nodes

    def clear_deletions(self) -> None:
        self.pods()
        self._deletions.clear_deletions()

    def wait(self, condition: Callable[[], Any], description: str, within: float = DEFAULT_TIMEOUT) -> Any:
        deadline = self.now() + within
        while True:
            self.pods()
            result = condition()
            if result:
                return result
            assert self.now() < deadline, f"kind: waited {within:g} s for {description}"
            time.sleep(POLL_INTERVAL)

    def sleep(self, seconds: float) -> None:
        until = self.now() + seconds
        while self.now() < until:
            time.sleep(POLL_INTERVAL)
            self.pods()

    def rollout(self) -> tuple[bool, str]:
        item = self._api.read("apps", f"read_namespaced_{_KINDS[self._kind]}", NAME, NAMESPACE)
        try:
            status = kube_objects.rollout_status(self._kind, item)
        except ValueError as error:
            return True, f"error: {error}"  # Match kubectl's output.
        return status.done, status.message

    def replicasets(self) -> tuple[tuple[str, int], ...]:
        selector = f"app={self._app}"
        items = self._api.read("apps", "list_namespaced_replica_set", NAMESPACE, label_selector=selector)["items"]
        items.sort(key=lambda item: item["metadata"]["creationTimestamp"])
        containers = (kube_objects.container_environment(item["spec"]["template"]["spec"], "c") for item in items)
        return tuple((env["VALUE"], item["spec"]["replicas"]) for env, item in zip(containers, items, strict=True))

    def node_ready(self, node: str) -> bool:
        condition = kube_objects.find_condition(self._api.read("core", "read_node", self._nodes[node]), "Ready")
        return condition is not None and condition["status"] == "True"

    # -- changes ------------------------------------------------------------------------------------------------------

    def create(self, shape: WorkloadSpec) -> None:
        self._kind = shape.kind
        self._namespace()
        for node in shape.labelled:
            self.label(node, True)
        method = f"create_namespaced_{_KINDS[shape.kind]}"
        self._api.request("apps", method, NAMESPACE, self._workload(shape))

    def _namespace(self) -> None:
        try:
            self._api.request("core", "create_namespace", {"metadata": {"name": NAMESPACE}})
        except ApiRequestError as failure:
            if failure.status != 409:
                raise
        self.wait(lambda: self._api.find("core", "read_namespaced_service_account", "default", NAMESPACE), "an account")

    def _workload(self, shape: WorkloadSpec) -> Object:
        """Build the manifest. Like ovn-central's shell, the container's has an EXIT trap, so it exits on SIGTERM."""
        script = "while :; do sleep 1 & wait $!; done" if shape.ends is None else f"sleep {shape.ends:g} & wait $!"
        test = {"exec": {"command": ["sh", "-c", "test ! -e /sick/$CASE"]}, "timeoutSeconds": 30}
        container: Object = {
            "name": "c",
            "image": self._image,
            "imagePullPolicy": "Never",
            "command": ["bash", "-c", f"trap : EXIT; {script}"],
            "env": [{"name": "VALUE", "value": "old"}, {"name": "CASE", "value": self._app}],
            "readinessProbe": {**test, "periodSeconds": int(shape.period), "failureThreshold": 3},
            "volumeMounts": [{"name": "sick", "mountPath": "/sick"}],
        }
        if shape.liveness:
            container["livenessProbe"] = {**test, "periodSeconds": int(shape.period), "failureThreshold": 5}
        spec: Object = {
            "hostNetwork": True,
            "nodeSelector": {self._key: "yes"},
            "tolerations": [{"operator": "Exists"}],
            "containers": [container],
            "volumes": [{"name": "sick", "hostPath": {"path": UNHEALTHY_DIR, "type": "DirectoryOrCreate"}}],
        }
        labels = {"app": self._app}
        body: Object = {
            "metadata": {"name": NAME},
            "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}},
        }
        if shape.kind == "DaemonSet":
            body["spec"]["updateStrategy"] = {"type": "OnDelete" if shape.on_delete else "RollingUpdate"}
            return body
        term = {"labelSelector": {"matchLabels": labels}, "topologyKey": "kubernetes.io/hostname"}
        spec["affinity"] = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
        rolling = {"maxSurge": 0, "maxUnavailable": shape.unavailable}
        body["spec"] |= {"replicas": shape.replicas, "strategy": {"type": "RollingUpdate", "rollingUpdate": rolling}}
        return body

    def label(self, node: str, on: bool) -> None:
        self._node(node, {"metadata": {"labels": {self._key: "yes" if on else None}}})

    def cordon(self, node: str, on: bool) -> None:
        self._node(node, {"spec": {"unschedulable": on or None}})

    def _node(self, node: str, body: Object) -> None:
        self._api.request("core", "patch_node", self._nodes[node], body)

    def fail_probes(self, node: str, on: bool) -> None:
        path = f"{UNHEALTHY_DIR}/{self._app}"
        self._run_on_node(node, f"mkdir -p {UNHEALTHY_DIR} && touch {path}" if on else f"rm -f {path}")

    def _run_on_node(self, node: str, script: str) -> None:
        command = ["docker", "exec", self._nodes[node], "sh", "-c", script]
        subprocess.run(command, check=True, capture_output=True, timeout=120)

    def delete(self, name: str) -> None:
        self._api.request("core", "delete_namespaced_pod", name, NAMESPACE)

    def _patch(self, spec: Object) -> None:
        method = f"patch_namespaced_{_KINDS[self._kind]}"
        self._api.request("apps", method, NAME, NAMESPACE, {"spec": spec})

    def scale(self, replicas: int) -> None:
        self._patch({"replicas": replicas})

    def set_value(self, value: str) -> None:
        container = {"name": "c", "env": [{"name": "VALUE", "value": value}]}
        self._patch({"template": {"spec": {"containers": [container]}}})

    def set_min_ready_seconds(self, seconds: int) -> None:
        self._patch({"minReadySeconds": seconds})

    def pause(self, on: bool) -> None:
        self._patch({"paused": on})

    def surge(self, surge: int, unavailable: int) -> None:
        rolling = {"maxSurge": surge, "maxUnavailable": unavailable}
        self._patch({"strategy": {"type": "RollingUpdate", "rollingUpdate": rolling}})

    def undo(self) -> str:
        command = [self._at / "kubectl", "--kubeconfig", self._at / "kubeconfig", "-n", NAMESPACE]
        args = [*command, "rollout", "undo", f"deployment/{NAME}"]
        result = subprocess.run(args, capture_output=True, text=True, timeout=120, check=False)
        # Normalize the message across kubectl versions.
        error = result.stderr.strip().replace("rollout resume'", f"rollout resume deployment/{NAME}'")
        return error if result.returncode else ""

    def power(self, node: str, on: bool) -> None:
        name = self._nodes[node]
        assert docker("start" if on else "kill", name).returncode == 0
        if on:
            self._down.pop(node, None)
        else:
            self._down[node] = None

    def restart_kubelet(self, node: str) -> None:
        self._run_on_node(node, "systemctl restart kubelet")

    # -- cleanup ------------------------------------------------------------------------------------------------------

    def close(self) -> None:
        """Restore the nodes, and delete the workload and its pods."""
        for node in list(self._down):  # A failed case can leave nodes powered off.
            self.power(node, True)
            self.wait(lambda node=node: self.node_ready(node), "the machine to be back")
        for node in NODES:
            self.label(node, False)
            self.cordon(node, False)
            self.fail_probes(node, False)
        try:
            self._api.request("apps", f"delete_namespaced_{_KINDS[self._kind]}", NAME, NAMESPACE)
        except ApiRequestError as failure:
            if failure.status != 404:
                raise
        for pod in self.pods():
            try:
                where = (pod.name, NAMESPACE)
                self._api.request("core", "delete_namespaced_pod", *where, grace_period_seconds=0)
            except ApiRequestError as failure:
                if failure.status != 404:
                    raise
        self.wait(self._gone, "the workload to be gone")

    def _gone(self) -> bool:
        return self._api.find("apps", f"read_namespaced_{_KINDS[self._kind]}", NAME, NAMESPACE) is None
