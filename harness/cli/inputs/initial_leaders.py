"""Select the members that lead nb and sb when a rehearsal starts."""

from __future__ import annotations

from dataclasses import replace

import click

from harness.cli.output import print_message
from harness.cli.rehearsal_output import RehearseOptions
from harness.cluster import DATABASES
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.util.quoting import word


def select_leaders(context: click.Context, spec: ClusterSpec, observed: tuple[str, ...]) -> ClusterSpec:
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
    if options.is_one_run and context.params["froms"]:
        print_message(
            "note: a single run with --from ignores the leaders in the input, so that replay commands stay "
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
