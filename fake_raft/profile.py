"""Descriptions (profiles) of how Raft behavior differs between OVS releases (ovsdb/raft.c)."""

from dataclasses import dataclass
from enum import Enum


class PreVote(Enum):
    """The variant of Raft's pre-vote that an OVS release implements.

    ``NONE`` has no pre-vote. In ``EARLY``, a server that has already voted in the current term, such as the leader,
    grants any pre-vote without comparing logs. ``FULL`` is the current implementation, which always compares them.
    """

    NONE = "none"
    EARLY = "early"
    FULL = "full"


@dataclass(frozen=True, slots=True)
class Profile:
    """The behavior flags shared by a family of OVS releases.

    Attributes:
        pre_vote: See :class:`PreVote`.
        join_by_commit: Whether the release has the fixes for joining a cluster (see ``JOIN_FIX_VERSIONS``). The model
            enables these four behaviors together:

            - A joining server completes its join when it learns that a configuration which includes it is committed.
              It also completes the join if it wins an election.
            - A leader that loses leadership forgets the servers that it was still adding.
            - A leadership transfer prefers the peer with the most up-to-date log.
            - A joining server sends an inactivity probe only after a connection has been idle for ten minutes.
        patient_leave: A leaving leader transfers leadership before requesting removal, and a leaving server can
            campaign. A repeated removal request gets the reply "in progress" until the removal commits. Without this
            flag, it gets a success reply too early.
        drops_disruptive: A vote request that would disrupt a live leader gets no reply, and pre-votes do not count in
            the real election.
        resets_strangers: A connection is closed if a message has the wrong cluster or server ID.
    """

    name: str
    pre_vote: PreVote
    join_by_commit: bool
    patient_leave: bool
    drops_disruptive: bool
    resets_strangers: bool


OVS_3_1 = Profile("3.1", PreVote.NONE, False, False, False, False)
OVS_3_5 = Profile("3.5", PreVote.EARLY, True, False, False, False)
OVS_NEWEST = Profile("newest", PreVote.FULL, True, True, True, True)

UNREACHED_PATCH_LEVEL = 1 << 30
"""A patch level that no release reaches, used for branches that never received a fix."""

JOIN_FIX_VERSIONS = {(2, 17): 10, (3, 0): 7, (3, 1): 5, (3, 2): 3, (3, 3): 1}
LEAVE_FIX_VERSIONS = {(3, 3): 5, (3, 4): 3, (3, 5): 1}
DISRUPTION_FIX_VERSIONS = {(3, 3): 8, (3, 4): 5, (3, 5): 3, (3, 6): 2}
PRE_VOTE_FIX_VERSIONS = {(3, 3): 9, (3, 4): 6, (3, 5): 4, (3, 6): 3, (3, 7): 1}


def by_version(version: str) -> Profile:
    """Return the Raft behavior of an OVS release such as ``3.1`` (3.1.0), ``3.5.2`` or ``newest`` (development).

    The tables above give the first release on each branch that has each fix (ovsdb/raft.c). Raise ValueError if
    ``version`` is malformed or older than 2.17.
    """
    if version == "newest":
        return OVS_NEWEST
    parts = version.split(".")
    if len(parts) < 2 or not all(part.isdigit() for part in parts):
        raise ValueError(f"not an OVS release: {version!r} (expected a version such as 3.1 or 3.5.0, or newest)")
    branch = (int(parts[0]), int(parts[1]))
    patch = int(parts[2]) if len(parts) > 2 else 0
    if branch < (2, 17):
        raise ValueError(f"no profile for OVS {version}: the simulator supports 2.17 and later")

    def has_fix(fix: dict[tuple[int, int], int]) -> bool:
        return patch >= fix.get(branch, 0 if branch > max(fix) else UNREACHED_PATCH_LEVEL)

    early = PreVote.NONE if branch < (3, 3) else PreVote.EARLY
    disruption = has_fix(DISRUPTION_FIX_VERSIONS)
    switches = (
        PreVote.FULL if has_fix(PRE_VOTE_FIX_VERSIONS) else early,
        has_fix(JOIN_FIX_VERSIONS),
        has_fix(LEAVE_FIX_VERSIONS),
        disruption,
        disruption,
    )
    for named in (OVS_3_1, OVS_3_5, OVS_NEWEST):
        if switches == (
            named.pre_vote,
            named.join_by_commit,
            named.patient_leave,
            named.drops_disruptive,
            named.resets_strangers,
        ):
            return named
    return Profile(version, *switches)
