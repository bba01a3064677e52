"""A procedure that was read from a runbook or script, how it was executed, and why reading it can fail.

A file runs in the built-in interpreter or in a sandbox. :mod:`.reader` converts it to a :class:`Runbook`.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from pathlib import Path

from harness.cluster import Node
from harness.cluster.procedure_names import PlanVerb, ProcedureName
from harness.errors import BadInput
from harness.procedures.plan import Plan
from harness.procedures.planning import lookup
from harness.procedures.steps import Kick, ShowStatus, Step
from harness.runbooks.command_table import UNKNOWN_HOST, UnrecognizedLine, UnsimulatedCommand
from harness.runbooks.formats import source_file

_EDITOR = re.compile(r"\b(?:edit|vim?|nano)\b")

INTERPRETER_METHOD = "played"
"""The value of the ``way`` key in JSON reports if the built-in interpreter ran the file. Details may be appended."""


class ReadFailure(Enum):
    """The reason why a runbook could not be read. It is the ``kind`` of the error."""

    NO_CHANGING_COMMANDS = auto()
    """The file is text, but none of its commands changes a cluster."""
    OPAQUE_PROGRAM = auto()
    """The file is a program whose commands cannot be extracted."""
    UNREACHED_CHANGES = auto()
    """The program has commands that change a cluster, but none of them runs on a healthy one."""
    UNRECOGNIZED_LINE = auto()
    """At least one line was not recognized."""
    NO_RECOGNIZED_COMMAND = auto()
    """The file has commands, but none of them was recognized."""
    DELETE_WITHOUT_KICK = auto()
    """The file deletes a node and never kicks it."""
    UNKNOWN_PURPOSE = auto()
    """No command kicks or labels a node, so the procedure cannot be identified. Every line was recognized."""


class RunbookProblem(Enum):
    """The reason why a program's run could not be evaluated. It is the ``kind`` of the error."""

    NO_EFFECT = auto()
    """The program exited with code 0 and changed nothing."""


@dataclass(frozen=True, slots=True)
class RunbookStep:
    """A step with its source ``line`` and ``text``."""

    step: Step
    line: int
    text: str


@dataclass(frozen=True, slots=True)
class Runbook:
    """One procedure from the file ``name``, converted to steps.

    ``verb`` is its operation, such as ``remove``, and ``node`` is the node that it acts on. ``execution_method`` is the
    method by which the file was run: the built-in interpreter or the sandbox.
    """

    name: str
    verb: str
    line: int
    node: Node
    steps: tuple[RunbookStep, ...]
    unclear: tuple[UnrecognizedLine, ...]
    """The lines that are not understood or would fail."""
    exported: Plan | None = None
    """The exported plan, if ``ovnswap plan`` wrote this file."""
    wrong_for_bash: tuple[int, str] | None = None
    """The line and description of an encoding or line ending problem that would break bash."""
    untried: tuple[UnsimulatedCommand, ...] = ()
    """The recognized commands that cannot be simulated."""
    newcomer: Node | None = None
    """The new node of a replacement. ``node`` is the old one."""
    changes: int = 0
    """The number of changes that a program made, if it was evaluated only by running it."""
    fits: bool = False
    """Whether the runbook can run on this cluster unmodified."""
    execution_method: str = INTERPRETER_METHOD
    exported_commands: tuple[tuple[int, str], ...] = ()
    """The line and text of each command in an exported plan. The same step has other commands in another release."""

    @property
    def first_unsimulated_line(self) -> int:
        """The first line that cannot be simulated, or 0 if there is none. Later lines depend on its effect."""
        return min((command.line for command in self.unsimulated_commands), default=0)

    @property
    def unsimulated_commands(self) -> tuple[UnsimulatedCommand, ...]:
        """The commands that cannot be simulated or would fail."""
        return (
            *self.untried,
            *(UnsimulatedCommand(line.line, line.text, line.fails) for line in self.unclear if line.fails),
        )

    @property
    def manual_lines(self) -> frozenset[int]:
        """The lines that no lab can run as the operator would, because they open an editor or name no node.

        A recovery has none, because its commands run on the node that it recovers from.
        """
        if self.verb == PlanVerb.RECOVER:
            return frozenset()
        return frozenset(
            command.line for command in self.untried if command.why == UNKNOWN_HOST or _EDITOR.search(command.text)
        )

    def plan(self) -> Plan:
        """Return the procedure as a plan. Raise :class:`BadInput` if a line is not understood or would fail."""
        if self.unclear:
            raise build_not_understood_error(self.name, self.unclear)
        return self.simulated_plan()

    def simulated_plan(self) -> Plan:
        """Return a plan of the steps before the line :attr:`first_unsimulated_line`.

        A kick directly before that line is omitted, because the steps that complete the removal cannot be simulated.
        Raise :class:`BadInput` if any line is not understood.
        """
        unknown = [entry for entry in self.unclear if not entry.fails]
        if unknown:
            raise build_not_understood_error(self.name, unknown)
        written = [
            entry for entry in self.steps if not self.first_unsimulated_line or entry.line < self.first_unsimulated_line
        ]
        while self.first_unsimulated_line and written and isinstance(written[-1].step, Kick | ShowStatus):
            written.pop()
        steps = tuple(entry.step for entry in written)
        if self.exported is not None:
            return replace(self.exported, steps=steps)
        target_node = lookup.to_target(self.node)
        new_node = lookup.to_target(self.newcomer) if self.newcomer is not None else None
        old, new = (None, target_node) if self.verb == PlanVerb.ADD else (target_node, new_node)
        return Plan(ProcedureName.RUNBOOK, self.verb, old, new, steps, order=f"as written in {self.name}")


def build_not_understood_error(name: str, unclear: Sequence[UnrecognizedLine]) -> BadInput:
    first = next((line for line in unclear if line.exceeded_limit), unclear[0])
    more = f" (and {len(unclear) - 1} more)" if len(unclear) > 1 else ""
    seen = f"{name}:{first.line}: {first.describe(120)}{more}"
    return BadInput(seen, todo=first.format_fix(suggest_sandbox(name)), kind=ReadFailure.UNRECOGNIZED_LINE)


def suggest_sandbox(name: str, text: str = "") -> str:
    """Return a suffix for an error's fix that suggests running ``name`` in a sandbox, or "" if it is not a program."""
    data = text and name.endswith((".yml", ".yaml")) and not re.search(r"(?m)^\s*(?:- +)?hosts:", text)
    runs = source_file.interpreter_command(Path(name), text) and not data
    return f"; or {format_sandbox_advice(name)}" if runs else ""


def format_sandbox_advice(name: str) -> str:
    return f"run it in a sandbox: ovnswap gate {name}"


def format_execution_method(method: str) -> str:
    """Convert ``method``, the value of the JSON key ``way``, to a phrase for a human-readable report."""
    if method.startswith(INTERPRETER_METHOD):
        return f"run in the built-in interpreter{method.removeprefix(INTERPRETER_METHOD)}"
    return method
