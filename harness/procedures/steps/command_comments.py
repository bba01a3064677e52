"""Add trailing comments to the commands that steps print.

By default, a comment is a condition that the operator waits for before the next command. Other comments are tagged with
a :class:`CommentKind`, so that exported plans can present them correctly regardless of their wording.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from harness.util.tagged_text import tag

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
class PodDeletion:
    """The tag of a command that makes Kubernetes delete an ovn-central pod, on ``node`` if that is known.

    Exports insert the checks of the safety rules before this command.
    """

    node: str = ""


def with_comment(command: str, comment: str, kind: CommentKind) -> str:
    """Return ``command`` with a trailing comment of the given kind."""
    return tag(f"{command}  # {comment}", kind)
