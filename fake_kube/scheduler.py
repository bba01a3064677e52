"""The scheduler, which binds pods to nodes and retries unschedulable pods."""

from functools import partial

from fake_kube.api import Api, ChangeType, Watcher
from fake_kube.nodes import UNREACHABLE_TAINT
from fake_kube.objects import Node, Phase, Pod, Tolerance
from fake_kube.runtime import Timer


class Scheduler(Watcher):
    """A scheduler that checks labels, taints and required host anti-affinity only when it binds a pod."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self._waiting: dict[str, Pod] = {}
        self._tries: dict[str, Timer] = {}

    def pod_changed(self, pod: Pod, change: ChangeType) -> None:
        if change is ChangeType.ADDED:
            self._schedule_after(pod, self._api.choose_delay("scheduler binds"))
        elif change is ChangeType.REMOVED:
            self._waiting.pop(pod.name, None)
            if (pending := self._tries.pop(pod.name, None)) is not None:
                pending.cancel()
            self._retry_unschedulable_pods("scheduler retries after removal")
        elif change is ChangeType.UPDATED and pod.phase is Phase.FAILED:
            is_deleted = pod.terminating and self._api.kubernetes.ends_deleted_pods
            self._retry_unschedulable_pods(
                "scheduler binds successor" if is_deleted else "scheduler retries after removal"
            )

    def node_changed(self, node: Node, change: ChangeType) -> None:
        self._retry_unschedulable_pods("scheduler retries after label")

    def _retry_unschedulable_pods(self, delay: str) -> None:
        """Retry the unschedulable pods that now fit on a node, each after its own backoff."""
        for pod in list(self._waiting.values()):
            if self._feasible_nodes(pod):
                del self._waiting[pod.name]
                self._schedule_after(pod, self._api.choose_delay(delay))

    def _schedule_after(self, pod: Pod, delay: float) -> None:
        self._tries[pod.name] = self._api.call_later(delay, partial(self._try_to_schedule, pod))

    def _try_to_schedule(self, pod: Pod) -> None:
        self._tries.pop(pod.name, None)
        if pod.terminating or pod.node is not None:
            return
        nodes = self._feasible_nodes(pod)
        if not nodes:
            self._waiting[pod.name] = pod
            if "conditions" not in pod.item["status"]:
                self._api.write_pod_status(pod)
            self._api.record_event("FailedScheduling", f"{pod.name}: 0/{len(self._api.nodes)} nodes are available")
            return
        self._api.bind(pod, nodes[self._api.choose_index("scheduler picks node", len(nodes))])

    def _feasible_nodes(self, pod: Pod) -> list[Node]:
        """Return the nodes on which ``pod`` can run, best first.

        Prefer nodes that are Ready, then nodes that are not cordoned, then nodes with fewer pods of the same app. Ties
        keep the nodes' creation order.
        """
        app = pod.app or pod.template.app
        nodes = [node for node in self._api.nodes.values() if self._fits_on_node(pod, node)]
        if len(nodes) > 1:
            apps = [other.node for other in self._api.pods.values() if other.app == app and other.active]
            nodes.sort(key=lambda node: (not node.ready, node.unschedulable, apps.count(node.name)))
        return nodes

    def _fits_on_node(self, pod: Pod, node: Node) -> bool:
        template = pod.template
        if pod.target is not None and pod.target != node.name:
            return False
        if template.tolerance is Tolerance.NOTHING and node.tainted:
            return False
        if template.tolerance is not Tolerance.EVERYTHING and node.evicting and _has_custom_no_execute_taint(node):
            return False
        if not template.selector.matches(node.labels):
            return False
        # A terminating pod still counts for anti-affinity, but a finished pod does not.
        there = (
            other.app for other in self._api.pods_on(node.name) if other.phase not in (Phase.FAILED, Phase.SUCCEEDED)
        )
        return not (template.spread_hosts and (pod.app or template.app) in there)


def _has_custom_no_execute_taint(node: Node) -> bool:
    """Return whether a NoExecute taint keeps pods off the node.

    The taints of a failed node do not, because the API server lets every pod tolerate them for 300 seconds.
    """
    tolerated = (UNREACHABLE_TAINT, "node.kubernetes.io/not-ready")
    return any(
        taint["effect"] == "NoExecute" and taint["key"] not in tolerated for taint in node.item["spec"]["taints"]
    )
