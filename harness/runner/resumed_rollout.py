"""Pause the rollout that another tool starts by reverting NODE_IPS during the last steps of a change.

Updating the clients can take hours in a large cluster, and Kubernetes controls ovn-central's rollout again by then.
"""

from harness.cluster import CENTRAL, ClusterView, health
from harness.cluster.installers import describe_external_change
from harness.errors import StepFailed
from harness.executor import Executor
from harness.procedures.steps import PauseRollout, ResumeRollout, SetEnv, Step
from harness.procedures.steps.rollout_control import pause_rollout


class ResumedRolloutGuard:
    """Stops a run, and pauses the rollout, if NODE_IPS loses a member after the run has resumed that rollout.

    The member's next pod could not start with that list. The rollout would still restart the other members without
    Raft checks, which can cost quorum permanently.
    """

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._members: frozenset[str] = frozenset()
        """The members in NODE_IPS when the run resumed the rollout. It is empty while the run controls the rollout."""
        self._is_resuming = False

    def start_step(self, step: Step, view: ClusterView) -> None:
        self._is_resuming = isinstance(step, ResumeRollout) and step.workload == CENTRAL
        if self._is_resuming:
            self._members = frozenset(view.node_ips) & health.all_member_hosts(view)
        elif isinstance(step, PauseRollout | SetEnv) and step.workload == CENTRAL:
            self._members = frozenset()

    def check(self, view: ClusterView) -> None:
        """Raise :class:`StepFailed` if a member was removed from NODE_IPS."""
        central = view.workload(CENTRAL)
        if central is None:
            return
        if central.paused:
            if not self._is_resuming:
                # Another operator controls the rollout now and makes the Raft checks. A pause would block that change.
                self._members = frozenset()
            return
        if not (dropped := self._members.difference(view.node_ips)):
            return
        pause_rollout(self._executor, view)
        raise StepFailed(
            f"NODE_IPS of {CENTRAL} no longer lists the member {min(dropped)}, so ovnswap has paused the rollout",
            why=describe_external_change(central),
            todo="do not resume the rollout yourself; stop the tool that sets NODE_IPS, then run `ovnswap status` and "
            "fix the problems it reports; to continue from the current state: ovnswap resume",
        )
