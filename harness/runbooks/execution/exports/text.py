"""An export as part of a rehearsal case, and the division of its text into steps.

The nodes, addresses and server IDs in the text are replaced with those of the lab.
"""

import itertools
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from harness.cluster import ClusterView, health
from harness.cluster.addresses import host_of
from harness.errors import BadInput
from harness.executor import LabExecutor
from harness.executors.sim.executor import SimulatedExecutor
from harness.export.cluster_identity import remove_cluster_check
from harness.export.commands import step_commands
from harness.export.markers import STEP_CALL, script_commands
from harness.procedures.plan import Plan
from harness.procedures.steps import Kick, Remove, RollNextPod
from harness.rehearsal.case import ExportOperator
from harness.runbooks.execution.exports.operators import Command, RunbookOperator, ScriptOperator, Section
from harness.runbooks.formats.exported_plans import PLAN_MARKER_PATTERN

_INSTRUCTIONS = ("Wait until", "Look until", "Then run")
"""The first words of the sentences after a command, in the runbooks of all releases."""
_MANUAL_CALL = re.compile(r" (?:typed|person|person_runs) ")
"""A function of a script that leaves it to the operator to check the result of a step."""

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


@dataclass(frozen=True, slots=True)
class ExportedText:
    """An exported script or runbook.

    Attributes:
        original: The plan that was read from ``text``.
        lines: The line of each step.
        plan: The same plan, translated to the lab.
        members: The lab's number of members.
    """

    name: str
    text: str
    original: Plan = field(compare=False)
    lines: tuple[int, ...] = field(compare=False)
    plan: Plan
    members: int

    @property
    def is_edited(self) -> bool:
        return self.original.steps != self.original.exported_steps

    def create_operator(self, lab: LabExecutor) -> ExportOperator:
        if not isinstance(lab, SimulatedExecutor) or lab.spec.members != self.members:
            raise BadInput(f"{self.name} can be executed only on a simulated cluster with {self.members} members")
        text = "".join(f"{line.rstrip()}\n" for line in self.text.splitlines())
        is_runbook = PLAN_MARKER_PATTERN.search(text) is not None
        # The check of a runbook names the real cluster. A script accepts the lab by itself.
        text = retarget(remove_cluster_check(text) if is_runbook else text, self.original, self.plan, lab.view())
        if is_runbook:
            return RunbookOperator(lab, self.name, *self._split_runbook(text.splitlines()))
        return ScriptOperator(lab, self.name, *self._split_script(text))

    def _split_script(self, text: str) -> tuple[str, list[Section]]:
        """Return the text before the first step, and the sections. A phase's prompt belongs to its first step."""
        lines = text.splitlines()
        commands = script_commands(text)
        starts = {}
        for (before, previous), (line, command) in itertools.pairwise(commands):
            if STEP_CALL.fullmatch(command):
                starts[line] = before if previous.startswith("phase ") else line
        ends = dict(zip(starts, [*[*starts.values()][1:], len(lines) + 1], strict=True))
        sections = []
        for index, (step, line) in enumerate(zip(self.plan.steps, self.lines, strict=True)):
            bounds = itertools.pairwise((starts[line], line, ends[line]))
            parts = tuple(Command(start, "\n".join(lines[start - 1 : end - 1])) for start, end in bounds if start < end)
            # An edited line can stand for several steps. It runs as the first of them.
            is_repeated = line in self.lines[:index]
            sections.append(
                Section(step, () if is_repeated else parts, bool(_MANUAL_CALL.search(dict(commands)[line])))
            )
        return "\n".join(lines[: min(starts.values(), default=1) - 1]), sections

    def _split_runbook(self, lines: Sequence[str]) -> tuple[str, list[Section]]:
        """Return the helper functions before the first step, and the sections."""
        headings = [number for number, line in enumerate(lines, 1) if line.startswith("## ")]
        commands = [*_read_commands(lines)]
        by_step: list[list[Command]] = [[] for _ in self.lines]
        done_when, index = set(), 0
        for start, end in itertools.pairwise([*headings, len(lines) + 1]):
            # An unedited step is located at its heading, and an edited or added command at its own line.
            index = next((at for at, line in enumerate(self.lines) if start <= line < end), index)
            for command in (command for command in commands if start <= command.line < end):
                line = command.line if command.line in self.lines else start
                index = max(index, self.lines.index(line) if line in self.lines else 0)
                by_step[index].append(command)
            if start in self.lines and any("Done when" in line for line in lines[start : end - 1]):
                done_when.add(self.lines.index(start))
        sections = [Section(step, tuple(by_step[at]), at in done_when) for at, step in enumerate(self.plan.steps)]
        return "\n".join(command.text for command in commands if command.line < headings[0]), sections


def _read_commands(lines: Sequence[str]) -> Iterator[Command]:
    """Yield each line of the fenced code blocks, with the sentences before and after its block."""
    fences = [index for index, line in enumerate(lines) if line.lstrip().startswith(("```", "~~~"))]
    for opening, closing in zip(fences[::2], [*fences[1::2], len(lines)], strict=False):
        before = next(filter(None, reversed(lines[:opening])), "")
        after = next(filter(None, lines[closing + 1 :]), "")
        for index in range(opening + 1, closing):
            instruction = after if index == closing - 1 and after.startswith(_INSTRUCTIONS) else ""
            if lines[index].strip():
                yield Command(index + 1, lines[index], before if before.endswith(":") else "", instruction)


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
