"""Tests for the warnings about releases that were not examined or that have a known bug."""

import pytest

from harness.cluster import kube_ovn_releases
from harness.cluster.spec import TODAY
from harness.executors.kind import kind_release
from harness.procedures import guarded
from harness.procedures.advice.search import diagnose
from tests.support.paths import ROOT
from tests.support.views import Cluster, healthy

KIND_KUBERNETES = {"v0.33.0": (1, 37)}
"""The Kubernetes release of kind's default node image (pkg/apis/config/defaults/image.go), by version of kind."""


def list_warnings(cluster: Cluster) -> list[str]:
    """Return the VERSION warnings, which must be the same in the status and in a plan."""
    view = cluster.view()
    plan = guarded.add(view, view.nodes[-1].name)
    warnings = [check for check in diagnose(view) if check.id == "VERSION"]
    assert not plan.refusals
    assert [check for check in plan.checks if check.id == "VERSION" and check.verdict != "ok"] == warnings
    return [f"{check.seen} {check.why}" for check in warnings]


NEXT_PATCHES = [
    f"v1.{minor}.{patch + 1}"
    for minor, patch in map(kube_ovn_releases.parse_release, kube_ovn_releases.NEWEST_KUBE_OVN)
]
NEXT_MINOR = f"v1.{kube_ovn_releases.parse_release(kube_ovn_releases.NEWEST_KUBE_OVN[-1])[0] + 1}.0"


@pytest.mark.parametrize("release", ["v1.9.30", *NEXT_PATCHES[1:], NEXT_MINOR, "v2.0.0"])
def test_unexamined_kube_ovn_release_causes_warning(release: str) -> None:
    # The next release may also have a known bug, which gets its own warning.
    warnings = list_warnings(healthy(3, 1).kube_ovn(release))
    (warning,) = [text for text in warnings if "kube-ovn-controller" not in text]
    assert release in warning
    assert any(newest in warning for newest in kube_ovn_releases.NEWEST_KUBE_OVN)


def test_newer_kubernetes_release_causes_warning() -> None:
    major, minor = kube_ovn_releases.NEWEST_KUBERNETES
    (warning,) = list_warnings(healthy(3, 1).kubernetes(major, minor + 1))
    assert f"{major}.{minor + 1}" in warning


@pytest.mark.parametrize("release", ["v1.12.35", *kube_ovn_releases.NEWEST_KUBE_OVN])
def test_examined_releases_cause_no_warning(release: str) -> None:
    assert list_warnings(healthy(3, 1).kube_ovn(release).kubernetes(*kube_ovn_releases.NEWEST_KUBERNETES)) == []


def test_default_clusters_run_examined_kubernetes() -> None:
    assert max(TODAY.kubernetes, KIND_KUBERNETES[kind_release.VERSION]) <= kube_ovn_releases.NEWEST_KUBERNETES


def test_manual_names_newest_examined_releases() -> None:
    text = (ROOT / "docs" / "explanation" / "design.md").read_text("utf-8")
    newest = (kube_ovn_releases.NEWEST_KUBE_OVN[-1], "{}.{}".format(*kube_ovn_releases.NEWEST_KUBERNETES))
    assert [release for release in newest if release not in text] == []


@pytest.mark.parametrize(("patch", "is_affected"), [(3, False), (4, True), (7, True), (8, False)])
def test_warning_names_controller_only_in_affected_releases(patch: int, is_affected: bool) -> None:
    warnings = list_warnings(healthy(3, 1).kube_ovn(f"v1.16.{patch}"))
    assert any("kube-ovn-controller" in warning for warning in warnings) == is_affected
