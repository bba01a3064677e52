"""An export as part of a rehearsal case, and the division of its text into steps."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from harness.errors import BadInput
from harness.executor import LabExecutor
from harness.executors.sim.executor import SimulatedExecutor
from harness.export.cluster_identity import remove_cluster_check
from harness.export.markers import STEP_CALL, script_commands
from harness.procedures.plan import Plan
from harness.rehearsal.export import ExportOperator
from harness.runbooks.execution.exports.operators import Command, RunbookOperator, ScriptOperator, Section
from harness.runbooks.execution.exports.retarget import retarget
from harness.runbooks.formats.exported_plans import PLAN_MARKER_PATTERN

_INSTRUCTIONS = ("Wait until", "Look until", "Then run")
"""The first words of the sentences after a command, in the runbooks of all releases."""
_MANUAL_CALL = re.compile(r" (?:typed|person|person_runs) ")
"""A function of a script that leaves it to the operator to check the result of a step."""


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
