"""The rule by which the leader checker finds a stale member whose node has rejoined with a new server ID.

Source: pkg/ovn_leader_checker/raft_members.go in kubeovn/kube-ovn.
"""

from collections.abc import Sequence
from dataclasses import dataclass

STALE_MEMBER_TIMEOUT_MS = 120_000
"""The default of OVN_LEADER_STALE_MEMBER_TIMEOUT, in milliseconds. No chart sets that variable."""

DETECTIONS_BEFORE_KICK = 3
"""The number of consecutive polls that must find the same stale member."""


@dataclass(frozen=True, slots=True)
class MemberLine:
    """A line below ``Servers:`` in the leader's ``cluster/status``.

    ``last_message_ms`` is None if the leader's process has never received a message from that member.
    """

    sid: str
    address: str
    is_self: bool
    match_index: int
    last_message_ms: float | None

    @property
    def is_responsive(self) -> bool:
        if self.is_self:
            return True
        return self.last_message_ms is not None and self.last_message_ms < STALE_MEMBER_TIMEOUT_MS


def find_stale_duplicate(members: Sequence[MemberLine]) -> MemberLine | None:
    """Return the member that the checker wants to kick, given a configuration in which no change is in progress.

    A leader that has never heard from the stale member does not wait for the timeout.
    """
    if sum(member.is_responsive for member in members) <= len(members) // 2:
        return None
    for stale in members:
        others = [member for member in members if member.address == stale.address and member is not stale]
        if stale.is_responsive or len(others) != 1:
            continue
        (successor,) = others
        has_caught_up = successor.match_index > 0 and successor.match_index >= stale.match_index
        if successor.is_responsive and has_caught_up:
            return stale
    return None
