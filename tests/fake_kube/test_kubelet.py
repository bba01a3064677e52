"""Tests for probes, container restarts, backoff and kubelet restarts (see fake_kube/README.md)."""

import pytest

from fake_kube.kubelet import Backoff
from fake_kube.objects import ContainerState, Object, Phase, ProbeSpec, Selector
from fake_kube.timers import Timers, WorkQueue
from tests.support.fake_kube.cluster import DefaultChoices, Lab, SeededChoices, VirtualClock
from tests.support.fake_kube.commands import deployment


def create_central_lab(**fields: object) -> Lab:
    lab = Lab()
    lab.central(**fields)  # type: ignore[arg-type]
    return lab


def simple_deployment(**fields: object) -> Object:
    """Return a single-replica Deployment that can run on any node."""
    spec = {"name": "ovn-central", "app": "ovn-central", "replicas": 1, "env": {"NODE_IPS": "old"}, **fields}
    return deployment(**spec)  # type: ignore[arg-type]


# -- probes ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", range(8))
def test_unhealthy_pod_is_not_ready_within_45_and_killed_within_75_seconds(seed: int) -> None:
    lab = Lab(choices=SeededChoices(seed))
    lab.central()
    lab.clock.run(40)
    pod = lab.pod_on("C")
    kicked_at = lab.clock.now()
    lab.runtime.unhealthy.add("C")
    lab.clock.wait(lambda: not pod.ready)
    assert 30 <= lab.clock.now() - kicked_at <= 45
    lab.clock.wait(lambda: pod.name not in lab.runtime.running)
    killed_at = lab.clock.now()
    assert 60 <= killed_at - kicked_at <= 75 + 1.3
    assert (pod.state, pod.reason, pod.last_exit) == (ContainerState.TERMINATED, "Error", 143)
    assert lab.clock.wait(lambda: pod.running) == pytest.approx(0.4)
    assert pod.restarts == 1


def test_successful_probe_resets_failure_count() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("B")
    for _ in range(4):
        lab.runtime.unhealthy.add("B")
        lab.clock.run(29)
        lab.runtime.unhealthy.clear()
        lab.clock.run(16)
    assert pod.ready
    assert pod.restarts == 0


def test_hanging_probe_fails_after_timeout() -> None:
    lab = create_central_lab(readiness=ProbeSpec(15, 1, timeout=45), liveness=None)
    pod = lab.pod_on("B")
    lab.runtime.probes_hang = True
    assert 45 <= lab.clock.wait(lambda: not pod.ready) <= 60


@pytest.mark.parametrize("choice", range(7))
def test_first_probe_runs_at_random_point_of_period_in_1_20(choice: int) -> None:
    lab = Lab(choices=DefaultChoices(first_probe=choice))
    lab.central()
    pod = lab.pod_on("A")
    (start,) = lab.runtime.times("start", pod.name)
    share = (0.5, 0.03, 0.2, 0.35, 0.65, 0.8, 0.97)[choice]
    assert pod.ready_since == pytest.approx(start + 15 * share)


def test_first_probe_runs_after_one_second_since_1_21() -> None:
    lab = Lab((1, 21))
    lab.central()
    pod = lab.pod_on("A")
    (start,) = lab.runtime.times("start", pod.name)
    assert pod.ready_since == pytest.approx(start + 1)


def test_liveness_probe_waits_for_initial_delay() -> None:
    lab = Lab()
    lab.runtime.unhealthy.add("A")
    lab.central(1, readiness=None, selector=Selector((("kubernetes.io/hostname", ("A",)),)))
    pod = lab.pod_on("A")
    lab.clock.wait(lambda: pod.restarts == 1)
    started, killed = lab.runtime.times("start", pod.name)[0], lab.runtime.times("kill", pod.name)[0]
    assert 30 + 4 * 15 <= killed - started <= 30 + 5 * 15 + 1.3


# -- CrashLoopBackOff ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", range(4))
def test_crashing_container_restarts_with_exponential_backoff(seed: int) -> None:
    lab = Lab(choices=SeededChoices(seed))
    lab.runtime.ends = lambda pod: (0.1, 0)
    spec_start = lab.clock.now()
    lab.cluster.create(simple_deployment())
    lab.clock.run_until(spec_start + 1400)
    (pod,) = lab.pods()
    exits = lab.runtime.times("exit", pod.name)
    gaps = [start - end for start, end in zip(lab.runtime.times("start", pod.name)[1:], exits, strict=False)]
    assert gaps[0] == pytest.approx(1)
    for gap, wait in zip(gaps[1:], (10, 20, 40, 80, 160, 300, 300, 300), strict=False):
        assert wait <= gap <= wait + 15
    assert 8 <= pod.restarts <= 9
    assert (pod.phase, pod.ready, pod.last_exit) == (Phase.RUNNING, False, 0)


def test_exited_container_changes_from_completed_to_crash_loop_backoff() -> None:
    lab = Lab()
    lab.runtime.ends = lambda pod: (2, 0)
    lab.cluster.create(simple_deployment())
    lab.clock.run(0.5)
    (pod,) = lab.pods()
    lab.clock.wait(lambda: pod.restarts == 1)
    lab.clock.wait(lambda: pod.state is ContainerState.TERMINATED)
    assert pod.reason == "Completed"
    assert lab.clock.wait(lambda: pod.reason == "CrashLoopBackOff") <= 2
    assert pod.state is ContainerState.WAITING


def measure_liveness_restart_gaps(lab: Lab, count: int) -> list[float]:
    """Fail the probes on node A until ``count`` more restarts, and return the seconds from each kill to its restart."""
    pod = lab.pod_on("A")
    restarts = pod.restarts + count
    lab.runtime.unhealthy.add("A")
    lab.clock.wait(lambda: pod.restarts == restarts, 3600)
    lab.runtime.unhealthy.clear()
    kills, starts = lab.runtime.times("kill", pod.name)[-count:], lab.runtime.times("start", pod.name)[-count:]
    return [round(start - kill, 3) for start, kill in zip(starts, kills, strict=True)]


def test_liveness_kills_back_off_once_delay_exceeds_time_since_previous_kill() -> None:
    """The container runs for about 100 s. The ninth kill is over 300 s after the eighth, so it has no backoff."""
    gaps = measure_liveness_restart_gaps(create_central_lab(), 10)
    assert gaps == [0.4] * 6 + [167.0, 307.0, 0.4, 307.0]


@pytest.mark.parametrize(
    ("kill_times", "reported"),
    [
        pytest.param([16, 34, 50, 66, 110, 128, 233, 411], [0, 0, 0, 20, 0, 80, 160, 300], id="runs-16s"),
        pytest.param([61, 122, 184, 246, 309, 371], [0, 0, 0, 0, 0, 80], id="runs-61s"),
    ],
)
def test_liveness_backoff_matches_real_kubelet(kill_times: list[int], reported: list[int]) -> None:
    """``reported`` has the backoff after each kill, as the pod's status showed it on kind with Kubernetes 1.34.3."""
    backoff = Backoff()
    assert [backoff.record_liveness_kill(at) for at in kill_times] == reported


def test_liveness_backoff_resets_after_ten_healthy_minutes() -> None:
    lab = create_central_lab()
    assert measure_liveness_restart_gaps(lab, 7)[-1] > 160
    lab.clock.run(601)
    assert measure_liveness_restart_gaps(lab, 3) == [0.4] * 3


def test_liveness_kills_lengthen_backoff_of_later_exit() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("A")
    measure_liveness_restart_gaps(lab, 3)
    lab.runtime.end(lab.runtime.running[pod.name], 0)
    assert lab.clock.wait(lambda: pod.running) == pytest.approx(27)


def test_backoff_resets_after_ten_minutes_of_running() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("A")
    for uptime, gap in ((5, 1), (5, 17), (5, 27), (700, 1), (5, 17)):
        lab.clock.run(uptime)
        lab.runtime.end(lab.runtime.running[pod.name], 0)
        assert lab.clock.wait(lambda: pod.running) == pytest.approx(gap)


def test_container_crash_makes_pod_not_ready_immediately() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("A")
    lab.runtime.end(lab.runtime.running[pod.name], 1)
    assert not pod.ready
    assert pod.reason == "Error"
    lab.clock.wait(lambda: pod.ready, 30)
    assert pod.restarts == 1


# -- kubelet restarts and concurrent events ---------------------------------------------------------------------------


def test_kubelet_restart_resets_ready_time_without_restarting_container() -> None:
    lab = create_central_lab()
    lab.order_ready("ACB")
    pod, before = lab.pod_on("A"), lab.pod_on("A").ready_since
    lab.cluster.restart_kubelet("A")
    start = lab.clock.now()
    lab.clock.wait(lambda: not pod.ready)
    lab.clock.wait(lambda: pod.ready)
    assert 6 <= lab.clock.now() - start <= 21
    assert pod.restarts == 0
    assert len(lab.runtime.times("start", pod.name)) == 1
    assert pod.ready_since != before
    lab.cluster.scale("ovn-central", 2)
    lab.clock.run(1)
    assert lab.deleted_nodes() == "A"


def test_kubelet_restart_leaves_pods_ready_since_1_35() -> None:
    lab = Lab(version=(1, 35))
    lab.central()
    pod, before = lab.pod_on("A"), lab.pod_on("A").ready_since
    lab.cluster.restart_kubelet("A")
    lab.clock.run(60)
    assert (pod.ready, pod.ready_since, pod.restarts) == (True, before, 0)
    lab.runtime.unhealthy.add("A")
    lab.clock.run(60)
    assert not pod.ready, "probes must continue after the kubelet restart"


def test_container_exit_during_kubelet_restart_causes_one_restart() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("A")
    lab.cluster.restart_kubelet("A")
    lab.clock.run(2)
    lab.runtime.end(lab.runtime.running[pod.name], 0)
    lab.clock.run(3.9)
    assert pod.restarts == 0
    lab.clock.run(60)
    assert pod.restarts == 1
    assert pod.ready


def test_container_exit_during_liveness_kill_causes_one_restart() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("A")
    lab.runtime.unhealthy.add("A")
    lab.clock.wait(lambda: any(event.kind == "Unhealthy" for event in lab.cluster.events))
    lab.clock.run(0.2)
    lab.runtime.unhealthy.clear()
    lab.runtime.end(lab.runtime.running[pod.name], 0)
    lab.clock.run(60)
    assert pod.restarts == 1
    assert lab.runtime.times("kill", pod.name) == []


def test_container_exit_after_pod_deletion_causes_no_restart() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("A")
    lab.cluster.delete_pod(pod.name)
    lab.clock.run(0.1)
    lab.runtime.end(lab.runtime.running[pod.name], 0)
    lab.clock.run(60)
    assert len(lab.runtime.times("start", pod.name)) == 1
    assert pod.name not in lab.cluster.pods


def test_liveness_probe_continues_after_kubelet_restart_interrupts_kill() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("A")
    lab.runtime.unhealthy.add("A")
    lab.clock.wait(lambda: any(event.kind == "Unhealthy" for event in lab.cluster.events))
    lab.cluster.restart_kubelet("A")
    assert 60 <= lab.clock.wait(lambda: pod.restarts == 1) <= 100


def test_probes_stop_between_liveness_failure_and_kill() -> None:
    lab = create_central_lab(liveness=ProbeSpec(0.1, 1, 30))
    lab.runtime.unhealthy.add("A")
    lab.clock.wait(lambda: lab.pod_on("A").restarts == 1)
    assert [event.kind for event in lab.cluster.events].count("Unhealthy") == 1


def test_work_queue_keeps_earliest_time_per_key() -> None:
    clock, ran = VirtualClock(), []
    queue = WorkQueue(clock, Timers(clock), lambda key: ran.append((key, clock.now())))
    queue.add("a", 2)
    queue.add("a", 5)
    queue.add("b", 4)
    queue.add("b", 3)
    clock.run(10)
    assert ran == [("a", 2), ("b", 3)]


def test_pod_deleted_during_kubelet_restart_is_removed_afterwards() -> None:
    lab = create_central_lab()
    pod = lab.pod_on("A")
    lab.cluster.restart_kubelet("A")
    lab.clock.run(1)
    lab.cluster.delete_pod(pod.name)
    lab.clock.run(4)
    assert pod.name in lab.runtime.running
    lab.clock.run(20)
    assert pod.name not in lab.cluster.pods
    assert pod.name not in lab.runtime.running
