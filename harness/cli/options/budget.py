"""The options ``--depth``, which selects a fixed list of cases, and ``--time-budget``, which is only a timeout."""

import time

import click

from harness.errors import BadInput
from harness.util.durations import parse_seconds
from harness.util.timeout import use_deadline
lazy from harness.cli.interrupts import START_TIME_KEY
lazy from harness.cli.options.common import Decorator
lazy from harness.rehearsal.depth import Depth

_DEPTH_HELP = (
    "The fixed list of cases to run. standard injects each fault type at each step, "
    "quick is a short prefix of that list, and full runs every case."
)


def depth_option(default: Depth, help_text: str = _DEPTH_HELP) -> Decorator:
    """Return the option ``--depth``, which passes a :class:`Depth` to the command."""
    return click.option(
        "--depth",
        type=click.Choice([depth.value for depth in Depth]),
        default=default.value,
        show_default=True,
        callback=lambda _context, _parameter, name: Depth(name),
        help=help_text,
    )


def start_timeout(context: click.Context, _parameter: click.Parameter, text: str | None) -> str | None:
    """Apply ``--time-budget`` to the user's code. This is the option's callback, so that it covers the import too."""
    if text and text != "all":
        started_at = context.meta.get(START_TIME_KEY, time.monotonic())
        # Only the root context is closed if a later option is invalid.
        context.find_root().with_resource(use_deadline(started_at + parse_duration(text)))
    return text


def parse_duration(text: str) -> float:
    """Convert ``90``, ``90s``, ``5m`` or ``1h`` to seconds. Raises :class:`BadInput` if it is invalid or zero."""
    seconds = parse_seconds(text)
    if not seconds:
        raise BadInput(
            f"invalid time budget {text!r}",
            why="expected a positive number followed by s, m or h",
            todo="for example: --time-budget 60s",
        )
    return seconds
