"""Use the recorded releases and the cluster in ovnswap.toml for the lab of a command.

These values become the values of the options that the user has not set, so they have the same effect. The gate can
test several procedures, so ``options/gate.py`` resolves the file for each of them.
"""

from dataclasses import replace
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

lazy from harness.cli.options.values import is_option_set
lazy from harness.cli.output import print_message
lazy from harness.cluster import Versions
lazy from harness.cluster.spec import TODAY
lazy from harness.project.config import Statement
lazy from harness.project.find import find_config
lazy from harness.project.stated_cluster import StatedCluster, load_stated_cluster, override_procedure_settings

_RELEASE_OPTIONS = ("kubernetes", "kube_ovn", "ovs")


def apply_lab_defaults(context: click.Context, backend: str, recorded: Versions | None) -> str | None:
    """Set the command's unset options to the stated values, and return the stated cluster file or "".

    Return None if no ovnswap.toml applies. ``recorded`` has the releases of a saved plan or schedule, which replace
    the stated ones.
    """
    if (stated := _find_stated_cluster(context)) is None:
        if recorded is not None:
            context.params.update(_select_unset(context, _name(recorded), backend))
        return None
    values = _select_unset(context, _list_stated_values(context, stated, recorded), backend)
    print_message(stated.describe_use(values) + ("; the releases are those recorded in the input" if recorded else ""))
    file = values.pop("file", "")
    for name, value in values.items():
        context.params[name] = value
        context.set_parameter_source(name, ParameterSource.DEFAULT_MAP)
    return str(file)


def read_default_releases(context: click.Context, recorded: Versions | None = None) -> Versions:
    """Return the releases for input files that do not show theirs: the recorded, stated or newest examined ones."""
    if recorded is not None:
        return recorded
    stated = _find_stated_cluster(context)
    return TODAY if stated is None else stated.read_spec().versions


def _find_stated_cluster(context: click.Context) -> StatedCluster | None:
    params = context.params
    if params.get("no_config") or (path := find_config(Path.cwd())) is None:
        return None

    return load_stated_cluster(path, str(params.get("file") or params.get("procedure") or ""))


def _list_stated_values(context: click.Context, stated: StatedCluster, recorded: Versions | None) -> dict[str, Any]:
    """Return the stated values for this kind of run, by the name of their option."""
    statement = stated.statement
    stated.check_file()
    if statement.file and (statement.members or is_option_set(context, "members") or is_option_set(context, "spares")):
        # Another size needs other nodes, but keeps the releases.
        spec = stated.read_spec()
        statement = replace(statement, file=None, members=statement.members or spec.members, **_name(spec.versions))
    if recorded is not None:
        statement = replace(statement, **_name(recorded))
    names = ("file", "members", *_RELEASE_OPTIONS)
    return {name: value for name in names if (value := getattr(statement, name)) is not None}


def _select_unset(context: click.Context, values: dict[str, Any], backend: str) -> dict[str, Any]:
    """Return the ``values`` that no option overrides."""
    params = context.params
    # The OVS release belongs to the Kube-OVN release next to it, and only the simulator can select one.
    is_other_release = "kube_ovn" in values and params.get("kube_ovn") not in (None, values["kube_ovn"])
    overridden = {name for name in values if name != "file" and (name not in params or is_option_set(context, name))}
    if is_other_release or backend != "sim":
        overridden.add("ovs")
    return {name: value for name, value in values.items() if name not in overridden}


def _name(versions: Versions) -> dict[str, Any]:
    return dict(zip(_RELEASE_OPTIONS, versions.options().values(), strict=True))


def read_procedure_settings(context: click.Context, arguments: tuple[str, ...] = ()) -> Statement:
    """Return the settings of the command's procedure. Its options and ``arguments`` override the stated ones."""

    params, stated = context.params, _find_stated_cluster(context)
    options = Statement(
        arguments=arguments,
        stubs=params.get("stub", ()),
        new_nodes=params.get("new_nodes", ()),
        max_stall=params.get("max_stall"),
    )
    return options if stated is None else override_procedure_settings(stated.statement, options)


def list_stated_options(context: click.Context) -> tuple[tuple[str, ...], ...]:
    """Return the options that a replay command can omit, because ovnswap.toml supplies them."""
    stated = _find_stated_cluster(context)
    return () if stated is None else stated.list_options()


def read_max_stall(context: click.Context) -> float | None:
    """Return the value of ``--max-stall``, or else the stated limit, or None for the default one."""
    if (option := context.params["max_stall"]) is not None:
        return float(option)
    stated = _find_stated_cluster(context)
    return None if stated is None else stated.statement.max_stall
