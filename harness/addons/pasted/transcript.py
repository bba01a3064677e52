"""Divides a terminal's log into commands and their outputs, and names the place of each fact in it.

A text without commands is one part: what it contains is recognised by its content, never by the command alone.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from harness.addons.cmdline import kubectl_options as kubectl
from harness.addons.cmdline.prompts import typed
from harness.addons.pasted.line_prefixes import bare
from harness.cluster import Database
from harness.cluster.status_precedence import Moment
from harness.errors import BadInput
from harness.util.terminal_text import plain

_ASKED = re.compile(r"status OVN_(?:North|South)bound$")
"""The end of a command that asks a server."""
_CLOSING = {"{": "}", "[": "]"}


@dataclass(frozen=True, slots=True)
class Text:
    """One text as somebody gave it. ``name`` is the file's name, for messages."""

    name: str
    content: str


@dataclass(frozen=True, slots=True)
class Source:
    """Where a fact stands. ``at`` is in seconds since 1970, None if unknown; ``command`` printed the text, "" if
    unknown; ``output`` is the line at which its output begins."""

    name: str
    line: int
    command: str = ""
    at: float | None = None
    output: int = 0

    @property
    def moment(self) -> Moment:
        """When it was printed. What one command prints is of one moment."""
        return Moment(self.at, self.name, self.output)

    def __str__(self) -> str:
        return f"{self.name}, line {self.line}"

    def refused(self, seen: str, *, why: str = "", todo: str = "") -> BadInput:
        """An error for unusable content at this place."""
        return BadInput(f"{self}: {seen}", why=why, todo=todo)


@dataclass(frozen=True, slots=True)
class Section:
    """The output of one command in the text ``name``. ``command`` and ``host`` are "" if they are unknown; ``line`` is
    the number of the first line of ``text``, from 1; ``at`` is when it was printed (:class:`Source`)."""

    name: str
    command: str
    line: int
    text: str
    host: str = ""
    at: float | None = None

    def lines(self) -> list[tuple[int, str]]:
        """The output's lines with their numbers."""
        return list(enumerate(self.text.split("\n"), self.line))

    def source(self, line: int = 0) -> Source:
        """The origin of what is in that line, or of the whole output."""
        return Source(self.name, line or self.line, self.command, self.at, self.line)


def sections(given: Text) -> Iterator[Section]:
    """The parts of a text in order, one for each command, even if it printed nothing. Together they have all lines
    except the commands."""
    text = bare(plain(given.content))
    command = host = ""
    begin = position = 0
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
            closed = line_end(last + 1)  # a JSON text is passed over at once
            lines += text.count("\n", end, closed)
            after = closed + 1
        elif opening in _CLOSING:
            unclosed += opening
        elif (found := typed(line)) is not None:
            if position > begin or command:
                yield Section(given.name, command, first, text[begin : position - 1], host)
            command, host = found
            while after <= len(text):
                end = line_end(after)
                rest = text[after:end].strip()
                if command.endswith("\\"):
                    command = f"{command[:-1].rstrip()} {rest.removeprefix('> ')}"
                elif "appctl" in command and not _ASKED.search(command) and _ASKED.search(f"{command}{rest}"):
                    command = f"{command}{rest}"  # the terminal has wrapped it
                else:
                    break
                after, lines = end + 1, lines + 1
            begin, first = after, number + lines
        position, number = after, number + lines
    if begin < len(text) or command:
        yield Section(given.name, command, first, text[begin:], host)


# -- what a command asked for ----------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Asked:
    """What a command says about its output; "" and None if it does not.

    ``names``: the objects that it was limited to; ``pod`` and ``host``: where it ran.
    """

    program: str = ""
    words: tuple[str, ...] = ()
    namespace: str = ""
    pod: str = ""
    host: str = ""
    database: Database | None = None

    @property
    def lists_some(self) -> bool:
        """Whether it was limited to some objects, by names, a label or a field."""
        rest = [word for word in self.words if not word.startswith("-")]
        named = any("/" in word for word in rest[1:2]) or len(rest) > 2
        return "get" in self.words and (named or any(word.startswith("--field-selector") for word in self.words))


_FORMAL = ("container", "context", "kubeconfig", "output", "selector")
"""Options that say nothing about which objects were asked for."""
_POD = re.compile(r"(?<![a-z0-9.-])ovn-central-[a-z0-9.-]+")
"""Also in the path of its log on the node."""
_CLIENTS = ("kubectl", "kubecolor", "k", "oc", "helm")
"""Programs that answer for the cluster, on whatever host they are typed."""
_ENDS = ("|", "||", "&&", ";", ">", ">>", "2>&1")


def asked(section: Section) -> Asked:
    """What the section's command says about its output. Only the part before a pipe counts: filters follow it."""
    try:
        words = shlex.split(section.command)
    except ValueError:  # a quote that is not closed
        words = section.command.split()
    ends = [n for n, word in enumerate(words) if word in _ENDS or word.endswith(";")]
    words = [word.rstrip(";") for word in words[: ends[0] + words[ends[0]].endswith(";")]] if ends else words
    while words and ("=" in words[0].partition("/")[0] or words[0] in ("sudo", "time", "watch", "nohup", "command")):
        words = words[1:]
        while words and words[0].startswith("-"):
            words = words[2:] if words[0] == "-n" else words[1:]
    if not words:
        return Asked(host=section.host)
    program, *rest = words
    inside: list[str] = []
    if "--" in rest:
        at = rest.index("--")
        rest, inside = rest[:at], rest[at + 1 :]
    namespace, plain_words = "", []  # kubectl's other arguments, without formal options
    for part in kubectl.parts(rest):
        if isinstance(part, str):
            plain_words.append(part)
        elif part.name == "namespace":
            namespace = part.value
        elif part.name not in _FORMAL:
            plain_words += part.typed
    pod = _POD.search(" ".join(rest))
    named = ((db, word) for db in Database for word in (*rest, *inside))
    database = next((db for db, word in named if word in (db.value, db.schema) or f"ovn{db.value}_db" in word), None)
    host = "" if program in _CLIENTS else section.host
    if program == "ssh" and plain_words:
        host, plain_words = plain_words[0].rpartition("@")[2], plain_words[1:]
    said = tuple(inside or plain_words)
    return Asked(program, said, namespace, pod[0] if pod is not None else "", host, database)
