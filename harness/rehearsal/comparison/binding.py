"""Translate a case to a lab whose node names, addresses and releases differ from those that the user described."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from difflib import SequenceMatcher

from harness.cluster import DATABASES, ClusterView, Node, Versions
from harness.cluster.running_releases import select_simulated_release
from harness.cluster.spec import ClusterSpec, with_installation
from harness.errors import OvnswapError
from harness.procedures.plan import Plan, Target
from harness.procedures.steps import Step
from harness.rehearsal.case import Case
from harness.rehearsal.rebind import translate_step


def list_required_nodes(case: Case) -> list[str]:
    """Return the members in NODE_IPS order, followed by the spare nodes that the change or a fault involves."""
    spec, request = case.spec, case.request
    involved = {request.node, request.spare, *request.gone, *(fault.node for fault in case.planned_faults)}
    involved.update(node for _, node in spec.begin)
    names = spec.node_names()
    spares = [name for name in names[spec.members :] if name in involved or spec.address(name) in involved]
    return [*names[: spec.members], *spares]


def match_nodes(case: Case, view: ClusterView) -> dict[str, Node]:
    """Map each required node of ``case`` to the node in the same position in the healthy lab ``view``."""
    return dict(zip(list_required_nodes(case), _order_nodes(view), strict=False))


def _order_nodes(view: ClusterView) -> list[Node]:
    members = [node for address in view.node_ips if (node := view.node_at(address)) is not None]
    return [*members, *(node for node in view.nodes if node not in members)]


def bind_case(case: Case, view: ClusterView) -> Case:
    """Return ``case`` for the healthy lab in ``view``. Its spec describes a simulated copy of that lab.

    The step numbers of the faults are not changed. See :func:`renumber_faults`.
    """
    nodes = match_nodes(case, view)
    names = {name: node.name for name, node in nodes.items()}
    addresses = {case.spec.address(name): node.address for name, node in nodes.items()}

    def rename(node: str) -> str:
        return names.get(node, addresses.get(node, node))

    request = replace(
        case.request,
        node=rename(case.request.node),
        spare=rename(case.request.spare),
        gone=tuple(map(rename, case.request.gone)),
        given=_translate_plan(case.request.given, names, addresses),
        saved=_translate_plan(case.request.saved, names, addresses),
    )
    spec = replace(
        _describe_lab(view, case.spec),
        down=tuple(map(rename, case.spec.down)),
        leaders=tuple(map(rename, case.spec.leaders)),
        begin=tuple((fault, rename(node)) for fault, node in case.spec.begin),
    )
    faults = tuple(replace(fault, node=rename(fault.node)) for fault in case.planned_faults)
    return replace(case, request=request, spec=spec, planned_faults=faults)


def _describe_lab(view: ClusterView, requested: ClusterSpec) -> ClusterSpec:
    nodes = _order_nodes(view)
    timers = [status.election_timer for database in DATABASES for _, status in view.statuses(database)]
    versions = Versions(
        view.versions.kubernetes,
        select_simulated_release(view) or requested.versions.kube_ovn,
        view.versions.ovs or requested.versions.ovs,
    )
    spec = ClusterSpec(
        members=requested.members,
        spares=len(nodes) - requested.members,
        versions=versions,
        election_timer_ms=max(timers, default=requested.election_timer_ms),
        nodes=tuple((node.name, node.address) for node in nodes),
    )
    return with_installation(spec, view)


def _translate_plan(plan: Plan | None, names: Mapping[str, str], addresses: Mapping[str, str]) -> Plan | None:
    if plan is None:
        return None
    old, new = (target and Target(names[target.node], addresses[target.address]) for target in (plan.old, plan.new))
    steps = tuple(translate_step(step.as_dict(), names, addresses) for step in plan.steps)
    return replace(plan, old=old, new=new, steps=steps)


def list_step_types(steps: Sequence[Step]) -> list[tuple[str, str]]:
    """Return the class and the database of each step. Unlike its title, they do not depend on the nodes."""
    return [(type(step).__name__, str(getattr(step, "database", ""))) for step in steps]


def renumber_faults(case: Case, requested: Sequence[Step], actual: Sequence[Step]) -> Case:
    """Move each fault from its step in ``requested`` to the corresponding step in ``actual``.

    The plans can differ, because they depend on the releases and on the number of nodes. Raises :class:`OvnswapError`
    if there is no corresponding step.
    """
    matcher = SequenceMatcher(None, list_step_types(requested), list_step_types(actual), autojunk=False)
    numbers = {
        block.a + offset: block.b + offset
        for block in matcher.get_matching_blocks()
        for offset in range(1, block.size + 1)
    }
    for fault in case.planned_faults:
        if fault.step not in numbers:
            raise OvnswapError(
                f"the plan for this lab has no equivalent of step {fault.step} ({requested[fault.step - 1].title})",
                todo="select the lab's releases with --kubernetes and --kube-ovn, or choose another step",
            )
    return replace(
        case, planned_faults=tuple(replace(fault, step=numbers[fault.step]) for fault in case.planned_faults)
    )
