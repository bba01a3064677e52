"""Decide whether a plan may run, based on the cluster's findings and the plan's quorum forecast.

This module also lists the preflight checks whose result depends on a plan's steps, and not only on the cluster.
"""

from collections.abc import Iterable
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, health, placement
from harness.cluster.preflight import OK, REFUSED, SIMULATION, WARN, Advice, Check
from harness.procedures import diagnosis
from harness.procedures.diagnosis.base import Files
from harness.procedures.diagnosis.conditions import (
    clients,
    new_pods,
    non_members,
    pasted_input,
    quorum,
    size,
    symptoms,
    tls,
)
from harness.procedures.diagnosis.conditions.logged_faults import detect_plan_warnings
from harness.procedures.diagnosis.releases import (
    check_leader_lookup,
    check_readiness_after_kick,
    detect_unfinished_upgrade,
)
from harness.procedures.diagnosis.unread_files import check_readable
from harness.procedures.plan import Plan, StepForecast, Target
from harness.procedures.planning.assumptions import check_assumptions
from harness.procedures.steps import ClearFiles, ForgetNode, KeepPodForLast, Label, Unlabel
from harness.util.quoting import word

MENDED, NO_ORDER, QUORUM_FORECAST = "MENDED", "NO-ORDER", "Q-PLAN"
"""Check IDs.

``MENDED`` warns that the plan also reconciles an earlier, incomplete change. ``NO-ORDER`` means that no sequence of
commands reaches the requested membership. ``Q-PLAN`` is the quorum forecast of the plan's steps.
"""

STALL, STEP_ADDRESS, FILES_KEPT = "STALL", "STEP-ADDRESS", "FILES-KEPT"
"""The IDs of the checks that a user's plan gets before it starts.

``STALL`` is a warning that records ``--accept-stall`` in a saved plan.
"""

_REPEATED_IDS = (QUORUM_FORECAST, SIMULATION, STALL, STEP_ADDRESS, FILES_KEPT)
"""The checks that need only the steps and the cluster, so that they can be repeated for a saved plan."""
_ORDER_DEPENDENT_IDS = ("Q-ROLL", "Q-STRICT", "FIRST", "VERSION")
"""The checks of the guarded plan whose success says nothing about other steps."""


def validate_plan(
    view: ClusterView,
    plan: Plan,
    files: Files | None = None,
    *,
    deletes_node: bool = False,
    reconciled_hosts: frozenset[str] = frozenset(),
) -> Plan:
    """Return a copy of ``plan`` with the cluster's blocking findings added to its checks.

    If a specific finding explains one of the plan's general refusals, such as "a member does not respond", it replaces
    that refusal. The quorum forecast is checked last, and only if nothing else blocks the plan.

    Args:
        files: Contents of the database directories, by node, if they were inspected.
        deletes_node: Whether the old node's Node object is deleted afterwards.
        reconciled_hosts: Addresses left inconsistent by an earlier change, which this plan also fixes.
    """
    targets = {target.address for target in (plan.old, plan.new) if target is not None} | reconciled_hosts
    findings = diagnosis.blocking_findings(view, targets, files)
    explained = (
        check
        for check in plan.checks
        if check.verdict == REFUSED and any(finding.explains(check) for finding in findings)
    )
    superseded = [check for check in explained if check.id != "LEADER"]  # Always report a leader problem.
    checks = [check for check in plan.checks if check not in superseded]
    if reconciled_hosts:
        checks = _allow_reconciliation(view, checks, targets, reconciled_hosts)
    if plan.new is not None:
        checks += _check_joining_node(view, plan, plan.new, files)
    if not deletes_node:
        checks += check_reserved_label(view, plan)
    checks += check_readiness_after_kick(view, plan.steps)
    checks += pasted_input.detect_unrecognized_input.detect(view)
    checks += symptoms.detect_warnings(view)
    checks += clients.detect_unchecked_ports.detect(view)
    checks += new_pods.detect_warnings(view)
    checks += size.detect_warnings(view)
    checks += detect_unfinished_upgrade.detect(view)
    checks += detect_plan_warnings(view, [finding.check for finding in findings])
    checks += check_assumptions(view, plan)
    checks += [replace(check, verdict=WARN) for check in quorum.detect_unlisted_nb_leader.detect(view)]
    checked = replace(plan, checks=(*checks, *(finding.check for finding in findings)))
    return (
        checked
        if checked.refusals
        else replace(checked, checks=(*checked.checks, *check_quorum_forecast(plan.forecast(view))))
    )


def _allow_reconciliation(
    view: ClusterView, checks: list[Check], targets: set[str], reconciled_hosts: frozenset[str]
) -> list[Check]:
    """Add the ``MENDED`` warning to ``checks``, and turn those that concern only ``targets`` into warnings."""
    names = ", ".join(map(view.name_at, sorted(reconciled_hosts)))
    why = "an earlier change is incomplete, and would conflict with this plan if it is still running"
    todo = (
        "make sure that no other change is in progress, and that members without a pod still have their database files"
    )
    reconcilable = [check for check in checks if check.hosts and targets.issuperset(check.hosts) and check.id != "NODE"]
    checks = [replace(check, verdict=WARN) if check in reconcilable else check for check in checks]
    checks.append(
        Check(MENDED, WARN, f"the plan also reconciles {names}", why, todo, hosts=tuple(sorted(reconciled_hosts)))
    )
    return checks


def _check_joining_node(view: ClusterView, plan: Plan, new: Target, files: Files | None) -> list[Check]:
    """Check that the servers on ``new`` can join, and that the files which the plan clears there are readable."""
    # A joining server must use the same protocol (TCP or TLS) as the members.
    checks = [*tls.tls_switched.detect(view), *check_leader_lookup(view, (new.address,))]
    # The pod of a server that cannot join is Ready, so the order of steps would treat it as a member.
    joins = (check for check in non_members.detect_pending_addition.detect(view) if check.hosts == (new.address,))
    checks += [check for check in joins if check.advice is Advice.OPEN_PORTS]
    node = view.node(new.node)
    if node and any(isinstance(step, ClearFiles) and step.node == node.name for step in plan.steps):
        checks += check_readable(view, files or {}, node)
    return checks


def check_reserved_label(view: ClusterView, plan: Plan) -> list[Check]:
    """Check whether ovn-central selects its nodes by a label that Kubernetes reserves (``platform-label``).

    The platform restores such a label, so a member's pod could later be scheduled onto the removed node. Refuse to
    start such a removal, unless it also deletes the Node. If it has already started, only warn, because an incomplete
    removal leaves the cluster less fault tolerant.

    Also warn when the plan adds the label to a node, or overwrites its value (``label-in-use``).
    """
    return [*_check_platform_label(view, plan), *_check_overwritten_labels(view, plan)]


def _check_overwritten_labels(view: ClusterView, plan: Plan) -> list[Check]:
    """Warn about each node on which the plan replaces another value of ovn-central's label."""
    key, value = view.label
    names = {step.node for step in plan.steps if isinstance(step, Label) and step.key == key}
    checks = []
    for node in view.nodes:
        if node.name not in names or node.labels.get(key, value) == value:
            continue
        seen = f"{node.name} already has the label {key}={node.labels[key]}, which the plan changes to {key}={value}"
        why = "another tool may select nodes by this label, or restore its old value"
        todo = "check that no workload or installer depends on the old value"
        if f"{key}={value}" != placement.OWN_LABEL:
            todo += f"; or {placement.dedicated_label_advice(view)}"
        checks.append(Check("label-in-use", WARN, seen, why, todo, hosts=(node.address,)))
    return checks


def _check_platform_label(view: ClusterView, plan: Plan) -> list[Check]:
    key = view.label[0]
    if not placement.is_reserved(key):
        return []
    newly_labelled = [step.node for step in plan.steps if isinstance(step, Label)]
    exempt = {*newly_labelled, *(step.node for step in plan.steps if isinstance(step, ForgetNode))}
    if plan.old is not None and any(isinstance(step, Unlabel) and step.node not in exempt for step in plan.steps):
        name, host = plan.old.node, plan.old.address
        members = [health.member_hosts(view, database) for database in DATABASES]
        has_started = host not in view.node_ips or any(hosts and host not in hosts for hosts in members)
        seen = f"{CENTRAL} selects nodes by {key}, which Talos, k3s and other platforms would restore on {name}"
        why = "a member's pod could later be scheduled on that node, where it cannot start"
        todo = (
            f"remove {name} from Kubernetes too: {_suggest_node_deletion(view, plan.old, plan.new)}; "
            f"or, to keep that node, {placement.dedicated_label_advice(view)}"
        )
        return [Check("platform-label", WARN if has_started else REFUSED, seen, why, todo, hosts=(host,))]
    new = [node for node in newly_labelled if (existing := view.node(node)) is not None and key not in existing.labels]
    if not new:
        return []
    seen = f"the plan labels {new[0]} with {key}, which {CENTRAL} uses to select nodes"
    why = "other components also use this label"
    todo = f"choose a node to which the platform has given this label; or {placement.dedicated_label_advice(view)}"
    return [Check("platform-label", WARN, seen, why, todo)]


def _suggest_node_deletion(view: ClusterView, old: Target, new: Target | None) -> str:
    """Return the commands that remove ``old`` from Kubernetes. If ``old`` is still live, ``new`` is added first."""
    removal = f"ovnswap plan remove {word(old.node)} --from-kubernetes"
    if new is None:
        return removal
    if all(old.address in health.live_hosts(view, database) for database in DATABASES):
        return f"ovnswap plan add {word(new.node)}, then {removal}"
    return placement.replace_advice(view, old.node, new.node)


def check_quorum_forecast(rows: Iterable[StepForecast], *, accept_stall: bool = False) -> list[Check]:
    """Return a Q-PLAN refusal for the first step that would lose quorum, or an empty list.

    Restarting a pod in a two-member cluster loses quorum temporarily, which is allowed with ``--accept-stall``. A step
    that ends without quorum is always refused.
    """
    rows = tuple(rows)
    accepted = accept_stall or any(getattr(row.step, "accept_stall", False) for row in rows)
    for number, row in enumerate(rows, 1):
        for database in (db.value for db in DATABASES):
            if row.after[database] < 0 or (row.during[database] < 0 and not accepted):
                seen = f"{database} would lose quorum at step {number} ({row.step.title})"
                why = "without quorum, the database accepts no writes and no membership changes"
                version_advice = (
                    "this step restarts pods only before Kubernetes 1.22; specify your version with --kubernetes"
                )
                todo = version_advice if isinstance(row.step, KeepPodForLast) else ""
                return [Check(QUORUM_FORECAST, REFUSED, seen, why, todo, databases=(database,))]
    return []


def applies_to_other_steps(check: Check) -> bool:
    """Return whether the result of ``check`` remains valid if the steps of its plan are replaced."""
    if check.verdict == OK:
        return check.id not in (*_REPEATED_IDS, *_ORDER_DEPENDENT_IDS)
    return check.id != STALL


def find_permanent_refusals(saved_plan: Plan) -> tuple[Check, ...]:
    """Return the refusals that keep blocking a saved plan, because ovnswap cannot repeat those checks."""
    return tuple(check for check in saved_plan.refusals if check.id not in _REPEATED_IDS)
