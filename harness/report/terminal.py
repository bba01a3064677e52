"""The lines of :mod:`harness.report.text` and :mod:`harness.report.plan_text` in colours, for a terminal.

Print them with ``crop=False``: the terminal wraps long lines on the screen, and copies them whole.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from rich.console import Group, RenderableType
from rich.text import Text

from harness.report.plan_text import Line
from harness.report.wrapping import within_width

_STYLES = {"problem": "bold red", "warning": "yellow", "NOT ": "bold red", "safe to work": "green"}
_LOUD = r"(?<![\w-])(NO|YES|none|silent|outside|NotReady|Pending|NO QUORUM|NO LEADER|[^ ]* not configured)(?![\w-])"
"""What a cell says that is not as it should be."""


def status(lines: Iterable[str]) -> RenderableType:
    """What ``ovnswap status`` shows on a terminal."""
    texts = []
    for line in (part for whole in lines for part in within_width(whole)):
        style = next((style for start, style in _STYLES.items() if line.startswith(start)), "")
        text = Text(line, style, no_wrap=True, overflow="ignore")
        if "  " in line.strip() and not style:  # a row of a table
            text.highlight_regex(_LOUD, "bold red")
        texts.append(text)
    return Group(*texts)


_OF_A_PLAN = {"head": "bold", "phase": "bold underline", "alarm": "bold red", "warning": "yellow", "command": "cyan"}


def plan(lines: Iterable[Line]) -> RenderableType:
    """What ``ovnswap plan`` shows on a terminal: :func:`harness.report.plan_text.plan_lines` in colours."""
    return Group(*(Text(line, _OF_A_PLAN.get(line.kind, ""), no_wrap=True, overflow="ignore") for line in lines))


def coloured(lines: Sequence[str]) -> RenderableType:
    """The lines of a plan, which know their kinds, or else of a status."""
    of_plan = [line for line in lines if isinstance(line, Line)]
    return plan(of_plan) if of_plan else status(lines)
