"""Pass the events of the simulated Kubernetes to a counter of switch restarts."""

from fake_kube.cluster import Cluster
from fake_kube.store import WatchEvent
from harness.cluster.switches import SWITCH_APPS, RestartCounter, Switch, SwitchPod, SwitchRestarts
from harness.cluster.view import OmittedWorkers


class SwitchWatch:
    """A watch on the ovs-ovn pods of ``kube``. It sets no timer and makes no choice, so it cannot affect a run."""

    def __init__(
        self, kube: Cluster, omitted: OmittedWorkers | None = None, expected: SwitchRestarts | None = None
    ) -> None:
        self.counter = RestartCounter(omitted, expected)
        self._kube = kube
        for name in kube.nodes:
            self._update_node(name)
        kube.store.watchers.append(self._on_event)

    def _on_event(self, event: WatchEvent) -> None:
        item = event.item
        if item["kind"] == "Node":
            self._update_node(item["metadata"]["name"])
        elif item["kind"] == "Pod" and (item["metadata"].get("labels") or {}).get("app") in SWITCH_APPS:
            self._update_node(item["spec"].get("nodeName", ""))

    def _update_node(self, name: str) -> None:
        node, pods = self._kube.nodes.get(name), self._kube.pods_on(name)
        for app in SWITCH_APPS:
            if node is not None and node.alive and node.ready:
                states = [SwitchPod(pod.name, pod.ready, pod.terminating) for pod in pods if pod.app == app]
                self.counter.update(Switch(app, name), states, surges=self._is_surging(app))
            else:
                self.counter.forget(Switch(app, name))
        self.counter.finish_observation()

    def _is_surging(self, app: str) -> bool:
        return any(
            daemonset.template.app == app and daemonset.strategy == "RollingUpdate" and daemonset.max_surge > 0
            for daemonset in self._kube.daemonsets.values()
        )
