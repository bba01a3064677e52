"""Tests for strategic merge patches, JSON merge patches, JSON patches and selectors."""

import pytest

from fake_kube import patches, selectors
from harness.emulator.kube.requests import apply_json_patch

CONTAINER = {"name": "a", "env": [{"name": "X", "value": "1"}, {"name": "Y", "value": "2"}], "args": ["x"]}


def test_strategic_merge_merges_keyed_lists_and_replaces_others() -> None:
    patch = {"containers": [{"name": "a", "env": [{"name": "X", "value": "3"}], "args": ["y"]}, {"name": "b"}]}
    expected = {**CONTAINER, "env": [{"name": "X", "value": "3"}, {"name": "Y", "value": "2"}], "args": ["y"]}
    assert patches.apply_strategic_merge_patch({"containers": [CONTAINER]}, patch) == {
        "containers": [expected, {"name": "b"}]
    }


@pytest.mark.parametrize(
    ("item", "patch", "expected"),
    [
        (
            {"env": CONTAINER["env"]},
            {"env": [{"name": "X", "$patch": "delete"}]},
            {"env": [{"name": "Y", "value": "2"}]},
        ),
        ({"a": {"b": 1, "c": 2}}, {"a": {"$patch": "replace", "d": 3}}, {"a": {"d": 3}}),
        ({"how": {"a": 1, "b": 2}}, {"how": {"$retainKeys": ["a"], "a": 3}}, {"how": {"a": 3}}),
        ({"finalizers": ["a", "b"]}, {"$deleteFromPrimitiveList/finalizers": ["a"]}, {"finalizers": ["b"]}),
        ({"finalizers": ["a"]}, {"finalizers": ["a", "c"]}, {"finalizers": ["a", "c"]}),
        ({"a": 1, "b": 2}, {"a": None}, {"b": 2}),
        (
            {"env": [{"name": "X"}, {"name": "Y"}]},
            {"$setElementOrder/env": [{"name": "Z"}, {"name": "Y"}, {"name": "X"}], "env": [{"name": "Z"}]},
            {"env": [{"name": "Z"}, {"name": "Y"}, {"name": "X"}]},
        ),
    ],
)
def test_strategic_merge_supports_directives(item: dict, patch: dict, expected: dict) -> None:
    assert patches.apply_strategic_merge_patch(item, patch) == expected


def test_strategic_merge_rejects_item_without_merge_key() -> None:
    with pytest.raises(patches.BadPatch, match="merge key: name"):
        patches.apply_strategic_merge_patch({"env": []}, {"env": [{"value": "1"}]})


def test_merge_patch_replaces_lists_and_removes_null_fields() -> None:
    assert patches.apply_merge_patch({"a": [1, 2], "b": {"c": 1, "d": 2}}, {"a": [3], "b": {"c": None}}) == {
        "a": [3],
        "b": {"d": 2},
    }


@pytest.mark.parametrize("patch", [[{"op": "replace", "path": "/b", "value": 1}], [{"op": "no"}], {"a": 1}, ["x"]])
def test_invalid_json_patch_is_rejected(patch: object) -> None:
    with pytest.raises(patches.BadPatch):
        apply_json_patch({"a": 1}, patch)


@pytest.mark.parametrize(
    ("selector", "matches"),
    [
        ("", True),
        ("app=x", True),
        ("app==x,role", True),
        ("app!=x", False),
        ("!app", False),
        ("!other", True),
        ("app in (x, y),role notin (z)", True),
        ("app in (y)", False),
    ],
)
def test_label_selector_matches_expected_objects(selector: str, matches: bool) -> None:
    assert selectors.compile_label_selector(selector)({"metadata": {"labels": {"app": "x", "role": "r"}}}) is matches


@pytest.mark.parametrize("text", ["app=x y", "=x", "app in x", "app=x;role"])
def test_invalid_label_selector_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="parse"):
        selectors.compile_label_selector(text)


def test_field_selector_supports_equality_and_inequality() -> None:
    pod = {"metadata": {"name": "p"}, "spec": {"nodeName": "n"}}
    assert selectors.compile_field_selector("spec.nodeName=n,status.phase!=Running")(pod)
    assert not selectors.compile_field_selector("metadata.name!=p")(pod)
