"""Run scripts on a real API server, controller manager and scheduler. All scripts advance together."""

import json
import re
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import chain
from pathlib import Path

from fake_kube.objects import Object
from tests.support.conformance.kube.rollouts.history import (
    NAME,
    SETUP_ACTIONS,
    Action,
    Driver,
    History,
    Script,
    Shape,
    State,
    read_state,
)
from tests.support.lab.real_kubernetes import TIMEOUT_SECONDS, Server, start_api_server, start_component

WORKLOAD_CONTROLLERS = "daemonset,deployment,replicaset"
POLL_SECONDS = 0.15
NODE_SET_ACTIONS = ("delete_node", "register_node", "label")


def _timestamp() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


class RealDriver(Driver):
    def __init__(self, server: Server, namespace: str, shape: Shape) -> None:
        super().__init__(namespace, shape)
        self._server = server
        self._ready_since = _timestamp()
        self.pods: list[Object] = []
        server.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})

    def _path(self, kind: str) -> str:
        if kind == "Node":
            return "/api/v1/nodes"
        group = "/api/v1" if kind == "Pod" else "/apis/apps/v1"
        return f"{group}/namespaces/{self.namespace}/{kind.lower()}s"

    def list_pods(self) -> list[Object]:
        """Return the pods as of the last :meth:`ControlPlane.observe`."""
        return self.pods

    def create(self, item: Object) -> None:
        self._server.request("POST", self._path(item["kind"]), item)

    def patch(self, kind: str, name: str, patch: Object) -> None:
        self._server.request("PATCH", f"{self._path(kind)}/{name}", patch)

    def delete(self, kind: str, name: str, *, force: bool = False) -> None:
        self._server.request("DELETE", f"{self._path(kind)}/{name}", {"gracePeriodSeconds": 0} if force else None)

    def create_node(self, name: str, labels: dict[str, str]) -> None:
        meta = {"name": name, "labels": {"kubernetes.io/hostname": name, **labels}}
        capacity = {"cpu": "8", "memory": "32Gi", "pods": "110"}
        self.create({"apiVersion": "v1", "kind": "Node", "metadata": meta, "status": {"capacity": capacity}})

    def report_node(self, name: str, ready: str) -> None:
        condition = {"type": "Ready", "status": ready, "lastHeartbeatTime": _timestamp()}
        self.patch("Node", f"{name}/status", {"status": {"conditions": [condition]}})

    def report_pod(self, name: str, phase: str, *, ready: bool) -> None:
        condition = {"type": "Ready", "status": str(ready), "lastTransitionTime": self._ready_since}
        self.patch("Pod", f"{name}/status", {"status": {"phase": phase, "conditions": [condition]}})


def _perform_all(drivers: Sequence[RealDriver], actions: Sequence[Action | None]) -> None:
    with ThreadPoolExecutor(8) as pool:
        futures = [
            pool.submit(driver.perform, action) for driver, action in zip(drivers, actions, strict=True) if action
        ]
    for future in futures:
        future.result()


def _sum_metric(text: str, pattern: str) -> float:
    values = re.findall(rf"^{pattern} (\S+)$", text, re.MULTILINE)
    assert values, f"no metric matches {pattern}"
    return sum(map(float, values))


class ControlPlane:
    def __init__(self, server: Server, manager: Server, scheduler: Server) -> None:
        self.server, self._manager, self._scheduler = server, manager, scheduler
        version = server.get("/version")["gitVersion"].removeprefix("v").split(".")
        self.version = int(version[0]), int(version[1])
        self._namespaces = 0

    def create_driver(self, shape: Shape) -> RealDriver:
        self._namespaces += 1
        return RealDriver(self.server, f"history{self._namespaces}", shape)

    def observe(self, drivers: Sequence[RealDriver]) -> list[State]:
        pods: dict[str, list[Object]] = {}
        for item in self.server.get("/api/v1/pods")["items"]:
            pods.setdefault(item["metadata"]["namespace"], []).append(item)
        workloads = {}
        for kind in ("daemonsets", "deployments"):
            for item in self.server.get(f"/apis/apps/v1/{kind}?fieldSelector=metadata.name={NAME}")["items"]:
                workloads[item["metadata"]["namespace"]] = item
        for driver in drivers:
            driver.pods = pods.get(driver.namespace, [])
        return [read_state(workloads[driver.namespace], driver.pods) for driver in drivers]

    def _is_idle(self) -> bool:
        """Return whether the controllers have finished all queued work, and the scheduler has no pod to try."""
        metrics = self._manager.get("/metrics")
        queues = rf'{{name="(?:{WORKLOAD_CONTROLLERS.replace(",", "|")})"}}'
        queued = _sum_metric(metrics, f"workqueue_adds_total{queues}")
        finished = _sum_metric(metrics, f"workqueue_work_duration_seconds_count{queues}")
        waiting = _sum_metric(self._scheduler.get("/metrics"), 'scheduler_pending_pods{queue="(?:active|backoff)"}')
        return queued == finished and not waiting

    def _read_revision(self) -> str:
        """Return etcd's revision, which every write increases."""
        return str(self.server.get("/api/v1/limitranges")["metadata"]["resourceVersion"])

    def _settle(self) -> None:
        """Wait until the controllers are idle and have written nothing since the previous poll."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            revision = self._read_revision()
            time.sleep(POLL_SECONDS)
            if self._read_revision() == revision and self._is_idle() and self._read_revision() == revision:
                return
        raise TimeoutError("the controllers did not become idle")

    def wait_until_working(self) -> None:
        """Wait until a pod of each workload kind is scheduled, because ``/healthz`` passes before that works."""
        drivers = [self.create_driver(Shape(kind, nodes="a", replicas=1)) for kind in ("DaemonSet", "Deployment")]
        for driver in drivers:
            driver.create_workload()
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not all(state.pods and state.pods[0].bound for state in self.observe(drivers)):
            assert time.monotonic() < deadline, "the controllers did not start"
            time.sleep(POLL_SECONDS)

    def _trigger_missed_syncs(self, drivers: Sequence[RealDriver], actions: Sequence[Action | None]) -> None:
        """Trigger a sync after the events that the real controllers notice only at their next one.

        A DaemonSet misses a deleted node, and a node that matches again while it still has a pod. A Deployment with the
        Recreate strategy misses the end of its last old pod while a Failed pod remains.
        """
        for driver, action in zip(drivers, actions, strict=True):
            if action and (action.name in NODE_SET_ACTIONS or driver.shape.strategy == "Recreate"):
                driver.patch(driver.shape.kind, NAME, {"metadata": {"labels": {"sync": str(time.monotonic_ns())}}})

    def run(self, scripts: Sequence[Script]) -> list[History]:
        histories = [History(script.name, script.shape) for script in scripts]
        drivers = [self.create_driver(script.shape) for script in scripts]
        sources = [
            chain(SETUP_ACTIONS, script.actions(history)) for script, history in zip(scripts, histories, strict=True)
        ]
        while any(actions := [next(source, None) for source in sources]):
            _perform_all(drivers, actions)
            self._settle()
            self._trigger_missed_syncs(drivers, actions)
            self._settle()
            # Timestamps have whole seconds. Objects from the same second would be ordered by their random names.
            time.sleep(1 - time.time() % 1)
            for history, action, state in zip(histories, actions, self.observe(drivers), strict=True):
                if action:
                    history.steps.append((action, state))
        return histories


@contextmanager
def start_control_plane(older: str = "", *manager_options: str) -> Iterator[ControlPlane]:
    """Start the newest version, or an older one. By default, only the workloads' controllers run."""
    options = (f"--controllers={WORKLOAD_CONTROLLERS}", *manager_options)
    with (
        start_api_server(older, controllers=False) as server,
        start_component(server, "kube-controller-manager", *options, older=older) as manager,
        start_component(
            server, "kube-scheduler", "--config", _write_scheduler_config(server), older=older
        ) as scheduler,
    ):
        plane = ControlPlane(server, manager, scheduler)
        plane.wait_until_working()
        yield plane


def _write_scheduler_config(server: Server) -> Path:
    """Shorten the scheduler's backoff, because every action waits for it."""
    has_stable_api = int(server.get("/version")["gitVersion"].split(".")[1]) >= 25
    config = {
        "apiVersion": f"kubescheduler.config.k8s.io/{'v1' if has_stable_api else 'v1beta3'}",
        "kind": "KubeSchedulerConfiguration",
        "clientConnection": {"kubeconfig": str(server.config), "qps": 1000, "burst": 1000},
        "leaderElection": {"leaderElect": False},
        "podMaxBackoffSeconds": 1,
    }
    path = server.config.with_name("scheduler.json")
    path.write_text(json.dumps(config))
    return path
