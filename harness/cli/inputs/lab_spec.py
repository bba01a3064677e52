"""Build the specification of a lab from the command-line options."""

from dataclasses import replace
from functools import partial

import click
from click.core import ParameterSource

from harness.errors import BadInput
lazy from harness.cli.inputs.cluster_source import ClusterSource
lazy from harness.cli.inputs.stated_cluster import read_default_releases
lazy from harness.cli.output import print_message
lazy from harness.cluster.running_releases import accept_scripts
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.pasted import cluster_spec
lazy from harness.report.rehearsal.lab import format_uncopied


def build_lab_spec(context: click.Context, source: ClusterSource, *, is_input_described: bool = False) -> ClusterSpec:
    """Return the specification of the lab that the command line requests.

    If input files are given, the lab copies the cluster that they describe. Anything that had to be assumed about that
    cluster is printed. Set ``is_input_described`` if the caller has already printed which servers the input does not
    cover, so that this is not repeated.

    Raise :class:`BadInput` for invalid files and for options that have no effect.
    """
    return build_lab_from_source(context, source, is_input_described=is_input_described).spec


def build_lab_from_source(
    context: click.Context, source: ClusterSource, *, is_input_described: bool = False
) -> cluster_spec.LabFromFiles:
    """Implement :func:`build_lab_spec`, and also return the assumptions and the collection time of the input files."""
    if not source.files:
        spec = _with_acceptance(source.spec(), source)
        _report_uncopied(spec)
        return cluster_spec.LabFromFiles(spec, (), ())
    for name in ("members", "spares"):
        if context.get_parameter_source(name) is ParameterSource.COMMANDLINE:
            raise BadInput(
                f"--{name} has no effect with --from",
                why="the input files define the cluster",
                todo="remove the option",
            )
    cluster = cluster_spec.spec_from_files(
        source.files, source.options, partial(read_default_releases, context, source.recorded)
    )
    cluster = replace(cluster, spec=_with_acceptance(cluster.spec, source))
    initial_faults = cluster.spec.begin
    cluster = replace(
        cluster, spec=replace(cluster.spec, begin=tuple(dict.fromkeys((*initial_faults, *source.initial_faults()))))
    )
    for assumption in cluster.lab_assumptions if is_input_described else cluster.assumptions:
        print_message(f"assumed: {assumption}")
    _report_uncopied(cluster.spec)
    if cluster.spec.down:
        print_message(f"note: nodes that are down in the input start powered off: {', '.join(cluster.spec.down)}")
    if initial_faults:
        options = " ".join(f"--initial-fault {fault}@{node}" for fault, node in initial_faults)
        print_message(f"note: the lab starts with the faults found in the input: {options}")
    if cluster.sizes is not None and source.backend in (None, "sim"):
        print_message(f"note: the simulated servers are as slow as with {cluster.sizes}")
        cluster = replace(cluster, spec=replace(cluster.spec, sizes=cluster.sizes))
    elif cluster.sizes is not None:
        print_message(f"note: the cluster has {cluster.sizes}; only the simulator reproduces the resulting pauses")
    if cluster.spec.files and source.backend != "sim":
        print_message(
            "note: this backend creates new databases; only the simulator reproduces the Raft terms and logs in "
            "the input"
        )
        return replace(cluster, spec=replace(cluster.spec, files=()))
    return cluster


def _with_acceptance(spec: ClusterSpec, source: ClusterSource) -> ClusterSpec:
    return replace(spec, versions=accept_scripts(spec.versions, source.options.accepted))


def _report_uncopied(spec: ClusterSpec) -> None:
    for line in format_uncopied(spec):
        print_message(line)
