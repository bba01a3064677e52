"""Tests for detecting known Raft bugs from the OVS and Kube-OVN versions."""

from dataclasses import replace

import pytest

from harness.procedures.advice.search import diagnose
from tests.support.views import healthy


@pytest.mark.parametrize(
    ("ovs", "kube_ovn", "faults"),
    [
        ("3.3.4", "v1.13.3", 2),
        ("3.3.5", "v1.13.5", 2),
        ("3.3.5", "v1.13.12", 1),
        ("3.1.5", "v1.12.6", 2),
        ("3.1.5", "v1.12.12", 1),
        ("3.5.1", "", 1),
        ("3.5.3", "v1.15.0", 0),
        ("3.3.8", "v1.14.20", 1),
        ("3.3.8", "v1.14.21", 0),
        ("3.3.5", "", 1),
    ],
)
def test_known_raft_bugs_depend_on_kube_ovn_release_for_same_ovs_version(ovs: str, kube_ovn: str, faults: int) -> None:
    view = healthy(3).view()
    view = replace(view, versions=replace(view.versions, ovs=ovs, kube_ovn=kube_ovn))
    findings = [check for check in diagnose(view) if check.id == "ovs-release"]
    assert sum(len(check.evidence) for check in findings) == faults
