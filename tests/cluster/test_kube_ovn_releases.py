"""Tests for the behavior that depends on the Kube-OVN release."""

import pytest

from fake_kube.profile import kube_ovn_profile
from fake_raft import by_version
from harness.cluster import kube_ovn_releases
from harness.cluster.kube_ovn_releases import allows_spaces_in_node_ips, ovs_patch_release, ovs_release, plugin_waits
from harness.cluster.kube_ovn_scripts import list_known_versions

RELEASES = ("v1.10.6", "v1.11.17", "v1.12.28", "v1.13.15", "v1.14.41", "v1.15.17", "v1.15.18", "v1.16.2", "v1.16.3")


@pytest.mark.parametrize(
    ("release", "ovs"),
    [("v1.11.17", "2.17"), ("v1.12.0", "3.1"), ("v1.14.41", "3.3"), ("v1.15.0", "3.5")],
)
def test_ovs_release_returns_bundled_version(release: str, ovs: str) -> None:
    assert ovs_release(release) == ovs


@pytest.mark.parametrize("release", ["", "latest", "v2.0.0"])
def test_unknown_release_has_no_ovs_version_and_disallows_spaces_in_node_ips(release: str) -> None:
    assert ovs_release(release) == ""
    assert not allows_spaces_in_node_ips(release)


@pytest.mark.parametrize("release", RELEASES)
def test_releases_that_allow_spaces_in_node_ips_match_simulated_start_script(release: str) -> None:
    profile = kube_ovn_profile(release)
    assert allows_spaces_in_node_ips(release) == (profile.gate_strips_spaces or not profile.gate_exact)


def test_kubectl_ko_waits_for_leader_since_release_1_16() -> None:
    assert [plugin_waits(release) for release in ("v1.14.41", "v1.15.24", "v1.16.0", "")] == [False, False, True, False]


@pytest.mark.parametrize(
    ("release", "has_bug"),
    [("v1.13.15", True), ("v1.14.20", True), ("v1.14.21", False), ("v1.15.0", False), ("v1.16.2", False)],
)
def test_simulated_ovs_has_pre_vote_bug_only_if_kube_ovn_release_has_it(release: str, has_bug: bool) -> None:
    ovs = ovs_patch_release(release)
    assert ovs.startswith(ovs_release(release))
    assert by_version(ovs).drops_disruptive is not has_bug


def test_rules_of_current_releases_match_simulator_for_every_examined_release() -> None:
    for release in (release for version in list_known_versions() for release in version.releases):
        profile = kube_ovn_profile(release)
        assert kube_ovn_releases.rebuild_needs_quorum(release) == profile.rebuild_needs_quorum, release
        assert kube_ovn_releases.probes_check_files(release) == profile.health_checks_files, release
        assert kube_ovn_releases.kicks_duplicate_members(release) == profile.kicks_duplicate_members, release
        assert kube_ovn_releases.is_standalone_with_one_address(release) == profile.selects_mode_by_files, release
