"""The option ``--accept-finding``, for the commands that run preflight checks."""

from __future__ import annotations

from collections.abc import Sequence

import click

from harness.cli.options.common import shared_option
from harness.cluster.logs.acceptance import OPTION, Acceptance, parse_acceptance


class _AcceptanceText(click.types.StringParamType):
    def split_envvar_value(self, rv: str) -> Sequence[str]:
        """Split the environment variable into lines, because a message contains spaces."""
        return [line for line in rv.splitlines() if line.strip()]


def _parse(_context: click.Context, _parameter: click.Parameter, values: tuple[str, ...]) -> tuple[Acceptance, ...]:
    return tuple(map(parse_acceptance, values))


accept_option = shared_option(
    OPTION,
    "accepted",
    type=_AcceptanceText(),
    metavar="ID:TEXT",
    multiple=True,
    callback=_parse,
    help="Accept a risk: recent-error:TEXT for errors that contain TEXT, file-not-verified:NODE or "
    "low-disk-space:NODE. Repeatable.",
)
