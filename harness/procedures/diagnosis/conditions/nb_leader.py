"""The condition of pods that cannot start because their NODE_IPS lacks the leader of nb."""

from __future__ import annotations

from collections.abc import Iterator

from harness.cluster import ClusterView, Database, nb_leader
from harness.cluster.preflight import Check
from harness.procedures.diagnosis import advice_commands
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.steps import command_lines
from harness.util.phrases import count_noun


@condition("nb-leader-not-listed", suppressed_ids=("ALIVE", "PODS", "starts-anew"), has_plan_check=True)
def detect_unlisted_nb_leader(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report each ovn-central pod that cannot start because its NODE_IPS lacks the leader of nb.

    This finding does not block plans, because a run transfers the leadership itself.
    """
    pair = view.leader(Database.NB)
    if pair is None:
        return
    leader, host = pair[0], nb_leader.leader_host(view)
    for pod in nb_leader.blocked_pods(view):
        yield Observation(
            f"the ovn-central pod on {pod.node} cannot start: its NODE_IPS lacks {leader} ({host}), the leader of nb",
            "with OVN_VERSION_COMPATIBILITY set, the start script exits unless it reaches the leader of nb",
            f"transfer the leadership of nb away from {leader}",
            commands=(command_lines.transfer_leadership(view, advice_commands.pod_on(view, leader), Database.NB),),
            evidence=(f"{pod.name}: NODE_IPS={pod.env['NODE_IPS']}, {count_noun(pod.restarts, 'restart')}",),
            hosts=(pod.address or "",),
        )
