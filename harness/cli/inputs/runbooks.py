"""Select the runbook procedure to rehearse, and a lab that matches it."""

from contextlib import closing
from dataclasses import dataclass, replace

import click

from harness.errors import BadInput, parsing_file
from harness.util.progress import Notify, discard
lazy from harness.cli.options.values import is_option_set
lazy from harness.cli.output import print_message
lazy from harness.cluster import DATABASES, ClusterView, Node, health
lazy from harness.cluster.procedure_names import PlanVerb, ProcedureName
lazy from harness.cluster.spec import ClusterSpec, check_distinct_nodes
lazy from harness.gate.cluster_matrix import with_installation_settings
lazy from harness.gate.subject import request_for_plan, translate_plan
lazy from harness.procedures.plan import Plan
lazy from harness.procedures.planning import lookup
lazy from harness.procedures.request import PlanRequest
lazy from harness.rehearsal.campaign import check_targets
lazy from harness.rehearsal.case import Case
lazy from harness.rehearsal.lab_setup import open_lab
lazy from harness.runbooks import infer_cluster, reader


@dataclass(frozen=True, slots=True)
class SelectedRunbook:
    """A runbook selected by the user.

    ``content`` and ``name`` come from the file. ``node`` is the lab node to apply it to. ``verb`` selects one of the
    file's procedures by its operation, such as ``remove``, and "" selects the first.
    """

    content: bytes
    name: str
    node: str
    verb: str
    uses_user_cluster: bool = False
    """Whether the lab copies the user's cluster, so that the runbook's server IDs are valid in it."""
    is_single_run: bool = False
    """Whether only one run was requested.

    A single run gives no overall verdict, so it may stop early at a line that cannot be simulated.
    """
    plan: Plan | None = None
    """The plan, if the file is a saved plan that is to be applied to another node."""
    on_skipped_command: Notify = discard
    """A callback that receives the location and text of the line before which a single run stops."""


def lab_for_runbook(
    context: click.Context, requested_spec: ClusterSpec, inferred_cluster: infer_cluster.InferredCluster, node: str
) -> ClusterSpec:
    """Return the lab in which to run a runbook's procedure.

    By default, the lab copies ``inferred_cluster``, the cluster that the runbook describes. ``requested_spec`` is the
    lab that the command-line options specify. It is used instead if the user set the number of members or spares, or
    chose a ``node`` that the runbook's cluster lacks. Raise :class:`BadInput` if that cluster is inconsistent.
    """
    has_size_option = is_option_set(context, "members") or is_option_set(context, "spares")
    inferred = inferred_cluster.spec
    check_distinct_nodes(inferred)
    if has_size_option or (node and node not in inferred.node_names()):
        return with_installation_settings(inferred, requested_spec)
    return replace(
        inferred, versions=requested_spec.versions, time_scale=requested_spec.time_scale, begin=requested_spec.begin
    )


def select_procedure_and_lab(
    context: click.Context,
    selected: SelectedRunbook,
    requested_spec: ClusterSpec,
    *,
    uses_user_cluster: bool,
    is_single_run: bool,
) -> tuple[PlanRequest, ClusterSpec, bool | None]:
    """Return the runbook's procedure, the lab to run it in, and whether the lab has the nodes that the runbook names.

    The last value is None if the lab copies the user's cluster, or if ``ovnswap plan`` wrote the file.
    """
    selected = replace(selected, uses_user_cluster=uses_user_cluster, is_single_run=is_single_run)
    with parsing_file(selected.name):
        inferred = (
            []
            if uses_user_cluster or selected.plan
            else reader.infer_clusters(selected.content, selected.name, selected.verb)
        )
        target = next((target for target in inferred if selected.verb in ("", target.verb)), None)
        if target is None:
            return bind_to_lab(selected, requested_spec), requested_spec, None
        spec = lab_for_runbook(context, requested_spec, target, selected.node)
        return bind_to_lab(selected, spec), spec, bool(spec.nodes)


def bind_to_lab(selected: SelectedRunbook, spec: ClusterSpec) -> PlanRequest:
    """Bind the runbook's procedure to the nodes of the lab ``spec``. Raises :class:`BadInput` if they do not match."""
    with closing(open_lab(Case(PlanRequest(ProcedureName.RUNBOOK, PlanVerb.REMOVE, ""), spec))) as lab:
        view = lab.view()
    saved = (
        (replace(selected.plan, bound=None), ())
        if selected.plan
        else reader.read_saved_plan(selected.content, selected.name)
    )
    if saved is not None:
        plan = saved[0]
        if selected.verb not in ("", plan.verb):
            raise _missing_procedure_error(selected)
        if selected.node:
            plan = translate_plan(plan, view, selected.node)
        check_targets(plan, view)
        _check_membership(selected.name, plan.verb, lookup.find_node(view, plan.target.node), view)
        return request_for_plan(plan, view)
    procedures = reader.read_runbook(
        selected.content, selected.name, view, selected.node, lab=not selected.uses_user_cluster, verb=selected.verb
    )
    first = next((procedure for procedure in procedures if selected.verb in ("", procedure.verb)), None)
    if first is None:
        raise _missing_procedure_error(selected)
    if len(procedures) > 1 and not selected.verb:
        others = " and ".join(
            f"--verb {verb}" for verb in dict.fromkeys(procedure.verb for procedure in procedures[1:])
        )
        print_message(
            f"note: {selected.name} has {len(procedures)} procedures; rehearsing the first ({first.verb}). "
            f"For the rest, use {others}"
        )
    _check_membership(selected.name, first.verb, first.node, view)
    plan = first.simulated_plan()
    if line := first.first_unsimulated_line:
        text, why = next((stop.text[:120], stop.why) for stop in first.unsimulated_commands if stop.line == line)
        if not selected.is_single_run:  # A verdict must not be based on only part of the procedure.
            todo = "to test the steps before this line, use ovnswap gate, or add --no-faults for a single run"
            raise BadInput(f"{selected.name}:{line}: cannot simulate this line: {text}", why=why, todo=todo)
        print_message(f"note: line {line} of {selected.name} cannot be simulated, so the run stops before it")
        selected.on_skipped_command(f"{selected.name}:{line}: {text}")
    return request_for_plan(plan, view)


def _missing_procedure_error(selected: SelectedRunbook) -> BadInput:
    return BadInput(f"{selected.name} has no procedure to {selected.verb} a node", todo="remove --verb")


def _check_membership(name: str, verb: str, node: Node, view: ClusterView) -> None:
    """Raise :class:`BadInput` if the node to add is already a member, or the node to remove is not a member."""
    hosts = [health.member_hosts(view, database) for database in DATABASES]
    is_member = [node.address in members for members in hosts]
    if verb == PlanVerb.ADD and all(is_member):
        others = [
            candidate.name for candidate in view.nodes if not any(candidate.address in members for members in hosts)
        ]
        todo = f"use --node {' or '.join(others)}" if others else "add a spare node with --spares 1"
        raise BadInput(f"{name} adds {node.name}, which is already a member in this lab", todo=todo)
    if (
        verb == PlanVerb.REMOVE and all(hosts) and not any(is_member)
    ):  # If no server responds, the membership is unknown, so do not reject the node.
        others = [candidate.name for candidate in view.nodes if any(candidate.address in members for members in hosts)]
        todo = f"use --node {' or '.join(others)}"
        raise BadInput(f"{name} removes {node.name}, which is not a member in this lab", todo=todo)
