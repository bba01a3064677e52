"""Conformance cases that run on both fake_kube and a real cluster (see fake_kube/README.md).

Each case returns its observations as plain values, which must be equal on both backends. If a value is random or
depends on timing, the case returns only whether it is in the expected range. The exception is the order of deletions:
since Kubernetes 1.22, it is random among pods of similar age, and a case must finish for each such order.

The function names and result keys are stored in the recording, so do not rename them.
"""

import itertools
from collections.abc import Callable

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

Case = Callable[[KubeBackend], dict[str, object]]

CASES: dict[str, Case] = {}
SLACK = 6.0
"""The extra seconds allowed for a busy machine."""


def case(function: Case) -> Case:
    CASES[function.__name__] = function
    return function


def create_ready_workload(backend: KubeBackend, shape: WorkloadSpec = WorkloadSpec(), pods: int = 3) -> None:  # noqa: B008
    backend.create(shape)
    backend.wait(lambda: len(active_pods(backend)) == pods and is_rolled_out(backend), "the workload to be Ready")
    backend.clear_deletions()


# -- pod selection on scale-down --------------------------------------------------------------------------------------
@case
def scale_down_takes_the_most_recently_ready(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend)
    order_ready(backend, "CAB")
    backend.scale(2)
    backend.wait(lambda: len(active_pods(backend)) == 2, "a pod to be deleted")
    first = backend.deletions()
    backend.scale(1)
    backend.wait(lambda: len(active_pods(backend)) == 1, "another pod to be deleted")
    return {"first": first, "then": backend.deletions(), "left": ready_nodes(backend)}


@case
def scale_down_takes_the_pod_that_is_not_ready(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend)
    order_ready(backend, "ABC")
    backend.fail_probes("A", True)
    backend.wait(lambda: not pod_on(backend, "A").ready, "A to be NotReady")
    backend.scale(2)
    backend.wait(lambda: len(active_pods(backend)) == 2, "a pod to be deleted")
    return {"deleted": backend.deletions(), "left": ready_nodes(backend)}


@case
def scale_down_takes_the_pod_that_has_no_node(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend)
    backend.scale(4)
    backend.wait(lambda: len(active_pods(backend)) == 4, "a fourth pod")
    pending = [pod.node for pod in active_pods(backend) if not pod.ready]
    backend.clear_deletions()
    backend.scale(3)
    backend.wait(lambda: len(active_pods(backend)) == 3, "a pod to be deleted")
    return {"pending": pending, "deleted": backend.deletions(), "left": ready_nodes(backend)}


@case
def a_pod_that_flapped_is_the_youngest(backend: KubeBackend) -> dict[str, object]:
    """A pod that becomes NotReady and Ready again, without a restart, is deleted first."""
    create_ready_workload(backend)
    order_ready(backend, "ABC")
    order_ready(backend, "A")
    restarts = pod_on(backend, "A").restarts
    backend.scale(2)
    backend.wait(lambda: len(active_pods(backend)) == 2, "a pod to be deleted")
    return {"restarts": restarts, "deleted": backend.deletions()}


# -- rollouts ---------------------------------------------------------------------------------------------------------
def watch_max_unavailable(backend: KubeBackend) -> int:
    """Wait for the rollout to finish, and return the largest number of the three pods that were not Ready together."""
    max_unavailable = 0

    def is_finished() -> bool:
        nonlocal max_unavailable
        max_unavailable = max(max_unavailable, 3 - len(ready_nodes(backend)))
        return is_rolled_out(backend) and set(values_by_node(backend).values()) == {"new"}

    backend.wait(is_finished, "the rollout to end", 400.0)
    return max_unavailable


@case
def a_rollout_takes_one_after_the_other_the_most_recently_ready_first(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend)
    order_ready(backend, "BCA")
    backend.set_value("new")
    missing = watch_max_unavailable(backend)
    return {
        "deleted": backend.deletions(),
        "missing": missing,
        "values": values_by_node(backend),
        "said": backend.rollout()[0],
    }


@case
def a_rollout_takes_the_pod_that_is_not_ready_first_and_waits_for_it(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend)
    order_ready(backend, "BCA")
    backend.fail_probes("B", True)
    backend.wait(lambda: not pod_on(backend, "B").ready, "B to be NotReady")
    backend.set_value("new")
    backend.wait(lambda: has_updated_pod(backend, "B"), "B's pod to be replaced")
    backend.sleep(8.0)
    stuck = (backend.deletions(), ready_nodes(backend), backend.rollout()[0])
    backend.fail_probes("B", False)
    missing = watch_max_unavailable(backend)
    return {"stuck": stuck, "deleted": backend.deletions(), "missing": missing}


def has_updated_pod(backend: KubeBackend, node: str) -> bool:
    return any(pod.node == node and pod.value == "new" for pod in active_pods(backend))


@case
def the_replacement_waits_for_its_node(backend: KubeBackend) -> dict[str, object]:
    """The new pod is created before the old pod is removed, and stays unscheduled until then."""
    create_ready_workload(backend)
    order_ready(backend, "ABC")
    backend.set_value("new")

    def has_old_and_new_pod() -> bool:
        return any(pod.terminating for pod in backend.pods()) and any(
            pod.value == "new" for pod in active_pods(backend)
        )

    backend.wait(has_old_and_new_pod, "the old object and the new one")
    new = next(pod for pod in active_pods(backend) if pod.value == "new")
    watch_max_unavailable(backend)
    return {"bound": new.node, "ready": new.ready}


def stuck_rollout(backend: KubeBackend) -> None:
    """Stall a rollout by unlabelling the node of the pod that is replaced first, so its replacement stays Pending."""
    create_ready_workload(backend)
    order_ready(backend, "ABC")
    backend.label("C", False)
    backend.set_value("new")
    backend.wait(
        lambda: any(pod.value == "new" and not pod.node for pod in active_pods(backend)), "a pod without a node"
    )


@case
def without_the_label_the_youngest_pod_stops_the_rollout(backend: KubeBackend) -> dict[str, object]:
    """The replacement pod cannot be scheduled. A scale-down then deletes a healthy pod with the old template."""
    stuck_rollout(backend)
    backend.sleep(5.0)
    stuck = (backend.deletions(), values_by_node(backend), backend.rollout()[0])
    backend.clear_deletions()
    backend.scale(2)
    backend.wait(backend.deletions, "a pod to be deleted")
    return {"stuck": stuck, "scaled": backend.deletions()}


@case
def without_the_label_the_oldest_pod_goes_last(backend: KubeBackend) -> dict[str, object]:
    """The other pods are replaced first. The last replacement stays Pending, and a scale-down deletes only that pod."""
    create_ready_workload(backend)
    backend.sleep(45.0)  # Since 1.22, C's pod is certain to go last only if it has been Ready for twice as long.
    order_ready(backend, "AB")
    backend.label("C", False)
    backend.set_value("new")
    backend.wait(lambda: len(backend.deletions()) == 3 and len(ready_nodes(backend)) == 2, "two new pods and no third")
    backend.wait(lambda: not any(pod.terminating for pod in backend.pods()), "the old pods to be gone")
    rolled = (backend.deletions(), values_by_node(backend))
    backend.clear_deletions()
    backend.scale(2)
    backend.wait(lambda: len(active_pods(backend)) == 2 and backend.rollout()[0], "the rollout to be over")
    return {"rolled": rolled, "scaled": backend.deletions(), "left": ready_nodes(backend)}


@case
def a_replacement_goes_to_a_free_node_at_once(backend: KubeBackend) -> dict[str, object]:
    """Update the template before scaling up, with two pods and three labelled nodes."""
    create_ready_workload(backend, WorkloadSpec(replicas=2, labelled="AB"), 2)
    order_ready(backend, "AB")
    backend.label("C", True)
    backend.set_value("new")
    backend.wait(
        lambda: is_rolled_out(backend) and set(values_by_node(backend).values()) == {"new"}, "the rollout to end", 400.0
    )
    return {"deleted": backend.deletions(), "free node taken": "C" in ready_nodes(backend)}


@case
def all_at_once_with_everything_unavailable(backend: KubeBackend) -> dict[str, object]:
    """With ``maxUnavailable: 100%``, as in kube-ovn-controller, the rollout replaces all pods concurrently."""
    create_ready_workload(backend, WorkloadSpec(unavailable="100%"))
    backend.set_value("new")
    missing = watch_max_unavailable(backend)
    return {"deleted": "".join(sorted(backend.deletions())), "missing": missing}


# -- pause, resume, minReadySeconds -----------------------------------------------------------------------------------
@case
def a_paused_rollout_changes_nothing_and_deleted_pods_come_back_old(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend)
    backend.pause(True)
    backend.set_value("new")
    backend.sleep(4.0)
    unchanged = (backend.deletions(), values_by_node(backend))
    backend.delete(pod_on(backend, "B").name)
    backend.wait(lambda: len(ready_nodes(backend)) == 3 and "B" in backend.deletions(), "the pod to come back")
    return {"still": unchanged, "values": values_by_node(backend), "said": backend.rollout()[0]}


@case
def a_pause_in_the_middle_stops_after_the_pod_that_is_under_way(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend)
    order_ready(backend, "ABC")
    backend.set_min_ready_seconds(20)
    backend.sleep(22.0)
    backend.pause(True)
    backend.set_value("new")
    backend.pause(False)
    first = backend.wait(backend.deletions, "the first pod to be deleted")[0]
    backend.pause(True)
    backend.wait(lambda: len(ready_nodes(backend)) == 3 and has_updated_pod(backend, first), "its replacement")
    backend.sleep(25.0)
    while_paused = (backend.deletions(), values_by_node(backend))
    other = "B" if first == "A" else "A"
    backend.delete(pod_on(backend, other).name)
    backend.wait(lambda: len(ready_nodes(backend)) == 3 and other in backend.deletions(), "the deleted pod to return")
    return {"held": while_paused, "values": values_by_node(backend)}


@case
def the_brake_holds_the_second_deletion(backend: KubeBackend) -> dict[str, object]:
    """Setting minReadySeconds restarts no pods. It delays the second deletion of a rollout, but not the first."""
    create_ready_workload(backend)
    order_ready(backend, "ABC")
    backend.set_min_ready_seconds(15)
    backend.sleep(16.0)
    quiet = backend.deletions()
    started_at = backend.now()
    backend.set_value("new")
    node = backend.wait(backend.deletions, "the first deletion")[0]
    first = backend.now() - started_at
    backend.wait(lambda: has_updated_pod(backend, node) and pod_on(backend, node).ready, "its replacement to be Ready")
    ready_at = backend.now()
    backend.wait(lambda: len(backend.deletions()) > 1, "the second deletion")
    waited = backend.now() - ready_at
    return {
        "quiet": quiet,
        "order": backend.deletions(),
        "first at once": first < SLACK,
        "second held": 13.0 <= waited <= 15.0 + SLACK,
    }


# -- labels, cordons, kubelets ----------------------------------------------------------------------------------------
@case
def removing_the_label_evicts_nothing(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend)
    backend.label("B", False)
    backend.sleep(10.0)
    unchanged = (backend.deletions(), ready_nodes(backend))
    backend.delete(pod_on(backend, "B").name)
    backend.wait(lambda: not any(pod.terminating for pod in backend.pods()), "the pod to be gone")
    backend.sleep(5.0)
    unscheduled = (ready_nodes(backend), [pod.node for pod in active_pods(backend) if not pod.ready])
    backend.label("B", True)
    backend.wait(lambda: len(ready_nodes(backend)) == 3, "the pod to get its node back")
    return {"still": unchanged, "homeless": unscheduled}


@case
def a_cordoned_node_gets_its_pod_back(backend: KubeBackend) -> dict[str, object]:
    """The pod tolerates every taint, so draining its node only restarts it."""
    create_ready_workload(backend)
    backend.cordon("B", True)
    name = pod_on(backend, "B").name
    backend.delete(name)
    backend.wait(
        lambda: len(ready_nodes(backend)) == 3 and all(pod.name != name for pod in backend.pods()), "a new pod"
    )
    return {"ready": ready_nodes(backend)}


@case
def a_kubelet_that_restarts_refuses_the_pod_of_an_unlabelled_node(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend)
    backend.label("D", True)
    backend.label("C", False)
    backend.sleep(3.0)
    before = backend.deletions()
    backend.restart_kubelet("C")
    backend.wait(lambda: any(pod.failed for pod in backend.pods()), "the pod to fail")
    backend.wait(lambda: ready_nodes(backend) == "ABD", "its replacement elsewhere")
    return {"before": before, "failed": [pod.node for pod in backend.pods() if pod.failed]}


@case
def a_kubelet_that_restarts_makes_its_pod_the_youngest(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend)
    order_ready(backend, "ABC")
    name, restarts = pod_on(backend, "A").name, pod_on(backend, "A").restarts
    backend.restart_kubelet("A")
    backend.wait(lambda: not pod_on(backend, "A").ready, "Ready to be False for a while")
    backend.wait(lambda: pod_on(backend, "A").ready, "Ready to be True again")
    kept = (pod_on(backend, "A").name == name, pod_on(backend, "A").restarts == restarts)
    backend.clear_deletions()
    backend.scale(2)
    backend.wait(lambda: len(active_pods(backend)) == 2, "a pod to be deleted")
    return {"kept": kept, "deleted": backend.deletions()}


# -- probes and restarts ----------------------------------------------------------------------------------------------
@case
def a_probe_that_fails_is_seen_after_three_periods(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend, WorkloadSpec(period=5.0))
    started_at = backend.now()
    backend.fail_probes("B", True)
    backend.wait(lambda: not pod_on(backend, "B").ready, "NotReady")
    delay = backend.now() - started_at
    backend.fail_probes("B", False)
    started_at = backend.now()
    backend.wait(lambda: pod_on(backend, "B").ready, "Ready")
    recovery_delay = backend.now() - started_at
    return {
        "late": 9.5 <= delay <= 15.0 + SLACK,
        "back": recovery_delay <= 5.0 + SLACK,
        "restarts": pod_on(backend, "B").restarts,
    }


@case
def liveness_kills_after_five_periods_and_restarts_at_once(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend, WorkloadSpec(period=3.0, liveness=True))
    started_at = backend.now()
    backend.fail_probes("B", True)
    backend.wait(lambda: pod_on(backend, "B").restarts == 1, "a restart")
    first = backend.now() - started_at
    code = pod_on(backend, "B").exit
    restarted_at = backend.now()
    backend.wait(lambda: pod_on(backend, "B").restarts == 2, "another restart")
    second = backend.now() - restarted_at
    backend.fail_probes("B", False)
    backend.wait(lambda: pod_on(backend, "B").ready, "Ready")
    return {
        "first": 11.5 <= first <= 15.0 + 2 * SLACK,
        "code": code,
        "no back-off": second <= 15.0 + 2 * SLACK,
        "pod": backend.deletions(),
    }


@case
def a_container_that_ends_by_itself_is_restarted_ever_later(backend: KubeBackend) -> dict[str, object]:
    """Restarts come immediately, then after 10, 20 and 40 seconds, plus up to 15 seconds until the kubelet syncs."""
    backend.create(WorkloadSpec(replicas=1, ends=1.0, labelled="B"))
    backend.wait(lambda: len(active_pods(backend)) == 1 and active_pods(backend)[0].node, "a pod")
    times = []
    for count in range(1, 5):
        backend.wait(lambda count=count: active_pods(backend)[0].restarts >= count, f"restart {count}")
        times.append(backend.now())
    gaps = [after - before for before, after in itertools.pairwise(times)]
    backoffs = [10.0, 20.0, 40.0]
    return {
        "code": active_pods(backend)[0].exit,
        "gaps": [pause <= gap <= pause + 1.0 + 15.0 + SLACK for pause, gap in zip(backoffs, gaps, strict=True)],
    }


@case
def the_liveness_count_outlives_the_container(backend: KubeBackend) -> dict[str, object]:
    """The first container fails three or four probes in its ten seconds. One or two more failures kill the second."""
    backend.fail_probes("D", True)
    backend.create(WorkloadSpec(replicas=1, period=3.0, liveness=True, ends=10.0, labelled="D"))
    codes = []
    for count in (1, 2):
        backend.wait(
            lambda count=count: active_pods(backend) and active_pods(backend)[0].restarts >= count, f"restart {count}"
        )
        codes.append(active_pods(backend)[0].exit)
    backend.fail_probes("D", False)
    return {"codes": codes}


# -- DaemonSets -------------------------------------------------------------------------------------------------------
@case
def a_daemonset_makes_the_new_pod_when_the_old_one_is_gone(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend, WorkloadSpec("DaemonSet"))
    backend.set_value("new")
    max_unavailable = shared_nodes = 0

    def is_finished() -> bool:
        nonlocal max_unavailable, shared_nodes
        pods = backend.pods()
        max_unavailable = max(max_unavailable, 3 - sum(pod.ready and not pod.terminating for pod in pods))
        # Since 1.27, the old pod is Failed before it is removed.
        nodes = [pod.node for pod in pods if pod.node and not pod.failed]
        shared_nodes = max(shared_nodes, len(nodes) - len(set(nodes)))
        return is_rolled_out(backend) and set(values_by_node(backend).values()) == {"new"}

    backend.wait(is_finished, "the rollout to end", 400.0)
    return {"missing": max_unavailable, "two on a node": shared_nodes, "deleted": "".join(sorted(backend.deletions()))}


@case
def a_daemonset_on_delete_waits_for_hands(backend: KubeBackend) -> dict[str, object]:
    create_ready_workload(backend, WorkloadSpec("DaemonSet", on_delete=True))
    backend.set_value("new")
    backend.sleep(4.0)
    unchanged = (backend.deletions(), values_by_node(backend))
    for pod in active_pods(backend):
        backend.delete(pod.name)
    backend.wait(
        lambda: len(ready_nodes(backend)) == 3 and set(values_by_node(backend).values()) == {"new"}, "new pods"
    )
    return {"still": unchanged, "deleted": "".join(sorted(backend.deletions())), "said": backend.rollout()[1]}


@case
def a_daemonset_follows_labels(backend: KubeBackend) -> dict[str, object]:
    """Unlike a Deployment, a DaemonSet deletes its pod when the node loses the label."""
    create_ready_workload(backend, WorkloadSpec("DaemonSet"))
    backend.label("B", False)
    backend.wait(lambda: ready_nodes(backend) == "AC", "the pod to be deleted")
    return {"deleted": backend.deletions()}
