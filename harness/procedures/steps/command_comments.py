"""The commands of steps that have a special trailing comment, or that delete a pod.

By default, a comment is a condition that the operator waits for before the next command. Other comments have
a :class:`CommentKind`, so that exported plans can present them correctly regardless of their wording.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

CONDITION_PREFIX = "until "
"""The prefix of comments that state a condition. Exported plans omit it."""


class CommentKind(Enum):
    """The kinds of trailing comments, other than the default: a condition to wait for before the next command."""

    REMARK = auto()
    """Background information that needs no action."""
    INSTRUCTION = auto()
    """An action for the operator to take after the command."""
    LOCATION = auto()
    """Where to run the command, in more detail than the node name."""


@dataclass(frozen=True, slots=True)
class CommentedCommand:
    """A command with a trailing comment that is not a condition."""

    command: str
    comment: str
    kind: CommentKind

    def __str__(self) -> str:
        return f"{self.command}  # {self.comment}"


@dataclass(frozen=True, slots=True)
class PodDeletion:
    """A command that makes Kubernetes delete an ovn-central pod, on ``node`` if that is known.

    Exports insert the checks of the safety rules before this command. ``remark`` is an optional trailing comment.
    """

    command: str
    node: str = ""
    remark: str = ""

    def __str__(self) -> str:
        return f"{self.command}  # {self.remark}" if self.remark else self.command


StepCommand = str | CommentedCommand | PodDeletion
"""One of a step's own commands. ``str()`` returns the line to print."""
