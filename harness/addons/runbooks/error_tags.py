"""Tags that tell why a runbook could not be read or is incomplete (see :mod:`harness.util.tagged_text`).

The lint and gate commands use them to decide whether to run a file that they could not read.
"""

from __future__ import annotations

from enum import Enum, auto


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
    """Tags for the messages about a runbook line, a lint finding or a run, so that no caller matches their text."""

    EXECUTION_LIMIT = auto()
    """The line was not recognized because the interpreter reached its limit on loops or on the size of a value."""
    OMISSION = auto()
    """The lint finding reports a missing step. If the program failed early, it may just not have reached that step."""
    NO_EFFECT = auto()
    """The program exited with code 0 and changed nothing."""
