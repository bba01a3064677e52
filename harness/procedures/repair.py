"""Repair one member in place by renaming its database files if they are damaged, unusable or from another cluster.

The plan kicks only the affected servers, by server ID, and restarts one pod. The servers then rejoin and receive a copy
from the other members. The partial node failure procedure in Kube-OVN's "OVN DB backup and recovery" does the same
without checks.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, Database, Fact, Node, Report, health, placement
from harness.cluster.addresses import split_list
from harness.cluster.database_copy import FileInspector, all_copies, find_stopped_cluster, inspect_nodes
from harness.cluster.failed_queries import find_failed_queries, is_container_stopped
from harness.cluster.health import majority
from harness.cluster.kube_ovn_releases import always_compacts
from harness.cluster.names import MONITOR
from harness.cluster.preflight import OK, REFUSED, WARN, Check, FileComparison
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.running_releases import find_central_releases
from harness.cluster.saved_fields import REPLICAS
from harness.errors import BadInput, NothingToDo, Refused
from harness.procedures import diagnosis
from harness.procedures.diagnosis import plan_checks
from harness.procedures.diagnosis.base import Files
from harness.procedures.diagnosis.conditions import access, non_members, storage, symptoms, tls
from harness.procedures.diagnosis.conditions.access import advise_on_failed_exec
from harness.procedures.diagnosis.releases import check_leader_lookup
from harness.procedures.diagnosis.servers import configured_servers, pods_are_listed
from harness.procedures.diagnosis.unread_files import check_readable
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.planning.client_updates import add_controller_restart
from harness.procedures.planning.validation import MENDED, check_quorum_forecast
from harness.procedures.rules.queries import find_healthy_server, find_stale_entries
from harness.procedures.rules.repair_healthy import check_other_members, check_removal_keeps_quorum
from harness.procedures.steps import (
    AwaitInOrder,
    AwaitReturn,
    AwaitVoter,
    Backup,
    DeletePod,
    Label,
    RemoveStale,
    RestartPod,
    ResumeRollout,
    Scale,
    ScaleMonitor,
    SetAside,
    SetEnv,
    SetMinReadySeconds,
    SetOldAside,
    Step,
    StopCentral,
    Unlabel,
)
from harness.procedures.steps.clients import may_have_monitor
from harness.util.phrases import join_names


@dataclass(frozen=True, slots=True)
class MemberDamage:
    """The databases that need repair on a node.

    ``needs_rejoin`` lists those whose server must rejoin with a new file. ``with_stale_member`` lists those that only
    have a stale server ID for the node.
    """

    needs_rejoin: tuple[Database, ...]
    with_stale_member: tuple[Database, ...]

    @property
    def databases(self) -> tuple[Database, ...]:
        return tuple(
            database for database in DATABASES if database in self.needs_rejoin or database in self.with_stale_member
        )


def assess_damage(view: ClusterView, node: Node) -> MemberDamage:
    """Return the databases that need repair on ``node``. Databases without a leader are not evaluated."""
    with_leader = [database for database in DATABASES if view.leader(database) is not None]
    to_rejoin = tuple(database for database in with_leader if find_healthy_server(view, database, node.address) is None)
    with_stale_ids = tuple(
        db for db in with_leader if db not in to_rejoin and find_stale_entries(view, db, node.address)
    )
    return MemberDamage(to_rejoin, with_stale_ids)


def repair(
    view: ClusterView,
    name: str,
    inspect_files: FileInspector = lambda _node: None,
    *,
    reconcile: bool = False,
    accept_stall: bool = False,
    is_resumed: bool = False,
) -> Plan:
    """Return a plan that repairs the member on the node ``name``.

    Args:
        reconcile: Whether other members may also be unhealthy, provided that every step keeps quorum.
        accept_stall: Whether ovn-central may be stopped if the other database needs this node for quorum.
        is_resumed: Whether the plan continues an interrupted repair, which may have removed the node's label.

    Raise :class:`NothingToDo` if both servers on the node are healthy. Raise :class:`BadInput` if the node does not
    belong to ovn-central. Raise :class:`Refused` if the node seems healthy but an unidentified server is damaged.
    """
    node = lookup.find_node(view, name)
    damage = assess_damage(view, node)
    if not damage.databases and all(view.leader(database) is not None for database in DATABASES):
        _refuse_unidentified_damage(view)
        return _plan_monitor_start(view, node, name)
    is_outside = node.address not in view.node_ips if view.knows(Fact.NODE_IPS) else node not in view.labelled()
    if is_outside and not lookup.is_member(view, node):
        raise BadInput(f"node {name} ({node.address}) is not an ovn-central member", todo=f"ovnswap plan add {name}")
    files = inspect_nodes(view, inspect_files, node.name)
    down = _find_ignored_hosts(view, node, damage, files, reconcile=reconcile)
    stalled: tuple[Database, ...] = ()
    if accept_stall and damage.needs_rejoin and not down:
        stalled = tuple(database for database in DATABASES if _would_stall(view, database, node, damage))
    steps, notes = (
        tuple(_build_steps(view, node, damage, down, stalled, files, is_resumed=is_resumed)),
        _build_notes(view, node, damage, files),
    )
    plan = Plan(
        ProcedureName.GUARDED, PlanVerb.REPAIR, None, lookup.to_target(node), steps, _explain_order(node, damage), notes
    )
    plan = add_controller_restart(view, plan)
    warnings = _warn_about_accepted_risks(view, name, stalled, unrepaired=down if reconcile else ())
    return replace(plan, checks=(*warnings, *_check_plan(view, node, damage, files, plan, down=down, stalled=stalled)))


def _refuse_unidentified_damage(view: ClusterView) -> None:
    """Raise :class:`Refused` if the input reports damage without a member, because no member is known to be healthy."""
    for check in (*storage.detect_inconsistent_data.detect(view), *symptoms.file_check_failed.detect(view)):
        if not check.hosts:
            raise Refused(check.seen, why=check.why, todo=f"{check.todo}: {'; '.join(check.commands)}")


def _plan_monitor_start(view: ClusterView, node: Node, name: str) -> Plan:
    """Return the remaining steps for a healthy node, if an interrupted repair left kube-ovn-monitor scaled to 0.

    Otherwise, raise :class:`NothingToDo`. ``name`` is the node's name or address, as the operator gave it.
    """
    monitor = view.workload(MONITOR)
    if monitor is None or monitor.replicas:
        todo = "run ovnswap status to check the other members"
        raise NothingToDo(f"both servers on {name} are healthy members and need no repair", todo=todo)
    steps = (AwaitVoter(node.name, node.address), ScaleMonitor(monitor.saved.get(REPLICAS, 1)))
    order = f"both servers on {name} are healthy, so only start {MONITOR} again"
    return Plan(ProcedureName.GUARDED, PlanVerb.REPAIR, None, lookup.to_target(node), steps, order)


def _find_ignored_hosts(
    view: ClusterView, node: Node, damage: MemberDamage, files: Files, *, reconcile: bool
) -> tuple[str, ...]:
    """Return the other hosts whose problems do not block the repair of ``node``."""
    if reconcile:
        hosts = _find_unhealthy_hosts(view, files)
    elif damage.needs_rejoin:
        hosts = set()
    else:
        # If the repair only kicks stale server IDs, stale IDs on other hosts must not block it.
        hosts = {host for database in DATABASES for host in health.duplicate_hosts(view, database)}
    return tuple(sorted(hosts - {node.address}))


def _warn_about_accepted_risks(
    view: ClusterView, name: str, stalled: tuple[Database, ...], unrepaired: tuple[str, ...]
) -> Iterator[Check]:
    """Yield warnings about the ``stalled`` databases, and about the unhealthy hosts that stay ``unrepaired``."""
    for database in stalled:
        yield Check(
            "Q-ROLL", WARN, f"{database} has no quorum without {name}", "writes stall while ovn-central restarts"
        )
    if unrepaired:
        seen = f"this plan does not repair {', '.join(map(view.name_at, unrepaired))}"
        yield Check(
            MENDED, WARN, seen, "the cluster tolerates fewer failures until then", "run ovnswap status afterwards"
        )


def _check_plan(
    view: ClusterView,
    node: Node,
    damage: MemberDamage,
    files: Files,
    plan: Plan,
    *,
    down: tuple[str, ...],
    stalled: tuple[Database, ...],
) -> list[Check]:
    """Return the preflight checks of the repair ``plan``."""
    checks = [check for check in _run_checks(view, node, damage, files, down) if not _is_stall(check, stalled)]
    checks += _check_node(view, node, plan)
    checks += check_readable(view, files, node, damage.needs_rejoin)
    if damage.needs_rejoin and not stalled:  # A repair that stops ovn-central moves this node to the end of NODE_IPS.
        checks += check_leader_lookup(view, (node.address,))
    if not stalled and all(check.verdict != REFUSED for check in checks):
        checks += check_quorum_forecast(plan.forecast(view))
    return checks


def plan_kick_only(view: ClusterView, name: str, inspect_files: FileInspector) -> Plan | None:
    """Return a plan that only kicks ``name``, as the first part of its removal, or None if that is not needed.

    This applies if the node is down, and either another member is also down or the node has several server IDs. A
    rollout cannot be controlled in that state.
    """
    node, hosts = lookup.find_old_node(view, name), health.all_member_hosts(view)
    dead = {host for host in hosts if not ((owner := view.node_at(host)) and owner.ready)}
    dead -= {host for database in DATABASES for host in health.running_hosts(view, database)}
    has_several_ids = any(node.address in health.duplicate_hosts(view, database) for database in DATABASES)
    if node.address not in dead or (len(dead) == 1 and not has_several_ids):
        return None
    files = inspect_nodes(view, inspect_files)
    down = tuple(sorted((dead | _find_unhealthy_hosts(view, files)) - {node.address}))
    names = join_names(map(view.name_at, sorted(dead - {node.address})))
    kicks = (RemoveStale(database, node.name, node.address, down) for database in DATABASES)
    reason = f"{names} {'are' if len(dead) > 2 else 'is'} also down" if names else f"{node.name} has several server IDs"
    order = f"{reason}, so only kick {node.name} and leave NODE_IPS, the labels and the replica count unchanged"
    todo = "afterwards, run ovnswap status to get the plan for the remaining work"
    checks = [
        Check(
            MENDED,
            WARN,
            f"this plan does not repair {names or node.name}",
            "a rollout cannot be controlled safely in this state",
            todo,
        )
    ]
    checks += _run_checks(view, node, assess_damage(view, node), files, down)
    steps = (*map(Backup, DATABASES), *kicks)
    return Plan(ProcedureName.GUARDED, PlanVerb.REMOVE, lookup.to_target(node), None, steps, order, (), tuple(checks))


def _find_unhealthy_hosts(view: ClusterView, files: Files) -> set[str]:
    checks = [
        *plan_checks.check_raft_health(view),
        *(finding.check for finding in diagnosis.blocking_findings(view, (), files)),
    ]
    return {host for check in checks if check.verdict == REFUSED for host in check.hosts}


def is_needed_for_quorum(view: ClusterView, database: Database, node: Node) -> bool:
    """Return whether ``database`` has quorum with the server on ``node``, but not without it."""
    members = health.member_hosts(view, database)
    others = health.running_hosts(view, database).intersection(members) - {node.address}
    return node.address in members and len(others) + 1 == majority(len(members))


def _would_stall(view: ClusterView, database: Database, node: Node, damage: MemberDamage) -> bool:
    """Return whether ``database`` needs no repair but loses quorum while the pod on ``node`` restarts."""
    others = health.running_hosts(view, database).intersection(health.member_hosts(view, database))
    # If ovn-central is restarted, ``first`` becomes the first host in NODE_IPS. Its server must be running, which
    # proves that it has a file. Without one, it could bootstrap a new cluster.
    first = next((host for host in view.node_ips if host != node.address), "")
    # Require that the servers to repair are already kicked. One that is still a member may only be down temporarily.
    is_kicked = not any(find_stale_entries(view, db, node.address) for db in damage.databases)
    return (
        database not in damage.databases
        and is_kicked
        and is_needed_for_quorum(view, database, node)
        and first in others
    )


def _is_stall(check: Check, stalled: tuple[Database, ...]) -> bool:
    """Return whether ``check`` only reports the temporary quorum loss of one of the ``stalled`` databases."""
    is_about_leader = check.id in ("LEADER", "majority-away", "leader-not-asked", "leader-alone")
    return is_about_leader and check.databases in [(database.value,) for database in stalled]


def _build_steps(
    view: ClusterView,
    node: Node,
    damage: MemberDamage,
    down: tuple[str, ...],
    stalled: tuple[Database, ...],
    files: Files,
    *,
    is_resumed: bool,
) -> Iterator[Step]:
    name, host = node.name, node.address
    members = _find_databases_with_old_servers(view, node, damage.databases)
    foreign = [database for database in damage.needs_rejoin if _is_in_other_cluster(view, database, node, files)]
    damaged = _find_damaged_storage(view, node)
    monitor, replicas = view.workload(MONITOR), _original_monitor_replicas(view)
    if stops_monitor := bool(damaged) and may_have_monitor(view) and replicas > 0:
        yield ScaleMonitor(0)
    # A second cluster never recovers, and it accepts writes each time that its container restarts during the wait.
    if not foreign and (unresponsive := _find_unresponsive_members(damage, members, responding=damaged)):
        yield AwaitReturn(name, host, _to_names(unresponsive))
    # If the node runs a server of a second cluster, stop it first. Clients write to it, and from Kube-OVN v1.14.21,
    # two leaders that detect each other terminate their pods. Stopping it means removing the node's label, so the
    # label must be known and used only for ovn-central.
    stops_server = bool(foreign) and _has_dedicated_label(view) and not stalled
    foreign_backups = _back_up_foreign_copies(node, foreign, files)
    if stops_server:
        yield from _stop_and_kick_servers(view, node, damage, down, foreign_backups)
    else:
        yield from foreign_backups
        yield from _kick_servers(view, node, [db for db in DATABASES if db not in stalled], down)
    # A member without the label may be healthy and only lack a pod, so a new repair is refused. An interrupted repair
    # must continue instead, because restoring the label first would restart the second cluster that it has stopped.
    is_started = is_resumed or not {*damage.needs_rejoin} <= {*members}
    needs_label = stops_server or (node not in view.labelled() and is_started)
    if stalled:
        yield from _rejoin_with_central_stopped(view, node, damage, stalled, needs_label=needs_label)
    else:
        yield from _rejoin_with_new_pod(view, node, damage, down, needs_label=needs_label, is_stopped=stops_server)
    yield AwaitVoter(name, host, down)
    # Also restore the replica count of kube-ovn-monitor if an interrupted repair has stopped it.
    if stops_monitor or (monitor is not None and monitor.replicas != replicas):
        yield ScaleMonitor(replicas)


def _find_databases_with_old_servers(view: ClusterView, node: Node, databases: Sequence[Database]) -> list[Database]:
    """Return those ``databases`` that list a server on ``node`` which must be kicked."""
    return [database for database in databases if find_stale_entries(view, database, node.address)]


def _find_damaged_storage(view: ClusterView, node: Node) -> list[Database]:
    """Return the databases whose server on ``node`` reports a storage error."""
    statuses = {database: dict(view.statuses(database)).get(node.name) for database in DATABASES}
    return [db for db, status in statuses.items() if status is not None and status.storage not in (None, "ok")]


def _find_unresponsive_members(
    damage: MemberDamage, members: list[Database], responding: list[Database]
) -> tuple[Database, ...]:
    """Return the databases whose server is still a member and may only be down temporarily."""
    return tuple(database for database in damage.needs_rejoin if database in members and database not in responding)


def _back_up_foreign_copies(node: Node, foreign: list[Database], files: Files) -> list[Step]:
    """Return backups of the second clusters that ``node`` serves, unless their files were already renamed."""
    known = files.get(node.name)
    return [Backup(database, node.name) for database in foreign if known is None or known.may_have(database)]


def _stop_and_kick_servers(
    view: ClusterView, node: Node, damage: MemberDamage, down: tuple[str, ...], foreign_backups: list[Step]
) -> Iterator[Step]:
    """Yield the steps that stop the pod on ``node``, which serves a second cluster, and kick its old servers."""
    # Stopping the pod also stops the healthy server of the other database. A stale server ID raises that database's
    # quorum size, so kick it while the healthy server still runs.
    yield from _kick_servers(view, node, damage.with_stale_member, down)
    yield from foreign_backups
    yield from (Unlabel(node.name, view.label[0]), DeletePod(node.name, node.address))
    yield AwaitInOrder((node.address, *down))
    yield from _kick_servers(view, node, [db for db in DATABASES if db not in damage.with_stale_member], down)


def _kick_servers(
    view: ClusterView, node: Node, databases: Sequence[Database], down: tuple[str, ...]
) -> Iterator[Step]:
    """Yield the steps that back up those ``databases`` that have a leader, and kick the old servers of ``node``."""
    yield from (Backup(database) for database in databases if view.leader(database) is not None)
    for database in _find_databases_with_old_servers(view, node, databases):
        yield RemoveStale(database, node.name, node.address, down)


def _rejoin_with_central_stopped(
    view: ClusterView, node: Node, damage: MemberDamage, stalled: tuple[Database, ...], *, needs_label: bool
) -> Iterator[Step]:
    """Yield the steps that set the files aside while ovn-central is stopped, and then start all members again."""
    name, host = node.name, node.address
    # Put this host last, because the first host in NODE_IPS bootstraps a cluster if it has no file and finds no leader.
    hosts = (*(address for address in view.node_ips if address != host), host)
    yield from (StopCentral((), ()), *build_node_ips_steps(view, hosts))
    yield from (SetOldAside(database, name, host, view.directory) for database in damage.needs_rejoin)
    if needs_label:
        yield Label(name, *view.label)
    yield Scale(CENTRAL, len(hosts))
    yield from (RemoveStale(db, name, host) for db in stalled if host in health.duplicate_hosts(view, db))


def _rejoin_with_new_pod(
    view: ClusterView, node: Node, damage: MemberDamage, down: tuple[str, ...], *, needs_label: bool, is_stopped: bool
) -> Iterator[Step]:
    """Yield the steps that set the files aside and start a new pod. ``is_stopped`` means that the old pod is gone."""
    name, host = node.name, node.address
    yield from (SetAside(database, name, host, view.directory) for database in damage.needs_rejoin)
    # Label the node only now that its files are set aside, so that its new pod starts without them.
    if needs_label:
        yield Label(name, *view.label)
    if damage.needs_rejoin and not is_stopped and (node in view.labelled() or view.central_pod(name) is not None):
        yield RestartPod(name, host, _to_names(damage.needs_rejoin), down)


def _original_monitor_replicas(view: ClusterView) -> int:
    """Return the replicas of kube-ovn-monitor before a repair stopped it, or the default of 1 if it is not listed."""
    monitor = view.workload(MONITOR)
    return 1 if monitor is None else monitor.replicas or monitor.saved.get(REPLICAS, 0)


def _has_dedicated_label(view: ClusterView) -> bool:
    key = view.label[0]
    return view.knows(Fact.LABEL) and view.knows(Fact.LABELLED) and "," not in key and not placement.is_reserved(key)


def build_node_ips_steps(view: ClusterView, hosts: tuple[str, ...]) -> list[Step]:
    """Return the steps that set NODE_IPS while ovn-central is stopped.

    Also resume a paused Deployment, because it would start pods with the old value.
    """
    resumed = [ResumeRollout(CENTRAL), SetMinReadySeconds(CENTRAL, 0)] if lookup.require_central(view).paused else []
    return [SetEnv("Deployment", CENTRAL, "NODE_IPS", hosts), *resumed]


def _is_in_other_cluster(view: ClusterView, database: Database, node: Node, files: Files) -> bool:
    """Return whether the server on ``node`` belongs to a different cluster or is a second leader.

    In both cases, clients may have written to it.
    """
    if node.name in dict(health.rival_leaders(view, database)):
        return True
    if (status := dict(view.statuses(database)).get(node.name)) is not None:
        return health.is_foreign(view, database, status) and not health.is_joining(status)
    # The leader checker ends the container of a second leader, so that server is down most of the time.
    return bool(find_stopped_cluster(view, database, files.get(node.name)))


def _to_names(databases: tuple[Database, ...]) -> tuple[str, ...]:
    return tuple(database.value for database in databases)


def _explain_order(node: Node, damage: MemberDamage) -> str:
    if not damage.needs_rejoin:
        return f"the servers on {node.name} are healthy, so only remove their stale server IDs"
    names = " and ".join(map(str, damage.needs_rejoin))
    return f"rebuild {names} on {node.name} from the other members; nothing else changes"


def _find_unread_databases(view: ClusterView, node: Node, damage: MemberDamage, files: Files) -> list[Database]:
    """Return the databases to repair whose file on ``node`` has unknown content.

    A database is skipped if its server on ``node`` responds or is still a member.
    """
    if node.name in files and all(files[node.name].is_known(database) for database in damage.needs_rejoin):
        return []
    return [
        db
        for db in damage.needs_rejoin
        if node.name not in dict(view.statuses(db)) and not find_stale_entries(view, db, node.address)
    ]


def _build_notes(view: ClusterView, node: Node, damage: MemberDamage, files: Files) -> tuple[str, ...]:
    copies = {copy.database: copy for copy in all_copies(view, files) if copy.node == node.name and not copy.is_kept}
    notes = []
    in_other_cluster = [db for db in damage.needs_rejoin if _is_in_other_cluster(view, db, node, files)]
    if foreign := [copy for db, copy in copies.items() if db in in_other_cluster]:
        names = " and ".join(str(copy.database) for copy in foreign)
        notes.append(
            f"the {names} data on this node belongs to a different cluster. Writes to that cluster will remain only "
            "in its backup and the old files (apply reports the row count). Afterwards, restart kube-ovn-controller "
            "to resynchronize from Kubernetes"
        )
    if in_other_cluster and not _has_dedicated_label(view):
        # Compaction writes a new file to the database path, even after the old file was renamed.
        compacts = any(map(always_compacts, find_central_releases(view)))
        compaction = "This release compacts regularly, so" if compacts else ""
        notes.append(
            f"the server keeps running until its pod restarts. {compaction or 'With ENABLE_COMPACT=true,'} it may "
            "rewrite its file and stay in the other cluster. If that happens, run this repair again"
        )
    kept = f"the old files stay in {view.directory} as *.aside-TIME"
    if unread := _find_unread_databases(view, node, damage, files):
        notes.append(
            f"the copy of {' and '.join(map(str, unread))} on this node was not inspected, and may have data that the "
            f"other members lack. Note that {kept}. Keep them. If data is missing, run ovnswap plan recover --copy "
            "NODE/FILE"
        )
    elif damage.needs_rejoin:
        notes.append(f"{kept}; delete them once the cluster is healthy")
    return tuple(notes)


def _run_checks(
    view: ClusterView, node: Node, damage: MemberDamage, files: Files, down: tuple[str, ...]
) -> list[Check]:
    """Check that the other members, except the hosts in ``down``, are healthy and keep quorum without ``node``."""
    checks = _check_raft_health(view, node, damage, down)
    checks += _check_last_copy(view, node, damage, files)
    checks += _check_kicks_keep_quorum(view, node, damage)
    checks += plan_checks.check_version(
        view, kick_first=any(find_stale_entries(view, db, node.address) for db in damage.databases)
    )
    if damage.needs_rejoin:
        checks += tls.tls_switched.detect(view)
    known = {(check.id, check.seen) for check in checks}
    findings = _find_blocking_findings(view, node, files, down)
    return [*checks, *(check for check in findings if (check.id, check.seen) not in known)]


def _check_raft_health(view: ClusterView, node: Node, damage: MemberDamage, down: tuple[str, ...]) -> list[Check]:
    """Return the Raft health checks, except for those that only concern ``node`` and the hosts in ``down``."""
    ignored = {node.address, *down}
    checks = [
        check
        for check in plan_checks.check_raft_health(view, ignore=ignored)
        if not ignored.issuperset(check.hosts or ("",))
    ]
    # If the leader's only pending change is a failing attempt to add this server, do not refuse the repair.
    for database in damage.needs_rejoin:
        if check_other_members(view, database, node.address, down) is None:
            checks = [
                check
                for check in checks
                if (check.id, check.verdict, check.databases) != ("LEADER", REFUSED, (database.value,))
            ]
    return checks


def _check_last_copy(view: ClusterView, node: Node, damage: MemberDamage, files: Files) -> list[Check]:
    """Refuse to set aside a file with unknown content while the running cluster has only one member."""
    unread = _find_unread_databases(view, node, damage, files)
    names = " and ".join(str(database) for database in unread if len(health.members(view, database)) == 1)
    if not names:
        return []
    seen = f"the copy of {names} on {node.name} has not been inspected, and the running cluster has only one member"
    why = "that cluster may have been bootstrapped from an empty disk, in which case this copy has the real data"
    comparison = FileComparison(node.name, f"repair {node.name}")
    return [Check("LAST-COPY", REFUSED, seen, why, comparison.format(), advice=comparison)]


def _check_kicks_keep_quorum(view: ClusterView, node: Node, damage: MemberDamage) -> list[Check]:
    """Evaluate Q-STRICT by server ID instead of by host, because a stale member has the address of a live server."""
    refusals = []
    for database in damage.databases:
        stale = find_stale_entries(view, database, node.address)
        if stale and (problem := check_removal_keeps_quorum(view, database, stale)) is not None:
            refusals.append(Check("Q-STRICT", REFUSED, problem.seen, problem.why, databases=(database.value,)))
    return refusals or [Check("Q-STRICT", OK, "the other members have quorum without this node")]


def _find_blocking_findings(view: ClusterView, node: Node, files: Files, down: tuple[str, ...]) -> list[Check]:
    """Return the findings that block the repair. Most are ignored if they concern only ``node`` and ``down``."""
    ignored = {node.address, *down}
    return [
        finding.check
        for finding in diagnosis.blocking_findings(view, (node.address,), files)
        if not ignored.issuperset(finding.check.hosts or ("",))
        or finding.condition is non_members.detect_last_copy
        or (finding.condition is symptoms.file_check_failed and symptoms.can_repair_restart_leader(view, node.name))
        or (finding.check.forbids_all and finding.check.hosts != (node.address,))
    ]


def _find_unqueried_servers(view: ClusterView, node: Node) -> list[Report]:
    """Return the failed queries of the servers on ``node`` from which the leader still receives messages."""
    failed = find_failed_queries(view)
    # A kubelet or runtime can lose track of a running container. A server that has exited has no connections.
    for database in DATABASES:
        reports = (server.report for server in configured_servers(view, database) if server.connected)
        failed += [report for report in reports if report is not None and is_container_stopped(report.error)]
    return [report for report in failed if report.node == node.name and access.is_heard_by_leader(view, report)]


def _check_node(view: ClusterView, node: Node, plan: Plan) -> list[Check]:
    if unqueried := _find_unqueried_servers(view, node):
        failure = "the status query failed" if unqueried[0].has_command_run else "exec failed"
        seen = f"{failure} on {node.name}, but the leader still hears from this member: {unqueried[0].error}"
        why = "the repair would kick a member that may be healthy"
        return [Check("NODE", REFUSED, seen, why, *advise_on_failed_exec(view, unqueried), hosts=(node.address,))]
    if not lookup.has_node_object(view, node) or not node.ready:
        seen, why = f"node {node.name} is not Ready", "only a running node can be repaired"
        return [Check("NODE", REFUSED, seen, why, hosts=(node.address,))]
    if node not in view.labelled() and not any(isinstance(step, Label) for step in plan.steps):
        seen, why = f"{node.name} does not have the ovn-central label", "its pod could not be re-created"
        return [Check("NODE", REFUSED, seen, why, hosts=(node.address,))]
    if _needs_listed_pod(view, plan) and (refusals := _check_new_pod_can_join(view, node)):
        return refusals
    if (obstacle := placement.scheduling_obstacle(view, node)) is not None:
        seen = f"a new {CENTRAL} pod cannot be scheduled on {node.name}: {obstacle[0]}"
        return [Check("NODE", REFUSED, seen, "its pod could not be re-created", obstacle[1])]
    return [Check("NODE", OK, f"node {node.name} is Ready")]


def _needs_listed_pod(view: ClusterView, plan: Plan) -> bool:
    """Check whether ``plan`` needs a new pod without restarting ovn-central, and that pod's NODE_IPS is known."""
    if not (view.knows(Fact.NODE_IPS) and pods_are_listed(view)):
        return False
    sets_files_aside = any(isinstance(step, SetAside) for step in plan.steps)
    return sets_files_aside and not any(isinstance(step, Scale) for step in plan.steps)


def _check_new_pod_can_join(view: ClusterView, node: Node) -> list[Check]:
    """Check that the next pod on ``node`` would have its own address and that of another member in NODE_IPS."""
    central, own_pod = lookup.require_central(view), view.central_pod(node.name)
    pods = [own_pod] if own_pod is not None else [pod for pod in view.pods_of(CENTRAL) if pod.active and not pod.node]
    # A deleted pod is re-created from its old template if the rollout cannot proceed. That is the case while it is
    # paused, and while a member's node is down, because that member's pod uses up maxUnavailable.
    is_stalled = central.paused or any(not member.ready for member in view.labelled())
    address_lists = [split_list(pod.env.get("NODE_IPS", "")) if is_stalled else view.node_ips for pod in pods]
    usable = [hosts for hosts in address_lists if not hosts or node.address in hosts]
    others = health.all_member_hosts(view) - {node.address}
    if not usable:
        missing, why = node.address, f"the servers on {node.name} would not start"
    elif any(hosts and others.isdisjoint(hosts) for hosts in usable):
        missing, why = "another member", f"{node.name} would bootstrap a second cluster or fail to join"
    else:
        return []
    seen = f"a new {CENTRAL} pod would not have {missing} in its NODE_IPS"
    return [Check("NODE", REFUSED, seen, why, hosts=(node.address,))]
