"""Decide after which steps of a plan the cluster can stay as it is, without a run that watches its leaders."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from enum import Enum
from typing import TypeGuard

from harness.cluster import CENTRAL, DATABASES, ClusterView, nb_leader
from harness.cluster.forecast import Forecast
from harness.cluster.running_releases import find_deleting_release
from harness.procedures.steps import (
    AwaitVoter,
    RemoveOutdatedPorts,
    ResetAgents,
    RestartWriter,
    RestoreBackup,
    SetEnv,
    Step,
    StopCentral,
)
from harness.procedures.steps.projection import with_central_pods


class ListHazard(Enum):
    """A mismatch between the members and the NODE_IPS of a running pod, which an ordinary election turns into harm."""

    UNLISTED_VOTER = "a pod's NODE_IPS lacks a voter, so an election can stall sb"
    """ovn-northd keeps its lock even if it cannot find the leader of nb. See :mod:`harness.cluster.nb_leader`."""
    LONG_LIST = "a pod's NODE_IPS has more addresses than there are members, so a leader may delete its database"
    """Only some Kube-OVN releases do this. An unknown release may be one of them."""


def find_list_hazard(view: ClusterView, forecast: Forecast | None = None) -> ListHazard | None:
    """Return the hazard of the pods in ``view``, or None. If ``forecast`` is given, it supplies the members."""
    forecast = forecast or Forecast.from_view(view)
    standings = [forecast.standing(database) for database in DATABASES]
    voters = {host for standing in standings for host in standing.live.intersection(standing.members)}
    # The container of any other pod exits, and its ovn-northd ends with it.
    running = [pod for pod in view.pods_of(CENTRAL) if pod.active and pod.address in voters]
    lists = [addresses for addresses in map(nb_leader.node_ips_of, running) if addresses]
    if not all(voters.issubset(addresses) for addresses in lists):
        return ListHazard.UNLISTED_VOTER
    member_count = min(len(standing.members) for standing in standings)
    leader_can_delete_database = not view.versions.kube_ovn or bool(find_deleting_release(view))
    if leader_can_delete_database and any(len(addresses) > member_count for addresses in lists):
        return ListHazard.LONG_LIST
    return None


def project_states(steps: Sequence[Step], view: ClusterView) -> list[tuple[ClusterView, Forecast]]:
    """Return the pods and the members with which the cluster is left if a run stops after each step."""
    states = list(_apply_steps(steps, view))
    # A pod that lists its own node joins whether or not the run waits for it.
    for index in reversed(range(len(steps) - 1)):
        if not steps[index + 1].read_only:
            continue
        (projected, forecast), (_, later) = states[index], states[index + 1]
        for host in sorted(set(later.nb.members).difference(forecast.nb.members)):
            forecast = forecast.with_member_added(host)
        states[index] = projected, forecast
    return states


def _apply_steps(steps: Sequence[Step], view: ClusterView) -> Iterator[tuple[ClusterView, Forecast]]:
    forecast = Forecast.from_view(view)
    for step in steps:
        view, forecast = step.after(view), step.impact(forecast).after
        central = view.workload(CENTRAL)
        # Only the forecast follows the rollouts that Kubernetes performs on its own.
        if central is not None and forecast.rollout is not None and not forecast.rollout.outdated:
            view = with_central_pods(view, (replace(pod, env=central.env) for pod in view.pods_of(CENTRAL)))
        yield view, forecast


def find_complete_steps(
    steps: Sequence[Step], members: Sequence[Collection[str]], *, known_to_clients: Collection[str]
) -> list[bool]:
    """Return whether each step leaves no change partially applied.

    ``members`` has the members after each step, and ``known_to_clients`` has the addresses that the write clients list
    at the start. A read-only step is complete only if the preceding step is. No step is complete in these situations:

    * ovn-central is stopped.
    * A database was replaced, and its clients or ports are not yet updated.
    * A write client does not list one of the members in OVN_DB_IPS.
    """
    incomplete = _find_steps_while_stopped(steps) | _find_steps_with_unknown_member(steps, members, known_to_clients)
    results: list[bool] = []
    for index, step in enumerate(steps):
        is_complete = step.safe_point and index not in incomplete
        # A read-only step changes nothing, so it cannot end an unsafe state.
        if step.read_only and results and not results[-1]:
            is_complete = False
        results.append(is_complete)
    # The step that ends this range can be read-only, so the range must not affect the rule above.
    for index in _find_steps_before_resync(steps):
        results[index] = False
    return results


def _find_steps_while_stopped(steps: Sequence[Step]) -> set[int]:
    """Return the indexes of the steps after which ovn-central is stopped. It runs again once a member is a voter."""
    found, is_stopped = set(), False
    for index, step in enumerate(steps):
        if isinstance(step, StopCentral):
            is_stopped = True
        elif isinstance(step, AwaitVoter):
            is_stopped = False
        if is_stopped:
            found.add(index)
    return found


def _find_steps_with_unknown_member(
    steps: Sequence[Step], members: Sequence[Collection[str]], known_at_start: Collection[str]
) -> set[int]:
    """Return the indexes of the steps after which a client's writes would stall if a new voter became the leader.

    Only the clients that the plan updates count. Before its first update, a client lists only ``known_at_start``.
    """
    listed_by_client = {step.workload: frozenset[str]() for step in steps if updates_write_client(step)}
    found = set()
    for index, step in enumerate(steps):
        if updates_write_client(step):
            listed_by_client[step.workload] = frozenset(step.addresses)
        new_voters = set(members[index]).difference(known_at_start)
        if not all(new_voters <= listed for listed in listed_by_client.values()):
            found.add(index)
    return found


def _find_steps_before_resync(steps: Sequence[Step]) -> range:
    """Return the indexes of the steps after which a replaced database has outdated ports or clients that reject it."""
    resyncs = [index for index, step in enumerate(steps) if isinstance(step, ResetAgents | RemoveOutdatedPorts)]
    if not resyncs:
        return range(0)
    replacements = [index for index, step in enumerate(steps) if isinstance(step, RestoreBackup | StopCentral)]
    restarts = [index for index, step in enumerate(steps) if isinstance(step, RestartWriter)]
    # A resumed plan has no replacement, because the database was replaced before its first step.
    return range(min(replacements, default=0), max([*resyncs, *restarts]))


def updates_write_client(step: Step) -> TypeGuard[SetEnv]:
    """Return whether ``step`` sets OVN_DB_IPS of a Deployment."""
    return isinstance(step, SetEnv) and (step.kind, step.variable) == ("Deployment", "OVN_DB_IPS")
