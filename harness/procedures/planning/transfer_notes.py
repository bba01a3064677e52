"""The notes about the stalls and risks of a plan's leadership transfers, which one simulated run does not show."""

from __future__ import annotations

from collections.abc import Sequence

from harness.cluster import ClusterView, health, nb_leader
from harness.cluster.transfer_risk import can_transfer_stop_leader
from harness.procedures.steps import RollNextPod, Step

_MAX_BACKOFF = 8
"""The seconds between the connection attempts of an ovn-northd that has backed off. Each attempt tries one address."""

KICK_FIRST_DRAWBACK = "Kicking the old node first would avoid that, but the cluster would tolerate fewer failures"


def build_transfer_notes(view: ClusterView, steps: Sequence[Step]) -> tuple[str, ...]:
    """Return a note for each harm that the leadership transfers of ``steps`` can cause in some schedules."""
    rolls = [step for step in steps if isinstance(step, RollNextPod)]
    members = health.all_member_hosts(view)
    notes = []
    if voter_counts := [step.total for step in rolls if step.apart]:
        note = (
            f"sb can stall for about {_MAX_BACKOFF * len(members)} s in some runs, because no ovn-northd lists both "
            "the old and the new node while the pods restart"
        )
        # A rollback can need this order although the old node adds no fault tolerance, as with six voters.
        if any(health.margin(voters - 1, voters - 1) < health.margin(voters, voters) for voters in voter_counts):
            note += f". {KICK_FIRST_DRAWBACK}"
        notes.append(note)
    has_unlisted_member = any(step.newcomer for step in rolls) and any(step.leaver for step in rolls)
    needs_transfer = has_unlisted_member and nb_leader.is_required_at_start(view)
    if len(members) == 2 and needs_transfer and can_transfer_stop_leader(view):
        notes.append(
            "if the old node leads nb, it must transfer leadership before the new pod can start. Kube-OVN's leader "
            "checker may then restart it, and two members lose quorum until it is back. To avoid that, add the new "
            "node first, and then remove the old one"
        )
    return tuple(notes)
