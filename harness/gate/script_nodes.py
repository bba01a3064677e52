"""Find the nodes that a program needs by running it, because it may compute their names."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from harness.cluster.addresses import is_ip
from harness.cluster.spec import ClusterSpec
from harness.errors import BadInput
from harness.runbooks.execution.program import find_named_nodes, infer_program_cluster, may_hide_node_names
from harness.runbooks.execution.script_run import run_script
from harness.runbooks.stated_nodes import SizeMismatch, parse_new_nodes

MAX_DISCOVERY_RUNS = 6
"""A program usually stops at the first node that the lab lacks, so each run may reveal only one name."""


def discover_cluster(
    path: Path,
    spec: ClusterSpec,
    arguments: Sequence[str],
    verb: str,
    *,
    is_size_stated: bool,
    new_nodes: Sequence[str],
) -> ClusterSpec:
    """Return ``spec`` with the nodes that the program ``path`` names, and with the stated ``new_nodes``."""
    infer = partial(infer_program_cluster, path, spec, arguments, is_size_stated=is_size_stated)
    stated = parse_new_nodes(new_nodes)
    inferred, node_commands = infer(verb=verb, new_nodes=stated), list[str]()
    # Without these commands, the inference would take the first node that the program mentions for the new one.
    labels = [f"kubectl label node {name} kube-ovn/role=master" for name in stated]
    commands: list[str] = []
    for _ in range(MAX_DISCOVERY_RUNS if not spec.nodes and may_hide_node_names(path, inferred) else 0):
        commands = _list_commands(path, inferred, arguments)
        missing_nodes = {*find_named_nodes(commands)} - {*inferred.node_names()}
        node_commands += [
            text
            for text in commands
            if {*find_named_nodes([text])} & {*missing_nodes, *find_named_nodes(node_commands)}
        ]
        before, inferred = inferred, infer([*labels, *node_commands], new_nodes=stated) if missing_nodes else inferred
        if inferred == before:
            break
    only_adds = bool(commands) and "-" not in find_named_nodes(commands).values()
    if only_adds and not stated and (names := _list_possible_new_nodes(inferred, arguments)):
        # The inference allows only one new node, and takes the others for members. A run shows which get the label.
        try:
            trial = infer(node_commands, verb, new_nodes=dict.fromkeys(names, ""))
        except SizeMismatch:
            return inferred
        signs = find_named_nodes(_list_commands(path, trial, arguments))
        if all(signs.get(name) == "=" for name in names):
            return trial
    return inferred


def check_initial_faults(spec: ClusterSpec, path: Path) -> None:
    """Raise :class:`BadInput` if a node that is stated to be down is not in the lab ``spec`` for the file ``path``."""
    for _, node in spec.begin:
        if node not in spec.node_names():
            raise BadInput(
                f"node {node} is stated to be down or faulty, but the lab for {path} has no such node",
                why=f"its members are {', '.join(spec.node_names()[: spec.members])}",
                todo="correct the name, or state a cluster file that has this node",
            )


def _list_commands(path: Path, spec: ClusterSpec, arguments: Sequence[str]) -> list[str]:
    """Run the program, and return its commands and requests. A fault on a node that is still unknown is left out."""
    begin = tuple((fault, node) for fault, node in spec.begin if node in spec.node_names())
    result = run_script(path, replace(spec, begin=begin), arguments=arguments)
    return [text for request in (*result.calls, *result.changes) for text in (request.typed, request.what)]


def _list_possible_new_nodes(spec: ClusterSpec, arguments: Sequence[str]) -> list[str]:
    """Return the nodes among ``arguments`` if there are several, and the lab ``spec`` has one of them as a spare."""
    names = [name for name in dict.fromkeys(arguments) if name in spec.node_names() and not is_ip(name)]
    has_spare = any(name in spec.node_names()[spec.members :] for name in names)
    has_member = any(name in spec.node_names()[: spec.members] for name in names)
    return names if spec.nodes and has_spare and has_member else []
