"""Add terminal colors to the output of :mod:`harness.report.status_text` and :mod:`harness.report.plan_text`.

Print the results with ``crop=False``. The terminal then wraps long lines itself, so they can be copied intact.
"""

from collections.abc import Iterable, Sequence

from rich.console import Group, RenderableType
from rich.text import Text

from harness.report.layout import wrap_if_prose
from harness.report.plan_text import StyledLine

_STYLES = {"problem": "bold red", "warning": "yellow", "NOT ": "bold red", "safe to work": "green"}
_PROBLEM_CELL = (
    r"(?<![\w-])(NO|YES|none|unresponsive|not a member|NotReady|Pending|NO QUORUM|NO LEADER"
    r"|[^ ]* not configured)(?![\w-])"
)
"""Matches the table cell values that indicate a problem."""


def colorize_status(lines: Iterable[str]) -> RenderableType:
    """Colorize the output of ``ovnswap status``."""
    texts = []
    for line in (part for unwrapped in lines for part in wrap_if_prose(unwrapped)):
        style = next((style for start, style in _STYLES.items() if line.startswith(start)), "")
        text = Text(line, style, no_wrap=True, overflow="ignore")
        if "  " in line.strip() and not style:  # Two consecutive spaces indicate a table row.
            text.highlight_regex(_PROBLEM_CELL, "bold red")
        texts.append(text)
    return Group(*texts)


_PLAN_STYLES = {"head": "bold", "phase": "bold underline", "alarm": "bold red", "warning": "yellow", "command": "cyan"}


def colorize_plan(lines: Iterable[StyledLine]) -> RenderableType:
    """Colorize the output of ``ovnswap plan``, as returned by :func:`harness.report.plan_text.plan_lines`."""
    return Group(*(Text(line.text, _PLAN_STYLES.get(line.kind, ""), no_wrap=True, overflow="ignore") for line in lines))


def colorize(lines: Sequence[str] | Sequence[StyledLine]) -> RenderableType:
    """Colorize ``lines`` as a plan if they are :class:`StyledLine` objects, otherwise as a status report."""
    plan_lines = [line for line in lines if isinstance(line, StyledLine)]
    return colorize_plan(plan_lines) if plan_lines else colorize_status(map(str, lines))
