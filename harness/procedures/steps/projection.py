"""The cluster as it will be before each step of a plan, as far as the earlier steps determine it.

A plan's commands are typed later than the plan is made, when earlier steps have replaced pods. So pods are named by
their nodes here, and the next pod of a rollout is chosen among the pods that exist by then. What servers report about
themselves is left as it was.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView, Pod, Workload
from harness.procedures.steps.base import Step
from harness.util.quoting import Expression


def foreseen(steps: Iterable[Step], view: ClusterView) -> Iterator[ClusterView]:
    """``view`` as it will be before each step."""
    pods = view.pods_of(CENTRAL)
    view = with_central(view, (pod if pod.node is None else replace(pod, name=pod_on(pod.node)) for pod in pods))
    for step in steps:
        yield view
        view = step.after(view)


def pod_on(node: str) -> Expression:
    """Return a placeholder for the ovn-central pod on ``node``, which :mod:`harness.report.plan_commands` resolves."""
    return Expression(f"\0{node}\0")


def with_central(view: ClusterView, pods: Iterable[Pod]) -> ClusterView:
    """``view`` with other ovn-central pods."""
    return replace(view, pods=(*(pod for pod in view.pods if pod.app != CENTRAL), *pods))


def with_workload(view: ClusterView, new: Workload) -> ClusterView:
    """``view`` with ``new`` in place of the workload of that name."""
    return replace(view, workloads=tuple(new if one.name == new.name else one for one in view.workloads))


def labelled(view: ClusterView, name: str, key: str, value: str | None) -> ClusterView:
    """``view`` with a label of a node set, or removed (None)."""
    labels = {**(node.labels if (node := view.node(name)) else {}), key: value}
    kept = {other: text for other, text in labels.items() if text is not None}
    nodes = (replace(one, labels=kept) if one.name == name else one for one in view.nodes)
    return replace(view, nodes=tuple(nodes))


def placed(view: ClusterView) -> ClusterView:
    """Pods without a node go to nodes that have the label and no pod."""
    taken = {pod.node for pod in view.pods_of(CENTRAL)}
    free = [node for node in view.labelled() if node.name not in taken]
    pods = []
    for pod in view.pods_of(CENTRAL):
        if pod.node is None and pod.active and free:
            node = free.pop(0)
            pod = replace(pod, name=pod_on(node.name), node=node.name, address=node.address)  # noqa: PLW2901
        pods.append(pod)
    return with_central(view, pods)


LABELS = "labels"
"""The labels of all nodes; the labels of one node are ``label NODE``."""


def interchangeable(one: Step, other: Step) -> str:
    """Why two neighbours may change places; "" if they may not."""
    only_look = one.read_only and other.read_only
    touched, others = one.touches(), other.touches()
    if touched is None or others is None:
        both_wait = all(type(step).pending is not Step.pending for step in (one, other))
        return "both only look" if only_look and not both_wait else ""
    (reads, writes), (others_reads, others_writes) = touched, others
    if _meet(writes, others_reads | others_writes) or _meet(others_writes, reads):
        return ""
    return "both only look" if only_look else "neither writes what the other reads or writes"


def _meet(written: frozenset[str], touched: frozenset[str]) -> bool:
    """Whether anything in ``written`` is ``touched``: a step that reads all labels reads each node's."""
    return bool(written & touched) or (LABELS in touched and any(one.startswith("label ") for one in written))
