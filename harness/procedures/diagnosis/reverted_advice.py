"""Advise on a cluster whose installer has reverted a finished change.

The fixes of the other findings trust NODE_IPS, so they would make a removed node a member again. This advice restores
the result of the change instead. Its kubectl commands do not modify database files.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from harness.cluster import CENTRAL, DATABASES, ClusterView, placement
from harness.cluster.addresses import split_list
from harness.cluster.preflight import REFUSED, Check
from harness.procedures.diagnosis._reverted_change import RevertedChange, find_reverted_change
from harness.procedures.diagnosis._step_commands import format_commands
from harness.procedures.diagnosis.advice_forecast import describe_stall
from harness.procedures.diagnosis.base import Files
from harness.procedures.diagnosis.conditions.old_configuration import OLD_CONFIGURATION
from harness.procedures.steps import DeletePod, Label, RolloutStatus, Scale, SetEnv, Step, StopCentral, Unlabel
from harness.util.quoting import word

_CONSEQUENCES = frozenset(
    (
        *("LAST-COPY", "second-cluster", "majority-away", "majority-lost", "no-answer", "leader-alone", "LEADER"),
        *("one-database-only", "pending-addition", "kicked-server", "nb-leader-not-listed", "not-in-node-ips"),
        *("ALIVE", "HALFWAY", "DRIFT", "PODS", "ROLLOUT", "label", "no-pod", "no-northd", "leader-label"),
        *("leader-not-asked", "client-cannot-connect"),
    )
)
"""The findings that an old NODE_IPS can cause. With any other blocking finding, restarting the pods may be unsafe."""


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
