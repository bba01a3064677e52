"""Text and commands that fit into 80 columns. A folded command is still one command, and is copied in one piece."""

from __future__ import annotations

import re
import textwrap

WIDTH = 80

_WORD = re.compile(r"""(?:[^\s'"\\]|'[^']*'|"(?:[^"\\]|\\.)*"|\\.)+""")
"""A word of a shell's line, with all that is quoted in it."""

_COMMAND = re.compile(
    r"`[^`]+`|\b(?:kubectl|ovnswap|ovn-appctl|ovsdb-tool) .+?(?=; |, | does it| keeps |\.? \(|\. |\)(?:$|[ ;,.])|\.?$)"
)
"""A command in a sentence, which stays in one piece."""
_PROSE = re.compile(r"(?:warning  |problem  |warn |ok   |NO   )|([A-Za-z ]{1,10}: +)?(?!.*  )\S")
"""The beginning of a sentence, or its label; a row of a table has columns, and a command of its own is indented."""


def within_width(line: str) -> list[str]:
    """``line`` as several, if it is prose and wider than a terminal. A row of a table or a command stays as it is."""
    begins = _PROSE.match(line)
    if len(line) <= WIDTH or begins is None:
        return [line]
    return wrapped(line, other=" " * len(begins[1] or "      "))


def wrapped(text: str, label: str = "", other: str | None = None, width: int = WIDTH) -> list[str]:
    """``label`` and ``text``, whose other lines begin below the text, or with ``other``. Names are never cut,
    nor are commands, but in comments."""
    lines = textwrap.wrap(
        text if label.lstrip().startswith("#") else _COMMAND.sub(lambda found: found[0].replace(" ", "\0"), text),
        width,
        initial_indent=label,
        subsequent_indent=" " * len(label) if other is None else other,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return [one.replace("\0", " ") for one in lines] or [label.rstrip()]


def folded(command: str, indent: int = 0) -> list[str]:
    """``command`` with a backslash at the end of each line but the last; a comment behind it gets lines of its own.

    Only blanks between words are folded, so a single long word, such as a list of addresses, keeps its line.
    """
    if command.startswith("# "):
        return wrapped(command[2:], f"{' ' * indent}# ", f"{' ' * indent}# ")
    line, _, comment = command.partition("  # ")
    out: list[str] = []
    room, now = WIDTH - 2 - indent, ""
    for word in _WORD.findall(line):
        if now and len(now) + 1 + len(word) > (room - 4 if out else room):
            out.append(now)
            now = ""
        now = f"{now} {word}" if now else word
    lines = [*out, now]
    ends = [*(" \\" for _ in out), ""]
    margin = " " * indent
    found = [f"{margin}{'    ' * (at > 0)}{one}{end}" for at, (one, end) in enumerate(zip(lines, ends, strict=True))]
    return found + (wrapped(comment, f"{margin}# ", f"{margin}# ") if comment else [])
