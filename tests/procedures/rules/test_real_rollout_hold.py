"""Check the hold of a rollout against the real Deployment and ReplicaSet controllers.

There is no kubelet, so the test marks each pod as Ready, with a time that is long enough ago for a delay of 30 s.
"""

import time
from datetime import UTC, datetime, timedelta

import pytest

from harness.cluster import rollouts, saved_fields
from tests.support.fake_kube.cluster import DefaultChoices, Lab
from tests.support.lab import real_kubernetes

pytestmark = [real_kubernetes.needs_real_kubernetes, pytest.mark.slow, pytest.mark.needs_api_server]

REPLICAS = 4
HOLD_LATER_POD = {"spec": {"paused": False, "minReadySeconds": 7200, "progressDeadlineSeconds": 7300}}
MAX_TRIALS = 30


@pytest.fixture(scope="module")
def server():
    with real_kubernetes.start_api_server() as started:
        yield started


class Rollout:
    """A Deployment with the strategy of ovn-central, whose paused template has changed."""

    def __init__(self, server, name):
        self.server, self.name = server, name
        self.path = f"/apis/apps/v1/namespaces/default/deployments/{name}"
        template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "c", "image": "old"}]}}
        spec = {"replicas": REPLICAS, "selector": {"matchLabels": {"app": name}}, "template": template}
        spec |= {"minReadySeconds": 30, "strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}}
        server.request("POST", self.path.rpartition("/")[0], {"metadata": {"name": name}, "spec": spec})
        self.settle(available=REPLICAS)
        self.patch({"spec": {"paused": True, "template": {"spec": {"containers": [{"name": "c", "image": "new"}]}}}})

    def patch(self, patch):
        self.server.request("PATCH", self.path, patch)

    def settle(self, *, available, updated=None):
        """Mark new pods as Ready until the Deployment has these counts, and return it."""
        expected = {"replicas": REPLICAS, "readyReplicas": REPLICAS, "availableReplicas": available}
        expected |= {} if updated is None else {"updatedReplicas": updated}
        deadline = time.monotonic() + real_kubernetes.TIMEOUT_SECONDS
        while True:
            self._mark_pods_ready()
            item = self.server.get(self.path)
            expected["observedGeneration"] = item["metadata"]["generation"]
            if all(item["status"].get(key, 0) == value for key, value in expected.items()):
                return item
            assert time.monotonic() < deadline, item["status"]
            time.sleep(0.05)

    def count_outdated_pods(self):
        """Wait until a pod is unavailable, and return the size of the old ReplicaSet.

        The controller has then either used the stale count, or has seen the recount.
        """
        deadline = time.monotonic() + real_kubernetes.TIMEOUT_SECONDS
        while self.server.get(self.path)["status"].get("availableReplicas") == REPLICAS:
            assert time.monotonic() < deadline
            time.sleep(0.05)
        path = f"/apis/apps/v1/namespaces/default/replicasets?labelSelector=app%3D{self.name}"
        specs = [item["spec"] for item in self.server.get(path)["items"]]
        return next(spec["replicas"] for spec in specs if spec["template"]["spec"]["containers"][0]["image"] == "old")

    def _mark_pods_ready(self):
        since = (datetime.now(UTC) - timedelta(hours=1)).strftime("%Y-%m-%dT%H:%M:%SZ")
        status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": since}]}
        pods = "/api/v1/namespaces/default/pods"
        for pod in self.server.get(f"{pods}?labelSelector=app%3D{self.name}")["items"]:
            if pod["status"]["phase"] == "Pending":
                self.server.request("PATCH", f"{pods}/{pod['metadata']['name']}/status", {"status": status})


def test_hold_replaces_first_pod_and_pause_restores_settings(server):
    rollout = Rollout(server, "held")
    rollout.patch(rollouts.build_hold_patch(600))
    # The new pod is Ready but not available, so maxUnavailable lets the controller delete no other pod.
    delayed = rollout.settle(available=REPLICAS - 1, updated=1)
    rollout.patch(rollouts.build_pause_patch(saved_fields.read_trusted(delayed)))
    paused = rollout.settle(available=REPLICAS, updated=1)
    assert (paused["spec"]["minReadySeconds"], paused["spec"]["progressDeadlineSeconds"]) == (30, 600)
    assert not [key for key in paused["metadata"]["annotations"] if key.startswith("ovnswap/")]


def test_resume_without_hold_replaces_every_pod(server):
    rollout = Rollout(server, "resumed")
    rollout.patch({"spec": {"paused": False}})
    assert rollout.settle(available=REPLICAS, updated=REPLICAS)["spec"]["minReadySeconds"] == 30


def hold_second_pod_on_server(server, name):
    """Replace one pod, resume the rollout with a long minReadySeconds, and return the number of outdated pods."""
    rollout = Rollout(server, name)
    rollout.patch(rollouts.build_hold_patch(600))
    delayed = rollout.settle(available=REPLICAS - 1, updated=1)
    rollout.patch(rollouts.build_pause_patch(saved_fields.read_trusted(delayed)))
    rollout.settle(available=REPLICAS, updated=1)
    rollout.patch(HOLD_LATER_POD)
    return rollout.count_outdated_pods()


def hold_second_pod_in_model(race):
    lab = Lab((1, 34), DefaultChoices(deployment_races_with_recount=race), nodes="ABCD")
    lab.central(REPLICAS)
    lab.set_ips("new")
    lab.clock.run(1)
    lab.cluster.pause("ovn-central")
    lab.clock.run(100)
    lab.cluster.store.patch("Deployment", lab.cluster.namespace, "ovn-central", HOLD_LATER_POD)
    lab.clock.run(100)
    return len(lab.nodes_of("old"))


def test_model_has_outcomes_of_race_with_raised_min_ready_seconds(server):
    stalled, stale = hold_second_pod_in_model(0), hold_second_pod_in_model(2)
    assert (stalled, stale) == (REPLICAS - 1, REPLICAS - 2)
    for trial in range(MAX_TRIALS):
        outdated = hold_second_pod_on_server(server, f"race-{trial}")
        if outdated == stalled:
            return
        assert outdated == stale
    pytest.fail("the real controller never stalled, but the model does by default")
