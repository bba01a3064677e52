"""Abandon a change after each step, let an election or a node loss happen, and check that writes resume by themselves.

The plan runs once. Each trial continues in a forked copy of the simulator, so it does not affect the run.
"""

import os
import pickle
import traceback
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from functools import partial

import pytest

from ci.pinned import V1_15_39, V1_16_24, V1_17_6
from harness import ClusterSpec, Fault, FaultKind, Tape, create_cluster, procedures, run
from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Versions, health
from harness.executor import LabExecutor
from harness.procedures.steps import Remove
from harness.runner.runner import StopControl

pytestmark = pytest.mark.slow


DELETING_RELEASE = "v1.16.1"
"""A release on which the members have to change before the pods list them."""
RELEASES = {
    "v1.13.15": Versions((1, 20), "v1.13.15", "3.3.5"),
    "v1.16.2": Versions((1, 34), "v1.16.2", "3.5.4"),
    DELETING_RELEASE: Versions((1, 34), DELETING_RELEASE, "3.5.4"),
    **{versions.kube_ovn: versions for versions in (V1_15_39, V1_16_24, V1_17_6)},
}
LASTING_SECONDS = 300
"""The time after which a stall counts as lasting. It exceeds the 120 s for which a lost ovn-northd keeps its lock."""
STEADY_SECONDS, MAX_STEADY_GAP = 30, 5
MAX_TRANSFERS = 40
LOST = "is lost"


@dataclass(frozen=True)
class Trial:
    """The result of one event after step ``number``."""

    number: int
    event: str
    has_stalled: bool


def in_copy[T](function: Callable[[], T]) -> T:
    """Call ``function`` in a forked process, and return its result."""
    reader, writer = os.pipe()
    if not (pid := os.fork()):
        try:
            with os.fdopen(writer, "wb") as pipe:
                try:
                    pickle.dump((function(), ""), pipe)
                except Exception:
                    pickle.dump((None, traceback.format_exc()), pipe)
        finally:
            os._exit(0)
    os.close(writer)
    try:
        with os.fdopen(reader, "rb") as pipe:
            result, error = pickle.load(pipe)
    finally:
        os.waitpid(pid, 0)
    assert not error, error
    return result


def elect(cluster: LabExecutor, database: Database, node: str) -> None:
    """Repeat leadership transfers until ``node`` wins, because OVSDB chooses the successor."""
    for _ in range(MAX_TRANSFERS):
        if (leader := cluster.view().leader(database)) is not None:
            if leader[0] == node:
                return
            cluster.move_leadership(database, leader[0])
        cluster.sleep(15)
    raise AssertionError(f"{node} never became the leader of {database}")


def elect_and_move_lock(cluster: LabExecutor, node: str) -> None:
    """Let ``node`` lead nb while the ovn-northd of another pod is active, as after any reconnect of its own."""
    elect(cluster, Database.NB, node)
    cluster.control_northd(node, "pause", "resume")


def list_events(cluster: LabExecutor) -> dict[str, Callable[[], object]]:
    """Return each election that changes a leader, and each node loss that leaves a quorum."""
    view, events = cluster.view(), dict[str, Callable[[], object]]()
    members = {database: set(health.member_hosts(view, database)) for database in DATABASES}
    voters = {database: members[database] & health.live_hosts(view, database) for database in DATABASES}
    for node in view.nodes:
        # A node that was kicked from only one database keeps restarting, so it cannot stay the leader of the other.
        is_candidate = all(node.address in hosts for hosts in voters.values())
        for database in DATABASES:
            leader = view.leader(database)
            if is_candidate and (leader is None or leader[0] != node.name):
                events[f"{node.name} leads {database}"] = partial(elect, cluster, database, node.name)
        if is_candidate:
            events[f"{node.name} leads nb without the lock"] = partial(elect_and_move_lock, cluster, node.name)
        keeps_quorum = all(len(voters[db] - {node.address}) > len(members[db]) // 2 for db in DATABASES)
        if keeps_quorum and any(node.address in hosts for hosts in voters.values()):
            events[f"{node.name} {LOST}"] = partial(cluster.inject, Fault(FaultKind.NODE_DOWN, (node.name,)))
    return events


def has_lasting_stall(cluster: LabExecutor, event: Callable[[], object]) -> bool:
    event()
    client, started = cluster.client(), cluster.now()
    client.start()
    while cluster.now() < started + LASTING_SECONDS + STEADY_SECONDS:
        cluster.sleep(STEADY_SECONDS)
        history, since = client.history(), cluster.now() - STEADY_SECONDS
        gaps = [end - max(start, since) for database in DATABASES for start, end in history.gaps(database)]
        if max(gaps) < MAX_STEADY_GAP:
            return False
    return True


def abandon(cluster: LabExecutor, number: int) -> list[Trial]:
    cluster.sleep(60)  # Kubernetes and the servers finish whatever the last step has started.
    events = {"nothing happens": lambda: None, **list_events(cluster)}
    return [Trial(number, name, in_copy(partial(has_lasting_stall, cluster, event))) for name, event in events.items()]


class AbandonAfterEachChange(StopControl):
    """A run control that starts the trials whenever the members, the pods or the address lists have changed."""

    def __init__(self, cluster: LabExecutor) -> None:
        self.trials: list[Trial] = []
        self._cluster = cluster
        self._state: object = None

    def before(self, number: int, view: ClusterView) -> str:
        state = (
            [health.member_hosts(view, database) for database in DATABASES],
            sorted((pod.name, pod.node or "", pod.ready) for pod in view.pods_of(CENTRAL)),
            [workload.env for workload in view.workloads],
            [node.name for node in view.labelled()],
        )
        if state != self._state:
            self._state = state
            self.trials += in_copy(partial(abandon, self._cluster, number - 1))
        return ""


def list_cases() -> list[object]:
    quick = {("add", 3, "v1.17.6"), ("remove", 3, "v1.17.6")}
    cases = [
        (verb, size, release) for verb in ("add", "replace", "remove") for size in (3, 4, 5) for release in RELEASES
    ]
    return [pytest.param(*case, marks=pytest.mark.core if case in quick else pytest.mark.slow) for case in cases]


@pytest.mark.sampled("abandoned changes", 2)
@pytest.mark.parametrize(("verb", "members", "release"), list_cases())
def test_abandoned_change_stalls_only_after_steps_that_plan_warns_about(verb, members, release, record_property):
    spec = ClusterSpec(members=members, spares=1, versions=RELEASES[release])
    *_, old, new = spec.node_names()
    with closing(create_cluster("sim", spec, Tape(seed=members))) as cluster:
        view = cluster.view()
        nodes = {"add": (new,), "replace": (old, new), "remove": (old,)}[verb]
        plan = getattr(procedures.guarded, verb)(view, *nodes)
        control = AbandonAfterEachChange(cluster)
        run(cluster, plan, control=control)
    safe_points = plan.find_safe_points(view)
    window = {number for number, row in enumerate(plan.forecast(view), start=1) if row.hazard}
    stalls = [trial for trial in control.trials if trial.has_stalled]
    record_property("stalls", f"{len(stalls)} of {len(control.trials)}")

    assert len({trial.number for trial in control.trials}) > 5
    assert [trial for trial in stalls if safe_points[trial.number]] == []
    # The kick from nb makes the old node's pod fail, while sb still counts it. Another failure can then cost quorum.
    between_kicks = {
        number
        for number, step in enumerate(plan.steps, start=1)
        if isinstance(step, Remove) and step.database is Database.NB
    }
    others = [trial for trial in stalls if not (trial.number in between_kicks and trial.event.endswith(LOST))]
    assert [trial for trial in others if trial.number not in window] == []
    # Three members cannot kick first, because two could not tolerate the restarts that follow.
    assert bool(window) is (release == DELETING_RELEASE or (verb, members) == ("remove", 3))
    assert bool(others) is bool(window)
