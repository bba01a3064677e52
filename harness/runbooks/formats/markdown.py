"""Extract a runbook's headings and commands, with the prose above and the output below each command.

The input can be Markdown, wiki markup, text copied from a browser or a terminal session. In a code block, every line is
a command, output or unrecognized. Outside code blocks, :mod:`.inline_commands` finds the commands.

HTML, quote markers, comments and struck-out text are removed first, and HTML inline code is converted to backticks. In
a document without code blocks, a leading ``#`` can be a root prompt or start a comment.

A runbook often shows the content of a Helm values file, and leaves it to the operator to save or edit that file. Such
values are passed to the runbook's ``helm upgrade`` commands.
"""

import html
import json
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import reduce
from itertools import takewhile
from textwrap import dedent
from typing import Any

from harness.emulator.helm.command import HelmError
from harness.emulator.helm.upgrade import has_central_values
from harness.emulator.helm.values import SHOWN_VALUES_VARIABLE, merge_values, parse_values_file
from harness.runbooks.formats import ansible, hosts, inline_commands
from harness.runbooks.formats.source_file import Heading, SourceCommand, encode_placeholders, is_complete_command
from harness.shell.cmdline import detect
from harness.shell.cmdline.detect import parse_prompted_command
from harness.util import terminal_text

_MULTILINE_START = re.compile(
    r"(?:for|while|until|if|case|function)\s|\w+\s*\(\)|.*<<-?\s*['\"\\]?\w|.*\\$|(?:.*(?:[{|]|&&)\s*)?\(?$"
    r"|.*; *(?:do|then)\s*$"
)
_CODE_FENCE_PATTERN = re.compile(
    r"\s*(?:(?:[-*+]|\d+[.)])\s+)?(```+|~~~+|\{code\b|\{noformat\b|<pre\b|<syntaxhighlight\b|\[code\b)[^\w]*(\w*)"
)
_CLOSING_FENCES = {
    "{code": "{code}",
    "{noformat": "{noformat}",
    "<pre": "</pre>",
    "<syntaxhighlight": "</syntaxhighlight>",
    "[code": "[/code]",
}
_OUTPUT_LANGUAGES = (
    "yaml",
    "yml",
    "json",
    "text",
    "txt",
    "output",
    "log",
    "diff",
    "ini",
    "toml",
    "mermaid",
    "plaintext",
)
"""Code block languages that hold output or data. Lines in them that are not commands are not meant to be run."""
_MANIFEST_LANGUAGES = ("yaml", "yml", "json")
"""Code block languages that hold manifests, whose containers may run commands."""
_EXPECTED_OUTSIDE_MANIFEST = "this command outside the manifest, because lint does not interpret container commands"
_HEADING_PATTERN = re.compile(r"#{1,6}\s+(.*)|(.*)¶\s*$")
_EXPECTED_CONSISTENT_PROMPTS = (
    "a prompt before every command in this block, because the leading # could be either a prompt or a comment"
)
_MAX_COMMAND_LINES = 200
"""The maximum number of lines in a multiline command, such as a loop or function."""
_MAX_PARSE_ATTEMPTS = 800
"""The maximum number of parse attempts per runbook to find where multiline commands end. This bounds the run time."""
_ROLLBACK_HEADING_PATTERN = re.compile(
    r"(#{1,6}) +(?:[\d.、)（）一二三四五六七八九十 ]*|(?:step|步骤) *\w+[.:：] *)"
    r"(?:roll ?back|back ?out|undo|回滚|回退)",
    re.IGNORECASE,
)

_HTML_COMMENT_PATTERN = re.compile(r"<!--.*?-->", re.DOTALL)
_STRIKETHROUGH_PATTERN = re.compile(r"~~[^~\n]+~~|<(del|s|strike)>[^\n]*?</\1>")
_BLOCKQUOTE_PATTERN = re.compile(r"\s*(?:>\s?)+")
_INVISIBLE_CHARACTERS = re.compile("[\u200b\u200c\u200d\u2060\ufeff\u00ad]")
_HTML_ENTITY_PATTERN = re.compile(r"&(?:lt|gt|amp|quot|nbsp|apos|#\d+|#x[0-9a-fA-F]+);")
_CODE_BLOCK_TAG_PATTERN = re.compile(r"(<pre(?: [^<>]*)?>|</pre>|\{code(?::[^{}]*)?\}|\{noformat\})")
_CODE_BLOCK = re.compile(r"(<pre(?: [^<>]*)?>)[ \t]*(?:<span></span>)?<code(?: [^<>]*)?>|</code>[ \t]*(</pre>)")
_ELEMENT_BOUNDARY_PATTERN = re.compile(r"(?=<(?:h[1-6]|p|li|div)[ >])|(?<=</h[1-6]>)")
"""The positions at which a line of minified HTML is split."""
_TAG_REPLACEMENTS = (
    (re.compile(r"</?(?:code|kbd|samp|tt)(?: [^<>]*)?>"), "`"),
    (re.compile(r"</?(?:td|th)(?: [^<>]*)?>"), " | "),
    (re.compile(r"<li(?: [^<>]*)?>"), "- "),
    (re.compile(r"<h[1-6](?: [^<>]*)?>"), "## "),
    (
        re.compile(
            r"</?(?:a|b|blockquote|body|br|div|em|head|html|i|li|ol|p|section|span|strong|table|tbody|thead|tr|u|ul|"
            r"h[1-6])(?: [^<>]*)?/?>"
        ),
        "",
    ),
)
_HTML_DOCUMENT_PATTERN = re.compile(r"</(?:a|code|div|kbd|li|p|pre|samp|span|strong|td|tt)>")

_KUBECTL_RESULT_WORDS = (
    r"(?:un)?labeled|not labeled|scaled|paused|resumed|patched|deleted|evicted|cordoned|uncordoned|drained|restarted|"
    r"created|configured|unchanged|annotated|edited|condition met"
)
_OUTPUT_LINE_PATTERN = re.compile(
    "|".join(
        (
            r"[0-9a-f]{4}$",
            r"(?:Name|Cluster ID|Server ID|Address|Status|Role|Term|Leader|Vote|Election timer|Log|Remotes[^:]*): ?.*",
            r"(?:Last Election|Entries not yet|Connections:|Disconnections:|Servers:|status: ).*",
            r"(?:Adding|Removing) server.*",
            r"[0-9a-f]{4} \([0-9a-f]{4} at .*",
            r"(?:started removal|sent removal request to leader|failed to send removal request)$",
            r"unknown (?:server|cluster)$",
            r"\S+ +\d+/\d+ +[A-Z]\w+(?::\S+)? +\d+.*",  # A pod row.
            r"\S+ +(?:Not)?Ready\S* +\S+ +\d+\w+ +v\d.*",  # A node row.
            rf"(?:pod |node |release )?\S+ (?:already )?(?:{_KUBECTL_RESULT_WORDS})(?: \(.*\))?$",
            r"\S+ +[0-9a-f.:\[\],]+:\d+(?: \+ \d+ more\.\.\.)? +[\ddhms]+$",  # An Endpoints row.
            r"(?:- )?(?!(?:[\w.]+\.)?(?:command|shell|cmd|script|run|exec):)[\w./-]+:(?: [\w.,:-]+)?$",  # YAML
            r"\S+ env updated$",
            r"evicting pod \S+$",
            r"Waiting for (?:deployment|daemon set|pods?) .*",
            r"(?:deployment|daemon set) \S+ successfully rolled out$",
            r"(?:Defaulted container|Warning:|WARNING:|error:|Error from server|Error:|ovs-appctl:|ovn-appctl:) ?.*",
            r"Release \"\S+\" has been .*",
            r"\* \S.*",  # Output of the OVN start script.
            r"[\w.-]+: (?:[\w.-]+ )*(?:error|warning|failed)\b.*",
            r"\[?\d{4}-\d\d-\d\d[T ]\d\d:.*",
            r"cookie=0x.*|[|`](?:--| {3}).*",
            r"\[?[\w.-]+@[^#$]{1,80}[#$]$",  # A prompt without a command.
            r"\.\.\.$|\[\.\.\.\]$|…$",
        )
    )
)
_TABLE_HEADER_PATTERN = re.compile(r"[A-Z][A-Z()_-]+(?:\s+[A-Z(][A-Z()_-]*)+")
"""The header row of a kubectl table."""

EXPECTED_CLEAR_PROMPT = (
    "the same prompt before every command in this file, or no prompts, because the leading # could be either a prompt "
    "or a comment"
)

_LEADING_HASH = re.compile(r"\s*(?:(?:[-*+]|\d+[.)])\s+)?#\s*")


def parse_runbook_parts(text: str) -> list[SourceCommand | Heading]:
    """Return the commands and headings in order, excluding the rollback section (see :func:`find_rollback_lines`).

    If the runbook shows Helm values, they are passed to its ``helm upgrade`` commands.
    """
    all_parts, rollback_lines = _parse_document(strip_markup(text)), find_rollback_lines(text)
    commands = {part.text for part in all_parts if isinstance(part, SourceCommand) and not part.aside}
    kept = (part for part in all_parts if part.line not in rollback_lines)
    return [part for part in kept if isinstance(part, Heading) or not part.aside or part.text not in commands]


def find_rollback_lines(text: str) -> range:
    """Return the line numbers of the rollback section after the procedure, which a successful run never executes."""
    first, level, fenced, has_commands = 0, 0, False, False
    for number, line in enumerate(lines := text.splitlines(), 1):
        fenced = fenced is not line.lstrip().startswith(("```", "~~~"))
        if first and not fenced and re.match(rf"#{{1,{level}}} ", line):
            return range(first, number)
        if not first and not fenced and has_commands and (heading := _ROLLBACK_HEADING_PATTERN.match(line)):
            first, level = number, len(heading[1])
        has_commands = has_commands or re.search(r"\b(?:kick|label|scale|set env|helm|delete)\b.* ", line) is not None
    return range(first, len(lines) + 1) if first else range(0)


def _parse_document(numbered: list[tuple[int, str]]) -> list[SourceCommand | Heading]:
    """Return all commands and headings. Without code blocks, the whole document decides what a leading ``#`` means."""
    parser = _RunbookParser(numbered)
    parts = list(parser.parse_parts())
    if parser.has_code_blocks:
        _attach_shown_values([part for part in parts if isinstance(part, SourceCommand)], parser.output_blocks)
        return parts
    commands, lines = [part for part in parts if isinstance(part, SourceCommand)], dict(numbered)
    if is_hash_comment(commands, lines):
        return list(_RunbookParser(numbered, is_hash_comment=True).parse_parts())
    for command in _find_ambiguous(commands, lines):
        command.aside = EXPECTED_CLEAR_PROMPT
    return parts


class _RunbookParser:
    def __init__(self, numbered: list[tuple[int, str]], *, is_hash_comment: bool = False) -> None:
        self._is_hash_comment = is_hash_comment
        self._numbers = [number for number, _ in numbered]
        self._lines = lines = [line for _, line in numbered]
        self._playbooks = ansible.find_playbooks(numbered)
        self.has_code_blocks = any(_CODE_FENCE_PATTERN.match(line) for line in lines)
        self._closing, self._is_output_block, self._prompted, self._mixed = "", False, False, False
        self._manifest = False
        self.output_blocks: list[tuple[int, str]] = []
        """The line number and the text of each code block that has no commands."""
        prompts = (parse_prompted_command(line) for line in lines)
        self._session = not self.has_code_blocks and any(prompt is not None and prompt[1] for prompt in prompts)
        self._parse_attempts = 0
        self._prose: list[str] = []
        self._machines = ""
        """The machines on which commands run, according to the latest text that names any."""
        self._last: SourceCommand | None = None
        self._output_detector = OutputDetector()

    def parse_parts(self) -> Iterator[SourceCommand | Heading]:
        at = 0
        while at < len(self._lines):
            if at in self._playbooks:
                at, commands = self._playbooks[at]
                yield from commands
                continue
            line, number = self._lines[at], self._numbers[at]
            at += 1
            if self._handle_fence(line, at):
                continue
            heading = None if self._closing else _HEADING_PATTERN.fullmatch(line)
            if heading and not (heading[1] and not self.has_code_blocks):
                self._last, self._prose, self._machines = (
                    None,
                    [],
                    hosts.find_named_hosts(heading[1] or heading[2]),
                )
                yield Heading(number, (heading[1] or heading[2]).strip())
                for piece in inline_commands.find_inline_commands((heading[1] or heading[2]).strip()):
                    yield SourceCommand(number, piece.text, aside=piece.aside or inline_commands.EXPECTED_EXPLICIT_STEP)
                continue
            pieces = self._parse_code_line(line) if self._closing else self._parse_prose_line(line, at)
            stripped, is_output = (
                line.strip(),
                self._session or (self._closing and (self._prompted or self._is_output_block)),
            )
            if (
                not pieces
                and self._last is not None
                and stripped
                and (is_output or self._output_detector.is_output(stripped))
            ):
                self._last.output.append((number, stripped))
            elif not pieces:
                self._prose.append(stripped)
            for piece in pieces:
                continuation = self._continuation_lines(piece.text, at) if piece is pieces[-1] else []
                at += len(continuation)
                text = "\n".join([piece.text, *continuation])
                line_hosts = hosts.find_named_hosts("" if self._closing else line.replace(piece.text, " "))
                paragraph = "\n".join(self._prose).rstrip().rpartition("\n\n")[2].replace("\n", " ")
                self._machines = line_hosts or hosts.find_named_hosts(paragraph) or self._machines
                prose = " ".join(self._prose)
                command = SourceCommand(number, text, prose, piece.host, piece.aside, mentioned_hosts=self._machines)
                if not piece.aside:
                    self._last, self._prose = command, []
                    self._output_detector.end_table()
                yield command

    def _handle_fence(self, line: str, at: int) -> bool:
        """Return whether ``line`` opens or closes a code block, and update the parser state if so."""
        if self._closing:
            if not line.strip().startswith(self._closing):
                return False
            self._closing, self._last = "", None
            return True
        fence = _CODE_FENCE_PATTERN.match(line)
        if fence is None:
            return False
        self._closing, self._last = _CLOSING_FENCES.get(fence[1], fence[1]), None
        self._output_detector.end_table()
        end = next((n for n in range(at, len(self._lines)) if self._lines[n].strip().startswith(self._closing)), None)
        first_line = next((line for line in self._lines[at:end] if line.strip()), "")
        self._manifest = fence[2].lower() in _MANIFEST_LANGUAGES
        self._is_output_block = fence[2].lower() in _OUTPUT_LANGUAGES or (
            not detect.starts_with_command(first_line.strip()) and OutputDetector().is_output(first_line)
        )
        commands = [
            candidate
            for candidate in self._lines[at:end]
            if _is_prompted(candidate) or detect.starts_with_command(candidate.strip())
        ]
        if self._manifest or not commands:
            self.output_blocks.append((self._numbers[at - 1], "\n".join(self._lines[at:end])))
        self._prompted = any(map(_is_prompted, commands))
        self._mixed = self._prompted and not all(map(_is_prompted, commands))
        return True

    def _parse_code_line(self, line: str) -> list[inline_commands.InlineCommand]:
        """Return the command in a line of a code block, or [] if there is none.

        Unrecognized text counts as a command unless it appears to be output.
        """
        stripped = line.strip()
        if parsed := parse_prompted_command(stripped):
            text, host = parsed
            commented = stripped.startswith("#") and not host
            if not commented or detect.starts_with_command(text) or detect.is_compound(text):
                return [
                    inline_commands.InlineCommand(
                        text, host, _EXPECTED_CONSISTENT_PROMPTS if commented and self._mixed else ""
                    )
                ]
        if (
            detect.starts_with_command(stripped)
            or detect.is_compound(stripped)
            or re.match(r"(export\s+)?[A-Za-z_]\w*\+?=", stripped)
        ):
            return [inline_commands.InlineCommand(stripped)]
        if text := inline_commands.strip_list_marker(stripped):
            return [inline_commands.InlineCommand(text)]
        if self._manifest and stripped[:1] != "#":
            return [
                replace(piece, aside=_EXPECTED_OUTSIDE_MANIFEST)
                for piece in inline_commands.find_inline_commands(stripped)
                if piece.aside
            ][:1]
        is_output = self._is_output_block or (self._prompted and not self._mixed)
        if is_output or not stripped or stripped.startswith("#") or self._output_detector.is_output(stripped):
            return []
        return [inline_commands.InlineCommand(stripped)]

    def _parse_prose_line(self, line: str, at: int) -> list[inline_commands.InlineCommand]:
        if self._is_hash_comment and _has_leading_hash(line):
            return []
        if (
            self._session
            and self._last is not None
            and not parse_prompted_command(line)
            and not detect.starts_with_command(line.strip())
        ):
            return []
        if not line.strip() or (self._last is not None and self._output_detector.is_output(line)):
            return []
        while at < len(self._lines) and not self._lines[at].strip():
            at += 1
        fence = _CODE_FENCE_PATTERN.match(self._lines[at]) if at < len(self._lines) else None
        closing = _CLOSING_FENCES.get(fence[1], fence[1]) if fence else ""
        inside = takewhile(lambda line: not line.strip().startswith(closing), self._lines[at + 1 :]) if fence else ()
        return inline_commands.find_inline_commands(
            line, "\n".join(inside)
        )  # Pass the next code block if only blank lines precede it.

    def _continuation_lines(self, text: str, at: int) -> list[str]:
        """Return the continuation lines of the command that starts with ``text``."""
        if not _MULTILINE_START.match(text) and text.count("'") % 2 == 0 and text.count('"') % 2 == 0:
            return []
        continuation: list[str] = []
        for line in self._lines[at : at + _MAX_COMMAND_LINES]:
            self._parse_attempts += 1
            if (
                self._parse_attempts > _MAX_PARSE_ATTEMPTS
                or is_complete_command("\n".join([text, *continuation]))
                or (self._closing and line.strip().startswith(self._closing))
            ):
                break
            continuation.append(re.sub(r"^\s*> ?", "", line))
        return continuation if is_complete_command("\n".join([text, *continuation])) else []


def _is_prompted(line: str) -> bool:
    parsed = parse_prompted_command(line)
    return parsed is not None and (bool(parsed[1]) or detect.starts_with_command(parsed[0]))


def strip_markup(text: str) -> list[tuple[int, str]]:
    """Return (line number, plain text) pairs.

    If a code block tag is in the middle of a line, the line is split there.
    """
    if "\x1b" in text:  # The text was copied from a terminal with its color codes.
        text = terminal_text.plain(text)
    text = _HTML_COMMENT_PATTERN.sub(lambda match: "\n" * match[0].count("\n"), text)
    text = _INVISIBLE_CHARACTERS.sub("", text).replace("\u00a0", " ")
    text = _CODE_BLOCK.sub(lambda match: match[1] or match[2], text)
    lines = [
        (number, part)
        for number, line in enumerate(_STRIKETHROUGH_PATTERN.sub("", text).splitlines(), 1)
        for part in (_CODE_BLOCK_TAG_PATTERN.split(line) if _CODE_BLOCK_TAG_PATTERN.search(line) else [line])
        if part or not line
    ]
    if _HTML_DOCUMENT_PATTERN.search(text):
        lines = [
            (
                number,
                line
                if _CODE_BLOCK_TAG_PATTERN.match(line)
                else reduce(lambda result, tag: tag[0].sub(tag[1], result), _TAG_REPLACEMENTS, piece),
            )
            for number, line in lines
            for piece in (_ELEMENT_BOUNDARY_PATTERN.split(line) if "><" in line or "> <" in line else [line])
        ]
    if _HTML_ENTITY_PATTERN.search(text):
        lines = [(number, html.unescape(line).replace("\u00a0", " ")) for number, line in lines]
    return [
        (number, _BLOCKQUOTE_PATTERN.sub("", line, count=1) if line.lstrip().startswith(">") else line)
        for number, line in lines
    ]


class OutputDetector:
    """Classifies consecutive lines as output or not. After a table header, every line up to a blank one is output."""

    def __init__(self) -> None:
        self._table = False

    def is_output(self, line: str) -> bool:
        """Return whether ``line`` is program output. The line must not start with a command."""
        stripped = line.strip()
        if not stripped:
            self._table = False
            return False
        self._table = self._table or _TABLE_HEADER_PATTERN.fullmatch(stripped) is not None
        return self._table or _OUTPUT_LINE_PATTERN.match(stripped) is not None

    def end_table(self) -> None:
        """End the current table, at a new command or a code block boundary."""
        self._table = False


def _has_leading_hash(line: str) -> bool:
    """Check whether ``line`` starts with ``#``, possibly after a bullet or a list number."""
    return _LEADING_HASH.match(line) is not None


def is_hash_comment(commands: Sequence[SourceCommand], lines: Mapping[int, str]) -> bool:
    """Check whether every leading ``#`` in the document starts a comment.

    This is the case if more commands start their line than follow a ``#``, and none of the latter has output.
    ``commands`` is the result of reading each ``#`` as a prompt, and ``lines`` is the document by line number.
    """
    hashed = [command for command in commands if _has_leading_hash(lines[command.line])]
    unprompted = [command for command in commands if _starts_with(lines[command.line].lstrip(), command)]
    return 0 < len(hashed) < len(unprompted) and not any(map(_has_output, hashed))


def _find_ambiguous(commands: Sequence[SourceCommand], lines: Mapping[int, str]) -> list[SourceCommand]:
    """Return the commands after a ``#`` that the document does not show to be a prompt.

    A ``#`` directly before a command is a prompt if all commands start this way. It is also a prompt if this command
    and another one after a ``#`` have output, as in Kube-OVN's documentation. A single case is not enough, because a
    remark such as "Warning: ..." below a comment looks like output.
    """
    instructions = [command for command in commands if not command.aside]
    hashed = [command for command in instructions if _has_leading_hash(lines[command.line])]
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


def _attach_shown_values(commands: Sequence[SourceCommand], blocks: Sequence[tuple[int, str]]) -> None:
    """Export the shown values before each command that may run Helm. ``blocks`` holds (line, text) pairs.

    A command gets the values of all blocks above it. If there are none, it gets those of the first block below it.
    """
    upgrades = [command for command in commands if not command.aside and _may_upgrade(command.text)]
    shown = list(_parse_blocks(blocks)) if upgrades else []
    for command in upgrades if shown else ():
        above = [values for line, values in shown if line < command.line]
        values = shlex.quote(json.dumps(reduce(merge_values, above or [shown[0][1]])))
        # Nothing follows the command, which may end with a comment or a here-document. The next upgrade gets its own
        # values, and the reader ignores them unless the command has a values file.
        command.text = f"export {SHOWN_VALUES_VARIABLE}={values}; {command.text}"


def _may_upgrade(text: str) -> bool:
    return "upgrade" in text.partition("helm")[2]


def _parse_blocks(blocks: Sequence[tuple[int, str]]) -> Iterator[tuple[int, dict[str, Any]]]:
    for line, text in blocks:
        try:
            values = parse_values_file("a code block", dedent(text).encode(errors="replace"))
        except HelmError:
            continue
        if has_central_values(values) and encode_placeholders(text) == text:
            yield line, values
