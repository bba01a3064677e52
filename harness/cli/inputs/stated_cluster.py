"""Use the cluster in ovnswap.toml for the lab of a command. The gate has its own rules in ``options/gate.py``.

The stated values become the values of the options that the user has not set, so they have the same effect.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from harness.cli.options.sources import is_option_set
from harness.cli.output import print_message
from harness.cluster import Versions
from harness.cluster.spec import ClusterSpec
from harness.util.project_file import find_config

if TYPE_CHECKING:
    from harness.addons.gate.stated_cluster import StatedCluster

_UNUSED_STATEMENT = "ovnswap.unused_statement"
"""The key in click's ``meta`` for a stated cluster that applies only to the gate."""
_RELEASE_OPTIONS = ("kubernetes", "kube_ovn", "ovs")


def apply_stated_cluster(context: click.Context, backend: str, recorded: Versions | None) -> str | None:
    """Set the command's unset options to the stated values, and return the stated cluster file or "".

    Return None if no statement applies. ``recorded`` has the releases of a saved plan, which replace the stated ones.
    """
    if (path := find_config(Path.cwd())) is None:
        return None
    from harness.addons.gate.stated_cluster import load_stated_cluster

    params = context.params
    stated = load_stated_cluster(path, str(params.get("file") or params.get("procedure") or ""))
    if stated is None:
        return None
    if not stated.applies_to_all:
        context.meta[_UNUSED_STATEMENT] = stated
        return None
    if _is_replay(context):
        cause = "this run has both --kube-ovn and --kubernetes, like a replay command"
        print_message(f"note: {stated.name} is not used ({cause}) -> for the stated size, omit one of these options")
        return None
    values = _select_values(context, stated, backend, recorded)
    print_message(stated.describe_use(values) + ("; the releases are those of the saved plan" if recorded else ""))
    _report_gate_settings(stated)
    file = values.pop("file", "")
    for name, value in values.items():
        params[name] = value
        context.set_parameter_source(name, ParameterSource.DEFAULT_MAP)
    return str(file)


def _is_replay(context: click.Context) -> bool:
    """Return whether the command has the form of a replay command, which omits the default size."""
    is_one_run = any(context.params.get(name) for name in ("calm", "hits", "tape_text", "game_day"))
    return is_one_run and is_option_set(context, "kube_ovn") and is_option_set(context, "kubernetes")


def _select_values(
    context: click.Context, stated: StatedCluster, backend: str, recorded: Versions | None
) -> dict[str, Any]:
    """Return the stated values that apply, by the name of their option."""
    statement, params = stated.statement, context.params
    stated.check_file()
    if statement.file and (statement.members or is_option_set(context, "members") or is_option_set(context, "spares")):
        # Another size needs other nodes, but keeps the releases.
        spec = stated.read_spec()
        statement = replace(statement, file=None, members=statement.members or spec.members, **_name(spec.versions))
    if recorded is not None:
        statement = replace(statement, **_name(recorded))
    # The stated OVS belongs to the stated Kube-OVN release, and only the simulator can select one.
    if backend != "sim" or (statement.kube_ovn and params.get("kube_ovn") not in (None, statement.kube_ovn)):
        statement = replace(statement, ovs=None)
    is_fault_free_run = bool(params.get("calm") or params.get("tape_text")) and not params.get("hits")
    names = ("members", *_RELEASE_OPTIONS, *(["max_stall"] if is_fault_free_run else []))
    values = {name: getattr(statement, name) for name in names if name in params and not is_option_set(context, name)}
    return {name: value for name, value in (values | {"file": statement.file}).items() if value is not None}


def _name(versions: Versions) -> dict[str, Any]:
    return dict(zip(_RELEASE_OPTIONS, versions.options().values(), strict=True))


def _report_gate_settings(stated: StatedCluster) -> None:
    keys = [key for key in ("arguments", "stubs", "new_nodes", "down") if getattr(stated.statement, key)]
    if keys:
        names = ", ".join(keys).replace("_", "-")
        print_message(f"note: only the gate uses this procedure's {names}; pass the equivalent options here")


def report_other_cluster(tested: ClusterSpec) -> None:
    """Print a note, once, if the lab's defaults differ from a statement that applies only to the gate."""
    context = click.get_current_context(silent=True)
    if context is None or (stated := context.meta.pop(_UNUSED_STATEMENT, None)) is None:
        return
    is_default = {name: not is_option_set(context, name) for name in ("kube_ovn", "kubernetes")}
    members = None if is_option_set(context, "members") else tested.members
    if note := stated.describe_mismatch(tested.versions, members, **is_default):
        print_message(note)
