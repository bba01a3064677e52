"""The options ``--time-budget``, which limits the time for testing, and ``--at-least``, the coverage to require.

If the time runs out, the exit code is 7, unless the coverage that ``--at-least`` requires was reached.
"""

from __future__ import annotations

import time

import click

from harness.cli.interrupts import START_TIME_KEY
from harness.cli.options.common import Decorator
from harness.errors import BadInput, ExitCode
from harness.rehearsal.depth import Depth
from harness.rehearsal.receipt import ALL, COVERAGE_LEVELS, FIRST_ROUND
from harness.util.durations import parse_seconds
from harness.util.timeout import use_deadline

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


at_least_option = click.option(
    "--at-least",
    type=click.Choice((FIRST_ROUND, ALL)),
    help="Exit with code 7 if coverage is below this level (1 with --check). "
    "first-round means each fault type at each step, and accepts a time budget that runs out after that.",
)


def apply_min_coverage(
    code: ExitCode, coverage: str, min_coverage: str | None, *, is_cut_short: bool = False
) -> ExitCode:
    """Return the exit code ``code``, but change OK to INCONCLUSIVE if too few faults were tested.

    ``coverage`` is the coverage level that was reached, and ``min_coverage`` is the level that ``--at-least`` requires.
    Without that option, a sample is enough only if the user selected it. ``is_cut_short`` means that less was tested.
    """
    if min_coverage is None:
        is_insufficient = is_cut_short
    else:
        is_insufficient = COVERAGE_LEVELS.index(coverage) < COVERAGE_LEVELS.index(min_coverage)
    return ExitCode.INCONCLUSIVE if is_insufficient and code is ExitCode.OK else code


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
