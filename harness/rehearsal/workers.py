"""Select the workers that a lab simulates, and derive the results for the others.

A worker is a node that is not a member. In a lab, it only runs an ovs-ovn pod and possibly a client pod, and all
workers start in the same state. A few of them therefore stand for the rest, unless the procedure names a worker or
depends on the time that ovs-ovn needs to roll out.
"""

import json
import re
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace
from math import ceil

from harness.cluster import ClusterView
from harness.cluster.omitted_workers import count_omitted_pods
from harness.cluster.rollout_order import is_updated
from harness.cluster.spec import ClusterSpec
from harness.cluster.view import OmittedWorkers
from harness.procedures.plan import Plan
from harness.procedures.steps import (
    DeletePods,
    RestartOutdated,
    RestartRollout,
    RolloutStatus,
    SetEnv,
    Step,
    UpgradeChart,
)
from harness.procedures.switch_forecast import forecast_switch_restarts
from harness.rehearsal.case import Case

MAX_COPIED_WORKERS = 10
"""The number of workers up to which a lab simulates all of them, because omitting some would save little."""
MIN_SAMPLE_WORKERS = 2

_DAEMONSET = "ovs-ovn"
"""The only DaemonSet that has pods on a lab's workers."""


def has_many_workers(spec: ClusterSpec) -> bool:
    """Return whether ``spec`` copies a cluster with enough workers to omit some, and omits none yet."""
    return spec.omitted_workers is None and len(spec.nodes) - spec.members > MAX_COPIED_WORKERS


def omit_workers(spec: ClusterSpec, named: AbstractSet[str] = frozenset()) -> ClusterSpec:
    """Return ``spec`` with only its members, the workers whose name or address is in ``named``, and a sample.

    The workers that the initial state refers to are kept too.
    """
    if not has_many_workers(spec):
        return spec
    members, workers = spec.nodes[: spec.members], spec.nodes[spec.members :]
    required = {*named, *spec.down, *(node for _, node in spec.begin)}
    required.update(node for _, listed in spec.deferred_lists for node in listed)
    # The gate's new node is the first worker, either in the specification or by name. The sample has the latter.
    required.add(workers[0][0])
    kept = [worker for worker in workers if not required.isdisjoint(worker)]
    others = sorted(worker for worker in workers if required.isdisjoint(worker))
    # kube-ovn-controller has one pod for each member, and each needs a node of its own if the members are drained.
    size = max(spec.members, MIN_SAMPLE_WORKERS)
    sample, omitted = others[:size], others[size:]
    if not omitted:
        return spec
    return replace(
        spec,
        nodes=(*members, *kept, *sample),
        spares=len(kept) + len(sample),
        omitted_workers=OmittedWorkers(tuple(omitted), stand_in=sample[-1][0]),
    )


def list_named_nodes(case: Case) -> frozenset[str]:
    """Return the names and addresses that ``case`` refers to, except for the members. Other words can be included."""
    request = case.request
    names = {request.node, request.spare, request.node_address, *request.gone}
    names.update(fault.node for fault in case.planned_faults)
    return frozenset(names.difference(name for name, _ in case.spec.nodes[: case.spec.members]))


def list_words(text: str) -> frozenset[str]:
    """Return the words in ``text`` that can be the name or the address of a node."""
    return frozenset(re.findall(r"[\w.:-]+", text)).union(re.findall(r"[\w.-]+", text))  # With and without a port.


def list_plan_words(plan: Plan) -> frozenset[str]:
    """Return the words in the steps of ``plan``, which include the name or address of each node that they refer to."""
    words = list_words(json.dumps([step.as_dict() for step in plan.steps]))
    # A Python procedure can select a pod of an omitted worker. See list_omitted_objects for its name.
    return frozenset(word.removeprefix(f"{_DAEMONSET}-") for word in words).union(words)


def needs_all_workers(steps: Sequence[Step]) -> bool:
    """Return whether the outcome of ``steps`` can depend on the number of workers.

    ``RestartOutdated`` restarts its timeout with each updated pod, and ``DeletePods`` replaces all pods concurrently.
    Any other wait for a rollout of ovs-ovn has a fixed timeout, including that of the final check.
    """
    is_rolling = False
    for step in steps:
        # A user's step can do anything, and Helm waits for all workloads.
        if not type(step).__module__.startswith("harness.") or isinstance(step, UpgradeChart):
            return True
        if getattr(step, "workload", "") != _DAEMONSET:
            continue
        if isinstance(step, SetEnv | RestartRollout):
            is_rolling = True
        elif isinstance(step, RestartOutdated | DeletePods):
            is_rolling = False
        elif is_rolling and isinstance(step, RolloutStatus):
            return True
    return is_rolling


def add_forecast(spec: ClusterSpec, plan: Plan, view: ClusterView) -> ClusterSpec:
    """Return ``spec`` with the restarts that ``plan`` causes in the whole cluster, if it omits workers."""
    if spec.omitted_workers is None:
        return spec
    return replace(spec, expected_restarts=forecast_switch_restarts(plan.steps, count_omitted_pods(view)).restarts)


class RolloutTimer:
    """The pace of one ``RestartOutdated`` step in a lab that omits workers."""

    def __init__(self, step: RestartOutdated, started_at: float) -> None:
        self._step = step
        self._started_at = started_at
        self._batch_ends: dict[int, float] = {}
        """The time at which each batch was Ready, by its number."""

    def observe(self, view: ClusterView) -> None:
        if (daemonset := view.workload(self._step.workload)) is None:
            return
        ready = sum(pod.ready and is_updated(pod, daemonset) for pod in view.pods_of(daemonset.app))
        if batch := ready // self._step.find_batch_size(view, daemonset):
            self._batch_ends.setdefault(batch, view.at)

    def derive_omitted_seconds(self, view: ClusterView) -> float:
        """Return how much longer the step would take with the omitted workers. It has just ended in ``view``."""
        daemonset = view.workload(self._step.workload)
        if view.omitted_workers is None or daemonset is None or not daemonset.current:
            return 0.0
        batch_size = self._step.find_batch_size(view, daemonset)
        simulated_batches = ceil(daemonset.current / batch_size)
        all_batches = ceil((daemonset.current + len(view.omitted_workers.nodes)) / batch_size)
        seconds_per_batch = (view.at - self._started_at) / simulated_batches
        if len(self._batch_ends) > 1:  # The step's start and end have delays that do not recur with each batch.
            first, last = min(self._batch_ends), max(self._batch_ends)
            seconds_per_batch = (self._batch_ends[last] - self._batch_ends[first]) / (last - first)
        return seconds_per_batch * (all_batches - simulated_batches)
