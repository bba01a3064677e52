"""Translate a plan from the cluster that it was created for to another cluster.

The output of ``ovnswap plan -o md`` names the nodes of the original cluster. Its old and new nodes are mapped to the
nodes with the same roles. The remaining members are mapped in order.
"""

from collections.abc import Mapping
from contextlib import closing
from dataclasses import replace
from typing import Any

from harness.cluster import ClusterView
from harness.cluster.addresses import host_of, is_ip
from harness.errors import BadInput
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import RunCommand, Step, from_dict
from harness.procedures.steps.arguments import ADDRESS_FIELDS
from harness.rehearsal.case import Case
from harness.rehearsal.lab_setup import open_lab


def initial_member_count(plan: Plan) -> int:
    """Return the number of members before ``plan`` runs."""
    addresses = _addresses(plan)
    before = set(addresses) - ({plan.new.address} if plan.new is not None else set())
    return len(before | ({plan.old.address} if plan.old is not None else set()))


def match_nodes(plan: Plan, view: ClusterView, old: str, new: str) -> tuple[dict[str, str], dict[str, str]]:
    """Map the node names and the addresses of ``plan`` to those of the cluster in ``view``.

    ``old`` and ``new`` name the nodes to remove from and add to that cluster. Each is "" if the plan has no such node.
    Raises :class:`BadInput` if the cluster has a different size.
    """
    names: dict[str, str] = {}
    addresses: dict[str, str] = {}
    for target, name in ((plan.old, old), (plan.new, new)):
        if target is not None:
            node = lookup.find_node(view, name)
            names[target.node], addresses[target.address] = node.name, node.address
    plan_addresses = [address for address in dict.fromkeys(_addresses(plan)) if address not in addresses]
    cluster_addresses = [node.address for node in view.labelled() if node.name != old]
    if len(plan_addresses) != len(cluster_addresses):
        problem = (
            "the cluster size does not match the plan (other members: "
            f"{len(cluster_addresses)}, expected {len(plan_addresses)})"
        )
        raise BadInput(problem, todo=f"use --members {initial_member_count(plan)}")
    return names, addresses | dict(zip(plan_addresses, cluster_addresses, strict=True))


def translate(plan: Plan, view: ClusterView, old: str, new: str) -> Plan:
    """Return ``plan`` for the cluster in ``view``, with its nodes mapped by :func:`match_nodes`."""
    names, addresses = match_nodes(plan, view, old, new)
    targets = [
        target and replace(target, node=names[target.node], address=addresses[target.address])
        for target in (plan.old, plan.new)
    ]
    steps = tuple(translate_step(step.as_dict(), names, addresses) for step in plan.steps)
    exported = tuple(translate_step(step.as_dict(), names, addresses) for step in plan.exported_steps or ())
    exported_steps = exported if plan.exported_steps is not None else None
    return replace(plan, old=targets[0], new=targets[1], steps=steps, exported_steps=exported_steps)


def translate_to_backend(case: Case, backend: str) -> Case:
    """Return ``case`` with its plan translated to ``backend``, where the same nodes have different addresses.

    Raises the errors of :func:`harness.rehearsal.lab_setup.open_lab`.
    """
    plan = case.request.given or case.request.saved
    if plan is None or backend == "sim":
        return case
    healthy_case = replace(case, moved=False, spec=replace(case.spec, down=(), leaders=()))
    with closing(open_lab(healthy_case)) as simulated, closing(open_lab(healthy_case, backend)) as real:
        simulated_view, real_view = simulated.view(), real.view()
    addresses = {
        node.address: real_node.address
        for node in simulated_view.nodes
        if (real_node := real_view.node(node.name)) is not None
    }
    old, new = (
        replace(target, address=addresses[target.address]) if target is not None else None
        for target in (plan.old, plan.new)
    )
    steps = tuple(translate_step(step.as_dict(), {}, addresses) for step in plan.steps)
    translated = replace(plan, old=old, new=new, steps=steps)
    request = (
        replace(case.request, saved=translated)
        if case.request.given is None
        else replace(case.request, given=translated)
    )
    return replace(case, request=request)


def _addresses(plan: Plan) -> list[str]:
    """Return every IP address in the plan's steps, in order.

    For an exported plan, the steps as originally exported come first. A user's edits then do not change the order in
    which addresses are mapped to the other cluster.
    """
    steps = (step for step in (*(plan.exported_steps or ()), *plan.steps) if not isinstance(step, RunCommand))
    values = (value for step in steps for value in step.as_dict().values())
    items = (item for value in values for item in (value if isinstance(value, list) else [value]))
    # A node's name can look like an address without being one.
    names = {target.node for target in (plan.old, plan.new) if target is not None and target.node != target.address}
    texts = (item for item in items if isinstance(item, str) and item not in names)
    return [text for text in texts if host_of(text) == text and is_ip(text)]


def translate_step(data: Mapping[str, Any], names: Mapping[str, str], addresses: Mapping[str, str]) -> Step:
    def substitute(key: str, value: Any) -> Any:
        if isinstance(value, list):
            return [substitute(key, item) for item in value]
        if not isinstance(value, str):
            return value
        # A node's name can equal its address, so the field decides which of the two the value is.
        if key not in ADDRESS_FIELDS and value in names:
            return names[value]
        return addresses.get(value, value)

    return from_dict({key: value if key == "step" else substitute(key, value) for key, value in data.items()})
