"""Deliberately unsafe procedures, which show that rehearsals and ``ovnswap gate`` detect their violations.

They model an operator who runs the documented commands and also kicks unresponsive members without investigating.
"""

from harness.cluster import DATABASES, ClusterView
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import BadInput
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import ConfirmKicked, Kick, ShowStatus, Step
from harness.procedures.steps.manual import KickSilent


def kick(view: ClusterView, name: str) -> Plan:
    """Return a plan with only the kicks of the documented removal, plus kicks of any unresponsive members.

    The plan does not update Kubernetes. Raise :class:`BadInput` if the node is unknown or is not a member.
    """
    node = lookup.find_node(view, name)
    if not lookup.is_member(view, node):
        raise BadInput(f"node {name} ({node.address}) is not an ovn-central member", todo="ovnswap status")
    steps: list[Step] = []
    for database in DATABASES:
        steps += [ShowStatus(database), Kick(database, node.address), KickSilent(database)]
    steps += [ConfirmKicked(database, node.address) for database in DATABASES]
    return Plan(
        ProcedureName.CARELESS,
        PlanVerb.KICK,
        lookup.to_target(node),
        None,
        tuple(steps),
        order="follows the Kube-OVN documentation, and also kicks unresponsive members",
    )
