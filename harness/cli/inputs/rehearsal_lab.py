"""Choose the size, the releases and the initial leaders of the lab for ``ovnswap rehearse``.

The lab of a saved plan gets the size of the cluster that the plan was created for. Stored input can also record the
releases of Kubernetes, Kube-OVN and OVS.
"""

from dataclasses import replace

import click
from click.core import ParameterSource

from harness import tape
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import BadInput
from harness.util.phrases import count_noun
from harness.util.quoting import word
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.output import print_message
lazy from harness.cli.rehearsal_output import RehearseOptions
lazy from harness.cluster import DATABASES, Versions
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.procedures.plan import Plan, parse_versions
lazy from harness.project.config import MAX_MEMBERS
lazy from harness.rehearsal.rebind import initial_member_count
lazy from harness.runbooks.formats.exported_plans import read_export_releases

_BUILT_IN = (ProcedureName.GUARDED, ProcedureName.DOCUMENTED)
_MEMBERSHIP_CHANGES = (PlanVerb.REMOVE, PlanVerb.ADD, PlanVerb.REPLACE)


def with_plan_size(context: click.Context, source: ClusterSource, plan: Plan) -> ClusterSource:
    """Return ``source`` with the size of ``plan``, unless the user has described the cluster in another way."""
    origin = context.get_parameter_source("members")
    is_specified = origin in (ParameterSource.COMMANDLINE, ParameterSource.ENVIRONMENT)
    if is_specified or source.files or source.initial_faults():
        return source
    # The steps of other plans need not name every member.
    if plan.author not in _BUILT_IN or plan.verb not in _MEMBERSHIP_CHANGES:
        return source
    members = initial_member_count(plan)
    if members == source.options.members or not 1 <= members <= MAX_MEMBERS:
        return source
    print_message(f"note: the lab has {count_noun(members, 'member')}, like the cluster of the saved plan")
    return replace(source, options=replace(source.options, members=members))


def find_recorded_releases(plan: Plan | None, runbook: bytes, schedule: str | None) -> Versions | None:
    """Return the releases of a schedule, or else those of a saved plan or an exported runbook, or else None.

    The schedule takes precedence, because it reproduces its run only on the releases of that run.
    """
    planned = plan.lab if plan is not None else read_export_releases(runbook)
    if not schedule:
        return planned
    releases = tape.parse(schedule, plan_releases=tuple(planned.options().values()) if planned else ()).releases
    if not releases:
        return planned
    kubernetes, kube_ovn, ovs = releases
    return parse_versions({"kubernetes": kubernetes, "kubeOvn": kube_ovn, "ovs": ovs})


def select_leaders(
    context: click.Context, spec: ClusterSpec, observed: tuple[str, ...], source: ClusterSource
) -> ClusterSpec:
    """Return ``spec`` with the leaders from ``--leaders``, or else with those ``observed`` in the input files."""
    options = RehearseOptions.from_params(context.params)
    if (requested := context.params["leaders"]) is not None:
        if options.other_leader:
            raise BadInput("--leaders and --other-leader cannot be combined", todo="remove one of them")
        return replace(spec, leaders=_parse_leaders(requested, spec))
    if options.other_leader or not observed:
        return spec
    if not set(observed) <= set(_list_running_members(spec)):
        return spec  # A script's lab can have other members than the input.
    # The first member bootstraps both databases, so it already leads them. Database files start with an election.
    if set(observed) == {spec.node_names()[0]} and not spec.files:
        return spec
    option = f"--leaders {word(','.join(observed))}"
    # Every replay command has this form. The gate, and ovnswap 0.6.0 or earlier, ignore the input's leaders.
    if options.is_one_run and (context.params["froms"] or source.stated_file):
        print_message(
            "note: a single run ignores the leaders in a stated file or in --from, so that replay commands stay "
            f"reproducible; to start with them, add {option}"
        )
        return spec
    print_message(f"note: the lab starts with the leaders found in the input: {option}")
    return replace(spec, leaders=observed)


def _parse_leaders(text: str, spec: ClusterSpec) -> tuple[str, ...]:
    leaders = tuple(name.strip() for name in text.split(","))
    if len(leaders) != len(DATABASES) or not all(leaders):
        raise BadInput(f"invalid --leaders {text!r}", todo="name the leaders of nb and sb, as in --leaders NODE,NODE")
    members = _list_running_members(spec)
    for name in leaders:
        if name not in members:
            raise BadInput(f"--leaders: {name} is not a running member", todo=f"choose from {', '.join(members)}")
    return leaders


def _list_running_members(spec: ClusterSpec) -> list[str]:
    return [name for name in spec.node_names()[: spec.members] if name not in spec.down]
