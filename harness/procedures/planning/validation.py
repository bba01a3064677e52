"""Whether a plan may be carried out: what the catalogue says of the cluster, and what the plan's own table says."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from harness.cluster import CENTRAL, DATABASES, ClusterView, health, placement
from harness.cluster.preflight import REFUSED, WARN, Check
from harness.procedures import diagnosis
from harness.procedures.diagnosis.base import Files
from harness.procedures.diagnosis.conditions import nb_leader, tls
from harness.procedures.diagnosis.conditions import stale_input as between
from harness.procedures.diagnosis.unread_files import check_readable
from harness.procedures.plan import Plan, StepForecast, Target
from harness.procedures.planning.assumptions import check_assumptions
from harness.procedures.steps import ClearFiles, Label, Unlabel
from harness.util.quoting import word

MENDED, NO_ORDER = "MENDED", "NO-ORDER"
"""The checks of a plan that also puts right what others have left half done, and of one that can't be typed here."""


def judged(
    view: ClusterView,
    plan: Plan,
    files: Files | None = None,
    *,
    forgotten: bool = False,
    mended: frozenset[str] = frozenset(),
) -> Plan:
    """``plan`` with the conditions of ``view`` added to its checks. A check that a condition explains better is left
    out. If nothing refuses the plan, its own forecast is checked. ``files`` as for
    :func:`harness.procedures.diagnosis.diagnose`; ``forgotten``: the leaver's Node object is deleted afterwards;
    ``mended`` are hosts that are put right, too."""
    own = {target.address for target in (plan.old, plan.new) if target is not None} | mended
    found = diagnosis.forbidding(view, own, files)
    told_better = (one for one in plan.checks if one.verdict == REFUSED and any(other.explains(one) for other in found))
    left_out = [one for one in told_better if one.id != "LEADER"]  # that there is no leader is always said
    checks = [check for check in plan.checks if check not in left_out]
    if mended:
        names = ", ".join(map(view.name_at, sorted(mended)))
        why = "somebody has left it half done; who is still at it would work against this plan"
        todo = "see that nobody else changes the cluster now, and that a member without a pod still has its files"
        mendable = [one for one in checks if one.hosts and own.issuperset(one.hosts) and one.id != "NODE"]
        checks = [replace(one, verdict=WARN) if one in mendable else one for one in checks]
        checks.append(Check(MENDED, WARN, f"the plan puts {names} right, too", why, todo, hosts=tuple(sorted(mended))))
    if plan.new is not None:  # a server is to join
        checks += tls.tls_switched.found(view)
        if (node := view.node(plan.new.node)) and any(
            isinstance(s, ClearFiles) and s.node == node.name for s in plan.steps
        ):
            checks += check_readable(view, files or {}, node)
    checks += [] if forgotten else label_of_others(view, plan)
    checks += between.not_understood.found(view)
    checks += check_assumptions(view, plan)
    checks += [replace(check, verdict=WARN) for check in nb_leader.nb_leader_not_listed.found(view)]
    told = replace(plan, checks=(*checks, *(finding.check for finding in found)))
    return told if told.refusals else replace(told, checks=(*told.checks, *lost_majority(plan.forecast(view))))


def label_of_others(view: ClusterView, plan: Plan) -> list[Check]:
    """platform-label: a label that belongs to Kubernetes must not be what keeps ovn-central off a node.

    The platform gives it back to a node that stays, and the next restart of a member may bring its pod there. A removal
    that has begun is finished all the same, as half-way the cluster tolerates less.
    """
    key = view.label[0]
    if not placement.is_reserved(key):
        return []
    given = [step.node for step in plan.steps if isinstance(step, Label)]
    if plan.old is not None and any(isinstance(s, Unlabel) and s.node not in given for s in plan.steps):
        name, host = plan.old.node, plan.old.address
        members = [health.member_hosts(view, database) for database in DATABASES]
        begun = host not in view.node_ips or any(hosts and host not in hosts for hosts in members)
        seen = f"{key} places {CENTRAL}, and Talos, k3s and others give it back to {name}"
        why = "at a later restart the pod of a member may go there, and can't start"
        todo = f"{placement.own_label(view)}; or delete the Node too: {_leaving(view, plan.old, plan.new)}"
        return [Check("platform-label", WARN if begun else REFUSED, seen, why, todo, hosts=(host,))]
    new = [node for node in given if (found := view.node(node)) is not None and key not in found.labels]
    if not new:
        return []
    seen, why = f"{new[0]} gets {key}, which places {CENTRAL}", "other components go by that label, too"
    return [Check("platform-label", WARN, seen, why, placement.own_label(view))]


def _leaving(view: ClusterView, old: Target, new: Target | None) -> str:
    """What to type so that ``old`` leaves Kubernetes; a newcomer comes first if ``old`` lives."""
    out = f"ovnswap plan remove {word(old.node)} --from-kubernetes"
    if new is None:
        return out
    if all(old.address in health.live_hosts(view, database) for database in DATABASES):
        return f"ovnswap plan add {word(new.node)}, then {out}"
    return placement.replacing(view, old.node, new.node)


def lost_majority(rows: Iterable[StepForecast]) -> list[Check]:
    """Q-PLAN: no step may cost a database its majority, whatever the other checks have found.

    A pod that restarts in a cluster of two does so for a while; the steps say where that was accepted
    (``--accept-stall``). No step may leave a database without a majority.
    """
    rows = tuple(rows)
    accepted = any(getattr(row.step, "accept_stall", False) for row in rows)
    for number, row in enumerate(rows, 1):
        for database in (db.value for db in DATABASES):
            if row.after[database] < 0 or (row.during[database] < 0 and not accepted):
                seen = f"{database} would have no majority at step {number} ({row.step.title})"
                why = "without a majority nothing can be written, and no server can be removed or added"
                old = "pods only restart for this before Kubernetes 1.22: name the release (--kubernetes)"
                todo = old if getattr(row.step, "restarts", False) else ""
                return [Check("Q-PLAN", REFUSED, seen, why, todo, databases=(database,))]
    return []
