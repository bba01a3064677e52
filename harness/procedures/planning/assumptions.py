"""Check the assumptions that a membership change makes about workloads and nodes.

A check is only reported when it fails or warns. A setting that the input does not show is never reported as ok.
"""

from collections.abc import Iterator

from harness.cluster import CENTRAL, ClusterView, Workload, saved_fields
from harness.cluster.client_lists import is_unused
from harness.cluster.installation import has_database_containers
from harness.cluster.kube_objects import canonical_address
from harness.cluster.preflight import REFUSED, WARN, Check
from harness.cluster.procedure_names import PlanVerb
from harness.cluster.rollout_order import BRAKE
from harness.procedures.plan import Plan, Target
from harness.procedures.steps import RollNextPod, SetEnv
from harness.procedures.steps.command_lines import set_env_command
from harness.util.quoting import word

ADDRESS, CLIENTS, DEPLOYMENT, RESTORE, STRATEGY = "ADDRESS", "CLIENTS", "DEPLOYMENT", "RESTORE", "STRATEGY"
STRATEGY_PATCH = '{"spec":{"strategy":{"type":"RollingUpdate","rollingUpdate":{"maxSurge":0,"maxUnavailable":1}}}}'


def check_assumptions(view: ClusterView, plan: Plan) -> list[Check]:
    """Return a refusal or a warning for each assumption of ``plan`` that does not hold in ``view``."""
    checks: list[Check] = []
    if plan.new is not None and plan.verb not in (PlanVerb.REPAIR, PlanVerb.RECOVER, PlanVerb.RESTORE):
        checks += _check_address(view, plan.new)
    central = view.workload(CENTRAL)
    if central is not None and _rolls_central(plan):
        checks += _check_strategy(view, central)
        checks += _check_central(view, central)
        checks += _check_restorable(view, central)
        for workload in view.workloads:
            checks += _check_client(view, workload) if workload is not central else ()
    return checks


def _check_address(view: ClusterView, new: Target) -> Iterator[Check]:
    """Refuse a new node whose address cannot be added to NODE_IPS."""
    set_address = f"set the kubelet's --node-ip on {new.node}, then check it: kubectl get node {word(new.node)} -o wide"
    if not new.address:
        why = "NODE_IPS and OVN_DB_IPS would get an empty entry"
        todo = f"wait until the cloud controller has initialized the node, or {set_address}"
        yield Check(ADDRESS, REFUSED, f"node {new.node} has no InternalIP", why, todo)
        return
    others = (
        node
        for node in view.nodes
        if node.name != new.node and canonical_address(node.address) == canonical_address(new.address)
    )
    if (other := next(others, None)) is not None:
        seen = f"nodes {new.node} and {other.name} have the same InternalIP, {new.address}"
        todo = f"delete the Node object that is stale, or {set_address}"
        yield Check(ADDRESS, REFUSED, seen, "members are matched to nodes by address", todo)
    members = [address for address in view.node_ips if address != new.address]
    if members and all((":" in address) != (":" in new.address) for address in members):
        seen = f"node {new.node} has no InternalIP in the IP family of NODE_IPS"
        yield Check(ADDRESS, REFUSED, seen, "it could not connect to the other members", set_address)


def _rolls_central(plan: Plan) -> bool:
    """Check whether the plan replaces running pods with a rollout. Repairs and recoveries do not."""
    changes_template = any(isinstance(step, SetEnv) and step.workload == CENTRAL for step in plan.steps)
    continues_rollout = any(isinstance(step, RollNextPod) for step in plan.steps)
    return plan.verb not in (PlanVerb.REPAIR, PlanVerb.RECOVER) and (changes_template or continues_rollout)


def _build_patch_command(view: ClusterView, patch: str) -> str:
    return f"kubectl patch deployment {CENTRAL} -n {word(view.namespace)} -p {word(patch)}"


def _check_strategy(view: ClusterView, central: Workload) -> Iterator[Check]:
    """Refuse any strategy that does not replace exactly one pod at a time, deleting the old pod first."""
    values = central.settings or central
    surge, unavailable = str(values.max_surge), str(values.max_unavailable)
    if central.strategy == "RollingUpdate" and surge in ("0", "0%") and unavailable == "1":
        return
    limits = f"maxSurge {surge} and maxUnavailable {unavailable}"
    yield Check(
        STRATEGY,
        REFUSED,
        f"{central.ref} has {limits if central.strategy == 'RollingUpdate' else f'the strategy {central.strategy}'}",
        "only maxSurge 0 and maxUnavailable 1 restart one member at a time; other values can lose quorum or deadlock",
        f"set these values, which restarts no pod: {_build_patch_command(view, STRATEGY_PATCH)}",
    )


def _check_central(view: ClusterView, central: Workload) -> Iterator[Check]:
    """Check the other settings of ovn-central that make its rollout controllable."""
    if (settings := central.settings) is None:
        return
    yield from _check_label_and_owner(DEPLOYMENT, central, has_label=central.app == CENTRAL)
    from_chart = "restore it from Kube-OVN's chart, and wait until that rollout has finished"
    if settings.is_being_deleted:
        todo = "wait until it is deleted, then install it again"
        yield Check(DEPLOYMENT, REFUSED, f"{central.ref} is being deleted", "it creates no more pods", todo)
    if settings.progress_deadline is not None and settings.progress_deadline <= BRAKE:
        seen = f"{central.ref} has progressDeadlineSeconds {settings.progress_deadline}"
        why = f"the plan sets minReadySeconds to {BRAKE}, and Kubernetes requires a longer deadline"
        todo = _build_patch_command(view, '{"spec":{"progressDeadlineSeconds":600}}')
        yield Check(DEPLOYMENT, REFUSED, seen, why, todo)
    # With a container for each database, the main container has no probe. That layout has its own refusal.
    if settings.has_readiness_probe is False and not has_database_containers(central.other_addresses or ()):
        why = "a pod without a running server would count as Ready, so Kubernetes could delete a healthy member instead"
        yield Check(DEPLOYMENT, REFUSED, f"{central.ref} has no readiness probe", why, from_chart)
    if settings.has_one_pod_per_node is False:
        why = "two pods could be scheduled on one node and use the same database files"
        yield Check(DEPLOYMENT, REFUSED, f"{central.ref} has no required pod anti-affinity", why, from_chart)


def _check_client(view: ClusterView, workload: Workload) -> Iterator[Check]:
    """Check that the plan can update OVN_DB_IPS in the pods of ``workload``, if it is a client."""
    if (settings := workload.settings) is None:
        return
    where = f"{word(workload.ref)} -n {word(view.namespace)}"
    if "OVN_DB_IPS" in settings.referenced_variables and not is_unused(workload.name, "OVN_DB_IPS"):
        # A client Deployment writes to the databases, so it must list the leader. A DaemonSet's pods can read from any
        # member, so a warning is enough.
        verdict = REFUSED if workload.kind == "Deployment" else WARN
        seen, why = f"{workload.ref} takes OVN_DB_IPS from valueFrom", "the plan only updates literal values"
        todo = set_env_command(view, workload.kind, workload.name, word(f"OVN_DB_IPS={','.join(view.node_ips)}"))
        yield Check(CLIENTS, verdict, seen, why, todo)
    elif "OVN_DB_IPS" in workload.env:
        yield from _check_label_and_owner(CLIENTS, workload, has_label=bool(workload.app))
        if workload.paused:
            seen, why = f"the rollout of {workload.ref} is paused", "its pods would not get the new addresses"
            yield Check(CLIENTS, REFUSED, seen, why, f"kubectl rollout resume {where}")


def _check_label_and_owner(check_id: str, workload: Workload, *, has_label: bool) -> Iterator[Check]:
    if not has_label:
        seen = f"the pods of {workload.ref} do not have the expected app label"
        todo = f"add the label app={workload.name} to its pod template"
        yield Check(check_id, REFUSED, seen, "ovnswap finds the pods by this label", todo)
    if workload.settings is not None and workload.settings.controller:
        seen = f"{workload.ref} is owned by {workload.settings.controller}"
        todo = (
            "pause the operator that reconciles this owner (kubectl scale deployment/OPERATOR -n NAMESPACE --replicas=0"
            "; kubectl get deployment -A shows its name). After the run, update the addresses in "
            f"{workload.settings.controller}, then scale the operator up again"
        )
        yield Check(check_id, WARN, seen, "the operator can revert the changes during the run", todo)


def _check_restorable(view: ClusterView, central: Workload) -> Iterator[Check]:
    """Warn if the run will not preserve the user's own rollout pause or minReadySeconds on ovn-central."""
    if central.paused and not saved_fields.has_temporary_min_ready(central):
        seen = f"the rollout of {central.ref} was not paused by ovnswap"
        yield Check(RESTORE, WARN, seen, "the plan resumes it", "pause it again afterwards if you still need that")
    if (
        central.min_ready_seconds == BRAKE
        and not central.paused
        and saved_fields.MIN_READY_SECONDS not in central.saved
    ):
        annotation = f"{saved_fields.ANNOTATIONS_BY_FIELD[saved_fields.MIN_READY_SECONDS]}={BRAKE}"
        seen = f"{central.ref} has minReadySeconds {BRAKE}"
        why = "an interrupted run leaves this value, so the plan resets it to 0"
        todo = f"if it is your own setting: kubectl annotate {central.ref} -n {word(view.namespace)} {annotation}"
        yield Check(RESTORE, WARN, seen, why, todo)
