"""Recover the visible text from saved terminal output, resolving escape sequences, line endings and line edits.

Text that was copied from a terminal, logged by ``script`` or saved from a web page passes through this module before it
is parsed. Parsed values therefore contain no control characters. The number of lines is preserved, because messages
refer to line numbers.
"""

import html
import re

_MARKERS = str.maketrans("\ue000\ue001\ue002\ue003", "<> $")
"""The private-use characters that stand for ``<``, ``>``, a space and ``$`` while a runbook is parsed."""


def printable(text: str) -> str:
    """Escape the non-printable characters in ``text``, such as ESC. Spaces are preserved.

    Internal markers are replaced with the characters that the user wrote.
    """
    if text.isprintable():
        return text
    text = text.translate(_MARKERS)
    return "".join(char if char.isprintable() else repr(char)[1:-1] for char in text)


_ESCAPE_PATTERN = r"(?:\x1b|\u241b|\\x1b|\\033|\\e(?=\[)|\^\[)"
"""Matches ESC, and its representations in editors, ``cat -v`` and web pages."""
_ESCAPE_SEQUENCE_PATTERN = re.compile(
    rf"{_ESCAPE_PATTERN}\][^\x07\x1b]*(?:\x07|\x1b\\)"  # A window title (ECMA-48: OSC).
    rf"|{_ESCAPE_PATTERN}[PX^_][^\x1b]*\x1b\\"
    rf"|(?:{_ESCAPE_PATTERN}\[|\x9b)(?P<numbers>[0-?]*)[ -/]*(?P<final>[@-~])"
    r"|\x1b[ -/]*[0-~]"
)
_BARE_COLOUR = re.compile(r"\[[0-9]{1,3}(?:;[0-9]{1,3})*m(?:\[K)?|\[m\[K")
"""Matches a color sequence that has lost its ESC, as happens in web forms."""
_CONTROL_CHARACTERS = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
_INVISIBLE_CHARACTERS = re.compile("[\u00ad\u200b-\u200f\u202a-\u202e\u2060-\u2064\ufeff]")
_HTML_ENTITY_PATTERN = re.compile(r"&(?:lt|gt|amp|quot|apos|nbsp|#[0-9]{1,6}|#x[0-9a-fA-F]{1,5});")
_TYPOGRAPHIC_CHARACTERS = str.maketrans(
    {
        **dict.fromkeys("\u00a0\u2002\u2003\u2007\u2009\u202f\u3000", " "),
        "\u2192": "->",
        "\u2190": "<-",
        "\u201c": '"',
        "\u201d": '"',
        "\u2018": "'",
        "\u2019": "'",
    }
)
"""A translation table from the typographic spaces, arrows and quotes of word processors and chat tools to ASCII."""
_WRAPPED_INPUT = re.compile(r"(?<=[^\r]{40}) \r(?=[^\r\n\x1b])")
"""Matches the space and carriage return with which bash wraps a long input line (display.c in readline)."""
_PRINTABLE_BYTES = bytes([*b"\t\n", *range(0x20, 0x7F)])
_MARKUP_PATTERNS = (re.compile(r"\[[0-9;]*[mK]"), _HTML_ENTITY_PATTERN)
MAX_TERMINAL_WIDTH = 2000
"""An upper bound on the width of a terminal, in columns."""
MAX_REPLAYED_LINE_LENGTH = 20_000
"""The number of characters per line in which cursor movements are applied. Terminals produce no longer lines."""


def plain(text: str) -> str:
    """Return ``text`` as it appeared on the screen, preserving the number of lines."""
    if "\r" in text:
        text = text.replace("\r\n", "\n")
        if "\n" not in text:
            text = text.replace("\r", "\n")
    if not text.isascii():
        text = text.replace("\u2028", "\n").replace("\u2029", "\n")
    if _is_clean(text):
        return text
    return "\n".join([line if _is_clean(line) else _clean_line(line) for line in text.split("\n")])


def plain_lines(text: str) -> list[str]:
    """Return the lines of :func:`plain`."""
    return plain(text).split("\n")


def _is_clean(text: str) -> bool:
    """Check whether ``text`` needs no cleanup. This must be fast, because it runs for every line of a listing."""
    if not text.isascii() or text.encode("ascii").translate(None, _PRINTABLE_BYTES):
        return False
    return not any(pattern.search(text) for pattern in _MARKUP_PATTERNS)


def _clean_line(line: str) -> str:
    """Return a line as the terminal displayed it, with overwrites applied and control codes removed."""
    if "&" in line:
        line = _HTML_ENTITY_PATTERN.sub(lambda match: html.unescape(match[0]), line)
    if not line.isascii():
        line = _INVISIBLE_CHARACTERS.sub("", line.translate(_TYPOGRAPHIC_CHARACTERS))
    line = line.rstrip("\r")
    has_cursor_movement = "\r" in line or "\b" in line
    line = (
        _replay_line_edits(_WRAPPED_INPUT.sub("", line))
        if has_cursor_movement
        else _ESCAPE_SEQUENCE_PATTERN.sub("", line)
    )
    return _CONTROL_CHARACTERS.sub("", _BARE_COLOUR.sub("", line))


def _replay_line_edits(line: str) -> str:
    """Replay the cursor movements and overwrites in ``line``, and return the resulting text."""
    row: list[str] = []
    column = position = 0
    while position < min(len(line), MAX_REPLAYED_LINE_LENGTH):
        sequence = _ESCAPE_SEQUENCE_PATTERN.match(line, position)
        if sequence is not None:
            column = _apply_escape_sequence(row, column, sequence["final"] or "", sequence["numbers"] or "")
            position = sequence.end()
            continue
        character = line[position]
        position += 1
        if character == "\r":
            column = 0
        elif character == "\b":
            column = max(column - 1, 0)
        elif character == "\t" or character >= " ":
            row[column : column + 1] = [character]
            column += 1
    return "".join(row) + line[MAX_REPLAYED_LINE_LENGTH:]


def _apply_escape_sequence(row: list[str], column: int, final: str, numbers: str) -> int:
    """Apply one escape sequence to the screen line ``row``, and return the cursor's new column.

    ``final`` is the sequence's last character and ``numbers`` is its parameter. Sequences that neither edit the line
    nor move the cursor within it are ignored.
    """
    count = min(int(numbers), MAX_TERMINAL_WIDTH) if numbers.isdecimal() and len(numbers) < 5 else 0
    if final == "K":
        if count == 0:
            del row[column:]
        elif count == 2:
            row[:] = [" "] * column
    elif final == "P":
        del row[column : column + max(count, 1)]
    elif final == "@" and len(row) < MAX_TERMINAL_WIDTH:
        row[column:column] = [" "] * max(count, 1)
    elif final == "C" and column < MAX_TERMINAL_WIDTH:
        column += max(count, 1)
        row += [" "] * (column - len(row))
    elif final == "D":
        column = max(column - max(count, 1), 0)
    elif final == "G":
        column = max(count, 1) - 1
        row += [" "] * (column - len(row))
    return column
