"""Tests for how the simulated API server stores custom resources."""

from typing import Any

import pytest

from fake_kube.api_errors import Refusal
from fake_kube.store import Store

DEFINITION = {
    "metadata": {"name": "vpcs.kubeovn.io"},
    "spec": {
        "group": "kubeovn.io",
        "scope": "Cluster",
        "names": {"plural": "vpcs", "singular": "vpc", "kind": "Vpc", "shortNames": ["vpc"]},
        "versions": [{"name": "v1", "served": True, "storage": True, "subresources": {"status": {}}}],
    },
}


@pytest.fixture
def store() -> Store:
    new_store = Store(lambda: 0.0)
    new_store.create("CustomResourceDefinition", "", DEFINITION)
    return new_store


def test_deleting_crd_deletes_its_kind_and_objects(store: Store) -> None:
    assert {c["type"] for c in store.list("CustomResourceDefinition")[0]["status"]["conditions"]} >= {"Established"}
    created = store.create("Vpc", "", {"metadata": {"name": "a"}, "spec": {"namespaces": []}})
    assert (created["apiVersion"], created["kind"]) == ("kubeovn.io/v1", "Vpc")
    store.delete("CustomResourceDefinition", "", "vpcs.kubeovn.io")
    assert "Vpc" not in store.resources
    assert store.log[-2].item["metadata"]["name"] == "a"


def test_status_and_spec_are_updated_separately(store: Store) -> None:
    created = store.create("Vpc", "", {"metadata": {"name": "a"}, "spec": {"x": 1}})
    both: dict[str, Any] = {**created, "spec": {"x": 2}, "status": {"ready": True}}
    both["metadata"] = {"name": "a"}
    assert store.replace("Vpc", "", "a", both, status=True)["spec"] == {"x": 1}
    changed = store.replace("Vpc", "", "a", {**both, "status": {"ready": False}})
    assert (changed["spec"], changed["status"], changed["metadata"]["generation"]) == ({"x": 2}, {"ready": True}, 2)


@pytest.mark.parametrize(
    ("path", "value", "message"),
    [("names", {"plural": "pods", "kind": "Pod"}, "kind already exists"), ("versions", [], "Invalid value")],
)
def test_invalid_crd_is_rejected_with_422(store: Store, path: str, value: object, message: str) -> None:
    invalid = {"metadata": {"name": "wrong"}, "spec": {**DEFINITION["spec"], path: value}}
    with pytest.raises(Refusal, match=message) as refused:
        store.create("CustomResourceDefinition", "", invalid)
    assert refused.value.code == 422


def test_patch_does_not_mutate_previously_returned_object(store: Store) -> None:
    first = store.create("Vpc", "", {"metadata": {"name": "a", "labels": {"x": "1"}}, "spec": {"x": 1, "y": {}}})
    before = repr(first)
    second = store.patch("Vpc", "", "a", {"metadata": {"labels": {"x": "2"}}, "spec": {"x": 2}})
    assert repr(first) == before
    assert second["spec"]["y"] is first["spec"]["y"]
    assert store.patch("Vpc", "", "a", {"spec": {"x": 2}}) is second
