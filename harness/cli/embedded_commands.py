"""Find the ovnswap commands that a message mentions, and parse them into arguments.

Findings and errors are created without knowing how the user selected the cluster. The commands that they suggest
therefore lack options such as ``--context``, which :mod:`harness.cli.suggestions` inserts afterwards.

The parser matches only whole words, so ``--with`` does not match in ``--without``. It reads the word after an operation
such as ``remove`` as that operation's argument. If a message mentions a command without meaning it to be run, put the
command in backticks or end the clause with it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

_PLAN_COMMANDS = ("plan", "apply", "check", "guide", "rehearse")
_OTHER_COMMANDS = ("status", "resume", "abort", "verify", "lock show")
_VERBS_WITH_OPERAND = ("remove", "add", "repair", "readdress", "restore", "replace")
_FLAGS = ("--accept-stall", "--reconcile", "--from-kubernetes", "--rollback", "--defer-ovs-restart")
_OPTIONS_WITH_VALUE = (
    "--gone",
    "--accept-finding",
    "--copy",
    "--with",
    "--database",
    "--procedure",
    "--ovs-batch-size",
)

_COMMAND_START_PATTERN = re.compile(
    rf"(?:\bovnswap |(?<=, )|(?<=\bor ))({'|'.join((*_PLAN_COMMANDS, *_OTHER_COMMANDS))})(?![\w-])"
)
"""The name of a command. In a list of commands, only the first has to start with ``ovnswap``."""
_WORD = re.compile(r""" ((?:'[^']*'|"'")+|[^\s,;()`]*[^\s,;()`.:])""")
"""The next shell word, without the punctuation of the surrounding sentence."""


@dataclass(frozen=True, slots=True)
class EmbeddedCommand:
    """A command in a message. ``arguments`` keep their shell quotes, and ``end`` is the offset after the last one."""

    name: str
    arguments: tuple[str, ...]
    end: int


def find_commands(message: str) -> Iterator[EmbeddedCommand]:
    """Yield each ovnswap command in ``message`` that may still need the options that select a cluster.

    Such a command has no options, or only options that configure a procedure, such as ``--with``. A command with any
    other option is assumed to be complete, and is skipped.
    """
    position = 0
    while start := _COMMAND_START_PATTERN.search(message, position):
        command = _parse_command(message, start[1], start.end())
        position = command.end if command is not None else start.end()
        if command is not None:
            yield command


def _parse_command(message: str, name: str, position: int) -> EmbeddedCommand | None:
    arguments: list[str] = []
    needs_verb, needs_operand = name in _PLAN_COMMANDS, False
    while match := _WORD.match(message, position):
        word = match[1]
        if needs_verb:
            if word not in (*_VERBS_WITH_OPERAND, "recover"):
                return None
            needs_verb, needs_operand = False, word in _VERBS_WITH_OPERAND
        elif needs_operand:
            if not re.match(r"[\w\[/.~']", word):
                return None
            needs_operand = False
        elif word in (*_FLAGS, *_OPTIONS_WITH_VALUE):
            needs_operand = word in _OPTIONS_WITH_VALUE
        elif word.startswith("-"):
            return None
        else:
            break
        arguments.append(word)
        position = match.end()
    return None if needs_verb or needs_operand else EmbeddedCommand(name, tuple(arguments), position)
