"""Steps and checks that several kinds of recovery plan share."""

from collections.abc import Iterable, Iterator

from harness.cluster import CENTRAL, ClusterView, Node
from harness.cluster.addresses import split_list
from harness.cluster.preflight import INTEGRITY_CHECK_RELEASES, REFUSED, Check
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.cluster.running_releases import find_central_releases, find_template_releases
from harness.procedures import steps
from harness.procedures.diagnosis.conditions import tls
from harness.procedures.diagnosis.releases import advise_upgrade, build_image_commands
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.planning.client_updates import build_update
from harness.procedures.steps import Step


def create_plan(
    node: Node, plan_steps: Iterable[Step], order: str, notes: Iterable[str] = (), checks: Iterable[Check] = ()
) -> Plan:
    """Return a recovery plan whose target is ``node``."""
    target = lookup.to_target(node)
    return Plan(
        ProcedureName.GUARDED, PlanVerb.RECOVER, None, target, tuple(plan_steps), order, tuple(notes), tuple(checks)
    )


def start_member(view: ClusterView, node: Node, replicas: int) -> list[Step]:
    label = steps.Label(node.name, *view.label)
    return [label, steps.Scale(CENTRAL, replicas), steps.AwaitVoter(node.name, node.address)]


def update_clients(view: ClusterView, addresses: tuple[str, ...]) -> list[Step]:
    """Return the steps that point the clients to a new cluster. Deployments restart even if their addresses stay."""
    # The restarts come first, because a DaemonSet can roll for hours.
    return [*restart_write_clients(view, addresses), *set_client_addresses(view, addresses)]


def set_client_addresses(view: ClusterView, addresses: tuple[str, ...]) -> list[Step]:
    """Return the steps that make every client list ``addresses``, and then verify the final state.

    A DaemonSet that already has these addresses keeps their order. ovn-controller ignores the order, and any other
    value would restart the switch of every node.
    """
    plan_steps: list[Step] = []
    any_order = []
    for client in lookup.find_clients(view):
        listed = split_list(client.env["OVN_DB_IPS"])
        keeps_order = client.kind == "DaemonSet" and listed != addresses and sorted(listed) == sorted(addresses)
        if keeps_order:
            any_order.append(client.name)
        # The steps remain in the plan, because an earlier rollout of this list may be unfinished.
        plan_steps += build_update(client, listed if keeps_order else addresses, batch_size=0)
    return [*plan_steps, steps.ConfirmEnd(addresses, any_order=tuple(any_order))]


def restart_write_clients(view: ClusterView, addresses: tuple[str, ...]) -> Iterator[Step]:
    """Yield steps that restart the client Deployments whose OVN_DB_IPS already equals ``addresses``.

    The other Deployments restart anyway when the variable changes.
    """
    for client in lookup.find_clients(view):
        if client.kind == "Deployment" and split_list(client.env["OVN_DB_IPS"]) == addresses:
            yield from (steps.RestartWriter(client.app), steps.AwaitClients(client.name))


def check_installation(view: ClusterView, addresses: tuple[str, ...], *, keeps_pods: bool = False) -> list[Check]:
    """Check that the Kube-OVN release and the TLS settings allow a new cluster to grow to ``addresses``.

    Unless ``keeps_pods`` is set, the plan deletes every pod first, so that only the template's release matters.
    """
    checks, central = [], view.workload(CENTRAL)
    # A paused Deployment creates its pods from the previous template.
    can_run_old_pods = keeps_pods or (central is not None and central.paused)
    releases = find_central_releases(view) if can_run_old_pods else find_template_releases(view)
    release = next((release for release in releases if release in INTEGRITY_CHECK_RELEASES), "")
    if release and len(addresses) > 1:
        seen = f"Kube-OVN {release} deletes a database that has fewer members than NODE_IPS has addresses"
        advice = f"change the image of {CENTRAL} first; the rollout does not have to finish", build_image_commands(view)
        todo, commands = advise_upgrade(view, release) if can_run_old_pods else advice
        checks.append(Check("VERSION", REFUSED, seen, "it would delete the last copy", todo, commands))
    checks += tls.tls_off.detect(view)
    if len(addresses) > 1:
        checks += tls.tls_switched.detect(view)
    return checks
