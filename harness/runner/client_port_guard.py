"""Enforce the safety rule CLIENT-PORTS. The guard is not a step, so it also protects saved plans."""

from __future__ import annotations

from harness.cluster import ClusterView
from harness.executor import Executor
from harness.procedures.plan import Plan
from harness.procedures.rules import client_ports
from harness.procedures.rules.base import Problem
from harness.procedures.rules.queries import is_running_member
from harness.procedures.steps import AwaitVoter, ConfirmEnd, Remove, RollNextPod, Step
from harness.procedures.steps.leadership import find_leader_hosts, transfer_leadership_away


class ClientPortGuard:
    """Blocks a membership change while clients cannot connect to a member that remains.

    A check that could not run is only a warning, because the cluster's image or the executor may never support it.
    """

    def __init__(self, executor: Executor, plan: Plan) -> None:
        self.blocked_hosts: tuple[str, ...] = ()
        """The addresses of the members that failed the latest check."""
        self._executor = executor
        self._old_address = plan.old.address if plan.old is not None else ""
        # A new member can be elected immediately, so its ports cannot wait for the end of an addition.
        joins = (index for index, step in enumerate(plan.steps) if _awaits_new_node(plan, step))
        self._steps_after_join = [step for index in joins for step in plan.steps[index + 1 : index + 2]]

    def check(self, step: Step, view: ClusterView, *, is_first_change: bool) -> Problem | None:
        """Return the problem that blocks ``step``, or None."""
        if step not in self._steps_after_join and not _needs_check(step, view, is_first_change=is_first_change):
            return None
        blocked = client_ports.find_blocked_members(self._executor, view, self._old_address)
        self.blocked_hosts = tuple(blocked)
        return next(iter(blocked.values()), None)

    def move_leaders(self, view: ClusterView) -> None:
        """Move the leaders off the members that failed the latest check, so that writes continue during the wait."""
        leaders = find_leader_hosts(view).values()
        for host in self.blocked_hosts:
            if host in leaders:
                transfer_leadership_away(self._executor, view.name_at(host))


def _awaits_new_node(plan: Plan, step: Step) -> bool:
    return isinstance(step, AwaitVoter) and plan.new is not None and step.address == plan.new.address


def _needs_check(step: Step, view: ClusterView, *, is_first_change: bool) -> bool:
    """Return whether ``step`` starts the change, stops a running member, or completes the change."""
    if isinstance(step, Remove):
        # Once the old member is down or has left one database, a wait would only prolong the lower fault tolerance.
        return is_running_member(view, step.address)
    if isinstance(step, RollNextPod) and not step.newcomer:
        return True
    return isinstance(step, ConfirmEnd) or (is_first_change and not step.read_only)
