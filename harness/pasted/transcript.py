"""Split a terminal log into commands and their output, and track the source location of each fact.

A section is one command with its output. Input without commands forms a single section. Output is recognized by its
content, never by the command alone.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, auto

from harness.cluster import Database
from harness.cluster.status_precedence import Moment
from harness.errors import BadInput
from harness.pasted.line_prefixes import strip_common_prefixes
from harness.shell.cmdline import kubectl_options
from harness.shell.cmdline.prompts import parse_command_line
from harness.util.terminal_text import plain

_STATUS_QUERY = re.compile(r"status OVN_(?:North|South)bound$")
"""The end of a command that queries a server's status."""
_CLOSING = {"{": "}", "[": "]"}


class InputProblem(Enum):
    """The ``kind`` of an input error."""

    CONFLICT = auto()
    COLLECTION_FAILED = auto()


@dataclass(frozen=True, slots=True)
class Text:
    """One input as the user provided it. ``name`` is the file name to show in messages."""

    name: str
    content: str


@dataclass(frozen=True, slots=True)
class InputLocation:
    """The location of a fact in the input.

    Attributes:
        command: The command that printed it, or "" if unknown.
        at: The Unix time at which it was printed, or None if unknown.
        output: The line on which the command's output starts.
    """

    name: str
    line: int
    command: str = ""
    at: float | None = None
    output: int = 0

    @property
    def moment(self) -> Moment:
        """The time and input position of the command output that contains this fact, for ordering facts."""
        return Moment(self.at, self.name, self.output)

    def __str__(self) -> str:
        return f"{self.name}, line {self.line}"

    def input_error(self, seen: str, *, why: str = "", todo: str = "") -> BadInput:
        """Return an error for invalid content at this location."""
        return BadInput(f"{self}: {seen}", why=why, todo=todo)

    def conflict(self, seen: str, *, why: str = "", todo: str = "") -> BadInput:
        """Return an error for well-formed values that contradict each other. ``status`` reports it as a finding."""
        return BadInput(f"{self}: {seen}", why=why, todo=todo, kind=InputProblem.CONFLICT)


@dataclass(frozen=True, slots=True)
class CommandSection:
    """The output of one command in the input ``name``.

    ``command`` and ``host`` are "" if unknown. ``line`` is the 1-based number of the first line of ``text``. ``at`` is
    the time of the output, as in :class:`InputLocation`.
    """

    name: str
    command: str
    line: int
    text: str
    host: str = ""
    at: float | None = None

    def lines(self) -> list[tuple[int, str]]:
        """Return the output as (line number, text) pairs."""
        return list(enumerate(self.text.split("\n"), self.line))

    def source(self, line: int = 0) -> InputLocation:
        """Return the source location of ``line``, or of the start of the output by default."""
        return InputLocation(self.name, line or self.line, self.command, self.at, self.line)


def split_sections(given: Text) -> Iterator[CommandSection]:
    """Yield one section per command in order, even if the command printed nothing.

    Together, the sections contain every line except the commands themselves.
    """
    text = strip_common_prefixes(plain(given.content))
    command = host = ""
    section_start = position = 0
    first = number = 1
    unclosed = ""

    def line_end(start: int) -> int:
        return at if (at := text.find("\n", start)) >= 0 else len(text)

    while position <= len(text):
        end = line_end(position)
        line = text[position:end]
        after, lines = end + 1, 1
        opening = line.rstrip() if line[:1] in _CLOSING else ""
        if opening in _CLOSING and opening not in unclosed and (last := text.find(f"\n{_CLOSING[opening]}", end)) >= 0:
            closed = line_end(last + 1)  # Skip a whole JSON document in one step.
            lines += text.count("\n", end, closed)
            after = closed + 1
        elif opening in _CLOSING:
            unclosed += opening
        elif (prompt := parse_command_line(line)) is not None:
            if position > section_start or command:
                yield CommandSection(given.name, command, first, text[section_start : position - 1], host)
            command, host = prompt
            while after <= len(text):
                end = line_end(after)
                rest = text[after:end].strip()
                if command.endswith("\\"):
                    command = f"{command[:-1].rstrip()} {rest.removeprefix('> ')}"
                elif (
                    "appctl" in command
                    and not _STATUS_QUERY.search(command)
                    and _STATUS_QUERY.search(f"{command}{rest}")
                ):
                    command = f"{command}{rest}"  # The terminal wrapped the command.
                else:
                    break
                after, lines = end + 1, lines + 1
            section_start, first = after, number + lines
        position, number = after, number + lines
    if section_start < len(text) or command:
        yield CommandSection(given.name, command, first, text[section_start:], host)


# Parsing the command of a section.


@dataclass(frozen=True, slots=True)
class ParsedCommand:
    """The context that a command provides for its output. Unknown values are empty or None.

    ``words`` holds the arguments, including any object names. ``pod`` and ``host`` identify where the command ran.
    """

    program: str = ""
    words: tuple[str, ...] = ()
    namespace: str = ""
    pod: str = ""
    host: str = ""
    database: Database | None = None

    @property
    def lists_some(self) -> bool:
        """Whether the command is a ``get`` that is limited to specific objects by name or by a field selector."""
        rest = [word for word in self.words if not word.startswith("-")]
        named = any("/" in word for word in rest[1:2]) or len(rest) > 2
        return "get" in self.words and (named or any(word.startswith("--field-selector") for word in self.words))


_IGNORED_OPTIONS = ("container", "context", "kubeconfig", "output", "selector")
"""Options that are omitted from ``ParsedCommand.words``."""
_POD = re.compile(r"(?<![a-z0-9.-])ovn-central-[a-z0-9.-]+")
"""An ovn-central pod name, which also appears in the path of the pod's log on the node."""
_CLIENTS = ("kubectl", "kubecolor", "k", "oc", "helm")
"""Programs whose output describes the cluster, regardless of the host on which they run."""
_ENDS = ("|", "||", "&&", ";", ">", ">>", "2>&1")


def is_loop(command: str) -> bool:
    """Return whether ``command`` runs on several pods or nodes, so that its output is not from a single one."""
    return re.search(r"(?:^|[\s;|(])(?:for|while|xargs|ansible|pdsh|pssh)\s", command) is not None


def parse_command(section: CommandSection) -> ParsedCommand:
    """Parse the section's command. Ignore everything after the first pipe, separator or redirection."""
    try:
        words = shlex.split(section.command)
    except ValueError:  # The command has an unclosed quote.
        words = section.command.split()
    ends = [n for n, word in enumerate(words) if word in _ENDS or word.endswith(";")]
    words = [word.rstrip(";") for word in words[: ends[0] + words[ends[0]].endswith(";")]] if ends else words
    while words and ("=" in words[0].partition("/")[0] or words[0] in ("sudo", "time", "watch", "nohup", "command")):
        words = words[1:]
        while words and words[0].startswith("-"):
            words = words[2:] if words[0] == "-n" else words[1:]
    if not words:
        return ParsedCommand(host=section.host)
    program, *rest = words
    inside: list[str] = []
    if "--" in rest:
        at = rest.index("--")
        rest, inside = rest[:at], rest[at + 1 :]
    # plain_words collects the arguments other than the namespace and the options in _IGNORED_OPTIONS.
    namespace, plain_words = "", []
    for part in kubectl_options.parse_kubectl_arguments(rest):
        if isinstance(part, str):
            plain_words.append(part)
        elif part.name == "namespace":
            namespace = part.value
        elif part.name not in _IGNORED_OPTIONS:
            plain_words += part.typed
    pod = _POD.search(" ".join(rest))
    named = ((db, word) for db in Database for word in (*rest, *inside))
    database = next((db for db, word in named if word in (db.value, db.schema) or f"ovn{db.value}_db" in word), None)
    host = "" if program in _CLIENTS else section.host
    if program == "ssh" and plain_words:
        host, plain_words = plain_words[0].rpartition("@")[2], plain_words[1:]
    arguments = tuple(inside or plain_words)
    return ParsedCommand(program, arguments, namespace, pod[0] if pod is not None else "", host, database)
