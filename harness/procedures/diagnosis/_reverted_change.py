"""Recognize that NODE_IPS has returned to its value from before a finished membership change.

The cluster's state alone cannot show this, because an incomplete manual change looks the same. The run records can.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, MemberStatus, health
from harness.cluster.addresses import host_of
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import DONE, RunRecord
from harness.cluster.saved_fields import has_temporary_min_ready


@dataclass(frozen=True, slots=True)
class RevertedChange:
    """The finished ``runs``, newest first, whose result is missing from NODE_IPS.

    Attributes:
        removed: The addresses that the runs removed, and that are listed again.
        added: The addresses that the runs added, and that are no longer listed.
        expected: The value of NODE_IPS after the runs.
    """

    runs: tuple[RunRecord, ...]
    removed: tuple[str, ...]
    added: tuple[str, ...]
    expected: tuple[str, ...]

    def list_statuses(self, view: ClusterView, database: Database) -> list[MemberStatus]:
        """Return the statuses from the original cluster. A second cluster can have more running members than it."""
        statuses = []
        for _, status in view.statuses(database):
            members = {host_of(entry.address) for entry in status.servers}
            # A removed node can know an added node only if it has been in the original cluster.
            if members and (host_of(status.address) in self.expected or members.intersection(self.added)):
                statuses.append(status)
        return statuses

    def list_members(self, view: ClusterView, database: Database) -> list[str]:
        """Return the member addresses of the original cluster, or an empty list if none of its servers responds."""
        statuses = self.list_statuses(view, database)
        newest = max(statuses, key=lambda status: (status.has_leader, status.log_end), default=None)
        return [host_of(entry.address) for entry in newest.servers] if newest is not None else []


def find_reverted_change(view: ClusterView) -> RevertedChange | None:
    """Return the finished change that NODE_IPS contradicts although it is still in effect in Raft, or None."""
    central = view.workload(CENTRAL)
    if central is None or not view.node_ips or not view.knows(Fact.NODE_IPS):
        return None
    if view.unfinished_run is not None or has_temporary_min_ready(central):
        return None  # Another plan has changed NODE_IPS on purpose.
    listed = set(view.node_ips)
    for change in _list_candidates(view):
        if listed.issuperset(change.removed) and listed.isdisjoint(change.added) and _is_in_effect(view, change):
            return change
    return None


def _list_candidates(view: ClusterView) -> Iterator[RevertedChange]:
    """Yield the net effect of the recorded changes, then of all but the oldest, and so on.

    An installer that was never updated reverts several changes together.
    """
    runs: list[RunRecord] = []
    for run in view.runs:
        if run.gone:
            runs.clear()  # A recovery has chosen the members again.
        elif run.state == DONE and run.verb in (PlanVerb.ADD, PlanVerb.REMOVE, PlanVerb.REPLACE):
            runs.append(run)
    for start in range(len(runs)):
        was_member: dict[str, bool] = {}
        is_member: dict[str, bool] = {}
        for run in runs[start:]:
            for host, has_joined in _list_effects(view, run):
                was_member.setdefault(host, not has_joined)
                is_member[host] = has_joined
        removed = tuple(host for host in is_member if was_member[host] and not is_member[host])
        added = tuple(host for host in is_member if is_member[host] and not was_member[host])
        kept = (host for host in view.node_ips if host not in removed)
        yield RevertedChange(tuple(reversed(runs[start:])), removed, added, (*kept, *added))


def _list_effects(view: ClusterView, run: RunRecord) -> Iterator[tuple[str, bool]]:
    """Yield each address whose membership ``run`` changed, and whether it joined. Older records have only names."""

    def resolve(name: str) -> str:
        node = view.node(name)
        return name if node is None else node.address

    yield run.node_address or resolve(run.node), run.verb == PlanVerb.ADD
    if run.verb == PlanVerb.REPLACE:
        yield run.spare_address or resolve(run.spare), True


def _is_in_effect(view: ClusterView, change: RevertedChange) -> bool:
    """Check that no later change without a run record explains NODE_IPS."""
    memberships = [set(hosts) for database in DATABASES if (hosts := change.list_members(view, database))]
    if not all(hosts.difference(change.removed) == set(change.expected) for hosts in memberships):
        return False
    if not memberships:
        # An operator who had removed the added nodes again would also have removed their label.
        return bool(change.added) and {node.address for node in view.labelled()}.issuperset(change.added)
    outside = [host for host in change.removed if not any(host in hosts for hosts in memberships)]
    return bool(change.added) or any(_cannot_join(view, change, host) for host in outside)


def _cannot_join(view: ClusterView, change: RevertedChange, host: str) -> bool:
    """Check whether the removed ``host`` has no Node or runs another cluster. Otherwise, it may be added on purpose."""
    node = view.node_at(host)
    if node is None:
        return True
    for database in DATABASES:
        status = dict(view.statuses(database)).get(node.name)
        original = {member.cluster_id for member in change.list_statuses(view, database)}
        if status is not None and original and not health.is_joining(status) and status.cluster_id not in original:
            return True
    return False
