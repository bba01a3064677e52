"""Builds the specification of a lab from the command-line options."""

from __future__ import annotations

from dataclasses import replace

import click
from click.core import ParameterSource

from harness.addons.pasted import cluster_spec
from harness.cli.inputs.cluster_source import ClusterSource
from harness.cli.output import say
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput


def lab_of(context: click.Context, source: ClusterSource) -> ClusterSpec:
    """Return the requested lab. If files are given, the lab copies their cluster, and its assumptions are printed.

    Raise :class:`BadInput` for invalid files and for options that have no effect.
    """
    if not source.files:
        return source.spec()
    for name in ("members", "spares"):
        if context.get_parameter_source(name) is ParameterSource.COMMANDLINE:
            raise BadInput(f"--{name} has no effect with --from", why="the files say who there is", todo="leave it out")
    found = cluster_spec.of(source.files, source.options)
    initial_faults = found.spec.begin
    found = replace(found, spec=replace(found.spec, begin=tuple(dict.fromkeys((*initial_faults, *source.begin())))))
    if found.assumptions:
        say(f"assumed: {'; '.join(found.assumptions)}")
    if found.spec.down:
        say(f"note: without power from the beginning, as in the files: {', '.join(found.spec.down)}")
    if initial_faults:
        options = " ".join(f"--begin {fault}@{node}" for fault, node in initial_faults)
        say(f"note: begins as in the files: {options}")
    if found.spec.files and source.backend != "sim":
        say("note: real servers make their own databases; terms and logs of the files are the simulator's")
        return replace(found.spec, files=())
    return found.spec
