"""Give the lab of a saved plan the size of the cluster that the plan was created for."""

from __future__ import annotations

from dataclasses import replace

import click
from click.core import ParameterSource

from harness.cli.inputs.cluster_source import ClusterSource
from harness.cli.output import print_message
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.procedures.plan import Plan
from harness.project.config import MAX_MEMBERS
from harness.rehearsal.rebind import initial_member_count
from harness.util.phrases import count_noun

_BUILT_IN = (ProcedureName.GUARDED, ProcedureName.DOCUMENTED)
_MEMBERSHIP_CHANGES = (PlanVerb.REMOVE, PlanVerb.ADD, PlanVerb.REPLACE)


def with_plan_size(context: click.Context, source: ClusterSource, plan: Plan) -> ClusterSource:
    """Return ``source`` with the size of ``plan``, unless the user has described the cluster in another way."""
    origin = context.get_parameter_source("members")
    is_specified = origin in (ParameterSource.COMMANDLINE, ParameterSource.ENVIRONMENT)
    if is_specified or source.files or source.initial_faults():
        return source
    # The steps of other plans need not name every member.
    if plan.procedure not in _BUILT_IN or plan.verb not in _MEMBERSHIP_CHANGES:
        return source
    members = initial_member_count(plan)
    if members == source.options.members or not 1 <= members <= MAX_MEMBERS:
        return source
    print_message(f"note: the lab has {count_noun(members, 'member')}, like the cluster of the saved plan")
    return replace(source, options=replace(source.options, members=members))
