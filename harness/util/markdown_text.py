"""Quote external text so that a Markdown renderer shows it as it is (CommonMark, with GitHub's extensions)."""

import re
from collections.abc import Sequence

from harness.util.quoting import clean
from harness.util.terminal_text import printable

# Markdown is also read as source, so a character is escaped only in a position in which it has a meaning.
_MARKUP = re.compile(
    r"""
    [\\`*\[\]~$|]
    | (?<![^\W_])_ | _(?![^\W_])  # An underscore inside a word does not start emphasis.
    | &(?=\#?\w+;)  # A character reference.
    | ^[>\#] | ^[-+=](?=[-+=\ ]*$|\ )  # The start of a quotation, heading, list or rule.
    | (?<=\ )\#(?=\#*$)  # A heading drops these at its end.
    """,
    re.VERBOSE,
)
_LIST_NUMBER = re.compile(r"^(\d+)([.)](?: |$))")


def escape_markdown(text: str) -> str:
    """Return ``text`` on one line, with everything escaped that Markdown would interpret. That includes HTML."""
    escaped = _MARKUP.sub(r"\\\g<0>", clean(text))
    return _LIST_NUMBER.sub(r"\1\\\2", escaped).replace("<", "&lt;")


def format_inline_code(text: str) -> str:
    """Format ``text`` as inline code on one line."""
    fence = _choose_fence(text, minimum=1)
    blank = " " if len(fence) > 1 else ""
    return f"{fence}{blank}{printable(text)}{blank}{fence}"


def format_code_block(lines: Sequence[str], language: str = "text") -> list[str]:
    """Return an empty line and a code block with ``lines``, from which a command can be copied unchanged."""
    text = "\n".join(lines)
    fence = _choose_fence(text, minimum=3)
    return ["", fence + language, *map(printable, text.expandtabs().splitlines()), fence]


def _choose_fence(code: str, *, minimum: int) -> str:
    """Return more backticks than ``code`` has in a row, so that the code cannot end the fence."""
    return "`" * max([minimum, *(len(run) + 1 for run in re.findall("`+", code))])
