"""Choose the script and the cluster for ``ovnswap rehearse --as-is``."""

from dataclasses import replace
from pathlib import Path

import click

from harness.errors import BadInput
lazy from harness.cli.inputs.runbooks import lab_for_runbook
lazy from harness.cli.options.values import is_option_set
lazy from harness.cli.output import print_message
lazy from harness.cluster.spec import ClusterSpec
lazy from harness.gate.scripts import SCRIPT_REQUEST, Script, build_script_case
lazy from harness.project.config import Statement
lazy from harness.project.stated_cluster import with_member_down
lazy from harness.rehearsal.case import Case
lazy from harness.runbooks.stated_nodes import apply_stated_size


def choose_script(
    context: click.Context, path: Path, spec: ClusterSpec, settings: Statement, *, verb: str, node: str
) -> tuple[Script, Case]:
    """Return the script in ``path`` and the test case in which to run it.

    If ``node`` is set, the built-in interpreter runs the file's procedure with that node as its target.
    """
    arguments, uses_sandbox = settings.arguments, bool(context.params.get("use_sandbox"))
    script = Script.from_selection(path, arguments, verb=verb, node=node, uses_sandbox=uses_sandbox)
    if not node:
        spec, is_size_stated = with_member_down(spec, settings.down), is_option_set(context, "members")
        return script, build_script_case(
            path,
            spec,
            None,
            arguments,
            verb,
            print_message,
            is_size_stated=is_size_stated,
            new_nodes=settings.new_nodes,
        )
    if not spec.nodes and script.home is not None:
        spec = _select_runbook_lab(context, spec, script, node)
    if node not in spec.node_names():
        raise BadInput(f"node {node} not found", todo=f"set --node to one of: {', '.join(spec.node_names())}")
    return script, Case(replace(SCRIPT_REQUEST, node=node), spec)


def _select_runbook_lab(context: click.Context, spec: ClusterSpec, script: Script, node: str) -> ClusterSpec:
    assert script.home is not None, "the script must be one procedure of a runbook"
    lab = lab_for_runbook(context, spec, script.home, node)
    if node in lab.node_names() or node not in script.home.spec.node_names():
        return lab
    # The size was stated, but only the runbook has a node of this name.
    sized = apply_stated_size(script.home, spec.members, script.data.decode(), script.path.name)
    return replace(sized, versions=spec.versions, begin=spec.begin)
