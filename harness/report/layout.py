"""Align tables, and wrap text and shell commands to 80 columns.

A wrapped command can still be copied and run as one command.
"""

import re
import textwrap
from collections.abc import Iterable, Sequence

WIDTH = 80

_WORD = re.compile(r"""(?:[^\s'"\\]|'[^']*'|"(?:[^"\\]|\\.)*"|\\.)+""")
"""Matches one shell word, including its quoted parts."""

_SUBCOMMANDS = (
    "abort|apply|backup|check|collect|completion|convert|explain|gate|guide|history|init|lab|lint|lock|plan|rehearse"
    "|replay|resume|status|verify"
)
"""The subcommands of ovnswap. They distinguish a command from a sentence such as "ovnswap cannot read the file"."""

HELM_COMMAND = re.compile(r"\bhelm upgrade \S+ \S+/.*--(?:reset-then-)?reuse-values .*")
"""Matches the Helm command at the end of a note. Its first half alone would restore the earlier members."""

_COMMAND = re.compile(
    rf"{HELM_COMMAND.pattern}|"
    r"\bfor \w+ in [^;]+; do [^;]+; done\b|"
    rf"`[^`]+`|\b(?:kubectl|ovnswap(?= (?:-|(?:{_SUBCOMMANDS})\b))|ovn-appctl|ovsdb-tool) .+?"
    r"(?=; |, |\.? \(|\. |\)(?:$|[ ;,.]|: for )|\.?$)"
)
"""Matches a command within a sentence, which must not be split across lines."""
_PROSE = re.compile(r"(?:warning  |problem  |warn |ok   |NO   )|([A-Za-z ]{1,10}: +)?(?!.*  )\S")
"""Matches the start or the label of a prose line. Table rows and indented commands do not match."""
_ENTRY = re.compile(
    r"""
    (?:warn|ok|NO)\ +\S+\ +  # A row of a checklist.
    | \[\ *[\d.]+\ s\]\ +  # The progress of a run.
    | \ +(?:[\d.]+\ s|\d+:\d\d)\ {2}  # An event with its time.
    | \ +[A-Za-z][\w-]*:\ +  # A labeled detail, such as `why:`.
    """,
    re.VERBOSE,
)
"""Matches the columns before the prose of a list entry. Its continuation lines are indented by their width."""
_ADVICE_LABELS = ("next: ", "fix:  ")
_ADVICE_INDENT = " " * len(_ADVICE_LABELS[0])


def wrap_if_prose(line: str) -> list[str]:
    """Wrap ``line`` if it is prose and too wide for a terminal. Table rows and commands are left unchanged."""
    if len(line) <= WIDTH:
        return [line]
    if (entry := _ENTRY.match(line)) and len(entry[0]) <= WIDTH // 3:
        return wrap_text(line[entry.end() :], entry[0])
    match = _PROSE.match(line)
    if match is None:
        return [line]
    if line.startswith(_ADVICE_LABELS):
        return _wrap_advice(line)
    return wrap_text(line, other=" " * len(match[1] or "      "))


def _wrap_advice(line: str) -> list[str]:
    """Wrap a line of advice, and put each command that it introduces with a colon on its own line."""
    label, text = line[: len(_ADVICE_INDENT)], line[len(_ADVICE_INDENT) :]
    lines, position = [], 0
    for match in _COMMAND.finditer(text):
        if text[: match.start()].endswith(": ") and not text.startswith((" (", ")"), match.end()):
            lines += [*wrap_text(text[position : match.start()].strip(" ;,."), label), f"{_ADVICE_INDENT}  {match[0]}"]
            label, position = _ADVICE_INDENT, match.end()
    rest = text[position:].lstrip(" ;,.")
    return [*lines, *wrap_text(rest, label)] if rest else lines


def wrap_text(text: str, label: str = "", other: str | None = None, width: int = WIDTH) -> list[str]:
    """Wrap ``text`` after ``label``. Continuation lines align with the text, or start with ``other`` if given.

    Words are never split. A command in the text stays on one line so that it can be copied, unless ``label`` starts
    with ``#``.
    """
    lines = textwrap.wrap(
        text if label.lstrip().startswith("#") else _COMMAND.sub(lambda match: match[0].replace(" ", "\0"), text),
        width,
        initial_indent=label,
        subsequent_indent=" " * len(label) if other is None else other,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return [line.replace("\0", " ") for line in lines] or [label.rstrip()]


def wrap_command(command: str, indent: int = 0) -> list[str]:
    """Wrap ``command`` with backslash continuations, and move a trailing comment to separate lines.

    Lines break only between words, so a long word such as an address list can exceed the width.
    """
    if command.startswith("# "):
        return wrap_text(command[2:], f"{' ' * indent}# ", f"{' ' * indent}# ")
    line, _, comment = command.partition("  # ")
    out: list[str] = []
    available, current = WIDTH - 2 - indent, ""
    for word in _WORD.findall(line):
        if current and len(current) + 1 + len(word) > (available - 4 if out else available):
            out.append(current)
            current = ""
        current = f"{current} {word}" if current else word
    lines = [*out, current]
    suffixes = [*(" \\" for _ in out), ""]
    margin = " " * indent
    result = [
        f"{margin}{'    ' * (index > 0)}{text}{suffix}"
        for index, (text, suffix) in enumerate(zip(lines, suffixes, strict=True))
    ]
    return result + (wrap_text(comment, f"{margin}# ", f"{margin}# ") if comment else [])


def align_columns(rows: Iterable[Sequence[str]]) -> list[str]:
    """Align ``rows`` in columns that fit their widest cell and are separated by two spaces."""
    table = [tuple(row) for row in rows]
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    return ["  ".join(cell.ljust(w) for cell, w in zip(row, widths, strict=True)).rstrip() for row in table]
