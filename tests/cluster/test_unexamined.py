"""Tests for the sentence about releases that were not examined."""

from dataclasses import replace

from ci.pinned import V1_16_2
from harness.cluster.running_releases import describe_unexamined
from harness.gate.cluster_matrix import VERSION_PROFILES


def test_describe_unexamined_is_empty_for_default_profiles() -> None:
    assert describe_unexamined([*VERSION_PROFILES]) == ""


def test_describe_unexamined_is_empty_if_release_is_unknown() -> None:
    assert describe_unexamined([replace(V1_16_2, kube_ovn="")]) == ""


def test_describe_unexamined_names_each_unexamined_release_once() -> None:
    newer = replace(V1_16_2, kube_ovn="v1.20.3")
    sentence = describe_unexamined(iter([replace(V1_16_2, kubernetes=(1, 60)), newer, V1_16_2, newer]))
    assert sentence == "ovnswap has not been checked against Kube-OVN v1.20.3 and Kubernetes 1.60"
