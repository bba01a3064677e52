"""Shell completion for node names, based on the cluster that the command line or environment selects."""

import os
from contextlib import suppress
from pathlib import Path

import click
from click.shell_completion import split_arg_string

from harness.errors import OvnswapError
lazy from harness.cli.options.values import ClusterOptions
lazy from harness.cluster import CENTRAL
lazy from harness.executors.kube import discovery
lazy from harness.executors.kube.executor import open_api
lazy from harness.pasted.reader import read_cluster
lazy from harness.pasted.transcript import Text
lazy from harness.util.files import TextFiles

DEFAULT_CLUSTER_FILE = "cluster.txt"
"""The cluster file to read if the command line does not name one yet.

The file argument comes after the node name, so the user has usually not entered it when completing the node.
"""


def complete_members(context: click.Context, _parameter: click.Parameter, prefix: str) -> list[str]:
    """Complete the names of nodes that have the ovn-central label or an ovn-central pod."""
    return [name for name, is_member in _membership_by_node(context).items() if is_member and name.startswith(prefix)]


def complete_non_members(context: click.Context, _parameter: click.Parameter, prefix: str) -> list[str]:
    """Complete the names of nodes that are not members and could be added."""
    return [
        name for name, is_member in _membership_by_node(context).items() if not is_member and name.startswith(prefix)
    ]


def _membership_by_node(context: click.Context) -> dict[str, bool]:
    """Map each node name to whether the node is a member.

    Return an empty mapping if the cluster cannot be read, because completion cannot display errors. As in other
    commands, a real cluster must be identified by both context and UID. No command is executed in its pods.
    """
    # Read the whole command line from COMP_WORDS, because click omits the words after the cursor.
    line = split_arg_string(os.environ.get("COMP_WORDS", ""))
    values = [word.partition("=")[2] or word for word in line[1:] if word.partition("=")[2] or word[:1] != "-"]
    options = ClusterOptions.from_params({name: value for name, value in context.params.items() if value is not None})
    candidates = [*options.froms, *options.files, *values]
    files = [
        name for name in dict.fromkeys(candidates) if os.path.isfile(name) and Path(name) != context.params.get("path")
    ]
    with suppress(OvnswapError, ImportError):
        if options.backend == "kube":
            api, uid = open_api(options.kubeconfig, options.kube_context, options.allow_cluster)
            key, value = discovery.find(api, uid, options.namespace).label
            metadata = (node["metadata"] for node in api.read("core", "list_node")["items"])
            return {meta["name"]: meta.get("labels", {}).get(key) == value for meta in metadata}
        view = read_cluster([Text(name, TextFiles().read(name, "")) for name in files or [DEFAULT_CLUSTER_FILE]]).view
        member_names = {node.name for node in view.labelled()} | {pod.node for pod in view.pods_of(CENTRAL)}
        return {node.name: node.name in member_names for node in view.nodes}
    return {}
