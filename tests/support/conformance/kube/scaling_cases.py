"""Kubernetes conformance cases for rollbacks, scaling during a rollout, and surge (see fake_kube/README.md)."""

from tests.support.conformance.kube.cases import (
    SLACK,
    case,
    create_ready_workload,
    stuck_rollout,
    watch_max_unavailable,
)
from tests.support.conformance.kube.protocol import (
    KubeBackend,
    WorkloadSpec,
    active_pods,
    is_rolled_out,
    order_ready,
    pod_on,
    ready_nodes,
    values_by_node,
)


@case
def an_undo_takes_back_what_is_stuck_and_leaves_the_rest(backend: KubeBackend) -> dict[str, object]:
    stuck_rollout(backend)
    backend.clear_deletions()
    refused = backend.undo()
    backend.wait(
        lambda: set(values_by_node(backend).values()) == {"old"} and len(active_pods(backend)) == 3, "the old template"
    )
    backend.sleep(5.0)
    undone = (backend.deletions(), values_by_node(backend), backend.replicasets())
    backend.label("C", True)
    backend.wait(lambda: is_rolled_out(backend) and ready_nodes(backend) == "ABC", "the pod to get its node back")
    return {"refused": refused, "undone": undone, "ready": ready_nodes(backend)}


@case
def an_undo_is_refused_while_paused_and_without_a_history(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend, WorkloadSpec(replicas=1, labelled="D"), 1)
    errors = [backend.undo()]
    backend.pause(True)
    errors.append(backend.undo())
    backend.pause(False)
    backend.set_value("new")
    backend.wait(lambda: is_rolled_out(backend) and values_by_node(backend) == {"D": "new"}, "the rollout to end")
    backend.pause(True)
    errors.append(backend.undo())
    return {"told": errors, "values": values_by_node(backend)}


@case
def an_earlier_value_takes_its_replicaset_up_again(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend, WorkloadSpec(replicas=1, labelled="D"), 1)
    sizes = []
    for value in ("new", "old"):
        backend.set_value(value)
        expected = {"D": value}
        backend.wait(
            lambda expected=expected: is_rolled_out(backend) and values_by_node(backend) == expected,
            "the rollout to end",
        )
        sizes.append(backend.replicasets())
    return {"replicasets": sizes}


def pause_after_first_pod(backend: KubeBackend, value: str) -> tuple[tuple[str, int], ...]:
    """Roll out a value, pause after the first of three pods, and return the ReplicaSets."""
    backend.pause(True)
    backend.set_value(value)
    backend.pause(False)
    backend.clear_deletions()
    backend.wait(backend.deletions, "the first pod to be deleted")
    backend.pause(True)
    backend.wait(
        lambda: len(ready_nodes(backend)) == 3 and value in values_by_node(backend).values(), "its replacement"
    )
    return backend.replicasets()


def scale_down_and_up(backend: KubeBackend) -> list[object]:
    """Scale to two replicas and back to three, and return the ReplicaSets after each change."""
    sizes: list[object] = []
    for replicas in (2, 3):
        backend.scale(replicas)
        backend.wait(
            lambda replicas=replicas: len(ready_nodes(backend)) == len(active_pods(backend)) == replicas,
            f"{replicas} pods",
        )
        sizes.append(backend.replicasets())
    return sizes


@case
def scaling_a_halted_rollout_shrinks_the_bigger_and_feeds_the_newer_replicaset(
    backend: KubeBackend,
) -> dict[str, object]:
    """Age depends on the creation time, so a ReplicaSet that is reused for the latest template is the older one."""
    create_ready_workload(backend)
    result = {"halted": pause_after_first_pod(backend, "new"), "scaled": scale_down_and_up(backend)}
    backend.pause(False)
    watch_max_unavailable(backend)
    backend.sleep(2.0)
    result |= {"back": pause_after_first_pod(backend, "old"), "scaled back": scale_down_and_up(backend)}
    backend.pause(False)
    backend.wait(
        lambda: is_rolled_out(backend) and set(values_by_node(backend).values()) == {"old"}, "the rollout to end", 400.0
    )
    return result | {"end": backend.replicasets()}


@case
def scaling_a_stuck_rollout_deletes_a_healthy_pod(backend: KubeBackend) -> dict[str, object]:
    """The rollout is not paused. The ReplicaSet with two pods shrinks, not the one with the Pending pod."""
    stuck_rollout(backend)
    backend.sleep(3.0)
    sizes = backend.replicasets()
    backend.clear_deletions()
    backend.scale(2)
    backend.wait(backend.deletions, "a pod to be deleted")
    first = backend.deletions()
    backend.wait(
        lambda: is_rolled_out(backend) and set(values_by_node(backend).values()) == {"new"}, "the rollout to end", 400.0
    )
    return {"sizes": sizes, "first": first, "deleted": backend.deletions(), "values": values_by_node(backend)}


@case
def a_label_that_comes_after_scaling_binds_at_once(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend, WorkloadSpec(replicas=2, labelled="AB"), 2)
    backend.scale(3)
    backend.wait(lambda: len(active_pods(backend)) == 3, "a third pod")
    backend.sleep(5.0)
    pending = (ready_nodes(backend), [pod.node for pod in active_pods(backend) if not pod.ready])
    started_at = backend.now()
    backend.label("C", True)
    backend.wait(lambda: any(pod.node == "C" for pod in active_pods(backend)), "it to be bound")
    bound = backend.now() - started_at
    backend.wait(lambda: ready_nodes(backend) == "ABC", "it to be Ready")
    return {
        "pending": pending,
        "at once": bound <= SLACK,
        "deleted": backend.deletions(),
        "values": values_by_node(backend),
    }


@case
def a_surge_makes_the_new_pod_on_the_free_node_first(backend: KubeBackend) -> dict[str, object]:
    """Scaling the paused rollout then creates a pod with the old template, which is deleted when surge is disabled."""
    create_ready_workload(backend, WorkloadSpec(replicas=2, labelled="AB"), 2)
    order_ready(backend, "AB")
    backend.label("C", True)
    backend.set_min_ready_seconds(15)
    backend.sleep(17.0)
    backend.surge(1, 0)
    backend.sleep(2.0)
    quiet = backend.deletions()
    backend.set_value("new")
    backend.wait(lambda: ready_nodes(backend) == "ABC", "a third pod")
    surged = (backend.deletions(), values_by_node(backend))
    backend.pause(True)
    backend.sleep(16.0)
    while_paused = (backend.deletions(), values_by_node(backend), backend.replicasets())
    backend.scale(3)
    backend.wait(lambda: len(active_pods(backend)) == 4, "a fourth pod")
    fourth = ([pod.value for pod in active_pods(backend) if not pod.node], backend.replicasets())
    backend.surge(0, 1)
    backend.wait(lambda: len(active_pods(backend)) == 3, "the fourth pod to be deleted")
    backend.sleep(2.0)
    after_revert = (backend.deletions(), backend.replicasets())
    backend.clear_deletions()
    backend.pause(False)
    missing = watch_max_unavailable(backend)
    return {
        "quiet": quiet,
        "surged": surged,
        "held": while_paused,
        "fourth": fourth,
        "taken back": after_revert,
        "deleted": backend.deletions(),
        "missing": missing,
        "kept": pod_on(backend, "C").value,
    }
