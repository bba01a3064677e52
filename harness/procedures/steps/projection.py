"""Predict the cluster view before each step of a plan from the effects of the earlier steps.

By the time a command runs, earlier steps may have replaced pods. The predicted views therefore identify pods by node,
and select a rollout's next pod from the pods that will exist then. The servers' status reports are not updated.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView, Pod, Workload, rollout_order
from harness.procedures.steps.base import Step
from harness.procedures.steps.command import RunCommand
from harness.util.quoting import Expression

REPLACEMENT_SECONDS = 100.0
"""The assumed time between two pod replacements. Only the resulting order of the pods matters."""


def project_views(steps: Iterable[Step], view: ClusterView) -> Iterator[ClusterView]:
    """Yield the predicted view before each step."""
    pods = view.pods_of(CENTRAL)
    view = with_central_pods(
        view, (pod if pod.node is None else replace(pod, name=make_pod_placeholder(pod.node)) for pod in pods)
    )
    for step in steps:
        yield view
        view = step.after(view)


def make_pod_placeholder(node: str) -> Expression:
    """Return a placeholder for the ovn-central pod on ``node``, which :mod:`harness.export.commands` resolves."""
    return Expression(f"\0{node}\0")


def projected_time(view: ClusterView) -> float:
    """Return the current time in a predicted view.

    Predicting a step does not advance ``view.at``, but can create pods that become Ready later. The result is the
    latest of these times.
    """
    return max([view.at, *(pod.ready_since for pod in view.pods_of(CENTRAL) if pod.ready_since is not None)])


def predict_replacement(view: ClusterView, central: Workload, victim: Pod) -> Pod:
    """Return the Ready pod with which a rollout replaces ``victim``.

    The pod is the youngest, and belongs to the ReplicaSet of the current template. Both facts determine when a later
    rollout deletes it.
    """
    now = projected_time(view) + REPLACEMENT_SECONDS
    templates = (pod.template for pod in view.pods_of(CENTRAL) if pod.active and rollout_order.is_updated(pod, central))
    return replace(
        victim,
        env=central.env,
        template=next(templates, f"predicted-{now}"),
        behind=False,
        other_addresses=central.other_addresses,
        annotations={},
        created=now,
        ready=True,
        ready_since=now,
    )


def with_central_pods(view: ClusterView, pods: Iterable[Pod]) -> ClusterView:
    """Return a copy of ``view`` whose ovn-central pods are replaced by ``pods``."""
    return replace(view, pods=(*(pod for pod in view.pods if pod.app != CENTRAL), *pods))


def with_workload(view: ClusterView, new: Workload) -> ClusterView:
    """Return a copy of ``view`` in which ``new`` replaces the workload of the same name."""
    return replace(view, workloads=tuple(new if workload.name == new.name else workload for workload in view.workloads))


def with_label(view: ClusterView, name: str, key: str, value: str | None) -> ClusterView:
    """Return a copy of ``view`` with a node's label set to ``value``, or removed if ``value`` is None."""
    labels = {**(node.labels if (node := view.node(name)) else {}), key: value}
    kept = {other: text for other, text in labels.items() if text is not None}
    nodes = (replace(candidate, labels=kept) if candidate.name == name else candidate for candidate in view.nodes)
    return replace(view, nodes=tuple(nodes))


def with_scheduled_pods(view: ClusterView) -> ClusterView:
    """Return a copy of ``view`` with the unscheduled ovn-central pods assigned to labeled nodes that have no pod."""
    # A pod that has ended or is terminating frees its node, unless that node is down.
    down = {node.name for node in view.nodes if not node.ready}
    taken = {pod.node for pod in view.pods_of(CENTRAL) if pod.active or pod.node in down}
    free = [node for node in view.labelled() if node.name not in taken]
    pods = []
    for pod in view.pods_of(CENTRAL):
        if pod.node is None and pod.active and free:
            node = free.pop(0)
            pod = replace(pod, name=make_pod_placeholder(node.name), node=node.name, address=node.address)  # noqa: PLW2901
        pods.append(pod)
    return with_central_pods(view, pods)


LABELS_RESOURCE = "labels"
"""The resource name for the labels of all nodes. The name for a single node's labels is ``label NODE``."""


def explain_swappable(first_step: Step, other: Step) -> str:
    """Return the reason why swapping two adjacent steps does not change the result, or "" if it may change it."""
    if isinstance(first_step, RunCommand) or isinstance(other, RunCommand):
        return ""  # The effect of a program is unknown.
    both_read_only = first_step.read_only and other.read_only
    touched, others = first_step.touches(), other.touches()
    if touched is None or others is None:
        both_wait = all(type(step).pending is not Step.pending for step in (first_step, other))
        return "both steps are read-only" if both_read_only and not both_wait else ""
    (reads, writes), (others_reads, others_writes) = touched, others
    if _overlaps(writes, others_reads | others_writes) or _overlaps(others_writes, reads):
        return ""
    return "both steps are read-only" if both_read_only else "neither writes what the other reads or writes"


def _overlaps(written: frozenset[str], touched: frozenset[str]) -> bool:
    """Return whether a resource that one step writes (``written``) is among those that another step uses.

    :data:`LABELS_RESOURCE` in ``touched`` stands for the label of every node.
    """
    return bool(written & touched) or (
        LABELS_RESOURCE in touched and any(resource.startswith("label ") for resource in written)
    )
