"""Tests for ``ObjectPatcher`` with lost responses, rejected requests and concurrent changes by other clients."""

import copy
from contextlib import nullcontext

import pytest

from harness.errors import Inconclusive, OvnswapError, Refused, StepFailed
from harness.executors.backend import ApiRequestError
from harness.executors.base import ObjectPatcher, is_rolling
from tests.support.cluster_descriptions import build_cluster


class FakeBackend:
    """A fake backend with a single object.

    ``answers`` scripts the outcomes of the next changes. Each is an HTTP status, ``lost`` (applied, but no response),
    ``dropped`` (not applied, and no response), or a function that changes the object before the request fails.
    """

    retry_timeout = 3.0

    def __init__(self, *answers, lock="ours"):
        self.item = {"metadata": {"name": "it", "uid": "1", "generation": 5, "resourceVersion": "5"}, "spec": {}}
        self.objects, self.lock, self.answers, self.sent, self.clock = self, lock, list(answers), 0, 0.0
        self.changer = ObjectPatcher(self, "here")
        self.changer.newest_version("Deployment", self.find())

    def now(self):
        return self.clock

    def sleep(self, seconds):
        self.clock += seconds

    def check_can_change(self):
        if self.lock == "lost":
            raise StepFailed("no lock")

    def to_user_error(self, failure, operation):
        return Refused(f"{operation}: {failure.status}")

    def find(self, *_):
        return copy.deepcopy(self.item)

    def edit(self, **spec):
        self.item["spec"] |= spec
        self.item["metadata"]["generation"] += 1

    def patch(self, _kind, _namespace, _name, patch, *, dry):
        self._respond(lambda: dry or self.edit(**patch["spec"]))
        return {**self.find(), "metadata": {**self.item["metadata"], "generation": 9}} if dry else self.find()

    def delete(self, *_, dry):
        self._respond(lambda: setattr(self, "item", None))

    def _respond(self, apply):
        self.sent += 1
        outcome = self.answers.pop(0) if self.answers else "ok"
        if outcome in ("ok", "lost"):
            apply()
        if callable(outcome):
            outcome(self)
        if outcome != "ok":
            raise ApiRequestError(outcome if isinstance(outcome, int) else 0, "no", sent=not isinstance(outcome, int))

    def set(self, **spec):
        self.changer.patch_workload_spec(
            "Deployment", "it", lambda item: None if spec.items() <= item["spec"].items() else spec
        )


@pytest.mark.parametrize(
    ("answers", "seconds", "error", "why"),
    [
        ((409, 503), 2, None, ""),
        (("lost",), 1, None, ""),
        ((409,) * 4, 3, StepFailed, "every attempt conflicted with another client's update"),
        ((404,), 0, StepFailed, "object not found"),
        ((403,), 0, StepFailed, "permission denied"),
        ((401,), 0, Refused, ""),
        ((503,) * 4, 3, Refused, ""),
        (("dropped",) * 4, 3, Inconclusive, "the change may or may not have been applied"),
    ],
)
def test_patch_retries_transient_errors_every_second_until_timeout(answers, seconds, error, why):
    backend = FakeBackend(*answers)
    with pytest.raises(error) if error else nullcontext() as raised:
        backend.set(replicas=2)
    assert (backend.clock, backend.item["spec"]) == (seconds, {} if error else {"replicas": 2})
    assert not error or (raised.type, raised.value.why) == (error, why)


def apply_own_and_external_change(backend):
    backend.edit(replicas=2)
    backend.edit(image="new")


@pytest.mark.parametrize(
    ("answers", "earlier_change", "changed_fields"),
    [
        ((), lambda backend: backend.set(replicas=2), None),
        (("lost",), lambda backend: backend.set(replicas=2), None),
        ((), lambda backend: backend.changer.pause_rollout("it"), None),
        ((), lambda backend: backend.edit(image="new"), "image"),
        ((), lambda backend: backend.edit(paused=True), "paused"),
        (
            (),
            lambda backend: (backend.edit(image="new"), backend.changer.newest_version("Deployment", backend.find())),
            "image",
        ),
        ((), lambda backend: (backend.edit(image="new"), backend.changer.pause_rollout("it")), "image"),
        ((), lambda backend: (backend.edit(replicas=2), backend.set(replicas=2)), "replicas"),
        ((apply_own_and_external_change,), lambda backend: backend.set(replicas=2), "image, replicas"),
    ],
    ids=["ours", "ours, answer lost", "our pause", "image", "pause", "seen", "before our pause", "as we would", "both"],
)
def test_patch_fails_only_if_another_client_changed_spec(answers, earlier_change, changed_fields):
    backend = FakeBackend(*answers)
    earlier_change(backend)
    with pytest.raises(StepFailed, match=rf"generation \d+.*\b{changed_fields}") if changed_fields else nullcontext():
        backend.set(minReadySeconds=30)
    assert ("minReadySeconds" in backend.item["spec"]) != bool(changed_fields)


def test_external_change_is_accepted_at_next_poll_if_run_holds_no_lock():
    backend = FakeBackend(lock=None)
    backend.edit(image="new")
    backend.changer.newest_version("Deployment", backend.find())
    backend.set(replicas=2)
    assert backend.item["spec"] == {"image": "new", "replicas": 2}


def test_dry_run_does_not_update_baseline():
    backend = FakeBackend()
    backend.changer.dry_run = True
    backend.set(replicas=2)
    backend.edit(image="new")
    backend.item["metadata"]["generation"] = 5
    backend.changer.dry_run = False
    backend.set(replicas=3)
    assert backend.item["spec"]["replicas"] == 3


@pytest.mark.parametrize(("uid", "generation", "replicas"), [("1", 5, 2), ("1", 6, 7), ("re-created", 1, 7)])
def test_patch_response_takes_precedence_over_stale_list_entry(uid, generation, replicas):
    backend = FakeBackend()
    backend.set(replicas=2)
    listed = {"metadata": {"name": "it", "uid": uid, "generation": generation}, "spec": {"replicas": 7}}
    assert backend.changer.newest_version("Deployment", listed)["spec"]["replicas"] == replicas


@pytest.mark.parametrize(
    ("meta", "answers", "sent", "left"),
    [
        ({}, ("dropped",), 2, False),
        ({}, ("lost",), 1, False),
        ({}, (lambda backend: backend.item["metadata"].update(uid="2"),), 1, True),
        ({"deletionTimestamp": "now"}, (), 0, True),
    ],
    ids=["again", "gone", "a later pod of that name", "on its way"],
)
def test_delete_retries_only_while_same_pod_still_exists(meta, answers, sent, left):
    backend = FakeBackend(*answers)
    backend.item["metadata"] |= meta
    backend.changer.delete("Pod", "it")
    assert (backend.sent, backend.item is not None) == (sent, left)


@pytest.mark.parametrize("missing_ok", [False, True])
def test_deleting_missing_pod_fails_unless_missing_ok_is_set(missing_ok):
    backend = FakeBackend()
    backend.item = None
    with nullcontext() if missing_ok else pytest.raises(OvnswapError, match='pods "it" not found'):
        backend.changer.delete("Pod", "it", missing_ok=missing_ok)


@pytest.mark.parametrize(
    ("cluster", "rolling"),
    [
        ("3", False),
        ("3, node-ips ab", True),
        ("3, held ab", False),
        ("3, node-ips ab, rolled ab, terminating c", False),
        ("3, no-deployment", False),
    ],
)
def test_rollout_is_in_progress_only_if_unpaused_with_outdated_pods(cluster, rolling):
    view = build_cluster(cluster).view
    assert is_rolling(view.workloads, view.pods) == rolling
