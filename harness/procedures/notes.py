"""The notes of a plan, which describe its outage and the work that it leaves to the operator.

Most notes are derived from the plan's steps, and explain how to keep Kube-OVN's installer from reverting the plan.

Most installers apply plain manifests and cannot be detected, so the note about the member list is given for every
cluster. A tool that the Deployment's metadata identifies only adds its own commands.

The other notes cover a plan that stops ovn-central, a database that was replaced with older data, and a repair that
ends early while kube-ovn-monitor is scaled to 0.
"""

import math
from collections.abc import Iterator, Sequence
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView, Database, Fact, Workload, installers, northd
from harness.cluster.addresses import join_list
from harness.cluster.backups.restore_records import find_unfinished_restore
from harness.cluster.client_lists import DPDK_DAEMONSET
from harness.cluster.installers import (
    CHART_V1,
    CHART_V2,
    CONTEXT_OPTION,
    RESET_THEN_REUSE_VALUES,
    InstalledChart,
    find_installed_chart,
    format_upgrade,
    would_list_change_affinity,
)
from harness.cluster.names import MONITOR
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import OFFLINE, RunRecord
from harness.cluster.saved_fields import REPLICAS
from harness.cluster.workload_fields import ADDRESS_VARIABLES
from harness.procedures import steps
from harness.procedures.plan import NoteTiming, Plan, Task, select_tasks
from harness.procedures.planning import lookup
from harness.procedures.steps import StopCentral
from harness.procedures.steps.base import Removal
from harness.procedures.steps.command_lines import run_on_leader
from harness.util.phrases import count_noun, join_names
from harness.util.quoting import word

_MEMBERSHIP_VERBS = (PlanVerb.REMOVE, PlanVerb.ADD, PlanVerb.REPLACE, PlanVerb.READDRESS)
_FLUX_ROLLBACK = (
    "if an upgrade fails, Flux can roll the release back to a revision with the earlier member list. Until one upgrade "
    "with the current list has succeeded, set spec.upgrade.remediation.retries to 0 and remediateLastFailure to false "
    "in the HelmRelease"
)

_MANUAL = "ovnswap explain installer"
_HOOKS_RUN = (
    "The command runs the chart's hook, which ends OVN's compatibility mode, but fails while a node is down. "
    "In that case, add --no-hooks, and run the command again without it once every node is Ready"
)
_HOOKS_PENDING = (
    f"With chart {CHART_V2} before v1.15.5, the command can start OVN's compatibility mode. "
    "To end that mode, run the command again without --no-hooks once every node is Ready"
)
_DISCOVERY = "The command leaves masterNodes empty, because a list would change the node affinity"
_REORDERING = "The chart then sorts the list by node name, for which Helm 4 also needs --server-side=false"
_LOCAL_CHART = "If you installed an edited copy of the chart, name that copy, or the command resets its defaults"

# The controller skips an object whose status is filled in (pkg/controller/vip.go and ovn_*.go). It rewrites the ACLs of
# a security group only if one is missing (security_group.go).
_UNREPAIRED_KINDS = (
    "re-create each Vip, OvnEip, OvnFip, OvnSnatRule, OvnDnatRule and SecurityGroup that is newer than the restored "
    "nb, or has changed since. kube-ovn-controller does not repair their rows, so newer VIPs and NAT rules are "
    "missing, and removed security group rules apply again"
)
_REMOTE_CONTROLLER = (
    "restart kube-ovn-controller in the cluster that uses this ovn-central, because it has no clients in this cluster "
    "(installMode=controlPlaneOnly)"
)

_RESTART_SECONDS = 80.0
"""The outage with small databases, in which the pods stop, start and elect leaders."""
_SECONDS_PER_MIB = 1.0
"""The time to convert, load and replicate each MiB of the backup, as ``bench.restore_at_size`` measures it."""


def add_installer_notes(view: ClusterView, plan: Plan) -> Plan:
    """Return ``plan`` with the notes for its steps, instead of those that it has from another plan or view."""
    tasks = (*_derive_notes(view, plan), *describe_unrepaired_rows(view, plan))
    replaced = {task.text for task in (*plan.tasks, *tasks)}
    kept = (note for note in plan.notes if note not in replaced)
    return replace(plan, notes=(*kept, *(task.text for task in tasks)), tasks=tasks)


def describe_finished_run(view: ClusterView, record: RunRecord) -> list[str]:
    """Return the tasks that follow the run ``record``, if it has no steps left and therefore no plan."""
    central = view.workload(CENTRAL)
    if central is None or not _affects_installer(record):
        return []
    tasks = _describe_members(view, central, view.node_ips, risk=_describe_risk((), ()), planned=())
    return [task.text for task in tasks]


def find_tool_to_suspend(view: ClusterView, tasks: Sequence[Task]) -> str:
    """Return the name of the tool that would revert the plan with these ``tasks`` while it runs, or ""."""
    central = view.workload(CENTRAL)
    if central is None or not _syncs_continuously(central) or not select_tasks(tasks, NoteTiming.BEFORE):
        return ""
    return central.managed_by


def _derive_notes(view: ClusterView, plan: Plan) -> Iterator[Task]:
    central = view.workload(CENTRAL)
    if central is None or not plan.steps:
        return
    members = _find_final_members(view, plan)
    removed, added = _find_changed_hosts(view, plan, members)
    outage_note = _warn_about_scale_up(central, plan)
    if not (removed or added or outage_note or _continues_run(view, plan)):
        return
    if outage_note:
        yield Task(outage_note, NoteTiming.BEFORE)
    elif _syncs_continuously(central):
        advice = installers.revert_prevention_advice(
            central, join_list(members), discovers_members=would_list_change_affinity(view)
        )
        yield Task(advice, NoteTiming.BEFORE)
    if removed and view.knows(Fact.CLIENTS) and not lookup.find_clients(view):
        yield Task(_warn_about_remote_clients(removed), NoteTiming.BEFORE)
    yield from _describe_members(view, central, members, risk=_describe_risk(removed, added), planned=plan.steps)


def _read_listed_members(step: steps.Step) -> tuple[str, ...]:
    """Return the value of NODE_IPS that ``step`` sets or confirms, or () if it does neither."""
    if isinstance(step, steps.SetEnv) and (step.workload, step.variable) == (CENTRAL, "NODE_IPS"):
        return step.addresses
    if isinstance(step, steps.UpgradeChart | steps.ConfirmAddresses):
        return step.addresses
    return ()


def _find_final_members(view: ClusterView, plan: Plan) -> tuple[str, ...]:
    """Return the last list that the steps name. Without one, apply their kicks and labels to the current list."""
    for step in reversed(plan.steps):
        if listed := _read_listed_members(step):
            return listed
    members = dict.fromkeys(view.node_ips)
    for step in plan.steps:
        # A repair also kicks a server, but its node rejoins and is not the plan's old node.
        if isinstance(step, Removal | steps.RemoveStale) and plan.old and step.address == plan.old.address:
            members.pop(step.address, None)
        elif isinstance(step, steps.Label) and plan.new and (step.node, step.key) == (plan.new.node, view.label[0]):
            members[plan.new.address] = None
    return tuple(members)


def _find_changed_hosts(
    view: ClusterView, plan: Plan, members: tuple[str, ...]
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the addresses that the change removes, and those that it adds."""
    before = dict.fromkeys(view.node_ips)
    has_membership_step = any(
        _read_listed_members(step) or isinstance(step, Removal | steps.RemoveStale) for step in plan.steps
    )
    # If the plan finishes an interrupted change, NODE_IPS may already be final.
    if plan.verb in _MEMBERSHIP_VERBS and has_membership_step:
        if plan.old is not None:
            before[plan.old.address] = None
        if plan.new is not None:
            before.pop(plan.new.address, None)
    removed = tuple(host for host in before if host not in members)
    added = tuple(host for host in members if host not in before)
    return removed, added


def _continues_run(view: ClusterView, plan: Plan) -> bool:
    """Check whether ``plan`` finishes a run whose earlier steps may have changed the members or stopped the pods."""
    record = find_unfinished_restore(view) or view.unfinished_run
    return record is not None and record.verb == plan.verb and _affects_installer(record)


def _affects_installer(record: RunRecord) -> bool:
    if record.verb == PlanVerb.RESTORE:
        return record.method == OFFLINE
    if record.verb == PlanVerb.REPAIR:
        return record.accept_stall  # A repair stops ovn-central only with this option.
    return True


def _syncs_continuously(central: Workload) -> bool:
    return central.managed_by in (installers.ARGO, installers.FLUX)


def _warn_about_scale_up(central: Workload, plan: Plan) -> str:
    """Return the note for a plan that stops ovn-central, or "" for any other plan."""
    if any(isinstance(step, steps.StopCentral) for step in plan.steps):
        risk = f"the run stops if {CENTRAL} is scaled up during the outage"
    elif steps.Scale(CENTRAL, 0) in plan.steps:
        risk = f"{CENTRAL} must not be scaled up during the outage"
    else:
        return ""
    return f"{risk}, so first {installers.describe_suspension(central)}"


def _warn_about_remote_clients(removed: tuple[str, ...]) -> str:
    return (
        "ovn-central has no clients in this cluster (installMode=controlPlaneOnly). Check the chart values of "
        f"the clusters that use it. If externalOvnCentral.nbEndpoint or sbEndpoint is {' or '.join(removed)}, change "
        "it before you run this plan"
    )


def _describe_risk(removed: tuple[str, ...], added: tuple[str, ...]) -> str:
    if removed:
        return f"An old list with {' or '.join(removed)} can make that node bootstrap a second, empty cluster"
    if added:
        return f"An old list without {' or '.join(added)} stops that member, which can cause quorum loss"
    return f"Any other list restarts {CENTRAL}, and a node without data can bootstrap a second, empty cluster"


def _describe_members(
    view: ClusterView, central: Workload, members: tuple[str, ...], *, risk: str, planned: Sequence[steps.Step]
) -> Iterator[Task]:
    """Yield the notes that give the final list, the place where it belongs, and the ``risk`` of an outdated one."""
    if not members:
        return
    if central.managed_by == installers.HELM:
        notes = _describe_helm_upgrade(view, members, risk=risk, planned=planned)
        yield from (Task(note, NoteTiming.AFTER) for note in notes)
        return
    addresses = join_list(members)
    if _syncs_continuously(central):
        source = "node labels select" if would_list_change_affinity(view) else "Kube-OVN values or manifests list"
        task = f"after the run, make sure that the {source} exactly {addresses}, then re-enable {central.managed_by}"
    else:
        task = (
            "before the Kube-OVN installer runs again, make sure that its values, inventory or node label select "
            f"exactly {addresses}"
        )
    yield Task(f"{task}. {risk}. For the setting, see {_MANUAL}", NoteTiming.AFTER)
    if _syncs_continuously(central) and find_installed_chart(view).may_need_replica_count:
        yield Task(f"up to v1.12, the chart also needs the value replicaCount: {len(members)}", NoteTiming.AFTER)
    if central.managed_by == installers.FLUX:
        yield Task(_FLUX_ROLLBACK, NoteTiming.AFTER)


def _describe_helm_upgrade(
    view: ClusterView, members: tuple[str, ...], *, risk: str, planned: Sequence[steps.Step]
) -> tuple[str, str]:
    """Return the advice and the command for a cluster with ``members`` after the steps ``planned``.

    The advice must not hide the result of a run, so it leaves the details that apply to every cluster to the manual.
    """
    installed = find_installed_chart(view)
    central = view.workload(CENTRAL)
    is_set = central.sets_version_compatibility if central is not None else None
    needs_hook = installed.may_start_compatibility_mode(is_set=is_set)
    # Storing the list is more urgent, so the hook runs only if it is likely to be needed and can succeed.
    runs_hooks = needs_hook and bool(installed.version) and all(node.ready for node in view.nodes)
    sentences = [
        f"right after the run, store {join_list(members)} with the Helm command below",
        risk,
        "The command must match the installed chart (helm list --all-namespaces), and print STATUS: deployed",
    ]
    if installed.reuse_option == RESET_THEN_REUSE_VALUES:
        sentences.append(_LOCAL_CHART)
    if unknown := _list_unknown_variables(installed):
        sentences.append(f"First set these shell variables: {', '.join(unknown)}")
    assigned = rendered = members
    restarts = list(_describe_compatibility_restart(installed, is_set=is_set))
    if would_list_change_affinity(view):
        discovered = _sort_by_node_name(view, members)
        # Another order restarts every client too. A list avoids that, but only nodes with an empty label still match.
        if discovered != members and not view.label[1]:
            restarts.append(f"{CENTRAL} without ovnswap's checks, because the list changes its node affinity")
        else:
            assigned, rendered = (), discovered
            sentences.append(_DISCOVERY)
    if rendered != members:
        sentences.append(_REORDERING)
    if needs_hook:
        sentences.append(_HOOKS_RUN if runs_hooks else _HOOKS_PENDING)
    restarts += _describe_list_restarts(view, rendered, planned)
    if restarts:
        sentences.append(f"The command restarts the pods of {'. It also restarts '.join(restarts)}")
    sentences.append(f"For details, see {_MANUAL}")
    return ". ".join(sentences), f"{format_upgrade(installed, assigned, runs_hooks=runs_hooks)} {CONTEXT_OPTION}"


def _sort_by_node_name(view: ClusterView, members: tuple[str, ...]) -> tuple[str, ...]:
    """Return ``members`` in the order in which a chart finds their nodes."""
    names = {node.address: node.name for node in view.nodes}
    return tuple(sorted(members, key=lambda address: names.get(address, address)))


def _describe_compatibility_restart(installed: InstalledChart, *, is_set: bool | None) -> Iterator[str]:
    """Describe the restart for OVN_VERSION_COMPATIBILITY, if there is one. ``is_set`` is whether it has a value."""
    if installed.may_change_version_compatibility(is_set=is_set):
        is_certain = is_set is not None and bool(installed.chart and installed.version)
        cause = f"{'because' if is_certain else 'if'} the chart changes OVN_VERSION_COMPATIBILITY"
        yield f"{CENTRAL} without ovnswap's checks, {cause}"


def _describe_list_restarts(view: ClusterView, members: Sequence[str], planned: Sequence[steps.Step]) -> Iterator[str]:
    """Describe the restarts of the workloads that do not have the list ``members`` after the steps ``planned``."""
    if outdated := _list_outdated_workloads(view, members, planned):
        yield f"{join_names(outdated)}, because the run does not give them this exact list"
    # No plan updates this DaemonSet, and a view does not have its list.
    if view.workload(DPDK_DAEMONSET) is not None:
        yield f"{DPDK_DAEMONSET} if it has another list, which interrupts the traffic of each DPDK node"


def _list_outdated_workloads(view: ClusterView, members: Sequence[str], planned: Sequence[steps.Step]) -> list[str]:
    """Return the workloads whose template the upgrade changes, such as an ovs-ovn whose restart was deferred."""
    lists = {
        workload.name: workload.env[variable]
        for workload in view.workloads
        for variable in ADDRESS_VARIABLES
        if variable in workload.env
    }
    for step in planned:
        if isinstance(step, steps.SetEnv) and step.variable in ADDRESS_VARIABLES:
            lists[step.workload] = join_list(step.addresses)
        elif isinstance(step, steps.UpgradeChart):
            lists.clear()
    # Another order of the same addresses also changes the template.
    return [name for name, listed in lists.items() if listed != join_list(tuple(members))]


def _list_unknown_variables(installed: InstalledChart) -> list[str]:
    """Return the shell variables for the parts of the command that the cluster does not show."""
    variables = {
        "RELEASE": installed.release_name,
        "RELEASE_NAMESPACE": installed.release_namespace,
        f"CHART ({CHART_V1} or {CHART_V2})": installed.chart,
        "CHART_VERSION": installed.version,
    }
    return [name for name, value in variables.items() if not value]


def describe_unrepaired_rows(view: ClusterView, plan: Plan) -> Iterator[Task]:
    """Yield the tasks that follow ``plan`` if it replaces nb."""
    if steps.RemoveOutdatedPorts() not in plan.steps:
        return
    if view.knows(Fact.CLIENTS) and not lookup.find_clients(view):
        yield Task(f"after the run, {_REMOTE_CONTROLLER}", NoteTiming.AFTER)
    yield Task(f"after the run, {_UNREPAIRED_KINDS}", NoteTiming.AFTER)


def describe_outage(database: Database, backup_bytes: int) -> str:
    """Return the note about the outage of an offline restore."""
    minutes = math.ceil((_RESTART_SECONDS + _SECONDS_PER_MIB * backup_bytes / 2**20) / 60)
    return (
        f"nb and sb are unavailable for about {count_noun(minutes, 'minute')} (estimated from the backup's size). "
        f"Running pods keep their flows, but new pods get no network until {CENTRAL} is back. The old files stay on "
        f"each node as {database.file}.aside-TIME"
    )


def add_stop_notes(view: ClusterView, plan: Plan) -> Plan:
    """Return ``plan`` with warnings about other tools and about the probe interval, if it stops ovn-central."""
    if not any(isinstance(step, StopCentral) for step in plan.steps):
        return plan
    central = lookup.require_central(view)
    notes = []
    configured = northd.parse_probe_interval(central.env.get("OVN_NORTHD_PROBE_INTERVAL", ""))
    if configured is None:
        configured = northd.DEFAULT_PROBE_INTERVAL_MS
    if view.northd_probe_ms != configured:
        current = "MILLISECONDS" if view.northd_probe_ms is None else view.northd_probe_ms
        condition = "If you have changed it, set" if view.northd_probe_ms is None else "Set"
        command = run_on_leader(view, Database.NB, f"ovn-nbctl set {northd.PROBE_INTERVAL_OPTION}={current}")
        notes.append(
            f"the restart resets ovn-northd's probe interval to {configured} ms, which can be too short for a large "
            f"database. {condition} it again afterwards: `{command}`"
        )
    return add_installer_notes(view, replace(plan, notes=(*plan.notes, *notes)))


def describe_stopped_monitor(view: ClusterView, record: RunRecord) -> str:
    """Explain how to start kube-ovn-monitor if the unfinished repair ``record`` has stopped it, or else return "".

    The advice is to finish the repair. A monitor that finds a damaged database would replace the nb file on its node.
    """
    monitor = view.workload(MONITOR)
    if record.verb != PlanVerb.REPAIR or monitor is None:
        return ""
    if monitor.replicas or REPLICAS not in monitor.saved:
        return ""
    return (
        f"warning: {MONITOR} stays scaled to 0, so its metrics are missing (it can replace the nb file while a "
        f"database is damaged) -> finish the repair, which starts it again: ovnswap apply repair {word(record.node)}"
    )
