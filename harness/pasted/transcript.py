"""Split a terminal log into commands and their output, and track the source location of each fact.

A section is one command with its output. Input without commands forms a single section. Output is recognized by its
content, never by the command alone.

Users and tools add line prefixes, which are stripped: quote markers, bullets, numbers, timestamps and table borders.

Output belongs to a pod or host only if its command shows that. A repair kicks the server that reports damage, so output
must not be assigned to a member by default.
"""

import re
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import Enum, auto

from harness.cluster import Database
from harness.cluster.status_precedence import Moment
from harness.errors import BadInput
from harness.shell.cmdline.detect import parse_command_line
from harness.util.kubectl_arguments import parse_kubectl_arguments
from harness.util.terminal_text import plain

_STATUS_QUERY = re.compile(r"status OVN_(?:North|South)bound$")
"""The end of a command that queries a server's status."""
_CLOSING = {"{": "}", "[": "]"}

_TIMESTAMP_PATTERN = (
    r"\[?(?P<date>[0-9]{4}-[0-9]{2}-[0-9]{2})[T ](?P<clock>[0-9]{2}:[0-9]{2}:[0-9]{2})(?:[.,][0-9]+)?"
    r"(?P<zone>Z|[+-][0-9]{2}:?[0-9]{2})?\]?"
)
_TIME_OF_DAY_PATTERN = r"(?:[A-Z][a-z]{2} +[0-9]{1,2} )?\[?[0-9]{2}:[0-9]{2}:[0-9]{2}(?:[.,][0-9]+)?\]?"
_BULLET_PATTERN = r"[-*+\u2022\u2023\u2013]"
_LINE_PREFIX_PATTERN = re.compile(
    rf"\s*(?:>\s?|{_BULLET_PATTERN}\s+|[0-9]{{1,6}}(?:[.):|]\s*|\s+)|{_TIMESTAMP_PATTERN}\s+|{_TIME_OF_DAY_PATTERN}\s+|\[pod/\S+\]\s+|`+)"
)
_QUOTE_MARKER_PATTERN = re.compile(r"^(?<!<none\n)(?<!<unknown\n)(?<!<invalid\n)(?:> ?)+", re.M)
"""Quote markers, excluding the ``>`` of a value such as ``<none>`` that a terminal wrapped onto a new line."""
_CODE_FENCE_PATTERN = re.compile(r"(?:^[ \t]*|(?<=[^`\s]))`{3,}[ \t]*$", re.M)
_TABLE_ROW_PATTERN = re.compile(r"^[ \t]*\|.*\|[ \t]*$", re.M)
_TABLE_SEPARATOR_PATTERN = re.compile(r"[\s|:-]+")
_COMMON_PREFIXES = tuple(
    re.compile(rf"^{pattern}", re.M)
    for pattern in (
        rf"{_TIMESTAMP_PATTERN}[ \t]",
        rf"{_TIME_OF_DAY_PATTERN}[ \t]",
        r" *[0-9]{1,6}(?:\t|[.):|] ?|  )",
        rf"{_BULLET_PATTERN} ",
        r"\[pod/\S+\] ",
    )
)
"""Prefixes that are stripped only if most lines of an input have them."""
SAMPLE_LINES = 60
"""The number of lines sampled to detect a common prefix."""
MAX_PREFIXES = 4
"""The maximum number of consecutive prefixes on a line. For example, ``> - `` has two."""

_SEPARATOR = re.compile(r";|&&|\|\||\s&\s")
_SSH = re.compile(r"(?<![\w.-])ssh\s")
_EXEC = re.compile(r"\sexec\s")
_KUBECTL = re.compile(r"\bkubectl\b|\bko\s|\bdbstatus\b")
_CONTAINER_RUNTIME = re.compile(r"\b(?:crictl|ctr|docker|nerdctl|podman)\s")


class InputProblem(Enum):
    """The ``kind`` of an input error."""

    CONFLICT = auto()
    COLLECTION_FAILED = auto()
    NO_INFORMATION = auto()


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
    text = _strip_common_prefixes(plain(given.content))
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
    for part in parse_kubectl_arguments(rest):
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


def _strip_common_prefixes(text: str) -> str:
    """Return ``text`` without quote markers, table borders, Markdown fences and common line prefixes."""
    if text.startswith(">") or "\n>" in text:
        text = _QUOTE_MARKER_PATTERN.sub("", text)
    if "```" in text:
        text = _CODE_FENCE_PATTERN.sub("", text)
    if text.lstrip().startswith("|") or "\n|" in text:
        text = _TABLE_ROW_PATTERN.sub(
            lambda match: "" if _TABLE_SEPARATOR_PATTERN.fullmatch(match[0]) else match[0].replace("|", "  ").strip(),
            text,
        )
    for _ in range(MAX_PREFIXES):
        sample = [line for line in text[: SAMPLE_LINES * 500].split("\n") if line.strip()][:SAMPLE_LINES]
        if indent := min((len(line) - len(line.lstrip(" ")) for line in sample), default=0):
            text = re.sub(rf"^ {{1,{indent}}}", "", text, flags=re.M)
            sample = [line[indent:] for line in sample]
        common = next(
            (
                prefix
                for prefix in _COMMON_PREFIXES
                if sum(prefix.match(line) is not None for line in sample) > 0.8 * len(sample)
            ),
            None,
        )
        # Under three lines are too few to prove a common prefix, unless it is a timestamp, which users do not type.
        if common is None or (len(sample) < 3 and common not in _COMMON_PREFIXES[:2]):
            break
        text = common.sub("", text)
    return text


def strip_line_prefixes(line: str, is_known: Callable[[str], bool]) -> str:
    """Strip prefixes from ``line``, one at a time, until the predicate ``is_known`` accepts the rest.

    If it never does, return the line with only its surrounding whitespace removed.
    """
    stripped = rest = line.strip()
    for _ in range(MAX_PREFIXES + 1):
        if is_known(rest):
            return rest
        match = _LINE_PREFIX_PATTERN.match(rest)
        if match is None:
            break
        rest = rest[match.end() :].rstrip(" |`")
    return stripped


def leading_timestamp(line: str) -> float | None:
    """Return the leading timestamp of ``line`` (``kubectl logs --timestamps``, ``ts``) as Unix time, or None."""
    match = re.match(rf"\s*(?:>\s?)?{_TIMESTAMP_PATTERN}\s", line)
    return parse_timestamp(f"{match['date']}T{match['clock']}{match['zone'] or 'Z'}") if match is not None else None


def parse_timestamp(text: str) -> float | None:
    """Convert an RFC 3339 time or common ``date`` output to Unix time. Return None for other text."""
    text = text.strip()
    if re.fullmatch(r"[0-9]{9,11}", text):
        return float(text)
    try:
        parsed = datetime.fromisoformat(text.replace("Z", "+00:00"))
        return (parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)).timestamp()
    except ValueError:
        pass
    # Accept only UTC, because other time zone abbreviations are ambiguous.
    words = text.split()
    if "UTC" not in words and "GMT" not in words:
        return None
    rest = " ".join(word for word in words if word not in ("UTC", "GMT"))
    clock = "%I:%M:%S %p" if "AM" in words or "PM" in words else "%H:%M:%S"
    for form in (f"%a %b %d {clock} %Y", f"%a %d %b %Y {clock}"):
        try:
            return datetime.strptime(rest, form).replace(tzinfo=UTC).timestamp()
        except ValueError:
            continue
    return None


def without_uncertain_origin(section: CommandSection, command: ParsedCommand) -> ParsedCommand:
    """Return ``command`` without its pod or host, if the output in ``section`` may come from another one."""
    if is_loop(section.command) or _has_several_targets(section, command):
        return replace(command, pod="", host="")
    if _leaves_host(section.command, command.program):
        return replace(command, host="")
    return command


def _has_several_targets(section: CommandSection, first: ParsedCommand) -> bool:
    """Check whether a later command on the same line runs in another pod or on another host than the ``first``."""
    for text in _SEPARATOR.split(section.command)[1:]:
        if _SSH.search(text) or _EXEC.search(text):
            later = parse_command(replace(section, command=text))
            if (later.pod, later.host) != (first.pod, first.host):
                return True
    return False


def _leaves_host(text: str, program: str) -> bool:
    """Check whether a command queries another machine than the host in its prompt, or the target of its first ssh."""
    known_logins = 1 if program == "ssh" else 0
    if len(_SSH.findall(text)) > known_logins or _KUBECTL.search(text):
        return True
    # An alias can hide kubectl, so an exec is local only if it uses a container runtime.
    return _EXEC.search(text) is not None and _CONTAINER_RUNTIME.search(text) is None
