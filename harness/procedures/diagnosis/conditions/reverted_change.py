"""The condition for an installer that has reapplied its old configuration after a finished change, and its fix.

NODE_IPS has then returned to its value from before the change. The cluster's state alone cannot show this, because an
incomplete manual change looks the same. The run records can.

The fixes of the other findings trust NODE_IPS, so they would make a removed node a member again. This advice restores
the result of the change instead. Its kubectl commands do not modify database files.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, MemberStatus, health, placement
from harness.cluster.addresses import host_of, join_list, split_list
from harness.cluster.preflight import REFUSED, Check
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import DONE, RunRecord
from harness.cluster.saved_fields import has_temporary_min_ready
from harness.procedures.diagnosis.advice_commands import format_commands
from harness.procedures.diagnosis.advice_forecast import describe_stall
from harness.procedures.diagnosis.base import Files, Observation, condition
from harness.procedures.steps import DeletePod, Label, RolloutStatus, Scale, SetEnv, Step, StopCentral, Unlabel
from harness.util.phrases import join_names
from harness.util.quoting import word

OLD_CONFIGURATION = "old-configuration"

_CONSEQUENCES = frozenset(
    (
        *("LAST-COPY", "second-cluster", "majority-away", "majority-lost", "no-answer", "leader-alone", "LEADER"),
        *("one-database-only", "pending-addition", "kicked-server", "nb-leader-not-listed", "not-in-node-ips"),
        *("ALIVE", "HALFWAY", "DRIFT", "PODS", "ROLLOUT", "label", "no-pod", "no-northd", "leader-label"),
        *("leader-not-asked", "client-cannot-connect"),
    )
)
"""The findings that an old NODE_IPS can cause. With any other blocking finding, restarting the pods may be unsafe."""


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


@condition(OLD_CONFIGURATION, has_plan_check=True)
def detect_old_configuration(view: ClusterView, files: Files) -> Iterator[Check]:
    """Report a NODE_IPS that undoes a finished change. Other conditions report the damage, and block the plans."""
    change = find_reverted_change(view)
    if change is None:
        return
    differences = []
    if change.removed:
        differences.append(f"lists {join_names(map(view.name_at, change.removed))} again")
    if change.added:
        differences.append(f"lacks {join_names(map(view.name_at, change.added))}")
    yield Observation(
        f"the old configuration was reapplied after a finished change: NODE_IPS {' and '.join(differences)}",
        "an installer restores its own list on every run. An unlisted member cannot start, and a removed node can "
        "bootstrap a second, empty cluster",
        f"correct the node list in the installer that manages Kube-OVN to {join_list(change.expected)}",
        evidence=(
            f"NODE_IPS: {join_list(view.node_ips)}",
            *(f"finished run {run.run_id}: {run.description}" for run in change.runs),
        ),
        hosts=(*change.removed, *change.added),
    )


def advise_on_reverted_change(view: ClusterView, files: Files, findings: Sequence[Check]) -> list[Check]:
    """Return ``findings`` with the commands that restore a reverted change, if there is one.

    If another problem must be fixed first, the finding gets no commands and follows the other blocking findings.
    """
    cause = next((check for check in findings if check.id == OLD_CONFIGURATION), None)
    if cause is None or (change := find_reverted_change(view)) is None:
        return list(findings)
    others = [check for check in findings if check is not cause]
    blocking = [check for check in others if check.verdict == REFUSED]
    rejoined = [host for host in change.removed if any(host in change.list_members(view, db) for db in DATABASES)]
    hosts = _choose_hosts(view, change, rejoined)
    if any(check.id not in _CONSEQUENCES for check in blocking) or not _can_restart(view, files, change, hosts):
        return [*blocking, cause, *(check for check in others if check.verdict != REFUSED)]
    result = [_add_commands(view, cause, change, rejoined)]
    for check in others:
        is_consequence = check.id in _CONSEQUENCES
        result.append(check.with_fix(f"fix {OLD_CONFIGURATION} first") if is_consequence else check)
    return result


def _add_commands(view: ClusterView, cause: Check, change: RevertedChange, rejoined: list[str]) -> Check:
    hosts = _choose_hosts(view, change, rejoined)
    steps = list(_build_steps(view, change, hosts))
    commands = [line for step in steps for line in format_commands(view, step)]
    for number, host in enumerate(rejoined, 1):
        option = " --accept-stall" if len(change.expected) + len(rejoined) - number < 3 else ""
        commands.append(f"ovnswap plan remove {word(view.name_at(host))}{option}")
    todo = f"{cause.todo}, and keep it from running for now. Then run these commands, and check the status again"
    # Unread files only cause a warning. A request for them would lead to a cluster file, which has no run records, so
    # its advice would make the removed node a member again.
    return cause.with_fix(todo + describe_stall(view, steps), tuple(commands))


def _has_quorum(view: ClusterView, change: RevertedChange) -> bool:
    return all(any(status.has_leader for status in change.list_statuses(view, db)) for db in DATABASES)


def _choose_hosts(view: ClusterView, change: RevertedChange, rejoined: list[str]) -> tuple[str, ...]:
    """Return the next value of NODE_IPS.

    A rejoined node counts toward quorum, so it runs during a rollout. It is listed last, where it cannot bootstrap a
    cluster. If all pods start together, a single such node stays down, because it may have joined only one database.
    """
    if not _has_quorum(view, change) and len(rejoined) == 1 < len(change.expected):
        return change.expected
    return (*change.expected, *rejoined)


def _can_restart(view: ClusterView, files: Files, change: RevertedChange, hosts: tuple[str, ...]) -> bool:
    """Check that pods on exactly ``hosts`` would bring back the original cluster."""
    central = view.workload(CENTRAL)
    if central is None or central.paused or not all((node := view.node_at(host)) and node.ready for host in hosts):
        return False
    if placement.is_reserved(view.label[0]) and any(node.address not in hosts for node in view.labelled()):
        return False
    return _has_original_data(view, files, change)


def _has_original_data(view: ClusterView, files: Files, change: RevertedChange) -> bool:
    """Check that the expected members are in one cluster, and that none is known to have lost its files.

    ``status`` often cannot list the files of a node without a pod. Starting that pod discards no data.
    """
    for database in DATABASES:
        members = change.list_members(view, database)
        cluster_ids = {status.cluster_id for status in change.list_statuses(view, database)}
        if len(members) != len(set(members)) or len(cluster_ids) > 1:
            return False
        for host in change.expected:
            name = view.name_at(host)
            names = files[name].names if name in files else None
            if names is not None and database.file not in names:
                return False
    return True


def _build_steps(view: ClusterView, change: RevertedChange, hosts: tuple[str, ...]) -> Iterator[Step]:
    """Yield the steps that run ovn-central on exactly ``hosts``, and point the clients at them."""
    labelled = view.labelled()
    outside = [node for node in labelled if node.address not in hosts]
    yield from (Unlabel(node.name, view.label[0]) for node in outside)
    yield from (Label(node.name, *view.label) for node in view.nodes if node.address in hosts and node not in labelled)
    set_node_ips = SetEnv("Deployment", CENTRAL, "NODE_IPS", hosts)
    if _has_quorum(view, change):
        # A second cluster's pod is Ready, so a rollout would count it as available and stop another member.
        for pod in view.pods_of(CENTRAL):
            if pod.active and pod.node and pod.address and pod.address not in hosts:
                yield DeletePod(pod.node, pod.address)
        yield from (Scale(CENTRAL, len(hosts)), set_node_ips)
    else:
        # A rollout cannot proceed without quorum, because no new pod becomes Ready.
        yield from (StopCentral((), ()), set_node_ips, Scale(CENTRAL, len(hosts)))
    updates = list(_update_clients(view, change, hosts))
    yield from updates
    yield RolloutStatus("Deployment", CENTRAL)
    rolling = {workload.name for workload in view.workloads if workload.strategy != "OnDelete"}
    yield from (RolloutStatus(update.kind, update.workload) for update in updates if update.workload in rolling)


def _update_clients(view: ClusterView, change: RevertedChange, hosts: tuple[str, ...]) -> Iterator[SetEnv]:
    for client in view.workloads:
        listed = split_list(client.env.get("OVN_DB_IPS", ""))
        # A DaemonSet can use any member, so it gets the final list and restarts only once.
        addresses = change.expected if client.kind == "DaemonSet" else hosts
        if listed and set(listed) != set(addresses):
            yield SetEnv(client.kind, client.name, "OVN_DB_IPS", addresses)
