"""Release-specific rules of the leader checker and the chart (fake_kube/README.md)."""

import pytest

from fake_kube.kube_ovn import IC_CONTROLLER, install, workloads
from fake_kube.leader_checker import LeaderChecker, LeaderCheckerHooks, LeaderFlags, PeerObservation
from fake_kube.profile import kube_ovn_profile
from tests.support.fake_kube.cluster import Lab

RIVAL = PeerObservation("nb", ("10.0.0.4",))
NO_RIVAL = PeerObservation("nb")
NO_RESPONSE = PeerObservation("nb", has_failed_query=True)


def run_checker(release: str, observations: list[PeerObservation], seconds: float) -> bool:
    """Run the checker of one nb leader, which consumes one observation per poll. Return whether it exited."""
    lab, profile, exits = Lab(), kube_ovn_profile(release), []
    lab.cluster.add_node("only", "10.0.0.9", {})
    install(lab.cluster, profile, ["only"], label=("test/role", "central"), clients=False)
    lab.clock.run(60)
    hooks = LeaderCheckerHooks(
        ask_peers=lambda _pod, _db, done: done(observations.pop(0)), fatal=lambda pod, _reason: exits.append(pod)
    )
    LeaderChecker(lab.cluster, lambda _pod, done: done(LeaderFlags(True, False, False)), profile, hooks)
    lab.clock.run(seconds)
    return bool(exits)


@pytest.mark.parametrize(("third", "exits"), [(NO_RESPONSE, True), (NO_RIVAL, False)])
def test_duplicate_leader_count_is_not_reset_by_failed_query(third: PeerObservation, exits: bool) -> None:
    assert run_checker("v1.15.24", [RIVAL, RIVAL, third, RIVAL], 21) is exits


@pytest.mark.parametrize(("release", "is_logged"), [("v1.15.9", True), ("v1.15.24", False)])
def test_checker_logs_removal_of_database_only_in_affected_release(release: str, is_logged: bool) -> None:
    lab, profile, lines = Lab(), kube_ovn_profile(release), []
    lab.cluster.add_node("only", "10.0.0.9", {})
    install(lab.cluster, profile, ["only"], label=("test/role", "central"), clients=False)
    lab.clock.run(60)
    hooks = LeaderCheckerHooks(
        ask_peers=lambda _pod, _db, done: done(PeerObservation("nb", servers=0)),
        log=lambda _pod, line: lines.append(line),
    )
    LeaderChecker(lab.cluster, lambda _pod, done: done(LeaderFlags(True, False, False)), profile, hooks)
    lab.clock.run(6)
    assert any(line.startswith("removing db file /etc/ovn/ovnnb_db.db") for line in lines) is is_logged


@pytest.mark.parametrize(("release", "polls"), [("v1.11.5", 2), ("v1.11.6", 6)])
def test_poll_interval_depends_on_release(release: str, polls: int) -> None:
    lab, profile, polled = Lab(), kube_ovn_profile(release), []
    lab.cluster.add_node("only", "10.0.0.9", {})
    install(lab.cluster, profile, ["only"], label=("test/role", "central"), clients=False)
    lab.clock.run(60)
    LeaderChecker(lab.cluster, lambda pod, _done: polled.append(pod), profile)
    lab.clock.run(31)
    assert len(polled) == polls


@pytest.mark.parametrize(
    ("release", "exists"), [("v1.11.14", False), ("v1.11.15", True), ("v1.12.4", False), ("v1.12.5", True)]
)
def test_ic_controller_exists_only_in_releases_that_ship_it(release: str, exists: bool) -> None:
    objects = workloads(kube_ovn_profile(release), 1, "10.0.0.9", extra_workloads=True)
    assert any(item["metadata"]["name"] == IC_CONTROLLER for item in objects) is exists
