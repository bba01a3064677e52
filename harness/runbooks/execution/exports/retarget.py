"""Replace the nodes, addresses and server IDs in an export with those of a lab."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping

from harness.cluster import ClusterView, health
from harness.cluster.addresses import host_of
from harness.export.commands import step_commands
from harness.export.markers import script_commands
from harness.procedures.plan import Plan
from harness.procedures.steps import Kick, Remove, RollNextPod

_NAME = r"[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?"
_RESTARTED_NODE = re.compile(rf"kubectl wait pod .*spec\.nodeName=({_NAME})")
_NODE_LISTS = re.compile(
    rf"(?:spec\.nodeName=| -e node/)({_NAME})| -e ' ({_NAME}) '|list contains exactly ((?:{_NAME}(?:, )?)+)"
    rf"|^step \d+ .* look ((?:{_NAME} )+)--"
)
"""The commands that name members, including those that no step refers to."""
_KICKED_SERVER = re.compile(r"(?:cluster/kick OVN_([NS])\w+|ko ([ns])b kick) ([0-9a-f]{4}[0-9a-f-]*|<ID>)(?!\S)")
_NAMESPACE = re.compile(rf"(?m)(?:^ns=|^kubectl [^|;\n]*? -n )({_NAME})")
_DIRECTORY = re.compile(r"(?m)(?:^directory=|; then cd )(/[\w./-]+)")


def retarget(text: str, original: Plan, plan: Plan, view: ClusterView) -> str:
    """Return ``text``, an export of ``original``, with the names that ``plan`` has on the cluster ``view``."""
    replacements = dict(_pair_values(original, plan))
    replacements |= _match_other_nodes(text, plan, view, replacements)
    kicked = _find_server_ids(plan, view)
    for match in _KICKED_SERVER.finditer(text):
        if server_id := kicked.get(f"{(match[1] or match[2]).lower()}b"):
            text = text.replace(match[0], match[0].removesuffix(match[3]) + server_id)
    if directory := _DIRECTORY.search(text):
        replacements[directory[1]] = view.directory
    if namespace := _NAMESPACE.search(text):
        text = re.sub(rf"(?m)(^ns=| -n ){re.escape(namespace[1])}(?![\w.-])", rf"\g<1>{view.namespace}", text)
    return _replace_words(text, {old: new for old, new in replacements.items() if old != new})


def _pair_values(original: Plan, plan: Plan) -> Iterator[tuple[str, str]]:
    """Yield each string of ``original``, such as an address, with the string at the same position in ``plan``."""
    for before, after in zip((original.old, original.new), (plan.old, plan.new), strict=True):
        if before is not None and after is not None:
            yield from ((before.node, after.node), (before.address, after.address))
    for steps in zip(original.steps, plan.steps, strict=True):
        for values in zip(*(step.as_dict().values() for step in steps), strict=True):
            pairs = zip(*values, strict=True) if isinstance(values[0], list) else [values]
            yield from ((old, new) for old, new in pairs if isinstance(old, str) and old != new)


def _match_other_nodes(text: str, plan: Plan, view: ClusterView, known: Mapping[str, str]) -> dict[str, str]:
    """Map the nodes that only the text names, and that are not in ``known``, to the lab's remaining members.

    Printed commands predict the order in which the pods restart, which depends on their age. So the node that restarts
    first in the text stands for the node that restarts first in the lab.
    """
    lines = [line for _, line in script_commands(text)]
    restarted = _find_restarted_nodes(lines)
    lists = (group for line in lines for match in _NODE_LISTS.finditer(line) for group in match.groups() if group)
    written = [
        name for name in dict.fromkeys([*restarted, *" ".join(lists).replace(",", "").split()]) if name not in known
    ]
    members = [node.name for node in view.labelled() if node.name not in known.values()]
    matches: dict[str, str] = {}
    if restarted:
        commands = zip(plan.steps, step_commands(plan.steps, view), strict=True)
        rolls = (line.command for step, lines in commands if isinstance(step, RollNextPod) for line in lines)
        predicted = [name for name in _find_restarted_nodes(rolls) if name in members]
        matches = dict(zip((name for name in restarted if name in written), predicted, strict=False))
    matches |= {name: name for name in written if name in members and name not in (*matches, *matches.values())}
    unused = (name for name in members if name not in matches.values())
    return matches | dict(zip([name for name in written if name not in matches], [*unused], strict=False))


def _find_restarted_nodes(commands: Iterable[str]) -> list[str]:
    return [*dict.fromkeys(match[1] for command in commands for match in _RESTARTED_NODE.finditer(command))]


def _find_server_ids(plan: Plan, view: ClusterView) -> dict[str, str]:
    """Return the ID of the server that ``plan`` kicks from each database, by the database's name."""
    return {
        step.database.value: entry.sid4
        for step in plan.steps
        if isinstance(step, Kick | Remove)
        for entry in health.members(view, step.database)
        if host_of(entry.address) == step.address
    }


def _replace_words(text: str, replacements: Mapping[str, str]) -> str:
    if not replacements:
        return text
    pattern = "|".join(map(re.escape, sorted(replacements, key=len, reverse=True)))
    return re.sub(rf"(?<![\w.-])(?:{pattern})(?![\w-]|\.\w)", lambda match: replacements[match[0]], text)
