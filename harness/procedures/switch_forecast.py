"""Forecast the switch restarts that a plan causes if no fault occurs.

A simulation has only a few nodes and the chart's update strategy. The forecast uses the cluster's own DaemonSets
instead, and the tests compare it with measured runs.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness.cluster import ClusterView, Fact, Workload, rollout_order
from harness.cluster.switches import SWITCH_APPS, SwitchRestarts, is_surging
from harness.procedures.steps import (
    DeletePods,
    RestartOutdated,
    RestartRollout,
    RolloutStatus,
    SetEnv,
    Step,
    UpgradeChart,
)


@dataclass(frozen=True, slots=True)
class SwitchForecast:
    """The expected restarts, or None and the reason why they are unknown."""

    restarts: SwitchRestarts | None
    unknown_reason: str = ""


def forecast_switch_restarts(steps: Sequence[Step], view: ClusterView) -> SwitchForecast:
    """Return the restarts that ``steps`` cause in the cluster ``view``."""
    if any(not step.read_only and not type(step).__module__.startswith("harness.") for step in steps):
        return SwitchForecast(None, "the plan has custom steps; rehearse it")
    if any(isinstance(step, UpgradeChart) for step in steps):
        return SwitchForecast(None, "the plan upgrades the chart; rehearse it")
    rounds: list[SwitchRestarts] = []
    for daemonset in (workload for workload in view.workloads if workload.app in SWITCH_APPS):
        own_steps = [step for step in steps if _is_target(daemonset, step)]
        if own_steps and not view.knows(Fact.CLIENTS):
            return SwitchForecast(None, "the input does not include the DaemonSet")
        rounds += _forecast_rounds(own_steps, daemonset, view)
    total = SwitchRestarts(
        with_handover=sum(item.with_handover for item in rounds),
        without_handover=sum(item.without_handover for item in rounds),
        max_concurrent=max((item.max_concurrent for item in rounds), default=0),
        skipped_handovers=sum(item.skipped_handovers for item in rounds),
    )
    return SwitchForecast(total)


def _is_target(daemonset: Workload, step: Step) -> bool:
    if isinstance(step, DeletePods):
        return step.app == daemonset.app
    return getattr(step, "workload", "") == daemonset.name


def _forecast_rounds(steps: Sequence[Step], daemonset: Workload, view: ClusterView) -> Iterator[SwitchRestarts]:
    """Yield the restarts of each rollout or deletion. All ``steps`` target ``daemonset``."""
    template, outdated = daemonset, _count_outdated(daemonset, view)
    rolls = daemonset.strategy == "RollingUpdate"
    has_node_down = any(not node.ready for node in view.nodes)
    for step in steps:
        if isinstance(step, SetEnv) and step.changes_template(template):
            template = step.apply_to(template)
            outdated = daemonset.ready
        elif isinstance(step, RestartRollout) and rolls:
            outdated = daemonset.ready
        elif isinstance(step, DeletePods):
            yield _forecast_deletion(daemonset, daemonset.ready, daemonset.ready)
            outdated = 0
        elif isinstance(step, RestartOutdated) and not is_surging(daemonset) and (has_node_down or not rolls):
            rolling = _compute_rollout_batch(daemonset, view)
            yield _forecast_deletion(daemonset, outdated, max(step.at_once, rolling))
            outdated = 0
        elif isinstance(step, RestartOutdated | RolloutStatus) and rolls:
            yield _forecast_rollout(daemonset, outdated, view)
            outdated = 0
    if steps and rolls:  # The rollout continues after the plan has ended.
        yield _forecast_rollout(daemonset, outdated, view)


def _count_outdated(daemonset: Workload, view: ClusterView) -> int:
    """Count the Ready pods that have an old template. Use the DaemonSet's status if the input omits pods."""
    if len(view.pods_of(daemonset.app)) < daemonset.ready:
        return min(daemonset.ready, max(0, daemonset.current - daemonset.updated))
    return sum(pod.ready for pod in rollout_order.outdated_pods(view, daemonset))


def _forecast_rollout(daemonset: Workload, pods: int, view: ClusterView) -> SwitchRestarts:
    if is_surging(daemonset):
        return SwitchRestarts(with_handover=pods, max_concurrent=min(pods, daemonset.max_surge))
    return _forecast_deletion(daemonset, pods, _compute_rollout_batch(daemonset, view))


def _compute_rollout_batch(daemonset: Workload, view: ClusterView) -> int:
    """Return how many pods Kubernetes deletes at a time without surge. Failed nodes count against maxUnavailable."""
    if daemonset.strategy != "RollingUpdate":
        return 0
    return max(0, daemonset.max_unavailable - sum(not node.ready for node in view.nodes))


def _forecast_deletion(daemonset: Workload, pods: int, batch_size: int) -> SwitchRestarts:
    if not batch_size:
        return SwitchRestarts()
    skipped = pods if is_surging(daemonset) else 0
    return SwitchRestarts(without_handover=pods, max_concurrent=min(pods, batch_size), skipped_handovers=skipped)
