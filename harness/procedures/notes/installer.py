"""Derive from a plan's steps how the operator keeps Kube-OVN's installer from reverting the plan.

Most installers apply plain manifests and cannot be detected, so the note about the member list is given for every
cluster. A tool that the Deployment's metadata identifies only adds its own commands.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from harness.cluster import CENTRAL, ClusterView, Fact, Workload, gitops
from harness.cluster.addresses import join_list
from harness.cluster.backups.restore_records import find_unfinished_restore
from harness.cluster.helm_upgrade import find_installed_chart
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.run_record import OFFLINE, RunRecord
from harness.procedures import steps
from harness.procedures.notes.helm import describe_helm_upgrade
from harness.procedures.notes.timing import NoteTiming, Task, select_tasks
from harness.procedures.notes.unrepaired import describe_unrepaired_rows
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps.base import Removal

_MEMBERSHIP_VERBS = (PlanVerb.REMOVE, PlanVerb.ADD, PlanVerb.REPLACE, PlanVerb.READDRESS)
_FLUX_ROLLBACK = (
    "if an upgrade fails, Flux can roll the release back to a revision with the earlier member list. Until one upgrade "
    "with the current list has succeeded, set spec.upgrade.remediation.retries to 0 and remediateLastFailure to false "
    "in the HelmRelease"
)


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
        yield Task(gitops.revert_prevention_advice(central, join_list(members)), NoteTiming.BEFORE)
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
    return central.managed_by in (gitops.ARGO, gitops.FLUX)


def _warn_about_scale_up(central: Workload, plan: Plan) -> str:
    """Return the note for a plan that stops ovn-central, or "" for any other plan."""
    if any(isinstance(step, steps.StopCentral) for step in plan.steps):
        risk = f"the run stops if {CENTRAL} is scaled up during the outage"
    elif steps.Scale(CENTRAL, 0) in plan.steps:
        risk = f"{CENTRAL} must not be scaled up during the outage"
    else:
        return ""
    return f"{risk}, so first {gitops.describe_suspension(central)}"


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
    addresses = join_list(members)
    if _syncs_continuously(central):
        task = (
            f"after the run, make sure that the Kube-OVN values or manifests list exactly {addresses}, "
            f"then re-enable {central.managed_by}"
        )
    else:
        task = (
            "before the Kube-OVN installer runs again, make sure that its values, inventory or node label select "
            f"exactly {addresses}"
        )
    yield Task(f"{task}. {risk}. For the setting, see ovnswap explain installer", NoteTiming.AFTER)
    if central.managed_by == gitops.HELM:
        yield from (Task(note, NoteTiming.AFTER) for note in describe_helm_upgrade(view, members, planned))
    elif _syncs_continuously(central) and find_installed_chart(view).may_need_replica_count:
        yield Task(f"up to v1.12, the chart also needs the value replicaCount: {len(members)}", NoteTiming.AFTER)
    if central.managed_by == gitops.FLUX:
        yield Task(_FLUX_ROLLBACK, NoteTiming.AFTER)
