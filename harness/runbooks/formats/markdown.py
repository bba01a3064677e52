"""Extract a runbook's headings and commands, with the prose above and the output below each command.

The input can be Markdown, wiki markup, text copied from a browser or a terminal session. In a code block, every line is
a command, output or unrecognized. Outside code blocks, :mod:`.inline_commands` finds the commands.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from itertools import takewhile

from harness.runbooks.formats import _hash_lines, ansible, host_hints, inline_commands, markup
from harness.runbooks.formats._shown_values import attach_shown_values
from harness.runbooks.formats.pasted_output import OutputDetector
from harness.runbooks.formats.source_file import Heading, SourceCommand, is_complete_command
from harness.shell.cmdline import detect
from harness.shell.cmdline.prompts import parse_prompted_command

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


def parse_runbook_parts(text: str) -> list[SourceCommand | Heading]:
    """Return the commands and headings in order, excluding the rollback section (see :func:`find_rollback_lines`).

    If the runbook shows Helm values, they are passed to its ``helm upgrade`` commands (see :mod:`._shown_values`).
    """
    all_parts, rollback_lines = _parse_document(markup.strip_markup(text)), find_rollback_lines(text)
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
        attach_shown_values([part for part in parts if isinstance(part, SourceCommand)], parser.output_blocks)
        return parts
    commands, lines = [part for part in parts if isinstance(part, SourceCommand)], dict(numbered)
    if _hash_lines.is_hash_comment(commands, lines):
        return list(_RunbookParser(numbered, is_hash_comment=True).parse_parts())
    for command in _hash_lines.find_ambiguous(commands, lines):
        command.aside = _hash_lines.EXPECTED_CLEAR_PROMPT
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
                    host_hints.find_named_hosts(heading[1] or heading[2]),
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
                line_hosts = host_hints.find_named_hosts("" if self._closing else line.replace(piece.text, " "))
                paragraph = "\n".join(self._prose).rstrip().rpartition("\n\n")[2].replace("\n", " ")
                self._machines = line_hosts or host_hints.find_named_hosts(paragraph) or self._machines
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
        if self._is_hash_comment and _hash_lines.has_leading_hash(line):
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
