"""Check when the leader checker kicks a stale member whose address another member has."""

from dataclasses import replace

import pytest

from fake_kube.duplicate_members import MemberLine, find_stale_duplicate
from fake_kube.kube_ovn import install
from fake_kube.leader_checker import LeaderChecker, LeaderCheckerHooks, LeaderFlags, PeerObservation
from fake_kube.profile import kube_ovn_profile
from tests.support.fake_kube.cluster import Lab

LEADER = MemberLine("1111", "a", is_self=True, match_index=50, last_message_ms=None)
FOLLOWER = MemberLine("2222", "b", is_self=False, match_index=50, last_message_ms=300)
STALE = MemberLine("3333", "c", is_self=False, match_index=20, last_message_ms=120_000)
SUCCESSOR = MemberLine("4444", "c", is_self=False, match_index=50, last_message_ms=300)
DUPLICATE = (LEADER, FOLLOWER, STALE, SUCCESSOR)


@pytest.mark.parametrize("last_message_ms", [120_000, None])
def test_stale_duplicate_is_found_after_timeout_or_if_leader_never_heard_from_it(last_message_ms):
    stale = replace(STALE, last_message_ms=last_message_ms)
    assert find_stale_duplicate((LEADER, FOLLOWER, stale, SUCCESSOR)) == stale


@pytest.mark.parametrize(
    "members",
    [
        (LEADER, FOLLOWER, replace(STALE, last_message_ms=119_000), SUCCESSOR),
        (LEADER, FOLLOWER, STALE),
        (LEADER, FOLLOWER, STALE, replace(SUCCESSOR, match_index=19)),
        (LEADER, FOLLOWER, replace(STALE, match_index=0), replace(SUCCESSOR, match_index=0)),
        (LEADER, replace(FOLLOWER, last_message_ms=None), STALE, SUCCESSOR),
        (*DUPLICATE, replace(STALE, sid="5555")),
    ],
    ids=["recent", "no-successor", "successor-lags", "successor-is-empty", "no-quorum", "two-stale-ids"],
)
def test_stale_duplicate_is_not_found(members):
    assert find_stale_duplicate(members) is None


@pytest.mark.parametrize(
    ("release", "polls", "expected"),
    [
        ("v1.17.2", [DUPLICATE] * 3, ["3333"]),
        ("v1.17.2", [DUPLICATE] * 2, []),
        ("v1.17.2", [DUPLICATE, DUPLICATE, (), DUPLICATE], []),
        ("v1.17.1", [DUPLICATE] * 3, []),
    ],
)
def test_checker_kicks_at_third_consecutive_detection(release, polls, expected):
    lab, profile, kicked, remaining = Lab(), kube_ovn_profile(release), [], iter(polls)
    lab.cluster.add_node("only", "10.0.0.9", {})
    install(lab.cluster, profile, ["only"], label=("test/role", "central"), clients=False)
    lab.clock.run(60)
    hooks = LeaderCheckerHooks(
        ask_peers=lambda _pod, db, done: done(PeerObservation(db, members=next(remaining))),
        kick=lambda _pod, _db, member: kicked.append(member.sid),
    )
    LeaderChecker(lab.cluster, lambda _pod, done: done(LeaderFlags(True, False, False)), profile, hooks)
    lab.clock.run(profile.checker_period * len(polls) + 1)
    assert kicked == expected
