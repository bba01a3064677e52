"""The option ``--max-stall`` of the commands that only simulate a procedure."""

from __future__ import annotations

import math

import click


def _reject_nan(_context: click.Context, _parameter: click.Parameter, value: float | None) -> float | None:
    if value is not None and math.isnan(value):  # It passes the range check, and no stall would exceed it.
        raise click.BadParameter("expected a number of seconds")
    return value


max_stall_option = click.option(
    "--max-stall",
    type=click.FloatRange(1, 3600),
    callback=_reject_nan,
    metavar="SECONDS",
    help="Fail a simulation in which writes stop for longer without a fault. "
    "Default: 18 s, without ovn-northd's back-off.",
)
