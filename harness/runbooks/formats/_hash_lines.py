"""Decide whether a leading ``#`` is a root prompt or starts a comment, in a document without code blocks."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from harness.runbooks.formats.pasted_output import OutputDetector
from harness.runbooks.formats.source_file import SourceCommand

EXPECTED_CLEAR_PROMPT = (
    "the same prompt before every command in this file, or no prompts, because the leading # could be either a prompt "
    "or a comment"
)

_LEADING_HASH = re.compile(r"\s*(?:(?:[-*+]|\d+[.)])\s+)?#\s*")


def has_leading_hash(line: str) -> bool:
    """Check whether ``line`` starts with ``#``, possibly after a bullet or a list number."""
    return _LEADING_HASH.match(line) is not None


def is_hash_comment(commands: Sequence[SourceCommand], lines: Mapping[int, str]) -> bool:
    """Check whether every leading ``#`` in the document starts a comment.

    This is the case if more commands start their line than follow a ``#``, and none of the latter has output.
    ``commands`` is the result of reading each ``#`` as a prompt, and ``lines`` is the document by line number.
    """
    hashed = [command for command in commands if has_leading_hash(lines[command.line])]
    unprompted = [command for command in commands if _starts_with(lines[command.line].lstrip(), command)]
    return 0 < len(hashed) < len(unprompted) and not any(map(_has_output, hashed))


def find_ambiguous(commands: Sequence[SourceCommand], lines: Mapping[int, str]) -> list[SourceCommand]:
    """Return the commands after a ``#`` that the document does not show to be a prompt.

    A ``#`` directly before a command is a prompt if all commands start this way. It is also a prompt if this command
    and another one after a ``#`` have output, as in Kube-OVN's documentation. A single case is not enough, because a
    remark such as "Warning: ..." below a comment looks like output.
    """
    instructions = [command for command in commands if not command.aside]
    hashed = [command for command in instructions if has_leading_hash(lines[command.line])]
    prompted = [command for command in hashed if _follows_hash(command, lines[command.line])]
    if len(hashed) < len(instructions):
        with_output = list(filter(_has_output, prompted))
        prompted = with_output if len(with_output) > 1 else []
    prompted_lines = {command.line for command in prompted}
    return [command for command in hashed if command.line not in prompted_lines]


def _starts_with(text: str, command: SourceCommand) -> bool:
    return not command.aside and text.startswith(command.text.partition("\n")[0])


def _follows_hash(command: SourceCommand, line: str) -> bool:
    return _starts_with(_LEADING_HASH.sub("", line, count=1), command)


def _has_output(command: SourceCommand) -> bool:
    """Check whether the line directly below ``command`` is output."""
    below = command.line + len(command.text.splitlines())
    # In a terminal session, the parser also takes prose for output, so check the text again.
    return any(number == below and OutputDetector().is_output(text) for number, text in command.output)
