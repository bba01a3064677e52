"""Tests for Deployment rollouts: ordering, misordered commands, pause and undo (see fake_kube/README.md)."""

import pytest

from fake_kube.objects import KubeError, Phase
from tests.support.fake_kube.cluster import LABEL, DefaultChoices, Lab

FINALIZER = "example.org/last-words"


def create_central_lab(order: str = "ABC", replicas: int = 3) -> Lab:
    lab = Lab()
    lab.central(replicas)
    lab.order_ready(order[-replicas:] if replicas < 3 else order)
    return lab


def unlabel(lab: Lab, node: str) -> None:
    lab.cluster.label_node(node, LABEL[0], None)


# -- normal rollouts --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("order", ["ABC", "BCA", "CAB"])
def test_rollout_replaces_most_recently_ready_pod_first(order: str) -> None:
    lab = create_central_lab(order)
    lab.set_ips("new")
    lab.wait_rolled()
    assert lab.deleted_nodes() == order[::-1]
    assert lab.nodes_of("new") == "ABC"


@pytest.mark.parametrize(("version", "is_early"), [((1, 26), False), ((1, 27), True)])
@pytest.mark.parametrize("app", ["ovn-central", "ovs"])
def test_replacement_is_scheduled_before_old_pod_is_removed_since_1_27(
    version: tuple[int, int], is_early: bool, app: str
) -> None:
    lab = Lab(version=version)
    lab.central()
    lab.ovs()
    old = lab.pod_on("A", app)
    lab.cluster.delete_pod(old.name)
    lab.clock.wait(lambda: not old.running)
    waited = lab.clock.wait(lambda: any(pod.node == "A" for pod in lab.active(app)))
    assert (waited <= 0.31, old.name in lab.cluster.pods, old.phase is Phase.FAILED) == (is_early,) * 3


def test_recreate_strategy_waits_until_all_old_pods_are_removed() -> None:
    lab = create_central_lab()
    recreate = {"spec": {"strategy": {"type": "Recreate", "rollingUpdate": None}}}
    lab.cluster.store.patch("Deployment", lab.cluster.namespace, "ovn-central", recreate)
    lab.set_ips("new")
    lab.clock.wait(lambda: lab.nodes_of("new"))
    assert {pod.env["NODE_IPS"] for pod in lab.pods()} == {"new"}
    lab.wait_rolled()
    assert lab.nodes_of("new") == "ABC"


def test_replacement_stays_pending_until_old_pod_is_removed() -> None:
    lab = create_central_lab("CBA")
    old = lab.pod_on("A")
    lab.set_ips("new")
    deleted = lab.clock.wait(lambda: old.terminating)
    assert 0.07 <= deleted <= 0.15
    assert lab.clock.wait(lambda: lab.nodes_of("new") == "-") <= 0.2
    (new,) = [pod for pod in lab.active() if pod.env["NODE_IPS"] == "new"]
    died = lab.clock.wait(lambda: old.name not in lab.runtime.running)
    assert 0.1 <= died <= 1.3
    assert (old.last_exit, old.reason) == (143, "Error")
    assert old.name in lab.cluster.pods
    assert new.phase is Phase.PENDING
    gone = lab.clock.wait(lambda: old.name not in lab.cluster.pods)
    assert 1.5 <= gone <= 15
    assert new.node is None
    assert lab.clock.wait(lambda: new.node == "A") <= 6
    assert 0.5 <= lab.clock.wait(lambda: new.running) <= 2
    assert 0.4 <= lab.clock.wait(lambda: new.ready) <= 15


def test_pod_object_can_outlive_container_by_one_minute() -> None:
    lab = Lab(choices=DefaultChoices(object_goes=16))
    lab.central()
    lab.set_ips("new")
    lab.clock.run(60)
    assert lab.nodes_of("new") == "-"
    assert len(lab.runtime.running) == 2
    lab.clock.run(15)
    assert lab.nodes_of("new") != "-"


def test_rollout_deletes_next_pod_as_soon_as_replacement_is_ready() -> None:
    lab = create_central_lab("CBA")
    lab.set_ips("new")
    lab.clock.wait(lambda: lab.nodes_of("new") == "A" and lab.pod_on("A").ready)
    assert lab.clock.wait(lambda: any(pod.terminating for pod in lab.pods())) <= 0.04


def test_rollout_waits_only_for_readiness() -> None:
    """Only the probe delays the rollout, so both members of a two-member cluster are deleted within 30 seconds."""
    lab = create_central_lab("BA", 2)
    lab.set_ips("new")
    lab.wait_rolled()
    first, second = (event.at for event in lab.cluster.events if event.kind == "Deleting")
    assert second - first < 30


def test_rollout_status_reports_progress_like_kubectl() -> None:
    lab = create_central_lab()
    lab.set_ips("new")
    lines: list[str] = []
    done = False
    while not done:
        done, line = lab.cluster.rollout_status("deployment", "ovn-central")
        if line not in lines:
            lines.append(line)
        if not done:
            lab.clock.step()
    waiting = 'Waiting for deployment "ovn-central" rollout to finish: '
    assert lines == [
        "Waiting for deployment spec update to be observed...",
        f"{waiting}0 out of 3 new replicas have been updated...",
        f"{waiting}1 out of 3 new replicas have been updated...",
        f"{waiting}2 out of 3 new replicas have been updated...",
        f"{waiting}2 of 3 updated replicas are available...",
        'deployment "ovn-central" successfully rolled out',
    ]


def test_rollout_status_completes_within_20_ms_of_last_ready_pod() -> None:
    lab = create_central_lab()
    lab.set_ips("new")
    lab.clock.wait(lambda: lab.nodes_of("new") == "ABC" and all(pod.ready for pod in lab.active()))
    assert lab.wait_rolled() <= 0.02


def test_pod_that_turns_unhealthy_at_rollout_start_is_replaced_second() -> None:
    lab = create_central_lab("BAC")
    lab.runtime.unhealthy.add("A")
    lab.set_ips("new")
    lab.clock.run(200)
    assert lab.deleted_nodes()[:2] == "CA"
    assert (lab.nodes_of("new"), lab.nodes_of("old")) == ("AC", "B")


def test_rollout_status_fails_after_progress_deadline() -> None:
    lab = create_central_lab("BCA")
    lab.runtime.unhealthy.add("B")
    lab.set_ips("new")
    lab.clock.run(900)
    with pytest.raises(KubeError, match='error: deployment "ovn-central" exceeded its progress deadline'):
        lab.cluster.rollout_status("deploy", "ovn-central")


def test_progress_deadline_does_not_apply_after_completed_rollout() -> None:
    lab = create_central_lab()
    lab.runtime.unhealthy.add("B")
    lab.clock.run(1000)
    done, line = lab.cluster.rollout_status("deploy", "ovn-central")
    assert not done
    assert line.endswith("2 of 3 updated replicas are available...")


# -- scaling during a rollout -----------------------------------------------------------------------------------------


def test_scale_down_shrinks_older_of_two_equally_sized_replicasets() -> None:
    lab = create_central_lab("BA", 2)
    lab.set_ips("new")
    lab.clock.wait(lambda: len(lab.nodes_of("old")) == 1 == len(lab.nodes_of("new")))
    lab.cluster.pause("ovn-central")
    lab.cluster.scale("ovn-central", 1)
    lab.clock.run(0.5)
    assert (lab.nodes_of("old"), len(lab.nodes_of("new"))) == ("", 1)


def test_scale_up_is_proportional_to_replicaset_size() -> None:
    """Scaling 3 old and 2 new pods to 9 gives shares of 5.4 and 3.6, which round to 5 and 4."""
    lab = Lab(nodes="ABCDEFGHI")
    lab.central(5)
    lab.set_ips("new")
    lab.clock.wait(lambda: len(lab.nodes_of("new")) == 2)
    lab.cluster.pause("ovn-central")
    lab.clock.run(60)
    lab.cluster.scale("ovn-central", 9)
    lab.clock.run(0.5)
    assert (len(lab.nodes_of("old")), len(lab.nodes_of("new"))) == (5, 4)


# -- commands in the wrong order --------------------------------------------------------------------------------------


def test_set_env_before_scale_leaves_pending_pod_if_departing_pod_is_longest_ready() -> None:
    lab = create_central_lab("CAB")
    unlabel(lab, "C")
    lab.set_ips("new")
    lab.clock.run(200)
    assert lab.deleted_nodes() == "BAC"
    assert lab.nodes_of("new") == "-AB"
    assert lab.cluster.rollout_status("deploy", "ovn-central")[1].endswith("2 of 3 updated replicas are available...")
    lab.cluster.scale("ovn-central", 2)
    assert lab.wait_rolled() < 1
    assert lab.deleted_nodes() == "BAC-"
    assert not any(pod.terminating for pod in lab.pods())


def deadlock() -> Lab:
    """Return a lab whose rollout is stuck: C's replacement pod is Pending, and A and B keep the old template."""
    lab = create_central_lab("ABC")
    unlabel(lab, "C")
    lab.set_ips("new")
    lab.clock.run(200)
    assert lab.deleted_nodes() == "C"
    assert (lab.nodes_of("new"), lab.nodes_of("old")) == ("-", "AB")
    return lab


def test_rollout_stalls_on_crash_looping_pod_if_departing_node_keeps_label() -> None:
    lab = create_central_lab("ABC")
    lab.runtime.ends = lambda pod: (0.1, 0) if pod.node == "C" and pod.env["NODE_IPS"] == "new" else None
    lab.set_ips("new")
    lab.clock.run(200)
    assert (lab.nodes_of("new"), lab.nodes_of("old")) == ("C", "AB")
    assert lab.pod_on("C").restarts >= 3
    assert not lab.pod_on("C").ready


def test_scale_before_set_env_replaces_crash_looping_new_pod_first() -> None:
    lab = Lab()
    unlabel(lab, "C")
    lab.central(2)
    lab.order_ready("BA")
    lab.runtime.ends = lambda pod: (0.1, 0) if pod.node == "C" and pod.env["NODE_IPS"] == "old" else None
    lab.cluster.label_node("C", *LABEL)
    lab.cluster.scale("ovn-central", 3)
    lab.clock.run(25)
    assert 1 <= lab.pod_on("C").restarts <= 2
    lab.set_ips("new")
    lab.clock.wait(lambda: "C" in lab.nodes_of("new") and lab.pod_on("C").ready)
    assert lab.deleted_nodes() == "C"
    lab.wait_rolled()
    assert lab.deleted_nodes() == "CAB"


def test_removal_commands_without_waits_delete_healthy_pod_first() -> None:
    """All commands run within half a second, so the kicked pod is still Ready (see fake_kube/README.md)."""
    lab = create_central_lab("BCA")
    lab.runtime.unhealthy.add("C")
    unlabel(lab, "C")
    lab.cluster.scale("ovn-central", 2)
    lab.clock.run(0.25)
    lab.set_ips("new")
    lab.wait_rolled()
    assert lab.deleted_nodes() == "ACB"
    assert lab.nodes_of("new") == "AB"


# -- pause, resume and undo -------------------------------------------------------------------------------------------


def test_undo_fails_while_rollout_is_paused() -> None:
    """On a real cluster, kubectl checks for a rollout history before it checks for a pause."""
    lab = create_central_lab()
    lab.cluster.pause("ovn-central")
    with pytest.raises(KubeError, match='no rollout history found for deployment "ovn-central"'):
        lab.cluster.undo("ovn-central")
    lab.cluster.resume("ovn-central")
    lab.set_ips("new")
    lab.clock.wait(lambda: len(lab.cluster.replicasets) == 2)
    lab.cluster.pause("ovn-central")
    with pytest.raises(KubeError, match=r"rollback a paused deployment; .* rollout resume deployment/ovn-central'"):
        lab.cluster.undo("ovn-central")


def test_undo_does_not_restart_pods_with_old_template() -> None:
    lab = create_central_lab("CBA")
    lab.set_ips("new")
    lab.clock.wait(lambda: lab.nodes_of("new") == "A")
    lab.cluster.pause("ovn-central")
    lab.clock.run(60)
    lab.cluster.resume("ovn-central")
    lab.cluster.undo("ovn-central")
    lab.wait_rolled()
    assert lab.deleted_nodes() == "AA"
    assert lab.nodes_of("old") == "ABC"


def test_paused_time_does_not_count_toward_progress_deadline() -> None:
    lab = create_central_lab()
    lab.cluster.pause("ovn-central")
    lab.set_ips("new")
    lab.clock.run(2000)
    assert not lab.cluster.rollout_status("deploy", "ovn-central")[0]
    lab.cluster.resume("ovn-central")
    lab.wait_rolled()


def test_resume_resets_progress_deadline() -> None:
    lab = create_central_lab("BCA")
    lab.runtime.unhealthy.add("B")
    lab.set_ips("new")
    lab.clock.run(300)
    lab.cluster.pause("ovn-central")
    lab.clock.run(2000)
    lab.cluster.resume("ovn-central")
    lab.clock.run(500)
    assert not lab.cluster.rollout_status("deploy", "ovn-central")[0]
    lab.clock.run(200)
    with pytest.raises(KubeError, match="exceeded its progress deadline"):
        lab.cluster.rollout_status("deploy", "ovn-central")


def test_undo_resume_and_pause_fail_in_wrong_state() -> None:
    lab = create_central_lab()
    with pytest.raises(KubeError, match='no rollout history found for deployment "ovn-central"'):
        lab.cluster.undo("ovn-central")
    with pytest.raises(KubeError, match="is not paused"):
        lab.cluster.resume("ovn-central")
    lab.cluster.pause("ovn-central")
    with pytest.raises(KubeError, match="is already paused"):
        lab.cluster.pause("ovn-central")


def test_raising_min_ready_seconds_makes_recently_ready_pods_unavailable() -> None:
    lab = create_central_lab("CBA")
    lab.cluster.patch_deployment("ovn-central", min_ready_seconds=599)
    lab.clock.run(1)
    assert lab.cluster.status("deploy", "ovn-central").available == 0
    assert lab.cluster.status("deploy", "ovn-central").ready == 3
    lab.set_ips("new")
    lab.clock.run(200)
    assert lab.deleted_nodes() == "A"


# -- deletion and eviction --------------------------------------------------------------------------------------------


def test_deleting_workload_deletes_its_pods() -> None:
    lab = create_central_lab()
    lab.ovs()
    for kind, name in (("Deployment", "ovn-central"), ("DaemonSet", "ovs-ovn")):
        lab.cluster.store.delete(kind, lab.cluster.namespace, name)
    assert all(pod.terminating for pod in lab.cluster.pods.values())
    lab.clock.wait(lambda: not lab.cluster.pods)
    lab.clock.run(60)
    assert not lab.cluster.pods
    assert not lab.runtime.running


def test_deleted_object_remains_until_finalizer_is_removed() -> None:
    lab = create_central_lab()
    store, pod = lab.cluster.store, lab.pods()[0]
    for kind, name in (("Pod", pod.name), ("Node", "C")):
        namespace = "" if kind == "Node" else lab.cluster.namespace
        store.patch(kind, namespace, name, {"metadata": {"finalizers": [FINALIZER]}})
        store.delete(kind, namespace, name)
        lab.clock.run(120)
        assert store.get(kind, namespace, name)["metadata"]["deletionTimestamp"]
        assert pod.name not in lab.runtime.running
        store.patch(
            kind, namespace, name, {"metadata": {"$deleteFromPrimitiveList/finalizers": ["example.org/last-words"]}}
        )
        assert store.find(kind, namespace, name) is None


def test_eviction_respects_disruption_budget() -> None:
    lab = create_central_lab()
    store, namespace = lab.cluster.store, lab.cluster.namespace
    budget = {"minAvailable": "67%", "selector": {"matchLabels": {"app": "ovn-central"}}}
    store.create("PodDisruptionBudget", namespace, {"metadata": {"name": "most"}, "spec": budget})
    with pytest.raises(KubeError, match=r"\(TooManyRequests\): Cannot evict pod as it would violate"):
        lab.cluster.evict(namespace, lab.pod_on("A").name)
    store.patch("PodDisruptionBudget", namespace, "most", {"spec": {"minAvailable": 2}})
    lab.cluster.evict(namespace, lab.pod_on("A").name)
    with pytest.raises(KubeError, match="TooManyRequests"):
        lab.cluster.evict(namespace, lab.pod_on("B").name)


def test_min_ready_seconds_does_not_apply_to_outdated_replicaset() -> None:
    lab = Lab()
    lab.central()
    lab.cluster.pause("ovn-central")
    lab.set_ips("new")
    lab.cluster.patch_deployment("ovn-central", min_ready_seconds=500)
    lab.clock.run(1)
    assert lab.cluster.status("deploy", "ovn-central").available == 3
    lab.set_ips("old")
    lab.clock.run(1)
    assert lab.cluster.status("deploy", "ovn-central").available == 0


def test_pending_surge_pod_counts_as_unavailable_replica() -> None:
    lab = Lab()
    lab.central(max_surge=1, max_unavailable=0)
    lab.set_ips("new")
    lab.clock.run(10)
    status = lab.cluster.deployments["ovn-central"].item["status"]
    assert (status["availableReplicas"], status["unavailableReplicas"]) == (3, 1)


@pytest.mark.parametrize(("race", "remaining"), [(0, "-"), (2, "")], ids=["recounted", "stale"])
def test_rollback_to_replicaset_with_lower_min_ready_seconds_needs_stale_count(race: int, remaining: str) -> None:
    lab = Lab(choices=DefaultChoices(deployment_races_with_recount=race))
    lab.central(max_surge=1, max_unavailable=0)
    lab.set_ips("new")
    lab.clock.run(5)
    lab.cluster.patch_deployment("ovn-central", min_ready_seconds=500)
    lab.clock.run(5)
    assert lab.nodes_of("new") == "-"
    lab.set_ips("old")
    lab.clock.run(5)
    assert lab.nodes_of("new") == remaining


@pytest.mark.parametrize(
    ("seconds", "race", "updated", "is_race"), [(500, 0, 1, True), (500, 2, 2, True), (40, 0, 2, False)]
)
def test_resume_stalls_if_same_patch_makes_updated_pod_unavailable(
    seconds: int, race: int, updated: int, is_race: bool
) -> None:
    choices = DefaultChoices(deployment_races_with_recount=race)
    lab = Lab(choices=choices)
    lab.central()
    lab.set_ips("new")
    lab.clock.run(1)
    lab.cluster.pause("ovn-central")
    lab.clock.run(100)
    patch = {"spec": {"paused": False, "minReadySeconds": seconds}}
    lab.cluster.store.patch("Deployment", lab.cluster.namespace, "ovn-central", patch)
    lab.clock.run(30)
    assert len(lab.nodes_of("new")) == updated
    assert ("kube: deployment races with recount" in choices.requested) == is_race
