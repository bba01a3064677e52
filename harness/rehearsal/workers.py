"""Select the workers that a lab simulates, and derive the results for the others.

A worker is a node that is not a member. In a lab, it only runs an ovs-ovn pod and possibly a client pod, and all
workers start in the same state. A few of them therefore stand for the rest, unless the procedure names a worker or
depends on the time that ovs-ovn needs to roll out.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace
from math import ceil

from harness.cluster import ClusterView
from harness.cluster.spec import ClusterSpec
from harness.cluster.switches import SWITCH_APPS, SwitchRestarts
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


def derive_restarts(measured: SwitchRestarts | None, plan: Plan | None) -> SwitchRestarts | None:
    """Return the restarts of the whole cluster. The totals in ``measured`` already count each omitted worker."""
    if measured is None or plan is None or measured.max_concurrent <= 1 or not measured.omitted_workers:
        return measured
    concurrent = measured.max_concurrent + measured.omitted_workers
    batch_sizes = [step.at_once for step in plan.steps if isinstance(step, RestartOutdated)]
    if not any(isinstance(step, DeletePods) and step.app in SWITCH_APPS for step in plan.steps):
        return replace(measured, max_concurrent=min(concurrent, max([measured.max_concurrent, *batch_sizes])))
    with_handover = measured.with_handover
    if not batch_sizes and with_handover > measured.omitted_workers:
        # The lab's short rollout reached the stand-in before the deletion. A real rollout would not get that far.
        with_handover -= measured.omitted_workers
    return replace(measured, with_handover=with_handover, max_concurrent=concurrent)


def derive_omitted_seconds(step: Step, measured: float, view: ClusterView) -> float:
    """Return how much longer ``step`` would take with the omitted workers, if it took ``measured`` seconds without."""
    if view.omitted_workers is None or not isinstance(step, RestartOutdated):
        return 0.0
    daemonset = view.workload(step.workload)
    if daemonset is None or not daemonset.current:
        return 0.0
    batch_size = step.find_batch_size(view, daemonset)
    simulated_batches = ceil(daemonset.current / batch_size)
    all_batches = ceil((daemonset.current + len(view.omitted_workers.nodes)) / batch_size)
    return measured / simulated_batches * (all_batches - simulated_batches)
