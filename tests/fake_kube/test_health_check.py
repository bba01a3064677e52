"""Check the model of ovn-central's probes, for each release in which they differ."""

from dataclasses import replace

import pytest

from fake_kube.health_check import HealthFacts, is_central_healthy
from fake_kube.profile import kube_ovn_profile
from fake_kube.script_requests import FileInspection, FileKind

HEALTHY = HealthFacts("cluster member", "follower")
INTACT = FileInspection(FileKind.CLUSTERED)
DAMAGED = replace(INTACT, healthy=False)
STANDALONE = FileInspection(FileKind.STANDALONE)


def probe(release, *, nb=HEALTHY, sb=HEALTHY, nb_file=INTACT, sb_file=INTACT, **options):
    files = {"nb": nb_file, "sb": sb_file}
    profile = kube_ovn_profile(release)
    return is_central_healthy({"nb": nb, "sb": sb}, profile, inspect_file=files.__getitem__, **options)


@pytest.mark.parametrize(
    ("status", "release", "healthy"),
    [
        (HEALTHY, "v1.17.6", True),
        (None, "v1.17.6", False),
        (HealthFacts("failed", "follower"), "v1.17.6", False),
        (HealthFacts("disconnected from the cluster (election timeout)", "candidate"), "v1.17.6", False),
        (HealthFacts("disconnected from the cluster (election timeout)", "follower"), "v1.17.6", True),
        (HealthFacts("joining cluster", "follower"), "v1.16.24", True),
        (HealthFacts("joining cluster", "follower"), "v1.17.0", False),
    ],
)
def test_health_check_depends_on_status_role_and_release(status, release, healthy):
    assert probe(release, nb=status) is healthy
    assert probe(release, sb=status) is healthy


@pytest.mark.parametrize(
    "file",
    [DAMAGED, replace(INTACT, joined=False), FileInspection(FileKind.MISSING), FileInspection(FileKind.GARBAGE)],
    ids=["damaged", "joining", "missing", "garbage"],
)
@pytest.mark.parametrize(("before", "since"), [("v1.15.35", "v1.15.36"), ("v1.16.17", "v1.16.18")])
def test_health_check_fails_for_bad_file_of_healthy_server_in_current_releases(file, before, since):
    assert probe(before, nb_file=file)
    assert not probe(since, nb_file=file)
    assert not probe(since, sb_file=file)


@pytest.mark.parametrize(
    ("release", "healthy"),
    [("v1.15.36", True), ("v1.16.20", False), ("v1.16.21", True), ("v1.17.1", False), ("v1.17.2", True)],
)
def test_health_check_accepts_zero_tail_depending_on_release(release, healthy):
    assert probe(release, sb_file=replace(DAMAGED, has_zero_tail=True)) is healthy


def test_health_check_recognizes_standalone_servers_by_files_since_1_17():
    standalone = {"nb": None, "sb": None, "nb_file": STANDALONE, "sb_file": STANDALONE}
    assert probe("v1.17.0", **standalone)
    assert not probe("v1.17.0", **standalone, processes_run=False)
    assert not probe("v1.17.0", nb=None, nb_file=STANDALONE)
    assert not probe("v1.16.24", **standalone)
    assert probe("v1.16.24", **standalone, has_node_ips=False)
    assert not probe("v1.16.2", **standalone, has_node_ips=False)
