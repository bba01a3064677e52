"""The behaviors that the catalogue must cover, and functions that find the cases for each of them."""

import re

from tests.support.conformance.catalogue import CASES

STUDIED = (
    *(f"K{n}" for n in range(1, 9)),
    *(f"J{n}" for n in range(1, 9)),
    *("R1", "R2", "R3", "P1", "O1"),
)
"""Labels of the studied kicks, joins, restarts, partitions and overlapping changes, as used in ``Case.source``."""

UPSTREAM = (
    *(35, 203, 208, 213, 218, 255, 346, 424, 476, 530, 584, 825, 830, 835, 840, 845, 850, 855, 860, 879, 884, 903, 908),
    *(913, 919, 972, 1026, *range(1276, 1305, 4), 1309, 1313, 1317, 1321, 1325, 1329, 1333, 1337),
)
"""Line numbers of the tests in OVS's tests/ovsdb-cluster.at that the simulator should match, fully or partly.

OVS itself skips the tests at lines 865, 872, 889 and 896, because their outcome is undefined.
"""

SUBTLE = {
    1: "a new configuration takes effect when it is appended, and is reverted if its entry is truncated",
    2: "'started removal' does not mean success: the removal can fail, be reverted or be lost with the leader",
    3: "a kick or leave is accepted even if it causes quorum loss",
    4: "kicking the leader through a follower causes an election; a leader that kicks itself transfers leadership",
    5: "a removed server that was not notified keeps serving stale rows and voting",
    6: "a server that learns of its removal stops reporting a status, but its process keeps running",
    7: "voters do not check whether a candidate is a member, and joining servers vote too",
    8: "the random part of an election timeout is up to one second, regardless of the timer",
    9: "a leader without quorum accepts changes until it steps down, which can save a two-member cluster",
    10: "'cluster member' implies neither that the server is in the configuration nor that there is a leader",
    11: "a restarted server reports 'cluster member' without a leader, then 'disconnected' in its first election",
    12: "a candidate whose log is behind gets no reply",
    13: "any reply to a heartbeat counts toward the leader's quorum check",
    14: "a former leader keeps showing its pending additions and removals",
    15: "two servers can have the same address",
    16: "a kick accepts a unique ID prefix or a full address; in a single-member cluster it accepts any argument",
    17: "a join can be confirmed before it is committed",
    18: "before 3.3.5 a second request to leave is answered before the removal is committed",
    19: "the last server accepts a request to leave, but never finishes leaving",
    20: "a leader never lowers a follower's match index, even if the follower's disk was rolled back",
    21: "a leader commits its own removal without being in the configuration",
    22: "additions come before removals, and each kind in the order of a hash map",
    23: "a two-member cluster cannot tolerate a failure, so growing from one member to two can lose the cluster",
    24: "compacting a leader's database on request does not transfer leadership",
    25: "a removal request is accepted from any server, including a removed one",
    26: "messages from another cluster do not change the term",
    27: "after a partition, old messages arrive late and in order",
    28: "ovsdb-tool check-cluster finds lost entries in the files",
}
"""OVSDB behaviors that a naive Raft model gets wrong. ``Case.source`` refers to them as ``point 1`` and so on."""

SAMPLES: dict[str, tuple[str, ...]] = {
    "single leader": ("one-server",),
    "leader of three servers": ("three-servers",),
    "follower that joined in this term": ("three-servers",),
    "candidate without quorum, retrying": ("candidate",),
    "candidate with a vote but short of a majority": ("a-vote-short",),
    "joining, remotes down": ("joining-alone",),
    "joining a cluster without quorum": ("J2",),
    "leader while a joiner catches up": ("J3",),
    "stalled addition with a queue": ("stalled-queue", "J8-drains"),
    "stalled removal": ("stalled-removal", "K4"),
    "leaving": ("leaving", "kick-self"),
    "left, or kicked and notified": ("K1", "leave"),
    "removed but not notified": ("K3",),
    "restarted, no leader heard yet": ("all-killed", "back-within-the-timeout"),
}
"""Statuses captured from real servers, and the cases that check each of them."""


def cases_for_label(label: str) -> list[str]:
    """Return the names of the cases whose source has this label from :data:`STUDIED`."""
    return [case.name for case in CASES if label in case.source.split(", ")]


def cases_for_point(number: int) -> list[str]:
    """Return the names of the cases that cover this point of :data:`SUBTLE`."""
    return [case.name for case in CASES if re.search(rf"\bpoint {number}\b", case.source)]


def cases_for_upstream_line(line: int) -> list[str]:
    """Return the names of the cases whose ``upstream`` line or line range includes this line."""
    names = []
    for case in CASES:
        for first, last in re.findall(r"upstream (\d+)(?:-(\d+))?", case.source):
            if int(first) <= line <= int(last or first):
                names.append(case.name)
    return names
