"""What a terminal showed, from what was saved of it: colours and other escape sequences, line ends, typing mistakes.

Whatever is copied from a terminal, logged by ``script`` or saved from a web page passes through here before anybody
looks for a value in it, so that no control character gets into one. The number of lines stays as it is: messages name
a line by its number.
"""

from __future__ import annotations

import html
import re
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE


def printable(text: str) -> str:
    """``text`` with control characters spelled out (``\\x1b``), its blanks as they are."""
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else repr(char)[1:-1] for char in text)


_ESCAPE = r"(?:\x1b|\u241b|\\x1b|\\033|\\e(?=\[)|\^\[)"
"""ESC as it is, and as editors, ``cat -v`` and pages show it."""
_SEQUENCE = re.compile(
    rf"{_ESCAPE}\][^\x07\x1b]*(?:\x07|\x1b\\)"  # a window's title (ECMA-48: OSC)
    rf"|{_ESCAPE}[PX^_][^\x1b]*\x1b\\"
    rf"|(?:{_ESCAPE}\[|\x9b)(?P<numbers>[0-?]*)[ -/]*(?P<final>[@-~])"
    r"|\x1b[ -/]*[0-~]"
)
_BARE_COLOUR = re.compile(r"\[[0-9]{1,3}(?:;[0-9]{1,3})*m(?:\[K)?|\[m\[K")
"""A colour whose ESC got lost on its way, as it does in web forms."""
_CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
_HIDDEN = re.compile("[\u00ad\u200b-\u200f\u202a-\u202e\u2060-\u2064\ufeff]")
_ENTITY = re.compile(r"&(?:lt|gt|amp|quot|apos|nbsp|#[0-9]{1,6}|#x[0-9a-fA-F]{1,5});")
_TYPESET = str.maketrans(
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
"""What word processors and chats put in the place of blanks, arrows and quotes."""
_WRAPPED_INPUT = re.compile(r"(?<=[^\r]{40}) \r(?=[^\r\n\x1b])")
"""bash goes to the next row of the screen by writing a blank and a carriage return (readline's display.c)."""
_SHOWN = bytes([*b"\t\n", *range(0x20, 0x7F)])
_MARKUP = (re.compile(r"\[[0-9;]*[mK]"), _ENTITY)
WIDEST = 2000
"""Columns of a terminal, more than there are."""
LONGEST_ROW = 20_000
"""Characters of a line that is played back as a terminal does; longer ones are no terminal's."""


def plain(text: str) -> str:
    """``text`` as it stood on the screen, with as many lines as before."""
    if "\r" in text:
        text = text.replace("\r\n", "\n")
        if "\n" not in text:
            text = text.replace("\r", "\n")
    if not text.isascii():
        text = text.replace("\u2028", "\n").replace("\u2029", "\n")
    if _is_clean(text):
        return text
    return "\n".join([line if _is_clean(line) else _line(line) for line in text.split("\n")])


def plain_lines(text: str) -> list[str]:
    """The lines of :func:`plain`."""
    return plain(text).split("\n")


def _is_clean(text: str) -> bool:
    """Whether nothing needs a closer look. Asked for every line of a listing, so it has to be quick."""
    if not text.isascii() or text.encode("ascii").translate(None, _SHOWN):
        return False
    return not any(pattern.search(text) for pattern in _MARKUP)


def _line(line: str) -> str:
    """A line as the terminal showed it: without control codes, overwritten text replaced."""
    if "&" in line:
        line = _ENTITY.sub(lambda found: html.unescape(found[0]), line)
    if not line.isascii():
        line = _HIDDEN.sub("", line.translate(_TYPESET))
    line = line.rstrip("\r")
    moved = "\r" in line or "\b" in line
    line = _played_back(_WRAPPED_INPUT.sub("", line)) if moved else _SEQUENCE.sub("", line)
    return _CONTROL.sub("", _BARE_COLOUR.sub("", line))


def _played_back(line: str) -> str:
    """The row as it is in the end, where the cursor went back and something was written over."""
    row: list[str] = []
    column = position = 0
    while position < min(len(line), LONGEST_ROW):
        sequence = _SEQUENCE.match(line, position)
        if sequence is not None:
            column = _moved(row, column, sequence["final"] or "", sequence["numbers"] or "")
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
    return "".join(row) + line[LONGEST_ROW:]


def _moved(row: list[str], column: int, final: str, numbers: str) -> int:
    """Carry out one sequence on ``row``; the new column. A sequence that does nothing within one row changes
    nothing."""
    count = min(int(numbers), WIDEST) if numbers.isdecimal() and len(numbers) < 5 else 0
    if final == "K":
        if count == 0:
            del row[column:]
        elif count == 2:
            row[:] = [" "] * column
    elif final == "P":
        del row[column : column + max(count, 1)]
    elif final == "@" and len(row) < WIDEST:
        row[column:column] = [" "] * max(count, 1)
    elif final == "C" and column < WIDEST:
        column += max(count, 1)
        row += [" "] * (column - len(row))
    elif final == "D":
        column = max(column - max(count, 1), 0)
    elif final == "G":
        column = max(count, 1) - 1
        row += [" "] * (column - len(row))
    return column


# -- the encodings in which people's shells and editors save -----------------------------------------------------------


def decoded(data: bytes) -> str:
    """UTF-8 with or without a byte order mark, or UTF-16 with one: what ``>`` writes in Windows PowerShell (its
    documentation, about_Character_Encoding). Raises UnicodeDecodeError for anything else."""
    return data.decode("utf-16" if data.startswith((BOM_UTF16_LE, BOM_UTF16_BE)) else "utf-8-sig")


def decoded_ascii(data: bytes) -> str:
    """Text of which only ASCII matters, such as a cluster's names, addresses and numbers, in any encoding.

    What :func:`decoded` can't read may be of an old code page. All but ASCII becomes U+FFFD then, so a name with such a
    letter is refused and never taken for another. UTF-16 without a mark is recognised by its zeros.
    """
    try:
        if data.startswith((BOM_UTF16_LE, BOM_UTF16_BE)):
            return decoded(data)
    except UnicodeDecodeError:
        return data.decode("utf-16", "replace")
    sample = data[:400]
    for name, zeros, others in (("utf-16-le", sample[1::2], sample[::2]), ("utf-16-be", sample[::2], sample[1::2])):
        if len(zeros) > 1 and zeros.count(0) > 0.8 * len(zeros) and not others.count(0):
            return data.decode(name, "replace")
    try:
        return decoded(data)
    except UnicodeDecodeError:
        return data.removeprefix(BOM_UTF8).decode("ascii", "replace")
