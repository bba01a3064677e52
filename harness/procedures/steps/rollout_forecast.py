"""Forecast how Kubernetes restarts and stops ovn-central's members after a kubectl command.

The effect of a command depends on the Deployment's state (:attr:`Forecast.rollout`). If a forecast does not track that
state, or the command targets another workload, these functions predict no effect.
"""

from dataclasses import replace
from typing import Any

from harness.cluster import CENTRAL
from harness.cluster.forecast import Forecast, Impact


def update_rollout(forecast: Forecast, workload: str, **changes: Any) -> Forecast:
    """Return ``forecast`` with ``changes`` applied to its rollout state, if ``workload`` is ovn-central."""
    if forecast.rollout is None or workload != CENTRAL:
        return forecast
    return replace(forecast, rollout=replace(forecast.rollout, **changes))


def forecast_set_env(
    forecast: Forecast, workload: str, variable: str, value: str, *, all_containers: bool = False
) -> Impact:
    """Forecast ``kubectl set env``. It starts a rollout only if the value differs in a container that it selects."""
    if forecast.rollout is None or workload != CENTRAL:
        return Impact(forecast, forecast)
    changed = forecast.rollout.with_variable(variable, value, all_containers=all_containers)
    if changed == forecast.rollout:
        return Impact(forecast, forecast)
    return forecast_new_template(replace(forecast, rollout=changed), workload)


def forecast_new_template(forecast: Forecast, workload: str) -> Impact:
    """Forecast a change of the pod template. Unless the rollout is paused, members restart and new addresses join."""
    if forecast.rollout is None or workload != CENTRAL:
        return Impact(forecast, forecast)
    members = _find_members(forecast)
    after = update_rollout(forecast, workload, outdated=members)
    if forecast.rollout.paused:
        return Impact(forecast, after)
    for host in forecast.rollout.node_ips:
        if host not in members:
            after = after.with_member_added(host)
    return Impact(_restart_hosts(forecast, members, forecast.rollout.max_unavailable), after)


def forecast_rollout_wait(forecast: Forecast, workload: str) -> Impact:
    """Forecast the wait for a rollout, during which the outdated pods restart unless the rollout is paused."""
    if forecast.rollout is None or forecast.rollout.paused:
        return Impact(forecast, forecast)
    return forecast_outdated_restart(forecast, workload, forecast.rollout.max_unavailable)


def forecast_outdated_restart(forecast: Forecast, workload: str, batch_size: int) -> Impact:
    """Forecast the restart of the outdated pods, ``batch_size`` at a time."""
    if forecast.rollout is None or workload != CENTRAL:
        return Impact(forecast, forecast)
    return Impact(_restart_hosts(forecast, forecast.rollout.outdated, batch_size), finish_rollout(forecast))


def finish_rollout(forecast: Forecast) -> Forecast:
    """Return the state once every pod uses the template. A new pod cannot start if NODE_IPS lacks its address."""
    rollout = forecast.rollout
    if rollout is None:
        return forecast
    if rollout.node_ips:
        for host in sorted(rollout.outdated.difference(rollout.node_ips)):
            forecast = forecast.with_host_down(host)
    return update_rollout(forecast, CENTRAL, outdated=frozenset())


def forecast_pod_deletion(forecast: Forecast, app: str) -> Impact:
    """Forecast the concurrent deletion of all pods with the label ``app``."""
    if forecast.rollout is None or app != forecast.rollout.app:
        return Impact(forecast, forecast)
    members = _find_members(forecast)
    return Impact(_restart_hosts(forecast, members, len(members)), forecast)


def forecast_label_change(forecast: Forecast, node: str, key: str, *, is_set: bool) -> Impact:
    """Record whether ``node`` has ovn-central's label. Changing a label stops no pod."""
    rollout = forecast.rollout
    if rollout is None or key != rollout.label_key or (host := rollout.find_host(node)) is None:
        return Impact(forecast, forecast)
    unlabeled = rollout.unlabeled - {host} if is_set else rollout.unlabeled | {host}
    return Impact(forecast, update_rollout(forecast, CENTRAL, unlabeled=unlabeled))


def forecast_scale(forecast: Forecast, workload: str, replicas: int) -> Impact:
    """Forecast ``kubectl scale``: at most ``replicas`` members keep running, and scaling up starts them again.

    The ReplicaSet chooses the pods to delete. The forecast assumes that it takes those of departing nodes first.
    """
    rollout = forecast.rollout
    if rollout is None or workload != CENTRAL:
        return Impact(forecast, forecast)
    members, after = _find_members(forecast), forecast
    running = members & (forecast.nb.live | forecast.sb.live)
    candidates = sorted(running.union(members.intersection(rollout.scaled_down)))
    candidates.sort(key=lambda host: (host in rollout.unlabeled or host not in rollout.node_ips, host not in running))
    for host in candidates[:replicas]:
        if host not in running:
            after = after.with_host_up(host)
    for host in candidates[replicas:]:
        after = after.with_host_down(host)
    after = update_rollout(after, workload, scaled_down=tuple(candidates[replicas:]))
    return Impact(min(forecast, after, key=lambda state: state.total_margin), after)


def _find_members(forecast: Forecast) -> frozenset[str]:
    return frozenset((*forecast.nb.members, *forecast.sb.members))


def _restart_hosts(forecast: Forecast, hosts: frozenset[str], count: int) -> Forecast:
    """Return the worst state while ``count`` of ``hosts`` are down concurrently."""
    for _ in range(min(count, len(hosts))):
        forecast = forecast.worst_restart(tuple(sorted(hosts)))
    return forecast
