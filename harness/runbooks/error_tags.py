"""The kinds of errors that report why a runbook could not be read or run.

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
    """The reason why a program's run could not be evaluated. It is the ``kind`` of the error."""

    NO_EFFECT = auto()
    """The program exited with code 0 and changed nothing."""
