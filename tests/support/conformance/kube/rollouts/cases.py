"""Fixed scripts that confirm the behavior of Kubernetes on which ovnswap's steps rely (see fake_kube/README.md).

Each case yields actions, and asserts on the state that follows them.
"""

from collections.abc import Callable, Iterator

from fake_kube.objects import Tolerance
from tests.support.conformance.kube.rollouts.history import (
    LONG_MIN_READY_SECONDS,
    Action,
    History,
    PodState,
    Script,
    Shape,
)

CASES: list[Script] = []
CENTRAL = Shape("Deployment")
CLIENT = Shape("Deployment", unavailable="100%", tolerance=Tolerance.NO_SCHEDULE.value)
SURGE = Shape("DaemonSet", surge=1, unavailable=0)
Actions = Callable[[History], Iterator[Action]]


def _case(shape: Shape) -> Callable[[Actions], Actions]:
    def register(actions: Actions) -> Actions:
        CASES.append(Script(actions.__name__, shape, actions))
        return actions

    return register


def _pod_on(history: History, node: str) -> PodState:
    return next(pod for pod in history.state.pods if pod.node == node)


def _ready_nodes(history: History, template: int) -> str:
    pods = [pod for pod in history.state.pods if pod.ready and not pod.terminating]
    return "".join(pod.node for pod in pods if pod.template == template)


def _terminating_nodes(history: History) -> str:
    return "".join(pod.node for pod in history.state.pods if pod.terminating)


def _power_off(history: History, node: str) -> Iterator[Action]:
    yield Action("lose_node", node)
    yield Action("mark_not_ready", _pod_on(history, node))


def _run_kubelets(history: History, nodes: str) -> Iterator[Action]:
    """Start and remove the pods on these nodes, until the controllers give the kubelets no more work."""
    while True:
        pods = [pod for pod in history.state.pods if pod.bound and pod.node in nodes]
        pod = next((pod for pod in pods if pod.terminating or not pod.ready), None)
        if pod is None:
            return
        yield Action("remove_pod" if pod.terminating else "mark_ready", pod)


@_case(SURGE)
def surge_passes_dead_node_but_never_reports_completion(history: History) -> Iterator[Action]:
    yield from _power_off(history, "a")
    yield Action("set_template", 1)
    yield from _run_kubelets(history, "bc")
    assert _ready_nodes(history, 1) == "bc"
    assert history.state.status["updatedNumberScheduled"] == 2
    for _, state in history.steps[1:]:
        assert {pod.node for pod in state.pods if pod.ready and not pod.terminating} >= {"b", "c"}


@_case(SURGE)
def ready_pod_on_failed_node_blocks_surge_until_deleted(history: History) -> Iterator[Action]:
    yield Action("set_template", 1)
    (node,) = [pod.node for pod in history.state.pods if pod.template == 1]
    others = "abc".replace(node, "")
    yield Action("lose_node", node)
    yield from _run_kubelets(history, others)
    assert _ready_nodes(history, 0) == "abc"
    yield Action("delete_pod", _pod_on(history, node))
    yield from _run_kubelets(history, others)
    assert _ready_nodes(history, 1) == others


@_case(Shape("DaemonSet"))
def dead_node_blocks_daemonset_without_surge(history: History) -> Iterator[Action]:
    yield from _power_off(history, "a")
    yield Action("set_template", 1)
    yield from _run_kubelets(history, "bc")
    assert _ready_nodes(history, 0)
    for node in _ready_nodes(history, 0):
        yield Action("delete_pod", _pod_on(history, node))
    yield from _run_kubelets(history, "bc")
    assert _ready_nodes(history, 1) == "bc"


@_case(Shape("DaemonSet", "OnDelete"))
def on_delete_updates_only_deleted_pods(history: History) -> Iterator[Action]:
    yield Action("set_template", 1)
    yield Action("delete_pod", _pod_on(history, "b"))
    yield from _run_kubelets(history, "abc")
    assert (_ready_nodes(history, 0), _ready_nodes(history, 1)) == ("ac", "b")


@_case(CLIENT)
def client_rollout_never_completes_with_dead_node(history: History) -> Iterator[Action]:
    yield from _power_off(history, "a")
    yield Action("set_template", 1)
    yield from _run_kubelets(history, "bc")
    assert _ready_nodes(history, 1) == "bc"
    assert history.state.status["unavailableReplicas"] == 1


@_case(CLIENT._replace(nodes="ab", replicas=1))
def client_pod_can_be_scheduled_on_dead_node(history: History) -> Iterator[Action]:
    spare = "ab".replace(history.state.pods[0].node, "")
    yield Action("lose_node", spare)
    yield Action("set_template", 1)
    assert _pod_on(history, spare).template == 1


@_case(CENTRAL)
def pause_stops_rollout_after_current_pod(history: History) -> Iterator[Action]:
    yield Action("set_spec", {"paused": True})
    yield Action("set_template", 1)
    assert _ready_nodes(history, 0) == "abc"
    yield Action("set_spec", {"paused": False})
    yield Action("set_spec", {"paused": True})
    yield from _run_kubelets(history, "abc")
    assert (len(_ready_nodes(history, 0)), len(_ready_nodes(history, 1))) == (2, 1)


@_case(CENTRAL)
def pod_deleted_during_pause_keeps_old_template(history: History) -> Iterator[Action]:
    yield Action("set_spec", {"paused": True})
    yield Action("set_template", 1)
    yield Action("delete_pod", _pod_on(history, "a"))
    yield from _run_kubelets(history, "abc")
    assert _ready_nodes(history, 0) == "abc"


@_case(CENTRAL)
def min_ready_seconds_delays_next_deletion(history: History) -> Iterator[Action]:
    yield Action("set_template", 1)
    yield Action("set_spec", {"minReadySeconds": LONG_MIN_READY_SECONDS})
    yield from _run_kubelets(history, "abc")
    assert (len(_ready_nodes(history, 0)), len(_ready_nodes(history, 1))) == (2, 1)
    assert history.state.status["availableReplicas"] == 2
    yield Action("set_spec", {"minReadySeconds": 0})
    assert len(_terminating_nodes(history)) == 1


@_case(CENTRAL)
def pod_with_deletion_cost_is_replaced_last(history: History) -> Iterator[Action]:
    yield Action("raise_deletion_cost", _pod_on(history, "b"))
    yield Action("set_template", 1)
    yield from _run_kubelets(history, "ac")
    assert (_ready_nodes(history, 1), _terminating_nodes(history)) == ("ac", "b")


@_case(CENTRAL)
def scale_down_prefers_not_ready_pod_despite_cost_and_label(history: History) -> Iterator[Action]:
    yield Action("unlabel", "a")
    yield Action("raise_deletion_cost", _pod_on(history, "b"))
    yield Action("mark_not_ready", _pod_on(history, "b"))
    yield Action("set_spec", {"replicas": 2})
    assert _terminating_nodes(history) == "b"


@_case(CENTRAL)
def scale_down_of_stuck_rollout_deletes_healthy_pod(history: History) -> Iterator[Action]:
    yield Action("set_template", 1)
    yield Action("unlabel", _terminating_nodes(history))
    yield from _run_kubelets(history, "abc")
    yield Action("set_spec", {"paused": True})
    yield Action("set_spec", {"replicas": 2})
    (node,) = _terminating_nodes(history)
    yield from _run_kubelets(history, "abc")
    assert _ready_nodes(history, 1) == node


@_case(CENTRAL._replace(nodes="ab", replicas=1))
def pod_leaves_unlabeled_node_only_when_deleted(history: History) -> Iterator[Action]:
    (pod,) = history.state.pods
    yield Action("unlabel", pod.node)
    assert history.state.pods == [pod]
    yield Action("delete_pod", pod)
    yield from _run_kubelets(history, "ab")
    assert _ready_nodes(history, 0) == "ab".replace(pod.node, "")


@_case(CENTRAL)
def scale_to_zero_leaves_pod_on_dead_node(history: History) -> Iterator[Action]:
    yield from _power_off(history, "a")
    yield Action("set_spec", {"replicas": 0})
    yield from _run_kubelets(history, "bc")
    assert _terminating_nodes(history) == "a"
    assert "replicas" not in history.state.status


@_case(CENTRAL)
def deleted_pod_returns_to_cordoned_node(history: History) -> Iterator[Action]:
    yield Action("cordon", "a")
    yield Action("delete_pod", _pod_on(history, "a"))
    yield from _run_kubelets(history, "abc")
    assert _ready_nodes(history, 0) == "abc"


@_case(CENTRAL._replace(nodes="abcd", surge=2, unavailable=0))
def rollout_continues_after_scaling_that_resizes_no_replicaset(history: History) -> Iterator[Action]:
    yield Action("set_template", 1)
    while len(_ready_nodes(history, 1)) < 2:
        pod = next(pod for pod in history.state.pods if pod.bound and (pod.terminating or not pod.ready))
        yield Action("remove_pod" if pod.terminating else "mark_ready", pod)
    assert len(_ready_nodes(history, 0)) == 1
    yield Action("set_spec", {"replicas": 2})
    assert not _ready_nodes(history, 0)
